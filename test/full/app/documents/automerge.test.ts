/**
 * `hearsay/automerge`: Automerge documents in stores. yjs.test.ts and document-log.test.ts cover what all documents
 * share.
 */
import * as Automerge from '@automerge/automerge';
import { afterEach, describe, expect, test } from 'vitest';
import { type AutomergeDocument, document } from '../../../../src/app/documents/automerge.ts';
import { type OpenOptions, open, type Store } from '../../../../src/index.ts';
import { EFFORT } from '../../../support/effort.ts';
import { scenes } from '../../../support/features/two-people.ts';

interface Note {
  title?: string;
  text?: string;
  tags?: string[];
}

const stores: Store[] = [];
const notes: AutomergeDocument<Note>[] = [];

afterEach(async () => {
  for (const note of notes.splice(0)) note.close();
  await Promise.allSettled(stores.splice(0).map((store) => store.close()));
});

async function openStore(options: Partial<OpenOptions> = {}): Promise<Store> {
  const store = await open({ storage: 'memory', ...options });
  stores.push(store);
  return store;
}

function noteIn(store: Store, key = 'note'): AutomergeDocument<Note> {
  const note = document<Note>(store, key);
  notes.push(note);
  return note;
}

async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await new Promise(setImmediate);
}

describe('an Automerge document', () => {
  test('keeps its content and history when it is reopened', async () => {
    const store = await openStore();
    const note = noteIn(store);
    expect(note.value).toEqual({});
    note.change((draft) => {
      draft.title = 'Tea';
    });
    note.change(
      (draft) => {
        draft.tags = ['hot'];
      },
      { message: 'tags' },
    );
    await note.saved();
    const again = noteIn(store).value;
    expect(again).toEqual({ title: 'Tea', tags: ['hot'] });
    expect(Automerge.getHistory(again).map(({ change }) => change.message)).toEqual([null, 'tags']);
  });

  test('converges on two nodes that write concurrently, and notifies both', async () => {
    const a = await openStore({ listen: { port: 0 } });
    const b = await openStore({ join: [a.address as string] });
    const [ann, bob] = [noteIn(a), noteIn(b)];
    ann.change((draft) => {
      draft.tags = [];
    });
    await until(() => bob.value.tags !== undefined);
    const seen: number[] = [];
    const end = ann.subscribe((value) => seen.push(value.tags?.length ?? 0));
    ann.change((draft) => void draft.tags?.push('red'));
    bob.change((draft) => void draft.tags?.push('blue'));
    await until(() => ann.value.tags?.length === 2 && bob.value.tags?.length === 2);
    expect(ann.value).toEqual(bob.value);
    expect(seen).toEqual([1, 2]);
    end();
    ann.change((draft) => void draft.tags?.pop());
    expect(seen).toEqual([1, 2]);
  });

  test('stores the result of other Automerge operations, such as a merge', async () => {
    const store = await openStore();
    const note = noteIn(store);
    note.change((draft) => {
      draft.text = 'tea';
    });
    const branch = Automerge.change(Automerge.clone(note.value), (draft) =>
      Automerge.splice(draft, ['text'], 0, 0, 'hot '),
    );
    note.update((doc) => Automerge.merge(doc, branch));
    await note.saved();
    expect(noteIn(store).value.text).toBe('hot tea');
  });

  test('keeps working after the app changes its value with Automerge and discards the result', async () => {
    const [a, b] = [await openStore({ listen: { port: 0 } }), await openStore()];
    b.join(a.address as string);
    const [ann, bob] = [noteIn(a), noteIn(b)];
    ann.change((draft) => {
      draft.title = 'Tea';
    });
    await until(() => bob.value.title === 'Tea');
    Automerge.change(bob.value, (draft) => {
      draft.text = 'a draft';
    });
    ann.change((draft) => {
      draft.title = 'Milk';
    });
    await until(() => bob.value.title === 'Milk');
    Automerge.change(bob.value, (draft) => {
      draft.text = 'another';
    });
    bob.change((draft) => {
      draft.tags = ['hot'];
    });
    await until(() => ann.value.tags !== undefined);
  });

  test('gives all listeners the newest value last, and refuses changes once it is closed', async () => {
    const note = noteIn(await openStore());
    const seen: (string | undefined)[] = [];
    note.subscribe(({ title }) => {
      if (title === 'a') note.change((draft) => void (draft.title = 'b'));
    });
    note.subscribe(({ title }) => seen.push(title));
    note.change((draft) => void (draft.title = 'a'));
    expect(seen.at(-1)).toBe('b');
    note.close();
    expect(() => note.change((draft) => void (draft.title = 'c'))).toThrow('closed');
  });

  test('is restored completely if a write is concurrent with its delete', async () => {
    const a = await openStore({ listen: { port: 0 } });
    const b = await openStore({ join: [a.address as string] });
    await b.synced();
    const bob = noteIn(b);
    bob.change((draft) => {
      draft.title = 'Tea';
    });
    await until(() => a.has('note'));
    bob.change((draft) => {
      draft.text = 'or milk';
    });
    await Promise.all([a.delete('note'), bob.saved()]);
    await expect.poll(() => noteIn(a).value, { timeout: 10_000 }).toEqual({ title: 'Tea', text: 'or milk' });
  });

  test('has few chunks after many changes', async () => {
    const store = await openStore();
    const note = noteIn(store);
    note.change((draft) => {
      draft.text = '';
    });
    for (let i = 0; i < 500; i++) {
      note.change((draft) => Automerge.splice(draft, ['text'], i, 0, 'x'));
      await Promise.resolve();
    }
    await note.saved();
    const names = [...store.map('note').keys()];
    expect(names.length).toBeLessThan(40);
    expect(noteIn(store).value.text).toHaveLength(500);
  });

  test('ignores a chunk with any flipped bit', async () => {
    const store = await openStore();
    const note = noteIn(store);
    note.change((draft) => {
      draft.title = 'Tea';
    });
    await note.saved();
    note.close();
    const [name = ''] = [...store.map('note').keys()];
    const chunk = store.map('note').get(name) as Uint8Array;
    for (let i = 0; i < 8 * chunk.length; i++) {
      const garbled = chunk.slice();
      garbled[i >> 3] = (garbled[i >> 3] as number) ^ (1 << (i & 7));
      void store.map('note').set(name, garbled);
      expect(noteIn(store, 'note').value).toEqual({});
    }
  });
});

