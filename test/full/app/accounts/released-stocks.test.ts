/** The first release with stocks knows no seals (crdts/stocks/stock-records.ts), and must still read a sealed stock as closed. */
import { beforeAll, describe, expect, test } from 'vitest';
import { refusedActions } from '../../../../src/app/accounts/index.ts';
import * as collections from '../../../../src/app/collections/index.ts';
import { generateKey, issueToken, open, type OpenOptions, type Store } from '../../../../src/index.ts';
import { startProxy } from '../../../support/network/proxy.ts';
import { buildRelease, hasRelease } from '../../../support/releases/released.ts';
import { afterEachTidy, later, until } from '../../../support/stores.ts';

afterEachTidy();

type Build = typeof collections & { readonly open: typeof open };

const RELEASE = '0.3.0';
const key = generateKey();
const productsOf = (build: Build) => build.defineCollection('products', { left: build.stock() });

async function openShop(build: Build, options: OpenOptions) {
  const store: Store = await build.open({ storage: 'memory', discovery: 'none', ...options });
  later(() => store.close());
  return { store, products: build.collection(store, productsOf(build)) };
}

describe.skipIf(!hasRelease(RELEASE))('an addition that arrives after its row was deleted and inserted again', () => {
  const builds = { current: { ...collections, open } } as Record<'current' | 'released', Build>;
  beforeAll(async () => {
    builds.released = await buildRelease(RELEASE).load('hearsay', 'hearsay/collections');
  }, 180_000);

  test.each([
    ['released', 'released', false],
    ['released', 'current', false],
    ['released', 'current', true],
    ['current', 'released', false],
  ] as const)('leaves the new amount on a %s member and a %s till (rules: %s)', async (ofMember, ofTill, hasRules) => {
    const proxy = await startProxy(0);
    later(() => proxy.close());
    const [build, yes] = [builds[ofMember], () => true];
    const member = await openShop(build, {
      key: key.text(),
      listen: { port: 0, host: '127.0.0.1' },
      addresses: [proxy.url],
      validate: hasRules ? build.rowRules(productsOf(build), { insert: yes, update: yes, delete: yes }) : undefined,
    });
    proxy.targetPort = member.store.port as number;
    const asLeaf = (user: string, url: string) =>
      ({ role: 'leaf', join: [url], token: issueToken(key, { user, write: [''] }) }) as const;
    const office = await openShop(builds.current, asLeaf('bob', `ws://127.0.0.1:${member.store.port}`));
    await office.products.insert({ id: 'pot', left: 20 });
    await office.store.synced();
    const till = await openShop(builds[ofTill], asLeaf('ann', proxy.url));
    await till.store.synced();

    proxy.cut();
    await till.products.update('pot', { left: { add: 5 } });
    await till.store.register('later').set(true);
    await office.products.delete('pot');
    await office.products.insert({ id: 'pot', left: 100 });
    await office.store.synced();
    proxy.mend();
    await till.store.synced();
    await until(() => office.store.has('later'));
    await office.store.synced();

    expect([member, office, till].map(({ products }) => products.get('pot')?.left)).toEqual([100, 100, 100]);
    if (ofTill === 'current')
      expect(refusedActions(till.store, [productsOf(builds.current)]).get()).toMatchObject([
        { rows: [{ id: 'pot', values: { left: { add: 5 } } }] },
      ]);
  });
});
