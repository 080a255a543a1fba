/** What happens to requests in progress when `hearsay start` gets SIGTERM. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { generateKey, issueToken } from '../../../../src/index.ts';
import { startNode } from '../../../support/processes/cli-process.ts';
import { afterEachTidy, later, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

/** Its function takes its second step after the node's own handler of the signal has run. */
const BACKEND = `
  let store;
  export default {
    onOpen: (opened) => void (store = opened),
    functions: {
      async twoSteps() {
        await store.register('first').set(1);
        const signalled = new Promise((resolve) => process.once('SIGTERM', () => setImmediate(resolve)));
        console.error('between the steps');
        await signalled;
        await store.register('second').set(2);
        return 'done';
      },
    },
  };`;

test.skipIf(process.platform === 'win32')('a server function can still use the store, and answers', async () => {
  const [dir, key] = [temporaryDir(), generateKey()];
  const backend = join(dir, 'backend.mjs');
  writeFileSync(backend, BACKEND);
  const node = await startNode(['--dir', join(dir, 'data'), '--backend', backend], {
    env: { HEARSAY_KEY: key.text() },
  });
  later(() => node.stop('SIGKILL'));
  const called = new Client(node.url, { token: issueToken(key, { user: 'ann' }) }).call('twoSteps');
  await node.errorLine('between the steps');
  expect(await Promise.all([called, node.stop()])).toMatchObject(['done', { code: 0 }]);
});
