/** Undoing a delete under rules that let nobody write in another user's name. */
import { describe, expect, test } from 'vitest';
import * as Y from 'yjs';
import { z } from 'zod';
import { refusedWrites } from '../../../../src/app/accounts/index.ts';
import {
  collection,
  counter,
  defineCollection,
  type RowRules,
  rowRules,
  type RowRulesOptions,
  set,
} from '../../../../src/app/collections/index.ts';
import { HearsayProvider } from '../../../../src/app/documents/yjs.ts';
import { filesOf } from '../../../../src/app/files/index.ts';
import { undoHistory } from '../../../../src/app/live/index.ts';
import { generateKey, issueToken, type Store } from '../../../../src/index.ts';
import { startProxy } from '../../../support/network/proxy.ts';
import { openCluster } from '../../../support/features/spaces.ts';
import { afterEachTidy, later, openStore, until } from '../../../support/stores.ts';

afterEachTidy();

const FIELDS = {
  text: z.string(),
  author: z.string(),
  mood: z.string().default('calm'),
  votes: counter(),
  tags: set<string>(),
};
const comments = defineCollection('comments', FIELDS, { isOrdered: true });
const ROW = { id: 'c', text: 'Tea', author: 'bob', mood: 'calm', votes: 5, tags: ['a', 'b'] };
const [BODY, FILE] = ['comments/c/body', 'comments/c/photo'];

const RULES: RowRules<typeof FIELDS> = {
  insert: ({ user, after }) => after.author === user || 'Not your name.',
  update: ({ user, before }) => before.author === user || 'Not yours.',
  delete: () => true,
  restore: () => true,
};

const key = generateKey();

/** Bob has written a comment. Ann has it, and can go offline. */
async function start(space: string | undefined, rules = RULES, options: RowRulesOptions = {}) {
  const [member] = (await openCluster(1, { key, validate: rowRules(comments, rules, options) })) as [Store];
  const proxy = await startProxy(member.port as number);
  later(() => proxy.close());
  const open = (user: string, url: string): Promise<Store> => {
    const token = issueToken(key, { user, write: [''], spaces: [{ name: 'team:7', mode: 'write' }] });
    return openStore({ role: 'leaf', storage: 'memory', join: [url], token, space });
  };
  const [ann, bob] = [await open('ann', proxy.url), await open('bob', member.address as string)];
  const settle = async (): Promise<void> => {
    for (const leaf of [ann, bob]) await leaf.synced();
    await Promise.all([ann, bob].flatMap((leaf) => ['comments/c', BODY, FILE].map((each) => leaf.refresh(each))));
  };
  await collection(bob, comments).insert({ ...ROW, mood: undefined });
  await settle();
  const setOnline = async (isOnline: boolean): Promise<void> => {
    if (isOnline) proxy.mend();
    else proxy.cut();
    await until(() => (ann.status().leaf?.offlineSinceMs === null) === isOnline);
  };
  const remove = () =>
    ann.batch(() => {
      collection(ann, comments).delete('c');
      for (const each of [...ann.keys('comments/c/')]) ann.delete(each);
    });
  const outcome = async () => {
    await settle();
    const reasons = refusedWrites(ann)
      .get()
      .map(({ reason }) => reason);
    return reasons[0] ?? collection(bob, comments).get('c');
  };
  filesOf(ann);
  return {
    open: (user: string) => open(user, proxy.url),
    bob,
    history: undoHistory(ann),
    settle,
    setOnline,
    remove,
    outcome,
  };
}

async function editBody(store: Store, edit: (text: Y.Text) => void = () => {}): Promise<string> {
  const doc = new Y.Doc();
  const provider = new HearsayProvider(store, BODY, doc);
  edit(doc.getText());
  await provider.saved();
  provider.destroy();
  return doc.getText().toJSON();
}

