/**
 * Parks a member's links to leaves that have nothing to receive, so that a write costs nothing for the leaves that do
 * not hold its key. A parked link is in no per-event loop, and its leaf keeps an old clock. What the local clock gains
 * meanwhile goes to one shared log (clock-log.ts), and is applied to the link when it wakes.
 *
 *     awake ──the leaf lacks only dots that are unrelated to its records──▶ parked
 *       ▲                                                                     │
 *       └──a record that it holds changes; it asks; a refresh is due──────────┘
 *
 * A link is *owed* the local clock (`Link.mayHaveChanges`) from such a change until the clock is next advertised on it. A link
 * is not parked while it is owed, or while the leaf lacks an advertised dot. A leaf therefore never waits for a round,
 * or keeps causal context, because of parking.
 *
 * Invariant: on a parked link that is not owed, `link.peer` is the clock that the leaf would have if every dot in the
 * log had been completed by an empty round. That is exact for every record that the leaf holds. So the leaf's own
 * writes are joined and acknowledged without waking the link. Their acknowledgements advertise nothing.
 *
 * Limitation: waking takes time and bytes for each actor that has written since the link was parked.
 */
import { Clock } from '../../../../crdts/causality/clock.ts';
import type { Actor } from '../../../../crdts/causality/dot.ts';
import { type Path, SYSTEM } from '../../../../crdts/encoding/path.ts';
import { type StoredRecord, without, TOMBSTONE } from '../../../../crdts/records/record.ts';
import { isAuthorNote } from '../../cluster/authors.ts';
import { NODES, pathOfNode, readRecord, REMOVALS } from '../../cluster/node-record.ts';
import type { Message } from '../../protocol/messages.ts';
import { ClockLog, type Position } from '../../sync/clocks/clock-log.ts';
import { NOTICES, noticesOf } from '../../cluster/notices.ts';
import { MEMBER_ATTEMPTS } from '../../quorum/attempt-notes.ts';
import type { Core, Now } from '../../sync/core.ts';
import { type Link, type ParkingHooks, readClock } from '../../sync/link.ts';
import { encodeClock } from '../../sync/clocks/wire-clock.ts';
import { PrefixIndex } from '../../sync/prefix-index.ts';
import { isBelow } from '../../sync/tombstones/watermarks.ts';
import type { Peer } from './peer.ts';
import { DEVICE_NAMES } from '../../cluster/device-names.ts';

/** The prefix of what change feeds store (src/core/feed/marks.ts). It is part of stored paths, and must not change. */
export const FEED_RECORDS: Path = `${SYSTEM}c`;

/** Intervals in the log, at about 100 bytes each. Above it, the links that were parked first are refreshed. */
const LOG_INTERVALS_MAX = 100_000;
/** A leaf that lacks more unrelated intervals gets a round before it is parked, because each link stores its own. */
const BEHIND_INTERVALS_MAX = 32;
/**
 * Links are woken in steps, which limits the memory of their clocks and lets the member answer in between. A step reads
 * about this many intervals of the log, and each link counts as `WAKE_INTERVALS` more.
 */
const STEP_INTERVALS = 50_000;
const WAKE_INTERVALS = 50;
const STEP_MS = 25;
/** A parked leaf's clock is brought up to date after about this long, which keeps its next reconnect small. */
const REFRESH_MS = 3_600_000;
/** A leaf that waits for a clock says so with every heartbeat. Its link stays awake for this many. */
const AWAKE_HEARTBEATS = 3;
/** Parked links are visited this many times per heartbeat interval, to run their timers. */
const VISITS_A_HEARTBEAT = 4;

interface Parked {
  readonly peer: Peer;
  readonly position: Position;
  readonly prefixes: readonly Path[];
  refreshMs: number;
  /** The dots in the log that came from this leaf. */
  receivedDots: Clock | null;
}

export interface ParkingParts {
  readonly core: Core;
  /** The links that get every event. Parking removes links from it, and puts them back. */
  readonly awake: Set<Peer>;
  readonly now: () => Now;
}

