/** Files that are newer than the backup from which a cluster is restored: pages return their contents, and `verify` names the rest. */
import 'fake-indexeddb/auto';
import { createWriteStream } from 'node:fs';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { describe, expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { Client } from '../../../../src/api/client/index.ts';
import { BLOCK_BYTES } from '../../../../src/app/files/blocks.ts';
import { filesOf } from '../../../../src/app/files/index.ts';
import { Members } from '../../../../src/app/files/members.ts';
import { hostOf } from '../../../../crdts/handles/host-owner.ts';
import { open as openPage } from '../../../../src/browser/open.ts';
import type { VerifyEvent, VerifyReport } from '../../../../src/core/inspect/reports.ts';
import { CHUNK_BYTES, type FileRequest } from '../../../../src/core/protocol/files.ts';
import {
  generateKey,
  type IssueOptions,
  issueToken,
  type OpenOptions,
  restore,
  type Rule,
  type Space,
  type Store,
} from '../../../../src/index.ts';
import { hashOf } from '../../../../src/runtime/files/records.ts';
import { eventually } from '../../../support/eventually.ts';
import { contentsOf, digestOf, digestOfBlob, fileRecordsIn, openLeaf } from '../../../support/features/files.ts';
import { fakeLocalStorage } from '../../../support/browser/local-storage.ts';
import { startProxy } from '../../../support/network/proxy.ts';
import { allSettled, type MemberOptions, openMember, PATIENT } from '../../../support/features/spaces.ts';
import { afterEachTidy, codeOf, later, temporaryDir, until } from '../../../support/stores.ts';

Object.assign(globalThis, { localStorage: fakeLocalStorage(), WebSocket });
afterEachTidy();

const key = generateKey();
const BYTES = contentsOf(CHUNK_BYTES + 5);
const FREEING = { pace: { ...PATIENT.pace, sweepMs: 20, expiryGraceMs: 100 } };

const tokenFor = (user: string, more: Partial<IssueOptions> = {}): string =>
  issueToken(key, { user, write: [''], spaces: [{ prefix: 'team', mode: 'write' }], ...more });
const read = async (space: Store | Space, name: string, file?: string): Promise<unknown> =>
  filesOf(space).get(name, { timeoutMs: 0, file }).then(digestOfBlob, codeOf);
const isReturned = (space: Store | Space, name: string, bytes = BYTES): Promise<void> =>
  eventually(async () => expect(await read(space, name)).toBe(digestOf(bytes)));

async function reportOf(events: AsyncIterable<VerifyEvent>): Promise<VerifyReport> {
  for await (const { event, data } of events) if (event === 'report') return data;
  throw new Error('No report.');
}

let pageCount = 0;

/** A member behind a proxy that stands for its address, and a backup from before any file. */
async function setUp({ hasSpaces = false, ...options }: MemberOptions & { hasSpaces?: boolean } = {}) {
  const proxy = await startProxy(0);
  later(() => proxy.close());
  const common = { key, alone: true, addresses: [proxy.url], ...options };
  const first = await openMember(common);
  proxy.targetPort = first.port as number;
  const enableSpaces = async (member: Store): Promise<void> => {
    if (!hasSpaces) return;
    await member.spaces.enable({ copies: 1 });
    await allSettled([member]);
  };
  await enableSpaces(first);
  const file = join(temporaryDir(), 'backup');
  const backUp = (): Promise<void> => pipeline(first.backup(), createWriteStream(file));
  await backUp();
  const newPage = async (given: OpenOptions = {}): Promise<Store> => {
    const page = await openPage({ name: `lost ${++pageCount}`, join: [proxy.url], token: tokenFor('ann'), ...given });
    later(() => page.close());
    return page;
  };
  const loseAndRestore = async ({
    hasWindow = false,
    ...more
  }: MemberOptions & { hasWindow?: boolean } = {}): Promise<Store> => {
    const { node } = first.status();
    proxy.cut();
    await first.close();
    const dir = temporaryDir();
    await restore({ files: [file], dir });
    const restored = await openMember({ ...common, ...more, dir });
    if (hasWindow) await restored.recovery.open();
    await restored.remove(node);
    await enableSpaces(restored);
    proxy.targetPort = restored.port as number;
    proxy.mend();
    return restored;
  };
  return { first, proxy, newPage, backUp, loseAndRestore };
}

describe('[FILES] a return', () => {
  const bytes = contentsOf(100);
  const hashes = hashOf(bytes);
  const id = { key: 'a/menu', file: '1'.repeat(32), hash: hashOf(hashes).toString('hex') };
  const description = { file: id.file, name: 'menu', type: '', size: bytes.length, hash: id.hash, storedMs: 1 };

  /** Returns a function that sends one request as a leaf with these rights. */
  async function askerAt(url: string, rights: Partial<IssueOptions> = {}) {
    const leaf = await openLeaf(url, { token: tokenFor('ann', rights) });
    const members = new Members(leaf, hostOf(leaf).context?.features.files ?? {});
    later(() => members.close());
    const wait = { timeoutMs: 0, signal: new AbortController().signal };
    return (request: FileRequest, payload?: Uint8Array): Promise<unknown> =>
      members.attempt(request.key, wait, (ask) => ask(request, payload)).catch(codeOf);
  }

  test('needs the description, the right to write it, and the described bytes', async () => {
    const { first, proxy } = await setUp();
    const ask = await askerAt(proxy.url);
    const request = { ...id, type: 'return' } as const;
    expect(await ask(request, hashes)).toMatchObject({ isListed: false });
    await first.register(id.key).set(description);
    const asReader = await askerAt(proxy.url, { read: ['a/'], write: ['b/'] });
    expect(await asReader({ ...id, type: 'missing' })).toMatchObject({ missing: [true] });
    expect(await asReader({ ...id, type: 'missing', others: [{ ...id, key: 'c/' }] })).toBe('NotPermitted');
    expect(await asReader(request, hashes)).toBe('NotPermitted');
    const forged = hashOf(contentsOf(100, 2));
    expect(await ask(request, forged)).toBe('InvalidRequest');
    expect(await ask({ ...request, hash: hashOf(forged).toString('hex') }, forged)).toMatchObject({ isListed: false });
    expect(fileRecordsIn(first)).toEqual([]);

    expect(await ask(request, hashes)).toMatchObject({ count: 0 });
    expect(await ask({ ...id, type: 'write', index: 0 }, contentsOf(100, 2))).toBe('FileCorrupt');
    await ask({ ...id, type: 'write', index: 0 }, bytes);
    for (const _ of [1, 2]) expect(await ask(request, hashes)).toMatchObject({ isStored: true });
    expect(await read(first, id.key)).toBe(digestOf(bytes));
    expect(await ask({ ...id, type: 'replicate', description, w: 1, timeoutMs: 1_000 })).toHaveProperty('acknowledged');
  });

  test('does not bring back a file that is deleted meanwhile, and stays within the allowance', async () => {
    const { first, proxy } = await setUp();
    await first.register(id.key).set(description);
    const request = { ...id, type: 'return' } as const;
    expect(await (await askerAt(proxy.url, { quotaBytes: 50 }))(request, hashes)).toBe('WriteRefused');
    const ask = await askerAt(proxy.url);
    await ask(request, hashes);
    await ask({ ...id, type: 'write', index: 0 }, bytes);
    await filesOf(first).delete(id.key);
    expect(await ask(request, hashes)).toMatchObject({ isListed: false });
    expect(await filesOf(first).list()).toEqual([]);
  });

  test('is named by verify until it ends, unlike an unfinished upload', async () => {
    const { first, proxy } = await setUp({ hasSpaces: true });
    const ask = await askerAt(proxy.url);
    await ask({ ...id, key: 'uploading', type: 'begin', description }, hashes);
    await filesOf(first).put('whole', bytes);
    expect(await reportOf(first.inspect().verify())).not.toHaveProperty('missingFiles');

    await first.register(id.key).set(description);
    await ask({ ...id, type: 'return' }, hashes);
    await (await first.space('team')).register('plan').set(description);
    const file = { file: id.file, name: 'menu', size: 100 };
    const files = [
      { key: id.key, ...file },
      { space: 'team', key: 'plan', ...file },
    ];
    const client = new Client(String(first.address), { token: await first.createToken({ name: 't', mode: 'admin' }) });
    for (const events of [first.inspect().verify(), first.inspect().verify({ repair: true }), client.verify()])
      expect(await reportOf(events)).toMatchObject({ isGood: true, findings: [], missingFiles: { count: 2, files } });
    const leaf = await openLeaf(proxy.url, { token: tokenFor('ann') });
    expect(await reportOf(leaf.inspect().verify())).not.toHaveProperty('missingFiles');
  });
});

describe('[FILES] after a restore', () => {
  test('an open page returns its files and their conflicts, without writing their keys again', async () => {
    const { first, proxy, newPage, loseAndRestore } = await setUp(FREEING);
    const page = await newPage();
    const files = { large: contentsOf(BLOCK_BYTES + 7), small: contentsOf(3), empty: contentsOf(0) };
    for (const [name, bytes] of Object.entries(files)) await filesOf(page).put(name, bytes);
    await filesOf(page).uploaded();
    proxy.cut();
    const loser = await filesOf(page).put('both', BYTES);
    await filesOf(first).put('both', contentsOf(9));
    proxy.mend();
    await filesOf(page).uploaded();
    await until(() => page.register('both').conflicts().length === 2);
    const dotsIn = async (store: Store): Promise<unknown> =>
      JSON.stringify(await store.inspect().explain('large')).match(/"dot":"[^"]+"/)?.[0];
    const dots = await dotsIn(first);

    const restored = await loseAndRestore();
    for (const [name, bytes] of Object.entries(files)) await isReturned(restored, name, bytes);
    await eventually(async () => expect(await read(restored, 'both', loser.file)).toBe(digestOf(BYTES)));
    await page.device.saved();
    expect([dots, await dotsIn(restored)]).toEqual([expect.any(String), dots]);
    const { missingFiles } = await reportOf(restored.inspect().verify());
    expect(missingFiles?.files.map((file) => [file.key, file.size])).toEqual([['both', 9]]);

    for (const name of [...Object.keys(files), 'both']) await filesOf(restored).delete(name);
    await until(() => fileRecordsIn(restored).length === 0);
  });

  test('a page that has only downloaded a file returns it later, although the app never asks for files', async () => {
    const { proxy, newPage, loseAndRestore } = await setUp();
    const author = await openLeaf(proxy.url, { token: tokenFor('bob') });
    await filesOf(author).put('menu', BYTES);
    const before = await newPage({ name: 'reader' });
    await before.synced();
    await filesOf(before).prefetch('menu');
    await before.close();

    const restored = await loseAndRestore();
    await until(() => restored.register('menu').get() !== undefined);
    expect(await read(restored, 'menu')).toBe('FileUnavailable');
    await newPage({ name: 'reader' });
    await isReturned(restored, 'menu');
  });

  test('a page returns the files of an open space, of a closed one, and of the space that it was opened with', async () => {
    const { newPage, loseAndRestore } = await setUp({ hasSpaces: true });
    const page = await newPage();
    const spaces = [await page.space('team:1'), await page.space('team:2'), await newPage({ space: 'team:3' })];
    for (const space of spaces) {
      await filesOf(space).put('menu', BYTES);
      await filesOf(space).uploaded();
    }
    await spaces[1]?.close();
    await page.device.saved();

    const restored = await loseAndRestore();
    for (const name of ['team:1', 'team:2', 'team:3']) await isReturned(await restored.space(name), 'menu');
    await page.device.saved();
    expect(await reportOf(restored.inspect().verify())).not.toHaveProperty('missingFiles');
  });

  test('a page that may only read does not return the last copy, but keeps it beyond its limit', async () => {
    const { proxy, newPage, loseAndRestore } = await setUp();
    const author = await openLeaf(proxy.url, { token: tokenFor('bob') });
    await filesOf(author).put('lost', BYTES);
    const page = await newPage({ token: tokenFor('ann', { read: [''], write: [] }) });
    await page.synced();
    await filesOf(page).get('lost');

    const restored = await loseAndRestore();
    await filesOf(author).put('other', BYTES, { timeoutMs: 30_000 });
    await until(() => page.register('other').get() !== undefined && restored.register('lost').get() !== undefined);
    await filesOf(page).get('other');
    filesOf(page, { cacheBytes: 0 });
    await eventually(async () => expect(await filesOf(page).isCached('other')).toBe(false));
    expect([await read(page, 'lost'), await read(restored, 'lost')]).toEqual([digestOf(BYTES), 'FileUnavailable']);
    await page.device.saved();
  });

  test('in a recovery window, a page returns a file of the server, which no rule lets it write', async () => {
    const { first, newPage, loseAndRestore } = await setUp({ validate: () => 'Only the server writes.' });
    await filesOf(first).put('menu', BYTES);
    const page = await newPage();
    await page.synced();
    await filesOf(page).get('menu');
    await isReturned(await loseAndRestore({ hasWindow: true }), 'menu');
  });

  test('a recovery window keeps the contents of a deleted file, whose description a device may still return', async () => {
    const { first, proxy, backUp, loseAndRestore } = await setUp();
    const { key: name, upload: _, ...description } = await filesOf(first).put('menu', BYTES);
    await filesOf(first).put('deleted', BYTES);
    for (const each of [name, 'deleted']) await filesOf(first).delete(each);
    await backUp();
    await first.register(name).set(description);
    const dir = temporaryDir();
    const openDevice = (): Promise<Store> => openLeaf(proxy.url, { storage: undefined, dir, token: tokenFor('bob') });
    await (await openDevice()).close();

    const restored = await loseAndRestore({ hasWindow: true, ...FREEING });
    const recordCount = fileRecordsIn(restored).length;
    // Two files in turn, so that the sweeper has had the time to free the older ones.
    for (const each of ['newer', 'newest']) {
      await filesOf(restored).put(each, BYTES);
      await filesOf(restored).delete(each);
      await until(() => fileRecordsIn(restored).length <= recordCount);
    }
    await openDevice();
    await isReturned(restored, name);
    await restored.recovery.close();
    await until(() => fileRecordsIn(restored).length === recordCount / 2);
  });

  test('a page waits for a description that only another device may resend', async () => {
    const validate: Rule = ({ token }) => token?.user === 'bob' || 'Only Bob writes.';
    const { proxy, newPage, loseAndRestore } = await setUp({ validate });
    const dir = temporaryDir();
    const openAuthor = (): Promise<Store> => openLeaf(proxy.url, { storage: undefined, dir, token: tokenFor('bob') });
    const author = await openAuthor();
    await filesOf(author).put('menu', BYTES);
    await author.close();
    const page = await newPage();
    await page.synced();
    await filesOf(page).get('menu');

    const restored = await loseAndRestore();
    await until(() => page.status().leaf?.keepsLostUntilMs !== undefined);
    expect(restored.register('menu').get()).toBeUndefined();
    await openAuthor();
    await isReturned(restored, 'menu');
  }, 60_000);
});
