/** The laws of `testApp`, on an app that uses all of hearsay's features together. */
import { beforeEach, expect, test, vi } from 'vitest';
import type { HearsayError } from '../../../src/index.ts';
import { APP_MUTANTS, type AppMutant, loadMutants, TEAMS } from '../../support/app-mutants.ts';
import type { BoardOptions } from '../../support/board-app.ts';
import { isThorough, runs, SEED } from '../../support/effort.ts';

const timeout = 1_200_000;
const boardWith = await loadMutants();

// The previous version warns about each card whose state it does not know.
beforeEach(() => void vi.spyOn(console, 'warn').mockImplementation(() => {}));

/** Each with its number of runs at effort 1. That leaves out the last two, because several members need seconds to enable spaces. */
const SETTINGS: [name: string, options: BoardOptions, count: number][] = [
  ['the default space', {}, 2],
  ['the default space without rules', { hasRules: false }, 1],
  ['a named space', { space: 'team:7' }, 1],
  ['several spaces per device', { spaces: TEAMS }, 2],
  ['the default space of three members', { members: 3 }, 1],
  ['two tabs, with redo and failing storage', { tabs: 2, hasRedo: true, faults: ['storage'] }, 2],
  ['the spaces of two tabs, which may be deleted', { tabs: 2, spaces: TEAMS, faults: ['storage', 'deletedSpace'] }, 1],
  ['the default space of two members that stop', { members: 2, faults: ['outage'] }, 1],
  ['a named space of three members', { space: 'team:7', members: 3 }, 1],
  ['several spaces per device, on four members', { spaces: TEAMS, members: 4 }, 1],
];

test.each(isThorough ? SETTINGS : SETTINGS.slice(0, -2))(
  'every law holds in %s',
  { timeout },
  async (_, options, count) => {
    const seed = SEED * 1_000;
    const { counts } = await boardWith().testBoard(options, { seed, runs: isThorough ? runs(3 * count) : count });
    const expected = ['batches accepted', 'saves of shown rows', 'times offline'];
    if (options.hasRules !== false) expected.push('batches refused');
    if (options.spaces) expected.push('spaces closed');
    if (options.tabs) expected.push('batches forwarded', 'leaders died', 'quorums confirmed');
    if (options.faults?.includes('outage')) expected.push('members stopped');
    if (isThorough)
      expected.push('undos of certain steps', 'crashes', 'devices lost', 'changes of rights', 'action type');
    for (const name of expected) expect(counts[name], name).toBeGreaterThan(0);
  },
);

test('every law holds if edits meet deletes without rules', { timeout }, async () => {
  await boardWith().testBoard({ isOnlyEditing: true, hasRules: false }, { seed: SEED * 1_000, runs: runs(2) });
});

test.each<[string, BoardOptions]>([
  ['with rules', {}],
  ['without rules', { hasRules: false }],
  ['in two tabs, with redo', { tabs: 2, hasRedo: true }],
])('every law holds for references and unique fields, %s', { timeout }, async (_, options) => {
  const { counts } = await boardWith().testBoard(
    { ...options, relations: 'all' },
    { seed: SEED * 1_000, runs: runs(1) },
  );
  expect(counts['batches accepted']).toBeGreaterThan(0);
});

test('a sign-out leaves no database of a space that the leader tab had open', { timeout }, async () => {
  const options: BoardOptions = { hasUndo: false, tabs: 2, spaces: TEAMS, faults: ['storage', 'deletedSpace'] };
  const { counts } = await boardWith().testBoard(options, { seed: 2, replay: [1, 2, 3, 4, 5, 6] });
  expect(counts['sign-outs']).toBe(1);
});

test('the files of a leader tab that has died are uploaded or handed back', { timeout }, async () => {
  const { counts } = await boardWith().testBoard({ tabs: 3, space: 'team:7' }, { seed: 129, replay: [35, 36, 37] });
  expect(counts).toMatchObject({ 'action attach': 2, 'leaders died': 1 });
});

test("a follower tab's refused restore of a counter is listed with its whole amount", { timeout }, async () => {
  const options: BoardOptions = { tabs: 2, spaces: TEAMS, faults: ['storage', 'deletedSpace'] };
  const { counts } = await boardWith().testBoard(options, { seed: 125, runs: 1, replay: [8, 17, 24, 25] });
  expect(counts['batches refused']).toBeGreaterThan(0);
});

