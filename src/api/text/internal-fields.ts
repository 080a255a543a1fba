/** The bookkeeping fields of a row, which commands and the console leave out of text for people. */
import type * as layout from '../../../crdts/rows/row-layout.ts';

// This folder loads nothing of the library. The types keep the names equal.
const EDITED: typeof layout.EDITED = '~edited';
export const ORDER: typeof layout.ORDER = '~order';
export const TRASHED: typeof layout.TRASHED = '~trashed';
const PURGED: typeof layout.PURGED = '~purged';

/** `fields` is the path below `key`. The mark of the trash stays, unless `value` says that the row was restored. */
export function isInternalField(key: string, fields: readonly string[], value?: unknown): boolean {
  const [name] = fields;
  const isInternal = name === EDITED || name === ORDER || name === PURGED || (name === TRASHED && value === false);
  return isInternal && fields.length === 1 && key.lastIndexOf('/') > 0;
}

/** Takes the value of a map as JSON. The mark is its last field, which a shortened text would lose. */
export const isTrashedRow = (key: string, map: unknown): boolean =>
  key.lastIndexOf('/') > 0 && typeof (Object(map) as Record<string, unknown>)[TRASHED] === 'number';
