/** A page redeems the invitation in its URL at a real node. Only the page's globals are stubs. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test, vi } from 'vitest';
import { invitedToken } from '../../../src/browser/sign-in/invitation.ts';
import { generateKey } from '../../../src/index.ts';
import { afterEachTidy, openStore, temporaryDir } from '../../support/stores.ts';

afterEachTidy();
afterEach(() => void vi.unstubAllGlobals());

test('a page with a used invitation learns why it is refused', async () => {
  const serve = temporaryDir();
  writeFileSync(join(serve, 'index.html'), '');
  const store = await openStore({ storage: 'memory', key: generateKey(), listen: { port: 0, serve } });
  vi.stubGlobal('location', new URL(`http://127.0.0.1:${store.port}/#invite=${store.createInvitation().code}`));
  vi.stubGlobal('history', { replaceState() {} });
  vi.stubGlobal('navigator', { platform: 'test' });
  // It keeps nothing, so each call is a new device.
  vi.stubGlobal('localStorage', { getItem: () => null, setItem() {} });
  expect(await invitedToken('app')).toMatch(/^ht1_/);
  await expect(invitedToken('app')).rejects.toMatchObject({
    code: 'InvitationRefused',
    message: expect.stringContaining('hearsay invite --app'),
  });
});
