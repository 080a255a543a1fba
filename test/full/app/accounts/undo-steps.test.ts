/** Undos of a cascade that members can only accept in steps (src/core/replica/rules/validation/undo-steps.ts). */
import { cpSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { refusedWrites } from '../../../../src/app/accounts/index.ts';
import { collection, counter, defineCollection, ref, rowRules, set } from '../../../../src/app/collections/index.ts';
import { undoHistory } from '../../../../src/app/live/index.ts';
import { generateKey, issueToken, type Store } from '../../../../src/index.ts';
import { startProxy } from '../../../support/network/proxy.ts';
import { afterEachTidy, later, openStore, QUICK, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const key = generateKey();
const tasks = defineCollection('tasks', { author: '', hours: counter(), title: '', votes: counter() });
const comments = defineCollection('comments', {
  task: ref(tasks, { onDelete: 'cascade' }),
  author: '',
  text: '',
  isLocked: false,
  likes: counter(),
  stars: counter(),
  tags: set<string>(),
});
const pins = defineCollection('pins', { task: ref(tasks, { onDelete: 'clear' }), author: '' });

type Request<Side extends string> = { user: string | null } & Record<Side, { author: string }>;
const own = {
  insert: ({ user, after }: Request<'after'>) => after.author === user || 'Not your name.',
  update: ({ user, before }: Request<'before'>) => before.author === user || 'Not yours.',
  delete: ({ user, before }: Request<'before'>) => before.author === user || 'Not yours.',
};
const validate = [
  rowRules(tasks, { ...own, update: (row) => (row.changed.includes('author') ? 'Keep the author.' : own.update(row)) }),
  rowRules(comments, { ...own, update: ({ before }) => !before.isLocked || 'It is locked.' }),
  rowRules(pins, own),
];

const TASK = { id: 'a', author: 'bob', hours: 0, title: 'Tea', votes: 5 };
const COMMENT = { id: 'c', task: 'a', author: 'ann', text: 'first', isLocked: false, likes: 2, stars: 0, tags: ['x'] };
const PIN = { id: 'p', task: 'a', author: 'ann' };

const rowsOn = (store: Store) => [
  collection(store, tasks).get('a'),
  collection(store, comments).get('c'),
  collection(store, pins).get('p'),
];
const reasonsOn = (store: Store): string[] =>
  refusedWrites(store)
    .get()
    .map(({ reason }) => reason);

/** Two devices may use one timestamp within a millisecond. */
function nextMs(): Promise<void> {
  const nowMs = Date.now();
  return until(() => Date.now() > nowMs);
}

/** Bob has a task, with a comment and a pin of Ann's. */
async function start() {
  const [dir, backup] = [temporaryDir(), temporaryDir()];
  const [toAnn, toBob] = [await startProxy(0), await startProxy(0)];
  later(() => Promise.all([toAnn.close(), toBob.close()]));
  const startMember = async (from: string): Promise<Store> => {
    // Otherwise Bob would learn the direct address, and bypass the cut.
    const listen = { port: 0, host: '127.0.0.1' };
    const member = await openStore({ dir: from, key, listen, addresses: [toBob.url], validate, pace: QUICK });
    for (const proxy of [toAnn, toBob]) proxy.targetPort = member.port as number;
    return member;
  };
  const openLeaf = (user: string, url: string): Promise<Store> => {
    const token = issueToken(key, { user, write: [''] });
    return openStore({ storage: 'memory', role: 'leaf', join: [url], token, pace: QUICK });
  };

  let member = await startMember(dir);
  const [ann, bob] = [await openLeaf('ann', toAnn.url), await openLeaf('bob', toBob.url)];
  collection(bob, tasks).insert(TASK);
  for (const id of ['b', 'd']) collection(bob, tasks).insert({ id, author: 'bob' });
  await bob.synced();
  await until(() => collection(ann, tasks).count().get() === 3);
  collection(ann, comments).insert({ ...COMMENT, stars: undefined });
  collection(ann, pins).insert(PIN);
  await ann.synced();
  await until(() => rowsOn(bob).every((row) => row !== undefined));
  const restartMember = async (from: string, meanwhile = () => {}): Promise<void> => {
    await member.close();
    await until(() => bob.status().sync === 'cut off');
    meanwhile();
    member = await startMember(from);
  };
  return {
    ann,
    bob,
    member: () => member,
    toBob,
    backUp: () => restartMember(dir, () => cpSync(dir, backup, { recursive: true })),
    restore: () => restartMember(backup),
  };
}

function deleteAndUndo(store: Store, id: string): void {
  const history = undoHistory(store);
  collection(store, tasks).delete(id);
  expect(history.undo()).toBeDefined();
}

describe('if a delete uncovers a value that had lost a conflict', () => {
  /** Bob's offline edit wins against Ann's. The member has both, and Bob has only his own. */
  async function startWithConflict(ofAnn: object, ofBob: object) {
    const stage = await start();
    const { ann, bob, toBob } = stage;
    toBob.cut();
    await until(() => bob.status().sync === 'cut off');
    collection(ann, comments).update('c', ofAnn);
    await ann.synced();
    await nextMs();
    collection(bob, comments).update('c', ofBob);
    return stage;
  }

  test.each([
    ['a text', 'offline', { text: 'by ann' }, { text: 'by bob' }, 'a'],
    ['a text', 'after the sync', { text: 'by ann' }, { text: 'by bob' }, 'a'],
    ['a move', 'offline', { task: 'd' }, { task: 'b' }, 'b'],
    ['a move', 'after the sync', { task: 'd' }, { task: 'b' }, 'b'],
  ])('the undo is accepted, and shows that value (%s, %s)', async (_, when, ofAnn, ofBob, deleted) => {
    const { ann, bob, member, toBob } = await startWithConflict(ofAnn, ofBob);
    // If Ann's leaf saw the delete without its undo, it would list her edit as unsaved and remove it.
    await ann.pauseSync();
    const history = undoHistory(bob);
    collection(bob, tasks).delete(deleted);
    if (when !== 'offline') {
      toBob.mend();
      await bob.synced();
    }
    expect(history.undo()).toBeDefined();
    toBob.mend();
    await bob.synced();
    expect(reasonsOn(bob)).toEqual([]);
    expect(collection(member(), tasks).count().get()).toBe(3);
    await ann.resumeSync();
    await ann.synced();
    await expect
      .poll(() => [member(), ann, bob].map(rowsOn))
      .toEqual(Array(3).fill([TASK, { ...COMMENT, ...ofAnn }, PIN]));
  });

  test('the undo cannot swap a value that `update` protects', async () => {
    const { bob, member, toBob } = await startWithConflict({ text: 'rude' }, { text: 'polite', isLocked: true });
    deleteAndUndo(bob, 'a');
    toBob.mend();
    await bob.synced();
    expect(reasonsOn(bob)).toContain('Not your name.');
    expect(collection(member(), comments).get('c')).toBeUndefined();
  });
});

describe('if a restored member has missed a delete and its undo', () => {
  const vote = (bob: Store) => collection(bob, tasks).update('a', { votes: { add: 1 } });
  const rename = (bob: Store) => collection(bob, tasks).update('a', { title: 'Rice' });
  const undo = (bob: Store) => deleteAndUndo(bob, 'a');

  test.each([
    ['nothing else', [undo], {}],
    ['changes before them', [vote, rename, undo], { title: 'Rice', votes: 6 }],
    ['changes after them', [undo, vote, rename], { title: 'Rice', votes: 6 }],
    ['a second undo', [vote, undo, vote, undo], { votes: 7 }],
  ])('the rows are accepted again, with %s', { timeout: 120_000 }, async (_, steps, changed) => {
    const { ann, bob, member, backUp, restore } = await start();
    await backUp();
    for (const step of steps) {
      step(bob);
      await bob.synced();
    }
    const rows = [{ ...TASK, ...changed }, COMMENT, PIN];
    await expect.poll(() => rowsOn(ann)).toEqual(rows);
    await restore();
    await Promise.all([ann.synced(), bob.synced()]);
    await expect.poll(() => [member(), ann, bob].map(rowsOn), { timeout: 60_000 }).toEqual([rows, rows, rows]);
    expect([ann, bob].map(reasonsOn)).toEqual([[], []]);
  });

  test("the rows are accepted with another user's lost addition, whose device is off", {
    timeout: 120_000,
  }, async () => {
    const { ann, bob, member, backUp, restore } = await start();
    await backUp();
    // Without a chain at the backup, Ann's addition begins one that the restored member has never seen.
    collection(ann, comments).update('c', { stars: { add: 1 } });
    await until(() => collection(bob, comments).get('c')?.stars === 1);
    await ann.close();
    rename(bob);
    undo(bob);
    await bob.synced();
    await restore();
    await bob.synced();
    const rows = [{ ...TASK, title: 'Rice' }, { ...COMMENT, stars: 1 }, PIN];
    await expect.poll(() => [member(), bob].map(rowsOn), { timeout: 60_000 }).toEqual([rows, rows]);
    expect(reasonsOn(bob)).toEqual([]);
  });
});
