/**
 * For app authors: runs an app's locks, workers and agreed keys on a simulated cluster with faults.
 * docs/backend/AGREEMENT.md has an example. The voters and the handles are real. Time, the network and disks are simulated.
 */
import { hasCode, HearsayError } from '../../../crdts/errors/error.ts';
import { coordinate } from '../../runtime/coordination/coordination.ts';
import { SimulationFailure } from '../kit/failure.ts';
import { catchingRejections } from '../kit/rejections.ts';
import { formatTrace } from '../kit/series.ts';
import type { Random } from '../kit/random.ts';
import type { Client, Handles } from './client.ts';
import { Faults, PASSING_FAULTS } from './faults.ts';
import { shortened } from './simulate.ts';
import { World } from './world.ts';

/** One simulated process of an app. It must await only these functions: real timers and I/O never finish in time. */
export interface TestProcess extends Handles {
  /** Such as `worker 2`. */
  readonly name: string;
  /** Waits in virtual time. The process can be paused for much longer, or crash, during any `await`. */
  readonly sleep: (ms: number) => Promise<void>;
  /** Take all randomness from here, or failures cannot be reproduced. */
  readonly random: Random;
  /** Adds a line to the trace of a failure. */
  readonly log: (text: string) => void;
}

/** To report a violation, return false or, better, a message. */
type CheckResult = boolean | string | undefined | void;

export interface AgreementTestOptions<State> {
  /** Creates what the processes share in one run, such as a stand-in for a database. */
  readonly setup: () => State;
  /**
   * The app's processes by name. One starts again after a crash, and after it has thrown `NoMajority`, `OutcomeUnknown`,
   * `LeaseLost` or `Timeout`. Any other error fails the test, except in a job's handler, where it fails the attempt.
   * Workers go on after the function has returned.
   */
  readonly processes: Readonly<Record<string, (process: TestProcess, state: State) => unknown>>;
  /** Checked whenever a process has run. */
  readonly invariant?: ((state: State) => CheckResult) | undefined;
  /** Checked once, 60 s after the last fault, in a process of its own. */
  readonly eventually?: ((process: TestProcess, state: State) => CheckResult | Promise<CheckResult>) | undefined;
  /** How many of each process run at once, from 1 to 8. Default: 2. */
  readonly instances?: number | undefined;
  /** The virtual time with faults in each run. A pause lasts up to half of it, so raise it for leases over 20 s. Default: 60,000. */
  readonly durationMs?: number | undefined;
  /** Default: 30. */
  readonly runs?: number | undefined;
  /** Pass the seed of a failure to reproduce it. Default: random. */
  readonly seed?: number | undefined;
}

const OPTIONS = ['setup', 'processes', 'invariant', 'eventually', 'instances', 'durationMs', 'runs', 'seed'];
/** Twice the default visibility timeout. */
const SETTLE_MS = 60_000;
const RESTART_MS = 1_000;

/**
 * Runs an app's locks and workers under faults. No disk is lost.
 *
 * Resolves with the number of runs and the first seed. Rejects with `InvariantViolated`, whose message has the seed and
 * the trace of the first failing run. If the app threw an error, that is its `cause`.
 */
export async function testAgreement<State>(
  options: AgreementTestOptions<State>,
): Promise<{ runs: number; seed: number }> {
  const { runs = 30, seed = Math.floor(Math.random() * 2 ** 31), instances = 2, durationMs = 60_000 } = options;
  checkOptions(options, {
    runs: [runs, 1],
    seed: [seed, 0],
    instances: [instances, 1, 8],
    durationMs: [durationMs, 1],
  });
  for (let i = 0; i < runs; i++) {
    const world = new World(seed + i);
    try {
      await catchingRejections(() => world.run(() => runOnce(world, options, instances, durationMs)));
    } catch (error) {
      const what = error instanceof SimulationFailure ? error.message : `A process or check threw ${String(error)}`;
      const text = `${what}\nTo run it again, pass { seed: ${seed + i}, runs: 1 }.\n\n${formatTrace(world.timeline.trace)}`;
      throw new HearsayError('InvariantViolated', shortened(text), { seed: seed + i }, error);
    }
  }
  return { runs, seed };
}

