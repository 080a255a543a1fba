/**
 * Simulates members with write rules, and checks the laws of refusal. The oracle models events that no member refuses,
 * so these runs have checks of their own.
 *
 * Each seed builds a cluster and plays a few *cases* at once, under random partitions, restarts and crashes. A case has
 * keys of its own, so its correct outcome is known whatever the order of messages.
 */
import type { Clock } from '../../../crdts/causality/clock.ts';
import type { Dot } from '../../../crdts/causality/dot.ts';
import type { Edit } from '../../../crdts/engine/engine.ts';
import { elementPath, keyPrefix, keyRange, type Path, typed } from '../../../crdts/encoding/path.ts';
import { type Entry, ofKind } from '../../../crdts/records/record.ts';
import { addToCounter, counterValue, resetCounter } from '../../../crdts/types/counter.ts';
import { registerConflicts, removeRecord, setRegister } from '../../../crdts/types/register.ts';
import { isOn, turnOff, turnOn } from '../../../crdts/types/toggle.ts';
import type { Value } from '../../../crdts/encoding/value.ts';
import { noticesOf } from '../../../src/core/cluster/notices.ts';
import { refusedAt } from '../../../src/core/replica/outcomes/notice-reading.ts';
import { roleInNodeWith } from '../../../src/core/replica/roles.ts';
import { Replica } from '../../../src/core/replica/replica.ts';
import type { AnyRule, Rule } from '../../../src/core/replica/rules/validation/rule.ts';
import { refusalsIn, refusedDotsOf, stateIn } from '../../../src/core/replica/outcomes/stored-refusals.ts';
import { Cluster } from '../../../src/testing/core/cluster.ts';
import { failure } from '../../../src/testing/kit/failure.ts';
import { Random } from '../../../src/testing/kit/random.ts';
import type { SimulatedNode } from '../../../src/testing/core/simulated-node.ts';
import { excuse } from '../test-app/excuses.ts';

export const BAD = 'bad';
/** No allowed addition brings a counter to this. */
export const TOO_MUCH = 1_000;

/** Keys that end in `!` may not be deleted by a leaf. */
export const RULE: Rule = ({ key, type, element, newValue }) => {
  if (newValue === 'throw') throw new Error('A broken rule.');
  if (newValue === undefined) return !key.endsWith('!');
  if (type === 'counter') return Number(newValue) < TOO_MUCH;
  return newValue !== BAD && element !== BAD;
};

export const register = (key: string): Path => typed(keyPrefix(key), 'register');
export const counter = (key: string): Path => typed(keyPrefix(key), 'counter');
const element = (key: string, value: Value): Path => elementPath(typed(keyPrefix(key), 'set'), value);
export const set = (path: Path, value: Value): Edit => setRegister(path, value, 0);

const isCounter = (path: Path): boolean => path.endsWith('\0c');

/** A register's concurrent values, a counter's sum, or whether an element is in its set. */
function shown(path: Path, entries: readonly Entry[]): string {
  if (isCounter(path)) return String(counterValue(entries));
  return path.endsWith('\0r') ? (registerConflicts(entries, 0) as string[]).join() : String(isOn(entries, 0));
}

/** The writes of a case. `other` is made concurrently with `bad`, by another leaf or by a member. */
interface Case {
  readonly first?: readonly Edit[];
  /** Batches of the leaf whose writes are refused, in order. */
  readonly bad: readonly (readonly Edit[])[];
  readonly other?: readonly Edit[];
  /** Both `bad` and `other` reset a counter of 5. */
  readonly hasRivalResets?: true;
  /** The law that the case is about, as the code of its failure. */
  readonly law: string;
  readonly outcome: readonly (readonly [Path, string])[];
  /** What nobody but the writer may ever hold. */
  readonly secrets?: readonly (readonly [Path, string])[];
  /** What a member writes before `bad`, while the writer of `other` is cut off. */
  readonly unseen?: readonly Edit[];
}

