/**
 * For app authors: does what I do with the store converge, whatever the network, the disks and the clocks do?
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
 * Each run makes a few simulated replicas, has them take the actions in random order while connections break, messages
 * are late, nodes crash and clocks jump, then lets everything heal, and checks that all replicas read the same and that
 * the invariant holds. Nothing here is mocked but time, network and disk: it is the real store. Of a run that fails, steps
 * are left out as long as it still fails, and the story tells the rest.
 *
 * It cannot find that two things which are each right do not go together in the eyes of a user: that is what the
 * invariant is for.
 */
import { isCorruptionError } from '../../crdts/engine.ts';
import { HearsayError } from '../../crdts/error.ts';
import { type Path, parsePath } from '../../crdts/path.ts';
import type { Storable, Value } from '../../crdts/value.ts';
import { encodeValue } from '../../crdts/types/register.ts';
import type { AppStore } from '../store/app-store.ts';
import { toJson } from '../http/json.ts';
import type { Cluster } from './cluster.ts';
import { failure, SimulationFailure } from './failure.ts';
import { type ProfileName, PROFILES } from './profiles.ts';
import { randomSchedule } from './random-schedule.ts';
import { Random } from './random.ts';
import { runSchedule, takeStep } from './run.ts';
import type { Schedule, Step } from './schedule.ts';
import { shrink } from './shrink.ts';
import type { SimulatedNode } from './simulated-node.ts';
import { SimulatedStore } from './simulated-store.ts';

/**
 * The store as an action sees it: one simulated replica, with handles and batches. Writes are done when they return. What an
 * app's own functions take is `AppStore`: this one, and that of `open`.
 */
export type TestStore = AppStore<void>;

/**
 * One thing that your app does, synchronously. All luck must come from `random`, or a failure cannot be repeated. What it
 * returns is passed over.
 */
export type Action = (store: TestStore, random: Random) => unknown;

export interface ConvergenceOptions<T extends Storable<T>> {
  /** By name, for the story of a failure. */
  readonly actions: Readonly<Record<string, Action>>;
  /** What your app reads. Compared by its canonical encoding, so it has to be a value that the store could hold. */
  readonly read: (store: TestStore) => T;
  /** Checked on what the replicas agree on; return false, or better a text, when it does not hold. */
  readonly invariant?: ((value: T) => boolean | string | undefined) | undefined;
  /** 1–8; default 3. */
  readonly replicas?: number | undefined;
  /** Random histories to try; default 200: a few seconds. */
  readonly runs?: number | undefined;
  /** Default: a new one each time; give the one of a failure to see it again. */
  readonly seed?: number | undefined;
  /** Which faults there are; default `mixed`. */
  readonly profile?: ProfileName | undefined;
}

const RUNS = 200;

/** Runs for shrinking at most: about a second. */
const TRIES_MAX = 500;

