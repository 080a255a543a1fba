/** References, includes, searches and unique fields give the result of a plain evaluation over arrays, while rows change. */
import fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import {
  childCount,
  children,
  collection,
  defineCollection,
  type Definition,
  field,
  isEmpty,
  type Match,
  not,
  oneOf,
  parent,
  ref,
  unique,
} from '../../../../src/app/collections/index.ts';
import { IndexManager } from '../../../../src/app/collections/indexes/index-manager.ts';
import type { Live } from '../../../../src/app/live/index.ts';
import type { Store } from '../../../../src/index.ts';
import { runs } from '../../../support/effort.ts';
import { indexed, indexKeysOf } from '../../../support/features/indexes.ts';
import { afterEachTidy, codeThrown, openStore, temporaryDir, tidy } from '../../../support/stores.ts';

afterEachTidy();

function define(hasIndexes: boolean) {
  const projects = defineCollection('projects', {});
  const tasks = defineCollection(
    'tasks',
    {
      project: ref(projects, { onDelete: 'clear' }),
      above: ref('self', { onDelete: 'cascade' }),
      slug: unique(''),
      rank: 0,
    },
    { indexes: hasIndexes ? [['project', 'rank'], ['rank', 'project'], []] : [] },
  );
  const comments = defineCollection(
    'comments',
    { task: ref(tasks, { onDelete: 'cascade' }), text: '', rank: 0 },
    {
      search: ['text'],
      indexes: hasIndexes
        ? [
            [
              ['task', 'desc'],
              ['rank', 'desc'],
            ],
            'rank',
          ]
        : [],
    },
  );
  return { projects, tasks, comments };
}

/** The same keys without checks and cascades, as another replica or an import writes them. */
const optional = field<string | undefined>(undefined);
const RAW = {
  projects: defineCollection('projects', {}),
  tasks: defineCollection('tasks', { project: optional, above: optional, slug: '', rank: 0 }),
  comments: defineCollection('comments', { task: '', text: '', rank: 0 }),
};
type Name = keyof typeof RAW;
/** The fields of all three collections. */
type Row = Record<'id' | 'slug' | 'task' | 'text', string> &
  Record<'project' | 'above', string | undefined> & { rank: number };
type Model = Record<Name, Map<string, Row>>;

const IDS = { projects: ['p', 'q'], tasks: ['a', 'b', 'c', 'd', 'é'], comments: ['1', '10', '2', '3', '4', '5', '6'] };
/** Each word, and how a search reads it. */
const WORDS = { Tea: 'tea', téapot: 'teapot', TEAM: 'team', rice: 'rice', 東京都: '東京都', 京都: '京都' };
const SEARCHES = ['te', 'TÉA', 'teap', 'ea', 'tea ri', 'ri te 京', '京都', '東京都', '都', ' '];

const idOf = (name: Name) => fc.constantFrom(...IDS[name]);
const rank = fc.nat(2);
const VALUES = {
  projects: fc.constant({}),
  tasks: fc.record({
    project: fc.option(idOf('projects'), { nil: undefined }),
    above: fc.oneof(fc.constant(undefined), fc.constant(undefined), idOf('tasks')),
    slug: fc.constantFrom('', 'x', 'y', 'z'),
    rank,
  }),
  comments: fc.record({
    task: idOf('tasks'),
    text: fc.array(fc.constantFrom(...Object.keys(WORDS)), { maxLength: 3 }).map((words) => words.join(', ')),
    rank,
  }),
};
const write = fc
  .constantFrom<Name>('projects', 'tasks', 'tasks', 'tasks', 'comments', 'comments', 'comments')
  .chain((name) =>
    fc.record({
      name: fc.constant(name),
      id: idOf(name),
      values: fc.option(VALUES[name] as fc.Arbitrary<object>, { freq: 4 }),
      isRaw: fc.boolean(),
    }),
  );
