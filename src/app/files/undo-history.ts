/**
 * Creates an undo history (src/app/live/undo/undo.ts) that brings files back, also in an app that never calls `filesOf`. Its
 * first file change starts the restorer. That is imported statically, because a later import could fail offline.
 */
import type { AppStore } from '../../api/store/app-store.ts';
import type { Write } from '../../runtime/node/write.ts';
import { sourceOf } from '../live/source.ts';
import { UndoHistory, type UndoOptions } from '../live/undo/undo.ts';
import { restorerOf } from './restorer.ts';

/** Starts recording the writes to `store`, which may be a view or a session. Throws `InvalidOption`. */
export const undoHistory = (store: AppStore<Write>, options: UndoOptions = {}): UndoHistory =>
  new UndoHistory(store, options, () => {
    const access = sourceOf(store).shared.files;
    if (access !== undefined) restorerOf(sourceOf(store).store, access);
  });
