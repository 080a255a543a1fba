/**
 * Decides from samples of a member's status whether its departure has stalled. This stands in for a timeout, because a
 * hand-over can take hours.
 *
 * A member hands over its slots, then its guest copies, and then the default space. Only the current step counts as
 * progress. Otherwise the traffic of a busy cluster would hide a move that waits for a dead member.
 */
import type { Status } from '../types/responses.ts';

/** How long a departure may go without progress, by default. */
export const LEAVE_STALL_MS = 30_000;
/** The timeout of a departure that is watched: the longest that the HTTP API allows. */
export const LEAVE_MS_MAX = 7 * 86_400_000;
/** A large space shows no progress until it has arrived whole, so moves that are not stuck get at least this long. */
const MOVE_MS = 30 * 60_000;
/** Sending this much to a member that lacks events is progress. Heartbeats stay far below it. */
const PROGRESS_BYTES = 64 * 1024;

export interface Departure {
  readonly node: string;
  readonly spaces?: Status['spaces'];
  readonly links: readonly Pick<Status['links'][number], 'link' | 'role' | 'eventsToSend' | 'bytesSent'>[];
}

export interface Stall {
  readonly message: string;
  /** The time without progress. */
  readonly timeoutMs: number;
}

export class LeaveProgress {
  readonly #stallMs: number;
  #movedMs: number;
  /** The least that was left of each step. Other members' writes can add work, which is no progress. */
  readonly #least = new Map<string, number>();
  readonly #sentBytes = new Map<number, number>();

  constructor(stallMs: number, nowMs: number) {
    this.#stallMs = stallMs;
    this.#movedMs = nowMs;
  }

  /** Returns the stall once nothing has moved for too long. */
  sample({ node, links, spaces }: Departure, nowMs: number): Stall | undefined {
    const own = spaces?.moves.filter((group) => group.node === node) ?? [];
    const slots = own.reduce((sum, group) => sum + group.slots, 0);
    let isMoving = false;
    if (slots > 0) {
      this.#count('slots', slots, nowMs);
      isMoving = own.every(({ stuckSlots }) => stuckSlots === 0);
    } else if (spaces !== undefined && spaces.local.guests > 0) {
      this.#count('guests', spaces.local.guests, nowMs);
      isMoving = spaces.members.every(({ isReachable, standing }) => isReachable || standing === 'removed');
    } else this.#countEvents(links, nowMs);
    const timeoutMs = isMoving ? Math.max(this.#stallMs, MOVE_MS) : this.#stallMs;
    if (nowMs - this.#movedMs < timeoutMs) return undefined;
    return {
      message: `The hand-over made no progress for ${timeoutMs / 1_000} s. The node stays a member.`,
      timeoutMs,
    };
  }

  #countEvents(links: Departure['links'], nowMs: number): void {
    const lagging = links.filter(({ role, eventsToSend }) => role === 'member' && eventsToSend > 0);
    const events = lagging.reduce((sum, { eventsToSend }) => sum + eventsToSend, 0);
    this.#count('events', events, nowMs);
    for (const { link, bytesSent } of lagging) {
      const before = this.#sentBytes.get(link);
      if (before !== undefined && bytesSent - before < PROGRESS_BYTES) continue;
      this.#sentBytes.set(link, bytesSent);
      if (before !== undefined) this.#movedMs = nowMs;
    }
  }

  #count(step: string, left: number, nowMs: number): void {
    if (left >= (this.#least.get(step) ?? Number.POSITIVE_INFINITY)) return;
    this.#least.set(step, left);
    this.#movedMs = nowMs;
  }
}
