/**
 * Sends a leaf's own writes to a member as whole batches, in the order in which they were written. A *leaf* is a
 * replica on a user's device. A *member* is a server, which may validate the leaf's writes against write rules. A
 * *batch* is the events of one atomic write. Each link from a leaf to a member has one `Upload`.
 *
 * Pushes and anti-entropy rounds send state: only the values that have survived. That is enough to converge, but not to
 * validate. Suppose that a leaf with the actor a writes two batches while it is offline:
 *
 *     batch 1    insert a task: id = 't1' (dot a7), title = 'Tea' (dot a8)
 *     batch 2    rename it:     title = '' (dot a9, which replaces a8)
 *
 * A round would send only a7 and a9. A rule that demands a title would see a task without one, and the user would lose
 * the whole task. An upload sends batch 1 with 'Tea', which the leaf has kept in its *history* (history.ts), and then
 * batch 2. The member accepts the insert and refuses only the rename. And if the device is lost during the upload, the
 * member has each batch whole or not at all. docs/internals/decisions/0026-write-rules.md has the alternatives.
 *
 * A member can refuse two things. When its rules refuse a *batch*, that is final: the member reverts the batch with
 * compensating writes, tells the leaf in a *notice*, and acknowledges the message as usual. When it refuses a
 * *message*, it cannot take some batch yet, and the leaf must send it again. The states are about the second kind:
 *
 *     sending ──the member refuses a message──▶ refused ──nothing is in flight──▶ sending, after a pause
 *        │                                         └──20 s of unexplained refusals──▶ off
 *        └──a gap in the history, or a batch that is too large──▶ off
 *     off ──the member has all of the leaf's events──▶ sending
 *
 * While the upload is off, or if the member's release cannot read uploads, pushes and rounds send the leaf's writes.
 * The rules may then decide differently, as above. That is why no outage, however long, turns the upload off.
 *
 * ⚑ upload-first: while the upload is on, pushes and rounds wait until all batches are sent. They send the current
 * state of records, so they could deliver part of a later batch before the earlier ones.
 *
 * batch-reader.ts rebuilds the batches, format.ts encodes them, and receive.ts applies them on the member. backoff.ts
 * times the retries, and turn.ts chooses among several members.
 */
import { Clock, clockOf, dotsOf } from '../../../../crdts/causality/clock.ts';
import type { Dot } from '../../../../crdts/causality/dot.ts';
import type { Path } from '../../../../crdts/encoding/path.ts';
import type { Entry } from '../../../../crdts/records/record.ts';
import { compressUpload } from '../../protocol/compression.ts';
import { MESSAGE_BYTES_MAX } from '../../protocol/messages.ts';
import { unreachable } from '../../protocol/unreachable.ts';
import type { Core } from '../core.ts';
import type { Link } from '../link.ts';
import type { Outbox } from '../flow/outbox.ts';
import { encodeClock } from '../clocks/wire-clock.ts';
import { Backoff } from './backoff.ts';
import { BatchReader, type UploadFeatures } from './batch-reader.ts';
import { type Batch, BATCHES_MAX, BatchWriter } from './format.ts';
import { type History, WITHHELD_PATH } from './history.ts';
import { Turn, UPLOAD_STALL_MS } from './turn.ts';
import { type Wait, waitFor } from './wait.ts';

/**
 * The time that a member needs to validate a full burst, which is `BATCHES_MAX` batches. If bursts came faster, they
 * would queue on the member and delay its other users.
 */
const BURST_MS = 50;
/**
 * The limit on the records of one message. A batch has at most 8 MiB, but its records may also carry large values of
 * other writers. Beyond this limit the upload turns off, because a round can send such records in portions.
 */
const BYTES_MAX = MESSAGE_BYTES_MAX / 2;

/** What a leaf's uploads share across all its links. */
export interface Uploads {
  readonly history: History;
  readonly features: UploadFeatures;
  /**
   * Tells whether earlier batches were refused or withheld, and whether a member may still send a notice
   * (src/core/replica/outcomes/outcomes.ts).
   */
  readonly outcomes: { isListedAsUnsaved(dots: Clock): boolean; awaitsRefusal(member: string): boolean };
  /** The link to the member that currently validates the leaf's writes (turn.ts). */
  validatingLink: Link | null;
}

/** The file's header draws the transitions. */
type State =
  /** Sending continues at `position`. Null means that it starts at the first event that the member lacks. */
  | { readonly type: 'sending'; readonly position: Dot | null }
  /** The member has refused a message. It also refuses those behind it, so the leaf waits until none is in flight. */
  | { readonly type: 'refused' }
  /** The leaf cannot upload to this member. Pushes and anti-entropy rounds send its writes instead. */
  | { readonly type: 'off' };

const FROM_FIRST_LACKING: State = { type: 'sending', position: null };

