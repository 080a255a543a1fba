/** The commands that read values of a running node. Each is a request or a few; docs/reference/HTTP.md has their answers. */
import { ClientError, keySegment, type Query, type StoredDocument } from '../../src/client/index.ts';
import { parseValue } from '../arguments.ts';
import { jsonText } from '../controls.ts';
import { apart, documentText, summary } from '../documents.ts';
import { EXIT, Failure, usageFailure } from '../failure.ts';
import { bytesText } from '../format.ts';
import { keyLine } from '../keys.ts';
import { isTerminal, type Json, note, oneLine, print, printJson, table, valueCell, valueText } from '../output.ts';
import { SessionFile } from '../session-file.ts';
import { type Source, sourceOf, type NodeOptions } from '../source.ts';
import { typesOf } from '../types-at.ts';
import { tellOfWildcards, wildcardHint } from '../wildcards.ts';

/** What is asked of other members. */
interface AskingOptions {
  readonly w?: string;
  readonly r?: string;
  /** ms */
  readonly timeout?: number;
  /** The file of the session's token. */
  readonly session?: string;
}

export interface PlaceOptions extends NodeOptions, AskingOptions {
  readonly field?: readonly string[];
  readonly type?: string;
}

/** Which part of a listing; without any of it `get` prints the whole. */
interface PageOptions {
  readonly after?: string | undefined;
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
}

/** A key of the store, or a field of a map, as one type. */
interface Listed {
  readonly key?: string;
  readonly field?: string;
  readonly type: string;
  readonly kinds?: readonly string[];
  readonly value?: Json;
  /** Where sizes were asked for. */
  readonly records?: number;
  readonly bytes?: number;
  readonly isMore?: boolean;
  readonly isDamaged?: true;
}

export const pathOf = (key: string): string => `/v1/keys/${keySegment(key)}`;

export const placeQuery = ({ field, type, w, r, timeout }: PlaceOptions, typeDefault?: string): Query => ({
  type: type ?? typeDefault,
  field,
  w,
  r,
  timeoutMs: timeout,
});

/** A request that goes on with a session, and may take as long as it was told. */
export async function ask<Answer extends object>(
  { timeout, session, ...options }: PlaceOptions,
  method: string,
  key: string,
  query: Query,
  body?: unknown,
): Promise<Answer> {
  const file = new SessionFile(session);
  await using source = await sourceOf(options);
  try {
    const { json, headers } = await source.client.request<Answer>(method, pathOf(key), {
      query,
      body,
      headers: file.headers(),
      waitMs: timeout,
    });
    file.keep(headers);
    return json;
  } catch (error) {
    // A write that too few members have in time stands, and what comes next has to see it.
    if (error instanceof ClientError && error.headers !== null) file.keep(error.headers);
    throw error;
  }
}

export async function get(key: string, options: GetOptions): Promise<void> {
  if (options.allVersions) return (await import('./explain.ts')).versions(key, options);
  if (options.has !== undefined) {
    const element = JSON.stringify(parseValue(options.has, options.string === true));
    const query = { ...placeQuery(options, 'set'), element };
    const answer = await ask<{ value: boolean }>(options, 'GET', key, query);
    await (options.json ? printJson(answer) : print(String(answer.value)));
    if (!answer.value) process.exitCode = EXIT.failed;
    return;
  }
  if ([options.after, options.limit, options.all, options.reverse].some((option) => option !== undefined)) {
    return getPages(key, options);
  }
  const answer = await ask<Thing | { values: readonly Thing[] }>(options, 'GET', key, placeQuery(options)).catch(
    async (error: unknown) => {
      // A document may be larger than a map that is printed whole.
      const documents =
        options.json || options.type === 'list' || !isTooLarge(error) ? [] : await documentsOf(key, options);
      for (const document of documents) await print(valueText(documentText(document)));
      if (documents.length > 0) return { values: [] };
      throw options.json || options.type !== undefined ? error : withHint(error, key);
    },
  );
  if (options.json) return printJson(answer);
  const values = 'values' in answer ? answer.values : [answer];
  for (const thing of values) {
    const { type, value, conflicts } = thing;
    const label = (name: string): string => (values.length > 1 ? `${name}\t` : '');
    const { rest, kinds } = type === 'document' ? { rest: undefined, kinds: [type] } : apart(value);
    const [name = type] = typesOf(thing).filter((each) => each !== 'document');
    if (rest !== undefined) for (const line of linesOf(type, rest)) await print(label(name) + line);
    if (kinds.length > 0)
      for (const document of await documentsOf(key, options))
        await print(label('document') + valueText(documentText(document)));
    if (conflicts !== undefined) note(`${conflicts.length} concurrent values, this one won; --json shows them all`);
  }
}

const isTooLarge = (error: unknown): boolean => error instanceof ClientError && error.code === 'AnswerTooLarge';

