/** `useQueryAcross` in a follower tab of Chromium, under Strict Mode. */
import { describe, expect, test } from 'vitest';
import { collection } from '../../../../src/app/collections/index.ts';
import { generateKey, issueToken } from '../../../../src/index.ts';
import type { App } from '../../../support/browser/across-page.tsx';
import { findBrowser } from '../../../support/browser/browser.ts';
import { eventually } from '../../../support/eventually.ts';
import { openMember } from '../../../support/features/files.ts';
import { tasks } from '../../../support/browser/react-app.tsx';
import { bundledSite } from '../../../support/browser/bundled-site.ts';
import { afterEachTidy } from '../../../support/stores.ts';

afterEachTidy();

/** The global of the page. */
declare const app: App;

describe.skipIf(findBrowser() === undefined)('useQueryAcross', () => {
  const site = bundledSite('test/support/browser/across-page.tsx', {});

  test('it follows a changing list, opens each space once, and lists those that it cannot open', async () => {
    const key = generateKey();
    const listen = { host: '127.0.0.1', port: 0, cors: [site.origin] };
    const member = await openMember({ key, listen, authorize: () => 'write' });
    await member.spaces.enable({ copies: 1 });
    for (const [name, ranks] of Object.entries({ a: [0, 2, 5], b: [3, 4], c: [1] })) {
      await using space = await member.space(name);
      for (const rank of ranks) await collection(space, tasks).insert({ rank });
    }
    const options = { join: [member.address as string], token: issueToken(key, { user: 'ann' }) };
    const [leader, page] = [await site.newPage(), await site.newPage()];
    for (const tab of [leader, page]) await tab.evaluate((given) => app.start(given), options);
    const show = (names: string[] | null, mode?: 'hidden'): Promise<void> =>
      page.evaluate(([list, how]) => app.show(list, how), [names, mode] as const);
    /** Waits for the text, and returns the opens and closes since the last call. */
    const reaches = async (text: string, eventCount = 0): Promise<string> => {
      await eventually(async () => expect(await page.innerText('main')).toBe(text));
      await page.waitForFunction((count) => app.events.length >= count, eventCount);
      return page.evaluate(() => app.events.splice(0).sort().join());
    };
    const complete = async (): Promise<string[]> =>
      [...new Set(await page.evaluate(() => app.shown))].filter((text) => /of \d+$/.test(text));

    await show(['a', 'b', 'a']);
    expect(await reaches('a2 b3 b4 of 4')).toBe('+a,+b');
    expect(await complete()).toEqual(['a2 b3 b4 of 4']);

    await show(['c', 'b']);
    expect(await reaches('c1 b3 b4 of 3', 2)).toBe('+c,-a');
    expect((await page.evaluate(() => app.shown))[0]).toBe('b3 b4 of 2 loading');
    expect(await complete()).toEqual(['c1 b3 b4 of 3']);
    await page.click('button');
    await show(['c', 'b'], 'hidden');
    await show(['b', 'c']);
    expect(await reaches('b3 b4 of 2')).toBe('');

    await page.evaluate(() => void (app.broken = ['a']));
    await show(['a', 'b', '..']);
    expect(await reaches('b3 b4 of 2 ..:InvalidSpace a:StorageFailed', 2)).toBe('+..,-c');
    await page.evaluate(() => void (app.broken = []));
    await show(['a', 'b']);
    expect(await reaches('a2 b3 b4 of 4')).toBe('+a');
    await show([]);
    expect(await reaches('of 0', 2)).toBe('-a,-b');

    await page.evaluate(() => void (app.standIn = 'b'));
    await show(Array.from({ length: 151 }, (_, i) => `n${i}`));
    expect((await reaches('b3 b4 of 2 n150:Overloaded')).match(/\+/g)).toHaveLength(150);
    await show(null);
    expect((await reaches('', 150)).match(/-/g)).toHaveLength(150);
  });
});
