/**
 * The receiving half of a sync stream. It applies records and anti-entropy rounds from one peer, and acknowledges them
 * once they are durable. trust.ts decides how the peer's input is validated.
 *
 * A round's *target* is the part of the sender's clock that the local clock lacked when the round began. Later changes
 * do not affect it.
 *
 *     no round ──begin──▶ open ──complete, all applied──▶ no round; the local clock contains the target
 *                          │  └──complete, local dots unaccounted for──▶ `named` is sent; still open
 *                          └──a record is refused──▶ failed ──complete──▶ ignored, counted, reported to the sender
 *
 * ⚑ exact-push, residue: a received record adds exactly its own dots to the local clock. Whatever else the sender had
 * seen is stored with the record as causal context (Engine.receive).
 * ⚑ complete-last: the target is added to the local clock only by `complete`, and only if every record of the round was
 * applied.
 *
 * If the sender has dropped tombstones that this replica needs, it runs a *full* round (round.ts). It then also sends
 * lists, each of which says which dots of some set (its *scope*) are still live. The other dots of the scope are
 * *dead*.
 *
 * ⚑ accounted: a full round completes only if every dot of the target that is held here was either sent in the round or
 * in a scope. Any other such dot, which a leaf may have delivered during the round, could be live or dead. The message
 * `named` asks the sender about it.
 * ⚑ dead-last: dead dots are not removed until the round completes, because until then the local clock lacks the events
 * that replaced them. Removing them earlier would make this replica differ from others that have an equal clock and
 * still hold them.
 *
 * A *return* is a full round in which a leaf gives its data back during a recovery window
 * (src/core/replica/recovery/returns.ts).
 */
import { Reader, refuseUnless, toByteString } from '../../../crdts/encoding/bytes.ts';
import { isWellFormed } from '../../../crdts/records/check.ts';
import { documentsAt } from '../../../crdts/documents/chunk-path.ts';
import { Clock, type DotSet } from '../../../crdts/causality/clock.ts';
import type { Actor } from '../../../crdts/causality/dot.ts';
import { type Engine, PATHS_END } from '../../../crdts/engine/engine.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { isHashOf } from '../../../crdts/causality/hashed-clock.ts';
import { type Path, PATH_BYTES_MAX } from '../../../crdts/encoding/path.ts';
import { readRecords, type SentRecord } from '../../../crdts/records/record.ts';
import { withChainContext } from '../../../crdts/types/counter.ts';
import type { LeafRights } from '../cluster/grants.ts';
import {
  type Alive,
  type AliveRange,
  type Begin,
  type Complete,
  type RepairRecords,
  type Records,
  type Upload,
} from '../protocol/messages.ts';
import { unreachable } from '../protocol/unreachable.ts';
import type { Core } from './core.ts';
import { inActorOrder, readGone } from './tombstones/removed-dots.ts';
import { type Link, readClock } from './link.ts';
import { decodeClock, encodeClock } from './clocks/wire-clock.ts';
import { MemberTrust, type Seen, type Trust } from './validation/trust.ts';
import type { Batch } from './upload/format.ts';
import type { UploadParts } from './upload/receive.ts';
import { isBelow } from './tombstones/watermarks.ts';
import { checkWeight } from './validation/decoded-size.ts';

/** Intervals used to remember the dots sent in a full round. The sender is asked again about dots beyond this limit. */
const SENT_INTERVALS_MAX = 10_000;
/** Actors that a leaf's round may name. This is far more than its node record can list. */
const ROUND_ACTORS_MAX = 65_536;
/** Unaccounted dots per `named` message. */
const NAMED_DOTS = 2_000;

/** An `arrived` message is sent after this many bytes: one or two frames. */
const ARRIVED_BYTES = 60 * 1024;
/** Limit on received data that is not durable yet, and so held in memory, for all peers together. */
const AHEAD_BYTES_MAX = 16 * 2 ** 20;

