/** `FLUSHDB` and `DEL`: what they leave to apps, and deletes that exceed one batch. */
import { describe, expect, test } from 'vitest';
import { collection, defineCollection, rowRules } from '../../../../src/app/collections/index.ts';
import { filesOf } from '../../../../src/app/files/index.ts';
import { generateKey, type Store } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { openRedis, type Resp, respOf, WITH_REDIS } from '../../../support/api/redis.ts';
import { type MemberOptions, openCluster } from '../../../support/features/spaces.ts';
import { afterEachTidy, openStore } from '../../../support/stores.ts';

afterEachTidy();

const like = (pattern: RegExp): unknown => expect.stringMatching(pattern);
const names = (prefix: string, count: number): string[] =>
  Array.from({ length: count }, (_, at) => `${prefix}${10_000 + at}`);
const setAll = (redis: Resp, keys: readonly string[]) =>
  Promise.all(keys.map((key) => redis.ask('SETEX', key, 3_600, 'ann')));

/** Opens a member, and a client that has a space of its own. */
async function openCache(options: MemberOptions = {}): Promise<[Resp, Store, other: () => Promise<Resp>]> {
  const [store] = await openCluster(1, { key: generateKey(), ...WITH_REDIS, ...options });
  const token = await store!.issueToken({ user: 'cache', spaces: [{ name: 'cache', mode: 'write' }] });
  const connect = async (): Promise<Resp> => {
    const redis = respOf(store!);
    await eventually(async () => expect(await redis.ask('AUTH', token)).toBe('+OK'));
    return redis;
  };
  return [await connect(), store!, connect];
}

describe('FLUSHDB', () => {
  test.each(['FLUSHDB', 'FLUSHDB async', 'FLUSHALL SYNC'])(
    'as %s removes all types, and their deadlines',
    async (line) => {
      const [redis] = await openCache();
      await redis.all('SET s 1 EX 1000', 'INCR n', 'HSET h f 1', 'EXPIRE h 1000', 'SADD t x', 'RPUSH l x');
      expect(await redis.all('FLUSHDB now', 'DBSIZE', line, 'DBSIZE', 'HSET h g 1', 'TTL h')).toEqual([
        '-ERR syntax error',
        5,
        '+OK',
        0,
        1,
        -1,
      ]);
      expect((await redis.all('MULTI', 'SET a 1', line, 'SET b 1', 'EXEC', 'KEYS *')).slice(4)).toEqual([
        ['+OK', '+OK', '+OK'],
        ['b'],
      ]);
    },
  );

  test.each([{}, { validate: () => true }])('takes any size, and serves others meanwhile, with %o', async (options) => {
    const [redis, , connect] = await openCache(options);
    await setAll(redis, names('a', 1_500));
    for (const prefix of ['x', 'y']) await redis.ask('SADD big', ...names(prefix, 5_500));
    await redis.all('EXPIRE big 1000', 'SET z 1');
    expect((await redis.all('MULTI', 'FLUSHDB', 'EXEC', 'DBSIZE')).slice(2)).toEqual([
      like(/^-FAILED .*TooLarge]$/),
      1_502,
    ]);
    const other = await connect();
    const flushed = redis.all('FLUSHDB', 'DBSIZE', 'SADD big x', 'TTL big');
    expect(await Promise.race([flushed, other.ask('PING')])).toBe('+PONG');
    expect(await flushed).toEqual(['+OK', 0, 1, -1]);
  });

  test('removes only what the token may write, in its space', async () => {
    const [store] = await openCluster(1, { key: generateKey(), ...WITH_REDIS });
    const team = await store!.space('team');
    for (const key of ['ann:1', 'bob:1', 'news']) for (const each of [store!, team]) await each.register(key).set('x');
    const flush = async (rights: object) => {
      const token = await store!.issueToken({ user: 'ann', ...rights });
      return (await respOf(store!).all(`AUTH ${token}`, 'FLUSHALL'))[1];
    };
    const keys = () => [store!, team].map((each) => Array.from(each.scan(), ({ key }) => key));
    for (const rights of [{ read: [''] }, { write: ['', 'ann:'] }]) expect(await flush(rights)).toMatch(/^-NOPERM/);
    expect(await flush({ read: [''], write: ['ann:'], quotaBytes: 1 })).toBe('+OK');
    expect(keys()).toEqual([
      ['bob:1', 'news'],
      ['ann:1', 'bob:1', 'news'],
    ]);
    await eventually(async () => expect(await flush({ spaces: [{ name: 'team', mode: 'write' }] })).toBe('+OK'));
    expect(keys()).toEqual([['bob:1', 'news'], []]);
  });

  test('is refused to a client that may write all keys, which it shares with apps', async () => {
    const [redis, store] = await openRedis();
    await store.register('theme').set('dark');
    expect(await redis.all('SET cache:a 1', 'FLUSHDB', 'KEYS *')).toEqual([
      '+OK',
      like(/^-NOPERM .*--prefix/),
      ['cache:a', 'theme'],
    ]);
  });

  test('stops where a rule refuses, and says whether keys are gone', async () => {
    const [redis] = await openCache({
      validate: ({ key, newValue }) => key !== 'log' || newValue !== undefined || 'Logs stay.',
    });
    await setAll(redis, names('a', 600));
    await redis.ask('SET log 1');
    expect(await redis.all('FLUSHDB', 'FLUSHDB', 'GET log')).toEqual([
      like(/^-NOPERM Some keys were deleted.*Logs stay/),
      like(/^-NOPERM (?!Some keys).*Logs stay/),
      '1',
    ]);
  });
});

