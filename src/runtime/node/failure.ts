/**
 * Decides which errors of a write fail the node, and what error a failed node reports.
 *
 * A refused write changes nothing, and the node carries on. But a batch that is partly applied must never be
 * committed, and memory cannot be rolled back, so any other error fails the node.
 */
import { HearsayError, hasCode } from '../../../crdts/errors/error.ts';
import type { ErrorCode } from '../../../crdts/errors/error-code.ts';

/** Errors that are detected before any edit of a batch is applied: a leaf's permissions and corrupt records. */
const EARLY_REFUSALS: readonly ErrorCode[] = ['OutsideInterests', 'NotPermitted', 'RecordDamaged'];

/** The errors that a storage raises. A failed store reports them unchanged. */
const STORAGE_ERRORS: readonly ErrorCode[] = [
  'FormatTooNew',
  'PageDamaged',
  'StorageCleared',
  'StorageClosed',
  'StorageFailed',
  'StorageFull',
  'StorageLocked',
  'StorageMissing',
  'StorageReadOnly',
  'StorageTorn',
  'StorageUnavailable',
];

/** Returns true if a write of `editCount` edits that threw `error` is known to have changed nothing. */
export function isCleanRefusal(error: unknown, editCount: number): boolean {
  if (hasCode(error, STORAGE_ERRORS)) return false;
  // A single edit is validated before anything is written.
  return editCount === 1 ? error instanceof HearsayError : hasCode(error, EARLY_REFUSALS);
}

/** Returns the error that a node reports once `cause` has failed it. */
export function failureOf(cause: unknown): HearsayError {
  if (hasCode(cause, STORAGE_ERRORS)) return cause;
  const text = 'The store has failed and refuses writes. Committed data is kept. Open the store again.';
  return new HearsayError('StorageFailed', text, {}, cause);
}
