/** A store whose disk is full still serves reads, so its documents can be opened. */
import { expect, test } from 'vitest';
import * as Y from 'yjs';
import { document } from '../../../../src/app/documents/automerge.ts';
import { HearsayProvider } from '../../../../src/app/documents/yjs.ts';
import { open, type Store } from '../../../../src/index.ts';
import { FaultStorage } from '../../../support/storage/fault-storage.ts';

/** Runs `write`, fills the disk, and runs `read`. */
async function onFullDisk(write: (store: Store) => Promise<void>, read: (store: Store) => Promise<void>) {
  const storage = new FaultStorage();
  const store = await open({ storage });
  store.on('error', () => {});
  await write(store);
  storage.fail('StorageFull');
  await expect(store.register('x').set(1)).rejects.toMatchObject({ code: 'StorageFull' });
  await read(store);
  await store.close().catch(() => {});
}

test('a Yjs document shows its text, reports the failure, and refuses to save', () =>
  onFullDisk(
    async (store) => {
      const provider = new HearsayProvider(store, 'note', new Y.Doc());
      provider.doc.getText('text').insert(0, 'Tea');
      await provider.saved();
      provider.destroy();
    },
    async (store) => {
      const provider = new HearsayProvider(store, 'note', new Y.Doc());
      expect(provider.doc.getText('text').toJSON()).toBe('Tea');
      expect(await new Promise((resolve) => provider.on('error', resolve))).toMatchObject({ code: 'StorageFull' });
      provider.doc.getText('text').insert(3, 'pot');
      await expect(provider.saved()).rejects.toMatchObject({ code: 'StorageFull' });
      provider.destroy();
    },
  ));

test('an Automerge document shows its value and reports the failure', () =>
  onFullDisk(
    async (store) => {
      const note = document<{ title: string }>(store, 'note');
      note.change((draft) => (draft.title = 'Tea'));
      await note.saved();
      note.close();
    },
    async (store) => {
      const note = document<{ title: string }>(store, 'note');
      expect(note.value.title).toBe('Tea');
      expect(await new Promise((resolve) => note.on('error', resolve))).toMatchObject({ code: 'StorageFull' });
      note.close();
    },
  ));
