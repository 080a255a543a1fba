/** Plays stories in which users write and delete notes while their devices go offline and crash. No work may be lost. */
import { type AppDevice, testApp } from 'hearsay/testing';
import { HearsayProvider } from 'hearsay/yjs';
import { expect, test } from 'vitest';
import * as Y from 'yjs';
import rules from '../src/rules.ts';
import { notes, textKeyOf } from '../src/schema.ts';

type Device = AppDevice<{ notes: typeof notes }>;

/** Returns an action on a random note of the list, or of the trash. */
const withNote = (from: 'list' | 'trash', act: (id: string, device: Device) => unknown) => (device: Device) => {
  const { notes } = device.collections;
  const all = from === 'list' ? notes.query().get() : notes.trashed.get().map(({ row }) => row);
  return all.length > 0 ? act(device.random.pick(all).id, device) : undefined;
};

test('every change is saved or listed as unsaved, and all devices agree', async () => {
  const { counts } = await testApp({
    collections: { notes },
    rules,
    users: { ann: {}, bob: {} },
    actions: {
      add: ({ collections }) => collections.notes.insert({}),
      rename: withNote('list', (id, { collections, user }) => collections.notes.update(id, { title: `By ${user}` })),
      type: withNote('list', (id, { store, user, random }) => {
        const doc = new Y.Doc();
        // Yjs would choose an id that the seed does not decide.
        doc.clientID = random.int(2 ** 31);
        new HearsayProvider(store, textKeyOf(id), doc);
        doc.getText('text').insert(0, user);
        // This stores the change.
        doc.destroy();
      }),
      delete: withNote('list', (id, { collections }) => collections.notes.delete(id)),
      restore: withNote('trash', (id, { collections }) => collections.notes.restore(id)),
      purge: withNote('trash', (id, { collections }) => collections.notes.purge(id)),
    },
    // Without `seed`, each run plays new stories.
    seed: 1,
    runs: 5,
  });
  expect(counts['batches accepted']).toBeGreaterThan(0);
  expect(counts['batches refused']).toBeUndefined();
});
