/** The bundles that `npm run build` makes after tsc has compiled the library. */

import { fileURLToPath } from 'node:url';
import { defineConfig } from 'rolldown';
import webConsole from './bundling/console.ts';
import manifest from './package.json' with { type: 'json' };

/**
 * dist/browser, which the package has for web pages and a node serves to them.
 *
 * All that a page loads at once is one file: names need not be the same in several, and what is compressed together is smaller.
 * test/project/bundle-size.test.ts holds its size. What is imported dynamically has files of its own.
 */
const browser = defineConfig({
  input: { index: 'src/browser/index.ts' },
  platform: 'browser',
  transform: { target: 'es2022' },
  // By default, a constant from another module is inlined only in conditions.
  optimization: { inlineConst: { mode: 'all', pass: 3 } },
  resolve: {
    alias: {
      'msgpackr/index-no-eval': fileURLToPath(new URL('src/browser/msgpack.ts', import.meta.url)),
      '../../platform/telemetry/meter.ts': fileURLToPath(new URL('src/browser/meter.ts', import.meta.url)),
    },
    // The packages may be links to a directory elsewhere.
    symlinks: false,
  },
  output: {
    dir: 'dist/browser',
    cleanDir: true,
    minify: true,
    // The maps include the sources, because a node serves only this directory.
    sourcemap: true,
    comments: { legal: true, annotation: false, jsdoc: false },
    // src/api/http/static/files.ts knows by it what never changes.
    chunkFileNames: '[name]-[hash].js',
    hashCharacters: 'hex',
    codeSplitting: { groups: [{ name: 'store', tags: ['$initial'] }] },
  },
});

/** Each entry point of package.json: its file in dist, without `.js`, and its source. */
const entryPoints = Object.values(manifest.exports).flatMap((target) =>
  typeof target === 'string'
    ? []
    : [[target.default.slice('./dist/'.length, -'.js'.length), target.types.replace(/dist\/types\/(.*)\.d/, '$1')]],
);

const packages = Object.keys({
  ...manifest.dependencies,
  ...manifest.optionalDependencies,
  ...manifest.peerDependencies,
});

/**
 * dist/node and dist/bin: every entry point, and the `hearsay` command. Node takes longer to find and link hundreds of modules than to
 * open a store. They are one build, so that a process has one copy of each module.
 *
 * A chunk holds the modules that the same entry points need. An entry point that also runs in a page therefore imports nothing of Node.
 */
const node = defineConfig({
  input: { ...Object.fromEntries(entryPoints), 'bin/hearsay': './bin/hearsay.ts' },
  platform: 'node',
  external: packages.map((name) => new RegExp(`^${name}(/|$)`)),
  transform: { target: 'es2023' },
  // An entry point keeps its 'use client'. test/project/bundlers.test.ts checks that.
  checks: { moduleLevelDirective: false },
  output: {
    dir: 'dist',
    comments: { jsdoc: false },
    // The maps include the sources, which the package has in no other form.
    sourcemap: true,
    // Two levels below dist, where src/platform/builds.ts expects to be.
    chunkFileNames: 'node/chunks/[name].js',
  },
});

export default [browser, webConsole, node];
