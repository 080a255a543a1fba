/** Deleted rows: what a delete hides, how rules validate it, and how members purge it. */
import 'fake-indexeddb/auto';
import { writeFile } from 'node:fs/promises';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import * as Y from 'yjs';
import { Clock, clockOf } from '../../../../crdts/causality/clock.ts';
import { PURGED_SUFFIX, suffixOf } from '../../../../crdts/rows/row-layout.ts';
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
  counter,
  set,
} from '../../../../src/app/collections/index.ts';
import { HearsayProvider } from '../../../../src/app/documents/yjs.ts';
import { filesOf } from '../../../../src/app/files/index.ts';
import { undoHistory } from '../../../../src/app/live/index.ts';
import { mapAt } from '../../../../src/core/schema/row-records.ts';
import { BATCH_OPERATIONS_MAX } from '../../../../src/runtime/node/limits.ts';
import { PendingWrites } from '../../../../src/runtime/node/pending-writes.ts';
import { open as openPage } from '../../../../src/browser/open.ts';
import { generateKey, issueToken, type OpenOptions, restore, type Store, type Write } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { openLeaf, openMember, openProxied } from '../../../support/features/files.ts';
import { indexed, reading } from '../../../support/features/indexes.ts';
import { fakeLocalStorage } from '../../../support/browser/local-storage.ts';
import { startProxy } from '../../../support/network/proxy.ts';
import { spacesOption } from '../../../support/features/spaces.ts';
import { afterEachTidy, codeThrown, later, openStore, temporaryDir, until } from '../../../support/stores.ts';
import { keyRange, nameAt, keyPrefix } from '../../../../crdts/encoding/path.ts';
import { accessOf } from '../../../../src/api/access/contract.ts';
import { hasLiveEntry } from '../../../../crdts/records/record.ts';
import { addMark } from '../../../../crdts/deletes/mark.ts';
import { DELETES_OF_AN_ID_MAX } from '../../../../src/core/replica/trash/purger.ts';
import { removalsUnder } from '../../../../crdts/handles/host.ts';
import { turnOn } from '../../../../crdts/types/toggle.ts';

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

/** The keys that have a value or a mark on the disk, whether or not they are shown. */
function storedKeys(store: Pick<Store, 'keys'>): string[] {
  const { start, end } = keyRange('');
  const records = [...accessOf(store).shared.replica!.records(start, end)];
  return [...new Set(records.flatMap(([path, { entries }]) => (hasLiveEntry(entries, 0) ? nameAt(path, 0) : [])))];
}
const isPurged = (store: Pick<Store, 'keys'>): boolean => storedKeys(store).join() === REST.join();
const FORCE = { force: true };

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

  test('a delete hides the row and all below it until a restore or an undo', async () => {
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
    await projects.delete('p');
    expect([...store.keys()]).toEqual(REST);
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

  test('a deleted row frees its id and its unique value, and takes no new children', async () => {
    const { projects, tasks, pins } = await open();
    await projects.delete('p');
    expect([codeThrown(() => tasks.insert({ project: 'p' })), projects.getBy('name', 'p')]).toEqual([
      'InvalidRow',
      undefined,
    ]);
    await projects.insert({ id: 'r', name: 'p' });
    expect(() => projects.restore('p')).toThrow('another row has this value');
    expect(tasks.count().get()).toBe(1);
    await projects.insert({ id: 'p', name: 'new' });
    expect([tasks.count().get(), pins.get('pin')?.project, projects.trashed.get()]).toEqual([1, undefined, []]);
    await projects.delete('p');
    await projects.restore('p');
    expect([projects.get('p')?.name, tasks.count().get()]).toEqual(['new', 1]);
  });

  test('a row cannot return under a missing parent, or by itself if it went with one', async () => {
    const { projects, tasks } = await open();
    await tasks.delete('t0');
    await projects.delete('p');
    expect([codeThrown(() => tasks.restore('t0')), codeThrown(() => tasks.restore('t1'))]).toEqual([
      'InvalidRow',
      'NotFound',
    ]);
  });

  test('a purge erases the row with its documents, and with force also its children and their files', async () => {
    const { store, projects, pins } = await open(250);
    await store.register('projects/p/body').set('text');
    await filesOf(store).put('tasks/t1/files/a', Uint8Array.of(1));
    const history = undoHistory(store);
    expect((await projects.purge('p')).dots).toEqual([]);
    await projects.delete('p');
    expect(codeThrown(() => store.batch(() => projects.purge('p')))).toBe('InvalidOption');
    void projects.purge('p');
    expect(
      accessOf(store)
        .shared.replica!.read(mapAt('projects/p') + suffixOf('name', 'register'))
        .entries.map(({ kind }) => kind),
    ).not.toContain('live');
    expect([codeThrown(() => projects.restore('p')), projects.trashed.get(), history.undo()?.skipped]).toEqual([
      'NotFound',
      [],
      ['projects/p'],
    ]);
    await until(() => !storedKeys(store).includes('projects/p/body'));
    expect(storedKeys(store)).toContain('tasks/t1/files/a');
    await projects.purge('p', FORCE);
    await until(() => isPurged(store));
    await projects.insert({ id: 'p', name: 'p' });
    expect(pins.get('pin')?.project).toBeUndefined();
  });
});

