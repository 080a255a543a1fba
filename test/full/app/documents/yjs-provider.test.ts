/** What editors and apps expect of a provider: events, first content, history, and a log that shrinks. */
import { randomBytes } from 'node:crypto';
import * as Automerge from '@automerge/automerge';
import { describe, expect, test } from 'vitest';
import * as Y from 'yjs';
import { concat } from '../../../../crdts/encoding/bytes.ts';
import { DocumentLog } from '../../../../crdts/documents/document-log.ts';
import { document } from '../../../../src/app/documents/automerge.ts';
import { HearsayProvider, type ProviderOptions } from '../../../../src/app/documents/yjs.ts';
import { documentsAt } from '../../../../src/api/http/data/document-reader.ts';
import type { Store } from '../../../../src/index.ts';
import { startProxy } from '../../../support/network/proxy.ts';
import { afterEachTidy, later, openStore, until } from '../../../support/stores.ts';

afterEachTidy();

async function house() {
  const cable = await startProxy(0);
  later(() => cable.close());
  const hub = await openStore({ storage: 'memory', listen: { port: 0 }, addresses: [cable.url] });
  cable.targetPort = hub.port as number;
  cable.cut();
  return { hub, cable, leaf: await openStore({ storage: 'memory', role: 'leaf', join: [cable.url] }) };
}

function provide(store: Store, doc = new Y.Doc(), options: ProviderOptions = {}) {
  const provider = new HearsayProvider(store, 'note', doc, options);
  const text = doc.getText('text');
  const events: string[] = [];
  provider.on('status', ({ status }) => events.push(status));
  provider.on('sync', (isSynced) => events.push(`sync ${isSynced} "${text.toJSON()}"`));
  provider.on('error', ({ message }) => events.push(message)).on('deleted', () => events.push('deleted'));
  return { doc, provider, text, events };
}

const storedBytes = (store: Store): number =>
  [...new DocumentLog(store.key('note'), 'yjs').chunks()].reduce((sum, { bytes }) => sum + bytes.length, 0);

describe('status and events', () => {
  test('follow the connection, and `sync` comes after the content', async () => {
    const { hub, cable, leaf } = await house();
    provide(hub).text.insert(0, 'Tea');
    const { provider, events } = provide(leaf);
    const synced: boolean[] = [];
    provider.on('synced', (isSynced) => synced.push(isSynced));
    expect([provider.status, provider.synced]).toEqual(['connecting', false]);
    cable.mend();
    await until(() => provider.synced);
    cable.cut();
    await until(() => !provider.synced);
    provider.destroy();
    expect(events).toEqual([
      'connecting',
      'connected',
      'sync true "Tea"',
      'sync false "Tea"',
      'connecting',
      'disconnected',
    ]);
    expect(synced).toEqual([true, false]);
  });

  test('say synced in a store that has no peers', async () => {
    const { provider, events } = provide(await openStore());
    await new Promise((resolve) => provider.once('synced', resolve));
    expect(events).toEqual(['connected', 'sync true ""']);
  });

  test('a disconnected provider neither applies nor writes, and loses nothing', async () => {
    const store = await openStore();
    const ann = provide(store);
    ann.text.insert(0, 'a');
    ann.provider.awareness.setLocalState({ name: 'Ann' });
    await ann.provider.saved();
    const bob = provide(store, new Y.Doc(), { connect: false });
    const { awareness } = bob.provider;
    expect([bob.provider.status, bob.text.toJSON()]).toEqual(['disconnected', '']);
    bob.provider.connect();
    expect(bob.text.toJSON()).toBe('a');
    await until(() => awareness.getStates().size === 2);

    bob.provider.disconnect();
    ann.text.insert(0, '<');
    bob.text.insert(1, '>');
    await store.flush();
    await store.refresh('note', { r: 'one' });
    expect([ann.text.toJSON(), bob.text.toJSON(), awareness.getStates().size]).toEqual(['<a', 'a>', 1]);
    bob.provider.connect();
    await until(() => ann.text.length === 3 && awareness.getStates().size === 2);
    expect(bob.text.toJSON()).toBe('<a>');

    bob.provider.disconnect();
    bob.text.insert(3, '!');
    bob.provider.destroy();
    expect(provide(store).text.toJSON()).toBe('<a>!');
  });

  test("an observer's error is reported, and is not treated as a delete", async () => {
    const store = await openStore();
    const [ann, bob] = [provide(store), provide(store)];
    bob.text.observe(() => {
      if (bob.text.length === 34) throw new Error('a bug in the view');
    });
    for (let i = 1; i <= 70; i++) {
      ann.text.insert(0, 'x');
      await until(() => bob.text.length === i);
    }
    await bob.provider.saved();
    expect(bob.events).toEqual(['connected', 'sync true ""', 'a bug in the view']);
  });

  test("a change is stored although another `update` listener throws before the provider's", async () => {
    const store = await openStore();
    const doc = new Y.Doc();
    doc.on('update', () => {
      throw new Error('a bug in the app');
    });
    const { text, provider } = provide(store, doc);
    expect(() => text.insert(0, 'Tea')).toThrow('a bug in the app');
    text.insert(3, '!');
    await provider.saved();
    expect(provide(store).text.toJSON()).toBe('Tea!');
  });

  test.each([31, 32, 33, 34])(
    'many changes in one turn are stored although an observer writes during change %i',
    async (at) => {
      const store = await openStore();
      const { doc, text, provider } = provide(store);
      text.observe(() => text.length === at && doc.getMap('facts').set('long', true));
      for (let i = 0; i < 40; i++) text.insert(0, 'x');
      await provider.saved();
      const reader = provide(store);
      expect([reader.text.length, reader.doc.getMap('facts').get('long')]).toEqual([40, true]);
    },
  );

  test('a change is stored although its own observer destroys the provider', async () => {
    const store = await openStore();
    const { text, provider } = provide(store);
    text.observe(() => provider.destroy());
    text.insert(0, 'Tea');
    expect(provide(store).text.toJSON()).toBe('Tea');
  });
});

