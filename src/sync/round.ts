/**
 * A round: a walk over what the peer's clock lacks, after which that clock contains all that mine did when the walk began.
 *
 *     walking ──all walked, changed paths sent──▶ listing (if slow) ──all listed──▶ completing ──acknowledged──▶ over
 *        └──more paths changed than are kept──▶ overrun        └──not all may be told──▶ withheld
 *
 * It notes what the peer lacks (the *target*) and sends every record that holds a dot of it; then *complete* lets the peer add the
 * target to its clock. What makes that true although records change while the round runs:
 *
 * ⚑ changed-ahead: a record that loses a dot ahead of the walk is put on a list and sent too, as it then is, even if nothing is left of it.
 * ⚑ skip-known: a path is skipped only once the peer has every dot that its record held when the round began; a path on the list is not.
 * ⚑ late-floors: floors go with complete, as they are when it is sent.
 *
 * When the peer's clock is below my floors, ghosts that I no longer have cannot tell it what was deleted. Then the round is
 * *slow*: of all that the peer has and I have seen, I list what I still hold (alive), and the peer drops the rest.
 *
 * A leaf's rounds complete for its own actors only: the rest of its clock is true only for its prefixes.
 */
import type { Now } from '../protocol/terms.ts';
import { Writer } from '../../crdts/bytes.ts';
import { Clock, dotCountOf } from '../../crdts/clock.ts';
import type { Actor, Dot } from '../../crdts/dot.ts';
import { type Path, SYSTEM } from '../../crdts/path.ts';
import { NO_BYTES, type Row, type SentRecord } from '../../crdts/record.ts';
import { type Core, jittered } from './core.ts';
import { isBelow } from './watermarks.ts';
import { encodeClock, type Link } from './link.ts';
import type { Outbox } from './outbox.ts';
import type { PathOrder } from './path-order.ts';
import type { Relays } from './relays.ts';
import { sizeOf } from './sizes.ts';

/** Dots read from the index at a time, at most. */
const WALK_DOTS = 512;
/** Events and records looked at before others have their turn, about: some 10 ms. A leaf may want one of a million. */
const LOOKS_A_TURN = 8_192;
/** Records read in the order of paths before the others are looked up by their events. With 100,000 a leaf took three times as long. */
const LOOKS_BY_PATH_MAX = 8_192;
/**
 * What others have to deliver in a while to be left to it. More: of small differences more is sent twice; fewer: a round may
 * wait long for a peer that others hardly reach.
 */
const DELIVERED_DOTS = 64;
/** Dots looked at in one go, to list those that are alive. */
const ALIVE_DOTS = 8192;
/** Intervals of them in one message, about. To a peer that does not read what is gone, a message tells of one go: an interval takes two bytes or more. */
const ALIVE_INTERVALS = 65_536;
/** Dots that are lost during a slow round, in intervals. */
const SPARED_INTERVALS_MAX = 10_000;

type Phase =
  | 'walking'
  | 'listing'
  | 'completing'
  /** A changed path found no place on the list: the round cannot be completed, and has to begin again. */
  | 'overrun'
  /** A leaf may not tell something of its own: it cannot say that it sent everything. */
  | 'withheld';

/** To the peer. */
export interface Way {
  readonly link: Link;
  readonly outbox: Outbox;
  readonly relays: Relays;
}

/** Begins a round. `target`: what the peer lacks. `changedMax`: paths that may change ahead of the walk. */
export function beginRound(core: Core, way: Way, target: Clock, changedMax: number, now: Now): Round {
  const { link, outbox } = way;
  const { engine, identity, role } = core;
  const actors = role === 'leaf' ? [...target.actors()].filter((actor) => identity.isOwn(actor)) : null;
  const isSlow = isBelow(actors === null ? target : only(target, actors), engine.watermarks);
  if (isSlow) core.count('round: slow');
  const round = new Round(core, way, target, isSlow, changedMax, now);
  core.count('round: begun');
  outbox.send({
    type: 'begin',
    shard: engine.shard,
    told: link.takeUnadvertised(now.monoMs),
    slow: isSlow,
    acked: outbox.acked,
    actors: actors === null ? null : packActors(actors),
  });
  return round;
}

