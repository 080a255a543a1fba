/** Under `npm run dev`, an open page shows the app again by itself after a file of its schema or rules is saved. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { installApp, startDev } from '../../../support/templates/apps.ts';
import { findBrowser, Profile } from '../../../support/browser/browser.ts';
import { run } from '../../../support/processes/cli-process.ts';
import { afterEachTidy, later, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const command = findBrowser();

test.skipIf(command === undefined).each([
  ['team', /^Saved/],
  ['todo', /^Synced/],
])('the %s template survives saves, quick saves and errors', async (template, status) => {
  const app = join(temporaryDir(), 'app');
  expect(await run(['new', app, '--template', template])).toMatchObject({ code: 0 });
  installApp(app);
  const profile = new Profile(command as string);
  later(() => profile.end());
  const [{ origin }, context] = await Promise.all([startDev(app), profile.start()]);
  const page = await context.newPage();
  await page.addInitScript(() => localStorage.setItem('local-user', 'Ann'));
  await page.goto(origin);
  const saverOf = (file: string): ((line: string) => void) => {
    const original = readFileSync(join(app, file), 'utf8');
    return (line) => writeFileSync(join(app, file), original + line);
  };
  const saveSchema = saverOf('src/schema.ts');
  const shows = async (version: number | undefined): Promise<void> => {
    await page.waitForFunction((wanted) => Reflect.get(globalThis, 'saved') === wanted, version);
    await page.getByRole('status').filter({ hasText: status }).waitFor();
    await page.locator('vite-error-overlay').waitFor({ state: 'detached' });
  };
  await shows(undefined);

  // The second save comes while the page fetches the first.
  const fetched = page.waitForResponse(/src\/schema\.ts/);
  saveSchema('globalThis.saved = 1;');
  await fetched;
  // Without server code, Vite updates the page so fast that its watcher can drop the next save. That is then repeated.
  const saveUntil = async (line: string, seen: () => Promise<void>): Promise<void> => {
    saveSchema(line);
    const repeating = template === 'todo' ? setInterval(saveSchema, 5_000, line) : undefined;
    await seen().finally(() => clearInterval(repeating));
  };
  if (template === 'todo') await shows(1);
  await saveUntil('globalThis.saved = 2;', () => shows(2));

  await saveUntil('const = ;', () => page.locator('vite-error-overlay').waitFor({ state: 'attached' }));
  await saveUntil('globalThis.saved = 3;', () => shows(3));
  if (template === 'todo') return;

  const saveRules = saverOf('server/rules.ts');
  for (const line of ['const = ;', '']) {
    const reloaded = page.waitForEvent('load');
    saveRules(line);
    await reloaded;
  }
  await shows(3);
});
