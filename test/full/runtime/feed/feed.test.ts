/** `store.feed` on one member. cluster.test.ts has several. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { z } from 'zod';
import type { Engine } from '../../../../crdts/engine/engine.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { Observed } from '../../../../src/api/store/space/context.ts';
import { hostOf } from '../../../../crdts/handles/host-owner.ts';
import { counter, defineCollection } from '../../../../src/app/collections/index.ts';
import { pack, unpack } from '../../../../src/core/feed/packing.ts';
import { RETENTION_MS } from '../../../../src/core/feed/retention.ts';
import { type FeedOptions, restore, type Store } from '../../../../src/index.ts';
import { feedOpener } from '../../../../src/runtime/feed/consumer.ts';
import { eventually } from '../../../support/eventually.ts';
import { Applied, drain, linesOf, nextBatch, quickFeeds } from '../../../support/features/feeds.ts';
import { openMember, spacesOption } from '../../../support/features/spaces.ts';
import { findingsInDir } from '../../../support/storage/findings.ts';
import { afterEachTidy, openStore, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();
afterEach(() => void vi.useRealTimers());

const engineOf = (store: Store): Engine => (hostOf(store).context!.observed as Observed).engine;

const member = (feed = {}, dir?: string): Promise<Store> =>
  openMember({ ...(dir && { dir }), limits: quickFeeds(feed) });

/** Reads a feed until it has caught up, and closes it. */
async function readAll(store: Store, options: FeedOptions = {}): Promise<string[]> {
  await using feed = store.feed('mailer', options);
  return linesOf(await drain(feed));
}

describe('a feed of the default space', () => {
  test('lists the keys, and then delivers each changed key whole', async () => {
    const store = await openStore({ storage: 'memory', name: 'solo' });
    await store.register('title').set('Plans');
    await using feed = store.feed('mailer');
    expect(linesOf(await drain(feed))).toEqual(['reset', 'listing-begins', 'set title', 'listing-ends']);

    await store.batch(() => {
      const row = store.map('tasks/1');
      void row.set('title', 'Buy tea');
      void row.field('votes').counter().add(2);
      void row.field('tags').set().add('home');
    });
    const writer = { user: null, node: store.status().node, name: 'solo', timeMs: expect.any(Number) };
    const value = { title: 'Buy tea', votes: 2, tags: ['home'] };
    const fieldTypes = { votes: ['counter'], tags: ['set'] };
    expect(await drain(feed)).toEqual([
      { type: 'set', space: null, key: 'tasks/1', valueType: 'map', value, fieldTypes, writer },
    ]);

    await store.map('tasks/1').clear();
    expect(await drain(feed)).toEqual([{ type: 'delete', space: null, key: 'tasks/1', writer }]);
  });

  test('delivers all types of a key, an expiry, and a value that is too large as such', async () => {
    const store = await member();
    await using feed = store.feed('mailer');
    await drain(feed);
    await store.batch(() => [store.counter('k').add(1), store.map('k').set('a', 1n)].forEach(() => {}));
    expect(await drain(feed)).toMatchObject([{ valueType: 'map', value: { a: 1n }, otherValues: { counter: 1 } }]);

    await store.register('brief').set(1, { ttlMs: 60_000 });
    await drain(feed);
    vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + 600_000, shouldAdvanceTime: true });
    await drain(feed, (changes) => linesOf(changes).includes('delete brief'));

    for (let i = 0; i <= 10_000; i++) void store.set('big').add(i);
    await store.flush();
    expect(await drain(feed)).toMatchObject([
      { type: 'unreadable', key: 'big', reason: expect.stringMatching(/more than 10000 items/) },
    ]);
  });

  test('delivers typed rows of one collection', async () => {
    const tasks = defineCollection('tasks', { title: z.string(), done: false, votes: counter() });
    const store = await member();
    await using feed = store.feed('mailer', { collection: tasks });
    await drain(feed);
    await store.batch(() => {
      for (const id of ['a', 'b']) void store.map(`tasks/${id}`).set('id', id);
      void store.map('tasks/a').set('title', 'Buy tea');
      void store.map('tasks/a/notes').set('id', 'x');
      void store.map('users/a').set('id', 'a');
    });
    expect(await drain(feed)).toMatchObject([
      { type: 'set', id: 'a', row: { id: 'a', title: 'Buy tea', done: false, votes: 0 } },
      { type: 'unreadable', id: 'b', reason: expect.stringContaining('title') },
    ]);
    await store.map('tasks/a').clear();
    expect(await drain(feed)).toMatchObject([{ type: 'delete', id: 'a' }]);
  });

  test('gives a slow consumer the data in pages, while it keeps changing', async () => {
    const store = await member({ pageRecords: 7, batchChanges: 5 });
    for (let i = 0; i < 100; i++) void store.register(`k${i}`).set(0);
    await using feed = store.feed('mailer');
    const applied = new Applied();
    const applyBatch = async (): Promise<void> => {
      const batch = await nextBatch(feed);
      expect(batch.changes.length).toBeLessThan(15);
      applied.apply(batch.changes);
      await batch.ack();
    };
    for (let round = 1; round < 40; round++) {
      await store.register(`k${(round * 37) % 100}`)[round % 3 === 0 ? 'delete' : 'set'](round as never);
      await applyBatch();
    }
    // `isCaughtUp` may not cover the latest writes. The listing is over, so changes arrive in the order of their writes.
    await store.register('last').set(true);
    while (applied.data['']?.['last'] !== true) await applyBatch();
    const stored = [...store.keys()].map((key) => [key, store.register(key).get()]);
    expect(applied.data['']).toEqual(Object.fromEntries(stored));
  });
});

