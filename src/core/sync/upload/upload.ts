/**
 * Sends a leaf's own writes to one member as whole batches, in the order of writing. Decision 26
 * explains why: a push or a round sends only what has survived, so a member could neither judge an overwritten write nor
 * keep a batch whole if the device is lost.
 *
 *     sending ──postponed──▶ waits without limit, then starts again at the first batch that the member lacks
 *        └──a gap that no member can fill, or a batch beyond a limit──▶ off ──the member has all own events──▶ sending
 *
 * While it is off, and to a member of an earlier release, pushes and rounds send the leaf's writes. Rules may then decide
 * differently, so no outage turns it off.
 *
 * ⚑ upload-first: otherwise pushes and rounds wait until all batches are sent, because any record may show a later one.
 * ⚑ upload-one-judge: of the members that judge its writes, the leaf uploads to one. Another would judge a batch against
 * the later ones that it has from the first. It gets its turn when it has made no progress for `UPLOAD_STALL_MS`.
 */
import { Clock, clockOf, dotsOf } from '../../../../crdts/causality/clock.ts';
import type { Dot } from '../../../../crdts/causality/dot.ts';
import type { Path } from '../../../../crdts/encoding/path.ts';
import type { Entry } from '../../../../crdts/records/record.ts';
import { compressUpload } from '../../protocol/compression.ts';
import { MESSAGE_BYTES_MAX } from '../../protocol/messages.ts';
import type { Core } from '../core.ts';
import type { Link } from '../link.ts';
import type { Outbox } from '../flow/outbox.ts';
import { encodeClock } from '../clocks/wire-clock.ts';
import { BatchReader, type UploadFeatures } from './batch-reader.ts';
import { type Batch, BATCHES_MAX, BatchWriter } from './format.ts';
import { type History, WITHHELD_PATH } from './history.ts';

/** Longer: a write waits longer for a member that has stopped answering. Shorter: two members judge it more often. */
const UPLOAD_STALL_MS = 2_000;
/**
 * How long a batch is sent again that the member rejects without waiting for anything. It then exceeds a limit on
 * records.
 */
const STALL_MS = 20_000;
/** The pause after a refusal is half the time without progress, within these bounds. */
const RETRY_MS_MIN = 50;
const RETRY_MS_MAX = 2_000;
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

/** How long the member has lacked the same event first. */
interface Wait {
  readonly dot: Dot;
  readonly sinceMs: number;
}