/** Rejects invalid options, so that a test cannot pass without testing anything. */
function checkOptions<State>(
  options: AgreementTestOptions<State>,
  integers: Record<string, [value: number, min: number, max?: number]>,
): void {
  const refuse = (isWrong: boolean, text: string): void => {
    if (isWrong) throw new HearsayError('InvalidOption', text);
  };
  const { setup, processes, invariant, eventually } = options;
  for (const name of Object.keys(options))
    refuse(!OPTIONS.includes(name), `testAgreement has no option ${name}. Its options are ${OPTIONS.join(', ')}.`);
  for (const [name, [value, min, max = Number.MAX_SAFE_INTEGER]] of Object.entries(integers))
    refuse(
      !Number.isInteger(value) || value < min || value > max,
      `\`${name}\` must be an integer from ${min} to ${max}.`,
    );
  refuse(Object.keys(processes ?? {}).length === 0, 'testAgreement needs at least one process.');
  refuse(invariant === undefined && eventually === undefined, 'testAgreement needs `invariant` or `eventually`.');
  const functions = { setup, invariant: invariant ?? setup, eventually: eventually ?? setup };
  for (const [name, given] of [...Object.entries(functions), ...Object.entries(processes)])
    refuse(typeof given !== 'function', `\`${name}\` must be a function.`);
}

function checkResult(name: string, result: CheckResult): void {
  if (result === false || typeof result === 'string')
    throw new SimulationFailure('InvariantViolated', `\`${name}\` does not hold${result ? `: ${result}` : '.'}`);
}

async function runOnce<State>(
  world: World,
  { setup, processes, invariant, eventually }: AgreementTestOptions<State>,
  instances: number,
  durationMs: number,
): Promise<void> {
  const { timeline, random, clients } = world;
  for (let i = 0; i < 3; i++) world.addMember();
  const faults = new Faults(world, PASSING_FAULTS, durationMs / 2);
  await faults.found();
  const state = setup();
  const check = (): void => checkResult('invariant', invariant?.(state));

  const connect = (name: string): [Client, TestProcess] => {
    const client = world.addClient(name);
    client.onTurn = check;
    const log = (text: string): void => timeline.note(`${name}: ${text}`);
    const sleep = (ms: number): Promise<void> => client.sleep(ms);
    return [client, { ...coordinate(client, client, { owner: name }), name, sleep, random: world.newRandom(), log }];
  };
  const crashes = new Map<Client, () => void>();
  const start = (name: string, main: (process: TestProcess, state: State) => unknown): void => {
    const [client, process] = connect(name);
    const crash = (): void => {
      if (!crashes.delete(client)) return;
      client.computer.halt();
      clients.splice(clients.indexOf(client), 1);
      timeline.after(RESTART_MS, () => start(name, main));
    };
    crashes.set(client, crash);
    timeline.spawn(async () => {
      try {
        await main(process, state);
      } catch (error) {
        if (!hasCode(error, ['NoMajority', 'OutcomeUnknown', 'LeaseLost', 'Timeout'])) throw error;
        process.log(`ends with ${String(error)}`);
        crash();
      }
    });
  };
  for (const [name, main] of Object.entries(processes))
    for (let i = 1; i <= instances; i++) start(`${name} ${i}`, main);

  for (let count = random.pick([0, 2, 6]); count > 0; count--)
    timeline.after(random.int(durationMs), () => {
      if (clients.length === 0) return;
      const client = random.pick(clients);
      timeline.note(`FAULT client crash: ${client.name}`);
      crashes.get(client)?.();
    });
  // Most mistakes need one process to outstay its lease while the others work. Each election restarts the lease's timer,
  // so most runs have few other faults.
  for (let atMs = random.int(durationMs / 6); atMs < durationMs; ) {
    const ms = random.between(durationMs / 6, durationMs / 2);
    timeline.after(atMs, () => {
      if (clients.length === 0) return;
      const client = random.pick(clients);
      timeline.note(`FAULT client pause: ${client.name} for ${Math.round(ms)} ms`);
      client.computer.stop(ms, false);
    });
    atMs += ms + random.int(durationMs / 6);
  }
  await faults.injectFor(durationMs, random.pick([600, 3_000, 10_000, 10_000]));
  await faults.end();
  if (eventually !== undefined) {
    await world.until(() => clients.every((client) => !client.isCutOff), durationMs, 500);
    await world.sleep(SETTLE_MS);
    checkResult('eventually', await eventually(connect('check')[1], state));
  }
  check();
}