describe('resuming', () => {
  test('repeats only what was not acknowledged, also after a restart', async () => {
    const dir = temporaryDir();
    const store = await member({}, dir);
    const feed = store.feed('mailer');
    await store.register('a').set(1);
    await drain(feed);
    await store.register('b').set(1);
    const unacknowledged = await nextBatch(feed);
    await store.close();
    expect(await feed.next()).toEqual({ done: true, value: undefined });
    expect([await unacknowledged.ack(), unacknowledged.signal.aborted]).toEqual([false, true]);
    expect(await findingsInDir(dir)).toEqual([]);
    expect(await readAll(await member({}, dir))).toEqual(['set b']);
  });

  test('keeps tombstones for a day, and lists the keys again after that', async () => {
    const store = await member();
    const waits = async (): Promise<string[]> =>
      (await store.inspect().pending()).items.flatMap(({ waitsFor }) => waitsFor?.map((wait) => wait.for) ?? []);
    for (const key of ['a', 'b', 'c']) await store.register(key).set(1);
    await readAll(store);
    await store.register('a').delete();
    expect(await waits()).toEqual(['feed']);
    expect(await readAll(store)).toEqual(['delete a']);
    await eventually(async () => expect(await waits()).toEqual([]));

    await store.register('b').delete();
    vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + RETENTION_MS + 1_000, shouldAdvanceTime: true });
    await eventually(() => expect(store.copies('b').events).toBe(0));
    expect(await readAll(store)).toEqual(['listing-begins', 'set c', 'listing-ends']);
  });

  test('continues exactly after a stored position, and starts again from an outdated one', async () => {
    const store = await member();
    const feed = store.feed('mailer', { from: null });
    await drain(feed);
    await store.register('a').set(1);
    const { position } = await nextBatch(feed);
    await feed.close();
    await store.register('b').set(1);
    expect(await readAll(store, { from: async () => position })).toEqual(['set b']);
    const everything = ['reset', 'listing-begins', 'set a', 'set b', 'listing-ends'];
    expect(await readAll(store, { from: position })).toEqual(everything);
    expect(await readAll(store, { from: null })).toEqual(everything);
  });

  test.each([1, 3])('undoes the %i changes that a restored cluster has lost', async (count) => {
    const store = await openMember({ limits: { ...quickFeeds(), slotCount: 1024 } });
    await store.spaces.enable();
    const team = await store.space('team:1');
    await team.register('kept').set(1);
    const feed = store.feed('mirror', { spaces: '', from: null });
    const applied = new Applied();
    applied.apply(await drain(feed));
    const file = join(temporaryDir(), 'backup');
    await writeFile(file, store.spaces.backup());

    let from = '';
    for (let i = 0; i < count; i++) {
      await team.register(`lost${i}`).set(1);
      let batch = await nextBatch(feed);
      while (batch.changes.length === 0) batch = await nextBatch(feed);
      applied.apply(batch.changes);
      await batch.ack();
      from = batch.position;
    }
    await store.close();

    const dir = temporaryDir();
    await restore({ dir, files: [file], keepId: true });
    const restored = await openStore({ dir, alone: true, spaces: spacesOption({ ...quickFeeds(), slotCount: 1024 }) });
    await restored.spaces.enable();
    applied.apply(await drain(restored.feed('mirror', { spaces: '', from })));
    expect(applied.data).toEqual({ 'team:1': { kept: 1 } });
  });
});

