/** `hearsay/accounts`: lists the writes that cannot be saved, for the app to show. See docs/apps/REFUSALS.md. */
export type { Unsaved, UnsavedDocument, UnsavedFile, UnsavedOwner, UnsavedRow, UnsavedWrite } from './describe.ts';
export type { ErasedRows } from './erased-rows.ts';
export { explainRow, type NamedRow, type RowExplanation, saveAgain } from './explain.ts';
export {
  type RefusedAction,
  type RefusedActions,
  refusedActions,
  type RefusedWrite,
  type RefusedWrites,
  refusedWrites,
} from './refused.ts';
export { describeWithheld, type WithheldWrite, type WithheldWrites, withheldWrites } from './withheld.ts';
