/** The commands that read values: `get` and `ls`. docs/reference/HTTP.md describes the responses. */
import { hash } from 'node:crypto';
import { ClientError, type Query, type StoredDocument } from '../../src/api/client/index.ts';
import { keySegment } from '../../src/api/client/http.ts';
import { parseValue } from '../input/arguments.ts';
import { jsonText } from '../output/controls.ts';
import { apart, documentText, summary } from '../formats/documents.ts';
import { EXIT, Failure, usageFailure, withQuorumExit } from '../output/failure.ts';
import { bytesText, secondsText, shellQuote } from '../formats/format.ts';
import { isOmitted, trashSign, withoutOmitted } from '../formats/internal-fields.ts';
import { limitOf } from '../formats/records.ts';
import { keyLine } from '../input/keys.ts';
import {
  isTerminal,
  type Json,
  note,
  oneLine,
  print,
  printJson,
  table,
  valueCell,
  valueText,
} from '../output/output.ts';
import { SessionFile } from '../access/session-file.ts';
import { type Source, sourceOf, type NodeOptions } from '../access/source.ts';
import { typesOf } from '../access/types-at.ts';
import { warnOfWildcards, wildcardHint } from '../input/wildcards.ts';
import { storedNameHint } from './described-rows.ts';
import { checkFreshness } from '../access/freshness.ts';

/** Quorum and session options. */
interface AskingOptions {
  readonly w?: string;
  readonly r?: string;
  readonly sloppy?: boolean;
  readonly operationId?: string;
  /** ms */
  readonly timeout?: number;
  /** The file that holds the session token. */
  readonly session?: string;
}

export interface PlaceOptions extends NodeOptions, AskingOptions {
  readonly field?: readonly string[];
  readonly type?: string;
  /** That of standard input. */
  readonly encoding?: string;
}

/** Pagination options. Without any of them, `get` prints the whole value. */
interface PageOptions {
  readonly after?: string | undefined;
  readonly until?: string | undefined;
  readonly limit?: number;
  readonly all?: boolean;
  readonly reverse?: boolean;
}

export interface GetOptions extends PlaceOptions, PageOptions {
  readonly allVersions?: boolean;
  readonly has?: string;
  readonly string?: boolean;
}

interface Thing {
  readonly type: string;
  readonly kinds?: readonly string[];
  readonly value: Json;
  readonly conflicts?: readonly Json[];
  readonly ttlMs?: number;
}

/** One type of a key, or of a map field, in a listing. */
interface Listed {
  readonly key?: string;
  readonly field?: string;
  readonly type: string;
  readonly kinds?: readonly string[];
  readonly value?: Json;
  /** Present if sizes were requested. */
  readonly records?: number;
  readonly bytes?: number;
  readonly isMore?: boolean;
  readonly isDamaged?: true;
}

export const pathOf = (key: string): string => `/v1/keys/${keySegment(key)}`;

export const placeQuery = ({ field, type, w, r, sloppy, timeout }: PlaceOptions, typeDefault?: string): Query => ({
  type: type ?? typeDefault,
  field,
  w,
  r,
  sloppy,
  timeoutMs: timeout,
});

/** Sends a request for a key. It continues the session, if any, and allows for `timeout`. */
export async function ask<Answer extends object>(
  command: PlaceOptions,
  method: string,
  key: string,
  query: Query,
  body?: unknown,
): Promise<Answer> {
  const { timeout, session, ...options } = command;
  const isWrite = method !== 'GET';
  const operation = isWrite && operationHeader(command, [method, key, body]);
  if (options.sloppy && !options.space)
    throw usageFailure('--sloppy needs --space.', 'Every member holds the default space.');
  const file = new SessionFile(session, options.space);
  await using source = await sourceOf(options);
  try {
    const { json, headers } = await source.data.request<Answer>(method, pathOf(key), {
      query,
      body,
      headers: { ...file.headers(), ...operation },
      waitMs: timeout,
    });
    file.keep(headers);
    return json;
  } catch (error) {
    // A write that misses its quorum is still applied, so the session must include it.
    if (error instanceof ClientError && error.headers !== null) file.keep(error.headers);
    throw withQuorumExit(error, isWrite);
  }
}

