/** The trash: what it hides, how rules validate it, and how members purge it. The daily delete-model.test.ts has stories of two users. */
import 'fake-indexeddb/auto';
import { writeFile } from 'node:fs/promises';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import * as Y from 'yjs';
import { Clock } from '../../../../crdts/causality/clock.ts';
import type { Actor } from '../../../../crdts/causality/dot.ts';
import { Engine } from '../../../../crdts/engine/engine.ts';
import { ID_SUFFIX, PURGED_SUFFIX, suffixOf } from '../../../../crdts/rows/row-layout.ts';
import { overwrite, removeRecord } from '../../../../crdts/types/register.ts';
import { refusedActions } from '../../../../src/app/accounts/index.ts';
import {
  childCount,
  collection,
  defineCollection,
  type Definition,
  readRows,
  ref,
  type RowDelete,
  rowRules,
  schemaRule,
  unique,
} from '../../../../src/app/collections/index.ts';
import { OrphanRows } from '../../../../src/app/collections/orphans/orphan-rows.ts';
import { HearsayProvider } from '../../../../src/app/documents/yjs.ts';
import { filesOf } from '../../../../src/app/files/index.ts';
import { undoHistory } from '../../../../src/app/live/index.ts';
import { hostOf } from '../../../../crdts/handles/host-owner.ts';
import { PURGE_CLOCKS, PurgeClocks } from '../../../../src/core/replica/trash/purge-clocks.ts';
import { mapAt } from '../../../../src/core/schema/row-records.ts';
import { RewriteBudget } from '../../../../src/core/sync/validation/rewrite-budget.ts';
import { BATCH_OPERATIONS_MAX } from '../../../../src/runtime/node/limits.ts';
import { LocalSpace } from '../../../../src/api/store/space/local-space.ts';
import { open as openPage } from '../../../../src/browser/open.ts';
import { generateKey, issueToken, type OpenOptions, restore, type Store, type Write } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { openLeaf, openMember, openProxied } from '../../../support/features/files.ts';
import { indexed, reading } from '../../../support/features/indexes.ts';
import { fakeLocalStorage } from '../../../support/browser/local-storage.ts';
import { type Proxy, startProxy } from '../../../support/network/proxy.ts';
import { spacesOption } from '../../../support/features/spaces.ts';
import { afterEachTidy, codeThrown, later, openStore, temporaryDir, until } from '../../../support/stores.ts';

Object.assign(globalThis, { localStorage: fakeLocalStorage(), WebSocket });
afterEachTidy();
afterEach(() => void vi.restoreAllMocks());

const DAY_MS = 86_400_000;
const key = generateKey();

function define(retentionMs = 30 * DAY_MS) {
  const trash = { retentionMs };
  const projects = defineCollection('projects', { name: unique(''), owner: '' }, { trash, documents: ['body'] });
  const tasks = defineCollection(
    'tasks',
    { title: '', rank: 0, project: ref(projects, { onDelete: 'cascade' }) },
    { trash, indexes: ['rank'], search: ['title'], files: ['files'] },
  );
  const comments = defineCollection('comments', { text: '', task: ref(tasks, { onDelete: 'cascade' }) });
  const pins = defineCollection('pins', { project: ref(projects, { onDelete: 'clear' }) });
  return { projects, tasks, comments, pins };
}
type Schema = ReturnType<typeof define>;
const SCHEMA = define();

const tablesOf = (store: Store, { projects, tasks, comments, pins } = SCHEMA) => ({
  projects: collection(store, projects),
  tasks: collection(store, tasks),
  comments: collection(store, comments),
  pins: collection(store, pins),
});

/** Uses other definitions, so that the store does not learn of a trash from this. */
async function fill(store: Store, taskCount = 2): Promise<void> {
  const plain = (name: string) =>
    collection(store, defineCollection(name, { name: '', title: '', rank: 0, project: '', task: '' }));
  const [projects, tasks, comments] = [plain('projects'), plain('tasks'), plain('comments')];
  for (const id of ['p', 'q']) void projects.insert({ id, name: id });
  for (let rank = 0; rank < taskCount; rank++) {
    void tasks.insert({ id: `t${rank}`, title: 'Tea', rank, project: 'p' });
    void comments.insert({ id: `c${rank}`, task: `t${rank}` });
  }
  void tasks.insert({ id: 'other', title: 'Tea', rank: taskCount, project: 'q' });
  await plain('pins').insert({ id: 'pin', project: 'p' });
}
const REST = ['pins/pin', 'projects/q', 'tasks/other'];
const isPurged = (store: Pick<Store, 'keys'>): boolean => [...store.keys()].join() === REST.join();

const yes = () => true;
const rulesOf = (schema: Schema, other: object = {}) =>
  Object.values<Definition>(schema as never).flatMap((definition) => [
    schemaRule(definition),
    rowRules(definition, { insert: yes, update: yes, delete: yes, ...Reflect.get(other, definition.name) }),
  ]);
const tokenOf = (user: string, quotaBytes?: number) => issueToken(key, { user, write: [''], quotaBytes });
const resultOf = async (write: Write | undefined): Promise<string> =>
  (await write!).replicated({ copies: 1 }).then(
    () => 'accepted',
    (error: Error) => error.message,
  );
const listedOn = (store: Store) =>
  refusedActions(store, Object.values(SCHEMA))
    .get()
    .flatMap(({ rows }) => rows.map(({ kind, id }) => `${kind} ${id}`));

/** Ann reaches the member through `proxy`, and Bob directly. */
async function setUp(validate: OpenOptions['validate'], taskCount?: number) {
  const { member, proxy } = await openProxied({ key, validate });
  await fill(member, taskCount);
  const ann = await openLeaf(proxy.url, { token: tokenOf('ann') });
  const bob = await openLeaf(`ws://127.0.0.1:${member.port}`, { token: tokenOf('bob') });
  return { member, proxy, ann, bob };
}

