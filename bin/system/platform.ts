/**
 * Differences between operating systems. A function that depends on the platform takes it as an argument, so it is
 * testable anywhere.
 */
import { relative } from 'node:path';
import type { Flags } from '../input/typed-flags.ts';
import { shellQuote } from '../formats/format.ts';

export { isLoopbackHost } from '../../src/platform/discovery/addresses.ts';

/**
 * Returns the signals that stop a node. Windows has no SIGTERM: it reports Ctrl-C, Ctrl-Break and a closing window as
 * SIGINT, SIGBREAK and SIGHUP. On other systems, SIGHUP means that the terminal has closed.
 */
export function stopSignals(platform: NodeJS.Platform = process.platform): readonly NodeJS.Signals[] {
  return platform === 'win32' ? ['SIGINT', 'SIGBREAK', 'SIGHUP'] : ['SIGINT', 'SIGTERM', 'SIGHUP'];
}

export interface OwnCommand {
  /** The command that starts another node. */
  readonly start: string;
  /** The prefix of every other command. */
  readonly client: string;
}

/** Returns how this program was invoked, for use in hints: `npm start`, `npx`, an installed command, or the script. */
export function ownCommand(
  env: NodeJS.ProcessEnv = process.env,
  script: string = process.argv[1] ?? 'hearsay',
  directory: string = process.cwd(),
  platform: NodeJS.Platform = process.platform,
): OwnCommand {
  const near = relative(directory, script);
  const path = near.startsWith('..') ? script : near;
  const file = `node ${platform !== 'win32' ? shellQuote(path) : path.includes(' ') ? `"${path}"` : path}`;
  // In PowerShell, `npm` is a script, and some versions of it lose the `--`.
  const npm = platform === 'win32' ? 'npm.cmd' : 'npm';
  if (env['npm_lifecycle_event'] === 'start') return { start: `${npm} start --`, client: file };
  if (env['npm_command'] === 'exec') return { start: 'npx hearsay start', client: 'npx hearsay' };
  return /\.[jt]s$/.test(script)
    ? { start: `${file} start`, client: file }
    : { start: 'hearsay start', client: 'hearsay' };
}

/** The flags whose loss matters. npm has no setting of these names, unlike `prefix`. */
const NOTICED_FLAGS =
  'lan new join dir host port serve alone rules backend authorize backups tls-cert tls-key key-file token-file';

/**
 * Returns the flags of `npm start` that npm took for its own settings, because no `--` reached it. A script may pass
 * one on itself, as in `--port $npm_config_port`. It is then in `typed`.
 */
export function flagsKeptByNpm(typed: Flags, env: NodeJS.ProcessEnv = process.env): string[] {
  if (env['npm_lifecycle_event'] !== 'start') return [];
  const isKept = (name: string): boolean => {
    const value = env[`npm_config_${name.replace('-', '_')}`];
    return value !== undefined && !(name in typed && (value === 'true' || typed[name]?.includes(value) === true));
  };
  return NOTICED_FLAGS.split(' ')
    .filter(isKept)
    .map((name) => `--${name}`);
}

/**
 * Whether the shell may re-encode standard output. PowerShell before 7.4 decodes redirected or piped output with the
 * console's code page.
 */
export const isRecoded = (isTerminal: boolean, platform: NodeJS.Platform = process.platform): boolean =>
  platform === 'win32' && !isTerminal;

export const urlOf = (host: string, port: number, isTls = false): string =>
  `${isTls ? 'https' : 'http'}://${host.includes(':') ? `[${host}]` : host}:${port}`;

/** Returns a command with an environment variable set, in the syntax of the platform's usual shell. */
export const withVariable = (
  name: string,
  value: string,
  command: string,
  platform: NodeJS.Platform = process.platform,
): string => (platform === 'win32' ? `$env:${name}='${value}'; ${command}` : `${name}=${value} ${command}`);
