/** `hearsay del` sends one request per key, so it can fail for some keys only. */
import { expect, test } from 'vitest';
import { run } from '../../../support/processes/cli-process.ts';
import { afterEachTidy, openStore } from '../../../support/stores.ts';

afterEachTidy();

test('a delete that a rule refuses for one key names the others, and the next step', async () => {
  const store = await openStore({ storage: 'memory', listen: { port: 0 }, validate: ({ key }) => key !== 'm' });
  for (const key of ['a', 'b', 'm', 'z']) await store.register(key).set(1);
  const del = (...words: string[]) => run(['del', ...words, '--url', `http://127.0.0.1:${store.port}`]);
  expect(await del('a', 'm', 'absent', 'z')).toMatchObject({
    code: 1,
    err: expect.stringMatching(/^Deleted in spite of the error: "a", "z"\.\n.*"m" was refused.*\n.*token issue/),
  });
  const { code, out } = await del('m', 'b', '--json');
  expect([code, JSON.parse(out)]).toMatchObject([1, { key: 'b' }]);
});