describe.each(['with', 'without'])('in one store, %s its indexes', (how) => {
  async function open(taskCount?: number) {
    const store = await openStore();
    await fill(store, taskCount);
    const tables = tablesOf(store);
    if (how === 'with') await indexed(store);
    return { store, ...tables };
  }

  test('a delete writes one mark, which hides the row and all below it until a restore or an undo', async () => {
    const { store, projects, tasks, comments, pins } = await open();
    const values = [
      projects.query({ include: { n: childCount(SCHEMA.tasks) } }).ids,
      tasks.query({ orderBy: 'rank', limit: 1 }).ids,
      tasks.count({ search: 'tea' }),
      comments.count(),
      pins.count({ where: { project: 'p' } }),
    ];
    for (const value of values) value.subscribe(() => {});
    const shown = () => values.map((value) => value.get());
    const [before, hidden] = [shown(), [['q'], ['other'], 1, 0, 0]];
    const history = undoHistory(store, { groupMs: 0 });
    expect((await projects.delete('p')).dots).toHaveLength(1);
    expect([shown(), tasks.count().get(), projects.count().get()]).toEqual([hidden, 1, 1]);
    expect([projects.get('p'), projects.editable('p', 'name').get(), pins.get('pin')?.project]).toEqual([
      undefined,
      undefined,
      undefined,
    ]);
    expect([projects, tasks, comments].flatMap(({ problems }) => problems.get() as unknown[])).toEqual([]);
    expect(projects.trashed.get()).toEqual([{ row: { id: 'p', name: 'p', owner: '' }, trashedMs: expect.any(Number) }]);
    expect([tasks.trashed.get(), (await projects.delete('p')).dots]).toEqual([[], []]);
    for (const [act, expected] of [
      [history.undo, before],
      [history.redo, hidden],
      [() => projects.restore('p'), before],
      [history.undo, hidden],
    ] as const) {
      await act();
      expect([shown(), projects.trashed.get().length]).toEqual([expected, Number(expected === hidden)]);
    }
  });

  test('a trashed row under a trashed parent is listed once that is restored, and stays in the trash', async () => {
    const { projects, tasks } = await open();
    await tasks.delete('t0');
    const listed = () => tasks.trashed.get().map(({ row }) => row.id);
    expect([listed(), tasks.count().get(), tasks.count({ range: { rank: { lt: 2 } } }).get()]).toEqual([['t0'], 2, 1]);
    await projects.delete('p');
    expect(listed()).toEqual([]);
    await projects.restore('p');
    expect([listed(), tasks.query().ids.get()]).toEqual([['t0'], ['other', 't1']]);
  });

  test('a trashed row keeps its id and its unique value, and takes no new children', async () => {
    const { projects, tasks } = await open();
    await projects.delete('p');
    expect(() => projects.insert({ name: 'p' })).toThrow('a row in the trash has this value');
    expect(() => projects.insert({ id: 'p' })).toThrow('is in the trash');
    expect([codeThrown(() => tasks.insert({ project: 'p' })), projects.getBy('name', 'p')]).toEqual([
      'InvalidRow',
      undefined,
    ]);
    await tasks.update('t0', { project: 'q' });
    expect(tasks.query().ids.get()).toEqual(['other', 't0']);
  });

  test('a purge is final, and the store removes the children, documents and files', async () => {
    const { store, projects, pins } = await open(250);
    await store.register('projects/p/body').set('text');
    await filesOf(store).put('tasks/t1/files/a', Uint8Array.of(1));
    const history = undoHistory(store);
    expect((await projects.purge('p')).dots).toEqual([]);
    await projects.delete('p');
    expect(codeThrown(() => store.batch(() => projects.purge('p')))).toBe('InvalidOption');
    void projects.purge('p');
    expect([codeThrown(() => projects.restore('p')), codeThrown(() => projects.insert({ id: 'p' }))]).toEqual([
      'NotFound',
      'RowExists',
    ]);
    await until(() => isPurged(store));
    expect([history.undo(), store.map('pins/pin').has('project')]).toEqual([undefined, false]);
    await projects.insert({ id: 'p', name: 'p' });
    expect(pins.get('pin')?.project).toBeUndefined();
  });
});

test('rows that their device has purged before it synced are not listed as unsaved', async () => {
  const { member, proxy, ann } = await setUp(undefined, 0);
  const { projects, tasks, comments } = tablesOf(ann);
  tablesOf(member);
  proxy.cut();
  for (let at = 0; at < 250; at++) {
    void tasks.insert({ id: `t${at}`, project: 'p' });
    void comments.insert({ task: `t${at}` });
  }
  await projects.delete('p');
  await projects.purge('p');
  const refresh = Reflect.get(LocalSpace.prototype, 'refresh');
  // The device sees each slice, but is never in sync at the moment when it looks.
  vi.spyOn(OrphanRows.prototype, 'markSaved').mockImplementation(() => {});
  vi.spyOn(LocalSpace.prototype, 'refresh').mockImplementation(async function (this: LocalSpace, ...args) {
    await ann.synced();
    return refresh.apply(this, args);
  });
  proxy.mend();
  await until(() => isPurged(member) && isPurged(ann));
  expect(listedOn(ann)).toEqual([]);
});

test('a delete has no limit on children, and neither the list of the trash nor a query reads the hidden rows', async () => {
  const store = await openStore();
  await fill(store, 3_000);
  const { projects, tasks } = tablesOf(store);
  await tasks.delete('t5');
  await indexed(store);
  expect(reading(store, () => tasks.trashed.get().length)).toEqual({ result: 1, rowCount: 1 });
  await projects.delete('p');
  await indexed(store);
  const first = reading(store, () => tasks.query({ orderBy: 'rank', limit: 1 }).ids.get());
  expect(first.result).toEqual(['other']);
  expect(first.rowCount).toBeLessThanOrEqual(2);
});

test('purgeMany takes only the given rows of the trash, in few batches, and notifies once', async () => {
  const { member, ann } = await setUp(rulesOf(SCHEMA), 250);
  const { tasks } = tablesOf(ann);
  const ids = Array.from({ length: 250 }, (_, at) => `t${at}`);
  await ann.batch(() => ids.map(tasks.delete));
  const listener = vi.fn<() => void>();
  later(tasks.trashed.subscribe(listener));
  expect(tasks.trashed.get()).toHaveLength(250);
  listener.mockClear();
  const purged = tasks.purgeMany([...ids.slice(1), 't1', 'other', 'absent']);
  expect(listener).toHaveBeenCalledTimes(1);
  expect(tasks.trashed.get().map(({ row }) => row.id)).toEqual(['t0']);
  expect(await purged).toHaveLength(3);
  await eventually(() => expect([...member.keys('comments/')]).toEqual(['comments/c0']));
  expect(tasks.get('other')).toBeDefined();
  expect(listedOn(ann)).toEqual([]);
  expect(codeThrown(() => tasks.purgeMany('t0' as never))).toBe('InvalidOption');
  expect(codeThrown(() => ann.batch(() => void tasks.purgeMany(['t0'])))).toBe('InvalidOption');
});

