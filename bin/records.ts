/** How records, events and times are written for people, and listings of them page by page. */
import type { NamedDot, RecordPlace } from '../src/client/index.ts';
import { jsonText } from './controls.ts';
import { isTerminal, type Json, note, oneLine, paint, table, valueCell } from './output.ts';

/** `user:1 → address → city`; `tags ∋ milk` for the element of a set; what a record of the store itself is about. */
export function placeText({ key, fields = [], element, about }: RecordPlace): string {
  if (key === null) return `(${oneLine(about ?? 'the store itself')})`;
  const path = [key, ...fields].map(oneLine).join(' → ');
  return element === undefined ? path : `${path} ∋ ${jsonCell(element)}`;
}

/** A user's value, as an answer has it: with the tags of docs/reference/HTTP.md. */
export const jsonCell = (value: unknown): string => valueCell(value as Json | undefined);

/** A value may have a mebibyte: on a terminal its beginning will do. */
const VALUE_CHARS_MAX = 200;

/** A value, or how large it is where the answer had no room for it. */
export function valueText({ value, valueBytes }: { value?: unknown; valueBytes?: number }): string {
  if (value === undefined) return valueBytes === undefined ? '' : `(${valueBytes} bytes)`;
  const text = typeof value === 'string' ? jsonText(value) : jsonCell(value);
  return isTerminal && text.length > VALUE_CHARS_MAX ? `${text.slice(0, VALUE_CHARS_MAX)}…` : text;
}

/** The name of a node, or as much of its id, or of the actor, as is known. */
export const writerText = ({ node, name, actor }: Pick<NamedDot, 'node' | 'name' | 'actor'>): string =>
  oneLine(name ?? node?.slice(0, 8) ?? `actor ${actor}`);

/** `5d1c…:7`: actors are random, and a few of their digits tell them apart. */
export const dotText = (dot: string): string => dot.replace(/^([0-9a-f]{4})[0-9a-f]{12}:/, '$1…:');

const two = (n: number): string => String(n).padStart(2, '0');

/** `2026-11-20 18:00:01.250`, in the time zone of this machine. */
export function timeText(ms: number): string {
  const date = new Date(ms);
  if (Number.isNaN(date.getTime())) return '?';
  const day = `${date.getFullYear()}-${two(date.getMonth() + 1)}-${two(date.getDate())}`;
  const time = `${two(date.getHours())}:${two(date.getMinutes())}:${two(date.getSeconds())}`;
  return `${day} ${time}.${String(date.getMilliseconds()).padStart(3, '0')}`;
}

export interface PageOptions {
  readonly after?: string | undefined;
  readonly limit?: number | undefined;
  readonly all?: boolean | undefined;
}

/** The most that one request gives. */
const PAGE_MAX = 1_000;
const LIMIT_DEFAULT = 100;

/** The items of an answer's pages; says on standard error where there are more. */
export async function* itemsOf<Item>(
  ask: (page: {
    after: string | undefined;
    limit: number;
  }) => Promise<{ readonly items: readonly Item[]; readonly next: string | null }>,
  { after, limit = LIMIT_DEFAULT, all }: PageOptions,
): AsyncGenerator<Item> {
  let left = all ? Number.POSITIVE_INFINITY : limit;
  for (let cursor = after; ; ) {
    const { items, next } = await ask({ after: cursor, limit: Math.min(left, PAGE_MAX) });
    yield* items;
    if (next === null) return;
    left -= items.length;
    cursor = next;
    if (left <= 0) return note(`there are more: --after ${next}, or --all`);
  }
}

/** Rows for people, or fields with tabs between them for programs. */
export const rowsText = (head: readonly string[], rows: readonly (readonly string[])[]): string[] =>
  isTerminal ? (rows.length === 0 ? [] : table(head, rows)) : rows.map((row) => row.join('\t'));

export const dim = (text: string): string => paint(text, 'dim');
