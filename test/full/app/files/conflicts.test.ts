/** Files that are stored under one key concurrently. */
import 'fake-indexeddb/auto';
import { writeFile } from 'node:fs/promises';
import { expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { Client } from '../../../../src/api/client/index.ts';
import { filesOf } from '../../../../src/app/files/index.ts';
import { open } from '../../../../src/browser/open.ts';
import { type ExportedItem, type OpenOptions, restore, type Space, type Store } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { contentsOf, fileRecordsIn, openLeaf, openMember, openProxied } from '../../../support/files.ts';
import { fakeLocalStorage } from '../../../support/local-storage.ts';
import { afterEachTidy, later, temporaryDir } from '../../../support/stores.ts';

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
  const items: ExportedItem[] = [];
  for await (const item of member.export()) items.push(item);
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
