/**
 * Decides whether anybody else has changed a record since this tab wrote it. A *trace* follows one record through an
 * unbroken series of this tab's writes, undos and redos. Once another writer interrupts the series, the changes that
 * belong to the trace cannot be undone, and this tab's next write starts a new trace.
 *
 *     this tab: 0 → 1      another user: 1 → 5      this tab: 5 → 2
 *     the first undo restores 5, and the second leaves 5 alone
 *
 * Writes are recognised by their timestamps, so another user's write of an equal value counts as a change. In a follower tab,
 * a pending write has a placeholder dot. It is recognised by its value until a check finds its real dot. Limitation:
 * if somebody writes an equal value before that check, their write is taken for this tab's.
 *
 * A member's *correction* of a refused write does not interrupt the series, whoever's write it was. A correction is a
 * copy of a value with its timestamp, or a tombstone with the timestamp 0 (decision 26).
 *
 * This tab may write again before it hears of a refusal. The later change must not bring the refused value back:
 *
 *     this tab: 0 → 1 (refused), 1 → 2      the second change becomes 0 → 2
 */
import type { Actor, Dot } from '../../../crdts/dot.ts';
import { isPresent } from '../../../crdts/host.ts';
import { type Path, typeOf } from '../../../crdts/path.ts';
import { type Entry, expiryOf, liveEntries, namesOf, ofKind } from '../../../crdts/record.ts';
import { wallMsOf } from '../../../crdts/timestamp.ts';
import { chainOf, counterValue, readMark } from '../../../crdts/types/counter.ts';
import { byPrecedence } from '../../../crdts/types/register.ts';
import { fileIn } from './undo-files.ts';

/** How long the leader tab is assumed to take to apply a follower's write. */
const PENDING_MS = 2_000;

/** What one write did to one record. An entry is the visible one, or undefined if the record is absent. */
export interface Change {
  readonly path: Path;
  readonly trace: Trace;
  /** The number of the write within its trace, from 1. */
  readonly number: number;
  /** The number of the write within the history. It orders the changes of different records. */
  turnNumber: number;
  /** The wall clock time of the write. */
  readonly atMs: number;
  /** The newest entry that the write replaced, even if that was no visible value. A refusal brings a copy of it. */
  readonly replaced: Entry | undefined;
  /** The entry that this device showed before the write. */
  readonly seen: Entry | undefined;
  /** The entry that an undo restores. It differs from `seen` if that was refused. */
  before: Entry | undefined;
  after: Entry | undefined;
  /** The entry after the last accepted write of the group that this write began. */
  final: Entry | undefined;
  /** For a counter: the amount by which the write changed it. */
  amount: bigint;
  /** For a register: true if the write replaced one value with another, as typing does. */
  readonly isTyping: boolean;
  /** True if the write is an undo or redo. */
  isInverse: boolean;
  isRefused: boolean;
}

export abstract class Trace {
  /** The changes in the history that belong to this trace, oldest first. */
  readonly changes: Change[] = [];
  isBroken = false;
  /** The number of this tab's writes so far. */
  writeCount = 0;
  /** The first writes, up to this number, cannot be undone although the trace is intact. */
  voidCount = 0;
  /**
   * For a counter: the number of a reset that undo has passed over. The writes up to it cannot be undone, until the undo of
   * a delete among them brings their row back.
   */
  resetCount = 0;
  /** The tombstones that the record had at the last write or check. */
  #tombstones = new Set<string>();

  /** Notes a write of this tab. */
  recordWrite(before: readonly Entry[], after: readonly Entry[], nowMs: number): void {
    this.writeCount++;
    this.#newTombstones(after);
    this.note(before, after, nowMs);
  }

  /** Compares the record with the last write of this tab. Returns false if the trace is broken. */
  check(entries: readonly Entry[], nowMs: number): boolean {
    this.isBroken ||= !this.matches(entries, this.#newTombstones(entries), nowMs);
    return !this.isBroken;
  }

  #newTombstones(entries: readonly Entry[]): Entry[] {
    const known = this.#tombstones;
    const tombstones = realOf(entries, 'ghost');
    this.#tombstones = namesOf(tombstones);
    return tombstones.filter((entry) => !known.has(nameOf(entry)));
  }

  add(change: Change): void {
    this.#skipRefused(this.changes.push(change) - 1);
  }

