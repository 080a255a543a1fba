/**
 * Ends a member's departure when nothing moves any more. It stands in for a timeout, because handing over spaces, or the
 * default space, can take hours.
 */
import { HearsayError } from '../../../crdts/error.ts';
import type { LinkStatus } from '../../core/protocol/terms.ts';
import type { Placement } from './operator.ts';

/** A large space shows no progress until it has arrived whole, so moves that are not stuck get this long. */
const MOVE_MS = 30 * 60_000;
/** Sending this much to a member that lacks events is progress. Heartbeats stay far below it. */
const PROGRESS_BYTES = 64 * 1024;
/** Samples per `stallMs`. */
const SAMPLE_COUNT = 30;

export interface Departure {
  readonly node: string;
  readonly links: readonly LinkStatus[];
  /** Undefined while spaces are not enabled. */
  readonly placement: Pick<Placement, 'members' | 'moves' | 'local'> | undefined;
}

/** Decides from samples whether a departure has stalled. */
export class LeaveProgress {
  readonly #stallMs: number;
  #movedMs: number;
  /** The least that was left of each kind of work. Other members' writes can add work, which is no progress. */
  readonly #least = new Map<string, number>();
  readonly #sentBytes = new Map<LinkStatus['link'], number>();

  constructor(stallMs: number, nowMs: number) {
    this.#stallMs = stallMs;
    this.#movedMs = nowMs;
  }

  /** Returns the error once nothing has moved for too long. */
  sample({ node, links, placement }: Departure, nowMs: number): HearsayError | undefined {
    const lagging = links.filter(({ role, eventsToSend }) => role === 'member' && eventsToSend > 0);
    const own = placement?.moves.filter((move) => move.node === node) ?? [];
    const guests = placement?.local.guests ?? 0;
    const events = lagging.reduce((sum, { eventsToSend }) => sum + eventsToSend, 0);
    // Each slot that is released adds guest copies, so their number starts anew.
    if (this.#hasFallen('slots', own.length, nowMs)) this.#least.delete('guests');
    this.#hasFallen('guests', guests, nowMs);
    this.#hasFallen('events', events, nowMs);
    for (const { link, bytesSent } of lagging) {
      const before = this.#sentBytes.get(link);
      if (before !== undefined && bytesSent - before < PROGRESS_BYTES) continue;
      this.#sentBytes.set(link, bytesSent);
      if (before !== undefined) this.#movedMs = nowMs;
    }
    const absent = placement?.members.filter(({ isReachable }) => !isReachable).map((member) => member.node) ?? [];
    const missing = absent.filter((each) => own.length === 0 || own.some(({ waitsFor }) => waitsFor.includes(each)));
    const isMoving = own.length + guests > 0 && missing.length === 0;
    const limitMs = isMoving ? Math.max(this.#stallMs, MOVE_MS) : this.#stallMs;
    if (nowMs - this.#movedMs < limitMs) return undefined;
    const text = `The hand-over made no progress for ${limitMs / 1_000} s. The node stays a member.`;
    return new HearsayError('LeaveFailed', text, { timeoutMs: limitMs, missing });
  }

  #hasFallen(kind: string, left: number, nowMs: number): boolean {
    if (left >= (this.#least.get(kind) ?? Number.POSITIVE_INFINITY)) return false;
    this.#least.set(kind, left);
    this.#movedMs = nowMs;
    return true;
  }
}

/** Runs `leave` with a signal that aborts with `LeaveFailed` once `look` has shown no progress for `stallMs`. */
export async function whileMoving(
  stallMs: number,
  look: () => Departure | undefined,
  leave: (signal: AbortSignal) => Promise<void>,
): Promise<void> {
  const stalled = new AbortController();
  const progress = new LeaveProgress(stallMs, performance.now());
  const timer = setInterval(() => {
    const departure = look();
    const error = departure && progress.sample(departure, performance.now());
    if (error !== undefined) stalled.abort(error);
  }, stallMs / SAMPLE_COUNT);
  try {
    await leave(stalled.signal);
  } finally {
    clearInterval(timer);
  }
}
