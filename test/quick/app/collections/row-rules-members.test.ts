/** Rules per row on several members, in the simulator. */
import { expect, test } from 'vitest';
import { keyPrefix, typed } from '../../../../crdts/encoding/path.ts';
import { ID_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import { setRegister } from '../../../../crdts/types/register.ts';
import { defineCollection, rowRules } from '../../../../src/app/collections/index.ts';
import { engineOf, RuledCluster } from '../../../support/rules/simulate.ts';
import type { SimulatedNode } from '../../../../src/testing/core/simulated-node.ts';
import { addMark } from '../../../../crdts/deletes/mark.ts';
import { clockOf } from '../../../../crdts/causality/clock.ts';

const KEY = keyPrefix('todos/a');
const ID = typed(KEY, 'map') + ID_SUFFIX;

test.each([false, true])(
  'a delete that reaches a member before its row does is validated (allowed: %s)',
  (isAllowed) => {
    const rule = rowRules(defineCollection('todos', {}), { delete: () => isAllowed });
    const stage = new RuledCluster(1, [rule, rule]);
    const { cluster } = stage;
    const [a, b] = stage.members as [SimulatedNode, SimulatedNode];
    const leaf = cluster.processes.add('leaf');
    stage.connect(leaf, b);
    cluster.run(2_000);
    stage.disconnect(a);
    stage.write(b, [setRegister(ID, 'a', 0)]);
    cluster.run(2_000);
    stage.disconnect(leaf);
    const seen = clockOf(engineOf(leaf).read(ID).entries);
    stage.write(leaf, addMark(KEY, { kind: 'open', id: 'x', atMs: 0, retentionMs: 2 ** 40, seen, totals: [] }));
    stage.connect(leaf, a);
    cluster.run(2_000);
    stage.connectMembers();
    cluster.run(45_000);
    stage.checkConverged();
    expect(engineOf(b).marks.coverAt(KEY)?.deletions.length ?? 0).toBe(Number(isAllowed));
  },
);