  remove(change: Change): void {
    this.changes.splice(this.changes.indexOf(change), 1);
  }

  /** Call after changes were marked as refused. */
  skipRefused(): void {
    for (const index of this.changes.keys()) this.#skipRefused(index);
  }

  #skipRefused(index: number): void {
    const [previous, change] = [this.changes[index - 1], this.changes[index] as Change];
    if (previous?.isRefused && this.isAlike(change.seen, previous.after)) change.before = previous.before;
  }

  /** Whether the record is as `change` left it, apart from refused writes. Call `check` first. */
  isAt(_change: Change, _nowMs: number): boolean {
    return true;
  }

  /** Returns the live dots that others wrote concurrently with this tab's last write. Call `check` first. */
  concurrent(_entries: readonly Entry[], _nowMs: number): readonly Entry[] {
    return [];
  }

  /** Whether this tab is known to have created the record, and to be its only writer. */
  isAllOwn(_entries: readonly Entry[], _nowMs: number): boolean {
    return false;
  }

  /** Returns the accepted changes that follow `change`. */
  after(change: Change): Change[] {
    return this.changes.filter(({ number, isRefused }) => number > change.number && !isRefused);
  }

  /**
   * For a counter: takes an amount that `change` has not really added out of what an undo of this tab's next reset
   * restores. Returns false if no reset has followed.
   */
  discount(change: Change, amount = change.amount): boolean {
    const reset = amount === 0n ? undefined : this.after(change).find(({ after }) => after === undefined);
    if (reset !== undefined) reset.amount += amount;
    return reset !== undefined;
  }

  protected abstract note(before: readonly Entry[], after: readonly Entry[], nowMs: number): void;

  /** `tombstones` are those that have appeared since the last call. */
  protected abstract matches(entries: readonly Entry[], tombstones: readonly Entry[], nowMs: number): boolean;

  protected abstract isAlike(a: Entry | undefined, b: Entry | undefined): boolean;
}

type IsSameNode = (a: Actor, b: Actor) => boolean;

export const newTrace = (path: Path, isSameNode: IsSameNode): Trace =>
  typeOf(path) === 'counter' ? new CounterTrace() : new ValueTrace(isSameNode);

const isPlaceholder = ({ actor }: Dot): boolean => actor === '\0\0\0\0\0\0\0\0';

const isCorrection = ({ time }: Entry): boolean => time === 0;

const nameOf = ({ actor, n }: Dot): string => actor + n;

const isSameBody = ({ body: a }: Entry, { body: b }: Entry): boolean =>
  a.length === b.length && a.every((byte, i) => byte === b[i]);

export const isSame = (a: Entry | undefined, b: Entry | undefined): boolean =>
  a === undefined || b === undefined ? a === b : a.expires === b.expires && isSameBody(a, b);

/** For a register, a flag or an element of a set. */
class ValueTrace extends Trace {
  /** This tab's last write, or the correction of it. Undefined if that left the record absent. */
  #own: Entry | undefined;
  readonly #isSameNode: IsSameNode;

  constructor(isSameNode: IsSameNode) {
    super();
    this.#isSameNode = isSameNode;
  }

  protected note(_: readonly Entry[], after: readonly Entry[], nowMs: number): void {
    const [own] = liveEntries(after, nowMs);
    this.#own = own && copyOf(own);
  }

