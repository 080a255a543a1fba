/**
 * The sending side of an anti-entropy round. After a round, the peer's clock contains the local clock as it was when
 * the round began.
 *
 * Dynamo and Riak compare Merkle trees to find the difference. Here the two clocks already name it.
 * The round notes the dots that the peer lacks (the *target*). It *walks* through them in the dot index, and sends
 * every record that holds one. The `complete` message then lets the peer add the target to its clock.
 *
 *     walking ──walk done, changed paths sent──▶ listing (full round) ──▶ completing ──acknowledged──▶ done
 *        └──too many changed paths──▶ overrun       └──a record may not be sent──▶ withheld
 *
 * A replica remembers the highest dot per actor whose tombstone it has dropped (its *GC watermarks*). If the peer lacks
 * a dot up to a watermark, it may have missed a delete. The round is then a *full* round (`isSlow`): among the dots
 * that both sides have seen, it lists those still held here (message `alive`), and the peer removes the rest.
 *
 * Three rules keep a round correct while records change:
 *
 * ⚑ changed-ahead: if a record loses a dot that the walk has not reached yet, the walk would miss that record. So its
 * path is put on the list of *changed paths*, and its current state is sent too, even if it is empty.
 * ⚑ skip-known: a path is skipped only if the peer has every dot that its record held when the round began. A changed
 * path is never skipped.
 * ⚑ late-floors: `complete` carries the GC watermarks as of the time it is sent, because tombstones may be dropped
 * during the round.
 *
 * When the sender is a leaf, `complete` adds only the leaf's own actors to the peer's clock, because the rest of the
 * leaf's clock is valid only for its prefixes. Its round is full also for the deletes of other writers: a member that was
 * rolled back may have no other way to learn of them.
 *
 * A *return* is a full round over a leaf's *confirmed state*, which leaves out its *pending* events
 * (src/core/sync/upload/confirmed.ts).
 */
import type { Now } from '../../protocol/terms.ts';
import { Writer } from '../../../../crdts/encoding/bytes.ts';
import { Clock, dotCountOf } from '../../../../crdts/causality/clock.ts';
import type { Actor, Dot } from '../../../../crdts/causality/dot.ts';
import type { HeldDot } from '../../../../crdts/engine/engine.ts';
import { hashBytes } from '../../../../crdts/causality/hashed-clock.ts';
import { type Path, SYSTEM } from '../../../../crdts/encoding/path.ts';
import { NO_BYTES, type StoredRecord, type SentRecord, without } from '../../../../crdts/records/record.ts';
import { OPERATIONS } from '../../cluster/grants.ts';
import { pathOfNode, REMOVALS } from '../../cluster/node-record.ts';
import type { Begin } from '../../protocol/messages.ts';
import { type Core, jittered } from '../core.ts';
import { inActorOrder } from '../tombstones/removed-dots.ts';
import { isBelow } from '../tombstones/watermarks.ts';
import type { Link } from '../link.ts';
import { encodeClock } from '../clocks/wire-clock.ts';
import type { Outbox } from '../flow/outbox.ts';
import type { PathOrder } from './path-order.ts';
import { sizeOf } from '../flow/sizes.ts';
import type { ConfirmedState } from '../upload/confirmed.ts';

/** Dots read from the index at a time, at most. */
const WALK_DOTS = 512;
/** Events and records examined before yielding: about 10 ms. A leaf may want only one record in a million. */
const SCANS_PER_TURN = 8_192;
/**
 * Records scanned in path order before switching to the dot index. With 100,000, a leaf's sync took three times as
 * long.
 */
const PATH_SCANS_MAX = 8_192;
/**
 * The round keeps waiting for other nodes while they deliver at least this many dots per delay. More: small differences
 * are sent twice more often. Fewer: a round may wait long for nodes that barely reach the peer.
 */
const DELIVERED_DOTS = 64;
/** Dots examined per step when listing live dots. */
const ALIVE_DOTS = 8192;
/**
 * Approximate intervals of live dots per message. A leaf sends one message per step instead, because
 * each interval then takes at least two bytes.
 */
const ALIVE_INTERVALS = 65_536;
/** With this many actors in a scope per live interval, listing the live dots is cheaper than sorting the actors. */
const ACTORS_A_HELD_INTERVAL = 16;
/** Intervals used to track the dots removed during a full round. */
const SPARED_INTERVALS_MAX = 10_000;

