/**
 * Manages changes to the set of keys that a leaf holds. There are three lists of prefixes:
 *
 *     asked    the prefixes that the app last passed as `interests` or to `hold`; all keys if it never has
 *     wanted   the part of `asked` that the token covers; the leaf may write only under these
 *     held     the prefixes that the leaf stores and asks members for; its clock is accurate for all of them
 *
 * When the app adds prefixes (*widening*), `held` grows at once. The leaf's clock would now claim events under the new
 * prefixes that the leaf never received, so it is rolled back (`Engine.widen`). The links then close, and after
 * reconnecting a member sends what is missing.
 *
 * When the app drops prefixes (*narrowing*), the leaf waits until a member has all its data. Then `held` shrinks, the
 * links close, and the keys that are no longer held are evicted, a slice at a time.
 *
 * When the token stops covering a held prefix, the leaf cannot wait, because members would refuse it. It evicts those
 * keys at once, and withholds its own writes to them (withholding.ts). It keeps a hidden copy of the saved ones until a member
 * is known to have them (hidden-records.ts). Unsent writes to keys that have become read-only
 * are found when the leaf meets a member. They are withheld too, and their records are fetched again as after widening.
 *
 * Invariant: every wanted prefix is held, and the token covers every held prefix.
 *
 * ⚑ narrow-safe: nothing is evicted before a member has it durably, because the leaf may have the only copy. The
 * exception is a lost right, and then the records are kept outside the engine.
 * ⚑ narrow-actor: after narrowing, the leaf writes under a new actor, and its `complete` messages no longer cover its
 * earlier actors. Some of their events were evicted, so the leaf cannot send them. A `complete` would make a member add
 * those events to its clock without having received them.
 */
import type { Clock } from '../../../../crdts/causality/clock.ts';
import type { Dot } from '../../../../crdts/causality/dot.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { endOfPrefix, KEY_END, keyRange, type Path, SYSTEM } from '../../../../crdts/encoding/path.ts';
import { EMPTY_RECORD } from '../../../../crdts/records/record.ts';
import { decodeValue, encodeValue } from '../../../../crdts/types/register.ts';
import type { Value } from '../../../../crdts/encoding/value.ts';
import type { Key, OrderedStore } from '../../../../crdts/ordered/store.ts';
import { type Grant, prefixesOf } from '../../cluster/grants.ts';
import { bothOf, eitherOf, holdsAll, type Prefixes } from '../../cluster/prefixes.ts';
import type { Core, Now } from '../../sync/core.ts';
import type { ReplicationBacklog } from '../../sync/rounds/replication-backlog.ts';
import type { Link } from '../../sync/link.ts';
import type { History } from '../../sync/upload/history.ts';
import { FINAL, LACKING, UNCHECKED, Withholding } from '../outcomes/withholding.ts';
import { HiddenRecords } from './hidden-records.ts';
import { HOLDING_KEY, savedIn } from './saved-holding.ts';
import { holdsBackMarks } from '../data/mark-writes.ts';

/** Prefixes per leaf. Every record is checked against each of them, here and on members. */
export const PREFIXES_MAX = 100;
/** Records evicted per slice: about 10 ms. */
const SLICE_RECORDS = 500;
/** The next slice waits while more than this many batches are not durable. */
const BATCHES_AHEAD = 2;

/** This key is stored, and `HOLDING_KEYS` in src/runtime/backup/format.ts repeats it. It must not change. */
const EVICTION_NUMBER: Key = 'h\0\0E';

/** The code and the reason of a `bye`. The code is transmitted, and peers act on it, so it must not change. */
const CHANGED = ['PrefixesChanged', 'This leaf changed its prefixes.'] as const;

