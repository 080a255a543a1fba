/** A leaf behind a load balancer, whose connections for files and agreement reach another member than its sync link. */
import { expect, test } from 'vitest';
import { filesOf } from '../../../../src/app/files/index.ts';
import type { Store } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { openLeaf } from '../../../support/features/files.ts';
import { type Proxy, startProxy } from '../../../support/network/proxy.ts';
import { openMember, PATIENT } from '../../../support/features/spaces.ts';
import { afterEachTidy, codeOf, later, temporaryDir } from '../../../support/stores.ts';
import { useVirtualClock } from '../../../support/virtual-clock.ts';

useVirtualClock();
afterEachTidy();

const WAIT = { timeoutMs: 20_000 };

async function proxyTo({ port }: Pick<Store, 'port'>): Promise<Proxy> {
  const proxy = await startProxy(port as number);
  later(() => proxy.close());
  return proxy;
}

/** The leaf syncs with the first member. `links` are the last member's connections to the others. */
async function setUp() {
  const nowhere = await proxyTo({ port: 0 });
  nowhere.cut();
  const members: Store[] = [];
  let links: Proxy[] = [];
  while (members.length < 3) {
    links = await Promise.all(members.map(proxyTo));
    const join = links.map(({ url }) => url);
    members.push(await openMember({ dir: temporaryDir(), durability: 'relaxed', addresses: [nowhere.url], join }));
  }
  const [first, second, last] = members as [Store, Store, Store];
  await Promise.all(members.map((member) => member.ready()));
  await eventually(() => expect(first.status().links.filter(({ state }) => state === 'equal')).toHaveLength(2));
  await first.agreement.init();
  const balancer = await proxyTo(first);
  const leaf = await openLeaf(balancer.url, PATIENT);
  return { second, last, links, balancer, leaf };
}

test('any member serves its files and locks', async () => {
  const { second, balancer, leaf } = await setUp();
  balancer.targetPort = second.port as number;
  await filesOf(leaf).put('photo', new Blob(['tea']), WAIT);
  expect(await (await filesOf(second).get('photo'))?.text()).toBe('tea');
  await leaf.agreed('name').set('ann', WAIT);
  expect((await second.agreed('name').get()).value).toBe('ann');
});

test('a node that is not a member gets no file and no request', async () => {
  const { balancer, leaf } = await setUp();
  const stranger = await openMember();
  await stranger.agreement.init();
  balancer.targetPort = stranger.port as number;
  // A member would answer well within this time.
  const calls = [
    filesOf(leaf).put('photo', new Blob(['tea']), { timeoutMs: 3_000 }),
    leaf.agreed('name').set('ann', { timeoutMs: 3_000 }),
  ];
  expect(await Promise.all(calls.map((call) => call.then(() => 'ok', codeOf)))).not.toContain('ok');
  expect([stranger.has('photo'), (await stranger.agreed('name').get()).value]).toEqual([false, undefined]);
});

test('it dials again if its member is cut off from the voters', async () => {
  const { second, last, links, balancer, leaf } = await setUp();
  balancer.targetPort = last.port as number;
  await leaf.agreed('name').set('ann', WAIT);
  for (const link of links) link.cut();
  balancer.targetPort = second.port as number;
  expect((await leaf.agreed('name').get(WAIT)).value).toBe('ann');
});
