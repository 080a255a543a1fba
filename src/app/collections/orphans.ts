/**
 * Hands back the orphans of a leaf: rows whose cascading reference it has written, and whose parent is missing
 * (relations.ts). A member that already has the delete refuses such a row. This covers a row that reached it first.
 *
 *     orphan ──all writes have a verdict──▶ listed ──the app dismisses it──▶ removed
 *                                             ├──the row is edited──▶ listed anew
 *                                             └──the parent returns──▶ no longer listed
 *
 * A row is removed only if this leaf has inserted it under a parent that is gone. A moved or restored row may hold other
 * users' work, so it stays stored, and only its reference is listed. The children of a stored orphan are not lost while
 * it is there, so they are not listed.
 *
 * Nothing is removed before the app has dismissed it, because the parent may only be late, as in an import. An unlisted
 * *note* among the stored refusals tells a dismissed row from one that was never listed. All of this is derived from
 * stored state, so any tab can do it, also after a restart.
 */
import { Clock } from '../../../crdts/clock.ts';
import { isPresent, removalsUnder } from '../../../crdts/host.ts';
import { endOfName, endOfPrefix, parsePath, type Path } from '../../../crdts/path.ts';
import { type Entry, NO_BYTES } from '../../../crdts/record.ts';
import { EDITED, ID_SUFFIX, ORDER } from '../../../crdts/row-layout.ts';
import { isEntered } from '../../../crdts/timestamp.ts';
import { counterValue } from '../../../crdts/types/counter.ts';
import { encodeValue, rivals } from '../../../crdts/types/register.ts';
import type { Observed } from '../../api/store/space/context.ts';
import { type Refusals, refusalsOf, type StoredRefusal } from '../../api/store/space/refusals.ts';
import { savedIdentity } from '../../core/cluster/identity.ts';
import { pathOfNode, recordOf } from '../../core/cluster/node-record.ts';
import { digits, idOf } from '../../core/cluster/notices.ts';
import { refusalsIn, UNLISTED } from '../../core/replica/outcomes/stored-refusals.ts';
import { idle, soon } from '../../platform/system/timers.ts';
import { Cursor } from '../live/hub.ts';
import { hostOf, type Source } from '../live/source.ts';
import { unrecorded } from '../live/unrecorded.ts';
import { hashOf } from './indexes/signature.ts';
import { decidesExistence, parentsOf } from './parents.ts';
import {
  belongingsOf,
  hasId,
  HIDDEN_REASON,
  isCascading,
  isOrphanReason,
  ORPHAN_REASON,
  parentIdOf,
  suffixOfReference,
} from './relations.ts';
import type { Table } from './table.ts';

/** The work of one turn of the event loop. */
const TURN_ROWS = 200;
const TURN_DOTS = 2_000;

/** The interval at which the end of a wait is noticed. */
const POLL_MS = 250;

/** This leaf's write that makes a row an orphan. */
interface Lost {
  readonly entry: Entry;
  readonly path: Path;
  /** It is part of the row's insert. */
  readonly isInsert: boolean;
}

export class Orphans {
  readonly #table: Table;
  readonly #source: Source;
  readonly #refusals: Refusals;
  readonly #cursor: Cursor;
  readonly #suspects = new Set<string>();
  /** The orphans that wait for the verdicts. */
  readonly #waiting = new Set<string>();
  /** This leaf's events that are still to be searched for references. */
  #unsearched = new Clock();
  /** The rows that have a note, or their items, may have changed. */
  #areNotesDue = true;
  /** The rows that had a note. A full list of refusals drops notes too. */
  #noted: string[] = [];
  /** Set while rows are listed. */
  #unsubscribe: (() => void) | undefined;
  #due: 'soon' | 'later' | undefined;

