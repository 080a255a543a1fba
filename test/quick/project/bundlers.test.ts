/**
 * Users' bundlers read dist/node. Next.js bundles the main entry, also for client components, and fails on every import that it cannot
 * resolve. For a page, they read dist/browser.
 */
import { readFileSync } from 'node:fs';
import { isBuiltin } from 'node:module';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';
import { build, type BuildOptions } from 'esbuild';
import { expect, test } from 'vitest';
import { portableEntryPoints } from '../../support/releases/public-types.ts';

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
const manifest = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as Record<string, object>;
const OPTIONAL = Object.keys({ ...manifest['peerDependencies'], ...manifest['optionalDependencies'] });
const IMPORT = /(?:\bfrom |^import |\bimport\(\s*(\/\* webpackIgnore: true \*\/)?\s*)"([^"]+)"/gm;

/** The code of the built files that a bundler reaches from the package's main entry, without comment lines. */
function reached(): Map<string, string> {
  const files = new Map([[join(ROOT, 'dist/node/index.js'), '']]);
  for (const file of files.keys()) {
    const code = readFileSync(file, 'utf8').replace(/^\s*\/\/.*$/gm, '');
    files.set(file, code);
    for (const [, , name = ''] of code.matchAll(IMPORT)) {
      const path = join(dirname(file), name);
      if (name.startsWith('.') && !files.has(path)) files.set(path, '');
    }
  }
  return files;
}

test('the main entry tells bundlers to ignore every import of an optional package', () => {
  const imports = [...reached()]
    .flatMap(([file, code]) => Array.from(code.matchAll(IMPORT), ([, ignore, name = '']) => ({ file, name, ignore })))
    .filter(({ name }) => OPTIONAL.some((optional) => `${name}/`.startsWith(`${optional}/`)));
  expect(imports.map(({ name }) => name)).toContain('prom-client');
  expect(imports.filter(({ ignore }) => ignore === undefined)).toEqual([]);
});

test('the main entry tells bundlers to ignore every import of a computed name', () => {
  const imports = [...reached().values()].flatMap(
    (code) => code.match(/(?<=(=>|await|return) import\()[^")]*\)/g) ?? [],
  );
  expect(imports).toEqual([expect.stringContaining('/* webpackIgnore: true */')]);
});

test('the main entry uses only import.meta.url, which bundlers provide', () => {
  const files = [...reached()].filter(([, code]) => /import\.meta(?!\.url)/.test(code));
  expect(files.map(([file]) => file)).toEqual([]);
});

test.each(['node', 'browser'])('hearsay/react for %s begins with the directive of a client component', (build) => {
  expect(readFileSync(join(ROOT, `dist/${build}/react.js`), 'utf8')).toMatch(/^"use client";/);
});

const FOR_PAGES = portableEntryPoints();
/** A bundler drops an unused file whole. Of a chunk, it keeps the few statements that it cannot prove to be pure. */
const LEFT_OVER_BYTES_MAX = 600;

/** Bundles all exports of these modules for a page. Rejects if one reaches a module of Node. */
const pageOf = (specifiers: readonly string[], options: BuildOptions = {}) =>
  build({
    stdin: { contents: specifiers.map((each) => `export * from '${each}';`).join('\n'), resolveDir: ROOT },
    absWorkingDir: ROOT,
    bundle: true,
    minify: true,
    platform: 'browser',
    format: 'esm',
    target: 'es2022',
    external: OPTIONAL,
    logLevel: 'silent',
    ...options,
    metafile: true,
    write: false,
  });

async function gzipBytesInPage(specifier: string): Promise<number> {
  const { outputFiles } = await pageOf([specifier]);
  return gzipSync(outputFiles[0]?.contents ?? '').length;
}

test.each(FOR_PAGES)(
  '%s costs a page about as much as its sources would, and needs nothing of Node',
  async (name, path) => {
    const [shipped, sources] = await Promise.all([gzipBytesInPage(name), gzipBytesInPage(`./${path}`)]);
    expect(shipped).toBeLessThanOrEqual(sources + LEFT_OVER_BYTES_MAX);
  },
);

test.each(FOR_PAGES)('%s needs nothing of Node in a bundler that does not ask for `browser`', async (name) => {
  const { metafile } = await pageOf([name], { platform: 'neutral' });
  const inputs = Object.entries(metafile.inputs);
  expect(inputs.map(([file]) => file)).toContain(`dist/node/${name.slice('hearsay/'.length)}.js`);
  // An import of Node that is dynamic or unused need not fail the build.
  const external = inputs.flatMap(([, { imports }]) => imports.filter((each) => each.external));
  expect(external.filter(({ path }) => isBuiltin(path))).toEqual([]);
});

test('a page takes all entry points from one build, and its bundler has no warnings', async () => {
  const { metafile, warnings } = await pageOf(['hearsay', ...FOR_PAGES.map(([name]) => name)]);
  expect(Object.keys(metafile.inputs).filter((file) => !file.startsWith('dist/browser/'))).toEqual(['<stdin>']);
  expect(warnings).toEqual([]);
});

test('a page has the code for collections over HTTP only if it calls collection()', async () => {
  const hasRemoteCode = async (contents: string): Promise<boolean> => {
    const { outputFiles } = await pageOf([], { stdin: { contents, resolveDir: ROOT } });
    return outputFiles[0]!.text.includes('An insert with an idempotencyKey needs an id');
  };
  const withHooks = `
    export * from 'hearsay/react';
    export * from 'hearsay/accounts';
    export { defineCollection, queryAcross } from 'hearsay/collections';`;
  expect(await hasRemoteCode(withHooks)).toBe(false);
  expect(await hasRemoteCode("export { collection } from 'hearsay/collections';")).toBe(true);
});

test("the app's bundler decides whether a page warns its developer", async () => {
  const { outputFiles } = await pageOf(['hearsay/collections'], { define: { 'process.env.NODE_ENV': 'appMode' } });
  expect(outputFiles[0]?.text).toContain('appMode!=="production"');
});
