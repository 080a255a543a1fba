/** A document after a member has refused one of its edits, with Yjs and Automerge. */
import 'fake-indexeddb/auto';
import { describe, expect, test } from 'vitest';
import { WebSocket } from 'ws';
import * as Y from 'yjs';
import { refusedActions, withheldWrites } from '../../../../src/app/accounts/index.ts';
import { issueToken, generateKey, type OpenOptions, type Store } from '../../../../src/index.ts';
import { open as openPage } from '../../../../src/browser/index.ts';
import { fakeLocalStorage } from '../../../support/browser/local-storage.ts';
import { startDeadEnd } from '../../../support/network/valve.ts';
import { openCluster } from '../../../support/features/spaces.ts';
import { afterEachTidy, later, openStore, temporaryDir, until } from '../../../support/stores.ts';
import { recoveries } from '../../../../src/app/documents/recovery.ts';
import { HearsayProvider } from '../../../../src/app/documents/yjs.ts';
import { openProxied } from '../../../support/features/files.ts';
import { type Editor, LIBRARIES, type } from '../../../support/features/editors.ts';

Object.assign(globalThis, { localStorage: fakeLocalStorage(), WebSocket });
afterEachTidy();

/** A rule that refuses the next edit of a document after `arm`, and no other. */
function onceRule(): { validate: OpenOptions['validate']; arm: () => void } {
  let isArmed = false;
  const validate = (): true | string => {
    const answer = !isArmed || 'Locked.';
    isArmed = false;
    return answer;
  };
  return { validate, arm: () => (isArmed = true) };
}

