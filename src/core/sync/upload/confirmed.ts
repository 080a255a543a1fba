/**
 * Lets a leaf read each record in its *confirmed state*: as it would be without the leaf's pending events. An event is
 * *pending* until the leaf knows whether a member has accepted or refused it.
 *
 * When a cluster is restored from a backup, leaves return the data that it has lost
 * (src/core/replica/recovery/returns.ts). Members take that data without asking the write rules. So it must not include
 * pending writes, and it must include the accepted values that those writes have overwritten. The leaf has only one
 * copy of each record, so this class keeps the overwritten entries:
 *
 *     title = 'A' (dot a1) is accepted        the record has 'A'
 *     title = 'B' (dot a2), offline           the record has 'B'; 'A' is kept here, and `recordAt` returns it
 *     a2 is accepted or refused               'A' is dropped from here
 *
 * It stores these keys:
 *
 *     s b <dot> → entry       a kept entry, with its path and the pending event that replaced it
 *     s c       → state       the first pending event, the end of the leaf's events, and whether the state is exact
 *
 * ⚑ confirmed-result: an event stays pending until no notice of its refusal can come any more. An acknowledgement is
 * not enough, because members acknowledge refused writes too. The leaf would return a refused value as an accepted one.
 *
 * ⚑ confirmed-current: if a member reports that a kept entry was overwritten or deleted, it is dropped here too.
 * Otherwise the leaf would return the old value, together with a clock that includes the event that replaced it.
 *
 * The state is *inexact* if kept entries may be missing. That happens when they exceed the size limit, when the leaf
 * loses a permission, or when a release without this class has written to the store. It is exact again once nothing is
 * pending.
 */
import { type Reader, Writer } from '../../../../crdts/encoding/bytes.ts';
import { type Clock, clockOf, type DotSet } from '../../../../crdts/causality/clock.ts';
import type { Actor, Dot } from '../../../../crdts/causality/dot.ts';
import type { Path } from '../../../../crdts/encoding/path.ts';
import { addToGroup } from '../../../../crdts/ordered/groups.ts';
import type { Key, OrderedStore } from '../../../../crdts/ordered/store.ts';
import { endOfKeys } from '../../../../crdts/ordered/stored-map.ts';
import {
  type Entry,
  namesOf,
  readStoredRecord,
  type SentRecord,
  type StoredRecord,
  writeStoredRecord,
} from '../../../../crdts/records/record.ts';
import { keyOfDot } from '../../../../crdts/records/records.ts';
import { readChecksummed, withChecksum } from '../checksummed.ts';
import type { OwnRuns } from './own-runs.ts';

const KEPT: Key = 'h\0\0sb';
const STATE: Key = 'h\0\0sc';

interface Kept {
  readonly path: Path;
  readonly entry: Entry;
  /** The leaf's event that replaced the entry. */
  readonly by: Dot;
  /** The size of the stored value, which counts towards the limit. */
  readonly bytes: number;
}

interface State {
  readonly position: Dot | null;
  /** The end of the leaf's events when this was saved. If they now end elsewhere, another release has written since. */
  readonly end: Dot | null;
  readonly isExact: boolean;
}

const writer = new Writer();

export class ConfirmedState {
  readonly #store: OrderedStore;
  readonly #runs: OwnRuns;
  readonly #bytesMax: number;
  /** The first pending event. All later events of the leaf are pending too. Null stands for the leaf's first event. */
  #position: Dot | null;
  #isExact: boolean;
  #saved: State;
  readonly #byPath = new Map<Path, Kept[]>();
  /** The entries of `#byPath`, roughly in the order in which they were replaced, so that `confirm` can stop early. */
  readonly #inOrder = new Set<Kept>();
  #bytes = 0;
  /**
   * The keys of dropped entries that are still stored. `save` erases them with the next commit. Erasing them at once
   * would cost each online write a second commit.
   */
  readonly #dropped = new Set<Key>();
  #wasSavedSinceSweep = false;

  /**
   * `sent` is the position before which the history has forgotten all events. Those events count as confirmed if the
   * stored state is missing or out of date.
   */
  constructor(store: OrderedStore, runs: OwnRuns, bytesMax: number, sent: Dot | null) {
    this.#store = store;
    this.#runs = runs;
    this.#bytesMax = bytesMax;
    const state = readChecksummed(store.get(STATE), readState) ?? { position: sent, end: null, isExact: true };
    const isCurrent = isSameDot(state.end, runs.end);
    this.#position = isCurrent ? state.position : this.#later(state.position, sent);
    const kept = Array.from(store.range(KEPT, endOfKeys(KEPT)), ([, value]) => readKept(Uint8Array.from(value)));
    this.#isExact = (state.isExact && isCurrent && !kept.includes(null)) || !this.hasPending;
    const whole = this.#isExact && this.hasPending ? (kept as Kept[]) : [];
    for (const each of whole.sort((a, b) => (runs.isBefore(a.by, b.by) ? -1 : 1))) this.#addToIndex(each);
    if (whole.length < kept.length) this.#erase();
    this.#saved = this.#state;
  }

