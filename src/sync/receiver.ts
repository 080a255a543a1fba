/**
 * The receiving half of a stream: takes records and rounds from one peer, and acknowledges them once they are durable.
 *
 *     no round ──begin──▶ open ──complete, all applied──▶ no round, my clock contains the target
 *                          │  └──complete, some dot of mine unaccounted for──▶ named, still open
 *                          └──something refused──▶ spoilt ──complete──▶ ignored, counted, the sender told
 *
 * ⚑ exact-push, residue: from records my clock gains exactly the dots received; what else they cover stays as residue (Engine.receive).
 * ⚑ complete-last: only a complete lets my clock become mine ∪ target, and only if every record of its round was applied.
 * ⚑ accounted: after a slow round, only if every dot I hold inside the target was sent in it or lay in a scope: a leaf may have
 *   brought such a dot meanwhile, and whether it still lives the sender has not said.
 * ⚑ dead-last: what is no longer alive goes when it completes, not before: until then my clock lacks the events that replaced it, and
 *   whoever else has an equal clock still holds it.
 *
 * The target is what I lacked of the sender's clock when the round began; what I have come to know since does not matter.
 * How far the sender is believed is decided in trust.ts.
 */
import { Reader, refuseUnless, toByteString } from '../../crdts/bytes.ts';
import { checkRecord } from '../../crdts/check.ts';
import { documentsAt } from '../../crdts/chunk-path.ts';
import { Clock } from '../../crdts/clock.ts';
import type { Actor } from '../../crdts/dot.ts';
import { PATH_BYTES_MAX } from '../../crdts/path.ts';
import { readRecords, type SentRecord } from '../../crdts/record.ts';
import {
  type Alive,
  type AliveRange,
  type Begin,
  type Complete,
  type Copies,
  type Records,
} from '../protocol/messages.ts';
import { unreachable } from '../protocol/unreachable.ts';
import type { Core } from './core.ts';
import { readGone } from './gone.ts';
import { readClock } from './leaf-clocks.ts';
import { decodeClock, encodeClock, type Link } from './link.ts';
import type { LeafTrust } from './leaf-trust.ts';
import { MemberTrust, type Trust } from './trust.ts';
import { checkWeight } from './weight.ts';

/** Of a slow round, which dots were sent is remembered in this many intervals; what is beyond is asked about again. */
const SENT_INTERVALS_MAX = 10_000;
/** Actors of a leaf that a round is for: as many as its node record can name are far below. */
const ROUND_ACTORS_MAX = 65_536;
/** Unaccounted dots named at a time. */
const NAMED_DOTS = 2_000;

/** A frame or two. */
const ARRIVED_BYTES = 60 * 1024;
/** From all peers together: what was taken in and is not durable is in memory. */
const AHEAD_BYTES_MAX = 16 * 2 ** 20;

interface Round {
  /** What I lacked of the sender's clock when it began. */
  readonly target: Clock;
  /** When slow: the sender's whole clock then, the scopes listed so far, and the dots sent. */
  readonly whole: Clock | null;
  readonly scopes: Clock;
  /** Dots in these scopes that the sender did not list. */
  readonly dead: Clock;
  readonly sent: Clock;
  isSpoilt: boolean;
}

/** What the replica does around each batch of records that came in. */
export interface Intake {
  /** These records are about to be taken in. */
  arriving(records: readonly SentRecord[]): void;
  /** Runs `work` with this link as the source of what is learned: it need not be told of it. */
  from(link: Link, work: () => void): void;
  /** Records were taken in from this link: timestamps are noted, and a leaf's records go on to the others at once. */
  taken(link: Link, records: readonly SentRecord[]): void;
  /** A round of this link was completed: all that its peer had when it began is here. */
  completed(link: Link): void;
  /** The peer of this link has equal clocks and other contents, and these are some of its records. */
  copied(link: Link, records: readonly SentRecord[]): void;
}

export class Receiver {
  readonly #core: Core;
  readonly #link: Link;
  readonly #intake: Intake;
  /** The message that is being taken in. */
  #number = 0;
  /** The last one before it that was not of records. */
  #before = 0;
  /** Taken in since the peer was last told that something had arrived. */
  #silentBytes = 0;
  #round: Round | null = null;
  readonly #leafTrust: typeof LeafTrust | null;
  #chosenTrust: Trust | null = null;