describe.each(Object.entries(LIBRARIES))('%s', (name, library) => {
  const open = (store: Store): Editor => library.open(store);
  const { refusedText } = library;
  const read = (store: Store): [string, boolean] => {
    const editor = open(store);
    editor.close();
    return [editor.text, editor.isStuck];
  };

  async function cluster(space?: string, quotaBytes?: number) {
    const [key, { validate, arm }] = [generateKey(), onceRule()];
    const [member] = (await openCluster(1, { key, validate, addresses: [await startDeadEnd()] })) as [Store];
    const spaces = [{ prefix: 'team:', mode: 'write' }] as const;
    const token = issueToken(key, { user: 'ann', write: [''], spaces, quotaBytes });
    const device = async (where: OpenOptions = { storage: 'memory' }): Promise<Store> => {
      const leaf = await openStore({ role: 'leaf', join: [member.address as string], token, space, ...where });
      await leaf.synced();
      return leaf;
    };
    return { arm, device, token };
  }

  test.each([undefined, 'team:7'])(
    'an editor is told, later typing is listed as unsaved, and a new editor saves, in space %s',
    async (space) => {
      const { arm, device } = await cluster(space);
      const ann = await device();
      const editor = open(ann);
      await type(editor, 'one ');
      await ann.synced();
      arm();
      await type(editor, 'two ');
      await ann.synced();
      expect([await type(editor, 'three '), await type(editor, 'four ')]).toEqual(['WriteRefused', 'WriteRefused']);
      await until(() => editor.told.length === 2);
      expect(editor.told).toEqual(['Locked.', 'WriteRefused']);
      editor.close();
      expect(refusedText(ann)).toBe('one two three four ');
      expect(refusedActions(ann).get()).toMatchObject([
        { reason: 'Locked.', documents: [{ key: 'note', kind: 'edit' }], missingCount: 0 },
      ]);

      const reopened = open(ann);
      expect([reopened.text, await reopened.splice(0, 0, 'zero ')]).toEqual(['one ', 'ok']);
      await ann.synced();
      expect(read(await device())).toEqual(['zero one ', false]);
      await reopened.retry();
      await refusedActions(ann).dismiss(refusedActions(ann).get()[0]?.id as string);
      await ann.synced();
      expect(read(await device())).toEqual(['zero one two three four ', false]);
      expect([refusedText(ann), reopened.told]).toEqual([undefined, []]);
    },
  );

  test('the notice can read the refused edits, and write them again', async () => {
    const { arm, device } = await cluster();
    const ann = await device();
    const editor = open(ann);
    arm();
    await type(editor, 'one ');
    await until(() => refusedActions(ann).get().length > 0);
    editor.close();
    expect([...recoveries].flatMap(({ passages }) => passages(ann, 'note'))).toEqual(['one ']);
    expect([...recoveries].filter(({ resubmit }) => resubmit(ann, 'note'))).toHaveLength(1);
    await refusedActions(ann).dismiss(refusedActions(ann).get()[0]?.id as string);
    await ann.synced();
    expect(read(await device())).toEqual(['one ', false]);
  });

  test("a refused delete does not make another user's device restore the document", async () => {
    let isLocked = false;
    const [member] = (await openCluster(1, { validate: () => !isLocked || 'Locked.' })) as [Store];
    const [dir, leaf] = [temporaryDir(), { role: 'leaf', join: [member.address as string] }] as const;
    const ann = await openStore({ storage: 'memory', ...leaf });
    await type(open(member), 'one ');
    const early = await openStore({ dir, ...leaf });
    await until(() => [early, ann].every((store) => read(store)[0] === 'one '));
    await early.close();
    await type(open(ann), 'two ');
    await ann.synced();
    isLocked = true;
    const away = await openStore({ dir, role: 'leaf', discovery: 'none' });
    await away.delete('note');
    await away.close();
    const bob = await openStore({ dir, ...leaf });
    await until(() => refusedActions(bob).get().length > 0);
    await member.register('later').set(true);
    await until(() => ann.register('later').get() === true);
    await ann.synced();
    expect([refusedActions(ann).get(), read(ann)]).toEqual([[], ['one two ', false]]);
  });

  test('offline edits are listed as unsaved when the user has become read-only', async () => {
    const key = generateKey();
    const dir = temporaryDir();
    const writer = await openStore({ dir, role: 'leaf', token: issueToken(key, { user: 'ann', write: [''] }) });
    const editor = open(writer);
    for (const word of ['one ', 'two ']) await type(editor, word);
    await writer.close();
    const reader = await openStore({ dir, role: 'leaf', token: issueToken(key, { user: 'ann', read: [''] }) });
    const [member] = (await openCluster(1, { key })) as [Store];
    reader.join(member.address as string);
    await until(() => withheldWrites(reader).get().length > 0);
    expect([read(reader)[0], refusedText(reader)]).toEqual(['', 'one two ']);
    for (const { id } of withheldWrites(reader).get()) await withheldWrites(reader).dismiss(id);
    expect(refusedText(reader)).toBeUndefined();
  });

  test('offline edits on top of a refused one, and their compactions, reach no reader and come back after a restart', async () => {
    const { arm, device, token } = await cluster();
    const dir = temporaryDir();
    const online = await device({ dir });
    await type(open(online), 'accepted ');
    await online.synced();
    await online.close();
    // Two runs, each with an editor of its own. The second has a compaction.
    for (const words of [['first '], Array<string>(40).fill('x')]) {
      const offline = await openStore({ dir, role: 'leaf', token });
      const editor = open(offline);
      if (words.length === 1) await editor.splice(0, 3, '');
      for (const word of words) await type(editor, word);
      await offline.close();
    }
    const reader = open(await device());
    arm();
    await (await device({ dir })).close();
    const ann = await device({ dir });
    expect(refusedText(ann)).toBe(`epted first ${'x'.repeat(40)}`);
    expect(refusedActions(ann).get()).toMatchObject([{ reason: 'Locked.' }]);
    expect(read(ann)).toEqual(['accepted ', false]);
    await type(open(ann), 'later');
    await until(() => reader.text.includes('later'));
    expect([reader.text, reader.isStuck, reader.told]).toEqual(['accepted later', false, []]);
    expect(read(await device())).toEqual(['accepted later', false]);
  });

  test('a refused first edit is not restored as if the document had been deleted', async () => {
    const { arm, device } = await cluster();
    const ann = await device();
    const editor = open(ann);
    arm();
    await Promise.all([type(editor, 'one '), type(editor, 'two')]);
    await until(() => editor.told.length >= 2);
    await ann.synced();
    expect([editor.told, refusedText(ann)]).toEqual([['Locked.', 'WriteRefused'], 'one two']);
    expect([ann.has('note'), (await device()).has('note')]).toEqual([false, false]);
  });

  test('a small edit that fits a quota does not follow a large one that did not', async () => {
    const { device } = await cluster(undefined, 2_000);
    const ann = await device();
    const editor = open(ann);
    await type(editor, 'one ');
    await ann.synced();
    const large = Array.from({ length: 2_000 }, (_, n) => ((n * 7_919) % 10_007).toString(36)).join('');
    await Promise.all([type(editor, large), type(editor, '!')]);
    await until(() => editor.told.length === 2);
    expect([editor.told[0], refusedText(ann)]).toEqual([expect.stringContaining('quota'), `one ${large}!`]);
    expect(read(await device())).toEqual(['one ', false]);
  });

  test('an edit is saved although another editor had one refused in the same turn', async () => {
    const { arm, device } = await cluster();
    const ann = await device();
    await type(open(ann), 'one ');
    await ann.synced();
    const [first, second] = [open(ann), open(ann)];
    arm();
    await Promise.all([type(first, 'refused '), type(second, 'two ')]);
    await ann.synced();
    expect(read(await device())).toEqual(['one two ', false]);
    expect(refusedActions(ann).get()).toMatchObject([{ reason: 'Locked.' }]);
  });

  test.each([0, 1])('an editor in tab %i stops, and the other tab has its text and can keep editing', async (index) => {
    const { validate, arm } = onceRule();
    const member = await openStore({ storage: 'memory', listen: { port: 0 }, validate });
    const options = { name: `refused ${name} ${index}`, join: [member.address as string] };
    const tabs = [await openPage(options), await openPage(options)];
    for (const tab of tabs) later(() => tab.close());
    const [tab, other] = (index === 0 ? tabs : tabs.toReversed()) as [Store, Store];
    const editor = open(tab);
    await type(editor, 'one ');
    await tab.synced();
    arm();
    await type(editor, 'two ');
    await tab.synced();
    expect(await type(editor, 'three')).toBe('WriteRefused');
    await until(() => refusedText(other) === 'one two three');
    await other.synced();
    expect(await type(open(other), 'four')).toBe('ok');
    await other.synced();
    expect(read(member)).toEqual(['one four', false]);
  });
});