const story = fc.record({
  hasIndexes: fc.boolean(),
  rows: fc.array(write, { minLength: 25, maxLength: 25 }),
  steps: fc.array(
    fc.tuple(
      fc.constantFrom('open', 'batch', 'batch with reads', 'failed batch', 'indexed', 'indexed', 'unseen'),
      fc.array(write, { minLength: 1, maxLength: 4 }),
    ),
    { minLength: 11, maxLength: 11 },
  ),
});
type Write = typeof write extends fc.Arbitrary<infer T> ? T : never;

function isMissing(model: Model, id: string | undefined, seen: unknown[] = []): boolean {
  if (id === undefined || seen.includes(id)) return false;
  return !model.tasks.has(id) || isMissing(model, model.tasks.get(id)!.above, [...seen, id]);
}

const byId = (a: Row, b: Row): number => (a.id < b.id ? -1 : 1);

function shownIn(model: Model): Record<Name, Row[]> {
  const all = (name: Name): Row[] => [...model[name].values()].sort(byId);
  return {
    projects: all('projects'),
    tasks: all('tasks')
      .filter(({ id }) => !isMissing(model, id))
      .map((row) => ({ ...row, project: model.projects.has(row.project!) ? row.project : undefined })),
    comments: all('comments').filter(({ task }) => !isMissing(model, task)),
  };
}

function deleteFrom(model: Model, name: Name, id: string): void {
  if (!model[name].delete(id)) return;
  for (const task of [...model.tasks.values()]) {
    if (name === 'projects' && task.project === id) task.project = undefined;
    if (name === 'tasks' && task.above === id) deleteFrom(model, 'tasks', task.id);
  }
  for (const each of [...model.comments.values()])
    if (name === 'tasks' && each.task === id) model.comments.delete(each.id);
}

/** Returns the fields that a checked write stores, or undefined if it must throw. */
function writtenBy(model: Model, { name, id, values }: Write): object | undefined {
  const stored = model[name].get(id);
  const shown: Record<string, unknown> = {
    ...stored,
    project: model.projects.has(stored?.project ?? '') ? stored?.project : undefined,
  };
  const changed = Object.fromEntries(
    Object.entries(values!).filter(([each, value]) => !stored || shown[each] !== value),
  );
  const isTaken = changed.slug && [...model.tasks.values()].some((row) => row.slug === changed.slug && row.id !== id);
  const isDangling = changed.project !== undefined && !model.projects.has(changed.project);
  const above = new Set<string | undefined>([changed.above]);
  for (const each of above) above.add(model.tasks.get(each!)?.above);
  return isTaken || isDangling || (name === 'tasks' && above.has(id)) || isMissing(model, changed.above ?? changed.task)
    ? undefined
    : changed;
}

function matches({ text }: Row, search: string): boolean {
  const words: string[] = text.split(', ').map((word: string) => WORDS[word as 'rice'] ?? '');
  const terms = search.replace('TÉA', 'tea').split(' ').filter(Boolean);
  return terms.every((term) => words.some((word) => (term < 'z' ? word.startsWith(term) : word.includes(term))));
}

