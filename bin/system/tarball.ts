/**
 * Packs the running copy of hearsay into a tarball that npm can install.
 *
 * `npm pack` is not used because it would run the package's build scripts, which an installed copy cannot run, and
 * npm may not be the user's package manager. The format is POSIX ustar.
 */
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';

const BLOCK_BYTES = 512;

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
export function tarballOf(root: string, manifest: { readonly files: readonly string[] }): Buffer {
  // The package is already built, and npm warns about a dependency with a build script.
  const installed = JSON.stringify({ ...manifest, scripts: undefined, devDependencies: undefined }, null, 2);
  const paths = manifest.files.flatMap((path) => filesIn(root, path));
  const files = new Map(paths.map((path) => [path, readFileSync(join(root, path))]));
  const blocks = [...files.set('package.json', Buffer.from(installed))].flatMap(([path, content]) => [
    headerOf(`package/${path}`, content.length),
    content,
    Buffer.alloc(-content.length & (BLOCK_BYTES - 1)),
  ]);
  return gzipSync(Buffer.concat([...blocks, Buffer.alloc(2 * BLOCK_BYTES)]));
}

function headerOf(path: string, bytes: number): Buffer {
  const header = Buffer.alloc(BLOCK_BYTES);
  const octal = (value: number, offset: number, digits: number): number =>
    header.write(value.toString(8).padStart(digits, '0'), offset);
  const slash = path.lastIndexOf('/');
  header.write(path.slice(slash + 1), 0, 100);
  octal(0o644, 100, 7); // mode
  octal(0, 108, 7); // owner
  octal(0, 116, 7); // group
  octal(bytes, 124, 11);
  octal(0, 136, 11); // modification time
  header.write('0', 156); // a regular file
  header.write('ustar\u000000', 257);
  header.write(path.slice(0, slash), 345, 155);
  // The checksum counts its own field as spaces.
  header.fill(' ', 148, 156);
  const checksum = header.reduce((sum, byte) => sum + byte, 0);
  octal(checksum, 148, 7);
  return header;
}
