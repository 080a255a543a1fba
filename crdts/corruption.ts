/**
 * The error for a record that is corrupt on disk. Undecodable bytes from a peer are `Malformed` and are rejected. A
 * stored record was valid when it was written, so failing to decode it means corruption. Other records must remain
 * readable.
 */
import { HearsayError } from './error.ts';
import type { Path } from './path.ts';

export const corruptRecordError = (path: Path, cause?: unknown): HearsayError => {
  const text = 'This record is corrupt on disk. It will be refetched from the next connected peer.';
  return new HearsayError('RecordDamaged', text, { path }, cause);
};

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