export class Round {
  /** What the peer will have when it is complete, of what it lacked. */
  readonly target: Clock;
  readonly #core: Core;
  readonly #link: Link;
  readonly #outbox: Outbox;
  readonly #relays: Relays;
  #phase: Phase = 'walking';
  /** Still to be walked: first what only I can be expected to deliver, then what others have had a while to. */
  readonly #own = new Clock();
  readonly #others = new Clock();
  /** Until then others may deliver; and how much of it was left when that was said. */
  #othersMs: number;
  #othersLeft: number;
  /** They have had their while: I send what is left. */
  #isTakingOver = false;
  /** The list of paths that changed ahead of the walk. */
  readonly #changed = new Set<Path>();
  readonly #changedMax: number;
  #isListFull = false;
  /** When slow: of what the peer had at the beginning and I have seen, what is not listed yet. */
  readonly #unlisted: Clock | null;
  /** Of a leaf with few records: where what it may hold is read. */
  readonly #alivePaths: PathOrder | null;
  /** What is listed, and not said yet; and what of it is alive. */
  readonly #scope = new Clock();
  readonly #alive = new Clock();
  /** When slow: dots lost since it began, by events that are not in the target. They count as held. */
  readonly #spared = new Clock();
  /** Of a leaf: something of its own lies where it may not write any more. */
  #hasWithheld = false;
  /** Of a leaf that holds some prefixes, and lacks much: what is read in the place of the index, and how many records were. */
  #paths: PathOrder | null;
  #pathLooks = 0;
  #looksLeft = 0;
  /** Dots to be read at a time: of large records few fit into a frame, and the others would be read again for the next. */
  #walkDots = WALK_DOTS;