test('purgeMany splits rows that are too large for one batch', async () => {
  const store = await openStore();
  const rows = collection(store, defineCollection('wide', {}, { trash: { retentionMs: DAY_MS } }));
  const ids = ['a', 'b', 'c'];
  for (const id of ids) {
    void rows.insert({ id });
    for (let at = 0; at < 0.4 * BATCH_OPERATIONS_MAX; at++) void store.map(`wide/${id}`).set(`f${at}`, 1);
    await rows.delete(id);
  }
  expect(await rows.purgeMany(ids)).toHaveLength(3);
  expect([...store.keys()]).toEqual([]);
});

test('a wrong option, and the calls of a trash without one, are errors', async () => {
  for (const trash of [true, null, {}, { retentionMs: -1 }, { retentionMs: '30d' }])
    expect(codeThrown(() => defineCollection('a', {}, { trash } as never))).toBe('InvalidOption');
  const { comments } = tablesOf(await openStore());
  for (const call of [() => comments.trashed, () => comments.restore('a'), () => comments.purge('a')])
    expect(call).toThrow('has no trash');
});

describe.each([
  ['rules', rulesOf(SCHEMA)],
  ['no rules', undefined],
])('with %s', (_, validate) => {
  test('work that meets a delete is saved, and is there after a restore on another device', async () => {
    const { member, proxy, ann, bob } = await setUp(validate);
    const [hers, his] = [tablesOf(ann), tablesOf(bob)];
    proxy.cut();
    await hers.tasks.update('t0', { title: 'Mate' });
    await hers.comments.insert({ id: 'late', task: 't0' });
    await ann.register('projects/p/body').set('text');
    await resultOf(his.projects.delete('p'));
    proxy.mend();
    await filesOf(ann).put('tasks/t0/files/a', Uint8Array.of(1));
    await until(() => hers.projects.trashed.get().length === 1 && ann.status().device?.isSaved === true);
    expect(await resultOf(hers.projects.restore('p'))).toBe('accepted');
    await until(() => his.comments.get('late') !== undefined && bob.has('tasks/t0/files/a'));
    expect([his.tasks.get('t0')?.title, member.has('projects/p/body'), listedOn(ann)]).toEqual(['Mate', true, []]);
  });

  test.each(['tasks', 'comments'])('one of the %s that arrives during a purge is listed as unsaved', async (name) => {
    const { member, proxy, ann, bob } = await setUp(validate, 150);
    const [hers, his] = [tablesOf(ann), tablesOf(bob)];
    tablesOf(member);
    proxy.cut();
    // Whatever the order of the purge, some of these tasks outlast its first slice.
    const tasks = Array.from({ length: name === 'tasks' ? 0 : 150 }, (_, at) => `t${at}`);
    if (name === 'tasks') await hers.tasks.insert({ id: 'late', title: 'An hour of work', project: 'p' });
    for (const task of tasks) void hers.comments.insert({ id: `late-${task}`, task });
    const late = name === 'tasks' ? ['late'] : tasks.map((task) => `late-${task}`).sort();
    await ann.flush();
    const refresh = Reflect.get(LocalSpace.prototype, 'refresh');
    vi.spyOn(LocalSpace.prototype, 'refresh').mockImplementation(async function (this: LocalSpace, ...args) {
      if ([...member.keys('tasks/')].length < 150) {
        proxy.mend();
        await ann.synced();
        await until(() => ann.status().device?.isSaved === true || listedOn(ann).length > 0);
      }
      return refresh.apply(this, args);
    });
    await resultOf(his.projects.delete('p'));
    await his.projects.purge('p');
    await until(() => !member.has('projects/p') && [...member.keys('comments/c')].length === 0);
    await until(() => listedOn(ann).length === late.length);
    expect(listedOn(ann).sort()).toEqual(late.map((id) => `insert ${id}`));
    expect([...member.keys(`${name}/late`)]).toHaveLength(validate === undefined ? late.length : 0);
    const refused = refusedActions(ann, Object.values(SCHEMA));
    await Promise.all(refused.get().map(({ id }) => refused.dismiss(id)));
    await until(() => isPurged(member));
  });

  test('the undo of a delete stands although an earlier edit of the row is refused', async () => {
    const { member, proxy, ann } = await setUp(rulesOf(SCHEMA, { tasks: { update: () => 'No.' } }));
    const { tasks } = tablesOf(ann);
    const history = undoHistory(ann);
    proxy.cut();
    await tasks.update('t0', { title: 'Coffee' });
    await tasks.delete('t0');
    await history.undo();
    proxy.mend();
    await ann.synced();
    await eventually(() => expect(listedOn(ann)).toEqual(['update t0']));
    expect(tablesOf(member).tasks.get('t0')?.title).toBe('Tea');
  });

  test('an insert can be undone after the undo of its delete', async () => {
    const { member, ann } = await setUp(validate);
    const [{ projects }, history] = [tablesOf(ann), undoHistory(ann, { groupMs: 0 })];
    await projects.insert({ id: 'r', name: 'r' });
    await projects.delete('r');
    for (const step of ['undo', 'undo', 'redo', 'redo', 'undo', 'undo'] as const)
      expect(await resultOf(history[step]())).toBe('accepted');
    expect([member.has('projects/r'), history.canUndo.get()]).toEqual([false, false]);
  });

  test('the undo of an insert keeps a row that somebody else has restored', async () => {
    const { member, ann, bob } = await setUp(validate);
    const history = undoHistory(ann);
    await tablesOf(ann).projects.insert({ id: 'r', name: 'r' });
    await until(() => bob.has('projects/r'));
    await tablesOf(bob).projects.delete('r');
    await resultOf(tablesOf(bob).projects.restore('r'));
    await until(() => ann.map('projects/r').get('~trashed') === false);
    await history.undo();
    await ann.synced();
    expect(tablesOf(member).projects.get('r')?.name).toBe('r');
  });

  test.each(['restore', 'undo'])('a late %s is listed, and a late delete is not', async (how) => {
    const { member, proxy, ann, bob } = await setUp(validate);
    const [hers, his] = [tablesOf(ann), tablesOf(bob)];
    tablesOf(member);
    const history = undoHistory(ann);
    await resultOf((how === 'undo' ? hers : his).projects.delete('p'));
    await until(() => [hers, his].every(({ projects }) => projects.trashed.get().length === 1));
    proxy.cut();
    await (how === 'undo' ? history.undo() : hers.projects.restore('p'));
    await hers.tasks.delete('t0');
    await resultOf(his.projects.purge('p'));
    await until(() => isPurged(member));
    const counts: number[] = [];
    hers.tasks.count().subscribe((count) => counts.push(count));
    proxy.mend();
    await until(() => listedOn(ann).length > 0 && hers.projects.get('p') === undefined);
    await ann.synced();
    expect([listedOn(ann), counts]).toEqual([['restore p'], [2, 1]]);
  });
});

