/** One property for Yjs and Automerge: after `saved()` resolves, a fresh reader sees exactly what the writer's document holds. */
import * as Automerge from '@automerge/automerge';
import fc from 'fast-check';
import { describe, expect, test, vi } from 'vitest';
import * as Y from 'yjs';
import { DocumentLog } from '../../../../crdts/documents/document-log.ts';
import { document } from '../../../../src/app/documents/automerge.ts';
import { HearsayProvider } from '../../../../src/app/documents/yjs.ts';
import { open, type Store } from '../../../../src/index.ts';
import { runs } from '../../../support/effort.ts';

/** An open document of either library. */
interface Editor {
  type(at: number, text: string): void;
  erase(at: number, count: number): void;
  /** The next observer call does this. */
  arm(act?: 'write' | 'throw'): void;
  /** What only this library can do; `choice` picks one thing. */
  quirk(choice: number): void;
  saved(): Promise<void>;
  contents(): unknown;
  close(): void;
}

/** Edits a copy, and returns the edits in reverse order: each waits for the next. */
function backwards(doc: Y.Doc): Uint8Array[] {
  const copy = new Y.Doc();
  Y.applyUpdate(copy, Y.encodeStateAsUpdate(doc));
  const updates: Uint8Array[] = [];
  copy.on('update', (update: Uint8Array) => updates.unshift(update));
  copy.getText('text').insert(0, 'abc');
  copy.getText('text').insert(1, 'd');
  copy.getText('text').delete(0, 3);
  return updates;
}

function yjsEditor(store: Store, onLoad?: 'write' | 'throw'): Editor {
  const doc = new Y.Doc();
  const text = doc.getText('text');
  let armed = onLoad;
  text.observe(() => {
    const act = armed;
    armed = undefined;
    if (act === 'write') doc.getArray('seen').push([text.length]);
    if (act === 'throw') throw new Error('a bug in the view');
  });
  const providers = [new HearsayProvider(store, 'note', doc).on('error', () => {})];
  const first = providers[0] as HearsayProvider;
  const tolerating = (edit: () => void): void => {
    try {
      edit();
    } catch (error) {
      expect(error).toMatchObject({ message: 'a bug in the view' });
    }
  };
  const quirks = [
    () => providers.push(new HearsayProvider(store, 'note', doc).on('error', () => {})),
    () => first.disconnect(),
    () => first.connect(),
    () => Array.from({ length: 40 }, () => tolerating(() => text.insert(0, '+'))),
    () => {
      // The change that the others wait for reaches the log by another way.
      const updates = backwards(doc);
      for (const update of updates.slice(0, 2)) tolerating(() => Y.applyUpdate(doc, update));
      const other = new HearsayProvider(store, 'note', new Y.Doc()).on('error', () => {});
      Y.applyUpdate(other.doc, updates[2] as Uint8Array);
      other.destroy();
    },
  ];
  return {
    type: (at, words) => tolerating(() => text.insert(at % (text.length + 1), words)),
    erase(at, count) {
      const from = at % (text.length + 1);
      tolerating(() => text.delete(from, Math.min(count, text.length - from)));
    },
    arm: (act) => (armed = act),
    quirk: (choice) => quirks[choice % quirks.length]?.(),
    saved() {
      first.connect();
      return first.saved();
    },
    contents: () => [text.toJSON(), doc.getArray('seen').toJSON()],
    close: () => doc.destroy(),
  };
}

function automergeEditor(store: Store, onLoad?: 'write' | 'throw'): Editor {
  const note = document<{ text?: string; seen?: number; stray?: true }>(store, 'note').on('error', () => {});
  let armed = onLoad;
  note.subscribe(({ text = '' }) => {
    const act = armed;
    armed = undefined;
    if (act === 'write') note.change((draft) => void (draft.seen = text.length));
    if (act === 'throw') throw new Error('a bug in the view');
  });
  const splice = (at: number, count: number, words: string): void =>
    void note.change((draft) => {
      draft.text ??= '';
      const from = at % (draft.text.length + 1);
      Automerge.splice(draft, ['text'], from, Math.min(count, draft.text.length - from), words);
    });
  const quirks = [
    () =>
      Automerge.change(
        note.change((draft) => void (draft.seen = (draft.seen ?? 0) + 1)),
        (draft) => void (draft.stray = true),
      ),
    () => note.update(() => Automerge.from({ seen: -1 })),
    () => note.update((doc) => Automerge.view(doc, [])),
  ];
  return {
    type: (at, words) => splice(at, 0, words),
    erase: (at, count) => splice(at, count, ''),
    arm: (act) => (armed = act),
    quirk: (choice) => void quirks[choice % quirks.length]?.(),
    saved: () => note.saved(),
    contents() {
      expect(note.value.stray).toBeUndefined();
      return [Automerge.toJS(note.value), Automerge.getHeads(note.value).toSorted()];
    },
    close: () => note.close(),
  };
}