export class Parking implements ParkingHooks {
  /** Parked links that have something to send, or whose leaf has announced writes that are not here yet. */
  readonly busy = new Set<Peer>();
  readonly #parts: ParkingParts;
  readonly #core: Core;
  /** In the order of their positions in the log. */
  readonly #parked = new Map<Link, Parked>();
  readonly #index = new PrefixIndex<Link>();
  readonly #log = new ClockLog();
  /** Owed links that wait for a step to wake them. */
  readonly #waiting = new Set<Link>();
  readonly #awakeUntilMs = new WeakMap<Link, number>();
  #stepEndMs = 0;
  #stepLeft = 0;
  #visitMs = 0;

  constructor(parts: ParkingParts) {
    this.#parts = parts;
    this.#core = parts.core;
  }

  // ---------------------------------------------------------------- parking

  /** Parks the link if it leads to a leaf that has nothing to receive. Returns true if the link is parked. */
  park(peer: Peer, nowMs: number): boolean {
    const { link, sender, receiver } = peer;
    if (link.parking !== null) return true;
    if (link.rights === null || !link.isReady || !sender.isIdle || sender.answers?.isIdle === false) return false;
    const { ahead, behind } = link.peer;
    if (receiver.hasRound || !ahead.isEmpty || this.#isKeptAwake(link, nowMs)) return false;
    if (behind.isEmpty) link.mayHaveChanges = false;
    if (link.mayHaveChanges || behind.actorCount > BEHIND_INTERVALS_MAX || behind.intervalCount > BEHIND_INTERVALS_MAX)
      return false;
    if (!link.unadvertised.contains(behind)) return false;
    this.#advertiseShared(link);
    sender.rest();
    link.unrelated = null;
    link.parking = this;
    const node = link.info?.node ?? '';
    const prefixes = [...(link.info?.interests ?? ['']), pathOfNode(node), noticesOf(node)].filter(
      (prefix) => prefix !== SYSTEM,
    );
    for (const prefix of prefixes) this.#index.add(prefix, link);
    const refreshMs = nowMs + REFRESH_MS * (1 + (link.id % 100) / 100);
    this.#parked.set(link, { peer, position: this.#log.open(), prefixes, refreshMs, receivedDots: null });
    this.#parts.awake.delete(peer);
    if (!link.queue.isEmpty) this.busy.add(peer);
    this.#core.count('link: parked');
    return true;
  }

  #isKeptAwake(link: Link, nowMs: number): boolean {
    return nowMs < (this.#awakeUntilMs.get(link) ?? Number.NEGATIVE_INFINITY);
  }

  /**
   * Whether new dots may be advertised on an awake link without a reason. For a leaf they may not, because each
   * advertisement needs another round, and under constant writing its link would never be parked.
   */
  mayAdvertise(link: Link, nowMs: number): boolean {
    return link.rights === null || link.mayHaveChanges || this.#isKeptAwake(link, nowMs) || !link.peer.ahead.isEmpty;
  }

  /** Advertises the dots that the leaf has from another member, so that it does not send them here. */
  #advertiseShared(link: Link): void {
    if (link.unadvertised.isEmpty) return;
    const shared = link.unadvertised.minus(link.peer.behind);
    if (shared.isEmpty) return;
    link.unadvertised.removeAll(shared);
    link.send({ type: 'told', told: encodeClock(shared) }, this.#core.batch());
  }

  isCurrent(link: Link): boolean {
    return this.#log.isAtEnd((this.#parked.get(link) as Parked).position);
  }

  queued(link: Link): void {
    this.busy.add((this.#parked.get(link) as Parked).peer);
  }

  /** Call after sending on a parked link. */
  pumped(peer: Peer): void {
    if (peer.link.queue.isEmpty && peer.link.peer.ahead.isEmpty) this.busy.delete(peer);
  }

  // ---------------------------------------------------------------- waking

  wake(link: Link): void {
    const parked = this.#parked.get(link);
    if (parked === undefined) return;
    const { dots, watermarks, readCount } = this.#log.since(parked.position);
    this.#stepLeft -= readCount + WAKE_INTERVALS;
    this.closed(link);
    if (parked.receivedDots !== null) dots.removeAll(parked.receivedDots);
    link.peer.learnedAll(dots);
    link.unadvertised.addAll(dots);
    link.unadvertisedWatermarks.addAll(watermarks);
    if (!link.mayHaveChanges) {
      dots.addAll(link.peer.behind);
      link.unrelated = dots;
    }
    parked.peer.sender.learned(this.#parts.now());
    this.#parts.awake.add(parked.peer);
  }

  /** Forgets a link. Its clock is not brought up to date. */
  closed(link: Link): void {
    const parked = this.#parked.get(link);
    if (parked === undefined) return;
    link.parking = null;
    this.#parked.delete(link);
    this.#waiting.delete(link);
    this.busy.delete(parked.peer);
    this.#log.release(parked.position);
    for (const prefix of parked.prefixes) this.#index.delete(prefix, link);
  }

  #hasRoomToWake(): boolean {
    const { monoMs } = this.#parts.now();
    if (monoMs >= this.#stepEndMs) {
      this.#stepEndMs = monoMs + STEP_MS;
      this.#stepLeft = STEP_INTERVALS;
    }
    return this.#stepLeft > 0;
  }

  /** Has a round bring the leaf up to date. A parked link is woken by a later step. */
  #requireRound(link: Link): void {
    link.mayHaveChanges = true;
    link.unrelated = null;
    if (link.parking !== null) this.#waiting.add(link);
  }

  /** Call before handling a message. Wakes the link unless the message can be handled with an old clock. */
  beforeMessage(link: Link, message: Message, nowMs: number): void {
    if (link.rights === null) return;
    // A leaf that waits for a session token's dots may need some that arrive here later, so its link must stay awake.
    // It says so with an empty `told`, which it repeats (`askForClock` in heartbeats.ts).
    const isWaiting = message.type === 'told' && message.told.length === 0;
    if (isWaiting) this.#awakeUntilMs.set(link, nowMs + AWAKE_HEARTBEATS * this.#heartbeatMs);
    const parked = this.#parked.get(link);
    if (parked === undefined) return;
    if (isWaiting || this.#needsClock(link, message)) this.wake(link);
    else if (message.type !== 'beat' && message.type !== 'check') this.busy.add(parked.peer);
  }

  #needsClock(link: Link, message: Message): boolean {
    switch (message.type) {
      case 'beat':
      case 'check':
      case 'presence':
      case 'part-ack':
      case 'ask-stable':
      case 'holds':
      case 'linked':
      case 'bye':
        return false;
      case 'complete':
        return link.mayHaveChanges;
      case 'begin':
      case 'records':
      case 'upload':
      case 'told':
        if (link.mayHaveChanges || (message.type === 'begin' && message.slow)) return true;
        return readClock(link, message.told).overlaps(this.#core.engine.clock);
      default:
        return true;
    }
  }

  // ---------------------------------------------------------------- engine events

  /** Wakes the links that hold the record. `source` is the link that caused the change, if any. */
  changed(path: Path, before: StoredRecord, after: StoredRecord, source: Link | null): void {
    const isAdded = without(after.entries, before.entries).length > 0;
    // Dropping a tombstone means nothing to a leaf.
    if (!isAdded && without(before.entries, after.entries).every(({ kind }) => kind === TOMBSTONE)) return;
    const isForAll = path.startsWith(SYSTEM) && !path.startsWith(NOTICES) && !this.#isOfLeaf(path, before, after);
    if (isForAll && !path.startsWith(NODES) && !path.startsWith(REMOVALS)) return;
    for (const link of isForAll ? this.#parked.keys() : this.#index.at(path)) {
      if (link === source || !link.wants(path)) continue;
      if (!isForAll && this.#hasRoomToWake()) this.wake(link);
      else this.#requireRound(link);
    }
    for (const { link } of this.#parts.awake) {
      if (link === source || link.rights === null || !link.wants(path)) continue;
      link.mayHaveChanges = true;
      if (!isAdded) link.unrelated = null;
      for (const { actor, n } of after.entries) link.unrelated?.remove(actor, n);
    }
  }

  /** Whether this change to a system record is frequent and concerns no link. Any other makes the member check them all. */
  isRoutine(path: Path, before: StoredRecord, after: StoredRecord): boolean {
    if (path.startsWith(MEMBER_ATTEMPTS) || path.startsWith(DEVICE_NAMES)) return true;
    return isAuthorNote(path) || path.startsWith(FEED_RECORDS) || this.#isOfLeaf(path, before, after);
  }

  /** Whether this changes the node record of a leaf that was not removed. It then concerns no other node. */
  #isOfLeaf(path: Path, before: StoredRecord, after: StoredRecord): boolean {
    if (!path.startsWith(NODES)) return false;
    const node = path.slice(NODES.length);
    const live = [...before.entries, ...after.entries].filter(({ kind }) => kind === 'live');
    const isLeaf = live.every(({ body }) => readRecord(node, body)?.entry.role === 'leaf');
    return isLeaf && this.#core.engine.storedRecord(REMOVALS + node) === undefined;
  }

  /** The parked links that may hold the key at this path. */
  at(path: Path): Iterable<Link> {
    return new Set(this.#index.at(path));
  }

  /** Call before the awake links get these dots. */
  learned(actor: Actor, from: number, to: number, source: Link | null): void {
    for (const { link } of this.busy) if (link !== source && link.peer.ahead.max(actor) > 0) this.wake(link);
    this.#log.learned(actor, from, to);
    if (source?.parking !== this) return;
    source.peer.learned(actor, from, to);
    this.#receivedFrom(source).add(actor, from, to);
  }

  /** Like `learned`, for the dots that a round has completed. */
  completed(gained: Clock, source: Link | null): void {
    for (const { link } of this.busy) if (link !== source && link.peer.ahead.overlaps(gained)) this.wake(link);
    // These may be deletes whose tombstones never came here. Any leaf may hold what they removed.
    if (isBelow(gained, this.#core.engine.watermarks))
      for (const link of this.#core.links.values())
        if (link.rights !== null && link !== source) this.#requireRound(link);
    this.#log.learnedAll(gained);
    if (source?.parking !== this) return;
    source.peer.learnedAll(gained);
    this.#receivedFrom(source).addAll(gained);
  }

  #receivedFrom(link: Link): Clock {
    const parked = this.#parked.get(link) as Parked;
    return (parked.receivedDots ??= new Clock());
  }

  watermarkRaised(actor: Actor, n: number): void {
    this.#log.watermarkRaised(actor, n);
  }

  // ---------------------------------------------------------------- time

  get #heartbeatMs(): number {
    return 1_000 * this.#core.detector.heartbeatS;
  }

  /** Wakes waiting links. If a visit is due, calls `visit` for each parked link, which may close it. */
  tick({ monoMs }: Now, visit: (peer: Peer) => void): void {
    if (monoMs >= this.#visitMs) {
      this.#visitMs = monoMs + this.#heartbeatMs / VISITS_A_HEARTBEAT;
      let surplus = this.#log.isLargerThan(LOG_INTERVALS_MAX) ? this.#parked.size / 8 : 0;
      for (const parked of this.#parked.values()) {
        const isOld = monoMs >= parked.refreshMs;
        if (isOld) parked.refreshMs += REFRESH_MS;
        if (surplus-- > 0 || (isOld && !this.#log.isAtEnd(parked.position))) this.#requireRound(parked.peer.link);
        visit(parked.peer);
      }
    }
    for (const link of this.#waiting) {
      if (!this.#hasRoomToWake()) break;
      this.wake(link);
    }
  }

  nextMs(): number {
    if (this.#parked.size === 0) return Number.POSITIVE_INFINITY;
    if (this.#waiting.size === 0) return this.#visitMs;
    return this.#stepLeft > 0 ? 0 : Math.min(this.#visitMs, this.#stepEndMs);
  }
}