describe('work that arrives under a purged row stays for its device', () => {
  const LEFT = ['comments/late', 'pins/pin', 'projects/q', 'tasks/late', 'tasks/other', 'tasks/t1'];
  const urlOf = ({ port }: Store): string => `ws://127.0.0.1:${port}`;
  const openAnn = (dir: string, url: string) => openStore({ dir, role: 'leaf', join: [url], token: tokenOf('ann') });
  const liveRecordsIn = (store: Store, { start, end }: typeof PURGE_CLOCKS) =>
    [...hostOf(store).context!.observed!.engine.records(start, end)].filter(([, { entries }]) =>
      entries.some(({ kind }) => kind === 'live'),
    );
  const hasFlags = (store: Store): boolean => [...store.keys()].some((each) => store.map(each).has('~purged'));

  /** Returns the directory of Ann's device, which has worked below the project and has not sent that. */
  async function workOffline(proxy: Proxy): Promise<string> {
    const dir = temporaryDir();
    const ann = await openAnn(dir, proxy.url);
    await ann.synced();
    proxy.cut();
    await until(() => ann.status().links.length === 0);
    const { tasks, comments } = tablesOf(ann);
    await tasks.insert({ id: 'late', title: 'An hour of work', project: 'p' });
    await comments.insert({ id: 'late', task: 't0' });
    await tasks.update('t1', { title: 'Mate', rank: 7 });
    await ann.close();
    proxy.mend();
    return dir;
  }

  /** The device closes before it looks at its rows. */
  async function upload(dir: string, member: Store): Promise<void> {
    expect(member.has('tasks/late')).toBe(false);
    const ann = await openAnn(dir, urlOf(member));
    await until(() => member.map('tasks/t1').get('title') === 'Mate');
    await ann.close();
  }

  async function expectHandedBack(dir: string, member: Store): Promise<void> {
    await until(() => !hasFlags(member));
    expect([...member.keys()]).toEqual(LEFT);
    expect(member.map('tasks/t1').toObject()).toEqual({ title: 'Mate', rank: 7, '~edited': true });
    const ann = await openAnn(dir, urlOf(member));
    tablesOf(ann);
    await until(() => listedOn(ann).length === 3);
    expect(listedOn(ann).sort()).toEqual(['insert late', 'insert late', 'update t1']);
    const refused = refusedActions(ann, Object.values(SCHEMA));
    await Promise.all(refused.get().map(({ id }) => refused.dismiss(id)));
    // A collection removes the leftovers that it reads, once the end of the purge has reached the device.
    await until(() => !hasFlags(ann));
    tablesOf(ann).tasks.get('t1');
    await until(() => isPurged(member) && liveRecordsIn(member, PURGE_CLOCKS).length === 0);
  }

  test.each(['stayed', 'was away'])('while the purge waits, and the member that %s carries it out', async (who) => {
    const dirs = [temporaryDir(), temporaryDir()] as const;
    const one = await openProxied({ dir: dirs[0], key });
    const two = await openProxied({ dir: dirs[1], key, join: [one.proxy.url] });
    await until(() => [one, two].every(({ member }) => member.status().members.length === 2));
    // The holder with the lower id has the first turn.
    const isOneFirst = one.member.status().node < two.member.status().node;
    const [{ member, proxy }, away] = isOneFirst === (who === 'stayed') ? [one, two] : [two, one];
    await away.member.close();
    await fill(member);
    tablesOf(member);
    const dir = await workOffline(proxy);
    const { projects } = tablesOf(await openLeaf(proxy.url, { token: tokenOf('bob') }));
    await projects.delete('p');
    await resultOf(projects.purge('p'));
    await upload(dir, member);
    tablesOf(await openMember({ dir: dirs[away === one ? 0 : 1], key, join: [proxy.url] }));
    await expectHandedBack(dir, member);
  });

  test.each(['a call', 'the retention'])('while a purge by %s is interrupted', async (cause) => {
    const options = { dir: temporaryDir(), key };
    const { member: first, proxy } = await openProxied(options);
    await fill(first, 150);
    const dir = await workOffline(proxy);
    const refresh = Reflect.get(LocalSpace.prototype, 'refresh');
    const stalled = new Promise<void>((resolve) =>
      vi.spyOn(LocalSpace.prototype, 'refresh').mockImplementation(async function (this: LocalSpace, ...args) {
        if (first.map('tasks/t0').has('id')) return refresh.apply(this, args);
        resolve();
        throw new Error('The member stops after its first slice.');
      }),
    );
    const { projects } = tablesOf(first, cause === 'a call' ? SCHEMA : define(0));
    await projects.delete('p');
    if (cause === 'a call') await projects.purge('p');
    await stalled;
    await first.close();
    vi.restoreAllMocks();
    // Without the schema, nothing goes on.
    const member = await openMember(options);
    expect(['projects/p', 'tasks/t0'].map((each) => member.map(each).has('~purged'))).toEqual([true, true]);
    await upload(dir, member);
    tablesOf(member);
    await expectHandedBack(dir, member);
  });

  test('also if a device that was offline repeats the purge', async () => {
    const { member, proxy } = await openProxied({ key });
    await fill(member);
    const dir = await workOffline(proxy);
    const bob = await openLeaf(proxy.url, { token: tokenOf('bob') });
    const { projects } = tablesOf(bob);
    await resultOf(projects.delete('p'));
    proxy.cut();
    const result = resultOf(projects.purge('p'));
    tablesOf(member, define(0));
    await until(() => isPurged(member));
    await upload(dir, member);
    proxy.mend();
    expect(await result).toBe('accepted');
    await expectHandedBack(dir, member);
  });

  /** Purges the project on a member that does not know the schema, so that its children stay for now. */
  async function beginPurge(member: Store): Promise<void> {
    await member.batch(() => [member.delete('projects/p'), member.map('projects/p').field('~purged').flag().enable()]);
  }

  test('so do a file and an addition, but not the earlier ones', async () => {
    const { member, ann, bob } = await setUp(undefined);
    const change = async (store: Store, name: string, amount: number): Promise<void> => {
      const row = store.map('tasks/t0');
      await filesOf(store).put(`tasks/t0/files/${name}`, Uint8Array.of(1));
      await store.batch(() => [row.field('views').counter().add(amount), row.field('~edited').flag().enable()]);
      await store.synced();
      await until(() => member.has(`tasks/t0/files/${name}`));
    };
    await change(bob, 'early', 10);
    await beginPurge(member);
    await change(ann, 'late', 1);
    tablesOf(member);
    await until(() => !hasFlags(member));
    expect([...member.keys('tasks/t')]).toEqual(['tasks/t0', 'tasks/t0/files/late']);
    expect(member.map('tasks/t0').toObject()).toEqual({ views: 1, '~edited': true });
  });

  test('also if the clock is too large for one value', async () => {
    const member = await openMember();
    await fill(member);
    const { engine } = hostOf(member).context!.observed!;
    const gaps = new Clock();
    for (let n = 1; n < 1_200_000; n += 2) gaps.add('somebody' as Actor, n);
    engine.complete(gaps);
    await beginPurge(member);
    await member.batch(() => [
      member.map('tasks/late').set('id', 'late'),
      member.map('tasks/late').set('project', 'p'),
    ]);
    tablesOf(member);
    await until(() => !hasFlags(member));
    expect([...member.keys('tasks/')]).toEqual(['tasks/late', 'tasks/other']);
  });

  test('a repeated purge does not cut short one that waits', async () => {
    const { member, proxy, ann } = await setUp(undefined);
    const { projects } = tablesOf(ann);
    await resultOf(projects.delete('p'));
    proxy.cut();
    const result = resultOf(projects.purge('p'));
    await beginPurge(member);
    proxy.mend();
    await result;
    tablesOf(member);
    await until(() => !hasFlags(member));
    expect([...member.keys()]).toEqual(REST);
  });

  test('a device pays for the clocks of its purges, and waits while its budget is spent', async () => {
    const { member, ann } = await setUp(undefined);
    const gaps = new Clock();
    for (let n = 1; n < 10_000; n += 2) gaps.add('somebody' as Actor, n);
    hostOf(member).context!.observed!.engine.complete(gaps);
    const charge = vi.spyOn(RewriteBudget.prototype, 'chargeForPurge');
    await resultOf(ann.map('outside').field('~purged').flag().enable());
    await resultOf(tablesOf(ann).projects.delete('p'));
    await resultOf(tablesOf(ann).projects.purge('p'));
    expect(charge.mock.calls.map(([bytes]) => bytes > 10_000)).toEqual([false, true]);

    let nowMs = 0;
    const budget = new RewriteBudget(new Map(), 'ann', () => nowMs);
    const allowed = () =>
      [ID_SUFFIX, PURGED_SUFFIX].map((path) => budget.allows([{ path, entries: [], causalContext: null }]));
    budget.chargeForPurge(4_000_000);
    expect(allowed()).toEqual([true, false]);
    nowMs += 2_000;
    expect(allowed()).toEqual([true, true]);
  });

  test.each([
    ['a clock is missing', 'vpk', removeRecord],
    ['a clock is malformed', 'vpk', (path: string) => overwrite(path, Uint8Array.of(255), 0)],
    ["a flag's record is malformed", 'vpf', (path: string) => overwrite(path, Uint8Array.of(255), 0)],
  ])('if %s, the purge ends with a warning, and leaves the children', async (_, kind, damage) => {
    const warn = vi.fn();
    const member = await openMember({ logger: { debug() {}, info() {}, warn, error() {} } });
    await fill(member);
    await beginPurge(member);
    const paths = liveRecordsIn(member, PURGE_CLOCKS).map(([path]) => path);
    await hostOf(member).write(paths.filter((path) => path.includes(kind)).map(damage));
    tablesOf(member);
    await until(() => !hasFlags(member) && liveRecordsIn(member, PURGE_CLOCKS).length === 0);
    expect(warn).toHaveBeenCalledWith({ key: 'projects/p' }, expect.stringContaining('clock of a purge'));
    expect(member.has('tasks/t0')).toBe(true);
  });

  test('a member that stops just after a purge removes its clock at the next start', async () => {
    const dir = temporaryDir();
    const first = await openMember({ dir });
    await fill(first);
    vi.spyOn(PurgeClocks.prototype, 'unused').mockReturnValue([]);
    await beginPurge(first);
    tablesOf(first);
    await until(() => isPurged(first));
    await first.close();
    vi.restoreAllMocks();
    const member = await openMember({ dir });
    await until(() => liveRecordsIn(member, PURGE_CLOCKS).length === 0);
  });

  test('a reference that a refusal has brought back is not such work', async () => {
    const { member, proxy, ann } = await setUp(() => 'No moves.');
    proxy.cut();
    const result = resultOf(tablesOf(ann).tasks.update('t0', { project: 'q' }));
    await beginPurge(member);
    proxy.mend();
    expect(await result).toContain('No moves.');
    tablesOf(member);
    await until(() => !hasFlags(member));
    expect([...member.keys()]).toEqual(REST);
  });

  test('a flag that an earlier release has accepted has no clock, and takes all children', async () => {
    const member = await openMember();
    await fill(member);
    vi.spyOn(PurgeClocks.prototype, 'added').mockImplementationOnce(() => {});
    await beginPurge(member);
    expect(liveRecordsIn(member, PURGE_CLOCKS)).toEqual([]);
    tablesOf(member);
    await until(() => isPurged(member));
  });
});

