/** A counter's link must not cancel additions that the member has yet to see. */
import { expect, test } from 'vitest';
import type { Actor, Dot } from '../../../../../crdts/dot.ts';
import { keyPrefix, typed } from '../../../../../crdts/path.ts';
import type { Edit } from '../../../../../crdts/records.ts';
import { addToCounter, chainOf } from '../../../../../crdts/types/counter.ts';
import { linkOf } from '../../../../../crdts/types/counter-links.ts';
import type { Rule } from '../../../../../src/core/replica/rules/rule.ts';
import type { SimulatedNode } from '../../../../../src/testing/core/simulated-node.ts';
import { engineOf, RuledCluster } from '../../../../support/rules/simulate.ts';

const VOTES = typed(keyPrefix('votes'), 'counter');
const oneVote: Rule = ({ oldValue = 0, newValue = 0 }) => Math.abs(Number(newValue) - Number(oldValue)) <= 1;

/** Cancels the first 100 of a chain. */
const cancel = (chain: (link: Dot) => [Actor, number]): Edit[] => [
  {
    path: VOTES,
    decide(keep, dot) {
      const body = linkOf(dot, { counted: [], cancelled: [[...chain(dot), 0, 0, 100]] });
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

test("a link cannot cancel its writer's next addition in advance", () => {
  const { stage, cluster, a, leaf } = start();
  stage.write(
    leaf,
    cancel(({ actor, n }) => [actor, n + 2]),
  );
  cluster.run(10_000);
  expect(cluster.processes.statusOf(a).counts['rules: refused']).toBe(1);
});

test('a link cannot cancel the additions of a writer that only another member knows', () => {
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
