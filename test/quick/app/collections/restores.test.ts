/** What members take for the restore of a plain map, in the simulator. The leaves write raw records. */
import { expect, test } from 'vitest';
import { elementPath, keyPrefix, type Path, typed } from '../../../../crdts/encoding/path.ts';
import { removalOf } from '../../../../crdts/handles/host.ts';
import type { Edit } from '../../../../crdts/records/records.ts';
import { EDITED_SUFFIX, ID_SUFFIX, suffixOf } from '../../../../crdts/rows/row-layout.ts';
import { addToCounter } from '../../../../crdts/types/counter.ts';
import { setRegister } from '../../../../crdts/types/register.ts';
import { turnOn } from '../../../../crdts/types/toggle.ts';
import type { AnyRule, Rule } from '../../../../src/core/replica/rules/validation/rule.ts';
import type { SimulatedNode } from '../../../../src/testing/core/simulated-node.ts';
import { RuledCluster } from '../../../support/rules/simulate.ts';

const MAP = typed(keyPrefix('notes/a'), 'map');
const [ID, TEXT, VOTES] = [MAP + ID_SUFFIX, MAP + suffixOf('text', 'register'), MAP + suffixOf('votes', 'counter')];
const TAG = elementPath(MAP + suffixOf('tags', 'set'), 'x');
const UNDER = typed(keyPrefix('notes/a/more'), 'register');

const set = (path: Path, value: string, expires = 0): Edit => setRegister(path, value, expires);
const ranked = (edit: Edit): Edit => ({ ...edit, origin: { time: 1_700_000_000_000_000 } });

const ROW = [set(ID, 'a'), set(TEXT, 'tea'), addToCounter(VOTES, 5), turnOn(TAG, 0)];
const DELETE = ROW.map(({ path }) => removalOf(path));
const EDIT = [set(TEXT, 'rice'), turnOn(MAP + EDITED_SUFFIX, 0)];

const plain: Rule = ({ newValue, isRestore }) => newValue === undefined || isRestore === true;
plain.needsRestores = true;

/** Two members with the row, and a leaf at the first. */
function start(rule: AnyRule = plain) {
  const stage = new RuledCluster(1, [rule, rule]);
  const { cluster } = stage;
  const [a, b] = stage.members as [SimulatedNode, SimulatedNode];
  const leaf = cluster.processes.add('leaf');
  const write = (node: SimulatedNode, ...batches: (readonly Edit[])[]): void => {
    for (const edits of batches) {
      stage.write(node, edits);
      cluster.run(2_000);
    }
  };
  const read = (path: Path): string => {
    cluster.run(10_000);
    stage.checkConverged();
    return stage.read(b, path);
  };
  stage.connect(leaf, a);
  write(a, [...ROW, set(UNDER, 'more')]);
  return { stage, cluster, a, b, leaf, write, read };
}

const CHANGED: [string, Edit[]][] = [
  ['another value', ROW.with(1, set(TEXT, 'forged'))],
  ['another value with the rank of a restore', ROW.with(1, ranked(set(TEXT, 'forged')))],
  ["another field's value", ROW.with(1, set(TEXT, 'a'))],
  ['a time to live', ROW.with(1, set(TEXT, 'tea', 4e12))],
  ['another amount', ROW.with(2, addToCounter(VOTES, 6))],
  ['one more field', [...ROW, set(MAP + suffixOf('other', 'register'), 'tea')]],
  ['one element less', ROW.slice(0, -1)],
  ['a new key under it', [...ROW, set(UNDER, 'forged')]],
];

test.each(CHANGED)('a row with %s is no restore, and the true one still is', (_, edits) => {
  const { leaf, write, read } = start();
  write(leaf, DELETE, edits);
  expect(read(ID)).toBe('');
  write(leaf, ROW);
  expect([read(ID), read(VOTES)]).toEqual(['a', '5']);
});

test.each(['the leaf', 'a member'])('a delete cannot be undone once %s has written the row again', (who) => {
  const { a, leaf, write, read } = start();
  write(leaf, DELETE);
  write(who === 'the leaf' ? leaf : a, ROW);
  write(a, DELETE);
  write(leaf, ROW);
  expect(read(ID)).toBe('');
});

test('a delete that finds the row deleted gives no right to restore it', () => {
  const { stage, a, leaf, write, read } = start();
  stage.disconnect(leaf);
  write(a, DELETE);
  write(leaf, DELETE, ROW);
  stage.connect(leaf, a);
  expect(read(ID)).toBe('');
});

test.each([true, false])('another member verifies the restore (it has the delete: %s)', (hasDelete) => {
  const { stage, a, b, leaf, write, read } = start();
  if (!hasDelete) stage.disconnect(b);
  write(leaf, DELETE);
  stage.disconnect(a);
  stage.connect(leaf, b);
  write(leaf, ROW);
  stage.connectMembers();
  expect([read(ID), read(VOTES)]).toEqual(['a', '5']);
});

test('a member that restarts still knows deletes', () => {
  const { stage, cluster, a, leaf, write, read } = start();
  const restart = (): void => {
    cluster.disasters.crash(a);
    cluster.processes.start(a);
    stage.connectMembers();
    stage.connect(leaf, a);
    cluster.run(5_000);
  };
  write(leaf, DELETE);
  restart();
  write(leaf, ROW);
  expect(read(ID)).toBe('a');
});

test('a restore that takes back a missed edit is refused', () => {
  const { stage, a, leaf, write, read } = start();
  stage.disconnect(leaf);
  write(a, EDIT);
  write(leaf, DELETE, ROW);
  stage.connect(leaf, a);
  expect(read(ID)).toBe('');
});

test('a value from before an edit that the delete has seen is no restore', () => {
  const { a, leaf, write, read } = start();
  write(a, EDIT);
  write(leaf, DELETE, ROW);
  expect(read(ID)).toBe('');
});

test('a plain rule sees the restore of a counter once', () => {
  const { leaf, write, read } = start(plain);
  write(leaf, [removalOf(VOTES)], [addToCounter(VOTES, 5)], [addToCounter(VOTES, 5)]);
  expect(read(VOTES)).toBe('5');
});
