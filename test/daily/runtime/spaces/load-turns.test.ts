/** One user opens many spaces at once. The member keeps accepting connections, and loads other users' spaces. */
import { once, setMaxListeners } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, onTestFinished, test, vi } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { generateKey, issueToken, type Store } from '../../../../src/index.ts';
import { LOADS_PER_TURN, LoadTurns, PAUSED_TURNS_MAX } from '../../../../src/runtime/spaces/load-turns.ts';
import { allSettled, holdersOf, openCluster, openMember } from '../../../support/features/spaces.ts';
import { afterEachTidy, until } from '../../../support/stores.ts';

afterEachTidy();

/** Returns the list to which each space is added when its turn comes. */
function waitFor(turns: LoadTurns, user: string, count: number, served: string[] = []): string[] {
  for (let i = 0; i < count; i++) void turns.wait(user, `${user}${i}`).then(() => served.push(`${user}${i}`));
  return served;
}

test('a turn loads a few spaces, and serves users round-robin', async () => {
  const turns = new LoadTurns();
  const served = waitFor(turns, 'bob', 2, waitFor(turns, 'eve', 100));
  while (served.length < 102) {
    const before = served.length;
    await nextTurn();
    expect(served.length - before).toBeLessThanOrEqual(LOADS_PER_TURN);
  }
  expect(served.slice(0, 6)).toEqual(['eve0', 'bob0', 'eve1', 'bob1', 'eve2', 'eve3']);
});

test('one load serves everyone who waits for the space', async () => {
  const turns = new LoadTurns();
  const served = waitFor(turns, 'eve', 100);
  await turns.wait('bob', 'eve99');
  await nextTurn();
  expect(served.slice(0, 2)).toEqual(['eve0', 'eve99']);
});

test('a wait that is aborted or too long gives up its place', async () => {
  const turns = new LoadTurns();
  const abort = new AbortController();
  setMaxListeners(0, abort.signal);
  const aborted = Array.from({ length: 100 }, (_, i) => turns.wait('eve', `gone${i}`, { signal: abort.signal }));
  const served = waitFor(turns, 'eve', 1);
  abort.abort(new Error('Gone.'));
  for (const wait of aborted) await expect(wait).rejects.toThrow('Gone.');
  await nextTurn();
  await nextTurn();
  expect(served).toEqual(['eve0']);

  const late = Array.from({ length: 20_000 }, (_, i) => turns.wait('eve', `late${i}`, { timeoutMs: 1 }));
  expect((await Promise.allSettled(late)).at(-1)).toMatchObject({ reason: { code: 'Overloaded' } });
});

test('loads pause while connections are accepted', async () => {
  const server = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const connectionCount = PAUSED_TURNS_MAX + 32;
  for (let i = 0; i < connectionCount; i++)
    connect((server.address() as AddressInfo).port, '127.0.0.1').on('error', () => {});
  await once(server, 'connection');
  const served = waitFor(new LoadTurns(), 'eve', 1_000);
  let acceptedCount = 1;
  await new Promise<void>((resolve) => server.on('connection', () => ++acceptedCount === connectionCount && resolve()));
  expect(served.length).toBeLessThan(connectionCount);
  while (served.length < 1_000) await nextTurn();
});

test('a request waits only for a space that is not loaded, and follows the space if it moves meanwhile', async () => {
  const key = generateKey();
  const [member] = (await openCluster(1, { key, copies: 1 })) as [Store];
  const token = issueToken(key, { user: 'ann', write: [''], spaces: [{ prefix: '', mode: 'write' }] });
  const client = new Client((member.address as string).replace(/^ws/, 'http'), { token });
  const wait = vi.spyOn(LoadTurns.prototype, 'wait');
  onTestFinished(() => wait.mockRestore());
  const open = await member.space('open');
  await client.space('open').register('tea').set('green');
  await open.close();
  expect(wait).not.toHaveBeenCalled();

  const names = Array.from({ length: 24 }, (_, i) => `team:${i}`);
  await Promise.all(names.map((name) => client.space(name).register('tea').set(name)));
  await until(() => member.spaces.placement().local.loaded === 0);
  let resume = (): void => {};
  const paused = new Promise<void>((resolve) => (resume = resolve));
  wait.mockClear().mockReturnValue(paused);
  const reads = Promise.all(names.map((name) => client.space(name).register('tea').get()));
  await until(() => wait.mock.calls.length === names.length);
  expect(new Set(wait.mock.calls.map(([user]) => user))).toEqual(new Set(['user ann']));
  const members = [member, await openMember({ key }, [member])];
  await allSettled(members);
  expect(names.some((name) => holdersOf(members, name).others.includes(member))).toBe(true);
  resume();
  expect(await reads).toEqual(names);
});
