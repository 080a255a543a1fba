/** The mirror's tables have the rows that the app shows, whichever of a parent and its child comes or goes first. */
import { describe, expect, test } from 'vitest';
import { collection, defineCollection, field, ref, storedAs } from '../../../../src/app/collections/index.ts';
import { mirror, type MirrorOptions, type MirrorSource } from '../../../../src/app/mirror/index.ts';
import { open, type Space, type Store } from '../../../../src/index.ts';
import { Random } from '../../../../src/testing/kit/random.ts';
import { SEED } from '../../../support/effort.ts';
import { QUIET, withPostgres } from '../../../support/servers/mirror.ts';
import { hasPostgres } from '../../../support/servers/postgres.ts';
import { afterEachTidy, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const projects = defineCollection('projects', { title: field<string>() });
const tasks = defineCollection('tasks', {
  project: ref(projects, { onDelete: 'cascade' }),
  parent: ref('self', { onDelete: 'cascade' }),
});
const comments = defineCollection('comments', {
  text: '',
  task: storedAs('of', ref(tasks, { onDelete: 'cascade' })),
  answers: ref('self', { onDelete: 'clear' }),
});

/** Writes as a script without the schema does, so a parent need not exist. */
const put = (space: Store | Space, key: string, fields: Record<string, string> = {}) =>
  space.batch(() => {
    for (const [name, value] of Object.entries({ id: key.split('/').at(-1)!, ...fields }))
      space.map(key).set(name, value);
  });

describe.skipIf(!hasPostgres)('references in a mirror', () => {
  const newDatabase = withPostgres();
  const once = (source: MirrorSource, options: MirrorOptions) =>
    mirror(source, { once: true, logger: QUIET, ...options });

  test('random writes and deletes in two spaces give the rows of the app, also with cycles and reloads', async () => {
    const { to, sql } = await newDatabase();
    await using store = await open({ dir: temporaryDir() });
    await store.spaces.enable();
    const spaces = Object.entries({ '': store, team: await store.space('team') });
    const random = Random.of(SEED);
    const id = () => random.pick(['a', 'b', 'c']);
    const fieldsOf = {
      projects: () => ({ title: id() }),
      tasks: () => ({ project: id(), parent: random.chance(0.5) ? id() : '' }),
      comments: () => ({ text: id(), of: id(), answers: id() }),
    };
    const states = new Set<string>();
    for (let round = 0; round < 16; round++) {
      for (let left = round === 0 ? 40 : 5; left > 0; left--) {
        const [[, space], [name, fields]] = [random.pick(spaces), random.pick(Object.entries(fieldsOf))];
        await (random.chance(0.2) ? space.delete(`${name}/${id()}`) : put(space, `${name}/${id()}`, fields()));
      }
      await once(store, { to, collections: [projects, tasks, comments], reload: round % 4 === 3 });
      for (const definition of [tasks, comments] as (typeof tasks)[]) {
        const shown = spaces.flatMap(([space, data]) =>
          ['a', 'b', 'c']
            .flatMap((each) => collection(data, definition).get(each) ?? [])
            .map((row) => ({ space, ...row })),
        );
        const rows = await sql(
          `SELECT jsonb_strip_nulls(to_jsonb(t) - '_generation') AS row FROM hearsay.${definition.name} t ORDER BY space, id`,
        );
        expect(
          rows.map(({ row }) => row),
          `round ${round}`,
        ).toEqual(shown);
        states.add(JSON.stringify(shown));
      }
    }
    expect(states.size).toBeGreaterThan(5);
    await store.spaces.delete('team');
    await once(store, { to, collections: [projects, tasks, comments] });
    expect(await sql(`SELECT key FROM hearsay."~relations" WHERE space = 'team'`)).toEqual([]);
  }, 60_000);

  test('a parent counts under its own prefix, also if it is invalid or has no table', async () => {
    const { to, sql } = await newDatabase();
    await using store = await open({ dir: temporaryDir() });
    for (const user of ['user:1', 'user:2']) {
      await put(store, `${user}/comments/c`, { of: 't\0', answers: 'x'.repeat(10_000) });
      await put(store, `${user}/tasks/t\0`, { project: 'p' });
    }
    await put(store, 'user:2/projects/p');
    await once(store, { to, collections: [comments.under('user:*/')] });
    expect(await sql('SELECT collection, answers FROM hearsay.user_comments')).toEqual([
      { collection: 'user:2/comments', answers: null },
    ]);
  });

  test("a table from before references loses only its orphans, and keeps the user's columns", async () => {
    const { to, sql } = await newDatabase();
    await using store = await open({ dir: temporaryDir() });
    // The comments fill more than one batch, and come before their task.
    await Promise.all(
      Array.from({ length: 2_500 }, (_, i) => put(store, `comments/${i}`, { of: i < 10 ? 'gone' : 't' })),
    );
    await put(store, 'tasks/t', { project: 'p' });
    await put(store, 'projects/p');
    await once(store, { to, collections: [defineCollection('comments', { task: storedAs('of', '') })] });
    await sql("ALTER TABLE hearsay.comments ADD mine text; UPDATE hearsay.comments SET mine = '!'");
    const counts = async () => {
      await once(store, { to, collections: [comments] });
      return sql('SELECT count(*)::int AS rows, count(mine)::int AS mine FROM hearsay.comments');
    };
    expect(await counts()).toEqual([{ rows: 2_490, mine: 2_490 }]);
    await store.delete('projects/p');
    expect(await counts()).toEqual([{ rows: 0, mine: 0 }]);
    await put(store, 'projects/p');
    expect(await counts()).toEqual([{ rows: 2_490, mine: 0 }]);
  }, 60_000);

  test("a row that returns waits for the user's unique index, and stops waiting when it is an orphan again", async () => {
    const { to, sql } = await newDatabase();
    await using store = await open({ dir: temporaryDir() });
    const state = async () => {
      await once(store, { to, collections: [comments] });
      const rows = await sql('SELECT id FROM hearsay.comments UNION ALL SELECT key FROM hearsay.mirror_problems');
      return rows.map(({ id }) => id);
    };
    await state();
    await sql('CREATE UNIQUE INDEX ON hearsay.comments (text)');
    for (const id of ['a', 'b']) await put(store, `comments/${id}`, { text: 'same', of: id });
    await put(store, 'tasks/a');
    expect(await state()).toEqual(['a']);
    await put(store, 'tasks/b');
    expect(await state()).toEqual(['a', 'comments/b']);
    await store.delete('tasks/a');
    expect(await state()).toEqual(['b']);
    await put(store, 'tasks/a');
    expect(await state()).toEqual(['b', 'comments/a']);
    await store.delete('tasks/a');
    expect(await state()).toEqual(['b']);
  }, 60_000);
});