describe.each(['Node', 'a leader tab', 'a follower tab'])('offline, a disconnected editor in %s', (place) => {
  let count = 0;

  /** The member refuses the edit with this number, counted from 1 among those that are made offline. */
  async function setUp(refusedNumber: number) {
    let left = Number.POSITIVE_INFINITY;
    const { member, proxy } = await openProxied({ validate: () => --left !== 0 || 'Locked.' });
    const options = { name: `disconnected in ${place} ${++count}`, join: [proxy.url] };
    const stores =
      place === 'Node'
        ? [await openStore({ storage: 'memory', role: 'leaf', join: options.join })]
        : [await openPage(options), await openPage(options)];
    for (const each of stores) later(() => each.close());
    const [store, otherStore = store] = (place === 'a follower tab' ? stores.toReversed() : stores) as [Store, Store?];
    const other = LIBRARIES.yjs.open(otherStore);
    await type(other, 'one ');
    await otherStore.synced();
    const text = new Y.Doc().getText();
    const provider = new HearsayProvider(store, 'note', text.doc as Y.Doc).on('error', () => {});
    await until(() => text.length > 0);
    proxy.cut();
    await until(() => store.status().peers.targets.every(({ state }) => state !== 'linked'));
    left = refusedNumber;
    return {
      provider,
      typeHere: async (word: string): Promise<void> => {
        text.insert(0, word);
        await provider.saved();
        await until(() => other.text.includes(word));
      },
      typeThere: async (word: string): Promise<void> => {
        await type(other, word);
        await until(() => textIn(store)[0].includes(word));
        // A follower tab skips only the chunks of an earlier millisecond.
        const nowMs = Date.now();
        await until(() => Date.now() > nowMs + 1);
      },
      outcome: async (): Promise<[string, boolean]> => {
        proxy.mend();
        await until(() => refusedActions(store).get().length > 0);
        for (const each of stores) await each.synced();
        return textIn(member);
      },
    };
  }

  function textIn(store: Store): [string, boolean] {
    const editor = LIBRARIES.yjs.open(store);
    editor.close();
    return [editor.text, editor.isStuck];
  }

  test("keeps its edits between another editor's refused ones, and goes on", async () => {
    const { provider, typeHere, typeThere, outcome } = await setUp(2);
    await typeHere('a ');
    provider.disconnect();
    await typeThere('refused ');
    for (const word of ['b ', 'c ']) await typeHere(word);
    await typeThere('too ');
    await typeHere('d ');
    expect([await outcome(), provider.refusal]).toEqual([['d c b a one ', false], null]);
  });

  test('loses the edits on top of its own refused one', async () => {
    const { provider, typeHere, typeThere, outcome } = await setUp(1);
    provider.disconnect();
    await typeHere('refused ');
    await typeThere('two ');
    for (const word of ['a ', 'b ']) await typeHere(word);
    expect(await outcome()).toEqual(['one ', false]);
  });

  test('loses the edits on top of a refused one that it had applied', async () => {
    const { provider, typeHere, typeThere, outcome } = await setUp(1);
    await typeThere('refused ');
    await until(() => provider.doc.getText().toJSON().includes('refused'));
    provider.disconnect();
    await typeThere('too ');
    for (const word of ['a ', 'b ']) await typeHere(word);
    expect(await outcome()).toEqual(['one ', false]);
  });

  test('keeps only the edits from before it applied the refused one', async () => {
    const { provider, typeHere, typeThere, outcome } = await setUp(1);
    provider.disconnect();
    await typeThere('refused ');
    await typeHere('a ');
    provider.connect();
    for (const word of ['b ', 'c ']) await typeHere(word);
    expect(await outcome()).toEqual(['a one ', false]);
  });
});