export interface HoldingParts {
  readonly core: Core;
  readonly history: History | null;
  readonly replicationBacklog: ReplicationBacklog;
  readonly hangUp: (link: Link, code: string, reason: string) => void;
  /** Writes this node's record as a new event. */
  readonly declare: () => Dot;
  /** Begins a run under a new actor. */
  readonly ensureActor: () => void;
  /** Whether a bulk removal is in progress. */
  readonly isRemoving: () => boolean;
  /** Whether records of that path may be sent. */
  readonly maySend: (path: Path) => boolean;
  /** Gives the shares of unwanted stocks to a member. Returns true if the eviction must wait. */
  readonly returnShares: () => boolean;
  readonly touched: () => void;
  /** Hidden records with these events are back. */
  readonly revealed: (dots: Clock) => void;
}

export class Holding {
  readonly withholding: Withholding;
  readonly hidden: HiddenRecords;
  /** The claims of this leaf's token, if it has one. */
  grant: Grant | undefined;
  readonly #parts: HoldingParts;
  readonly #core: Core;
  /** Undefined in a store of an earlier version, and in a new one. */
  #asked: Prefixes | undefined;
  #wanted: Prefixes;
  /**
   * The previously held prefixes, whose keys outside `held` must still be evicted. Undefined if no eviction is pending.
   */
  #leaving: Prefixes | undefined;
  /** Links on which the member has sent everything that it had when it connected. */
  readonly #caughtUpLinks = new WeakSet<Link>();
  readonly #onceCaughtUp = new WeakSet<Link>();
  /** Links whose member's clock has been searched for writes that may not be sent. */
  readonly #searched = new WeakSet<Link>();
  #isEvicting = false;

