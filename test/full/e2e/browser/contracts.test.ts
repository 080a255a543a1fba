/**
 * Runs suites in real browsers that Node runs with fakes: the storage contract on IndexedDB, the transport contract on
 * the page's WebSocket, and the laws of the types. Each test in the page is reported as one test here.
 */
import { describe, expect, test } from 'vitest';
import { BROWSERS } from '../../../support/browser/browsers.ts';
import { type Result, resultsOf } from '../../../support/browser/suite-server.ts';

async function resultsIn({ command, Profile }: (typeof BROWSERS)[number]): Promise<Result[]> {
  if (command === undefined) return [];
  const browser = new Profile(command);
  try {
    await browser.start();
    const tab = await browser.newTab();
    return await resultsOf((url) => tab.goto(url));
  } finally {
    await browser.end();
  }
}

for (const browser of BROWSERS) {
  const { name, command } = browser;
  if (command === undefined) console.log(`suites in a page: not run in ${name}, which is not here`);
  const results = await resultsIn(browser);

  describe.skipIf(command === undefined)(`in ${name}`, () => {
    test('all suites have run', () => expect(results.length).toBeGreaterThan(100));

    for (const { test: title, error } of results) {
      test(title, () => {
        if (error !== null) throw new Error(error);
      });
    }
  });
}