test('a batch deletes what it has written before, and keeps what it writes after', async () => {
  const store = await openStore();
  const rows = collection(store, defineCollection('rows', { votes: counter(), tags: set<string>() }));
  await store.batch(() => {
    rows.insert({ id: 'a', votes: 5, tags: ['old'] });
    rows.update('a', { votes: { add: 1 } });
    rows.delete('a');
    expect(rows.get('a')).toBeUndefined();
    rows.insert({ id: 'a', votes: 2, tags: ['new'] });
    expect(rows.get('a')).toEqual({ id: 'a', votes: 2, tags: ['new'] });
  });
  await rows.update('a', { votes: { add: 1 } });
  expect(rows.get('a')).toEqual({ id: 'a', votes: 3, tags: ['new'] });
});

test('an id that is deleted again and again keeps only its last deletes', async () => {
  const store = await openStore();
  const rows = collection(store, defineCollection('rows', { n: 0 }));
  for (let n = 0; n < 3 * DELETES_OF_AN_ID_MAX; n++) await Promise.all([rows.insert({ id: 'a', n }), rows.delete('a')]);
  const values = () => accessOf(store).shared.replica!.read(mapAt('rows/a') + suffixOf('n', 'register')).entries;
  await until(() => values().filter(({ kind }) => kind === 'live').length === DELETES_OF_AN_ID_MAX);
  await rows.restore('a');
  expect(rows.get('a')).toEqual({ id: 'a', n: 3 * DELETES_OF_AN_ID_MAX - 1 });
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
  await projects.purge('p', FORCE);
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
  await store.batch(() => projects.restore('p'));
  await until(() => tasks.count().get() === 3_000);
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
  const purged = tasks.purgeMany([...ids.slice(1), 't1', 'other', 'absent'], FORCE);
  expect(listener).toHaveBeenCalledTimes(1);
  expect(tasks.trashed.get().map(({ row }) => row.id)).toEqual(['t0']);
  expect(await purged).toHaveLength(3);
  await eventually(() =>
    expect(storedKeys(member).filter((key) => key.startsWith('comments/'))).toEqual(['comments/c0']),
  );
  expect(tasks.get('other')).toBeDefined();
  expect(listedOn(ann)).toEqual([]);
  expect(codeThrown(() => tasks.purgeMany('t0' as never))).toBe('InvalidOption');
  expect(codeThrown(() => ann.batch(() => void tasks.purgeMany(['t0'])))).toBe('InvalidOption');
});

test('a purge takes rows that are too large for one batch', async () => {
  const store = await openStore();
  const rows = collection(store, defineCollection('wide', {}, { trash: { retentionMs: DAY_MS } }));
  const ids = ['a', 'b', 'c'];
  for (const id of ids) {
    void rows.insert({ id });
    for (let at = 0; at < 0.4 * BATCH_OPERATIONS_MAX; at++) void store.map(`wide/${id}`).set(`f${at}`, 1);
    await rows.delete(id);
  }
  await rows.purgeMany(ids);
  await until(() => storedKeys(store).length === 0);
});