/** Each live value, with its meaning. */
function valuesOf(store: Store, { projects, tasks, comments }: ReturnType<typeof define>) {
  const [p, t, c] = [collection(store, projects), collection(store, tasks), collection(store, comments)];
  type Shown = Record<Name, Row[]>;
  const byRank = (rows: Row[], sign = 1): Row[] => rows.toSorted((a, b) => sign * (a.rank - b.rank));
  const of = (all: Shown, { id }: Row): Row[] => all.comments.filter(({ task }) => task === id);
  const found = (all: Shown, search: string): Row[] => all.comments.filter((row) => matches(row, search));
  const withRelated = (all: Shown) => (row: Row) => ({
    ...row,
    home: all.projects.find(({ id }) => id === row.project),
    count: of(all, row).length,
    teas: of(all, row).filter((each) => matches(each, 'tea')).length,
    best: byRank(of(all, row), -1).slice(0, 2),
    below: all.tasks.filter(({ above }) => above === row.id).map((each) => ({ ...each, count: of(all, each).length })),
  });
  const include = {
    home: parent(projects),
    count: childCount(comments),
    teas: childCount(comments, { search: 'tea' }),
    best: children(comments, { orderBy: ['rank', 'desc'], limit: 2 }),
    below: children(tasks, { include: { count: childCount(comments) } }),
  };
  const values: [Live<unknown>, (all: Shown) => unknown][] = [
    [t.query({ include, orderBy: 'rank', limit: 3 }), (all) => byRank(all.tasks).slice(0, 3).map(withRelated(all))],
    [t.page({ include, limit: 9 }), (all) => ({ rows: all.tasks.map(withRelated(all)) })],
    [
      c.query({ limit: 4, include: { on: parent(tasks, { include }) } }),
      (all) =>
        all.comments
          .slice(0, 4)
          .map((row) => ({ ...row, on: withRelated(all)(all.tasks.find(({ id }) => id === row.task)!) })),
    ],
    [
      p.query({ include: { count: childCount(tasks) } }),
      (all) => all.projects.map(({ id }) => ({ id, count: all.tasks.filter(({ project }) => project === id).length })),
    ],
    [
      t.query({ orderBy: 'project', limit: 2 }),
      (all) => all.tasks.toSorted((a, b) => (a.project ?? '').localeCompare(b.project ?? '')).slice(0, 2),
    ],
    [c.count(), (all) => all.comments.length],
    [c.sum('rank', { range: { rank: { gte: 1 } } }), (all) => all.comments.reduce((sum, row) => sum + row.rank, 0)],
    [
      c.count({ where: { task: oneOf(['a', 'b']) } }),
      (all) => all.comments.filter(({ task }) => 'ab'.includes(task)).length,
    ],
    [
      t.duplicates,
      (all) =>
        all.tasks.flatMap((winner, at) =>
          winner.slug === '' || all.tasks.findIndex(({ slug }) => slug === winner.slug) < at
            ? []
            : all.tasks
                .slice(at + 1)
                .flatMap((row) => (row.slug === winner.slug ? { field: 'slug', fields: ['slug'], winner, row } : [])),
        ),
    ],
  ];
  for (const [project, holds] of [
    [isEmpty(), (row) => row.project === undefined],
    ['p', (row) => row.project === 'p'],
    [not('p'), (row) => row.project !== 'p'],
  ] as [Match<string | undefined>, (row: Row) => boolean][]) {
    values.push([t.count({ where: { project } }), (all) => all.tasks.filter(holds).length]);
    values.push([
      t.query({ where: { project }, orderBy: 'rank', limit: 2 }),
      (all) => byRank(all.tasks.filter(holds)).slice(0, 2),
    ]);
  }
  for (const id of IDS.comments) values.push([c.row(id), (all) => all.comments.find((row) => row.id === id)]);
  for (const search of SEARCHES) {
    values.push([c.query({ search, limit: 2 }), (all) => found(all, search).slice(0, 2)]);
    values.push([
      c.query({ search, orderBy: ['id', 'desc'], limit: 2 }),
      (all) => found(all, search).reverse().slice(0, 2),
    ]);
    values.push([c.query({ search, orderBy: 'rank', limit: 2 }), (all) => byRank(found(all, search)).slice(0, 2)]);
    values.push([
      c.count({ search, where: { task: 'a' } }),
      (all) => found(all, search).filter(({ task }) => task === 'a').length,
    ]);
  }
  const read = (all: Shown): void => {
    for (const slug of ['', 'x', 'y'])
      expect(t.getBy('slug', slug)).toEqual(all.tasks.find((row) => slug && row.slug === slug));
    for (const way of ['asc', 'desc'] as const) {
      const paged: object[] = [];
      for (let page = c.page({ search: 'te', orderBy: ['id', way], limit: 1 }).get(); ; ) {
        paged.push(...page.rows);
        if (page.next === undefined) break;
        page = c.page({ search: 'te', orderBy: ['id', way], limit: 1, after: page.next }).get();
      }
      expect(way === 'asc' ? paged : paged.reverse()).toEqual(found(all, 'te'));
    }
  };
  return { values, read };
}

