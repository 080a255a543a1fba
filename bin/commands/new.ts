/**
 * `hearsay new`: creates an app from a copy of one of the examples.
 *
 * The app gets a tarball of the running hearsay in vendor/ and depends on that file. So it installs however hearsay was
 * obtained, and keeps installing after that copy is gone. The command itself downloads nothing.
 *
 * examples/frameworks has only those files of the to-do app that differ in Vue and Svelte. They replace React's.
 *
 * Invariant: no existing file is changed. If a write fails, the files that were written are removed.
 */
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { basename, dirname, join, resolve } from 'node:path';
import { EXIT, Failure, usageFailure } from '../output/failure.ts';
import { oneLine, print, printJson } from '../output/output.ts';
import { filesIn, tarballOf } from '../system/tarball.ts';

export interface NewOptions {
  /** A directory of examples/. Its store has the same name. */
  readonly template: string;
  /** `react`, or a directory of examples/frameworks. */
  readonly framework?: string;
  readonly json?: boolean;
}

type Files = ReadonlyMap<string, string | Buffer>;

type Manifest = Record<'scripts' | 'dependencies' | 'devDependencies', Record<string, string>>;

/** The longest name of a store. */
const NAME_LENGTH_MAX = 64;

/** npm leaves .gitignore out of packages, so it cannot come from the example. */
const GITIGNORE = 'node_modules/\ndist/\n.hearsay*/\n*.key\n';

/**
 * The dependencies that have an install script. npm 12 warns about a script that the app does not list, and pnpm fails.
 * Each script compiles a native addon, and only if its package has no binary for the machine.
 */
const ALLOWED_SCRIPTS = { bufferutil: true, lmdb: true, 'msgpackr-extract': true };

/** pnpm reads its settings from this file, even in a project that is not a workspace. */
const PNPM_WORKSPACE = [
  '# For pnpm: which install scripts may run. npm reads `allowScripts` in package.json.',
  'allowBuilds:',
  ...Object.keys(ALLOWED_SCRIPTS).map((name) => `  ${name}: true`),
  '',
].join('\n');

/** Returns the file that opens the store, and the command that starts the app. Only the shop has no bundler. */
function layoutOf(template: string): { readonly opener: string; readonly start: string } {
  if (template === 'shop') return { opener: 'app/main.js', start: 'npm start' };
  return { opener: template === 'todo' ? 'src/store.ts' : 'src/main.tsx', start: 'npm run dev' };
}

export async function newApp(argument: string, { template, framework, json }: NewOptions): Promise<void> {
  // An empty value usually comes from an unset shell variable and must not mean the current directory.
  if (argument === '') throw usageFailure('The directory name is empty.', 'Pass a name, as in: hearsay new my-app');
  if (framework !== undefined) checkFramework(template, framework);
  const dir = resolve(argument);
  checkEmpty(dir);
  const name = nameOf(basename(dir));
  write(dir, await filesOf(template, framework ?? 'react', name));
  if (json) return printJson({ dir, name, template });
  const cd = dir === process.cwd() ? [] : [`cd ${oneLine(quotePath(argument))}`];
  await print(`Created ${name} in ${oneLine(dir)}. To start it:\n`);
  for (const command of [...cd, 'npm install', layoutOf(template).start]) await print(`  ${command}`);
}

function checkFramework(template: string, framework: string): void {
  if (template === 'todo' || (framework === 'react' && template !== 'shop')) return;
  throw usageFailure(
    `The template ${template} does not exist for ${framework}.`,
    'todo exists for react, vue and svelte. notes and team use react. shop uses no framework.',
  );
}

function checkEmpty(dir: string): void {
  try {
    if (readdirSync(dir).length === 0) return;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return;
    throw failure(dir, (error as Error).message, error);
  }
  throw failure(dir, 'the directory is not empty');
}

/** Returns a name that npm accepts and that needs no escaping anywhere: `Café Plan!` becomes `cafe-plan`. */
function nameOf(text: string): string {
  const words = text
    .normalize('NFKD')
    .replace(/\p{M}/gu, '')
    .toLowerCase()
    .match(/[a-z0-9]+/g);
  return words?.join('-').slice(0, NAME_LENGTH_MAX) ?? 'app';
}

