/** Lets the notice (src/app/notice) offer a document's unsaved edits back, without importing Yjs or Automerge. */
import type { DocumentStore } from './library.ts';
import type { Space } from '../../api/store/space/space-api.ts';
import type { Store } from '../../api/store/store.ts';

/** Both do nothing with a document of another library. */
export interface Recovery {
  /** Returns the text that the unsaved edits have inserted. */
  readonly passages: (store: DocumentStore, key: string) => string[];
  /** Writes the unsaved edits again. Returns false if there are none. */
  readonly resubmit: (store: Store | Space, key: string) => boolean;
}

/** `hearsay/yjs` and `hearsay/automerge` add theirs when they are imported. */
export const recoveries = new Set<Recovery>();