/** Makes the store refuse writes: at once, as a leader tab does, or later, as a follower tab does. */
function refusing(store: Store): { mode: 'none' | 'at once' | 'later' } {
  const state = { mode: 'none' as const } as ReturnType<typeof refusing>;
  const host = store.key('note')['spaceHost'];
  const write = host.write.bind(host);
  host.write = (edits) => {
    const error = Object.assign(new Error('refused'), { code: 'NotPermitted' });
    if (state.mode === 'at once') throw error;
    if (state.mode === 'none') return write(edits);
    const refusal = new Promise((_, reject) => setImmediate(reject, error));
    refusal.catch(() => {});
    return Object.assign(refusal, { dots: [] }) as never;
  };
  return state;
}

const who = fc.nat(1);
const act = fc.constantFrom('write' as const, 'throw' as const);
const step = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.record({
      does: fc.constant('type' as const),
      who,
      at: fc.nat(),
      count: fc.constantFrom(1, 1, 1, 20),
    }),
  },
  { weight: 2, arbitrary: fc.record({ does: fc.constant('erase' as const), who, at: fc.nat(), count: fc.nat(5) }) },
  { weight: 2, arbitrary: fc.record({ does: fc.constant('quirk' as const), who, choice: fc.nat(14) }) },
  { weight: 2, arbitrary: fc.record({ does: fc.constant('save' as const), who }) },
  { weight: 2, arbitrary: fc.record({ does: fc.constant('wait' as const) }) },
  fc.record({ does: fc.constant('arm' as const), who, act }),
  fc.record({ does: fc.constant('reopen' as const), who, act }),
  fc.record({
    does: fc.constant('refuse' as const),
    mode: fc.constantFrom('none' as const, 'at once' as const, 'later' as const),
  }),
  fc.record({ does: fc.constantFrom('delete' as const, 'garbage' as const) }),
);

describe.each([
  ['yjs', yjsEditor, 40],
  ['automerge', automergeEditor, 10],
] as const)('a document of %s', (kind, openEditor, count) => {
  test('is read by a fresh reader exactly as its writer has it, once saved', async () => {
    const muted = vi.spyOn(console, 'error').mockImplementation(() => {});
    await fc.assert(
      fc.asyncProperty(fc.array(step, { maxLength: 40, size: 'max' }), async (steps) => {
        await using store = await open({ storage: 'memory' });
        const refusals = refusing(store);
        const editors = [openEditor(store), openEditor(store)];

        async function check(editor: Editor): Promise<void> {
          refusals.mode = 'none';
          // Lets earlier refusals arrive, which `saved()` would report.
          await new Promise(setImmediate);
          // The other editor writes what it still has, and nothing after that.
          const other = editors.find((each) => each !== editor) as Editor;
          other.arm();
          await other.saved();
          await store.refresh('note', { r: 'one' });
          // After a delete, only an edit stores the document again.
          editor.type(0, '.');
          await editor.saved();
          const reader = openEditor(store);
          expect(reader.contents()).toEqual(editor.contents());
          reader.close();
        }

        for (const each of steps) {
          const editor = editors['who' in each ? each.who : 0] as Editor;
          if (each.does === 'type') {
            for (let i = 0; i < each.count; i++) {
              editor.type(each.at, 'tea');
              await Promise.resolve();
            }
          } else if (each.does === 'erase') editor.erase(each.at, each.count);
          else if (each.does === 'quirk') editor.quirk(each.choice);
          else if (each.does === 'arm') editor.arm(each.act);
          else if (each.does === 'wait') await new Promise(setImmediate);
          else if (each.does === 'refuse') refusals.mode = each.mode;
          else if (each.does === 'reopen') {
            editor.close();
            editors[each.who] = openEditor(store, each.act);
          } else if (each.does === 'save') await check(editor);
          else if (refusals.mode !== 'none') continue;
          else if (each.does === 'delete') void store.delete('note');
          else
            void new DocumentLog(store.key('note'), kind).append(
              Uint8Array.of(0x85, 0x6f, 0x4a, 0x83, 1, 2, 3, 4, 9, 2, 7, 7),
            );
        }
        for (const editor of editors) await check(editor);
      }),
      { numRuns: runs(count) },
    );
    muted.mockRestore();
  });
});
