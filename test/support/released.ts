/**
 * Builds the last release from the repository's history, if that is available. The build goes into a temporary
 * directory and uses the installed packages. Nothing is stored in the repository.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { FIXTURES } from './release.ts';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));

export interface Released {
  readonly version: string;
  readonly commit: string;
}

interface Manifest {
  readonly dependencies: Readonly<Record<string, string>>;
}

const git = (...args: string[]): string =>
  execFileSync('git', ['-C', ROOT, ...args], { encoding: 'utf8', stdio: ['ignore', 'pipe', 'pipe'] }).trim();

/** Git's output, or undefined if git fails or is not installed. */
function ask(...args: string[]): string | undefined {
  try {
    return git(...args);
  } catch {
    return undefined;
  }
}

export const hasCommit = (commit: string): boolean =>
  ask('rev-parse', '--show-cdup') === '' && ask('cat-file', '-e', `${commit}^{commit}`) !== undefined;

/**
 * The last release, by its tag or by the list in test/fixtures. A string gives the reason why it cannot be built here.
 */
export function lastRelease(): Released | string {
  // This also catches a directory inside another repository.
  if (ask('rev-parse', '--show-cdup') !== '') return 'there is no history of this repository here';
  // If this commit is a release itself, take the previous one.
  const tag = ask('describe', '--tags', '--abbrev=0', '--match', 'v[0-9]*', 'HEAD^');
  if (tag !== undefined) return built({ version: tag.slice(1), commit: git('rev-parse', `${tag}^{commit}`) });
  const releases = JSON.parse(readFileSync(`${FIXTURES}/releases.json`, 'utf8')) as Record<string, string>;
  const [version, commit] = Object.entries(releases).at(-1) as [string, string];
  if (!hasCommit(commit))
    return `the commit of version ${version} is not in this clone (git fetch --unshallow brings it)`;
  return built({ version, commit });
}

const minorOf = (version = ''): string => version.replace(/\.\d+$/, '');

/** Checks that the packages that the release was made with are installed, apart from their patch versions. */
function built(release: Released): Released | string {
  const theirs = JSON.parse(git('show', `${release.commit}:package.json`)) as Manifest;
  for (const [name, version] of Object.entries(theirs.dependencies)) {
    const manifest = join(ROOT, 'node_modules', name, 'package.json');
    const installed = existsSync(manifest) ? (JSON.parse(readFileSync(manifest, 'utf8')) as { version: string }) : null;
    if (minorOf(installed?.version) !== minorOf(version))
      return `version ${release.version} was made with ${name} ${version}, and ${installed?.version ?? 'none'} is installed`;
  }
  return release;
}

/**
 * Compiles the release into the empty `dir`, which takes some seconds. It skips the type check, which ran at the
 * release. Returns the URL of its main entry point.
 */
export function buildRelease({ commit }: Pick<Released, 'commit'>, dir: string): string {
  const archive = execFileSync('git', ['-C', ROOT, 'archive', '--format=tar', commit], {
    maxBuffer: 256 * 1024 * 1024,
  });
  execFileSync('tar', ['-x', '-C', dir], { input: archive });
  symlinkSync(join(ROOT, 'node_modules'), join(dir, 'node_modules'), 'junction');
  // The bundle embeds these builds, which may be empty here.
  for (const name of ['browser', 'console']) mkdirSync(join(dir, 'dist', name), { recursive: true });
  const command = existsSync(join(dir, 'bundling/node.ts'))
    ? 'node_modules/rolldown/bin/cli.mjs -c bundling/node.ts'
    : 'node_modules/typescript/bin/tsc -p tsconfig.build.json --noCheck --declaration false --declarationMap false';
  execFileSync(process.execPath, command.split(' '), { cwd: dir, stdio: 'pipe' });
  return pathToFileURL(createRequire(join(dir, 'package.json')).resolve('hearsay')).href;
}
