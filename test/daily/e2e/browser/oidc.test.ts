/** Sign-in from end to end: a login at a real provider, a page in Chromium, and `hearsay start`. */
import { createHash } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { generateKey, type OpenOptions, type Store } from '../../../../src/index.ts';
import { serveSite } from '../../../support/browser/browser.ts';
import { run, startNode } from '../../../support/processes/cli-process.ts';
import { consoleBrowser, hasChromium } from '../../../support/browser/console.ts';
import { eventually } from '../../../support/eventually.ts';
import { startProvider, type TestProvider } from '../../../support/servers/oidc-provider.ts';
import { startNginx } from '../../../support/servers/reverse-proxies.ts';
import { later, temporaryDir } from '../../../support/stores.ts';
import { findTool } from '../../../support/tools.ts';

const browser = consoleBrowser();
const hasNginx = findTool(process.env['NGINX_BIN'], 'nginx') !== undefined;

/** What runs in the page finds these there. */
declare const hearsay: { open(options: OpenOptions): Promise<Store> };
declare const store: Store;

const RIGHTS = `
export const identify = ({ claims }) => ({ write: [claims.sub + '/'] });
export const authorize = ({ claims, space }) => space === 'team:' + claims.name && 'write';`;

/** The authorization code flow with PKCE. The page ends at `origin`, with the access token in `localStorage`. */
async function logIn(page: Page, { issuer, clientId }: TestProvider, origin: string, user: string): Promise<void> {
  const verifier = 'v'.repeat(43);
  const client = { client_id: clientId, redirect_uri: `${origin}/` };
  const challenge = createHash('sha256').update(verifier).digest('base64url');
  const query = { response_type: 'code', scope: 'openid', code_challenge: challenge, code_challenge_method: 'S256' };
  await page.goto(`${issuer}/auth?${new URLSearchParams({ ...client, ...query }).toString()}`);
  await page.fill('input[name=login]', user);
  await page.click('button');
  await page.waitForURL(`${origin}/?**`);
  const code = new URL(page.url()).searchParams.get('code') as string;
  await page.evaluate(
    async ({ url, fields }) => {
      const response = await fetch(url, { method: 'POST', body: new URLSearchParams(fields) });
      localStorage.setItem('jwt', ((await response.json()) as { access_token: string }).access_token);
    },
    { url: `${issuer}/token`, fields: { ...client, grant_type: 'authorization_code', code, code_verifier: verifier } },
  );
}

const openIn = (page: Page, url: string): Promise<void> =>
  page.evaluate(async (address) => {
    const token = (): string | null => localStorage.getItem('jwt');
    Object.assign(globalThis, { store: await hearsay.open({ join: [address], user: 'auth0|ann', token }) });
  }, url);

test.skipIf(!hasChromium || !hasNginx)(
  'a page on another origin signs in through a path prefix, also after a restart while the provider is down',
  async () => {
    const [provider, site, dir] = [await startProvider(), await serveSite(), temporaryDir()];
    later(() => provider.close());
    later(() => site.close());
    writeFileSync(join(dir, 'rights.mjs'), RIGHTS);
    const env = { HEARSAY_KEY: generateKey().text(), HEARSAY_OIDC_ISSUER: provider.issuer, HEARSAY_OIDC_JWKS_URL: '' };
    const start = async () => {
      const flags = ['--oidc-audience', provider.audience, '--authorize', join(dir, 'rights.mjs')];
      const node = await startNode(['--dir', join(dir, 'data'), '--alone', '--cors', site.origin, ...flags], { env });
      later(() => node.stop());
      const proxy = await startNginx(`location /db/ {
        proxy_pass ${node.url}/; proxy_http_version 1.1; proxy_set_header X-Forwarded-For $remote_addr;
        proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection upgrade; }`);
      return { node, client: new Client(node.url), url: `${proxy.url}/db` };
    };
    const first = await start();
    await first.client.spaces.enable();
    const page = await browser.open(site.origin, { expected: /WebSocket|Failed to load resource|CORS|image 'data:,'/ });
    await logIn(page, provider, site.origin, 'auth0|ann');
    await openIn(page, first.url);
    await page.evaluate(async () => {
      const team = await store.space('team:Auth0|ann');
      await team.with({ w: 'one' }).register('drink').set('tea');
    });
    expect(await first.client.space('team:Auth0|ann').register('drink').get()).toBe('tea');

    provider.isDown = true;
    await first.node.stop('SIGKILL');
    await page.goto(site.origin);
    await openIn(page, first.url);
    await page.evaluate(() =>
      store
        .register('auth0|ann/offline')
        .set(1)
        .then(() => {}),
    );
    await eventually(async () =>
      expect(await page.evaluate(() => store.status().signIn)).toMatchObject({
        isNeeded: false,
        reason: 'RenewalFailed',
        detail: expect.stringContaining(`${first.url}/v1/sign-in`),
      }),
    );

    const second = await start();
    await page.goto(site.origin);
    await openIn(page, second.url);
    await eventually(async () => expect(await second.client.register('auth0|ann/offline').get()).toBe(1));
    const { out } = await run(['doctor', '--url', second.node.url, '--json']);
    expect(out).toMatch(/"check":"sign-in","state":"warning".*saved 1 key/);

    // A follower tab learns which check has failed.
    const follower = await page.context().newPage();
    await follower.goto(site.origin);
    await openIn(follower, second.url);
    await follower.evaluate(
      (jwt) => {
        localStorage.setItem('jwt', jwt);
        return store.renewToken();
      },
      await provider.sign({ aud: 'other' }),
    );
    await eventually(async () =>
      expect(await follower.evaluate(() => store.status().signIn)).toMatchObject({
        isNeeded: true,
        reason: 'TokenRefused',
        detail: expect.stringContaining('"audience"'),
      }),
    );
  },
);

test.each([
  [['--oidc-issuer', 'http://127.0.0.1:9'], 'requires --oidc-audience'],
  [['--oidc-audience', 'app'], 'requires --oidc-issuer'],
  [['--oidc-audience', 'app', '--oidc-issuer', 'ftp://127.0.0.1:9'], 'must be an https URL'],
])('hearsay start refuses %j', async (flags, text) => {
  const { code, err } = await run(['start', '--dir', temporaryDir(), '--port', '0', ...flags]);
  expect([code, err]).toEqual([2, expect.stringContaining(text)]);
});
