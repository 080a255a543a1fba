/** The Redis port skips the read for a key's other types if it knows of none. It must learn of each, whoever writes it. */
import { expect, test, vi } from 'vitest';
import { keyPrefix } from '../../../../crdts/encoding/path.ts';
import { LiveRecords } from '../../../../src/api/redis/data/live-records.ts';
import { expiringKey } from '../../../../src/app/expiry/index.ts';
import { undoHistory } from '../../../../src/app/files/undo-history.ts';
import type { Store } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { openRedis, type Resp } from '../../../support/api/redis.ts';
import { openMember } from '../../../support/features/spaces.ts';
import { collect } from '../../../support/collect.ts';
import { afterEachTidy, later, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const valuesOf = (store: Store, key: string): unknown[] => Array.from(store.scan(key), ({ value }) => value());

/** Returns a function that counts the range reads of a key from now on. */
function rangeReads(): (key: string) => number {
  const spy = vi.spyOn(LiveRecords.prototype, 'scan');
  later(() => spy.mockRestore());
  return (key) => spy.mock.calls.filter(([, start]) => start.startsWith(keyPrefix(key))).length;
}

/** Opens a member whose port knows that `k` is only a string. */
async function openWithString(): Promise<[Resp, Store]> {
  const [redis, store] = await openRedis();
  await redis.all('SET k first', 'SET k old');
  return [redis, store];
}

async function expectReplaced(redis: Resp, store: Store): Promise<void> {
  expect(valuesOf(store, 'k')).toHaveLength(2);
  expect(await redis.ask('SET k new')).toBe('+OK');
  expect(valuesOf(store, 'k')).toEqual(['new']);
}

test('commands on strings and on missing keys read no range', async () => {
  const [redis] = await openWithString();
  const countOf = rangeReads();
  const replies = await redis.all('SET k a', 'GET n', 'SET n b EX 1000', 'SET n c EX 1000', 'GET n', 'SADD s x');
  expect(replies).toEqual(['+OK', null, '+OK', '+OK', 'c', 1]);
  await redis.ask('SET s d');
  expect([countOf('k'), countOf('n'), countOf('s')]).toEqual([0, 0, 1]);
});

test.each<[string, (store: Store) => PromiseLike<unknown>]>([
  ['a counter', (store) => store.counter('k').add(1)],
  ['a set', (store) => store.set('k').add('x')],
  ['a map', (store) => store.map('k').field('r').register().set(1)],
  ['a list', (store) => store.list('k').push('x')],
  [
    'a counter, over HTTP',
    (store) =>
      fetch(`${store.address}/v1/batch`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify({ operations: [{ key: 'k', type: 'counter', op: 'add', amount: 1 }] }),
      }),
  ],
  [
    'a set, from a peer',
    async (store) => {
      await (await openMember({}, [store])).set('k').add('x');
      await eventually(() => expect(store.set('k').has('x')).toBe(true));
    },
  ],
])('SET removes what was written since the last SET: %s', async (_, write) => {
  const [redis, store] = await openWithString();
  await write(store);
  await expectReplaced(redis, store);
});

test('SET removes a deadline that the library has set since the last SET', async () => {
  const [redis, store] = await openWithString();
  await expiringKey(store, 'k').expire(1_000_000);
  expect(await redis.all('TTL k', 'SET k new', 'TTL k')).toEqual([expect.closeTo(1_000, -3), '+OK', -1]);
});

test('SET removes what an undo has brought back', async () => {
  const [redis, store] = await openRedis();
  await store.set('k').add('x');
  const history = undoHistory(store);
  await store.set('k').remove('x');
  await redis.all('SET k first', 'SET k old');
  while (!store.set('k').has('x') && history.canUndo) await history.undo();
  await store.register('k').set('old');
  await expectReplaced(redis, store);
  history.close();
});

test('SET removes what a failed batch or MULTI would have removed', async () => {
  const [redis, store] = await openWithString();
  await store.set('k').add('x');
  const failing = async (): Promise<unknown> =>
    store.batch(() => {
      void store.set('k').remove('x');
      throw new Error('failed');
    });
  await expect(failing()).rejects.toThrow('failed');
  const replies = await redis.all('MULTI', 'SET k lost', `SET ${'n'.repeat(2_000)} 1`, 'EXEC');
  expect(replies.at(-1)).toMatch(/PathTooLong/);
  await expectReplaced(redis, store);
});

test('SET removes the types of a pipeline and of a MULTI', async () => {
  const [redis, store] = await openWithString();
  await redis.all('SADD a x', 'SET a 1', 'MULTI', 'HSET b f x', 'SET b 2', 'EXEC');
  expect([valuesOf(store, 'a'), valuesOf(store, 'b')]).toEqual([['1'], ['2']]);
});

test('types and deadlines from before a restart count, during the survey and after it', async () => {
  const dir = temporaryDir();
  const keys = Array.from({ length: 300 }, (_, at) => `k${String(at).padStart(3, '0')}`);
  const before = await openMember({ dir });
  await before.batch(() =>
    keys.forEach((key, at) => {
      if (at % 3 === 0)
        for (let field = 0; field < at % 50; field++) void before.map(key).field(`f${field}`).register().set(1);
      if (at % 3 === 1) void before.set(key).add('x');
      void before.register(key).set('old');
      if (at % 2 === 0) void expiringKey(before, key).expire(1_000_000);
    }),
  );
  await before.close();
  const [redis, store] = await openRedis({ dir });
  // The last keys come first, so that the first commands are ahead of the survey.
  for (const [at, key] of [...keys.entries()].toReversed()) {
    const [ttl] = await redis.all(`TTL ${key}`, `SET ${key} new`);
    expect([key, ttl !== -1, valuesOf(store, key)]).toEqual([key, at % 2 === 0, ['new']]);
  }
  const countOf = rangeReads();
  expect([await redis.ask('SET k002 again'), countOf('k002')]).toEqual(['+OK', 0]);
});

test.each([1, 100])('an import in calls of %i items brings back the integers of its export', async (size) => {
  const [redis, store] = await openRedis();
  await redis.all('INCRBY a 5', 'SET b 5', 'SET c 2', 'INCRBY c 3', 'HINCRBY h f 5');
  const items = await collect(store.export());
  await redis.all('SET a 100', 'INCR b', 'INCR c', 'HSET h f 100');
  for (let at = 0; at < items.length; at += size) await store.import(items.slice(at, at + size));
  // The first item of a call keeps its counter.
  expect(await redis.all('MGET a b c', 'HGET h f')).toEqual([['5', size === 1 ? '6' : '5', '5'], '5']);
});
