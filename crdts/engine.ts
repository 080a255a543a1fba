/**
 * The engine: records (records.ts) as a durable node keeps them. It adds what a replica in memory does without:
 *
 * Knowledge in pieces. A push brings some records of a peer, not all that its clock covers; what is covered for those
 * records alone stays with them as *residue*, until a round completes and the clock itself contains it.
 * Restarts: what changed of the clocks and of the residue is written by `seal`, before every commit.
 * An index of what expires, and the means to heal a replica that lost events. src/replica puts streams, fingerprints and
 * a durable disk around this very class. There is no second join and no second index.
 *
 * What is stored, per shard (the key begins with a letter and the shard's two bytes):
 *
 *     r path → row            records
 *     i, d                    the dot index (dot-index.ts)
 *     g dot → ""              ghosts
 *     x expiry path → ""      records with a time to live
 *     e path → ""             rows without dots, kept for their residue alone
 *     s number → clock        residue shared by the records of one frame
 *     c…, f…                  the clock, the floors
 *     u                       the next number of shared residue, and the union of all residue
 *     w                       what was seen of some paths before the clock fell back (earlier-clocks.ts)
 */
import { Reader, Writer } from './bytes.ts';
import { Clock, type DotSet, gapsIn, roughlyMinus } from './clock.ts';
import { readStored, corruptRecordError } from './corruption.ts';
import type { Actor, Dot } from './dot.ts';
import { DotIndex } from './dot-index.ts';
import { EarlierClocks } from './earlier-clocks.ts';
import { HearsayError } from './error.ts';
import { HashedClock } from './hashed-clock.ts';
import { type Path, SYSTEM, typeOf } from './path.ts';
import {
  EMPTY_ROW,
  type Entry,
  expiryOf,
  join,
  NO_BYTES,
  type CausalContext,
  type Row,
  readRow,
  type SentRecord,
  writeRow,
} from './record.ts';
import { dotOfKey, type Edit, type HeldDot, keyOfDot, keyOfNumber, numberOfKey, Records } from './records.ts';
import type { OrderedStore } from './store.ts';
import { StoredClock } from './stored-clock.ts';
import { StoredMap, type ValueCodec } from './stored-map.ts';
import { counterValue } from './types/counter.ts';

export { type Decision, type Edit, type HeldDot, keyOfNumber, numberOfKey } from './records.ts';

/** Told of every change, in order, inside the operation that makes it; must not write to the engine. */
export interface EngineObserver {
  /** The record at `path` is now `after`. */
  changed?(path: Path, before: Row, after: Row): void;
  /** The clock now contains `from`–`to` of `actor`, and contained nothing of it before. */
  learned?(actor: Actor, from: number, to: number): void;
  /** In the place of `learned`, of all that a round has brought at its end: it may be a million intervals. */
  completed?(news: Clock): void;
  /** Ghosts of `actor` up to `n` may have been dropped, here or where it was told. */
  watermarkRaised?(actor: Actor, n: number): void;
  /** The disk has damaged the record at `path`: nobody may take what is left of it for the record. */
  corrupt?(path: Path): void;
}

/** After every path: they begin with `SYSTEM` or text. */
export const PATHS_END: Path = '\xff';

/** Rows that share a residue: fewer carry it themselves, which costs no key of its own. */
const SHARED_CAUSAL_CONTEXT_RECORDS_MIN = 4;

const writer = new Writer();

/** null: what is there is no row. */
export function decodeRow(bytes: Uint8Array): Row | null {
  try {
    return readRow(new Reader(bytes));
  } catch {
    return null;
  }
}

/** `RecordDamaged`: a record is not on the disk as it was written. */
export const isCorruptionError = (error: unknown): boolean =>
  error instanceof HearsayError && error.code === 'RecordDamaged';

/** Tells the observer, and throws. */
function refuseDamaged(path: Path, observer: EngineObserver): never {
  observer.corrupt?.(path);
  throw corruptRecordError(path);
}

/** Who writes to a counter has to read what it was; other types are written over, whatever they were. Throws `RecordDamaged`. */
function checkCounter(path: Path, { entries }: Row): void {
  if (path.endsWith('\0c') && !path.startsWith(SYSTEM))
    readStored(path, () => typeOf(path) === 'counter' && counterValue(entries));
}

