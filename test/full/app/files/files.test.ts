/** `hearsay/files` on members and on leaves in Node, over real connections. */
import { createWriteStream } from 'node:fs';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { describe, expect, test } from 'vitest';
import { setRegister } from '../../../../crdts/types/register.ts';
import { BLOCK_BYTES } from '../../../../src/app/files/blocks.ts';
import { FILE_BYTES_MAX, filesOf } from '../../../../src/app/files/index.ts';
import { generateKey, restore, type Store } from '../../../../src/index.ts';
import { live } from '../../../../src/app/live/index.ts';
import { hostOf } from '../../../../crdts/handles/host-owner.ts';
import { descriptionPath } from '../../../../src/runtime/files/records.ts';
import { CHUNK_BYTES } from '../../../../src/core/protocol/files.ts';
import { openLmdb } from '../../../../src/platform/storage/lmdb/lmdb.ts';
import { eventually } from '../../../support/eventually.ts';
import {
  contentsOf,
  digestOf,
  digestOfBlob,
  fileRecordsIn,
  NO_GRACE,
  openLeaf,
  openMember,
  openProxied,
} from '../../../support/features/files.ts';
import { findingsInDir } from '../../../support/storage/findings.ts';
import { afterEachTidy, openStore, QUICK, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const read = async (store: Store, key: string): Promise<string | undefined> =>
  digestOfBlob(await filesOf(store).get(key));

/** A header, a hash list and the chunks. */
const recordCountOf = (size: number): number => 2 + Math.ceil(size / CHUNK_BYTES);

describe('storing and reading', () => {
  test('contents of every size come back unchanged, on a member and on a leaf', async () => {
    const member = await openMember();
    const leaf = await openLeaf(member.address);
    for (const size of [0, 1, CHUNK_BYTES, CHUNK_BYTES + 1, BLOCK_BYTES, BLOCK_BYTES + 1]) {
      const bytes = contentsOf(size);
      await filesOf(leaf).put(`f/${size}`, bytes);
      expect([await read(member, `f/${size}`), await read(leaf, `f/${size}`)]).toEqual(Array(2).fill(digestOf(bytes)));
    }
    expect(fileRecordsIn(leaf)).toEqual([]);
  });

  test('bytes are copied at the call, also from a view of a larger buffer', async () => {
    const member = await openMember();
    const files = filesOf(await openLeaf(member.address));
    const bytes = Uint8Array.from(contentsOf(BLOCK_BYTES + 10));
    const expected = [digestOf(bytes), ...Array<string>(2).fill(digestOf(bytes.subarray(3, -2)))];
    const views = [new DataView(bytes.buffer, 3, bytes.length - 5), bytes.subarray(3, -2)];
    const puts = [bytes.buffer, ...views].map((contents, i) => files.put(`f/${i}`, contents));
    bytes.fill(0);
    await Promise.all(puts);
    expect(await Promise.all(puts.map((_, i) => read(member, `f/${i}`)))).toEqual(expected);
  });

  test('a file keeps its name and type, and its description is an ordinary register', async () => {
    const member = await openMember();
    const files = filesOf(member);
    const seen: unknown[] = [];
    live(member.register('docs/a')).subscribe((value) => seen.push(value));
    const info = await files.put('docs/a', new File(['hello'], 'a.txt', { type: 'text/plain' }));
    const { key, upload, ...description } = info;
    expect(info).toMatchObject({ key: 'docs/a', name: 'a.txt', type: 'text/plain', size: 5, upload: null });
    expect(seen).toEqual([undefined, description]);
    expect([...member.keys()]).toEqual([key]);
    const file = await files.get(key);
    expect([file?.name, file?.type, await file?.text(), upload]).toEqual(['a.txt', 'text/plain', 'hello', null]);

    await member.register('docs/note').set({ name: 'not a file' });
    const other = await files.put('docs/b.bin', new ArrayBuffer(3));
    expect(other).toMatchObject({ name: 'b.bin', type: '' });
    expect(await files.list('docs/')).toEqual([info, other]);
    expect(files.live('docs/').get()).toEqual([info, other]);
    expect([await files.get('docs/note'), await files.info('docs/none')]).toEqual([undefined, undefined]);
  });

  test('progress rises to the size, and a stream yields the file in parts', async () => {
    const member = await openMember();
    const files = filesOf(await openLeaf(member.address));
    const bytes = contentsOf(2 * BLOCK_BYTES + 5);
    const [sent, received, parts]: [number[], number[], Uint8Array[]] = [[], [], []];
    await files.put('a', bytes, { onProgress: (progress) => sent.push(progress.bytes) });
    const stream = await files.stream('a', { onProgress: (progress) => received.push(progress.bytes) });
    await stream?.pipeTo(new WritableStream({ write: (part) => void parts.push(part) }));
    const steps = Array.from({ length: 33 }, (_, i) => Math.min((i + 1) * CHUNK_BYTES, bytes.length));
    expect([sent, received]).toEqual([steps, steps]);
    expect(parts.map(({ length }) => length)).toEqual([BLOCK_BYTES, BLOCK_BYTES, 5]);
    expect(digestOf(Buffer.concat(parts))).toBe(digestOf(bytes));
  });

  test('a stream fails, and does not wait, if its file is deleted and freed', async () => {
    const member = await openMember();
    await filesOf(member).put('a', contentsOf(2 * BLOCK_BYTES));
    const stream = await filesOf(member).stream('a', { timeoutMs: Number.POSITIVE_INFINITY });
    await filesOf(member).delete('a');
    await eventually(() => expect(fileRecordsIn(member)).toEqual([]));
    await expect(stream?.pipeTo(new WritableStream())).rejects.toMatchObject({ code: 'FileUnavailable' });
  });

  test('bad input is refused, and nothing is stored', async () => {
    const member = await openMember();
    const files = filesOf(member);
    const part = new Blob([new Uint8Array(2 ** 20)]);
    const tooLarge = new Blob([...Array<Blob>(100).fill(part), 'x']);
    await expect(files.put('a', tooLarge)).rejects.toMatchObject({
      code: 'FileTooLarge',
      facts: { limit: FILE_BYTES_MAX },
    });
    await expect(files.put('a', 'text' as never)).rejects.toMatchObject({ code: 'InvalidValue' });
    await expect(files.put('a'.repeat(2_000), part)).rejects.toMatchObject({ code: 'PathTooLong' });
    for (const options of [{ name: 'n'.repeat(256) }, { type: 5 }, { name: '\ud800' }, { progress: () => {} }])
      await expect(files.put('a', part, options as never)).rejects.toMatchObject({ code: 'InvalidOption' });
    expect([[...member.keys()], fileRecordsIn(member)]).toEqual([[], []]);
    expect((await files.put('😀'.repeat(150), new Blob(['a']))).name).toBe('😀'.repeat(127));
    await member.close();
    await expect(files.get('a')).rejects.toMatchObject({ code: 'StorageClosed' });
  });

  test('corrupt contents are never returned', async () => {
    const member = await openMember();
    await filesOf(member).put('a', contentsOf(100));
    const chunk = fileRecordsIn(member).find((path) => path.startsWith('\x01F') && path.endsWith('000')) as string;
    await hostOf(member).write([setRegister(chunk, contentsOf(100, 2), 0)]);
    for (const store of [member, await openLeaf(member.address)])
      await expect(filesOf(store).get('a', { timeoutMs: 0 })).rejects.toMatchObject({ code: 'FileCorrupt' });
  });
});

describe('atomic uploads', () => {
  test('an aborted replacement leaves the old file, and frees its chunks', async () => {
    const member = await openMember({ pace: QUICK });
    const leaf = await openLeaf(member.address);
    await filesOf(leaf).put('a', contentsOf(10));
    const controller = new AbortController();
    const options = { signal: controller.signal, onProgress: () => controller.abort(new Error('stop')) };
    await expect(filesOf(leaf).put('a', contentsOf(BLOCK_BYTES), options)).rejects.toThrow('stop');
    await eventually(() => expect(fileRecordsIn(member)).toHaveLength(recordCountOf(10)));
    expect(await read(leaf, 'a')).toBe(digestOf(contentsOf(10)));
  });

  test('a member that stops during an upload shows no file, and frees the chunks later', async () => {
    const dir = temporaryDir();
    const first = await openMember({ dir });
    const put = filesOf(first).put('a', contentsOf(BLOCK_BYTES), { onProgress: () => void first.close() });
    await expect(put).rejects.toMatchObject({ code: 'StorageClosed' });
    await first.close();
    const second = await openMember({ dir, pace: QUICK });
    expect([...second.keys()]).toEqual([]);
    expect(fileRecordsIn(second).length).toBeGreaterThan(2);
    await second.close();
    const third = await openMember({ dir, pace: NO_GRACE });
    await eventually(() => expect(fileRecordsIn(third)).toEqual([]));
  });

  test('an upload continues after a broken connection, from the chunks that have arrived', async () => {
    const { member, proxy } = await openProxied({ pace: QUICK });
    const leaf = await openLeaf(proxy.url);
    const bytes = contentsOf(2 * BLOCK_BYTES);
    const sent: number[] = [];
    const onProgress = (progress: { bytes: number }): void => {
      if (sent.push(progress.bytes) !== 10) return;
      proxy.cut();
      proxy.mend();
    };
    await filesOf(leaf).put('a', bytes, { onProgress, timeoutMs: 60_000 });
    expect(sent).toEqual([...new Set(sent)].sort((a, b) => a - b));
    expect(proxy.connectionCount).toBeGreaterThanOrEqual(4);
    expect(await read(member, 'a')).toBe(digestOf(bytes));

    proxy.cut();
    const unavailable = { code: 'FileUnavailable', facts: { key: 'a' } };
    await expect(filesOf(leaf).get('a', { timeoutMs: 0 })).rejects.toMatchObject(unavailable);
    await expect(filesOf(leaf).put('a', bytes, { timeoutMs: 0 })).rejects.toMatchObject(unavailable);
  });

  test('a small write reaches another member while an upload is under way', async () => {
    const first = await openMember({ pace: QUICK });
    const second = await openMember({ join: [first.address as string], pace: QUICK });
    await second.synced();
    const leaf = await openLeaf(first.address);
    const size = 8 * BLOCK_BYTES;
    let atArrival = Number.NaN;
    live(second.flag('small')).subscribe((isSet) => void (isSet && (atArrival = fileRecordsIn(second).length)));
    const onProgress = ({ bytes }: { bytes: number }): unknown => bytes === CHUNK_BYTES && leaf.flag('small').enable();
    await filesOf(leaf).put('a', contentsOf(size), { onProgress });
    expect(atArrival).toBeLessThan(recordCountOf(size));
  });
});

describe('members', () => {
  test('contents are kept if their description is lost to corruption', async () => {
    const dir = temporaryDir();
    const first = await openMember({ dir });
    for (const key of ['lost', 'deleted']) await filesOf(first).put(key, contentsOf(10));
    await first.close();
    const storage = await openLmdb({ dir });
    storage.delete(`r\0\0${descriptionPath('lost')}`);
    await storage.commit();
    await storage.close();
    // The scrub would find the damage, and stop all freeing.
    const second = await openMember({ dir, pace: { ...NO_GRACE, scrubMs: 3_600_000 } });
    expect([...second.keys()]).toEqual(['deleted']);
    await second.delete('deleted');
    await eventually(() => expect(fileRecordsIn(second)).toHaveLength(recordCountOf(10)));
  });

  test('contents outlive the member that received them, and another member frees them', async () => {
    const first = await openMember();
    const second = await openMember({ join: [first.address as string] });
    await second.synced();
    const bytes = contentsOf(3 * CHUNK_BYTES);
    await filesOf(first).put('a', bytes);
    await first.leave();
    expect(await read(await openLeaf(second.address), 'a')).toBe(digestOf(bytes));
    await filesOf(second).delete('a');
    await eventually(() => expect(fileRecordsIn(second)).toEqual([]));
  });

  test('a backup holds the contents', async () => {
    const member = await openMember();
    const bytes = contentsOf(3 * CHUNK_BYTES);
    await filesOf(member).put('a', bytes);
    const [file, dir] = [join(temporaryDir(), 'backup'), temporaryDir()];
    await pipeline(member.backup(), createWriteStream(file));
    await member.close();
    await restore({ dir, files: [file] });
    expect(await findingsInDir(dir)).toEqual([]);
    expect(await read(await openStore({ dir, alone: true, pace: NO_GRACE }), 'a')).toBe(digestOf(bytes));
  });

  test('replacing and deleting free the contents on every member, however the key is deleted', async () => {
    const first = await openMember();
    const second = await openMember({ join: [first.address as string] });
    const leaf = await openLeaf(second.address);
    await filesOf(first).put('a', contentsOf(20 * CHUNK_BYTES));
    await eventually(() => expect(leaf.register('a').get()).toBeDefined());
    await filesOf(leaf).put('a', contentsOf(10));
    const counts = (): number[] => [first, second].map((store) => fileRecordsIn(store).length);
    await eventually(() => expect(counts()).toEqual([3, 3]));
    expect(await read(first, 'a')).toBe(digestOf(contentsOf(10)));
    await leaf.delete('a');
    await eventually(() => expect(counts()).toEqual([0, 0]));
  });

  test('of two concurrent replacements, one wins everywhere and the other is freed once it is resolved', async () => {
    const { member: first, proxy } = await openProxied();
    const second = await openMember({ join: [proxy.url], listen: undefined });
    await second.synced();
    proxy.cut();
    await eventually(() => expect([first.status().links, second.status().links]).toEqual([[], []]));
    const versions = [
      await filesOf(first).put('a', contentsOf(10, 1)),
      await filesOf(second).put('a', contentsOf(10, 2)),
    ];
    proxy.mend();
    const members = [first, second];
    await eventually(() => expect(members.map((store) => fileRecordsIn(store).length)).toEqual([6, 6]));
    await eventually(() => expect(members.map((store) => filesOf(store).conflicts('a').get().length)).toEqual([2, 2]));
    for (const [index, { file }] of versions.entries())
      expect(await digestOfBlob(await filesOf(first).get('a', { file }))).toBe(digestOf(contentsOf(10, 1 + index)));
    // A member that chooses another member's upload makes a copy of its own.
    await filesOf(second).resolve('a', versions[1]!.file);
    await eventually(() => {
      expect(first.register('a').conflicts()).toEqual(second.register('a').conflicts());
      expect(members.map((store) => [store.register('a').conflicts().length, fileRecordsIn(store).length])).toEqual([
        [1, 3],
        [1, 3],
      ]);
    });
    const winner = await filesOf(first).info('a');
    const expected = digestOf(contentsOf(10, 1 + versions.findIndex(({ file }) => file === winner?.file)));
    expect([await read(first, 'a'), await read(second, 'a')]).toEqual([expected, expected]);
  });

  test("a member never frees another member's upload, which may have been committed", async () => {
    const first = await openMember({ pace: QUICK });
    const second = await openMember({ join: [first.address as string], pace: NO_GRACE });
    await second.synced();
    const { ask } = hostOf(first).context?.features.files ?? {};
    const hashes = Buffer.from(digestOf(contentsOf(10)), 'hex');
    await ask?.({ type: 'begin', key: 'a', file: 'a'.repeat(32), hash: digestOf(hashes) }, hashes);
    await eventually(() => expect(fileRecordsIn(second)).toHaveLength(2));
    // The second member's own unfinished upload shows when it has swept.
    const own = hostOf(second).context?.features.files;
    await own?.ask?.({ type: 'begin', key: 'b', file: 'b'.repeat(32), hash: digestOf(hashes) }, hashes);
    await eventually(() => expect(fileRecordsIn(second)).toHaveLength(2));
    expect(fileRecordsIn(second).filter((path) => path.includes(first.status().node))).toHaveLength(2);
  });
});

test("a leaf's token decides which files it may store and read", async () => {
  const member = await openMember({ key: generateKey() });
  await filesOf(member).put('secret/a', contentsOf(10));
  const leafWith = async (mode: 'read' | 'write'): Promise<Store> =>
    openLeaf(member.address, { token: await member.createToken({ name: mode, mode, prefixes: ['ann/'] }) });
  const [writer, reader] = [await leafWith('write'), await leafWith('read')];
  await filesOf(writer).put('ann/a', contentsOf(20));
  await eventually(async () => expect(await read(reader, 'ann/a')).toBe(digestOf(contentsOf(20))));
  await expect(filesOf(reader).put('ann/b', contentsOf(1))).rejects.toMatchObject({ code: 'NotPermitted' });
  await expect(filesOf(writer).put('bob/a', contentsOf(1))).rejects.toMatchObject({ code: 'OutsideInterests' });
  // Contents belong to their key, so a copied description does not reach them.
  await writer.register('ann/copy').set(member.register('secret/a').get() ?? null);
  await expect(filesOf(writer).get('ann/copy', { timeoutMs: 0 })).rejects.toMatchObject({ code: 'FileUnavailable' });
});
