/** Unchanged Redis clients, each against a node that needs a token. */
import { execFile, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { promisify } from 'node:util';
import { RedisStore } from 'connect-redis';
import session from 'express-session';
import { Redis } from 'ioredis';
import { createClient } from 'redis';
import { expect, test } from 'vitest';
import { generateKey } from '../../../../src/index.ts';
import { WITH_REDIS } from '../../../support/api/redis.ts';
import { openMember } from '../../../support/features/spaces.ts';
import { afterEachTidy, later } from '../../../support/stores.ts';
import { hasTool, needs } from '../../../support/tools.ts';

afterEachTidy();

const run = promisify(execFile);

async function start(prefix = ''): Promise<string> {
  const store = await openMember({ ...WITH_REDIS, key: generateKey() });
  return `redis://default:${await store.issueToken({ user: 'app', write: [prefix] })}@127.0.0.1:${store.redisPort}/0`;
}

test.skipIf(!hasTool('redis-cli'))('redis-cli', async () => {
  const url = await start();
  const cli = async (line: string) => (await run('redis-cli', ['-u', url, ...line.split(' ')])).stdout;
  expect(await cli('HSET user:1 name Zoë')).toBe('1\n');
  expect(await cli('-3 --json HGETALL user:1')).toBe('{"name":"Zoë"}\n');
  expect(await cli('--scan --pattern user:*')).toBe('user:1\n');
});

test.each([2, 3] as const)('redis, with RESP%i', async (RESP) => {
  const client = await createClient({ url: await start(), RESP, name: 'app' }).connect();
  later(() => client.destroy());
  expect(await client.multi().incr('n').expire('n', 600, 'NX').hSet('h', { a: 1 }).exec()).toEqual([1, 1, 1]);
  expect([await client.hGetAll('h'), await client.get('none'), await client.clientGetName()]).toEqual([
    { a: '1' },
    null,
    'app',
  ]);
});

test('ioredis', async () => {
  const client = new Redis(await start());
  later(() => client.disconnect());
  const bytes = Buffer.of(0, 255, 13, 10);
  expect(await client.pipeline().set('b', bytes, 'EX', 600).getBuffer('b').exec()).toEqual([
    [null, 'OK'],
    [null, bytes],
  ]);
  expect(await client.scanStream().toArray()).toEqual([['b']]);
  expect(await client.quit()).toBe('OK');
});

test('connect-redis', async () => {
  const client = await createClient({ url: await start() }).connect();
  later(() => client.destroy());
  const store = new RedisStore({ client });
  const middleware = session({
    store,
    secret: 'test',
    resave: false,
    saveUninitialized: false,
    cookie: { maxAge: 600_000 },
  });
  const server = createServer((request, response) =>
    middleware(request as never, response as never, () => {
      const data = (request as unknown as { session: { user?: string } }).session;
      if (request.url === '/in') data.user = 'ann';
      response.end(data.user ?? 'nobody');
    }),
  ).listen(0, '127.0.0.1');
  later(() => server.close());
  await once(server, 'listening');
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const signedIn = await fetch(`${origin}/in`);
  await signedIn.text();
  const headers = { cookie: signedIn.headers.get('set-cookie')!.split(';')[0]! };
  expect(await (await fetch(origin, { headers })).text()).toBe('ann');
  expect(await store.all()).toMatchObject([{ user: 'ann' }]);
  expect(await client.ttl((await client.keys('sess:*'))[0]!)).toBeGreaterThan(0);
  await store.clear();
  expect(await (await fetch(origin, { headers })).text()).toBe('nobody');
});

/** Debian's package is for Debian's Python, which need not be the first on the path. */
const python = ['python3', '/usr/bin/python3'].find((each) => spawnSync(each, ['-c', 'import redis']).status === 0);

test.skipIf(!needs("Python's redis", python !== undefined))("Python's redis", async () => {
  const program = `import pickle, redis, sys
r = redis.from_url(sys.argv[1])
r.set('p', pickle.dumps({'a': 1}), ex=600)
print(pickle.loads(r.get('p')), r.pipeline().incr('n').rpush('l', 'x').execute(), list(r.scan_iter(count=1)), r.info()['server_name'])`;
  expect((await run(python!, ['-c', program, await start()])).stdout).toBe(
    "{'a': 1} [1, 1] [b'l', b'n', b'p'] hearsay\n",
  );
});

const hasPhpRedis = spawnSync('php', ['--ri', 'redis']).status === 0;

test.skipIf(!needs('phpredis', hasPhpRedis))('phpredis, which throws for what the port refuses', async () => {
  const program = `$url = parse_url($argv[1]);
$r = new Redis();
$r->connect($url['host'], $url['port']);
$r->auth($url['pass']);
foreach ([
  fn() => $r->setex('a', 600, 'x'),
  fn() => $r->eval('return 1'),
  fn() => $r->zAdd('z', 1, 'a'),
  fn() => $r->watch('a'),
  fn() => $r->set('a:b', str_repeat('x', 2 ** 20)),
  fn() => $r->select(1),
  fn() => $r->set('a', 'y'),
  fn() => $r->select(0),
  fn() => $r->get('a'),
  fn() => $r->multi()->set('other', 'x')->exec(),
] as $call) try { echo json_encode($call()), ' '; } catch (RedisException $e) { echo strtok($e->getMessage(), ' '), ' '; }`;
  expect((await run('php', ['-r', program, await start('a')])).stdout).toBe(
    'true UNSUPPORTED UNSUPPORTED UNSUPPORTED FAILED UNSUPPORTED UNSUPPORTED true "x" NOPERM ',
  );
});
