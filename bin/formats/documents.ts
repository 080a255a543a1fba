/**
 * Displays Yjs and Automerge documents: as text or JSON if the node has the library, otherwise as a size and
 * modification time. Their stored form, binary fields in a map, is not readable.
 *
 * The field names that are tested here are defined by the data model: crdts/documents/chunk-path.ts,
 * crdts/lists/list-fields.ts and crdts/stocks/stock-path.ts.
 */
import type { StoredDocument } from '../../src/api/client/index.ts';
import { jsonText } from '../output/controls.ts';
import { bytesText } from './format.ts';
import type { Json } from '../output/output.ts';
import { timeText } from './records.ts';

/** Returns the kind of document that a map field is a chunk of, or undefined for any other field. */
export const kindOf = (field: string): string | undefined => /^~doc:([^:]+):/.exec(field)?.[1];

/** Whether a field is an item or a move, in a map that holds a list. */
export const isOfList = (field: string): boolean => /^(\||~to$|~at$)/.test(field);

/** The field under which a map shows its stock, if it has other fields too. */
const STOCK = '~stock';

/** Splits a map into its other fields (`rest`, undefined if it has only documents) and the kinds of its documents. */
export function apart(value: Json | undefined): { rest: Json | undefined; kinds: readonly string[] } {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return { rest: value, kinds: [] };
  const fields = Object.entries(value as Readonly<Record<string, Json>>);
  const kinds = new Set(fields.map(([name]) => kindOf(name)).filter((kind) => kind !== undefined));
  const others = fields.filter(([name]) => kindOf(name) === undefined);
  return { rest: kinds.size > 0 && others.length === 0 ? undefined : Object.fromEntries(others), kinds: [...kinds] };
}

/** Returns what a listing shows in the row for `type`. `types` lists all rows of the value. */
export function summary(value: Json | undefined, type: string, types: readonly string[]): Json | undefined {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value;
  const { rest, kinds } = apart(value);
  if (type === 'document') return `(${kinds.join(', ')})`;
  // In a map with other fields, list items have their internal names and are not in order.
  if (type === 'list') return '[…]';
  if (type === 'stock') return (value as Readonly<Record<string, Json>>)[STOCK];
  const hasOwnRow = (name: string): boolean =>
    (types.includes('list') && isOfList(name)) || (types.includes('stock') && name === STOCK);
  return Object.fromEntries(Object.entries(rest ?? {}).filter(([name]) => !hasOwnRow(name)));
}

export function documentText({ kind, text, value, bytes, changedMs }: StoredDocument): string {
  if (text !== undefined) return text;
  if (value !== undefined) return jsonText(value);
  return `(${kind} document, ${bytesText(bytes)}, changed ${timeText(changedMs)}; the node lacks the library to read it)`;
}