const CASES: readonly ((key: string, random: Random) => Case)[] = [
  (key, random) => {
    const path = register(key);
    const value = random.pick([BAD, 'throw']);
    const bad = [[set(path, value)], [set(path, value)]];
    return { first: [set(path, 'old')], bad, law: 'NotReverted', outcome: [[path, 'old']], secrets: [[path, value]] };
  },
  (key) => {
    const path = element(key, BAD);
    return { bad: [[turnOn(path, 0)]], law: 'NotReverted', outcome: [[path, 'false']], secrets: [[path, 'true']] };
  },
  (key) => {
    const path = element(`${key}!`, 'x');
    return { first: [turnOn(path, 0)], bad: [[turnOff(path)]], law: 'NotReverted', outcome: [[path, 'true']] };
  },
  (key, random) => {
    // Some of these batches need several messages.
    const value = 'v'.repeat(random.pick([1, 1, 20_000]));
    const paths = Array.from({ length: 8 }, (_, at) => register(`${key}.${at}`));
    const badAt = random.int(paths.length);
    const [before, after] = [register(`${key}.before`), register(`${key}.after`)];
    return {
      bad: [
        [set(before, 'good')],
        paths.map((path, at) => set(path, at === badAt ? BAD : value)),
        [set(after, 'good')],
      ],
      law: 'HalfRefused',
      outcome: [[before, 'good'], [after, 'good'], ...paths.map((path) => [path, ''] as const)],
      secrets: paths.map((path) => [path, value]),
    };
  },
  (key) => {
    const path = register(key);
    const [first, bad] = [[set(path, 'old')], [[set(path, BAD)]]];
    return { first, bad, other: [removeRecord(path)], law: 'OtherUndone', outcome: [[path, '']] };
  },
  (key) => {
    const path = register(key);
    const [first, bad] = [[set(path, 'old')], [[set(path, BAD)]]];
    return { first, bad, other: [set(path, 'new')], law: 'OtherUndone', outcome: [[path, 'new']] };
  },
  (key) => {
    const path = register(`${key}!`);
    const [first, bad] = [[set(path, 'old')], [[removeRecord(path)]]];
    return { first, bad, other: [set(path, 'new')], law: 'OtherUndone', outcome: [[path, 'new']] };
  },
  (key) => {
    const path = counter(key);
    const [first, bad] = [[addToCounter(path, 5)], [[addToCounter(path, TOO_MUCH)], [addToCounter(path, TOO_MUCH)]]];
    return { first, bad, other: [addToCounter(path, 2)], law: 'Miscounted', outcome: [[path, '7']] };
  },
  (key) => {
    const path = counter(key);
    const [first, bad] = [[addToCounter(path, 5)], [[addToCounter(path, TOO_MUCH)]]];
    return { first, bad, other: [resetCounter(path)], law: 'OtherUndone', outcome: [[path, '0']] };
  },
  (key) => {
    const path = counter(`${key}!`);
    const [first, bad] = [[addToCounter(path, 5)], [[resetCounter(path)]]];
    return { first, bad, law: 'Miscounted', outcome: [[path, '5']] };
  },
  (key) => {
    const [path, cause] = [counter(key), register(key)];
    const [first, bad] = [[addToCounter(path, 5)], [[resetCounter(path), set(cause, BAD)]]];
    const other = [resetCounter(path)];
    return { first, bad, other, hasRivalResets: true, law: 'OtherUndone', outcome: [[path, '0']] };
  },
];

/** Cases for a run in which the writer of `other` is a leaf that is cut off. */
const OFFLINE_CASES: readonly ((key: string) => Case)[] = [
  (key) => {
    const path = register(key);
    const [first, unseen, bad] = [[set(path, 'first')], [set(path, 'old')], [[set(path, BAD)]]];
    return { first, unseen, bad, other: [removeRecord(path)], law: 'NotReverted', outcome: [[path, 'old']] };
  },
  (key) => {
    const path = counter(`${key}!`);
    const [first, bad] = [[addToCounter(path, 5)], [[resetCounter(path)]]];
    return { first, bad, other: [resetCounter(path)], law: 'NotReverted', outcome: [[path, '5']] };
  },
];

/** The greatest correct value of any counter in these cases. Two copies of a chain exceed it. */
const SUM_MAX = 7;

export const engineOf = ({ core }: SimulatedNode): Replica['engine'] => (core as Replica).engine;

export interface RuledOptions {
  readonly tell?: ((line: string) => void) | undefined;
  /** With false, leaves send their writes by pushes and rounds, like those without a history. */
  readonly isUploading?: boolean | undefined;
}