/** A gap in the history, at which the upload has stopped. See `#atGap`. */
interface Gap extends Wait {
  /** True once the leaf has asked the member about this gap. A refusal resets it, so that the leaf asks again. */
  isAsked?: boolean;
}

export class Upload {
  /**
   * If `advance` has returned false: the monotonic time at which to call it again. Infinity means that it waits for an
   * event, such as an acknowledgement.
   */
  dueMs = Infinity;
  readonly #core: Core;
  readonly #link: Link;
  readonly #outbox: Outbox;
  readonly #uploads: Uploads;
  readonly #onSent: (path: Path) => void;
  readonly #backoff: Backoff;
  readonly #turn: Turn;
  #state = FROM_FIRST_LACKING;
  /** The latest gap. It outlasts a change of state, so that a refusal does not restart the wait at that gap. */
  #gap: Gap | null = null;
  /**
   * True once this link has sent a batch that even a member without rules refuses: one that is split, or that depends
   * on a refused batch (format.ts). From then on, the leaf cannot assume that this member accepts everything.
   */
  #hasForcedRefusal = false;
  /** The number of batches in the current *burst*, which is a series of messages sent without a pause. */
  #burstCount = 0;
  /**
   * The time by which the member should have validated the last full burst. The next burst waits until then, unless the
   * acknowledgement comes earlier.
   */
  #burstValidatedMs = 0;

  /** `onSent` is called with the path of each uploaded record, so that the sender does not push that record too. */
  constructor(core: Core, link: Link, outbox: Outbox, uploads: Uploads, onSent: (path: Path) => void) {
    this.#core = core;
    this.#link = link;
    this.#outbox = outbox;
    this.#uploads = uploads;
    this.#onSent = onSent;
    this.#backoff = new Backoff(core, link);
    this.#turn = new Turn(core, link, uploads);
  }

  /** Whether the leaf's own writes travel as uploads on this link, instead of in pushes and rounds. */
  get isOn(): boolean {
    return this.#link.info?.readsUploads === true && this.#state.type !== 'off';
  }

