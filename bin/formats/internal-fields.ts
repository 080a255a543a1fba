/** Keeps the internal fields of rows off a terminal. A pipe gets them, because scripts parse it and write it back. */
import { isInternalField, isTrashedRow } from '../../src/api/text/internal-fields.ts';
import { isTerminal, type Json } from '../output/output.ts';

/** `fields` is the path below the key. */
export const isOmitted = (key: string, fields: readonly string[], value?: unknown): boolean =>
  isTerminal && isInternalField(key, fields, value);

/** Takes the value of a whole key. An object in a register is the user's own, whatever its names. */
export function withoutOmitted(key: string, type: string, value: Json): Json {
  if (!isTerminal || type !== 'map' || typeof value !== 'object' || value === null || Array.isArray(value))
    return value;
  return Object.fromEntries(Object.entries(value).filter(([name, each]) => !isOmitted(key, [name], each)));
}

/** Returns what precedes the value of a whole key in a table, which may cut that value short. */
export const trashSign = (key: string, type: string, value: Json | undefined): string =>
  isTerminal && type === 'map' && isTrashedRow(key, value) ? '(in the trash) ' : '';
