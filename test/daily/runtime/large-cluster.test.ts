/** Fourteen real stores over sockets, so that most links are quiet. The rests outlast each test, so nothing can wait for one. */
import { expect, test, vi } from 'vitest';
import { Identity } from '../../../src/core/cluster/identity.ts';
import * as current from '../../../src/index.ts';
import { eventually } from '../../support/eventually.ts';
import { buildRelease, hasRelease, PREVIOUS } from '../../support/releases/released.ts';
import { afterEachTidy, later, until } from '../../support/stores.ts';

afterEachTidy();

const COUNT = 14;
const PATIENT = { timeoutMs: 120_000 };
/** Less than the shortest rest. */
const PROMPT = { timeoutMs: 15_000 };

const quietCountOf = (store: current.Store) => store.status().links.filter(({ isQuiet }) => isQuiet).length;

/** `older` are opened by that build. */
async function cluster(older: readonly (typeof current)[] = []): Promise<current.Store[]> {
  const key = current.generateKey().text();
  const stores: current.Store[] = [];
  for (const build of [...Array.from({ length: COUNT }, () => current), ...older]) {
    const join = stores.slice(0, 1).map(({ address }) => address as string);
    const listen = { port: 0, host: '127.0.0.1' };
    const store = await build.open({
      storage: 'memory',
      key,
      name: `m${stores.length}`,
      listen,
      discovery: 'none',
      join,
    });
    later(() => store.close());
    stores.push(store);
  }
  await eventually(() => {
    for (const store of stores)
      expect(store.status().links.filter(({ state }) => state === 'equal')).toHaveLength(stores.length - 1);
    for (const store of stores.slice(0, COUNT)) expect(quietCountOf(store)).toBeGreaterThanOrEqual(COUNT - 7);
  });
  return stores;
}

test('quorums, synced, explain, compare and leave do not wait for a rest', { timeout: 120_000 }, async () => {
  const stores = await cluster();
  const [a, b, c, d] = stores as [current.Store, current.Store, current.Store, current.Store];
  await a
    .with({ w: 'all', ...PROMPT })
    .register('one')
    .set(1);
  await b.synced(PROMPT);
  expect(b.copies('one').missing).toEqual([]);

  await a
    .with({ w: 'all', ...PROMPT })
    .register('two')
    .set(2);
  const { items } = await b.inspect().explain('two');
  expect(items[0]?.dots[0]).toMatchObject({ missing: [], unknown: [] });
  for (const other of stores.slice(3))
    expect((await c.inspect().compare(c.status().node, other.status().node)).events).toBe(0);
  await d.refresh('two', { r: 'all', ...PROMPT });

  await a
    .with({ w: 'all', ...PROMPT })
    .register('three')
    .set(3);
  await d.leave(PROMPT);
});

test('a change feed does not wait for a rest until a majority has the writes of others', {
  timeout: 120_000,
}, async () => {
  const [reader, ...writers] = await cluster();
  await reader!.agreement.init();
  const keys = new Set<string>();
  for await (const batch of reader!.feed('audit')) {
    for (const change of batch.changes) if (change.type === 'set') keys.add(change.key);
    await batch.ack();
    if (keys.size === 5) break;
    await writers[keys.size]!.register(`k${keys.size}`).set(1);
  }
  expect([...keys]).toEqual(['k0', 'k1', 'k2', 'k3', 'k4']);
  expect(reader!.status().counts['quorum: not reached in time']).toBeUndefined();
});

// Enabling spaces keeps each member busy for many seconds (F194), and here all share one thread.
test('spaces, stocks and agreement work over quiet links', { timeout: 1_500_000 }, async () => {
  const stores = await cluster();
  const [first, last] = [stores[0]!, stores.at(-1)!];
  await first.spaces.enable(PATIENT);
  for (const [i, store] of stores.entries()) {
    const [written, read] = [await store.space(`team-${i}`), await stores.at(i - 1)!.space(`team-${i}`)];
    await written
      .with({ w: 'quorum', ...PATIENT })
      .register('k')
      .set(i);
    await read.refresh('k', { r: 'quorum', ...PATIENT });
    expect(read.register('k').get()).toBe(i);
  }

  await first
    .with({ w: 'all', ...PATIENT })
    .stock('tickets')
    .add(100);
  await last.withStock(() => last.stock('tickets').take(100), PATIENT);
  await until(() => stores.every((store) => store.stock('tickets').get() === 0));

  await first.agreement.init();
  const claims = await Promise.all(stores.map((store, i) => store.agreed('name').create(i, PATIENT)));
  expect(claims.filter(Boolean)).toHaveLength(1);
  expect(quietCountOf(first)).toBeGreaterThan(0);
});

test.skipIf(!hasRelease(PREVIOUS))(
  'members of the previous release take part, with quiet links',
  { timeout: 180_000 },
  async () => {
    const older = await buildRelease(PREVIOUS).load<typeof current>('hearsay');
    const stores = await cluster([older, older]);
    for (const store of stores)
      await store
        .with({ w: 'all', ...PROMPT })
        .counter('n')
        .add(1);
    for (const store of stores) await store.synced(PROMPT);
    for (const store of stores) {
      expect(store.counter('n').get()).toBe(stores.length);
      expect(store.status().counts['ignored: unknown type of message']).toBeUndefined();
    }
    await until(() => stores.slice(COUNT).every((store) => quietCountOf(store) > 0));
  },
);

test('above the limit of members, a quorum that the connected ones cannot reach fails at once', async () => {
  const store = await current.open({ storage: 'memory' });
  later(() => store.close());
  await store.register('k').set(0);
  const others = Array.from({ length: 600 }, (_, i) => String(i).padStart(32, '0'));
  const members = vi.spyOn(Identity.prototype, 'members').mockReturnValue(new Set([store.status().node, ...others]));
  later(() => members.mockRestore());
  const forEver = { timeoutMs: 3_600_000 };
  const error = {
    code: 'QuorumNotReached',
    message: expect.stringContaining('301 members must answer, but this node reaches only 1'),
  };
  await expect(
    store
      .with({ w: 'quorum', ...forEver })
      .register('k')
      .set(1),
  ).rejects.toMatchObject(error);
  await expect(store.refresh('k', { r: 'quorum', ...forEver })).rejects.toMatchObject(error);
});