test('the delete rule validates the whole trash, and the hidden rows keep their own rules', async () => {
  const asked: unknown[] = [];
  const projects = {
    update: () => false,
    delete: ({ user, action }: RowDelete<never>) => asked.push(action) > 0 && (user === 'ann' || action === 'trash'),
  };
  const { ann, bob } = await setUp(rulesOf(SCHEMA, { projects, comments: { delete: () => 'Not yours.' } }));
  const [hers, his] = [tablesOf(ann), tablesOf(bob)];
  expect(await resultOf(bob.map('projects/p').field('~purged').flag().enable())).toContain('purged');
  await bob.synced();
  expect(await resultOf(his.projects.delete('p'))).toBe('accepted');
  for (const act of [() => his.projects.restore('p'), () => his.projects.purge('p'), () => his.comments.delete('c0')]) {
    expect(await resultOf(act())).not.toBe('accepted');
    await until(() => his.projects.trashed.get().length === 1);
  }
  await until(() => hers.projects.trashed.get().length === 1);
  expect(await resultOf(hers.projects.restore('p'))).toBe('accepted');
  expect(asked).toEqual(['trash', 'restore', 'erase', 'restore']);
});

test('a refused purge is listed as one, with the documents of its row', async () => {
  const rule = { delete: ({ action }: RowDelete<never>) => action !== 'erase' };
  const { member, ann } = await setUp(rulesOf(SCHEMA, { projects: rule }));
  const provider = new HearsayProvider(member, 'projects/p/body', new Y.Doc());
  provider.doc.getText('text').insert(0, 'Tea');
  await provider.saved();
  provider.destroy();
  await until(() => ann.has('projects/p/body'));
  const { projects } = tablesOf(ann);
  await resultOf(projects.delete('p'));
  await resultOf(projects.purge('p'));
  await ann.synced();
  expect(refusedActions(ann, Object.values(SCHEMA)).get()).toMatchObject([
    { rows: [{ id: 'p', kind: 'purge', values: {} }], documents: [], writes: [] },
  ]);
  await resultOf(ann.delete('projects/q'));
  await ann.synced();
  expect(listedOn(ann)).toEqual(['purge p', 'delete q']);
});

