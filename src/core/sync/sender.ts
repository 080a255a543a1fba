/**
 * The sending half of gossip, for one link. Unlike epidemic protocols, it picks no random peers. It sends its peer
 * everything that the peer lacks, in three ways:
 *
 * - A *push* immediately sends records that were just written. It adds only their dots to the peer's clock.
 * - An anti-entropy *round* (round.ts) sends whatever is still missing. One round sends at a time.
 * - An *answer* (answers.ts) sends the records that the peer has asked to read. It takes priority over the other two.
 *
 * A leaf *uploads* its own writes instead, as whole batches (upload/upload.ts). Its pushes and rounds send the rest.
 * After a restore, one of its links may carry nothing but a *return*: a round over its confirmed state.
 *
 * Rounds are scheduled as follows:
 *
 *     idle ──peer lacks dots for roundDelayMs──▶ round running ──completed──▶ idle
 *                                                  ├──overrun──▶ restart with room for more changed paths
 *                                                  ├──withheld──▶ idle; these dots are not tried again
 *                                                  └──refused by the peer──▶ idle; retry with exponential backoff
 *
 * A push leaves the peer with causal context if it lacks other dots too, such as overwritten ones, or those outside a
 * leaf's prefixes. Its live values wait until that context is gone (src/app/live/cause-wait.ts). So a *prompt* round follows
 * such a push at once, and waits for no other node. On a distant link, pushes follow each other without waiting for acknowledgements
 * (flow/round-trip.ts), and so do a member's prompt rounds to a leaf.
 *
 * ⚑ quiet-round: on a quiet link between members (src/core/replica/links/quiet-links.ts), no timer starts a round. One begins when
 * a message from the peer shows that it lacks dots that are owed to it. With an older view of the peer's clock, the round would
 * repeat what others have delivered, or be a full one because of a tombstone that the peer has long had.
 *
 * ⚑ defer-forwards: a leaf also forwards the events of others. Its member may postpone those until another member answers,
 * which may be off for weeks. They are then *deferred*: only their own retries carry them, so that they hold up no other round.
 *
 * A round is *overrun* if more records change during it than it can track. It is *withheld* if this replica is a leaf
 * whose current token does not allow it to send one of its own writes.
 */
import type { Now } from '../protocol/terms.ts';
import { Clock } from '../../../crdts/causality/clock.ts';
import { type Path, SYSTEM } from '../../../crdts/encoding/path.ts';
import { EMPTY_RECORD, type StoredRecord, type SentRecord } from '../../../crdts/records/record.ts';
import { backoffMs } from '../cluster/backoff.ts';
import type { Answers } from './answers.ts';
import { AuthorReviews } from './author-wait.ts';
import { type Assignment, type Core, jittered } from './core.ts';
import { canCatchUp, mayLackDelete } from './rounds/joining-round.ts';
import type { Link } from './link.ts';
import { Outbox } from './flow/outbox.ts';
import { beginRound, type Round } from './rounds/round.ts';
import { encodeSeen, type SeenUnder } from './clocks/seen-lists.ts';
import { sizeOf } from './flow/sizes.ts';
import { Upload, type Uploads } from './upload/upload.ts';
import { encodeClock } from './clocks/wire-clock.ts';

/** Paths waiting for a push. More are left to the next round, which finds them by their dots. */
const PENDING_PATHS_MAX = 10_000;
/**
 * Initial and maximum length of a round's list of changed paths. On overflow, the round restarts with twice the length.
 */
const CHANGED_PATHS = 1_000;
const CHANGED_PATHS_MAX = 128_000;
/** The backoff stops doubling after this many consecutive refusals. With LAN pacing it is then 40 s. */
const REFUSALS_MAX = 8;
/** The same while the member postpones a batch, and awaits no other member. Such waits are short. With LAN pacing: 2.4 s. */
const POSTPONEMENTS_MAX = 4;
/** Forwarded events are deferred once the member has awaited others for this long. One that is running answers sooner. */
const DEFER_AFTER_MS = 1_000;
/** The most dots that a prompt round delivers. A peer that lacks more is catching up. */
const PROMPT_DOTS_MAX = 4_096;
/** For a member: the most of those dots that other nodes are expected to deliver. Their records may arrive twice. */
const PROMPT_OTHERS_MAX = 8;
/** How long a link stays awake for the causal context that it has carried. Some dots never arrive. */
const CONTEXT_MS = 2_000;

