/**
 * For app authors: tests that an app's use of the store converges despite network, disk and wall-clock faults.
 *
 *     testConvergence({
 *       actions: {
 *         join: (store, random) => store.set('players').add(random.pick(['ann', 'bob'])),
 *         leave: (store, random) => store.set('players').remove(random.pick(['ann', 'bob'])),
 *         score: (store) => store.counter('score').add(1),
 *       },
 *       read: (store) => ({ players: [...store.set('players')], score: store.counter('score').get() }),
 *       invariant: ({ score }) => score >= 0 || 'a score is never negative',
 *     });
 *
 * Each run creates a few simulated replicas and runs the actions on them in random order, while connections break,
 * messages are delayed, nodes crash and wall clocks jump. It then heals all faults and checks that all replicas read
 * the same value and that the invariant holds. The store is real; only time, the network and disks are simulated. A
 * failing run is shrunk to as few steps as possible, and the error lists them.
 *
 * Replicas can converge on a state that is wrong for the app, such as two valid writes that conflict. Only the
 * invariant can detect that.
 */
import { types } from 'node:util';
import { isCorruptionError } from '../../../crdts/engine/engine.ts';
import { HearsayError, hasCode } from '../../../crdts/errors/error.ts';
import type { Storable, Value } from '../../../crdts/encoding/value.ts';
import { encodeValue } from '../../../crdts/types/register.ts';
import type { AppStore } from '../../api/store/app-store.ts';
import type { Cluster } from './cluster.ts';
import { failure, SimulationFailure } from '../kit/failure.ts';
import { replaceGlobals } from '../app/globals.ts';
import { Apps, textOf } from './apps.ts';
import { spread } from './invariants.ts';
import { type ProfileName, PROFILES } from './profiles.ts';
import { randomSchedule } from './random-schedule.ts';
import { Random } from '../kit/random.ts';
import { runSchedule, takeStep } from './run.ts';
import type { Schedule, Step } from './schedule.ts';
import { shrink } from './shrink.ts';
import type { SimulatedNode } from './simulated-node.ts';
import { Swarm } from './swarm.ts';

/**
 * The store that an action receives: one simulated replica with handles and batches, which `collection` also accepts.
 * Writes are synchronous. Declare an app's own functions with `AppStore`, which fits both this store and the one from `open`.
 */
export type TestStore = AppStore<void>;

/**
 * One synchronous operation of your app. Take all randomness from `random`, or failures cannot be reproduced. Timers and
 * `Date` are those of the simulated replica. The return value is ignored.
 */
export type Action = (store: TestStore, random: Random) => unknown;

export interface ConvergenceOptions<T extends Storable<T>> {
  /** The actions by name. The names appear in the trace of a failure. */
  readonly actions: Readonly<Record<string, Action>>;
  /** Writes the initial data, synchronously. It runs on one replica, and all have its writes before the first action. */
  readonly setup?: Action | undefined;
  /** Reads your app's state. Results are compared by their canonical encoding, so they must be storable values. */
  readonly read: (store: TestStore) => T;
  /** Checks the converged value. If the invariant is violated, return false or, better, a message. */
  readonly invariant?: ((value: T) => boolean | string | undefined) | undefined;
  /** The number of replicas, from 1 to 8. Default: 3. */
  readonly replicas?: number | undefined;
  /** The number of random histories to try. Default: 200, which takes a few seconds. */
  readonly runs?: number | undefined;
  /** Pass the seed of a failure to reproduce it. Default: random. */
  readonly seed?: number | undefined;
  /** Selects the kinds of faults. Default: `mixed`. */
  readonly profile?: ProfileName | undefined;
}

export interface ConvergenceReport {
  readonly runs: number;
  /** The seed of the first run. */
  readonly seed: number;
  /** The actions that wrote nothing in any run. Unless they only read, the test has not covered them. */
  readonly idleActions: readonly string[];
}

const RUNS = 200;

/** The maximum number of runs spent on shrinking, which take about a second. */
const TRIES_MAX = 500;

const OPTIONS: ReadonlySet<string> = new Set<keyof ConvergenceOptions<Value>>([
  'actions',
  'setup',
  'read',
  'invariant',
  'replicas',
  'runs',
  'seed',
  'profile',
]);

const refuse = (isWrong: boolean, text: string): void => {
  if (isWrong) throw new HearsayError('InvalidOption', text);
};

