/**
 * `hearsay new`: creates an app from a copy of one of the examples.
 *
 * The app gets a tarball of the running hearsay in vendor/ and depends on that file. So it installs however hearsay was
 * obtained, and keeps installing after that copy is gone. The command itself downloads nothing.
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
  readonly json?: boolean;
}

type Files = ReadonlyMap<string, string | Buffer>;

/** The longest name of a store. */
const NAME_LENGTH_MAX = 64;

/** npm leaves .gitignore out of packages, so it cannot come from the example. */
const GITIGNORE = 'node_modules/\ndist/\n.hearsay*/\n*.key\n';

/** Returns the file that opens the store, and the command that starts the app. Only the shop has no bundler. */
const layoutOf = (template: string): { readonly main: string; readonly start: string } =>
  template === 'shop' ? { main: 'app/main.js', start: 'npm start' } : { main: 'src/main.tsx', start: 'npm run dev' };

export async function newApp(argument: string, { template, json }: NewOptions): Promise<void> {
  // An empty value usually comes from an unset shell variable and must not mean the current directory.
  if (argument === '') throw usageFailure('The directory name is empty.', 'Pass a name, as in: hearsay new my-app');
  const dir = resolve(argument);
  checkEmpty(dir);
  const name = nameOf(basename(dir));
  write(dir, filesOf(template, name));
  if (json) return printJson({ dir, name, template });
  const cd = dir === process.cwd() ? [] : [`cd ${oneLine(quotePath(argument))}`];
  await print(`Created ${name} in ${oneLine(dir)}. To start it:\n`);
  for (const command of [...cd, 'npm install', layoutOf(template).start]) await print(`  ${command}`);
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

function filesOf(template: string, name: string): Files {
  const require = createRequire(import.meta.url);
  const root = dirname(require.resolve('hearsay/package.json'));
  const own = require('hearsay/package.json') as { version: string; files: string[] };
  const example = join(root, 'examples', template);
  const textOf = (path: string): string => readFileSync(join(example, path), 'utf8');
  const { main } = layoutOf(template);
  const tarball = `vendor/hearsay-${own.version}.tgz`;
  const manifest = JSON.parse(textOf('package.json')) as { dependencies: object };
  const dependencies = { ...manifest.dependencies, hearsay: `file:${tarball}` };
  return new Map<string, string | Buffer>([
    ...filesIn(example).map((path) => [path, readFileSync(join(example, path))] as const),
    ['package.json', `${JSON.stringify({ ...manifest, name, dependencies }, null, 2)}\n`],
    // Apps take turns on one port, and so share an origin. Each needs a store of its own there.
    [main, textOf(main).replace(`name: '${template}'`, `name: '${name}'`)],
    ['.gitignore', GITIGNORE],
    [tarball, tarballOf(root, own)],
  ]);
}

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
