/** Runs the compiled `hearsay` command in child processes, as a user does. `npm test` builds it first. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { dirname } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { type Outcome, runInReusedProcess } from './reused-process.ts';

const PROGRAM = fileURLToPath(new URL('../../../dist/bin/hearsay.js', import.meta.url));

/** Omits the variables that could change the output: colours, npm's launch variables, and the node's address. */
const environment = Object.fromEntries(
  Object.entries(process.env).filter(([name]) => !/^(npm_|NO_COLOR|FORCE_COLOR|HEARSAY_|NODE_)/.test(name)),
);

export type { Outcome };

export interface RunningOptions {
  readonly env?: Readonly<Record<string, string>> | undefined;
  readonly cwd?: string | undefined;
  /** A shell command to run before the program in the same shell, to set its resource limits. */
  readonly first?: string | undefined;
  /** A shell's command line to run instead of the program. */
  readonly line?: string | undefined;
  /** The path of another copy of the program. */
  readonly program?: string | undefined;
  /** Runs it on a terminal, made by util-linux's `script`. Both output streams then arrive on standard output. */
  readonly isOnTerminal?: boolean | undefined;
}

export interface RunOptions extends RunningOptions {
  readonly input?: string | Uint8Array;
  /** Starts a process for this command alone. Set it if the test is about the process, such as what it loads. */
  readonly isAlone?: boolean;
}

/** A loopback address other than the one that local-only nodes listen on. Only Linux has one by default. */
export const LAN_ADDRESS = process.platform === 'linux' ? '127.0.0.2' : '127.0.0.1';

/**
 * A preload script for programs that use LAN discovery. It presents loopback as the only network, and as a LAN. Test
 * traffic therefore stays on this machine, and no foreign node answers.
 */
const LOOPBACK_ALONE = `
  import os from 'node:os';
  import { syncBuiltinESMExports } from 'node:module';
  const [own] = Object.values(os.networkInterfaces()).flat().filter(({ address }) => address === '127.0.0.1');
  os.networkInterfaces = () => ({ lan: [{ ...own, address: '${LAN_ADDRESS}', internal: false }] });
  syncBuiltinESMExports();`;
const nodeArgs = (args: readonly string[]): string[] =>
  args.includes('--lan') || args.includes('--serve') || args[0] === 'doctor'
    ? ['--import', `data:text/javascript,${encodeURIComponent(LOOPBACK_ALONE)}`]
    : [];