  protected matches(entries: readonly Entry[], tombstones: readonly Entry[], nowMs: number): boolean {
    const live = liveEntries(entries, nowMs).toSorted(byPrecedence);
    const own = this.#own;
    if (live.length === 0) {
      this.#own = undefined;
      const last = this.changes.at(-1);
      // The tombstone of a correction may be collected before this check. It removes a refused value, or a copy that an
      // accepted delete had not seen.
      const isDue = last?.isRefused ? last.before === undefined : last?.after === undefined && own && this.#isCopy(own);
      if (own === undefined || ((isDue || tombstones.length > 0) && tombstones.every(isCorrection))) return true;
      const deletes = tombstones.filter((entry) => !isCorrection(entry));
      return deletes.length > 0 && deletes.every((entry) => this.#isRepair(own, entry));
    }
    // A real dot becomes a placeholder if the leader tab loses the store before the write is durable.
    const isOwn = (entry: Entry): boolean =>
      own !== undefined &&
      (isPlaceholder(own) || isPlaceholder(entry) || entry.time === own.time) &&
      isSameBody(entry, own);
    const found =
      live.find(isOwn) ?? live.find((entry) => this.#isCopy(entry)) ?? live.find((entry) => this.#isRepair(own, entry));
    if (found === undefined) return false;
    if (own === undefined || nameOf(found) !== nameOf(own)) this.#own = copyOf(found);
    return true;
  }

  /**
   * Whether this device's store wrote `entry` over `own`, because the last undo or redo has restored a refused value
   * (src/api/store/space/undo-log.ts). `entry` may be a tombstone.
   */
  #isRepair(own: Entry | undefined, entry: Entry): boolean {
    if (own === undefined || this.changes.at(-1)?.isInverse !== true) return false;
    const to = entry.kind === 'ghost' ? undefined : entry;
    if (!this.changes.some(({ seen, before }) => !isSame(seen, before) && isSame(seen, own) && isSame(before, to)))
      return false;
    // A new leader tab may write with a new actor.
    return (
      entry.actor === own.actor ||
      isPlaceholder(own) ||
      isPlaceholder(entry) ||
      this.#isSameNode(entry.actor, own.actor)
    );
  }

  /** Whether the entry is a copy of a value that this tab has replaced. */
  #isCopy(entry: Entry): boolean {
    return this.changes.some(
      ({ replaced, atMs }) =>
        replaced !== undefined &&
        (isPlaceholder(replaced) ? wallMsOf(entry.time) <= atMs + PENDING_MS : entry.time === replaced.time) &&
        isSameBody(entry, replaced),
    );
  }

  protected isAlike(a: Entry | undefined, b: Entry | undefined): boolean {
    return isSame(a, b);
  }

  override isAt({ path, final }: Change, nowMs: number): boolean {
    const last = this.changes.at(-1);
    const own = this.#own && valueIn(path, [this.#own], 0);
    // The correction may still be on its way.
    const current = last?.isRefused && isSame(own, last.after) ? last.before : own;
    return isSame(unexpired(current, nowMs), unexpired(final, nowMs));
  }

  override isAllOwn(entries: readonly Entry[], nowMs: number): boolean {
    const [first] = this.changes;
    const isCreated = first?.number === 1 && first.replaced === undefined;
    return isCreated && this.check(entries, nowMs) && this.concurrent(entries, nowMs).length === 0;
  }

  override concurrent(entries: readonly Entry[], nowMs: number): readonly Entry[] {
    const own = this.#own && nameOf(this.#own);
    return liveEntries(entries, nowMs).filter((entry) => nameOf(entry) !== own && !this.#isCopy(entry));
  }
}

export function winnerOf(entries: readonly Entry[], nowMs: number): Entry | undefined {
  const [winner] = liveEntries(entries, nowMs).toSorted(byPrecedence);
  return winner && copyOf({ ...winner, expires: expiryOf(entries) });
}

/** Returns the entry that determines the record's value, or undefined if the record is absent. */
export const visible = (path: Path, entries: readonly Entry[], nowMs: number): Entry | undefined =>
  isPresent(path, entries, nowMs) ? winnerOf(entries, nowMs) : undefined;

/** Like `visible`, but the description of a file reads as absent. */
export const valueIn = (path: Path, entries: readonly Entry[], nowMs: number): Entry | undefined =>
  fileIn(path, entries, nowMs) === undefined ? visible(path, entries, nowMs) : undefined;

export const unexpired = (entry: Entry | undefined, nowMs: number): Entry | undefined =>
  entry && liveEntries([entry], nowMs).at(0);

/** The body of an entry may be a view into a large buffer, which a history must not keep alive. */
const copyOf = (entry: Entry): Entry => ({ ...entry, body: Uint8Array.from(entry.body) });

const nameOfChain = ({ actor, begin }: { readonly actor: string; readonly begin: number }): string => actor + begin;

const realOf = (entries: readonly Entry[], kind: Entry['kind']): Entry[] =>
  ofKind(entries, kind).filter((entry) => !isPlaceholder(entry));

/**
 * For a counter. Additions commute, so only another writer's reset breaks the trace. Such a reset has removed one of
 * this tab's chains, or has left a tombstone that names one (crdts/types/counter.ts).
 */
class CounterTrace extends Trace {
  /** The chains that hold this tab's additions since its last reset. */
  #chains = new Set<string>();
  /** While the chain of an addition is unknown: the live dots from before that addition. */
  #earlier: ReadonlySet<string> | null = null;
  /** The number of the write that was this tab's last reset. */
  #lastReset = 0;
  /** True until the tombstone of this tab's reset appears. A pending write or a delete in slices has none yet. */
  #isTombstoneDue = false;
  /** The actor of this tab's last reset, if its tombstone came late. It tells the next chain from those of others. */
  #actor: Actor | undefined;
  /** The counter's value at the last check. */
  #value = 0n;