test('relations, searches and unique fields equal a plain evaluation over arrays', { timeout: 600_000 }, async () => {
  const discard = vi.spyOn(IndexManager.prototype, 'discard');
  await fc.assert(
    fc.asyncProperty(story, async ({ hasIndexes, rows, steps }) => {
      const kept = define(hasIndexes);
      const options = { dir: temporaryDir(), durability: 'relaxed' } as const;
      let store = await openStore(options);
      const model: Model = { projects: new Map(), tasks: new Map(), comments: new Map() };
      const apply = (each: Write): void => {
        const { name, id, values, isRaw } = each;
        const table = collection(store, (isRaw ? RAW : kept)[name] as Definition);
        if (values === null)
          return void [table.delete(id), isRaw ? model[name].delete(id) : deleteFrom(model, name, id)];
        const written = isRaw ? values : writtenBy(model, each);
        const run = () =>
          void (model[name].has(id) ? table.update(id, values as never) : table.insert({ id, ...values } as never));
        if (written === undefined) return expect(codeThrown(run)).toBe('InvalidRow');
        run();
        model[name].set(id, { ...model[name].get(id), id, ...written } as Row);
      };
      /** What the subscribers of the first definitions were last told. */
      let heard: unknown[] = [];
      const check = (): void => {
        const all = shownIn(model);
        const followed = valuesOf(store, kept);
        if (heard.length === 0)
          followed.values.forEach(([live], at) => live.subscribe((value: unknown) => (heard[at] = value)));
        for (const [at, [, meaning]] of followed.values.entries())
          expect(heard[at], `value ${at}`).toEqual(meaning(all));
        const fresh = valuesOf(store, define(hasIndexes));
        for (const [at, [live, meaning]] of fresh.values.entries())
          expect(live.get(), `new value ${at}`).toEqual(meaning(all));
        followed.read(all);
      };
      const checkInBatch = (): void => {
        const all = shownIn(model);
        const followed = valuesOf(store, kept);
        for (const [at, [live, meaning]] of followed.values.entries())
          expect(live.get(), `value ${at} in a batch`).toEqual(meaning(all));
        followed.read(all);
      };
      const batchWithReads = (writes: Write[]): void =>
        void store.batch(() => {
          const before = [...heard];
          for (const each of writes) {
            apply(each);
            checkInBatch();
          }
          expect(heard).toEqual(before);
        });
      const failedBatch = (writes: Write[]): void => {
        const before = structuredClone(model);
        const compose = (): never => {
          batchWithReads(writes);
          throw new Error('cancelled');
        };
        expect(() => store.batch(compose)).toThrow('cancelled');
        Object.assign(model, before);
      };
      rows.forEach(apply);
      check();
      for (const [kind, writes] of steps) {
        if (kind === 'unseen') {
          await store.close();
          store = await openStore(options);
          heard = [];
          for (const each of writes) apply({ ...each, isRaw: true });
          await store.flush();
        } else if (kind === 'batch') void store.batch(() => writes.forEach(apply));
        else if (kind === 'batch with reads') batchWithReads(writes);
        else if (kind === 'failed batch') failedBatch(writes);
        else writes.forEach(apply);
        if (kind === 'indexed') await indexed(store);
        check();
      }
      // No entry outlives its row.
      for (const name of Object.keys(IDS) as Name[])
        for (const id of IDS[name]) apply({ name, id, values: null, isRaw: true });
      await indexed(store);
      expect(indexKeysOf(store).filter((key) => !key.startsWith('q\0\0\0'))).toEqual([]);
      await tidy();
    }),
    { numRuns: runs(8), endOnFailure: true },
  );
  // A wrong entry would otherwise be hidden by a scan and a rebuild.
  expect(discard).not.toHaveBeenCalled();
});
