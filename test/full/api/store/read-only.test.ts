/** Opening a data directory read-only, while its node is stopped and while it runs. */
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import type { ApiStore } from '../../../../src/api/types/api-store.ts';
import { openReadOnly, type ReadOnlyStore } from '../../../../src/index.ts';
import { afterEachTidy, codeThrown, later, openStore, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

async function look(dir: string): Promise<ReadOnlyStore> {
  const store = await openReadOnly({ dir });
  later(() => store.close());
  return store;
}

/** Every file but LMDB's table of readers, byte for byte. */
function filesOf(dir: string): Record<string, string> {
  const names = readdirSync(dir).filter((name) => name !== 'lock.mdb' && !name.startsWith('writer-'));
  return Object.fromEntries(names.map((name) => [name, readFileSync(join(dir, name)).toString('latin1')]));
}

async function prepared(dir: string) {
  const store = await openStore({ dir, name: 'anna' });
  void store.register('name').set('tea', { ttlMs: 3_600_000 });
  void store.counter('visits').add(3);
  void store.flag('open').enable();
  void store.set('tags').add('a');
  void store.map('user').field('tags').set().add('b');
  void store.register('gone').set(1);
  void store.register('gone').delete();
  await store.flush();
  return store;
}

describe('[read-only] a directory', () => {
  test('of a stopped node is read with the handles of a store, and stays unchanged byte for byte', async () => {
    const dir = temporaryDir();
    const before = await prepared(dir);
    const { node, fingerprint, clock, cluster } = before.status();
    await before.close();
    const files = filesOf(dir);
    const store = await look(dir);
    expect(store.register('name').get()).toBe('tea');
    expect(store.counter('visits').get()).toBe(3);
    expect(store.flag('open').get()).toBe(true);
    expect([...store.set('tags')]).toEqual(['a']);
    expect(store.map('user').toObject()).toEqual({ tags: ['b'] });
    expect([...store.keys()]).toEqual(['name', 'open', 'tags', 'user', 'visits']);
    expect(store.status()).toMatchObject({
      state: 'read-only',
      name: 'anna',
      role: 'member',
      sync: null,
      storage: { kind: 'lmdb', dir, pendingBytes: 0 },
      links: [],
      ...{ node, fingerprint, clock, cluster },
    });
    expect(store.status().members.map(({ name }) => name)).toEqual(['anna']);
    await store.close();
    await store.close();
    expect(codeThrown(() => store.register('name').get())).toBe('StorageClosed');
    expect(filesOf(dir)).toEqual(files);
  });

  test('of a running node is read as a snapshot, while the node continues', async () => {
    const dir = temporaryDir();
    const node = await prepared(dir);
    const store = await look(dir);
    await node.counter('visits').add(4);
    await node.register('name').set('coffee');
    await node.set('tags').add('later');
    expect(store.counter('visits').get()).toBe(3);
    expect(store.register('name').get()).toBe('tea');
    expect([...store.set('tags')]).toEqual(['a']);
    expect((await look(dir)).counter('visits').get()).toBe(7);
    await store.close();
    await node.counter('visits').add(1);
    expect(node.counter('visits').get()).toBe(8);
  });

  test('refuses writes and requests to peers: StorageReadOnly', async () => {
    const dir = temporaryDir();
    await (await prepared(dir)).close();
    const files = filesOf(dir);
    const store = await look(dir);
    for (const write of [
      () => store.register('name').set('x'),
      () => store.counter('new').add(1),
      () => store.delete('tags'),
      () => store.map('user').clear(),
      () => store.with(),
      () => store.watch(),
      () => store.copies(),
    ])
      expect(codeThrown(write)).toBe('StorageReadOnly');
    for (const asked of [store.refresh(), store.session(), store.remove(), store.createToken(), store.revokeToken()])
      await expect(asked).rejects.toMatchObject({ code: 'StorageReadOnly' });
    expect(filesOf(dir)).toEqual(files);
  });

  test('without a store: StorageMissing; of another program: FormatForeign; nothing is created', async () => {
    const dir = temporaryDir();
    await expect(openReadOnly({ dir })).rejects.toMatchObject({ code: 'StorageMissing' });
    await expect(openReadOnly({ dir: join(dir, 'none') })).rejects.toMatchObject({ code: 'StorageMissing' });
    expect(readdirSync(dir)).toEqual([]);
    mkdirSync(join(dir, 'theirs'));
    writeFileSync(join(dir, 'theirs', 'data.mdb'), 'x'.repeat(10_000));
    await expect(openReadOnly({ dir: join(dir, 'theirs') })).rejects.toMatchObject({ code: 'FormatForeign' });
  });

  test('of a leaf is read as well, and its prefixes are known', async () => {
    const dir = temporaryDir();
    const leaf = await openStore({ dir, role: 'leaf', interests: ['user:'] });
    await leaf.register('user:1').set('a');
    await leaf.close();
    const store = await look(dir);
    expect(store.register('user:1').get()).toBe('a');
    expect(store.status().role).toBe('leaf');
  });

  test('supports the calls that the HTTP API makes on a store', async () => {
    const dir = temporaryDir();
    await (await prepared(dir)).close();
    const store: ApiStore = await look(dir);
    expect([...store.keys('v', {})]).toEqual(['visits']);
  });
});