describe('managing feeds', () => {
  test('a second consumer waits until the first has left', async () => {
    const store = await member();
    const first = store.feed('mailer');
    await drain(first);
    await expect(store.feed('mailer', { ifAvailable: true }).next()).rejects.toMatchObject({ code: 'FeedInUse' });
    await expect(store.feeds.delete('mailer')).rejects.toMatchObject({ code: 'FeedInUse' });
    const second = readAll(store);
    await store.register('a').set(1);
    expect(linesOf(await drain(first))).toEqual(['set a']);
    await store.register('b').set(1);
    await first.close();
    expect(await second).toEqual(['set b']);
  });

  test('lists the lag, and forgets a deleted feed', async () => {
    const store = await member();
    const feed = store.feed('mailer', { prefix: 'a' });
    await drain(feed);
    const idle = { name: 'mailer', prefix: 'a', node: store.status().node, lagMs: 0, pendingSpaces: 0, error: null };
    await eventually(() => expect(store.feeds.list()).toMatchObject([idle]));
    await store.register('a').set(1);
    await eventually(() => expect(store.feeds.list()[0]?.lagMs).toBeGreaterThan(50));
    expect(store.feeds.list()).toMatchObject([{ pendingSpaces: 1 }]);
    await drain(feed);
    await eventually(() => expect(store.feeds.list()).toMatchObject([idle]));
    await feed.close();
    expect(store.feeds.list()).toMatchObject([{ node: null }]);

    await expect(readAll(store)).rejects.toThrow(/was created with .*"prefix":"a"/);
    expect([await store.feeds.delete('mailer'), await store.feeds.delete('mailer')]).toEqual([true, false]);
    expect(store.feeds.list()).toEqual([]);
    await eventually(() => expect([...engineOf(store).records('\x01c', '\x01d')]).toEqual([]));
    expect(await readAll(store)).toContain('reset');
  });

  test('a consumer that never acknowledges is told so', async () => {
    const store = await member();
    const reading = async (): Promise<void> => {
      for await (const _ of store.feed('mailer')) await store.register('a').set(1);
    };
    await expect(reading()).rejects.toMatchObject({ code: 'FeedUnacknowledged' });
  });

  test.each([
    ['', {}, 'InvalidOption'],
    ['mailer', { space: 'team:' }, 'InvalidOption'],
    ['mailer', { spaces: true }, 'InvalidOption'],
    ['mailer', { defaultSpace: false }, 'InvalidOption'],
    ['mailer', { collection: 'tasks' }, 'InvalidOption'],
    ['mailer', { from: 'abc' }, 'InvalidClock'],
    ['mailer', { spaces: '' }, 'SpacesOff'],
  ])('refuses %j with %j', async (name, options, code) => {
    const store = await member();
    await expect(async () => store.feed(name, options as FeedOptions).next()).rejects.toMatchObject({ code });
    expect(store.feeds.list()).toEqual([]);
  });

  test('a leaf has none', async () => {
    const leaf = await openStore({ storage: 'memory', role: 'leaf' });
    expect(() => leaf.feed('mailer')).toThrow(/A leaf has no feeds/);
  });
});

test('a packed value keeps every type and name, at any size', () => {
  const odd = JSON.parse('{"__proto__": {"": [[], {}]}}');
  const value = [odd, -(2n ** 70n), new Date(5), Number.NaN, null, 'a\0b', Array(3).fill('x'.repeat(2 ** 19))];
  expect(unpack(pack(value))).toStrictEqual(value);
  expect(() => unpack(pack(value).subarray(0, 9))).toThrow(expect.objectContaining({ code: 'Malformed' }));
});

test('a consumer reports each cause of an outage once', async () => {
  const causes = ['No node responds.', 'No node responds.', 'No majority.', 'No node responds.'];
  const open = feedOpener({
    open: async () =>
      Promise.reject(new HearsayError(causes.length > 0 ? 'Unreachable' : 'NotPermitted', causes.shift() ?? '')),
  });
  const reported: string[] = [];
  await expect(open('a', { onError: ({ message }) => reported.push(message) }).next()).rejects.toMatchObject({
    code: 'NotPermitted',
  });
  expect(reported).toEqual(['No node responds.', 'No majority.']);
});
