/** References and unique fields across replicas: what each shows, what rules allow, and what is listed as unsaved. */
import 'fake-indexeddb/auto';
import { describe, expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { refusedActions, saveAgain } from '../../../../src/app/accounts/index.ts';
import {
  collection,
  counter,
  defineCollection,
  ref,
  rowRules,
  set,
  unique,
} from '../../../../src/app/collections/index.ts';
import { filesOf } from '../../../../src/app/files/index.ts';
import { liveStatus, undoHistory } from '../../../../src/app/live/index.ts';
import { hostOf } from '../../../../crdts/handles/host-owner.ts';
import { encodeValue } from '../../../../crdts/types/register.ts';
import { open as openPage } from '../../../../src/browser/open.ts';
import {
  generateKey,
  issueToken,
  type OpenOptions,
  type SpaceReader,
  type Store,
  type Write,
} from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { openLeaf, openProxied } from '../../../support/features/files.ts';
import { fakeLocalStorage } from '../../../support/browser/local-storage.ts';
import { spacesOption } from '../../../support/features/spaces.ts';
import { afterEachTidy, later, openStore, QUICK, temporaryDir, until } from '../../../support/stores.ts';

Object.assign(globalThis, { localStorage: fakeLocalStorage(), WebSocket });
afterEachTidy();

const key = generateKey();
const tasks = defineCollection('tasks', { author: '', slug: unique(''), above: ref('self', { onDelete: 'cascade' }) });
const comments = defineCollection(
  'comments',
  {
    task: ref(tasks, { onDelete: 'cascade' }),
    author: '',
    text: '',
    likes: counter(),
    tags: set<string>(),
  },
  { documents: ['body'] },
);
const pins = defineCollection('pins', {
  task: ref(tasks, { onDelete: 'clear' }),
  other: ref(tasks, { onDelete: 'clear' }),
  author: '',
  note: '',
});
type Request<Side extends string> = { user: string | null } & Record<Side, { author: string }>;
const own = {
  insert: ({ user, after }: Request<'after'>) => after.author === user || 'Not yours.',
  update: ({ user, before }: Request<'before'>) => before.author === user || 'Not yours.',
  delete: ({ user, before }: Request<'before'>) => before.author === user || 'Not yours.',
};
const RULES = [rowRules(tasks, own), rowRules(comments, own), rowRules(pins, own)];
const COMMENT = { task: 'a', author: 'ann', text: 'an hour of notes', likes: 2, tags: ['late'] };

const refusedOn = (store: Store) => refusedActions(store, [tasks, comments, pins]);
const listedOn = (store: Store) =>
  refusedOn(store)
    .get()
    .flatMap(({ rows }) => rows.map(({ values }) => values));
const shownOn = (store: Store) => collection(store, comments).count().get();
const resultOf = async (write: Write | undefined): Promise<string> =>
  (await write!).replicated({ copies: 1 }).then(
    () => 'accepted',
    (error: Error) => error.message,
  );
/** Two devices may use one timestamp within a millisecond. */
function nextMs(): Promise<void> {
  const nowMs = Date.now();
  return until(() => Date.now() > nowMs);
}
let pageCount = 0;

async function openFollower(options: OpenOptions): Promise<Store> {
  const name = `orphans ${pageCount++}`;
  const tabs = [await openPage({ name, ...options }), await openPage({ name, ...options })] as const;
  for (const tab of tabs) later(() => tab.close());
  return tabs[1];
}

/** Bob has inserted the task a, and Ann has it. `away` is the one whom `proxy` can cut off. */
async function setUp(validate: OpenOptions['validate'], away: 'ann' | 'bob', place = 'Node') {
  const { member, proxy } = await openProxied({ key, validate, pace: QUICK, spaces: spacesOption() });
  const space = place === 'a named space' ? 'team' : undefined;
  if (space) await member.spaces.enable({ copies: 1 });
  const dir = temporaryDir();
  const as = (user: string) => ({
    space,
    token: issueToken(key, { user, write: [''], spaces: [{ name: 'team', mode: 'write' }] }),
    join: [user === away ? proxy.url : `ws://127.0.0.1:${member.port}`],
  });
  const openAnn = () =>
    place === 'a follower tab' ? openFollower(as('ann')) : openStore({ ...as('ann'), dir, role: 'leaf' });
  const [ann, bob] = [await openAnn(), await openStore({ ...as('bob'), storage: 'memory', role: 'leaf' })];
  await collection(bob, tasks).insert({ id: 'a', author: 'bob' });
  await bob.synced();
  await until(() => collection(ann, tasks).get('a') !== undefined);
  // A view that is still loading can show half of a batch.
  await until(() => [ann, bob].every((store) => !liveStatus(store).get().isLoading));
  const hub = space ? ((await member.space(space)) as unknown as Store) : member;
  return { hub, ann, bob, proxy, openAnn };
}

describe.each([
  ['no rules', undefined],
  ['rules', RULES],
])('with %s', (_, validate) => {
  describe.each(['ann', 'bob'] as const)('and %s offline', (away) => {
    test.each(['Node', 'a follower tab', 'a named space'])(
      'a comment on a deleted task is listed as unsaved in %s',
      async (place) => {
        const { hub, ann, bob, proxy } = await setUp(validate, away, place);
        const stores = [hub, ann, bob];
        const orphans: unknown[] = [];
        for (const store of stores)
          collection(store, tasks)
            .count()
            .subscribe((count) => count === 0 && shownOn(store) > 0 && orphans.push(stores.indexOf(store)));
        proxy.cut();
        await collection(bob, tasks).delete('a');
        await nextMs();
        await collection(ann, comments).insert(COMMENT);
        await (away === 'ann' ? bob : ann).synced();
        proxy.mend();
        await until(() => listedOn(ann).length > 0);
        await Promise.all([ann.synced(), bob.synced()]);
        expect([listedOn(ann), listedOn(bob), stores.map(shownOn), orphans]).toEqual([[COMMENT], [], [0, 0, 0], []]);
        await refusedOn(ann).dismiss(refusedOn(ann).get()[0]!.id);
        await until(() => stores.every((store) => [...store.keys('comments/')].length === 0));
        await ann.synced();
        expect(listedOn(ann)).toEqual([]);
      },
    );
  });

  test('a dismissed comment returns with its task, and does not show under the next task with that id', async () => {
    const { hub, ann, bob, proxy } = await setUp(validate, 'ann');
    proxy.cut();
    await collection(ann, comments).insert({ ...COMMENT, id: 'c' });
    await resultOf(collection(bob, tasks).delete('a'));
    proxy.mend();
    await until(() => listedOn(ann).length === 1);
    await refusedOn(ann).dismiss(refusedOn(ann).get()[0]!.id);
    await until(() => !hub.has('comments/c') && !bob.has('comments/c'));
    expect(await resultOf(collection(bob, tasks).restore('a'))).toBe('accepted');
    await until(() => shownOn(ann) === 1);
    expect([collection(hub, comments).get('c'), listedOn(ann)]).toEqual([{ ...COMMENT, id: 'c' }, []]);

    proxy.cut();
    await collection(ann, comments).insert({ ...COMMENT, id: 'd' });
    await resultOf(collection(bob, tasks).delete('a'));
    proxy.mend();
    await until(() => listedOn(ann).length === 1);
    await refusedOn(ann).dismiss(refusedOn(ann).get()[0]!.id);
    await until(() => !hub.has('comments/d'));
    expect(await resultOf(collection(bob, tasks).insert({ id: 'a', author: 'bob' }))).toBe('accepted');
    expect(shownOn(hub)).toBe(0);
  });

  test('a dismissed comment whose task is erased is deleted by itself, and can be restored', async () => {
    const { hub, ann, bob, proxy } = await setUp(validate, 'bob');
    proxy.cut();
    await collection(bob, tasks).delete('a');
    await collection(bob, tasks).purge('a', { force: true });
    await resultOf(collection(ann, comments).insert({ ...COMMENT, id: 'c' }));
    proxy.mend();
    await until(() => listedOn(ann).length === 1);
    await refusedOn(ann).dismiss(refusedOn(ann).get()[0]!.id);
    await until(() => !hub.has('comments/c'));
    await collection(hub, tasks).insert({ id: 'a' });
    expect([shownOn(hub), listedOn(ann)]).toEqual([0, []]);
    await collection(hub, comments).restore('c');
    expect(shownOn(hub)).toBe(1);
  });

  test('a member lists its own comment, and an edit of a hidden comment is listed for its author', async () => {
    const { hub, ann, bob, proxy } = await setUp(validate, 'bob');
    proxy.cut();
    await collection(bob, tasks).delete('a');
    await collection(hub, comments).insert({ ...COMMENT, id: 'c' });
    await until(() => shownOn(ann) === 1);
    await resultOf(collection(ann, comments).update('c', { text: 'edited', likes: { add: 1 } }));
    proxy.mend();
    await until(() => listedOn(hub).length + listedOn(ann).length === 2);
    expect([hub, ann].map((store) => refusedOn(store).get()[0]!.rows)).toMatchObject([
      [{ id: 'c', kind: 'insert' }],
      [{ id: 'c', kind: 'update', values: { text: 'edited', likes: { add: 1 } } }],
    ]);
    await resultOf(collection(ann, tasks).insert({ id: 'b', author: 'ann' }));
    await resultOf(saveAgain(ann, [tasks, comments], refusedOn(ann).get()[0]!.rows[0]!, { task: 'b' }));
    await until(() => listedOn(hub).length + listedOn(ann).length === 0);
    expect(collection(hub, comments).get('c')).toMatchObject({ text: 'edited', likes: 3 });
  });
});

test('an orphan is found after a restart, and leaves the list when its task returns', async () => {
  const { hub, ann, bob, proxy, openAnn } = await setUp(undefined, 'ann');
  proxy.cut();
  await collection(ann, comments).insert(COMMENT);
  await ann.close();
  const history = undoHistory(bob);
  await resultOf(collection(bob, tasks).delete('a'));
  proxy.mend();
  const unaware = await openAnn();
  await unaware.synced();
  await unaware.close();
  const again = await openAnn();
  collection(again, tasks);
  await until(() => listedOn(again).length === 1);
  await history.undo();
  await until(() => listedOn(again).length === 0 && [hub, again, bob].every((store) => shownOn(store) === 1));
});

test('the comment on an orphan is listed too, and both return with a restore after their dismissal', async () => {
  const { hub, ann, bob, proxy } = await setUp(RULES, 'ann');
  proxy.cut();
  await collection(ann, tasks).insert({ id: 'b', above: 'a', author: 'ann' });
  await collection(ann, comments).insert({ ...COMMENT, task: 'b' });
  await resultOf(collection(bob, tasks).delete('a'));
  proxy.mend();
  await until(() => listedOn(ann).length === 2);
  for (const { id } of refusedOn(ann).get().toReversed()) await refusedOn(ann).dismiss(id);
  await until(() => [...hub.keys(), ...bob.keys()].length === 0);
  expect(await resultOf(collection(bob, tasks).restore('a'))).toBe('accepted');
  await until(() => shownOn(ann) === 1);
  expect(listedOn(ann)).toEqual([]);
});

test('the children of a large delete do not stay listed, and neither do those of its restore', async () => {
  const { ann, bob } = await setUp(RULES, 'bob');
  for (const _ of [1, 2, 3])
    await ann.batch(() =>
      Array.from({ length: 800 }, () => collection(ann, comments).insert({ task: 'a', author: 'ann' })),
    );
  await until(() => shownOn(bob) === 2_400);
  await collection(bob, tasks).delete('a');
  await eventually(() =>
    expect([[...ann.keys()].length, listedOn(ann).length, refusedOn(bob).get()[0]?.reason]).toEqual([0, 0, undefined]),
  );
  await collection(bob, tasks).restore('a');
  await eventually(() =>
    expect([shownOn(ann), listedOn(ann).length, refusedOn(bob).get()[0]?.reason]).toEqual([2_400, 0, undefined]),
  );
});

test('rules validate a removal from a row with references, also if it is no register', async () => {
  const { hub, ann } = await setUp(RULES, 'bob');
  await resultOf(collection(ann, comments).insert({ ...COMMENT, id: 'c' }));
  expect(await resultOf(ann.map('comments/c').field('tags').set().remove('late'))).toBe('accepted');
  expect(collection(hub, comments).get('c')?.tags).toEqual([]);
});

test("the task's rules validate a cascade over other users' rows, and its undo", async () => {
  const { hub, ann, bob } = await setUp(RULES, 'bob');
  await ann.batch(() => {
    void collection(ann, tasks).insert({ id: 'b', author: 'ann', above: 'a' });
    void collection(ann, comments).insert({ ...COMMENT, id: 'c', task: 'b' });
    void collection(ann, pins).insert({ id: 'p', task: 'b', author: 'ann' });
  });
  await until(() => shownOn(bob) === 1);
  expect(await resultOf(collection(ann, tasks).delete('a'))).toContain('Not yours.');
  await Promise.all([ann.synced(), bob.synced()]);
  expect(await resultOf(collection(bob, comments).delete('c'))).toContain('Not yours.');
  expect(await resultOf(collection(bob, pins).update('p', { task: undefined }))).toContain('Not yours.');
  await bob.synced();

  const history = undoHistory(bob);
  expect(await resultOf(collection(bob, tasks).delete('a'))).toBe('accepted');
  expect([[...hub.keys()], hub.map('pins/p').has('task')]).toEqual([['pins/p'], false]);
  expect(await resultOf(history.undo())).toBe('accepted');
  expect([collection(hub, comments).get('c'), collection(hub, pins).get('p')?.task]).toEqual([
    { ...COMMENT, id: 'c', task: 'b' },
    'b',
  ]);
});

test('the undo of a cascade brings back all but the rows that somebody else had deleted first, and those count for no rule', async () => {
  const seen: boolean[] = [];
  const watching = ({ key }: { key: string }, reader: SpaceReader): true => {
    if (key === 'comments/kept') seen.push(reader.after.has('comments/gone'));
    return true;
  };
  const { hub, ann, bob, proxy } = await setUp([...RULES, watching], 'bob');
  await ann.batch(() => [
    ...['kept', 'gone'].map((id) => collection(ann, comments).insert({ ...COMMENT, id })),
    collection(ann, pins).insert({ id: 'gone', task: 'a', author: 'ann' }),
  ]);
  await until(() => shownOn(bob) === 2);
  proxy.cut();
  const history = undoHistory(bob);
  await collection(bob, tasks).delete('a');
  const result = resultOf(history.undo());
  await resultOf(ann.batch(() => [collection(ann, comments).delete('gone'), collection(ann, pins).delete('gone')]));
  proxy.mend();
  expect(await result).toBe('accepted');
  await until(() => shownOn(bob) === 1);
  expect([[...hub.keys()], listedOn(bob), seen.includes(true), seen.at(-1)]).toEqual([
    ['comments/kept', 'tasks/a'],
    [],
    true,
    false,
  ]);
});

test('an undo whose unique value is taken does not block the earlier steps', async () => {
  const { hub, ann, bob } = await setUp(RULES, 'bob');
  const rows = collection(bob, tasks);
  await rows.insert({ id: 'b', author: 'bob', slug: 'tea' });
  const history = undoHistory(bob);
  for (const id of ['a', 'b']) await resultOf(rows.delete(id));
  await until(() => collection(ann, tasks).count().get() === 0);
  await resultOf(collection(ann, tasks).insert({ id: 'c', author: 'ann', slug: 'tea' }));
  await until(() => rows.get('c') !== undefined);
  expect(() => history.undo()).toThrow('another row');
  expect(await resultOf(history.undo())).toBe('accepted');
  expect(collection(hub, tasks).query().ids.get()).toEqual(['a', 'c']);
});

test('an undo does not move a row back under a deleted parent', async () => {
  const { ann, bob } = await setUp(undefined, 'bob');
  const rows = collection(ann, tasks);
  await rows.insert({ id: 'b', above: 'a' });
  const history = undoHistory(ann);
  await rows.update('b', { above: undefined, slug: 'tea' });
  await until(() => collection(bob, tasks).get('b')?.slug === 'tea');
  await collection(bob, tasks).delete('a');
  await until(() => rows.get('a') === undefined);
  expect([history.undo()?.skipped, rows.get('b')]).toMatchObject([['tasks/b'], { above: undefined, slug: '' }]);
});

test('a move into a cycle is refused, and the rows of a cycle are not deleted without a rule', async () => {
  const { member } = await openProxied({ key, validate: rowRules(tasks, { insert: () => true, update: () => true }) });
  const leaf = await openLeaf(`ws://127.0.0.1:${member.port}`, {
    token: issueToken(key, { user: 'ann', write: [''] }),
  });
  const { insert, update, delete: remove } = collection(leaf, tasks);
  const plain = collection(leaf, defineCollection('tasks', { above: '' }));
  await leaf.batch(() => [insert({ id: 'c' }), insert({ id: 'd', above: 'c' })]);
  expect(() => update('c', { above: 'd' })).toThrow('below itself');
  expect(await resultOf(plain.update('c', { above: 'd' }))).toContain('below itself');
  await leaf.batch(() => [plain.insert({ id: 'a', above: 'b' }), plain.insert({ id: 'b', above: 'a' })]);
  expect(await resultOf(remove('a'))).toContain('cannot be deleted');
});

test('a device that may not read the tasks shows their comments, and hands none back', async () => {
  const { member } = await openProxied({ key, validate: RULES, pace: QUICK });
  await collection(member, tasks).insert({ id: 'a' });
  const token = issueToken(key, { user: 'ann', write: ['comments/'] });
  const ann = await openLeaf(`ws://127.0.0.1:${member.port}`, { token });
  expect(await resultOf(collection(ann, comments).insert(COMMENT))).toBe('accepted');
  expect(await resultOf(collection(ann, comments).insert({ ...COMMENT, task: 'none' }))).toContain('was deleted');
  await ann.synced();
  expect([shownOn(ann), listedOn(ann)]).toEqual([1, [{ ...COMMENT, task: 'none' }]]);
});

test('a leaf that stops holding the tasks keeps showing their comments', async () => {
  const { ann } = await setUp(undefined, 'bob');
  await collection(ann, comments).insert(COMMENT);
  const counts: number[] = [];
  collection(ann, comments)
    .count()
    .subscribe((count) => counts.push(count));
  await ann.hold(['comments/']);
  await until(() => !ann.has('tasks/a'));
  await ann.synced();
  expect([counts, listedOn(ann)]).toEqual([[1], []]);
});

test('a member refuses a unique value that a device could not know to be taken', async () => {
  const { hub, ann, bob, proxy } = await setUp(RULES, 'ann');
  proxy.cut();
  await collection(ann, tasks).insert({ author: 'ann', slug: 'tea' });
  expect(await resultOf(collection(bob, tasks).update('a', { slug: 'tea' }))).toBe('accepted');
  proxy.mend();
  await ann.synced();
  expect(refusedOn(ann).get()).toMatchObject([{ reason: 'Invalid row for tasks: slug: another row has this value.' }]);
  expect(collection(hub, tasks).count().get()).toBe(1);
});

test('after a partition, both members keep both rows and name the same winner', async () => {
  const { member, proxy } = await openProxied({ key, pace: QUICK });
  const other = await openStore({ storage: 'memory', key, pace: QUICK, join: [proxy.url] });
  await other.synced();
  proxy.cut();
  await collection(member, tasks).insert({ id: 'b', slug: 'tea' });
  await collection(other, tasks).insert({ id: 'a', slug: 'tea' });
  proxy.mend();
  for (const { count, getBy, duplicates } of [member, other].map((store) => collection(store, tasks))) {
    await until(() => count().get() === 2);
    expect([getBy('slug', 'tea')?.id, duplicates.get()]).toMatchObject([
      'a',
      [{ field: 'slug', winner: { id: 'a' }, row: { id: 'b' } }],
    ]);
  }
  await collection(member, tasks).update('b', { slug: 'mate' });
  await until(() => collection(other, tasks).duplicates.get().length === 0);
});

test('an orphan is listed anew after an edit, and its dismissal hides it', async () => {
  const { hub, ann, bob, proxy } = await setUp(undefined, 'ann');
  proxy.cut();
  await collection(ann, comments).insert({ ...COMMENT, id: 'c' });
  await resultOf(bob.delete('tasks/a'));
  proxy.mend();
  await until(() => listedOn(ann).length === 1);
  await collection(ann, comments).update('c', { text: 'later' });
  await until(() => listedOn(ann)[0]?.['text'] === 'later');
  await refusedOn(ann).dismiss(refusedOn(ann).get()[0]!.id);
  await until(() => [...hub.keys()].length === 0);
});

test('an orphan that a full list of refusals drops is not taken for a dismissed one', async () => {
  const { hub, ann, bob, proxy } = await setUp(undefined, 'ann');
  proxy.cut();
  await collection(ann, comments).insert({ ...COMMENT, id: 'c' });
  await resultOf(bob.delete('tasks/a'));
  proxy.mend();
  await until(() => listedOn(ann).length === 1);
  const refusals = hostOf(ann).shared.refusals;
  const large = { ...refusals.list[0]!, key: 'other', fields: [], value: encodeValue('x'.repeat(1_000_000)) };
  await refusals.change(
    [],
    Array.from({ length: 34 }, (_, i) => ({ ...large, id: `f${10 + i}` })),
  );
  await until(() => listedOn(ann).length === 1);
  await ann.synced();
  expect(hub.has('comments/c')).toBe(true);
});

test('the undo of a delete refills a reference although its row was edited meanwhile', async () => {
  const { hub, ann, bob } = await setUp(RULES, 'bob');
  await collection(ann, pins).insert({ id: 'p', task: 'a', author: 'ann' });
  await collection(ann, pins).insert({ id: 'empty', author: 'ann' });
  await until(() => collection(bob, pins).count().get() === 2);
  const history = undoHistory(bob);
  expect(await resultOf(collection(bob, tasks).delete('a'))).toBe('accepted');
  expect(await resultOf(collection(ann, pins).update('p', { note: 'edited' }))).toBe('accepted');
  await bob.synced();
  expect(await resultOf(history.undo())).toBe('accepted');
  expect(collection(hub, pins).get('p')).toMatchObject({ task: 'a', note: 'edited' });

  expect(await resultOf(collection(bob, tasks).delete('a'))).toBe('accepted');
  for (const [id, patch] of [
    ['empty', { task: 'a' }],
    ['p', { other: 'a' }],
  ] as const) {
    const more = bob.batch(() => [
      collection(bob, tasks).insert({ id: 'a', author: 'bob' }),
      collection(bob, pins).update(id, patch),
    ]);
    expect(await resultOf(more)).toContain('Not yours.');
    await until(() => collection(bob, tasks).get('a') === undefined);
  }
});

test('a delete that meets the move of a child is accepted, and leaves the child', async () => {
  const { hub, ann, bob, proxy } = await setUp(RULES, 'bob');
  await ann.batch(() => [
    collection(ann, tasks).insert({ id: 'b', author: 'ann' }),
    collection(ann, comments).insert({ ...COMMENT, id: 'c' }),
  ]);
  await until(() => shownOn(bob) === 1);
  proxy.cut();
  const result = resultOf(collection(bob, tasks).delete('a'));
  expect(await resultOf(collection(ann, comments).update('c', { task: 'b' }))).toBe('accepted');
  proxy.mend();
  expect([await result, collection(hub, comments).get('c')?.task]).toEqual(['accepted', 'b']);
});

test('the delete of a deep tree, and its undo, stay within the reads that rules may make', async () => {
  const { hub, bob } = await setUp(RULES, 'bob');
  const plain = collection(hub, defineCollection('tasks', { above: '' }));
  await hub.batch(() =>
    Array.from({ length: 500 }, (_, i) => plain.insert({ id: `t${i}`, above: i === 0 ? 'a' : `t${i - 1}` })),
  );
  await until(() => collection(bob, tasks).count().get() === 501);
  const history = undoHistory(bob);
  expect([await resultOf(collection(bob, tasks).delete('a')), await resultOf(history.undo())]).toEqual([
    'accepted',
    'accepted',
  ]);
});

test('an orphan keeps its unique value, on the device and on the member', async () => {
  const { ann, bob, proxy } = await setUp(RULES, 'ann');
  proxy.cut();
  await collection(ann, tasks).insert({ id: 'b', author: 'ann', slug: 'tea', above: 'a' });
  expect(await resultOf(collection(bob, tasks).delete('a'))).toBe('accepted');
  proxy.mend();
  await until(() => bob.has('tasks/b'));
  expect(() => collection(bob, tasks).insert({ author: 'bob', slug: 'tea' })).toThrow('another row');
  const plain = collection(bob, defineCollection('tasks', { author: '', slug: '' }));
  expect(await resultOf(plain.insert({ author: 'bob', slug: 'tea' }))).toContain('another row');
});

test('a row that was moved under a deleted parent survives its dismissal, with its children, and can be moved back', async () => {
  const { hub, ann, bob, proxy } = await setUp(undefined, 'bob');
  await collection(hub, tasks).insert({ id: 'old' });
  await until(() => collection(ann, tasks).get('old') !== undefined);
  await collection(ann, comments).insert({ ...COMMENT, task: 'old' });
  proxy.cut();
  await collection(bob, tasks).delete('a');
  await nextMs();
  expect(await resultOf(collection(ann, tasks).update('old', { above: 'a' }))).toBe('accepted');
  proxy.mend();
  await until(() => listedOn(ann).length === 2);
  expect(
    refusedOn(ann)
      .get()
      .flatMap(({ rows }) => rows),
  ).toMatchObject([{ kind: 'insert' }, { id: 'old', kind: 'update', values: { above: 'a' } }]);
  for (const { id } of refusedOn(ann).get()) await refusedOn(ann).dismiss(id);
  // The removal of this one shows that the leaf has dealt with the dismissals.
  await collection(ann, defineCollection('comments', { task: '' })).insert({ id: 'last', task: 'a' });
  await until(() => listedOn(ann).length === 1);
  await refusedOn(ann).dismiss(refusedOn(ann).get()[0]!.id);
  await until(() => !ann.has('comments/last'));
  await collection(ann, tasks).update('old', { above: undefined });
  await until(() => shownOn(bob) === 1);
});

test('an undo keeps the rows that somebody else has added children to, and removes the others', async () => {
  const { ann, bob } = await setUp(undefined, 'bob');
  const history = undoHistory(bob);
  const { insert, query } = collection(bob, tasks);
  await bob.batch(() => [
    insert({ id: 'b' }),
    insert({ id: 'c', above: 'b' }),
    insert({ id: 'd', above: 'b' }),
    insert({ id: 'e', above: 'd' }),
  ]);
  await until(() => collection(ann, tasks).get('c') !== undefined);
  await collection(ann, comments).insert({ ...COMMENT, task: 'c' });
  await until(() => shownOn(bob) === 1);
  expect([history.undo()?.skipped, query().ids.get(), shownOn(bob)]).toEqual([
    ['tasks/b', 'tasks/c'],
    ['a', 'b', 'c'],
    1,
  ]);
});

test('the redo of a cascade also deletes a child that somebody has added since, and can be undone', async () => {
  const { ann, bob } = await setUp(undefined, 'bob');
  await collection(ann, comments).insert(COMMENT);
  await until(() => shownOn(bob) === 1);
  const history = undoHistory(bob);
  await collection(bob, tasks).delete('a');
  await until(() => shownOn(ann) === 0);
  await history.undo();
  await until(() => shownOn(ann) === 1);
  await collection(ann, comments).insert(COMMENT);
  await until(() => shownOn(bob) === 2);
  await history.redo();
  expect(shownOn(bob)).toBe(0);
  await history.undo();
  expect(shownOn(bob)).toBe(2);
});

test('an edited row returns with its files after the redo of its delete is undone', async () => {
  const notes = defineCollection('notes', { text: '' }, { files: ['files'] });
  const { member } = await openProxied({ key, pace: QUICK });
  const leaf = await openLeaf(`ws://127.0.0.1:${member.port}`, {
    token: issueToken(key, { user: 'ann', write: [''] }),
  });
  await collection(member, notes).insert({ id: 'n' });
  await filesOf(member).put('notes/n/files/f', Uint8Array.of(1));
  const history = undoHistory(member);
  await collection(member, notes).delete('n');
  await history.undo();
  await leaf.synced();
  await resultOf(collection(leaf, notes).update('n', { text: 'edited' }));
  await history.redo();
  await history.undo();
  expect([...member.keys()]).toEqual(['notes/n', 'notes/n/files/f']);
});
