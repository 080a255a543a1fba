/** The recovery window in the console, in Chromium. */
import { expect, test } from 'vitest';
import { consoleBrowser, hasChromium } from '../../../support/browser/console.ts';
import { memberWithDevices, ODD_NAME } from '../../../support/features/recovery-devices.ts';

const browser = consoleBrowser();

test.skipIf(!hasChromium)(
  'every page says that the window is open, and Devices shows the progress and closes it',
  async () => {
    const { member } = await memberWithDevices();
    await member.recovery.open();
    const page = await browser.open(member, { token: await member.createToken({ name: 'owner', mode: 'admin' }) });
    const link = page.getByRole('link', { name: 'Show the devices' });
    await link.waitFor();
    await link.click();
    const section = page.getByRole('region', { name: 'Recovery window' });
    await section.getByText('1 device has returned, 1 is awaited.').waitFor();
    const cells = await section.locator('tbody bdi, tbody .badge').allTextContents();
    expect(cells).toEqual([ODD_NAME, expect.stringContaining('<b>bob</b>'), 'Awaited', 'phone', 'ann', 'Returned']);

    await section.getByRole('button', { name: 'Close window' }).click();
    await page.getByRole('dialog').getByRole('button', { name: 'Close window' }).click();
    await section.getByText('Closed since').waitFor();
    expect(member.status().recovery?.isOpen).toBe(false);
  },
  60_000,
);
