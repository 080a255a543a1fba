/**
 * A *trace* lists what a history's batches did to one record, and notices when another writer replaces it. The changes
 * up to that moment are *overtaken*, and cannot be undone:
 *
 * 1. Ann changes a value from 0 to 1, Bob from 1 to 5, and Ann from 5 to 2.
 * 2. Her first undo restores 5.
 * 3. Her second undo leaves 5 alone, because Bob has overtaken that change.
 *
 * An entry is *own* if a batch of this history has made its dot. It is *foreign* if no batch has made or seen it. So
 * Bob's write of an equal value is foreign, and so is a write of Ann's other tab.
 *
 * A member that reverts a refused write is not another writer. Its *compensating writes* are of two kinds, and either
 * may come alone: a tombstone with the timestamp 0, and a *compensating value*, which is the earlier value under a new
 * dot. Such a value keeps the timestamp of its original, by which a trace recognises it
 * (docs/internals/decisions/0026-write-rules.md).
 *
 * The delete of a row replaces nothing. It only covers dots, which a restore shows again, and so overtakes no change.
 *
 * undo.ts defines *batch* and *step*, and introduces Ann and Bob.
 */
import type { Dots } from '../../../../crdts/causality/clock.ts';
import type { Actor, Dot } from '../../../../crdts/causality/dot.ts';
import { type Path, typeOf } from '../../../../crdts/encoding/path.ts';
import {
  type Entry,
  liveEntries,
  NO_BYTES,
  ofKind,
  type StoredRecord,
  TOMBSTONE,
} from '../../../../crdts/records/record.ts';
import { storedOf } from '../../../../crdts/deletes/cover.ts';
import { DEFAULT, isEntered, rankOf, appliedTime } from '../../../../crdts/causality/timestamp.ts';
import {
  type Chain,
  chainOf,
  counterValue,
  isCounterPresent,
  isSummary,
  readMark,
} from '../../../../crdts/types/counter.ts';
import { isUndoTombstone } from '../../../../crdts/types/counter-undo.ts';
import type { Write } from '../../../runtime/node/write.ts';
import { narrowSummary } from './counters.ts';

/** Identifies one batch of a history, and says whether it is refused. The batch and all its changes share it. */
export interface BatchInfo {
  /** Counts the history's batches, from 1. */
  readonly number: number;
  /** Undefined for an upload, which changes no record here. */
  readonly write: Write | undefined;
  /** For an undo or redo: the keys on whose earlier batches it depends (rule 3 in undo.ts). */
  readonly revertedKeys?: ReadonlySet<string> | undefined;
  /** For an undo or redo on a leaf: the earlier events whose refusal would refuse it too. */
  readonly dependsOn: readonly Dot[];
  isRefused: boolean;
}

/** An entry of a follower tab's `pending` write gets its dot and timestamp later. */
export type TracedEntry = Entry & { readonly pending?: Write | undefined };

/** What one batch did to one record. It may have only relied on it, as an edit does on the id of its row. */
export interface Change {
  readonly trace: Trace;
  readonly info: BatchInfo;
  /** The entries that the batch found. */
  readonly seen: readonly TracedEntry[];
  /** The dots that deletes covered after it. A restore shows those again, which is no write of another. */
  readonly covered: readonly TracedEntry[];
  /** Those of them that are not foreign. The change that has made them may be forgotten. */
  readonly ownCovered: readonly TracedEntry[];
  /** The entries that it added. */
  readonly made: readonly TracedEntry[];
  /**
   * For an addition to a counter: its entry in the store, once reads have shown it. It is set only if `made` has no
   * real dot, because the write was pending or the counter is large (counters.ts).
   */
  applied?: Entry | undefined;
  /** The live entries in `seen` that others wrote, such as another tab, unless they were known to be refused. */
  readonly inherited: readonly TracedEntry[];
  /** The trace's `overtakenUpTo` at the time of the write. */
  readonly overtakenUpTo: number;
  /** The record before and after the batch. `Trace.refuse` takes refused values out of both. */
  before: readonly Entry[];
  after: readonly Entry[];
  /** For a counter: what the batch added and the resulting value, both without refused amounts. */
  amount: bigint;
  total: bigint;
  /** The record belongs to a row that the batch has inserted. The undo hides that whole, and reverts no record of it. */
  isOfNewRow?: true;
}