/** By the options of a command: how often it has sent each request. */
const sentCounts = new WeakMap<PlaceOptions, Map<string, number>>();

/** A command may send many requests, in any order, and equal ones. Each gets its own key, which is the same in every try. */
function operationHeader(command: PlaceOptions, request: readonly unknown[]): Record<string, string> {
  const { operationId, field, type } = command;
  if (operationId === undefined) return {};
  // An unset shell variable would give every job the same id.
  if (operationId === '') throw usageFailure('--operation-id must not be empty.');
  const digest = hash('sha256', JSON.stringify([operationId, field, type, ...request]));
  const counts = sentCounts.get(command) ?? new Map<string, number>();
  const count = (counts.get(digest) ?? 0) + 1;
  sentCounts.set(command, counts.set(digest, count));
  return { 'idempotency-key': `${digest}-${count}` };
}

export async function get(key: string, options: GetOptions): Promise<void> {
  if (options.allVersions) return (await import('./explain.ts')).versions(key, options);
  if (options.has !== undefined) {
    const element = JSON.stringify(parseValue(options.has, options));
    const query = { ...placeQuery(options, 'set'), element };
    const answer = await ask<{ value: boolean; ttlMs?: number }>(options, 'GET', key, query);
    await (options.json ? printJson(answer) : print(String(answer.value)));
    if (!options.json) printTtl('element', answer.ttlMs, options);
    if (!answer.value) process.exitCode = EXIT.failed;
    return;
  }
  if (
    [options.after, options.until, options.limit, options.all, options.reverse].some((option) => option !== undefined)
  ) {
    return getPages(key, options).catch((error: unknown) => Promise.reject(withQuorumExit(error, false)));
  }
  const answer = await ask<Thing | { values: readonly Thing[] }>(options, 'GET', key, placeQuery(options)).catch(
    async (error: unknown) => {
      // A document can be printed even if its map is too large for one response.
      const documents =
        options.json || options.type === 'list' || !isTooLarge(error) ? [] : await documentsOf(key, options);
      for (const document of documents) await print(valueText(documentText(document)));
      if (documents.length > 0) return { values: [] };
      throw options.json || options.type !== undefined ? error : await withHint(error, key, options);
    },
  );
  if (options.json) return printJson(answer);
  const values = 'values' in answer ? answer.values : [answer];
  for (const thing of values) {
    const { type, conflicts } = thing;
    const value = options.field?.length ? thing.value : withoutOmitted(key, type, thing.value);
    const label = (name: string): string => (values.length > 1 ? `${name}\t` : '');
    const { rest, kinds } = type === 'document' ? { rest: undefined, kinds: [type] } : apart(value);
    const [name = type] = typesOf(thing).filter((each) => each !== 'document');
    if (rest !== undefined) for (const line of linesOf(type, rest)) await print(label(name) + line);
    if (kinds.length > 0)
      for (const document of await documentsOf(key, options))
        await print(label('document') + valueText(documentText(document)));
    if (conflicts !== undefined)
      note(`This value won among ${conflicts.length} concurrent values. Use --json to see them all.`);
    printTtl(values.length > 1 ? type : 'value', thing.ttlMs, options);
  }
}

/**
 * Returns the stored value for which `get` writes exactly `text` to a pipe. Parsing that text would not restore the value:
 * it has a final line ending, and does not tell the string "12" from a number or a counter.
 */
export async function printedAs(text: string, key: string, options: PlaceOptions): Promise<Thing | undefined> {
  if (!text.endsWith('\n')) return undefined;
  await using source = await sourceOf(options);
  const { values } = await source.ask<{ values: readonly Thing[] }>('GET', pathOf(key), { field: options.field });
  return values.find(({ type, value }) => {
    const lines = typeof value === 'string' ? [value] : linesOf(type, value);
    return type === (options.type ?? (values.length > 1 ? 'register' : type)) && `${lines.join('\n')}\n` === text;
  });
}