  constructor(parts: HoldingParts) {
    this.#parts = parts;
    this.#core = parts.core;
    const saved = savedIn(parts.core.engine);
    this.#wanted = saved[0] === undefined ? parts.core.identity.interests : saved[0];
    this.#leaving = saved[2] === true ? (saved[1] ?? null) : undefined;
    this.#asked = saved[3];
    this.hidden = new HiddenRecords(parts.core);
    this.withholding = new Withholding(parts.core, parts.history, () => this.#reconnect());
  }

  get wanted(): Prefixes {
    return this.#wanted;
  }

  /** Whether a held path is also wanted. */
  isWanted(path: Path): boolean {
    const { interests } = this.#core.identity;
    return this.#wanted === interests || pathsOf(this.#wanted).some((prefix) => path.startsWith(prefix));
  }

  /** True while records are being evicted. Such changes are local and are not deletes. */
  get isEvicting(): boolean {
    return this.#isEvicting;
  }

  #save(): void {
    const { engine } = this.#core;
    const isLeaving = this.#leaving !== undefined;
    const saved = [this.#wanted, this.#leaving ?? null, isLeaving];
    if (this.#asked !== undefined) saved.push(this.#asked);
    engine.store.put(HOLDING_KEY, encodeValue(saved as Value));
    this.#parts.touched();
  }

  // ---------------------------------------------------------------- changing prefixes

  /** Adopts a token's claims. Call it at opening too. Throws `TooManyPrefixes`. */
  regrant(grant: Grant | undefined, interests: Prefixes | undefined): void {
    const { engine, identity } = this.#core;
    const granted = prefixesOf(grant);
    const before = identity.interests;
    // If nothing is saved, prefixes that are narrower than the token's were the app's choice.
    const isChosen = holdsAll(granted, this.#wanted) && !holdsAll(this.#wanted, granted);
    const asked = interests ?? (this.#asked === undefined && isChosen ? this.#wanted : (this.#asked ?? null));
    this.grant = grant;
    this.#reconnect();
    if (!holdsAll(granted, before)) {
      const paths = pathsOf(granted);
      const isKept = (path: Path): boolean => paths.some((prefix) => path.startsWith(prefix));
      // A store without a cluster has sent nothing, so its rounds may complete the withheld dots like any others.
      const isNew = identity.cluster === null;
      this.#letAllGo();
      const hidden = outside(before, granted);
      // A leaf accepts the loss of a whole named space only if the holders have its events, or its token is revoked
      // (space-leaf.ts). No link will follow on which it could learn more.
      if (granted?.length === 0 && this.#core.space) this.hidden.giveUp();
      else if (!isNew)
        this.hidden.hide(hidden.flatMap(([start, end]) => Array.from(engine.records(start, end), ([path]) => path)));
      this.withholding.withhold(engine.clock, isKept, isNew ? FINAL : UNCHECKED);
      this.#parts.history?.withhold(isKept);
      if (!isNew) this.withholding.addUnconfirmed();
      this.#wanted = bothOf(this.#wanted, granted);
      this.#leaving = before;
      this.#shrink(bothOf(before, granted));
      if (!isNew) this.#disown();
      this.#letAllGo();
      if (isNew) this.withholding.giveUp(engine.clock);
    }
    // Without a token there is nothing to follow.
    if (grant !== undefined || interests !== undefined) this.hold(asked);
  }

  /** Sets the prefixes that the app asks for. Throws `TooManyPrefixes`. */
  hold(asked: Prefixes): void {
    this.#want(eitherOf(bothOf(asked, prefixesOf(this.grant)), []));
    this.#reveal();
    if (JSON.stringify(asked) === JSON.stringify(this.#asked)) return;
    this.#asked = asked && [...asked];
    this.#save();
  }

  /** The links are closed whenever the leaf may send more than before, so the next ones offer these records. */
  #reveal(): void {
    const dots = this.hidden.reveal(this.#parts.maySend);
    if (!dots.isEmpty) this.#parts.revealed(dots);
  }

  #want(wanted: Prefixes): void {
    const { identity } = this.#core;
    const before = identity.interests;
    if (holdsAll(this.#wanted, wanted) && holdsAll(wanted, this.#wanted)) return;
    // Nothing is stored outside `wanted`, so shrink at once. Otherwise the leaf would fetch keys only to evict them.
    if (this.#leaving === undefined && holdsAll(before, wanted) && this.#isNothingBut(wanted)) {
      this.#wanted = wanted;
      this.#shrink(wanted);
      return this.#reconnect();
    }
    const held = holdsAll(before, wanted) ? before : eitherOf(before, wanted);
    // A right such as `user:1` stands for three prefixes, and counts as one.
    const count = held === null ? 0 : held.length - 2 * held.filter((prefix) => prefix.endsWith(KEY_END)).length;
    if (count > PREFIXES_MAX) {
      const text = `The leaf would hold ${count} prefixes, including those awaiting eviction. The limit is ${PREFIXES_MAX}. Hold fewer, sync with a member, then add the rest.`;
      throw new HearsayError('TooManyPrefixes', text, { limit: PREFIXES_MAX });
    }
    if (held !== before) this.#widen(held);
    this.#wanted = wanted;
    this.#save();
  }

  /** Rolls the clock back, so that members send the keys that `held` adds and the records at the `emptied` paths. */
  #widen(held: Prefixes, emptied?: readonly Path[]): void {
    const { engine, identity } = this.#core;
    // This also ends the discarding of withheld writes, during which disowned actors count as own.
    this.#reconnect();
    // Finish the pending eviction first, so that stale records are not mistaken for synced ones.
    this.#letAllGo();
    engine.widen(pathsOf(identity.interests), (actor) => identity.isOwn(actor), emptied);
    identity.hold(held);
    engine.widened(this.#parts.declare());
  }

  #reconnect(): void {
    for (const link of [...this.#core.links.values()]) this.#parts.hangUp(link, ...CHANGED);
  }

  /** Records that everything the peer had when it connected is here. */
  caughtUp(link: Link): void {
    this.#caughtUpLinks.add(link);
  }

  /** See `ReplicaReports.caughtUpMs`. */
  get caughtUpMs(): number | null {
    let lastMs: number | null = null;
    for (const link of this.#core.memberLinks) {
      // The link counts from then on, although each later write puts the member ahead for a moment.
      if (link.isReady && this.#hasCaughtUp(link)) this.#onceCaughtUp.add(link);
      if (this.#onceCaughtUp.has(link)) lastMs = Math.max(lastMs ?? 0, link.lastReceivedMs);
    }
    return lastMs;
  }

  #hasCaughtUp(link: Link): boolean {
    // After a refused record, everything may have arrived by pushes without any round completing.
    return this.#caughtUpLinks.has(link) || (link.isReady && link.peer.ahead.isEmpty);
  }

  /**
   * Whether sending to the peer is postponed. After widening, the clock lags behind what was seen of the old prefixes,
   * so each sent record would need its own causal context. The member's first round makes nearly all of that
   * unnecessary.
   */
  isSendPostponed(link: Link, { monoMs }: Now): boolean {
    if (this.#isSilencedOn(link)) return true;
    return this.#core.engine.isWidened && !this.#hasCaughtUp(link) && monoMs < this.postponedUntilMs(link);
  }

  #isSilencedOn(link: Link): boolean {
    return link.isMuted || this.withholding.isSendPostponed(link) || holdsBackMarks(this.#core.engine.store, link);
  }

  postponedUntilMs(link: Link): number {
    return this.#isSilencedOn(link) ? Number.POSITIVE_INFINITY : link.openedMs + this.#core.pace.silenceMs;
  }

  // ---------------------------------------------------------------- eviction

  /** Whether more keys are held than wanted, or an eviction is pending. */
  get isUnsettled(): boolean {
    return this.#leaving !== undefined || !holdsAll(this.#wanted, this.#core.identity.interests);
  }

  /** Withholds what may not be sent, and starts evicting unwanted keys once a member has them. */
  advance({ monoMs }: Now): void {
    for (const link of this.#core.memberLinks) {
      if (!link.isReady || !this.#hasCaughtUp(link)) continue;
      if (!this.#searched.has(link) && this.#revert(link)) return;
      this.withholding.advance(link, monoMs);
    }
    if (this.#leaving !== undefined || !this.isUnsettled || this.#parts.isRemoving()) return;
    for (const link of this.#core.links.values())
      if (this.#hasAll(link)) return this.#parts.returnShares() ? undefined : this.#narrow();
  }

  /** Withholds the unsent writes that the token forbids, and refetches their records. Returns whether it found any. */
  #revert(link: Link): boolean {
    this.#searched.add(link);
    if (this.grant === undefined) return false;
    this.withholding.check(link, LACKING);
    const paths = this.withholding.withhold(link.peer.behind, this.#parts.maySend, LACKING);
    if (paths.length === 0) return false;
    this.hidden.hide(paths);
    this.#parts.history?.withhold(this.#parts.maySend);
    this.#reconnect();
    this.withholding.addUnconfirmed();
    this.#disown();
    this.#widen(this.#core.identity.interests, paths);
    return true;
  }

  /** ⚑ narrow-safe: whether the member has everything durably. */
  #hasAll(link: Link): boolean {
    const isCaughtUp = link.isReady && link.info?.role === 'member' && this.#hasCaughtUp(link);
    if (!isCaughtUp || (link.keeps !== null && !link.keepsOnlyHidden)) return false;
    return this.#parts.replicationBacklog.isDelivered(link) && !this.#wouldEvictDeferred(link);
  }

  /** Deferred events count as delivered (sender.ts), but the member lacks them, and their writer may never return. */
  #wouldEvictDeferred({ deferred, peer }: Link): boolean {
    const lacking = deferred?.intersect(peer.behind);
    while (lacking?.isEmpty === false) {
      const held = this.#core.engine.walk(lacking, SLICE_RECORDS);
      if (held.some(({ path }) => !path.startsWith(SYSTEM) && !this.isWanted(path))) return true;
    }
    return false;
  }

  #narrow(): void {
    this.#reconnect();
    this.#leaving = this.#core.identity.interests;
    this.#shrink(this.#wanted);
    this.#disown();
  }

  #disown(): void {
    const { engine, identity } = this.#core;
    // ⚑ narrow-actor: a leaf that has never written has no actor to replace.
    const hasWritten = identity.isKnown || engine.actor !== null;
    identity.disown();
    engine.end();
    if (hasWritten) this.#parts.ensureActor();
  }

  /** Reduces the held prefixes. */
  #shrink(held: Prefixes): void {
    const { engine, identity } = this.#core;
    identity.hold(held);
    const paths = pathsOf(held);
    engine.narrow((prefixes) => bothOf(prefixes, paths) ?? prefixes);
    this.#save();
  }

  /** Whether all held records are under `wanted`. */
  #isNothingBut(wanted: Prefixes): boolean {
    const { engine, identity } = this.#core;
    for (const [start, end] of outside(identity.interests, wanted))
      for (const _ of engine.records(start, end)) return false;
    return true;
  }

  /** Whether the next slice may be evicted. `batchesAhead` is the number of batches that are not durable yet. */
  isDue(batchesAhead: number): boolean {
    return this.#leaving !== undefined && batchesAhead <= BATCHES_AHEAD;
  }

  /** Evicts the next slice. Throws `RecordDamaged`. */
  letGoSome(): void {
    this.#letGo(SLICE_RECORDS);
  }

  #letAllGo(): void {
    if (this.#leaving !== undefined) this.#letGo(Number.POSITIVE_INFINITY);
  }

  #letGo(count: number): void {
    const { engine, identity } = this.#core;
    let evictedCount = 0;
    this.#isEvicting = true;
    try {
      for (const [start, end] of outside(this.#leaving ?? null, identity.interests)) {
        for (const [path] of engine.records(start, end)) {
          if (evictedCount === count) return;
          engine.restore(path, EMPTY_RECORD);
          evictedCount++;
        }
      }
    } finally {
      this.#isEvicting = false;
      if (evictedCount > 0) engine.store.put(EVICTION_NUMBER, encodeValue(evictionNumberIn(engine.store) + 1));
    }
    this.#leaving = undefined;
    this.#save();
  }
}

/** Returns a number that grows with each slice of evicted records. A watch's cursor carries it. */
export function evictionNumberIn(store: OrderedStore): number {
  try {
    const stored = store.get(EVICTION_NUMBER);
    const number = stored && decodeValue(stored);
    return typeof number === 'number' && Number.isSafeInteger(number) && number > 0 ? number : 0;
  } catch {
    // It is corrupt. Watches whose cursor has another number send a listing.
    return 0;
  }
}

const keyPathsOf = (prefixes: Prefixes): readonly Path[] => (prefixes ?? ['']).map((prefix) => keyRange(prefix).start);

/** The path prefixes for these key prefixes, plus that of the system records, which every leaf holds. */
export const pathsOf = (prefixes: Prefixes): readonly Path[] => [...keyPathsOf(prefixes), SYSTEM];

/** The path ranges of the keys that are under `held` but not under `kept`. */
const outside = (held: Prefixes, kept: Prefixes): [start: Path, end: Path][] =>
  keyPathsOf(held).flatMap((prefix) => without(prefix, keyPathsOf(kept)));

/** The path ranges under `prefix` that are not under any of `kept`. */
function without(prefix: Path, kept: readonly Path[]): [start: Path, end: Path][] {
  const ranges: [Path, Path][] = [];
  let start = prefix;
  if (kept.some((each) => prefix.startsWith(each))) return ranges;
  for (const each of kept.filter((path) => path.startsWith(prefix)).toSorted()) {
    ranges.push([start, each]);
    start = endOfPrefix(each);
  }
  ranges.push([start, endOfPrefix(prefix)]);
  return ranges;
}
