/** The Cluster page and the demo panel in Chromium, on the three real members of the demo. */
import { expect, test } from 'vitest';
import { consoleBrowser, hasChromium, openNode, PHONE } from '../../../support/browser/console.ts';
import { openDemo } from '../../../support/processes/demo.ts';
import { temporaryDir, until } from '../../../support/stores.ts';

const browser = consoleBrowser();

const MARKUP = '<img src=x><b>g';

test.skipIf(!hasChromium)(
  'a partition is drawn as two groups, and writes diverge and merge',
  async () => {
    const demo = await openDemo({ gamma: MARKUP });
    // Requests to a stopped member fail.
    const page = await browser.open(demo.url, { expected: /Failed to load resource/ });
    const click = (name: string): Promise<void> => page.getByRole('button', { name }).click();
    const shows = (text: string): Promise<void> => page.getByText(text).first().waitFor();
    const groups = (): Promise<(string | null)[]> =>
      page.locator('.map svg').evaluateAll((all) => all.map((svg) => svg.ariaLabel));
    const visits = async (): Promise<string> =>
      (await page.locator('.demo-value').allTextContents()).slice(0, 3).join();

    await shows('All writes are on all 3 members.');
    expect(await groups()).toEqual([`Connected: alpha, ${MARKUP} and beta`]);

    await click('Cut off');
    await shows(`${MARKUP} is unreachable`);
    await click('+1 on alpha');
    await click(`+1 on ${MARKUP}`);
    await click(`+1 on ${MARKUP}`);
    await shows('are on 2 of 3 members');
    expect(await groups()).toEqual(['Connected: alpha and beta', `Not connected: ${MARKUP}`]);
    expect(await page.locator('.members tbody tr').nth(1).textContent()).toContain('its links are unknown');
    await expect.poll(visits, { timeout: 10_000 }).toBe('4,4,5');
    expect(await page.locator('img[src=x], b').count()).toBe(0);

    // The other side sees the opposite picture, and cannot know that alpha and beta are connected.
    await page.getByRole('link', { name: MARKUP }).click();
    await shows('alpha and beta are unreachable');
    expect(await page.locator('.map-far line').getAttribute('class')).toBe('unknown');

    await click('Restore all links');
    await shows('All writes are on all 3 members.');
    await expect.poll(visits, { timeout: 10_000 }).toBe('6,6,6');

    // The panel outlasts the member whose console is open, also after a reload.
    await click(`Stop ${MARKUP}`);
    await page.locator('.safety').waitFor({ state: 'detached' });
    await page.reload();
    await click(`Start ${MARKUP}`);
    await shows('All writes are on all 3 members.');
  },
  90_000,
);

test.skipIf(!hasChromium)(
  'a member that was shut down is no alarm, but may have writes',
  { timeout: 60_000 },
  async () => {
    const own = { name: 'ann', dir: temporaryDir() };
    const ann = await openNode(own);
    const bob = await openNode({ name: 'bob', join: [ann.address ?? ''] });
    await until(() => ann.status().members.some(({ peer }) => peer?.link === 'equal' && peer.heardMs));
    await ann.close();
    await bob.close();
    const page = await browser.open(await openNode(own));
    await page.getByText('bob is switched off').waitFor();
    await page
      .getByRole('region', { name: 'Freshness' })
      .getByText('This node may lack writes of the member bob')
      .waitFor();
    expect(await page.locator('.badge.bad').count()).toBe(0);
  },
);

test.skipIf(!hasChromium)('a single node fits a phone, and has no demo panel', { timeout: 60_000 }, async () => {
  const page = await browser.open(await openNode(), PHONE);
  await page.getByText('All writes are on this node only').waitFor();
  expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBeLessThanOrEqual(PHONE.viewport.width);
  const loaded = await page.evaluate(() => performance.getEntriesByType('resource').map(({ name }) => name));
  expect(loaded.filter((url) => /panel|demo/.test(url))).toEqual([]);
});

test.skipIf(!hasChromium)('agreement appears once it is on, with names as text', { timeout: 60_000 }, async () => {
  const store = await openNode({ name: 'ann' });
  const page = await browser.open(store, PHONE);
  const section = page.getByRole('region', { name: 'Agreement' });
  await page.getByText('All writes are on this node only').waitFor();
  expect(await section.count()).toBe(0);
  await store.agreement.init();
  const { token } = await store.lease(MARKUP).acquire({ owner: 'x'.repeat(80), ttlMs: 60_000 });
  await store.queue('mail').add(1);
  await section.getByText('mail').waitFor();
  const rows = await section.locator('tbody tr').allTextContents();
  expect(rows).toEqual(['annleadernamed', `${MARKUP}${'x'.repeat(80)}${token}1 min`, 'mail1000']);
  expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBeLessThanOrEqual(PHONE.viewport.width);
});

test.skipIf(!hasChromium)(
  'change feeds show their consumer and lag, with names as text',
  { timeout: 60_000 },
  async () => {
    const store = await openNode({ name: 'ann' });
    const page = await browser.open(store, PHONE);
    await page.getByText('All writes are on this node only').waitFor();
    const section = page.getByRole('region', { name: 'Change feeds' });
    expect(await section.count()).toBe(0);
    await using feed = store.feed(MARKUP, { prefix: 'tasks/' });
    await (await feed.next()).value?.ack();
    await section.getByText('running').waitFor();
    const cells = await section.locator('tbody tr > *').allTextContents();
    expect(cells).toEqual([
      MARKUP,
      'running',
      expect.stringMatching(/s$/),
      expect.any(String),
      'ann',
      'tasks/* in the default space',
    ]);
    await feed.close();
    await section.getByText('no consumer').waitFor();
    expect(await page.locator('img[src=x], b').count()).toBe(0);
    expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBeLessThanOrEqual(PHONE.viewport.width);
  },
);
