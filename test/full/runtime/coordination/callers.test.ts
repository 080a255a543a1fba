/** The order of waiters and late acknowledgements, for a member, a leaf, `hearsay/client` and plain HTTP together. */
import { expect, test, vi } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { runningNodeOf } from '../../../../src/api/types/running-node.ts';
import { eventually } from '../../../support/eventually.ts';
import { openLeaf, openProxied } from '../../../support/features/files.ts';
import { afterEachTidy, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

/** Links must outlast the pauses of a busy machine. */
const STEADY = { pace: { roundDelayMs: 20, checkMs: 500, sweepMs: 100 }, detector: undefined };

async function setUp() {
  const { member, proxy } = await openProxied({ ...STEADY, dir: temporaryDir(), durability: 'relaxed' });
  await member.agreement.init();
  const url = member.address as string;
  const post = async (path: string, body: object): Promise<Record<string, unknown>> => {
    const init = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
    return (await fetch(new URL(path, url.replace(/^ws/, 'http')), init)).json() as Promise<Record<string, unknown>>;
  };
  return { member, post, callers: { member, leaf: await openLeaf(proxy.url, STEADY), client: new Client(url) } };
}

test('waiters of every kind get a lock in order, before a holder that wants it again', async () => {
  const { member, post, callers } = await setUp();
  const waits = vi.spyOn(await runningNodeOf(member)!.gateway!(), 'wait');
  const held = await member.lease('l').acquire({ ttlMs: 600_000 });
  const served: string[] = [];
  const calls: Promise<unknown>[] = [];
  const overHttp = async (): Promise<void> => {
    const { token } = await post('/v1/leases/l', { op: 'acquire', waitMs: 60_000 });
    served.push('http');
    await post('/v1/leases/l', { op: 'release', token });
  };
  for (const kind of ['client', 'http', 'leaf'] as const) {
    calls.push(kind === 'http' ? overHttp() : callers[kind].lock('l', () => served.push(kind)));
    await eventually(() => expect(waits).toHaveBeenCalledTimes(calls.length));
  }
  await Promise.all([held.release(), member.lock('l', () => served.push('member')), ...calls]);
  expect(served).toEqual(['client', 'http', 'leaf', 'member']);
});

test.each(['member', 'leaf', 'client'] as const)('a job that blocks a %s past its claim runs once', async (kind) => {
  const queue = (await setUp()).callers[kind].queue('q');
  await queue.add(1, { id: 'j', attempts: 1000 });
  let runs = 0;
  const handle = async (): Promise<void> => {
    runs++;
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 350);
    await eventually(async () => expect(await queue.get('j')).toMatchObject({ state: 'ready' }));
  };
  const worker = queue.work(handle, { visibilityMs: 300, onError: () => {} });
  await eventually(async () => expect(await queue.get('j')).toBeNull());
  await worker.stop();
  expect(runs).toBe(1);
});

test("the HTTP API does not show the leader's note as the owner of a job", async () => {
  const { post } = await setUp();
  await post('/v1/queues/q', { op: 'add', value: 1 });
  const { job, token } = await post('/v1/queues/q', { op: 'claim' });
  const delayed = await post('/v1/queues/q', { op: 'nack', job, token, delayMs: 60_000 });
  expect(delayed).toMatchObject({ state: 'delayed', owner: '' });
});