/** The assignment of a prompt round. */
const ALL_MINE: Assignment = { isMine: () => true, stallMs: 0 };

/** On a leaf: what a link with `isReturning` needs (src/core/replica/recovery/returns.ts). */
export interface Returning {
  /** Whether the round may begin now. If not, an event will change that. */
  mayBegin(link: Link): boolean;
  /** Call when the round begins. Returns the two lists of `Begin.returned`. */
  begin(link: Link): { readonly seen: readonly SeenUnder[]; readonly forgotten: readonly SeenUnder[] };
  /** Call when the member has the whole round durably. The link is closed next. */
  completed(link: Link, recordCount: number): void;
}

export class Sender {
  readonly #core: Core;
  readonly #link: Link;
  readonly #outbox: Outbox;
  /** The peer's open read requests. */
  readonly answers: Answers | null;
  #isAnswering = false;
  /** Null on a member. */
  readonly #upload: Upload | null;
  #isUploading = false;
  /** Null on a member. */
  readonly #reviews: AuthorReviews | null;
  /** Null on a member. */
  readonly #returns: Returning | null;
  /** The records that the return has sent. */
  #returnedCount = 0;
  readonly #pending = new Set<Path>();
  #round: Round | null = null;
  /** ⚑ joining-round: paths to send before the running round goes on. joining-round.ts has the reason. */
  #removals: Path[] = [];
  /** When the next round is due. Infinite if the peer is not known to lack anything. */
  #roundMs: number;
  #changedMax = CHANGED_PATHS;
  /**
   * On a leaf: dots that rounds have walked but cannot complete, such as other writers'. They trigger no further round.
   */
  readonly #walked = new Clock();
  /** Rounds in a row that the peer refused. */
  #refusals = 0;
  /** The member's `postponed` when it last refused a round. */
  #postponed: Link['postponed'] = null;
  /** Since when the member has postponed this leaf's rounds for other members. Infinite if it does not. */
  #awaitingMs = Number.POSITIVE_INFINITY;
  /** When the deferred events are offered again. Infinite unless rounds leave them out. */
  #offerMs = Number.POSITIVE_INFINITY;
  /** Rounds in a row that the peer refused and that had the deferred events. */
  #deferrals = 0;
  /** The peer may have causal context that a prompt round would remove. */
  #isPromptDue = false;
  /** The running round is prompt, large or past its walk, so a prompt one does not replace it. */
  #isRoundKept = false;
  /** The causal context of the records sent. This replica lacks it too, and can complete it only once it has arrived. */
  readonly #context = new Clock();
  #contextEndMs = 0;
  /** The peer has advertised its clock since the last `advance`. */
  #isClockFresh = false;
  #wasQuiet = false;

