/** The undo of inserts, deletes and restores of rows, which adds and removes marks. */
import 'fake-indexeddb/auto';
import { describe, expect, test } from 'vitest';
import { refusedWrites } from '../../../../src/app/accounts/index.ts';
import {
  collection,
  counter,
  defineCollection,
  ref,
  rowRules,
  set,
  stock,
  unique,
} from '../../../../src/app/collections/index.ts';
import { undoHistory } from '../../../../src/app/live/index.ts';
import { open as openTab } from '../../../../src/browser/index.ts';
import { generateKey, issueToken, type Store } from '../../../../src/index.ts';
import { fakeLocalStorage } from '../../../support/browser/local-storage.ts';
import { eventually } from '../../../support/eventually.ts';
import { openLeaf, openProxied } from '../../../support/features/files.ts';
import { afterEachTidy, codeThrown, later, openStore, until } from '../../../support/stores.ts';
import { workOf } from '../../../support/work.ts';

afterEachTidy();

const projects = defineCollection('projects', { name: unique(''), author: '', votes: counter() });
const tasks = defineCollection('tasks', {
  title: '',
  author: '',
  tags: set<string>(),
  project: ref(projects, { onDelete: 'cascade' }),
});
const notes = defineCollection('notes', { project: ref(projects, { onDelete: 'clear' }) });
const goods = defineCollection('goods', { left: stock() });

const appOn = (store: Store) => ({
  store,
  projects: collection(store, projects),
  tasks: collection(store, tasks),
  notes: collection(store, notes),
  goods: collection(store, goods),
});
type App = ReturnType<typeof appOn>;

const shown = ({ projects, tasks, notes, goods }: App): string =>
  JSON.stringify([projects.query().get(), tasks.query().get(), notes.query().get(), goods.query().get()]);

async function filled(store: Store): Promise<App> {
  const app = appOn(store);
  await store.batch(() => {
    for (const id of ['p', 'q']) void app.projects.insert({ id, name: id, author: 'ann', votes: 2 });
    void app.tasks.insert({ id: 't', title: 'Tea', author: 'bob', tags: ['new'], project: 'p' });
    void app.notes.insert({ id: 'n', project: 'p' });
  });
  return app;
}

let tabCount = 0;

async function followerTab(): Promise<Store> {
  Object.assign(globalThis, { localStorage: fakeLocalStorage() });
  const name = `undo rows ${++tabCount}`;
  const [leader, follower] = [await openTab({ name }), await openTab({ name })];
  later(() => Promise.all([follower.close(), leader.close()]));
  return follower;
}

type Act = (app: App) => unknown;

const edit: Act = ({ projects }) => projects.update('p', { name: 'edited', votes: { add: 3 } });
const remove: Act = ({ projects }) => projects.delete('p');
const restore: Act = ({ projects }) => projects.restore('p');
const replace: Act = ({ projects }) => projects.insert({ id: 'p', name: 'other', votes: 7 });
const insert: Act = ({ projects }) => projects.insert({ id: 'r', name: 'r' });
const move =
  (project: string): Act =>
  (app) =>
    app.tasks.update('t', { project });
const addChild =
  (project: string, id = 'u'): Act =>
  (app) =>
    app.tasks.insert({ id, project });
const deliver: Act = ({ goods }) => goods.insert({ id: 'g', left: 5 });
const take: Act = ({ goods }) => goods.update('g', { left: { take: 2 } });
const discontinue: Act = ({ goods }) => goods.delete('g');

/** Each is a list of batches. */
const STORIES: Record<string, Act[][]> = {
  'a cascade': [[edit], [remove]],
  'an edit and a delete': [[edit, remove]],
  'an edit of a child and a delete': [[({ tasks }) => tasks.update('t', { title: 'Milk', tags: [] }), remove]],
  'a move out and a delete': [[move('q'), remove]],
  'two deletes': [[({ tasks }) => tasks.delete('t'), remove, ({ projects }) => projects.delete('q')]],
  'a delete and an insert of its id': [[remove, replace]],
  'an edit, a delete and an insert of its id': [[edit, remove, replace, addChild('p', 't')]],
  'one id in several steps': [[edit], [remove], [replace], [addChild('p', 't')], [edit], [remove], [replace]],
  'an insert of a parent and a child': [[insert, addChild('r')]],
  'an insert and a move into it': [[insert, move('r')]],
  'an insert of a child and a delete of its parent': [[addChild('p'), remove]],
  'an insert, a move into it and its delete': [[insert, move('r'), ({ projects }) => projects.delete('r')]],
  'a restore': [[remove], [restore]],
  'a restore and a move out': [[remove], [restore, move('q')]],
  'a cleared reference that is set anew': [[remove], [({ notes }) => notes.update('n', { project: 'q' })]],
};

const STOCK_STORIES: Record<string, Act[][]> = {
  'a stock': [[deliver], [take], [discontinue], [deliver], [take]],
  'a take and a delete': [[deliver], [take, discontinue]],
  'a take, a delete and an insert of its id': [[deliver], [take, discontinue, deliver]],
};

