/**
 * Says what the write of a delete's mark (crdts/deletes/mark.ts) means to the user. One delete writes a mark to each key that it
 * hides, but the user has deleted only its root.
 */
import { decodeMark } from '../../../crdts/deletes/mark.ts';
import { MARK } from '../../../crdts/deletes/mark-path.ts';
import type { Value } from '../../../crdts/encoding/value.ts';
import { TRASHED } from '../../../crdts/rows/row-layout.ts';
import { encodeValue } from '../../../crdts/types/register.ts';
import type { Notice } from '../../core/cluster/notices.ts';

/** The parts of an unsaved write that tell a mark. */
interface Write extends Pick<Notice, 'fields' | 'isTooLarge'> {
  readonly type: string;
  readonly value: Value | undefined;
}

/** `child` marks a row that goes with its parent. `part` is any other mark, or the removal of one. */
export type MarkWrite = 'delete' | 'purge' | 'child' | 'part';

export const isMark = ({ fields, type }: Pick<Write, 'fields' | 'type'>): boolean =>
  type === 'register' && fields.length === 1 && fields[0] === MARK;

/** Returns undefined for a write of any other record. */
export function markWriteOf(write: Write): MarkWrite | undefined {
  if (!isMark(write)) return undefined;
  if (write.isTooLarge === true) return 'delete';
  const mark = write.value === undefined ? null : decodeMark(encodeValue(write.value));
  if (mark === null || mark.kind === 'addition' || mark.kind === 'closure') return 'part';
  if (mark.parent !== undefined) return mark.reference === undefined ? 'part' : 'child';
  return mark.kind === 'open' ? 'delete' : 'purge';
}

/** Whether it begins a delete, a purge or a restore. A restore also writes `~trashed` to its root. */
export const isRootWrite = (write: Write): boolean =>
  write.fields[0] === TRASHED || markWriteOf(write) === 'delete' || markWriteOf(write) === 'purge';

/** Leaves out the marks that only follow another write. A child's mark stands alone if it dismisses an orphan. */
export function withoutFollowers<T extends Write>(writes: readonly T[]): T[] {
  const followers: readonly (MarkWrite | undefined)[] = writes.some(isRootWrite) ? ['part', 'child'] : ['part'];
  return writes.filter((write) => !followers.includes(markWriteOf(write)));
}

/** Describes the write of a mark as the delete of its key. */
export const asKeyDelete = <T extends Write>(write: T): T =>
  isMark(write) && write.value !== undefined ? { ...write, fields: [], value: undefined } : write;
