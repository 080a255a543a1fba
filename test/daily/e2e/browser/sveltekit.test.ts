/** `offline()` in real builds of SvelteKit, in Chromium. */
import { execFile } from 'node:child_process';
import { existsSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import type { Page } from 'playwright-core';
import { describe, expect, test } from 'vitest';
import { findBrowser, Profile } from '../../../support/browser/browser.ts';
import { eventually } from '../../../support/eventually.ts';
import { startHost, writeFiles } from '../../../support/browser/static-host.ts';
import { afterEachTidy, later, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const MODULES = fileURLToPath(new URL('../../../../node_modules', import.meta.url));
const PLUGIN = new URL('../../../../dist/node/vite.js', import.meta.url).href;

const command = findBrowser();

/** `kit` is source code for SvelteKit's options. SvelteKit builds the working directory, so it gets a process. */
async function built(version: string, kit: string, files = {}): Promise<{ dir: string; printed: string }> {
  const root = temporaryDir();
  symlinkSync(MODULES, join(root, 'node_modules'), 'junction');
  writeFiles(root, {
    'package.json': '{ "type": "module" }',
    'svelte.config.js': `import adapter from '@sveltejs/adapter-static'; export default { kit: { ${kit} } };`,
    'vite.config.js': `import { sveltekit } from '@sveltejs/kit/vite';
      // Vite would bundle a literal path, with all of hearsay.
      const { offline } = await import(new URL(${JSON.stringify(PLUGIN)}).href);
      export default { cacheDir: '.vite', plugins: [sveltekit(), offline({ opensFromCache: true })] };`,
    'src/app.html': '<!doctype html><head>%sveltekit.head%</head><body><div>%sveltekit.body%</div></body>',
    'src/routes/+page.svelte': pageOf(`home ${version}`),
    'src/routes/about/+page.svelte': pageOf(`about ${version}`),
    'src/routes/todo/[id]/+page.js': 'export const prerender = false;',
    'src/routes/todo/[id]/+page.svelte': pageOf(`to-do ${version}`),
    ...files,
  });
  const env = { ...process.env, NODE_ENV: 'production', PUBLIC_SHOP: 'north' };
  const vite = join(MODULES, 'vite/bin/vite.js');
  const { stdout, stderr } = await promisify(execFile)(process.execPath, [vite, 'build'], { cwd: root, env });
  return { dir: join(root, 'site'), printed: stdout + stderr };
}

/** The title is set only when the page's code runs. */
const pageOf = (title: string, imports = ''): string =>
  `<script>${imports} $effect(() => void (document.title = \`${title}\`));</script><h1>Page</h1>`;

async function titleAt(page: Page, url: string): Promise<string> {
  await page.goto('about:blank');
  await page.goto(url);
  await page.waitForFunction(() => document.title !== '');
  return page.title();
}

async function installed(url: string): Promise<Page> {
  const profile = new Profile(command as string);
  later(() => profile.end());
  const page = await (await profile.start()).newPage();
  await page.goto(url);
  await page.waitForFunction(() => navigator.serviceWorker.controller?.state === 'activated');
  return page;
}

describe.skipIf(command === undefined)('a SvelteKit app', () => {
  test('with a fallback page loads every route offline, and a deployment replaces it', async () => {
    const kit = "adapter: adapter({ pages: 'site', fallback: 'index.html' })";
    // The adapter overwrites this prerendered page with its fallback page.
    const files = { 'src/routes/+page.js': 'export const prerender = true;' };
    const [one, two] = [await built('one', kit), await built('two', kit, files)];
    expect(one.printed).not.toContain('hearsay:');
    const host = await startHost(one.dir);
    const page = await installed(`${host.url}/`);
    host.dir = undefined;
    expect(await titleAt(page, `${host.url}/todo/5?x=1`)).toBe('to-do one');

    host.dir = two.dir;
    host.dropped = /hearsay-sw/;
    expect(await titleAt(page, `${host.url}/`)).toBe('home one');
    const cachedVersion = await page.evaluate(async () => (await caches.match('/_app/version.json'))?.url);
    expect(cachedVersion).toBeUndefined();
    await page.reload();
    await page.waitForFunction(() => document.title === 'home two');
    host.dropped = undefined;
    await eventually(async () => {
      await page.evaluate(async () => void (await (await navigator.serviceWorker.ready).update()));
      const fallback = await page.evaluate(async () => (await fetch('/hearsay-offline.html')).text());
      expect(fallback).toBe(readFileSync(join(two.dir, 'hearsay-offline.html'), 'utf8'));
    });
    host.dir = undefined;
    expect(await titleAt(page, `${host.url}/`)).toBe('home two');
    expect(await titleAt(page, `${host.url}/todo/5`)).toBe('to-do two');
  });

  test('under a base path loads prerendered pages, their data and its environment offline', async () => {
    const { dir } = await built('one', "adapter: adapter({ pages: 'site', strict: false }), paths: { base: '/app' }", {
      'src/routes/+layout.js': 'export const prerender = true;',
      'src/routes/about/+page.server.js': "export const load = () => ({ owner: 'Ann' });",
      'src/routes/about/+page.svelte': pageOf(
        `\${data.owner} \${env.PUBLIC_SHOP}`,
        "import { env } from '$env/dynamic/public'; const { data } = $props();",
      ),
      'src/routes/+page.svelte': `${pageOf('home')}<a href="/app/about">About</a>`,
    });
    const host = await startHost(dir, '/app');
    // As adapter-node serves prerendered pages.
    host.hidden = /about\.html/;
    const page = await installed(`${host.url}/`);
    writeFiles(dir, { '_app/env.js': "export const env = { PUBLIC_SHOP: 'south' };" });
    expect(await titleAt(page, `${host.url}/about`)).toBe('Ann south');

    host.dir = undefined;
    expect(await (await page.goto(`${host.url}/about`))?.text()).toContain('<h1>Page</h1>');
    expect(await titleAt(page, `${host.url}/todo/5`)).toBe('to-do one');
    expect(await titleAt(page, `${host.url}/`)).toBe('home');
    await page.getByRole('link').click();
    await page.waitForFunction(() => document.title === 'Ann north');
  });
});

test.each([
  ['the app has its own', '', { 'src/service-worker.js': 'console.log(1);' }],
  ['`paths.assets`', "paths: { assets: 'https://cdn.example' }", {}],
  [
    'could not render a fallback page',
    '',
    { 'src/hooks.server.js': 'export const handle = () => new Response(null, { status: 401 });' },
  ],
])('a SvelteKit build passes without a worker, and says why: %s', async (reason, options, files) => {
  const { dir, printed } = await built('one', `adapter: adapter({ pages: 'site', strict: false }), ${options}`, files);
  expect(printed.match(/hearsay: .*/g)).toEqual([expect.stringContaining(reason)]);
  expect(existsSync(join(dir, 'hearsay-sw.js'))).toBe(false);
});