/** Rejects invalid options, so that a test cannot pass without testing anything. */
function checkOptions<T extends Storable<T>>(
  options: ConvergenceOptions<T>,
  { runs, seed, replicas, profile }: Drawn,
): void {
  const { actions, setup, read, invariant } = options;
  refuse(
    'collections' in options,
    'testConvergence needs no option collections. Call collection(store, definition) in an action, `setup` or `read`.',
  );
  const unknown = Object.keys(options).find((name) => !OPTIONS.has(name));
  refuse(
    unknown !== undefined,
    `testConvergence has no option ${unknown}. Its options are ${[...OPTIONS].join(', ')}.`,
  );
  refuse(!Number.isInteger(runs) || runs < 1, `testConvergence needs at least one run, not ${runs}.`);
  refuse(
    !Number.isInteger(replicas) || replicas < 1 || replicas > 8,
    `testConvergence needs 1 to 8 replicas, not ${replicas}.`,
  );
  refuse(!Number.isSafeInteger(seed), `The seed must be an integer, not the ${typeof seed} ${String(seed)}.`);
  refuse(
    !Object.hasOwn(PROFILES, profile),
    `Unknown profile ${profile}. Choose one of ${Object.keys(PROFILES).join(', ')}.`,
  );
  refuse(Object.keys(actions ?? {}).length === 0, 'testConvergence needs at least one action.');
  for (const [name, given] of [
    ...Object.entries(actions),
    ...Object.entries({ read, setup: setup ?? read, invariant: invariant ?? read }),
  ])
    refuse(typeof given !== 'function', `\`${name}\` must be a function.`);
}

/** The options for all runs, with defaults applied. */
interface Drawn {
  readonly runs: number;
  readonly seed: number;
  readonly replicas: number;
  readonly profile: ProfileName;
}

/**
 * Runs the test. After several runs, it warns on the console of actions that never wrote anything. Throws `NotConverged`
 * with the seed and the trace of the first failing run. An error from an action, `read` or the invariant is rethrown, with
 * the seed and the trace added to its message. `SoldOut` and `ShareUnreachable` only end their action.
 */
export function testConvergence<T extends Storable<T>>(options: ConvergenceOptions<T>): ConvergenceReport {
  const { runs = RUNS, seed = Math.floor(Math.random() * 2 ** 31), replicas = 3, profile = 'mixed' } = options;
  checkOptions(options, { runs, seed, replicas, profile });
  const names = Object.keys(options.actions);
  const idle = new Set(names);
  for (let i = 0; i < runs; i++) {
    const schedule = scheduleFor(seed + i, replicas, profile, names);
    const found = runOnce(schedule, options, { wrote: (name) => idle.delete(name) });
    if (found === null) continue;
    const text = storyOf(schedule, found, options);
    throw found.code === THROWN
      ? withMessage(found.cause, text)
      : new HearsayError('NotConverged', text, { seed: seed + i });
  }
  const idleActions = [...idle];
  // A single run leaves actions out on purpose.
  if (runs > 1 && idle.size > 0) {
    const list = idleActions.map((name) => JSON.stringify(name)).join(', ');
    console.warn(
      `testConvergence: ${list} wrote nothing in ${runs} runs. Check the conditions, or add data in \`setup\`.`,
    );
  }
  return { runs, seed, idleActions };
}

/** The failure code for errors thrown by the app's functions, or by the simulator itself. */
const THROWN = 'Thrown';

const thrown = (error: unknown): SimulationFailure =>
  new SimulationFailure(THROWN, error instanceof Error ? error.message : String(error), error);

/** Calls a function of the app. */
function ofApp<Result>(call: () => Result): Result {
  try {
    return call();
  } catch (error) {
    throw thrown(error);
  }
}

/** Replaces the error's message in place, so that callers can still catch it by its class. */
function withMessage(error: unknown, text: string): unknown {
  if (!(error instanceof Error)) return error;
  const { message, stack } = error;
  Object.defineProperty(error, 'message', { value: text, configurable: true, writable: true });
  // The stack starts with the old message.
  if (stack !== undefined) error.stack = stack.replace(message, () => text);
  return error;
}

function storyOf<T extends Storable<T>>(
  schedule: Schedule,
  found: SimulationFailure,
  options: ConvergenceOptions<T>,
): string {
  const stillFails = (candidate: Schedule): boolean => {
    const failed = runOnce(candidate, options);
    // With fewer steps, an action may reach an unexpected state and throw a different error.
    return failed?.code === found.code && (found.code !== THROWN || isSameError(failed.cause, found.cause));
  };
  const isRepeatable = stillFails(schedule);
  const shrunk = isRepeatable ? shrink(schedule, stillFails, TRIES_MAX) : schedule;
  const story: string[] = [];
  // Indented lines describe internal events, which mean nothing to an app.
  const tell = (line: string): unknown => line.startsWith(' ') || story.push(`  ${line}`);
  const last = runOnce(shrunk, options, { tell }) ?? found;
  const { seed } = schedule;
  const text = [
    `${last.message} (seed ${seed})`,
    ...story,
    isRepeatable
      ? `To reproduce: testConvergence({ seed: ${seed}, runs: 1, … })`
      : 'It did not fail again with the same seed. Take all randomness from `random`, and keep no state between runs.',
  ];
  return text.join('\n');
}

/** Whether two errors have the same first line, ignoring numbers. */
function isSameError(one: unknown, other: unknown): boolean {
  const [a, b] = [one, other].map((error) => String(error).replace(/\d+/g, '').split('\n')[0]);
  return a === b;
}

/**
 * Generates a random schedule in which app actions replace the writes. The write's operation holds the action's
 * name and its own seed, so the action gets the same random numbers when other steps are removed. There are no leaves,
 * because the app does not expect partial replicas.
 */
