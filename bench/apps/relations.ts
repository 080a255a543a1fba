/**
 * Measures queries with related rows, and searches, on tasks with ten comments each. It measures again at ten times the size.
 *
 * The references are SQLite with the same indexes and FTS5, and MiniSearch (references.ts). Every result must equal
 * SQLite's. Each round opens the stores in new processes. `--records` sets the smaller number of comments.
 */
import { deepStrictEqual } from 'node:assert';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import {
  type Effort,
  type Figures,
  type Group,
  inChild,
  inTurns,
  type Row,
  rowOf,
  withDirectory,
} from '../harness/harness.ts';
import { findReference } from '../harness/references.ts';
import {
  fill,
  fillMiniSearch,
  fillSqlite,
  query,
  queryMiniSearch,
  querySqlite,
  RELATION_TASKS,
  SEARCHES,
} from './relation-tasks.ts';
import { megabytesIn } from './rows.ts';

export const relations: Group = { name: 'relations', run };

/** The absolute limits apply to this many comments. */
const USUAL_COUNT = 100_000;

const TIMED = [
  ['50 tasks with assignee and comment count', 'list', 10],
  ...Object.keys(SEARCHES).map((name) => [`20 results for ${name}`, name, 16] as const),
] as const;

type Engines = Record<'ours' | 'SQLite' | 'MiniSearch', Figures>;

async function* run({ isQuick, rounds, sizes }: Effort): AsyncGenerator<Row> {
  const count = 10 * Math.ceil((sizes.records ?? (isQuick ? 1_000 : USUAL_COUNT)) / 10);
  const [sqlite, miniSearch] = [findReference('better-sqlite3'), findReference('minisearch')];
  const small = await measure(count, rounds, sqlite, miniSearch);
  for (const [name, figure, atMost] of TIMED) {
    const limit = count === USUAL_COUNT ? { atMost } : undefined;
    yield rowOf({ name: `${name}, ${count} comments`, unit: 'ms', limit }, figure, small.ours);
    yield* compared(small, name, 'ms', figure);
  }
  yield rowOf(
    { name: 'rows that a new comment replaces', unit: 'rows', limit: { atMost: 1 } },
    'changedRows',
    small.ours,
  );
  for (const [name, unit, figure] of [
    [`inserting ${count} searchable comments`, 'ms', 'fillMs'],
    [`${count} searchable comments on disk`, 'MB', 'diskMb'],
    ['reopening to the first search', 'ms', 'reloadMs'],
    ['heap after searching', 'MB', 'memoryMb'],
  ] as const) {
    yield rowOf({ name, unit }, figure, small.ours);
    yield* compared(small, name, unit, figure);
  }
  const large = await measure(10 * count, rounds, sqlite, undefined);
  for (const [name, figure] of TIMED) {
    const head = { name: `${name}, ${10 * count} comments`, unit: 'ms', limit: { atMost: 2 } };
    yield rowOf(head, figure, large.ours, ['a tenth', small.ours]);
  }
}

function* compared(all: Engines, name: string, unit: string, figure: string): Generator<Row> {
  for (const other of ['SQLite', 'MiniSearch'] as const)
    if (figure in all[other])
      yield rowOf({ name: `${name}, beside ${other}`, unit }, figure, all.ours, [other, all[other]]);
}

const measure = (count: number, rounds: number, sqlite?: string, miniSearch?: string): Promise<Engines> =>
  withDirectory(async (root) => {
    const filled = async (name: string, write: (dir: string) => Promise<number>) => {
      const dir = join(root, name);
      mkdirSync(dir);
      return { dir, figures: { fillMs: await write(dir), diskMb: megabytesIn(dir) } };
    };
    const ours = await filled('ours', (dir) => inChild(RELATION_TASKS, fill, dir, count));
    const sql = sqlite && (await filled('sql', (dir) => inChild(RELATION_TASKS, fillSqlite, sqlite, dir, count)));
    const mini =
      miniSearch && (await filled('mini', (dir) => inChild(RELATION_TASKS, fillMiniSearch, miniSearch, dir, count)));
    let expected: string[] | undefined;
    const checked = ({ figures, results }: { figures: Figures; results: string[] }): Figures => {
      deepStrictEqual(results, (expected ??= results));
      return figures;
    };
    return inTurns(rounds, {
      ours: async () => ({ ...ours.figures, ...checked(await inChild(RELATION_TASKS, query, ours.dir)) }),
      SQLite: async () =>
        sql ? { ...sql.figures, ...checked(await inChild(RELATION_TASKS, querySqlite, sqlite, sql.dir)) } : {},
      MiniSearch: async () =>
        mini
          ? { ...mini.figures, ...(await inChild(RELATION_TASKS, queryMiniSearch, miniSearch, mini.dir)).figures }
          : {},
    });
  });