  /** `answersTo` is null in a web page, which does not answer reads. */
  constructor(
    core: Core,
    link: Link,
    nowMs: number,
    answersTo: typeof Answers | null,
    uploads: Uploads | null = null,
    returns: Returning | null = null,
  ) {
    this.#returns = returns;
    this.#core = core;
    this.#link = link;
    this.#roundMs = nowMs;
    this.#outbox = new Outbox(core, link, (record, sentMs) => this.#sent(record, sentMs));
    this.answers = answersTo === null ? null : new answersTo(core, link, this.#outbox);
    this.#upload = uploads && new Upload(core, link, this.#outbox, uploads, (path) => this.#pending.delete(path));
    const authorWait = core.authorWait();
    this.#reviews = authorWait === undefined ? null : new AuthorReviews(authorWait, link);
  }

  get hasRound(): boolean {
    return this.#round !== null;
  }

  get isIdle(): boolean {
    return this.#round === null && this.#outbox.isEmpty && this.#pending.size === 0 && !this.#isPromptDue;
  }

  get hasRoom(): boolean {
    return this.#outbox.hasRoom;
  }

  // ---------------------------------------------------------------- local changes

  /** Queues a push of a record that was written here or is being forwarded. */
  written(path: Path): void {
    if (!this.#link.wants(path)) return;
    this.#link.rouse();
    if (this.#pending.size < PENDING_PATHS_MAX) this.#pending.add(path);
    else this.#core.count('pushes left to a round');
  }

  /** Call for every change to a record, whatever its cause. */
  changed(path: Path, before: StoredRecord, after: StoredRecord): void {
    this.#round?.changed(path, before, after);
  }

  /**
   * Schedules a round after the local clock has grown. The delay lets a push or another node deliver the dots first.
   */
  learned(now: Now): void {
    if (this.#round === null && this.#roundMs === Number.POSITIVE_INFINITY) this.#roundMs = this.#later(now);
  }

  #later(now: Now): number {
    return now.monoMs + jittered(this.#core.pace.roundDelayMs, 0.4, this.#core.random);
  }

  // ---------------------------------------------------------------- sending

  /** Sends answers, then a push if one may follow, then as much of the round as the window allows. */
  advance(now: Now): void {
    if (!this.#link.isReady) return;
    // Reset first, because an answer may throw on a corrupt record.
    this.#isAnswering = false;
    if (this.#link.isReturning) return this.#return(now);
    if (this.answers?.isIdle === false) this.#isAnswering = this.answers.advance(now.monoMs);
    this.#isUploading = this.#upload?.advance(now.monoMs) === false;
    if (this.#isUploading) return;
    this.#push(now);
    if (this.#link.isQuiet) this.#beginIfOwed(now);
    else this.#beginIfDue(now);
    this.#isClockFresh = false;
    this.#sendRemovals(now);
    const phase = this.#removals.length > 0 ? 'walking' : this.#round?.advance(now);
    if (phase !== 'walking') this.#isRoundKept = true;
    if (phase === 'overrun') this.#beginAgain(now);
    if (phase === 'withheld') this.#withhold();
  }

  /** The monotonic time at which `advance` next has work, unless an event comes first. */
  nextMs(): number {
    if (!this.#link.isReady) return Number.POSITIVE_INFINITY;
    if (this.#isAnswering) return 0;
    if (this.#isUploading) return (this.#upload as Upload).dueMs;
    const isPushWaiting = this.#pending.size > 0 && this.#outbox.hasPush && !this.#link.isReturning;
    return Math.min(this.#nextRoundMs(), isPushWaiting ? this.#outbox.pushMs : Number.POSITIVE_INFINITY);
  }

  #nextRoundMs(): number {
    if (this.#round !== null) return this.#round.nextMs();
    if (this.#link.isQuiet) return Number.POSITIVE_INFINITY;
    if (this.#link.isReturning) return this.#returns?.mayBegin(this.#link) ? this.#roundMs : Number.POSITIVE_INFINITY;
    return Math.min(this.#offerMs, this.#isMissingSomething() ? this.#roundMs : Number.POSITIVE_INFINITY);
  }

  #push(now: Now): void {
    if (this.#pending.size === 0 || now.monoMs < this.#outbox.pushMs) return;
    const records: SentRecord[] = [];
    let bytes = 0;
    for (const path of this.#pending) {
      // Check again: paths queued before the peer's hello were not filtered by its prefixes.
      const row = this.#link.wants(path) ? this.#core.engine.read(path) : EMPTY_RECORD;
      if (this.#outbox.needed(row).entries.some((entry) => !this.#outbox.willHave(entry))) {
        const record = this.#outbox.recordOf(path, row);
        bytes += sizeOf(record);
        if (bytes > this.#link.queue.recordsBytes && records.length > 0) break;
        records.push(record);
      }
      this.#pending.delete(path);
    }
    if (records.length === 0) return;
    this.#outbox.sendRecords(records, now.monoMs, 'push');
    this.#isPromptDue = true;
  }

  /** The record's current state was sent, so neither a push nor the round needs to send it again. */
  #sent({ path, causalContext }: SentRecord, nowMs: number): void {
    if (this.#link.isReturning && path[0] !== SYSTEM) this.#returnedCount++;
    if (this.#pending.size > 0) this.#pending.delete(path);
    this.#round?.sent(path);
    if (causalContext === null) return;
    if (this.#context.isEmpty) this.#contextEndMs = nowMs + CONTEXT_MS;
    this.#context.addAll(causalContext);
    this.#isPromptDue = true;
  }

  /** Sends records that the peer must copy regardless of the clocks, after a consistency guard alarm. */
  copy(records: readonly SentRecord[]): void {
    this.#outbox.sendCopies(records);
  }

  // ---------------------------------------------------------------- rounds

  /** A review offers the deferred events too, so it waits for their turn. */
  get #isReviewDue(): boolean {
    return this.#reviews?.isDue === true && this.#offerMs === Number.POSITIVE_INFINITY;
  }

  /** Whether a round would have something to send. */
  #isMissingSomething(): boolean {
    const { behind } = this.#link.peer;
    if (this.#isReviewDue) return true;
    if (this.#link.isQuiet) return !this.#outbox.dots.contains(this.#link.lacking);
    if (this.#link.isChannel && !this.#link.unadvertisedWatermarks.isEmpty) return true;
    // A push to a leaf or an upload may be acknowledged late, and a round for each would triple the messages.
    if ((this.#link.rights !== null || this.#upload?.isOn) && this.#outbox.dots.contains(behind)) return false;
    return !behind.isEmpty && (this.#walked.isEmpty || !this.#walked.contains(behind));
  }

  #beginIfDue(now: Now): void {
    // The peer first gets the usual time to advertise what it has.
    if (this.#wasQuiet) this.#roundMs = this.#later(now);
    this.#wasQuiet = false;
    if (this.#isPromptDue) this.#beginPromptly(now);
    if (this.#round === null && now.monoMs >= this.#offerMs) this.#offerDeferred(now);
    if (this.#isReviewDue) this.learned(now);
    if (this.#round === null && now.monoMs >= this.#roundMs) this.#begin(now);
  }

  /** ⚑ quiet-round: the acknowledgement of a push starts this round, so it also does the work of a prompt one. */
  #beginIfOwed(now: Now): void {
    this.#isPromptDue = false;
    this.#context.clear();
    const isBackingOff = this.#refusals > 0 && now.monoMs < this.#roundMs;
    if (this.#round === null && this.#isClockFresh && !isBackingOff) this.#begin(now);
    this.#wasQuiet = true;
  }

  #beginPromptly(now: Now): void {
    const core = this.#core;
    const link = this.#link;
    if (now.monoMs < this.#contextEndMs && !core.engine.clock.contains(this.#context)) return;
    this.#context.clear();
    const sent = this.#roundToFollow();
    if (this.#pending.size > 0 || (this.#round !== null && this.#isRoundKept && sent === null)) return;
    this.#isPromptDue = false;
    if (sent !== null && this.#outbox.dots.contains(link.peer.behind.minus(sent.target))) return;
    const related = link.related(link.peer.behind);
    if (this.#refusals > 0 || related.dotCount > PROMPT_DOTS_MAX) return;
    if (link.rights === null) {
      let hasOwn = false;
      let othersCount = 0;
      related.minus(this.#outbox.dots).forEach((actor, from, to) => {
        if (core.identity.isOwn(actor) || core.isOfLinkedLeaf(actor)) hasOwn = true;
        else othersCount += to - from + 1;
      });
      // A member gets the dots of other nodes from them, as soon as it would from here.
      if (!hasOwn || othersCount > PROMPT_OTHERS_MAX) return;
    }
    if (!this.#isMissingSomething()) return;
    this.#begin(now, { ...core, assign: () => ALL_MINE });
    this.#isRoundKept = true;
  }

  /** Returns the running round if the next one need not wait for its acknowledgement. */
  #roundToFollow(): Round | null {
    const { rights, queue } = this.#link;
    const mayFollow = rights !== null && Number.isFinite(queue.roundTrip.pushGapMs) && this.#outbox.hasRoom;
    return mayFollow && this.#round?.isSent === true ? this.#round : null;
  }

  #begin(now: Now, core = this.#core): void {
    this.#roundMs = Number.POSITIVE_INFINITY;
    if (!this.#isMissingSomething()) return this.rest();
    if (core.space?.postponesRound(this.#link.info?.node)) return this.learned(now);
    const mayLack = mayLackDelete(core, this.#link);
    if (mayLack && canCatchUp(core)) return this.learned(now);
    this.#removals = mayLack ? core.engine.pathsKeptForContext().filter((path) => this.#link.wants(path)) : [];
    const isReview = this.#isReviewDue;
    if (isReview) this.#walked.clear();
    this.#walked.addAll(this.#link.held);
    const target = this.#link.peer.behind.minus(this.#walked);
    if (isReview) this.#reviews?.begun(target);
    this.#isRoundKept = isReview || target.dotCount > PROMPT_DOTS_MAX;
    this.#round = beginRound(core, { link: this.#link, outbox: this.#outbox, isReview }, target, this.#changedMax, now);
  }

  /** ⚑ return-first: the member joins all records on this link without rules, so no pending write may be among them. */
  #return(now: Now): void {
    const [core, link, returns] = [this.#core, this.#link, this.#returns];
    const confirmed = core.confirmed();
    if (returns === null || confirmed?.isExact !== true) return;
    if (this.#round === null && now.monoMs >= this.#roundMs && returns.mayBegin(link)) {
      const { pending } = confirmed;
      const { seen, forgotten } = returns.begin(link);
      const returned = { pending: encodeClock(pending), seen: encodeSeen(seen), forgotten: encodeSeen(forgotten) };
      const target = link.peer.behind.minus(pending);
      this.#roundMs = Number.POSITIVE_INFINITY;
      this.#round = beginRound(core, { link, outbox: this.#outbox, returned }, target, CHANGED_PATHS_MAX, now);
    }
    if (this.#round?.advance(now) === 'overrun') this.#abandon(now);
  }

  #sendRemovals({ monoMs }: Now): void {
    while (this.#removals.length > 0 && this.#outbox.hasRoom) {
      const records: SentRecord[] = [];
      for (let bytes = 0; bytes < this.#link.queue.recordsBytes && this.#removals.length > 0; ) {
        const path = this.#removals.pop() as Path;
        const record = this.#outbox.recordOf(path, this.#core.engine.read(path));
        bytes += sizeOf(record);
        records.push(record);
      }
      this.#outbox.sendRecords(records, monoMs);
    }
  }

  #beginAgain(now: Now): void {
    this.#core.count('round: begun again');
    this.#changedMax = Math.min(2 * this.#changedMax, CHANGED_PATHS_MAX);
    this.#round = null;
    this.#begin(now);
  }

  /** Ends the round without `complete`, because writes made under another token may not be sent. It is not retried. */
  #withhold(): void {
    this.#core.count('round: withheld, outside the grant');
    if (this.#round !== null) this.#walked.addAll(this.#round.target);
    this.#reviews?.withheld();
    this.#round = null;
  }

  // ---------------------------------------------------------------- replies from the peer

  /** The peer has advertised these dots. */
  advertised(dots: Clock, nowMs: number): void {
    this.#isClockFresh = true;
    this.#core.forwarding.advertised(this.#link, dots, this.#outbox.dots, nowMs);
  }

  /** The peer has applied all messages up to `upTo`, but they are not durable yet. */
  arrived(upTo: number): void {
    this.#outbox.arrived(upTo);
  }

  /** The member has neither stored nor reverted these events, or some removal (author-wait.ts). */
  declined(dots: Clock): void {
    this.#outbox.declined(dots);
    const others = (this.#link.declined ??= new Clock());
    dots.forEach((actor, from, to) => {
      if (!this.#core.identity.isOwn(actor)) others.add(actor, from, to);
    });
    this.#reviews?.declined();
  }

  /** The member has held these events back. Only a new link offers them again (src/core/replica/recovery/kept-data.ts). */
  held(dots: Clock): void {
    this.#outbox.declined(dots);
    this.#link.held.addAll(dots);
    this.#walked.addAll(dots);
  }

  /** All messages up to `upTo` are durable on the peer. If `isRefused`, it refused at least part of message `upTo`. */
  acknowledged(upTo: number, isRefused: boolean, now: Now): void {
    const { peer } = this.#link;
    for (const { dots, target } of this.#outbox.acknowledged(upTo, isRefused)) {
      peer.gainedAll(dots);
      if (target !== null) this.#completed(target, now);
    }
    if (isRefused) this.#upload?.refused();
    // A refused upload is retried by itself.
    if (isRefused && (this.#round !== null || this.#upload?.isOn !== true)) this.#abandon(now);
    if (this.#round === null && this.#roundMs === Number.POSITIVE_INFINITY && !peer.behind.isEmpty)
      this.#roundMs = this.#later(now);
  }

  #completed(target: Clock, now: Now): void {
    const gained = new Clock();
    const { role, identity } = this.#core;
    // ⚑ leaf-own: a leaf completes only its own actors. Other writers' dots were sent and acknowledged individually.
    target.forEach((actor, from, to) => {
      if (role === 'member' || identity.isOwn(actor)) gained.add(actor, from, to);
      else this.#walked.add(actor, from, to);
    });
    this.#link.peer.gainedAll(gained.minus(this.#link.held));
    if (this.#link.isReturning) this.#returns?.completed(this.#link, this.#returnedCount);
    this.#reviews?.completed(target);
    this.#core.count('round: completed');
    this.#endDeferral();
    this.#refusals = 0;
    this.#changedMax = CHANGED_PATHS;
    // A later round has followed this one.
    if (this.#link.rights !== null && this.#round !== null && this.#round.target !== target) return;
    this.#round = null;
    if (this.#isMissingSomething()) this.#roundMs = this.#later(now);
    else this.rest();
  }

  /** The peer has everything that it needs from here. */
  rest(): void {
    this.#roundMs = Number.POSITIVE_INFINITY;
    // Anything that the peer lacks after this is new, so route detection can start.
    this.#link.routes ??= new Map();
  }

  /** Retries with exponential backoff, because the reason for the refusal may persist. */
  #abandon(now: Now): void {
    this.#core.count('round: refused by the peer');
    // The peer refuses each bad record and then the `complete`. Together they count as one refusal.
    if (this.#round === null && this.#roundMs !== Number.POSITIVE_INFINITY) return;
    this.#round = null;
    const { postponed } = this.#link;
    const isShortWait = postponed !== this.#postponed && postponed?.members.size === 0;
    const awaitsMember = postponed !== this.#postponed && !isShortWait;
    this.#postponed = postponed;
    if (awaitsMember) this.#awaitingMs = Math.min(this.#awaitingMs, now.monoMs);
    else this.#endDeferral();
    if (awaitsMember && now.monoMs - this.#awaitingMs >= DEFER_AFTER_MS && this.#deferForwarded(now)) return;
    const retries = Math.min(this.#refusals, isShortWait ? POSTPONEMENTS_MAX : REFUSALS_MAX);
    this.#roundMs = now.monoMs + backoffMs(retries, this.#later(now) - now.monoMs);
    this.#refusals++;
  }

  /** ⚑ defer-forwards: returns false if no event of another node is left to defer. */
  #deferForwarded(now: Now): boolean {
    const link = this.#link;
    const { identity } = this.#core;
    const forwarded = new Clock();
    link.peer.behind.minus(this.#walked).forEach((actor, from, to) => {
      // An actor that this leaf has given up (`Identity.disown`) may still have unsent writes of this leaf.
      if (!identity.isOwn(actor) && identity.nodeOf(actor) !== identity.node) forwarded.add(actor, from, to);
    });
    if (forwarded.isEmpty || link.isReturning) return false;
    this.#core.count('round: forwarded events deferred');
    this.#walked.addAll(forwarded);
    (link.deferred ??= new Clock()).addAll(forwarded);
    this.#roundMs = this.#later(now);
    // The backoff passes to the deferred events.
    this.#deferrals += this.#refusals + 1;
    this.#refusals = 0;
    const pauseMs = backoffMs(Math.min(this.#deferrals - 1, REFUSALS_MAX), this.#roundMs - now.monoMs);
    this.#offerMs = Math.min(this.#offerMs, now.monoMs + pauseMs);
    return true;
  }

  /** The awaited members may have answered that they lack the events. Then only this leaf can deliver them. */
  #offerDeferred({ monoMs }: Now): void {
    if (this.#link.deferred !== null) this.#walked.removeAll(this.#link.deferred);
    this.#offerMs = Number.POSITIVE_INFINITY;
    this.#roundMs = monoMs;
  }

  /** Call when a round has ended without awaiting a member. That says nothing about events that it has left out. */
  #endDeferral(): void {
    if (this.#offerMs !== Number.POSITIVE_INFINITY) return;
    this.#link.deferred = null;
    this.#awaitingMs = Number.POSITIVE_INFINITY;
    this.#deferrals = 0;
  }

  /** The peer has named dots that it holds and that the round did not account for. */
  named(dots: Clock): void {
    // The peer completed nothing. This applies even if that round was already abandoned after an earlier refusal.
    this.#outbox.forgetTargets();
    this.#round?.named(dots);
  }
}