/** A cluster whose members have write rules. */
export class RuledCluster {
  readonly cluster: Cluster;
  readonly members: SimulatedNode[] = [];
  /** Called after every call of a replica. */
  onStep: (node: SimulatedNode) => void = () => {};

  /** `rules` has one entry for each member. Null is a member without rules. */
  constructor(seed: number, rules: readonly (AnyRule | null)[], { tell, isUploading = true }: RuledOptions = {}) {
    const random = Random.of(seed, 7);
    this.cluster = new Cluster({
      seed,
      create: (options) => {
        const rule = rules[options.name.charCodeAt(0) - 65];
        return new Replica(rule ? { ...options, makeRole: roleInNodeWith([rule]) } : options);
      },
      pace: {},
      historyBytes: isUploading ? undefined : 0,
      sealMs: random.pick([0, 2]),
      syncMs: random.pick([0, 5]),
      latencyMs: random.pick([1, 20]),
      jitterMs: random.pick([0, 30]),
      spreadMs: 20,
      redialMs: null,
      tell,
      isTellingAll: true,
    });
    const { oracle, processes, views } = this.cluster;
    oracle.onEvent = undefined;
    views.batchClosed = () => {};
    const after = processes.after.bind(processes);
    processes.after = (node) => {
      this.onStep(node);
      after(node);
    };
    for (const _ of rules) this.members.push(processes.add('member'));
    this.connectMembers();
  }

  connectMembers(): void {
    for (const a of this.members) for (const b of this.members) if (a.index < b.index) this.connect(a, b);
  }

  connect(a: SimulatedNode, b: SimulatedNode): void {
    if (this.cluster.network.between(a.index, b.index).length === 0) this.cluster.connect(a, b);
  }

  disconnect(a: SimulatedNode, others: readonly SimulatedNode[] = this.cluster.nodes): void {
    for (const b of others)
      for (const { ends } of this.cluster.network.between(a.index, b.index))
        for (const end of ends) this.cluster.drop(end);
  }

  write(node: SimulatedNode, edits: readonly Edit[]): void {
    this.cluster.writes.write(node, edits);
  }

  read(node: SimulatedNode, path: Path): string {
    return shown(path, engineOf(node).read(path).entries);
  }

  /** Checks that all nodes hold the same live dots, that no leaf has a backlog, and that no consistency guard had to act. */
  checkConverged(): void {
    const alarms = this.cluster.disasters.hasGoneBack
      ? /^(bug|refused: message)/
      : /^(bug|guard: (dots|alarm)|refused: message)/;
    const { start, end } = keyRange('');
    const contents = this.cluster.nodes.map((node) =>
      [...engineOf(node).records(start, end)]
        .flatMap(([path, { entries }]) =>
          ofKind(entries, 'live').map(({ actor, n }) => `${path} ${actor}${n} ${shown(path, entries)}`),
        )
        .sort()
        .join(),
    );
    const odd = this.cluster.nodes.find((_, at) => contents[at] !== contents[0]);
    if (odd !== undefined) failure('Diverged', `${odd.name} differs from A.`);
    for (const node of this.cluster.nodes) {
      const { counts, links } = this.cluster.processes.statusOf(node);
      const alarm = Object.keys(counts).find((name) => alarms.test(name));
      if (alarm !== undefined) failure('Diverged', `${node.name} counted "${alarm}".`);
      if (node.role === 'leaf' && links.some(({ eventsToSend }) => eventsToSend > 0))
        failure('Diverged', `${node.name} still has events to send.`);
      // A leaf's clock may have events that were lost with a disk. It cannot pass on those that it does not hold.
      if (node.role === 'leaf' && this.cluster.disasters.hasGoneBack) continue;
      if (!engineOf(this.members[0] as SimulatedNode).clock.contains(engineOf(node).clock))
        failure('Diverged', `A lacks events of ${node.name}.`);
    }
  }
}

/**
 * Runs one seed, and returns the replicas' counts. With `isRollingBack`, a node that makes none of the writes is
 * restored from a backup. Throws `SimulationFailure`.
 */
