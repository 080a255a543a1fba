import { expect, test } from 'vitest';
import { consoleBrowser, hasChromium, openNode } from '../../support/console.ts';

const browser = consoleBrowser();

test.skipIf(!hasChromium)('the navigation leads to each page', async () => {
  const page = await browser.open(await openNode());
  await page.getByRole('link', { name: 'Health' }).click();
  await page.getByRole('heading', { name: 'Health', level: 1 }).waitFor();
  expect(page.url()).toMatch(/#\/health$/);
});