function scheduleFor(seed: number, replicas: number, profile: ProfileName, names: readonly string[]): Schedule {
  const { steps, ...others } = randomSchedule(seed, profile, replicas);
  const random = Random.of(seed, 7);
  const swarm = new Swarm(Random.of(seed, 8), names);
  const actions = steps.flatMap((step): Step[] => {
    switch (step.do) {
      case 'write':
      case 'stock':
      case 'quorum-write': {
        const { node } = step;
        return swarm
          .next()
          .map((at) => ({ do: 'write', node, ops: [{ op: 'insert', at, element: random.int(2 ** 31) }] }));
      }
      case 'age':
        return [
          { do: 'stop', node: step.node },
          { do: 'start', node: step.node },
        ];
      default:
        return [step];
    }
  });
  return { ...others, steps: actions };
}

interface Listeners {
  readonly tell?: (line: string) => unknown;
  /** Called with the name of an action that has written something. */
  readonly wrote?: (name: string) => unknown;
}

/** Returns the failure, or null if the run passed. */
function runOnce<T extends Storable<T>>(
  schedule: Schedule,
  options: ConvergenceOptions<T>,
  { tell, wrote }: Listeners = {},
): SimulationFailure | null {
  let apps: Apps;
  const play = (cluster: Cluster): void => {
    apps = new Apps(cluster, ofApp);
    if (options.setup !== undefined) setUp(cluster, apps, options.setup, schedule.seed);
    schedule.steps.forEach((step, i) => {
      if (step.do === 'write') act(cluster, apps, step, i, options, wrote);
      else takeStep(cluster, step, i);
    });
  };
  const check = (): void => checkAgreement(apps, options);
  const restore = replaceGlobals();
  try {
    return runSchedule(schedule, { play, check, tell }).failure;
  } catch (error) {
    if (hasCode(error, ['InvalidOption'])) throw error;
    return thrown(error);
  } finally {
    restore();
  }
}

function setUp(cluster: Cluster, apps: Apps, setup: Action, seed: number): void {
  const node = cluster.nodes[0] as SimulatedNode;
  const random = Random.of(seed, 9);
  let hasWritten = false;
  const done = (written: string | undefined): void => {
    hasWritten = written !== undefined;
    cluster.tell?.(`${node.name} runs the set-up, and all replicas receive it.`);
  };
  const result = apps.call(node, { step: 0, random, done }, (store) => setup(store, random));
  // `seed` returns a promise too, but has written its rows by then.
  if (result instanceof Promise && (types.isAsyncFunction(setup) || !hasWritten)) {
    result.catch(() => {});
    refuse(true, '`setup` must be synchronous, but it returned a promise.');
  }
  spread(cluster);
}

function act<T extends Storable<T>>(
  cluster: Cluster,
  apps: Apps,
  { node: index, ops: [action] }: Extract<Step, { do: 'write' }>,
  at: number,
  { actions }: ConvergenceOptions<T>,
  wrote: Listeners['wrote'],
): void {
  const node = cluster.nodes[index % cluster.nodes.length] as SimulatedNode;
  if (action?.op !== 'insert' || node.core === null || node.isLeaving || node.isClone) return;
  if (cluster.processes.isPaused(node)) return;
  const random = new Random(Number(action.element));
  const done = (written: string | undefined): void => {
    if (written !== undefined) wrote?.(action.at);
    cluster.tell?.(`${at + 1}. ${node.name} does "${action.at}", which writes ${written ?? 'nothing'}`);
  };
  try {
    apps.call(node, { step: at + 1, random, done }, (store) => (actions[action.at] as Action)(store, random));
  } catch (error) {
    // An app would tell its user of a failed take, and would retry a corrupt record later.
    const { cause } = error as SimulationFailure;
    const isCorrupt = cluster.disasters.hasLostRecords && isCorruptionError(cause);
    if (!isCorrupt && !hasCode(cause, ['SoldOut', 'ShareUnreachable'])) throw error;
  }
}

function encoded(value: Value): string {
  if (value === undefined)
    throw new HearsayError('InvalidOption', '`read` returned undefined. Return null if there is no value.');
  return encodeValue(value).join();
}

function checkAgreement<T extends Storable<T>>(apps: Apps, { read, invariant }: ConvergenceOptions<T>): void {
  const readAll = apps.finish().map((node) => {
    const value = apps.call(node, {}, read);
    return { node, name: node.name, value, encoded: encoded(value) };
  });
  const [first, ...others] = readAll;
  if (first === undefined) return;
  const other = others.find(({ encoded }) => encoded !== first.encoded);
  if (other !== undefined) {
    const [one, two] = [first, other].map(({ name, value }) => `${name} reads ${textOf(value)}`);
    failure('NotConverged', `${one}, ${two}`);
  }
  const result: unknown = apps.call(first.node, {}, () => invariant?.(first.value));
  refuse(result instanceof Promise, '`invariant` must be synchronous, but it returned a promise.');
  if (result === false || typeof result === 'string') {
    const what = result === false ? 'The invariant does not hold' : result;
    failure('InvariantBroken', `${what}: all replicas read ${textOf(first.value)}`);
  }
}
