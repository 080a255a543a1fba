/** `hearsay/live`: values that follow the store, for user interfaces. See docs/apps/COLLECTIONS.md. */
export { undoHistory } from '../files/undo-history.ts';
export type { Live } from './live.ts';
export { reloadApp } from './reload.ts';
export { liveCatchUp } from './catch-up.ts';
export { type LiveStatus, liveStatus } from './status.ts';
export type { UndoHistory, UndoOptions, UndoWrite } from './undo/undo.ts';
export { live, type LiveItem, type LiveKey } from './values.ts';