export const isCounter = (path: Path): boolean => typeOf(path) === 'counter';

/** Whether the value is a default that an insert or a backfill has written. No user has entered it. */
export const isDefault = ({ time }: Entry): boolean => rankOf(time) === DEFAULT;

export const isSameDot = (a: Dot, b: Dot): boolean => a.n === b.n && a.actor === b.actor;

/** Whether `entry` is `known`, maybe under the dot that the leader tab has given it since. */
export const isDotOf = (known: TracedEntry, entry: Entry): boolean =>
  isSameDot(known, entry) || known.pending?.hasMade(entry) === true;

export const isSameBody = ({ body: a }: Entry, { body: b }: Entry): boolean =>
  a.length === b.length && a.every((byte, i) => byte === b[i]);

/** Whether the change has reset a counter. A delete that runs in slices has made no tombstone yet. */
export const isReset = ({ seen, made, after }: Change): boolean =>
  isCounterPresent(seen) &&
  (!isCounterPresent(after) || ofKind(made, TOMBSTONE).some((entry) => !isUndoTombstone(entry)));

/** Returns the entry with the timestamp that it has in the store, or would get at `nowMs`. */
export const withStoredTime = (entry: TracedEntry, nowMs = 0): Entry =>
  entry.pending ? { ...entry, time: appliedTime(entry, entry.pending.currentTime ?? nowMs * 1_000) } : entry;

const isCompensation = ({ kind, time }: Entry): boolean => kind === TOMBSTONE && time === 0;

const isAmong = (entries: readonly Entry[], entry: Entry): boolean => entries.some((each) => isSameDot(each, entry));

const hasMade = ({ made, info }: Change, entry: Entry): boolean =>
  isAmong(made, entry) || info.write?.hasMade(entry) === true;

/** The body of an entry may be a view into a large buffer, which a history must not keep alive. */
const copyOf = (entry: Entry): Entry => ({ ...entry, body: Uint8Array.from(entry.body) });

/** What a trace looks up in the store. */
export interface Lookups {
  readonly isMember: (actor: Actor) => boolean;
  readonly read: (path: Path) => StoredRecord;
}

export abstract class Trace {
  readonly path: Path;
  /** Oldest first. */
  readonly changes: Change[] = [];
  /** The number of the last batch whose change cannot be undone. */
  overtakenUpTo = 0;
  /** The last change, if the stacks have dropped its batch. It stays, so that its entries still count as own. */
  #forgotten: Change | undefined;

  protected readonly lookups: Lookups;

  constructor(path: Path, lookups: Lookups) {
    this.path = path;
    this.lookups = lookups;
  }

  /** Appends the change of a batch. `found` and `left` are the entries of the record before and after it. */
  add(info: BatchInfo, found: readonly Entry[], left: readonly Entry[], nowMs: number, refused?: Dots): Change {
    // A write that replaces a foreign value overtakes the earlier changes, unless that value is a default:
    // 1. Ann writes 1, while Bob concurrently writes 5. The record holds both.
    // 2. Ann writes 2, and undoes that. This restores both values, under dots of her own.
    // 3. An undo of her first write would now remove Bob's 5 as well.
    if (!this.isIntact(found, nowMs) || !this.foreign(found, nowMs).every(isDefault)) this.overtake();
    return this.#append(info, found, left, refused);
  }

