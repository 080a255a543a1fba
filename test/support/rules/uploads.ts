/**
 * Simulates a leaf that writes offline and then uploads, and checks two laws against a model that takes one batch at a
 * time (src/core/sync/upload/):
 *
 * - Offline equals online: members validate the batches one by one, in the order written. A refused one leaves no trace.
 * - A batch is whole or absent on the member that receives it, at every moment, so also if the device is lost.
 *
 * The rule depends on the old value, so merging or reordering two batches changes the outcome.
 */
import type { Dot } from '../../../crdts/causality/dot.ts';
import type { Edit } from '../../../crdts/engine/engine.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import { addToCounter, resetCounter } from '../../../crdts/types/counter.ts';
import { removeRecord } from '../../../crdts/types/register.ts';
import type { Value } from '../../../crdts/encoding/value.ts';
import type { Rule } from '../../../src/core/replica/rules/validation/rule.ts';
import { failure } from '../../../src/testing/kit/failure.ts';
import { Random } from '../../../src/testing/kit/random.ts';
import { BAD, counter, engineOf, register, RuledCluster, set } from './simulate.ts';
import type { SimulatedNode } from '../../../src/testing/core/simulated-node.ts';

const LOCKED = 'locked';
const STEP_MAX = 3;

/** A locked value can only be unlocked, and a counter rises in small steps. */
const isAllowed = (oldValue: Value | undefined, newValue: Value | undefined): boolean =>
  typeof newValue === 'number'
    ? newValue - Number(oldValue ?? 0) <= STEP_MAX
    : newValue !== BAD && (oldValue !== LOCKED || newValue === 'open');

const RULE: Rule = ({ oldValue, newValue }) => isAllowed(oldValue, newValue);

const REGISTERS = ['a', 'b', 'c'].map(register);
const COUNTERS = ['m', 'n'].map(counter);
const PATHS = [...REGISTERS, ...COUNTERS];

/** A text sets a register, a number is added to a counter, and undefined deletes or resets. */
type Operation = readonly [Path, string | number | undefined];
type State = ReadonlyMap<Path, string | number | undefined>;

interface Written {
  readonly dots: readonly Dot[];
  /** The model after this batch. */
  readonly state: State;
}

function editOf([path, value]: Operation): Edit {
  if (value === undefined) return COUNTERS.includes(path) ? resetCounter(path) : removeRecord(path);
  return typeof value === 'number' ? addToCounter(path, value) : set(path, value);
}

function after(state: State, batch: readonly Operation[], isValidated: boolean): State {
  const next = new Map(state);
  for (const [path, value] of batch)
    next.set(path, typeof value === 'number' ? Number(next.get(path) ?? 0) + value : value);
  return !isValidated || batch.every(([path]) => isAllowed(state.get(path), next.get(path))) ? next : state;
}

/** Runs one seed, and returns the replicas' counts. Throws `SimulationFailure`. */
export function simulateUploads(seed: number, tell?: (line: string) => void): ReadonlyMap<string, number> {
  const random = Random.of(seed, 10);
  const isValidated = random.chance(0.7);
  const ruled = new RuledCluster(seed, Array(random.pick([1, 1, 2, 3])).fill(isValidated ? RULE : null), { tell });
  const { cluster, members } = ruled;
  const [first] = members as [SimulatedNode];
  const writer = cluster.processes.add('leaf');
  const attach = (): void => {
    for (const member of [first, random.pick(members)]) ruled.connect(writer, member);
  };
  const start: Operation[] = PATHS.filter(() => random.chance(0.6)).map((path) => [
    path,
    COUNTERS.includes(path) ? 2 : 'old',
  ]);
  ruled.write(random.pick([writer, first]), start.map(editOf));
  attach();
  cluster.run(3_000);
  ruled.disconnect(writer);

  const written: Written[] = [{ dots: [], state: new Map(start) }];
  // Long texts need several messages, and are stored and sent as differences.
  const text = 't'.repeat(random.pick([1, 50, 30_000]));
  const operationAt = (path: Path): Operation => {
    // Removing what the leaf does not show would write nothing.
    if (random.chance(0.2) && !['', '0'].includes(ruled.read(writer, path))) return [path, undefined];
    if (COUNTERS.includes(path)) return [path, random.pick([1, 2, STEP_MAX, STEP_MAX + 1])];
    return [path, random.pick([BAD, LOCKED, 'open', `${written.length}${text}`, `${text}${written.length}`])];
  };
  const write = (count: number): void => {
    for (; count > 0; count--) {
      const batch = PATHS.filter(() => random.chance(0.3)).map(operationAt);
      tell?.(`${written.length}. ${JSON.stringify(batch.map(([path, value]) => [path, String(value).slice(0, 20)]))}`);
      const dots = cluster.writes.write(writer, batch.map(editOf)) ?? [];
      written.push({ dots, state: after((written.at(-1) as Written).state, batch, isValidated) });
      cluster.processes.syncAll(writer);
    }
  };
  const restart = (node: SimulatedNode): void => {
    cluster.disasters.crash(node);
    cluster.processes.start(node);
  };
  for (let runs = random.between(1, 3); runs > 0; runs--) {
    write(random.between(1, 12));
    if (random.chance(0.5)) restart(writer);
  }

  // Among several members, one may get a batch from another, which sends records and not batches.
  if (members.length === 1) ruled.onStep = (node) => node === first && checkPrefix(ruled, first, written);
  // The member cannot read one message, and so refuses it.
  if (random.chance(0.3)) cluster.directions.tamperLater(writer.index, first.index, 'refuse', random.int(2));
  attach();
  for (let left = random.int(4); left > 0; left--) {
    cluster.run(random.pick([1, 10, 45, 90, 200]));
    const fault = random.pick(['cut', 'restart', 'write', 'member']);
    if (fault === 'write') write(random.between(1, 3));
    else if (fault === 'member' && members.length === 1) restart(first);
    else if (fault === 'restart') restart(writer);
    else ruled.disconnect(writer);
    // By then, the next member that the leaf meets knows the decisions of the previous one.
    if (members.length > 1 && fault !== 'write') cluster.run(1_000);
    attach();
  }
  cluster.run(30_000);
  ruled.checkConverged();
  if (checkPrefix(ruled, writer, written) < written.length) failure('Diverged', 'A batch was not sent.');
  return cluster.collectCounts();
}

/** Checks that the node shows the model after some number of whole batches, and returns that number. */
function checkPrefix(ruled: RuledCluster, node: SimulatedNode, written: readonly Written[]): number {
  const { clock } = engineOf(node);
  const has = ({ actor, n }: Dot): boolean => clock.has(actor, n);
  const lacking = written.findIndex(({ dots }) => !dots.every(has));
  const count = lacking === -1 ? written.length : lacking;
  if (written.slice(count).some(({ dots }) => dots.some(has)))
    failure('HalfSent', `${node.name} has part of batch ${count}, or a later one without it.`);
  const { state } = written[count - 1] as Written;
  for (const path of PATHS) {
    const [found, expected] = [ruled.read(node, path), String(state.get(path) ?? (COUNTERS.includes(path) ? 0 : ''))];
    if (found === expected) continue;
    const what = `"${found.slice(0, 20)}" at ${JSON.stringify(path)}, not "${expected.slice(0, 20)}"`;
    failure('Misjudged', `After ${count - 1} batches, ${node.name} has ${what}.`);
  }
  return count;
}
