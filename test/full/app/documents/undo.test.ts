/** Undoing the delete of a row that has a document. */
import { describe, expect, test } from 'vitest';
import * as Y from 'yjs';
import { collection, defineCollection } from '../../../../src/app/collections/index.ts';
import { document } from '../../../../src/app/documents/automerge.ts';
import { HearsayProvider } from '../../../../src/app/documents/yjs.ts';
import { undoHistory } from '../../../../src/app/live/index.ts';
import type { Store } from '../../../../src/index.ts';
import { openLeaf, openProxied } from '../../../support/features/files.ts';
import { afterEachTidy, until } from '../../../support/stores.ts';

afterEachTidy();

const notes = defineCollection('notes', { title: '' });

function yjs(store: Store, key: string) {
  const provider = new HearsayProvider(store, key, new Y.Doc());
  const text = provider.doc.getText('text');
  const type = (word: string): Promise<void> => {
    text.insert(text.length, word);
    return provider.saved();
  };
  return { type, text: () => text.toJSON(), close: () => provider.destroy() };
}

function automerge(store: Store, key: string) {
  const doc = document<Record<string, boolean>>(store, key);
  const type = (word: string): Promise<void> => {
    doc.change((words) => void (words[word] = true));
    return doc.saved();
  };
  return { type, text: () => Object.keys(doc.value).sort().join(''), close: () => doc.close() };
}

describe.each([
  ['Yjs', 'notes/n/text', yjs],
  ['Yjs', 'notes/n', yjs],
  ['Automerge', 'notes/n/text', automerge],
] as const)('a %s document at %s', (_, key, edit) => {
  function read(store: Store): string {
    const editor = edit(store, key);
    const text = editor.text();
    editor.close();
    return text;
  }

  const remove = (store: Store) =>
    store.batch(() => {
      void collection(store, notes).delete('n');
      void store.delete('notes/n/text');
    });

  async function setUp(isOpen = false) {
    const { member, proxy } = await openProxied();
    const leaf = await openLeaf(proxy.url);
    await collection(leaf, notes).insert({ id: 'n', title: 'Plan' });
    const history = undoHistory(leaf);
    const editor = edit(leaf, key);
    for (const word of 'ab') await editor.type(word);
    if (!isOpen) editor.close();
    const texts = async (): Promise<string[]> => {
      await leaf.synced();
      return [read(leaf), read(member)];
    };
    expect([await texts(), history.undo()]).toEqual([['ab', 'ab'], undefined]);
    return { member, proxy, leaf, history, editor, texts };
  }

  test.each([false, true])('returns with its row, and goes again with a redo (open: %s)', async (isOpen) => {
    const { leaf, history, editor, texts } = await setUp(isOpen);
    await remove(leaf);
    expect(await texts()).toEqual(['', '']);
    expect([history.undo()?.skipped, await texts()]).toEqual([[], ['ab', 'ab']]);
    expect([history.redo()?.skipped, await texts()]).toEqual([[], ['', '']]);
    await history.undo();
    await (isOpen ? editor : edit(leaf, key)).type('c');
    // What was typed since is not erased. It stays, or goes to the trash with its row.
    await history.redo();
    expect(collection(leaf, notes).get('n')).toBeUndefined();
    await history.undo();
    expect([await texts(), collection(leaf, notes).get('n')?.title]).toEqual([['abc', 'abc'], 'Plan']);
  });

  test('has its text once after two concurrent undos', async () => {
    const { member, proxy, leaf, history, texts } = await setUp();
    const other = undoHistory(member);
    proxy.cut();
    await Promise.all([remove(leaf), remove(member)]);
    await Promise.all([history.undo(), other.undo()]);
    proxy.mend();
    expect(await texts()).toEqual(['ab', 'ab']);
  });

  test('keeps the text with which somebody has begun it again', async () => {
    const { member, leaf, history, texts } = await setUp();
    await remove(leaf);
    await leaf.synced();
    await edit(member, key).type('z');
    // `synced` covers only what the member has advertised.
    await until(() => read(leaf) === 'z');
    // A document that went with its row returns with it. One that was deleted by itself is skipped.
    const [skipped, text] = key === 'notes/n' ? [[], expect.stringMatching(/^(zab|abz)$/)] : [[key], 'z'];
    expect([history.undo()?.skipped, await texts()]).toEqual([skipped, [text, text]]);
  });
});
