/** The names of spaces. A name appears in URLs, tokens, logs and storage keys, so it is short and printable. */
import { encodeUtf8 } from '../../../crdts/encoding/bytes.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';

/** In UTF-8. A page of 200 directory rows must fit one message. */
export const SPACE_NAME_BYTES_MAX = 200;

/** `.` and `..` are excluded, because clients remove them from a URL. */
export const isSpaceName = (name: unknown): name is string =>
  typeof name === 'string' &&
  !/^\.{0,2}$|[\p{Cc}\p{Surrogate}]/u.test(name) &&
  encodeUtf8(name).length <= SPACE_NAME_BYTES_MAX;

/** Throws `InvalidSpace`. */
export function checkSpaceName(name: unknown): asserts name is string {
  if (isSpaceName(name)) return;
  const text = `A space's name must have 1–${SPACE_NAME_BYTES_MAX} bytes, no control characters, and not be "." or "..".`;
  throw new HearsayError('InvalidSpace', text, { limit: SPACE_NAME_BYTES_MAX });
}

export const spaceDeleted = (space: string): HearsayError =>
  new HearsayError('SpaceDeleted', `The space ${JSON.stringify(space)} was deleted. Its name cannot be used again.`, {
    space,
  });

export const spaceClosed = (space: string): HearsayError =>
  new HearsayError('StorageClosed', `The space ${JSON.stringify(space)} is closed. Open it again.`, { space });
