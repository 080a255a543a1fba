/** Three members in processes of their own, behind HAProxy. */
import { spawn } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { generateKey, type Store } from '../../../../src/index.ts';
import { startNode } from '../../../support/processes/cli-process.ts';
import { eventually } from '../../../support/eventually.ts';
import { type Proxy, startProxy } from '../../../support/network/proxy.ts';
import { openRedis, Resp, respOf, WITH_REDIS } from '../../../support/api/redis.ts';
import { openCluster } from '../../../support/features/spaces.ts';
import { afterEachTidy, later, temporaryDir, until } from '../../../support/stores.ts';
import { findTool } from '../../../support/tools.ts';

afterEachTidy();

const haproxy = findTool('haproxy');

async function relay(): Promise<Proxy> {
  const proxy = await startProxy(1);
  later(() => proxy.close());
  return proxy;
}

/** Both its ports are behind relays, which keep their addresses over a restart. Peers reach it only through `peers`. */
async function startMember(first?: Proxy) {
  const [dir, peers, clients] = [temporaryDir(), await relay(), await relay()];
  const start = async () => {
    const node = await startNode([
      '--dir',
      dir,
      '--redis',
      '0',
      '--address',
      peers.url,
      ...(first ? ['--join', first.url] : []),
    ]);
    later(() => (node.child.kill('SIGKILL'), node.end));
    peers.targetPort = node.port;
    clients.targetPort = Number(new URL((node.introduction as { redis: string }).redis).port);
    return node;
  };
  return { peers, clients, start, node: await start() };
}

/** Returns the path of its socket. */
function startBalancer(targets: readonly Proxy[]): string {
  const dir = temporaryDir();
  const [path, file] = [join(dir, 'socket'), join(dir, 'haproxy.cfg')];
  const lines = [
    ...['global', 'maxconn 100', 'listen redis', `bind ${path}`, 'mode tcp', 'balance roundrobin'],
    ...['option tcp-check', 'tcp-check send PING\\r\\n', 'tcp-check expect rstring PONG|NOAUTH'],
    ...['connect', 'client', 'server', 'check'].map((name) => `timeout ${name} 60s`),
    ...targets.map(({ url }, at) => `server m${at} ${new URL(url).host} check`),
  ];
  writeFileSync(file, `${lines.join('\n')}\n`);
  const child = spawn(haproxy!, ['-db', '-f', file], { stdio: 'ignore' });
  later(() => child.kill('SIGKILL'));
  return path;
}

test.skipIf(haproxy === undefined)(
  'every confirmed session and increment survives a partition and a kill -9',
  async () => {
    const first = await startMember();
    const members = [first, await startMember(first.peers), await startMember(first.peers)];
    const direct = () => members.map(({ clients }) => new Resp(clients.targetPort));
    const [admin] = direct();
    await admin!.all('SET visits 0', 'EXPIRE visits 3600');
    await eventually(async () => expect(await admin!.ask('WAIT 2 1000')).toBe(2));
    for (const client of direct()) await eventually(async () => expect(await client.ask('GET visits')).toBe('0'));
    const balancer = startBalancer(members.map(({ clients }) => clients));
    await eventually(async () => expect(await new Resp(connect(balancer)).ask('PING')).toBe('+PONG'));

    const confirmed: string[] = [];
    const load = { sentCount: 0, isOver: false };
    later(() => (load.isOver = true));
    const visit = async () => {
      while (!load.isOver) {
        const client = new Resp(connect(balancer));
        for (let left = 10; left > 0 && !client.socket.destroyed; left--) {
          const key = `sess:${load.sentCount++}`;
          const answers = await client.all('MULTI', `SET ${key} ${key} EX 3600`, 'INCR visits', 'EXEC');
          if (Array.isArray(answers[3])) confirmed.push(key);
        }
        client.socket.destroy();
      }
    };
    const visitors = Promise.all([visit(), visit(), visit(), visit()]);
    const moreVisits = (wanted = confirmed.length + 150) => until(() => confirmed.length >= wanted);

    await moreVisits();
    for (const { peers } of members) peers.cut();
    await moreVisits();
    expect(await admin!.all('SET probe 1', 'WAIT 2 50')).toEqual(['+OK', 0]);
    first.node.child.kill('SIGKILL');
    await first.node.end;
    await moreVisits();
    load.isOver = true;
    await visitors;
    await first.start();
    for (const { peers } of members) peers.mend();

    for (const client of direct())
      await eventually(async () => {
        expect(await client.ask('MGET', ...confirmed)).toEqual(confirmed);
        // A visit without a reply may have been applied too, but only whole.
        const [keys, visits, ttl] = await client.all('KEYS sess:*', 'GET visits', 'TTL visits');
        expect(Number(visits)).toBe((keys as string[]).length);
        expect(ttl).toBeGreaterThan(0);
      });
  },
);