test('a restore brings back the row that was deleted last, although another one is newer', async () => {
  const store = await openStore();
  const rows = collection(store, defineCollection('rows', { name: '', tags: set<string>() }));
  await rows.insert({ id: 'a', name: 'old', tags: ['old'] });
  const history = undoHistory(store, { groupMs: 0 });
  await rows.delete('a');
  await rows.insert({ id: 'a', name: 'new', tags: ['new'] });
  await history.undo();
  await history.undo();
  const old = rows.get('a');
  await rows.delete('a');
  expect(rows.trashed.get().map(({ row }) => row)).toEqual([old]);
  await rows.restore('a');
  expect([old?.name, rows.get('a')]).toEqual(['old', old]);
});

test('a delete removes a map without id that is listed as a problem', async () => {
  const store = await openStore();
  const rows = collection(store, defineCollection('rows', { name: '' }));
  await store.map('rows/a').set('name', 'Tea');
  expect(rows.problems.get()).toHaveLength(1);
  await rows.delete('a');
  expect([rows.problems.get(), storedKeys(store)]).toEqual([[], []]);
});

test("a plain write to a deleted row's key does not take its id", async () => {
  const store = await openStore();
  const rows = collection(store, defineCollection('rows', { name: '', note: '' }));
  await rows.insert({ id: 'a', name: 'Tea' });
  await rows.delete('a');
  await store.map('rows/a').set('note', 'Late');
  await rows.insert({ id: 'a', name: 'Rice' });
  expect([rows.get('a'), rows.problems.get()]).toEqual([{ id: 'a', name: 'Rice', note: '' }, []]);
});

test('the later slices of a large delete are written although the store is overloaded', async () => {
  const store = await openStore();
  await fill(store, 1_100);
  const { projects } = tablesOf(store);
  vi.spyOn(PendingWrites.prototype, 'admits').mockReturnValueOnce(true).mockReturnValue(false);
  void projects.delete('p');
  expect([...store.keys()]).toEqual(REST);
});

test('a wrong option is an error', async () => {
  for (const trash of [true, null, {}, { retentionMs: -1 }, { retentionMs: '30d' }])
    expect(codeThrown(() => defineCollection('a', {}, { trash } as never))).toBe('InvalidOption');
  const { comments } = tablesOf(await openStore());
  expect(codeThrown(() => comments.purge('a', { forced: true } as never))).toBe('InvalidOption');
  expect(codeThrown(() => comments.restore('a'))).toBe('NotFound');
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
    await until(() => hers.projects.trashed.get().length === 1 && listedOn(ann).length === 2);
    expect(await resultOf(hers.projects.restore('p'))).toBe('accepted');
    await until(() => his.comments.get('late') !== undefined && bob.has('tasks/t0/files/a'));
    await eventually(() =>
      expect([his.tasks.get('t0')?.title, member.has('projects/p/body'), listedOn(ann)]).toEqual(['Mate', true, []]),
    );
  });

  test('a row that was moved out offline is saved with its children, also after a purge', async () => {
    const { member, proxy, ann, bob } = await setUp(validate);
    const [hers, his] = [tablesOf(ann), tablesOf(bob)];
    proxy.cut();
    await hers.tasks.update('t0', { project: 'q' });
    await his.tasks.update('t0', { title: 'Mate' });
    await resultOf(his.projects.delete('p'));
    await resultOf(his.projects.purge('p'));
    proxy.mend();
    for (const { tasks, comments } of [hers, his, tablesOf(member)])
      await eventually(() => expect([tasks.get('t0')?.title, comments.query().ids.get()]).toEqual(['Mate', ['c0']]));
    await eventually(() => expect([listedOn(ann), listedOn(bob)]).toEqual([[], []]));
  });

  test('work that arrives after a forced purge is listed as unsaved', async () => {
    const { member, proxy, ann, bob } = await setUp(validate);
    const [hers, his] = [tablesOf(ann), tablesOf(bob)];
    proxy.cut();
    await hers.comments.insert({ id: 'late', task: 't0' });
    await resultOf(his.projects.delete('p'));
    await his.projects.purge('p', FORCE);
    await until(() => isPurged(member));
    proxy.mend();
    await eventually(() => expect(listedOn(ann)).toEqual(['insert late']));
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

  test('the undo of an insert puts a row that somebody else has restored in the trash', async () => {
    const { member, ann, bob } = await setUp(validate);
    const history = undoHistory(ann);
    await tablesOf(ann).projects.insert({ id: 'r', name: 'r' });
    await until(() => bob.has('projects/r'));
    await tablesOf(bob).projects.delete('r');
    await resultOf(tablesOf(bob).projects.restore('r'));
    // Undo reads the store, which may have only part of the restore. The collection then still shows the row from before the delete.
    const row = ann.map('projects/r');
    await until(() => row.get('~trashed') === false && row.get('id') === 'r');
    expect(history.undo()?.skipped).toEqual([]);
    await until(() => tablesOf(member).projects.trashed.get().length > 0);
    expect(tablesOf(member).projects.trashed.get()).toMatchObject([{ row: { name: 'r' } }]);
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
    await resultOf(his.projects.purge('p', FORCE));
    await until(() => isPurged(member));
    const counts: number[] = [];
    hers.tasks.count().subscribe((count) => counts.push(count));
    proxy.mend();
    await until(() => listedOn(ann).length > 0 && hers.projects.get('p') === undefined);
    await ann.synced();
    expect([listedOn(ann), counts]).toEqual([['restore p'], [2, 1]]);
  });
});

