/** A page redeems the invitation in its URL at a real node. Only the page's globals are stubs. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test, vi } from 'vitest';
import { Client } from '../../../src/api/client/index.ts';
import { invitedToken } from '../../../src/browser/sign-in/invitation.ts';
import { generateKey, type Store } from '../../../src/index.ts';
import { afterEachTidy, openStore, temporaryDir } from '../../support/stores.ts';

afterEachTidy();
afterEach(() => void vi.unstubAllGlobals());

/** Returns the member, and the code that is in the page's URL. */
async function invitedPage(): Promise<[Store, string]> {
  const serve = temporaryDir();
  writeFileSync(join(serve, 'index.html'), '');
  const store = await openStore({ storage: 'memory', key: generateKey(), listen: { port: 0, serve } });
  const { code } = store.createInvitation();
  vi.stubGlobal('location', new URL(`http://127.0.0.1:${store.port}/#invite=${code}`));
  vi.stubGlobal('history', { replaceState() {} });
  vi.stubGlobal('navigator', { platform: 'test' });
  // It keeps nothing, so each call is a new device.
  vi.stubGlobal('localStorage', { getItem: () => null, setItem() {} });
  return [store, code];
}

test('neither the code nor the token crosses the network, and the proof is no code', async () => {
  const [store, code] = await invitedPage();
  const real = fetch;
  let traffic = '';
  vi.stubGlobal('fetch', async (url: string, sent: RequestInit & { body: string }) => {
    const asCode = await real(url, { ...sent, body: JSON.stringify({ code: JSON.parse(sent.body).code }) });
    const response = await real(url, sent);
    traffic += sent.body + (await asCode.text()) + (await response.clone().text());
    return response;
  });
  const token = await invitedToken('app');
  vi.unstubAllGlobals();
  expect(await new Client(String(store.address), { token }).status()).toMatchObject({ role: 'member' });
  expect(traffic).toContain('InvitationRefused');
  for (const secret of [code.slice(-20), String(token).slice(-20)]) expect(traffic).not.toContain(secret);
});

test('a page with a used invitation learns why it is refused', async () => {
  await invitedPage();
  expect(await invitedToken('app')).toMatch(/^ht1_/);
  await expect(invitedToken('app')).rejects.toMatchObject({
    code: 'InvitationRefused',
    message: expect.stringContaining('hearsay invite --app'),
  });
});
