/** One query over a list of spaces, which the hook opens and closes itself. */
import { useEffect, useInsertionEffect, useMemo } from 'react';
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Space } from '../../api/store/space/space-api.ts';
import { type Definition, type Fields, queryAcross, type QueryOptions, type RowsAcross } from '../collections/index.ts';
import type { Include, Including, Nothing, RowWith } from '../collections/queries/include.ts';
import { compareRaw, invalidOption } from '../collections/queries/sorting.ts';
import { failedSpace, type MissingSpace } from '../live/space-state.ts';
import { LISTED_SPACES_MAX, OpenSpaces } from '../binding/open-spaces.ts';
import { CAN_HIDE, useStore } from './provider.ts';
import { useLive } from './use-live.ts';

/**
 * Like `queryAcross`, for the names of spaces of the nearest `StoreProvider`'s store. It is loading until each space is
 * open. The list may be inline and may change: the spaces that stay are not opened again. A space that fails to open is
 * in `missing`, and is tried again when the list changes. `missing` also has those after the first 150.
 * Throws `InvalidOption`.
 */
export function useQueryAcross<F extends Fields, I extends Include = Nothing>(
  names: readonly string[],
  definition: Definition<F>,
  options?: QueryOptions<F> & Including<I>,
): RowsAcross<RowWith<F, I>> {
  if (!Array.isArray(names) || !names.every((name) => typeof name === 'string'))
    throw invalidOption('useQueryAcross() takes an array of the names of spaces.');
  const { spaces, isOpening, unopened } = useOpenSpaces(names);
  const answer = queryAcross(spaces, definition, options);
  // Each part is selected separately, so that `useLive` keeps its identity while its contents are equal, even if an
  // inline function in `options` makes a new query in every render.
  const rows = useLive(answer, rowsIn);
  const count = useLive(answer, countIn);
  const isLoading = useLive(answer, isLoadingIn) || isOpening;
  const missing = useLive(answer, (value) =>
    [...value.missing, ...unopened].sort((a, b) => compareRaw(a.name, b.name)),
  );
  return useMemo(() => ({ rows, count, isLoading, missing }), [rows, count, isLoading, missing]);
}

const rowsIn = <R>({ rows }: RowsAcross<R>): RowsAcross<R>['rows'] => rows;
const countIn = ({ count }: RowsAcross<unknown>): number => count;
const isLoadingIn = ({ isLoading }: RowsAcross<unknown>): boolean => isLoading;

function useOpenSpaces(names: readonly string[]): Opened {
  const store = useStore();
  const open = useMemo(() => new OpenSpaces(store), [store]);
  // An inline list is a new array in every render, so the memo depends on its contents.
  const [listed, excess] = useMemo(() => {
    const all = [...new Set(names)];
    return [all.slice(0, LISTED_SPACES_MAX), all.slice(LISTED_SPACES_MAX).map(tooMany)];
  }, [JSON.stringify(names)]);
  // <Activity> cleans up the ordinary effects of a component that it hides, but not its insertion effects. This hold
  // therefore keeps the spaces open while the component is hidden (see `CAN_HIDE`).
  useInsertionEffect(() => (CAN_HIDE ? open.hold(listed) : undefined), [open, listed]);
  useEffect(() => {
    const release = open.hold(listed);
    open.open(listed);
    return release;
  }, [open, listed]);
  const byName = useLive(open.outcomes);
  const outcomes = listed.flatMap((name) => byName.get(name) ?? []);
  return {
    spaces: outcomes.flatMap((outcome) => ('space' in outcome ? outcome.space : [])),
    isOpening: outcomes.length < listed.length,
    unopened: [...outcomes.flatMap((outcome) => ('missing' in outcome ? outcome.missing : [])), ...excess],
  };
}

interface Opened {
  readonly spaces: readonly Space[];
  readonly isOpening: boolean;
  readonly unopened: readonly MissingSpace[];
}

function tooMany(name: string): MissingSpace {
  const text = `useQueryAcross() opens at most ${LISTED_SPACES_MAX} spaces. Pass fewer.`;
  return failedSpace(name, new HearsayError('Overloaded', text, { limit: LISTED_SPACES_MAX }));
}
