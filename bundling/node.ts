/**
 * dist/node and dist/bin: every entry point of package.json, and the `hearsay` command. They are one build, so that a process has one
 * copy of each module.
 *
 * Node takes as long to load a file as to parse 15 kB of it. What `import 'hearsay'` needs is therefore in four chunks. By default, the
 * bundler would make about a hundred, one for each set of entry points and dynamic imports that share code.
 */
import { type ChunkingContext, defineConfig, type Plugin } from 'rolldown';
import manifest from '../package.json' with { type: 'json' };
import { embeddedBuilds } from './embedded-builds.ts';
import { entryPointsFor, pathOf } from './entry-points.ts';

const entryPoints = entryPointsFor('default', './dist/');

const COMMAND = pathOf('bin/hearsay.ts');
/** It imports most of the store, which the other subcommands must not load. */
const SIMULATE = pathOf('bin/commands/simulate.ts');
const CLIENT = pathOf('src/api/client/index.ts');
/** `import 'hearsay'`, and how the Vite plugin opens a store. */
const STORE = ['src/index.ts', 'src/api/store/open.ts'].map(pathOf);
/** The entry points that run in any runtime. A bundler that does not ask for `browser` takes them from this build. */
const PORTABLE = Object.values(entryPointsFor('browser', './dist/browser/')).filter((id) => !STORE.includes(id));

/**
 * Returns the chunk of each module that `import 'hearsay'` loads. A chunk imports only those above it:
 *
 *     base      what the portable entry points need too, and also the HTTP client or the subcommands
 *     system    what else the subcommands need
 *     shared    what else the portable entry points need
 *     store     the rest
 *
 * `base` and `shared` have nothing of Node, and do not import `system`. An app's bundler drops their unused parts.
 */
function chunksOfStore(graph: ChunkingContext): Map<string, string> {
  const ends = new Set([...Object.values(entryPoints), ...STORE]);
  /** Does not go on from one entry point into another. */
  const reachedFrom = (roots: readonly string[], isFollowed: (dynamicImport: string) => boolean): Set<string> => {
    const reached = new Set(roots);
    for (const id of reached) {
      const { importedIds = [], dynamicallyImportedIds = [] } = graph.getModuleInfo(id) ?? {};
      for (const next of [...importedIds, ...dynamicallyImportedIds.filter(isFollowed)])
        if (!ends.has(next)) reached.add(next);
    }
    return reached;
  };
  const light = reachedFrom([COMMAND, CLIENT], (id) => id.startsWith(pathOf('bin/')) && id !== SIMULATE);
  const portable = reachedFrom(PORTABLE, () => true);
  const chunkOf = (id: string): string => {
    if (portable.has(id)) return light.has(id) ? 'base' : 'shared';
    return light.has(id) ? 'system' : 'store';
  };
  return new Map(
    Array.from(
      reachedFrom(STORE, () => false),
      (id) => [id, chunkOf(id)],
    ),
  );
}

let chunks: Map<string, string> | undefined;

/** Node would take longer to find and scan these than to parse them. They stay dependencies, so that `npm audit` knows of them. */
const BUNDLED = ['@noble/ciphers', 'msgpackr'];

const external = Object.keys({
  ...manifest.dependencies,
  ...manifest.optionalDependencies,
  ...manifest.peerDependencies,
}).filter((name) => !BUNDLED.includes(name));

/** Lists the source files of each output file, for the tests of what a process loads. The list is not in the package. */
const sourceLists: Plugin = {
  name: 'source-lists',
  generateBundle(_, bundle) {
    const lists = Object.values(bundle)
      .filter((file) => file.type === 'chunk')
      .map(({ fileName, modules }) => [fileName, Object.keys(modules).filter((id) => modules[id]?.renderedLength)]);
    this.emitFile({ type: 'asset', fileName: 'node-sources.json', source: JSON.stringify(Object.fromEntries(lists)) });
  },
};

export default defineConfig({
  input: { ...entryPoints, 'bin/hearsay': COMMAND },
  // With 'node', the bundler's helpers would import node:module, and the portable entry points use those helpers.
  platform: 'neutral',
  plugins: [embeddedBuilds, sourceLists],
  preserveEntrySignatures: 'allow-extension',
  external: [/^node:/, ...external.map((name) => new RegExp(`^${name}(/|$)`))],
  resolve: {
    conditionNames: ['node', 'import', 'default'],
    // The packages may be links to a directory elsewhere. Its path would change the hashes.
    symlinks: false,
  },
  transform: { target: 'es2023' },
  // An entry point keeps its 'use client'. test/quick/project/bundlers.test.ts checks that.
  checks: { moduleLevelDirective: false },
  output: {
    dir: 'dist',
    comments: { jsdoc: false },
    // With one character above U+00FF, V8 would keep the whole file in two bytes per character.
    charset: 'ascii',
    // The code is not minified, so a stack trace has the real names and leads to readable lines.
    sourcemap: false,
    // src/platform/builds.ts recognises the package by this directory. With the hash, a process whose package has been replaced
    // cannot load a chunk of another version.
    chunkFileNames: 'node/chunks/[name]-[hash].js',
    hashCharacters: 'hex',
    codeSplitting: {
      groups: [
        {
          debugName: 'store',
          name: (id, graph) => (chunks ??= chunksOfStore(graph)).get(id) ?? null,
          includeDependenciesRecursively: false,
        },
      ],
    },
  },
});