async function filesOf(template: string, framework: string, name: string): Promise<Files> {
  const require = createRequire(import.meta.url);
  const root = dirname(require.resolve('hearsay/package.json'));
  const own = require('hearsay/package.json') as { version: string; files: string[] };
  const example = read(join(root, 'examples', template));
  const files =
    framework === 'react'
      ? example
      : replaceReact(example, framework, read(join(root, 'examples/frameworks', framework)));
  const { opener } = layoutOf(template);
  const tarball = `vendor/hearsay-${own.version}.tgz`;
  const manifest = manifestIn(files);
  const dependencies = { ...manifest.dependencies, hearsay: `file:${tarball}` };
  return new Map<string, string | Buffer>([
    ...files,
    [
      'package.json',
      `${JSON.stringify({ ...manifest, name, dependencies, allowScripts: ALLOWED_SCRIPTS }, null, 2)}\n`,
    ],
    ['pnpm-workspace.yaml', PNPM_WORKSPACE],
    // Apps take turns on one port, and so share an origin. Each needs a store of its own there.
    [opener, textIn(files, opener).replace(`name: '${template}'`, `name: '${name}'`)],
    ['.gitignore', GITIGNORE],
    [tarball, await tarballOf(root, own)],
  ]);
}

/** Returns the React app `app` with the files and packages of another framework, `overlay`, in the place of React's. */
function replaceReact(app: Files, framework: string, overlay: Files): Files {
  const [manifest, added] = [manifestIn(app), manifestIn(overlay)];
  for (const section of ['scripts', 'dependencies', 'devDependencies'] as const) {
    const kept = Object.entries(manifest[section]).filter(([name]) => !name.includes('react'));
    manifest[section] = { ...Object.fromEntries(kept), ...added[section] };
  }
  const title = framework.charAt(0).toUpperCase() + framework.slice(1);
  return new Map([
    ...[...app].filter(([path]) => !path.endsWith('.tsx')),
    ...overlay,
    ['package.json', JSON.stringify(manifest)],
    ['index.html', textIn(app, 'index.html').replace('main.tsx', 'main.ts')],
    ['tsconfig.json', textIn(app, 'tsconfig.json').replace(/ *"jsx":.*\r?\n/, '')],
    ['README.md', textIn(app, 'README.md').replace('React', title).replace('App.tsx', `App.${framework}`)],
  ]);
}

const read = (dir: string): Files => new Map(filesIn(dir).map((path) => [path, readFileSync(join(dir, path))]));

const textIn = (files: Files, path: string): string => String(files.get(path));

const manifestIn = (files: Files): Manifest => JSON.parse(textIn(files, 'package.json')) as Manifest;

function write(dir: string, files: Files): void {
  const created: string[] = [];
  try {
    for (const [path, content] of files) {
      const file = join(dir, path);
      const firstCreated = mkdirSync(dirname(file), { recursive: true });
      if (firstCreated !== undefined) created.push(firstCreated);
      writeFileSync(file, '', { flag: 'wx' });
      created.push(file);
      writeFileSync(file, content);
    }
  } catch (error) {
    for (const path of created) rmSync(path, { recursive: true, force: true });
    throw failure(dir, (error as Error).message, error);
  }
}

const failure = (dir: string, why: string, cause?: unknown): Failure =>
  new Failure(EXIT.failed, 'OutputFailed', `Cannot create an app in ${oneLine(dir)}: ${why}.`, {
    hint: 'Pass a new or empty directory that you can write to.',
    cause,
  });

/** Quotes a path for `cd`, in a POSIX shell or in PowerShell. */
function quotePath(path: string): string {
  const word = path.startsWith('-') ? `./${path}` : path;
  if (/^[\w./-]+$/.test(word)) return word;
  return `'${word.replaceAll("'", process.platform === 'win32' ? "''" : "'\\''")}'`;
}
