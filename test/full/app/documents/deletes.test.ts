/** A document that is deleted on one replica while it is edited on another. */
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import * as Y from 'yjs';
import { DocumentLog } from '../../../../crdts/documents/document-log.ts';
import { document } from '../../../../src/app/documents/automerge.ts';
import { HearsayProvider } from '../../../../src/app/documents/yjs.ts';
import type { OpenOptions, Store } from '../../../../src/index.ts';
import { runs } from '../../../support/effort.ts';
import { eventually } from '../../../support/eventually.ts';
import { startProxy } from '../../../support/network/proxy.ts';
import { afterEachTidy, later, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

/** A member, and a way to open leaves that reach it only through a cable that can be cut. */
async function house() {
  const cable = await startProxy(0);
  later(() => cable.close());
  const hub = await openStore({ storage: 'memory', listen: { port: 0 }, addresses: [cable.url] });
  cable.targetPort = hub.port as number;
  const openLeaf = (options: OpenOptions = { storage: 'memory' }) =>
    openStore({ role: 'leaf', join: [cable.url], ...options });
  return { hub, cable, openLeaf };
}

const provide = (store: Store): HearsayProvider => new HearsayProvider(store, 'note', new Y.Doc());

/** Opens the document, types each string as a change of its own, and closes it. */
async function type(store: Store, ...words: string[]): Promise<void> {
  const provider = provide(store);
  const text = provider.doc.getText('text');
  for (const word of words) {
    text.insert(text.length, word);
    await provider.saved();
  }
  provider.destroy();
}

function read(store: Store): string {
  const provider = provide(store);
  provider.destroy();
  return provider.doc.getText('text').toJSON();
}

/** Twice: a restore is written while the first call waits. */
async function sync(leaf: Store): Promise<void> {
  await leaf.synced();
  await leaf.synced();
}

const restores = (store: Store): number => store.status().counts['document: restored'] ?? 0;
const tombstonesCollected = (hub: Store): Promise<void> =>
  until(() => hub.copies('note').events === [...hub.map('note').keys()].length);

describe('an edit that is concurrent with a delete', () => {
  test.each([false, true])(
    'survives with no editor open, after a restart (tombstones collected: %s)',
    async (isCollected) => {
      const { hub, cable, openLeaf } = await house();
      const dir = temporaryDir();
      let leaf = await openLeaf({ dir });
      await type(hub, 'Monday. ');
      await leaf.synced();
      cable.cut();
      await type(leaf, 'On the train.');
      await leaf.close();
      if (isCollected) {
        await hub.delete('note');
        await tombstonesCollected(hub);
      }
      cable.mend();
      const opening = openLeaf({ dir });
      if (!isCollected) void hub.delete('note');
      leaf = await opening;
      await sync(leaf);
      expect([read(hub), read(leaf)]).toEqual(['Monday. On the train.', 'Monday. On the train.']);
    },
  );

  test('is restored by a member when its author is gone', async () => {
    const { hub, cable, openLeaf } = await house();
    const deleter = await openLeaf();
    await type(hub, 'Monday. ');
    await deleter.synced();
    cable.cut();
    await deleter.delete('note');
    const author = await openStore({ storage: 'memory', role: 'leaf', join: [hub.address as string] });
    await author.synced();
    await type(author, 'At home.');
    await author.synced();
    await author.close();
    cable.mend();
    await sync(deleter);
    expect([read(hub), read(deleter)]).toEqual(['Monday. At home.', 'Monday. At home.']);
  });

  test('survives in Automerge', async () => {
    const { hub, cable, openLeaf } = await house();
    const leaf = await openLeaf();
    const change = async (store: Store, fields: object): Promise<void> => {
      const note = document(store, 'note');
      note.change((draft) => void Object.assign(draft, fields));
      await note.saved();
      note.close();
    };
    await change(hub, { title: 'Tea' });
    await leaf.synced();
    cable.cut();
    await change(leaf, { cups: 2 });
    await hub.delete('note');
    cable.mend();
    await sync(leaf);
    expect(document(hub, 'note').value).toEqual({ title: 'Tea', cups: 2 });
  });

  test('survives in a document of an earlier release, which has no root marker', async () => {
    const { hub, cable, openLeaf } = await house();
    const leaf = await openLeaf();
    const old = new Y.Doc();
    old.getText('text').insert(0, 'Monday. ');
    await new DocumentLog(hub.key('note'), 'yjs').append(Y.encodeStateAsUpdate(old));
    await leaf.synced();
    cable.cut();
    await type(leaf, 'On the train.');
    await hub.delete('note');
    cable.mend();
    await sync(leaf);
    expect(read(hub)).toBe('Monday. On the train.');
  });
});

describe('a delete that has seen every edit stays', () => {
  test.each([false, true])(
    'at an author who was offline during a compaction (created again: %s)',
    async (isCreatedAgain) => {
      const { hub, cable, openLeaf } = await house();
      const leaf = await openLeaf();
      await type(leaf, 'Monday. ');
      await leaf.synced();
      cable.cut();
      await type(hub, ...Array<string>(40).fill('x'));
      await tombstonesCollected(hub);
      await hub.delete('note');
      if (isCreatedAgain) await type(hub, 'New.');
      cable.mend();
      await sync(leaf);
      const expected = isCreatedAgain ? 'New.' : '';
      expect([read(hub), read(leaf), restores(leaf), restores(hub)]).toEqual([expected, expected, 0, 0]);
    },
  );

  test('and a compaction is not mistaken for a delete', async () => {
    const { hub, cable, openLeaf } = await house();
    const leaf = await openLeaf();
    await type(hub, 'a');
    await leaf.synced();
    cable.cut();
    await type(leaf, 'b');
    await type(hub, ...Array<string>(40).fill('x'));
    cable.mend();
    await sync(leaf);
    expect([read(hub).length, restores(leaf), restores(hub)]).toEqual([42, 0, 0]);
  });
});

test('after any edits, deletes and partitions, all replicas have one readable document', async () => {
  const step = fc.tuple(fc.nat(2), fc.constantFrom('type', 'type', 'type', 'compact', 'delete', 'sync', 'cut'));
  await fc.assert(
    fc.asyncProperty(fc.array(step, { minLength: 8, maxLength: 14 }), async (steps) => {
      const { hub, cable, openLeaf } = await house();
      const leaves = [await openLeaf(), await openLeaf()];
      const stores = [hub, ...leaves];
      const syncAll = async (): Promise<void> => {
        cable.mend();
        for (const store of [...leaves, hub, ...leaves, hub, ...leaves]) await store.synced();
      };
      await syncAll();
      for (const [who, does] of steps) {
        const store = stores[who] as Store;
        if (does === 'cut') cable.cut();
        else if (does === 'sync') await syncAll();
        else if (does === 'delete') await store.delete('note');
        else await type(store, ...Array<string>(does === 'type' ? 1 : 36).fill('x'));
      }
      await syncAll();
      await eventually(() => {
        expect(new Set(stores.map(read)).size).toBe(1);
        const provider = provide(hub);
        provider.destroy();
        expect(provider.doc.store.pendingStructs).toBeNull();
      });
      for (const store of stores) await store.close();
    }),
    { numRuns: runs(2) },
  );
});

test('idle editors write nothing, also beside a change that can never be applied', async () => {
  const { hub, openLeaf } = await house();
  const leaf = await openLeaf();
  const lost = new Y.Doc();
  lost.getText('text').insert(0, 'gone');
  const before = Y.encodeStateVector(lost);
  lost.getText('text').insert(4, ' for good');
  lost.getText('text').delete(0, 1);
  await new DocumentLog(hub.key('note'), 'yjs').append(Y.encodeStateAsUpdate(lost, before));
  await leaf.synced();
  const editors = [provide(hub), provide(leaf)];
  for (const editor of editors) editor.doc.getText('text').insert(0, '!');
  const exchange = async (): Promise<string> => {
    for (let i = 0; i < 3; i++) {
      await leaf.synced();
      await hub.synced();
      for (const editor of editors) await editor.saved();
    }
    return [...hub.map('note').keys()].join();
  };
  expect(await exchange()).toBe(await exchange());
  expect(read(hub)).toBe('!!');
});
