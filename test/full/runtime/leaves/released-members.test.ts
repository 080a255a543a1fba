/** This leaf, with members of the releases that have write rules. */
import { execFileSync } from 'node:child_process';
import { beforeAll, describe, expect, test, vi } from 'vitest';
import { z } from 'zod';
import { refusedWrites } from '../../../../src/app/accounts/index.ts';
import * as collections from '../../../../src/app/collections/index.ts';
import { undoHistory } from '../../../../src/app/live/index.ts';
import { History } from '../../../../src/core/sync/upload/history.ts';
import { generateKey, type KeyStatus, type open, type OpenOptions, type Store } from '../../../../src/index.ts';
import { buildRelease, hasRelease } from '../../../support/releases/released.ts';
import { afterEachTidy, later, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const FIELDS = { title: z.string(), state: z.string().default('open') };
const tasksOf = ({ defineCollection }: typeof collections) => defineCollection('tasks', FIELDS, { isOrdered: true });

function overflowHistory(leaf: Store): void {
  const spy = vi.spyOn(History.prototype, 'byteCount', 'get').mockReturnValue(2 ** 30);
  for (const value of [1, 2]) void leaf.register('filler').set(value);
  spy.mockRestore();
}

for (const version of ['0.1.0c', '0.2.0'] as const)
  describe.skipIf(!hasRelease(version))(`a member of ${version}`, () => {
    let released: typeof collections & { open: typeof open };
    beforeAll(async () => {
      released = await buildRelease(version).load('hearsay', 'hearsay/collections');
    }, 180_000);

    async function setUp(validate: OpenOptions['validate']): Promise<{ member: Store; leaf: Store }> {
      const listen = { port: 0, host: '127.0.0.1' };
      const member = await released.open({ storage: 'memory', listen, discovery: 'none', validate });
      later(() => member.close());
      const leaf = await openStore({
        storage: 'memory',
        role: 'leaf',
        appVersion: 2,
        join: [member.address as string],
      });
      await leaf.register('value').set(0);
      await leaf.synced();
      return { member, leaf };
    }

    test('its leaf counts as the oldest app, and keeps its work for the newer one', async () => {
      const member = await openStore({ storage: 'memory', key: generateKey(), listen: { port: 0 }, minAppVersion: 1 });
      const token = await member.createToken({ name: 'till', mode: 'write' });
      const options = { dir: temporaryDir(), role: 'leaf', token, join: [member.address as string] } as const;
      const old = await released.open(options);
      later(() => old.close());
      await old.counter('n').add(1);
      await until(() => old.status().peers.targets.some(({ refusal }) => refusal?.includes('Update the app')));
      await old.close();
      expect(member.counter('n').get()).toBe(0);
      await (await openStore({ ...options, appVersion: 1 })).synced();
      expect(member.counter('n').get()).toBe(1);
    });

    test.each([true, false])('accepts an insert with defaults (with the history: %s)', async (hasHistory) => {
      const tasks = tasksOf(released);
      const { member, leaf } = await setUp(
        version === '0.2.0' ? released.rowRules(tasks, { insert: () => true }) : released.schemaRule(tasks),
      );
      for (const id of 'ba') void collections.collection(leaf, tasksOf(collections)).insert({ id, title: id });
      const written = leaf.map('tasks/a').toObject();
      if (!hasHistory) overflowHistory(leaf);
      await leaf.synced();
      expect(member.map('tasks/a').toObject()).toEqual({ ...written, state: 'open' });
      expect(refusedWrites(leaf).get()).toEqual([]);
    });

    test('holds up a key rotation, while a leaf of its release works until the old key is retired', async () => {
      const key = generateKey().text();
      const member = await openStore({ dir: temporaryDir(), key, listen: { port: 0 } });
      const peers = [member.address as string];
      const post = async (step: string, body = {}): Promise<KeyStatus> => {
        const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
        return (await (await fetch(`${member.address}/v1/cluster-key/${step}`, request)).json()) as KeyStatus;
      };
      const old = await released.open({ storage: 'memory', key, join: peers });
      later(() => old.close());
      const token = await member.createToken({ name: 'till', mode: 'write' });
      const leaf = await released.open({ storage: 'memory', role: 'leaf', token, join: peers });
      later(() => leaf.close());
      await old.register('a').set(1);
      await until(() => leaf.has('a') && member.status().members.filter(({ status }) => status === 'up').length >= 2);
      const problem = 'runs an earlier release; upgrade it';
      expect(await post('rotate')).toMatchObject({ phase: 'spreading', members: [{ problem: null }, { problem }] });
      await member.with({ w: 2 }).register('b').set(1);
      await old.close();
      await member.remove(old.status().node, { isForced: true });
      expect(await post('rotate')).toMatchObject({ phase: 'switched', lockedOut: [{ kind: 'device', name: 'till' }] });
      await leaf.register('c').set(1);
      await until(() => member.has('c'));
      await post('retire', { isForced: true });
      await until(() => leaf.status().signIn?.reason === 'WrongKey');
    });

    test('passes on a stock and the sales of a leaf, and gets no share', async () => {
      const listen = { port: 0, host: '127.0.0.1' };
      const old = await released.open({ storage: 'memory', listen, discovery: 'none' });
      later(() => old.close());
      const member = await openStore({ storage: 'memory', listen, join: [old.address as string] });
      await member.ready();
      await member.with({ w: 2 }).stock('teapot').add(5);
      const asLeaf = { role: 'leaf', dir: temporaryDir() } as const;
      const leaf = await openStore({ ...asLeaf, join: [member.address as string] });
      await leaf.synced();
      await leaf.stock('teapot').reserve(2);
      await member.with({ w: 2 }).stock('teapot').take(3);
      await Promise.all([leaf.close(), member.close()]);
      const again = await openStore({ ...asLeaf, join: [old.address as string] });
      await again.with({ w: 'one' }).stock('teapot').take();
      const newer = await openStore({ storage: 'memory', join: [old.address as string] });
      await newer.ready();
      await until(() => newer.stock('teapot').get() === 1);
      expect(newer.stock('teapot').shares()).toEqual({ [again.stock('teapot').holder]: 1 });
    });

    if (version === '0.2.0')
      test('changes rows in a store that has an index of a set, and later queries find the changes', async () => {
        const dir = temporaryDir();
        const indexed = collections.defineCollection('tagged', { tags: collections.set() }, { indexes: ['tags'] });
        const idsWith = (store: Store, tag: string): readonly string[] =>
          collections
            .collection(store, indexed)
            .query({ where: { tags: collections.has(tag) } })
            .ids.get();
        const first = await openStore({ dir });
        for (const id of 'abc') await collections.collection(first, indexed).insert({ id, tags: ['x', 'y', 'z'] });
        expect(idsWith(first, 'z')).toEqual(['a', 'b', 'c']);
        await first.close();

        // Two copies of lmdb in one process share the buffers of its addon, so the release runs in a process of its own.
        const program = `
        import { open } from 'hearsay';
        import { collection, defineCollection, set } from 'hearsay/collections';
        const store = await open({ dir: process.argv[1] });
        const rows = collection(store, defineCollection('tagged', { tags: set() }));
        await rows.update('a', { tags: ['q'] });
        await rows.delete('b');
        await store.close();`;
        execFileSync(process.execPath, ['--input-type=module', '--eval', program, dir], {
          cwd: buildRelease(version).dir,
        });

        const again = await openStore({ dir });
        expect([idsWith(again, 'z'), idsWith(again, 'q')]).toEqual([['c'], ['a']]);
      });

    if (version === '0.2.0')
      test('refuses the undo that restores a refused value, without the history', async () => {
        const { member, leaf } = await setUp(({ newValue }) => newValue !== 'bad');
        const [value, { undo }] = [leaf.register('value'), undoHistory(leaf, { groupMs: 0 })];
        void [leaf.batch(() => [leaf.register('mark').set('bad'), value.set(1)]), value.set(2), undo()];
        overflowHistory(leaf);
        await leaf.synced();
        expect(member.register('value').get()).toBe(0);
      });
  });