test('a rule sees what the trash hides only if it asks for that', async () => {
  const seen: unknown[] = [];
  const insert = ({ reader }: RowDelete<never>) =>
    seen.push(
      [false, true].map(
        (includesTrash) => readRows(reader, SCHEMA.tasks, { includesTrash }).filter({ project: 'p' }).length,
      ),
    ) > 0;
  const { ann } = await setUp(rulesOf(SCHEMA, { pins: { insert } }));
  await tablesOf(ann).projects.delete('p');
  await resultOf(tablesOf(ann).pins.insert({}));
  expect(seen).toEqual([[0, 2]]);
});

test('a purge that meets a saved restore is refused, and two purges are both accepted', async () => {
  const { member, proxy, ann, bob } = await setUp(rulesOf(SCHEMA));
  const [hers, his] = [tablesOf(ann), tablesOf(bob)];
  for (const [concurrent, result] of [
    [his.projects.restore, 'restored it'],
    [(id: string) => (void his.projects.restore(id), his.projects.delete(id)), 'restored it'],
    [his.projects.purge, 'accepted'],
  ] as const) {
    await resultOf(his.projects.delete('p'));
    await until(() => hers.projects.trashed.get().length === 1);
    proxy.cut();
    const late = resultOf(hers.projects.purge('p'));
    await resultOf(concurrent('p'));
    proxy.mend();
    expect(await late).toContain(result);
    if (result === 'accepted') continue;
    await his.projects.restore('p');
    await until(() => hers.tasks.count().get() === 3);
  }
  await until(() => isPurged(member));
});

test('a stale purge of a row without dependents is refused too', async () => {
  const todos = defineCollection('todos', {}, { trash: { retentionMs: DAY_MS } });
  const { member, proxy } = await openProxied({ key, validate: rowRules(todos, { delete: yes }) });
  const theirs = collection(member, todos);
  await theirs.insert({ id: 't' });
  await theirs.delete('t');
  const ann = await openLeaf(proxy.url, { token: tokenOf('ann') });
  const hers = collection(ann, todos);
  proxy.cut();
  const late = resultOf(hers.purge('t'));
  await theirs.restore('t');
  await theirs.delete('t');
  proxy.mend();
  expect([await late, theirs.trashed.get().length]).toEqual([expect.stringContaining('restored it'), 1]);
  await ann.synced();
  expect(refusedActions(ann, [todos]).get()).toMatchObject([{ rows: [{ id: 't', kind: 'purge' }] }]);
});

test('a delete of a row whose insert is refused leaves no mark, so the row can be entered again', async () => {
  const { member, proxy, ann, bob } = await setUp(rulesOf(SCHEMA));
  const hers = tablesOf(ann).projects;
  proxy.cut();
  await hers.insert({ id: 'new', name: 'taken' });
  const result = resultOf(hers.delete('new'));
  await resultOf(tablesOf(bob).projects.insert({ id: 'his', name: 'taken' }));
  proxy.mend();
  expect(await result).toBe('accepted');
  await until(() => listedOn(ann).length > 0 && !ann.has('projects/new'));
  expect([listedOn(ann), hers.trashed.get(), member.has('projects/new')]).toEqual([['insert new'], [], false]);
  expect(await resultOf(hers.insert({ id: 'new', name: 'free' }))).toBe('accepted');
  expect(tablesOf(member).projects.get('new')?.name).toBe('free');
});

test('a delete that reaches a member before its row waits for that row', async () => {
  const options = { key, validate: rulesOf(SCHEMA) };
  const { member, proxy } = await openProxied(options);
  const line = await startProxy(member.port!);
  later(() => line.close());
  const { member: other, proxy: otherProxy } = await openProxied({ ...options, join: [proxy.url] });
  await until(() => other.status().members.length === 2);
  for (const each of [proxy, otherProxy]) each.cut();
  await until(() => other.status().links.length === 0);
  const dir = temporaryDir();
  const openAt = (url: string) => openStore({ dir, role: 'leaf', join: [url], token: tokenOf('ann') });
  await tablesOf(member).projects.insert({ id: 'p', name: 'p' });
  let ann = await openAt(line.url);
  await until(() => ann.has('projects/p'));
  line.cut();
  await ann.close();
  ann = await openAt(`ws://127.0.0.1:${other.port}`);
  const result = resultOf(tablesOf(ann).projects.delete('p'));
  await until(() => ann.status().links.length > 0);
  await ann.refresh('other', { r: 1 });
  proxy.mend();
  expect(await result).toBe('accepted');
  await until(() => other.has('projects/p'));
  expect(tablesOf(other).projects.trashed.get()).toHaveLength(1);
});

test('a device cannot end a purge that waits for a member', async () => {
  const options = { key, validate: rulesOf(SCHEMA) };
  const member = await openMember(options);
  const url = `ws://127.0.0.1:${member.port}`;
  const other = await openMember({ ...options, join: [url] });
  await fill(member);
  await until(() => member.status().members.length === 2);
  await other.close();
  const ann = await openLeaf(url, { token: tokenOf('ann') });
  const { projects } = tablesOf(ann);
  await projects.delete('p');
  expect(await resultOf(projects.purge('p'))).toBe('accepted');
  expect(await resultOf(ann.delete('projects/p'))).toContain('still being purged');
  expect(member.map('projects/p').has('~purged')).toBe(true);
});

test('members remove the part of a document that the purging device lacked', async () => {
  const notes = defineCollection('notes', {}, { trash: { retentionMs: DAY_MS }, documents: ['text'] });
  const { member, proxy } = await openProxied({ key, validate: schemaRule(notes) });
  await collection(member, notes).insert({ id: 'n' });
  const { delete: remove, purge } = collection(await openLeaf(proxy.url, { token: tokenOf('ann') }), notes);
  proxy.cut();
  await member.register('notes/n/text').set('unseen');
  await Promise.all([remove('n'), purge('n')]);
  proxy.mend();
  await until(() => [...member.keys()].length === 0);
});

