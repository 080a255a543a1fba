/**
 * Sends a leaf's own writes to one member as whole batches, in the order of writing. Decision 26
 * explains why: a push or a round sends only what has survived, so a member could neither judge an overwritten write nor
 * keep a batch whole if the device is lost.
 *
 *     sending ──the member refuses a message──▶ refused ──nothing is in flight──▶ sending, after a pause
 *        │                                         └──20 s of unexplained refusals──▶ off
 *        └──a gap in the history, or a batch that is too large──▶ off ──the member has all own events──▶ sending
 *
 * While it is off, and to a member of an earlier release, pushes and rounds send the leaf's writes. Rules may then decide
 * differently, so no outage turns it off.
 *
 * ⚑ upload-first: otherwise pushes and rounds wait until all batches are sent, because any record may show a later one.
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

/** The time that a member needs to judge a full burst. Bursts that came faster would queue there, and hold up its other users. */
const BURST_MS = 50;
/** A batch has at most 8 MiB, but its records may forward large values of others. A round sends those in portions. */
const BYTES_MAX = MESSAGE_BYTES_MAX / 2;

/** What the uploads to all members share. */
export interface Uploads {
  readonly history: History;
  readonly features: UploadFeatures;
  /** See src/core/replica/outcomes/outcomes.ts. */
  readonly outcomes: { isHandedBack(dots: Clock): boolean; awaitsRefusal(member: string): boolean };
  /** The link to the member that judges the leaf's writes. */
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
  /** When `advance` next has work, if it has returned false. */
  dueMs = Infinity;
  readonly #core: Core;
  readonly #link: Link;
  readonly #outbox: Outbox;
  readonly #uploads: Uploads;
  readonly #onSent: (path: Path) => void;
  readonly #backoff: Backoff;
  readonly #turn: Turn;
  #state = FROM_FIRST_LACKING;
  /** The latest gap. It outlasts a change of state, so that the wait at one gap does not start again after a refusal. */
  #gap: Gap | null = null;
  /** Whether a batch was sent that the member refuses even without rules. */
  #hasForcedRefusal = false;
  /** The batches of the current *burst*: the messages that follow each other without a pause. */
  #burstCount = 0;
  /** The next burst waits until this time, unless the last one is acknowledged before. */
  #burstJudgedMs = 0;

  constructor(core: Core, link: Link, outbox: Outbox, uploads: Uploads, onSent: (path: Path) => void) {
    this.#core = core;
    this.#link = link;
    this.#outbox = outbox;
    this.#uploads = uploads;
    this.#onSent = onSent;
    this.#backoff = new Backoff(core, link, uploads.history.runs);
    this.#turn = new Turn(core, link, uploads);
  }

  /** Whether the leaf's own writes go this way. */
  get isOn(): boolean {
    return this.#link.info?.readsUploads === true && this.#state.type !== 'off';
  }

