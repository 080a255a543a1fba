/**
 * A model of ⚑ refusal-follows for one row: a refused write has no effect, so a late delete removes exactly the values
 * that it had seen. The model names each value by the step that wrote it, and skips the refused steps.
 *
 * Every short story runs in the simulator, on a row of its own.
 */
import { expect, test } from 'vitest';
import { keyPrefix, type Path, typed } from '../../../../crdts/encoding/path.ts';
import { ofKind } from '../../../../crdts/records/record.ts';
import { restoreValue } from '../../../../crdts/records/restore.ts';
import { suffixOf } from '../../../../crdts/rows/row-layout.ts';
import { removeRecord } from '../../../../crdts/types/register.ts';
import type { SimulatedNode } from '../../../../src/testing/core/simulated-node.ts';
import { isThorough } from '../../../support/effort.ts';
import { BAD, engineOf, register, RULE, RuledCluster, set } from '../../../support/rules/simulate.ts';

/** A delete has one default before the id, and one after it. */
const FIELDS = ['created', 'id', 'state', 'title'];
const DEFAULTS = ['created', 'state'];
const EDITED = ['state', 'title'];

const STEPS = ['insert', 'edit', 'undone delete', 'undone edit', 'refused delete', 'refused edit'] as const;
type Step = (typeof STEPS)[number];

/** The steps after the first insert that the late delete has seen, and those that it has not. */
interface Story {
  readonly seen: readonly Step[];
  readonly unseen: readonly Step[];
}

const fieldsOf = (step: Step): string[] => (step.endsWith('edit') ? EDITED : FIELDS);
const isRefused = (step: Step): boolean => step.startsWith('refused');

const sequences = (lengthMax: number): Step[][] =>
  lengthMax === 0 ? [[]] : [[], ...sequences(lengthMax - 1).flatMap((rest) => STEPS.map((step) => [step, ...rest]))];

const SEEN: Step[][] = [...sequences(1), ['undone delete', 'refused delete']];

const STORIES = SEEN.flatMap((seen) =>
  sequences(isThorough ? 3 : 2)
    .filter((unseen) => unseen.slice(-1).some(isRefused))
    .map((unseen): Story => ({ seen, unseen })),
);

const modelOf = ({ unseen }: Story): string[] =>
  FIELDS.filter((field) => unseen.some((step) => !isRefused(step) && fieldsOf(step).includes(field)));

/** A deleted row shows nothing, and hands back only what somebody has entered. So its defaults mean nothing. */
function meaningOf(fields: readonly string[], { seen, unseen }: Story): string[] {
  const isEdited = [...seen, ...unseen].findLast((step) => step === 'edit' || step === 'insert') === 'edit';
  const isDefault = (field: string): boolean => DEFAULTS.includes(field) && !(isEdited && EDITED.includes(field));
  return fields.filter((field) => fields.includes('id') || !isDefault(field));
}

const pathOf = (row: number, field: string): Path =>
  typed(keyPrefix(`rows/${row}`), 'map') + suffixOf(field, 'register');

function act(stage: RuledCluster, node: SimulatedNode, row: number, step: Step): void {
  const paths = fieldsOf(step).map((field) => pathOf(row, field));
  const undo = paths.flatMap((path) =>
    ofKind(engineOf(node).read(path).entries, 'live').map((entry) => restoreValue(path, entry)),
  );
  const edits =
    step === 'insert'
      ? [
          ...['id', 'title'].map((field) => set(pathOf(row, field), step)),
          ...DEFAULTS.map((field) => ({ ...set(pathOf(row, field), step), origin: 'default' as const })),
        ]
      : paths.map((path) => (step.endsWith('edit') ? set(path, step) : removeRecord(path)));
  stage.write(node, isRefused(step) ? [...edits, set(register(`mark/${row}`), BAD)] : edits);
  if (step.startsWith('undone')) stage.write(node, undo);
}

interface Setting {
  readonly members: number;
  readonly isUploading: boolean;
  /** The connection that delivers the compensating values breaks before the delete has arrived. */
  readonly isInterrupted: boolean;
}

/** Returns the fields that each story leaves. */
function play(stories: readonly Story[], { members, isUploading, isInterrupted }: Setting): string[][] {
  const stage = new RuledCluster(
    1,
    Array.from({ length: members }, () => RULE),
    { isUploading },
  );
  const { cluster } = stage;
  const [member] = stage.members as [SimulatedNode];
  const [writer, late] = [cluster.processes.add('leaf'), cluster.processes.add('leaf')];
  const run = (all: readonly (readonly Step[])[]): void => {
    for (let at = 0; all.some((steps) => at < steps.length); at++) {
      for (const [row, { [at]: step }] of all.entries()) if (step) act(stage, writer, row, step);
      cluster.run(3_000);
    }
  };
  const hold = (isHeld: boolean): void => cluster.directions.hold(late.index, member.index, isHeld, cluster.nowMs);
  for (const leaf of [writer, late]) stage.connect(leaf, member);
  cluster.run(2_000);
  run(stories.map(({ seen }) => ['insert', ...seen]));
  stage.disconnect(late);
  run(stories.map(({ unseen }) => unseen));
  for (const row of stories.keys())
    stage.write(
      late,
      FIELDS.map((field) => removeRecord(pathOf(row, field))),
    );
  if (isInterrupted) {
    stage.onStep = () => {
      const { links } = cluster.processes.statusOf(member);
      if (links.some(({ node, state }) => node === late.id && state === 'syncing')) hold(true);
    };
    stage.connect(late, member);
    cluster.run(2_000);
    stage.onStep = () => {};
    for (const row of stories.keys()) expect(stage.read(late, pathOf(row, 'title'))).not.toBe('');
    stage.disconnect(late);
    hold(false);
  }
  stage.connect(late, member);
  cluster.run(10_000);
  stage.checkConverged();
  return stories.map((_, row) => FIELDS.filter((field) => stage.read(member, pathOf(row, field)) !== ''));
}

const SETTINGS: Setting[] = [
  { members: 1, isUploading: true, isInterrupted: true },
  { members: 2, isUploading: true, isInterrupted: false },
  { members: 2, isUploading: false, isInterrupted: true },
];

test.each(SETTINGS)('a restored row keeps its defaults after a refused and a late delete: %o', (setting) => {
  expect(play([{ seen: [], unseen: ['undone delete', 'refused delete'] }], setting)).toEqual([FIELDS]);
});

/** Stories that share a cluster. Their compensating values reach the leaf without an acknowledgement. */
const GROUP_SIZE = 50;

test.each(SETTINGS)('a late delete removes what it had seen: %o', (setting) => {
  const differences: string[] = [];
  for (let from = 0; from < STORIES.length; from += GROUP_SIZE) {
    const stories = STORIES.slice(from, from + GROUP_SIZE);
    const results = play(stories, setting);
    for (const [row, story] of stories.entries()) {
      const [is, should] = [meaningOf(results[row] ?? [], story), meaningOf(modelOf(story), story)];
      const text = `${story.seen.join()} | ${story.unseen.join()}: ${is.join()}`;
      if (is.join() !== should.join()) differences.push(`${text}, but the model has ${should.join()}`);
      if (is.includes('id') && is.length < FIELDS.length) differences.push(`${text} is a partial row`);
    }
  }
  expect(differences).toEqual([]);
});
