/** The document `note` in an editor of either library. */
import * as Automerge from '@automerge/automerge';
import * as Y from 'yjs';
import * as automerge from '../../../src/app/documents/automerge.ts';
import * as yjs from '../../../src/app/documents/yjs.ts';
import type { Space, Store } from '../../../src/index.ts';
import { codeOf } from '../stores.ts';

export interface Editor {
  readonly text: string;
  /** Its events, in order. */
  readonly told: unknown[];
  /** Whether it has changes that wait for missing ones. */
  readonly isStuck: boolean;
  /** Resolves with 'ok' or the code with which `saved` rejects. */
  splice(at: number, deleteCount: number, text: string): Promise<unknown>;
  /** Applies the refused edits again. */
  retry(): Promise<void>;
  close(): void;
}

type Note = { text: string };

export const outcomeOf = (work: Promise<void>): Promise<unknown> => work.then(() => 'ok', codeOf);

export const LIBRARIES = {
  yjs: {
    refusedPassages: (store: Space | Store) => yjs.refusedPassages(store, 'note'),
    refusedText: (store: Space | Store) => yjs.refusedDocument(store, 'note')?.getText().toJSON(),
    open(store: Space | Store, doc = new Y.Doc()): Editor {
      const told: unknown[] = [];
      const provider = new yjs.HearsayProvider(store, 'note', doc);
      provider.on('refused', ({ reason }) => told.push(reason)).on('error', (error) => told.push(codeOf(error)));
      provider.on('deleted', () => told.push('deleted'));
      return {
        told,
        get text() {
          return doc.getText().toJSON();
        },
        get isStuck() {
          return doc.store.pendingStructs !== null || doc.store.pendingDs !== null;
        },
        splice(at, deleteCount, text) {
          doc.getText().delete(at, deleteCount);
          doc.getText().insert(at, text);
          return outcomeOf(provider.saved());
        },
        retry() {
          Y.applyUpdate(doc, Y.encodeStateAsUpdate(yjs.refusedDocument(store, 'note') as Y.Doc));
          return provider.saved();
        },
        close: () => provider.destroy(),
      };
    },
  },
  automerge: {
    refusedPassages: (store: Space | Store) => automerge.refusedPassages(store, 'note'),
    refusedText: (store: Space | Store) => automerge.refusedDocument<Note>(store, 'note')?.text,
    open(store: Space | Store): Editor {
      const told: unknown[] = [];
      const note = automerge.document<Note>(store, 'note');
      note.on('refused', ({ reason }) => told.push(reason)).on('error', (error) => told.push(codeOf(error)));
      note.on('deleted', () => told.push('deleted'));
      return {
        told,
        get text() {
          return note.value.text ?? '';
        },
        get isStuck() {
          return Automerge.getMissingDeps(note.value, []).length > 0;
        },
        splice(at, deleteCount, text) {
          note.seed({ text: '' });
          note.change((draft) => Automerge.splice(draft, ['text'], at, deleteCount, text));
          return outcomeOf(note.saved());
        },
        retry() {
          note.update((doc) => Automerge.merge(doc, automerge.refusedDocument(store, 'note') as Automerge.Doc<Note>));
          return note.saved();
        },
        close: () => note.close(),
      };
    },
  },
};

export const type = (editor: Editor, text: string): Promise<unknown> => editor.splice(editor.text.length, 0, text);
