/**
 * A model of write rules under an expired key (src/core/replica/deadlines/batch-deadlines.ts).
 *
 * A key holds every type and has a deadline. A leaf goes offline, and may miss the deadline or one more write. It then writes one or two batches,
 * before or after the deadline, and they arrive after it. Each combination gets a key of its own, and must keep these laws:
 *
 *     unasked   Every value that shows was put to the rules. So nothing shows if they refuse all.
 *     stale     No write that shows was validated against an expired value.
 *     fresh     No expired value shows, and no counter includes an expired amount.
 *     dated     A write that ends with the key was put to the rules with that time.
 *     refused   Only a rule refuses.
 *     lost      An allowed write shows if it comes after the deadline, or after a delete that has seen the deadline.
 */
import { describe, expect, test } from 'vitest';
import { deadlineOf, isHiddenBy } from '../../../../../crdts/deadlines/deadline.ts';
import { deadlinePath } from '../../../../../crdts/deadlines/deadline-path.ts';
import { elementPath, endOfPrefix, keyPrefix, parsePath, typed } from '../../../../../crdts/encoding/path.ts';
import { isPresent } from '../../../../../crdts/handles/host.ts';
import { counterValue } from '../../../../../crdts/types/counter.ts';
import { registerValue } from '../../../../../crdts/types/register.ts';
import { turnOn } from '../../../../../crdts/types/toggle.ts';
import type { ProposedWrite, Rule } from '../../../../../src/core/replica/rules/validation/rule.ts';
import type { SimulatedNode } from '../../../../../src/testing/core/simulated-node.ts';
import { SimulatedHost, SimulatedStore } from '../../../../../src/testing/core/simulated-store.ts';
import { engineOf, RuledCluster } from '../../../../support/rules/simulate.ts';

type Action = (store: SimulatedStore, key: string) => unknown;

const OFF_WINS = { wins: 'off' } as const;

const fill: Action = (store, key) => {
  store.register(key).set('old');
  store.counter(key).add(10);
  store.map(key).set('field', 'old');
  store.set(key, OFF_WINS).add('old');
};

const MISSED: Record<string, Action> = {
  nothing: () => {},
  deadline: () => {},
  field: (store, key) => store.map(key).set('field', 'missed'),
  count: (store, key) => store.counter(key).add(100),
};

const WRITES: Record<string, Action> = {
  register: (store, key) => store.register(key).set('new'),
  field: (store, key) => store.map(key).set('field', 'new'),
  count: (store, key) => store.counter(key).add(1),
};

const ACTIONS: Record<string, Action> = {
  ...WRITES,
  delete: (store, key) => store.delete(key),
  unflag: (store, key) => store.map(key).field('~key-ttl').flag().disable(),
  off: (store, key) => store.set(key, OFF_WINS).remove('other'),
};

const STORIES = Object.keys(ACTIONS).flatMap((first) => [
  [[first]],
  ...Object.keys(ACTIONS).flatMap((second) => [[[first, second]], [[first], [second]]]),
]);

const CASES = STORIES.flatMap((batches) =>
  Object.keys(MISSED).flatMap((missed) =>
    [true, false].map((isInTime) => ({
      key: `${batches.map((batch) => batch.join('+')).join(', ')}; missed ${missed}; ${isInTime ? 'in time' : 'late'}`,
      batches,
      missed,
      isInTime,
    })),
  ),
);

/** One member with a rule, and one leaf. The member does not delete expired keys within a minute. */
function start(rule: Rule, isUploading = true) {
  const stage = new RuledCluster(1, [rule], { isUploading });
  const { cluster } = stage;
  const member = stage.members[0]!;
  const leaf = cluster.processes.add('leaf');
  const write = (node: SimulatedNode, action: (store: SimulatedStore) => unknown) =>
    new SimulatedStore(new SimulatedHost().attach(cluster.writes, node)).batch(action);
  const atMs = cluster.processes.wallMs(member) + 15_000;
  const setDeadline = (key: string) => stage.write(member, [turnOn(deadlinePath(keyPrefix(key)), atMs)]);
  const connect = () => {
    stage.connect(leaf, member);
    cluster.run(10_000);
  };
  const refusedCount = () => cluster.processes.statusOf(member).counts['rules: refused'] ?? 0;
  return { stage, cluster, member, leaf, write, atMs, setDeadline, connect, refusedCount };
}