interface Round {
  /** The part of the sender's clock that the local clock lacked when the round began. */
  readonly target: Clock;
  /** The sender's whole clock at that time. Null unless this is a full round, which also tracks `scopes` and `sent`. */
  readonly whole: Clock | null;
  readonly scopes: Clock;
  /** Dots in these scopes that the sender did not list. */
  readonly dead: Clock;
  readonly sent: Clock;
  /** Dots that an earlier `complete` found to need no answer, so that a repeated one does not walk them again. */
  readonly passed: Clock;
  /** The last message that the sender knew to be acknowledged. */
  readonly acked: number;
  hasFailed: boolean;
  /** Null unless a recovery window admits this round. */
  readonly recovery: RecoveryRound | null;
}

/** On a member: a leaf's round that restores lost data (src/core/replica/recovery/recovery.ts). Rules do not validate its removals. */
export interface RecoveryRound {
  /** For a return: the leaf's events that the round says nothing about. Null if the leaf only forwards. */
  readonly pending: Clock | null;
  /** Divides a message's records. Those in neither list are ignored. Throws `NotPermitted`. */
  select(records: readonly SentRecord[]): { exempt: readonly SentRecord[]; toValidate: readonly SentRecord[] };
  completed(removedCount: number): void;
}

/** The replica's hooks around incoming records. */
export interface ReceiveHooks {
  /** Called before the records are applied. */
  arriving(records: readonly SentRecord[]): void;
  /** Runs `work` with this link as the source of new dots, so that they are not advertised back to it. */
  from(link: Link, work: () => void): void;
  /** Called after records from this link are applied, to note their timestamps and forward them. */
  taken(link: Link, records: readonly SentRecord[]): void;
  /** Called when a round completes: everything that the peer had at its start is here. */
  completed(link: Link): void;
  /** Called when a leaf's round has removed values, and no event in the local clock stands for that. */
  repeatedDelete(): void;
  /** Called with records from a peer whose clock is equal but whose contents differ. */
  copied(link: Link, records: readonly SentRecord[]): void;
}

/** Joins records. `mayBeRefused` is true if the peer may not learn of that from the acknowledgement. */
export type Apply = (records: readonly SentRecord[], mayBeRefused?: boolean) => void;

/** On a member: applies the write rules to one link's stream (src/core/replica/rules/receiving/gate.ts). */
export interface Gate {
  /** Whether write rules or a quota apply to the peer. */
  readonly hasRules: boolean;
  /** Called when the clocks have been compared. */
  compared(): void;
  /** The number of held dots at a path, or null if rules do not validate the peer's writes. */
  heldCountAt(path: Path): number | null;
  /** Takes a message's records. It passes to `apply` those that rules need not validate, and may hold the others. */
  records(records: readonly SentRecord[], number: number, bytes: number, apply: Apply): void;
  /** Joins records without asking the rules. `covered` is what their sender had seen. */
  joinAll(records: readonly SentRecord[], apply: Apply, covered: DotSet): void;
  /** Joins or reverts a whole batch at once. Returns false if it is postponed. */
  batch(batch: Batch, seen: Seen, apply: Apply): boolean;
  /** Decides about all held records. Returns false if the round must fail because some were postponed. */
  endRound(target: Clock, acked: number, hasFailed: boolean): boolean;
  /**
   * Decides about the dead dots of a full round, and takes those out of `dead` that must stay. Without `isOwn`, others
   * deleted them. Returns false if the round must fail.
   */
  validateRemovals(dead: Clock, isOwn: boolean, target: Clock): boolean;
  /** Acknowledges a message as soon as neither it nor an earlier one is held. */
  acknowledge(number: number, isRefused: boolean): void;
}

/** What a receiver needs on a member. */
export interface LeafParts {
  readonly trustOf: (rights: LeafRights) => Trust;
  readonly gate: Gate;
  /** `own` are the actors that the round completes. */
  readonly beginRecovery: (message: Begin, own: ReadonlySet<Actor>) => RecoveryRound | null;
  /** Returns false if the message is refused (upload/receive.ts). */
  readonly receiveUpload: (parts: UploadParts, message: Upload) => boolean;
}

type DataMessage = Records | Upload | Begin | Alive | AliveRange | Complete | RepairRecords;

