/**
 * Ends leases, claims and delays in the leader's steps.
 *
 * A leader times every row that it writes on its monotonic clock. A new leader restarts the timers of leases and
 * claims, because their holders rely on the full duration. A delay must outlast any number of elections, so its row is
 * also annotated with the wall time at which it is due (job-annotations.ts). A new leader ends such an *inherited*
 * delay when both hold:
 *
 *   - The time that was left at the election has passed on its monotonic clock. A later jump cannot shorten it.
 *   - The earliest plausible wall time has reached the annotated time (wall-clocks.ts).
 *
 * Whatever the wall clocks say, it ends one full delay after the election at the latest.
 *
 * A *delay* is the time for which a job waits before it is ready. leader.ts describes steps.
 */
import type { JobRow, RowChange } from '../protocol/agreement.ts';
import { dueWallMsOf, SHORT_DELAY_MS } from './job-annotations.ts';
import type { Member } from './member.ts';
import { Timers } from './timers.ts';
import type { Timer } from './timers.ts';

/** The most rows that expire in one step. */
const EXPIRIES_MAX = 1024;
/** The most annotations that one step rewrites. Their rows have at most 512 KiB of values. */
const REWRITES_MAX = 32;
/** When the wall time has moved this far against the monotonic clock, the leader rewrites its annotations. */
const SHIFT_MS_MAX = 2000;
/** How often a delay is checked again while the wall clocks disagree about its end. */
const RECHECK_MS = 5000;

export class Expiries {
  readonly #member: Member;
  readonly #timers = new Timers();
  /** The delays whose annotation is missing or wrong. */
  #unannotated: Timer[] = [];
  /** The wall time minus the monotonic time on which this leader's annotations rest. */
  #offsetMs: number;

  constructor(member: Member) {
    this.#member = member;
    this.#offsetMs = member.wallClocks.at(0).latestMs;
  }

  get dueMs(): number {
    return this.#unannotated.length > 0 ? this.#member.nowMs : this.#timers.dueMs;
  }

  /** Starts the timers of the rows that a new leader finds. */
  inherit(): void {
    const { voter, wallClocks, nowMs } = this.#member;
    const { latestMs } = wallClocks.at(nowMs);
    for (const row of voter.table.timedRows()) {
      const timer = this.#timers.set(row, row, nowMs)!;
      if (!isLongDelay(timer)) continue;
      const leftMs = (dueWallMsOf(timer.row) ?? Infinity) - latestMs;
      // An annotated time cannot be further away than its delay. But a member without peers may have the wrong clock
      // itself.
      if (leftMs > timer.row.ttlMs + SHIFT_MS_MAX && (wallClocks.hasPeers || leftMs === Infinity)) {
        this.#unannotated.push(timer);
      } else {
        this.#timers.setInherited(row, Math.min(nowMs + leftMs, timer.dueMs), timer.dueMs);
      }
    }
  }

  /** Call it at every heartbeat. */
  beat(): void {
    const offsetMs = this.#member.wallClocks.at(0).latestMs;
    if (Math.abs(offsetMs - this.#offsetMs) <= SHIFT_MS_MAX) return;
    this.#offsetMs = offsetMs;
    this.#unannotated = this.#timers.all().filter((timer) => timer.limitMs === null && isLongDelay(timer));
  }

  /** Makes the changes that are due, in the step that has just begun. */
  run(): void {
    const { voter, wallClocks, nowMs } = this.#member;
    for (let count = 0; count < EXPIRIES_MAX; count++) {
      const timer = this.#timers.takeDue(nowMs);
      if (timer === null) break;
      const { row, limitMs } = timer;
      const isOver = limitMs === null || limitMs <= nowMs;
      // ⚑ agreed-delay
      const leftMs = isOver ? 0 : dueWallMsOf(row as JobRow)! - wallClocks.at(nowMs).earliestMs;
      if (leftMs <= 0) voter.table.expire(row);
      else
        this.#timers.setInherited(row, Math.min(nowMs + Math.min(Math.ceil(leftMs), RECHECK_MS), limitMs!), limitMs!);
    }
    for (const { row, dueMs } of this.#unannotated.splice(-REWRITES_MAX)) {
      if (dueMs > nowMs) voter.table.redelay(row, Math.ceil(dueMs - nowMs));
    }
  }

  /** Call it with the changes of each step. */
  changed(changes: readonly RowChange[]): void {
    for (const change of changes) this.#timers.set(change, change.row, this.#member.nowMs);
  }
}

const isLongDelay = (timer: Timer): timer is Timer & { readonly row: JobRow } =>
  timer.row.kind === 'job' && timer.row.state === 'delayed' && timer.row.ttlMs > SHORT_DELAY_MS;
