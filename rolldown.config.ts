/** The bundles that `npm run build` makes after tsc has compiled the library. */

import { fileURLToPath } from 'node:url';
import { defineConfig } from 'rolldown';
import webConsole from './bundling/console.ts';
import { required } from './bundling/required.ts';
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

/** What the command loads with `require`. The cipher is an ES module, so it is bundled instead. */
const packages = Object.keys({
  ...manifest.dependencies,
  ...manifest.optionalDependencies,
  ...manifest.peerDependencies,
}).filter((name) => name !== '@noble/ciphers');

/**
 * dist/bin, the `hearsay` command. Node takes longer to find and link hundreds of modules than most commands take to run, so the
 * command has its own copy of the library, in a few files. A `--rules` file that imports `hearsay` loads the other copy;
 * `instanceof HearsayError` matches the errors of both.
 */
const command = defineConfig({
  input: { hearsay: './bin/hearsay.ts' },
  platform: 'node',
  plugins: [required(packages)],
  transform: { target: 'es2023' },
  output: {
    dir: 'dist/bin',
    cleanDir: true,
    comments: { jsdoc: false },
    sourcemap: true,
    // The package has the sources.
    sourcemapExcludeSources: true,
    // Two levels below dist, where src/platform/builds.ts expects to be.
    chunkFileNames: 'chunks/[name].js',
  },
});

export default [browser, webConsole, command];
