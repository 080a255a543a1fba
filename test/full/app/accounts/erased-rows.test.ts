/** A row that a device has moved out of a parent, and that the parent's forced purge erases: what the device gets back, and `saveAgain`. */
import 'fake-indexeddb/auto';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import * as Y from 'yjs';
import { PURGED_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import { removeRecord } from '../../../../crdts/types/register.ts';
import { turnOn } from '../../../../crdts/types/toggle.ts';
import { explainRow, type RefusedAction, refusedActions, saveAgain } from '../../../../src/app/accounts/index.ts';
import {
  collection,
  defineCollection,
  type Definition,
  ref,
  rowRules,
  schemaRule,
  stock,
} from '../../../../src/app/collections/index.ts';
import { mapOf } from '../../../../src/app/collections/relations/relations.ts';
import { HearsayProvider, refusedDocument } from '../../../../src/app/documents/yjs.ts';
import { filesOf } from '../../../../src/app/files/index.ts';
import { undoHistory } from '../../../../src/app/live/index.ts';
import { hostOf } from '../../../../crdts/handles/host-owner.ts';
import { open as openPage } from '../../../../src/browser/open.ts';
import { generateKey, issueToken, type Store } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { fileRecordsIn, openProxied, SHORT_GRACE } from '../../../support/features/files.ts';
import { fakeLocalStorage } from '../../../support/browser/local-storage.ts';
import { afterEachTidy, codeThrown, later, openStore, temporaryDir, until } from '../../../support/stores.ts';

Object.assign(globalThis, { localStorage: fakeLocalStorage(), WebSocket });
afterEachTidy();
afterEach(() => void vi.restoreAllMocks());

const key = generateKey();
const trash = { retentionMs: 30 * 86_400_000 };
const projects = defineCollection('projects', { name: '' }, { trash });
const tasks = defineCollection(
  'tasks',
  {
    title: '',
    left: stock(),
    project: ref(projects, { onDelete: 'cascade' }),
    from: ref(projects, { onDelete: 'clear' }),
  },
  { trash, documents: ['body'], files: ['files'] },
);
const steps = defineCollection(
  'steps',
  { task: ref(tasks, { onDelete: 'cascade' }) },
  { trash: false, isOrdered: true, documents: ['body'] },
);
const SCHEMA = [projects, tasks, steps] as Definition[];
const FILE = 'tasks/t/files/plan';

let pageCount = 0;

async function type(store: Store, document: string, text: string): Promise<void> {
  const provider = new HearsayProvider(store, document, new Y.Doc());
  provider.doc.getText('text').insert(provider.doc.getText('text').length, text);
  await provider.saved();
  provider.destroy();
}

function textOf(store: Store, document: string): string {
  const provider = new HearsayProvider(store, document, new Y.Doc());
  const text = provider.doc.getText('text').toJSON();
  provider.destroy();
  return text;
}

/** The task `t` is in the project `p`. It has a stock, a document, a file and two steps. */
async function setUp({ hasRules = true, isPage = false, expiryGraceMs = 100, mayInsert = (): boolean => true } = {}) {
  const yes = () => true;
  const rules = SCHEMA.flatMap((each) => [
    schemaRule(each),
    rowRules(each, { insert: mayInsert, update: yes, delete: yes }),
  ]);
  const { member, proxy } = await openProxied({
    key,
    validate: hasRules ? rules : undefined,
    pace: { ...SHORT_GRACE, expiryGraceMs },
  });
  for (const id of ['p', 'q', 'r']) void collection(member, projects).insert({ id });
  void collection(member, tasks).insert({ id: 't', title: 'Tea', left: 5, project: 'p', from: 'p' });
  for (const id of ['s2', 's1']) void collection(member, steps).insert({ id, task: 't' });
  await type(member, 'tasks/t/body', 'Boil');
  await type(member, 'steps/s1/body', 'Pour');
  await filesOf(member).put(FILE, new Blob(['leaves']));
  const options = { join: [proxy.url], token: issueToken(key, { user: 'ann', write: [''] }) };
  const [dir, name] = [temporaryDir(), `erased-${pageCount++}`];
  const openAnn = async (): Promise<Store> => {
    const store = await (isPage ? openPage({ ...options, name }) : openStore({ ...options, dir, role: 'leaf' }));
    later(() => store.close());
    collection(store, tasks);
    return store;
  };
  const ann = await openAnn();
  await ann.synced();
  const purge = async (id = 'p'): Promise<void> => {
    await collection(member, projects).delete(id);
    await collection(member, projects).purge(id, { force: true });
    await eventually(() => expect([...hostOf(member).shared.replica!.markedKeys('')]).toEqual([]));
  };
  return { member, proxy, ann, openAnn, purge };
}

/** Waits until the move is listed, and can be saved again. */
const moveOn = (store: Store): Promise<RefusedAction> =>
  vi.waitFor(() => {
    const action = refusedActions(store, SCHEMA)
      .get()
      .findLast(({ erased }) => erased)!;
    expect(explainRow(store, SCHEMA, action.rows[0]!, action.reason).get()).toMatchObject({
      row: { state: 'deleted' },
      canSaveAgain: true,
    });
    return action;
  }, 30_000);

const stateOf = (store: Store) => ({
  task: collection(store, tasks).get('t'),
  steps: collection(store, steps).query().ids.get(),
  texts: ['tasks/t/body', 'steps/s1/body'].map((each) => textOf(store, each)),
});
const WHOLE = {
  task: { id: 't', title: 'Tea', left: 5, project: 'q', from: undefined },
  steps: ['s2', 's1'],
  texts: ['Boil', 'Pour'],
};
const notesOn = (store: Store) =>
  hostOf(store)
    .shared.refusals.between('~', '~~')
    .filter(({ id }) => /moved-|undone-/.test(id));

describe.each([true, false])('with rules: %s', { timeout: 90_000 }, (hasRules) => {
  test('a page gets the row back whole after a restart, also a file that the members have freed', async () => {
    const { member, proxy, ann: before, openAnn, purge } = await setUp({ hasRules, isPage: true });
    await filesOf(before).get(FILE);
    proxy.cut();
    await collection(before, tasks).update('t', { project: 'q' });
    await before.close();
    await purge();
    await until(() => fileRecordsIn(member).length === 0);
    proxy.mend();
    const between = await openAnn();
    await moveOn(between);
    await between.close();

    const ann = await openAnn();
    const { id, rows, erased } = await moveOn(ann);
    expect(erased).toMatchObject({
      rows: [{ id: 't', kind: 'insert', values: { title: 'Tea', left: 5, project: 'q' } }, { id: 's2' }, { id: 's1' }],
      documents: [
        { key: 'tasks/t/body', kind: 'edit' },
        { key: 'steps/s1/body', kind: 'edit' },
      ],
      files: [{ key: FILE, name: 'plan' }],
      writes: [],
      isComplete: true,
    });
    expect(refusedDocument(ann, 'steps/s1/body')?.getText('text').toJSON()).toBe('Pour');
    // A cache without room drops all that it may.
    const files = filesOf(ann, { cacheBytes: 0 });
    const discard = vi.spyOn(IDBObjectStore.prototype, 'getAll');
    await until(() => discard.mock.contexts.some((table) => (table as IDBObjectStore).name === 'cached'));
    await (await saveAgain(ann, SCHEMA, rows[0]!)).replicated({ copies: 1 });
    expect(await files.isCached(FILE)).toBe(true);
    await refusedActions(ann).dismiss(id);
    expect(stateOf(member)).toEqual(WHOLE);
    await vi.waitFor(async () => expect(await (await filesOf(member).get(FILE))?.text()).toBe('leaves'), 30_000);
    await vi.waitFor(() => expect([refusedActions(ann).get(), notesOn(ann)]).toEqual([[], []]), 30_000);
  });

  test('a move by an undo returns too, with what was typed after it, and a file that is gone is listed', async () => {
    const { member, proxy, ann, purge } = await setUp({ hasRules });
    filesOf(ann);
    await collection(member, tasks).update('t', { project: 'q', from: undefined });
    await until(() => collection(ann, tasks).get('t')?.project === 'q');
    const history = undoHistory(ann);
    await collection(ann, tasks).update('t', { project: 'p' });
    await ann.synced();
    await vi.waitFor(() => expect(notesOn(ann)).toEqual([]), 30_000);
    proxy.cut();
    await history.undo();
    await type(ann, 'tasks/t/body', ' water');
    await purge();
    await until(() => fileRecordsIn(member).length === 0);
    proxy.mend();
    await ann.synced();

    const { rows } = await moveOn(ann);
    const refused = refusedActions(ann, SCHEMA);
    expect(refused.get().flatMap((each) => each.rows)).toMatchObject([{ id: 't', values: { project: 'q' } }]);
    await (await saveAgain(ann, SCHEMA, rows[0]!)).replicated({ copies: 1 });
    expect(stateOf(member)).toEqual({ ...WHOLE, texts: ['Boil water', 'Pour'] });
    await vi.waitFor(() => {
      expect(refused.get().flatMap(({ files }) => files)).toMatchObject([{ key: FILE, name: 'plan' }]);
      expect(member.has(FILE)).toBe(false);
    }, 30_000);
  });
});

test('saveAgain throws for a reserved id, is validated by the rules, and takes a file that the members still have', async () => {
  let mayInsert = true;
  const { member, proxy, ann, purge } = await setUp({ expiryGraceMs: 600_000, mayInsert: () => mayInsert });
  filesOf(ann);
  proxy.cut();
  await collection(ann, tasks).update('t', { project: 'q' });
  await purge();
  proxy.mend();
  const { rows, reason } = await moveOn(ann);
  const save = () => saveAgain(ann, SCHEMA, rows[0]!, { project: 'r' });

  const flag = mapOf(steps, 's1') + PURGED_SUFFIX;
  void ann.batch(() => {
    void hostOf(ann).write([turnOn(flag, 0)]);
    expect(explainRow(ann, SCHEMA, { ...rows[0]! }, `${reason} `).get().canSaveAgain).toBe(false);
    expect([codeThrown(save), collection(ann, tasks).get('t')]).toEqual(['RowExists', undefined]);
    void hostOf(ann).write([removeRecord(flag)]);
  });

  mayInsert = false;
  await expect((await save()).replicated({ copies: 1 })).rejects.toMatchObject({ code: 'WriteRefused' });
  await until(() => collection(ann, tasks).get('t') === undefined);
  await ann.synced();
  mayInsert = true;
  await (await save()).replicated({ copies: 1 });
  expect(stateOf(member)).toEqual({ ...WHOLE, task: { ...WHOLE.task, project: 'r' } });
  expect(await (await filesOf(member).get(FILE))?.text()).toBe('leaves');
}, 90_000);

test('a refused return keeps the copy after its move is dismissed, also over a restart', async () => {
  let mayInsert = false;
  const {
    member,
    proxy,
    ann: before,
    openAnn,
    purge,
  } = await setUp({ expiryGraceMs: 600_000, mayInsert: () => mayInsert });
  filesOf(before);
  proxy.cut();
  await collection(before, tasks).update('t', { project: 'q' });
  await purge();
  proxy.mend();
  const move = await moveOn(before);
  proxy.cut();
  await saveAgain(before, SCHEMA, move.rows[0]!);
  await refusedActions(before).dismiss(move.id);
  await before.close();
  proxy.mend();

  const ann = await openAnn();
  filesOf(ann);
  await ann.synced();
  const refused = refusedActions(ann, SCHEMA);
  const erased = { rows: { length: 3 }, documents: { length: 2 }, files: [{ key: FILE }], isComplete: true };
  await vi.waitFor(() => {
    expect(refused.get()).toMatchObject([{ rows: [{ id: 't', kind: 'insert' }], documents: [], files: [], erased }]);
    expect(ann.has('tasks/t')).toBe(false);
  }, 30_000);
  mayInsert = true;
  const { id, rows } = refused.get()[0]!;
  await (await saveAgain(ann, SCHEMA, rows[0]!, { project: 'r' })).replicated({ copies: 1 });
  await refused.dismiss(id);
  expect(stateOf(member)).toEqual({ ...WHOLE, task: { ...WHOLE.task, project: 'r' } });
  expect(await (await filesOf(member).get(FILE))?.text()).toBe('leaves');
  await vi.waitFor(() => expect([refused.get(), notesOn(ann)]).toEqual([[], []]), 30_000);
}, 90_000);

test('the work that a return saves leaves the list, and later work stays', async () => {
  const { member, proxy, ann, purge } = await setUp();
  proxy.cut();
  await collection(ann, steps).insert({ id: 'early', task: 't' });
  await collection(ann, tasks).update('t', { title: 'Green tea' });
  await collection(ann, tasks).update('t', { project: 'q' });
  await collection(ann, steps).insert({ id: 'late', task: 't' });
  await collection(ann, tasks).update('t', { title: 'Black tea' });
  await purge();
  proxy.mend();
  await ann.synced();
  const { id, rows } = await moveOn(ann);
  await (await saveAgain(ann, SCHEMA, rows[0]!)).replicated({ copies: 1 });
  const refused = refusedActions(ann, SCHEMA);
  await refused.dismiss(id);
  expect(stateOf(member)).toMatchObject({ task: { title: 'Green tea' }, steps: ['s2', 's1', 'early'] });
  const later = [{ id: 'late' }, { values: { title: 'Black tea' } }];
  await vi.waitFor(() => expect(refused.get().flatMap((each) => each.rows)).toMatchObject(later), 10_000);
}, 90_000);

test('a copy beyond the limits says that it is incomplete, and the rest returns', async () => {
  const { member, proxy, ann, purge } = await setUp();
  await type(member, 'tasks/t/body', 'x'.repeat(4.1 * 2 ** 20));
  await member.batch(() => {
    for (let at = 0; at < 1_000; at++) void collection(member, steps).insert({ task: 't' });
  });
  await vi.waitFor(() => expect(collection(ann, steps).count().get()).toBe(1_002), 30_000);
  proxy.cut();
  await collection(ann, tasks).update('t', { project: 'q' });
  await purge();
  proxy.mend();
  const { rows, erased } = await moveOn(ann);
  expect([erased!.isComplete, erased!.rows.length, erased!.documents.length]).toEqual([false, 1_000, 2]);
  await until(() => [...ann.keys('steps/')].length === 0);
  await (await saveAgain(ann, SCHEMA, rows[0]!)).replicated({ copies: 1, timeoutMs: 60_000 });
  expect([stateOf(member).steps.length, stateOf(member).texts]).toEqual([999, ['', 'Pour']]);
}, 90_000);

test('a row that its mover erases after an undo is not listed', async () => {
  const { proxy, ann } = await setUp({ hasRules: false });
  const [history, rows] = [undoHistory(ann), collection(ann, tasks)];
  proxy.cut();
  await rows.update('t', { project: 'q' });
  await history.undo();
  await until(() => notesOn(ann).length === 2);
  await rows.delete('t');
  await rows.purge('t');
  proxy.mend();
  await vi.waitFor(() => expect(notesOn(ann)).toEqual([]), 30_000);
  expect(refusedActions(ann).get()).toEqual([]);
}, 90_000);
