/** The simulation of spaces finds nothing in the real code, and finds each rule that is left out of it. */
import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { isDefaultSeed, isThorough, runs, SEED } from '../../support/effort.ts';
import { loadMutants, SPACES_MUTANTS } from '../../support/mutants/spaces-mutants.ts';

const timeout = 600_000;
/** For tests of figures, which vary with the placement that a seed gives. */
const MEASURED_SEED = 1_000;
const simulationWith = await loadMutants();

async function passing(profile: string, count: number, seed = SEED * 1_000): Promise<ReadonlyMap<string, number>> {
  const { simulateSpaces, formatSpacesReport } = simulationWith();
  const report = await simulateSpaces({ seed, runs: count, profile });
  if (report.failures.length > 0) expect.fail(formatSpacesReport(report));
  expect(report.runs).toBe(count);
  return report.counts;
}

test('every invariant holds under random faults', { timeout }, async () => {
  const counts = new Map([
    ...(await passing('one-slot', runs(isThorough ? 6 : 3))),
    ...(await passing('mixed', runs(isThorough ? 2 : 1))),
    ...(await passing('crowded', runs(1))),
    ...(await passing('distant', runs(1))),
  ]);
  const reached = ['writes to quorum: done', 'quorum reads: done', 'slot: ready', 'load: peer'];
  if (isThorough)
    reached.push(
      'members that left',
      'copy: erased',
      'leaves attached',
      'writes of leaves to quorum: done',
      'load: due',
      'load: differs',
    );
  if (isDefaultSeed) expect(reached.filter((name) => !counts.has(name))).toEqual([]);
});

test('every invariant holds while the number of copies and the zones change', { timeout }, async () => {
  const counts = await passing('changing', runs(isThorough ? 6 : 3));
  if (isDefaultSeed) expect(counts.get('fault: the number of copies changes')).toBeGreaterThan(0);
});

test('of two concurrent changes of the number of copies, the greater wins', { timeout }, async () => {
  await passing('two-operators', runs(1));
});

test('losing one of three zones loses no quorum write', { timeout }, async () => {
  await passing('lost-zone', runs(1));
});

test('a slot with more spaces than fit a page is listed and moved', { timeout }, async () => {
  expect((await passing('long-directory', 1, MEASURED_SEED)).get('copy: erased')).toBe(210);
});

test('only one of two members that enable spaces at once succeeds', { timeout }, async () => {
  await passing('two-founders', runs(4));
});

test('no holder serves a slot without the restored copies that members had when spaces were enabled', {
  timeout,
}, async () => {
  await passing('restored-part', runs(6));
});

test('a restored member that joins as an owner gives its copies to the other owners', { timeout }, async () => {
  await passing('restored-owner', runs(2));
});

test('a slot whose leaver is listed again after a rollback moves on once the leaver is removed', {
  timeout,
}, async () => {
  await passing('forgotten-leaver', 1);
});

test.each(['lost-deletion', 'lost-removal'])(
  'the cluster comes to rest after its only holder is rolled back: %s',
  { timeout },
  async (profile) => {
    await passing(profile, 1);
  },
);

test('two members that are short of room fetch from each other', { timeout }, async () => {
  await passing('crossed-fetches', runs(4));
});

test('the cluster is not at rest while a leaf has a write that is not committed', { timeout }, async () => {
  await passing('last-removal', 1);
});

test('a seed gives the same run each time', async () => {
  expect(await passing('hints', 1)).toEqual(await passing('hints', 1));
});

test('a seventh member gets at most 1.3 times the slots and bytes that it must', { timeout }, async () => {
  const counts = await passing('seventh-member-small', 1, MEASURED_SEED);
  expect(counts.get('result: bytes moved')).toBeGreaterThan(counts.get('result: bytes that had to move') as number);
});

test('a write takes as many messages among 12 members as among 3', { timeout }, async () => {
  const name = 'result: messages for 100 writes';
  const [few, many] = [
    (await passing('3-members', 1, MEASURED_SEED)).get(name),
    (await passing('12-members', 1, MEASURED_SEED)).get(name),
  ];
  expect(many).toBeLessThan(1.2 * (few as number));
});

describe('mutants: removing a rule is detected', () => {
  test('each rule has a mutant', () => {
    const text = readFileSync(new URL('../../../docs/internals/RULES.md', import.meta.url), 'utf8');
    const section = text.split(/^## /m).find((part) => part.startsWith('Spaces\n')) ?? '';
    const rules = Array.from(section.matchAll(/^\| `([a-z-]+)` /gm), ([, rule]) => rule);
    expect(new Set(SPACES_MUTANTS.map(({ rule }) => rule))).toEqual(new Set(rules));
  });

  test.each(SPACES_MUTANTS.map((each) => [each.rule, each] as const))('%s', { timeout }, async (_, mutant) => {
    const { profile, code } = mutant;
    const { simulateSpaces, formatSpacesReport } = simulationWith(mutant);
    const report = await simulateSpaces({ seed: 1, runs: 8, profile });
    const [failure] = report.failures;
    expect(failure?.code, formatSpacesReport(report)).toBe(code);
    expect(formatSpacesReport(report)).toContain(`--spaces --seed ${failure?.seed} --runs 1 --profile ${profile}`);
    await passing(profile, 1, failure?.seed);
  });
});
