/**
 * Notices for a leaf of release 0.1.0c or earlier, which keeps no copy of them (notices.ts). It gets a notice per refused
 * record, which stays until the leaf dismisses it or a limit is reached.
 *
 * Those leaves read the stored notice by its field names (`StoredNotice` in src/core/cluster/notices.ts).
 */
import type { Path } from '../../../../../crdts/encoding/path.ts';
import { decodeValue, encodeValue, overwrite } from '../../../../../crdts/types/register.ts';
import type { Value } from '../../../../../crdts/encoding/value.ts';
import { noticesOf, type RefusedRecord, type StoredNotice } from '../../../cluster/notices.ts';
import { BATCH_NOTICES_MAX } from '../../outcomes/notice-reading.ts';
import { NOTE_MS, type Write } from '../compensation/compensation-notes.ts';
import type { Change, Refusal } from '../validation/rule.ts';

/** The number of a leaf's notices, and the size above which one loses its value. */
const LEAF_NOTICES_MAX = 100;
const NOTICE_BYTES_MAX = 8 * 1024;

/** Returns the changes of a batch that get a notice, starting with the one that caused the refusal. */
export function reportedChanges(changes: readonly Change[], refusal: Refusal): Change[] {
  const isCause = ({ path }: Change): number => Number(path === refusal.path);
  return changes.toSorted((a, b) => isCause(b) - isCause(a)).slice(0, BATCH_NOTICES_MAX);
}

/** Returns the notices to remove. `paths` are those of one leaf, oldest first. */
export const surplusOf = (paths: Iterable<Path>): Path[] => [...paths].slice(0, -LEAF_NOTICES_MAX);

export function writeRecordNotice(
  write: Write,
  node: string,
  record: RefusedRecord,
  rest: Omit<StoredNotice, 'key' | 'fields' | 'type'>,
): void {
  const { id, key, fields, type, element, value } = record;
  const notice = { key, fields, type, ...rest, ...(element.length > 0 && { element: decodeValue(element) }) };
  const hasValue = value.length > 0 && type !== 'document';
  const body =
    encoded(hasValue ? { ...notice, value: decodeValue(value) } : notice) ?? encoded({ ...notice, isTooLarge: true });
  if (body !== null) write(overwrite(noticesOf(node) + id, body, rest.atMs + NOTE_MS));
}

/** Returns null if the notice is too large or too deep. */
function encoded(notice: StoredNotice): Uint8Array | null {
  try {
    const body = encodeValue(notice as unknown as Value);
    return body.length > NOTICE_BYTES_MAX ? null : body;
  } catch {
    return null;
  }
}
