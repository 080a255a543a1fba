/**
 * The cells and headers of an exported CSV file. The command line and the console write the same format.
 *
 *     ~key,~value,id,name,votes (counter),tags (set)
 *     greeting,'=hello,,,,
 *     people/7,,'7,Ann,-3,"[""red""]"
 *
 * Text is written as it is. Other values are written as tagged JSON, and so is text with control characters or
 * with a formula after a separator. An
 * apostrophe precedes text that a spreadsheet would read as a formula or a number, or that import would read as JSON.
 * The header `~key` marks a file that follows these rules.
 *
 * Users keep these files and import them with later releases, so the format must stay readable. *Tagged JSON* is that
 * of the HTTP API (src/api/http/json.ts).
 */
import type { TypeName } from '../../../crdts/encoding/path.ts';
import { escaped, isSteering, jsonText } from './controls.ts';

export const KEY_HEADER = '~key';
export const VALUE_HEADER = '~value';

export interface Column {
  /** Undefined for the value of the key itself. */
  readonly field: string | undefined;
  readonly type: Exclude<TypeName, 'map'> | 'stock';
}

const NEEDS_MARK = /^(?:$|[\s=+\-@＝＋－＠'"[{]|[\d.][\d.,]*(?:e[+-]?\d+)?\s*$|(?:true|false|null)\s*$)/i;
/** A stock is marked `(~stock)`, because an earlier export may have a register with a name such as `Units (stock)`. */
export const TYPE_SUFFIX = / \((register|counter|~stock|flag|flag-disable-wins|set|set-remove-wins)\)$/;

/**
 * A separator before the start of a formula. A spreadsheet that splits this file at another separator than the comma ignores the
 * quotes around a cell, because they are then in the middle of its cell.
 */
const BEFORE_FORMULA = /[;|\t\n](?=(?:[^\S\t\n]|")*[=+\-@＝＋－＠])/g;

/** Takes tagged JSON. */
export function cellOf(json: unknown): string {
  if (typeof json !== 'string' || isSteering(json) || json.search(BEFORE_FORMULA) >= 0)
    return jsonText(json).replace(BEFORE_FORMULA, escaped);
  return NEEDS_MARK.test(json) ? `'${json}` : json;
}

export function headerOf({ field, type }: Column): string {
  const isReserved = field === KEY_HEADER || field === VALUE_HEADER;
  const name = field === undefined ? VALUE_HEADER : isReserved ? `'${field}` : cellOf(field);
  return type === 'register' && !TYPE_SUFFIX.test(name) ? name : `${name} (${type === 'stock' ? '~stock' : type})`;
}

/** Formats a record. Semicolons, tabs and bars are also quoted, because spreadsheets may split at them. */
export const csvLine = (cells: readonly (string | undefined)[]): string =>
  `${Array.from(cells, (cell = '') => (/[",;|\t\n]|\s$/.test(cell) ? `"${cell.replaceAll('"', '""')}"` : cell)).join(',')}\r\n`;