function launch(args: readonly string[], given: RunningOptions = {}): ChildProcess {
  const { env, cwd, first, program = PROGRAM, isOnTerminal = false } = given;
  const options = { env: { ...environment, ...env }, cwd, stdio: 'pipe' } as const;
  const words = [...nodeArgs(args), program, ...args];
  if (isOnTerminal) {
    const line =
      given.line ?? [process.execPath, ...words].map((word) => `'${word.replaceAll("'", `'\\''`)}'`).join(' ');
    return spawn('script', ['-qec', `exec ${line}`, '/dev/null'], {
      ...options,
      env: { ...options.env, NO_COLOR: '1' },
    });
  }
  if (given.line !== undefined) return spawn('sh', ['-c', `exec ${given.line}`], options);
  if (first === undefined) return spawn(process.execPath, words, options);
  return spawn('sh', ['-c', `${first} && exec "$@"`, 'sh', process.execPath, ...words], options);
}

async function outcomeOf(child: ChildProcess): Promise<Outcome> {
  let out = '';
  let err = '';
  child.stdout?.setEncoding('utf8').on('data', (chunk: string) => void (out += chunk));
  child.stderr?.setEncoding('utf8').on('data', (chunk: string) => void (err += chunk));
  const [code, signal] = (await once(child, 'close')) as [number | null, NodeJS.Signals | null];
  return { code, signal, out, err };
}

/** The pause between polls with a command, because each start keeps a core busy. */
export const pause = (): Promise<void> => sleep(200);

/** These commands start other programs, or hold what only an exit releases, such as a directory. */
const WHOLE_PROCESS = /^(start|service|demo|simulate|shell|new|restore|compact|lock|mirror|doctor|backups)$/;
/** A directory that the command opens itself, a module of the app, or one of the process's own streams. */
const PROCESS_ARGUMENT = /^-$|^--dir\b|\.[cm]?[jt]sx?$|^\/dev\//;
/** Node or the bundle may read any other variable once, at its start. */
const PLAIN_VARIABLE = /^(HEARSAY_(URL|TOKEN|SPACE)|NO_COLOR)$/;

function needsOwnProcess(args: readonly string[], { env = {}, ...options }: RunOptions): boolean {
  return (
    process.env['HEARSAY_TEST_COMMANDS'] === 'alone' ||
    Boolean(options.isAlone || options.input?.length || options.isOnTerminal || options.first || options.program) ||
    WHOLE_PROCESS.test(args[0] ?? '') ||
    nodeArgs(args).length > 0 ||
    args.some((arg) => PROCESS_ARGUMENT.test(arg)) ||
    Object.keys(env).some((name) => !PLAIN_VARIABLE.test(name))
  );
}

/** Runs a command to its end. Most commands run in a process that has run others before, which saves its start. */
export function run(args: readonly string[], options: RunOptions = {}): Promise<Outcome> {
  const { input = '', env, cwd } = options;
  if (!needsOwnProcess(args, options))
    return runInReusedProcess(PROGRAM, { args, env: { ...environment, ...env }, cwd });
  const child = launch(args, options);
  child.stdin?.on('error', () => {});
  child.stdin?.end(input);
  return outcomeOf(child);
}

/** A command that runs until it is stopped. */
export class Running {
  readonly child: ChildProcess;
  /** Resolves when it has exited. */
  readonly end: Promise<Outcome>;
  readonly #lines: AsyncIterator<string>;
  readonly #errors: AsyncIterator<string>;

  constructor(args: readonly string[], options?: RunningOptions) {
    this.child = launch(args, options);
    // Read both streams from the start, so that lines are buffered until a test asks for them.
    this.#lines = linesOf(this.child.stdout);
    this.#errors = linesOf(this.child.stderr);
    this.end = outcomeOf(this.child);
  }

  /** The next line on standard output; undefined at its end. */
  async line(): Promise<string | undefined> {
    const { done, value } = await this.#lines.next();
    return done === true ? undefined : value;
  }

  /** The next line on standard error that holds `text`. */
  async errorLine(text: string): Promise<string> {
    for (;;) {
      const { done, value } = await this.#errors.next();
      if (done === true) throw new Error(`no line with '${text}'`);
      if (value.includes(text)) return value;
    }
  }

  stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<Outcome> {
    this.child.kill(signal);
    return this.end;
  }
}

function linesOf(stream: NodeJS.ReadableStream | null): AsyncIterator<string> {
  if (stream === null) throw new Error('the stream is not piped');
  return createInterface({ input: stream, crlfDelay: Number.POSITIVE_INFINITY })[Symbol.asyncIterator]();
}

export interface StartedNode extends Running {
  readonly url: string;
  readonly port: number;
  readonly node: string;
  /** The line that it prints once it listens. */
  readonly introduction: object;
}

/** Runs a command line that the program has printed, as a shell reads it. */
export function runPrinted(line: string, options: RunningOptions = {}): Running {
  const preload = `--import=data:text/javascript,${encodeURIComponent(LOOPBACK_ALONE).replaceAll("'", '%27')}`;
  const PATH = `${dirname(process.execPath)}:${process.env['PATH']}`;
  return new Running([], { ...options, env: { PATH, NODE_OPTIONS: preload, ...options.env }, line });
}

/** `hearsay start` on a free port; resolves when it listens. */
export async function startNode(args: readonly string[], options?: RunningOptions): Promise<StartedNode> {
  const running = new Running(['start', '--port', '0', '--json', ...args], options);
  const line = await running.line();
  if (line === undefined) throw new Error((await running.end).err);
  const introduction = JSON.parse(line) as { urls: [string]; port: number; node: string };
  const { urls, port, node } = introduction;
  return Object.assign(running, { url: urls[0], port, node, introduction });
}