describe.each([
  ['a member', () => openStore(), { ...STORIES, ...STOCK_STORIES }, true],
  ['a follower tab whose writes are pending', followerTab, STORIES, false],
  ['a follower tab whose writes are durable', followerTab, STORIES, true],
])('in %s', (_, open, stories, isAwaited) => {
  test.each(Object.entries(stories))('undo and redo pass through the states of %s', async (_name, batches) => {
    const app = await filled(await open());
    const history = undoHistory(app.store, { groupMs: 0 });
    const states = [shown(app)];
    for (const acts of batches) {
      const write = app.store.batch(() => acts.map((act) => act(app)));
      if (isAwaited) await write;
      states.push(shown(app));
    }
    for (const revert of [history.undo, history.redo, history.undo, history.redo]) {
      for (const state of states.reverse().slice(1)) {
        const write = revert();
        if (isAwaited) await write;
        expect([write?.skipped, shown(app)]).toEqual([[], state]);
      }
      expect(revert()).toBeUndefined();
    }
    await app.store.flush();
    expect(shown(app)).toBe(states.at(-1));
  });
});

describe('on a member', () => {
  async function setUp() {
    const app = await filled(await openStore());
    const history = undoHistory(app.store, { groupMs: 0 });
    await app.store.register('earlier').set(1);
    return { ...app, app, history, earlier: () => app.store.register('earlier').get() };
  }

  test('an undone insert is in the trash', async () => {
    const { app, projects, history } = await setUp();
    await insert(app);
    await history.undo();
    expect(projects.trashed.get().map(({ row }) => row.id)).toEqual(['r']);
  });

  test('a history records a delete whose cascade reaches its prefixes', async () => {
    const { app, store, tasks } = await setUp();
    const history = undoHistory(store, { prefixes: ['tasks/'] });
    await remove(app);
    await history.undo();
    expect(tasks.get('t')?.project).toBe('p');
  });

  test('a batch that inserts a row and deletes it is no step', async () => {
    const { app, store, goods, history, earlier } = await setUp();
    await store.batch(() => [deliver(app), discontinue(app)]);
    await history.undo();
    expect([goods.get('g'), earlier()]).toEqual([undefined, undefined]);
  });

  test('a delete that is written in slices is one step', async () => {
    const { app, store, tasks, history } = await setUp();
    for (let from = 0; from < 2_100; from += 700)
      await store.batch(() => Array.from({ length: 700 }, (_, i) => addChild('p', `${from + i}`)(app)));
    await remove(app);
    const counts = [history.undo, history.redo, history.undo].map((revert) => (void revert(), tasks.count().get()));
    expect(counts).toEqual([2_101, 0, 2_101]);
  });

  test('the undo of a purged row says so, and leaves the step before it to the next call', async () => {
    const { app, projects, history, earlier } = await setUp();
    await remove(app);
    await projects.purge('p');
    expect([history.undo()?.skipped, projects.get('p'), earlier()]).toEqual([['projects/p'], undefined, 1]);
    await history.undo();
    expect(earlier()).toBeUndefined();
  });

  test.each<[string, Act]>([
    ['its unique value is taken', ({ projects }) => projects.update('q', { name: 'p' })],
    ['its parent is missing', ({ projects }) => projects.delete('q')],
  ])('an undo throws once if %s', async (cause, act) => {
    const app = await filled(await openStore());
    await move('q')(app);
    const prefixes = ['earlier', cause.includes('parent') ? 'tasks/' : 'projects/p'];
    const history = undoHistory(app.store, { prefixes, groupMs: 0 });
    await app.store.register('earlier').set(1);
    await (cause.includes('parent') ? app.tasks.delete('t') : remove(app));
    await act(app);
    const before = shown(app);
    expect([codeThrown(history.undo), shown(app), app.store.has('earlier')]).toEqual(['InvalidRow', before, true]);
    await history.undo();
    expect(app.store.has('earlier')).toBe(false);
  });
});

