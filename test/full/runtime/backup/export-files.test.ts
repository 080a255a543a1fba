/** Exports and imports carry the contents of files, and never create a file that cannot be read. */
import { text } from 'node:stream/consumers';
import { expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { filesOf } from '../../../../src/app/files/index.ts';
import { type ExportedItem, generateKey, openReadOnly, type Store } from '../../../../src/index.ts';
import { collect } from '../../../support/collect.ts';
import {
  contentsOf,
  digested,
  digestOf,
  digestOfBlob,
  fileRecordsIn,
  openLeaf,
  openMember,
} from '../../../support/features/files.ts';
import { holdersOf, openCluster } from '../../../support/features/spaces.ts';
import { afterEachTidy, temporaryDir } from '../../../support/stores.ts';
import { useVirtualClock } from '../../../support/virtual-clock.ts';

useVirtualClock();
afterEachTidy();

const BYTES = contentsOf(200_000);
const exported = (store: Pick<Store, 'export'>, options = {}): Promise<ExportedItem[]> =>
  collect(store.export(options));
const digestAt = async (store: Store, key: string) => digestOfBlob(await filesOf(store).get(key));
/** Contents stay for the whole test. */
const PATIENT = { pace: {} };

async function sourceOf(options = {}): Promise<Store> {
  const store = await openMember(options);
  const info = await filesOf(store).put('a', BYTES, { name: 'a.png', type: 'image/png' });
  await store.register('a').set(store.register('a').get() ?? null, { ttlMs: 3_600_000 });
  await filesOf(store).put('empty', new Uint8Array());
  await store.register('link').set({ ...info, upload: null });
  return store;
}

test.each([1, 3, 100])('an import in batches of %i restores files, and can be repeated', async (size) => {
  const [source, target] = [await sourceOf(), await openMember(PATIENT)];
  const items = await exported(source);
  const importAll = async (): Promise<number> => {
    let written = 0;
    for (let at = 0; at < items.length; at += size)
      written += (await target.import(items.slice(at, at + size))).written;
    return written;
  };
  await target.import(items.slice(0, 3));
  expect([...target.keys()]).toEqual([]);
  expect([await importAll(), await importAll()]).toEqual([3, 0]);
  expect(digested(await exported(target))).toEqual(digested(items));
  expect(fileRecordsIn(target)).toHaveLength(fileRecordsIn(source).length);

  await filesOf(target).put('a', contentsOf(10, 2));
  await filesOf(target).delete('empty');
  expect(await importAll()).toBe(2);
  expect(digested(await exported(target))).toEqual(digested(items));
  expect(await digestAt(target, 'a')).toBe(digestOf(BYTES));
});

test('a description without contents is skipped, and does not replace a file', async () => {
  const [source, target] = [await sourceOf(), await openMember()];
  const bare = await exported(source, { files: false });
  expect(bare.map(({ lacksContents }) => lacksContents)).toEqual([true, true, undefined]);
  await filesOf(target).put('a', contentsOf(10, 2));
  expect(await target.import(bare)).toEqual({ written: 1, unchanged: 0, expired: 0, skippedFiles: ['a', 'empty'] });
  expect((await filesOf(target).list()).map(({ key, size }) => [key, size])).toContainEqual(['a', 10]);
  expect(await source.import(bare)).toEqual({ written: 0, unchanged: 3, expired: 0 });
});

test('an import completes a file whose description an earlier release has copied', async () => {
  const [source, target] = [await sourceOf(), await openMember()];
  await target.register('a').set(source.register('a').get() ?? null);
  expect(await exported(target)).toMatchObject([{ key: 'a', lacksContents: true }]);
  await target.import(await exported(source));
  expect(await digestAt(target, 'a')).toBe(digestOf(BYTES));
});

test('changed, missing or invalid contents store no file', async () => {
  const [source, target] = [await sourceOf(), await openMember()];
  const items = await exported(source, { prefix: 'a' });
  const changed = (index: number, fields: object): ExportedItem[] =>
    items.with(index, { ...items[index], value: { ...(items[index]?.value as object), ...fields } } as ExportedItem);
  const invalid = [
    items.slice(1),
    changed(0, { size: 1 }),
    changed(0, { hashes: 'x' }),
    changed(2, { bytes: BYTES.slice(0, 64_000) }),
    changed(2, { index: -1 }),
  ];
  for (const each of invalid) await expect(target.import(each)).rejects.toMatchObject({ code: 'InvalidItem' });
  expect(await target.import(items.toSpliced(4, 1))).toMatchObject({ skippedFiles: ['a'] });
  expect(await target.import(items.map((item) => ({ ...item, expiresMs: 1 })))).toEqual({
    written: 0,
    unchanged: 0,
    expired: 1,
  });
  expect([...target.keys()]).toEqual([]);
});

test('a leaf says that it cannot carry contents', async () => {
  const source = await sourceOf();
  const leaf = await openLeaf(source.address);
  const [a] = await exported(leaf);
  expect(a).toMatchObject({ key: 'a', type: 'register', lacksContents: true });
  const empty = await openLeaf((await openMember()).address);
  expect(await empty.import(await exported(source))).toMatchObject({ written: 1, skippedFiles: ['a', 'empty'] });
  expect(await leaf.import([{ ...(a as ExportedItem), key: 'b' }])).toMatchObject({ written: 0, skippedFiles: ['b'] });
});

test('only an export with contents has version 2, also from a directory', async () => {
  const dir = temporaryDir();
  const source = await sourceOf({ dir });
  await using readOnly = await openReadOnly({ dir });
  expect(digested(await exported(readOnly))).toEqual(digested(await exported(source)));
  const client = new Client('http://directory', { fetch: readOnly.fetch });
  const ends = async (prefix: string, files?: boolean): Promise<unknown[]> => {
    const lines = (await text(await client.export(prefix, { files }))).trim().split('\n');
    return [(JSON.parse(lines[0] ?? '') as { export: number }).export, JSON.parse(lines.at(-1) ?? '')];
  };
  expect(await ends('')).toEqual([2, { end: 9, files: { whole: 2, lines: 6, withoutContents: 0 } }]);
  expect(await ends('', false)).toEqual([1, { end: 3, files: { whole: 0, lines: 0, withoutContents: 2 } }]);
  expect(await ends('link')).toEqual([1, { end: 1 }]);
  expect(await digestOfBlob(await client.files.get('a'))).toBe(digestOf(BYTES));
});

test('files go into a named space and out of it, through a member that forwards', async () => {
  const source = await sourceOf();
  const { holders, others } = holdersOf(await openCluster(2, { copies: 1 }), 'team');
  const remote = new Client(String(others[0]?.address)).space('team');
  const items = await exported(source);
  for (const item of items) await remote.import([item]);
  const space = await (holders[0] as Store).space('team');
  expect(digested(await exported(space))).toEqual(digested(items));
  expect(await text(await remote.export())).toContain('"files":{"whole":2,');
});

test('a user exports the contents of the files that they may read in a space, and no others', async () => {
  const { holders, others } = holdersOf(await openCluster(2, { copies: 1, key: generateKey() }), 'team');
  const [space, entry] = [await (holders[0] as Store).space('team'), others[0] as Store];
  for (const key of ['all/a', 'ann/a', 'bob/a']) await filesOf(space).put(key, BYTES);
  const token = await entry.issueToken({
    user: 'ann',
    spaces: [{ name: 'team', mode: 'read', keys: ['all/', 'ann/'] }],
  });
  const lines = (await text(await new Client(String(entry.address), { token }).space('team').export())).trim();
  const parsed = lines.split('\n').map((line) => JSON.parse(line) as { key?: string });
  expect(new Set(parsed.map(({ key }) => key))).toEqual(new Set([undefined, 'all/a', 'ann/a']));
  expect([parsed[0], parsed.at(-1)]).toMatchObject([{ export: 2 }, { files: { whole: 2, withoutContents: 0 } }]);
});

test("an import of a file waits for the store's w", async () => {
  const items = await exported(await sourceOf(), { prefix: 'empty' });
  const [first, second] = (await openCluster(2, { w: 'all' })) as [Store, Store];
  await second.close();
  await expect(first.import(items)).rejects.toMatchObject({ code: 'QuorumNotReached' });
});
