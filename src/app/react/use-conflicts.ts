/** The hook for the concurrent values of a row's fields. */
import type { Conflicts, Definition, Fields } from '../collections/index.ts';
import { useCollection } from './hooks.ts';
import { useLive } from './use-live.ts';

/** Returns the values of each field that has a conflict, the shown one first. `Collection.resolve` chooses one. */
export function useConflicts<F extends Fields>(definition: Definition<F>, id: string): Conflicts<F> {
  return useLive(useCollection(definition).conflicts(id));
}
