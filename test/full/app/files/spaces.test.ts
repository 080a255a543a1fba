/** Files in named spaces: on members, leaves and pages, through moves, and until their contents are freed. */
import 'fake-indexeddb/auto';
import { createWriteStream } from 'node:fs';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { describe, expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { encodeValue } from '../../../../crdts/types/register.ts';
import { TURNS_MAX } from '../../../../src/api/store/device/background.ts';
import { FileConnection } from '../../../../src/app/files/connection.ts';
import { filesOf } from '../../../../src/app/files/index.ts';
import { undoHistory } from '../../../../src/app/live/index.ts';
import { hostOf } from '../../../../crdts/handles/host-owner.ts';
import { open as openPage } from '../../../../src/browser/open.ts';
import { CHUNK_BYTES, type FileRequest } from '../../../../src/core/protocol/files.ts';
import {
  generateKey,
  type IssueOptions,
  issueToken,
  type OpenOptions,
  restore,
  type Space,
  type Store,
} from '../../../../src/index.ts';
import { syncUrl } from '../../../../src/platform/transport/sync-url.ts';
import { dialWebSocket } from '../../../../src/platform/transport/ws.ts';
import { hashOf } from '../../../../src/runtime/files/records.ts';
import { eventually } from '../../../support/eventually.ts';
import { contentsOf, digestOf, digestOfBlob, fileRecordsIn } from '../../../support/features/files.ts';
import { fakeLocalStorage } from '../../../support/browser/local-storage.ts';
import { startProxy } from '../../../support/network/proxy.ts';
import {
  allSettled,
  holdersOf,
  type MemberOptions,
  openCluster,
  openMember,
} from '../../../support/features/spaces.ts';
import { afterEachTidy, codeOf, later, openStore, temporaryDir, until } from '../../../support/stores.ts';

Object.assign(globalThis, { localStorage: fakeLocalStorage(), WebSocket });
afterEachTidy();

const key = generateKey();
const WAIT = { timeoutMs: 60_000 };
const PACE = { roundDelayMs: 20, checkMs: 500, silenceMs: 10_000, sweepMs: 100 };
/** Unused contents are freed after 20 ms, and unfinished uploads after 1.2 s. */
const FREEING = { pace: { ...PACE, expiryGraceMs: 20 } };
const NAMES = Array.from({ length: 200 }, (_, i) => `team:${i}`);
const BYTES = contentsOf(3 * CHUNK_BYTES + 5);
/** The header, the hash list and the chunks of `BYTES`. */
const RECORDS = 6;

const outcomeOf = (work: PromiseLike<unknown>): PromiseLike<unknown> => work.then(() => 'ok', codeOf);
const read = async (space: Store | Space, name: string): Promise<string | undefined> =>
  digestOfBlob(await filesOf(space).get(name, WAIT));
const tokenFor = (more: Partial<IssueOptions> = {}): string =>
  issueToken(key, { user: 'ann', spaces: [{ prefix: 'team:', mode: 'write' }], ...more });
const heldBy = (stores: readonly Store[], holder: Store): string[] =>
  NAMES.filter((name) => holdersOf(stores, name).holders.includes(holder));

async function openLeaf(url: string | null, space: string, options: OpenOptions = {}): Promise<Store> {
  const fixed = { storage: 'memory', role: 'leaf', pace: PACE } as const;
  const leaf = await openStore({ ...fixed, space, join: [url as string], token: tokenFor(), ...options });
  await leaf.synced();
  return leaf;
}

/** A member that the others reach only through a proxy. It dials nobody. */
async function openProxied(options: MemberOptions) {
  const proxy = await startProxy(0);
  later(() => proxy.close());
  const member = await openMember({ ...options, addresses: [proxy.url] });
  proxy.targetPort = member.port as number;
  return { member, proxy };
}

/** Opens the space only for the call. */
async function inSpace<Result>(store: Store, name: string, use: (space: Space) => Result): Promise<Awaited<Result>> {
  await using space = await store.space(name);
  return await use(space);
}

/** Whether a member stores the start of these contents. It looks into a backup, which loads no space. */
async function hasChunkOf(store: Store, bytes: Uint8Array): Promise<boolean> {
  // The encoding of a value escapes some bytes, so the start is encoded too. The type byte and the end are left out.
  return (await buffer(store.backup())).includes(Buffer.from(encodeValue(bytes.slice(0, 64)).subarray(4, 60)));
}

/** Uploads a file of one chunk, and returns the function that commits it. */
async function uploadWithoutCommit(space: Space, name: string, bytes: Uint8Array): Promise<() => Promise<unknown>> {
  const ask = hostOf(space).context?.features.files?.ask;
  if (ask === undefined) throw new Error('The space has no files.');
  const id = { key: name, file: 'a'.repeat(32), hash: hashOf(hashOf(bytes)).toString('hex') };
  const description = { file: id.file, hash: id.hash, name, type: '', size: bytes.length, storedMs: Date.now() };
  await ask({ ...id, type: 'begin', description }, hashOf(bytes));
  await ask({ ...id, type: 'write', index: 0 }, bytes);
  return () => ask({ ...id, type: 'commit', description });
}

describe('[FILES] in a space', () => {
  test('are stored on its holders only, whether a holder, a guest, a leaf or a page puts them', async () => {
    const stores = await openCluster(3, { key, copies: 2 });
    const { holders, others } = holdersOf(stores, 'team:1');
    const [holder, guest] = [holders[0], others[0]] as [Store, Store];
    const leaf = await openLeaf(guest.address, 'team:1');
    const page = await openPage({ name: 'files', space: 'team:1', join: [guest.address as string], token: tokenFor() });
    later(() => page.close());
    const places = { holder: await holder.space('team:1'), guest: await guest.space('team:1'), leaf, page };
    const entries = Object.entries(places).map(([name, place], i) => ({ name, place, bytes: contentsOf(70_000, i) }));
    for (const { name, place, bytes } of entries) await filesOf(place).put(name, bytes, WAIT);
    await filesOf(page).uploaded();
    for (const { place } of entries) {
      await until(() => [...place.keys()].length === entries.length);
      for (const { name, bytes } of entries) expect(await read(place, name)).toBe(digestOf(bytes));
    }
    expect(await filesOf(page).isCached('leaf')).toBe(true);
    expect([leaf, page, ...stores].flatMap(fileRecordsIn)).toEqual([]);
    expect(await inSpace(holder, 'team:2', (other) => filesOf(other).list())).toEqual([]);

    await places.guest.close();
    await until(() => guest.spaces.placement().local.stored === 0);
    for (const each of holders)
      await eventually(async () => expect(await inSpace(each, 'team:1', fileRecordsIn)).toHaveLength(16));

    expect(await hasChunkOf(holder, contentsOf(64, 0))).toBe(true);
    await holder.spaces.delete('team:1');
    await eventually(async () =>
      expect(await outcomeOf(filesOf(leaf).put('late', BYTES, { timeoutMs: 0 }))).not.toBe('ok'),
    );
    for (const each of stores)
      await eventually(async () => expect(await hasChunkOf(each, contentsOf(64, 0))).toBe(false));
  });

  test('follow the rights, rules and quota of that space through a member that relays', async () => {
    const closed = await openMember({ key });
    const addresses = [closed.address as string];
    await closed.close();
    let write = ['ann/'];
    const stores = await openCluster(2, {
      key,
      copies: 1,
      // Only the first member can be dialled.
      each: (index) => (index === 1 ? { addresses } : {}),
      authorize: () => ({ read: ['ann/', 'all/'], write }),
      validate: ({ key: name }) => !name.endsWith('.exe') || 'No programs.',
    });
    const [relay, holder] = stores as [Store, Store];
    const [first, second] = heldBy(stores, holder) as [string, string];
    const secret = await inSpace(holder, first, async (space) => {
      await filesOf(space).put('all/logo', BYTES);
      return filesOf(space).put('bob/secret', BYTES);
    });
    const token = issueToken(key, { user: 'ann', quotaBytes: 300_000 });
    const leaf = await openLeaf(relay.address, first, { token });
    const files = filesOf(leaf);
    expect(await read(leaf, 'all/logo')).toBe(digestOf(BYTES));
    const put = (name: string): PromiseLike<unknown> => outcomeOf(files.put(name, BYTES, WAIT));
    expect([await put('ann/a.exe'), await put('ann/1'), await put('ann/2')]).toEqual([
      'WriteRefused',
      'ok',
      'WriteRefused',
    ]);
    await filesOf(await openLeaf(relay.address, second, { token })).put('ann/2', BYTES, WAIT);
    expect(relay.spaces.placement().local.stored).toBe(0);

    // A copied description gives no access to the contents of another key.
    const { key: _, upload: __, ...description } = secret;
    await leaf.register('ann/1').set({ ...description, size: 1 });
    expect(await outcomeOf(files.get('ann/1', { timeoutMs: 0 }))).toBe('FileUnavailable');

    const upload = files.put('ann/3', contentsOf(4 * CHUNK_BYTES), WAIT);
    write = [];
    await relay.spaces.reauthorize({ user: 'ann' });
    expect(await outcomeOf(upload)).toBe('NotPermitted');
  });

  test('an idle connection through a relay closes long before the usual minute', { timeout: 45_000 }, async () => {
    const stores = await openCluster(2, { copies: 1 });
    const [relay, holder] = stores as [Store, Store];
    const [space] = heldBy(stores, holder) as [string];
    const [url, dial] = [syncUrl(relay.address as string), Promise.resolve(dialWebSocket)];
    const connection = await new Promise<FileConnection>((resolve) => {
      const parts = { node: holder.status().node, url, dial, space, isLinked: () => true };
      const made: FileConnection = new FileConnection({ ...parts, closed: () => resolve(made) });
    });
    await expect(connection.ask({} as FileRequest)).rejects.toThrow('idle');
  });

  test('a running put keeps the spaces of a leaf loaded after their handles have closed', async () => {
    const member = await openMember({ key });
    await member.spaces.enable();
    const token = tokenFor();
    const leaf = await openStore({ storage: 'memory', role: 'leaf', join: [member.address as string], token });
    await leaf.pauseSync();
    const puts: PromiseLike<unknown>[] = [];
    for (const name of NAMES.slice(0, TURNS_MAX + 1))
      await inSpace(leaf, name, (space) => void puts.push(outcomeOf(filesOf(space).put('a', BYTES, WAIT))));
    await leaf.resumeSync();
    expect(new Set(await Promise.all(puts))).toEqual(new Set(['ok']));
  });

  test('come back with an undo, also after the member that received them has left', async () => {
    const stores = await openCluster(2, { key, copies: 1, ...FREEING });
    const [stays, leaves] = stores as [Store, Store];
    const [name] = heldBy(stores, leaves) as [string];
    const leaf = await openLeaf(stays.address, name);
    await filesOf(leaf).put('a', BYTES, WAIT);
    const history = undoHistory(leaf);
    await filesOf(leaf).delete('a');
    await eventually(async () => expect(await inSpace(leaves, name, fileRecordsIn)).toHaveLength(RECORDS + 1));
    await leaves.leave(WAIT);
    await leaf.synced();
    await history.undo();
    await eventually(async () => expect(await read(leaf, 'a')).toBe(digestOf(BYTES)));
  });

  test('are in a backup, and the restored member frees them without being asked', async () => {
    const [store] = (await openCluster(1, { copies: 1 })) as [Store];
    const old = contentsOf(100, 2);
    await inSpace(store, 'a', async (space) => {
      for (const bytes of [old, BYTES]) await filesOf(space).put('a', bytes);
    });
    const [file, dir] = [join(temporaryDir(), 'backup'), temporaryDir()];
    await pipeline(store.spaces.backup(), createWriteStream(file));
    expect(await hasChunkOf(store, old)).toBe(true);
    await restore({ files: [file], dir });
    const { node } = store.status();
    await store.close();
    const restored = await openMember({ dir, alone: true, ...FREEING, limits: { scrubMs: 100 } });
    await restored.remove(node);
    await restored.spaces.enable({ copies: 1 });
    await eventually(async () => expect(await hasChunkOf(restored, old)).toBe(false));
    expect(await inSpace(restored, 'a', (space) => read(space, 'a'))).toBe(digestOf(BYTES));
  });
});

describe('[FILES] a put with w', () => {
  test('resolves when that many holders have all contents, from a holder, a guest, a leaf and a page', async () => {
    const stores = await openCluster(4, { key, copies: 3 });
    const { holders, others } = holdersOf(stores, 'team:1');
    const [first, second, third] = holders as [Store, Store, Store];
    const guest = others[0] as Store;
    const page = await openPage({ name: 'w', space: 'team:1', join: [guest.address as string], token: tokenFor() });
    later(() => page.close());
    const leaf = await openLeaf(guest.address, 'team:1');
    const places = Object.entries({
      holder: await first.space('team:1'),
      guest: await guest.space('team:1'),
      leaf,
      page,
    });
    const copies = await Promise.all(holders.map((each) => each.space('team:1')));
    for (const [index, [name, place]] of places.entries()) {
      expect(await filesOf(place).put(name, BYTES, { w: 'all', ...WAIT })).toMatchObject({ upload: null });
      expect(copies.map((copy) => fileRecordsIn(copy).length)).toEqual(holders.map(() => (index + 1) * RECORDS));
    }
    expect(await outcomeOf(filesOf(leaf).put('a', BYTES, { w: 4, ...WAIT }))).toBe('QuorumImpossible');
    expect(await outcomeOf(filesOf(leaf).put('a', BYTES, { w: 0 }))).toBe('InvalidOption');

    await third.close();
    for (const [name, place] of places) {
      await filesOf(place).put(`quorum/${name}`, BYTES, { w: 'quorum', ...WAIT });
      const all = filesOf(place).put(`all/${name}`, BYTES, { w: 'all', timeoutMs: 300 });
      expect(await outcomeOf(all), name).toBe('QuorumNotReached');
    }
    await first.close();
    for (const [name] of places)
      expect(await inSpace(second, 'team:1', (space) => read(space, `quorum/${name}`))).toBe(digestOf(BYTES));
  });

  test('fails in a page that is offline, which keeps the file', async () => {
    const page = await openPage({ name: 'offline', space: 'team:1', token: tokenFor() });
    later(() => page.close());
    expect(await outcomeOf(filesOf(page).put('a', BYTES, { w: 'one', timeoutMs: 10 }))).toBe('QuorumNotReached');
    expect(await read(page, 'a')).toBe(digestOf(BYTES));
  });
});

describe('[FILES] an upload to a space', () => {
  test.each(['moves', 'loses its holder'])('finishes when the space %s', async (event) => {
    const stores = await openCluster(3, { key, copies: 2 });
    const { holders, others } = holdersOf(stores, 'team:1');
    const [first, entry] = [holders[0], others[0]] as [Store, Store];
    const bytes = contentsOf(60 * CHUNK_BYTES);
    const proxy = await startProxy(first.port as number);
    later(() => proxy.close());
    const leaf = await openLeaf(null, 'team:1', { join: [proxy.url, entry.address as string] });
    let change: Promise<Store> | undefined;
    const receiver = (): Promise<Store> =>
      inSpace(first, 'team:1', (space) =>
        fileRecordsIn(space).some((path) => path.includes(first.status().node)) ? first : (holders[1] as Store),
      );
    const onProgress = (): void =>
      void (change ??= receiver().then(async (store) => {
        await (event === 'moves' ? store.leave(WAIT) : store.close());
        return store;
      }));
    await filesOf(leaf).put('a', bytes, { ...WAIT, onProgress });
    const gone = await change;
    await gone?.close();
    await leaf.close();
    expect(await read(await openLeaf(entry.address, 'team:1'), 'a')).toBe(digestOf(bytes));
  });
});

describe('[FILES] the contents in a space', () => {
  test('are freed while nothing keeps it loaded, and then it is left alone', async () => {
    // The grace period outlasts the time for which an idle space stays loaded.
    const limits = { idleMs: 50, dueMs: 50, scrubMs: 50 };
    const [store] = (await openCluster(1, { copies: 1, limits, pace: { ...PACE, expiryGraceMs: 30 } })) as [Store];
    const [replaced, abandoned] = [contentsOf(100, 2), contentsOf(100, 3)];
    await inSpace(store, 'a', async (space) => {
      await uploadWithoutCommit(space, 'b', abandoned);
      for (const bytes of [replaced, BYTES]) await filesOf(space).put('a', bytes);
    });
    expect(await hasChunkOf(store, BYTES)).toBe(true);
    for (const bytes of [replaced, abandoned])
      await eventually(async () => expect(await hasChunkOf(store, bytes)).toBe(false));
    expect(await inSpace(store, 'a', fileRecordsIn)).toHaveLength(RECORDS);
    const counts = (): Readonly<Record<string, number>> => store.spaces.placement().local.counts;
    await eventually(async () => {
      const before = counts();
      await until(() => (counts()['load: scrub'] ?? 0) > (before['load: scrub'] ?? 0) + 4);
      expect(counts()['load: due']).toBe(before['load: due']);
    });
  });

  test('are freed by a holder once the guest copy that received them is gone', async () => {
    const stores = await openCluster(3, { copies: 2, ...FREEING });
    const { holders, others } = holdersOf(stores, 'a');
    const [holder, guest] = [holders[0], others[0]] as [Store, Store];
    await inSpace(guest, 'a', async (space) => {
      for (const name of ['kept', 'deleted']) await filesOf(space).put(name, BYTES);
      await uploadWithoutCommit(space, 'abandoned', contentsOf(100));
    });
    await until(() => guest.spaces.placement().local.stored === 0);
    await inSpace(holder, 'a', (space) => filesOf(space).delete('deleted'));
    for (const each of holders)
      await eventually(async () => expect(await inSpace(each, 'a', fileRecordsIn)).toHaveLength(RECORDS));
    expect(await inSpace(holder, 'a', (space) => read(space, 'kept'))).toBe(digestOf(BYTES));
  });

  test('stay while a member that is cut off may have committed them', async () => {
    const { member: holder, proxy } = await openProxied(FREEING);
    const guest = await openMember({ pace: PACE, join: [proxy.url], listen: undefined });
    await guest.ready();
    await holder.spaces.enable({ copies: 1 });
    await allSettled([holder, guest]);
    const [name] = heldBy([holder, guest], holder) as [string];
    const bytes = contentsOf(100);
    await using held = await holder.space(name);
    await using visited = await guest.space(name);
    const commit = await uploadWithoutCommit(visited, 'a', bytes);
    await visited.synced();
    // The holder's own upload is younger, so once that is freed, it has found the guest's abandoned too.
    const freeOwn = async (): Promise<void> => {
      await uploadWithoutCommit(held, 'own', contentsOf(100, 2));
      await until(() => fileRecordsIn(held).length <= 3);
    };
    await freeOwn();
    proxy.cut();
    await commit();
    await freeOwn();
    expect(fileRecordsIn(held)).toHaveLength(3);
    proxy.mend();
    await eventually(async () => expect(await read(held, 'a')).toBe(digestOf(bytes)));
  });
});