  #later(a: Dot | null, b: Dot | null): Dot | null {
    return a === null || (b !== null && this.#runs.isBefore(a, b)) ? b : a;
  }

  get isExact(): boolean {
    return this.#isExact;
  }

  /**
   * The first pending event, or the end of the leaf's events if none is pending. Null stands for the leaf's first
   * event.
   */
  get position(): Dot | null {
    return this.#position;
  }

  get hasPending(): boolean {
    const position = this.#position ?? this.#runs.start;
    return position !== null && this.#runs.firstFrom(position) !== null;
  }

  get pending(): Clock {
    return this.#runs.allFrom(this.#position);
  }

  isPending(dot: Dot): boolean {
    return this.#runs.has(dot.actor) && (this.#position === null || !this.#runs.isBefore(dot, this.#position));
  }

  // ---------------------------------------------------------------- keeping

  /**
   * Keeps an entry that the pending event `by` has replaced. Keeping it twice is safe. If the size limit would be
   * exceeded, the state becomes inexact instead.
   */
  keep(path: Path, entry: Entry, by: Dot): void {
    if (!this.#isExact || this.#byPath.get(path)?.some((each) => isSameDot(each.entry, entry))) return;
    writer.reset().byteStringBlob(path);
    writePosition(by);
    writeStoredRecord(writer, { entries: [entry], causalContext: null });
    if (this.#bytes + writer.length > this.#bytesMax) return this.giveUp();
    const value = withChecksum(writer.finish());
    this.#dropped.delete(keyOf(entry));
    this.#store.put(keyOf(entry), value);
    // The entry is decoded again from the stored copy, because the caller's payload may be a view of a reused buffer.
    this.#addToIndex(readKept(value) as Kept);
  }

  #addToIndex(kept: Kept): void {
    addToGroup(this.#byPath, kept.path, kept);
    this.#inOrder.add(kept);
    this.#bytes += kept.bytes;
  }

  /** Erases all kept entries. The state is then inexact until nothing is pending. */
  giveUp(): void {
    this.#isExact = !this.hasPending;
    this.#erase();
  }

  #erase(): void {
    for (const key of Array.from(this.#store.range(KEPT, endOfKeys(KEPT)), ([each]) => each)) this.#store.delete(key);
    this.#dropped.clear();
    this.#byPath.clear();
    this.#inOrder.clear();
    this.#bytes = 0;
  }

  // ---------------------------------------------------------------- dropping

  /**
   * ⚑ confirmed-result: `undecided` has the events whose outcome is not known yet. The leaf's events before the first
   * of those stop being pending, and the entries that they replaced are dropped. Returns the events that stopped being
   * pending.
   */
  confirm(undecided: Clock): Clock {
    const before = this.pending;
    this.#position = this.#runs.firstAmong(undecided, this.#position) ?? this.#runs.end;
    const gone: Kept[] = [];
    for (const kept of this.#inOrder) {
      if (this.isPending(kept.by)) break;
      gone.push(kept);
    }
    this.#drop(gone);
    this.#isExact ||= !this.hasPending;
    return before.minus(this.pending);
  }

  /**
   * ⚑ confirmed-current: call with the records that a member has sent, and with its clock as `seen`. As in a join, a
   * kept entry is dropped if the member has seen it and no longer lists it.
   */
  received(records: readonly SentRecord[], seen: DotSet): void {
    if (this.#inOrder.size === 0) return;
    for (const { path, entries, isPartial, causalContext } of records) {
      const kept = this.#byPath.get(path);
      if (kept === undefined) continue;
      const names = namesOf(entries);
      const isReplaced = ({ kind, actor, n }: Entry): boolean =>
        kind === 'live' &&
        !names.has(actor + n) &&
        (causalContext?.has(actor, n) || (!isPartial && seen.has(actor, n)));
      this.#drop(kept.filter(({ entry }) => isReplaced(entry)));
    }
  }

  /**
   * ⚑ confirmed-current: call when a member has reported that the dots in `dead` are no longer live. The report covers
   * the paths from `start` up to, but not including, `end`.
   */
  removed(dead: Clock, start: Path, end: Path): void {
    if (dead.isEmpty) return;
    const isDead = ({ path, entry: { kind, actor, n } }: Kept): boolean =>
      kind === 'live' && dead.has(actor, n) && start <= path && path < end;
    this.#drop([...this.#inOrder].filter(isDead));
  }

  #drop(gone: readonly Kept[]): void {
    for (const kept of gone) {
      this.#dropped.add(keyOf(kept.entry));
      this.#inOrder.delete(kept);
      this.#bytes -= kept.bytes;
    }
    for (const path of new Set(gone.map((kept) => kept.path))) {
      const rest = (this.#byPath.get(path) ?? []).filter((kept) => this.#inOrder.has(kept));
      if (rest.length > 0) this.#byPath.set(path, rest);
      else this.#byPath.delete(path);
    }
  }

  get #state(): State {
    return { position: this.#position, end: this.#runs.end, isExact: this.#isExact };
  }

  /**
   * Call about once a second. It saves the state if no commit has done so since the last call. Otherwise a crash of an
   * idle leaf would make its last accepted writes pending again.
   */
  sweep(): void {
    if (!this.#wasSavedSinceSweep) this.save();
    this.#wasSavedSinceSweep = false;
  }

  /** Writes the state to the store if it has changed, and erases the dropped entries. Call it before every commit. */
  save(): void {
    this.#wasSavedSinceSweep = true;
    for (const key of this.#dropped) this.#store.delete(key);
    this.#dropped.clear();
    const [state, saved] = [this.#state, this.#saved];
    if (isSameDot(state.position, saved.position) && isSameDot(state.end, saved.end) && state.isExact === saved.isExact)
      return;
    this.#saved = state;
    writer.reset().byte(Number(state.isExact));
    writePosition(state.position);
    writePosition(state.end);
    this.#store.put(STATE, withChecksum(writer.finish()));
  }

  // ---------------------------------------------------------------- reading

  /**
   * Returns the confirmed state of a record: without the pending events, and with the entries that they have replaced.
   * The result has no causal context.
   */
  recordAt(path: Path, { entries }: StoredRecord): StoredRecord {
    const held = entries.filter((entry) => !this.isPending(entry));
    const kept = this.#byPath.get(path)?.filter((each) => this.#belongsToState(each));
    if (kept === undefined) return { entries: held, causalContext: null };
    const names = namesOf(held);
    const replaced = kept.map(({ entry }) => entry).filter(({ actor, n }) => !names.has(actor + n));
    return { entries: [...held, ...replaced], causalContext: null };
  }

  /**
   * The entries of the confirmed state that are no longer in their records, because pending events have replaced them.
   */
  get replaced(): { readonly path: Path; readonly entry: Entry }[] {
    return [...this.#inOrder].filter((kept) => this.#belongsToState(kept));
  }

  /** Like `replaced`, for one record. */
  replacedAt(path: Path): Entry[] {
    return (this.#byPath.get(path) ?? []).filter((kept) => this.#belongsToState(kept)).map(({ entry }) => entry);
  }

  get replacedDots(): Clock {
    return clockOf(this.replaced.map(({ entry }) => entry));
  }

  /** A kept entry is part of the confirmed state while it is not pending itself, and the event that replaced it is. */
  #belongsToState({ entry, by }: Kept): boolean {
    return this.isPending(by) && !this.isPending(entry);
  }
}

const keyOf = ({ actor, n }: Dot): Key => KEPT + keyOfDot(actor, n);

const isSameDot = (a: Dot | null, b: Dot | null): boolean => a?.n === b?.n && a?.actor === b?.actor;

function writePosition(dot: Dot | null): void {
  writer.varint(dot?.n ?? 0);
  if (dot !== null) writer.byteString(dot.actor);
}

function readPosition(reader: Reader): Dot | null {
  const n = reader.varint();
  return n === 0 ? null : { actor: reader.byteString(8) as Actor, n };
}

const readState = (reader: Reader): State => ({
  isExact: reader.byte() === 1,
  position: readPosition(reader),
  end: readPosition(reader),
});

/** Returns null if the stored value is corrupt. The entry's payload is a view of `value`, not a copy. */
const readKept = (value: Uint8Array): Kept | null =>
  readChecksummed(value, (reader) => ({
    path: reader.byteStringBlob(),
    by: readPosition(reader) as Dot,
    entry: readStoredRecord(reader).entries[0] as Entry,
    bytes: value.length,
  }));