  /** Sends what it can. Returns true if pushes and rounds may go on. Throws `RecordDamaged`. */
  advance(nowMs: number): boolean {
    const { peer, info } = this.#link;
    const isDone = this.#advance(nowMs);
    if (this.#state.type === 'off' && info?.appliesRules === true) this.#uploads.history.unjudged.add(peer.behind);
    return isDone;
  }

  #advance(nowMs: number): boolean {
    const { peer, info } = this.#link;
    const { runs } = this.#uploads.history;
    const state = this.#state;
    this.dueMs = Infinity;
    if (info?.readsUploads !== true) return true;
    switch (state.type) {
      case 'sending': {
        const isCaughtUp = state.position !== null && runs.firstFrom(state.position) === null;
        return this.#sendIfDue(isCaughtUp ? null : runs.firstLacking(peer, state.position), nowMs);
      }
      case 'refused': {
        if (!this.#outbox.isEmpty) return false;
        const first = runs.firstLacking(peer, null);
        if (first !== null && this.#backoff.afterRefusal(first, nowMs) === 'give up')
          return this.#turnOff('upload: stalled');
        this.#state = FROM_FIRST_LACKING;
        return this.#sendIfDue(first, nowMs);
      }
      case 'off':
        if (!this.#outbox.isEmpty || [...peer.behind.actors()].some((actor) => runs.has(actor))) return true;
        this.#state = FROM_FIRST_LACKING;
        return this.#sendIfDue(runs.firstLacking(peer, null), nowMs);
      default:
        return unreachable(state);
    }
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
    // As with pushes, writes are collected while the last ones are in flight.
    this.dueMs = outbox.hasPush ? Math.max(outbox.pushMs, this.#burstJudgedMs) : outbox.pushMs;
    if (nowMs < this.dueMs) return false;
    this.dueMs = Infinity;
    return this.#send(first, nowMs);
  }

  /** The member has refused a message. */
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

  /** Sends one message. Returns true if nothing is left to send. */
  #send(first: Dot, nowMs: number): boolean {
    const link = this.#link;
    const { history } = this.#uploads;
    const { recordsBytes } = link.queue;
    const reader = new BatchReader(this.#core, link, this.#outbox, history, this.#uploads.features, first);
    const writer = new BatchWriter(recordsBytes);
    let position = first;
    let isGap = false;
    while (!reader.isSpent) {
      const batch = reader.next(link.info?.appliesRules === true ? 0 : Math.max(1, recordsBytes - writer.byteCount));
      isGap = batch === 'gap';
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
    if (!reader.dropped.isEmpty) history.unjudged.add(reader.dropped);
    this.#state = { type: 'sending', position };
    const isLast = history.runs.firstFrom(position) === null;
    if (writer.batches.length > 0 && !this.#sendMessage(writer, isLast, nowMs))
      return this.#turnOff('upload: batch too large');
    if (isGap) return this.#atGap(position, nowMs);
    if (!isLast) this.dueMs = nowMs;
    return isLast;
  }

  /** A dependent batch waits for the earlier outcomes, and is marked if it must be refused. Returns null while it waits. */
  #withDependencyOutcome(batch: Batch, writer: BatchWriter): Batch | null {
    const { history, outcomes } = this.#uploads;
    const { info, peer } = this.#link;
    const first = { actor: batch.actor, n: batch.from };
    const earlier = history.dependencies.of(first)?.earlier;
    if (earlier === undefined) return batch;
    if (outcomes.isHandedBack(earlier)) return { ...batch, dependsOnRefused: true };
    const isLacking = !peer.contains(earlier);
    const mayRefuse = info?.appliesRules === true || this.#hasForcedRefusal;
    if (mayRefuse && isLacking && (writer.batches.length > 0 || !this.#outbox.isEmpty)) return null;
    if (outcomes.awaitsRefusal(info?.node ?? '')) return null;
    // A write-off needs the later batches to arrive, so this one cannot wait for that outcome.
    const isWithheld = isLacking && [...dotsOf(earlier)].some((dot) => this.#isWithheld(dot));
    return isWithheld ? { ...batch, dependsOnRefused: true } : batch;
  }

  #isWithheld(dot: Dot): boolean {
    if (this.#link.peer.has(dot.actor, dot.n)) return false;
    const path =
      this.#uploads.history.replaced(dot)?.path ?? this.#core.engine.pathOf(dot.actor, dot.n) ?? WITHHELD_PATH;
    return path === WITHHELD_PATH || !this.#link.wants(path);
  }

  /**
   * The history lacks events that this member needs. If another member has them, they must come from there. The leaf asks
   * with a split batch without records, which a member takes only once all others are known to lack its events.
   */
  #atGap(position: Dot, nowMs: number): boolean {
    const { history, outcomes } = this.#uploads;
    const gap: Gap = (this.#gap = waitFor(position, this.#gap, nowMs));
    const isJudged = this.#link.info?.appliesRules === true;
    const mayBeSent = history.mayBeSent(position) || outcomes.isHandedBack(clockOf([position]));
    if (isJudged && (nowMs < gap.sinceMs + UPLOAD_STALL_MS || !this.#outbox.isEmpty))
      this.dueMs = this.#backoff.pauseBriefly(nowMs);
    else if (isJudged && mayBeSent && !gap.isAsked) {
      const { actor } = position;
      // A member of an earlier release closes the link if an actor's first batch lacks the node record.
      const from = Math.max(2, position.n);
      const to = Math.max(from, history.runs.allFrom(position).max(actor));
      const writer = new BatchWriter(0);
      writer.add({ actor, from, to, isSplit: true, records: [] });
      this.#sendMessage(writer, true, nowMs);
      gap.isAsked = true;
    } else return this.#turnOff('upload: gap in the history');
    return false;
  }

  /** ⚑ upload-later: a member cannot tell the order of actors, so one message passes over no events between two. */
  #mayFollow(last: Batch | undefined, { actor, from }: Batch): boolean {
    if (last === undefined || last.actor === actor) return true;
    return from === 1 && this.#uploads.history.runs.firstFrom({ actor: last.actor, n: last.to + 1 })?.actor === actor;
  }

  /** Returns false if the message is too large. */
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
      shard: this.#core.engine.shard,
      told: this.#link.takeUnadvertised(nowMs),
      acked: this.#outbox.acked,
      unsent: encodeClock(this.#uploads.history.runs.allFrom({ actor: first.actor, n: first.from })),
      ...(this.#core.authorWait()?.awaitsAuthors(this.#link) && { awaitsAuthors: true as const }),
    } as const;
    this.#burstCount = (this.#outbox.isEmpty ? 0 : this.#burstCount) + writer.batches.length;
    // A member judges all that has arrived before it serves anyone else, and a window holds thousands of keystrokes.
    const isBurstFull = this.#link.info?.appliesRules === true && this.#burstCount >= BATCHES_MAX;
    if (isBurstFull) this.#burstJudgedMs = nowMs + BURST_MS;
    if (isLast || isBurstFull) this.#burstCount = 0;
    const compressed = this.#mayCompress(writer.batches) ? compressUpload(packed.records) : undefined;
    this.#outbox.sendDots({ ...head, ...packed, compressed }, dots, isLast || isBurstFull, nowMs);
    return true;
  }

  /**
   * On a LAN, compressing takes longer than sending. Values of other writers stay plain, so that the message's size does not tell
   * them what this user has written (src/core/protocol/compression.ts).
   */
  #mayCompress(batches: readonly Batch[]): boolean {
    const { info, queue } = this.#link;
    if (info?.readsCompressedUploads !== true || !queue.roundTrip.isDistant) return false;
    const isOwn = ({ actor, kind }: Entry): boolean => kind !== 'live' || this.#core.identity.isOwn(actor);
    return batches.every(({ records }) => records.every(({ entries }) => entries.every(isOwn)));
  }
}