describe('under row rules', () => {
  /** Users insert only in their own name. The author of a row and the moderator may delete it. */
  async function setUp(user: string) {
    const key = generateKey();
    type Own = { user: string | null; before: { author: string }; after: { author: string; title?: string } };
    const rules = {
      insert: ({ user, after }: Omit<Own, 'before'>) => after.author === user,
      update: ({ after }: Own) => (after.title ?? '').length < 20 || 'Too long.',
      delete: ({ user, before }: Omit<Own, 'after'>) => before.author === user || user === 'mod',
    };
    const validate = [rowRules(projects, rules), rowRules(tasks, rules), rowRules(notes, {}), rowRules(goods, {})];
    const { member, proxy } = await openProxied({ key, validate });
    const server = await filled(member);
    const app = appOn(await openLeaf(proxy.url, { token: issueToken(key, { user, write: [''] }) }));
    await until(() => app.notes.get('n') !== undefined);
    const offline = async (act: () => unknown): Promise<void> => {
      proxy.cut();
      await until(() => app.store.status().links.length === 0);
      await act();
      proxy.mend();
      await app.store.synced();
    };
    const reasons = (): string[] => [
      ...new Set(
        refusedWrites(app.store)
          .get()
          .map(({ reason }) => reason),
      ),
    ];
    return { server, app, offline, reasons, history: undoHistory(app.store, { groupMs: 0 }) };
  }

  test("a moderator undoes her delete of others' rows", async () => {
    const { server, app, history, reasons } = await setUp('mod');
    const before = shown(server);
    await remove(app);
    await until(() => server.projects.get('p') === undefined);
    await history.undo();
    await eventually(() => expect([shown(server), reasons()]).toEqual([before, []]));
  });

  test('the undo of a delete stands although an earlier edit is refused', async () => {
    const { server, app, offline, history, reasons } = await setUp('ann');
    const before = shown(server);
    await offline(() => [
      app.tasks.update('t', { title: 'A title that is much too long' }),
      remove(app),
      history.undo(),
    ]);
    await eventually(() => expect([shown(server), shown(app), reasons()]).toEqual([before, before, ['Too long.']]));
  });

  test('a tag that was removed concurrently stays removed after an undone delete', async () => {
    const { server, app, offline, history, reasons } = await setUp('ann');
    await offline(() => [remove(app), history.undo(), server.tasks.update('t', { tags: [] })]);
    await eventually(() =>
      expect([server.tasks.get('t')?.tags, app.tasks.get('t')?.tags, reasons()]).toEqual([[], [], []]),
    );
  });

  test('an undone insert does not hide the tag that a refused edit had removed from the earlier row', async () => {
    const { server, app, offline, history, reasons } = await setUp('mod');
    app.tasks.update('t', { title: 'A title that is too long', tags: [] }).catch(() => {});
    await until(() => reasons().length > 0 && app.tasks.get('t')?.title === 'Tea');
    await offline(() => [
      app.tasks.delete('t'),
      app.tasks.insert({ id: 't', author: 'mod', project: 'p' }),
      history.undo(),
      history.undo(),
    ]);
    await eventually(() => expect([server.tasks.get('t')?.tags, app.tasks.get('t')?.tags]).toEqual([['new'], ['new']]));
  });

  test('a redone delete does not hide the tag that a refused edit had removed from the later row', async () => {
    const { server, app, offline, history, reasons } = await setUp('mod');
    await app.tasks.delete('t');
    await app.tasks.insert({ id: 't', title: 'Jam', author: 'mod', tags: ['own'], project: 'p' });
    await app.store.synced();
    app.tasks.update('t', { title: 'A title that is too long', tags: [] }).catch(() => {});
    await until(() => reasons().length > 0 && app.tasks.get('t')?.title === 'Jam');
    const titles: unknown[] = [];
    await offline(() => {
      for (const revert of [history.undo, history.undo, history.redo, history.redo]) {
        void revert();
        titles.push(app.tasks.get('t')?.title);
      }
    });
    expect(titles).toEqual([undefined, 'Tea', undefined, 'Jam']);
    await app.store.synced();
    expect([server.tasks.get('t')?.tags, app.tasks.get('t')?.tags]).toEqual([['own'], ['own']]);
  });

  test('an offline undo is refused and listed if its unique value was taken meanwhile', async () => {
    const { server, app, offline, history, reasons } = await setUp('ann');
    await remove(app);
    await until(() => server.projects.get('p') === undefined);
    await offline(() => [server.projects.update('q', { name: 'p' }), history.undo()]);
    await eventually(() => expect([reasons().length, app.projects.get('p')]).toEqual([1, undefined]));
    expect(server.projects.duplicates.get()).toEqual([]);
  });

  test('a row that was moved into an undone insert returns with its restore', async () => {
    const { server, app, offline, history } = await setUp('ann');
    await app.projects.insert({ id: 'r', name: 'r', author: 'ann' });
    await until(() => server.projects.get('r') !== undefined);
    await offline(() => [move('r')(server), history.undo()]);
    await until(() => server.projects.trashed.get().length === 1);
    await server.projects.restore('r');
    expect(server.tasks.get('t')?.project).toBe('r');
  });
});

test('the undo of many deletes in one batch takes linear work', async () => {
  const workFor = async (count: number): Promise<number> => {
    const { store, projects } = appOn(await openStore({ storage: 'memory' }));
    const ids = Array.from({ length: count }, (_, at) => `p${at}`);
    await store.batch(() => ids.forEach((id) => void projects.insert({ id, name: id })));
    const history = undoHistory(store);
    await store.batch(() => ids.forEach((id) => void projects.delete(id)));
    const work = workOf(() => void history.undo());
    expect(projects.count().get()).toBe(count);
    return work;
  };
  expect((await workFor(400)) / (await workFor(100))).toBeLessThan(5);
});
