import { symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build, type Plugin } from 'esbuild';
import { temporaryDir } from '../stores.ts';

/** Makes a compiled script import the bundle that is shipped, instead of the sources of `hearsay`. */
export const ON_BUNDLE: Plugin = {
  name: 'on-bundle',
  setup: (bundler) =>
    bundler.onResolve({ filter: /\/src\/index\.ts$/ }, () => ({
      path: new URL('../../../dist/node/index.js', import.meta.url).href,
      external: true,
    })),
};

/** Compiles a script of this folder into one file. A process that compiles TypeScript first takes half a second to start. */
export async function compileChild(name: string): Promise<string> {
  const dir = temporaryDir();
  const outfile = join(dir, `${name}.mjs`);
  await build({
    entryPoints: [fileURLToPath(new URL(`${name}.ts`, import.meta.url))],
    outfile,
    bundle: true,
    platform: 'node',
    format: 'esm',
    target: 'node20',
    packages: 'external',
    plugins: [ON_BUNDLE],
  });
  symlinkSync(fileURLToPath(new URL('../../../node_modules', import.meta.url)), join(dir, 'node_modules'), 'junction');
  return outfile;
}