  /**
   * Sends at most one message. Returns true if pushes and rounds may send, because all batches are sent or the upload
   * is off. Otherwise it sets `dueMs`. Throws `RecordDamaged` if it reads a corrupt record.
   */
  advance(nowMs: number): boolean {
    const { peer, info } = this.#link;
    const isDone = this.#advance(nowMs);
    // A round will send these events without their history, so the rules will never see the overwritten ones.
    if (this.#state.type === 'off' && info?.appliesRules === true) this.#uploads.history.unvalidated.add(peer.behind);
    return isDone;
  }

  #advance(nowMs: number): boolean {
    const { peer, info, held } = this.#link;
    const { runs } = this.#uploads.history;
    const state = this.#state;
    this.dueMs = Infinity;
    if (info?.readsUploads !== true) return true;
    switch (state.type) {
      case 'sending': {
        const isCaughtUp = state.position !== null && runs.firstFrom(state.position) === null;
        return this.#sendIfDue(isCaughtUp ? null : this.#firstLacking(state.position), nowMs);
      }
      case 'refused': {
        if (!this.#outbox.isEmpty) return false;
        const first = this.#firstLacking(null);
        if (first !== null && this.#backoff.afterRefusal(first, nowMs) === 'give up')
          return this.#turnOff('upload: stalled');
        this.#state = FROM_FIRST_LACKING;
        return this.#sendIfDue(first, nowMs);
      }
      case 'off':
        if (!this.#outbox.isEmpty || [...peer.behind.minus(held).actors()].some((actor) => runs.has(actor)))
          return true;
        this.#state = FROM_FIRST_LACKING;
        return this.#sendIfDue(this.#firstLacking(null), nowMs);
      default:
        return unreachable(state);
    }
  }

  /** Returns the first event from `position` on that the member lacks and has not held back. */
  #firstLacking(position: Dot | null): Dot | null {
    const { peer, held } = this.#link;
    const { runs } = this.#uploads.history;
    const first = runs.firstLacking(peer, position);
    return first && held.has(first.actor, first.n) ? runs.firstAmong(peer.behind.minus(held), first) : first;
  }

  /** `first` is the next event to send, or null if all are sent. The result is that of `advance`. */
  #sendIfDue(first: Dot | null, nowMs: number): boolean {
    const outbox = this.#outbox;
    if (first === null) {
      this.#state = { type: 'sending', position: this.#uploads.history.runs.end };
      this.#turn.allSent();
      return true;
    }
    this.dueMs = Math.max(this.#backoff.untilMs, this.#turn.request(first, nowMs));
    if (nowMs < this.dueMs) return false;
    // Like a push, a message may have to wait while earlier ones are in flight. The writes that are made in the
    // meantime then share one message.
    this.dueMs = outbox.hasPush ? Math.max(outbox.pushMs, this.#burstValidatedMs) : outbox.pushMs;
    if (nowMs < this.dueMs) return false;
    this.dueMs = Infinity;
    return this.#send(first, nowMs);
  }

  /** Call when the member has acknowledged a message as refused. */
  refused(): void {
    if (this.isOn) this.#state = { type: 'refused' };
    if (this.#gap !== null) this.#gap.isAsked = false;
  }

  /** Falls back to pushes and rounds. It returns true, like `advance`, because those may now send. */
  #turnOff(reason: string): true {
    this.#core.count(reason);
    this.#state = { type: 'off' };
    this.#link.postponed = null;
    return true;
  }

  /** Fills one message with the batches from the event `first` on, and sends it. The result is that of `advance`. */
  #send(first: Dot, nowMs: number): boolean {
    const link = this.#link;
    const { history } = this.#uploads;
    const { recordsBytes } = link.queue;
    const reader = new BatchReader(this.#core, link, this.#outbox, history, this.#uploads.features, first);
    const writer = new BatchWriter(recordsBytes);
    let position = first;
    let isGap = false;
    while (!reader.isSpent) {
      // Rules must see each batch as it was written. For a member without rules, successive batches are merged.
      const batch = reader.next(link.info?.appliesRules === true ? 0 : Math.max(1, recordsBytes - writer.byteCount));
      isGap = batch === 'gap';
      // A batch without records is skipped, unless it is whole and has events that the history has dropped. The member
      // learns of those events only from the batch's range of dots.
      if (
        typeof batch === 'object' &&
        (batch.records.length > 0 || (!batch.isSplit && reader.dropped.max(batch.actor) >= batch.from))
      ) {
        const checked = this.#withDependencyOutcome(batch, writer);
        if (checked === null && writer.batches.length === 0) return false;
        if (checked === null || !this.#mayFollow(writer.batches.at(-1), batch) || !writer.add(checked)) break;
        this.#hasForcedRefusal ||= checked.isSplit || checked.dependsOnRefused === true;
      }
      position = reader.position;
      if (typeof batch === 'string') break;
    }
    if (!reader.dropped.isEmpty) history.unvalidated.add(reader.dropped);
    this.#state = { type: 'sending', position };
    const isLast = history.runs.firstFrom(position) === null;
    if (writer.batches.length > 0 && !this.#sendMessage(writer, isLast, nowMs))
      return this.#turnOff('upload: batch too large');
    if (isGap) return this.#atGap(position, nowMs);
    if (!isLast) this.dueMs = nowMs;
    return isLast;
  }

  /**
   * Handles a batch that depends on earlier ones, as an undo does (dependencies.ts). Returns the batch with
   * `dependsOnRefused` if an earlier one was refused or withheld, and null if it must wait to learn that. Any other
   * batch is returned unchanged. `writer` has the batches that precede it in the same message.
   */
  #withDependencyOutcome(batch: Batch, writer: BatchWriter): Batch | null {
    const { history, outcomes } = this.#uploads;
    const { info, peer } = this.#link;
    const first = { actor: batch.actor, n: batch.from };
    const earlier = history.dependencies.of(first)?.earlier;
    if (earlier === undefined) return batch;
    // A member that has held back a batch also holds back one that it would refuse.
    if (outcomes.isListedAsUnsaved(earlier) || this.#link.held.overlaps(earlier))
      return { ...batch, dependsOnRefused: true };
    const isLacking = !peer.contains(earlier);
    const mayRefuse = info?.appliesRules === true || this.#hasForcedRefusal;
    // The earlier batch may be in this message or in flight, and the member could still refuse it.
    if (mayRefuse && isLacking && (writer.batches.length > 0 || !this.#outbox.isEmpty)) return null;
    if (outcomes.awaitsRefusal(info?.node ?? '')) return null;
    // A withheld event gets its outcome only when the leaf discards it (replica/outcomes/withholding.ts), which needs
    // the later batches to arrive. Waiting for that would be a deadlock, so the leaf looks at the events themselves.
    const isWithheld = isLacking && [...dotsOf(earlier)].some((dot) => this.#isWithheld(dot));
    return isWithheld ? { ...batch, dependsOnRefused: true } : batch;
  }

  /** Whether the event is *withheld*: the member lacks it, and the leaf has lost the permission to send it. */
  #isWithheld(dot: Dot): boolean {
    if (this.#link.peer.has(dot.actor, dot.n)) return false;
    const path =
      this.#uploads.history.replaced(dot)?.path ?? this.#core.engine.pathOf(dot.actor, dot.n) ?? WITHHELD_PATH;
    return path === WITHHELD_PATH || !this.#link.wants(path);
  }

  /**
   * Handles a *gap*: the member lacks the event at `position`, and the leaf no longer has it. For example, the leaf may
   * have uploaded the event to another member, and since overwritten and forgotten it. The result is that of `advance`.
   *
   * For a member without rules, the upload turns off at once. A member with rules should get the missing events from
   * the member that has validated them, so the leaf first waits for `UPLOAD_STALL_MS`. If another member may have them,
   * the leaf then asks, by sending a split batch without records. The member postpones that batch until it knows that
   * no other member has further events of the actor. Only then does the upload turn off.
   */
  #atGap(position: Dot, nowMs: number): boolean {
    const { history, outcomes } = this.#uploads;
    const gap: Gap = (this.#gap = waitFor(position, this.#gap, nowMs));
    const isValidated = this.#link.info?.appliesRules === true;
    const mayBeSent = history.mayBeSent(position) || outcomes.isListedAsUnsaved(clockOf([position]));
    if (isValidated && (nowMs < gap.sinceMs + UPLOAD_STALL_MS || !this.#outbox.isEmpty))
      this.dueMs = this.#backoff.pauseBriefly(nowMs);
    else if (isValidated && mayBeSent && !gap.isAsked) {
      const { actor } = position;
      // An actor's event 1 writes the leaf's node record, which no rule validates. So the question starts at event 2.
      const from = Math.max(2, position.n);
      const to = Math.max(from, history.runs.allFrom(position).max(actor));
      const writer = new BatchWriter(0);
      writer.add({ actor, from, to, isSplit: true, records: [] });
      this.#sendMessage(writer, true, nowMs);
      gap.isAsked = true;
    } else return this.#turnOff('upload: gap in the history');
    return false;
  }

  /**
   * Whether a batch may follow `last` in the same message.
   *
   * ⚑ upload-later: the member must know which of the leaf's events come after each batch. Within one actor, the event
   * numbers tell it. But it does not know the order of the leaf's actors. So a message may change to another actor only
   * if it skips no event between the two batches.
   */
  #mayFollow(last: Batch | undefined, { actor, from }: Batch): boolean {
    if (last === undefined || last.actor === actor) return true;
    return from === 1 && this.#uploads.history.runs.firstFrom({ actor: last.actor, n: last.to + 1 })?.actor === actor;
  }

  /**
   * Sends the batches in `writer`. `isLast` says that no batch is left after them. Returns false, and sends nothing, if
   * the message is too large.
   */
  #sendMessage(writer: BatchWriter, isLast: boolean, nowMs: number): boolean {
    const packed = writer.finish();
    if (packed.records.length > BYTES_MAX) return false;
    const dots = new Clock();
    for (const { actor, from, to, isSplit, records } of writer.batches) {
      if (!isSplit) dots.add(actor, from, to);
      for (const { path, entries } of records) {
        for (const entry of entries) if (entry.kind !== 'omitted') dots.add(entry.actor, entry.n);
        this.#onSent(path);
      }
    }
    const [first] = writer.batches as [Batch];
    const head = {
      type: 'upload',
      told: this.#link.takeUnadvertised(nowMs),
      acked: this.#outbox.acked,
      unsent: encodeClock(this.#uploads.history.runs.allFrom({ actor: first.actor, n: first.from })),
      ...(this.#core.authorWait()?.awaitsAuthors(this.#link) && { awaitsAuthors: true as const }),
    } as const;
    this.#burstCount = (this.#outbox.isEmpty ? 0 : this.#burstCount) + writer.batches.length;
    // A member validates everything that has arrived before it serves anyone else, and the send window has room for
    // thousands of small batches. So the leaf ends a burst after `BATCHES_MAX` of them. The last message of a burst
    // counts as a push, which makes the next message wait.
    const isBurstFull = this.#link.info?.appliesRules === true && this.#burstCount >= BATCHES_MAX;
    if (isBurstFull) this.#burstValidatedMs = nowMs + BURST_MS;
    if (isLast || isBurstFull) this.#burstCount = 0;
    const compressed = this.#mayCompress(writer.batches) ? compressUpload(packed.records) : undefined;
    this.#outbox.sendDots({ ...head, ...packed, compressed }, dots, isLast || isBurstFull, nowMs);
    return true;
  }

  /**
   * Only messages on a distant link are compressed, because on a LAN compressing takes longer than sending. A message
   * with a value of another writer is never compressed. That writer could otherwise plant a guess, and learn from the
   * message's size whether it resembles what this user has written (src/core/protocol/compression.ts).
   */
  #mayCompress(batches: readonly Batch[]): boolean {
    if (!this.#link.queue.roundTrip.isDistant) return false;
    const isOwn = ({ actor, kind }: Entry): boolean => kind !== 'live' || this.#core.identity.isOwn(actor);
    return batches.every(({ records }) => records.every(({ entries }) => entries.every(isOwn)));
  }
}
