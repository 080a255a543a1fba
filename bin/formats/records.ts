/** Human-readable formats for records, events and times, and paginated listings of them. */
import type { Member, NamedDot, RecordPlace } from '../../src/api/client/index.ts';
import { jsonText } from '../output/controls.ts';
import { isTerminal, type Json, note, oneLine, paint, table, valueCell } from '../output/output.ts';
import { bytesText } from '../../src/api/diagnosis/text.ts';
import { shownName } from '../../src/api/diagnosis/shown-name.ts';
import { namesOf } from '../../src/api/diagnosis/shown-status.ts';

/** Formats a path: `user:1 → address → city`, `tags ∋ milk` for a set element, or the subject of an internal record. */
export function placeText({ key, fields = [], element, about }: RecordPlace): string {
  if (key === null) return `(${oneLine(about ?? 'the store itself')})`;
  const path = [key, ...fields].map(oneLine).join(' → ');
  return element === undefined ? path : `${path} ∋ ${jsonCell(element)}`;
}

/** Formats a value from a response, with the tags of docs/backend/HTTP-API.md. */
export const jsonCell = (value: unknown): string => valueCell(value as Json | undefined);

/** A value can be 1 MiB long, so a terminal shows only its start. */
const VALUE_CHARS_MAX = 200;

/** Formats a value, or its size if it was too large for the response. */
export function valueText({ value, valueBytes }: { value?: unknown; valueBytes?: number }): string {
  if (value === undefined) return valueBytes === undefined ? '' : `(${valueBytes} bytes)`;
  // The value under a file's key. Its ids would hide the name.
  const { file, hash, name, size } = Object(value) as Record<string, unknown>;
  if (file !== undefined && hash !== undefined && typeof name === 'string' && typeof size === 'number')
    return `file ${jsonText(name)}, ${bytesText(size)}`;
  const text = typeof value === 'string' ? jsonText(value) : jsonCell(value);
  return isTerminal && text.length > VALUE_CHARS_MAX ? `${text.slice(0, VALUE_CHARS_MAX)}…` : text;
}

/** Names a writer by its shown name, else by node id prefix, else by actor. */
export const writerText = (writer: Pick<NamedDot, 'node' | 'name' | 'deviceName' | 'actor'>): string =>
  oneLine(shownName(writer) ?? writer.node?.slice(0, 8) ?? `actor ${writer.actor}`);

export type WriterNamer = typeof writerText;

/** Returns a `writerText` that adds an id prefix to a name that several of these members share. */
export function writerNamer(members: readonly Member[]): WriterNamer {
  const names = namesOf(members);
  return (writer) => writerText({ ...writer, name: names.get(writer.node ?? '') ?? writer.name });
}

/** Shortens a dot to `5d1c…:7`. Actor ids are random, so a few digits distinguish them. */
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

/** The maximum number of items per request. */
const PAGE_MAX = 1_000;
const TERMINAL_LIMIT = 100;

/** How many items a listing prints. A pipe gets all by default, because a script would take a part for the whole. */
export const limitOf = ({ limit, all }: PageOptions): number =>
  all ? Number.POSITIVE_INFINITY : (limit ?? (isTerminal ? TERMINAL_LIMIT : Number.POSITIVE_INFINITY));

/** Yields the items of successive pages. Prints the cursor to standard error if more items remain. */
export async function* itemsOf<Item>(
  ask: (page: {
    after: string | undefined;
    limit: number;
  }) => Promise<{ readonly items: readonly Item[]; readonly next: string | null }>,
  options: PageOptions,
): AsyncGenerator<Item> {
  let left = limitOf(options);
  for (let cursor = options.after; ; ) {
    const { items, next } = await ask({ after: cursor, limit: Math.min(left, PAGE_MAX) });
    yield* items;
    if (next === null) return;
    left -= items.length;
    cursor = next;
    if (left <= 0) return note(`More results are available. Use --after ${next}, or --all.`);
  }
}

/** Formats rows as a table on a terminal, and as tab-separated lines otherwise. */
export const rowsText = (head: readonly string[], rows: readonly (readonly string[])[]): string[] =>
  isTerminal ? (rows.length === 0 ? [] : table(head, rows)) : rows.map((row) => row.join('\t'));

export const dim = (text: string): string => paint(text, 'dim');
