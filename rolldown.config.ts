/** The bundles that `npm run build` makes after tsc has compiled the library. */

import { fileURLToPath } from 'node:url';
import { defineConfig } from 'rolldown';
import webConsole from './bundling/console.ts';
import node from './bundling/node.ts';

/**
 * dist/browser, which the package has for web pages and a node serves to them.
 *
 * All that a page loads at once is one file: names need not be the same in several, and what is compressed together is smaller.
 * What is imported dynamically has files of its own.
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

export default [browser, webConsole, node];
