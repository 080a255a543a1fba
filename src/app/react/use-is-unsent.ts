/** The hook for the mark on a row that is not uploaded yet. */
import { useCallback } from 'react';
import { type Definition, type Fields, unsentRows } from '../collections/index.ts';
import { useData } from './provider.ts';
import { useLive } from './use-live.ts';

/** Returns true while the row, or one of its documents or files, has changes on this device that no member has. See `unsentRows`. */
export function useIsUnsent<F extends Fields>(definition: Definition<F>, id: string): boolean {
  const select = useCallback((ids: ReadonlySet<string>): boolean => ids.has(id), [id]);
  return useLive(unsentRows(useData(), definition), select);
}