test('the value that a refusal brings back goes with the delete that followed the refused edit', async () => {
  const { member, proxy, ann } = await setUp(rulesOf(SCHEMA, { projects: { update: () => 'No.' } }));
  const { projects } = tablesOf(ann);
  await tablesOf(member).projects.update('p', { owner: 'bob' });
  await until(() => projects.get('p')?.owner === 'bob');
  proxy.cut();
  await projects.update('p', { owner: 'ann' });
  await projects.delete('p');
  const result = resultOf(projects.insert({ id: 'p', name: 'new' }));
  proxy.mend();
  expect(await result).toBe('accepted');
  await eventually(() =>
    expect([ann, member].map((each) => tablesOf(each).projects.get('p')?.owner)).toEqual(['', '']),
  );
});

test.each([
  ['hides a row as the child of another one', 'tasks/other', 'projects/p', 'Not yours.'],
  ['hides the document of a row that stays', 'projects/q/body', 'projects/q', 'Not yours.'],
  ['lists future events', 'comments/c0', undefined, 'lacks'],
])('rules refuse a mark that %s', async (_, key, parent, reason) => {
  const no = () => 'Not yours.';
  const { member, ann } = await setUp(rulesOf(SCHEMA, { tasks: { delete: no }, projects: { update: no } }));
  await member.register('projects/q/body').set('text');
  await until(() => ann.has('projects/q/body'));
  const { start, end } = keyRange(`${key}\ufdd0`);
  const seen = clockOf([...accessOf(ann).scan(start, end)].flatMap(([, entries]) => entries));
  if (parent === undefined) for (const actor of [...seen.actors()]) seen.add(actor, 1, 2 ** 30);
  const mark = { kind: 'open', id: 'x', atMs: 0, retentionMs: 0, totals: [] } as const;
  const above = parent === undefined ? [] : addMark(keyPrefix(parent), { ...mark, seen: new Clock() });
  const edits = [...above, ...addMark(keyPrefix(key), { ...mark, seen, parent: parent && keyPrefix(parent) })];
  expect(await resultOf(accessOf(ann).write(edits))).toContain(reason);
  await until(() => ann.has(key) && member.has(key));
});

test('a mark that hides one field of a row is validated as an update', async () => {
  const { member, ann } = await setUp(rulesOf(SCHEMA, { tasks: { update: () => 'No edits.' } }));
  const seen = clockOf(accessOf(ann).entries(mapAt('tasks/t0') + suffixOf('title', 'register')));
  const edits = addMark(keyPrefix('tasks/t0'), { kind: 'open', id: 'x', atMs: 0, retentionMs: 0, totals: [], seen });
  expect(await resultOf(accessOf(ann).write(edits))).toContain('No edits.');
  expect(tablesOf(member).tasks.get('t0')?.title).toBe('Tea');
});