const OPTIONS: ReadonlySet<string> = new Set<keyof ConvergenceOptions<Value>>([
  'actions',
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

/** A test that tests nothing does not pass. */
function checkOptions<T extends Storable<T>>(
  options: ConvergenceOptions<T>,
  { runs, seed, replicas, profile }: Drawn,
): void {
  const { actions, read, invariant } = options;
  const unknown = Object.keys(options).find((name) => !OPTIONS.has(name));
  refuse(unknown !== undefined, `testConvergence has no option ${unknown}: ${[...OPTIONS].join(', ')}`);
  refuse(!Number.isInteger(runs) || runs < 1, `testConvergence takes at least one run, not ${runs}`);
  refuse(
    !Number.isInteger(replicas) || replicas < 1 || replicas > 8,
    `testConvergence takes 1 to 8 replicas, not ${replicas}`,
  );
  refuse(!Number.isSafeInteger(seed), `the seed is a whole number, not the ${typeof seed} ${String(seed)}`);
  refuse(!Object.hasOwn(PROFILES, profile), `there is no profile ${profile}: ${Object.keys(PROFILES).join(', ')}`);
  refuse(Object.keys(actions ?? {}).length === 0, 'testConvergence needs at least one action');
  for (const [name, given] of Object.entries({ ...actions, read, invariant: invariant ?? read }))
    refuse(typeof given !== 'function', `\`${name}\` is a function`);
}

/** What is drawn, or chosen, for all runs. */
interface Drawn {
  readonly runs: number;
  readonly seed: number;
  readonly replicas: number;
  readonly profile: ProfileName;
}

/**
 * Throws `NotConverged` with the seed and the story of the first run that fails. What an action, `read` or the invariant throws is thrown on, with
 * the same in its message. Returns how many were tried.
 */
export function testConvergence<T extends Storable<T>>(options: ConvergenceOptions<T>): { runs: number; seed: number } {
  const { runs = RUNS, seed = Math.floor(Math.random() * 2 ** 31), replicas = 3, profile = 'mixed' } = options;
  checkOptions(options, { runs, seed, replicas, profile });
  const names = Object.keys(options.actions);
  for (let i = 0; i < runs; i++) {
    const schedule = scheduleFor(seed + i, replicas, profile, names);
    const found = runOnce(schedule, options);
    if (found === null) continue;
    const text = storyOf(schedule, found, options);
    throw found.code === THROWN
      ? withMessage(found.cause, text)
      : new HearsayError('NotConverged', text, { seed: seed + i });
  }
  return { runs, seed };
}

/** The code of what the app's own functions throw. */
const THROWN = 'Thrown';

/** Calls a function of the app. */
function ofApp<Result>(call: () => Result): Result {
  try {
    return call();
  } catch (error) {
    throw new SimulationFailure(THROWN, error instanceof Error ? error.message : String(error), error);
  }
}

/** The same error, which says more: whoever catches it knows it by its class. */
function withMessage(error: unknown, text: string): unknown {
  if (!(error instanceof Error)) return error;
  const { message, stack } = error;
  Object.defineProperty(error, 'message', { value: text, configurable: true, writable: true });
  // It begins with the message as it was.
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
    // Fewer steps may lead an action to where it was never meant to be, and it throws something else.
    return failed?.code === found.code && (found.code !== THROWN || isAlike(failed.cause, found.cause));
  };
  const isRepeatable = stillFails(schedule);
  const shrunk = isRepeatable ? shrink(schedule, stillFails, TRIES_MAX) : schedule;
  const story: string[] = [];
  // Indented lines are about events, which an app knows nothing of.
  const tell = (line: string): unknown => line.startsWith(' ') || story.push(`  ${line}`);
  const last = runOnce(shrunk, options, tell) ?? found;
  const { seed } = schedule;
  const text = [
    `${last.message} (seed ${seed})`,
    ...story,
    isRepeatable
      ? `again: testConvergence({ seed: ${seed}, runs: 1, … })`
      : 'It did not fail again with the same seed: all luck must come from `random`, and nothing may be kept between runs.',
  ];
  return text.join('\n');
}

/** Two errors that say the same, whatever their numbers. */
function isAlike(one: unknown, other: unknown): boolean {
  const [a, b] = [one, other].map((error) => String(error).replace(/\d+/g, '').split('\n')[0]);
  return a === b;
}

/**
 * A random schedule of which every write is an action of the app: one operation with the action's name, and a number that its
 * luck comes from. So an action does the same whatever is left out around it. Leaves hold parts, which the app knows nothing of.
 */
function scheduleFor(seed: number, replicas: number, profile: ProfileName, names: readonly string[]): Schedule {
  const { steps, ...rest } = randomSchedule(seed, profile, replicas);
  const random = Random.of(seed, 7);
  const actions = steps.flatMap((step): Step[] => {
    switch (step.do) {
      case 'write':
      case 'quorum-write': {
        const { node } = step;
        return [{ do: 'write', node, ops: [{ op: 'insert', at: random.pick(names), element: random.int(2 ** 31) }] }];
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
  return { ...rest, steps: actions };
}

/** What went wrong; null: nothing. */
function runOnce<T extends Storable<T>>(
  schedule: Schedule,
  options: ConvergenceOptions<T>,
  tell?: (line: string) => unknown,
): SimulationFailure | null {
  const play = (cluster: Cluster): void => {
    schedule.steps.forEach((step, i) => {
      if (step.do === 'write') act(cluster, step, i, options);
      else takeStep(cluster, step, i);
    });
  };
  const check = (cluster: Cluster): void => checkAgreement(cluster, options);
  return runSchedule(schedule, { play, check, tell }).failure;
}

function act<T extends Storable<T>>(
  cluster: Cluster,
  { node: index, ops: [action] }: Extract<Step, { do: 'write' }>,
  at: number,
  { actions }: ConvergenceOptions<T>,
): void {
  const node = cluster.nodes[index % cluster.nodes.length] as SimulatedNode;
  if (action?.op !== 'insert' || node.core === null || node.isLeaving || node.isClone) return;
  if (cluster.processes.isPaused(node)) return;
  const store = new SimulatedStore(cluster.writes.hostOf(node));
  try {
    ofApp(() => (actions[action.at] as Action)(store, new Random(Number(action.element))));
  } catch (error) {
    // Whoever reads or writes a damaged record is told so, and does it another time.
    if (!cluster.disasters.hasRotted || !isCorruptionError((error as SimulationFailure).cause)) throw error;
  } finally {
    const written = [...store.end()].map(placeText).join(', ') || 'nothing';
    cluster.tell?.(`${at + 1}. ${node.name} does "${action.at}", which writes ${written}`);
  }
}

/** A record as the app names it: `set seats "ann"`, `register user:1.name`. */
function placeText(path: Path): string {
  const { key, fields, type, element } = parsePath(path);
  const place = `${type} ${[key, ...fields].join('.')}`;
  return element === undefined ? place : `${place} ${textOf(element)}`;
}

function encoded(value: Value): string {
  if (value === undefined)
    throw new HearsayError('InvalidOption', '`read` returned undefined: let it return null where there is nothing');
  return encodeValue(value).join();
}

/** Who left the cluster, or was removed from it, does not count. */
function checkAgreement<T extends Storable<T>>(cluster: Cluster, { read, invariant }: ConvergenceOptions<T>): void {
  const readAll = cluster.nodes
    .filter((node) => !cluster.membership.isOut(node))
    .map((node) => {
      const value = ofApp(() => read(new SimulatedStore(cluster.writes.hostOf(node))));
      return { name: node.name, value, encoded: encoded(value) };
    });
  const [first, ...others] = readAll;
  if (first === undefined) return;
  const other = others.find(({ encoded }) => encoded !== first.encoded);
  if (other !== undefined) {
    const [one, two] = [first, other].map(({ name, value }) => `${name} reads ${textOf(value)}`);
    failure('NotConverged', `${one}, ${two}`);
  }
  const livenessState: unknown = ofApp(() => invariant?.(first.value));
  refuse(livenessState instanceof Promise, '`invariant` answers at once: a promise would hold, whatever comes of it');
  if (livenessState === false || typeof livenessState === 'string') {
    const what = livenessState === false ? 'the invariant does not hold' : livenessState;
    failure('InvariantBroken', `${what}: all replicas read ${textOf(first.value)}`);
  }
}

/** Also of what JSON has no words for. */
const textOf = (value: Value): string => JSON.stringify(toJson(value));