const CLOCK: ValueCodec<Clock> = {
  encode(clock) {
    clock.write(writer.reset());
    return writer.finish();
  },
  decode: (bytes) => Clock.read(new Reader(bytes)),
};
const NOTHING: ValueCodec<null> = { encode: () => NO_BYTES, decode: () => null };

/** Rows kept for their residue that `melt` looks at in one go: half a millisecond. It may have to go on doing so for ever. */
const EMPTY_ROWS_AT_ONCE = 128;

/** After every key. */
const KEYS_END = '\u0100';

export class Engine extends Records {
  readonly store: OrderedStore;
  readonly shard: number;
  readonly #observer: EngineObserver;
  readonly #storedClock: StoredClock;
  readonly #storedWatermarks: StoredClock;
  /** Shared residue by its number, as in the store. */
  readonly #shared = new Map<number, Clock>();
  /** Never used again, not even after a restart: rows keep the number of residue that has long melted. */
  #sharedNext = 1;
  /** Every dot that some row's residue covers and the clock lacks; and maybe some that it has. */
  #uncovered = new Clock();
  #isUncoveredChanged = false;
  readonly #expiries: StoredMap<null>;
  readonly #empty: StoredMap<null>;
  #mayHaveEmpty = true;
  /** Where `melt` goes on looking at them. */
  #emptyFrom = '';
  readonly #dotIndex: DotIndex;
  readonly #readRows: StoredMap<Row>;
  readonly #storedRows: StoredMap<Row | null>;
  readonly #causalContexts: StoredMap<Clock>;
  readonly #unionKey: string;
  readonly #earlier: EarlierClocks;
  #fallCount = 0;

  constructor(store: OrderedStore, observer: EngineObserver = {}, shard = 0) {
    const space = (letter: string): string => letter + String.fromCharCode(shard >> 8, shard & 0xff);
    const rows = new StoredMap<Row>(store, space('r'), {
      encode: (row) => {
        writeRow(writer.reset(), row);
        return store.isCopying === true ? writer.view() : writer.finish();
      },
      decode: (bytes, path) => decodeRow(bytes) ?? refuseDamaged(path, observer),
    });
    const dots = new DotIndex(store, space);
    super(rows, dots, new StoredMap(store, space('g'), NOTHING), new HashedClock(), new HashedClock());
    this.store = store;
    this.shard = shard;
    this.#observer = observer;
    this.#readRows = rows;
    this.#dotIndex = dots;
    this.#expiries = new StoredMap(store, space('x'), NOTHING);
    this.#empty = new StoredMap(store, space('e'), NOTHING);
    this.#storedRows = new StoredMap(store, space('r'), { encode: () => NO_BYTES, decode: decodeRow });
    this.#causalContexts = new StoredMap(store, space('s'), CLOCK);
    this.#unionKey = space('u');
    this.#earlier = new EarlierClocks(store, space('w'));
    this.#storedClock = new StoredClock(store, space('c'), this.clock);
    this.#storedWatermarks = new StoredClock(store, space('f'), this.watermarks);
    const union = store.get(this.#unionKey);
    if (union !== undefined) {
      const reader = new Reader(union);
      this.#sharedNext = reader.varint();
      this.#uncovered.addAll(Clock.read(reader));
    }
    for (const [key, causalContext] of this.#causalContexts.range('', KEYS_END))
      this.#shared.set(numberOfKey(key), causalContext);
  }

  /** Takes an actor that has written before, here or elsewhere: nobody else has it any more, and all that it wrote is in the clock. */
  goOn(actor: Actor): void {
    this.actor = actor;
  }

  /** Ends the actor: the next local event needs a new one. */
  end(): void {
    this.actor = null;
  }

  /** Dots that cover some record and that the clock lacks. */
  get causalContext(): Clock {
    const causalContext = this.#uncovered.minus(this.clock);
    if (!this.#earlier.isEmpty) causalContext.addAll(this.#earlier.union().minus(this.clock));
    return causalContext;
  }

  /** What covers the row at `path` here: the clock, and whatever else was seen of it. */
  coverage(row: Row, path: Path): DotSet {
    const causalContext = this.#resolve(row.causalContext);
    const earlier = this.#earlier.at(path);
    const clock = earlier === null ? this.clock : union(this.clock, earlier);
    return causalContext === null ? clock : union(clock, causalContext);
  }

  /** Of what covers the row at `path`, what the clock has not come to contain (and, where it has many gaps, what lies between these); null when that is nothing. */
  causalContextOf(row: Row, path: Path): Clock | null {
    const own = this.ownCausalContextOf(row);
    const earlier = this.#earlier.at(path);
    return earlier === null ? own : this.#sum(own, this.#lackingBeside(row, earlier));
  }

  /** As `residueOf`, of what is kept with the row itself. */
  ownCausalContextOf(row: Row): Clock | null {
    const causalContext = this.#unpruned(row.causalContext);
    return causalContext && this.#lackingBeside(row, causalContext);
  }

  /** ⚑ omitted: none of the row's own dots. Who is sent one without its payload would count it as replaced. */
  #lackingBeside({ entries }: Row, causalContext: Clock): Clock {
    const lacking = this.#lacking(causalContext);
    for (const { actor, n } of entries) lacking.remove(actor, n);
    return lacking;
  }

  /** During a first fetch the clock has a gap for each event that was replaced: no residue may get a piece for each of them. */
  #lacking(causalContext: Clock): Clock {
    return roughlyMinus(causalContext, this.clock);
  }

  /** null: the clock has come to contain all of it. */
  #unpruned(causalContext: CausalContext): Clock | null {
    const clock = this.#resolve(causalContext);
    return clock === null || this.clock.contains(clock) ? null : clock;
  }

