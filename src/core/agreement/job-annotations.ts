/**
 * What the table remembers about a job that nobody holds: when its delay ends, or which claim has expired.
 *
 * The annotation is kept in the row's `owner`, which such a job does not otherwise use. A change of the job's state
 * overwrites it, so an annotation is never stale. A job can lack its annotation, because an earlier release stored the row or
 * because the table had no room.
 */
import type { JobRow } from '../protocol/agreement.ts';

/** An election takes about this long, so a shorter delay gains nothing from the wall clock. */
export const SHORT_DELAY_MS = 1000;

/** `wallMs` is the start of the delay, or null if it is unknown. */
export const dueAnnotation = (wallMs: number | null, delayMs: number): string =>
  wallMs === null || delayMs <= SHORT_DELAY_MS ? '' : `due ${Math.ceil(wallMs + delayMs)}`;

export const expiredAnnotation = (token: number): string => (token > 0 ? `expired ${token}` : '');

/** The wall time at which a delayed job is due, or null. */
export const dueWallMsOf = (job: JobRow): number | null => numberIn(job, /^due (-?\d+)$/);

/** The token of the job's last claim if that claim has expired, or null. */
export const expiredTokenOf = (job: JobRow): number | null => numberIn(job, /^expired (\d+)$/);

function numberIn({ state, owner }: JobRow, pattern: RegExp): number | null {
  const digits = state === 'claimed' ? undefined : pattern.exec(owner)?.[1];
  return digits === undefined ? null : Number(digits);
}
