/**
 * The comments that the user has begun and not sent. A component's state would go with its task, which a colleague can
 * delete at any moment. So they are in `localStorage`, and also survive a filter, another screen and a reload.
 */
import { useMemo, useSyncExternalStore } from 'react';

export interface Draft {
  space: string;
  task: string;
  text: string;
}

const KEY = 'comment-drafts';

const read = () => localStorage.getItem(KEY) ?? '[]';

/** The browser sends this event only to the other tabs. */
const announce = () => dispatchEvent(new Event('storage'));

function subscribe(listener: () => void) {
  addEventListener('storage', listener);
  return () => removeEventListener('storage', listener);
}

export function useDrafts(): Draft[] {
  const json = useSyncExternalStore(subscribe, read);
  return useMemo(() => JSON.parse(json), [json]);
}

/** An empty text removes the draft. */
export function keepDraft(draft: Draft) {
  const others = (JSON.parse(read()) as Draft[]).filter(({ task }) => task !== draft.task);
  localStorage.setItem(KEY, JSON.stringify(draft.text === '' ? others : [...others, draft]));
  announce();
}

export function discardDrafts() {
  localStorage.removeItem(KEY);
  announce();
}