describe.each([undefined, 'team:7'])('in the space %s', (space) => {
  test.each([true, false])(
    'a row returns with its document and file, also after a redo (online: %s)',
    async (isOnline) => {
      const { bob, history, settle, setOnline, remove, outcome } = await start(space);
      await editBody(bob, (text) => text.insert(0, 'Hello'));
      await filesOf(bob).put(FILE, new Blob(['pixels']));
      await settle();
      await setOnline(isOnline);
      for (const step of [remove, () => history.undo(), () => history.redo(), () => history.undo()]) {
        await step();
        if (isOnline) await settle();
      }
      await setOnline(true);
      expect(await outcome()).toEqual(ROW);
      expect(await editBody(bob)).toBe('Hello');
      expect(await (await filesOf(bob).get(FILE))?.text()).toBe('pixels');
    },
  );

  test('a file returns if the undo follows the delete at once', async () => {
    const { bob, history, settle, remove, outcome } = await start(space);
    await filesOf(bob).put(FILE, new Blob(['pixels']));
    await settle();
    await Promise.all([remove(), history.undo()]);
    expect(await outcome()).toEqual(ROW);
    expect(await (await filesOf(bob).get(FILE))?.text()).toBe('pixels');
  });

  test.each(['offline', 'online'])('a row returns after an edit that Ann had missed (%s)', async (when) => {
    const { bob, history, settle, setOnline, remove, outcome } = await start(space, RULES, {
      allowsInexactRestores: true,
    });
    await setOnline(false);
    await collection(bob, comments).update('c', { text: 'Rice', mood: 'glad', votes: { add: 2 }, tags: ['b', 'c'] });
    await bob.synced();
    await remove();
    if (when !== 'offline') await setOnline(true).then(settle);
    await history.undo();
    await setOnline(true);
    const edited = { text: 'Rice', mood: 'glad', votes: 7, tags: ['b', 'c'] };
    expect(await outcome()).toEqual({ ...ROW, ...edited });
  });
});

test.each([
  [undefined, ROW],
  [() => 'Too late.', 'Too late.'],
])('a user may undo their own delete, unless `restore` forbids it (%#)', async (restore, expected) => {
  const { history, remove, outcome } = await start(undefined, { ...RULES, restore });
  await remove();
  await history.undo();
  expect(await outcome()).toEqual(expected);
});

test.each([
  ['bob', undefined, ROW],
  ['cat', undefined, undefined],
  ['cat', () => true, ROW],
])("the restore of another user's delete needs `restore`, or else `insert` (%s, %#)", async (user, restore, row) => {
  const { open, settle, remove, outcome } = await start(undefined, { ...RULES, restore });
  await remove().then(settle);
  const other = await open(user);
  await other.synced();
  await collection(other, comments).restore('c');
  await other.synced();
  expect(await outcome()).toEqual(row);
});

test.each([
  ['insert and delete', 'Not your name.'],
  ['update and delete', 'Not yours.'],
  ['restore and update', 'Not yours.'],
  ['delete and insert', 'Not your name.'],
])('a batch that does both %s gets no value past the rules', async (kind, reason) => {
  const { open, bob, settle, remove } = await start(undefined);
  if (kind === 'restore and update') await remove().then(settle);
  const cat = await open('cat');
  await cat.synced();
  const rows = collection(cat, comments);
  const id = kind === 'insert and delete' ? 'new' : 'c';
  const calls = {
    insert: () => rows.insert({ ...ROW, id, text: 'Forged' }),
    update: () => rows.update(id, { text: 'Forged' }),
    delete: () => rows.delete(id),
    restore: () => rows.restore(id),
  };
  const write = await cat.batch(() => kind.split(' and ').map((name) => calls[name as keyof typeof calls]()));
  await expect(write.replicated({ copies: 1 })).rejects.toThrow(reason);
  await settle();
  await collection(bob, comments).restore('c');
  expect(collection(bob, comments).query().get()).toEqual([ROW]);
});
