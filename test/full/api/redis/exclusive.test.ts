/** Connected members take turns at the commands whose reply grants something. */
import { expect, test } from 'vitest';
import { generateKey, type Store } from '../../../../src/index.ts';
import type { MemberSpaces } from '../../../../src/runtime/spaces/member-spaces.ts';
import { type Answer, openRedis, type Resp, respOf, WITH_REDIS } from '../../../support/api/redis.ts';
import { eventually } from '../../../support/eventually.ts';
import { openCluster, openMember } from '../../../support/features/spaces.ts';
import { afterEachTidy } from '../../../support/stores.ts';

afterEachTidy();

const range = (count: number): number[] => Array.from({ length: count }, (_, at) => at);
const onAll = (clients: readonly Resp[], line: string): Promise<Answer[]> =>
  Promise.all(clients.map((client) => client.ask(line)));

/** Spaces are off. Resolves once each member is connected to all others. */
async function openPorts(count: number): Promise<[Resp[], Store[]]> {
  const stores: Store[] = [];
  for (const _ of range(count)) stores.push((await openRedis({}, [...stores]))[1]);
  const clients = stores.map(respOf);
  for (const client of clients)
    await eventually(async () => expect((await client.all('SET up 1', `WAIT ${count} 1000`))[1]).toBe(count - 1));
  return [clients, stores];
}

test('one of three members gets each reply that grants something', async () => {
  const [clients] = await openPorts(3);
  const cases: [setup: string, line: string, granted: Answer][] = [
    ['PING', 'SET k 1 PX 100000 NX', '+OK'],
    ['PING', 'SET k 1 GET', null],
    ['PING', 'SETNX k 1', 1],
    ['PING', 'MSETNX k 1 k2 1', 1],
    ['PING', 'HSETNX k f 1', 1],
    ['PING', 'SADD k x', 1],
    ['PING', 'INCR k', 1],
    ['PING', 'HINCRBY k f 1', 1],
    ['PING', 'APPEND k x', 1],
    ['SET k x', 'GETSET k y', 'x'],
    ['SET k x', 'GETDEL k', 'x'],
    ['SET k x', 'DEL k', 1],
    ['HSET k f x', 'HDEL k f', 1],
    ['SADD k x', 'SPOP k', 'x'],
    ['SADD k x', 'SREM k x', 1],
    ['SADD k x', 'SMOVE k k2 x', 1],
    ['RPUSH k x', 'LPOP k', 'x'],
    ['RPUSH k x', 'LREM k 1 x', 1],
    ['RPUSH k x', 'RPOPLPUSH k k2', 'x'],
  ];
  for (const [at, [setup, line, granted]] of cases.entries()) {
    const own = (text: string): string => text.replaceAll(' k', ` ${at}:k`);
    await clients[at % 3]!.all(own(setup), 'WAIT 2 0');
    const replies = await onAll(clients, own(line));
    expect(
      replies.filter((reply) => reply === granted),
      line,
    ).toHaveLength(1);
  }
});

test('pipelines on three members get each job and each number once, in order', async () => {
  const [clients] = await openPorts(3);
  await clients[0]!.ask('RPUSH jobs', ...range(90));
  await clients[0]!.ask('WAIT 2 0');
  const take = async (client: Resp, at: number) => {
    const taken: number[][] = [];
    for (const _ of range(10)) {
      const pop = ['MULTI', 'LRANGE jobs 0 0', 'LTRIM jobs 1 -1', 'EXEC'];
      const own = [`RPUSH own${at} x`, `LPOP own${at}`, `EXISTS own${at}`];
      const replies = await client.all('LPOP jobs', 'INCR id', ...pop, 'LMOVE jobs done LEFT LEFT', ...own);
      expect(replies.slice(-3)).toEqual([1, 'x', 0]);
      taken.push([replies[1], replies[0], (replies[5] as Answer[])[0], replies[6]].map(Number));
    }
    return taken;
  };
  const taken = (await Promise.all(clients.map(take))).flat();
  const sorted = (numbers: number[]): number[] => numbers.toSorted((a, b) => a - b);
  expect(sorted(taken.map(([id]) => id! - 1))).toEqual(range(30));
  expect(sorted(taken.flatMap((each) => each.slice(1)))).toEqual(range(90));
});

test('members take turns in a named space, beside one without a Redis port', async () => {
  const key = generateKey();
  const stores = await openCluster(2, { key, ...WITH_REDIS });
  await (await openMember({ key }, stores)).spaces.settled();
  const token = await stores[0]!.issueToken({ user: 'app', spaces: [{ name: 'team', mode: 'write' }] });
  const clients = stores.map(respOf);
  for (const client of clients) await eventually(async () => expect(await client.ask(`AUTH ${token}`)).toBe('+OK'));
  const ids: Answer[] = [];
  for (const _ of range(10)) ids.push(...(await onAll(clients, 'INCR id')));
  expect(new Set(ids).size).toBe(20);
});

test('two members go on without a third that does not answer, and ask it again once it does', async () => {
  const [clients, stores] = await openPorts(3);
  const { handlers } = (stores[0]!.spaces as MemberSpaces).running.tunnels;
  const accept = handlers.get('permits')!;
  let held: (() => void)[] | undefined = [];
  handlers.set('permits', (channel, header) => {
    accept(channel, header);
    const { onMessage } = channel;
    channel.onMessage = (bytes) => {
      const copy = Uint8Array.from(bytes);
      if (held === undefined) onMessage(copy);
      else held.push(() => onMessage(copy));
    };
  });
  const ids: Answer[] = [];
  for (const _ of range(10)) ids.push(...(await onAll(clients.slice(1), 'INCR id')));
  // From each of the two: the ask that timed out, and the one that waits for the member's return.
  expect(held).toHaveLength(4);
  for (const deliver of held) deliver();
  held = undefined;
  for (const _ of range(10)) ids.push(...(await onAll(clients, 'INCR id')));
  expect(new Set(ids).size).toBe(50);
});