type Phase =
  | 'walking'
  | 'listing'
  | 'completing'
  /** The list of changed paths overflowed. The round cannot complete and must restart. */
  | 'overrun'
  /** A leaf may not send one of its own writes, so it cannot claim to have sent everything. */
  | 'withheld';

/** The per-peer objects that a round uses. */
export interface RoundPeer {
  readonly link: Link;
  readonly outbox: Outbox;
  /** The round is a full one, whatever the peer lacks (author-wait.ts). */
  readonly isReview?: boolean;
  /** The round is a full one over a leaf's confirmed state. See `Begin.returned`. */
  readonly returned?: Begin['returned'];
}

/** Begins a round. `target` is what the peer lacks. `changedMax` limits the paths that may change ahead of the walk. */
export function beginRound(core: Core, roundPeer: RoundPeer, target: Clock, changedMax: number, now: Now): Round {
  const { link, outbox, isReview, returned } = roundPeer;
  const { engine, identity, role } = core;
  const actors = role === 'leaf' ? [...target.actors()].filter((actor) => identity.isOwn(actor)) : null;
  const isSlow = isBelow(link.related(target), engine.watermarks) || isReview === true || returned !== undefined;
  if (isSlow) core.count('round: slow');
  const round = new Round(core, roundPeer, target, isSlow, changedMax, now);
  core.count('round: begun');
  outbox.send({
    type: 'begin',
    told: link.takeUnadvertised(now.monoMs),
    slow: isSlow,
    acked: outbox.acked,
    actors: actors === null ? null : packActors(actors),
    ...(core.authorWait()?.awaitsAuthors(link) && { awaitsAuthors: true }),
    ...(returned && { returned }),
  });
  return round;
}

export class Round {
  /** The dots that the peer lacked and will have when the round completes. */
  readonly target: Clock;
  readonly #core: Core;
  readonly #link: Link;
  readonly #outbox: Outbox;
  #phase: Phase = 'walking';
  /**
   * Dots still to walk. `#own` go first, as no other node is expected to deliver them. `#others` follow after a delay.
   */
  readonly #own = new Clock();
  readonly #others = new Clock();
  /** The time until which other nodes may deliver, and the size of `#others` when that time was set. */
  #othersMs: number;
  #othersLeft: number;
  /** For a round that several members share: how long the others may stall, and when they last made progress. */
  readonly #stallMs: number;
  #progressMs: number;
  /** The wait for other nodes is over, and this round sends the rest. */
  #isTakingOver = false;
  /** The list of paths that changed ahead of the walk. */
  readonly #changed = new Set<Path>();
  readonly #changedMax: number;
  #isListFull = false;
  /** In a full round: dots that both sides had seen at the start and that are not listed yet. */
  readonly #unlisted: Clock | null;
  /** In a full round: the local clock at the start, if scopes may be sent as their difference from it. */
  readonly #whole: { readonly clock: Clock; readonly hash: Uint8Array } | null;
  /** For a leaf with few records: the scan that finds its live dots. */
  readonly #alivePaths: PathOrder | null;
  /** The dots examined for the next `alive` message, and the live ones among them. */
  readonly #scope = new Clock();
  readonly #alive = new Clock();
  /** In a full round: dots removed since the start, by events outside the target. They are listed as live. */
  readonly #spared = new Clock();
  /** On a leaf: one of its own writes is at a path that its current token does not allow. */
  #hasWithheld = false;
  /**
   * For a leaf that holds some prefixes and lacks much: the scan that replaces the dot index, and the rows it has read.
   */
  #paths: PathOrder | null;
  #pathScanCount = 0;
  #scansLeft = 0;
  /** Dots read per step. It shrinks for large records, because dots that do not fit the frame must be read again. */
  #walkDots = WALK_DOTS;
  /**
   * A dot whose record did not fit the last frame. It starts the next one. Otherwise a large counter would be read again
   * for each of its dots, and never fit.
   */
  #deferred: Dot | null = null;

