/** Pages in Chromium whose origin is not that of their node: after a failover, and when loaded from a file. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { build } from 'esbuild';
import { describe, expect, test } from 'vitest';
import { filesOf } from '../../../../src/app/files/index.ts';
import { generateKey, issueToken, type OpenOptions, type Store } from '../../../../src/index.ts';
import { findBrowser, openTab, Profile } from '../../../support/browser/browser.ts';
import { eventually } from '../../../support/eventually.ts';
import { openCluster, openMember } from '../../../support/features/spaces.ts';
import { afterEachTidy, later, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

/** What runs in the page finds these there. */
declare const hearsay: { open(options: OpenOptions): Promise<Store>; filesOf: typeof filesOf };
declare const store: Store;
declare const single: Store;

const command = findBrowser();

/** The script is not a module, which a page from a file could not load. */
async function appDir(): Promise<string> {
  const dir = temporaryDir();
  writeFileSync(join(dir, 'index.html'), '<!doctype html><meta charset=utf-8><script src=app.js></script>');
  const entry = fileURLToPath(new URL('../../../support/browser/files-page.ts', import.meta.url));
  await build({ entryPoints: [entry], bundle: true, target: 'es2022', outfile: join(dir, 'app.js') });
  return dir;
}

async function startBrowser(flags: readonly string[]): Promise<Profile> {
  const browser = new Profile(command as string);
  later(() => browser.end());
  await browser.start(['--no-proxy-server', ...flags]);
  return browser;
}

describe.skipIf(command === undefined)('a page', () => {
  test.each([
    ['shop.local', 'with'],
    ['127.0.0.1', 'without'],
  ])('at %s, %s a key, keeps its data, spaces, files and locks when its member stops', async (host, keying) => {
    const key = keying === 'with' ? generateKey() : undefined;
    const listen = { port: 0, console: false, serve: await appDir() };
    const each = () => ({ dir: temporaryDir() });
    const [server, survivor] = (await openCluster(3, { key, listen, each })) as [Store, Store];
    await eventually(() => survivor.agreement.init());
    const token = key && issueToken(key, { user: 'till', write: [''], spaces: [{ prefix: 'shop:', mode: 'write' }] });
    const origin = `http://${host}:${server.port}`;
    const browser = await startBrowser(['--host-resolver-rules=MAP shop.local 127.0.0.1']);
    const [leader, follower] = [await openTab(browser, { origin }), await openTab(browser, { origin })];
    const openIn = async (options: OpenOptions): Promise<void> => {
      Object.assign(globalThis, {
        store: await hearsay.open(options),
        single: await hearsay.open({ ...options, name: 'single', space: 'shop:single' }),
      });
      await Promise.all([store.synced(), single.synced(), (await store.space('shop:open')).synced()]);
      await store.lock('till', () => {}, { timeoutMs: 60_000 });
    };
    for (const tab of [leader, follower]) await tab.evaluate(openIn, { join: [origin], token });

    await server.close();
    await follower.evaluate(async () => {
      for (const space of [store, single, await store.space('shop:open'), await store.space('shop:new')]) {
        await space.register('order').set('tea');
        await hearsay.filesOf(space).put('receipt', new Blob(['paid']));
      }
    });
    const named = await Promise.all(['shop:single', 'shop:open', 'shop:new'].map((name) => survivor.space(name)));
    for (const space of [survivor, ...named]) {
      await eventually(async () => {
        expect(space.register('order').get()).toBe('tea');
        expect(await (await filesOf(space).get('receipt'))?.text()).toBe('paid');
      });
    }
    expect(await follower.evaluate(() => store.lock('till', () => 'held', { timeoutMs: 60_000 }))).toBe('held');
  });

  // The flag exempts the page from CORS, which changes the headers that it sends.
  test.each([[[]], [['--disable-web-security']]])('from a file needs a token (flags: %j)', async (flags) => {
    const member = await openMember({ key: generateKey(), listen: { port: 0, cors: ['file://'] } });
    const given = { url: member.address as string, token: await member.createToken({ name: 'app', mode: 'write' }) };
    const origin = pathToFileURL(join(await appDir(), 'index.html')).href;
    const tab = await openTab(await startBrowser(flags), { origin });
    const statuses = await tab.evaluate(async ({ url, token }) => {
      const signedIn = await hearsay.open({ join: [url], token });
      await signedIn.register('order').set('tea');
      await signedIn.synced();
      Object.assign(globalThis, { store: await hearsay.open({ name: 'anonymous', join: [url] }) });
      const statusWith = async (headers = {}) => (await fetch(`${url}/v1/status`, { headers })).status;
      return [await statusWith({ authorization: `Bearer ${token}` }), await statusWith()];
    }, given);
    expect([member.register('order').get(), statuses]).toEqual(['tea', [200, 401]]);
    const refusal = () => store.status().peers.targets[0]?.refusal;
    await eventually(async () => expect(await tab.evaluate(refusal)).toContain('KeyRequired'));
  });
});
