/** Pages in Chromium behind a real Caddy and a real nginx, with TLS and the recipes of ops/app/single. */
import type { Page } from 'playwright-core';
import { describe, expect, test } from 'vitest';
import { filesOf } from '../../../../src/app/files/index.ts';
import { generateKey, type OpenOptions, type Store } from '../../../../src/index.ts';
import { consoleBrowser, openNode } from '../../../support/browser/console.ts';
import { filesPage, hasCaddy, hasNginx, startRecipe, TLS, VISIT } from '../../../support/servers/deployment.ts';
import { eventually } from '../../../support/eventually.ts';
import { contentsOf, digestOf, digestOfBlob } from '../../../support/features/files.ts';
import { startProxy } from '../../../support/network/proxy.ts';
import { type ReverseProxy, startNginx } from '../../../support/servers/reverse-proxies.ts';
import { later, temporaryDir } from '../../../support/stores.ts';

const browser = consoleBrowser();

/** What runs in the page finds these there. */
declare const hearsay: { open(options: OpenOptions): Promise<Store>; filesOf: typeof filesOf };
declare const store: Store;

type Start = (port: number) => Promise<ReverseProxy>;
const caddy: Start = (port) => startRecipe('caddy', 'single', [`127.0.0.1:${port}`]);
const nginx: Start = (port) => startRecipe('nginx', 'single', [`127.0.0.1:${port}`]);

/** Starts a node that serves an app behind a proxy. Each needs the other's port first, so a TCP relay joins them. */
async function publish(start: Start, { hasAddress = true } = {}) {
  const relay = await startProxy(0);
  later(() => relay.close());
  const { url } = await start(Number(new URL(relay.url).port));
  const warnings: { message: string; origin?: unknown }[] = [];
  const warn = (fields: object, message: string): void => void warnings.push({ ...fields, message });
  const node = await openNode({
    dir: temporaryDir(),
    key: generateKey(),
    alone: true,
    pace: 'lan',
    detector: 'lan',
    addresses: hasAddress ? [url] : undefined,
    listen: { port: 0, serve: await filesPage() },
    logger: { debug() {}, info() {}, warn, error: warn },
  });
  relay.targetPort = node.port as number;
  return { node, url, warnings };
}

async function openIn(page: Page, node: Store): Promise<void> {
  const token = await node.createToken({ name: 'page', mode: 'write' });
  await page.evaluate(async (given) => {
    Object.assign(globalThis, { store: await hearsay.open({ token: given, join: [location.origin] }) });
  }, token);
}