test('a delete rule that forbids leaving children allows the undo of a delete', async () => {
  const lists = defineCollection('lists', {});
  const items = defineCollection('items', { list: '' });
  const { member, ann } = await setUp([
    rowRules(lists, { delete: ({ id, reader }) => !readRows(reader.after, items).find(({ list }) => list === id) }),
    rowRules(items, { delete: yes }),
  ]);
  await collection(member, lists).insert({ id: 'l' });
  await collection(member, items).insert({ id: 'i', list: 'l' });
  await until(() => ann.has('items/i'));
  const history = undoHistory(ann);
  await ann.batch(() => [collection(ann, items).delete('i'), collection(ann, lists).delete('l')]);
  expect(await resultOf(history.undo())).toBe('accepted');
  expect([member.has('lists/l'), member.has('items/i')]).toEqual([true, true]);
});

test('the delete rule validates the whole trash', async () => {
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
  for (const act of [() => his.projects.restore('p'), () => his.projects.purge('p')]) {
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
  expect(tablesOf(member).projects.trashed.get()).toEqual([]);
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

test('a row whose insert is refused can be entered again after its delete', async () => {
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
  await until(() => tablesOf(other).projects.trashed.get().length === 1);
});

test('at a full quota, a user can delete, restore and purge', async () => {
  const member = await openMember({ key, validate: rulesOf(SCHEMA) });
  await fill(member);
  const { projects } = tablesOf(await openLeaf(`ws://127.0.0.1:${member.port}`, { token: tokenOf('ann', 1) }));
  for (const call of [projects.delete, projects.restore, projects.delete, (id: string) => projects.purge(id, FORCE)])
    expect(await resultOf(call('p'))).toBe('accepted');
  await until(() => isPurged(member));
});

test('deleted rows free their quota, and the oldest are purged beyond a second one', async () => {
  const member = await openMember({ key });
  const ann = await openLeaf(`ws://127.0.0.1:${member.port}`, { token: tokenOf('ann', 25_000) });
  const notes = collection(ann, defineCollection('notes', { text: '' }));
  const ids = Array.from({ length: 30 }, (_, at) => `n${String(at).padStart(2, '0')}`);
  const writes = ids.flatMap((id) => [notes.insert({ id, text: 'x'.repeat(10_000) }), notes.delete(id)]);
  expect(new Set(await Promise.all(writes.map(resultOf)))).toEqual(new Set(['accepted']));
  await resultOf(notes.insert({ id: 'next', text: 'x'.repeat(10_000) }));
  await until(() => storedKeys(member).length <= 3);
  expect(storedKeys(member)).toContain('notes/n29');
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

test.each([false, true])(
  'the undo of one of two restores deletes the row (deleted again: %s)',
  async (isDeletedAgain) => {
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
    expect(projects.trashed.get()).toHaveLength(1);
  },
);

describe('after the retention', () => {
  const realNow = Date.now;
  const setDay = (day: number) => vi.spyOn(Date, 'now').mockImplementation(() => realNow() + day * DAY_MS);
  const isClosed = (store: Store): boolean => tablesOf(store).projects.trashed.get().length === 0;
  /** A later delete that is purged shows that the member has looked at the earlier ones. */
  async function awaitLook(store: Store): Promise<void> {
    await store.batch(() => store.map('zz/probe').set('id', 'probe'));
    const probes = collection(store, defineCollection('zz', {}, { trash: { retentionMs: 0 } }));
    await probes.delete('probe');
    await until(() => probes.trashed.get().length === 0);
    await probes.purge('probe', FORCE);
    await until(() => !storedKeys(store).includes('zz/probe'));
  }

  test('a member without the schema closes a row, and erases it after the grace period, in a named space too', async () => {
    const member = await openMember({ key, spaces: spacesOption() });
    await member.spaces.enable({ copies: 1 });
    const team = (await member.space('team')) as unknown as Store;
    const token = issueToken(key, { user: 'ann', spaces: [{ name: 'team', mode: 'write' }] });
    const ann = await openLeaf(`ws://127.0.0.1:${member.port}`, { token, space: 'team' });
    await fill(ann, 30);
    const { projects } = tablesOf(ann, define(0));
    await projects.delete('p');
    await until(() => projects.trashed.get().length === 0);
    expect([codeThrown(() => projects.restore('p')), storedKeys(team).length]).toEqual(['NotFound', 64]);
    setDay(61);
    await eventually(() => expect(storedKeys(team)).toEqual(REST));
  });

  test('the time runs from when the member gets the delete, across restarts, and anew after a restore from a backup', async () => {
    const dir = temporaryDir();
    const start = async (day: number, where: string): Promise<Store> => {
      setDay(day);
      return openStore({ dir: where, validate: rulesOf(SCHEMA) });
    };
    let store = await start(0, dir);
    await fill(store);
    await tablesOf(store).projects.delete('p');
    const backup = `${temporaryDir()}/backup`;
    await writeFile(backup, store.backup());
    for (const day of [-60, 29]) {
      await store.close();
      await awaitLook((store = await start(day, dir)));
      expect(isClosed(store)).toBe(false);
    }
    await store.close();
    store = await start(31, dir);
    await until(() => isClosed(store));
    await store.close();
    await awaitLook((store = await start(90, dir)));
    expect(isPurged(store)).toBe(false);
    await store.close();
    store = await start(92, dir);
    await until(() => isPurged(store));

    const copy = `${temporaryDir()}/copy`;
    await restore({ dir: copy, files: [backup], keepId: true });
    await awaitLook((store = await start(92, copy)));
    await tablesOf(store).projects.restore('p');
    expect(tablesOf(store).comments.count().get()).toBe(2);
  });

  test('a restore that was made in time wins against the closure', async () => {
    const { member, proxy, ann } = await setUp(rulesOf(define(2_000)));
    await tablesOf(member).projects.delete('p');
    await until(() => !isClosed(ann));
    proxy.cut();
    await until(() => isClosed(member));
    const result = resultOf(tablesOf(ann).projects.restore('p'));
    proxy.mend();
    expect([await result, tablesOf(member).comments.count().get()]).toEqual(['accepted', 2]);
  });

  test('a member that stops during a purge finishes it after its restart', async () => {
    const dir = temporaryDir();
    const store = await openStore({ dir });
    await fill(store, 600);
    await tablesOf(store).projects.delete('p');
    await tablesOf(store).projects.purge('p', FORCE);
    expect(isPurged(store)).toBe(false);
    await store.close();
    const again = await openStore({ dir });
    await until(() => isPurged(again));
  });

  describe('the trash of 0.6.0', () => {
    async function openOld(dir: string): Promise<Store> {
      const store = await openStore({ dir, validate: rulesOf(SCHEMA) });
      if (storedKeys(store).length === 0)
        await fill(store).then(() => store.map('projects/p').set('~trashed', Date.now()));
      return store;
    }

    test('hides and reserves its row, until a restore or a purge', async () => {
      const store = await openOld(temporaryDir());
      const { projects, comments } = tablesOf(store);
      expect([comments.count().get(), isClosed(store), codeThrown(() => projects.insert({ id: 'p' }))]).toEqual([
        0,
        false,
        'RowExists',
      ]);
      await projects.restore('p');
      expect(comments.count().get()).toBe(2);
      await store.map('projects/p').set('~trashed', Date.now());
      await projects.purge('p', FORCE);
      await until(() => isPurged(store));
    });

    test('is closed when its retention ends, and erased after the grace period', async () => {
      const dir = temporaryDir();
      await (await openOld(dir)).close();
      setDay(31);
      const store = await openOld(dir);
      await until(() => [...store.keys()].join() === REST.join());
      await until(() => isClosed(store));
      expect(isPurged(store)).toBe(false);
      setDay(92);
      await until(() => isPurged(store));
    });

    test("hands a purged row's children to the purger, and frees its id", async () => {
      const store = await openStore({ storage: 'memory', validate: rulesOf(SCHEMA) });
      await fill(store);
      const erasures = removalsUnder(accessOf(store), mapAt('projects/p'));
      await accessOf(store).write([...erasures, turnOn(mapAt('projects/p') + PURGED_SUFFIX, 0)]);
      await until(() => [...store.keys()].join() === REST.join());
      const { projects, tasks } = tablesOf(store);
      await projects.insert({ id: 'p' });
      expect(tasks.count().get()).toBe(1);
    });

    test('does not take a new row with the id of a late purge', async () => {
      const store = await openStore();
      await fill(store);
      const { tasks } = tablesOf(store);
      await store.map('projects/p').field('~purged').flag().enable();
      await until(() => !store.map('projects/p').has('~purged'));
      expect(tasks.count().get()).toBe(3);
    });
  });
});
