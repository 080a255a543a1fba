/** A token function and `destroy` in Chromium, with the minified page bundle and a React app in each tab. */
import { build } from 'esbuild';
import { expect, test } from 'vitest';
import { issueToken, generateKey } from '../../../../src/index.ts';
import { findWholeBrowser, serveSite } from '../../../support/browser/browser.ts';
import { RawChromium, type RawTab } from '../../../support/browser/devtools.ts';
import { eventually } from '../../../support/eventually.ts';
import { openMember } from '../../../support/features/files.ts';
import { repository } from '../../../support/templates/package.ts';
import type { App } from '../../../support/browser/react-page.tsx';
import { afterEachTidy, later } from '../../../support/stores.ts';

afterEachTidy();

/** The globals of the page. */
declare const app: App;

const command = findWholeBrowser();
test.skipIf(command === undefined)(
  'tabs share one token, and signing out empties them all, frozen or not',
  async () => {
    const { outputFiles } = await build({
      absWorkingDir: repository,
      entryPoints: ['test/support/browser/react-page.tsx'],
      bundle: true,
      write: false,
      format: 'esm',
      target: 'es2022',
      logLevel: 'warning',
    });
    const calls: string[] = [];
    const site = await serveSite((user) => calls.push(user), outputFiles[0]?.text);
    later(site.close);
    const key = generateKey();
    const member = await openMember({ key, listen: { port: 0, cors: [site.origin] }, pace: 'lan', detector: 'lan' });
    const browser = new RawChromium(command as string);
    later(() => browser.end());
    await browser.start();

    const signIn = (tab: RawTab, user: string, write: string): Promise<unknown> =>
      tab.evaluate(
        async ([user, text, url]: string[]) => {
          try {
            const token = () => fetch(`/told/${user}`).then(() => text as string);
            const store = await app.open({ join: [url as string], user, token });
            store.on('destroyed', () => app.events.push('destroyed')).on('error', ({ code }) => app.events.push(code));
            app.show(store, 'summary');
            return 'open';
          } catch (error) {
            return (error as { code?: string }).code;
          }
        },
        [user, issueToken(key, { user, write: [write] }), member.address as string],
      );
    const shows = (tab: RawTab, text: string): Promise<void> =>
      eventually(async () => expect(await tab.evaluate(() => document.querySelector('main')?.textContent)).toBe(text));
    const databasesIn = (tab: RawTab): Promise<unknown> => tab.evaluate(() => indexedDB.databases());

    const tabs = [
      await browser.newTab(),
      await browser.newTab(),
      await browser.newTab(),
      await browser.newTab(),
    ] as const;
    const [leader, follower, frozen, hung] = tabs;
    for (const tab of tabs) {
      await tab.goto(site.origin);
      expect(await signIn(tab, 'a', '')).toBe('open');
    }
    await follower.evaluate(async () => {
      await app.stores[0]?.counter('visits').add(3);
      await app.tasks().insert({ id: 't0', title: 'secret', rank: 0 });
      await app.stores[0]?.synced();
    });
    for (const tab of tabs) await shows(tab, '3 visits, 1 key, secret, secret, null, 0 others');
    expect(calls).toEqual(['a']);
    expect(await signIn(leader, 'b', 'b/')).toBe('UserMismatch');

    // Unlike a frozen tab, one that hangs answers no message. It is not the tab that is frozen below: that could catch it
    // in the work that it has missed, while a browser freezes only a tab that has been idle.
    await hung.command('Debugger.enable', {});
    await hung.command('Debugger.pause', {});
    expect(await follower.evaluate(() => app.stores[0]?.destroy().catch(({ facts }) => facts.tabs))).toBe(1);
    await hung.command('Debugger.disable', {});
    await hung.evaluate(() => app.stores[0]?.synced());

    await frozen.command('Page.setWebLifecycleState', { state: 'frozen' });
    await follower.evaluate(() => app.stores[0]?.destroy());
    expect(await databasesIn(follower)).toEqual([]);
    await frozen.command('Page.setWebLifecycleState', { state: 'active' });
    for (const tab of tabs) {
      await shows(tab, '0 visits, 0 key, , undefined, null, 0 others');
      await eventually(async () => {
        const events = await tab.evaluate(() => app.events.filter((event) => event !== 'open'));
        expect(events).toEqual(['closing', 'destroyed']);
      });
      expect(await databasesIn(tab)).toEqual([]);
    }

    expect(await signIn(frozen, 'b', 'b/')).toBe('open');
    await frozen.evaluate(() => app.stores[0]?.synced());
    expect(await frozen.evaluate(() => [...(app.stores[0]?.keys() ?? [1])])).toEqual([]);
    expect(member.counter('visits').get()).toBe(3);
  },
  60_000,
);