test('at a full quota, deleting text from the reopened document makes room', async () => {
  const key = generateKey();
  const [member] = (await openCluster(1, { key })) as [Store];
  const token = issueToken(key, { user: 'ann', write: [''], quotaBytes: 4_000 });
  const ann = await openStore({ storage: 'memory', role: 'leaf', join: [member.address as string], token });
  const full = LIBRARIES.yjs.open(ann);
  await type(full, Array.from({ length: 1_000 }, (_, n) => ((n * 7_919) % 10_007).toString(36)).join(''));
  do await ann.synced();
  while ((await type(full, '!')) === 'ok');
  full.close();
  await Promise.all(
    refusedActions(ann)
      .get()
      .map(({ id }) => refusedActions(ann).dismiss(id)),
  );

  const editor = LIBRARIES.yjs.open(ann);
  const expected = `${editor.text.slice(2_000)} and more`;
  await editor.splice(0, 2_000, '');
  await type(editor, ' and more');
  await ann.synced();
  expect([LIBRARIES.yjs.open(member).text, refusedActions(ann).get()]).toEqual([expected, []]);
});

test('a new provider for the same Y.Doc submits the refused text again, in a form that readers can apply', async () => {
  const { validate, arm } = onceRule();
  const member = await openStore({ storage: 'memory', listen: { port: 0 }, validate });
  const ann = await openStore({ storage: 'memory', role: 'leaf', join: [member.address as string] });
  const doc = new Y.Doc();
  const editor = LIBRARIES.yjs.open(ann, doc);
  await type(editor, 'one ');
  await ann.synced();
  arm();
  await type(editor, 'two ');
  await until(() => editor.told.length > 0);
  editor.close();
  expect(await type(LIBRARIES.yjs.open(ann, doc), 'three')).toBe('ok');
  await ann.synced();
  expect(LIBRARIES.yjs.open(member).text).toBe('one two three');
});
