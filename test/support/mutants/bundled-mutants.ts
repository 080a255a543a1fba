/**
 * Builds one bundle with many mutants. A patch replaces one expression by another, and a variable selects the active mutant.
 * So the bundle is built and warmed up once.
 */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { compileFunction } from 'node:vm';
import { build } from 'esbuild';

/** `file` is below src/, without its extension. */
export type Patch = readonly [file: string, expression: string, replacement: string];

interface Patched {
  readonly patches: readonly Patch[];
}

const root = fileURLToPath(new URL('../../..', import.meta.url));

/** The source of each file that a mutant changes, by its path. Throws if a patch does not apply exactly once. */
function patchedSources(mutants: readonly Patched[]): Map<string, string> {
  const sources = new Map<string, string>();
  for (const [number, { patches }] of mutants.entries())
    for (const [name, expression, replacement] of patches) {
      const path = join(root, 'src', `${name}.ts`);
      const parts = (sources.get(path) ?? readFileSync(path, 'utf8')).split(expression);
      if (parts.length !== 2) throw new Error(`A patch of ${name} applies ${parts.length - 1} times: ${expression}`);
      sources.set(path, parts.join(`(ACTIVE.number === ${number} ? (${replacement}) : (${expression}))`));
    }
  return sources;
}

/** Returns a function that activates one mutant, or none, and returns the exports of the file `entry`. */
export const bundleMutants = <Exports, Mutant extends Patched>(
  entry: string,
  mutants: readonly Mutant[],
): Promise<(mutant?: Mutant) => Exports> => bundleSources(entry, mutants, patchedSources(mutants));

/** Like `bundleMutants`, with sources that are patched already. In them, `ACTIVE.number` is an index of `mutants`. */
export async function bundleSources<Exports, Mutant>(
  entry: string,
  mutants: readonly Mutant[],
  sources: ReadonlyMap<string, string>,
): Promise<(mutant?: Mutant) => Exports> {
  const { outputFiles } = await build({
    absWorkingDir: root,
    entryPoints: [entry],
    bundle: true,
    packages: 'external',
    define: { 'import.meta.url': JSON.stringify(pathToFileURL(join(root, entry))) },
    write: false,
    platform: 'node',
    format: 'cjs',
    target: 'node20',
    logLevel: 'silent',
    plugins: [
      {
        name: 'mutants',
        setup: (bundler) =>
          bundler.onLoad({ filter: /\.ts$/ }, ({ path }) => {
            const contents = sources.get(path);
            return contents === undefined ? undefined : { contents, loader: 'ts' };
          }),
      },
    ],
  });
  const [module, active] = [{ exports: {} }, { number: -1 }];
  const run = compileFunction(`'use strict';${outputFiles[0]?.text}`, ['module', 'require', 'ACTIVE']);
  run(module, createRequire(import.meta.url), active);
  return (each) => {
    active.number = each === undefined ? -1 : mutants.indexOf(each);
    return module.exports as Exports;
  };
}