test("neither FLUSHDB nor a DEL of listed keys takes an app's data", async () => {
  const tasks = defineCollection('app/tasks', { done: false });
  const [redis, store] = await openRedis({ key: generateKey(), validate: [rowRules(tasks, {}), () => true] });
  const token = await store.issueToken({ user: 'app', write: ['app/'] });
  const leaf = await openStore({ storage: 'memory', role: 'leaf', token, join: [store.address!] });
  await redis.all(`AUTH ${token}`, 'SET app/cache \xff', 'HSET app/hash id 1', 'RPUSH app/list a', 'SADD app/set 1');
  const writes: Record<string, (key: string) => PromiseLike<unknown>> = {
    'app/todos/a': () =>
      collection(store, defineCollection('app/todos', { title: '' })).insert({ id: 'a', title: 'Tea' }),
    'app/tasks/1/note': (key) => store.register(key).set('under a known collection'),
    'app/file': (key) => filesOf(store).put(key, new File(['signed'], 'contract.txt')),
    'app/document': (key) => store.map(key).field('~doc:yjs:~root').register().set('x'),
    'app/number': (key) => store.register(key).set(1),
    'app/nested': (key) => store.map(key).field('tags').set().add('x'),
    'app/stock': (key) => store.stock(key).add(1),
    'app/device': (key) => leaf.with({ w: 1, timeoutMs: 60_000 }).register(key).set('text'),
  };
  for (const [key, write] of Object.entries(writes)) {
    await write(key);
    const keys = (await redis.ask('KEYS *')) as string[];
    const refused = like(new RegExp(`^-NOPERM The key ("${key}" holds an app's data|is a row)`));
    expect(await redis.all('FLUSHDB', `UNLINK ${keys.join(' ')}`, 'KEYS *')).toEqual([refused, refused, keys]);
    await store.delete(key);
  }
  expect(await redis.all('DBSIZE', 'FLUSHDB', 'DBSIZE')).toEqual([4, '+OK', 0]);
});

test('DEL takes 10,000 keys with a time to live, after it has checked the right to all', async () => {
  const [redis, store] = await openRedis({ key: generateKey() });
  await redis.ask('AUTH', await store.issueToken({ user: 'app', write: ['sess:'] }));
  const keys = names('sess:', 10_000);
  await setAll(redis, keys);
  expect(await redis.ask('DEL', ...keys, 'other')).toMatch(/^-NOPERM/);
  expect(await redis.ask('DEL sess:none', ...keys, keys[0]!)).toBe(10_000);
  expect(await redis.ask('DBSIZE')).toBe(0);
});

test.each([{}, { validate: () => true }])('DEL counts a key that exceeds a batch once, with %o', async (options) => {
  const [redis] = await openRedis(options);
  for (const prefix of ['x', 'y']) await redis.ask('SADD big', ...names(prefix, 5_500));
  expect(await redis.all('MSET a 1 z 1', 'DEL a big z', 'DBSIZE')).toEqual(['+OK', 3, 0]);
});

test('a deleted row is absent for every command, and returns with its restore', async () => {
  const store = await openStore({ storage: 'memory', ...WITH_REDIS });
  const rows = collection(store, defineCollection('notes', { text: '' }));
  for (const id of names('', 20)) await rows.insert({ id, text: 'Tea' });
  const redis = respOf(store);
  const read = () => redis.all('EXISTS notes/10007', 'TYPE notes/10007', 'HGET notes/10007 text', 'KEYS *', 'DBSIZE');
  await read();
  expect(await redis.all('DEL notes/10007', 'UNLINK notes/10007')).toEqual([like(/^-NOPERM/), like(/^-NOPERM/)]);
  for (const id of names('', 20)) await rows.delete(id);
  expect(await read()).toEqual([0, '+none', null, [], 0]);
  await rows.restore('10007');
  expect(await read()).toEqual([1, '+hash', 'Tea', ['notes/10007'], 1]);
});

test('a string replaces no row, and a collection of the program is read-only', async () => {
  const store = await openStore({ storage: 'memory', ...WITH_REDIS });
  const rows = collection(store, defineCollection('notes', { text: '' }));
  await rows.insert({ id: 'a', text: 'Tea' });
  await store.map('unknown/7').set('id', '7');
  await store.register('shared').set(1);
  const redis = respOf(store);
  const lines = ['SET notes/a x', 'HDEL notes/a id', 'SET unknown/7 x', 'MSET a 1 unknown/7 x'];
  expect(await redis.all(...lines)).toEqual(lines.map(() => like(/^-NOPERM/)));
  expect(await redis.all('SET shared x', 'HSET h f 1', 'SET h x')).toEqual(['+OK', 1, '+OK']);
  expect([rows.get('a')?.text, store.map('unknown/7').get('id')]).toEqual(['Tea', '7']);
});