  constructor(table: Table) {
    this.#table = table;
    this.#source = table.hub.source;
    this.#refusals = refusalsOf(hostOf(this.#source.store).context);
    this.#cursor = new Cursor(table.hub, table.prefix);
    followWeakly(this.#cursor, this.#wake);
    this.#schedule('soon');
  }

  readonly #wake = (): void => this.#schedule('soon');

  #schedule(when: 'soon' | 'later'): void {
    if (this.#due === when || this.#due === 'soon') return;
    this.#due = when;
    const run = (): void => void (this.#due === when && this.#run());
    if (when === 'soon') soon(run);
    else idle(setTimeout(run, POLL_MS));
  }

  #run(): void {
    this.#due = undefined;
    const observed = hostOf(this.#source.store).context?.observed;
    if (this.#source.isClosed || observed === undefined) return;
    try {
      if (this.#source.isSettled && !this.#source.isLoading && !observed.engine.isWidened) return this.#work(observed);
    } catch {
      // The store has failed, has a corrupt record, or is moving to another tab. It reports that itself.
    }
    this.#schedule('later');
  }

  #work(observed: Observed): void {
    const own = ownEventsOf(observed);
    const notes = this.#notes();
    this.#cursor.pull((paths) => {
      if (paths === null) this.#unsearched = own.clone();
      else this.#suspect(paths);
      this.#areNotesDue = true;
    });
    this.#suspect(observed.engine.walk(this.#unsearched, TURN_DOTS).map(({ path }) => path));
    for (const id of this.#areNotesDue ? [...notes.keys(), ...this.#noted] : []) this.#suspects.add(id);
    this.#noted = [...notes.keys()];
    this.#areNotesDue = false;
    const isDecided = (): boolean => this.#source.store.status().leaf?.onlyHere === 0;
    const mayList = this.#waiting.size > 0 && isDecided();
    for (const id of mayList ? this.#waiting : []) this.#suspects.add(id);
    let left = TURN_ROWS;
    for (const id of this.#suspects) {
      this.#examine(observed, id, this.#lostReference(id, own), notes.get(id), mayList);
      this.#suspects.delete(id);
      if (--left === 0) break;
    }
    this.#followRefusals(notes.size > 0);
    if (this.#suspects.size > 0 || !this.#unsearched.isEmpty) this.#schedule('soon');
    else if (this.#waiting.size > 0) this.#schedule(isDecided() ? 'soon' : 'later');
  }

  #suspect(paths: Iterable<Path>): void {
    const table = this.#table;
    for (const path of paths) {
      const isIt =
        path.startsWith(table.prefix) && decidesExistence(table.definition, path.slice(endOfName(path, 0) + 1));
      const id = isIt ? table.idOf(path) : undefined;
      if (id !== undefined) this.#suspects.add(id);
    }
  }

  /** Returns the notes by the id of their row. */
  #notes(): Map<string, StoredRefusal> {
    const start = `${this.#table.definition.name}/`;
    const notes = this.#refusals.unlisted.filter(({ key, reason }) => isOrphanReason(reason) && key.startsWith(start));
    return new Map(
      notes.map((note) => [note.key.slice(start.length), note] as const).filter(([id]) => !id.includes('/')),
    );
  }

  #followRefusals(isNeeded: boolean): void {
    if (isNeeded === (this.#unsubscribe !== undefined)) return;
    this.#unsubscribe?.();
    this.#unsubscribe = isNeeded ? this.#refusals.subscribe(this.#recheckNotes) : undefined;
  }

  readonly #recheckNotes = (): void => {
    this.#areNotesDue = true;
    this.#schedule('soon');
  };

  /** Returns undefined also if a member has refused the write. */
  #lostReference(id: string, own: Clock): Lost | undefined {
    const table = this.#table;
    const { records } = parentsOf(table.hub);
    for (const reference of table.definition.references.filter(isCascading)) {
      const path = table.pathOf(id) + suffixOfReference(reference);
      const [entry] = rivals(records.entries(path), Date.now());
      if (entry === undefined || !own.has(entry.actor, entry.n) || this.#refusals.dots.has(entry.actor, entry.n))
        continue;
      const parent = parentIdOf(records, reference, id);
      if (parent === undefined || !table.isMissing(reference.column, parent) || !table.exists(id)) continue;
      if (hasId(records, reference.parent, parent)) continue;
      // On a leaf, the events of a batch share their timestamp.
      const isWithIt = ({ actor, time }: Entry): boolean => actor === entry.actor && time === entry.time;
      const isInsert = isEntered(entry) && rivals(records.entries(table.pathOf(id) + ID_SUFFIX), 0).every(isWithIt);
      return { entry, path, isInsert };
    }
    return undefined;
  }

  #examine(
    { engine }: Observed,
    id: string,
    lost: Lost | undefined,
    note: StoredRefusal | undefined,
    mayList: boolean,
  ): void {
    this.#waiting.delete(id);
    if (note === undefined) {
      if (lost === undefined) return;
      if (!mayList) return void this.#waiting.add(id);
      this.#noted.push(id);
      return this.#change([], this.#recordsOf(id, lost));
    }
    const start = note.id.slice(UNLISTED.length);
    const listed = Array.from(refusalsIn(engine.store, `${start}-`, `${start}.`), (each) => each.id);
    // What was handed back stays listed if somebody else has removed the row. So does its note, since they may undo that.
    if (lost === undefined && listed.length > 0 && !this.#table.exists(id)) return;
    if (lost === undefined) return this.#change([note.id, ...listed], []);
    const records = this.#recordsOf(id, lost);
    const current = records.at(-1)!;
    if (current.id !== note.id || current.slot !== note.slot) this.#change([note.id, ...listed], records);
    else if (listed.length === 0 && lost.isInsert) this.#remove(id);
  }

  #change(removed: readonly string[], added: readonly StoredRefusal[]): void {
    // The store reports its own failure.
    this.#refusals.change(removed, added).then(this.#recheckNotes, () => {});
  }

  #remove(id: string): void {
    const host = hostOf(this.#source.store);
    try {
      const prefixes = [this.#table.pathOf(id), ...belongingsOf(this.#table.definition, id)];
      unrecorded(this.#source, () => host.write(prefixes.flatMap((prefix) => removalsUnder(host, prefix)))).catch(
        () => {},
      );
    } catch {
      // The user may no longer write the row. It stays hidden.
    }
  }

  /** Returns the whole row or its reference as one refused batch, and last its note. The note's `slot` changes with the values. */
  #recordsOf(id: string, { entry, path: own, isInsert }: Lost): StoredRefusal[] {
    const name = idOf(entry.time, entry);
    const start = isInsert ? this.#table.pathOf(id) : own;
    const nowMs = Date.now();
    const records = [...this.#source.scan(start, endOfPrefix(start))].flatMap(([path, entries]) => {
      const { key, fields, type, element } = parsePath(path);
      if (fields.length > 1 || fields[0] === EDITED || fields[0] === ORDER || !isPresent(path, entries, nowMs))
        return [];
      const value =
        type === 'register'
          ? Uint8Array.from(rivals(entries, nowMs)[0]!.body)
          : encodeValue(type !== 'counter' || Number(counterValue(entries)));
      return { key, fields, type, slot: '', element: element === undefined ? NO_BYTES : encodeValue(element), value };
    });
    const slot = String(hashOf(records.map(({ fields, element, value }) => [fields, element, value].join()).join('/')));
    const reason = isInsert ? ORPHAN_REASON : HIDDEN_REASON;
    const verdict = { reason, atMs: nowMs, batchSize: records.length, batchCount: 1, missingCount: 0 };
    return [
      ...records.map((record, at) => ({ ...record, ...verdict, id: `${name}-${digits(at, 6)}`, isDropped: false })),
      { ...records[0]!, ...verdict, id: UNLISTED + name, slot, value: NO_BYTES, isDropped: true },
    ];
  }
}

const forgotten = new FinalizationRegistry<() => void>((stop) => stop());

/** The hub would otherwise keep every collection that was ever used, with its rows. */
function followWeakly(cursor: Cursor, wake: () => void): void {
  const weak = new WeakRef(wake);
  forgotten.register(
    wake,
    cursor.follow(() => weak.deref()?.()),
  );
}

/** A follower tab has no identity, so this reads the stored one. */
function ownEventsOf({ engine }: Observed): Clock {
  const node = savedIdentity(engine.store)?.node ?? '';
  const own = new Clock();
  for (const { actor } of recordOf(node, engine.storedRecord(pathOfNode(node)))?.runs ?? [])
    if (engine.clock.max(actor) > 0) own.add(actor, 1, engine.clock.max(actor));
  return own;
}
