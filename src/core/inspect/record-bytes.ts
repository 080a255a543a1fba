/**
 * The size of a record, as quotas and usage reports count it. Each live value counts with its path and its payload. The
 * description of a file also counts with the file's size. Tombstones do not count.
 */
import { endOfName, type Path, typeOf } from '../../../crdts/encoding/path.ts';
import type { Entry } from '../../../crdts/records/record.ts';
import { decodeValue } from '../../../crdts/types/register.ts';
import { descriptionIn } from '../protocol/files.ts';

/** The ids of a description alone have this many bytes, so a shorter value need not be decoded. */
const DESCRIPTION_BYTES_MIN = 96;

export function bytesOf(path: Path, entries: readonly Entry[]): number {
  let bytes = 0;
  for (const { kind, body } of entries)
    if (kind === 'live') bytes += path.length + body.length + (describedBytesOf(path, body) ?? 0);
  return bytes;
}

/**
 * The size of the file that a value describes, if any. The sweeper frees contents whose description is gone or understates
 * their size (files/use.ts).
 */
export function describedBytesOf(path: Path, body: Uint8Array): number | undefined {
  if (body.length < DESCRIPTION_BYTES_MIN || endOfName(path, 0) !== path.length - 1) return undefined;
  return typeOf(path) === 'register' ? descriptionIn(decodeValue(body))?.size : undefined;
}