test("a follower tab's removal covers a value that a member has put back meanwhile", { timeout }, async () => {
  const options: BoardOptions = { relations: 'all', tabs: 2, hasRedo: true, faults: ['storage'] };
  const { counts } = await boardWith().testBoard(options, { seed: 7, replay: [14, 15, 33] });
  expect(counts).toMatchObject({ 'times storage was full': 1, 'batches refused': 1, 'action deleteProject': 1 });
});

test('the undo of a refused delete that another tab had made first restores nothing twice', {
  timeout,
}, async () => {
  const replay = [5, 11, 12, 13, 14, 15, 20, 23, 24];
  const { counts } = await boardWith().testBoard({ relations: 'orphans', tabs: 2 }, { seed: 32, replay });
  expect(counts).toMatchObject({ 'batches refused': 3 });
});

test("a follower's cascade includes the children that another tab has just deleted", { timeout }, async () => {
  const options: BoardOptions = { relations: 'all', tabs: 2, hasRedo: true, faults: ['storage'] };
  const { counts } = await boardWith().testBoard(options, { seed: 211, replay: [5, 7, 11] });
  expect(counts).toMatchObject({ 'action deleteTask': 3, 'batches refused': 3 });
});

test('a restored row keeps its defaults after a refused delete and a late one', { timeout }, async () => {
  const replay = [12, 16, 19, 22, 23, 31, 40];
  const { counts } = await boardWith().testBoard({ relations: 'all' }, { seed: 216, runs: 1, replay });
  expect(counts['batches refused']).toBeGreaterThan(0);
});

test("a follower's reset covers a counter that a member has put back meanwhile", { timeout }, async () => {
  const options: BoardOptions = { isOnlyEditing: true, tabs: 2, hasRedo: true };
  const { counts } = await boardWith().testBoard(options, { seed: 216, replay: [3, 4] });
  expect(counts).toMatchObject({ 'action remove': 3, 'batches refused': 1, 'leaders died': 1 });
});

test('live values drop a rejected write although its leader dies before it answers', { timeout }, async () => {
  const options: BoardOptions = { relations: 'orphans', tabs: 2, hasRedo: true };
  const { counts } = await boardWith().testBoard(options, { seed: 203, replay: [25, 30, 31, 32] });
  expect(counts).toMatchObject({ 'action deleteTask': 1, 'leaders died': 1 });
});

test('an orphan that is deleted and then restored with its parent leaves the list', { timeout }, async () => {
  const replay = [18, 19, 20, 21, 24, 25, 27, 30, 31, 34, 38];
  const { counts } = await boardWith().testBoard({ relations: 'orphans', hasRules: false }, { seed: 111, replay });
  expect(counts['batches accepted']).toBe(9);
});

test.each([3, 53])('votes are judged one by one while a member is away (seed %i)', { timeout }, async (seed) => {
  const options: BoardOptions = { hasUndo: false, isOnlyVoting: true, members: 2, faults: ['outage'] };
  const { counts } = await boardWith().testBoard(options, { seed, runs: 1 });
  expect(counts['members stopped']).toBeGreaterThan(0);
});

const SEEDS_MAX = 30;
/** With `replay`, a failing story is not shrunk. */
const ALL_STEPS = Array.from({ length: 40 }, (_, i) => i + 1);

test.each(APP_MUTANTS)('$law fails if $fault', { timeout }, async (mutant) => {
  const violationAt = (seed: number, active?: AppMutant): Promise<unknown> =>
    boardWith(active)
      .testBoard(mutant.options, { seed, replay: ALL_STEPS })
      .then(
        () => undefined,
        ({ facts }: HearsayError) => facts['violation'],
      );
  let { seed } = mutant;
  let violation = await violationAt(seed, mutant);
  while (violation === undefined && seed < mutant.seed + SEEDS_MAX) violation = await violationAt(++seed, mutant);
  expect(violation).toBe(mutant.law);
  if (isThorough) expect(await violationAt(seed), 'without the mutant').toBeUndefined();
});
