import type { Store } from 'hearsay';
import { type UndoHistory, undoHistory } from 'hearsay/live';
import { messageOf } from './messages.ts';
import { todos } from './schema.ts';

export type Direction = 'undo' | 'redo';

const histories = new WeakMap<Store, UndoHistory>();

/** Records this tab's changes from the first call on. */
export function historyOf(store: Store) {
  if (!histories.has(store)) histories.set(store, undoHistory(store, { prefixes: [`${todos.name}/`] }));
  return histories.get(store)!;
}

/** Returns what the user must be told, or ''. */
export function travel(history: UndoHistory, direction: Direction) {
  try {
    return history[direction]()?.skipped.length ? 'Somebody has changed that since, so their change was kept.' : '';
  } catch (error) {
    return messageOf(error);
  }
}

/** Handles Ctrl+Z and Ctrl+Shift+Z, except in a text, which has the browser's own undo. Returns a function that stops it. */
export function followKeys(history: UndoHistory, go: (direction: Direction) => void) {
  const stop = new AbortController();
  const onKey = (event: KeyboardEvent) => {
    if (!(event.ctrlKey || event.metaKey) || event.key.toLowerCase() !== 'z') return;
    if ((event.target as Element).matches('textarea, input:not([type=checkbox])')) return;
    event.preventDefault();
    go(event.shiftKey ? 'redo' : 'undo');
  };
  addEventListener('keydown', onKey, { signal: stop.signal });
  addEventListener('focusout', history.endGroup, { signal: stop.signal });
  return () => stop.abort();
}
