/**
 * Starts and stops a user's command on Windows. Many programs there, such as npm, are batch files, which only cmd.exe
 * can run. Their arguments must arrive unchanged, so nothing in them may act as cmd.exe's syntax:
 *
 *     npm, run, a&b   ─▶   cmd /d /v:off /s /c ""C:\node\npm.cmd" run "a&b""
 *
 * Quotes protect neither `%` nor a line break, so those are refused.
 */
import { spawnSync } from 'node:child_process';
import { statSync } from 'node:fs';
import { win32 } from 'node:path';

/** The arguments of `spawn`. */
export interface Launch {
  readonly program: string;
  readonly args: readonly string[];
  readonly isVerbatim?: boolean;
}

/** Wraps a batch file in cmd.exe, and returns other commands unchanged. Throws if cmd.exe cannot pass an argument. */
export function windowsLaunch(
  { program, args }: Launch,
  env: NodeJS.ProcessEnv = process.env,
  exists: (path: string) => boolean = isFile,
): Launch {
  const file = candidatesOf(program, env).find(exists);
  if (file === undefined || !/\.(bat|cmd)$/i.test(file)) return { program, args };
  if ([file, ...args].some((word) => /[%\r\n]/.test(word)))
    throw new Error('it is a batch file, and cmd.exe would change a % or a line break in the command');
  const line = [quoted(file), ...args.map((arg) => (/^[\w./:\\@+-]+$/.test(arg) ? arg : quoted(arg)))].join(' ');
  return {
    program: systemProgram('cmd.exe', env),
    args: ['/d', '/v:off', '/s', '/c', `"${line}"`],
    isVerbatim: true,
  };
}

/** Ends a process and its descendants. Ending only cmd.exe would leave a batch file's program running. */
export function killTree(pid: number): void {
  const args = ['/pid', String(pid), '/t', '/f'];
  spawnSync(systemProgram('taskkill.exe', process.env), args, { stdio: 'ignore', timeout: 5_000 });
}

const systemProgram = (name: string, env: NodeJS.ProcessEnv): string =>
  win32.join(env['SystemRoot'] ?? 'C:\\Windows', 'System32', name);

const EXTENSIONS = ['.com', '.exe', '.bat', '.cmd'];

/** The paths that `program` can mean, in the order in which cmd.exe tries them. */
function candidatesOf(program: string, env: NodeJS.ProcessEnv): string[] {
  const hasExtension = EXTENSIONS.includes(win32.extname(program).toLowerCase());
  const names = hasExtension ? [program] : EXTENSIONS.map((extension) => program + extension);
  const searched = /[\\/:]/.test(program) ? [] : (env['PATH'] ?? '').replaceAll('"', '').split(';');
  return ['.', ...searched].flatMap((dir) => names.map((name) => win32.resolve(dir, name)));
}

/** A doubled quote keeps cmd.exe inside the quotes. Programs take a backslash before a quote for an escape. */
function quoted(word: string): string {
  const escaped = word.replace(/\\+(?="|$)/g, '$&$&').replaceAll('"', '""');
  return `"${escaped}"`;
}

function isFile(path: string): boolean {
  try {
    return statSync(path).isFile();
  } catch {
    return false;
  }
}
