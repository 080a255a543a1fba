/**
 * `hearsay lock NAME -- COMMAND`: runs a command while holding a lease, like flock.
 *
 * Without a terminal, the command gets a process group of its own, so that signals also reach its children. On a
 * terminal it stays in this group, because it could not use the terminal otherwise.
 *
 * Known limit: if this process is killed with SIGKILL, the command keeps running and the lease expires.
 */
import { type ChildProcess, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { constants, hostname } from 'node:os';
import { join } from 'node:path';
import { isatty } from 'node:tty';
import spawn from 'cross-spawn';
import type { HeldLock } from '../../src/api/client/index.ts';
import { connect, type NodeAddress } from '../access/client.ts';
import { dataOf } from '../access/source.ts';
import { EXIT, Failure } from '../output/failure.ts';
import { oneLine } from '../output/output.ts';
import { stopSignals } from '../system/platform.ts';

/** Durations are in ms. */
export interface LockOptions extends NodeAddress {
  readonly space?: string;
  readonly nonblock?: boolean;
  readonly wait?: number;
  readonly conflictExitCode?: number;
  readonly ttl?: number;
  readonly killAfter?: number;
  readonly owner?: string;
}

const TTL_MS = 10_000;
/** A holder stops trusting its lease 10% before it can expire. SIGKILL comes halfway through that margin. */
const KILL_SHARE = 0.05;

const isWindows = process.platform === 'win32';
const SIGNALS: readonly NodeJS.Signals[] = [
  ...stopSignals(),
  ...(isWindows ? [] : (['SIGQUIT', 'SIGUSR1', 'SIGUSR2'] as const)),
];
/** A terminal sends these to the command itself. */
const FROM_TERMINAL: ReadonlySet<string> = new Set(['SIGINT', 'SIGQUIT', 'SIGBREAK']);

/** The exit code of a process that a signal ended, as in a shell. */
const codeOf = (signal: NodeJS.Signals): number => 128 + constants.signals[signal];

export async function lock(name: string, command: readonly string[], options: LockOptions): Promise<void> {
  const { nonblock = false, wait, conflictExitCode = EXIT.lostComparison, ttl = TTL_MS } = options;
  const { killAfter = ttl * KILL_SHARE, owner = `${hostname()}:${process.pid}` } = options;
  const waiting = new AbortController();
  let handle = (signal: NodeJS.Signals): void => waiting.abort(signal);
  for (const signal of SIGNALS) process.on(signal, () => handle(signal));
  const holding = (held: HeldLock): Promise<number> => {
    const running = run(command, held, killAfter);
    handle = running.pass;
    return running.exitCode;
  };
  try {
    const settings = { ttlMs: ttl, owner, ifAvailable: nonblock, timeoutMs: wait, signal: waiting.signal };
    process.exitCode = await dataOf(connect(options), options.space).lock(name, holding, settings);
  } catch (error) {
    if (waiting.signal.aborted) return void (process.exitCode = codeOf(waiting.signal.reason as NodeJS.Signals));
    const { code, message } = error as { code?: string; message: string };
    if (code === 'LeaseLost') {
      const text = `The lock '${oneLine(name)}' was lost, so the command was stopped or did not finish under it.`;
      throw new Failure(EXIT.leaseLost, code, text, { hint: 'See: hearsay agreement status', cause: error });
    }
    if (code === 'OutcomeUnknown') {
      const text = `The voters did not answer, so the command was not run. If they granted '${oneLine(name)}', it expires.`;
      throw new Failure(EXIT.outcomeUnknown, code, text, { hint: 'See: hearsay agreement status', cause: error });
    }
    if (code !== 'LockHeld' && code !== 'Timeout') throw error;
    // A short wait can end before the node has given up on the voters.
    if (code === 'Timeout' && (await lacksMajority(options))) {
      const text = `No majority of the voters is available, so it is unknown whether '${oneLine(name)}' is held.`;
      throw new Failure(EXIT.noMajority, 'NoMajority', text, { hint: 'See: hearsay agreement status', cause: error });
    }
    // With exit code 0, a held lock is expected, and cron would mail any output.
    if (conflictExitCode !== EXIT.ok) throw new Failure(conflictExitCode, code, message, { cause: error });
  }
}

/** False if the node does not tell. */
async function lacksMajority(options: LockOptions): Promise<boolean> {
  const status = await connect(options)
    .status()
    .catch(() => undefined);
  return status?.agreement?.state === 'unavailable';
}

interface Running {
  readonly exitCode: Promise<number>;
  readonly pass: (signal: NodeJS.Signals) => void;
}

function run([program = '', ...args]: readonly string[], held: HeldLock, killAfterMs: number): Running {
  const hasTerminal = [0, 1, 2].some((fd) => isatty(fd));
  const hasGroup = !hasTerminal && !isWindows;
  const child = launch(program, args, held, hasGroup);
  let hasEnded = false;
  const send = (signal: NodeJS.Signals): void => {
    if (child.pid === undefined || hasEnded) return;
    try {
      // The pid of a process that has exited may belong to another one.
      if (isWindows && child.exitCode === null && child.signalCode === null) killTree(child.pid);
      if (hasGroup) process.kill(-child.pid, signal);
      else child.kill(signal);
    } catch {
      // The command has just exited, or runs as another user.
    }
  };
  let killing: NodeJS.Timeout | undefined;
  const stop = (): void => {
    send('SIGTERM');
    killing = setTimeout(() => send('SIGKILL'), killAfterMs);
  };
  held.signal.addEventListener('abort', stop, { once: true });

  async function exitCode(): Promise<number> {
    try {
      const [code, signal] = (await once(child, 'exit')) as [number | null, NodeJS.Signals];
      // Its children may have ignored SIGTERM.
      if (held.signal.aborted) send('SIGKILL');
      return code ?? codeOf(signal);
    } catch (error) {
      throw cannotRun(program, error);
    } finally {
      hasEnded = true;
      clearTimeout(killing);
      held.signal.removeEventListener('abort', stop);
    }
  }

  const pass = (signal: NodeJS.Signals): void => {
    if (!hasTerminal || !FROM_TERMINAL.has(signal)) send(signal);
  };
  return { exitCode: exitCode(), pass };
}

/** On Windows, many programs are batch files, such as npm. cross-spawn runs those in cmd.exe, and escapes their arguments. */
function launch(program: string, args: readonly string[], { token }: HeldLock, hasGroup: boolean): ChildProcess {
  try {
    const env = { ...process.env, HEARSAY_LOCK_TOKEN: String(token) };
    return spawn(program, args, { stdio: 'inherit', env, detached: hasGroup });
  } catch (error) {
    throw cannotRun(program, error);
  }
}

/** Ends a process and its descendants on Windows. Ending only cmd.exe would leave a batch file's program running. */
function killTree(pid: number): void {
  const taskkill = join(process.env['SystemRoot'] ?? 'C:\\Windows', 'System32', 'taskkill.exe');
  spawnSync(taskkill, ['/pid', String(pid), '/t', '/f'], { stdio: 'ignore', timeout: 5_000 });
}

function cannotRun(program: string, error: unknown): Failure {
  const isMissing = (error as NodeJS.ErrnoException).code === 'ENOENT';
  const why = isMissing ? 'no such program' : (error as Error).message;
  const hint = `The command runs without a shell. To use one: hearsay lock NAME -- ${isWindows ? 'cmd /c "…"' : "sh -c '…'"}`;
  return new Failure(isMissing ? 127 : 126, 'CommandFailed', `Cannot run '${oneLine(program)}': ${why}.`, { hint });
}