export class Upload {
  /** When `advance` next has work, if it has returned false. */
  dueMs = Infinity;
  readonly #core: Core;
  readonly #link: Link;
  readonly #outbox: Outbox;
  readonly #uploads: Uploads;
  readonly #onSent: (path: Path) => void;
  /** Where sending goes on. Null means at the first event that the member lacks. */
  #position: Dot | null = null;
  #isOff = false;
  #isRefused = false;
  /** Whether a batch was sent that the member refuses even without rules. */
  #hasForcedRefusal = false;
  #retryMs = 0;
  #turn: Wait | null = null;
  #hasTurn = false;
  #stall: Wait | null = null;
  #rejection: Wait | null = null;
  /** The member's `postponed` at the last pause. */
  #postponed: Link['postponed'] = null;
  #gap: Wait | null = null;
  /** The gap about which the member was asked, unless it has postponed the answer. */
  #askedGap: Wait | null = null;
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
  }

  /** Whether the leaf's own writes go this way. */
  get isOn(): boolean {
    return this.#link.info?.readsUploads === true && !this.#isOff;
  }

  /** Sends what it can. Returns true if pushes and rounds may go on. Throws `RecordDamaged`. */
  advance(nowMs: number): boolean {
    const { peer, info } = this.#link;
    const isDone = this.#advance(nowMs);
    if (this.#isOff && info?.appliesRules === true) this.#uploads.history.unjudged.add(peer.behind);
    return isDone;
  }

  #advance(nowMs: number): boolean {
    const { peer, info } = this.#link;
    const { runs } = this.#uploads.history;
    const outbox = this.#outbox;
    this.dueMs = Infinity;
    if (info?.readsUploads !== true) return true;
    if (this.#isOff && (!outbox.isEmpty || [...peer.behind.actors()].some((actor) => runs.has(actor)))) return true;
    this.#isOff = false;
    // The member refuses all that was sent before its refusal was known.
    if (this.#isRefused && !outbox.isEmpty) return false;
    const position = this.#position;
    const isCaughtUp = position !== null && runs.firstFrom(position) === null;
    const first = isCaughtUp ? null : runs.firstLacking(peer, position);
    if (this.#isRefused && first !== null) this.#pause(first, nowMs);
    this.#isRefused = false;
    if (first === null) {
      this.#position = runs.end;
      this.#hasTurn = false;
      return true;
    }
    if (this.#isOff) return true;
    this.dueMs = Math.max(this.#retryMs, this.#turnMs(first, nowMs));
    if (nowMs < this.dueMs) return false;
    // As with pushes, writes are collected while the last ones are in flight.
    this.dueMs = outbox.hasPush ? Math.max(outbox.pushMs, this.#burstJudgedMs) : outbox.pushMs;
    if (nowMs < this.dueMs) return false;
    this.dueMs = Infinity;
    return this.#send(first, nowMs);
  }

  /** The member has refused a message. */
  refused(): void {
    this.#isRefused = this.isOn;
    this.#askedGap = null;
    this.#position = null;
  }

  #pause(first: Dot, nowMs: number): void {
    const { refusalDots, postponed } = this.#link;
    // The member postpones refusals until the earlier notices are here, which may take long on a slow link.
    if (refusalDots !== null && !this.#core.engine.clock.contains(refusalDots)) this.#stall = this.#rejection = null;
    if (postponed !== this.#postponed || this.#mayAwaitMember()) this.#rejection = null;
    this.#postponed = postponed;
    this.#rejection = waitFor(first, this.#rejection, nowMs);
    const stalledMs = nowMs - (this.#stall = waitFor(first, this.#stall, nowMs)).sinceMs;
    this.#retryMs = nowMs + Math.min(Math.max(RETRY_MS_MIN, stalledMs / 2), RETRY_MS_MAX);
    if (nowMs - this.#rejection.sinceMs >= STALL_MS) this.#turnOff('upload: stalled');
  }

  /** A member of 0.2.0 sends no `postponed`. It waits while it lacks events of others that another member may have. */
  #mayAwaitMember(): boolean {
    const { holders, memberLinks } = this.#core;
    const { peer, info } = this.#link;
    const missing = peer.behind.minus(this.#uploads.history.runs.allFrom(null));
    const lacking = [...memberLinks].filter((link) => link.isReady && link.peer.behind.contains(missing));
    const mayHave = (member: string): boolean => !lacking.some((link) => link.info?.node === member);
    return info?.appliesRules === true && !missing.isEmpty && [...holders.listed()].some(mayHave);
  }

  #turnOff(reason: string): void {
    this.#core.count(reason);
    this.#isOff = true;
    this.#link.postponed = null;
    this.#position = null;
  }

  /** Returns the time from which this link may send `first`. */
  #turnMs(first: Dot, nowMs: number): number {
    const link = this.#link;
    const uploads = this.#uploads;
    if (link.info?.appliesRules !== true) return 0;
    if (uploads.validatingLink?.isReady !== true) uploads.validatingLink = link;
    if (uploads.validatingLink === link || this.#hasTurn) return 0;
    const turnMs = (this.#turn = waitFor(first, this.#turn, nowMs)).sinceMs + UPLOAD_STALL_MS;
    if (nowMs < turnMs) return turnMs;
    this.#core.count('upload: turn taken');
    // If the judge has the batch, the two members cannot reach each other. This one is then only brought up to date.
    if (uploads.validatingLink.peer.has(first.actor, first.n)) this.#hasTurn = true;
    else uploads.validatingLink = link;
    return 0;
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
    this.#position = position;
    const isLast = history.runs.firstFrom(position) === null;
    if (writer.batches.length > 0 && !this.#sendMessage(writer, isLast, nowMs))
      this.#turnOff('upload: batch too large');
    if (this.#isOff) return true;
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
    const gap = (this.#gap = waitFor(position, this.#gap, nowMs));
    const isJudged = this.#link.info?.appliesRules === true;
    const mayBeSent = history.mayBeSent(position) || outcomes.isHandedBack(clockOf([position]));
    if (isJudged && (nowMs < gap.sinceMs + UPLOAD_STALL_MS || !this.#outbox.isEmpty))
      this.dueMs = this.#retryMs = nowMs + RETRY_MS_MIN;
    else if (isJudged && mayBeSent && this.#askedGap !== gap) {
      const { actor } = position;
      // A member of an earlier release closes the link if an actor's first batch lacks the node record.
      const from = Math.max(2, position.n);
      const to = Math.max(from, history.runs.allFrom(position).max(actor));
      const writer = new BatchWriter(0);
      writer.add({ actor, from, to, isSplit: true, records: [] });
      this.#sendMessage(writer, true, nowMs);
      this.#askedGap = gap;
    } else this.#turnOff('upload: gap in the history');
    return this.#isOff;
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

const waitFor = (dot: Dot, earlier: Wait | null, nowMs: number): Wait =>
  earlier?.dot.actor === dot.actor && earlier.dot.n === dot.n ? earlier : { dot, sinceMs: nowMs };
