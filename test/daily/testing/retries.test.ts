/** Random histories of retried orders (support/replicas/retries.ts), and the mutants that they must notice. */
import { beforeAll, expect, test } from 'vitest';
import { bundleMutants, type Patch } from '../../support/mutants/bundled-mutants.ts';
import { runs, SEED } from '../../support/effort.ts';
import type * as Retries from '../../support/replicas/retries.ts';

const mutantOf = (name: string, expression: string, replacement: string) => ({
  name,
  patches: [['core/replica/retries/duplicates', expression, replacement] as Patch],
});

const MUTANTS = [
  mutantOf('[retry-heard] a note expires with its id', '!this.#heard.has(attempt)', 'false'),
  mutantOf('[retry-sole] every member reverts', 'loser.node === identity.node', 'true'),
  mutantOf('[retry-sole] every holder stands in', 'other.node > identity.node', 'true'),
  mutantOf('[retry-sole] a restored member reverts at once', 'holders.isBehind()', 'false'),
  mutantOf('nobody stands in for a writer that is gone', 'listed.has(loser.node)', 'true'),
  mutantOf('a restart forgets the losers', 'hasNotes ? MEMBER_ATTEMPTS : null', 'null'),
];

let withMutant: (mutant?: (typeof MUTANTS)[number]) => typeof Retries;
beforeAll(async () => {
  withMutant = await bundleMutants('test/support/replicas/retries.ts', MUTANTS);
});

test('once the members have met, each operation id has had one effect', () => {
  const { simulateRetries } = withMutant();
  let revertCount = 0;
  for (let run = 0; run < runs(50); run++) revertCount += simulateRetries(SEED + run);
  expect(revertCount).toBeGreaterThan(runs(20));
});

test.each(MUTANTS)('the simulation notices if $name', (mutant) => {
  const search = () => {
    for (let seed = 1; seed <= 200; seed++) withMutant(mutant).simulateRetries(seed);
  };
  expect(search).toThrow(/has (takings|credit|queue|cups)/);
});
