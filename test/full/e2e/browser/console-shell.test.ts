/** The frame of the console: navigation, sign-in, a lost connection, and its separation from a served app. */
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { describe, expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { generateKey, type Store } from '../../../../src/index.ts';
import { consoleBrowser, hasChromium, openNode, PHONE, urlOf } from '../../../support/browser/console.ts';
import { startProxy } from '../../../support/network/proxy.ts';
import { later, temporaryDir } from '../../../support/stores.ts';

const browser = consoleBrowser();

const REFUSED = /Failed to load resource/;

const heading = (page: Page, name: string) => page.getByRole('heading', { name, level: 1 }).waitFor();
const focused = (page: Page) => page.evaluate(() => document.activeElement?.tagName);

/** Publishes the node under /kv/ and marks requests as forwarded, so the browser counts as another machine. */
async function publish({ port }: Store): Promise<string> {
  const server = createServer((asked, response) => {
    const { url = '', method } = asked;
    if (!url.startsWith('/kv/')) return void response.writeHead(404).end();
    const headers = { ...asked.headers, 'x-forwarded-for': '192.0.2.1' };
    const passed = request({ host: '127.0.0.1', port, path: url.slice(3), method, headers }, (answer) =>
      answer.pipe(response.writeHead(answer.statusCode ?? 502, answer.headers)),
    );
    asked.pipe(passed.on('error', () => response.destroy()));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  later(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}/kv/`;
}

describe.skipIf(!hasChromium)('the console', () => {
  test('works with a keyboard, shows the node name as text, and recovers from a lost connection', async () => {
    const name = '<img src=x>';
    const proxy = await startProxy((await openNode({ name })).port as number);
    later(() => proxy.close());
    const page = await browser.open(new URL(proxy.url.replace(/^ws/, 'http')).origin, { expected: REFUSED });
    await page.getByRole('banner').getByText(name).waitFor();
    await page.keyboard.press('Tab');
    await page.keyboard.press('Enter');
    expect(await focused(page)).toBe('MAIN');
    await page.getByRole('navigation', { name: 'Pages' }).getByRole('link', { name: 'Devices' }).press('Enter');
    await heading(page, 'Devices');
    expect(await focused(page)).toBe('MAIN');
    await expect.poll(() => page.title(), { timeout: 10_000 }).toBe(`Devices · ${name} · hearsay`);

    const banner = page.getByText('The node is unreachable.');
    proxy.cut();
    await banner.waitFor();
    proxy.mend();
    await banner.waitFor({ state: 'detached' });
  });

  test('lets the owner of a node with a key sign out', async () => {
    const page = await browser.open(await openNode({ key: generateKey(), alone: true }), { expected: /status of 401/ });
    await page.getByRole('button', { name: 'Sign out' }).click();
    await heading(page, 'Sign in');
    await page.reload();
    await heading(page, 'Sign in');
  });

  test('asks another machine for a token, behind a path prefix, until the token is revoked', async () => {
    const node = await openNode({ key: generateKey(), alone: true });
    const owner = new Client(urlOf(node));
    const { id, token } = await owner.createToken({ name: 'wall', mode: 'read' });
    const page = await browser.open(await publish(node), { ...PHONE, hash: '#/data', expected: /status of 401/ });
    const enter = async (text: string) => {
      await page.getByLabel('Token').fill(text);
      await page.keyboard.press('Enter');
    };
    await enter('ünknown');
    await page.getByText('This is not a token.').waitFor();
    await enter('ht1_wrong');
    await page.getByText('The token was rejected.').waitFor();
    await enter(` ${token} `);
    await heading(page, 'Data');
    await page.reload();
    await page.getByRole('banner').getByText('Read-only').waitFor();
    expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBe(PHONE.viewport.width);

    await page.getByRole('button', { name: 'Sign out' }).click();
    await heading(page, 'Sign in');
    expect(await page.evaluate(() => sessionStorage.length)).toBe(0);

    await page.evaluate((hash) => location.assign(hash), `#token=${token}`);
    await page.getByRole('button', { name: 'Sign out' }).waitFor();
    expect(page.url()).toMatch(/\/kv\/ui\/#\/$/);
    await owner.revokeToken(id);
    await page.getByText('The token was revoked.').waitFor();
    expect(await page.evaluate(() => sessionStorage.length)).toBe(0);
  });

  test('keeps its token from an app that the same node serves', async () => {
    const serve = temporaryDir();
    writeFileSync(join(serve, 'index.html'), '<!doctype html><title>app</title><link rel=icon href=data:,>');
    // The app's worker controls its whole origin, and records every request that passes through it.
    writeFileSync(
      join(serve, 'worker.js'),
      `const seen = [];
       onactivate = (event) => event.waitUntil(clients.claim());
       onfetch = (event) => {
         seen.push(event.request.url + ' ' + event.request.headers.get('authorization'));
         if (event.request.url.endsWith('/seen')) event.respondWith(Response.json(seen));
       };`,
    );
    const node = await openNode({ key: generateKey(), alone: true, listen: { port: 0, serve } });
    const token = await node.createToken({ name: 'console', mode: 'admin' });
    const consoleUrl = `http://127.0.0.1:${node.consolePort}/ui/`;
    const app = await browser.open(`${urlOf(node)}/`, { expected: /Failed to load resource|CORS|frame-ancestors/ });
    await app.evaluate(async () => {
      const controlled = new Promise((resolve) =>
        navigator.serviceWorker.addEventListener('controllerchange', resolve),
      );
      await navigator.serviceWorker.register('worker.js');
      await controlled;
    });

    const opening = app.context().waitForEvent('page');
    const opened = await app.evaluateHandle((url) => window.open(url), consoleUrl);
    const popup = await opening;
    await heading(popup, 'Sign in');
    await popup.evaluate((hash) => location.assign(hash), `#token=${token}`);
    await popup.getByRole('button', { name: 'Sign out' }).waitFor();
    // Session storage belongs to a tab, so the user also signs in and then opens the app in the same tab.
    const tab = await app.context().newPage();
    await tab.goto(`${consoleUrl}#token=${token}`);
    await tab.getByRole('button', { name: 'Sign out' }).waitFor();
    expect(await tab.evaluate(() => JSON.stringify(sessionStorage))).toContain(token);
    await tab.goto(`${urlOf(node)}/`);
    expect(await tab.evaluate(() => sessionStorage.length + localStorage.length + document.cookie.length)).toBe(0);

    const found = await app.evaluate(
      async ([other, url]) => {
        const tried = async (read: () => unknown) => {
          try {
            return JSON.stringify(await read()) ?? 'nothing';
          } catch {
            return 'nothing';
          }
        };
        const frame = document.body.appendChild(Object.assign(document.createElement('iframe'), { src: url }));
        await new Promise((resolve) => frame.addEventListener('load', resolve));
        return {
          window: await tried(() => other?.sessionStorage),
          frame: await tried(() => frame.contentWindow?.sessionStorage),
          api: await tried(async () => (await fetch(new URL('../v1/rights', url))).json()),
          worker: await tried(() => navigator.serviceWorker.register('worker.js', { scope: url })),
          seen: await tried(async () => (await fetch('seen')).json()),
        };
      },
      [opened, consoleUrl] as const,
    );
    expect(found).toMatchObject({ window: 'nothing', frame: 'nothing', api: 'nothing', worker: 'nothing' });
    expect(found.seen).toContain('/seen');
    expect(found.seen).not.toContain(token);
  });
});
