/** Finds code at run time, also after an app's bundler has put hearsay into a file of its own. */
import { createRequire } from 'node:module';
import { pathToFileURL } from 'node:url';

/** The URL of the file that has this code. In CommonJS output, `import.meta` is empty. */
export const ownUrl = (): string => (import.meta.url as string | undefined) ?? pathToFileURL(__filename).href;

/**
 * Imports an optional package from node_modules. Bundlers cannot follow the import, which suits a package that loads
 * native code or WebAssembly from its own directory.
 *
 * Other optional packages should go into an app's bundle if they are installed. Import those by name, with `.catch` or in a
 * `try` block. esbuild accepts only then that a package is missing.
 */
export const importUnbundled = <Module>(name: string): Promise<Module> =>
  import(/* webpackIgnore: true */ /* @vite-ignore */ name) as Promise<Module>;

/** Loads a dependency of the hearsay that the app has installed. With pnpm, the app's own files cannot resolve it. */
export async function importInstalled<Module>(name: string): Promise<Module> {
  const manifest = createRequire(ownUrl()).resolve('hearsay/package.json');
  return createRequire(manifest)(name) as Module;
}
