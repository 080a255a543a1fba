/**
 * The package as users get it: packed into a tarball or cloned by npm, and installed in its own folder.
 *
 * It is built from a copy of the working tree. That keeps stale files in `dist` out, and does not disturb tests that
 * use `dist`.
 */
import { execFile } from 'node:child_process';
import { cpSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';

export const repository = fileURLToPath(new URL('../../..', import.meta.url));

/** An install from Git installs all development dependencies and builds, which takes five minutes on a busy, slow machine. */
const BUILD_MS = 900_000;

export interface Packed {
  /** The tarball. */
  readonly file: string;
  /** The paths in it, sorted. */
  readonly paths: readonly string[];
}

export interface Outcome {
  readonly succeeded: boolean;
  /** Standard output; what went to standard error is only in `all`. */
  readonly output: string;
  /** Its command line and all its output, to show after a failure. */
  readonly all: string;
}

/** Copies what belongs to the working tree to `copy`, without what was built or installed. */
export function copyTree(copy: string): void {
  const leftOut = /^(node_modules|\.git|\.hearsay|dist|coverage)$|^site.(node_modules|dist)$|\.tgz$/;
  cpSync(repository, copy, { recursive: true, filter: (source) => !leftOut.test(relative(repository, source)) });
}

/** Builds and packs the copy, by the same `prepack` that publishing runs. */
export async function pack(copy: string): Promise<Packed> {
  symlinkSync(join(repository, 'node_modules'), join(copy, 'node_modules'), 'junction');
  const output = await expectRun(copy, 'npm', ['pack', '--json', '--ignore-scripts=false'], BUILD_MS);
  const [result] = JSON.parse(output.slice(output.indexOf('['))) as [{ filename: string; files: { path: string }[] }];
  return { file: join(copy, result.filename), paths: result.files.map(({ path }) => path).toSorted() };
}

/** Makes a git repository of the copy, with one commit. Returns its URL for npm. */
export async function commit(copy: string): Promise<string> {
  const author = ['-c', 'user.name=test', '-c', 'user.email=test@localhost', '-c', 'commit.gpgsign=false'];
  await expectRun(copy, 'git', ['init', '--quiet']);
  await expectRun(copy, 'git', ['add', '--all']);
  await expectRun(copy, 'git', [...author, 'commit', '--quiet', '--no-verify', '--message', 'all of it']);
  return `git+file://${copy}`;
}

/** Makes an app in the folder `app` and installs `what` there. Returns why not, if the registry cannot be reached. */
export async function install(app: string, what: string, options: readonly string[]): Promise<string | undefined> {
  mkdirSync(app);
  writeFileSync(join(app, 'package.json'), JSON.stringify({ private: true, type: 'module' }));
  return npmInstall(app, [...options, what]);
}

/** Runs `npm install` in `app`. Returns why not, if the registry cannot be reached. */
export async function npmInstall(app: string, args: readonly string[]): Promise<string | undefined> {
  const quiet = ['--no-audit', '--no-fund', '--prefer-offline'];
  const patience = ['--fetch-retries=1', '--fetch-retry-mintimeout=1000', '--fetch-timeout=30000'];
  const { succeeded, all } = await run(app, 'npm', ['install', ...quiet, ...patience, ...args], BUILD_MS);
  if (succeeded) return undefined;
  const network = /^.*\b(ENOTFOUND|EAI_AGAIN|ECONN\w+|ETIMEDOUT|E\w+UNREACH|E\w*TIMEOUT|ERR_SOCKET_TIMEOUT)\b.*$/m;
  const reason = network.exec(all)?.[0];
  if (reason === undefined) throw new Error(all);
  return `the registry cannot be reached (${reason.trim()})`;
}

/** The command of one of our devDependencies. */
export function tool(name: string): string {
  return join(repository, 'node_modules', '.bin', name);
}

async function expectRun(cwd: string, command: string, args: readonly string[], timeoutMs?: number): Promise<string> {
  const { succeeded, output, all } = await run(cwd, command, args, timeoutMs);
  if (!succeeded) throw new Error(all);
  return output;
}

/** Runs a program until it exits, with any status. After `timeoutMs` it is killed, which counts as a failure. */
export function run(cwd: string, command: string, args: readonly string[], timeoutMs = 120_000): Promise<Outcome> {
  return new Promise((resolve) => {
    const limits = { timeout: timeoutMs, maxBuffer: 64 * 2 ** 20 };
    const env = {
      ...process.env,
      ...(command === 'npm' && { NODE_EXTRA_CA_CERTS: process.env['HEARSAY_TEST_CA_CERTS'] }),
    };
    const child = execFile(command, args, { cwd, env, ...limits }, (error, output, errors) => {
      const commandLine = [command, ...args].join(' ');
      const end = error === null ? '' : `\n${error.killed === true ? 'killed: it did not end' : `exit: ${error.code}`}`;
      resolve({ succeeded: error === null, output, all: `${commandLine}\n${output}${errors}${end}` });
    });
    child.stdin?.end();
  });
}
