/** Reads the inputs of a build from the `exports` of package.json, so that no entry point is listed twice. */
import { fileURLToPath } from 'node:url';
import manifest from '../package.json' with { type: 'json' };

/** Returns the absolute path of a file of the repository. */
export const pathOf = (file: string): string => fileURLToPath(new URL(`../${file}`, import.meta.url));

/** Maps each file that is exported under `condition` to its source. A file is named relative to `dir`, and without `.js`. */
export function entryPointsFor(condition: 'browser' | 'default', dir: string): Record<string, string> {
  const entryPoints: Record<string, string> = {};
  for (const target of Object.values(manifest.exports)) {
    if (typeof target === 'string') continue;
    const files: { browser?: string; default: string } = target;
    const name = files[condition]?.slice(dir.length, -'.js'.length);
    if (name !== undefined) entryPoints[name] = pathOf(target.types.replace(/\.\/dist\/types\/(.*)\.d/, '$1'));
  }
  return entryPoints;
}
