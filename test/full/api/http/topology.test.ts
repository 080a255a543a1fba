/** `GET /v1/topology` on real nodes. */
import { expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { openDemo } from '../../../support/processes/demo.ts';
import { afterEachTidy, openStore } from '../../../support/stores.ts';
import { useVirtualClock } from '../../../support/virtual-clock.ts';

useVirtualClock();
afterEachTidy();

const PATIENT = { timeout: 20_000 };

test('a member reports the broken links of its peers, and nothing about a disconnected one', async () => {
  const { origin, cluster } = await openDemo();
  const client = new Client(`${origin}/alpha`);
  const reports = async (): Promise<object> => {
    const names = new Map((await client.members()).map(({ node, name }) => [node, name]));
    const { items } = await client.topology();
    return Object.fromEntries(items.map((item) => [names.get(item.node), item.unreachable.map((id) => names.get(id))]));
  };
  await expect.poll(reports, PATIENT).toEqual({ beta: [], gamma: [] });
  cluster.setCut('beta', 'gamma', true);
  await expect.poll(reports, PATIENT).toEqual({ beta: ['gamma'], gamma: ['beta'] });
  cluster.setCut('alpha', 'gamma', true);
  await expect.poll(reports, PATIENT).toEqual({ beta: ['gamma'] });

  const leaf = await openStore({
    storage: 'memory',
    role: 'leaf',
    join: [`http://127.0.0.1:${cluster.portOf('alpha')}`],
  });
  await leaf.ready();
  expect(await leaf.inspect().topology()).toEqual({ items: [] });
}, 60_000);
