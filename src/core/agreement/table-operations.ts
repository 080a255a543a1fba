/**
 * What each operation does to its row. These functions change nothing: the table stores their results.
 *
 * src/core/protocol/agreement.ts defines the operations and the fields of a row. An unclaimed job has no owner, so its
 * field `owner` may hold an annotation (job-annotations.ts).
 */
import { CLAIM_EXPIRED } from '../protocol/agreement.ts';
import type { AgreedRow, JobRow, LeaseRow, Operation, RowId } from '../protocol/agreement.ts';
import { dueAnnotation, expiredAnnotation, expiredTokenOf } from './job-annotations.ts';
import { EPOCH_REVISIONS } from './terms.ts';

export type Write = Exclude<Operation, { type: 'read' }>;

/** The new row, null to delete it, or undefined if the operation's condition does not hold. */
type Result = AgreedRow | null | undefined;

const UNCLAIMED = { state: 'ready', ttlMs: 0, token: 0, owner: '' } as const;

/** Returns the row that an operation names. A claim names none: the table chooses its job. */
export function targetOf(operation: Exclude<Operation, { type: 'claim' }>): RowId {
  const { type, name } = operation;
  if (type === 'read') return operation;
  if (type === 'put') return { kind: 'key', name };
  if (type === 'acquire' || type === 'renew' || type === 'release') return { kind: 'lease', name };
  return { kind: 'job', name, job: (operation as { job: string }).job };
}

/** After this many ms without a new version, the leader expires the row. Null if it has no timeout. */
export const timeoutOf = (row: AgreedRow | null): number | null =>
  row === null || row.kind === 'key' || row.ttlMs === 0 ? null : row.ttlMs;

/** Returns the result of `operation` at `revision` and `wallMs`. `row` is the row that it applies to. */
export function resultOf(operation: Write, row: AgreedRow | null, revision: number, wallMs: number | null): Result {
  const { name } = operation;
  switch (operation.type) {
    case 'put': {
      if (operation.version !== null && operation.version !== (row?.version ?? 0)) return undefined;
      if (operation.value === null) return row === null && operation.version === null ? undefined : null;
      // ⚑ agreed-version
      return { kind: 'key', name, version: revision, value: operation.value };
    }
    case 'acquire': {
      const { owner, ttlMs } = operation;
      return row === null ? { kind: 'lease', name, version: revision, owner, ttlMs, token: revision } : undefined;
    }
    case 'enqueue': {
      if (row !== null) return undefined;
      const { job, value, attemptsMax, delayMs } = operation;
      const fields = { job, value, added: revision, attempts: 0, attemptsMax, error: '' };
      return { kind: 'job', name, version: revision, ...fields, ...waiting(delayMs, wallMs) };
    }
    default:
      return row === null || row.kind === 'key' ? undefined : changed(operation, row, revision, wallMs);
  }
}

/** Returns the fields of a job that is ready `delayMs` after `wallMs`. */
export const waiting = (delayMs: number, wallMs: number | null): Pick<JobRow, keyof typeof UNCLAIMED> =>
  delayMs > 0 ? { state: 'delayed', ttlMs: delayMs, token: 0, owner: dueAnnotation(wallMs, delayMs) } : UNCLAIMED;

function changed(operation: Write, row: LeaseRow | JobRow, version: number, wallMs: number | null): Result {
  const job = row as JobRow;
  switch (operation.type) {
    case 'claim': {
      const { owner, ttlMs } = operation;
      return { ...job, version, state: 'claimed', attempts: job.attempts + 1, owner, ttlMs, token: version };
    }
    case 'requeue':
      return job.state === 'dead' ? { ...job, ...UNCLAIMED, version, attempts: 0 } : undefined;
    case 'discard':
      return null;
    case 'renew':
    case 'extend':
      return isHeld(row, operation.token) ? { ...row, version } : undefined;
    case 'release':
      if (!isHeld(row, operation.token)) return undefined;
      return row.kind === 'lease' ? null : { ...job, ...UNCLAIMED, version, attempts: job.attempts - 1 };
    case 'ack':
      return isHeld(row, operation.token) || wasLastClaim(job, operation.token) ? null : undefined;
    case 'nack':
      if (!isHeld(row, operation.token)) return undefined;
      return failed(job, version, operation.error, waiting(operation.delayMs, wallMs));
    default:
      return undefined;
  }
}

// ⚑ agreed-token
const isHeld = (row: LeaseRow | JobRow, token: number): boolean => token > 0 && row.token === token;

/** A recovery may have lost later claims, so a token of an earlier epoch does not count. */
function wasLastClaim(job: JobRow, token: number): boolean {
  const isSameEpoch = Math.floor(token / EPOCH_REVISIONS) === Math.floor(job.version / EPOCH_REVISIONS);
  // ⚑ agreed-late
  return isSameEpoch && expiredTokenOf(job) === token;
}

function failed(job: JobRow, version: number, error: string, retry: ReturnType<typeof waiting>): JobRow {
  // ⚑ agreed-dead
  const isDead = job.attempts >= job.attemptsMax;
  return { ...job, version, error, ...(isDead ? { ...UNCLAIMED, state: 'dead' } : retry) };
}

/** Returns the row after its timeout has passed. */
export function expired(row: AgreedRow, version: number): AgreedRow | null {
  if (row.kind !== 'job') return null;
  if (row.state === 'delayed') return { ...row, ...UNCLAIMED, version };
  return { ...failed(row, version, CLAIM_EXPIRED, UNCLAIMED), owner: expiredAnnotation(row.token) };
}

/** Returns the row after a recovery. Its holder can neither renew nor release it, so it lasts until it expires. */
export const renumbered = (row: AgreedRow, version: number): AgreedRow =>
  row.kind === 'key' || row.token === 0 ? { ...row, version } : { ...row, version, token: -1 };
