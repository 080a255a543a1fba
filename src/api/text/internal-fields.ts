/** The bookkeeping fields of a row, which commands and the console leave out of text for people. */
import type * as layout from '../../../crdts/row-layout.ts';

// This folder loads nothing of the library. The types keep the names equal.
const EDITED: typeof layout.EDITED = '~edited';
export const ORDER: typeof layout.ORDER = '~order';

/** `fields` is the path below `key`. */
export const isInternalField = (key: string, fields: readonly string[]): boolean =>
  fields.length === 1 && (fields[0] === EDITED || fields[0] === ORDER) && key.lastIndexOf('/') > 0;