test('at a full quota, a user can delete, restore and purge', async () => {
  const member = await openMember({ key, validate: rulesOf(SCHEMA) });
  await fill(member);
  const { projects } = tablesOf(await openLeaf(`ws://127.0.0.1:${member.port}`, { token: tokenOf('ann', 1) }));
  for (const call of [projects.delete, projects.restore, projects.delete, projects.purge])
    expect(await resultOf(call('p'))).toBe('accepted');
  await until(() => isPurged(member));
});

test.each(['a follower tab', 'a leaf that has restarted'])(
  'in %s, a delete falls with a refused move out',
  async (where) => {
    const { member, proxy } = await openProxied({ key, validate: rulesOf(SCHEMA, { tasks: { update: () => false } }) });
    await fill(member);
    const options = { join: [proxy.url], token: tokenOf('ann') };
    const dir = temporaryDir();
    const open = async (): Promise<Store> => {
      if (where !== 'a follower tab') return openStore({ ...options, dir, role: 'leaf' });
      const tab = await openPage({ ...options, name: 'moves' });
      later(() => tab.close());
      return tab;
    };
    let ann = await open();
    if (where === 'a follower tab') ann = await open();
    await until(() => tablesOf(ann).tasks.count().get() === 3);
    proxy.cut();
    void tablesOf(ann).tasks.update('t0', { project: 'q' });
    if (where !== 'a follower tab') ann = await ann.close().then(open);
    const result = resultOf(tablesOf(ann).projects.delete('p'));
    proxy.mend();
    expect(await result).toContain('depends on an earlier change');
    await until(() => tablesOf(ann).tasks.get('t0')?.project === 'p');
    expect(await resultOf(tablesOf(ann).projects.delete('p'))).toBe('accepted');
  },
);

test.each([false, true])('an undo leaves a concurrent restore standing (deleted again: %s)', async (isDeletedAgain) => {
  const { member, proxy, ann, bob } = await setUp(undefined);
  await tablesOf(member).projects.delete('p');
  await until(() => [ann, bob].every((store) => tablesOf(store).projects.get('p') === undefined));
  const [{ projects }, history] = [tablesOf(ann), undoHistory(ann, { groupMs: 0 })];
  proxy.cut();
  for (const store of [ann, bob]) await tablesOf(store).projects.restore('p');
  await bob.synced();
  proxy.mend();
  await ann.synced();
  if (isDeletedAgain) await projects.delete('p');
  while (history.undo() !== undefined) await ann.synced();
  expect(projects.get('p')).toBeDefined();
});