export function simulateRules(
  seed: number,
  { isRollingBack = false, ...options }: RuledOptions & { readonly isRollingBack?: boolean } = {},
): ReadonlyMap<string, number> {
  const random = Random.of(seed, 8);
  // With different rules, only convergence is promised.
  const isUniform = random.chance(0.8);
  const rules = Array.from({ length: random.pick([1, 2, 2, 3]) }, (_, at) =>
    isUniform || at === 0 ? RULE : random.pick<Rule | null>([null, ({ newValue }) => newValue !== 'new']),
  );
  const ruled = new RuledCluster(seed, rules, options);
  const { cluster, members } = ruled;
  const leaves = [0, 1, 2].map(() => cluster.processes.add('leaf'));
  const [writer, other, watcher] = leaves as [SimulatedNode, SimulatedNode, SimulatedNode];
  const attach = (leaf: SimulatedNode): void => {
    for (const member of [random.pick(members), random.pick(members)]) ruled.connect(leaf, member);
  };
  for (const leaf of leaves) attach(leaf);
  const cases = Array.from({ length: 1 + random.int(4) }, (_, at) => random.pick(CASES)(`k${at}`, random));
  for (const { first = [] } of cases) ruled.write(random.pick([writer, other, ...members]), first);
  cluster.run(3_000);

  // Only a lost connection lets two members each copy a chain, and then only a leaf can hold both copies.
  let isCalm = true;
  const cut = (node: SimulatedNode, others?: readonly SimulatedNode[]): void => {
    isCalm = false;
    ruled.disconnect(node, others);
  };
  const notices = new Map(members.map((member) => [member, new Map<Path, SeenNotice>()]));
  ruled.onStep = (node) => {
    const seen = notices.get(node);
    if (seen !== undefined) collectNotices(node, writer, seen);
    if (isUniform && node !== writer) checkUnseen(ruled, node, cases);
    if (isUniform && (isCalm || node.role === 'member')) checkCountedOnce(ruled, node, cases);
  };
  // The concurrent writes happen at one instant, or while the other writer is cut off.
  const rival = random.pick([other, other, random.pick(members)]);
  const isRivalAway = random.chance(0.5);
  const more = Random.of(seed, 9);
  if (isRivalAway && rival === other && more.chance(0.5)) {
    const offline = more.pick(OFFLINE_CASES)('offline');
    ruled.write(more.pick(members), offline.first ?? []);
    cluster.run(3_000);
    cut(rival);
    ruled.write(more.pick(members), offline.unseen ?? []);
    cluster.run(3_000);
    cases.push(offline);
  } else if (isRivalAway) cut(rival);
  const restored = isRollingBack ? more.pick([watcher, ...members, ...members].filter((node) => node !== rival)) : null;
  const backup = restored?.disk.backup();
  if (random.chance(0.4)) cut(writer);
  if (random.chance(0.3)) cut(random.pick(members), members);
  const writeOthers = (): void => {
    for (const each of cases) ruled.write(rival, each.other ?? []);
  };
  for (const each of cases) for (const batch of each.bad) ruled.write(writer, batch);
  if (isRivalAway) cluster.run(random.pick([0, 50, 2_000]));
  writeOthers();
  for (const node of [writer, rival]) cluster.processes.syncAll(node);
  for (let left = random.int(5); left > 0; left--) {
    cluster.run(random.pick([1, 10, 40, 200, 2_000]));
    const node = random.pick(cluster.nodes);
    const fault = random.pick(['attach', 'attach', 'cut', 'heal', 'crash']);
    if (fault === 'attach') attach(random.pick(leaves));
    else if (fault === 'heal') ruled.connectMembers();
    else if (fault === 'cut') cut(node);
    else {
      isCalm = false;
      cluster.disasters.crash(node);
      cluster.processes.start(node);
      cluster.run(100);
    }
  }
  if (restored && backup) {
    cluster.run(more.pick([10, 40, 200, 2_000]));
    isCalm = false;
    cluster.disasters.restore(restored, backup);
    // A store without seeds does this when it opens. A member that stays joining waits for the lost events.
    if (members.length === 1 && restored.role === 'member') {
      cluster.processes.call(restored, (now) => restored.core?.admin.standAlone(now));
      cluster.processes.after(restored);
    }
    cluster.run(100);
  }
  for (let turn = 0; turn < 2; turn++) {
    ruled.connectMembers();
    for (const leaf of leaves) attach(leaf);
    cluster.run(turn === 0 ? 1_000 : 45_000);
  }

  ruled.checkConverged();
  const { clock } = engineOf(members[0] as SimulatedNode);
  const hasLostEvents = leaves.some((leaf) => !clock.contains(engineOf(leaf).clock));
  for (const { law, outcome, hasRivalResets } of isUniform ? cases : [])
    for (const [path, expected] of outcome) {
      const values = ruled.read(writer, path).split(',');
      const textOf = (some: readonly string[]): string => some.join().slice(0, 40);
      if (textOf(values) === expected) continue;
      // A restored member forgets what an overwrite had replaced, so the copy may stay as the loser of a conflict.
      if (isRollingBack && law === 'OtherUndone' && textOf(values.slice(0, 1)) === expected) excuse('F136');
      // A copy may outlive its note on a leaf. Then neither a second copy nor a concurrent write removes it.
      else if (hasLostEvents && textOf([...new Set(values)]) === expected) excuse('F136');
      else if (hasLostEvents && law === 'OtherUndone') excuse(isCounter(path) ? 'F79' : 'F61');
      else if (restored?.role === 'member' && isRivalAway && hasRivalResets && textOf(values) === '5') excuse('F62');
      else failure(law, `${JSON.stringify(path)} is "${textOf(values)}" instead of "${expected}".`);
    }
  const toldCount = (node: SimulatedNode): number => [...refusalsIn(engineOf(node).store)].length;
  if (toldCount(watcher) > 0) failure('RefusedSeen', `${watcher.name} has the notices of another leaf.`);
  const { store } = engineOf(writer);
  const told = refusedDotsOf(stateIn(store));
  const isUntold = ({ refused }: SeenNotice): boolean => refused === undefined || !told.contains(refused);
  if (
    [...notices.values()].some((seen) => [...seen.values()].some(isUntold)) ||
    (isUniform && toldCount(writer) === 0 && !cases.some(({ other }) => other))
  )
    failure('NotTold', `${writer.name} lacks a notice.`);
  return cluster.collectCounts();
}

