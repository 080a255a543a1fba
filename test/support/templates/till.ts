/** The shop template, as `hearsay new` creates it, and its page as a cashier uses it. */
import { mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { CDPSession, Page } from 'playwright-core';
import { expect } from 'vitest';
import { run } from '../processes/cli-process.ts';
import { eventually } from '../eventually.ts';

/** Creates the project in `dir`. Returns the arguments that its scripts pass to `hearsay`. */
export async function newShop(dir: string): Promise<{ start: string[]; loads: string[][] }> {
  const outcome = await run(['new', dir, '--template', 'shop']);
  expect(outcome).toMatchObject({ code: 0, out: expect.stringContaining('npm start') });
  const { scripts } = JSON.parse(readFileSync(join(dir, 'package.json'), 'utf8'));
  mkdirSync(join(dir, 'node_modules'));
  symlinkSync(fileURLToPath(new URL('../../..', import.meta.url)), join(dir, 'node_modules/hearsay'));
  const argumentsOf = (script: string): string[] => scripts[script].split(' ').slice(1);
  return { start: argumentsOf('start'), loads: ['schema', 'products', 'tickets'].map(argumentsOf) };
}

export async function load(dir: string, loads: readonly string[][], port: number): Promise<void> {
  for (const each of loads)
    expect(await run([...each, '--url', String(port)], { cwd: dir })).toMatchObject({ code: 0 });
}

/** Offsets from UTC in hours. Their dates differ, and the first is at least two hours from midnight. */
const OFFSETS = new Date().getUTCHours() < 10 ? { today: 2, other: -12 } : { today: -2, other: 14 };

export class Till {
  readonly page: Page;
  /** The page's uncaught errors. */
  readonly faults: string[] = [];
  /** The address from which the page first loaded. */
  server = '';
  readonly #session: CDPSession;
  #scannedS = 0;

  private constructor(page: Page, session: CDPSession) {
    this.page = page;
    this.#session = session;
    page.on('pageerror', (error) => this.faults.push(String(error)));
  }

  static async open(page: Page, link: string): Promise<Till> {
    const till = new Till(page, await page.context().newCDPSession(page));
    await till.#setZone(OFFSETS.today);
    till.server = (await (await page.goto(link))?.serverAddr())?.ipAddress ?? '';
    return till;
  }

  /** Gives the page another date, as at midnight. */
  changeDay(): Promise<void> {
    return this.#setZone(OFFSETS.other);
  }

  /** The names of these zones have the opposite sign. */
  async #setZone(offset: number): Promise<void> {
    const timezoneId = `Etc/GMT${offset > 0 ? '-' : '+'}${Math.abs(offset)}`;
    await this.#session.send('Emulation.setTimezoneOverride', { timezoneId });
  }

  /** Waits until the elements have this text. A space separates their parts. */
  shows(selector: string, expected: string | RegExp): Promise<void> {
    return eventually(async () => {
      expect(this.faults).toEqual([]);
      const text = (await this.page.locator(selector).allInnerTexts()).join(' ').replace(/\s+/g, ' ').trim();
      if (typeof expected === 'string') expect(text, selector).toBe(expected);
      else expect(text, selector).toMatch(expected);
    });
  }

  /** Waits for the amounts on a product's tile, such as `3 left 1 reserved`. */
  has(id: string, text: string): Promise<void> {
    return this.shows(`#products [data-key="${id}"] small`, text);
  }

  /** Taps products, and returns the notice. */
  async tap(...ids: readonly string[]): Promise<string> {
    for (const id of ids) await this.page.locator(`#products [data-key="${id}"] button`).click();
    return this.page.locator('#notice').innerText();
  }

  /** Sells one basket, and returns the notice. Empties the basket if the sale fails. */
  async sell(...ids: readonly string[]): Promise<string> {
    const refusal = await this.tap(...ids);
    return refusal === '' ? this.pay() : this.#finish();
  }

  async pay(): Promise<string> {
    await this.page.locator('#sell').click();
    return this.#finish();
  }

  async #finish(): Promise<string> {
    const notice = await this.#outcome();
    const less = this.page.getByLabel('One less');
    while ((await less.count()) > 0) await less.first().click();
    return notice;
  }

  /** Types like a barcode scanner, wherever the focus is. The keys carry their times, so a busy machine adds no pause. */
  async scan(text: string): Promise<void> {
    const timestamp = (this.#scannedS = Math.max(this.#scannedS, Date.now() / 1_000) + 1);
    for (const key of [...text.split(''), 'Enter']) {
      const typed = key === 'Enter' ? { text: '\r', windowsVirtualKeyCode: 13 } : { text: key };
      await this.#session.send('Input.dispatchKeyEvent', { type: 'keyDown', key, timestamp, ...typed });
    }
  }

  async mode(name: 'Sales' | 'Refunds' | 'Stock'): Promise<void> {
    await this.page.locator('.modes').getByText(name).click();
  }

  /** Presses a button of a product's stock dialog, and returns the notice. */
  async stock(id: string, button: string, count: number): Promise<string> {
    await this.mode('Stock');
    await this.tap(id);
    await this.page.getByLabel('How many?').fill(String(count));
    await this.page.getByRole('button', { name: button, exact: true }).click();
    const notice = await this.#outcome();
    await this.mode('Sales');
    return notice;
  }

  #outcome(): Promise<string> {
    return this.page.locator('#till:enabled #notice').innerText();
  }

  /** Waits until the page can load without a network. */
  async isCached(): Promise<void> {
    await this.page.evaluate('navigator.serviceWorker.ready.then(() => {})');
  }
}