  /** `leafTrust`: null where no leaf can be met. */
  constructor(core: Core, link: Link, intake: Intake, leafTrust: typeof LeafTrust | null) {
    this.#core = core;
    this.#link = link;
    this.#intake = intake;
    this.#leafTrust = leafTrust;
  }

  get hasRound(): boolean {
    return this.#round !== null;
  }

  /** Chosen when data comes: by then the peer has said who it is. */
  get #trust(): Trust {
    const { rights } = this.#link;
    return (this.#chosenTrust ??=
      rights === null || this.#leafTrust === null
        ? new MemberTrust(this.#core, this.#link)
        : new this.#leafTrust(this.#core, this.#link, rights));
  }

  /** Takes in a message with data; `number` is its own on the link. */
  take(message: Records | Begin | Alive | AliveRange | Complete | Copies, number: number): void {
    this.#number = number;
    this.#take(message);
    if (message.type === 'records') this.#tellArrived(message.records.length);
    else this.#before = number;
  }

  /** Of much that comes at once, the peer is told before it is durable, so that it goes on. Not while the disk is far behind. */
  #tellArrived(bytes: number): void {
    const link = this.#link;
    link.taken += bytes;
    this.#silentBytes += bytes;
    if (this.#silentBytes < ARRIVED_BYTES || link.unacknowledged > AHEAD_BYTES_MAX / this.#core.links.size) return;
    this.#silentBytes = 0;
    link.sayNow({ type: 'arrived', upTo: this.#number });
  }

  #take(message: Records | Begin | Alive | AliveRange | Complete | Copies): void {
    switch (message.type) {
      case 'records':
        return this.#records(message);
      case 'begin':
        return this.#begin(message);
      case 'alive':
        return this.#alive(message);
      case 'alive-range':
        return this.#aliveRange(message);
      case 'complete':
        return this.#complete(message);
      case 'copies':
        return this.#copies(message);
      default:
        return unreachable(message);
    }
  }

  #records(message: Records): void {
    checkWeight(message.records, this.#trust.causalContextBytesMax);
    const all = readRecords(new Reader(message.records), PATH_BYTES_MAX);
    let good = all.filter((record) => this.#isGood(record));
    const isRefused = good.length < all.length;
    // ⚑ document-whole: what is refused may be a part of it.
    if (isRefused) good = good.filter(({ path }) => documentsAt(path) === null);
    this.#trust.checkRecords(good);
    this.#intake.arriving(good);
    // A frame of which something is refused implies nothing, so the dots that were taken are told one by one.
    if (isRefused) this.#trust.join(good);
    else this.#intake.from(this.#link, () => this.#trust.join(good));
    this.#intake.taken(this.#link, good);
    const round = this.#round;
    if (isRefused) this.#link.refused = this.#number;
    if (round !== null) {
      if (isRefused) round.isSpoilt = true;
      if (round.whole !== null && round.sent.intervalCount < SENT_INTERVALS_MAX) {
        for (const { entries } of good) for (const { actor, n } of entries) round.sent.add(actor, n);
      }
    }
    this.#acknowledge(isRefused);
  }

  #isGood(record: SentRecord): boolean {
    if (!this.#trust.mayKeep(record) || !isWellFormed(record)) {
      this.#core.count('refused: record');
      return false;
    }
    if (this.#core.isHeldHere(record.path)) return true;
    this.#core.count('refused: record outside the prefixes held here');
    return false;
  }

  #begin(message: Begin): void {
    const { peer } = this.#link;
    const actors = message.actors === null ? null : readActors(message.actors);
    this.#trust.checkRound(actors);
    const isMeant = (actor: Actor): boolean => actors === null || actors.has(actor);
    if (this.#round !== null) this.#core.count('round: begun before the last was complete');
    this.#round = {
      target: filtered(peer.ahead, isMeant),
      whole: message.slow ? this.#wholeClock() : null,
      scopes: new Clock(),
      dead: new Clock(),
      sent: new Clock(),
      // It skips what is under way in earlier messages, and the sender did not know yet that one of them was refused.
      isSpoilt: message.acked < this.#link.refused,
    };
    this.#acknowledge(false);
  }

  #wholeClock(): Clock {
    const whole = this.#core.engine.clock.minus(this.#link.peer.behind);
    whole.addAll(this.#link.peer.ahead);
    return whole;
  }

  #alive(message: Alive): void {
    const round = this.#round;
    const scope = this.#trust.scopeOf(readClock(this.#link, message.scope));
    const dead = this.#deadIn(scope, message);
    if (round !== null) {
      round.scopes.addAll(scope);
      round.dead.addAll(this.#trust.deadOf(dead));
      this.#trust.checkScopes(round.scopes);
    }
    this.#acknowledge(false);
  }

  #deadIn(scope: Clock, { held, gone }: Alive): Clock {
    if (gone === undefined) return scope.minus(readClock(this.#link, held));
    return readGone(scope, new Reader(gone));
  }

  /**
   * In answer to a read of mine. ⚑ answer-alive: it belongs to the records right before it. If one of those was refused, what
   * replaced the dead would count as seen. Then this is refused too, and the read asks again.
   */
  #aliveRange({ start, end, scope, held, seen }: AliveRange): void {
    this.#trust.checkAnswer();
    if (this.#link.refused > this.#before) {
      this.#link.refused = this.#number;
      this.#core.count('read: alive ignored');
      return this.#acknowledge(false);
    }
    const { engine } = this.#core;
    const dead = decodeClock(scope).minus(decodeClock(held));
    engine.removeDeadBetween(toByteString(start), toByteString(end), dead, decodeClock(seen));
    this.#core.count('read: alive applied');
    this.#acknowledge(false);
  }

  #complete(message: Complete): void {
    const round = this.#round;
    const { engine } = this.#core;
    // In any case: the sender counts its floors as told. Floors that are too high make rounds slow, and nothing worse.
    engine.raiseWatermarks(this.#trust.watermarksOf(readClock(this.#link, message.floors)));
    if (round === null || round.isSpoilt) {
      this.#core.count('round: complete ignored');
      this.#round = null;
      return this.#acknowledge(true);
    }
    if (!this.#trust.mayComplete(round.target, round.whole !== null)) {
      // ⚑ leaf-ahead: refused: the peer must not count these events as held here.
      this.#round = null;
      return this.#acknowledge(true);
    }
    const unaccounted = this.#unaccounted(round);
    if (!unaccounted.isEmpty) {
      this.#core.count('round: dots named');
      this.#link.say({ type: 'named', shard: engine.shard, dots: encodeClock(unaccounted) }, this.#core.batch());
      return this.#acknowledge(false);
    }
    this.#round = null;
    if (!round.scopes.isEmpty) this.#core.count('round: alive applied');
    engine.removeDead(round.dead, new Clock());
    this.#intake.from(this.#link, () => engine.complete(round.target));
    this.#acknowledge(false);
    this.#intake.completed(this.#link);
  }

  /** ⚑ accounted: dots held here that the sender has seen, of which this round has not said whether they still live. */
  #unaccounted(round: Round): Clock {
    const unaccounted = new Clock();
    if (round.whole === null) return unaccounted;
    const rest = round.whole.intersect(this.#core.engine.clock);
    rest.removeAll(round.scopes);
    rest.removeAll(round.sent);
    while (!rest.isEmpty && unaccounted.isEmpty) {
      for (const { actor, n, path } of this.#core.engine.walk(rest, NAMED_DOTS)) {
        if (this.#trust.isHeededAbout(path)) unaccounted.add(actor, n);
      }
    }
    return unaccounted;
  }

  #copies(message: Copies): void {
    checkWeight(message.records, this.#trust.causalContextBytesMax);
    const all = readRecords(new Reader(message.records), PATH_BYTES_MAX);
    const good = all.filter((record) => this.#isGood(record));
    this.#intake.arriving(good);
    this.#intake.copied(this.#link, good);
    const copied = this.#core.engine.copy(good);
    if (copied > 0) this.#core.count('guard: dots copied');
    this.#acknowledge(false);
  }

  #acknowledge(refused: boolean): void {
    this.#link.acknowledge(this.#core.engine.shard, this.#number, refused, this.#core.batch());
  }
}

function isWellFormed(record: SentRecord): boolean {
  try {
    checkRecord(record);
    return true;
  } catch {
    return false;
  }
}

function filtered(clock: Clock, isMeant: (actor: Actor) => boolean): Clock {
  const part = new Clock();
  clock.forEach((actor, from, to) => {
    if (isMeant(actor)) part.add(actor, from, to);
  });
  return part;
}

function readActors(bytes: Uint8Array): Set<Actor> {
  refuseUnless(bytes.length <= 8 * ROUND_ACTORS_MAX, 'a round for so many actors');
  const reader = new Reader(bytes);
  const actors = new Set<Actor>();
  while (!reader.done) actors.add(reader.byteString(8) as Actor);
  return actors;
}
