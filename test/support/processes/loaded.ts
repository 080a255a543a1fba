/** Finds out which code a process loads from the bundle and from other packages. */
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join, relative, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { repository } from '../templates/package.ts';

export interface Listing {
  readonly status: number | null;
  readonly stderr: string;
  /** The URL of each loaded file, and the path of each source file in it. */
  readonly loaded: readonly string[];
}

/** Runs Node with these arguments in the repository, where `hearsay` resolves to the bundle. */
export function runAndList(args: readonly string[]): Listing {
  const { status, stderr } = spawnSync(process.execPath, ['--import', LOADED, ...args], {
    cwd: repository,
    encoding: 'utf8',
  });
  const urls = new Set(Array.from(stderr.matchAll(/^loaded (file:.*)/gm), ([, url = '']) => url));
  return { status, stderr, loaded: [...urls].flatMap((url) => [url, ...sourcesIn(fileURLToPath(url))]) };
}

/** The source files that were bundled into a file of dist. Paths are relative to the repository. */
export function sourcesIn(file: string): string[] {
  const read = <Json>(path: string): Json => JSON.parse(readFileSync(path, 'utf8')) as Json;
  const dist = join(repository, 'dist');
  const sources = existsSync(`${file}.map`)
    ? read<{ sources: string[] }>(`${file}.map`).sources.map((path) => join(dirname(file), path))
    : (read<Record<string, string[]>>(join(dist, 'node-sources.json'))[slashed(relative(dist, file))] ?? []);
  return sources.map((path) => slashed(relative(repository, path))).filter((path) => !path.includes('node_modules/'));
}

const slashed = (path: string): string => path.replaceAll(sep, '/');

/** Says what is loaded, on standard error: a module that is imported before the program. */
const LOADED = `data:text/javascript,${encodeURIComponent(`
  import { createRequire, register } from 'node:module';
  import { pathToFileURL } from 'node:url';
  // The hook below does not see what is loaded with require.
  const { cache } = createRequire(process.execPath);
  process.on('exit', () => Object.keys(cache).forEach((path) => console.error('loaded ' + pathToFileURL(path))));
  register('data:text/javascript,' + encodeURIComponent(\`
    import { writeSync } from 'node:fs';
    export async function load(url, context, next) {
      writeSync(2, 'loaded ' + url + '\\\\n');
      return next(url, context);
    }
  \`));
`)}`;
