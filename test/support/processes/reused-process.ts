/** Processes that run one `hearsay` command after another (command-child.mjs). Commands that overlap get a process each. */
import { type ChildProcess, fork } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import type { Socket } from 'node:net';
import { fileURLToPath } from 'node:url';

export interface Outcome {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
  readonly out: string;
  readonly err: string;
}

export interface Invocation {
  readonly args: readonly string[];
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly cwd: string | undefined;
}

const SCRIPT = fileURLToPath(new URL('command-child.mjs', import.meta.url));
const MARKER = randomUUID();
/** The length of a UUID, a space, an exit code and a line feed. */
const END_LENGTH_MAX = 41;
const END = new RegExp(`${MARKER} (\\d+)\\n$`);
/** Node never frees a module, and each command loads the entry file again. */
const COMMANDS_MAX = 200;
/** Each takes about 60 MB. */
const IDLE_MAX = 3;

interface Reused {
  readonly child: ChildProcess;
  commandCount: number;
}

const idle: Reused[] = [];

/** `program` must be the same in every call. */
export async function runInReusedProcess(program: string, invocation: Invocation): Promise<Outcome> {
  let reused = idle.pop();
  while (reused?.child.connected === false) reused = idle.pop();
  reused ??= start(program, invocation);
  const { child } = reused;
  setBusy(child, true);
  const outcome = await outcomeOf(child, invocation);
  setBusy(child, false);
  // The command prints a node's warning only once per process.
  const isSpent = ++reused.commandCount >= COMMANDS_MAX || outcome.err.includes('warning:');
  if (isSpent || idle.length >= IDLE_MAX) child.kill('SIGKILL');
  else idle.push(reused);
  return outcome;
}

function start(program: string, { env }: Invocation): Reused {
  const child = fork(SCRIPT, [program, MARKER], { env, execArgv: [], silent: true });
  child.stdin?.end();
  for (const stream of [child.stdout, child.stderr]) stream?.setEncoding('utf8');
  return { child, commandCount: 0 };
}

/** An idle process does not keep the test's process alive. It exits when that closes the channel. */
function setBusy(child: ChildProcess, isBusy: boolean): void {
  for (const handle of [child, child.channel, ...([child.stdout, child.stderr] as Socket[])])
    handle?.[isBusy ? 'ref' : 'unref']();
}

function outcomeOf(child: ChildProcess, invocation: Invocation): Promise<Outcome> {
  const texts = { out: '', err: '' };
  let openCount = 2;
  return new Promise((resolve, reject) => {
    const finish = (code: number | null, signal: NodeJS.Signals | null): void => {
      child.off('close', finish);
      for (const stream of [child.stdout, child.stderr]) stream?.removeAllListeners('data');
      resolve({ code, signal, ...texts });
    };
    const collect = (name: keyof typeof texts) => (chunk: string) => {
      texts[name] += chunk;
      const end = END.exec(texts[name].slice(-END_LENGTH_MAX));
      if (end === null) return;
      texts[name] = texts[name].slice(0, -end[0].length);
      if (--openCount === 0) finish(Number(end[1]), null);
    };
    child.stdout?.on('data', collect('out'));
    child.stderr?.on('data', collect('err'));
    child.once('close', finish);
    child.send(invocation, (error) => error && reject(error));
  });
}
