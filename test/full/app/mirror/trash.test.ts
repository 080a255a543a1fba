/** The mirror leaves out deleted rows, also those in the trash of 0.6.0, and brings them back with a restore. */
import { describe, expect, test } from 'vitest';
import { z } from 'zod';
import { collection, defineCollection, ref } from '../../../../src/app/collections/index.ts';
import { Collections } from '../../../../src/app/mirror/collections.ts';
import type { MirrorOptions } from '../../../../src/app/mirror/index.ts';
import type { Store } from '../../../../src/index.ts';
import { Random } from '../../../../src/testing/kit/random.ts';
import { SEED } from '../../../support/effort.ts';
import { startMirror, withPostgres } from '../../../support/servers/mirror.ts';
import { hasPostgres } from '../../../support/servers/postgres.ts';
import { afterEachTidy, openStore, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

function schemaWith(retentionMs: number | undefined) {
  const options = retentionMs === undefined ? {} : { trash: { retentionMs } };
  const projects = defineCollection('projects', { title: '' }, options);
  const tasks = defineCollection('tasks', { project: ref(projects, { onDelete: 'cascade' }) }, options);
  const comments = defineCollection('comments', {
    text: z.string(),
    stars: 0,
    task: ref(tasks, { onDelete: 'cascade' }),
  });
  const pins = defineCollection('pins', { task: ref(tasks, { onDelete: 'clear' }) });
  return { projects, tasks, comments, pins };
}

const DAY_MS = 86_400_000;
const schema = schemaWith(DAY_MS);
const { projects, tasks, comments, pins } = schema;

const trashAsBefore = (store: Store) => store.map('projects/p').set('~trashed', Date.now());

test('collections without a trash have the signature of earlier releases, so their mirror is not reset', () => {
  const lists = defineCollection('lists', { name: '' });
  const items = defineCollection('items', { list: ref(lists, { onDelete: 'cascade' }) });
  expect(new Collections({ collections: [lists, items] }).signature).toBe(
    'dd4ccf3934350c528582a97632f492a8f09f143bd90e758294ae9c4f8d8a196e',
  );
});

describe.skipIf(!hasPostgres)('a trash in a mirror', () => {
  const newDatabase = withPostgres();

  async function start() {
    const [{ to, sql }, store] = [await newDatabase(), await openStore({ dir: temporaryDir() })];
    collection(store, projects).insert({ id: 'p' });
    collection(store, tasks).insert({ id: 't', project: 'p' });
    collection(store, comments).insert({ id: 'c', task: 't', text: 'Yes' });
    await collection(store, pins).insert({ id: 'x', task: 't' });
    /** Resolves to true if the mirror was reset. */
    async function copy(collections: MirrorOptions['collections'], reload = false): Promise<boolean> {
      await store.flush();
      const running = startMirror(store, { to, collections, reload, once: true });
      await running.done;
      return running.hasLogged('copying all data');
    }
    const column = async (name: string, table: string): Promise<unknown[]> =>
      (await sql(`SELECT ${name} AS value FROM hearsay.${table} ORDER BY 1`)).map(({ value }) => value);
    return { store, sql, copy, column };
  }

  test('random deletes, restores, reused ids, purges and moves give the rows of the app, also with reloads', async () => {
    const { store, sql, copy, column } = await start();
    const random = Random.of(SEED);
    const [allProjects, allTasks] = [collection(store, projects), collection(store, tasks)];
    const parents = [allProjects, allTasks] as (typeof allProjects)[];
    const withAny = (ids: readonly string[], act: (id: string) => unknown) => ids.length > 0 && act(random.pick(ids));
    const shownIn = (rows: { query(): { ids: { get(): readonly string[] } } }) => rows.query().ids.get();
    const trashedIn = (rows: typeof allProjects) => rows.trashed.get().map(({ row }) => row.id);
    const steps = [
      () => allProjects.insert({}),
      () => allProjects.get('p') ?? allProjects.insert({ id: 'p', title: String(random.chance(0.5)) }),
      () => withAny(shownIn(allProjects), (project) => allTasks.insert({ project })),
      () => withAny(shownIn(allTasks), (task) => collection(store, comments).insert({ task, text: '' })),
      () => withAny(shownIn(allTasks), (task) => collection(store, pins).insert({ task })),
      () =>
        withAny(shownIn(allProjects), (project) =>
          allTasks.get('t') ? allTasks.update('t', { project }) : allTasks.insert({ id: 't', project }),
        ),
      () => withAny(trashedIn(allTasks as never), (id) => random.chance(0.5) && allTasks.purge(id)),
      ...parents.map((rows) => () => withAny(shownIn(rows), (id) => rows.delete(id))),
      ...parents.map((rows) => () => withAny(trashedIn(rows), (id) => rows.restore(id))),
    ];
    for (let round = 0; round < 16; round++) {
      for (let left = 8; left > 0; left--) await random.pick(steps)();
      await copy(Object.values(schema), round % 4 === 3);
      for (const definition of Object.values(schema) as (typeof projects)[]) {
        const rows = await sql(
          `SELECT jsonb_strip_nulls(to_jsonb(t) - '_generation' - 'space') AS row FROM hearsay.${definition.name} t ORDER BY id COLLATE "C"`,
        );
        const shown = collection(store, definition).query().get();
        expect(
          rows.map(({ row }) => row),
          `round ${round}`,
        ).toEqual(shown);
      }
      expect(await column('key', 'mirror_problems')).toEqual([]);
    }
  }, 60_000);

  test.each([
    ['is deleted', (store: Store) => collection(store, projects).delete('p')],
    ['is in the trash of 0.6.0', trashAsBefore],
  ])(
    "a parent without a table that %s hides rows and their problems, and a restore loses the user's columns",
    async (_, hide) => {
      const { store, sql, copy, column } = await start();
      for (const id of ['repaired', 'unusable']) collection(store, comments).insert({ id, task: 't', text: 'No' });
      store.map('comments/repaired').set('stars', 'many');
      store.map('comments/unusable').set('text', 7);
      const state = async () => {
        await copy([comments, pins]);
        return [await column('id', 'comments'), await column('task', 'pins'), await column('key', 'mirror_problems')];
      };
      const whole = [['c', 'repaired'], ['t'], ['comments/repaired', 'comments/unusable']];
      expect(await state()).toEqual(whole);
      for (const table of ['comments', 'pins'])
        await sql(`ALTER TABLE hearsay.${table} ADD mine text; UPDATE hearsay.${table} SET mine = '!'`);
      hide(store);
      expect(await state()).toEqual([[], [null], []]);
      collection(store, projects).restore('p');
      expect(await state()).toEqual(whole);
      expect([await column('mine', 'comments'), await column('mine', 'pins')]).toEqual([[null, null], ['!']]);
    },
  );

  test('adding or removing a trash resets the mirror, and another retention does not', async () => {
    const { store, copy, column } = await start();
    trashAsBefore(store);
    for (const [table, id] of [
      ['projects', 'p'],
      ['comments', 'c'],
    ] as const) {
      const state = async (retentionMs?: number) => [
        await copy([schemaWith(retentionMs)[table]]),
        await column('id', table),
      ];
      expect((await state())[1]).toEqual([id]);
      expect([await state(DAY_MS), await state(2 * DAY_MS), await state()]).toEqual([
        [true, []],
        [false, []],
        [true, [id]],
      ]);
    }
  });

  test('a table without a definition has the mark of 0.6.0 in _more until a restore, and no deleted row', async () => {
    const { store, copy, column } = await start();
    const state = async () => {
      await copy(['projects']);
      return [await column('_more', 'projects'), await column('key', 'mirror_problems')];
    };
    trashAsBefore(store);
    expect(await state()).toEqual([[{ '~trashed': expect.any(Number) }], []]);
    collection(store, projects).restore('p');
    expect(await state()).toEqual([[null], []]);
    collection(store, projects).delete('p');
    expect(await state()).toEqual([[], []]);
  });
});
