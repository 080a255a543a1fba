/**
 * The released commits, and their builds from the repository's history. test/fixtures/releases.json lists them, oldest first.
 *
 *     test.skipIf(!hasRelease(PREVIOUS))('…', async () => {
 *       const older = await buildRelease(PREVIOUS).load<typeof Hearsay>('hearsay');
 *
 * A build takes seconds, so all test files share it, in node_modules/.cache. It runs on the installed packages. Its folder is named
 * after all that it is made from, so it is never stale. It gets that name by a rename, so no worker sees half a build.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import RELEASED from '../../fixtures/releases.json' with { type: 'json' };
import { needs } from '../tools.ts';

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
const CACHE = join(ROOT, 'node_modules/.cache/hearsay/releases');

/** These were not released. They wrote test/fixtures/v0.1.0 and v0.3.0, so their data stays supported. */
const EARLY_BUILDS = {
  '0.1.0-early': '0d47ed4f27917388e2852b4e2ab8ff0fd21c53b4',
  '0.3.0-early': '842c669063cd0cad2792aac9e84e24791d660021',
};
const COMMITS = { ...RELEASED, ...EARLY_BUILDS };

export type Version = keyof typeof COMMITS;

/** The release that runs beside this one. */
export const PREVIOUS = '0.6.0' satisfies Version;

export interface Build {
  /** Holds the sources and dist/. Other tests use it too, so do not write there. */
  readonly dir: string;
  /** The URL of its main entry point. */
  readonly url: string;
  /** The path of its command, for the option `program` of cli-process.ts. It is built from 0.2.0 on. */
  readonly program: string;
  /** Imports entry points, such as `hearsay` and `hearsay/collections`. Returns their exports in one object. */
  load<Exports>(...names: readonly string[]): Promise<Exports>;
}

/** Whether this clone has the release's commit. Throws under CI if it does not. */
export function hasRelease(version: Version): boolean {
  const git = (...args: string[]) => spawnSync('git', ['-C', ROOT, ...args], { encoding: 'utf8' });
  // A copy of the tree may lie inside another repository.
  const isRoot = git('rev-parse', '--show-cdup').stdout?.trim() === '';
  const isPresent = isRoot && git('cat-file', '-e', `${COMMITS[version]}^{commit}`).status === 0;
  return needs(`the commit of release ${version} (run git fetch --unshallow)`, isPresent);
}

/** Writes the release's files into `dir`: all of them, or those under `paths`. */
export function extractRelease(version: Version, dir: string, paths: readonly string[] = []): void {
  const input = execFileSync('git', ['-C', ROOT, 'archive', COMMITS[version], ...paths], { maxBuffer: 2 ** 28 });
  execFileSync('tar', ['-x', '-C', dir], { input });
}

/** Returns the release's build for Node, and makes it if the cache lacks it. */
export function buildRelease(version: Version): Build {
  const inputs = createHash('sha256');
  for (const file of ['package-lock.json', 'test/support/releases/released.ts'])
    inputs.update(readFileSync(join(ROOT, file)));
  const dir = join(CACHE, `${COMMITS[version]}-${inputs.digest('hex').slice(0, 12)}`);
  if (!existsSync(dir)) publish(version, dir);
  return buildIn(dir);
}

/** Returns the build that a checkout has, by default this one. */
export function buildIn(dir = ROOT): Build {
  const urlOf = (name: string): string => pathToFileURL(createRequire(join(dir, 'package.json')).resolve(name)).href;
  return {
    dir,
    url: urlOf('hearsay'),
    program: join(dir, 'dist/bin/hearsay.js'),
    load: async (...names) =>
      Object.assign({}, ...(await Promise.all(names.map((name) => import(/* @vite-ignore */ urlOf(name)))))),
  };
}

function publish(version: Version, dir: string): void {
  mkdirSync(CACHE, { recursive: true });
  const unfinished = mkdtempSync(`${dir}-unfinished-`);
  try {
    extractRelease(version, unfinished);
    compile(unfinished);
    renameSync(unfinished, dir);
  } catch (error) {
    // Another worker may have finished the same build first. No lock is taken, because a killed worker would keep it.
    if (!existsSync(dir)) throw error;
  } finally {
    rmSync(unfinished, { recursive: true, force: true });
  }
}

/** Skips the type check, which ran at the release. */
function compile(dir: string): void {
  // The bundle embeds these builds, which may be empty here.
  for (const name of ['browser', 'console']) mkdirSync(join(dir, 'dist', name), { recursive: true });
  const command = existsSync(join(dir, 'bundling/node.ts'))
    ? 'rolldown/bin/cli.mjs -c bundling/node.ts'
    : 'typescript/bin/tsc -p tsconfig.build.json --noCheck --declaration false --declarationMap false';
  const [script = '', ...args] = command.split(' ');
  execFileSync(process.execPath, [join(ROOT, 'node_modules', script), ...args], { cwd: dir, stdio: 'pipe' });
}
