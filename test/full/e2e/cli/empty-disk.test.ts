/** What the commands tell the operator of a member that has started on an empty disk. */
import { expect, test } from 'vitest';
import { generateKey, issueToken } from '../../../../src/index.ts';
import { openMember } from '../../../support/features/spaces.ts';
import { run } from '../../../support/processes/cli-process.ts';
import { afterEachTidy, openStore, until } from '../../../support/stores.ts';

afterEachTidy();

test('a device that connects does not hide that no member was found', async () => {
  const key = generateKey();
  const store = await openMember({ key, alone: false });
  const token = issueToken(key, { user: 'eva', write: ['jobs/'] });
  await openStore({ storage: 'memory', role: 'leaf', join: [store.address as string], token });
  await until(() => store.status().links.some(({ role }) => role === 'leaf'));
  const env = { HEARSAY_TOKEN: await store.createToken({ name: 'operator', mode: 'admin' }) };
  const { out } = await run(['status', '--url', `http://127.0.0.1:${store.port}`], { env });
  expect(out.replaceAll(/\s+/g, ' ')).toMatch(/has not found a member.*start one.*--lost-cluster.*--alone/);
});
