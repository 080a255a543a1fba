/** Files that are stored under one key concurrently. */
import 'fake-indexeddb/auto';
import { writeFile } from 'node:fs/promises';
import { describe, expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { Client } from '../../../../src/api/client/index.ts';
import { refusedActions } from '../../../../src/app/accounts/index.ts';
import { filesOf } from '../../../../src/app/files/index.ts';
import { undoHistory } from '../../../../src/app/live/index.ts';
import { open } from '../../../../src/browser/open.ts';
import { type ExportedItem, type OpenOptions, restore, type Space, type Store } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { contentsOf, fileRecordsIn, openLeaf, openMember, openProxied } from '../../../support/features/files.ts';
import { fakeLocalStorage } from '../../../support/browser/local-storage.ts';
import { startProxy } from '../../../support/network/proxy.ts';
import { afterEachTidy, later, QUICK, temporaryDir, until } from '../../../support/stores.ts';

Object.assign(globalThis, { localStorage: fakeLocalStorage(), WebSocket });
afterEachTidy();

const put = (store: Store | Space, text: string, key = 'p/a') => filesOf(store).put(key, new Blob([text]));
const read = async (store: Store | Space, file?: string, key = 'p/a') =>
  (await filesOf(store).get(key, { file }))?.text();
const rivals = (store: Store | Space, key = 'p/a') =>
  Promise.all(
    filesOf(store)
      .conflicts(key)
      .get()
      .map(({ file }) => read(store, file, key)),
  );

/** Resolves once a sweep has freed a later file, and `count` small files are left. */
async function swept(member: Store, count: number): Promise<void> {
  await put(member, 'probe', 'probe');
  await filesOf(member).delete('probe');
  await eventually(() => expect(fileRecordsIn(member)).toHaveLength(3 * count));
}

/** Resolves once any further file is a later one. */
const tick = (nowMs = Date.now()) => vi.waitUntil(() => Date.now() > nowMs + 5, { interval: 1 });

async function settled(store: Store): Promise<void> {
  await filesOf(store).uploaded();
  await store.synced();
}

async function exported(store: Store): Promise<ExportedItem[]> {
  const items: ExportedItem[] = [];
  for await (const item of store.export()) items.push(item);
  return items;
}

let pageCount = 0;

/** A page replaces a file offline and restarts, while the member replaces it too. Returns a follower tab. */
async function setUp(winner: 'page' | 'member', options: OpenOptions = {}) {
  const { member, proxy } = await openProxied(options);
  const name = `conflicts ${++pageCount}`;
  const newTab = async (): Promise<Store> => {
    const tab = await open({ name, join: [proxy.url] });
    later(() => tab.close());
    return tab;
  };
  await put(member, 'base');
  const first = await newTab();
  await first.synced();
  proxy.cut();
  await put(first, 'draft');
  for (const store of winner === 'page' ? [member, first] : [first, member]) {
    const { storedMs } = await put(store, store === first ? 'page' : 'member');
    await vi.waitUntil(() => Date.now() > storedMs, { interval: 1 });
  }
  await first.close();
  proxy.mend();
  await newTab();
  const tab = await newTab();
  await filesOf(tab).uploaded();
  await tab.synced();
  return { member, proxy, tab };
}

test.each([
  ['page', 'member', 0],
  ['page', 'member', 1],
  ['member', 'page', 1],
] as const)(
  'the %s wins, and the file of the %s stays until a page chooses number %i',
  async (winner, loser, index) => {
    const { member, proxy, tab } = await setUp(winner);
    await swept(member, 2);
    for (const store of [member, tab])
      expect([await read(store), await rivals(store)]).toEqual([winner, [winner, loser]]);
    const conflicts = filesOf(tab).conflicts('p/a');
    const counts: number[] = [];
    later(conflicts.subscribe(({ length }) => counts.push(length)));
    proxy.cut();
    await filesOf(tab).resolve('p/a', conflicts.get()[index]!.file);
    proxy.mend();
    await filesOf(tab).uploaded();
    await tab.synced();
    await swept(member, 1);
    expect(counts).toEqual([2, 0]);
    for (const store of [member, tab]) expect(await read(store)).toBe([winner, loser][index]);
  },
);

test('a losing file survives a restart and a backup, and a leaf in Node can choose it', async () => {
  const dir = temporaryDir();
  await (await setUp('member', { dir })).member.close();
  const restarted = await openMember({ dir });
  const [backup, restored] = [`${temporaryDir()}/backup`, temporaryDir()];
  await swept(restarted, 2);
  await writeFile(backup, restarted.backup());
  await restarted.close();
  await restore({ dir: restored, files: [backup] });
  const member = await openMember({ dir: restored });
  await swept(member, 2);
  const leaf = await openLeaf(member.address);
  expect(await rivals(leaf)).toEqual(['member', 'page']);
  await expect(filesOf(leaf).resolve('p/a', '0'.repeat(32))).rejects.toMatchObject({ code: 'FileUnavailable' });
  await filesOf(leaf).resolve('p/a', filesOf(leaf).conflicts('p/a').get()[1]!.file);
  expect([await read(leaf), await rivals(leaf)]).toEqual(['page', []]);
});

test('an export has the losing file, and importing it twice lists it once', async () => {
  const { member } = await setUp('member');
  const items = await exported(member);
  const target = await openMember();
  for (const item of items) await target.import([item]);
  expect(await target.import(items)).toEqual({ written: 0, unchanged: 1, expired: 0 });
  await swept(target, 2);
  expect(await rivals(target)).toEqual(['member', 'page']);
  await put(target, 'merged');
  expect(await rivals(target)).toEqual([]);
});

test.each([
  [500_000, 1],
  [1, 500_000],
])('overlapping puts of one store are no conflict (%i and %i bytes)', async (...sizes) => {
  const member = await openMember();
  const files = filesOf(await openLeaf(member.address));
  await Promise.all(sizes.map((size) => files.put('p/a', contentsOf(size))));
  expect(member.register('p/a').conflicts()).toMatchObject([{ size: sizes[1] }]);
});

test('a move takes the losing file into a named space, where it can be chosen', async () => {
  const { member } = await setUp('member');
  await member.spaces.enable({ copies: 1 });
  const client = new Client(`http://127.0.0.1:${member.port}`);
  expect(await client.spaces.move({ prefix: 'p/', to: 'p', keepsPrefix: true })).toMatchObject({ left: [] });
  await using space = await member.space('p');
  expect(await rivals(space)).toEqual(['member', 'page']);
  await filesOf(space).resolve('p/a', filesOf(space).conflicts('p/a').get()[1]!.file);
  expect([await read(space), await rivals(space)]).toEqual(['page', []]);
});

test('choosing the winner fails if a rule refuses it, and otherwise shows at once', async () => {
  let isLocked = false;
  const { member } = await setUp('member', { validate: () => !isLocked });
  const files = filesOf(await openLeaf(member.address));
  const { file } = files.conflicts('p/a').get()[0]!;
  isLocked = true;
  await expect(files.resolve('p/a', file)).rejects.toMatchObject({ code: 'WriteRefused' });
  isLocked = false;
  await files.resolve('p/a', file);
  expect(files.conflicts('p/a').get()).toEqual([]);
});

test('a choice whose contents were freed meanwhile is listed as refused', async () => {
  const { member, proxy, tab } = await setUp('page');
  const [own, other] = filesOf(tab).conflicts('p/a').get();
  proxy.cut();
  await filesOf(member).resolve('p/a', own!.file);
  await swept(member, 1);
  await filesOf(tab).resolve('p/a', other!.file);
  proxy.mend();
  await settled(tab);
  await eventually(() => expect(refusedActions(tab).get()).toHaveLength(1));
  expect(await read(tab)).toBe('page');
});

test('a choice holds beside a later file whose writer had seen neither', async () => {
  const { member, proxy, tab } = await setUp('page');
  const link = await startProxy(member.port as number);
  later(() => link.close());
  link.cut();
  proxy.cut();
  const third = await open({ name: `conflicts ${++pageCount}`, join: [link.url] });
  later(() => third.close());
  await filesOf(tab).resolve('p/a', filesOf(tab).conflicts('p/a').get()[1]!.file);
  await tick();
  await put(third, 'third');
  link.mend();
  await filesOf(third).uploaded();
  proxy.mend();
  await settled(tab);
  expect(await rivals(member)).toEqual(['third', 'member']);
});

test("undoing a put leaves somebody else's losing file", async () => {
  const { member, proxy, tab } = await setUp('page');
  const history = undoHistory(tab);
  proxy.cut();
  await put(member, 'theirs', 'b');
  await tick();
  await put(tab, 'mine', 'b');
  proxy.mend();
  await settled(tab);
  expect(await rivals(tab, 'b')).toEqual(['mine', 'theirs']);
  await history.undo();
  await settled(tab);
  expect([await read(member, undefined, 'b'), await rivals(member, 'b')]).toEqual(['theirs', []]);
});

describe.each(['a page', 'Node'])('in %s', (place) => {
  test.each(['put', 'choice', 'delete', 'plain delete', 'unsent delete'])(
    'undoing a %s brings the losing file back too, and redo removes it again',
    async (step) => {
      const { member, proxy, tab } = await setUp('member', { pace: QUICK });
      const leaf = place === 'Node' ? await openLeaf(proxy.url) : tab;
      const [files, history] = [filesOf(leaf), undoHistory(leaf)];
      if (step === 'unsent delete') {
        proxy.cut();
        await until(() => leaf.status().links.length === 0);
      }
      if (step === 'put') await put(leaf, 'merged');
      else if (step === 'choice') await files.resolve('p/a', files.conflicts('p/a').get()[1]!.file);
      else await (step === 'plain delete' ? leaf : files).delete('p/a');
      if (step !== 'unsent delete') await settled(leaf);
      for (let round = 0; round < 2; round++) {
        await history.undo();
        proxy.mend();
        await settled(leaf);
        expect(await rivals(member)).toEqual(['member', 'page']);
        await history.redo();
        await settled(leaf);
        expect([await read(member), await rivals(member)]).toEqual([{ put: 'merged', choice: 'page' }[step], []]);
      }
    },
  );

  test.each(['put', 'delete', 'unsent delete'])("an undone %s loses against somebody else's file", async (step) => {
    const { member, proxy } = await openProxied({ pace: QUICK });
    await put(member, 'base');
    const name = `conflicts ${++pageCount}`;
    const leaf = await (place === 'Node' ? openLeaf(proxy.url) : open({ name, join: [proxy.url] }));
    later(() => leaf.close());
    await settled(leaf);
    const history = undoHistory(leaf);
    if (step === 'put') await put(leaf, 'mine');
    if (step === 'delete') await filesOf(leaf).delete('p/a');
    await settled(leaf);
    proxy.cut();
    await until(() => leaf.status().links.length === 0);
    if (step === 'unsent delete') await filesOf(leaf).delete('p/a');
    await put(member, 'theirs');
    await tick();
    const undone = history.undo();
    proxy.mend();
    await undone;
    await settled(leaf);
    expect(await rivals(member)).toEqual(['theirs', 'base']);
  });
});

const summaryOf = async (member: Store): Promise<unknown> => {
  const text = await (await fetch(`http://127.0.0.1:${member.port}/v1/export`)).text();
  return JSON.parse(text.trim().split('\n').at(-1) as string).files;
};

test('an export counts a losing file, and an import keeps its own expiry', async () => {
  const { member } = await setUp('member');
  expect(await summaryOf(member)).toMatchObject({ whole: 2, withoutContents: 0 });
  const expiresMs = Date.now() + 3_600_000;
  const items = (await exported(member)).map((item, index) => (index < 3 ? item : { ...item, expiresMs }));
  const target = await openMember();
  await target.import(items);
  expect(await exported(target)).toEqual(items);
});

test('an export and its import report a losing file that has no contents', async () => {
  const { member, proxy } = await openProxied();
  const leaf = await openLeaf(proxy.url);
  proxy.cut();
  await put(member, 'elsewhere', 'b');
  await leaf.register('p/a').set(member.register('b').get()!);
  await tick();
  await put(member, 'whole');
  proxy.mend();
  await leaf.synced();
  expect(await summaryOf(member)).toMatchObject({ whole: 2, withoutContents: 1 });
  const target = await openMember();
  expect(await target.import(await exported(member))).toMatchObject({ skippedFiles: ['p/a'] });
  expect(await read(target)).toBe('whole');
});

test('a file that an offline undo wrote back is no conflict if its contents were freed', async () => {
  const { member, proxy } = await openProxied();
  await put(member, 'base');
  const leaf = await openLeaf(proxy.url);
  const history = undoHistory(leaf);
  proxy.cut();
  await until(() => leaf.status().links.length === 0);
  await filesOf(leaf).delete('p/a');
  await history.undo();
  await put(member, 'theirs');
  await swept(member, 1);
  proxy.mend();
  await leaf.synced();
  await eventually(async () => expect([await read(member), await rivals(member)]).toEqual(['theirs', []]));
});
