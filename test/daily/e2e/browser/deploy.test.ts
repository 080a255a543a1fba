/** Pages in Chromium at one HTTPS address, with the proxies and the members' options of ops/app. */
import type { Page } from 'playwright-core';
import { describe, expect, test } from 'vitest';
import type { filesOf } from '../../../../src/app/files/index.ts';
import { issueToken, type OpenOptions, type Space, type Store } from '../../../../src/index.ts';
import { consoleBrowser } from '../../../support/browser/console.ts';
import { deploy, filesPage, hasCaddy, hasNginx, VISIT } from '../../../support/servers/deployment.ts';
import { eventually } from '../../../support/eventually.ts';

const browser = consoleBrowser();

/** What runs in the page finds these there. */
declare const hearsay: { open(options: OpenOptions): Promise<Store>; filesOf: typeof filesOf };
declare const store: Store;
declare const spaces: readonly (Store | Space)[];

/** Opens a store in a new browser context. `dialled` gets the origin of each WebSocket that the page tries to open. */
async function visit(url: string, token: string, dialled: string[]): Promise<Page> {
  const page = await browser.open(url, { ...VISIT, expected: /WebSocket connection to 'wss:|status of 401/ });
  // Playwright does not report a socket that the browser blocks.
  await page.exposeFunction('report', (to: string) => void dialled.push(new URL(to).origin));
  await page.evaluate(async (given) => {
    const { report } = globalThis as unknown as { report: (url: string) => void };
    globalThis.WebSocket = new Proxy(WebSocket, {
      construct: (Native, [to, protocols]) => (report(String(to)), new Native(to, protocols)),
    });
    const options = { token: given, join: [location.origin] };
    const home = await hearsay.open(options);
    const opened = [home, await home.space('team:1'), await hearsay.open({ ...options, space: 'team:2' })];
    Object.assign(globalThis, { store: home, spaces: opened });
  }, token);
  return page;
}

/** Writes a key and a file, and takes a lock, in each kind of space. */
const work = (page: Page, key: string): Promise<void> =>
  page.evaluate(async (name) => {
    for (const space of spaces) {
      await space.with({ w: 'quorum', timeoutMs: 60_000 }).register(name).set('tea');
      await hearsay.filesOf(space).put(`${name}/file`, new Blob([name.repeat(20_000)]), { w: 'quorum' });
      await space.lock(`${name}/lock`, () => {});
    }
  }, key);

const expectWork = (page: Page, key: string): Promise<void> =>
  eventually(async () => {
    const seen = await page.evaluate(
      (name) =>
        Promise.all(
          spaces.map(async (space) => {
            const file = await hearsay.filesOf(space).get(`${name}/file`);
            return [space.register(name).get(), (await file?.text()) === name.repeat(20_000)];
          }),
        ),
      key,
    );
    expect(seen).toEqual(Array.from({ length: 3 }, () => ['tea', true]));
  });

describe.each([
  ['cluster', 'caddy', hasCaddy],
  ['cluster', 'nginx', hasNginx],
  ['single', 'caddy', hasCaddy],
] as const)('%s, behind %s', (shape, proxy, isInstalled) => {
  test.skipIf(!isInstalled)('a page uses every feature through one address, also after its member dies', async () => {
    const { url, key, members, start } = await deploy(proxy, shape);
    await start({ web: await filesPage() });
    const tokenOf = (user: string) =>
      issueToken(key, { user, write: ['app/'], spaces: [{ prefix: 'team:', mode: 'write' }] });
    const dialled: string[] = [];
    const ann = await visit(url, tokenOf('ann'), dialled);
    const bob = await visit(url, tokenOf('bob'), dialled);
    await work(ann, 'app/before');
    await expectWork(bob, 'app/before');

    const linked = await ann.evaluate(() => store.status().peers.targets.find(({ state }) => state === 'linked')?.node);
    const member = members.find(({ node }) => node === linked)!;
    await member.stop('SIGKILL');
    if (shape === 'single') await member.start();
    await work(ann, 'app/after');
    await expectWork(bob, 'app/after');
    await eventually(async () => expect(await ann.evaluate(() => store.status().device?.isSaved)).toBe(true));

    // The proxy's requests come from the members' own machine, and must not count as local.
    expect(await ann.evaluate(async () => (await fetch('/v1/status')).status)).toBe(401);
    expect(new Set(dialled)).toEqual(new Set([url.replace('https:', 'wss:')]));
  });
});