describe('first content', () => {
  test('`store.synced()` includes open documents, in both directions', async () => {
    const { hub, cable, leaf } = await house();
    provide(hub).text.insert(0, 'Tea');
    document(hub, 'todo').change((draft) => void (draft['cups'] = 2));
    const [{ text }, todo] = [provide(leaf), document(leaf, 'todo')];
    cable.mend();
    await leaf.synced();
    expect([text.toJSON(), todo.value]).toEqual(['Tea', { cups: 2 }]);
    text.insert(3, '!');
    await leaf.synced();
    expect(provide(hub).text.toJSON()).toBe('Tea!');
  });

  test('two devices that seed a Yjs document at once get one copy, and both their edits', async () => {
    const { hub, cable, leaf } = await house();
    const editors = [provide(hub), provide(leaf)];
    for (const [i, { provider, text }] of editors.entries()) {
      // Made with a random client id, as the converters of editors do.
      const template = new Y.Doc();
      template.getText('text').insert(0, 'Agda');
      template.getText('text').insert(2, 'en', { bold: true });
      template.getMap('facts').set('tags', Y.Array.from(['new']));
      expect(provider.seed((doc) => Y.applyUpdate(doc, Y.encodeStateAsUpdate(template)))).toBe(true);
      text.insert(6 * i, '*');
    }
    cable.mend();
    await leaf.synced();
    const { text, doc, provider } = provide(hub);
    expect([text.toJSON(), doc.getMap('facts').toJSON()]).toEqual(['*Agenda*', { tags: ['new'] }]);
    expect(provider.seed(() => expect.unreachable())).toBe(false);
    expect(provide(hub, new Y.Doc(), { connect: false }).provider.seed(() => expect.unreachable())).toBe(false);
  });

  test('different seeds are both kept', async () => {
    const { hub, cable, leaf } = await house();
    const [ann, bob] = [provide(hub), provide(leaf)];
    ann.provider.seed((doc) => doc.getText('text').insert(0, 'tea'));
    bob.provider.seed((doc) => doc.getText('text').insert(0, 'milk'));
    cable.mend();
    await leaf.synced();
    expect(['teamilk', 'milktea']).toContain(bob.text.toJSON());
    expect(provide(hub).text.toJSON()).toBe(bob.text.toJSON());
  });

  test('two devices that seed an Automerge document at once add to one list', async () => {
    const { hub, cable, leaf } = await house();
    const notes = [hub, leaf].map((store) => document<{ items: string[] }>(store, 'todo'));
    for (const [i, note] of notes.entries()) {
      expect(note.seed({ items: ['tea'] })).toBe(true);
      note.change((draft) => void draft.items.push(`${i}`));
    }
    cable.mend();
    await leaf.synced();
    expect(notes[1]?.value.items.toSorted()).toEqual(['0', '1', 'tea']);
    expect(notes[1]?.seed({ items: [] })).toBe(false);
  });
});

