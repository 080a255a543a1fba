/** A member demands a minimum version of the app. For tabs, see test/full/browser/newer-tab.test.ts. */
import { describe, expect, test, vi } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { generateKey, issueToken, type OpenOptions, type Store } from '../../../../src/index.ts';
import { parseToken } from '../../../../src/platform/auth/token.ts';
import { sealedDial } from '../../../../src/platform/transport/seal.ts';
import { syncUrl } from '../../../../src/platform/transport/sync-url.ts';
import { dialWebSocket } from '../../../../src/platform/transport/ws.ts';
import { afterEachTidy, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const REQUIRED = { reason: 'member', appVersion: 2 };
const turnedAway = (leaf: Store): Promise<void> => until(() => leaf.status().updateRequired !== undefined);

describe.each([
  ['with', generateKey()],
  ['without', undefined],
])('%s a cluster key', (_, key) => {
  const token = key && issueToken(key, { user: 'ann', write: [''], spaces: [{ prefix: '', mode: 'write' }] });

  async function setUp(minAppVersion: number) {
    const [memberDir, dir] = [temporaryDir(), temporaryDir()];
    const member = await openStore({ dir: memberDir, key, listen: { port: 0 }, minAppVersion });
    await member.spaces.enable({ copies: 1 });
    const [url, port] = [member.address as string, member.port as number];
    const admin = key && (await member.createToken({ name: 'admin', mode: 'admin' }));
    return {
      member,
      url,
      leaves: () => new Client(url, { token: admin }).leaves(),
      openLeaf: (options: OpenOptions) => openStore({ dir, role: 'leaf', token, join: [url], ...options }),
      restart: async (options: OpenOptions): Promise<Store> => {
        await member.close();
        return openStore({ dir: memberDir, key, listen: { port }, ...options });
      },
    };
  }

  test.each([1, undefined])(
    'a leaf of version %s keeps its work in all spaces for the next version',
    async (appVersion) => {
      const { openLeaf, restart, leaves } = await setUp(0);
      const old = await openLeaf({ appVersion });
      const team = await old.space('team');
      await Promise.all([old.synced(), team.synced()]);
      const told = vi.fn();
      old.on('updateRequired', told);
      const member = await restart({ minAppVersion: 2 });
      await Promise.all([old.counter('n').add(1), team.counter('n').add(1)]);
      await turnedAway(old);
      expect(told.mock.calls).toEqual([[REQUIRED]]);
      expect(old.status()).toMatchObject({ sync: 'cut off', device: { unsent: 2, refused: 0, withheld: 0 } });
      const outdated = [{ appVersion: appVersion ?? 0, user: key ? 'ann' : null }];
      expect(await leaves()).toMatchObject({ items: [], minAppVersion: 2, outdated });
      const copy = await member.space('team');
      expect([member.counter('n').get(), copy.counter('n').get()]).toEqual([0, 0]);

      await old.close();
      const updated = await openLeaf({ appVersion: 2 });
      await updated.device.saved();
      expect([member.counter('n').get(), copy.counter('n').get()]).toEqual([1, 1]);
      expect(await leaves()).toMatchObject({ items: [{ appVersion: 2 }], outdated: [] });
    },
  );

  test('a leaf of one space returns by itself when the minimum is lowered', async () => {
    const { openLeaf, restart, leaves } = await setUp(2);
    const leaf = await openLeaf({ appVersion: 1, space: 'team' });
    await leaf.counter('n').add(1);
    await turnedAway(leaf);
    expect(leaf.status()).toMatchObject({ updateRequired: REQUIRED, space: { state: 'refused' } });
    const member = await restart({ minAppVersion: 1 });
    await leaf.synced({ timeoutMs: 20_000 });
    expect(leaf.status().updateRequired).toBeUndefined();
    expect((await member.space('team')).counter('n').get()).toBe(1);
    expect(await leaves()).toMatchObject({ items: [{ appVersion: 1 }] });
  }, 30_000);

  test('members pass, and a leaf needs no update while one of them accepts it', async () => {
    const { url, openLeaf } = await setUp(2);
    const lenient = await openStore({ storage: 'memory', key, listen: { port: 0 }, join: [url] });
    await lenient.synced();
    const leaf = await openLeaf({ appVersion: 1, join: [url, lenient.address as string] });
    await until(() => leaf.isReady && leaf.status().peers.targets.some(({ refusal }) => refusal !== null));
    expect(leaf.status().updateRequired).toBeUndefined();
  });

  test('connections for files, agreement and channels are closed too, also if the version is invalid', async () => {
    const { url } = await setUp(2);
    const self = () => ({ node: new Uint8Array(16), cluster: new Uint8Array(0) });
    const dial = token
      ? sealedDial(dialWebSocket, { credentials: { kind: 'leaf', token: parseToken(token) }, self })
      : dialWebSocket;
    for (const query of ['hearsay-files', 'hearsay-agreement&hearsay-app=1', 'hearsay-channels&hearsay-app=1e9']) {
      const ending = await new Promise((resolve, reject) =>
        dial(
          `${syncUrl(url)}?${query}`,
          (connection) => {
            connection.onMessage = resolve;
            connection.onClose = (...values) => resolve(values);
          },
          reject,
        ),
      );
      expect(ending).toEqual(['Refused', 'Update the app to version 2 or later.']);
    }
  });
});

test.each([
  { role: 'leaf', appVersion: '1.2.0' },
  { role: 'leaf', appVersion: 1.5 },
  { role: 'leaf', minAppVersion: 1 },
  { appVersion: 1 },
  { minAppVersion: -1 },
  { minAppVersion: 1e15 },
])('open rejects %j', async (options) => {
  await expect(openStore({ storage: 'memory', ...options } as OpenOptions)).rejects.toMatchObject({
    code: 'InvalidOption',
  });
});
