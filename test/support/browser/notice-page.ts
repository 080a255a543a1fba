/** The page of e2e/browser/notice.test.ts. It has no framework, and no list of unsaved work. */
import { open } from 'hearsay';
import * as Y from 'yjs';
import { refusedActions } from '../../../src/app/accounts/index.ts';
import { collection, defineCollection } from '../../../src/app/collections/index.ts';
import { HearsayProvider } from '../../../src/app/documents/yjs.ts';
import { filesOf } from '../../../src/app/files/index.ts';
import { liveStatus } from '../../../src/app/live/index.ts';
import { showUnsaved } from '../../../src/app/notice/index.ts';
import type { OpenOptions, Store } from '../../../src/index.ts';

const notes = defineCollection('notes', { title: '', rank: 0 }, { title: 'title', documents: ['body'] });

const app = {
  store: undefined as unknown as Store,
  notes,
  collection,
  filesOf,
  refusedActions,
  rows: () => collection(app.store, notes),
  needsAttention: (): boolean => liveStatus(app.store).get().needsAttention,
  async start(options: OpenOptions): Promise<void> {
    app.store = (await open(options)) as unknown as Store;
    showUnsaved(app.store, { texts: { dismiss: 'Forget' } });
    app.rows();
  },
  /** Appends to the document, and returns its text. */
  type(key: string, added: string): string {
    const doc = new Y.Doc();
    const provider = new HearsayProvider(app.store, key, doc);
    const text = doc.getText('text');
    if (added !== '') text.insert(text.length, added);
    provider.destroy();
    return text.toJSON();
  },
};

export type App = typeof app;

Object.assign(globalThis, { app });