describe('deleted content', () => {
  test('leaves the store with the delete, and can still be undone', async () => {
    const store = await openStore();
    const { doc, provider, text } = provide(store);
    const pictures = doc.getMap<Uint8Array>('pictures');
    const undo = new Y.UndoManager(pictures, { captureTimeout: 0 });
    text.insert(0, 'Tea');
    const picture = randomBytes(600_000);
    pictures.set('one', new Uint8Array(picture));
    await provider.saved();
    pictures.delete('one');
    await provider.saved();
    expect(storedBytes(store)).toBeLessThan(200);
    undo.undo();
    await provider.saved();
    expect(picture.equals(provide(store).doc.getMap('pictures').get('one') as Uint8Array)).toBe(true);
    expect(storedBytes(store)).toBeGreaterThan(600_000);
  });

  test('stays while the document keeps history, whoever writes', async () => {
    const store = await openStore();
    const draft = 'first draft '.repeat(3_000);
    const ann = provide(store, new Y.Doc({ gc: false }));
    ann.text.insert(0, draft);
    await ann.provider.saved();
    const version = Y.snapshot(ann.doc);
    ann.provider.destroy();
    const bob = provide(store);
    expect(bob.provider.keepsHistory).toBe(true);
    bob.text.delete(0, draft.length);
    for (let i = 0; i < 100; i++) {
      bob.text.insert(0, 'x'.repeat(1_000));
      await bob.provider.saved();
    }
    const { doc } = provide(store, new Y.Doc({ gc: false }));
    expect(Y.createDocFromSnapshot(doc, version).getText('text').toJSON()).toBe(draft);

    await bob.provider.keepHistory(false);
    bob.text.delete(0, bob.text.length);
    await bob.provider.saved();
    expect(storedBytes(store)).toBeLessThan(3_000);
  });
});

test('a Yjs document is complete whatever the order of its chunks', async () => {
  const docs = [1, 2].map((clientID) => Object.assign(new Y.Doc(), { clientID }));
  const updates: Uint8Array[] = [];
  for (const who of [1, 0, 0, 1, 0, 0]) {
    const doc = docs[who] as Y.Doc;
    doc.once('update', (update: Uint8Array) => updates.push(update));
    doc.getText('text').insert(updates.length === 5 ? 1 : 0, `${updates.length}`);
    Y.applyUpdate(docs[1 - who] as Y.Doc, updates.at(-1) as Uint8Array);
  }
  const store = await openStore();
  const log = new DocumentLog(store.key('note'), 'yjs');
  // Yjs alone stops at "210" in this order.
  for (const i of [5, 0, 3, 1, 2, 4]) await log.append(updates[i] as Uint8Array);
  expect(provide(store).text.toJSON()).toBe('453210');
  const [served] = await documentsAt(store.key('note'));
  expect(served?.text).toBe('453210');
});

test('Automerge changes that an earlier release merged behind an unreadable block are read', async () => {
  const store = await openStore();
  const doc = Automerge.change(Automerge.from({ cups: 1 }), (draft) => void (draft.cups = 2));
  const [first, second] = Automerge.getAllChanges(doc) as [Uint8Array, Uint8Array];
  const unreadable = Uint8Array.of(0x85, 0x6f, 0x4a, 0x83, 1, 2, 3, 4, 9, 2, 7, 7);
  await new DocumentLog(store.key('todo'), 'automerge').append(concat([first, unreadable, second]));
  const note = document(store, 'todo');
  expect(note.value).toEqual({ cups: 2 });
  expect(await new Promise((resolve) => note.on('error', resolve))).toBeInstanceOf(Error);
});