  protected note(before: readonly Entry[], after: readonly Entry[]): void {
    const known = namesOf(before);
    const added = after.filter((entry) => !known.has(nameOf(entry)));
    if (added.length === 0 || added.some(({ kind }) => kind === 'ghost')) {
      this.#chains.clear();
      this.#earlier = null;
      this.#lastReset = this.writeCount;
      this.#isTombstoneDue = realOf(added, 'ghost').length === 0;
    }
    if (added.some(({ kind }) => kind === 'live')) this.#earlier ??= known;
    this.check(after, 0);
  }

  protected isAlike(a: Entry | undefined, b: Entry | undefined): boolean {
    return (a === undefined) === (b === undefined);
  }

  /** Others' additions leave the trace intact, so the accepted changes of this tab must add up to the value. */
  override isAllOwn(entries: readonly Entry[], nowMs: number): boolean {
    const { changes } = this;
    if (changes.length !== this.writeCount || changes[0]?.seen !== undefined) return false;
    let sum = 0n;
    for (const { seen, replaced, after, amount, isRefused } of changes) {
      // The amount of an insert leaves out the leftovers that it has replaced.
      if (seen === undefined && replaced !== undefined) return false;
      if (isRefused) continue;
      sum += amount;
      // This reset has removed somebody else's additions too.
      if (after === undefined && sum !== 0n) return false;
    }
    return this.check(entries, nowMs) && counterValue(entries) === sum;
  }

  protected matches(entries: readonly Entry[], tombstones: readonly Entry[]): boolean {
    const added = tombstones.filter((entry) => !isCorrection(entry));
    const isCorrected = added.length < tombstones.length || this.changes.at(-1)?.isRefused === true;
    if (this.#isTombstoneDue && added.length > 0) {
      this.#actor = added.pop()?.actor;
      this.#isTombstoneDue = false;
    }
    if (added.length > 0 && this.#earlier !== null) return false;
    // A reset that missed this tab's additions still overrides this tab's own reset, and what came before that.
    if (added.length > 0) this.voidCount = this.#lastReset;
    if (added.some(({ body }) => readMark(body).some((chain) => this.#chains.has(nameOfChain(chain))))) return false;

    const live = realOf(entries, 'live');
    const held = new Set(live.map((entry) => nameOfChain(chainOf(entry))));
    // The tombstone of a correction may be collected before this check. Its copies then show in the unchanged value.
    const value = counterValue(entries);
    const isEnded = [...this.#chains].some((chain) => !held.has(chain));
    const isCopied = isEnded && value !== 0n && value === this.#value;
    this.#value = value;
    // Additions move to a copy when their chain ends, or when the reset after them is refused. Other copies are not
    // followed, because the member cancels them when this tab's last reset arrives.
    const mayBeMoved = isEnded || this.changes.findLast(({ after }) => after === undefined)?.isRefused;
    if ((isCorrected || isCopied) && mayBeMoved && added.length === 0) {
      // A correction ends chains and starts copies of them, so this tab's additions may now be in any chain.
      this.#chains = held;
      this.#earlier = null;
    }
    const earlier = this.#earlier;
    if (earlier !== null && !entries.some(isPlaceholder)) {
      // Others may have added at the same moment. Following their chains too errs towards leaving the counter alone.
      const grown = live.filter((entry) => !earlier.has(nameOf(entry)));
      if (grown.length === 0 && !isCorrected) return false;
      const own = grown.filter(({ actor }) => actor === this.#actor);
      for (const entry of own.length > 0 ? own : grown) this.#chains.add(nameOfChain(chainOf(entry)));
      this.#earlier = null;
    }
    return [...this.#chains].every((chain) => held.has(chain));
  }
}