describe('after the retention', () => {
  const AT_ONCE = define(0);
  const realNow = Date.now;
  const setClockAhead = (ms: number) => vi.spyOn(Date, 'now').mockImplementation(() => realNow() + ms);
  /** The purge of a row that is due shows that the member has looked at the one before it. */
  const purgeProbe = async (store: Store): Promise<void> => {
    await store.map('tasks/probe').field('~purged').flag().enable();
    await until(() => !store.has('tasks/probe'));
  };
  /** Resolves once a member has put off a purge. */
  function watchPostponement() {
    let resolve = (): void => {};
    const promise = new Promise<void>((each) => (resolve = each));
    const log = (_: object, message: string): void => void (message.includes('cannot purge') && resolve());
    return { postponed: promise, logger: { debug: log, info: log, warn: log, error: log } };
  }

  test('a member purges by its rules, in a named space too, and no reader sees a part of the children', async () => {
    const member = await openMember({ key, validate: rulesOf(AT_ONCE), spaces: spacesOption() });
    await member.spaces.enable({ copies: 1 });
    const team = (await member.space('team')) as unknown as Store;
    await fill(team, 300);
    const token = issueToken(key, { user: 'ann', spaces: [{ name: 'team', mode: 'write' }] });
    const ann = await openLeaf(`ws://127.0.0.1:${member.port}`, { token, space: 'team' });
    const { projects, comments, tasks } = tablesOf(ann, AT_ONCE);
    const counts: number[] = [];
    await until(() => comments.count().get() === 300);
    comments.count().subscribe((count) => counts.push(count));
    await projects.delete('p');
    await until(() => isPurged(team) && isPurged(ann));
    expect([counts, listedOn(ann), tasks.problems.get()]).toEqual([[300, 0], [], []]);
  });

  test('the time runs from when the member gets the mark, across restarts, and anew after a restore from a backup', async () => {
    const dir = temporaryDir();
    const start = (where: string) => openStore({ dir: where, validate: rulesOf(SCHEMA) });
    let store = await start(dir);
    await fill(store);
    await store.map('projects/p').set('~trashed', 1);
    const backup = `${temporaryDir()}/backup`;
    await writeFile(backup, store.backup());
    await store.close();
    setClockAhead(29 * DAY_MS);
    store = await start(dir);
    await purgeProbe(store);
    expect(store.has('comments/c0')).toBe(true);
    await store.close();
    setClockAhead(31 * DAY_MS);
    store = await start(dir);
    await until(() => isPurged(store));

    const copy = `${temporaryDir()}/copy`;
    await restore({ dir: copy, files: [backup], keepId: true });
    store = await start(copy);
    await purgeProbe(store);
    expect(store.has('comments/c0')).toBe(true);
    await store.close();
    setClockAhead(62 * DAY_MS);
    store = await start(copy);
    await until(() => isPurged(store));
  });

  test.each(['rules', 'program'])('the time starts anew if a trash leaves the %s and returns', async (where) => {
    const dir = temporaryDir();
    const plain = { ...SCHEMA, projects: defineCollection('projects', { name: '', owner: '' }) } as unknown as Schema;
    const start = async (days: number, schema: Schema): Promise<Store> => {
      setClockAhead(days * DAY_MS);
      const store = await openStore({ dir, validate: where === 'rules' ? rulesOf(schema) : undefined });
      if (where === 'rules') return store;
      collection(store, schema.projects);
      if (schema === SCHEMA) tablesOf(store);
      else collection(store, defineCollection('tasks', {}, { trash: { retentionMs: DAY_MS } }));
      return store;
    };
    for (const [days, schema] of [
      [0, SCHEMA],
      [1, plain],
      [40, SCHEMA],
    ] as const) {
      const store = await start(days, schema);
      if (days === 0) await fill(store).then(() => tablesOf(store).projects.delete('p'));
      await purgeProbe(store);
      expect(store.has('comments/c0')).toBe(true);
      await store.close();
    }
    const store = await start(71, SCHEMA);
    await until(() => isPurged(store));
  });

  test('a start with a wall clock that is behind does not shorten the time', async () => {
    const dir = temporaryDir();
    for (const aheadMs of [0, -60 * DAY_MS, 0]) {
      setClockAhead(aheadMs);
      const store = await openStore({ dir, validate: rulesOf(SCHEMA) });
      if (!store.has('projects/p')) await fill(store).then(() => tablesOf(store).projects.delete('p'));
      await purgeProbe(store);
      expect(tablesOf(store).projects.trashed.get()).toHaveLength(1);
      await store.close();
    }
  });

  test('a mark in the future does not keep a row', async () => {
    const store = await openMember({ validate: rulesOf(AT_ONCE) });
    await fill(store);
    await store.map('projects/p').set('~trashed', Date.now() * 1_000);
    await until(() => isPurged(store));
  });

  test('the rules purge under a prefix, also if the program uses the collection', async () => {
    const store = await openMember({ validate: rulesOf(AT_ONCE) });
    tablesOf(store, AT_ONCE);
    await store.batch(() => [store.map('u/projects/p').set('id', 'p'), store.map('u/projects/p').set('~trashed', 1)]);
    await until(() => !store.has('u/projects/p'));
  });

  test('the rules purge under a prefix, although the program uses that collection without a trash', async () => {
    const store = await openMember({ validate: rulesOf(SCHEMA) });
    const row = store.map('u/projects/p');
    await store.batch(() => [row.set('id', 'p'), row.set('~trashed', Date.now())]);
    collection(store, defineCollection('projects', { name: '' }).under('u/'));
    await store.batch(() => [store.delete('u/projects/p'), row.field('~purged').flag().enable()]);
    await until(() => !store.has('u/projects/p'));
  });

  test('a restore that arrives during a purge stays, so that its device can list it as unsaved', async () => {
    const store = await openStore();
    await fill(store);
    tablesOf(store);
    const row = store.map('projects/p');
    await store.batch(() => [
      store.delete('projects/p'),
      row.field('~purged').flag().enable(),
      row.set('~trashed', false),
    ]);
    await until(() => !row.has('~purged'));
    expect([row.toObject(), store.has('tasks/t0')]).toEqual([{ '~trashed': false }, false]);
  });

  test('the flag of a late purge does not take a new row with the same id', async () => {
    const store = await openStore();
    await fill(store);
    const { tasks } = tablesOf(store);
    await store.map('projects/p').field('~purged').flag().enable();
    await until(() => !store.map('projects/p').has('~purged'));
    expect(tasks.count().get()).toBe(3);
  });

  test('nothing is purged while another member is away, and its restore and its move stand', async () => {
    const { postponed, logger } = watchPostponement();
    const { member, proxy } = await openProxied({ key, logger });
    const other = await openStore({ storage: 'memory', key, join: [proxy.url], logger });
    await fill(member);
    await collection(member, defineCollection('projects', { name: '' })).insert({ id: 'r', name: 'r' });
    for (const id of ['p', 'r']) await member.with({ w: 'all' }).map(`projects/${id}`).set('~trashed', 1);
    await until(() => other.map('projects/r').has('~trashed') && member.status().members.length === 2);
    proxy.cut();
    const [first, second] = [member, other].sort((a, b) => (a.status().node < b.status().node ? -1 : 1)) as [
      Store,
      Store,
    ];
    await second.map('projects/r').set('~trashed', false);
    await second.map('tasks/t0').set('project', 'q');
    const { projects, comments } = tablesOf(first, AT_ONCE);
    await postponed;
    expect(projects.trashed.get()).toHaveLength(2);
    proxy.mend();
    await until(() => !first.has('projects/p') && !second.has('projects/p'));
    expect([projects.query().ids.get(), comments.query().ids.get()]).toEqual([['q', 'r'], ['c0']]);
  });

  test('a member warns while a purge waits for one that it has not heard for a week', async () => {
    const { postponed, logger } = watchPostponement();
    const { member, proxy } = await openProxied({ key, logger });
    const other = await openStore({ storage: 'memory', key, join: [proxy.url], logger });
    await fill(member);
    await member.with({ w: 'all' }).map('projects/p').set('~trashed', 1);
    const hasHeard = (store: Store): boolean => store.status().members.some(({ peer }) => peer?.heardMs);
    await until(() => other.map('projects/p').has('~trashed') && hasHeard(member) && hasHeard(other));
    proxy.cut();
    const first = member.status().node < other.status().node ? member : other;
    const isWarning = async (): Promise<boolean> =>
      (await first.metrics()).includes('hearsay_warnings{kind="trash"} 1');
    tablesOf(first, AT_ONCE);
    await postponed;
    expect(await isWarning()).toBe(false);
    setClockAhead(DAY_MS);
    expect(await isWarning()).toBe(false);
    setClockAhead(8 * DAY_MS);
    expect(await isWarning()).toBe(true);
    proxy.mend();
    await eventually(async () => expect([isPurged(first), await isWarning()]).toEqual([true, false]));
  });

  test('a member that stops during a purge finishes it after its restart', async () => {
    const dir = temporaryDir();
    let store = await openStore({ dir, validate: rulesOf(AT_ONCE) });
    await fill(store, 1_000);
    await store.map('projects/p').set('~trashed', 1);
    for await (const _ of store.watch('tasks/')) break;
    await store.close();
    // Without the schema, nothing goes on.
    store = await openStore({ dir });
    expect([store.has('tasks/t999'), store.map('projects/p').has('id')]).toEqual([true, false]);
    await store.close();
    store = await openStore({ dir, validate: rulesOf(AT_ONCE) });
    await until(() => isPurged(store));
  });
});

test('the slices of a purge do not read the children that earlier slices have erased', async () => {
  const store = await openStore();
  await fill(store, 2_000);
  const { projects } = tablesOf(store);
  await projects.delete('p');
  const reads = vi.spyOn(Engine.prototype, 'read');
  later(() => reads.mockRestore());
  await projects.purge('p');
  await until(() => isPurged(store));
  const [first, last] = ['t0', 't999'].map((id) => {
    const reference = mapAt(`tasks/${id}`) + suffixOf('project', 'register');
    return reads.mock.calls.filter(([path]) => path === reference).length;
  });
  expect(last).toBeGreaterThan(0);
  // There are 20 slices.
  expect(first).toBeLessThan(last! + 10);
});