export class Receiver {
  readonly gate: Gate | undefined;
  readonly #core: Core;
  readonly #link: Link;
  readonly #hooks: ReceiveHooks;
  /** The number of the message being processed. */
  #number = 0;
  /** The number of the last earlier message that was not of type `records`. */
  #before = 0;
  /** Bytes received since the last `arrived` message. */
  #silentBytes = 0;
  #round: Round | null = null;
  /** ⚑ upload-order: an upload was refused, and the leaf may not know yet. */
  #isBlocked = false;
  readonly #leafParts: LeafParts | null;
  #chosenTrust: Trust | null = null;

  /** `leafParts` is null if no leaf can connect to this node. */
  constructor(core: Core, link: Link, hooks: ReceiveHooks, leafParts: LeafParts | null) {
    this.gate = leafParts?.gate;
    this.#core = core;
    this.#link = link;
    this.#hooks = hooks;
    this.#leafParts = leafParts;
  }

  get hasRound(): boolean {
    return this.#round !== null;
  }

  /** Chosen on first use, when the peer's role is known. */
  get #trust(): Trust {
    const { rights } = this.#link;
    return (this.#chosenTrust ??=
      rights === null || this.#leafParts === null
        ? new MemberTrust(this.#core, this.#link)
        : this.#leafParts.trustOf(rights));
  }

  /** Processes a data message. `number` is its sequence number on the link. */
  take(message: DataMessage, number: number): void {
    this.#number = number;
    this.#take(message);
    if (message.type === 'records' || message.type === 'upload') this.#sendArrived(message.records.length);
    else this.#before = number;
  }

  /**
   * During a bulk transfer, confirms arrival before the data is durable so that the peer keeps sending. Stops
   * confirming while the disk is far behind.
   */
  #sendArrived(bytes: number): void {
    const link = this.#link;
    link.taken += bytes;
    this.#silentBytes += bytes;
    if (this.#silentBytes < ARRIVED_BYTES || link.unacknowledged > AHEAD_BYTES_MAX / this.#core.links.size) return;
    this.#silentBytes = 0;
    link.sendNow({ type: 'arrived', upTo: this.#number });
  }

  #take(message: DataMessage): void {
    switch (message.type) {
      case 'records':
        return this.#records(message);
      case 'upload':
        return this.#upload(message);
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
    const all = readRecords(new Reader(message.records), PATH_BYTES_MAX, true);
    const round = this.#round;
    const returned = this.#seenByReturn();
    let valid = (this.#isBlocked ? [] : this.#validOf(all)).map((each) =>
      returned ? withoutContext(each) : each.isPartial ? withChainContext(each) : each,
    );
    valid = this.#trust.recordsWithinBudget(valid, (returned ?? this.#link.peer).ahead);
    const isRefused = valid.length < all.length;
    // ⚑ document-whole: the refused record may be part of a document.
    if (isRefused) valid = valid.filter(({ path }) => documentsAt(path) === null);
    this.#trust.checkRecords(valid, returned !== undefined);
    const apply: Apply = (records, mayBeRefused = isRefused) => this.#apply(records, mayBeRefused, returned);
    const { exempt, toValidate } = round?.recovery?.select(valid) ?? { exempt: [], toValidate: valid };
    if (exempt.length > 0)
      this.gate?.joinAll(exempt, (records) => apply(records, true), returned?.covered ?? this.#link.peer);
    if (this.gate === undefined) apply(toValidate);
    else if (returned === undefined) this.gate.records(toValidate, this.#number, message.records.length, apply);
    if (isRefused) this.#link.refused = this.#number;
    if (round !== null) {
      if (isRefused) round.hasFailed = true;
      if (round.whole !== null && round.sent.intervalCount < SENT_INTERVALS_MAX) {
        for (const { entries } of valid) for (const { actor, n } of entries) round.sent.add(actor, n);
      }
    }
    this.#acknowledge(isRefused);
  }

  /**
   * During a return: the leaf's confirmed clock. ⚑ return-no-context: the records keep none of it as causal context, because no
   * round would ever deliver those events. A note stands for them instead (src/core/replica/recovery/dead-dots.ts).
   */
  #seenByReturn(): Seen | undefined {
    const round = this.#round;
    return round?.recovery?.pending && round.whole ? { covered: round.whole, ahead: new Clock() } : undefined;
  }

  #apply(records: readonly SentRecord[], mayBeRefused: boolean, seen?: Seen): void {
    this.#core.confirmed()?.received(records, this.#link.peer);
    this.#hooks.arriving(records);
    this.#learn(mayBeRefused, () => this.#trust.join(records, seen));
    this.#hooks.taken(this.#link, records);
  }

  /** The peer concludes nothing from a partly refused frame, so the accepted dots must be advertised to it. */
  #learn(mayBeRefused: boolean, work: () => void): void {
    if (mayBeRefused) work();
    else this.#hooks.from(this.#link, work);
  }

  #upload(message: Upload): void {
    const [link, leafParts] = [this.#link, this.#leafParts];
    refuseUnless(link.rights !== null && leafParts !== null, 'an upload from a member');
    link.awaitsAuthors = message.awaitsAuthors === true;
    const parts: UploadParts = {
      core: this.#core,
      link,
      trust: this.#trust,
      hasRules: leafParts.gate.hasRules,
      take: (batch, seen, isOneOfMany) =>
        leafParts.gate.batch(batch, seen, (records, isOpen = isOneOfMany) => this.#apply(records, isOpen, seen)),
      complete: (dots, isOneOfMany) => this.#learn(isOneOfMany, () => this.#core.engine.complete(dots)),
    };
    this.#isBlocked = !leafParts.receiveUpload(parts, message);
    if (this.#isBlocked) link.refused = this.#number;
    if (this.#isBlocked && this.#round !== null) this.#round.hasFailed = true;
    this.#acknowledge(this.#isBlocked);
  }

  /** Returns the records of a message that are not refused. */
  #validOf(all: readonly SentRecord[]): SentRecord[] {
    // Each occurrence of a path would read and write its whole record.
    refuseUnless(all.length < 2 || new Set(all.map(({ path }) => path)).size === all.length, 'a repeated path');
    if (this.#trust.isWithinBudget(all)) return all.filter((record) => this.#isValid(record));
    this.#core.count('refused: large record changed too often');
    return [];
  }

  #isValid(record: SentRecord): boolean {
    if (
      !this.#trust.mayKeep(record, this.gate?.heldCountAt(record.path) ?? null, this.#link.peer) ||
      !isWellFormed(record)
    ) {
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
    this.#link.awaitsAuthors = message.awaitsAuthors === true;
    if (message.acked >= this.#link.refused) this.#isBlocked = false;
    const isIncluded = (actor: Actor): boolean => actors === null || actors.has(actor);
    if (this.#round !== null) this.#core.count('round: begun before the last was complete');
    refuseUnless(message.returned === undefined || message.slow, 'a return that is no full round');
    const recovery = (actors && this.#link.rights && this.#leafParts?.beginRecovery(message, actors)) ?? null;
    const confirmed = (dots: Clock): Clock => (recovery?.pending ? dots.minus(recovery.pending) : dots);
    this.#round = {
      recovery,
      target: confirmed(filtered(peer.ahead, isIncluded)),
      whole: message.slow ? confirmed(this.#wholeClock()) : null,
      scopes: new Clock(),
      dead: new Clock(),
      sent: new Clock(),
      passed: new Clock(),
      acked: message.acked,
      // The round skips dots in flight in earlier messages. It fails if one was refused and the sender did not know
      // yet.
      hasFailed: message.acked < this.#link.refused,
    };
    if (message.slow) this.#failIfTooCostly(this.#round);
    this.#acknowledge(false);
  }

  #failIfTooCostly(round: Round): void {
    if (this.#trust.hasBudgetForFullRound()) return;
    this.#core.count('refused: full rounds too often');
    round.hasFailed = true;
  }

  #wholeClock(): Clock {
    const whole = this.#core.engine.clock.minus(this.#link.peer.behind);
    whole.addAll(this.#link.peer.ahead);
    return whole;
  }

  #alive(message: Alive): void {
    const round = this.#round;
    const scope = this.#trust.scopeOf(this.#scopeOf(message));
    const dead = this.#deadIn(scope, message);
    // A round that did not begin as a full one has not been checked yet.
    if (round?.whole === null) this.#failIfTooCostly(round);
    if (round !== null && !round.hasFailed) {
      // Only the first list about a dot counts, so that a round walks it once.
      dead.removeAll(round.scopes);
      if (round.recovery?.pending) dead.removeAll(round.recovery.pending);
      round.scopes.addAll(scope);
      round.dead.addAll(this.#trust.deadOf(dead));
      this.#trust.checkScopes(round.scopes);
    }
    this.#acknowledge(false);
  }

  /** Throws `ClocksDiffer` if the scope refers to a clock that is not the one that the peer has advertised. */
  #scopeOf({ scope, gone, clockHash }: Alive): Clock {
    const listed = readClock(this.#link, scope);
    if (clockHash === undefined) return listed;
    const whole = this.#round?.whole;
    if (!whole || !isHashOf(clockHash, whole))
      throw new HearsayError('ClocksDiffer', 'The clocks differ unexpectedly. Comparing again.');
    return gone?.length === 0 ? whole.minus(listed) : inActorOrder(whole.minus(listed));
  }

  #deadIn(scope: Clock, { held, gone }: Alive): Clock {
    if (gone === undefined || gone.length === 0) return scope.minus(readClock(this.#link, held));
    return readGone(scope, new Reader(gone));
  }

  /**
   * Applies the list of live dots in the answer to a read.
   * ⚑ answer-alive: the list depends on the records sent just before it. If one of them was refused, the events that
   * replaced the dead dots would wrongly count as seen. In that case the list is refused too, and the read retries.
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
    this.#core.confirmed()?.removed(dead, toByteString(start), toByteString(end));
    engine.removeDeadBetween(toByteString(start), toByteString(end), dead, decodeClock(seen));
    this.#core.count('read: alive applied');
    this.#acknowledge(false);
  }

  #complete(message: Complete): void {
    const round = this.#round;
    const { engine } = this.#core;
    // Always apply the GC watermarks, because the sender considers them advertised. Watermarks that are too high only
    // cause extra full rounds.
    engine.raiseWatermarks(this.#trust.watermarksOf(readClock(this.#link, message.floors)));
    if (
      round === null ||
      this.gate?.endRound(round.target, round.acked, round.hasFailed) === false ||
      round.hasFailed
    ) {
      this.#core.count('round: complete ignored');
      this.#round = null;
      return this.#acknowledge(true);
    }
    round.target.removeAll(this.#link.held);
    if (!this.#trust.mayComplete(round.target, round.whole !== null)) {
      // ⚑ leaf-ahead: refuse, so that the peer does not count these events as held here.
      this.#round = null;
      return this.#acknowledge(true);
    }
    const unaccounted = this.#unaccounted(round);
    if (!unaccounted.isEmpty) {
      this.#core.count('round: dots named');
      this.#link.send({ type: 'named', dots: encodeClock(unaccounted) }, this.#core.batch());
      return this.#acknowledge(false);
    }
    this.#round = null;
    if (round.recovery !== null) return this.#completeRecovery(round, round.recovery);
    // ⚑ lost-delete: a leaf's target lacks the deletes of other writers.
    const isInTarget = this.#link.rights === null || isBelow(round.target, engine.watermarks);
    const hasLostDelete = (): boolean => !isInTarget && engine.walk(round.dead.clone(), 1).length > 0;
    // A member would deliver the delete with its causes. The leaf's own writes do not wait for that.
    if (round.target.isEmpty && hasLostDelete() && this.#mayMemberDeliver()) return this.#acknowledge(true);
    if (this.gate?.validateRemovals(round.dead, isInTarget, round.target) === false) return this.#acknowledge(true);
    if (!round.scopes.isEmpty) this.#core.count('round: alive applied');
    // The event of an allowed delete may be held back with the rest of the target. Other members would then undo the removal.
    const isLostDelete = this.#link.held.isEmpty ? hasLostDelete() : engine.walk(round.dead.clone(), 1).length > 0;
    this.#core.confirmed()?.removed(round.dead, '', PATHS_END);
    engine.removeDead(heldOf(engine, round.dead), new Clock());
    if (isLostDelete) this.#hooks.repeatedDelete();
    this.#hooks.from(this.#link, () => engine.complete(round.target.minus(this.#link.held)));
    if (message.bases !== undefined && this.#link.info?.role === 'member')
      this.#core.count(
        this.#core.bases.adopt(message.bases, this.#link.peer.behind) ? 'base: adopted' : 'base: ignored',
      );
    this.#acknowledge(false);
    this.#hooks.completed(this.#link);
  }

  #completeRecovery({ dead, target }: Round, recovery: RecoveryRound): void {
    const { engine } = this.#core;
    const removedCount = engine.walk(dead.clone(), Infinity).length;
    // Another leaf may hold an event of the target, and have got the record that replaced it without any causal context.
    const isRemoving = removedCount > 0 || !engine.clock.contains(target);
    engine.removeDead(dead, new Clock());
    if (isRemoving) this.#hooks.repeatedDelete();
    this.#hooks.from(this.#link, () => engine.complete(target));
    this.#hooks.completed(this.#link);
    this.#acknowledge(false);
    recovery.completed(removedCount);
  }

  /** Whether another member may have events that the peer has and this one lacks. */
  #mayMemberDeliver(): boolean {
    if (this.#link.peer.ahead.isEmpty) return false;
    const { holders, identity, memberLinks } = this.#core;
    const lacking = [...memberLinks].filter(
      ({ isReady, peer }) => isReady && !peer.ahead.overlaps(this.#link.peer.ahead),
    );
    return [...holders.listed()].some(
      (node) => node !== identity.node && !lacking.some(({ info }) => info?.node === node),
    );
  }

  /** ⚑ accounted: returns dots held here that the sender has seen, but this round has neither sent nor listed. */
  #unaccounted(round: Round): Clock {
    const unaccounted = new Clock();
    if (round.whole === null) return unaccounted;
    const rest = round.whole.intersect(this.#core.engine.clock);
    rest.removeAll(round.scopes);
    rest.removeAll(round.sent);
    rest.removeAll(round.passed);
    const all = rest.clone();
    while (!rest.isEmpty && unaccounted.isEmpty)
      for (const { actor, n } of this.#trust.walk(rest, NAMED_DOTS)) unaccounted.add(actor, n);
    if (!unaccounted.isEmpty) round.passed.addAll(all.minus(rest).minus(unaccounted));
    return unaccounted;
  }

  #copies(message: RepairRecords): void {
    // Copies follow a comparison of fingerprints, which only members make.
    if (this.#core.role === 'leaf') return this.#acknowledge(false);
    checkWeight(message.records, this.#trust.causalContextBytesMax);
    const all = readRecords(new Reader(message.records), PATH_BYTES_MAX);
    const valid = this.#validOf(all);
    this.#hooks.arriving(valid);
    this.#hooks.copied(this.#link, valid);
    const copied = this.#core.engine.repairs.copy(valid);
    if (copied > 0) this.#core.count('guard: dots copied');
    this.#acknowledge(false);
  }

  #acknowledge(refused: boolean): void {
    if (this.gate) return this.gate.acknowledge(this.#number, refused);
    this.#link.acknowledge(this.#number, refused, this.#core.batch());
  }
}

function withoutContext({ path, entries, isPartial }: SentRecord): SentRecord {
  refuseUnless(isPartial === undefined, 'a partial record in a return');
  return { path, entries, causalContext: null };
}

/** Returns a subset of `dots` with all that are held here. A leaf holds few of the dots in its clock. */
function heldOf(engine: Engine, dots: Clock): Clock {
  const indexed = dots.isLarge ? engine.indexed(dots.actorCount) : null;
  if (indexed === null || indexed.length === dots.actorCount) return dots;
  const held = new Clock();
  for (const { actor, n } of indexed) if (dots.has(actor, n)) held.add(actor, n);
  return held;
}

function filtered(clock: Clock, isIncluded: (actor: Actor) => boolean): Clock {
  const part = new Clock();
  clock.forEach((actor, from, to) => {
    if (isIncluded(actor)) part.add(actor, from, to);
  });
  return part;
}

function readActors(bytes: Uint8Array): Set<Actor> {
  refuseUnless(bytes.length <= 8 * ROUND_ACTORS_MAX, 'too many actors in a round');
  const reader = new Reader(bytes);
  const actors = new Set<Actor>();
  while (!reader.done) actors.add(reader.byteString(8) as Actor);
  return actors;
}