describe.each([
  ['Caddy', caddy, hasCaddy],
  ['nginx', nginx, hasNginx],
])('behind %s', (_, start, isInstalled) => {
  test.skipIf(!isInstalled)('a page syncs, and uses a named space, a file and a lock', async () => {
    const { node, url, warnings } = await publish(start);
    await node.spaces.enable({ copies: 3 });
    await node.agreement.init();
    await node.register('app/greeting').set('hello');
    const token = await node.issueToken({ user: 'ann', write: ['app/'], spaces: [{ name: 'team:7', mode: 'write' }] });
    const page = await browser.open(url, VISIT);
    const seen = await page.evaluate(async (given) => {
      const options = { token: given, join: [location.origin] };
      const home = await hearsay.open(options);
      await home.synced();
      const team = await hearsay.open({ ...options, space: 'team:7' });
      await team.with({ w: 'one' }).register('drink').set('tea');
      // Larger than nginx's default limit for a request.
      await hearsay
        .filesOf(home)
        .put('app/photo', new Blob([Uint8Array.from({ length: 1_500_000 }, (__, i) => i % 251)]));
      const held = await home.lock('app/report', () => 'held');
      Object.assign(globalThis, { store: home });
      return [location.protocol, home.register('app/greeting').get(), held];
    }, token);
    expect(seen).toEqual(['https:', 'hello', 'held']);
    expect((await node.space('team:7')).register('drink').get()).toBe('tea');
    await eventually(async () => expect((await filesOf(node).get('app/photo'))?.size).toBe(1_500_000));

    const film = contentsOf(1_500_000);
    await filesOf(node).put('app/film', new Blob([film]));
    await eventually(async () => expect(await page.evaluate(() => store.has('app/film'))).toBe(true));
    const fetched = await page.evaluate(async () => {
      const bytes = await (await hearsay.filesOf(store).get('app/film'))!.arrayBuffer();
      const digest = new Uint8Array(await crypto.subtle.digest('SHA-256', bytes));
      return Array.from(digest, (byte) => byte.toString(16).padStart(2, '0')).join('');
    });
    expect(fetched).toBe(digestOf(film));
    expect(await digestOfBlob((await filesOf(node).get('app/photo'))!)).toBe(
      digestOf(Uint8Array.from({ length: 1_500_000 }, (__, i) => i % 251)),
    );
    expect(warnings).toEqual([]);
  });

  test.skipIf(!isInstalled)('a page redeems an invitation, and uses the API only with a token', async () => {
    const { node, url } = await publish(start, { hasAddress: false });
    const page = await browser.open(`${url}/#invite=${node.createInvitation().code}`, {
      ...VISIT,
      expected: /status of 401/,
    });
    const token = await node.createToken({ name: 'page', mode: 'write' });
    const seen = await page.evaluate(async (given) => {
      const invited = await hearsay.open({ join: [location.origin] });
      await invited.with({ w: 'one' }).register('drink').set('tea');
      const watch = new WebSocket('/v1/watch', ['hearsay.watch.1', `hearsay.bearer.${given}`]);
      const watched = await new Promise((resolve) => (watch.onopen = watch.onerror = ({ type }) => resolve(type)));
      const statusWith = async (headers: Record<string, string>) => (await fetch('/v1/status', { headers })).status;
      return [watched, await statusWith({ authorization: `Bearer ${given}` }), await statusWith({})];
    }, token);
    expect(seen).toEqual(['open', 200, 401]);
    expect(node.register('drink').get()).toBe('tea');
  });

  test.skipIf(!isInstalled)('the console asks for a token, follows changes and writes', async () => {
    const node = await openNode({ key: generateKey(), alone: true, listen: { port: 0, console: { port: 0 } } });
    await node.register('drink').set('tea');
    const { url } = await start(node.consolePort as number);
    const page = await browser.open(`${url}/ui/`, { ...VISIT, hash: '#/data', expected: /status of 401/ });
    await page.getByLabel('Token').fill(await node.createToken({ name: 'ui', mode: 'admin' }));
    await page.keyboard.press('Enter');
    await page.getByRole('list', { name: 'Keys' }).getByRole('link', { name: 'drink' }).click();
    await node.register('drink').set('coffee');
    await page.getByText('coffee').first().waitFor();
    await page.getByRole('button', { name: 'Delete', exact: true }).last().click();
    await page.getByRole('dialog').getByRole('button', { name: 'Delete' }).click();
    await eventually(() => expect(node.has('drink')).toBe(false));
  });
});

describe.skipIf(!hasNginx)('behind an nginx that is configured otherwise', () => {
  const UPGRADES =
    'proxy_http_version 1.1; proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection upgrade;';
  const nginxWith =
    (directives: string): Start =>
    (port) =>
      startNginx(`location / { proxy_pass http://127.0.0.1:${port}; ${directives} }`, TLS);

  test('a rewritten Host does no harm if the node knows its address', async () => {
    const { node, url } = await publish(nginxWith(UPGRADES));
    const page = await browser.open(url, VISIT);
    await openIn(page, node);
    await page.evaluate(async () => void (await store.with({ w: 'one' }).register('drink').set('tea')));
    expect(node.register('drink').get()).toBe('tea');
  });

  test('otherwise both the page with a token and the node say why it is refused', async () => {
    const { node, url, warnings } = await publish(nginxWith(UPGRADES), { hasAddress: false });
    const page = await browser.open(url, VISIT);
    const printed = page.waitForEvent('console', (message) => message.type() === 'warning');
    await openIn(page, node);
    expect((await printed).text()).toContain('does not allow the origin of this page');
    expect(await page.evaluate(() => store.status().peers.targets[0]?.refusal)).toMatch(/does not allow the origin/);
    expect(warnings[0]).toMatchObject({ origin: url, message: expect.stringMatching(/--cors.*--address/) });
  });

  test('with the defaults, the node says that the upgrade is missing', async () => {
    const { node, url, warnings } = await publish(nginxWith(''));
    await openIn(await browser.open(url, { ...VISIT, expected: /WebSocket connection/ }), node);
    await eventually(() => expect(warnings[0]?.message).toContain('forward Upgrade and Connection'));
  });
});
