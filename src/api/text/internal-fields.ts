/** The bookkeeping fields of a row, which commands and the console leave out of text for people. */
import { EDITED, ORDER } from '../../../crdts/row-layout.ts';

export { ORDER };

/** `fields` is the path below `key`. */
export const isInternalField = (key: string, fields: readonly string[]): boolean =>
  fields.length === 1 && (fields[0] === EDITED || fields[0] === ORDER) && key.lastIndexOf('/') > 0;