test('converges when two people edit one text on two nodes with delayed sync', async () => {
  const a = await openStore({ listen: { port: 0 } });
  const b = await openStore({ join: [a.address as string] });
  const notes = [noteIn(a), noteIn(b)] as const;
  const begun = Automerge.change(Automerge.init<Note>(), (draft) => {
    draft.text = '';
  });
  // What each has on the screen, and in what he has typed.
  const screens = ['01', '02'].map((actor) => Automerge.clone(begun, { actor }));
  notes[0].update((doc) => Automerge.merge(doc, Automerge.clone(begun)));
  const typed: Automerge.Change[][] = [[], []];
  const taken = [0, 0];
  for (const { agent, seen, patches } of scenes(300 * (1 + EFFORT))) {
    const other = typed[1 - agent] as Automerge.Change[];
    let screen = screens[agent] as Automerge.Doc<Note>;
    if (seen > (taken[agent] as number)) {
      [screen] = Automerge.applyChanges(screen, other.slice(taken[agent], seen));
      taken[agent] = seen;
    }
    screens[agent] = Automerge.change(screen, (draft) => {
      for (const [at, deleted, inserted] of patches) Automerge.splice(draft, ['text'], at, deleted, inserted);
    });
    const change = Automerge.getLastLocalChange(screens[agent]) as Automerge.Change;
    (typed[agent] as Automerge.Change[]).push(change);
    (notes[agent] as AutomergeDocument<Note>).update((doc) => Automerge.applyChanges(doc, [change])[0]);
    if (typed.flat().length % 50 === 0) await new Promise(setImmediate);
  }
  const [alone] = Automerge.applyChanges(Automerge.clone(begun), typed.flat());
  await until(() => notes.every((note) => note.value.text === alone.text));
  expect(alone.text?.length).toBeGreaterThan(200);
});
