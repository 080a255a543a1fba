/** Apps made by `hearsay new`, installed without a download. */
import { execFile, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import { repository } from './package.ts';
import { later } from '../stores.ts';

type Manifest = Record<'dependencies' | 'devDependencies' | 'scripts', Record<string, string>>;

export const manifestOf = (dir: string): Manifest & { name: string; allowScripts: Record<string, boolean> } =>
  JSON.parse(readFileSync(join(dir, 'package.json'), 'utf8'));

/** Lists the packages in the package-lock.json of `dir` that have an install script. */
export function packagesWithScripts(dir: string): { name: string; isDev: boolean }[] {
  const { packages } = JSON.parse(readFileSync(join(dir, 'package-lock.json'), 'utf8')) as {
    packages: Record<string, { hasInstallScript?: boolean; dev?: boolean }>;
  };
  return Object.entries(packages)
    .filter(([, { hasInstallScript }]) => hasInstallScript === true)
    .map(([path, { dev }]) => ({ name: path.replace(/^.*node_modules\//, ''), isDev: dev === true }));
}

/** Unpacks the app's tarball of hearsay. Links the other packages that the two declare, and no more, to our own. */
export function installApp(app: string): void {
  const { dependencies, devDependencies } = manifestOf(app);
  const { hearsay = '', ...others } = dependencies;
  const own = join(app, 'node_modules', 'hearsay');
  mkdirSync(own, { recursive: true });
  execFileSync('tar', ['-xzf', join(app, hearsay.replace('file:', '')), '-C', own, '--strip-components=1']);
  for (const name of Object.keys({ ...others, ...devDependencies, ...manifestOf(own).dependencies })) {
    const link = join(app, 'node_modules', name);
    mkdirSync(dirname(link), { recursive: true });
    symlinkSync(join(repository, 'node_modules', name), link, 'junction');
  }
}

export const VITE = join(repository, 'node_modules', 'vite', 'bin', 'vite.js');

/** Vitest's NODE_ENV would turn a production build into a development one. */
export const appEnvironment = { ...process.env, NODE_ENV: undefined, NO_COLOR: '1' };

/** Runs a script of the app with our own tools, and returns its output. A failure has all of the output in its message. */
export async function npmRun(app: string, args: readonly string[], variables = {}): Promise<string> {
  const { stdout, stderr } = await npmOutputs(app, args, variables);
  if (args[0] === 'build' && stderr.includes('(!)')) throw new Error(`Vite warns:\n${stderr}`);
  return stdout;
}

/** Like `npmRun`, but also returns standard error. */
export function npmOutputs(
  app: string,
  args: readonly string[],
  variables = {},
): Promise<{ stdout: string; stderr: string }> {
  const PATH = [join(repository, 'node_modules', '.bin'), process.env['PATH']].join(delimiter);
  const options = { cwd: app, env: { ...appEnvironment, PATH, ...variables }, shell: process.platform === 'win32' };
  return promisify(execFile)('npm', ['run', '--silent', ...args], options).catch(
    (error: { stdout: string; stderr: string }) => {
      throw new Error(error.stdout + error.stderr, { cause: error });
    },
  );
}

/** Runs the app's `dev` script, or another command of Vite, on a free port. Resolves when Vite and the node both listen. */
export async function startDev(
  app: string,
  command: readonly string[] = [],
  variables = {},
): Promise<{ origin: string; nodePort: string }> {
  const args = [VITE, ...command, '--host', '127.0.0.1', '--port', '0'];
  const child = spawn(process.execPath, args, {
    cwd: app,
    env: { ...appEnvironment, ...variables },
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  const ended = once(child, 'exit');
  later(() => child.kill() && ended);
  let output = '';
  for await (const line of createInterface({ input: child.stdout })) {
    output += `${line}\n`;
    const [, origin] = /Local: +(\S+)\//.exec(output) ?? [];
    const [, nodePort] = /--url (\d+)/.exec(output) ?? [];
    if (origin !== undefined && nodePort !== undefined) return { origin, nodePort };
  }
  throw new Error(`Vite ended:\n${output}`);
}
