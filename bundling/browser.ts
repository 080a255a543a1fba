/**
 * dist/browser: every entry point of package.json that has a `browser` export. They are one build, so that a page has one copy of each
 * module. An app's bundler reads these files, and a node serves them to pages without a bundler.
 *
 * What `import 'hearsay'` loads at once is in few chunks, because what is compressed together is smaller:
 *
 *     base64    a library of which a bundler cannot drop parts, but only the whole file
 *     shared    what the other entry points need too. A page's bundler drops the unused parts.
 *     store     the rest, which a page that uses only the HTTP client never loads
 */
import { type ChunkingContext, defineConfig } from 'rolldown';
import manifest from '../package.json' with { type: 'json' };
import { entryPointsFor, pathOf } from './entry-points.ts';

const STORE = pathOf('src/browser/index.ts');
/** The declarations of `hearsay` come from its source for Node, so the manifest does not lead to the one for pages. */
const entryPoints = { ...entryPointsFor('browser', './dist/browser/'), index: STORE };

/** Returns the chunk of each module that `import 'hearsay'` loads at once. */
function chunksOfStore(graph: ChunkingContext): Map<string, string> {
  const reachedFrom = (roots: readonly string[], followsDynamicImports: boolean): Set<string> => {
    const reached = new Set(roots);
    for (const id of reached) {
      const { importedIds = [], dynamicallyImportedIds = [] } = graph.getModuleInfo(id) ?? {};
      for (const next of [...importedIds, ...(followsDynamicImports ? dynamicallyImportedIds : [])]) reached.add(next);
    }
    return reached;
  };
  const otherEntryPoints = Object.values(entryPoints).filter((id) => id !== STORE);
  const shared = reachedFrom(otherEntryPoints, true);
  const chunkOf = (id: string): string => {
    if (/@exodus[/\\]bytes/.test(id)) return 'base64';
    return shared.has(id) ? 'shared' : 'store';
  };
  return new Map(Array.from(reachedFrom([STORE], false), (id) => [id, chunkOf(id)]));
}

let chunks: Map<string, string> | undefined;

export default defineConfig({
  input: entryPoints,
  platform: 'browser',
  external: Object.keys(manifest.peerDependencies).map((name) => new RegExp(`^${name}(/|$)`)),
  transform: {
    target: 'es2022',
    define: {
      // Left for the app's bundler to replace (src/app/collections/development.ts). By default it would become 'production'.
      'process.env.NODE_ENV': 'process.env.NODE_ENV',
      // Only Node reads it (src/platform/transport/sealed-http/dial.ts), and a bundler that makes a script would warn.
      'import.meta.url': 'undefined',
    },
  },
  // By default, a constant from another module is inlined only in conditions.
  optimization: { inlineConst: { mode: 'all', pass: 3 } },
  // An entry point keeps its 'use client'. test/quick/project/bundlers.test.ts checks that.
  checks: { moduleLevelDirective: false },
  resolve: {
    alias: {
      '../../platform/telemetry/meter.ts': pathOf('src/browser/platform/meter.ts'),
      '../../../platform/system/target.ts': pathOf('src/browser/platform/target.ts'),
    },
    // The packages may be links to a directory elsewhere.
    symlinks: false,
  },
  output: {
    dir: 'dist/browser',
    cleanDir: true,
    minify: true,
    // A stack trace needs the names, files and lines. The text of the sources would triple the maps.
    sourcemap: true,
    sourcemapExcludeSources: true,
    // The annotations tell an app's bundler which calls it may drop.
    comments: { legal: true, annotation: true, jsdoc: false },
    // src/api/http/static/files.ts knows by it what never changes.
    chunkFileNames: '[name]-[hash].js',
    hashCharacters: 'hex',
    codeSplitting: {
      // A group takes its modules' dependencies along, unless an earlier group has them.
      groups: ['base64', 'shared', 'store'].map((name) => ({
        debugName: name,
        name: (id, graph) => ((chunks ??= chunksOfStore(graph)).get(id) === name ? name : null),
      })),
    },
  },
});
