/** A member that closes leaves its sessions usable on the other members. */
import { expect, test } from 'vitest';
import type { Space, Store } from '../../../../src/index.ts';
import { startProxy } from '../../../support/network/proxy.ts';
import { openCluster, openMember } from '../../../support/features/spaces.ts';
import { afterEachTidy, later } from '../../../support/stores.ts';

afterEachTidy();

const PLACES: Record<string, (store: Store) => Promise<Store | Space>> = {
  'the default space': async (store) => store,
  'a named space': (store) => store.space('team'),
};

test.for(Object.entries(PLACES))(
  '[SESSION] in %s, a token that covers unsent writes is accepted after its member has closed',
  async ([, placeOf]) => {
    const [a, b] = (await openCluster(3)) as [Store, Store, Store];
    const [here, there] = [await placeOf(a), await placeOf(b)];
    const session = await here.session({ w: 'all' });
    await session.register('cart').set('tea');
    // The push of the second write waits for the acknowledgement of the first.
    await here.register('first').set(1);
    void here.register('second').set(2);
    const token = await session.token();
    await a.close();
    const resumed = await there.session({ token });
    expect(['cart', 'second'].map((key) => resumed.register(key).get())).toEqual(['tea', 2]);
  },
);

test('a member closes although its peer does not answer', async () => {
  const b = await openMember();
  const proxy = await startProxy(b.status().listening?.port as number);
  later(() => proxy.close());
  const a = await openMember({ listen: undefined, join: [proxy.url] });
  await a.synced();
  proxy.freeze();
  const session = await a.session();
  await session.register('cart').set('tea');
  await session.token();
  await a.close();
  expect(a.status().state).toBe('closed');
});
