/**
 * hearsay with devices that are pages in Chromium. They store in IndexedDB, and reach the member over TLS (wss).
 *
 * Devices that are open at the same time are in different browsers. A page's script comes over loopback, and is loaded
 * before the page dials.
 */
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import type { BrowserContext } from 'playwright-core';
import { certify } from '../../../test/support/network/authority.ts';
import { Profile, serveSite } from '../../../test/support/browser/browser.ts';
import { AS_SHIPPED } from '../../apps/bundle.ts';
import type { Stage, System } from './stage.ts';
import { OWNER } from './table.ts';
import { type Act, remoteUser } from './user.ts';

/** What the page's script provides. */
declare const device: { open(options: object): Promise<void>; readonly act: Act };

const beside = (file: string): string => fileURLToPath(new URL(file, import.meta.url));

const SCRIPT = `
  import { open } from 'hearsay';
  import { collection, defineCollection } from 'hearsay/collections';
  import { hearsayTable } from ${JSON.stringify(beside('hearsay-table.js'))};
  import { actOn, userOf } from ${JSON.stringify(beside('user.js'))};
  let user;
  globalThis.device = {
    async open(options) { user = userOf(hearsayTable({ collection, defineCollection }, await open(options))); },
    act: (name, args) => actOn(user, name, args),
  };`;

/** `command` starts Chromium. The pages load the build of `checkout`. */
export async function inPages(stage: Stage, command: string, checkout = beside('.')): Promise<System> {
  const { outputFiles } = await build({ stdin: { contents: SCRIPT, resolveDir: checkout }, ...AS_SHIPPED });
  const site = await serveSite(undefined, outputFiles[0]?.text ?? '');
  stage.atEnd(site.close);
  const unusedBrowsers: BrowserContext[] = [];
  let storeCount = 0;

  const newBrowser = (): Promise<BrowserContext> => {
    const profile = new Profile(command);
    stage.atEnd(() => profile.end());
    // The member's certificate signs itself.
    return profile.start(['--ignore-certificate-errors']);
  };

  return {
    confirmsWrites: true,
    serve: (options) =>
      stage.member({ ...options, listen: { tls: certify(stage.newPath(), 90), cors: [site.origin] } }),
    async connect({ address }) {
      const browser = unusedBrowsers.pop() ?? (await newBrowser());
      const page = await browser.newPage();
      await page.goto(site.origin);
      const options = { name: `device-${storeCount++}`, token: stage.tokenOf(OWNER), join: [address] };
      await page.evaluate((given) => device.open(given), options);
      return {
        user: remoteUser((name, args) => page.evaluate((call) => device.act(call.name, call.args), { name, args })),
        async end() {
          await page.close();
          unusedBrowsers.push(browser);
        },
      };
    },
  };
}
