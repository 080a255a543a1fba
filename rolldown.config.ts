/** The bundles that `npm run build` makes after tsc has compiled the library. */

import { fileURLToPath } from 'node:url';
import { type ChunkingContext, defineConfig } from 'rolldown';
import webConsole from './bundling/console.ts';
import node from './bundling/node.ts';

const STORE = fileURLToPath(new URL('src/browser/index.ts', import.meta.url));

let storeModules: Set<string> | undefined;

/** Returns the modules that `import '/hearsay/index.js'` loads at once. */
function modulesOfStore(graph: ChunkingContext): Set<string> {
  const reached = new Set([STORE]);
  for (const id of reached) for (const next of graph.getModuleInfo(id)?.importedIds ?? []) reached.add(next);
  return reached;
}

/**
 * dist/browser, which the package has for web pages and a node serves to them.
 *
 * All that a page loads at once is one file: names need not be the same in several, and what is compressed together is smaller.
 * What is imported dynamically has files of its own. The other entry points are for pages without a bundler. They are part of the
 * same build, so that a page has one copy of each module.
 */
const browser = defineConfig({
  input: {
    index: STORE,
    collections: 'src/app/collections/index.ts',
    live: 'src/app/live/index.ts',
    files: 'src/app/files/index.ts',
    accounts: 'src/app/accounts/index.ts',
  },
  platform: 'browser',
  transform: { target: 'es2022' },
  // By default, a constant from another module is inlined only in conditions.
  optimization: { inlineConst: { mode: 'all', pass: 3 } },
  resolve: {
    alias: {
      'msgpackr/index-no-eval': fileURLToPath(new URL('src/browser/platform/msgpack.ts', import.meta.url)),
      '../../platform/telemetry/meter.ts': fileURLToPath(new URL('src/browser/platform/meter.ts', import.meta.url)),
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
    codeSplitting: {
      groups: [
        {
          debugName: 'store',
          name: (id, graph) => ((storeModules ??= modulesOfStore(graph)).has(id) ? 'store' : null),
        },
      ],
    },
  },
});

export default [browser, webConsole, node];
