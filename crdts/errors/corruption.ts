/**
 * The error for a record that is corrupt on disk. Undecodable bytes from a peer are `Malformed` and are rejected. A
 * stored record was valid when it was written, so failing to decode it means corruption. Other records must remain
 * readable.
 */
import { HearsayError } from './error.ts';
import type { Path } from '../encoding/path.ts';

/** The errors that were created in the innermost call of `unlessCorrupt`. */
let collected: HearsayError[] | undefined;

export const corruptRecordError = (path: Path, cause?: unknown): HearsayError => {
  const text = 'This record is corrupt on disk. It will be refetched from the next connected peer.';
  const error = new HearsayError('RecordDamaged', text, { path }, cause);
  if (collected?.length === 0) collected.push(error);
  return error;
};

/** Runs an application's `work`. Throws `RecordDamaged` if it meets a corrupt record, even if it catches that error. */
export function unlessCorrupt<Result>(work: () => Result): Result {
  const [outer, errors] = [collected, [] as HearsayError[]];
  collected = errors;
  try {
    const result = work();
    if (errors[0] === undefined) return result;
  } catch (error) {
    if (errors[0] === undefined) throw error;
  } finally {
    collected = outer;
  }
  throw errors[0];
}

/**
 * Runs `read`, which decodes the record stored at `path` or the path itself. Converts `Malformed` to `RecordDamaged`.
 */
export function readStored<Result>(path: Path, read: () => Result): Result {
  try {
    return read();
  } catch (error) {
    throw (error as HearsayError).code === 'Malformed' ? corruptRecordError(path, error) : error;
  }
}

/** Returns null if `read` finds bytes that cannot be decoded. Other failures of the store pass through. */
export function unlessMalformed<Result>(read: () => Result): Result | null {
  try {
    return read();
  } catch (error) {
    if ((error as HearsayError).code === 'Malformed') return null;
    throw error;
  }
}

/** True for `RecordDamaged`: a record on disk differs from what was written. */
export const isCorruptionError = (error: unknown): boolean =>
  error instanceof HearsayError && error.code === 'RecordDamaged';