/** Prints to standard error, so that standard output has only the value. */
function printTtl(what: string, ttlMs: number | undefined, { at }: NodeOptions): void {
  if (ttlMs === undefined) return;
  const left = secondsText(Math.max(0.1, ttlMs / 1_000));
  note(at === undefined ? `The ${what} expires in ${left}.` : `The ${what} was to expire ${left} after that backup.`);
}

const isTooLarge = (error: unknown): boolean => error instanceof ClientError && error.code === 'AnswerTooLarge';

async function documentsOf(key: string, options: PlaceOptions): Promise<readonly StoredDocument[]> {
  await using source = await sourceOf(options);
  const query = { field: options.field };
  const path = `/v1/documents/${keySegment(key)}`;
  return (await source.ask<{ items: readonly StoredDocument[] }>('GET', path, query)).items;
}

/** Explains `NotFound`, which may surprise a user who has just disabled a flag or emptied a set. */
async function withHint(error: unknown, key: string, options: GetOptions): Promise<unknown> {
  const { code, message } = error as { code?: unknown; message: string };
  if (code !== 'NotFound') return error;
  const hint = wildcardHint(key, 'hearsay ls') ?? (await storedNameHint(key, options)) ?? NOTHING_HINT;
  return new Failure(EXIT.failed, code, message, { hint, cause: error });
}

const NOTHING_HINT =
  'A disabled flag, a counter at 0 and an empty set also count as not found. Pass --type to read them.';

/** Prints a set, map or list of any size, page by page. */
async function getPages(key: string, { after, ...options }: GetOptions): Promise<void> {
  await using source = await sourceOf(options);
  const path = pathOf(key);
  switch (options.type) {
    case 'map': {
      const query = { ...placeQuery(options), values: 'true' };
      const pages = pagesOf<Listed>(source, path, query, { ...options, after }, nameCount);
      await printListing(options.json || options.field?.length ? pages : shownFields(key, pages), 'FIELD', options);
      return;
    }
    case 'list': {
      const query = { ...placeQuery(options), values: 'true' };
      type Item = { readonly id: string; readonly value?: Json };
      for await (const page of pagesOf<Item>(source, path, query, { ...options, after }, ({ length }) => length)) {
        for (const item of page) await print(options.json ? jsonText(item) : valueCell(item.value));
      }
      return;
    }
    case 'set':
    case 'set-remove-wins': {
      const elementOf = (text?: string) => (text === undefined ? text : JSON.stringify(parseValue(text, options)));
      const range = { ...options, after: elementOf(after), until: elementOf(options.until) };
      for await (const page of pagesOf<Json>(source, path, placeQuery(options), range, ({ length }) => length)) {
        for (const element of page) await print(options.json ? jsonText(element) : valueCell(element));
      }
      return;
    }
    default:
      throw usageFailure(
        'Only sets, maps and lists can be read in pages.',
        'Pass --type set, set-remove-wins, map or list.',
      );
  }
}

async function* shownFields(key: string, pages: AsyncIterable<readonly Listed[]>): AsyncGenerator<readonly Listed[]> {
  for await (const items of pages) yield items.filter((item) => !isOmitted(key, [nameOf(item)], item.value));
}

function linesOf(type: string, value: Json): string[] {
  if (type.startsWith('set') && Array.isArray(value)) return (value as readonly Json[]).map(valueCell);
  return [valueText(value)];
}

export interface ListOptions extends NodeOptions, PageOptions {
  readonly sizes?: boolean;
  readonly keys?: boolean;
}

