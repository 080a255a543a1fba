/** `defineRules` on a running member, and the refused work of a schema on its leaves. */
import { expect, test, vi } from 'vitest';
import * as Y from 'yjs';
import { z } from 'zod';
import { Client } from '../../../../src/api/client/index.ts';
import { describeWithheld, refusedActions, withheldWrites } from '../../../../src/app/accounts/index.ts';
import {
  collection,
  defineCollection,
  defineRules,
  defineSchema,
  type KeyRequest,
  type RulesOf,
  stock,
} from '../../../../src/app/collections/index.ts';
import { CHUNKS_MAX } from '../../../../src/app/documents/compaction.ts';
import { HearsayProvider } from '../../../../src/app/documents/yjs.ts';
import { filesOf } from '../../../../src/app/files/index.ts';
import { undoHistory } from '../../../../src/app/live/index.ts';
import { type AnyRule, generateKey, issueToken, type Store } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { afterEachTidy, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const FIELDS = { title: z.string().min(1), left: stock() };
const tasks = defineCollection('tasks', FIELDS, { documents: ['body'], files: ['files'] });
const notes = defineCollection('notes', { text: '' });
const team = defineSchema({
  tasks,
  notes,
  wiki: { document: 'wiki' },
  logos: { files: 'logos/' },
  name: { key: 'name' },
  poll: { prefix: 'poll/' },
});

const yes = (): true => true;
const ALL = { insert: yes, update: yes, delete: yes };
const OPEN: RulesOf<typeof team.entries> = { tasks: ALL, notes: ALL, wiki: yes, logos: yes, name: yes, poll: yes };
const rulesWith = (changes: Partial<typeof OPEN> = {}) => defineRules(team, { ...OPEN, ...changes });

const key = generateKey();
const SPACES = ['team:1', 'team:big:1', 'user:ann', 'other'].map((name) => ({ name, mode: 'write' as const }));
const token = issueToken(key, { user: 'ann', write: [''], spaces: SPACES, claims: { role: 'editor' } });

/** A member with the task `a`, and Ann's leaf. */
async function setUp(validate: AnyRule[] = rulesWith()): Promise<{ member: Store; ann: Store }> {
  const member = await openStore({ storage: 'memory', key, listen: { port: 0 }, validate });
  await collection(member, tasks).insert({ id: 'a', title: 'Tea' });
  const ann = await openStore({ storage: 'memory', role: 'leaf', join: [member.address as string], token });
  await ann.synced();
  return { member, ann };
}

const clientOf = (member: Store): Client => new Client(`http://127.0.0.1:${member.port}`, { token });

const answerTo = (write: PromiseLike<unknown>): PromiseLike<string> =>
  write.then(
    () => 'ok',
    (error: Error) => error.message.replace(/^.*was refused: /, ''),
  );

/** Returns the reason for the refusal of the leaf's latest work, or 'ok'. */
async function resultOf(leaf: Store): Promise<string> {
  await leaf.synced();
  const { get, dismiss } = refusedActions(leaf);
  const actions = get();
  for (const { id } of actions) await dismiss(id);
  return actions[0]?.reason ?? 'ok';
}

async function type(store: Store, key: string, editCount = 1): Promise<void> {
  const doc = new Y.Doc();
  const provider = new HearsayProvider(store, key, doc);
  for (let i = 0; i < editCount; i++) {
    doc.getText('text').insert(0, 'x');
    await provider.saved();
  }
  provider.destroy();
}

const BYTES = new Uint8Array(9);

test('a write outside the schema is refused with its reason', async () => {
  const { member, ann } = await setUp();
  const client = clientOf(member);
  const noEntry = (key: string): string => `The schema has no entry for the key "${key}".`;
  const undeclared = (key: string): string => `The collection declares no document or files for the key "${key}".`;
  for (const key of ['other', 'names', 'wiki/2', 'tasks', 'tasks/', 'tasks//body', 'ann/tasks/a'])
    expect(await answerTo(client.map(key).field('title').register().set('x'))).toBe(noEntry(key));
  for (const key of ['tasks/a/other', 'tasks/a/', 'tasks/a/files', 'tasks/a/files/', 'tasks/a/body/2'])
    expect(await answerTo(client.register(key).set('x'))).toBe(undeclared(key));
  for (const key of ['wiki', 'tasks/a/body']) {
    const reason = `The key "${key}" takes only a document.`;
    expect(await answerTo(client.map(key).field('text').register().set('x'))).toBe(reason);
    expect(await answerTo(filesOf(ann).put(key, BYTES))).toBe(reason);
  }
  for (const key of ['logos/1', 'tasks/a/files/1']) {
    const reason = `The key "${key}" takes only a file.`;
    expect(await answerTo(client.register(key).set({ name: 'x' }))).toBe(reason);
    expect(await answerTo(client.counter(key).add(1))).toBe(reason);
    await type(ann, key);
    expect(await resultOf(ann)).toBe(reason);
  }
  ann.stock('other').add(1);
  expect(await resultOf(ann)).toBe(noEntry('other'));
  expect(await answerTo(client.register('tasks/a').set('x'))).toMatch('a row is a map, not a register');
  expect(await answerTo(client.map('tasks/a').field('title').register().set(''))).toMatch('Invalid row for tasks');
  await member.register('secret').set(1);
  expect(await answerTo(client.register('secret').delete())).toBe(noEntry('secret'));
  expect([...member.keys('')]).toEqual(['secret', 'tasks/a']);
});

test('each entry is validated by its own rule', async () => {
  const { member, ann } = await setUp(
    rulesWith({
      tasks: { update: ({ changed }) => `Not ${changed.join()}.` },
      notes: {},
      wiki: ({ user, claims }) => `Not ${user}, the ${String(claims['role'])}.`,
      logos: ({ newValue }) => (newValue?.size ?? 0) < 9 || 'Too large.',
      name: ({ reader, newValue }) => reader.flag('poll/open').get() || `Not ${newValue as string}.`,
      poll: ({ type, added }) => type !== 'stock' || `Not ${added} more.`,
    }),
  );
  const client = clientOf(member);
  expect(await answerTo(collection(client, notes).insert({}))).toBe('The rows of notes cannot be inserted.');
  expect(await answerTo(filesOf(ann).put('tasks/a/files/1', BYTES))).toBe('Not /files/1.');
  expect(await answerTo(filesOf(ann).put('logos/1', BYTES))).toBe('Too large.');
  expect(await answerTo(filesOf(ann).put('logos/1', BYTES.subarray(1)))).toBe('ok');
  await type(ann, 'wiki');
  expect(await resultOf(ann)).toBe('Not ann, the editor.');
  ann.stock('poll/seats').add(3);
  expect(await resultOf(ann)).toBe('Not 3 more.');
  expect(await answerTo(client.register('name').set('Tea'))).toBe('Not Tea.');
  await client.flag('poll/open').enable();
  expect(await answerTo(client.register('name').set('Tea'))).toBe('ok');
});

test('a collection takes the options of rowRules and schemaRule', async () => {
  const insert = ({ prefix }: { prefix: string }) => prefix !== 'bob/' || 'Not yours.';
  const { member } = await setUp(
    rulesWith({ tasks: { ...ALL, isStrict: true }, notes: { insert, isUnderAnyPrefix: true } }),
  );
  const client = clientOf(member);
  expect(await answerTo(client.map('tasks/a').field('due').register().set(1))).toMatch('no such field');
  const insertUnder = (prefix: string) => answerTo(collection(client, notes.under(prefix)).insert({ id: 'n' }));
  expect(await insertUnder('ann/')).toBe('ok');
  expect(await insertUnder('tasks/a/')).toBe('ok');
  expect(await insertUnder('bob/')).toBe('Not yours.');
  expect(await insertUnder('ann-')).toBe('The schema has no entry for the key "ann-notes/n".');
});

test('compaction, files, stocks, a delete and its undo pass', async () => {
  const logos = Object.assign(
    ({ oldValue, newValue, isRestore }: KeyRequest) => newValue === undefined || !!oldValue || !!isRestore,
    { needsRestores: true },
  );
  const { member, ann } = await setUp(rulesWith({ tasks: { update: yes, delete: yes, restore: yes }, logos }));
  // Another version of the app has declared this key.
  await member.register('tasks/a/draft').set('x');
  await filesOf(member).put('logos/1', BYTES);
  await until(() => [...ann.keys('')].length === 3);
  const [rows, files, history] = [collection(ann, tasks), filesOf(ann), undoHistory(ann, { prefixes: team.prefixes })];
  for (const key of ['wiki', 'tasks/a/body']) await type(ann, key, CHUNKS_MAX + 5);
  await files.put('tasks/a/files/1', BYTES);
  await files.put('tasks/a/files/1', BYTES.subarray(1));
  rows.update('a', { left: { add: 3 } });
  await ann.withStock(() => rows.update('a', { left: { take: 1 } }));
  expect(await resultOf(ann)).toBe('ok');
  const before = [...member.keys('')];
  ann.batch(() => {
    rows.delete('a');
    for (const key of [...ann.keys('tasks/a/'), 'logos/1']) ann.delete(key);
  });
  expect(await resultOf(ann)).toBe('ok');
  expect([...member.keys('')]).toEqual(['wiki']);
  await history.undo();
  expect(await resultOf(ann)).toBe('ok');
  expect([...member.keys('')]).toEqual(before);
  expect(collection(member, tasks).get('a')).toMatchObject({ title: 'Tea', left: 2 });
});

test("a leaf may remove a deleted row's leftovers", async () => {
  const { member, ann } = await setUp();
  await member.map('notes/gone').field('~edited').flag().enable();
  await until(() => [...ann.keys('notes/')].length > 0);
  expect(collection(ann, notes).query().get()).toEqual([]);
  await eventually(() => expect([...member.keys('notes/')]).toEqual([]));
  expect(await resultOf(ann)).toBe('ok');
});

test('a space has the schema with the longest prefix, and takes no writes if it has none', async () => {
  const KEYS = ['a', 'b', 'c'];
  const only = (key: string, spaces?: string, allowsOtherSpaces = false) =>
    defineRules(defineSchema({ key: { key } }, { spaces }), { key: yes }, { allowsOtherSpaces });
  async function allowedBy(validate: AnyRule[]): Promise<string[]> {
    const { member } = await setUp(validate);
    await member.spaces.enable();
    const client = clientOf(member);
    const allowed: string[] = [];
    for (const space of [client, ...SPACES.map(({ name }) => client.space(name))]) {
      const answers = await Promise.all(KEYS.map((key) => answerTo(space.register(key).set(1))));
      allowed.push(KEYS.filter((_, i) => answers[i] === 'ok').join('') || (answers[0] as string));
    }
    return allowed;
  }
  const [inDefault, inOther] = ['the default space', 'this space'].map((text) => `The app has no schema for ${text}.`);
  expect(await allowedBy([...only('a', 'team:'), ...only('b', 'user:')])).toEqual([inDefault, 'a', 'a', 'b', inOther]);
  expect(await allowedBy([...only('a', 'team:'), ...only('b', 'team:big:'), ...only('c')])).toEqual(
    'c a b c c'.split(' '),
  );
  const notC: AnyRule = ({ key }) => key !== 'c';
  expect(await allowedBy([...only('a', 'team:', true), notC])).toEqual(['ab', 'a', 'a', 'ab', 'ab']);
});

test('refused work is described for every entry of a schema', async () => {
  const no = (): false => false;
  const { member, ann } = await setUp(rulesWith({ tasks: {}, notes: {}, logos: no, name: no }));
  for (const key of ['logos/notes/1', 'tasks/a/files/1']) await filesOf(member).put(key, BYTES, { name: 'tea.png' });
  await type(member, 'tasks/a/body');
  await until(() => [...ann.keys('')].length === 4);
  const refused = refusedActions(ann, team);
  expect(refusedActions(ann, team.without('name'))).toBe(refusedActions(ann, team.without('name')));
  async function refusalOf(work: () => unknown): Promise<unknown> {
    await work();
    await until(() => refused.get().length > 0);
    const [{ rows, documents, files, writes }] = refused.get() as [ReturnType<typeof refused.get>[number]];
    await resultOf(ann);
    return [...rows, ...documents, ...files.map((file) => ({ file })), ...writes];
  }
  const task = { collection: 'tasks', prefix: '', id: 'a' };
  expect(await refusalOf(() => collection(ann, notes).insert({ id: 'n', text: 'Hi' }))).toEqual([
    { collection: 'notes', prefix: '', id: 'n', kind: 'insert', values: { text: 'Hi' } },
  ]);
  expect(await refusalOf(() => ann.delete('tasks/a/files/1'))).toEqual([
    { file: { key: 'tasks/a/files/1', kind: 'delete', owner: { ...task, name: 'files' } } },
  ]);
  const description = ann.register('logos/notes/1').get();
  expect(await refusalOf(() => ann.register('logos/notes/1').set(description ?? null))).toEqual([
    { file: { key: 'logos/notes/1', kind: 'put', name: 'tea.png' } },
  ]);
  expect(await refusalOf(() => ann.register('name').set('Tea'))).toMatchObject([{ key: 'name', value: 'Tea' }]);
  const deleteAll = () => ann.batch(() => [...ann.keys('tasks/a')].map((key) => ann.delete(key)));
  expect(await refusalOf(deleteAll)).toEqual([{ ...task, kind: 'delete', values: {} }]);
  expect(await refusalOf(() => type(ann, 'tasks/a/body'))).toEqual([
    { key: 'tasks/a/body', kind: 'edit', owner: { ...task, name: 'body' } },
  ]);
});

test("a schema's prefixes are rights, and it describes what they withhold", async () => {
  const dir = temporaryDir();
  const openWith = (write: readonly string[]) =>
    openStore({ dir, role: 'leaf', token: issueToken(key, { user: 'ann', write }) });
  const before = await openWith(team.prefixes);
  await collection(before, notes).insert({ id: 'n', text: 'Hi' });
  await collection(before, tasks).insert({ title: 'Tea' });
  await before.close();
  const after = await openWith(team.without('notes').prefixes);
  expect(describeWithheld(withheldWrites(after).get(), team).rows).toEqual([
    { collection: 'notes', prefix: '', id: 'n', kind: 'insert', values: { text: 'Hi' } },
  ]);
});

test('a rule that asks about an undeclared document decides as written, and is warned of once', async () => {
  using warn = vi.spyOn(console, 'warn').mockImplementation(() => {});
  let name = '';
  const { member } = await setUp(rulesWith({ tasks: { update: ({ changed }) => !changed.includes(name) } }));
  const rows = collection(clientOf(member), tasks);
  for (name of ['/body', '/files/a.png', '/', '/bdy', '/bdy'])
    expect(await answerTo(rows.update('a', { title: `${name}${warn.mock.calls.length}` }))).toBe('ok');
  expect(warn.mock.calls).toEqual([[expect.stringMatching(/'\/bdy'.*no such document/)]]);
});

test('collections may share a rule about a document that only one of them has', async () => {
  const shared = {
    ...ALL,
    update: ({ changed }: { changed: { includes(name: '/body'): boolean } }) => !changed.includes('/body'),
  };
  const { member } = await setUp(rulesWith({ tasks: shared, notes: shared }));
  const rows = collection(clientOf(member), notes);
  await rows.insert({ id: 'n' });
  expect(await answerTo(rows.update('n', { text: 'Hi' }))).toBe('ok');
});
