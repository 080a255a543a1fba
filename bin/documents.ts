/**
 * Documents of other libraries (Yjs, Automerge) as the command line shows them: as text or JSON where the node has the library, else how large they
 * are and when they were changed. In the map at their place they are fields of bytes, which tell people nothing.
 */
import type { StoredDocument } from '../src/client/index.ts';
import { jsonText } from './controls.ts';
import { bytesText } from './format.ts';
import type { Json } from './output.ts';
import { timeText } from './records.ts';

/** The kind of document that a field of a map has a piece of. */
export const kindOf = (field: string): string | undefined => /^~doc:([^:]+):/.exec(field)?.[1];

/** Whether a field is an item or a move, in a map that holds a list. */
export const isOfList = (field: string): boolean => /^(\||~to$|~at$)/.test(field);

/** What a map has besides documents, undefined for nothing; and their kinds. */
export function apart(value: Json | undefined): { rest: Json | undefined; kinds: readonly string[] } {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return { rest: value, kinds: [] };
  const fields = Object.entries(value as Readonly<Record<string, Json>>);
  const kinds = new Set(fields.map(([name]) => kindOf(name)).filter((kind) => kind !== undefined));
  const others = fields.filter(([name]) => kindOf(name) === undefined);
  return { rest: kinds.size > 0 && others.length === 0 ? undefined : Object.fromEntries(others), kinds: [...kinds] };
}

/** What a listing shows of a value in the row for `type`. `types`: all the rows that the value has. */
export function summary(value: Json | undefined, type: string, types: readonly string[]): Json | undefined {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value;
  const { rest, kinds } = apart(value);
  if (type === 'document') return `(${kinds.join(', ')})`;
  // Beside other fields, the items come under their internal names and not in order.
  if (type === 'list') return '[…]';
  const fields = Object.entries(rest ?? {}).filter(([name]) => !(types.includes('list') && isOfList(name)));
  // An older node gives documents no row of their own.
  const documents = types.includes('document') ? [] : kinds.map((kind) => [`${kind} document`, '…']);
  return Object.fromEntries([...fields, ...documents]);
}

export function documentText({ kind, text, value, bytes, changedMs }: StoredDocument): string {
  if (text !== undefined) return text;
  if (value !== undefined) return jsonText(value);
  return `(${kind} document, ${bytesText(bytes)}, changed ${timeText(changedMs)}; the node has not got its library)`;
}
