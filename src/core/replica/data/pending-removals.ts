/**
 * A large removal deletes its records a few at a time (removals.ts). While it runs, the store holds a *pending removal*:
 * the prefix being removed and the clock at the start.
 *
 * Every reader of a store uses the pending removals to hide the records that are still to be removed. That applies to a
 * running node, to a tool that inspects a killed node's directory, and to the export of a snapshot. A record under the
 * prefix is still to be removed if it holds a value whose dot is in that clock.
 *
 * A disable-wins flag or a remove-wins set element stores *off* as a live dot (crdts/types/toggle.ts). A winning *off*
 * is no value, so it stays. So does the *on* that it had beaten, if a peer replaces only the *off* with an *on*
 * meanwhile.
 *
 * The bytes of `encodeRemoval` are in stores and in backups (src/runtime/backup/pieces.ts).
 */
import { outlivesRemovalOf } from '../../../../crdts/deadlines/deadline-path.ts';
import type { RemovalId } from '../../protocol/terms.ts';
import { Reader, Writer } from '../../../../crdts/encoding/bytes.ts';
import { Clock } from '../../../../crdts/causality/clock.ts';
import { type Engine, keyOfNumber, numberOfKey } from '../../../../crdts/engine/engine.ts';
import { isPresent } from '../../../../crdts/handles/handles.ts';
import { type Path, typeOf } from '../../../../crdts/encoding/path.ts';
import type { Entry, StoredRecord } from '../../../../crdts/records/record.ts';
import { isLedgerPath } from '../../../../crdts/stocks/stock-path.ts';
import { endOfKeys } from '../../../../crdts/ordered/stored-map.ts';
import { kindPrefix } from '../../../../crdts/engine/key-layout.ts';

export interface PendingRemoval {
  /** Everything under this prefix is removed. */
  readonly prefix: Path;
  /** The clock when the removal began. */
  readonly before: Clock;
}

const NOTHING: readonly Entry[] = [];

const writer = new Writer();

export class PendingRemovals {
  readonly #engine: Engine;
  readonly #keys: string;
  readonly #byId = new Map<RemovalId, PendingRemoval>();
  #lastId = 0;

  constructor(engine: Engine) {
    this.#engine = engine;
    const { store } = engine;
    this.#keys = kindPrefix('p');
    for (const [key, value] of store.range(this.#keys, endOfKeys(this.#keys))) {
      this.#lastId = numberOfKey(key.slice(this.#keys.length));
      this.#byId.set(this.#lastId, decodeRemoval(value));
    }
  }

  get size(): number {
    return this.#byId.size;
  }

  /** All pending removals, oldest first. */
  get all(): readonly PendingRemoval[] {
    return [...this.#byId.values()];
  }

  get oldest(): readonly [RemovalId, PendingRemoval] | undefined {
    return this.#byId.entries().next().value;
  }

  add(removal: PendingRemoval): RemovalId {
    this.#engine.changing?.(removal.prefix, true);
    this.#lastId++;
    this.#byId.set(this.#lastId, removal);
    this.#engine.store.put(this.#keys + keyOfNumber(this.#lastId), encodeRemoval(removal));
    this.#engine.forgetShown(removal.prefix);
    return this.#lastId;
  }

  delete(id: RemovalId): void {
    // Corrupt records were not removed and become visible again.
    this.#engine.forgetShown(this.#byId.get(id)?.prefix ?? '');
    this.#byId.delete(id);
    this.#engine.store.delete(this.#keys + keyOfNumber(id));
  }

  /** Returns the entries that a reader should see at `path`: none if the record is still to be removed, and none that a delete covers. */
  seen(path: Path, entries: readonly Entry[]): readonly Entry[] {
    if (this.#byId.size > 0 && this.of(path, entries) !== undefined) return NOTHING;
    return this.#engine.marks.coverAt(path)?.show(path, entries) ?? entries;
  }

  /** Like `seen`, for a reader of values: a large counter is replaced by its summary, unless it may be hidden. */
  shown(path: Path, row: StoredRecord): readonly Entry[] {
    const mayBeHidden = (this.#byId.size > 0 && this.isAbout(path)) || this.#engine.marks.coverAt(path) !== undefined;
    return mayBeHidden ? this.seen(path, row.entries) : (row.summary ?? row.entries);
  }

  /**
   * Returns the removal that has yet to remove this record, if any. A removal affects only what existed when it began.
   */
  of(path: Path, entries: readonly Entry[]): RemovalId | undefined {
    for (const [id, { prefix, before }] of this.#byId) {
      if (!path.startsWith(prefix) || isLedgerPath(path) || outlivesRemovalOf(prefix, path)) continue;
      const hasOldValue = entries.some(({ kind, actor, n }) => kind === 'live' && before.has(actor, n));
      if (!hasOldValue || !isPresent(path, entries, 0)) continue;
      // ⚑ removal-seen: a record that was on is removed before it gets a new dot. So one with old and new dots was off.
      const wasOff =
        typeOf(path).endsWith('wins') && entries.some(({ kind, actor, n }) => kind === 'live' && !before.has(actor, n));
      if (!wasOff) return id;
    }
    return undefined;
  }

  /** Returns a test of whether one of the removals now in progress still is, or undefined if there is none. */
  watch(): (() => boolean) | undefined {
    const ids = [...this.#byId.keys()];
    return ids.length === 0 ? undefined : () => ids.some((id) => this.#byId.has(id));
  }

  /** Returns the removals in progress that may hide records under these prefixes. */
  under(prefixes: readonly Path[]): RemovalId[] {
    const overlaps = (a: Path): boolean => prefixes.some((b) => a.startsWith(b) || b.startsWith(a));
    return [...this.#byId].flatMap(([id, { prefix }]) => (overlaps(prefix) ? id : []));
  }

  /** Whether `path` is under the prefix of a removal in progress. */
  isAbout(path: Path): boolean {
    for (const { prefix } of this.#byId.values()) if (path.startsWith(prefix)) return true;
    return false;
  }
}

export function encodeRemoval({ prefix, before }: PendingRemoval): Uint8Array {
  writer.reset().byteStringBlob(prefix);
  before.write(writer);
  return writer.finish();
}

export function decodeRemoval(bytes: Uint8Array): PendingRemoval {
  const reader = new Reader(bytes);
  return { prefix: reader.byteStringBlob(), before: Clock.read(reader) };
}
