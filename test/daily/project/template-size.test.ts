/**
 * The production builds of the templates stay within 10 % of the sizes in the manual. This only catches accidents, such as an import
 * that brings a member's code into a page. After a deliberate change, update the manual.
 */
import { execFile } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { gzipSync } from 'node:zlib';
import { expect, test } from 'vitest';
import { appEnvironment, installApp, VITE } from '../../support/templates/apps.ts';
import { run } from '../../support/processes/cli-process.ts';
import { afterEachTidy, temporaryDir } from '../../support/stores.ts';

afterEachTidy();

const HEADROOM = 0.1;
const manual = readFileSync(new URL('../../../docs/reference/PERFORMANCE.md', import.meta.url), 'utf8');
/** The team template is largest with a provider. Nothing connects to it. */
const PROVIDER = { HEARSAY_OIDC_ISSUER: 'https://id.test', HEARSAY_OIDC_AUDIENCE: 'app', OIDC_CLIENT_ID: 'web' };

test.each(['todo', 'notes', 'team'])('the template %s has the size that the manual states', async (template) => {
  const app = join(temporaryDir(), 'app');
  expect(await run(['new', app, '--template', template])).toMatchObject({ code: 0 });
  installApp(app);
  const env = { ...appEnvironment, ...PROVIDER };
  await promisify(execFile)(process.execPath, [VITE, 'build', '--outDir', 'web'], { cwd: app, env });

  const page = readFileSync(join(app, 'web/index.html'), 'utf8');
  const all = readdirSync(join(app, 'web/assets')).filter((name) => /\.(js|css)$/.test(name));
  const kilobytesOf = (names: readonly string[]): number =>
    names.reduce((sum, name) => sum + gzipSync(readFileSync(join(app, 'web/assets', name))).length, 0) / 1_000;
  const sizes = [all.filter((name) => page.includes(name)), all].map(kilobytesOf);

  const [, ...stated] = new RegExp(`^\\| \`${template}\` +\\| (\\d+) kB +\\| (\\d+) kB`, 'm').exec(manual) ?? [];
  for (const [i, size] of sizes.entries())
    expect(Math.abs(size / Number(stated[i]) - 1), `It has ${sizes.join(' and ')} kB`).toBeLessThanOrEqual(HEADROOM);
});
