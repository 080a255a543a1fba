/** The steps of relations.ts, for hearsay, SQLite and MiniSearch. Each runs in a child process, and returns what it has found. */
import { readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import type * as Collections from '../../src/app/collections/index.ts';
import { median } from '../harness/harness.ts';
import { load } from '../harness/peer.ts';
import { open, shipped } from '../harness/shipped.ts';
import { loadSqlite } from './row-tasks.ts';

export const RELATION_TASKS = import.meta.url;

const BATCH = 1_000;
const PEOPLE = 200;
const VOCABULARY = 20_000;
const COMMENT_WORDS = 8;
/** Each figure is the median of this many different queries. As many others run first. */
const SAMPLES = 15;

const { childCount, collection, defineCollection, parent, ref } =
  await shipped<typeof Collections>('hearsay/collections');

const people = defineCollection('people', { name: '' });
const tasks = defineCollection(
  'tasks',
  { title: '', rank: 0, assignee: ref(people, { onDelete: 'clear' }) },
  { indexes: ['rank'] },
);
const comments = defineCollection(
  'comments',
  { task: ref(tasks, { onDelete: 'cascade' }), text: '' },
  { search: ['text'] },
);

/** A number from 0 to 1 that depends only on `n`. */
function chance(n: number): number {
  const mixed = Math.imul(n ^ (n >>> 15), 0x85ebca6b);
  return (Math.imul(mixed ^ (mixed >>> 13), 0xc2b2ae35) >>> 0) / 2 ** 32;
}

/** A made-up word of 4 to 9 letters. Lower ranks are more frequent. */
const wordAt = (rank: number): string =>
  Array.from({ length: 4 + (rank % 6) }, (_, at) =>
    (10 + Math.floor(26 * chance(16 * rank + at + 1))).toString(36),
  ).join('');

const WORDS = Array.from({ length: VOCABULARY }, (_, rank) => wordAt(rank));
const idOf = (letter: string, i: number): string => letter + String(i).padStart(8, '0');

const personAt = (i: number) => ({ id: idOf('p', i), name: `Person ${i}` });
const taskAt = (i: number, count: number) => ({
  id: idOf('t', i),
  title: `Task number ${i}`,
  rank: (i * 7_919) % count,
  assignee: idOf('p', i % PEOPLE),
});

/** The words follow Zipf's law. */
function commentAt(i: number, taskCount: number) {
  const word = (_: unknown, at: number): string => WORDS[Math.floor(VOCABULARY ** chance(2 ** 24 + 16 * i + at)) - 1]!;
  return {
    id: idOf('c', i),
    task: idOf('t', Math.floor(taskCount * chance(2 ** 24 + 16 * i + 15))),
    text: Array.from({ length: COMMENT_WORDS }, word).join(' '),
  };
}

/** What a user types, for each sample. */
export const SEARCHES = {
  'a common word': (i: number) => WORDS[i]!,
  'a rare word': (i: number) => WORDS[3_000 + i]!,
  'two words': (i: number) => `${WORDS[i]} ${WORDS[100 + i]}`,
  'three letters': (i: number) => WORDS[200 + i]!.slice(0, 3),
  'one letter': (i: number) => (10 + (i % 26)).toString(36) + ' '.repeat(1 + Math.floor(i / 26)),
};

export interface Measured {
  readonly figures: Record<string, number>;
  /** The results of all queries, as JSON. */
  readonly results: string[];
}

/** Times the queries of one engine that is open. */
function timeQueries(list: ((fromRank: number) => unknown) | undefined, search: (text: string) => unknown): Measured {
  const results: string[] = [];
  const time = (query: (i: number) => unknown): number => {
    const all = Array.from({ length: 2 * SAMPLES }, (_, i) => {
      const beginMs = performance.now();
      const result = query(2 * SAMPLES - 1 - i);
      const ms = performance.now() - beginMs;
      results.push(JSON.stringify(result));
      return ms;
    });
    return median(all.slice(SAMPLES));
  };
  const figures = Object.entries(SEARCHES).map(([name, textOf]) => [name, time((i) => search(textOf(i)))]);
  return { figures: { ...Object.fromEntries(figures), ...(list && { list: time((i) => list(50 * i)) }) }, results };
}

async function inBatches(count: number, write: (from: number, to: number) => unknown): Promise<void> {
  for (let from = 0; from < count; from += BATCH) await write(from, Math.min(from + BATCH, count));
}

export const heapMb = (): number => {
  globalThis.gc?.();
  return process.memoryUsage().heapUsed / 1e6;
};

// ---------------------------------------------------------------- hearsay

/** `count` is the number of comments. There are a tenth as many tasks. */
export async function fill(dir: string, count: number): Promise<number> {
  const store = await open({ dir });
  const beginMs = performance.now();
  const add = (total: number, insert: (i: number) => unknown): Promise<void> =>
    inBatches(total, (from, to) => store.batch(() => Array.from({ length: to - from }, (_, i) => insert(from + i))));
  await add(PEOPLE, (i) => collection(store, people).insert(personAt(i)));
  await add(count / 10, (i) => collection(store, tasks).insert(taskAt(i, count / 10)));
  await add(count, (i) => collection(store, comments).insert(commentAt(i, count / 10)));
  await store.close();
  return performance.now() - beginMs;
}

export async function query(dir: string): Promise<Measured> {
  await load();
  const beginMs = performance.now();
  const store = await open({ dir });
  const search = (text: string): unknown => collection(store, comments).query({ search: text, limit: 20 }).ids.get();
  search(WORDS[50]!);
  const reloadMs = performance.now() - beginMs;
  const include = { owner: parent(people), count: childCount(comments) };
  const listFrom = (gte: number) =>
    collection(store, tasks).query({ range: { rank: { gte } }, orderBy: 'rank', limit: 50, include });
  // This comes first, because a write waits until the opened file has been checked. Until then, reads are slower.
  const list = listFrom(1);
  const before = list.get();
  const { id } = collection(store, comments).insert({ task: before[7]!.id, text: 'new' });
  const changedRows = list.get().filter((row, at) => row !== before[at]).length;
  await collection(store, comments).delete(id);
  const { figures, results } = timeQueries(
    (from) =>
      listFrom(from)
        .get()
        .map(({ id, title, owner, count }) => [id, title, owner?.name, count]),
    search,
  );
  const memoryMb = heapMb();
  await store.close();
  return { figures: { ...figures, reloadMs, changedRows, memoryMb }, results };
}

// ---------------------------------------------------------------- SQLite

export async function fillSqlite(library: string, dir: string, count: number): Promise<number> {
  const database = loadSqlite(library)(dir);
  database.exec(`
    create table people (id text primary key, name text);
    create table tasks (id text primary key, title text, rank integer, assignee text references people on delete set null);
    create table comments (id text unique, task text references tasks on delete cascade, text text);
    create index by_rank on tasks (rank);
    create index by_assignee on tasks (assignee);
    create index by_task on comments (task);
    create virtual table words using fts5 (text, content = comments);
    create trigger on_insert after insert on comments begin insert into words (rowid, text) values (new.rowid, new.text); end`);
  const beginMs = performance.now();
  const add = (table: string, total: number, rowAt: (i: number) => object): Promise<void> => {
    const statement = database.prepare(`insert into ${table} values (${Object.keys(rowAt(0)).fill('?').join()})`);
    return inBatches(total, (from, to) => {
      database.exec('begin');
      for (let i = from; i < to; i++) statement.run(...Object.values(rowAt(i)));
      database.exec('commit');
    });
  };
  await add('people', PEOPLE, personAt);
  await add('tasks', count / 10, (i) => taskAt(i, count / 10));
  await add('comments', count, (i) => commentAt(i, count / 10));
  database.close();
  return performance.now() - beginMs;
}

export function querySqlite(library: string, dir: string): Measured {
  const openSqlite = loadSqlite(library);
  const beginMs = performance.now();
  const database = openSqlite(dir);
  // The ids rise with the rowids.
  const found = database.prepare(
    'select comments.* from words join comments on comments.rowid = words.rowid where words match ? order by words.rowid limit 20',
  );
  const search = (text: string): unknown =>
    found.all<{ id: string }>(text.trim().replace(/\S+/g, '"$&"*')).map(({ id }) => id);
  search(WORDS[50]!);
  const reloadMs = performance.now() - beginMs;
  const list = database.prepare(`
    select tasks.id, title, name, (select count(*) from comments where task = tasks.id) as count
    from tasks left join people on people.id = assignee where rank >= ? order by rank limit 50`);
  const { figures, results } = timeQueries((from) => list.all<object>(from).map(Object.values), search);
  database.close();
  return { figures: { ...figures, reloadMs }, results };
}

// ---------------------------------------------------------------- MiniSearch

/** The part of MiniSearch that is used here. */
interface MiniSearch {
  addAll(documents: readonly object[]): void;
  search(text: string, options: object): { readonly id: string }[];
}

type MiniSearchClass = (new (options: object) => MiniSearch) & { loadJSON(json: string, options: object): MiniSearch };

/** Only its name leads to the package's build for Node. */
const loadMiniSearch = (library: string): MiniSearchClass => createRequire(library)('minisearch') as MiniSearchClass;

const FIELDS = { fields: ['text'] };

/** Returns the time to index texts that are in memory already. */
export function fillMiniSearch(library: string, dir: string, count: number): number {
  const documents = Array.from({ length: count }, (_, i) => commentAt(i, count / 10));
  const beginMs = performance.now();
  const index = new (loadMiniSearch(library))(FIELDS);
  index.addAll(documents);
  const ms = performance.now() - beginMs;
  writeFileSync(`${dir}/index.json`, JSON.stringify(index));
  return ms;
}

/** It reloads a saved index, which is faster than indexing the rows again. */
export function queryMiniSearch(library: string, dir: string): Measured {
  const Library = loadMiniSearch(library);
  const beginMs = performance.now();
  const index = Library.loadJSON(readFileSync(`${dir}/index.json`, 'utf8'), FIELDS);
  const search = (text: string): unknown => index.search(text, { prefix: true, combineWith: 'AND' }).slice(0, 20);
  search(WORDS[50]!);
  const reloadMs = performance.now() - beginMs;
  const memoryMb = heapMb();
  return { figures: { ...timeQueries(undefined, search).figures, reloadMs, memoryMb }, results: [] };
}
