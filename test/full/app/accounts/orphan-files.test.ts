/** A file whose row is deleted concurrently: who lists it as unsaved, and when it is removed. */
import 'fake-indexeddb/auto';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { keyPrefix, typed } from '../../../../crdts/encoding/path.ts';
import { ID_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import { type RefusedActions, refusedActions, type UnsavedFile } from '../../../../src/app/accounts/index.ts';
import { collection, defineCollection, defineRules, defineSchema } from '../../../../src/app/collections/index.ts';
import { OrphanFiles } from '../../../../src/app/collections/orphans/orphan-files.ts';
import { filesOf } from '../../../../src/app/files/index.ts';
import { undoHistory } from '../../../../src/app/live/index.ts';
import { removalsUnder } from '../../../../crdts/handles/host.ts';
import { hostOf } from '../../../../crdts/handles/host-owner.ts';
import { open as openPage } from '../../../../src/browser/open.ts';
import { generateKey, issueToken, type OpenOptions, type Store } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { fileRecordsIn, openLeaf, openProxied } from '../../../support/features/files.ts';
import { fakeLocalStorage } from '../../../support/browser/local-storage.ts';
import { spacesOption } from '../../../support/features/spaces.ts';
import { afterEachTidy, later, openStore, temporaryDir, until } from '../../../support/stores.ts';

Object.assign(globalThis, { localStorage: fakeLocalStorage(), WebSocket });
afterEachTidy();
afterEach(() => void vi.restoreAllMocks());

const key = generateKey();
const tasks = defineCollection('tasks', { title: '' }, { files: ['files'] });
const schema = defineSchema({ tasks });
const allow = (): boolean => true;
const RULES = defineRules(schema, { tasks: { insert: allow, update: allow, delete: allow } });
const FILE = 'tasks/a/files/f';
const DAY_MS = 24 * 3_600_000;
const PLACES = ['Node', 'a follower tab', 'a named space'] as const;
let pageCount = 0;

const refusedOn = (store: Store): RefusedActions => refusedActions(store, schema);
const listedOn = (store: Store): UnsavedFile[] =>
  refusedOn(store)
    .get()
    .flatMap(({ files }) => files);
const lists = (store: Store, keys: readonly string[]): Promise<void> =>
  eventually(() => expect(listedOn(store).map((each) => each.key)).toEqual(keys));
const dismissOn = (store: Store): Promise<void> => refusedOn(store).dismiss(refusedOn(store).get()[0]!.id);
const read = async (store: Store, file?: string): Promise<string | undefined> =>
  (await filesOf(store).get(FILE, { file }))?.text();

async function attach(store: Store, at = FILE, text = 'Paid'): Promise<string> {
  const { file } = await filesOf(store).put(at, new File([text], 'receipt.txt'));
  await filesOf(store).uploaded();
  return file;
}

interface Setting {
  readonly validate?: OpenOptions['validate'];
  readonly place?: (typeof PLACES)[number];
  /** The user whom `proxy` can cut off. */
  readonly away?: 'ann' | 'bob';
}

/** Bob has inserted the task a, and Ann has it. */
async function setUp({ validate, place = 'Node', away = 'bob' }: Setting = {}) {
  const { member, proxy } = await openProxied({ key, validate, spaces: spacesOption() });
  const space = place === 'a named space' ? 'team' : undefined;
  if (space) await member.spaces.enable({ copies: 1 });
  const [dir, name] = [temporaryDir(), `orphan files ${pageCount++}`];
  const as = (user: string, write = ['']): OpenOptions => ({
    space,
    token: issueToken(key, { user, write, ttlMs: 2 * DAY_MS, spaces: [{ name: 'team', mode: 'write' }] }),
    join: [user === away ? proxy.url : `ws://127.0.0.1:${member.port}`],
  });
  const openTab = async (): Promise<Store> => {
    const tab = await openPage({ name, ...as('ann') });
    later(() => tab.close());
    return tab;
  };
  if (place === 'a follower tab') await openTab();
  const openAnn = (write?: string[]): Promise<Store> =>
    place === 'a follower tab' ? openTab() : openStore({ ...as('ann', write), dir, role: 'leaf' });
  const openUser = (user: string): Promise<Store> => openStore({ ...as(user), storage: 'memory', role: 'leaf' });
  const [ann, bob] = [await openAnn(), await openUser('bob')];
  await collection(bob, tasks).insert({ id: 'a' });
  await bob.synced();
  await until(() => collection(ann, tasks).get('a') !== undefined);
  /** Bob deletes the task without seeing what `work` does. */
  const deleteDuring = async <T>(work: () => Promise<T>): Promise<T> => {
    proxy.cut();
    await collection(bob, tasks).delete('a');
    const result = await work();
    proxy.mend();
    await bob.synced();
    return result;
  };
  return { hub: space ? await member.space(space) : member, ann, bob, proxy, openAnn, openUser, deleteDuring };
}

describe.each([
  ['no rules', undefined],
  ['rules', RULES],
])('with %s', (_, validate) => {
  test.each(PLACES)(
    'a file of a deleted row is listed as unsaved in %s, and joins the delete when dismissed',
    async (place) => {
      const { hub, ann, bob, deleteDuring } = await setUp({ validate, place });
      const file = await deleteDuring(() => attach(ann));
      await lists(ann, [FILE]);
      const owner = { collection: 'tasks', prefix: '', id: 'a', name: 'files' };
      expect(listedOn(ann)).toEqual([{ key: FILE, kind: 'put', name: 'receipt.txt', file, owner }]);
      expect([await read(ann, file), await read(bob)]).toEqual(['Paid', 'Paid']);
      expect([await filesOf(ann).withheld(), listedOn(bob)]).toEqual([[], []]);
      const history = undoHistory(ann);
      await dismissOn(ann);
      await until(() => [...hub.keys(), ...bob.keys()].length === 0);
      await ann.synced();
      expect([refusedOn(ann).get(), history.canUndo.get()]).toEqual([[], false]);
      await (await collection(bob, tasks).restore('a')).replicated({ copies: 1 });
      expect(await read(bob)).toBe('Paid');
      await collection(bob, tasks).delete('a');
      await collection(bob, tasks).purge('a');
      await until(() => fileRecordsIn(hub).length === 0);
    },
  );

  test.each(PLACES)('it is found after a restart in %s, and follows an undo and a redo', async (place) => {
    const { ann, bob, openAnn, deleteDuring } = await setUp({ validate, place });
    const history = undoHistory(bob);
    await deleteDuring(() => attach(ann).then(() => ann.close()));
    const again = await openAnn();
    await again.synced();
    collection(again, tasks);
    await lists(again, [FILE]);
    await history.undo();
    await lists(again, []);
    expect(await read(bob)).toBe('Paid');
    // The redo has seen the file.
    await history.redo();
    await until(() => !again.has('tasks/a'));
    expect([again.has(FILE), listedOn(again)]).toEqual([false, []]);
  });

  test('dismissing leaves the concurrent file of another device', async () => {
    const { ann, openUser, deleteDuring } = await setUp({ validate });
    const cy = await openUser('cy');
    await until(() => collection(cy, tasks).get('a') !== undefined);
    const files = await deleteDuring(() => Promise.all([attach(ann), attach(cy, FILE, 'Due')]));
    await eventually(() => expect([ann, cy].flatMap(listedOn).map(({ file }) => file)).toEqual(files));
    await dismissOn(ann);
    await until(() => cy.register(FILE).conflicts().length < 2);
    expect([await read(cy), listedOn(cy).length, listedOn(ann)]).toEqual(['Due', 1, []]);
  });

  test.each(['ann', 'bob'] as const)(
    'a waiting upload is listed as unsaved once if %s deletes its row',
    async (user) => {
      const { proxy, ...stores } = await setUp({ validate, place: 'a follower tab', away: 'ann' });
      const { ann, bob } = stores;
      proxy.cut();
      const { file } = await filesOf(ann).put(FILE, new Blob(['Paid']));
      const history = undoHistory(stores[user]);
      await collection(stores[user], tasks).delete('a');
      await bob.synced();
      proxy.mend();
      const listedAsUnsaved = async (): Promise<unknown[]> =>
        [...listedOn(ann), ...(await filesOf(ann).withheld())].map((each) => each.file);
      await eventually(async () => expect(await listedAsUnsaved()).toEqual([file]));
      expect(await read(ann, file)).toBe('Paid');
      await history.undo();
      await eventually(async () => expect([await listedAsUnsaved(), await read(bob)]).toEqual([[], 'Paid']));
    },
  );
});

test('an open list follows the delete and the restore of its row, and no member serves the file meanwhile', async () => {
  const { hub, ann, bob } = await setUp();
  await attach(ann);
  const [list, info] = [filesOf(ann).live('tasks/'), (await filesOf(ann).info(FILE))!];
  later(list.subscribe(() => {}));
  await until(() => bob.has(FILE));
  await collection(bob, tasks).delete('a');
  await until(() => list.get().length === 0);
  expect([await read(ann, info.file), await filesOf(hub).list(), listedOn(ann)]).toEqual([undefined, [], []]);
  await collection(bob, tasks).restore('a');
  await until(() => list.get().length === 1);
  expect(await read(ann)).toBe('Paid');
});

test('a download that the delete of its row overtakes fails', async () => {
  const { hub, ann } = await setUp();
  await attach(ann);
  const stream = (await filesOf(hub).stream(FILE, { timeoutMs: 0 }))!;
  await collection(hub, tasks).delete('a');
  await expect(new Response(stream).text()).rejects.toMatchObject({ code: 'FileUnavailable' });
});

test('a member lists its own file', async () => {
  const { hub, deleteDuring } = await setUp();
  collection(hub, tasks);
  await deleteDuring(() => attach(hub as Store));
  await lists(hub as Store, [FILE]);
});

test('a dismissal takes effect when the collection is next used', async () => {
  const { hub, ann, openAnn, deleteDuring } = await setUp();
  await deleteDuring(() => attach(ann));
  await lists(ann, [FILE]);
  await ann.close();
  const again = await openAnn();
  await dismissOn(again);
  collection(again, tasks);
  await until(() => [...hub.keys()].length === 0);
});

test('a file is found behind more rows than one turn searches', async () => {
  const { ann, bob, openAnn, deleteDuring } = await setUp();
  await bob.batch(() =>
    Array.from({ length: 1_500 }, (_, id) => collection(bob, tasks).insert({ id: `${id}`, title: 'x' })),
  );
  await deleteDuring(() => attach(ann).then(() => ann.close()));
  const again = await openAnn();
  await again.synced();
  collection(again, tasks);
  await lists(again, [FILE]);
});

test('a file is not listed if its row has yet to arrive, if it is undeclared, or if the delete has seen it', async () => {
  const { ann, bob, deleteDuring } = await setUp();
  for (const at of ['tasks/late/files/f', 'tasks/a/other/f', 'tasks/a/files/seen']) await attach(ann, at);
  await until(() => bob.has('tasks/a/files/seen'));
  await deleteDuring(() => attach(ann));
  await lists(ann, [FILE]);
});

describe('a file whose device has seen neither the row nor its tombstone', () => {
  const LATE = 'tasks/late/files/f';
  const skipDay = (): void => {
    const { now } = Date;
    vi.spyOn(Date, 'now').mockImplementation(() => now() + DAY_MS);
  };

  test.each(PLACES)('is listed as unsaved after a day in %s, until the row returns', async (place) => {
    const { hub, ann, bob, openAnn, deleteDuring } = await setUp({ place });
    await attach(ann, LATE);
    await ann.close();
    await deleteDuring(async () => {
      await collection(bob, tasks).insert({ id: 'late' });
      // Unlike the collection's delete, this misses the file whether or not it has arrived.
      await hostOf(bob).write(removalsUnder(hostOf(bob), keyPrefix('tasks/late')));
    });
    const again = await openAnn();
    await again.synced();
    const id = typed(keyPrefix('tasks/late'), 'map') + ID_SUFFIX;
    await until(() => [hub, again].every((store) => hostOf(store).entries(id).length === 0));
    skipDay();
    collection(again, tasks);
    await lists(again, [LATE]);
    await collection(bob, tasks).insert({ id: 'late' });
    await lists(again, []);
  });

  test('is not listed as unsaved while the device is offline, because the row may be on a member', async () => {
    const { ann, bob, proxy } = await setUp({ away: 'ann' });
    for (const at of [LATE, 'tasks/never/files/f']) await attach(ann, at);
    await ann.synced();
    proxy.cut();
    await until(() => ann.status().sync === 'cut off');
    await collection(bob, tasks).insert({ id: 'late' });
    await bob.synced();
    skipDay();
    const { mock } = vi.spyOn(OrphanFiles.prototype, 'find');
    await until(() => mock.contexts.some((finder) => (finder as OrphanFiles).undecided.has(LATE)));
    expect(mock.results.filter(({ value }) => value !== undefined)).toEqual([]);
    proxy.mend();
    await lists(ann, ['tasks/never/files/f']);
  });
});

test('a file is not listed if its row may not be read', async () => {
  const { ann, openAnn, deleteDuring } = await setUp();
  await collection(ann, tasks).insert({ id: 'b' });
  await attach(ann, 'tasks/b/files/f');
  await ann.synced();
  await ann.close();
  const again = await openAnn(['tasks/a', 'tasks/b/files/']);
  await until(() => collection(again, tasks).get('b') === undefined);
  await deleteDuring(() => attach(again));
  await lists(again, [FILE]);
  expect([...again.keys()]).toEqual([FILE, 'tasks/b/files/f']);
});

test('deleting the row again leaves a file that is listed as unsaved', async () => {
  const { hub, ann, bob, deleteDuring } = await setUp();
  await deleteDuring(() => attach(ann));
  await lists(ann, [FILE]);
  await collection(bob, tasks).delete('a');
  await bob.synced();
  expect([...hub.keys()]).toEqual([FILE]);
});

test('a file that somebody deletes leaves the list', async () => {
  const { ann, bob, deleteDuring } = await setUp();
  await deleteDuring(() => attach(ann));
  await lists(ann, [FILE]);
  await filesOf(bob).delete(FILE);
  await lists(ann, []);
});

test('a store in memory still knows its file after it has taken a released writer id', async () => {
  const { member } = await openProxied();
  const earlier = await openLeaf(member.address);
  await collection(earlier, tasks).insert({ id: 'a' });
  await earlier.synced();
  await earlier.close();
  const leaf = await openLeaf(member.address);
  const { node } = leaf.status();
  await attach(leaf);
  await leaf.delete('tasks/a');
  expect(leaf.status().node).not.toBe(node);
  collection(leaf, tasks);
  await lists(leaf, [FILE]);
});
