/** Agreed keys, locks and queues in named spaces: separation, rights, room, deletion and closing. */
import { expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { Table } from '../../../../src/core/agreement/table.ts';
import { nameIn } from '../../../../src/core/protocol/agreement-names.ts';
import type { Operation } from '../../../../src/core/protocol/agreement.ts';
import { generateKey, type IssueOptions, issueToken, type Store } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { holdersOf, openCluster, openMember, PATIENT } from '../../../support/features/spaces.ts';
import { afterEachTidy, codeOf, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const key = generateKey();
const outcomeOf = (work: PromiseLike<unknown>): PromiseLike<unknown> => work.then(() => 'ok', codeOf);
const idOf = (store: Store): string => store.status().node;
const clientOf = ({ address }: Store, token?: string): Client =>
  new Client((address as string).replace(/^ws/, 'http').replace(/(:\d+).*/, '$1'), { token });
const tokenOf = (rights: Partial<IssueOptions>): string => issueToken(key, { user: 'ann', ...rights });
const openLeaf = ({ address }: Store, token: string, space?: string): Promise<Store> =>
  openStore({ storage: 'memory', role: 'leaf', join: [address as string], token, space, ...PATIENT });
const rowCountOf = (store: Store): number => {
  const { keyCount, leaseCount, jobCounts } = store.agreement.status();
  return keyCount + leaseCount + jobCounts.ready + jobCounts.claimed;
};

/** Two members with one copy of each space. The one that does not hold `team` is the only voter. */
async function pair(dirs: readonly string[] = []): Promise<{ holder: Store; voter: Store }> {
  const stores = await openCluster(2, { key, copies: 1, each: (i) => (dirs[i] === undefined ? {} : { dir: dirs[i] }) });
  const { holders, others } = holdersOf(stores, 'team');
  const [holder, voter] = [holders[0], others[0]] as [Store, Store];
  await voter.agreement.init({ voters: [idOf(voter)] });
  return { holder, voter };
}

test('a name is separate in each space, and a token reaches only the spaces that it covers', async () => {
  const { holder, voter } = await pair();
  const [team, other] = [await holder.space('team'), await voter.space('tea')];
  const long = 'é'.repeat(256);
  for (const [at, place] of [holder, team, other, await holder.space('é'.repeat(100))].entries())
    for (const name of ['k', 'mk', long]) await place.agreed(name).set(at);
  await team.queue('q').add('job');
  const lease = await team.lease('l').acquire();
  expect(await other.lock('l', () => 'free', { ifAvailable: true })).toBe('free');
  expect(voter.agreement.status()).toMatchObject({ leases: [], queues: [], leaseCount: 1 });

  const everyKey = tokenOf({ write: [''] });
  const reader = tokenOf({ spaces: [{ name: 'team', mode: 'read' }] });
  const outside = [clientOf(voter, everyKey), await openLeaf(voter, everyKey)];
  for (const place of outside) {
    expect((await place.agreed('k').get()).value).toBe(0);
    expect(await outcomeOf((async () => place.agreed(nameIn('team', 'k')).get())())).toBe('InvalidKey');
  }
  const listed = async (place: Pick<Client, 'request'>, path: string): Promise<unknown> =>
    (await place.request<{ items: { name: string }[] }>('GET', path)).json.items.map(({ name }) => name);
  expect(await listed(clientOf(voter, everyKey), '/v1/agreed')).toEqual(['k', 'mk', long]);
  expect(await listed(clientOf(voter, everyKey), '/v1/queues')).toEqual([]);
  expect(await listed(clientOf(voter, reader).space('team'), '/v1/leases')).toEqual(['l']);
  expect(await outcomeOf(clientOf(voter, everyKey).request('GET', '/v1/agreed?prefix=%00'))).toBe('InvalidKey');

  for (const place of [clientOf(voter, everyKey).space('team'), await openLeaf(voter, everyKey, 'team')])
    await eventually(async () => expect(await outcomeOf(place.agreed('k').get())).toBe('NotPermitted'));
  for (const place of [clientOf(voter, reader).space('team'), await openLeaf(voter, reader, 'team')]) {
    expect((await place.agreed(long).get()).value).toBe(1);
    expect(await place.queue('q').counts()).toMatchObject({ ready: 1 });
    expect(await outcomeOf(place.agreed('k').set(9))).toBe('NotPermitted');
    expect(await outcomeOf(place.lease('m').acquire())).toBe('NotPermitted');
  }
  await lease.release();
});

test('an idempotency key counts within its space', async () => {
  const { voter } = await pair();
  const client = clientOf(voter);
  const { revision: since } = (await client.request<{ revision: number }>('GET', '/v1/agreement/revision')).json;
  for (const place of [client, client.space('a'), client.space('b')]) {
    const headers = { 'idempotency-key': 'same' };
    await place.request('PUT', '/v1/agreed/k', { query: { since }, headers, body: { value: 1 } });
    expect((await place.agreed('k').get()).value).toBe(1);
  }
});

test('a user adds rows to at most spacesMax spaces that have no data', async () => {
  const { holder, voter } = await pair();
  await (await holder.space('team')).register('title').set('exists');
  const client = clientOf(voter, tokenOf({ spaces: [{ prefix: 'team', mode: 'write' }], spacesMax: 2 }));
  const outcomes = [];
  for (const name of ['team:1', 'team:2', 'team:3', 'team:1', 'team'])
    outcomes.push(await outcomeOf(client.space(name).agreed('k').set(1)));
  expect(outcomes).toEqual(['ok', 'ok', 'TooManySpaces', 'ok', 'ok']);
});

test('full spaces leave room for their own locks, for other spaces and for the default space', () => {
  const table = new Table();
  let count = 0;
  const isDone = (operation: Operation): boolean =>
    table.execute({ id: (++count).toString(16).padStart(32, '0'), since: table.revision, operation }).type ===
    'outcome';
  const fill = (nameOf: (name: string) => string): number => {
    const before = table.rows.bytes;
    while (isDone({ type: 'put', name: nameOf(`${count}`), version: null, value: new Uint8Array(900) }));
    return table.rows.bytes - before;
  };
  const sizes = Array.from({ length: 200 }, (_, i) => fill((name) => nameIn(`greedy ${i}`, name)));
  expect(sizes[0]! / 2 ** 20).toBeCloseTo(1, 2);
  expect(isDone({ type: 'acquire', name: nameIn('greedy 0', 'l'), owner: 'ann', ttlMs: 1_000 })).toBe(true);
  expect(fill((name) => nameIn('late', name))).toBeGreaterThan(3_000);
  expect(fill((name) => name)).toBeGreaterThan(2 * 2 ** 20);
});

test('deleting a space removes its rows and ends its calls, on a member that does not hold it too', async () => {
  const { holder, voter } = await pair();
  await holder.agreed('k').set('stays');
  const team = await holder.space('team');
  const leaf = await openLeaf(voter, tokenOf({ spaces: [{ name: 'team', mode: 'write' }] }), 'team');
  await team.agreed('k').set(1);
  await Promise.all(Array.from({ length: 300 }, (_, i) => team.queue('q').add(i)));
  const lease = await leaf.lease('l').acquire({ ttlMs: 60_000 });
  const watching = outcomeOf(
    (async () => {
      for await (const _ of team.agreed('k').watch());
    })(),
  );
  await voter.spaces.delete('team');
  await until(() => rowCountOf(voter) === 1);
  expect(await watching).toBe('SpaceDeleted');
  for (const place of [team, leaf, clientOf(voter).space('team')])
    await eventually(async () => expect(await outcomeOf(place.agreed('k').set(2))).toBe('SpaceDeleted'));
  await until(() => rowCountOf(voter) === 1);
  expect((await holder.agreed('k').get()).value).toBe('stays');
  await lease.release().catch(() => {});
});

test('the rows go although the voters were down at the deletion, and the deleting member has restarted', async () => {
  const dirs = [temporaryDir(), temporaryDir()];
  const { holder, voter } = await pair(dirs);
  const dirOf = (store: Store): string => dirs[Number(store.status().name.slice(1))] as string;
  await (await holder.space('team')).agreed('k').set(1);
  await voter.close();
  await holder.spaces.delete('team');
  await holder.close();
  const restarted = await openMember({ key, dir: dirOf(voter) });
  expect(rowCountOf(restarted)).toBe(1);
  await openMember({ key, dir: dirOf(holder) }, [restarted]);
  await until(() => rowCountOf(restarted) === 0);
});

test('closing a handle stops its workers and releases its leases, and no others; closing the store does the rest', async () => {
  const { holder, voter } = await pair();
  const [first, second, onVoter] = [await holder.space('team'), await holder.space('team'), await voter.space('team')];
  const options = { ttlMs: 600_000 };
  await first.lease('a').acquire(options);
  await second.lease('b').acquire(options);
  const done: unknown[] = [];
  first.queue('q').work(({ value }) => done.push(value));
  await second.queue('q').add(1);
  await until(() => done.length === 1);
  await first.close();
  await second.queue('q').add(2, { id: 'two' });
  expect([await onVoter.lease('a').holder(), await outcomeOf(first.agreed('k').get())]).toEqual([
    null,
    'StorageClosed',
  ]);
  expect(await onVoter.lease('b').holder()).not.toBeNull();
  expect(await onVoter.queue('q').get('two')).toMatchObject({ state: 'ready', attempts: 0 });
  await holder.close();
  expect(await onVoter.lease('b').holder()).toBeNull();
});
