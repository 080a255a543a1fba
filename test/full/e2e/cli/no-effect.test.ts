/** A command that finds nothing to do says so, and still succeeds. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Store } from '../../../../src/index.ts';
import { run } from '../../../support/processes/cli-process.ts';
import { openStore, tidy } from '../../../support/stores.ts';

let store: Store;
const hearsay = (line: string) => run(line.split(' '), { env: { HEARSAY_URL: `http://127.0.0.1:${store.port}` } });

beforeAll(async () => {
  store = await openStore({ storage: 'memory', listen: { port: 0 } });
  await store.batch(() => {
    store.map('products/cup').set('price', 6);
    store.set('tags').add('12');
    store.list('todo').push('tea');
    store.register('old').set(1);
  });
  await hearsay('agreement init');
});
afterAll(tidy);

test.each([
  ['del products/', /^Nothing to delete: no value at "products\/".\n.*ls --keys --all products\/ \| hearsay del -\n$/],
  ['del products/ --field price', /\| hearsay del - --field price\n$/],
  ['del products/cup --field prize', /no value at the field "prize" of "products\/cup".\n$/],
  ['del tags --type counter', /no counter at "tags".\nIt holds a set/],
  ['del old x y', /no value at "[xy]" and 1 more.\n$/],
  ['del -', /standard input has no keys/],
  ['del x --json', /^$/],
  ['disable dark', /no flag is on at "dark"/],
  ['remove tags 12', /the set lacks 12\./],
  ['list remove todo 1', /no item at that index/],
  ['agreed del x', /no agreed key 'x'/],
  ['export product/', /No key starts with "product\/"/],
])('%s', async (line, message) => {
  expect(await hearsay(line)).toMatchObject({ code: 0, err: expect.stringMatching(message) });
  expect(store.map('products/cup').get('price')).toBe(6);
});
