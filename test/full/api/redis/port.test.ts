/** The Redis port of one node: its data beside the library's, who gets in, and its limits. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from 'node:tls';
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { defineCollection, rowRules } from '../../../../src/app/collections/index.ts';
import { expiringKey } from '../../../../src/app/expiry/index.ts';
import { generateKey, open, type Store } from '../../../../src/index.ts';
import { certify } from '../../../support/network/authority.ts';
import { runs } from '../../../support/effort.ts';
import { eventually } from '../../../support/eventually.ts';
import { clockShifter, openRedis, Resp, respOf, WITH_REDIS, wireOf } from '../../../support/api/redis.ts';
import { smallDisk } from '../../../support/storage/small-disk.ts';
import { holdersOf, openCluster } from '../../../support/features/spaces.ts';
import { afterEachTidy, openStore, temporaryDir } from '../../../support/stores.ts';
import { hasTool } from '../../../support/tools.ts';

afterEachTidy();

const like = (pattern: RegExp): unknown => expect.stringMatching(pattern);
const range = (count: number): number[] => Array.from({ length: count }, (_, at) => at);

async function fill(store: Store, count: number, write: (at: number) => unknown): Promise<void> {
  for (let from = 0; from < count; from += 1_000)
    await store.batch(() => range(1_000).forEach((at) => write(from + at)));
}

describe('the data', () => {
  test('is that of the library and its watches', async () => {
    const [redis, store] = await openRedis();
    const watch = store.watch('s');
    await redis.all(
      'SET s 007 EX 1000',
      'SET b \xff\0',
      'INCRBY n 3',
      'HSET h f \xc3\xa9',
      'SADD t x',
      'RPUSH l a b',
      'EXPIRE l 1000',
    );
    expect((await watch.next()).value).toMatchObject({ key: 's', value: '007' });
    expect(Array.from(store.scan(), ({ key, value }) => [key, value()])).toEqual(
      Object.entries({ b: Uint8Array.of(255, 0), h: { f: 'é' }, l: ['a', 'b'], n: 3, s: '007', t: ['x'] }),
    );
    expect(await (await fetch(`${store.address}/v1/keys/s`)).json()).toMatchObject({ values: [{ value: '007' }] });
  });

  test('reads other values as JSON, and each type of a key that has several', async () => {
    const [redis, store] = await openRedis();
    await store.batch(() => {
      void store.register('k').set({ a: [1, null] });
      void store.set('k').add(5);
      void store.map('k').field('tags').set().add('x');
      void store.register('n').set(41, { ttlMs: 1e9 });
      void store.stock('teapot').add(1);
    });
    expect(await redis.all('TYPE k', 'GET k', 'HGETALL k', 'SADD k 5', 'SREM k 5', 'LLEN k')).toEqual([
      '+string',
      '{"a":[1,null]}',
      ['tags', '["x"]'],
      0,
      1,
      like(/^-WRONGTYPE/),
    ]);
    expect(await redis.all('INCR n', 'PERSIST n', 'TTL n', 'GET n', 'TYPE teapot', 'DECR teapot')).toEqual([
      42,
      1,
      -1,
      '42',
      '+stock',
      like(/^-WRONGTYPE/),
    ]);
    expect(await redis.all('HSET h a 1 ~key-ttl 1', 'SET \xff 1', 'EXISTS h')).toEqual([
      like(/reserves/),
      like(/UTF-8/),
      0,
    ]);
  });

  test('of every type expires, and begins again', async () => {
    const shift = clockShifter();
    const [redis] = await openRedis({ pace: { expiryGraceMs: 3_600_000 } });
    const writes = ['APPEND s x', 'INCR n', 'HINCRBY h f 1', 'SADD t x', 'RPUSH l x'];
    await redis.all(...writes, ...['s', 'n', 'h', 't', 'l'].map((key) => `EXPIRE ${key} 1000`), 'HSET h later 1');
    shift(1_000_000);
    expect(await redis.all('KEYS *', 'GET n', 'LLEN l', 'EXPIRE s 10', 'TTL h')).toEqual([[], null, 0, 0, -2]);
    expect(await redis.all(...writes, 'HKEYS h', 'TTL h', 'LRANGE l 0 -1')).toEqual([1, 1, 1, 1, 1, ['f'], -1, ['x']]);
  });

  test('is not confirmed on a full disk, and stays readable', async (context) => {
    const disk = smallDisk(context);
    const [redis] = await openRedis({ dir: disk.dir });
    await redis.ask('SET a 1');
    disk.fill();
    await eventually(async () =>
      expect(await redis.ask('SET b', 'x'.repeat(500_000))).toMatch(/^-FAILED .*\[StorageFull]$/),
    );
    expect(await redis.ask('GET a')).toBe('1');
    disk.free();
    await eventually(async () => expect(await redis.ask('SET b 2')).toBe('+OK'));
  });
});

test.each([
  ['EVAL x 0', 'MULTI'],
  ['XADD s * a b', 'store.queue'],
  ['ZADD z 1 a', 'index'],
  ['SUBSCRIBE c', 'store.watch'],
  ['BLPOP l 0', 'store.queue'],
  ['WATCH k', 'store.agreed'],
  ['SELECT 1', 'space'],
  ['SETBIT k 1 1', 'COMMAND LIST'],
  ['EXPIRE k 999999999999', '9999'],
])('%j gets one error, which names %s', async (line, alternative) => {
  const [redis] = await openRedis();
  expect(await redis.all(line, 'PING')).toEqual([like(new RegExp(`^-UNSUPPORTED .*${alternative}`)), '+PONG']);
});

test.each(['CLIENT TRACKING ON', 'CONFIG GET save', 'CLUSTER INFO', 'COMMAND DOCS', 'x\r\n+OK'])(
  '%j gets one ERR, after which clients do without it',
  async (line) => {
    const [redis] = await openRedis();
    expect(await redis.all(line, 'PING')).toEqual([like(/^-ERR unknown/), '+PONG']);
  },
);

test.each(['SELECT 1', 'SELECT x', 'MULTI,SELECT 1,SELECT 0,EXEC', 'SELECT 1,MULTI,SELECT 0,DISCARD'])(
  'after %s, nothing reaches the database until SELECT 0',
  async (lines) => {
    const [redis] = await openRedis();
    const refused = like(/^-UNSUPPORTED DB index/);
    const later = ['SET a 1', 'KEYS *', 'MULTI', 'SET b 1', 'EXEC', 'SELECT 0', 'DBSIZE'];
    expect((await redis.all(...lines.split(','), ...later)).slice(-later.length)).toEqual([
      refused,
      refused,
      '+OK',
      refused,
      like(/^-EXECABORT/),
      '+OK',
      0,
    ]);
  },
);

describe('access', () => {
  test('is off by default, and needs a member and a free port', async () => {
    expect((await openStore({ storage: 'memory', listen: { port: 0 } })).redisPort).toBeUndefined();
    await expect(open({ storage: 'memory', role: 'leaf', ...WITH_REDIS })).rejects.toThrow('listen.redis');
    const [, { redisPort = 0 }] = await openRedis();
    await expect(openRedis({ listen: { port: 0, redis: { port: redisPort } } })).rejects.toMatchObject({
      code: 'PortInUse',
    });
  });

  test('without a key takes the logins that a Redis without a password takes', async () => {
    const [redis] = await openRedis();
    expect(
      await redis.all(
        'AUTH default any',
        'AUTH default ',
        'HELLO 2 AUTH default any',
        'AUTH any',
        'AUTH team any',
        'INCR n',
      ),
    ).toEqual([
      '+OK',
      '+OK',
      expect.arrayContaining(['hearsay']),
      like(/^-ERR AUTH .* without any password configured for the default user/),
      like(/^-WRONGPASS/),
      1,
    ]);
  });

  test('is closed to the body of an HTTP request', async () => {
    const [redis, store] = await openRedis();
    const body = `\r\n${wireOf(['SET', 'a', 1])}SET b 1\r\n`;
    await expect(fetch(`http://127.0.0.1:${store.redisPort}/`, { method: 'POST', body })).rejects.toThrow();
    expect(await redis.ask('DBSIZE')).toBe(0);
  });

  test("follows a token's prefixes, quota and revocation", async () => {
    const [redis, store] = await openRedis({ key: generateKey() });
    for (const key of ['news', 'secret']) await store.register(key).set('x');
    expect(await redis.all('GET news', 'HELLO 3', 'AUTH wrong', 'INFO')).toEqual(
      [/NOAUTH/, /NOAUTH/, /WRONGPASS/, /NOAUTH/].map(like),
    );
    const token = await store.issueToken({ user: 'ann', read: ['news'], write: ['ann:'], quotaBytes: 1_000 });
    expect(await redis.all(`AUTH ${token}`, 'SET ann:a 1 EX 1000', 'KEYS *')).toEqual([
      '+OK',
      '+OK',
      ['ann:a', 'news'],
    ]);
    for (const line of [
      'GET secret',
      'SUNION ann:s secret',
      'EXPIRE news 1',
      'MSET ann:b 1 news 2',
      `SET ann:b ${'x'.repeat(1_000)}`,
    ])
      expect(await redis.ask(line)).toMatch(/^-NOPERM/);
    expect((await redis.all('MULTI', 'SET ann:b 1', 'DEL ann:b news', 'EXEC', 'EXISTS ann:b')).slice(2)).toEqual([
      like(/^-NOPERM/),
      like(/^-NOPERM/),
      0,
    ]);
    await store.revokeUser('ann');
    expect(await redis.ask('GET news')).toMatch(/^-NOAUTH .* revoked/);
    await redis.closed;
  });

  test('follows the rules, for which a deadline is a delete', async () => {
    const [redis, store] = await openRedis({
      validate: ({ key, newValue }) => !key.startsWith('log') || newValue !== undefined || 'Logs stay.',
    });
    expect(await redis.all('SET s 1 EX 1000', 'INCR s', 'SET log 1')).toEqual(['+OK', 2, '+OK']);
    for (const line of ['DEL log', 'EXPIRE log 1', 'SET log 2 EX 1'])
      expect(await redis.ask(line)).toMatch(/^-NOPERM .*Logs stay/);
    const leaf = await openStore({ storage: 'memory', role: 'leaf', join: [store.address!] });
    await eventually(() => expect(leaf.has('log')).toBe(true));
    await expect(expiringKey(leaf.with({ w: 1, timeoutMs: 60_000 }), 'log').expire(1e6)).rejects.toThrow('deadline');
    expect(await redis.all('GET log', 'TTL log')).toEqual(['1', -1]);
  });

  test('is validated without the values of an expired key, and so are other writers', async () => {
    const shiftClock = clockShifter();
    const [redis, store] = await openRedis({
      validate: [
        ({ key, newValue = 0 }) => key !== 'points' || Number(newValue) >= 0 || 'Negative.',
        ({ key, newValue = 0 }) => key !== 'uses' || Number(newValue) <= 5 || 'Too many.',
        ({ key, oldValue, newValue }) => key !== 'table' || !oldValue || !newValue || oldValue === newValue || 'Taken.',
        ({ key }, reader) => key !== 'door' || reader.has('pass') || 'No pass.',
        ({ key, newValue }) => key !== 'log' || newValue !== undefined || 'Logs stay.',
      ],
    });
    await redis.all('INCRBY points 10', 'INCRBY uses 5', 'SET table ann', 'SET pass 1', 'HSET log a 1');
    for (const key of ['points', 'uses', 'table', 'pass', 'log']) await expiringKey(store, key).expire(1e6);
    expect(await redis.all('SET table bob', 'SET door 1')).toEqual([like(/Taken/), '+OK']);
    shiftClock(1e6 + 1);
    const client = new Client(store.address!);
    await expect(client.counter('points').add(-8)).rejects.toThrow('Negative');
    await client.counter('uses').add(1);
    expect(await redis.all('GET uses', 'SET table bob NX', 'SET door 2', 'HSET log b 1', 'HKEYS log')).toEqual([
      '1',
      '+OK',
      like(/No pass/),
      1,
      ['b'],
    ]);
  });

  test('tells the rules when its values expire', async () => {
    const [redis, store] = await openRedis({
      validate: ({ newValue, expiresMs = Infinity }) =>
        newValue === undefined || expiresMs < Date.now() + 3_600_000 || 'At most an hour.',
    });
    const allowed = ['SET s x EX 100', 'SETEX s 100 1', 'INCR s', 'EXPIRE s 200', 'SET s y KEEPTTL'];
    expect(await redis.all(...allowed)).toEqual(['+OK', '+OK', 2, 1, '+OK']);
    expect((await redis.all('MULTI', 'HSET h a 1', 'EXPIRE h 100', 'EXEC')).at(-1)).toEqual([1, 1]);
    expect(await redis.ask('HSET h b 1')).toBe(1);
    for (const line of ['SET t x', 'SET t x EX 86400', 'SET s x', 'EXPIRE s 86400', 'PERSIST s', 'PERSIST h', 'INCR n'])
      expect(await redis.ask(line), line).toMatch(/At most an hour/);
    // The deadline of a key that has become empty does not pass to its next field.
    const hash = new Client(store.address!).map('h');
    for (const field of ['a', 'b']) await hash.delete(field);
    await expect(hash.field('c').register().set(1)).rejects.toThrow('At most an hour');
    expect(await redis.all('GET s', 'DEL s')).toEqual(['y', 1]);
  });

  test('has keys that a leaf cannot bring back after their deadline, but may add to before it and delete', async () => {
    const shiftClock = clockShifter();
    const [redis, store] = await openRedis({
      validate: [
        ({ key, oldValue = 0, newValue }) =>
          key !== 'votes' || Number(newValue) - Number(oldValue) === 1 || 'One vote.',
        ({ key }, reader) => key !== 'cart' || reader.map(key).has('owner') || 'No owner.',
      ],
    });
    await store.counter('votes').add(10);
    await store.map('cart').field('owner').register().set('ann');
    await store.map('row').field('title').register().set('tea');
    for (const key of ['votes', 'cart', 'row']) await expiringKey(store, key).expire(1e6);
    const options = { role: 'leaf', dir: temporaryDir() } as const;
    const synced = await openStore({ ...options, join: [store.address!] });
    await eventually(() => expect(expiringKey(synced, 'row').ttlMs()).toBeDefined());
    const leaf = synced.with({ w: 1, timeoutMs: 60_000 });
    // The member gets these writes only after the deadline.
    const writes = [
      leaf.counter('votes').add(1),
      leaf.delete('cart'),
      leaf.map('row').field('~key-ttl').flag().disable(),
    ];
    shiftClock(1e6 + 1);
    const outcomes = await Promise.all(writes.map((write) => write.then(() => 'accepted', String)));
    expect(outcomes).toEqual(['accepted', 'accepted', 'accepted']);
    expect(await redis.ask('EXISTS votes cart row')).toBe(0);
  });

  test('has keys that an HTTP client cannot bring back after their deadline, but may delete at any size', async () => {
    const shiftClock = clockShifter();
    const [redis, store] = await openRedis({ validate: () => true, pace: { sweepMs: 3_600_000 } });
    await fill(store, 11_000, (at) => store.map('h').set(`f${at}`, 1));
    await fill(store, 11_000, (at) => store.map('h').delete(`f${at}`));
    await store.map('h').set('last', 1);
    await expiringKey(store, 'h').expire(1e6);
    shiftClock(1e6 + 1);
    const client = new Client(store.address!);
    await expect(client.map('h').field('~key-ttl').flag().disable()).rejects.toThrow('has expired');
    await client.key('h').delete();
    await store.map('h').set('new', 1);
    expect(await redis.all('HKEYS h', 'TTL h')).toEqual([['new'], -1]);
  });

  test('can be held to a bound on the integer that it reads', async () => {
    const [redis] = await openRedis({
      validate: ({ key }, { after }) =>
        Number(after.register(key).get() ?? 0) + after.counter(key).get() >= 0 || 'Not enough points.',
    });
    expect(await redis.all('SET n 10', 'DECRBY n 3', 'DECRBY n 8', 'SET n -1', 'GET n')).toEqual([
      '+OK',
      7,
      like(/Not enough/),
      like(/Not enough/),
      '7',
    ]);
  });

  test('leaves the rows of collections to their schema', async () => {
    const [redis] = await openRedis({ validate: rowRules(defineCollection('tasks', { done: false }), {}) });
    expect(await redis.ask('HSET tasks/1 done true')).toMatch(/row of the collection tasks/);
  });

  test('to a space goes by the user name or the token, at a member that holds it', async () => {
    const stores = await openCluster(2, { key: generateKey(), copies: 1, ...WITH_REDIS });
    for (const store of stores)
      await eventually(async () => expect(await respOf(store).ask('PING')).toMatch(/^-NOAUTH/));
    const {
      holders: [holder],
      others: [other],
    } = holdersOf(stores, 'team');
    const token = await holder!.issueToken({ user: 'ann', spaces: [{ name: 'team', mode: 'write' }] });
    expect(await respOf(holder!).all(`AUTH ${token}`, 'INCR n', 'WAIT 1 0')).toEqual(['+OK', 1, 0]);
    expect(await respOf(holder!).all(`AUTH else ${token}`, `AUTH team ${token}`, 'GET n')).toEqual([
      like(/^-NOPERM/),
      '+OK',
      '1',
    ]);
    expect(await respOf(other!).ask('AUTH', token)).toMatch(/does not hold the space/);
    expect([holder!.has('n'), (await holder!.space('team')).counter('n').get()]).toEqual([false, 1]);
  });

  test.skipIf(!hasTool('openssl'))("uses the node's certificate", async () => {
    const tls = certify(join(temporaryDir(), 'node'), 30);
    const [plain, store] = await openRedis({ listen: { ...WITH_REDIS.listen, tls } });
    expect(await plain.ask('PING')).toBe('-CLOSED');
    const redis = new Resp(connect({ host: '127.0.0.1', port: store.redisPort!, ca: readFileSync(tls.cert) }));
    expect(await redis.ask('INCR n')).toBe(1);
  });
});

describe('limits', () => {
  test('are tighter before AUTH, also within one pipeline', async () => {
    const [redis, store] = await openRedis({ key: generateKey() });
    const large = `SET a ${'x'.repeat(20_000)}`;
    expect(await redis.all(large, 'PING')).toEqual([like(/more than 16384 bytes/), '-CLOSED']);
    const token = await store.issueToken({ user: 'ann', write: [''] });
    expect(await respOf(store).all(`AUTH ${token}`, large)).toEqual(['+OK', '+OK']);
  });

  test('leave nothing half applied', async () => {
    const [redis] = await openRedis();
    expect(await redis.ask('MSET a 1 b', 'x'.repeat(2 ** 20))).toMatch(/ValueTooLarge/);
    expect(await redis.ask('SADD s', ...range(10_001))).toMatch(/BatchTooLarge/);
    const sets = range(9).map((at) => `SET ${at} ${'x'.repeat(1e6)}`);
    expect((await redis.all('MULTI', ...sets, 'EXEC')).slice(-2)).toEqual([like(/at most/), like(/^-EXECABORT/)]);
    expect((await redis.all('MULTI', 'RPUSH l a', `SADD s ${'x'.repeat(2_000)}`, 'EXEC'))[3]).toMatch(/PathTooLong/);
    expect(await redis.all('DBSIZE', 'LLEN l')).toEqual([0, 0]);
  });

  test('end a client that does not read, and run none of its later commands', async () => {
    const [redis, store] = await openRedis();
    await redis.ask('SET big', 'x'.repeat(1e6));
    const deaf = respOf(store);
    deaf.socket.pause().write((wireOf(['GET', 'big']) + wireOf(['INCR', 'n'])).repeat(200));
    await eventually(async () => expect(await redis.ask('GET n')).not.toBeNull());
    await eventually(async () => expect(await redis.ask('INFO clients')).toContain('connected_clients:1\r'));
    expect(store.counter('n').get()).toBeLessThan(100);
  });

  test('allow transactions of 2,000 writes, also over many lists and to keys with a deadline', async () => {
    const store = await openStore({ storage: 'memory', ...WITH_REDIS });
    await fill(store, 15_000, (at) => store.list(`l${Math.floor(at / 150)}`).push(at));
    const redis = respOf(store);
    const exec = async (count: number, lineOf: (at: number) => string) =>
      (await redis.all('MULTI', ...range(count).map(lineOf), 'EXEC')).at(-1);
    expect(await exec(100, (at) => `RPUSH l${at} x`)).toEqual(range(100).map(() => 151));
    await redis.all('SADD s z', 'EXPIRE s 1000', 'EXPIRE l0 1000');
    expect(await redis.ask('RPUSH l0', ...range(5_001))).toBe(5_152);
    for (const line of ['SADD s m#', 'SREM s m#', 'SETEX k# 1000 x', 'SETEX k# 1000 y'])
      expect(await exec(2_000, (at) => line.replace('#', String(10_000 + at))), line).toHaveLength(2_000);
    expect(await exec(1_000, () => 'LPOP l0')).toHaveLength(1_000);
    expect(await redis.all('PERSIST s', 'PERSIST l0', 'PERSIST k10000')).toEqual([1, 1, 1]);
  });

  test('count the work of patterns', async () => {
    const [redis] = await openRedis();
    expect(await redis.ask('SCAN 0', ...range(1_000).flatMap(() => ['MATCH', '[]'.repeat(128)]))).toMatch(
      /AnswerTooLarge/,
    );
  });

  test('close a client that does not log in, and one that has gone during WAIT', async () => {
    const key = generateKey();
    const [store, other] = (await openCluster(2, { key, ...WITH_REDIS })) as [Store, Store];
    await other.close();
    const auth = `AUTH ${await store.issueToken({ user: 'ann', write: [''] })}`;
    const [redis, gone, silent] = [respOf(store), respOf(store), respOf(store)];
    await Promise.all([redis.ask(auth), gone.all(auth, 'SET a 1')]);
    for (const line of ['WAIT 1 0', 'PING', 'PING']) {
      void gone.ask(line);
      await redis.ask('PING');
    }
    gone.socket.destroy();
    await silent.closed;
    await eventually(async () => expect(await redis.ask('INFO clients')).toContain('connected_clients:1\r'));
  });

  test('on memory end connections of the user who holds most', async () => {
    const [redis, store] = await openRedis({ key: generateKey() });
    const [ann, bob] = await Promise.all(['ann', 'bob'].map((user) => store.issueToken({ user, write: [''] })));
    await redis.ask('AUTH', ann!);
    const unfinished = Buffer.from(wireOf(['SET', 'a', 'x'.repeat(8e6)]).slice(0, -9));
    const greedy = range(36).map(() => respOf(store));
    await Promise.all(greedy.map((each) => each.ask('AUTH', bob!)));
    for (const { socket } of greedy) socket.write(unfinished);
    await Promise.race(greedy.map(({ closed }) => closed));
    expect(await redis.ask('SET a', 'x'.repeat(1e6))).toBe('+OK');
  });

  test('allow a long pipeline, whose client has stopped sending', async () => {
    const [redis] = await openRedis();
    const answers = redis.all(...range(3_000).map(() => 'INCR n'));
    redis.socket.end();
    expect(await answers).toEqual(range(3_000).map((at) => at + 1));
    await redis.closed;
  });

  test('allow a large set, and serve others while it is read', async () => {
    const [redis, store] = await openRedis();
    const other = respOf(store);
    await fill(store, 60_000, (at) => store.set('s').add(`m${at}`));
    const count = redis.ask('SCARD s');
    expect(await Promise.race([count, other.ask('PING')])).toBe('+PONG');
    expect(await count).toBe(60_000);
    expect((await redis.all('MULTI', 'INCR n', 'SCARD s', 'EXEC', 'GET n')).slice(3)).toEqual([
      like(/reads more than/),
      null,
    ]);
    expect(await redis.all('DEL s', 'SADD s m5', 'SMEMBERS s')).toEqual([1, 1, ['m5']]);
  });

  test('allow a long list, and a write to it after it has expired', async () => {
    const shift = clockShifter();
    const [redis, store] = await openRedis({ pace: { expiryGraceMs: 3_600_000 } });
    for (const _ of range(15)) await redis.ask('RPUSH l', ...range(1_000));
    // These push its counts out of the cache.
    for (const at of range(4_100)) void store.list(`other${at}`).push(1);
    expect(await redis.all('LLEN l', 'LINDEX l -1', 'EXPIRE l 1000')).toEqual([15_000, '999', 1]);
    shift(1_000_000);
    expect(await redis.all('LLEN l', 'RPUSH l new', 'LRANGE l 0 -1', 'TTL l')).toEqual([0, 1, ['new'], -1]);
  });
});

test('INFO counts the keys that the client may read, and does not wait for a long count', async () => {
  const [redis, store] = await openRedis({ key: generateKey() });
  const ann = respOf(store);
  await redis.ask('AUTH', await store.issueToken({ user: 'monitor', read: [''] }));
  await ann.ask('AUTH', await store.issueToken({ user: 'ann', write: ['ann:'] }));
  await fill(store, 1_000, (at) => store.register(`k${at}`).set(1));
  await ann.all('SET ann:a 1 EX 1000', 'HSET ann:b f 1 g 1');
  expect(await redis.ask('INFO')).toMatch(
    /used_memory:[1-9].*received:2\r\ntotal_commands_processed:5\r.*db0:keys=200,/s,
  );
  await eventually(async () =>
    expect(await redis.ask('INFO keyspace')).toBe('# Keyspace\r\ndb0:keys=1002,expires=1,avg_ttl=0\r\n'),
  );
  const own = await ann.ask('INFO');
  expect(own).toContain('db0:keys=2,expires=1,');
  expect(own).not.toMatch(/used_memory|total_/);
  await ann.ask('FLUSHDB');
  await eventually(async () => expect(await ann.ask('INFO keyspace')).toBe('# Keyspace\r\n'));
});

test('SCAN returns each key once on any connection, while its keys are deleted', async () => {
  const [redis, store] = await openRedis();
  const clients = [redis, respOf(store)];
  await fill(store, 1_000, (at) => store.register(`k${at}`).set('x'));
  const found: string[] = [];
  let cursor = '0';
  do {
    const [next, keys] = (await clients.reverse()[0]!.ask(`SCAN ${cursor} MATCH k*7 COUNT 50`)) as [string, string[]];
    await redis.ask('DEL none', ...keys);
    found.push(...keys);
    cursor = next;
  } while (cursor !== '0');
  expect(found).toEqual(
    range(100)
      .map((at) => `k${10 * at + 7}`)
      .sort(),
  );
  expect(await redis.all('DBSIZE', 'SCAN 12345')).toEqual([900, like(/invalid cursor/)]);
});

test('a record that is written among remembered tombstones shows', async () => {
  const [redis, store] = await openRedis({ pace: { sweepMs: 3_600_000 } });
  const step = fc.tuple(fc.boolean(), fc.nat(150), fc.oneof(fc.constant(1), fc.nat(100)));
  await fc.assert(
    fc.asyncProperty(fc.array(step), async (steps) => {
      for (const [isAdded, from, count] of steps) {
        for (const at of range(count)) void store.set('s')[isAdded ? 'add' : 'remove'](`m${100 + from + at}`);
        expect(await redis.ask('SMEMBERS s')).toEqual([...store.set('s')]);
      }
    }),
    { numRuns: runs(30) },
  );
});