test("a reply follows the node's default w", async () => {
  const [other, otherStore] = await openRedis();
  const [redis, store] = await openRedis({ w: 'all' }, [otherStore]);
  await store.synced();
  await eventually(async () => expect(await redis.all('SET a 0', 'WAIT 1 0')).toEqual(['+OK', 1]));
  expect([await redis.ask('INCR a'), await other.ask('GET a')]).toEqual([1, '1']);
  await otherStore.close();
  expect(await redis.all('INCR a', 'GET a')).toEqual([expect.stringMatching(/^-NOREPLICAS .* is kept/), '2']);
});

test.each(['default', 'team'])('a member that returns gives no stale reply in the space %s', async (name) => {
  const [key, dir] = [generateKey(), temporaryDir()];
  const [stays, leaves] = (await openCluster(2, { key, ...WITH_REDIS, each: (at) => (at === 1 ? { dir } : {}) })) as [
    Store,
    Store,
  ];
  const auth = `AUTH ${name} ${await stays.issueToken({ user: 'app', write: [''], spaces: [{ name: 'team', mode: 'write' }] })}`;
  const redis = respOf(stays);
  await eventually(async () => expect(await redis.all(auth, 'SET z old', 'WAIT 1 0')).toEqual(['+OK', '+OK', 1]));
  await leaves.close();
  await redis.all(...Array.from({ length: 5_000 }, (_, at) => `SET k${at} ${'x'.repeat(200)}`), 'SET z new');
  const [back] = await openRedis({ key, dir }, [stays]);
  const first = await eventually(async () => {
    const [, value] = await back.all(auth, 'GET z');
    expect(value).not.toMatch(/^-(LOADING|NOAUTH)/);
    return value;
  });
  expect(first).toBe('new');
});

test('a member that starts cut off serves after a short search', async () => {
  const [redis] = await openRedis({ join: [(await relay()).url] });
  expect(await redis.all('PING', 'INFO persistence')).toEqual([
    expect.stringMatching(/^-LOADING/),
    expect.stringContaining('loading:1'),
  ]);
  await eventually(async () => expect(await redis.ask('INCR n')).toBe(1));
});

test('a member that was removed refuses writes', async () => {
  const [stays, removed] = await openCluster(2, WITH_REDIS);
  await stays!.remove(removed!.status().node, { isForced: true });
  await eventually(async () => expect(await respOf(removed!).ask('SET k v')).toMatch(/^-READONLY/));
});

test.skipIf(process.platform !== 'linux')(
  'clients get an eighth of the open files, and a closed one makes room',
  async () => {
    const node = await startNode(['--dir', temporaryDir(), '--redis', '0'], { first: 'ulimit -n 256' });
    later(() => (node.child.kill('SIGKILL'), node.end));
    const port = Number(new URL((node.introduction as { redis: string }).redis).port);
    const clients = Array.from({ length: 32 }, () => new Resp(port));
    for (const client of clients) expect(await client.ask('PING')).toBe('+PONG');
    expect(await new Resp(port).next()).toBe('-ERR max number of clients reached');
    clients[0]!.socket.destroy();
    await eventually(async () => expect(await new Resp(port).ask('PING')).toBe('+PONG'));
  },
);
