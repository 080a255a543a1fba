/**
 * Packs the running copy of hearsay into a tarball that npm can install.
 *
 * `npm pack` is not used because it would run the package's build scripts, which an installed copy cannot run, and
 * npm may not be the user's package manager.
 */
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { packTar } from 'modern-tar';

/** Left behind by installing, building or running an example. */
const GENERATED = /^(\..*|node_modules|dist|package-lock\.json)$/;

/** Lists the files at or below `path`, relative to `root` and with forward slashes. Skips generated files. */
export function filesIn(root: string, path = '.'): string[] {
  if (!existsSync(join(root, path))) return [];
  if (!statSync(join(root, path)).isDirectory()) return [path];
  return readdirSync(join(root, path))
    .filter((name) => !GENERATED.test(name))
    .toSorted()
    .flatMap((name) => filesIn(root, path === '.' ? name : `${path}/${name}`));
}

/** Returns the gzipped archive of the package in `root`, whose package.json is `manifest`. */
export async function tarballOf(root: string, manifest: { readonly files: readonly string[] }): Promise<Buffer> {
  // The package is already built, and npm warns about a dependency with a build script.
  const installed = JSON.stringify({ ...manifest, scripts: undefined, devDependencies: undefined }, null, 2);
  const paths = manifest.files.flatMap((path) => filesIn(root, path));
  const files = new Map(paths.map((path) => [path, readFileSync(join(root, path))]));
  const entries = [...files.set('package.json', Buffer.from(installed))].map(([path, body]) => ({
    // With a fixed time, the same package always has the same hash in an app's lockfile.
    header: { name: `package/${path}`, size: body.length, mtime: new Date(0) },
    body,
  }));
  return gzipSync(await packTar(entries));
}