const placeOf = ({ type, fields, element }: Pick<ProposedWrite, 'type' | 'fields' | 'element'>): string =>
  type === 'counter' ? 'count' : ((element as string | undefined) ?? fields[0] ?? type);

/** Returns the values of the key that a reader sees, by their place. */
function shownAt(node: SimulatedNode, key: string, nowMs: number): Record<string, unknown> {
  const engine = engineOf(node);
  const prefix = keyPrefix(key);
  const deadline = deadlineOf((path) => engine.read(path).entries, prefix);
  const shown: Record<string, unknown> = {};
  for (const [path, { entries }] of engine.records(prefix, endOfPrefix(prefix))) {
    if (!isPresent(path, entries, nowMs) || isHiddenBy(deadline, entries, nowMs)) continue;
    const { type } = parsePath(path);
    shown[placeOf(parsePath(path))] =
      type === 'counter' ? Number(counterValue(entries)) : type !== 'register' || registerValue(entries, nowMs);
  }
  return shown;
}

function play(isAllowing: boolean, isUploading: boolean) {
  const asked = new Map(CASES.map(({ key }) => [key, [] as ProposedWrite[]]));
  let isFilling = true;
  const world = start((write) => isFilling || (asked.get(write.key)!.push(write) > 0 && isAllowing), isUploading);
  const { stage, cluster, member, leaf, write } = world;
  const writeCases = (isInTime: boolean) => {
    for (const { key, batches } of CASES.filter((each) => each.isInTime === isInTime))
      for (const batch of batches) write(leaf, (store) => batch.forEach((name) => ACTIONS[name]!(store, key)));
  };
  for (const { key, missed } of CASES) {
    write(member, (store) => fill(store, key));
    write(leaf, (store) => store.counter(key).add(5));
    if (missed !== 'deadline') world.setDeadline(key);
  }
  world.connect();
  stage.disconnect(leaf);
  isFilling = false;
  for (const { key, missed } of CASES)
    if (missed === 'deadline') world.setDeadline(key);
    else write(member, (store) => MISSED[missed]!(store, key));
  cluster.run(1_000);
  writeCases(true);
  cluster.run(6_000);
  writeCases(false);
  world.connect();
  cluster.run(20_000);
  stage.checkConverged();
  const nowMs = cluster.processes.wallMs(member);
  const outcomes = CASES.map((each) => ({
    ...each,
    asked: asked.get(each.key)!,
    shown: shownAt(member, each.key, nowMs),
  }));
  return { ...world, outcomes };
}

describe.each([
  ['batches', true],
  ['records', false],
])('a leaf that sends %s to an expired key', (_, isUploading) => {
  test('keeps the laws if the rules allow all', () => {
    const { outcomes, atMs, refusedCount } = play(true, isUploading);
    const broken: string[] = [];
    for (const { key, batches, missed, isInTime, asked, shown } of outcomes) {
      const check = (law: string, holds: boolean) => holds || broken.push(`${law}: ${key}`);
      const actions = batches.flat();
      for (const [place, value] of Object.entries(shown)) {
        const last = asked.findLast((write) => placeOf(write) === place);
        check('unasked', last?.newValue === value);
        check('fresh', ['new', 1, 2].includes(value as string));
        check('stale', !['old', 'missed', 15, 115].includes(last?.oldValue as string));
      }
      if (actions.every((name) => name in WRITES))
        for (const write of asked) check('dated', placeOf(write) in shown || write.expiresMs === atMs);
      if (actions.at(-1) === 'off')
        check(
          'unasked',
          asked.some(({ element }) => element === 'other'),
        );
      const isNewKey = !isInTime || (actions[0] === 'delete' && missed !== 'deadline');
      if (actions.at(-1)! in WRITES && isNewKey) check('lost', actions.at(-1)! in shown);
    }
    expect(broken).toEqual([]);
    expect(refusedCount()).toBe(0);
  });

  test('brings nothing back if the rules refuse all', () => {
    const { outcomes } = play(false, isUploading);
    const showing = outcomes.filter(({ shown }) => Object.keys(shown).length > 0);
    expect(showing.map(({ key, shown }) => `${key}: ${JSON.stringify(shown)}`)).toEqual([]);
  });
});

