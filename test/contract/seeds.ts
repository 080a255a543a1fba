/** The contract of starter rows. */
import { expect } from 'vitest';
import { collection, counter, defineCollection, seed } from '../../src/app/collections/index.ts';
import { undoHistory } from '../../src/app/live/index.ts';
import { bothRead, type Feature, NEEDS_REPLICA } from './feature.ts';
import type { Local } from './places.ts';

export const SEEDS: readonly Feature[] = [
  {
    name: '[Starter rows](../apps/COLLECTIONS.md#add-starter-rows)',
    gaps: [NEEDS_REPLICA],
    async check({ here, witness, p }) {
      const kinds = defineCollection('kinds', { name: '', uses: counter() }).under(p);
      const starters = ['bus', 'car', 'food', 'home'].map((id) => ({ id, name: id, uses: 5 }));
      const added = seed(here, kinds, starters.slice(0, 1));
      const history = undoHistory(here);
      const [mine, theirs] = [collection(here, kinds), collection(witness, kinds)];
      // All of this happens in one turn, so neither side has seen the other's seed.
      const writes = [
        seed(witness, kinds, starters),
        theirs.update('food', { name: 'Groceries', uses: { add: 1 } }),
        theirs.delete('car'),
        seed(here, kinds, starters),
      ];
      expect(history.canUndo.get()).toBe(false);
      await Promise.all([...writes, mine.delete('bus')]);
      expect(await added).toEqual(['bus']);
      const rows = [
        { id: 'food', name: 'Groceries', uses: 6 },
        { id: 'home', name: 'home', uses: 5 },
      ];
      await bothRead({ here, witness }, (space: Local) => collection(space, kinds).query().get(), rows);
      expect(await seed(here, kinds, starters)).toEqual([]);
    },
  },
];
