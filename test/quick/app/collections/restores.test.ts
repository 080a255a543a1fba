/** What members take for a restore, in the simulator. The leaves write raw records. */
import { expect, test } from 'vitest';
import { ENTERED, rankOf, RESTORED } from '../../../../crdts/causality/timestamp.ts';
import { elementPath, keyPrefix, type Path, typed } from '../../../../crdts/encoding/path.ts';
import { removalOf } from '../../../../crdts/handles/host.ts';
import { ofKind } from '../../../../crdts/records/record.ts';
import type { Edit } from '../../../../crdts/records/records.ts';
import { EDITED_SUFFIX, ID_SUFFIX, suffixOf } from '../../../../crdts/rows/row-layout.ts';
import { addToCounter } from '../../../../crdts/types/counter.ts';
import { addValue, encodeValue, setRegister } from '../../../../crdts/types/register.ts';
import { turnOn } from '../../../../crdts/types/toggle.ts';
import { defineCollection, rowRules } from '../../../../src/app/collections/index.ts';
import type { AnyRule, Rule } from '../../../../src/core/replica/rules/validation/rule.ts';
import type { SimulatedNode } from '../../../../src/testing/core/simulated-node.ts';
import { engineOf, RuledCluster } from '../../../support/rules/simulate.ts';

const MAP = typed(keyPrefix('notes/a'), 'map');
const [ID, TEXT, VOTES] = [MAP + ID_SUFFIX, MAP + suffixOf('text', 'register'), MAP + suffixOf('votes', 'counter')];
const TAG = elementPath(MAP + suffixOf('tags', 'set'), 'x');
const UNDER = typed(keyPrefix('notes/a/more'), 'register');

const set = (path: Path, value: string, expires = 0): Edit => setRegister(path, value, expires);
const ranked = (edit: Edit): Edit => ({ ...edit, origin: { time: 1_700_000_000_000_000 } });

const ROW = [set(ID, 'a'), set(TEXT, 'tea'), addToCounter(VOTES, 5), turnOn(TAG, 0)];
const DELETE = ROW.map(({ path }) => removalOf(path));
const EDIT = [set(TEXT, 'rice'), turnOn(MAP + EDITED_SUFFIX, 0)];

const notes = defineCollection('notes', {});
const ONLY_RESTORES = rowRules(notes, { delete: () => true, restore: () => true });
const LENIENT = { allowsInexactRestores: true };
const ALSO_INEXACT = rowRules(notes, { delete: () => true, restore: () => true }, LENIENT);
const ONLY_EXACT = rowRules(notes, { delete: () => true, restore: ({ isExact }) => isExact }, LENIENT);
const plain: Rule = ({ newValue, isRestore }) => newValue === undefined || isRestore === true;
plain.needsRestores = true;

/** Two members with the row, and a leaf at the first. */
function start(rule: AnyRule = ALSO_INEXACT) {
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
  for (const rule of [ALSO_INEXACT, plain]) {
    const { leaf, write, read } = start(rule);
    write(leaf, DELETE, edits);
    expect(read(ID)).toBe('');
    write(leaf, ROW);
    expect([read(ID), read(VOTES)]).toEqual(['a', '5']);
  }
});

test('a field cannot be dropped as a leftover between the delete and the restore', () => {
  const { leaf, write, read } = start();
  write(leaf, DELETE.slice(0, -1), DELETE.slice(-1), ROW.slice(0, -1));
  expect(read(ID)).toBe('');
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

test.each([true, false])('a key returns later only under the row that was deleted with it (%s)', (isSame) => {
  const { a, leaf, write, read } = start();
  write(leaf, [...DELETE, removalOf(UNDER)], ROW);
  if (!isSame) write(a, DELETE, ROW);
  write(leaf, [set(UNDER, 'more')]);
  expect(read(UNDER)).toBe(isSame ? 'more' : '');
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

test('a member that restarts still knows replaced values and deletes', () => {
  const { stage, cluster, a, leaf, write, read } = start(ONLY_EXACT);
  const restart = (): void => {
    cluster.disasters.crash(a);
    cluster.processes.start(a);
    stage.connectMembers();
    stage.connect(leaf, a);
    cluster.run(5_000);
  };
  stage.disconnect(leaf);
  write(a, EDIT);
  write(leaf, DELETE, ROW.with(1, ranked(set(TEXT, 'tea'))));
  restart();
  expect([read(ID), read(TEXT)]).toEqual(['a', expect.stringContaining('rice')]);
  write(leaf, DELETE);
  restart();
  write(leaf, ROW.with(1, set(TEXT, 'rice')));
  expect(read(ID)).toBe('a');
});

test.each([
  [ALSO_INEXACT, 'a'],
  [ONLY_RESTORES, ''],
  [ONLY_EXACT, ''],
  [plain, ''],
])('a restore that takes back a missed edit is not exact (%#)', (rule, id) => {
  const { stage, a, leaf, write, read } = start(rule);
  stage.disconnect(leaf);
  write(a, EDIT);
  write(leaf, DELETE, ROW);
  stage.connect(leaf, a);
  expect(read(ID)).toBe(id);
});

test('a restore is verified although its delete saw only a refused edit, and missed an accepted one', () => {
  const { stage, a, leaf, write, read } = start();
  stage.disconnect(leaf);
  write(a, EDIT);
  write(leaf, [set(TEXT, 'refused')], DELETE);
  stage.connect(leaf, a);
  expect(read(ID)).toBe('');
  write(leaf, ROW.with(1, set(TEXT, 'refused')));
  expect(read(ID)).toBe('');
  write(leaf, ROW);
  expect(read(ID)).toBe('a');
});

test('a member that never had the replaced value verifies its restore', () => {
  const { stage, a, b, leaf, write, read } = start();
  stage.disconnect(b);
  write(a, [set(TEXT, 'milk')]);
  stage.disconnect(leaf);
  write(a, EDIT);
  write(leaf, DELETE);
  stage.connect(leaf, a);
  stage.connectMembers();
  expect(read(ID)).toBe('');
  stage.disconnect(leaf);
  stage.connect(leaf, b);
  write(leaf, ROW.with(1, set(TEXT, 'milk')));
  expect(read(ID)).toBe('a');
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

const NO_DELETES = rowRules(notes, { restore: () => true });
const NO_RESTORES = rowRules(notes, { delete: () => true, restore: () => false });
const REWRITE = [ranked(set(ID, 'a')), ranked(set(TEXT, 'tea'))];

test.each([
  ['with the same values', ONLY_RESTORES, REWRITE, true],
  ['with another value', ONLY_RESTORES, REWRITE.with(1, ranked(set(TEXT, 'forged'))), false],
  [
    'with a hidden value',
    ONLY_RESTORES,
    [...REWRITE, { ...addValue(TEXT, encodeValue('x'), 0), origin: 'default' }],
    false,
  ],
  ['without the right to delete', NO_DELETES, REWRITE, false],
  ['without the right to restore', NO_RESTORES, REWRITE, false],
] as const)('an undo whose delete the member has missed is validated in steps (%s)', (_, rule, edits, isAccepted) => {
  const { a, leaf, write, read } = start(rule);
  write(leaf, edits);
  expect(read(TEXT)).toContain('tea');
  const ids = ofKind(engineOf(a).read(ID).entries, 'live');
  expect(ids.map(({ time }) => rankOf(time))).toEqual([isAccepted ? RESTORED : ENTERED]);
});
