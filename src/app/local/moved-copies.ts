/**
 * How a leaf stores the copy of a row that it has moved (src/app/collections/orphans/moved-rows.ts): in its local state.
 *
 * A copy has the fields, document chunks and file descriptions of the row and its children, in the form of refused records.
 * So `hearsay/accounts`, the documents and the files each read their part as they read any refusal.
 *
 * A *move* gives a row another parent, and a *return* writes the row again from its copy
 * (src/app/accounts/erased-rows.ts). src/api/access/local.ts explains the local state. The bytes of `storedCopy` are a stored
 * format.
 */
import { Reader, Writer } from '../../../crdts/encoding/bytes.ts';
import { ID } from '../../../crdts/rows/row-layout.ts';
import { decodeValue } from '../../../crdts/types/register.ts';
import {
  readRecord,
  type RefusedRecord,
  writeRecord,
  lacksRow,
  type StoredRefusal,
} from '../../core/cluster/notices.ts';
import { descriptionIn, type FileDescription } from '../../core/protocol/files.ts';
import type { LocalItems, LocalState } from '../../api/access/local.ts';
import type { SharedSpace } from '../../api/access/contract.ts';

export type StoredCopy = LocalItems['moved'];

export interface Copy {
  /** Parents come before their children. A document that did not fit has one record, with `isDropped`. */
  readonly records: readonly RefusedRecord[];
  /** False if a row or a document did not fit. */
  readonly isComplete: boolean;
  /** The wall clock time of the move. */
  readonly atMs: number;
}

export interface CopiedFile {
  readonly key: string;
  readonly description: FileDescription;
}

export const copiesIn = (shared: SharedSpace): LocalState<'moved'> => shared.localState('moved');

export function storedCopy(key: string, { records, isComplete, atMs }: Copy, isReturned: boolean): StoredCopy {
  const writer = new Writer();
  for (const record of records) writeRecord(writer, record);
  return { key, bytes: writer.finish(), isComplete, isReturned, atMs };
}

export function copyIn({ bytes, isComplete, atMs }: StoredCopy): Copy {
  const records: RefusedRecord[] = [];
  for (const reader = new Reader(bytes); !reader.done; ) records.push(readRecord(reader));
  return { records, isComplete, atMs };
}

/** True if the device has written the row again from its copy. A refused insert of the row is then that return. */
export const isReturned = (shared: SharedSpace, key: string): boolean => copiesIn(shared).get(key)?.isReturned === true;

const erasedByList = new WeakMap<readonly StoredRefusal[], ReadonlyMap<string, Copy>>();

/** Returns the copies of the rows that a listed write has found gone, or whose return is listed, by the key of the row. */
export function erasedIn(shared: SharedSpace): ReadonlyMap<string, Copy> {
  const { list } = shared.refusals;
  const known = erasedByList.get(list);
  if (known !== undefined) return known;
  const copies = new Map<string, Copy>();
  const isErased = (refusal: StoredRefusal): boolean =>
    lacksRow(refusal) || (refusal.fields[0] === ID && isReturned(shared, refusal.key));
  for (const key of new Set(list.filter(isErased).map(({ key }) => key))) {
    const stored = copiesIn(shared).get(key);
    if (stored !== undefined) copies.set(key, copyIn(stored));
  }
  erasedByList.set(list, copies);
  return copies;
}

/** Of the files under one key, the winner comes last. */
export const filesIn = ({ records }: Copy): CopiedFile[] =>
  records.flatMap(({ key, type, fields, value }) => {
    const description = type === 'register' && fields.length === 0 ? descriptionIn(decodeValue(value)) : undefined;
    return description === undefined ? [] : { key, description };
  });

/** Returns the files of all copies, also of those whose move has no validation result yet. */
export const copiedFilesIn = (shared: SharedSpace): CopiedFile[] => copiesIn(shared).all().map(copyIn).flatMap(filesIn);
