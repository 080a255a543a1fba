/** A listing refuses an option that it does not know, because a misspelt bound would list everything. */
import { expect, test } from 'vitest';
import { Client } from '../../../src/api/client/index.ts';
import { afterEachTidy, openStore } from '../../support/stores.ts';

afterEachTidy();

test.each([{ before: 'm' }, 'm', 3])('each listing of a store and of a client refuses %j', async (given) => {
  const store = await openStore({ storage: 'memory', listen: { port: 0 } });
  const client = new Client(`http://127.0.0.1:${store.port}`);
  const options = given as never;
  const listings = [
    store.scan('', options),
    store.keys('', options),
    store.map('m').keys(options),
    store.set('s').values(options),
    client.keys('', options),
    client.map('m').entries(options),
    client.set('s').values(options),
  ];
  for (const listing of listings)
    await expect(async () => listing.next()).rejects.toMatchObject({ code: 'InvalidOption' });
});
