/** `rowRules` and `readRows` on a running member, with leaves that go offline and clients that write raw records. */
import { expect, test } from 'vitest';
import * as Y from 'yjs';
import { z } from 'zod';
import { refusedWrites } from '../../../../src/app/accounts/index.ts';
import { Client } from '../../../../src/api/client/index.ts';
import {
  collection,
  counter,
  defineCollection,
  isEmpty,
  not,
  readRows,
  type RowRules,
  rowRules,
  set,
  storedAs,
} from '../../../../src/app/collections/index.ts';
import { HearsayProvider } from '../../../../src/app/documents/yjs.ts';
import { filesOf } from '../../../../src/app/files/index.ts';
import { type AnyRule, generateKey, issueToken, type OpenOptions, type Store } from '../../../../src/index.ts';
import { undoHistory } from '../../../../src/app/live/index.ts';
import { openCluster } from '../../../support/features/spaces.ts';
import { afterEachTidy, codeThrown, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const FIELDS = { title: z.string().min(1), author: z.string(), votes: counter(), tags: set(z.string().max(5)) };
const todos = defineCollection('todos', FIELDS, { isOrdered: true });

const BY_AUTHOR: RowRules<typeof FIELDS> = {
  insert: ({ user, claims, after }) => after.author === user || claims['role'] === 'admin' || 'Not your name.',
  update: ({ user, before, after }) => (before.author === user && after.author === user) || 'Not yours.',
  delete: ({ user, claims, before }) => before.author === user || claims['role'] === 'admin' || 'Not yours to delete.',
};
const ROW_GONE = 'todos has no such row. It may have been deleted, or its insert may have been refused.';
const NO_ROW = `${ROW_GONE} A new row needs the field id, set to the last part of its key.`;

const key = generateKey();
const tokenOf = (user: string): string =>
  issueToken(key, {
    user,
    write: [''],
    spaces: [{ name: 'team:7', mode: 'write' }],
    claims: user === 'root' ? { role: 'admin' } : {},
  });

const openMember = (validate: AnyRule | AnyRule[] = rowRules(todos, BY_AUTHOR)): Promise<Store> =>
  openStore({ storage: 'memory', key, listen: { port: 0 }, validate });

async function openLeaf(member: Store, user: string, options: OpenOptions = { storage: 'memory' }): Promise<Store> {
  const leaf = await openStore({ role: 'leaf', join: [member.address as string], token: tokenOf(user), ...options });
  await leaf.synced();
  return leaf;
}

/** Syncs a new device, takes it offline for `write`, runs `meanwhile`, and syncs it again. */
async function offline(member: Store, user: string, write: (leaf: Store) => unknown, meanwhile: () => unknown) {
  const dir = temporaryDir();
  await (await openLeaf(member, user, { dir })).close();
  const away = await openStore({ role: 'leaf', dir, user, token: () => null });
  await write(away);
  await away.close();
  await meanwhile();
  return openLeaf(member, user, { dir });
}

async function reasonsOf(leaf: Store): Promise<string[]> {
  await until(() => refusedWrites(leaf).get().length > 0);
  await leaf.synced();
  const items = refusedWrites(leaf).get();
  return [...new Set(items.map(({ reason }) => reason))];
}

const clientOf = (member: Store, user: string): Client =>
  new Client(`http://127.0.0.1:${member.port}`, { token: tokenOf(user) });

const answerTo = (write: PromiseLike<unknown>): PromiseLike<string> =>
  write.then(
    () => 'ok',
    (error: Error) => error.message.replace(/^.*was refused: /, ''),
  );

/** A member with Ann's row `a`. */
async function withRow(validate?: AnyRule): Promise<Store> {
  const member = await openMember(validate);
  await collection(member, todos).insert({ id: 'a', title: 'Tea', author: 'ann' });
  return member;
}

test.each([undefined, 'team:7'])('only the author may edit, and an admin may delete (space %s)', async (space) => {
  const [member] = (await openCluster(1, { key, validate: rowRules(todos, BY_AUTHOR) })) as [Store];
  const open = (user: string): Promise<Store> => openLeaf(member, user, { storage: 'memory', space });
  const ann = await open('ann');
  for (const id of ['a', 'b']) await collection(ann, todos).insert({ id, title: 'Tea', author: 'ann' });
  await ann.synced();
  await collection(ann, todos).update('a', { title: 'Rice', votes: { add: 2 }, tags: ['hot'] });
  await ann.synced();

  const bob = await open('bob');
  await collection(bob, todos).update('a', { author: 'bob' });
  await collection(bob, todos).delete('b');
  await collection(bob, todos).insert({ id: 'c', title: 'Forged', author: 'ann' });
  await until(() =>
    refusedWrites(bob)
      .get()
      .some((item) => item.key === 'todos/c'),
  );
  expect(await reasonsOf(bob)).toEqual(['Not yours.', 'Not yours to delete.', 'Not your name.']);

  const root = await open('root');
  expect(collection(root, todos).query().ids.get()).toEqual(['a', 'b']);
  await collection(root, todos).delete('b');
  await root.synced();
  await until(() => collection(bob, todos).query().get().length === 1);
  expect(collection(bob, todos).get('a')).toEqual({ id: 'a', title: 'Rice', author: 'ann', votes: 2, tags: ['hot'] });
});

test('a function gets the typed row before and after the whole batch, and what changed', async () => {
  const notes = defineCollection('notes', {
    text: storedAs('body', z.string().trim()),
    stamp: z.number().default(() => Math.random()),
    votes: counter(),
    tags: set<string>(),
  });
  const seen: object[] = [];
  const update: RowRules<typeof notes.fields>['update'] = (request) => seen.push(request) > 0;
  const member = await openMember(rowRules(notes, { update }));
  const mine = notes.under('user:root/');
  await collection(member, mine).insert({ id: 'n', text: 'a', votes: 1, tags: ['x'] });
  await member.map('user:root/notes/n').delete('stamp');
  const leaf = await openLeaf(member, 'root');
  await leaf.batch(() => {
    void collection(leaf, mine).update('n', { text: ' b ', votes: { add: 2 } });
    void collection(leaf, mine).update('n', { tags: ['y'] });
  });
  await leaf.synced();
  expect(seen).toHaveLength(1);
  const { before, after, changed, ...request } = seen[0] as Parameters<typeof update>[0];
  expect(request).toMatchObject({ user: 'root', claims: { role: 'admin' }, prefix: 'user:root/', id: 'n' });
  expect(before).toMatchObject({ id: 'n', text: 'a', votes: 1, tags: ['x'] });
  expect(after).toEqual({ id: 'n', text: 'b', votes: 3, tags: ['y'], stamp: before.stamp });
  expect(changed.toSorted()).toEqual(['tags', 'text', 'votes']);
});

test('a missing function refuses its operation, and a misspelled one is an error', async () => {
  const member = await withRow(rowRules(todos, {}));
  const client = clientOf(member, 'ann');
  expect(await answerTo(client.map('todos/a').set('title', 'x'))).toBe('The rows of todos cannot be changed.');
  expect(await answerTo(client.key('todos/a').delete())).toBe('The rows of todos cannot be deleted.');
  expect(await answerTo(client.register('todos').set(1))).toBe('ok');
  expect(await answerTo(client.register('mytodos/a').set(1))).toBe('ok');
  const ann = await openLeaf(member, 'ann');
  await collection(ann, todos).insert({ title: 'Tea', author: 'ann' });
  expect(await reasonsOf(ann)).toEqual(['The rows of todos cannot be inserted.']);
  for (const wrong of [{ remove: () => true }, { insert: true }, null])
    expect(codeThrown(() => rowRules(todos, wrong as never))).toBe('InvalidOption');
});

test.each<[string, string, (client: Client) => PromiseLike<unknown>, string | RegExp]>([
  ['a field', 'bob', (client) => client.map('todos/a').set('title', 'x'), 'Not yours.'],
  ['an unknown field', 'bob', (client) => client.map('todos/a').set('other', 'x'), 'Not yours.'],
  ['a counter', 'bob', (client) => client.map('todos/a').field('votes').counter().add(1), 'Not yours.'],
  ['an element', 'bob', (client) => client.map('todos/a').field('tags').set().add('x'), 'Not yours.'],
  ['a position', 'bob', (client) => client.map('todos/a').delete('~order'), 'Not yours.'],
  ["another type at the row's key", 'bob', (client) => client.counter('todos/a').add(1), 'Not yours.'],
  ['a key under the row', 'bob', (client) => client.register('todos/a/x/y').set(1), 'Not yours.'],
  ['only the id', 'bob', (client) => client.map('todos/a').delete('id'), 'Not yours to delete.'],
  ['a required field', 'ann', (client) => client.map('todos/a').delete('title'), /^Invalid row for todos: title/],
  ['an invalid value', 'ann', (client) => client.map('todos/a').set('title', ''), /^Invalid row for todos: title/],
  ['an invalid element', 'ann', (client) => client.map('todos/a').field('tags').set().add(7), /^Invalid row .* tags/],
  ['a row without fields', 'ann', (client) => client.map('todos/b').set('id', 'b'), /^Invalid row .* title.* author/],
  ['a field without a row', 'ann', (client) => client.map('x/todos/b').set('author', 'ann'), NO_ROW],
  ['a time to live', 'ann', (client) => client.map('todos/a').set('title', 'x', { ttlMs: 9e6 }), /time to live/],
])('a raw write does not get around the rules: %s', async (_, user, write, reason) => {
  const member = await withRow();
  const stored = (): unknown[] => Array.from(member.scan(), (item) => [item.key, item.value()]);
  const before = stored();
  expect(await answerTo(write(clientOf(member, user)))).toMatch(reason);
  expect(stored()).toEqual(before);
});

test('a row that is already invalid can be changed, repaired and deleted by its author alone', async () => {
  const member = await withRow();
  await member.map('todos/a').set('title', 7);
  await member.map('todos/a').field('tags').set().add('too long');
  const [ann, bob] = [clientOf(member, 'ann').map('todos/a'), clientOf(member, 'bob').map('todos/a')];
  expect(await answerTo(bob.set('title', 'Mine'))).toBe('Not yours.');
  expect(await answerTo(ann.field('tags').set().add('ok'))).toBe('ok');
  expect(await answerTo(ann.set('title', 8))).toMatch(/^Invalid row/);
  expect(await answerTo(ann.set('title', 'Tea'))).toBe('ok');
  await member.map('todos/a').delete('title');
  expect([await answerTo(bob.clear()), await answerTo(ann.clear())]).toEqual(['Not yours to delete.', 'ok']);
});

test('a child may arrive with its parent, but a batch cannot grant itself a permission', async () => {
  const lists = defineCollection('lists', { owner: '' });
  const editors = defineCollection('editors', { list: '', user: z.string().optional() });
  const tasks = defineCollection('tasks', { list: '' });
  const member = await openMember([
    rowRules(lists, { insert: ({ user, after }) => after.owner === user }),
    rowRules(editors, { insert: () => true }),
    rowRules(tasks, {
      insert: ({ user, after: { list }, reader }) =>
        readRows(reader.after, lists).get(list)?.owner === user ||
        readRows(reader, editors).find({ list, user: user ?? undefined }) !== undefined ||
        `Not an editor of ${list.slice(0, 5)}.`,
    }),
  ]);
  const ann = await openLeaf(member, 'ann');
  const add = (id: string, list: string): unknown => collection(ann, tasks).insert({ id, list });
  await ann.batch(() => {
    add('own', 'a');
    void collection(ann, lists).insert({ id: 'a', owner: 'ann' });
  });
  await collection(ann, editors).insert({ list: 'b', user: 'ann' });
  await add('invited', 'b');
  await ann.batch(() => {
    void collection(ann, editors).insert({ list: 'c', user: 'ann' });
    add('self-invited', 'c');
  });
  await add('long', 'x'.repeat(2000));
  await until(() =>
    refusedWrites(ann)
      .get()
      .some((item) => item.key === 'tasks/long'),
  );
  expect(await reasonsOf(ann)).toEqual(['Not an editor of c.', 'Not an editor of xxxxx.']);
  expect(collection(member, tasks).query().ids.get()).toEqual(['invited', 'own']);
});

test('readRows lists only valid rows of its collection, and undefined matches only undefined', async () => {
  const people = defineCollection('people', { name: z.string(), team: z.string().optional() });
  let seen: unknown;
  const member = await openMember((_, reader) => {
    const rows = readRows(reader, people);
    const ids = [rows.all(), rows.filter({ team: undefined }), rows.filter((row) => row.team === 't')];
    ids.push(rows.filter({ team: not(isEmpty()) }), rows.filter({ team: ['t'] } as never));
    const found = [rows.has('a'), rows.has('invalid'), rows.has('a/people/n'), rows.has(null)];
    seen = [ids.map((each) => each.map(({ id }) => id)), found, codeThrown(() => rows.find({ typo: 1 } as never))];
    return true;
  });
  await collection(member, people).insert({ id: 'a', name: 'A', team: 't' });
  await collection(member, people).insert({ id: 'b', name: 'B' });
  await collection(member, people.under('people/a/')).insert({ id: 'n', name: 'Nested' });
  await member.map('people/invalid').set('id', 'invalid');
  await member.register('people/a').set('a file');
  await clientOf(member, 'ann').register('x').set(1);
  expect(seen).toEqual([[['a', 'b'], ['b'], ['a'], ['a'], []], [true, false, false, false], 'InvalidOption']);
});

test('an edit after a refused insert names that as a possible cause', async () => {
  const member = await withRow();
  const write = async (leaf: Store): Promise<void> => {
    await collection(leaf, todos).insert({ id: 'b', title: 'Tea', author: 'bob' });
    await collection(leaf, todos).update('b', { title: 'Rice' });
  };
  const ann = await offline(member, 'ann', write, () => {});
  await until(() =>
    refusedWrites(ann)
      .get()
      .some(({ reason }) => reason === ROW_GONE),
  );
  expect(await reasonsOf(ann)).toContain('Not your name.');
});

test('an edit that meets a delete is listed as unsaved, and a second delete is allowed', async () => {
  const member = await withRow();
  await collection(member, todos).insert({ id: 'b', title: 'Tea', author: 'ann' });
  const write = async (leaf: Store): Promise<void> => {
    await collection(leaf, todos).delete('b');
    await collection(leaf, todos).update('a', { title: 'Late' });
  };
  const ann = await offline(member, 'ann', write, () => Promise.all(['a', 'b'].map(collection(member, todos).delete)));
  expect(await reasonsOf(ann)).toEqual(['The row was deleted.']);
  expect(refusedWrites(ann).get()).toContainEqual(expect.objectContaining({ value: 'Late' }));
  await collection(member, todos).restore('a');
  expect(collection(member, todos).get('a')?.title).toBe('Late');
});

test('a delete that meets an edit is a delete, and others cannot take the edit out of the trash', async () => {
  const member = await withRow();
  const edit = (): unknown => collection(member, todos).update('a', { title: 'Concurrent' });
  const ann = await offline(member, 'root', (leaf) => collection(leaf, todos).delete('a'), edit);
  expect(refusedWrites(ann).get()).toEqual([]);
  await answerTo(clientOf(member, 'bob').map('todos/a').delete('title'));
  await collection(member, todos).restore('a');
  expect(collection(member, todos).get('a')?.title).toBe('Concurrent');
});

test('an insert with a taken id is also an update of that row', async () => {
  const member = await openMember();
  const insert = (store: Store, author: string): unknown =>
    collection(store, todos).insert({ id: 'a', title: author, author });
  // Bob's values are older, so they would lose. They would still show if Ann's were removed.
  const bob = await offline(
    member,
    'bob',
    (leaf) => insert(leaf, 'bob'),
    () => insert(member, 'ann'),
  );
  expect(await reasonsOf(bob)).toEqual(['Not yours.']);
  expect(member.map('todos/a').field('author').register().conflicts()).toEqual(['ann']);
});

test('writing the id again needs the right to insert', async () => {
  const member = await withRow(rowRules(todos, { update: () => true }));
  const answer = await answerTo(clientOf(member, 'ann').map('todos/a').set('id', 'a'));
  expect(answer).toBe('The rows of todos cannot be inserted.');
});

test('a value that loses against a concurrent one is validated as if it had won', async () => {
  const member = await withRow(rowRules(todos, { update: ({ after }) => after.title !== 'Bad' || 'A bad title.' }));
  const rename = (store: Store, title: string): unknown => collection(store, todos).update('a', { title });
  const ann = await offline(
    member,
    'ann',
    (leaf) => rename(leaf, 'Bad'),
    () => rename(member, 'Later'),
  );
  expect(await reasonsOf(ann)).toEqual(['A bad title.']);
  expect(member.map('todos/a').field('title').register().conflicts()).toEqual(['Later']);
});

test("a move may give other users' rows their first position, but cannot move them", async () => {
  const member = await withUnplacedRows();
  const eve = await openLeaf(member, 'eve');
  await collection(eve, todos).move('d', { after: null });
  expect(await reasonsOf(eve)).toEqual(['Not yours.']);
  const ann = await openLeaf(member, 'ann');
  await collection(ann, todos).move('d', { after: 'b' });
  await collection(ann, todos).insert({ id: 'e', title: 'e', author: 'ann' }, { after: null });
  await ann.synced();
  await collection(ann, todos).move('a', { after: 'c' });
  expect(await reasonsOf(ann)).toEqual(['Not yours.']);
  expect(collection(member, todos).query().ids.get()).toEqual(['e', 'a', 'b', 'd', 'c']);
});

/** Bob's rows a, b and c, and Ann's row d, from before the collection was ordered. */
async function withUnplacedRows(): Promise<Store> {
  const member = await openMember();
  const unordered = collection(member, defineCollection('todos', FIELDS));
  for (const [id, author] of Object.entries({ a: 'bob', b: 'bob', c: 'bob', d: 'ann' }))
    await unordered.insert({ id, title: id, author });
  return member;
}

test("a move that gave other users' rows their first position can be undone and redone", async () => {
  const member = await withUnplacedRows();
  const ann = await openLeaf(member, 'ann');
  const [history, rows] = [undoHistory(ann, { groupMs: 0 }), collection(ann, todos)];
  const [undo, redo] = [() => history.undo(), () => history.redo()];
  const orders: string[] = [];
  for (const step of [() => rows.move('d', { after: 'a' }), () => rows.move('d', { after: 'b' }), undo, undo, redo]) {
    await step();
    await ann.synced();
    orders.push(collection(member, todos).query().ids.get().join(''));
  }
  expect(orders).toEqual(['adbc', 'abdc', 'adbc', 'abcd', 'adbc']);
  expect(refusedWrites(ann).get()).toEqual([]);
});

test.each<[string, (leaf: Store) => unknown]>([
  ['remove a position that somebody else gave', (leaf) => leaf.map('todos/c').delete('~order')],
  ['store a value that is no position', (leaf) => leaf.map('todos/a').set('~order', { any: 'thing' })],
  ['store another type as a position', (leaf) => leaf.map('todos/a').field('~order').set().add('anything')],
])("a move cannot %s in another user's row", async (_, write) => {
  const member = await withUnplacedRows();
  await collection(member, todos).move('c', {});
  const ann = await openLeaf(member, 'ann');
  await ann.batch(() => {
    void collection(ann, todos).move('d', {});
    write(ann);
  });
  expect(await reasonsOf(ann)).toEqual(['Not yours.']);
});

test('a row of the same collection under a row is also an update of that row', async () => {
  const member = await withRow();
  const [ann, bob] = [await openLeaf(member, 'ann'), await openLeaf(member, 'bob')];
  await collection(ann, todos.under('todos/a/')).insert({ id: 'own', title: 'Tea', author: 'ann' });
  await ann.synced();
  for (const prefix of ['todos/bob/', 'todos/a/'])
    await collection(bob, todos.under(prefix)).insert({ id: 'x', title: 'Tea', author: 'bob' });
  expect(await reasonsOf(bob)).toEqual(['Not yours.']);
  expect([...member.keys()]).toEqual(['todos/a', 'todos/a/todos/own', 'todos/bob/todos/x']);
});

test('a file waits for its row, which is still being uploaded', async () => {
  const member = await openMember();
  const dir = temporaryDir();
  const away = await openStore({ role: 'leaf', dir, token: tokenOf('ann') });
  for (let i = 0; i < 100; i++) void collection(away, todos).insert({ title: 'Tea'.repeat(5000), author: 'ann' });
  await collection(away, todos).insert({ id: 'a', title: 'Tea', author: 'ann' });
  await away.close();
  const ann = await openStore({ role: 'leaf', dir, token: tokenOf('ann'), join: [member.address as string] });
  expect(await answerTo(filesOf(ann).put('todos/a/photo', new Uint8Array(9)))).toBe('ok');
});

test('a document or file under a row is an update of that row', async () => {
  const changes: string[] = [];
  const update: typeof BY_AUTHOR.update = (request) => {
    changes.push(...request.changed);
    return BY_AUTHOR.update?.(request) ?? false;
  };
  const member = await withRow(rowRules(todos, { update }));
  const [ann, bob] = [await openLeaf(member, 'ann'), await openLeaf(member, 'bob')];
  const put = (leaf: Store, name: string): PromiseLike<string> => answerTo(filesOf(leaf).put(name, new Uint8Array(9)));
  expect(await put(bob, 'todos/a/photo')).toMatch('Not yours.');
  const underNoRow = await put(ann, 'todos/b/photo');
  expect(underNoRow).toMatch(ROW_GONE);
  expect(underNoRow).not.toMatch(NO_ROW);
  expect([await put(ann, 'todos/a/photo'), await put(ann, 'todos/a')]).toEqual(['ok', 'ok']);
  for (const leaf of [ann, bob]) {
    const doc = new Y.Doc();
    const provider = new HearsayProvider(leaf, 'todos/a/body', doc);
    provider.on('error', () => {});
    doc.getText().insert(0, 'text');
    await until(() => leaf.has('todos/a/body') || refusedWrites(leaf).get().length > 0);
    await leaf.synced();
    if (leaf === bob) expect(await reasonsOf(bob)).toEqual(['Not yours.']);
    provider.destroy();
  }
  expect(member.has('todos/a/body')).toBe(true);
  expect(new Set(changes)).toEqual(new Set(['/photo', '/', '/body']));
});

test('`delete` validates the undo of a delete, and that of an insert', async () => {
  const asked: string[] = [];
  const ask = (name: string) => (): boolean => asked.push(name) > 0;
  const member = await openMember(
    rowRules(todos, { insert: ask('insert'), update: ask('update'), delete: ask('delete') }),
  );
  const ann = await openLeaf(member, 'ann');
  const [history, rows] = [undoHistory(ann, { groupMs: 0 }), collection(ann, todos)];
  const steps = [
    () => rows.insert({ id: 'a', title: 'Tea', author: 'ann', votes: 2, tags: ['x'] }),
    () => rows.update('a', { title: 'Rice' }),
    () => rows.delete('a'),
    ...Array.from({ length: 3 }, () => () => history.undo()),
  ];
  for (const step of steps) {
    await step();
    await ann.synced();
  }
  expect(asked).toEqual(['insert', 'update', 'delete', 'delete', 'update', 'delete']);
  expect(refusedWrites(ann).get()).toEqual([]);
});

test('a function that throws or is asynchronous refuses the batch', async () => {
  const rules = { update: () => Promise.resolve(true) as never, delete: () => JSON.parse('{') as never };
  const client = clientOf(await withRow(rowRules(todos, rules)), 'ann');
  for (const write of [client.map('todos/a').set('title', 'x'), client.key('todos/a').delete()].map(answerTo))
    expect(await write).toMatch('A write rule failed.');
});
