/** Transfers between this version and the previous release. */
import { describe, expect, test } from 'vitest';
import { filesOf } from '../../../../src/app/files/index.ts';
import { generateKey, issueToken, open } from '../../../../src/index.ts';
import { contentsOf, digestOf, digestOfBlob } from '../../../support/features/files.ts';
import { startProxy } from '../../../support/network/proxy.ts';
import { buildRelease, hasRelease, PREVIOUS } from '../../../support/releases/released.ts';
import { afterEachTidy, later } from '../../../support/stores.ts';

afterEachTidy();

const CURRENT = { open, filesOf };
const BYTES = contentsOf(6_000_000);
/** A transfer then fails at its first interruption. */
const NO_RETRY = { timeoutMs: 0 } as const;

describe(`with ${PREVIOUS}`, () => {
  test.skipIf(!hasRelease(PREVIOUS)).each([
    ['member', undefined],
    ['member', 'team'],
    ['leaf', undefined],
    ['leaf', 'team'],
  ])(
    '[FILES] a large file goes up and down with a released %s, in the space %s',
    { timeout: 180_000 },
    async (role, space) => {
      const released = await buildRelease(PREVIOUS).load<typeof CURRENT>('hearsay', 'hearsay/files');
      const [server, client] = role === 'member' ? [released, CURRENT] : [CURRENT, released];
      const key = generateKey();
      const proxy = await startProxy(0);
      later(() => proxy.close());
      const listen = { port: 0, console: false };
      const member = await server.open({
        storage: 'memory',
        key: key.text(),
        alone: true,
        listen,
        addresses: [proxy.url],
      });
      later(() => member.close());
      proxy.targetPort = member.port as number;
      if (space !== undefined) await member.spaces.enable({ copies: 1 });
      const token = issueToken(key, { user: 'ann', write: [''], spaces: [{ name: 'team', mode: 'write' }] });
      const device = await client.open({ storage: 'memory', role: 'leaf', token, join: [proxy.url] });
      later(() => device.close());
      const leaf = space === undefined ? device : await device.space(space);
      await leaf.synced();

      await client.filesOf(leaf).put('a', BYTES, NO_RETRY);
      expect(await digestOfBlob(await client.filesOf(leaf).get('a', NO_RETRY))).toBe(digestOf(BYTES));
    },
  );
});