test.each([
  [10_000, 0],
  [10_001, 1],
])('a late delete that has missed %d values brings none back', (count, refusals) => {
  const { stage, cluster, member, leaf, write, setDeadline, connect, refusedCount } = start(() => true);
  write(member, (store) => store.map('k').set('first', 1));
  setDeadline('k');
  connect();
  stage.disconnect(leaf);
  const paths = Array.from({ length: count }, (_, at) => elementPath(typed(keyPrefix('k'), 'set'), at));
  while (paths.length > 0)
    stage.write(
      member,
      paths.splice(0, 5_000).map((path) => turnOn(path, 0)),
    );
  write(leaf, (store) => store.delete('k'));
  cluster.run(6_000);
  connect();
  expect([shownAt(member, 'k', cluster.processes.wallMs(member)), refusedCount()]).toEqual([{}, refusals]);
});

test('under an expired key, only the delete of a new value earns a restore', () => {
  const restored: unknown[] = [];
  const rule: Rule = ({ isRestore, newValue }) => !isRestore || restored.push(newValue) > 0;
  const { cluster, member, leaf, write, setDeadline, connect } = start(Object.assign(rule, { needsRestores: true }));
  for (const key of ['a', 'b']) {
    write(member, (store) => store.map(key).set('old', 'old'));
    setDeadline(key);
  }
  connect();
  cluster.run(6_000);
  const steps: ((store: SimulatedStore) => unknown)[] = [
    (store) => store.map('a').set('new', 'new'),
    (store) => store.delete('a'),
    (store) => store.map('a').set('new', 'new'),
    (store) => store.delete('b'),
    (store) => store.map('b').set('old', 'old'),
  ];
  for (const step of steps) {
    write(leaf, step);
    cluster.run(1_000);
  }
  expect(restored).toEqual(['new']);
});

test('a refused addition leaves the amount of a key whose extension the leaf has missed', () => {
  const { stage, cluster, member, leaf, write, atMs, setDeadline, connect } = start(
    ({ newValue = 0 }) => Number(newValue) >= 0,
  );
  write(member, (store) => store.counter('k').add(50));
  setDeadline('k');
  connect();
  stage.disconnect(leaf);
  stage.write(member, [turnOn(deadlinePath(keyPrefix('k')), atMs + 3_600_000)]);
  cluster.run(6_000);
  write(leaf, (store) => store.counter('k').add(-60));
  connect();
  stage.checkConverged();
  expect(shownAt(member, 'k', cluster.processes.wallMs(member))).toEqual({ count: 50 });
});

test.each([
  [1, { count: 1 }],
  [-20, {}],
])('after a refused delete of an expired counter, adding %d starts from nothing', (amount, shown) => {
  const { stage, cluster, member, leaf, write, setDeadline, connect } = start(
    ({ key, newValue = 0 }) => key === 'k' && Number(newValue) >= 0,
  );
  write(member, (store) => store.counter('k').add(50));
  setDeadline('k');
  connect();
  stage.disconnect(leaf);
  cluster.run(6_000);
  write(leaf, (store) => [store.delete('k'), store.register('forbidden').set(1)]);
  write(leaf, (store) => store.counter('k').add(amount));
  connect();
  stage.checkConverged();
  expect(shownAt(member, 'k', cluster.processes.wallMs(member))).toEqual(shown);
});

test('a write that follows a large delete of its key stays, although both arrive late', () => {
  const { stage, cluster, member, leaf, write, setDeadline, connect } = start(() => true);
  write(member, (store) => Array.from({ length: 600 }, (_, at) => store.map('k').set(`f${at}`, 1)));
  setDeadline('k');
  connect();
  stage.disconnect(leaf);
  cluster.processes.call(leaf, (now) => leaf.core!.removeUnder(keyPrefix('k'), now));
  // The delete is not the simulator's own, so it has no expectation to check it against.
  cluster.writes.emptied = () => {};
  write(leaf, (store) => store.map('k').set('x', 'new'));
  cluster.run(6_000);
  connect();
  expect(shownAt(member, 'k', cluster.processes.wallMs(member))).toEqual({ x: 'new' });
});
