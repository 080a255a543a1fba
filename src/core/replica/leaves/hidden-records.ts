/**
 * Keeps the saved records that a leaf has lost the right to, until a member is known to have them.
 *
 * ⚑ history-kept: after a restore, an app may issue a narrower token only because the right was granted after the backup. The
 * leaf may then have the last copy. So holding.ts evicts the records at once, which hides them from the app, but first copies
 * them here.
 *
 *     evicted ──▶ hidden ──a member has its events, or the operator gives them up──▶ erased
 *                    └──the leaf may write the key again──▶ back in its record, and sent like any other
 *
 * Usually they are erased as soon as the next link is ready. Records that were hidden together share a clock, which becomes
 * their causal context, so that they still replace what they had replaced. Their format is stored:
 *
 *     s h <number>        → clock       what the leaf had seen, without its pending events
 *     s h <number> <path> → record      its confirmed state (src/core/sync/upload/confirmed.ts)
 */
import { Clock, clockOf } from '../../../../crdts/causality/clock.ts';
import { Writer } from '../../../../crdts/encoding/bytes.ts';
import type { Path } from '../../../../crdts/encoding/path.ts';
import { keyOfNumber, numberOfKey } from '../../../../crdts/engine/engine.ts';
import type { Key } from '../../../../crdts/ordered/store.ts';
import { endOfKeys } from '../../../../crdts/ordered/stored-map.ts';
import { type Entry, readStoredRecord, type SentRecord, writeStoredRecord } from '../../../../crdts/records/record.ts';
import { readChecksummed, withChecksum } from '../../sync/checksummed.ts';
import type { Core } from '../../sync/core.ts';
import { lackedBy, type Link } from '../../sync/link.ts';

const HIDDEN: Key = 'h\0\0sh';

interface Group {
  readonly key: Key;
  readonly seen: Clock;
  readonly records: SentRecord[];
}

export class HiddenRecords {
  /** The events of the hidden records that no member is known to have. Do not modify it. */
  readonly lacking = new Clock();
  readonly #core: Core;

  constructor(core: Core) {
    this.#core = core;
    for (const { records } of this.#groups()) for (const { entries } of records) this.#add(entries);
  }

  #add(entries: readonly Entry[]): void {
    for (const { actor, n } of entries) this.lacking.add(actor, n);
  }

  /** Call before these records are emptied, and before the confirmed state is given up. */
  hide(paths: readonly Path[]): void {
    const { engine } = this.#core;
    const confirmed = this.#core.confirmed();
    // Without it, saved events cannot be told from pending ones.
    if (confirmed === undefined) return;
    const [last] = engine.store.range(HIDDEN, endOfKeys(HIDDEN), { reverse: true, limit: 1 });
    const key = HIDDEN + keyOfNumber(last ? numberOfKey(last[0].slice(HIDDEN.length)) + 1 : 1);
    const writer = new Writer();
    let isEmpty = true;
    for (const path of paths) {
      const record = confirmed.recordAt(path, engine.read(path));
      if (record.entries.length === 0) continue;
      writeStoredRecord(writer.reset(), record);
      engine.store.put(key + path, withChecksum(writer.finish()));
      this.#add(record.entries);
      isEmpty = false;
    }
    if (isEmpty) return;
    // An inexact state may lack values that pending events have replaced. A context would make members delete those.
    (confirmed.isExact ? engine.clock.minus(confirmed.pending) : new Clock()).write(writer.reset());
    engine.store.put(key, withChecksum(writer.finish()));
  }

  /** Erases the records that members have. It is cheap unless this member has one of `lacking`. */
  eraseSavedOn(link: Link): void {
    if (this.lacking.isEmpty) return;
    const saved = this.lacking.minus(lackedBy(link, this.lacking, this.#core.engine.clock));
    if (saved.isEmpty) return;
    this.lacking.removeAll(saved);
    this.#take(({ entries }) => !entries.some(({ actor, n }) => this.lacking.has(actor, n)));
  }

  giveUp(): void {
    this.#take(() => true);
  }

  /** Joins the records at the paths that `maySend` selects. Returns their events. */
  reveal(maySend: (path: Path) => boolean): Clock {
    const { engine } = this.#core;
    const groups = this.lacking.isEmpty ? [] : this.#take(({ path }) => maySend(path));
    for (const { seen, records } of groups) engine.receive(records, seen, seen.minus(engine.clock));
    return clockOf(groups.flatMap(({ records }) => records.flatMap(({ entries }) => entries)));
  }

  /** Removes the selected records from here, and returns them. */
  #take(isTaken: (record: SentRecord) => boolean): Group[] {
    const { store } = this.#core.engine;
    return this.#groups().map(({ key, seen, records }) => {
      const taken = records.filter(isTaken);
      for (const { path, entries } of taken) {
        store.delete(key + path);
        for (const { actor, n } of entries) this.lacking.remove(actor, n);
      }
      if (taken.length === records.length) store.delete(key);
      return { key, seen, records: taken };
    });
  }

  /** Leaves out corrupt records. */
  #groups(): Group[] {
    const groups: Group[] = [];
    for (const [key, stored] of this.#core.engine.store.range(HIDDEN, endOfKeys(HIDDEN))) {
      const value = Uint8Array.from(stored);
      const group = groups.at(-1);
      if (group === undefined || !key.startsWith(group.key)) {
        groups.push({ key, seen: readChecksummed(value, (reader) => Clock.read(reader)) ?? new Clock(), records: [] });
        continue;
      }
      const entries = readChecksummed(value, readStoredRecord)?.entries;
      if (entries) group.records.push({ path: key.slice(group.key.length), entries, causalContext: null });
    }
    return groups;
  }
}
