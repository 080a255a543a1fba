/** A counter's undo tombstone or reset must not cancel additions that the member has yet to see. */
import { expect, test } from 'vitest';
import type { Actor, Dot } from '../../../../../crdts/causality/dot.ts';
import { keyPrefix, typed } from '../../../../../crdts/encoding/path.ts';
import type { Edit } from '../../../../../crdts/records/records.ts';
import { addToCounter, type Chain, chainOf, markOf, resetCounter } from '../../../../../crdts/types/counter.ts';
import { undoTombstoneOf } from '../../../../../crdts/types/counter-undo.ts';
import type { Rule } from '../../../../../src/core/replica/rules/validation/rule.ts';
import type { SimulatedNode } from '../../../../../src/testing/core/simulated-node.ts';
import { engineOf, RuledCluster } from '../../../../support/rules/simulate.ts';

const VOTES = typed(keyPrefix('votes'), 'counter');
const oneVote: Rule = ({ oldValue = 0, newValue = 0 }) => Math.abs(Number(newValue) - Number(oldValue)) <= 1;

/** Cancels the first 100 of a chain. */
const cancel = (chain: (undo: Dot) => [Actor, number]): Edit[] => [
  {
    path: VOTES,
    decide(keep, dot) {
      const body = undoTombstoneOf(dot, { counted: [], cancelled: [[...chain(dot), 0, 0, 100]] });
      return { keep, kind: 'ghost', body, expires: 0 };
    },
  },
  addToCounter(VOTES, -100),
];

function start() {
  const stage = new RuledCluster(1, [oneVote, oneVote]);
  const [a, b] = stage.members as [SimulatedNode, SimulatedNode];
  const leaf = stage.cluster.processes.add('leaf');
  stage.connect(leaf, a);
  stage.cluster.run(2_000);
  return { stage, cluster: stage.cluster, a, b, leaf };
}

test("an undo tombstone cannot cancel its writer's next addition in advance", () => {
  const { stage, cluster, a, leaf } = start();
  stage.write(
    leaf,
    cancel(({ actor, n }) => [actor, n + 2]),
  );
  cluster.run(10_000);
  expect(cluster.processes.statusOf(a).counts['rules: refused']).toBe(1);
});

test('an undo tombstone cannot cancel the additions of a writer that only another member knows', () => {
  const { stage, cluster, a, b, leaf } = start();
  stage.disconnect(b);
  const other = cluster.processes.add('leaf');
  stage.connect(other, b);
  for (let vote = 0; vote < 3; vote++) {
    cluster.run(1_000);
    stage.write(other, [addToCounter(VOTES, 1)]);
  }
  const { actor, begin } = chainOf(engineOf(other).read(VOTES).entries[0]!);
  stage.write(
    leaf,
    cancel(() => [actor, begin]),
  );
  cluster.run(2_000);
  stage.connectMembers();
  cluster.run(20_000);
  expect(stage.read(a, VOTES)).toBe('3');
});

const FORGED: [string, (chain: Chain, dot: Dot) => Chain[]][] = [
  ['more than a chain has', (chain) => [{ ...chain, plus: 100 }]],
  ['a chain that has not begun', (chain) => [{ ...chain, begin: chain.begin + 2, plus: 100 }]],
  [
    'too much in the form of an undo tombstone',
    (chain, { actor, n }) => [
      { actor, begin: n + 1, plus: 0, minus: 0 },
      { ...chain, plus: 100 },
    ],
  ],
];

test.each(FORGED)('a reset cannot name %s', (_, marks) => {
  const { stage, cluster, a, leaf } = start();
  const other = cluster.processes.add('leaf');
  const write = (node: SimulatedNode, edit: Edit): void => {
    stage.write(node, [edit]);
    cluster.run(2_000);
  };
  stage.connect(other, a);
  write(other, addToCounter(VOTES, 1));
  const chain = chainOf(engineOf(other).read(VOTES).entries[0]!);
  write(leaf, {
    path: VOTES,
    decide: (keep, dot) => ({ keep, kind: 'ghost', body: markOf(marks(chain, dot)), expires: 0 }),
  });
  expect(cluster.processes.statusOf(a).counts['rules: refused']).toBe(1);
  write(other, addToCounter(VOTES, 1));
  expect(stage.read(a, VOTES)).toBe('2');
});

test('a reset may name additions that only another member has', () => {
  const { stage, cluster, a, b, leaf } = start();
  stage.disconnect(a);
  stage.connect(leaf, b);
  stage.write(b, [addToCounter(VOTES, 1)]);
  cluster.run(2_000);
  stage.disconnect(leaf);
  stage.write(leaf, [resetCounter(VOTES)]);
  stage.connect(leaf, a);
  cluster.run(10_000);
  stage.connectMembers();
  cluster.run(10_000);
  expect([stage.read(b, VOTES), cluster.processes.statusOf(a).counts['rules: refused']]).toEqual(['0', undefined]);
});
