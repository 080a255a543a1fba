/** A page that is loading while Vite's server restarts, in Chromium. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createServer, type Plugin } from 'vite';
import { expect, test } from 'vitest';
import { hearsay } from '../../../../src/app/vite/index.ts';
import { findBrowser, Profile } from '../../../support/browser/browser.ts';
import { afterEachTidy, later, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const command = findBrowser();

test.skipIf(command === undefined)(
  'a page that has lost its modules to a restart reloads',
  { timeout: 60_000 },
  async () => {
    const root = temporaryDir();
    writeFileSync(join(root, 'index.html'), '<body><script type="module" src="/main.js"></script></body>');
    writeFileSync(join(root, 'main.js'), "document.body.textContent = 'Loaded';");
    const held = new Set<string | undefined>();
    let isRestarted = false;
    let loadCount = 0;
    /** Leaves the modules unanswered until the restart. It then fails them, because Chromium may repeat a request. */
    const holding: Plugin = {
      name: 'holding',
      configureServer: ({ middlewares }) =>
        void middlewares.use((request, _, next) => {
          if (request.url === '/') loadCount++;
          if (loadCount > 1 || request.headers['sec-fetch-dest'] !== 'script') next();
          else if (isRestarted) request.destroy();
          else held.add(request.url);
        }),
    };
    const server = await createServer({
      root,
      configFile: false,
      logLevel: 'silent',
      server: { host: '127.0.0.1', port: 0 },
      plugins: [holding, hearsay()],
    });
    later(() => server.close());
    await server.listen();
    const profile = new Profile(command as string);
    later(() => profile.end());
    const page = await (await profile.start()).newPage();
    await page.goto(server.resolvedUrls?.local[0] as string, { waitUntil: 'commit' });
    await until(() => held.size === 2);
    isRestarted = true;
    await server.restart();
    await page.getByText('Loaded').waitFor({ timeout: 15_000 });
    expect(loadCount).toBe(2);
  },
);