interface SeenNotice {
  readonly dot: Dot;
  /** Undefined if the notice is unreadable. */
  readonly refused: Clock | undefined;
}

/** Members delete a notice once it is delivered, so call this after each step. It forgets what the member's disk lost. */
function collectNotices(member: SimulatedNode, leaf: SimulatedNode, seen: Map<Path, SeenNotice>): void {
  if (!member.core) return;
  const engine = engineOf(member);
  const prefix = noticesOf(leaf.id);
  for (const [path, { dot }] of seen) if (!engine.clock.has(dot.actor, dot.n)) seen.delete(path);
  for (const [path, { entries }] of engine.records(prefix, `${prefix}\xff`)) {
    const [dot] = ofKind(entries, 'live');
    if (dot !== undefined && seen.get(path)?.refused === undefined)
      seen.set(path, { dot, refused: refusedAt(engine, path)?.dots });
  }
}

function checkCountedOnce(ruled: RuledCluster, node: SimulatedNode, cases: readonly Case[]): void {
  for (const [path] of cases.flatMap(({ outcome }) => outcome)) {
    const sum = isCounter(path) ? Number(ruled.read(node, path)) : 0;
    if (sum > SUM_MAX && sum < TOO_MUCH / 2) failure('Miscounted', `${node.name} counts two copies of a chain.`);
  }
}

function checkUnseen(ruled: RuledCluster, node: SimulatedNode, cases: readonly Case[]): void {
  for (const { outcome, secrets = [] } of cases) {
    for (const [path] of outcome) {
      const values = ruled.read(node, path).split(',');
      const isSecret = secrets.some(([secret, value]) => secret === path && values.includes(value));
      if (isSecret || values.includes(BAD) || (isCounter(path) && Number(values[0]) >= TOO_MUCH / 2))
        failure('RefusedSeen', `${node.name} holds a refused value at ${JSON.stringify(path)}.`);
      if (isCounter(path) && Number(values[0]) < 0)
        failure('Miscounted', `${node.name} has subtracted a refused addition twice.`);
    }
  }
}
