/**
 * Lets a leaf read any record as members have confirmed it, without the leaf's *pending* events: those that have no
 * verdict yet. After a restore, the leaf returns that state (src/core/replica/recovery/returns.ts).
 *
 * The leaf has one copy of each record. So it keeps the entries that its pending events have replaced:
 *
 *     title = "A" is saved, then title = "B" is written offline      the record has B, and A is kept here
 *     B is accepted or refused                                       A is dropped
 *
 *     s b dot → entry      a kept entry, with its path and the pending event that replaced it
 *     s c     → positions  the first pending event, the end of the leaf's events, and whether the state is exact
 *
 * ⚑ confirmed-verdict: an event is pending until no notice can come. After a mere acknowledgement, a refused value would
 * return as an accepted one.
 * ⚑ confirmed-current: what a member has replaced meanwhile is dropped here too. The leaf's clock has the later event.
 *
 * The state is *inexact* if entries are missing: beyond the size limit, after a lost right, or if another release has
 * written. It is exact again once nothing is pending.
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
  /** The event that replaced it. */
  readonly by: Dot;
  /** Its stored size. */
  readonly bytes: number;
}

interface State {
  readonly position: Dot | null;
  readonly end: Dot | null;
  readonly isExact: boolean;
}

const writer = new Writer();

export class ConfirmedState {
  readonly #store: OrderedStore;
  readonly #runs: OwnRuns;
  readonly #bytesMax: number;
  /** The first pending event. Null stands for the leaf's first event. */
  #position: Dot | null;
  #isExact: boolean;
  #saved: State;
  readonly #byPath = new Map<Path, Kept[]>();
  /** The same entries, roughly in the order in which they were replaced. */
  readonly #inOrder = new Set<Kept>();
  #bytes = 0;
  /** The keys of dropped entries. `save` erases them, so that a run of online writes takes one commit each. */
  readonly #dropped = new Set<Key>();
  #wasSavedSinceSweep = false;

  /** `sent` is a position before which all events are confirmed. It serves a store that has no state of this kind. */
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

  /** The first pending event, or the end of the leaf's events. Null stands for its first event. */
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

  /** Keeps an entry that the pending event `by` has replaced. Keeping it twice is safe. */
  keep(path: Path, entry: Entry, by: Dot): void {
    if (!this.#isExact || this.#byPath.get(path)?.some((each) => isSameDot(each.entry, entry))) return;
    writer.reset().byteStringBlob(path);
    writePosition(by);
    writeStoredRecord(writer, { entries: [entry], causalContext: null });
    if (this.#bytes + writer.length > this.#bytesMax) return this.giveUp();
    const value = withChecksum(writer.finish());
    this.#dropped.delete(keyOf(entry));
    this.#store.put(keyOf(entry), value);
    // The entry's own payload may be a view of a buffer that is used again.
    this.#addToIndex(readKept(value) as Kept);
  }

  #addToIndex(kept: Kept): void {
    addToGroup(this.#byPath, kept.path, kept);
    this.#inOrder.add(kept);
    this.#bytes += kept.bytes;
  }

  /** Erases all kept entries. The state is inexact until nothing is pending. */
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

  /** ⚑ confirmed-verdict: confirms the leaf's events up to the first one in `undecided`. Returns the newly confirmed ones. */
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

  /** ⚑ confirmed-current: call with a member's records. `seen` is that member's clock. */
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

  /** ⚑ confirmed-current: call with the dots that a member has listed as dead, at the paths from `start` to before `end`. */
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

  /** Call about once a second. An idle leaf saves by itself, or a crash would make its last saved writes pending again. */
  sweep(): void {
    if (!this.#wasSavedSinceSweep) this.save();
    this.#wasSavedSinceSweep = false;
  }

  /** Call before every commit. */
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

  /** Returns the record without the effect of the pending events. The result has no causal context. */
  recordAt(path: Path, { entries }: StoredRecord): StoredRecord {
    const held = entries.filter((entry) => !this.isPending(entry));
    const kept = this.#byPath.get(path)?.filter((each) => this.#belongsToState(each));
    if (kept === undefined) return { entries: held, causalContext: null };
    const names = namesOf(held);
    const replaced = kept.map(({ entry }) => entry).filter(({ actor, n }) => !names.has(actor + n));
    return { entries: [...held, ...replaced], causalContext: null };
  }

  /** The confirmed entries that the records lack, because pending events have replaced them. */
  get replaced(): { readonly path: Path; readonly entry: Entry }[] {
    return [...this.#inOrder].filter((kept) => this.#belongsToState(kept));
  }

  get replacedDots(): Clock {
    return clockOf(this.replaced.map(({ entry }) => entry));
  }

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

/** Returns null if the value is corrupt. The entry's payload is a view of it. */
const readKept = (value: Uint8Array): Kept | null =>
  readChecksummed(value, (reader) => ({
    path: reader.byteStringBlob(),
    by: readPosition(reader) as Dot,
    entry: readStoredRecord(reader).entries[0] as Entry,
    bytes: value.length,
  }));
