/**
 * Converts a cell to the text in its editor, and back. The text is read as the kind of value that the cell had, so an
 * edit cannot turn the text "12" into a number, or a date into text. Unchanged text gives the same value.
 */
import { fromJson, parseJson, toJson, type Value } from '../../../api/client/index.ts';
import { draftOf, escaped, kindOf } from '../text.ts';

/** The kinds that an editor offers for an empty cell, with the form of their text. */
export const KINDS: Readonly<Record<string, string>> = {
  text: 'text',
  number: 'a number, such as 12.5',
  boolean: 'true or false',
  date: 'a date, time and zone, such as 2030-01-31T12:00:00Z',
  bigint: 'a whole number',
  bytes: 'bytes in base64, such as aGk=',
  array: 'a JSON array, such as ["a", "b"]',
  object: 'a JSON object, such as {"a": 1}',
};

export interface CellDraft {
  readonly kind: string;
  readonly text: string;
  /** Text with hidden characters is edited as a JSON string, because a text area would hide or change them. */
  readonly isQuoted?: boolean;
}

/** Returns a value without quotes or tags, unless it is an array or an object. */
export function plainText(value: Value): string {
  if (typeof value !== 'object' || value === null) return String(value);
  const json = toJson(value);
  const isTagged = value instanceof Date || value instanceof Uint8Array;
  return isTagged ? (Object.values(json as object)[0] as string) : JSON.stringify(json);
}

export function cellDraftOf(value: Value): CellDraft {
  const kind = kindOf(value);
  if (kind !== 'text') return { kind, text: escaped(plainText(value)) };
  const { format, text } = draftOf(value);
  return { kind, text, isQuoted: format === 'json' };
}

export const formOf = ({ kind, isQuoted }: CellDraft): string =>
  isQuoted ? 'a JSON string, in quotes' : (KINDS[kind] as string);

/** Throws unless the text is a value of the draft's kind. */
export function valueOfDraft(draft: CellDraft): Value {
  let [value, reason]: [Value | undefined, string] = [undefined, ''];
  try {
    value = parse(draft);
  } catch (error) {
    if (['array', 'object', 'number'].includes(draft.kind) && !(error instanceof SyntaxError))
      reason = ` ${(error as Error).message}`;
  }
  if (value === undefined || kindOf(value) !== draft.kind) throw new Error(`Enter ${formOf(draft)}.${reason}`);
  return value;
}

function parse({ kind, text, isQuoted }: CellDraft): Value {
  if (kind === 'text' && !isQuoted) return text;
  const typed = text.trim();
  if (['date', 'bigint', 'bytes'].includes(kind)) return fromJson({ [`$${kind}`]: typed });
  return kind === 'number' && /^(?:NaN|-?Infinity)$/.test(typed) ? Number(typed) : fromJson(parseJson(typed));
}