  constructor(
    core: Core,
    { link, outbox }: RoundPeer,
    target: Clock,
    isSlow: boolean,
    changedMax: number,
    { monoMs }: Now,
  ) {
    this.target = target;
    this.#core = core;
    this.#link = link;
    this.#outbox = outbox;
    this.#changedMax = changedMax;
    const shared = core.assign(link, dotCountOf(target));
    const isMine = shared?.isMine ?? ((actor: Actor): boolean => this.#isMineToDeliver(actor));
    const walked = link.related(target);
    walked.forEach((actor, from, to) => (isMine(actor) ? this.#own : this.#others).add(actor, from, to));
    this.#stallMs = shared?.stallMs ?? 0;
    this.#progressMs = monoMs;
    this.#othersMs = this.#hasOtherPeers() ? this.#whileFrom(monoMs) : monoMs;
    this.#othersLeft = dotCountOf(this.#others);
    // This also works on a leaf: its whole clock is valid for its prefixes, and the peer ignores other paths.
    this.#unlisted = isSlow ? core.engine.clock.minus(link.peer.behind) : null;
    const isRelative = isSlow && core.role === 'member';
    this.#whole = isRelative ? { clock: core.engine.clock.clone(), hash: hashBytes(core.engine.clock) } : null;
    this.#paths = this.#inPathOrder((paths) => paths.isShorter(walked));
    const unlisted = this.#unlisted;
    this.#alivePaths = unlisted === null ? null : this.#inPathOrder((paths) => paths.isShort(unlisted));
    if (this.#paths !== null) core.count('round: by paths');
    if (this.#alivePaths !== null) core.count('round: alive by paths');
    // The dot index lacks the confirmed entries that pending events have replaced.
    for (const { path, entry } of this.#confirmed?.replaced ?? [])
      if (target.has(entry.actor, entry.n) && link.wants(path)) this.#changed.add(path);
  }

  /** Whether only its acknowledgement is missing. The peer may answer a full round with `named` instead. */
  get isSent(): boolean {
    return this.#phase === 'completing' && this.#unlisted === null;
  }

  /** Undefined unless this round is a return. */
  get #confirmed(): ConfirmedState | undefined {
    return this.#link.isReturning ? this.#core.confirmed() : undefined;
  }

  /** Returns a path-order scan if the peer is a leaf with prefixes and the scan is cheaper. Otherwise returns null. */
  #inPathOrder(isLess: (paths: PathOrder) => boolean): PathOrder | null {
    const { info } = this.#link;
    if (this.#core.role === 'leaf' || info === null || info.interests === null) return null;
    // Skip the node records of other leaves, of which there may be 100,000.
    const nodes = [
      info.node,
      ...this.#core.identity
        .nodes()
        .members()
        .map(({ entry }) => entry.node),
    ];
    const system = [OPERATIONS, REMOVALS, ...nodes.map(pathOfNode)];
    const paths = this.#core.inPathOrder(
      info.interests.flatMap((prefix) => (prefix === SYSTEM && info.role === 'leaf' ? system : prefix)),
    );
    return paths !== null && isLess(paths) ? paths : null;
  }

  #isMineToDeliver(actor: Actor): boolean {
    return this.#core.identity.isOwn(actor) || this.#core.isOfLinkedLeaf(actor);
  }

  #hasOtherPeers(): boolean {
    for (const link of this.#core.memberLinks) if (link !== this.#link && link.isReady) return true;
    return false;
  }

  #whileFrom(monoMs: number): number {
    return monoMs + jittered(this.#core.pace.roundDelayMs, 0.4, this.#core.random);
  }

  /** The monotonic time at which `advance` next has work, unless an event comes first. */
  nextMs(): number {
    if (this.#scansLeft <= 0 && this.#phase !== 'completing' && this.#outbox.hasRoom) return 0;
    // With a full window, the round waits for an acknowledgement and needs no timer.
    const isWaiting = this.#own.isEmpty && !this.#others.isEmpty && this.#outbox.hasRoom;
    return isWaiting ? this.#othersMs : Number.POSITIVE_INFINITY;
  }

  /** Call for every change to a record. ⚑ changed-ahead: if it lost a dot ahead of the walk, it must be sent too. */
  changed(path: Path, before: StoredRecord, after: StoredRecord): void {
    if (this.#unlisted !== null) spare(this.#spared, before, after);
    if (this.#phase !== 'walking' || this.#changed.has(path)) return;
    const isLossAhead = without(before.entries, after.entries).some((entry) => this.#isAhead(path, entry));
    if (!isLossAhead || !this.#link.wants(path)) return;
    this.#core.count('round: changed ahead of the walk');
    if (this.#changed.size < this.#changedMax) this.#changed.add(path);
    else this.#isListFull = true;
  }

  #isAhead(path: Path, { actor, n }: Dot): boolean {
    const isToCome = this.#paths === null || this.#paths.isAhead(path);
    return this.#own.has(actor, n) ? isToCome : this.#others.has(actor, n) && (isToCome || !this.#own.isEmpty);
  }

  /**
   * The record's current state was sent. It arrives before `complete`, so the path can leave the list of changed paths.
   */
  sent(path: Path): void {
    if (this.#changed.size > 0) this.#changed.delete(path);
  }

  /** Continues as far as the window allows, and returns the current phase. */
  advance(now: Now): Phase {
    this.#scansLeft = SCANS_PER_TURN;
    if (this.#phase === 'walking') this.#phase = this.#walk(now);
    if (this.#phase === 'listing') this.#phase = this.#list();
    return this.#phase;
  }

  // ---------------------------------------------------------------- walking

  #walk(now: Now): Phase {
    const own = this.#own;
    const others = this.#others;
    const outbox = this.#outbox;
    while (!own.isEmpty && this.#mayGoOn) this.#walkSome(own, now);
    if (!own.isEmpty || (!others.isEmpty && now.monoMs < this.#othersMs)) return 'walking';
    // Skip the dots that other nodes have delivered. For such a path, the peer either has every dot that it held at the
    // start, or another of those dots is still to be walked.
    // Doing so at every step would take quadratic time in a long walk, which skips those paths anyway.
    if (!this.#isTakingOver || !others.isLarge) others.removeAll(others.minus(this.#link.peer.behind));
    if (this.#areOthersDelivering(now)) return 'walking';
    while (!others.isEmpty && this.#mayGoOn) this.#walkSome(others, now);
    if (!others.isEmpty) return 'walking';
    if (this.#isListFull) return 'overrun';
    while (this.#changed.size > 0 && outbox.hasRoom) this.#sendChanged(now);
    return this.#changed.size > 0 ? 'walking' : 'listing';
  }

  get #mayGoOn(): boolean {
    return this.#scansLeft > 0 && this.#outbox.hasRoom;
  }

  /**
   * Extends the wait while other nodes are delivering many dots. Otherwise their records in flight would be sent twice.
   */
  #areOthersDelivering({ monoMs }: Now): boolean {
    if (this.#isTakingOver || this.#others.isEmpty) return false;
    const left = dotCountOf(this.#others);
    if (this.#othersLeft - left >= DELIVERED_DOTS) {
      this.#othersLeft = left;
      this.#progressMs = monoMs;
    } else if (monoMs - this.#progressMs >= this.#stallMs || !this.#hasManyLeft()) {
      this.#isTakingOver = true;
      return false;
    }
    this.#othersMs = this.#whileFrom(monoMs);
    this.#core.count('round: others are delivering');
    return true;
  }

  /** Counts only stored dots. Overwritten ones are never delivered, so waiting for them would always end in a stall. */
  #hasManyLeft(): boolean {
    return this.#core.engine.walk(this.#others.clone(), DELIVERED_DOTS).length === DELIVERED_DOTS;
  }

  /** Sends one frame of records that hold dots of `remaining`, or finds that none are left. */
  #walkSome(remaining: Clock, now: Now): void {
    if (this.#paths !== null) return this.#readSome(this.#paths, remaining, now);
    const { engine, identity, role } = this.#core;
    const records: SentRecord[] = [];
    // The records with several dots. The walk comes to any other record only once.
    const visited = new Set<Path>();
    let skippedCount = 0;
    let bytes = 0;
    while (!remaining.isEmpty && bytes < this.#link.queue.recordsBytes && this.#scansLeft > 0) {
      const found = this.#takeDeferred(remaining) ?? engine.walk(remaining, this.#walkDots);
      this.#scansLeft -= found.length;
      for (const { actor, n, path } of found) {
        if (visited.size > 0 && visited.has(path)) continue;
        if (!this.#link.wants(path)) {
          if (role === 'leaf' && !path.startsWith(SYSTEM) && identity.isOwn(actor)) this.#hasWithheld = true;
          continue;
        }
        if (bytes >= this.#link.queue.recordsBytes) {
          // The frame is full, so put the dot back.
          remaining.add(actor, n);
          continue;
        }
        const whole = engine.recordOf({ actor, n, path });
        const row = this.#outbox.offered(path, whole);
        if (this.#isKnown(path, row)) {
          this.#core.count('round: skipped, the peer has it');
          visited.add(path);
          skippedCount++;
          continue;
        }
        const record = this.#outbox.recordOf(path, row);
        bytes += sizeOf(record);
        // A large counter is never put off: nearly every actor leads to it, so it would cut every frame short.
        if (bytes > this.#link.queue.recordsBytes && records.length > 0 && whole.liveOf === undefined) {
          remaining.add(actor, n);
          this.#deferred = { actor, n };
          continue;
        }
        if (whole.liveOf !== undefined || whole.entries.length > 1) visited.add(path);
        records.push(record);
        if (remaining === this.#others) this.#core.forwarding.missed(this.#link, actor, now.monoMs);
        // `walk` has removed the dot that led here.
        for (const entry of row.entries) {
          if (entry.n === n && entry.actor === actor) continue;
          this.#own.remove(entry.actor, entry.n);
          this.#others.remove(entry.actor, entry.n);
        }
      }
    }
    const isFull = bytes >= this.#link.queue.recordsBytes;
    this.#walkDots = isFull ? Math.min(records.length + skippedCount + 1, WALK_DOTS) : WALK_DOTS;
    if (records.length > 0) this.#outbox.sendRecords(records, now.monoMs, 'walk');
  }

  /** ⚑ skip-known: unless it changed ahead of the walk, a record holds at least all dots that it held when the round began. */
  #isKnown(path: Path, { entries }: StoredRecord): boolean {
    return entries.every((entry) => this.#outbox.willHave(entry)) && !this.#changed.has(path);
  }

  #takeDeferred(remaining: Clock): HeldDot[] | null {
    const dot = this.#deferred;
    this.#deferred = null;
    const path = dot !== null && remaining.has(dot.actor, dot.n) ? this.#core.engine.pathOf(dot.actor, dot.n) : null;
    if (dot === null || path === null) return null;
    remaining.remove(dot.actor, dot.n);
    return [{ ...dot, path }];
  }

  /** Like `#walkSome`, but in path order. Dots that remain after the scan are at no path that the peer may read. */
  #readSome(paths: PathOrder, remaining: Clock, now: Now): void {
    const { recordsBytes } = this.#link.queue;
    const { records, scannedCount, isOver } = paths.frame(this.#scansLeft, recordsBytes, remaining, (path, row) =>
      this.#isKnown(path, row) || !this.#link.wants(path) ? null : this.#outbox.recordOf(path, row),
    );
    this.#scansLeft -= scannedCount;
    this.#pathScanCount += scannedCount;
    if (isOver) remaining.clear();
    // Path order leaves a gap beside each dot in the leaf's clock, so switch to the index. It skips what the leaf has.
    else if (this.#pathScanCount >= PATH_SCANS_MAX) this.#paths = null;
    if (records.length > 0) this.#outbox.sendRecords(records, now.monoMs, 'walk');
  }

  /** ⚑ changed-ahead: sends the current state of records that lost a dot ahead of the walk, even if they are empty. */
  #sendChanged(now: Now): void {
    const records: SentRecord[] = [];
    let bytes = 0;
    for (const path of this.#changed) {
      const row = this.#outbox.needed(this.#core.engine.read(path));
      const record = this.#outbox.recordOf(path, row);
      bytes += sizeOf(record);
      if (bytes > this.#link.queue.recordsBytes && records.length > 0) break;
      if (row.entries.length === 0) this.#core.count('round: empty record sent');
      records.push(record);
    }
    this.#outbox.sendRecords(records, now.monoMs);
  }

  // ---------------------------------------------------------------- listing

  #list(): Phase {
    const unlisted = this.#unlisted;
    while (unlisted !== null && !unlisted.isEmpty && this.#mayGoOn)
      if (this.#alivePaths === null) this.#listSome(unlisted);
      else this.#listByPaths(this.#alivePaths, unlisted);
    if ((unlisted !== null && !unlisted.isEmpty) || !this.#outbox.hasRoom) return 'listing';
    if (this.#hasWithheld) return 'withheld';
    this.#complete();
    return 'completing';
  }

  /** ⚑ slow-round: for one chunk of the dots that both sides have seen, lists those held when the target was noted. */
  #listSome(unlisted: Clock): void {
    const before = unlisted.clone();
    const alive = this.#core.engine.walk(unlisted, ALIVE_DOTS);
    this.#scansLeft -= alive.length;
    for (const { actor, n } of alive) this.#alive.add(actor, n);
    this.#scope.addAll(before.minus(unlisted));
    if (unlisted.isEmpty || !this.#sendsGone || this.#alive.intervalCount >= ALIVE_INTERVALS)
      this.#sendListed(this.#scope);
  }

  /**
   * ⚑ slow-round: covers all dots that both sides have seen in one message. The peer holds only those under its
   * prefixes.
   */
  #listByPaths(paths: PathOrder, unlisted: Clock): void {
    const { scannedCount, isOver } = paths.addHeld(this.#scansLeft, unlisted, this.#alive);
    this.#scansLeft -= scannedCount;
    if (!isOver) return;
    this.#sendListed(unlisted);
  }

  #sendListed(scope: Clock): void {
    this.#sendAlive(scope, this.#alive);
    scope.clear();
    this.#alive.clear();
  }

  get #sendsGone(): boolean {
    return this.#core.role === 'member';
  }

  #sendAlive(scope: Clock, held: Clock): void {
    held.addAll(this.#spared.intersect(scope));
    const replaced = this.#confirmed?.replacedDots;
    if (replaced !== undefined) held.addAll(replaced.intersect(scope));
    if (this.#sendRelative(scope, held)) return;
    const gone = this.#sendsGone ? this.#core.packGone(scope, held) : null;
    const header = { type: 'alive', scope: encodeClock(scope) } as const;
    this.#outbox.send(gone === null ? { ...header, held: encodeClock(held) } : { ...header, held: NO_BYTES, gone });
  }

  /**
   * A scope is often the whole clock but for a few actors. It is then sent as those exceptions, so that a device that has
   * missed a delete does not receive the clock again. Returns false if that would not be shorter.
   */
  #sendRelative(scope: Clock, held: Clock): boolean {
    const whole = this.#whole;
    if (whole === null || !whole.clock.contains(scope)) return false;
    const except = whole.clock.minus(scope);
    if (except.actorCount + 1 >= scope.actorCount) return false;
    const isHeldFew = ACTORS_A_HELD_INTERVAL * held.intervalCount < scope.actorCount;
    const gone = isHeldFew ? null : this.#core.packGone(inActorOrder(scope), held);
    this.#core.count('round: relative scope');
    this.#outbox.send({
      type: 'alive',
      scope: encodeClock(except),
      held: gone === null ? encodeClock(held) : NO_BYTES,
      gone: gone ?? NO_BYTES,
      clockHash: whole.hash,
    });
    return true;
  }

  // ---------------------------------------------------------------- completing

  #complete(): void {
    const bases = this.#core.packBases(this.#link, this.target);
    const complete = { type: 'complete', floors: this.#link.takeUnadvertisedWatermarks() } as const;
    this.#outbox.send(bases === undefined ? complete : { ...complete, bases }, this.target);
  }

  /**
   * ⚑ accounted: `complete` had no effect because the round did not account for these dots, which the peer holds. Lists
   * the live ones and sends `complete` again.
   */
  named(dots: Clock): void {
    if (this.#phase !== 'completing') return;
    const { engine } = this.#core;
    const scope = dots.intersect(engine.clock);
    const held = new Clock();
    for (const { actor, n } of engine.walk(scope.clone(), Number.POSITIVE_INFINITY)) held.add(actor, n);
    this.#core.count('round: named dots answered');
    this.#sendAlive(scope, held);
    this.#complete();
  }
}

/** Adds removed live dots to `spared`, up to a size limit. Beyond it, the peer removes some dots slightly early. */
function spare(spared: Clock, { entries: before }: StoredRecord, { entries: after }: StoredRecord): void {
  if (spared.intervalCount >= SPARED_INTERVALS_MAX) return;
  for (const { kind, actor, n } of without(before, after)) if (kind === 'live') spared.add(actor, n);
}

function packActors(actors: readonly Actor[]): Uint8Array {
  const writer = new Writer();
  for (const actor of actors) writer.byteString(actor);
  return writer.finish();
}