  /** Like `add`, for a row that the batch has inserted or brought back. The earlier changes may be of another row with its id. */
  addOfNewRow(info: BatchInfo, found: readonly Entry[], left: readonly Entry[], nowMs: number): Change {
    const last = this.changes.at(-1);
    const isNew = (entry: Entry): boolean => !isDefault(entry) && !last?.covered.some((each) => isDotOf(each, entry));
    if (last?.info !== info && this.foreign(found, nowMs).some(isNew)) this.overtake();
    return Object.assign(this.#append(info, found, left), { isOfNewRow: true as const });
  }

  #append(info: BatchInfo, found: readonly Entry[], left: readonly Entry[], refused?: Dots): Change {
    const [seen, after] = [found.map(copyOf), left.map(copyOf)];
    const made = after.filter((entry) => !isAmong(seen, entry));
    const [from, total] = isCounter(this.path) ? [counterValue(seen), counterValue(after)] : [0n, 0n];
    const inherited = ofKind(seen, 'live').filter(
      (entry) => !isSummary(entry) && !refused?.has(entry.actor, entry.n) && !this.isOwn(entry),
    );
    const hidden = storedOf(left).filter((entry) => !isAmong(left, entry));
    const foreign = hidden.length > 0 ? this.foreign(hidden, 0) : [];
    const covered = hidden.map((entry) => ({ ...entry, body: NO_BYTES }));
    const ownCovered = covered.filter((entry) => !isAmong(foreign, entry));
    const past = { seen, covered, ownCovered, inherited, overtakenUpTo: this.overtakenUpTo };
    const change = { trace: this, info, ...past, made, before: seen, after, amount: total - from, total };
    this.changes.push(change);
    if (this.#forgotten !== undefined) this.forget(this.#forgotten);
    return change;
  }

  /** Call when the stacks drop the batch of a change. Returns false if no batch needs the trace any longer. */
  forget(change: Change): boolean {
    if (change === this.#forgotten) this.#forgotten = undefined;
    if (change === this.changes.at(-1)) this.#forgotten = change;
    else this.changes.splice(this.changes.indexOf(change), 1);
    return this.changes[0] !== this.#forgotten;
  }

  /** Rules out the undo of this change and the earlier ones. */
  overtake(change = this.changes.at(-1)): void {
    this.overtakenUpTo = Math.max(this.overtakenUpTo, change?.info.number ?? 0);
  }

  /** Whether nobody else has replaced the record since the change. */
  canRevert(change: Change, entries: readonly Entry[], nowMs: number): boolean {
    return this.isIntact(entries, nowMs, change) && change.info.number > this.overtakenUpTo;
  }

  /** Whether the record shows a value that the change has made or seen. For an id, it is then still the same row. */
  showsValueOf(change: Change, entries: readonly Entry[]): boolean {
    return ofKind(entries, 'live').some((entry) =>
      isKnownTo(change, entry, () => this.mayBeCompensatingValue(entry, entries)),
    );
  }

  isOwn(entry: Entry): boolean {
    return this.changes.findLast((change) => hasMade(change, entry)) !== undefined;
  }

  /**
   * Takes a refused change out of the later ones. Call it in the order of writing.
   *
   * 1. Ann changes a value from 0 to 1, and then to 2.
   * 2. A member refuses the first write.
   * 3. The second change now leads from 0 to 2, so its undo restores 0.
   */
  refuse(refused: Change): void {
    const without = (entries: readonly Entry[]): readonly Entry[] => {
      const others = entries.filter((entry) => !hasMade(refused, entry));
      if (others.length === entries.length) return entries;
      return ofKind(others, 'live').length > 0 ? others : refused.before;
    };
    for (const change of this.changesAfter(refused)) {
      change.before = without(change.before);
      // A change that has only relied on the record passes the refused value on to the next one.
      if (change.made.length > 0) break;
      change.after = without(change.after);
    }
  }

  changesAfter(change: Change): Change[] {
    return this.changes.slice(this.changes.indexOf(change) + 1);
  }

  /**
   * Whether an entry that has the timestamp of a known one can be its compensating value. That is so for a value that a user has
   * entered. But the timestamp of a restored value is derived from its original (crdts/records/origin.ts):
   *
   * 1. Ann and Bob concurrently delete the value "a", and both undo that.
   * 2. The two restored values have the same payload and the same timestamp.
   * 3. Bob's is foreign all the same. Unlike a compensating value, it comes from a leaf, or its dot follows the tombstone of an
   *    undo.
   */
  protected mayBeCompensatingValue(entry: Entry, entries: readonly Entry[]): boolean {
    const previous = { actor: entry.actor, n: entry.n - 1 };
    const isRestore = ofKind(entries, TOMBSTONE).some((each) => isSameDot(each, previous) && !isCompensation(each));
    return isEntered(entry) || (!isRestore && this.lookups.isMember(entry.actor));
  }

  /** Whether the unrefused changes leave the record without a live entry. */
  protected get isRemoved(): boolean {
    const last = this.changes.at(-1);
    return last === undefined || ofKind(last.info.isRefused ? last.before : last.after, 'live').length === 0;
  }

  /** Returns the values that other writers have put beside this history's, or in their place. */
  abstract foreign(entries: readonly Entry[], nowMs: number): readonly Entry[];

  /** Call whenever the record may have changed, because a later write may remove the signs of another writer. */
  abstract observe(entries: readonly Entry[], nowMs: number): void;

  /** Whether the record still has the effect of the last unrefused change. It calls `observe` first. */
  protected abstract isIntact(entries: readonly Entry[], nowMs: number, reverted?: Change): boolean;
}

export const newTrace = (path: Path, lookups: Lookups): Trace =>
  isCounter(path) ? new CounterTrace(path, lookups) : new ValueTrace(path, lookups);

/** For a register, a flag or an element of a set. */
class ValueTrace extends Trace {
  foreign(entries: readonly Entry[], nowMs: number): readonly Entry[] {
    const live = liveEntries(entries, nowMs);
    // A compensating value replaces its original, so an entry beside the original is no compensating value:
    // 1. Ann and Bob both write "x", and happen to get the same timestamp.
    // 2. The record holds both entries. Bob's looks like a compensating value of Ann's, but hers is still live.
    // 3. So it is foreign, and Ann's undo leaves it.
    // Restored values often share a timestamp, so only an entered value counts as a twin.
    const hasOwnTwin = ({ time }: Entry): boolean =>
      live.some((each) => each.time === time && isEntered(each) && this.isOwn(each));
    return live.filter((entry) => {
      const mayBeCompensatingValue = (): boolean => !hasOwnTwin(entry) && this.mayBeCompensatingValue(entry, entries);
      return !this.changes.findLast(
        (change) =>
          isKnownTo(change, entry, mayBeCompensatingValue) || change.ownCovered.some((each) => isDotOf(each, entry)),
      );
    });
  }

  observe(entries: readonly Entry[], nowMs: number): void {
    const foreign = this.foreign(entries, nowMs);
    // A foreign value beside an own one is only concurrent with it, and overtakes nothing.
    if (foreign.length < liveEntries(entries, nowMs).length || this.#isCovered(entries)) return;
    const covered = this.changes.at(-1)?.covered ?? [];
    if (foreign.some((entry) => !covered.some((each) => isDotOf(each, entry)))) this.overtake();
  }

  protected isIntact(entries: readonly Entry[], nowMs: number, reverted?: Change): boolean {
    this.observe(entries, nowMs);
    if (liveEntries(entries, nowMs).length > 0 || this.isRemoved) return true;
    // The last change may belong to another row with this id, and then says nothing about the one that is shown.
    return this.#isCovered(entries) && ofKind(reverted?.after ?? [], 'live').length === 0;
  }

  /** Whether a delete covers what the last change has left. */
  #isCovered(entries: readonly Entry[]): boolean {
    const last = this.changes.at(-1);
    const left = (last?.info.isRefused ? last.before : last?.after) ?? [];
    return storedOf(entries).some((entry) => !isAmong(entries, entry) && left.some((each) => isDotOf(each, entry)));
  }
}

/** Whether the entry is one that the change has made or seen, or a member's compensating value of one. */
function isKnownTo(change: Change, entry: Entry, mayBeCompensatingValue: () => boolean): boolean {
  // Two devices may use one timestamp at the same moment, so a compensating value must have the payload too.
  const isOriginal = (known: TracedEntry): boolean =>
    withStoredTime(known).time === entry.time && isSameBody(known, entry);
  return (
    hasMade(change, entry) ||
    change.seen.some((known) => isDotOf(known, entry)) ||
    ([...change.seen, ...change.made].some(isOriginal) && mayBeCompensatingValue())
  );
}

const isSameChain = (a: Chain, b: Chain): boolean => a.begin === b.begin && a.actor === b.actor;

/**
 * Additions commute, so only another writer's reset overtakes a counter's changes. An actor's additions form a *chain*,
 * and a reset lists the chains that it has seen (crdts/types/counter.ts).
 */
class CounterTrace extends Trace {
  /** The entries at the last call of `observe`. */
  #observed: readonly Entry[] = [];
  /**
   * The chains after the last compensating write. They count as own, because they may hold this history's additions:
   *
   * 1. Ann adds 5.
   * 2. Bob resets the counter. A member refuses that, and writes the 5 again, in a chain of its own.
   * 3. Ann's chain is gone, but her addition counts, and she can still undo it.
   */
  #corrected: readonly Chain[] = [];
  /** An own change was refused since the last call of `observe`. */
  #isCompensationDue = false;

  foreign(): readonly Entry[] {
    return [];
  }

  /**
   * Also takes the refused amount out of the later changes, up to the next reset:
   *
   * 1. Ann adds 5, adds 2, and resets. The totals are 5, 7 and 0, and the amount of the reset is −7.
   * 2. A member refuses the 5.
   * 3. The second total is now 2, and the amount of the reset is −2. So its undo restores 2.
   */
  override refuse(refused: Change): void {
    super.refuse(refused);
    this.#isCompensationDue = true;
    for (const change of this.changesAfter(refused)) {
      if (isReset(change)) return void (change.amount += refused.amount);
      change.total -= refused.amount;
    }
  }

  observe(shown: readonly Entry[]): void {
    const entries = narrowSummary(storedOf(shown), () => this.lookups.read(this.path), this.#ownActors);
    const last = this.changes.at(-1);
    if (last?.made.some((entry) => entry.pending !== undefined || isSummary(entry))) {
      const isApplied = (entry: Entry): boolean => !isAmong(last.made, entry) && hasMade(last, entry);
      last.applied ??= ofKind(entries, 'live').filter(isApplied).map(copyOf)[0];
    }
    const added = entries.filter((entry) => !isAmong(this.#observed, entry) && !this.isOwn(entry));
    const resets = ofKind(added, TOMBSTONE).filter((entry) => !isCompensation(entry) && !isUndoTombstone(entry));
    // A compensating write's tombstone may be dropped before this call. Its compensating value is then recognised by the timestamp of an
    // entry that has gone without a reset.
    const gone = ofKind([...this.#observed, ...(last?.made ?? [])], 'live').filter((entry) => !isAmong(entries, entry));
    const isCompensatingValue = ({ time }: Entry): boolean =>
      resets.length === 0 && gone.some((each) => withStoredTime(each).time === time);
    if (
      this.#isCompensationDue ||
      added.some(isCompensation) ||
      added.some((each) => isCompensatingValue(each) && this.mayBeCompensatingValue(each, entries))
    )
      this.#corrected = ofKind(entries, 'live').map(chainOf);
    this.#isCompensationDue = false;
    this.#observed = entries.map(copyOf);

    if (resets.length === 0) return;
    const ownReset = this.changes.findLast((change) => !change.info.isRefused && isReset(change));
    // A delete that runs in slices learns its dots when it ends. Until then, these resets may be its own.
    if (ownReset?.made.length === 0 && ownReset.info.write?.currentDots.length === 0) return;
    const cancelled = resets.flatMap(({ body }) => readMark(body));
    const own = this.#ownChains(entries);
    // A reset that has removed own additions overtakes everything.
    if (own.length === 0 || own.some((chain) => cancelled.some((each) => isSameChain(each, chain)))) this.overtake();
    // One that has missed them still overtakes an own reset, and what came before that:
    // 1. A counter is 10. Ann resets it and adds 2, while Bob concurrently resets it too.
    // 2. Ann can undo her addition, which Bob has not seen.
    // 3. She cannot undo her reset. That would bring back the 10 that Bob has removed.
    else if (ownReset !== undefined) this.overtake(ownReset);
  }

  protected isIntact(entries: readonly Entry[]): boolean {
    this.observe(entries);
    return this.isRemoved || this.#ownChains(this.#observed).length > 0;
  }

  /** Returns the actors whose chains may be own. Of a large counter, `observe` reads only those. */
  readonly #ownActors = (): Actor[] =>
    [...this.#corrected, ...this.changes.flatMap(({ info }) => info.write?.currentDots[0] ?? [])].map(
      ({ actor }) => actor,
    );

  /** Returns the chains that hold this history's additions. Another tab may have extended them. */
  #ownChains(entries: readonly Entry[]): Chain[] {
    const dots = (): readonly Dot[] => this.changes.at(-1)?.info.write?.currentDots ?? [];
    return ofKind(entries, 'live').flatMap((entry) => {
      const chain = chainOf(entry);
      const isInChain = ({ actor, n }: Dot): boolean => actor === chain.actor && chain.begin <= n && n <= entry.n;
      const isOwn =
        this.isOwn(entry) || this.#corrected.some((each) => isSameChain(each, chain)) || dots().some(isInChain);
      return isOwn ? chain : [];
    });
  }
}