export async function list(prefix: string, options: ListOptions): Promise<void> {
  await using source = await sourceOf(options);
  await checkFreshness(source, options);
  const query = {
    prefix,
    values: options.keys || options.sizes ? undefined : 'true',
    sizes: options.sizes && !options.keys ? 'true' : undefined,
  };
  const pages = pagesOf<Listed>(source, '/v1/keys', query, options, nameCount);
  const count = await printListing(pages, 'KEY', options);
  if (count > 0 || options.json) return;
  note('No keys.');
  warnOfWildcards(prefix, 'hearsay ls');
}

/** The maximum number of items per request. */
const PAGE_LIMIT_MAX = 1_000;

/**
 * Yields the pages of a listing, and prints the cursor to standard error if more remain. `countOf` returns how much a
 * page counts towards the limit.
 */
async function* pagesOf<Item>(
  source: Source,
  path: string,
  query: Query,
  { after, until, reverse, ...limits }: PageOptions,
  countOf: (items: readonly Item[]) => number,
): AsyncGenerator<readonly Item[]> {
  let left = limitOf(limits);
  let cursor = after;
  while (left > 0) {
    const { items, next } = await source.ask<{ items: readonly Item[]; next: string | null }>('GET', path, {
      ...query,
      after: cursor,
      until,
      limit: Math.min(left, PAGE_LIMIT_MAX),
      reverse: reverse ? 'true' : undefined,
    });
    yield items;
    if (next === null) return;
    left -= countOf(items);
    cursor = next;
  }
  note(`More results are available. Use --after ${shellQuote(cursor ?? '')}, or --all.`);
}

const nameOf = ({ key, field }: Listed): string => key ?? field ?? '';

/** Counts distinct names, because a name appears once for each of its types. */
const nameCount = (items: readonly Listed[]): number => new Set(items.map(nameOf)).size;

/** Returns the number of items printed. */
async function printListing(
  pages: AsyncIterable<readonly Listed[]>,
  head: 'KEY' | 'FIELD',
  options: ListOptions,
): Promise<number> {
  let count = 0;
  let corruptCount = 0;
  for await (const items of pages) {
    for (const line of lines(items, options, count === 0 ? head : null)) await print(line);
    count += items.length;
    corruptCount += items.filter(({ isDamaged }) => isDamaged === true).length;
  }
  if (corruptCount > 0) {
    note(
      `${corruptCount} of these ${corruptCount === 1 ? 'is' : 'are'} corrupt on disk. Run "hearsay verify" for details.`,
    );
    process.exitCode = EXIT.failed;
  }
  return count;
}

/** On a terminal, the table starts with a header row unless `head` is null. */
function lines(items: readonly Listed[], { json, keys }: ListOptions, head: string | null): string[] {
  if (json) return items.map(jsonText);
  if (keys) return [...new Set(items.map((item) => keyLine(nameOf(item))))];
  const rows = items.flatMap((item) => {
    // The size covers the whole map, so the map gets a single row.
    const types = item.records === undefined ? typesOf(item) : [typesOf(item).join('+')];
    return types.map((type) => [oneLine(nameOf(item)), type, ...detailsOf(item, type)]);
  });
  if (!isTerminal) return rows.map((row) => row.join('\t'));
  const titles = items[0]?.records === undefined ? ['VALUE'] : ['RECORDS', 'SIZE'];
  return rows.length === 0 ? [] : table([head ?? '', 'TYPE', ...titles], rows).slice(head === null ? 1 : 0);
}

/** Returns the cells for the value, or for the size if sizes were requested. */
function detailsOf(item: Listed, type: string): string[] {
  const { key = '', records, bytes = 0, isMore, isDamaged } = item;
  const value = item.value && withoutOmitted(key, type, item.value);
  if (isDamaged === true) return ['(damaged)'];
  if (records === undefined) return [trashSign(key, type, value) + valueCell(summary(value, type, typesOf(item)))];
  const more = isMore === true ? '+' : '';
  return [`${records}${more}`, isTerminal ? `${bytesText(bytes)}${more}` : `${bytes}${more}`];
}
