/**
 * Remembers on a leaf the files whose description an undo has written back without asking a member. Somebody else's
 * delete may have freed their contents. `hearsay/files` checks that (src/app/files/restorer.ts), in any tab and also after
 * a restart.
 *
 * Each is an item of the local state, and is listed as a refusal if it is lost.
 *
 * src/api/store/space/local-state.ts explains the local state, and has the stored form of an item. A file's
 * *description* is the value of its register (src/core/protocol/files.ts).
 */
import { digits } from '../../core/cluster/notices.ts';
import type { SpaceApi } from '../../api/store/space/space-api.ts';
import type { LocalItems, Refusals, LocalState } from '../../api/access/local.ts';
import { accessOf } from '../../api/access/contract.ts';

/** `atMs` is the wall clock time of the undo. */
export type WrittenBack = Omit<LocalItems['file'], 'name'>;

const refusalsIn = (store: SpaceApi): Refusals => accessOf(store).shared.refusals;
const stateOf = (store: SpaceApi): LocalState<'file'> => accessOf(store).shared.localState('file');
const itemOf = (file: WrittenBack): LocalItems['file'] => ({ ...file, name: file.description.file });

/** Call before the write, so that the description is never durable alone. */
export function noteWrittenBack(store: SpaceApi, files: readonly WrittenBack[]): void {
  if (files.length === 0 || !refusalsIn(store).isOfLeaf) return;
  // The write fails for the same reason, and reports it.
  stateOf(store)
    .change([], files.map(itemOf))
    .catch(() => {});
}

export const writtenBackIn = (store: SpaceApi): WrittenBack[] => stateOf(store).all();

export const forgetWrittenBack = (store: SpaceApi, file: WrittenBack): Promise<void> =>
  stateOf(store).change([itemOf(file)]);

/** Lists the undo as a refused action. Its id is the same in every tab. */
export function reportLost(store: SpaceApi, file: WrittenBack, reason: string): Promise<void> {
  const id = `${digits(Math.floor(file.atMs) * 1_000)}-${file.description.file.slice(0, 16)}-${digits(0)}`;
  return refusalsIn(store).change([], [{ ...stateOf(store).recordOf(itemOf(file)), id, reason }]);
}