  /** True while some row may be covered by more than the clock: then equal clocks do not mean equal contents. */
  get hasCausalContext(): boolean {
    if (!this.#uncovered.isEmpty) this.#uncovered = this.#lacking(this.#uncovered);
    return !this.#uncovered.isEmpty || !this.#earlier.isEmpty;
  }

  #resolve(causalContext: CausalContext): Clock | null {
    // A number that is not there any more was melted: the clock has come to contain it.
    return typeof causalContext === 'number' ? (this.#shared.get(causalContext) ?? null) : causalContext;
  }

  // ---------------------------------------------------------------- looking for damage

  /** The rows with `start` <= path < `end` as they are on the disk; null where it has damaged one. Nothing may be written meanwhile. */
  storedRows(start: Path, end: Path): Iterable<readonly [Path, Row | null]> {
    return this.#storedRows.range(start, end);
  }

  /** The dots that the index names, in its order, after the dot `after`; at most `limit`. */
  indexed(limit: number, after?: Dot): HeldDot[] {
    const start = after === undefined ? '' : keyOfDot(after.actor, after.n + 1);
    const found: HeldDot[] = [];
    if (limit > 0)
      for (const [key, path] of this.dots.range(start, KEYS_END))
        if (found.push({ ...dotOfKey(key), path }) >= limit) break;
    return found;
  }

  /** The row at `path` as it is on the disk; null where it has damaged it, undefined where there is none. */
  storedRow(path: Path): Row | null | undefined {
    return this.#storedRows.get(path);
  }

  /** Whether the index and the clock know of this entry of the row at `path`. */
  isIndexed(path: Path, { actor, n }: Entry): boolean {
    return this.pathOf(actor, n) === path && this.clock.has(actor, n);
  }

  /**
   * The row at which the index says that a dot is held. Throws `RecordDamaged` where it is not: whoever was told of that row
   * would take the dot for one that was replaced.
   */
  rowOf({ actor, n, path }: HeldDot): Row {
    const row = this.read(path);
    for (const entry of row.entries) if (entry.n === n && entry.actor === actor) return row;
    return refuseDamaged(path, this.#observer);
  }

  /** Paths of records that expired at or before `nowMs` and after `afterMs`, the longest expired first; at most `limit`. */
  expired(nowMs: number, limit: number, afterMs = 0): Path[] {
    return this.expiring(afterMs, nowMs, limit).map(({ path }) => path);
  }

  /** Records that expire after `afterMs`, or at it behind `afterPath`, and not after `untilMs`; the soonest first, at most `limit`. */
  expiring(afterMs: number, untilMs: number, limit: number, afterPath?: Path): { expires: number; path: Path }[] {
    const start = afterPath === undefined ? keyOfNumber(afterMs + 1) : `${keyOfNumber(afterMs)}${afterPath}\0`;
    const range = this.#expiries.range(start, keyOfNumber(untilMs + 1), { limit });
    return Array.from(range, ([key]) => ({ expires: numberOfKey(key), path: key.slice(1 + key.charCodeAt(0)) }));
  }

  // ---------------------------------------------------------------- writing

  /**
   * Runs `write`, which applies these edits. ⚑ whole-batch: half of it could not be taken back. So where the disk has damaged
   * one of these records, this throws `RecordDamaged` before anything is written.
   */
  whole<Result>(edits: readonly Edit[], write: () => Result): Result {
    try {
      this.#readRows.readAhead(
        edits.map(({ path, row }) => [path, row]),
        checkCounter,
      );
      return write();
    } finally {
      this.#readRows.forgetAhead();
    }
  }

  /**
   * Joins records of one instant of a peer: `told` is its clock at that instant, `ahead` a part of it with all that my clock
   * lacks. ⚑ exact-push, residue: my clock gains just the dots received; what else I now cover stays on those records.
   */
  receive(records: readonly SentRecord[], advertised: DotSet, ahead: Clock): void {
    const unsent = ahead.clone();
    // Nor what was omitted: where it is not in my clock, as its sender believes, I must not claim to have seen it.
    for (const { entries } of records) for (const { actor, n } of entries) unsent.remove(actor, n);
    const beyond = this.#lacking(unsent);
    const isMany = records.length >= SHARED_CAUSAL_CONTEXT_RECORDS_MIN;
    // What records come to share that have shared this before. Several members may send the same at once.
    const shared = new Map<CausalContext, CausalContext>();
    // A peer that is fetching itself sends hundreds in a row with the same residue.
    let last: { readonly causalContext: Clock; readonly more: Clock | null } | undefined;
    const beyondWith = (causalContext: Clock | null): Clock | null => {
      if (causalContext === null) return beyond;
      if (last?.causalContext.equals(causalContext) !== true)
        last = { causalContext, more: this.#sum(beyond, this.#lacking(causalContext)) };
      return last.more;
    };
    for (const { path, entries, causalContext } of records) {
      const before = this.read(path);
      const after = join(
        before.entries,
        entries,
        this.clock,
        this.coverage(before, path),
        causalContext === null ? advertised : union(advertised, causalContext),
      );
      let kept: CausalContext | undefined;
      if (isMany && causalContext === null && !(before.causalContext instanceof Clock)) {
        kept = shared.get(before.causalContext);
        if (kept === undefined) {
          kept = this.#extended(before.causalContext, beyond);
          if (kept instanceof Clock) kept = this.#share(kept);
          shared.set(before.causalContext, kept);
        }
      } else kept = this.#extended(before.causalContext, beyondWith(causalContext));
      if (after !== before.entries || kept !== before.causalContext)
        this.write(path, before, { entries: after, causalContext: kept });
      for (const { kind, actor, n } of entries) if (kind !== 'omitted') this.learn(actor, n, n);
    }
  }

  /**
   * Adds to the records what of `records` is not held here, whatever the clocks say. Only for healing: two replicas with
   * equal clocks and unequal contents, where what one side lacks is copied and nothing is ever removed.
   */
  copy(records: readonly SentRecord[]): number {
    let copied = 0;
    for (const { path, entries } of records) {
      const before = this.read(path);
      const lacking = entries.filter(({ kind, actor, n }) => kind === 'live' && this.pathOf(actor, n) === null);
      if (lacking.length === 0) continue;
      copied += lacking.length;
      this.write(path, before, { entries: [...before.entries, ...lacking], causalContext: before.causalContext });
      for (const { actor, n } of lacking) this.learn(actor, n, n);
    }
    return copied;
  }

  /**
   * Of the paths with `start` <= path < `end`, a peer that has seen `told` holds none of `dead` any more. Removes them; what
   * replaced them may lie in `told` and not in my clock. ⚑ dead-covered: so these records cover it as residue.
   */
  removeDeadBetween(start: Path, end: Path, dead: Clock, advertised: Clock): void {
    const beyond = advertised.minus(this.clock);
    for (const [path, row] of this.rows(start, end)) {
      const entries = row.entries.filter(({ kind, actor, n }) => kind !== 'live' || !dead.has(actor, n));
      if (entries.length === row.entries.length) continue;
      this.write(path, row, { entries, causalContext: this.#sum(this.ownCausalContextOf(row), beyond) });
    }
  }

  /**
   * Makes the record at `path` this one, and no event says so: of a store that is put together anew from a copy of it, where the clock comes last; of a
   * record that is mended; `EMPTY_ROW` of one that is not to be held here any more.
   */
  restore(path: Path, row: Row): void {
    this.write(path, this.read(path), row);
  }

  /** A round is complete: the clock now contains all of `target`, and residue that it covers is no longer needed. */
  complete(target: Clock): void {
    const news = target.minus(this.clock);
    this.#storedClock.addAll(news);
    if (!news.isEmpty) this.#observer.completed?.(news);
    this.prune();
  }

  /** Forgets residue that the clock has come to contain, and rows that were kept for it alone. */
  prune(): void {
    this.#earlier.prune(this.clock);
    for (const [number, causalContext] of this.#shared) {
      if (!this.clock.contains(causalContext)) continue;
      this.#shared.delete(number);
      this.#causalContexts.delete(keyOfNumber(number));
    }
    if (this.#mayHaveEmpty) this.#dropEmpty();
  }

  /** One by one: some event may never come, when whoever had it is gone for good, and must not keep all the others' rows. */
  #dropEmpty(): void {
    const isFromStart = this.#emptyFrom === '';
    const page = Array.from(this.#empty.range(this.#emptyFrom, KEYS_END, { limit: EMPTY_ROWS_AT_ONCE }));
    let keptCount = 0;
    for (const [path] of page) {
      const row = this.read(path);
      if (row.entries.length === 0 && this.ownCausalContextOf(row) !== null) {
        keptCount++;
        continue;
      }
      if (row.entries.length === 0) this.write(path, row, EMPTY_ROW);
      this.#empty.delete(path);
    }
    const isAtEnd = page.length < EMPTY_ROWS_AT_ONCE;
    this.#emptyFrom = isAtEnd ? '' : `${page.at(-1)?.[0]}\0`;
    this.#mayHaveEmpty = !isAtEnd || !isFromStart || keptCount > 0;
  }

  /**
   * After lost events: the clock becomes exactly the dots that the records hold, so that peers send again whatever else
   * there is, and what is derived from the records is made anew. What is left of damaged ones goes, and of those that
   * `isDamaged` names. Reads the whole store, telling `visit` each row that stays, and this replica needs a new actor.
   */
  shrinkToHeld(
    visit: (path: Path, row: Row) => void,
    isCorrupt: (path: Path, row: Row | null) => boolean = (_, row) => row === null,
  ): void {
    const corrupt: Path[] = [];
    for (const [path, row] of this.storedRows('', PATHS_END)) if (isCorrupt(path, row)) corrupt.push(path);
    for (const index of [this.dots, this.tombstoneDots, this.#expiries, this.#empty]) {
      for (const [key] of [...index.range('', KEYS_END)]) index.delete(key);
    }
    for (const path of corrupt) this.#storedRows.delete(path);
    this.lists.forget('');
    const held = new Clock();
    this.#uncovered.clear();
    this.#isUncoveredChanged = true;
    // ⚑ forget-lost: else what was lost of the paths held before would count as removed here, and be removed at members.
    this.#earlier.narrow(() => []);
    for (const [path, row] of this.rows('', PATHS_END)) {
      const { entries, causalContext } = row;
      visit(path, row);
      this.#note(path, EMPTY_ROW, row);
      // What the clock forgets, the residue of a row may have said as well: there it counts again.
      const covered = this.#resolve(causalContext);
      if (covered !== null) this.#uncover(covered);
      for (const entry of entries) {
        held.add(entry.actor, entry.n);
        this.index(path, entry);
      }
    }
    this.#fallBackTo(held);
    this.actor = null;
  }

  /** How often the clock has come to contain less than before, in this run. */
  get fallCount(): number {
    return this.#fallCount;
  }

  #fallBackTo(clock: Clock): void {
    this.#storedClock.replace(clock);
    this.#fallCount++;
  }

  // ---------------------------------------------------------------- holding other paths than before

  /**
   * This replica holds more from now on than what lies under `prefixes`. Its clock falls back to what is true for all of that:
   * the dots that are held here, and the events of the actors for which `isOwn`, since what they wrote is here. So peers send
   * what is new here, and little else. Reads the whole dot index.
   */
  widen(prefixes: readonly Path[], isOwn: (actor: Actor) => boolean): void {
    const held = new Clock();
    for (const [key] of this.dots.range('', KEYS_END)) {
      const { actor, n } = dotOfKey(key);
      held.add(actor, n);
    }
    this.clock.forEach((actor, from, to) => {
      if (isOwn(actor)) held.add(actor, from, to);
    });
    this.#earlier.add(prefixes, this.clock.clone());
    this.#fallBackTo(held);
    this.prune();
  }

  /** Paths are held since this event that were not held before. */
  widened(dot: Dot): void {
    this.#earlier.widened(dot);
  }

  /** Who follows changes, and has not read so many events of that actor, may have missed something that no event tells any more. */
  unadvertisedUpTo(actor: Actor): number {
    return Math.max(this.watermarks.max(actor), this.#earlier.widenings.max(actor));
  }

  /** Of some paths more was seen than the clock says. */
  get isWidened(): boolean {
    return !this.#earlier.isEmpty;
  }

  /** What was seen of paths counts from now on only where `narrow` leaves one of their prefixes: others are not held any more. */
  narrow(narrow: (prefixes: readonly Path[]) => readonly Path[]): void {
    this.#earlier.narrow(narrow);
  }

  /** Writes what is written once for all changes of a batch: of the dot index, the clock, the floors, the union of residue. Call it before every commit. */
  closeBatch(): void {
    this.#dotIndex.save();
    this.#storedClock.save(writer);
    this.#storedWatermarks.save(writer);
    this.#earlier.save(writer);
    if (!this.#isUncoveredChanged) return;
    this.#isUncoveredChanged = false;
    this.#uncovered = this.#lacking(this.#uncovered);
    writer.reset().varint(this.#sharedNext);
    this.#uncovered.write(writer);
    this.store.put(this.#unionKey, writer.finish());
  }

  protected override raiseWatermark(actor: Actor, n: number): void {
    if (this.#storedWatermarks.add(actor, 1, n)) this.#observer.watermarkRaised?.(actor, n);
  }

  protected override learn(actor: Actor, from: number, to: number): void {
    if (from === to) {
      if (this.#storedClock.add(actor, from, to)) this.#observer.learned?.(actor, from, to);
      return;
    }
    for (const gap of gapsIn(this.clock, actor, from, to)) {
      this.#storedClock.add(actor, gap.from, gap.to);
      this.#observer.learned?.(actor, gap.from, gap.to);
    }
  }

  /** As it is where there is nothing to add to it: a number, which costs a record a byte. */
  #extended(causalContext: CausalContext, more: Clock | null): CausalContext {
    const own = this.#unpruned(causalContext);
    if (more === null || more.isEmpty) return own === null ? null : causalContext;
    if (own === null) return more;
    return own.contains(more) ? causalContext : this.#sum(more, this.#lacking(own));
  }

  #sum(a: Clock | null, b: Clock | null): Clock | null {
    if (a === null || a.isEmpty) return b === null || b.isEmpty ? null : b;
    const sum = a.clone();
    if (b !== null) sum.addAll(b);
    return sum;
  }

  #share(causalContext: Clock): number {
    const number = this.#sharedNext++;
    this.#shared.set(number, causalContext);
    this.#causalContexts.put(keyOfNumber(number), causalContext);
    this.#uncover(causalContext);
    return number;
  }

  #uncover(causalContext: Clock): void {
    this.#uncovered.addAll(causalContext);
    this.#isUncoveredChanged = true;
  }

  /** With the row, what is known of when it expires and of what it covers. */
  protected override write(path: Path, before: Row, next: Row): void {
    // Residue that the clock has come to contain says nothing any more, and would keep a row that is empty.
    const isPruned = next.causalContext !== null && this.#unpruned(next.causalContext) === null;
    const after = isPruned ? { entries: next.entries, causalContext: null } : next;
    super.write(path, before, after);
    if (after.causalContext instanceof Clock) this.#uncover(after.causalContext);
    this.#note(path, before, after);
    this.#observer.changed?.(path, before, after);
  }

  #note(path: Path, before: Row, after: Row): void {
    if (after.entries.length === 0 && after.causalContext !== null) {
      this.#empty.put(path, null);
      this.#mayHaveEmpty = true;
    }
    const expiredBefore = expiryOf(before.entries);
    const expiresAfter = expiryOf(after.entries);
    if (expiredBefore === expiresAfter) return;
    if (expiredBefore !== 0) this.#expiries.delete(keyOfNumber(expiredBefore) + path);
    if (expiresAfter !== 0) this.#expiries.put(keyOfNumber(expiresAfter) + path, null);
  }
}

const union = (a: DotSet, b: DotSet): DotSet => ({ has: (actor, n) => a.has(actor, n) || b.has(actor, n) });