async function documentsOf(key: string, options: PlaceOptions): Promise<readonly StoredDocument[]> {
  await using source = await sourceOf(options);
  const query = { field: options.field };
  const path = `/v1/documents/${keySegment(key)}`;
  return (await source.ask<{ items: readonly StoredDocument[] }>('GET', path, query)).items;
}

/** What reads as off, 0 or empty is not there: who has just put a flag off may wonder. */
function withHint(error: unknown, key: string): unknown {
  const { code, message } = error as { code?: unknown; message: string };
  if (code !== 'NotFound') return error;
  const hint = wildcardHint(key, 'hearsay ls') ?? NOTHING_HINT;
  return new Failure(EXIT.failed, code, message, { hint, cause: error });
}

const NOTHING_HINT =
  'A flag that is off, a counter at 0 and an empty set are not there either. They read so with their --type.';

/** A set, a map or a list of any size, a page at a time. */
async function getPages(key: string, { after, ...options }: GetOptions): Promise<void> {
  await using source = await sourceOf(options);
  const path = pathOf(key);
  switch (options.type) {
    case 'map': {
      const query = { ...placeQuery(options), values: 'true' };
      await printListing(pagesOf<Listed>(source, path, query, { ...options, after }, nameCount), 'FIELD', options);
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
      const cursor = after === undefined ? after : JSON.stringify(parseValue(after, options.string === true));
      const range = { ...options, after: cursor };
      for await (const page of pagesOf<Json>(source, path, placeQuery(options), range, ({ length }) => length)) {
        for (const element of page) await print(options.json ? jsonText(element) : valueCell(element));
      }
      return;
    }
    default:
      throw usageFailure(
        'parts are of sets, maps and lists',
        'Say which it is: --type set, set-remove-wins, map or list.',
      );
  }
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
  const query = {
    prefix,
    values: options.keys || options.sizes ? undefined : 'true',
    sizes: options.sizes && !options.keys ? 'true' : undefined,
  };
  const pages = pagesOf<Listed>(source, '/v1/keys', query, options, nameCount);
  const count = await printListing(pages, 'KEY', options);
  if (count > 0 || options.json) return;
  note('no keys');
  tellOfWildcards(prefix, 'hearsay ls');
}

/** How much of a listing comes where nothing is said of it. */
const LIMIT_DEFAULT = 100;
/** The most that one request gives. */
const PAGE_LIMIT_MAX = 1_000;

/** The pages of a listing; says on standard error where there are more. `countOf`: what of a page counts for the limit. */
async function* pagesOf<Item>(
  source: Source,
  path: string,
  query: Query,
  { after, limit = LIMIT_DEFAULT, all, reverse }: PageOptions,
  countOf: (items: readonly Item[]) => number,
): AsyncGenerator<readonly Item[]> {
  let left = all ? Number.POSITIVE_INFINITY : limit;
  let cursor = after;
  while (left > 0) {
    const { items, next } = await source.ask<{ items: readonly Item[]; next: string | null }>('GET', path, {
      ...query,
      after: cursor,
      limit: Math.min(left, PAGE_LIMIT_MAX),
      reverse: reverse ? 'true' : undefined,
    });
    yield items;
    if (next === null) return;
    left -= countOf(items);
    cursor = next;
  }
  note(`there are more: --after ${jsonText(cursor)}, or --all`);
}

const nameOf = ({ key, field }: Listed): string => key ?? field ?? '';

/** One name may come with several types. */
const nameCount = (items: readonly Listed[]): number => new Set(items.map(nameOf)).size;

/** Returns how many lines it printed. */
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
    note(`The disk has damaged ${corruptCount} of them: "hearsay verify" says what to do.`);
    process.exitCode = EXIT.failed;
  }
  return count;
}

/** With `head`, a table on a terminal begins with its titles. */
function lines(items: readonly Listed[], { json, keys }: ListOptions, head: string | null): string[] {
  if (json) return items.map(jsonText);
  if (keys) return [...new Set(items.map((item) => keyLine(nameOf(item))))];
  const rows = items.flatMap((item) => {
    // A size is that of the whole map, so it has one row.
    const types = item.records === undefined ? typesOf(item) : [typesOf(item).join('+')];
    return types.map((type) => [oneLine(nameOf(item)), type, ...detailsOf(item, type)]);
  });
  if (!isTerminal) return rows.map((row) => row.join('\t'));
  const titles = items[0]?.records === undefined ? ['VALUE'] : ['RECORDS', 'SIZE'];
  return rows.length === 0 ? [] : table([head ?? '', 'TYPE', ...titles], rows).slice(head === null ? 1 : 0);
}

/** Its value, or, where that was asked for, how much it is. */
function detailsOf(item: Listed, type: string): string[] {
  const { value, records, bytes = 0, isMore, isDamaged } = item;
  if (isDamaged === true) return ['(damaged)'];
  if (records === undefined) return [valueCell(summary(value, type, typesOf(item)))];
  const more = isMore === true ? '+' : '';
  return [`${records}${more}`, isTerminal ? `${bytesText(bytes)}${more}` : `${bytes}${more}`];
}
