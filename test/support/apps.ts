/** Apps made by `hearsay new`, installed without a download. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { createInterface } from 'node:readline';
import { repository } from './package.ts';
import { later } from './stores.ts';

type Manifest = Record<'dependencies' | 'devDependencies', Record<string, string>>;

export const manifestOf = (dir: string): Manifest & { name: string } =>
  JSON.parse(readFileSync(join(dir, 'package.json'), 'utf8'));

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