  constructor(
    core: Core,
    { link, outbox, relays }: Way,
    target: Clock,
    isSlow: boolean,
    changedMax: number,
    { monoMs }: Now,
  ) {
    this.target = target;
    this.#core = core;
    this.#link = link;
    this.#outbox = outbox;
    this.#relays = relays;
    this.#changedMax = changedMax;
    target.forEach((actor, from, to) => (this.#isMineToDeliver(actor) ? this.#own : this.#others).add(actor, from, to));
    this.#othersMs = this.#hasOtherPeers() ? this.#whileFrom(monoMs) : monoMs;
    this.#othersLeft = dotCountOf(this.#others);
    // Also of a leaf: for its prefixes its whole clock is true, and the peer looks at no others.
    this.#unlisted = isSlow ? core.engine.clock.minus(link.peer.behind) : null;
    this.#paths = this.#inPathOrder((paths) => paths.isShorter(target));
    const unlisted = this.#unlisted;
    this.#alivePaths = unlisted === null ? null : this.#inPathOrder((paths) => paths.isShort(unlisted));
    if (this.#paths !== null) core.count('round: by paths');
    if (this.#alivePaths !== null) core.count('round: alive by paths');
  }

  /** To a leaf that holds some prefixes, where that takes less. */
  #inPathOrder(isLess: (paths: PathOrder) => boolean): PathOrder | null {
    const interests = this.#link.info?.interests ?? null;
    const paths = interests === null ? null : this.#core.inPathOrder(interests);
    return paths !== null && isLess(paths) ? paths : null;
  }

  #isMineToDeliver(actor: Actor): boolean {
    if (this.#core.identity.isOwn(actor)) return true;
    for (const link of this.#core.links.values()) if (link.info?.role === 'leaf' && link.actor === actor) return true;
    return false;
  }

  #hasOtherPeers(): boolean {
    for (const link of this.#core.links.values())
      if (link !== this.#link && link.isReady && link.info?.role === 'member') return true;
    return false;
  }

  #whileFrom(monoMs: number): number {
    return monoMs + jittered(this.#core.pace.roundDelayMs, 0.4, this.#core.random);
  }

  /** The monotonic time at which `advance` has something to do, if nothing happens before. */
  nextMs(): number {
    if (this.#looksLeft <= 0 && this.#phase !== 'completing' && this.#outbox.hasRoom) return 0;
    // Without room it is an acknowledgement that lets it go on, not time.
    const isWaiting = this.#own.isEmpty && !this.#others.isEmpty && this.#outbox.hasRoom;
    return isWaiting ? this.#othersMs : Number.POSITIVE_INFINITY;
  }

  /** A record changed, for whatever reason. ⚑ changed-ahead: if it lost a dot ahead of the walk, it must be sent as well. */
  changed(path: Path, before: Row, after: Row): void {
    if (this.#unlisted !== null) spare(this.#spared, before, after);
    if (this.#phase !== 'walking' || this.#changed.has(path)) return;
    const isLossAhead = before.entries.some((entry) => this.#isAhead(path, entry) && !after.entries.includes(entry));
    if (!isLossAhead || !this.#link.wants(path)) return;
    this.#core.count('round: changed ahead of the walk');
    if (this.#changed.size < this.#changedMax) this.#changed.add(path);
    else this.#isListFull = true;
  }

  #isAhead(path: Path, { actor, n }: Dot): boolean {
    const isToCome = this.#paths === null || this.#paths.isAhead(path);
    return this.#own.has(actor, n) ? isToCome : this.#others.has(actor, n) && (isToCome || !this.#own.isEmpty);
  }

  /** The record was sent as it is now. That goes before complete, on the same ordered link: what the list would send is in it. */
  sent(path: Path): void {
    this.#changed.delete(path);
  }

  /** Goes on as far as the window reaches, and says where it stands. */
  advance(now: Now): Phase {
    this.#looksLeft = LOOKS_A_TURN;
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
    // What others have delivered meanwhile need not even be read: of such a path the peer has every dot of the beginning,
    // or another of them is still to be walked.
    others.removeAll(others.minus(this.#link.peer.behind));
    if (this.#areOthersDelivering(now)) return 'walking';
    while (!others.isEmpty && this.#mayGoOn) this.#walkSome(others, now);
    if (!others.isEmpty) return 'walking';
    if (this.#isListFull) return 'overrun';
    while (this.#changed.size > 0 && outbox.hasRoom) this.#sendChanged(now);
    return this.#changed.size > 0 ? 'walking' : 'listing';
  }

  get #mayGoOn(): boolean {
    return this.#looksLeft > 0 && this.#outbox.hasRoom;
  }

  /** While a good deal comes from others they get another while: what they have under way would only travel twice. */
  #areOthersDelivering({ monoMs }: Now): boolean {
    if (this.#isTakingOver || this.#others.isEmpty) return false;
    const left = dotCountOf(this.#others);
    if (this.#othersLeft - left < DELIVERED_DOTS) {
      this.#isTakingOver = true;
      return false;
    }
    this.#othersLeft = left;
    this.#othersMs = this.#whileFrom(monoMs);
    this.#core.count('round: others are delivering');
    return true;
  }

  /** Sends one frame of records that hold dots of `remaining`, or finds that none are left. */
  #walkSome(remaining: Clock, now: Now): void {
    if (this.#paths !== null) return this.#readSome(this.#paths, remaining, now);
    const { engine, identity, role } = this.#core;
    const records: SentRecord[] = [];
    const visited = new Set<Path>();
    let bytes = 0;
    while (!remaining.isEmpty && bytes < this.#link.recordsBytes && this.#looksLeft > 0) {
      const found = engine.walk(remaining, this.#walkDots);
      this.#looksLeft -= found.length;
      for (const { actor, n, path } of found) {
        if (visited.has(path)) continue;
        if (!this.#link.wants(path)) {
          if (role === 'leaf' && !path.startsWith(SYSTEM) && identity.isOwn(actor)) this.#hasWithheld = true;
          continue;
        }
        if (bytes >= this.#link.recordsBytes) {
          // Not sent with this frame: it is ahead of the walk again.
          remaining.add(actor, n);
          continue;
        }
        const row = engine.rowOf({ actor, n, path });
        // ⚑ skip-known: unless it changed ahead of the walk, the record holds at least all dots that it held when the round began.
        if (!this.#changed.has(path) && row.entries.every((entry) => this.#outbox.willHave(entry))) {
          this.#core.count('round: skipped, the peer has it');
          visited.add(path);
          continue;
        }
        const record = this.#outbox.recordOf(path, row);
        bytes += sizeOf(record);
        if (bytes > this.#link.recordsBytes && records.length > 0) {
          remaining.add(actor, n);
          continue;
        }
        visited.add(path);
        records.push(record);
        if (remaining === this.#others) this.#relays.missed(identity.nodeOf(actor), now.monoMs);
        for (const entry of row.entries) {
          this.#own.remove(entry.actor, entry.n);
          this.#others.remove(entry.actor, entry.n);
        }
      }
    }
    const isFull = bytes >= this.#link.recordsBytes;
    this.#walkDots = isFull ? Math.min(visited.size + 1, WALK_DOTS) : WALK_DOTS;
    if (records.length > 0) this.#outbox.sendRecords(records, now.monoMs);
  }

  /** As `#walkSome`, in the order of paths. What is left of `remaining` in the end is held nowhere that the peer may look. */
  #readSome(paths: PathOrder, remaining: Clock, now: Now): void {
    const { recordsBytes } = this.#link;
    const { records, lookCount, isOver } = paths.frame(this.#looksLeft, recordsBytes, remaining, (path, row) => {
      // ⚑ skip-known
      const isKnown = !this.#changed.has(path) && row.entries.every((entry) => this.#outbox.willHave(entry));
      return isKnown || !this.#link.wants(path) ? null : this.#outbox.recordOf(path, row);
    });
    this.#looksLeft -= lookCount;
    this.#pathLooks += lookCount;
    if (isOver) remaining.clear();
    // Events in the order of paths leave a gap beside each in the leaf's clock. What it has by now, the walk skips.
    else if (this.#pathLooks >= LOOKS_BY_PATH_MAX) this.#paths = null;
    if (records.length > 0) this.#outbox.sendRecords(records, now.monoMs);
  }

  /** ⚑ changed-ahead: records that lost a dot ahead of the walk, as they are now: also when nothing is left of them. */
  #sendChanged(now: Now): void {
    const records: SentRecord[] = [];
    let bytes = 0;
    for (const path of this.#changed) {
      const row = this.#core.engine.read(path);
      const record = this.#outbox.recordOf(path, row);
      bytes += sizeOf(record);
      if (bytes > this.#link.recordsBytes && records.length > 0) break;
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

  /** ⚑ slow-round: of a piece of what both have seen: what I held of it when the target was noted. */
  #listSome(unlisted: Clock): void {
    const before = unlisted.clone();
    const alive = this.#core.engine.walk(unlisted, ALIVE_DOTS);
    this.#looksLeft -= alive.length;
    for (const { actor, n } of alive) this.#alive.add(actor, n);
    this.#scope.addAll(before.minus(unlisted));
    if (unlisted.isEmpty || !this.#saysGone || this.#alive.intervalCount >= ALIVE_INTERVALS) this.#sayListed();
  }

  /** ⚑ slow-round: of all that both have seen, in one message: the peer holds no more of it than what lies there. */
  #listByPaths(paths: PathOrder, unlisted: Clock): void {
    const { lookCount, isOver } = paths.addHeld(this.#looksLeft, unlisted, this.#alive);
    this.#looksLeft -= lookCount;
    if (!isOver) return;
    this.#scope.addAll(unlisted);
    unlisted.clear();
    this.#sayListed();
  }

  #sayListed(): void {
    this.#sayAlive(this.#scope, this.#alive);
    this.#scope.clear();
    this.#alive.clear();
  }

  get #saysGone(): boolean {
    return this.#core.role === 'member' && this.#link.info?.readsGone === true;
  }

  #sayAlive(scope: Clock, held: Clock): void {
    const { shard } = this.#core.engine;
    held.addAll(this.#spared.intersect(scope));
    const gone = this.#saysGone ? this.#core.packGone(scope, held) : null;
    const said = { type: 'alive', shard, scope: encodeClock(scope) } as const;
    this.#outbox.send(gone === null ? { ...said, held: encodeClock(held) } : { ...said, held: NO_BYTES, gone });
  }

  // ---------------------------------------------------------------- completing

  #complete(): void {
    const { shard } = this.#core.engine;
    this.#outbox.send({ type: 'complete', shard, floors: this.#link.takeUnadvertisedWatermarks() }, this.target);
  }

  /** ⚑ accounted: the complete could not take effect: the peer holds these dots, and I have said nothing of them. Now I do. */
  named(dots: Clock): void {
    if (this.#phase !== 'completing') return;
    const { engine } = this.#core;
    const scope = dots.intersect(engine.clock);
    const held = new Clock();
    for (const { actor, n } of engine.walk(scope.clone(), Number.POSITIVE_INFINITY)) held.add(actor, n);
    this.#core.count('round: named dots answered');
    this.#sayAlive(scope, held);
    this.#complete();
  }
}

/** Lost live dots are added; of so many that the clock becomes large, no more, and then the peer removes some a little early. */
function spare(spared: Clock, { entries: before }: Row, { entries: after }: Row): void {
  if (spared.intervalCount >= SPARED_INTERVALS_MAX) return;
  for (const entry of before) if (entry.kind === 'live' && !after.includes(entry)) spared.add(entry.actor, entry.n);
}

function only(clock: Clock, actors: readonly Actor[]): Clock {
  const part = new Clock();
  for (const actor of actors) for (const { from, to } of clock.intervalsOf(actor)) part.add(actor, from, to);
  return part;
}

function packActors(actors: readonly Actor[]): Uint8Array {
  const writer = new Writer();
  for (const actor of actors) writer.byteString(actor);
  return writer.finish();
}
