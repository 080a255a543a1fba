/**
 * `npm run screenshot`: writes docs/screenshot.png, the README's picture of a partition in `hearsay demo`. It needs
 * Chromium: `CHROMIUM` names the program, and the default is `chromium`.
 */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { chromium } from 'playwright-core';

const program = process.env['CHROMIUM'] ?? execFileSync('which', ['chromium'], { encoding: 'utf8' }).trim();
const browser = await chromium.launch({ executablePath: program, args: ['--disable-lcd-text'] });
const demo = spawn(process.execPath, ['dist/bin/hearsay.js', 'demo', '--no-open', '--json'], {
  stdio: ['ignore', 'pipe', 'inherit'],
});
try {
  const { value: line } = await createInterface(demo.stdout)[Symbol.asyncIterator]().next();
  const page = await browser.newPage({ viewport: { width: 1240, height: 790 }, colorScheme: 'light', locale: 'en-US' });
  await page.goto((JSON.parse(line as string) as { url: string }).url);
  await page.getByText('All writes are on all 3 members.').waitFor();
  // The chart of φ needs some healthy readings before the cut.
  await page.waitForTimeout(15_000);
  for (const name of ['Cut off gamma', '+1 on alpha', '+1 on alpha', '+1 on gamma', '+milk on beta', '−tea on gamma'])
    await page.getByRole('button', { name }).click();
  await page.getByRole('button', { name: 'sale on gamma' }).click();
  await page.getByText(/silent for 1\d s/).waitFor();
  await page.mouse.move(0, 0);
  await page.screenshot({ path: 'docs/screenshot.png' });
} finally {
  await browser.close();
  if (demo.kill()) await once(demo, 'exit');
}
