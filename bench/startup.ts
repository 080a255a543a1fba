/** Compares the startup time of trivial commands with that of an empty Node program. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { type Effort, type Figures, type Group, inTurns, type Row } from './harness.ts';

const ROUNDS_MIN = 11;
const PROGRAM = fileURLToPath(new URL('../bin/hearsay.js', import.meta.url));

export const startup: Group = { name: 'startup', run };

/** Nothing listens on the port of `get`, so it does all its work except waiting for a response. */
const COMMANDS: Readonly<Record<'node' | 'version' | 'get', readonly string[]>> = {
  node: ['-e', '0'],
  version: [PROGRAM, '--version'],
  get: [PROGRAM, 'get', 'x', '--url', 'http://127.0.0.1:1'],
};

async function* run({ rounds }: Effort): AsyncGenerator<Row> {
  const times = await startupTimes(Math.max(rounds, ROUNDS_MIN));
  for (const name of ['version', 'get'] as const) {
    yield {
      name: `hearsay ${name === 'version' ? '--version' : 'get, without an answer'}`,
      unit: 'ms',
      ours: times[name]['ms'] ?? Number.NaN,
      reference: { name: 'node -e 0', value: times.node['ms'] ?? Number.NaN },
      limit: { atMost: 3 },
    };
  }
}

/** The medians of alternating runs, so that other load on the machine affects all commands equally. */
const startupTimes = (rounds: number): Promise<Record<keyof typeof COMMANDS, Figures>> =>
  inTurns(rounds, {
    node: () => timeOf(COMMANDS.node),
    version: () => timeOf(COMMANDS.version),
    get: () => timeOf(COMMANDS.get),
  });

async function timeOf(args: readonly string[]): Promise<Figures> {
  const beginMs = performance.now();
  await once(spawn(process.execPath, args, { stdio: 'ignore' }), 'exit');
  return { ms: performance.now() - beginMs };
}
