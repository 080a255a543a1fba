/**
 * Reads the state of one row from its records. This is the lowest part of the row model, and needs no schema.
 *
 *     shown ──delete──▶ trashed ──purge, or the retention ends──▶ purged ──members have removed the children──▶ gone
 *       ▲                  │
 *       └──restore, undo───┘
 *
 * A row *exists* while it has its `id`. It is *marked* while its register `~trashed` also has the time of a delete. A
 * marked row is *closed* once its retention is over, and then counts as purged although nothing is erased yet
 * (crdts/rows/closed-mark.ts). The flag `~purged` stays in place of a purged row until its children are gone.
 *
 * row-state.ts adds what follows from other rows, and row-changes.ts has the edits. Every function that reads here
 * throws `RecordDamaged`. A key that is too long for a path has no records.
 */
import { keyPrefix, type Path, typed } from '../../../crdts/encoding/path.ts';
import type { Value } from '../../../crdts/encoding/value.ts';
import { hasCode } from '../../../crdts/errors/error.ts';
import { type Host, readRecord } from '../../../crdts/handles/host.ts';
import { hasLiveEntry } from '../../../crdts/records/record.ts';
import { closuresIn } from '../../../crdts/rows/closed-mark.ts';
import {
  ID_SUFFIX,
  isTrashMark,
  PURGED_SUFFIX,
  registerSuffixOf,
  TRASHED,
  TRASHED_SUFFIX,
  EDITED_SUFFIX,
} from '../../../crdts/rows/row-layout.ts';
import { registerValue } from '../../../crdts/types/register.ts';
import { storedOf } from '../../../crdts/deletes/cover.ts';
import { MARK_SUFFIX } from '../../../crdts/deletes/mark-path.ts';

export type RecordSource = Pick<Host<unknown>, 'entries' | 'nowMs'>;

/** Returns the path of the map that stores a row. Throws `PathTooLong`. */
export const mapAt = (key: string): Path => typed(keyPrefix(key), 'map');

/** Like `mapAt`, but returns undefined if the key is too long. An id often comes from a user or a peer. */
export function possibleMapAt(key: string): Path | undefined {
  try {
    return mapAt(key);
  } catch (error) {
    if (hasCode(error, ['PathTooLong'])) return undefined;
    throw error;
  }
}

export function registerAt(records: RecordSource, key: string, storedName: string): Value | undefined {
  const map = possibleMapAt(key);
  return map === undefined ? undefined : readRecord(records, map + registerSuffixOf(storedName), registerValue);
}

function hasRecordAt(records: RecordSource, key: string, suffix: Path): boolean {
  const map = possibleMapAt(key);
  return map !== undefined && readRecord(records, map + suffix, hasLiveEntry);
}

/** True if the row is stored, whether or not it is valid or shown. */
export const existsAt = (records: RecordSource, key: string): boolean => hasRecordAt(records, key, ID_SUFFIX);

/** Like `existsAt`, for a caller that has the path of the row's map. */
export const existsIn = (records: RecordSource, map: Path): boolean =>
  readRecord(records, map + ID_SUFFIX, hasLiveEntry);

/**
 * True if the row exists, or is deleted and has edits that the delete has not seen. Such a key must not be erased, because their
 * writer has yet to find them.
 */
export const isRowAt = (records: RecordSource, key: string): boolean =>
  existsAt(records, key) ||
  (possibleMapAt(key) !== undefined &&
    hasLiveEntry(storedOf(records.entries(keyPrefix(key) + MARK_SUFFIX)), 0) &&
    hasRecordAt(records, key, EDITED_SUFFIX));

/** The mark hides the row only if its collection has a trash. */
export const isMarkedAt = (records: RecordSource, key: string): boolean =>
  isTrashMark(registerAt(records, key, TRASHED)) && existsAt(records, key);

/** True if the row is marked, and not closed. */
export const isRestorableAt = (records: RecordSource, key: string): boolean =>
  isMarkedAt(records, key) && closuresIn(records.entries(mapAt(key) + TRASHED_SUFFIX)).length === 0;

export const isPurgedAt = (records: RecordSource, key: string): boolean => hasRecordAt(records, key, PURGED_SUFFIX);
