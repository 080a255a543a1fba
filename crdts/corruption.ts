/**
 * What is told of a record that the disk has damaged. Bytes from a peer that make no sense are `Malformed`, and refused. Those of a record
 * that was stored made sense once: what they say now is nobody's, and others have to be read all the same.
 */
import { HearsayError } from './error.ts';
import type { Path } from './path.ts';

export const corruptRecordError = (path: Path, cause?: unknown): HearsayError => {
  const text = 'the disk has damaged this record: it is fetched again from the next peer that is connected';
  return new HearsayError('RecordDamaged', text, { path }, cause);
};

/** What `read` makes of a record that is stored at `path`, or of its name. Throws `RecordDamaged` in the place of `Malformed`. */
export function readStored<Result>(path: Path, read: () => Result): Result {
  try {
    return read();
  } catch (error) {
    throw (error as HearsayError).code === 'Malformed' ? corruptRecordError(path, error) : error;
  }
}
