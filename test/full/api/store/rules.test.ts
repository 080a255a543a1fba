/** Write rules on running nodes: leaves, HTTP, schemas, quotas, and what the app is told. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import * as Y from 'yjs';
import { refusedWrites } from '../../../../src/app/accounts/index.ts';
import {
  issueToken,
  generateKey,
  type OpenOptions,
  open,
  type ProposedWrite,
  type Rule,
  type Store,
} from '../../../../src/index.ts';
import { Client } from '../../../../src/api/client/index.ts';
import { collection, counter, defineCollection, schemaRule, set } from '../../../../src/app/collections/index.ts';
import { HearsayProvider } from '../../../../src/app/documents/yjs.ts';
import { live } from '../../../../src/app/live/index.ts';
import { run, startNode } from '../../../support/processes/cli-process.ts';
import { afterEachTidy, codeOf, later, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const key = generateKey();
const tokenOf = (user: string, quotaBytes?: number): string => issueToken(key, { user, write: ['t/'], quotaBytes });
const noBad: Rule = ({ newValue }) => newValue !== 'bad' || 'That is bad.';

const openMember = (options: OpenOptions = {}): Promise<Store> =>
  openStore({ storage: 'memory', key, listen: { port: 0 }, ...options });

async function openLeaf(member: Store, token: string, where: OpenOptions = { storage: 'memory' }): Promise<Store> {
  const leaf = await openStore({ role: 'leaf', join: [member.address as string], token, ...where });
  await leaf.synced();
  return leaf;
}

async function refusals(leaf: Store, count: number): Promise<unknown[]> {
  await until(() => refusedWrites(leaf).get().length >= count);
  await leaf.synced();
  return refusedWrites(leaf)
    .get()
    .map(({ key, value, reason }) => [key, value, reason]);
}

const outcomeOf = (work: PromiseLike<unknown>): PromiseLike<unknown> => work.then(() => 'ok', codeOf);

test('a time to live does not get around a rule that forbids deletes', async () => {
  const member = await openMember({ validate: ({ newValue }) => newValue !== undefined || 'No deletes.' });
  await member.set('t/votes').add('bob');
  await member.register('t/title').set('Lunch');
  const [brief, long] = [{ ttlMs: 600_000 }, { ttlMs: 6_000_000 }];
  const leaf = await openLeaf(member, tokenOf('ann'));
  await leaf.set('t/votes').add('bob', brief);
  expect(await refusals(leaf, 1)).toMatchObject([['t/votes', expect.anything(), 'No deletes.']]);

  const client = new Client(String(member.address), { token: tokenOf('ann') });
  expect(await outcomeOf(client.register('t/title').set('Lunch', brief))).toBe('WriteRefused');
  // A new value may expire, and its life may be extended.
  const outcomes = [];
  for (const ttl of [brief, long, brief]) outcomes.push(await outcomeOf(client.register('t/session').set(1, ttl)));
  expect(outcomes).toEqual(['ok', 'ok', 'WriteRefused']);
});

test('a refused batch reverts on its writer, and no watcher or other leaf sees any of it', async () => {
  const member = await openMember({ validate: noBad, journal: { entries: 100 } });
  await member.register('t/a').set('old');
  const [writer, reader] = [await openLeaf(member, tokenOf('w')), await openLeaf(member, tokenOf('r'))];
  const seen = new Set<unknown>();
  for (const store of [member, reader]) {
    void (async () => {
      for await (const item of store.watch('t/')) if ('value' in item) seen.add(item.value);
    })();
    live(store.register('t/a')).subscribe((value) => seen.add(value));
  }
  const shown = live(writer.register('t/a'));
  void writer.register('t/before').set('good');
  await writer.batch(() => {
    void writer.counter('t/n').add(3);
    void writer.register('t/a').set('bad');
  });
  await writer.register('t/after').set('last');
  expect(await refusals(writer, 2)).toEqual([
    ['t/n', 3, 'That is bad.'],
    ['t/a', 'bad', 'That is bad.'],
  ]);
  await until(() => shown.get() === 'old' && reader.register('t/after').get() === 'last' && seen.has('last'));
  await reader.synced();
  for (const store of [member, writer, reader]) {
    expect([...store.keys()]).toEqual(['t/a', 't/after', 't/before']);
    expect(store.register('t/a').conflicts()).toEqual(['old']);
  }
  expect(seen).not.toContain('bad');
  expect(seen).not.toContain(3);
  expect(refusedWrites(reader).get()).toEqual([]);
  expect(JSON.stringify(await member.inspect().explain('t/a'))).not.toContain('"bad"');
  const events: string[] = [];
  for await (const { event } of member.inspect().verify()) events.push(event);
  expect(events).not.toContain('finding');
});

test('a rule gets the claims, the place and both values, from a leaf and over HTTP alike', async () => {
  const writes: ProposedWrite[] = [];
  const member = await openMember({ validate: (write) => writes.push(write) > 0 });
  const token = tokenOf('u');
  const leaf = await openLeaf(member, token);
  for (const [name, places] of [
    ['t/leaf', leaf],
    ['t/http', new Client(member.address as string, { token })],
  ] as const) {
    const steps = [
      () => places.map(name).field('f').register().set(1),
      () => places.map(name).field('f').register().delete(),
      () => places.counter(name).add(2),
      () => places.counter(name).add(3),
      () => places.set(name).add('x'),
    ];
    for (const step of steps) await step().then(() => leaf.synced());
    const place = { key: name, token: { user: 'u' } };
    expect(writes.splice(0)).toMatchObject([
      { ...place, fields: ['f'], type: 'register', oldValue: undefined, newValue: 1 },
      { ...place, fields: ['f'], type: 'register', oldValue: 1, newValue: undefined },
      { ...place, fields: [], type: 'counter', oldValue: undefined, newValue: 2 },
      { ...place, fields: [], type: 'counter', oldValue: 2, newValue: 5 },
      { ...place, fields: [], type: 'set', element: 'x', oldValue: undefined, newValue: true },
    ]);
  }
  await member.register('t/own').set('bad');
  expect(writes).toEqual([]);
});

test('a refused HTTP write changes nothing, however large a delete is', async () => {
  const member = await openMember({
    validate: [noBad, ({ element, newValue }) => element !== 999 || newValue === true],
  });
  await member.batch(() => {
    for (let n = 0; n < 1_000; n++) void member.set('t/s').add(n);
  });
  for (const token of [tokenOf('u'), undefined]) {
    const client = new Client(member.address as string, { token });
    await expect(client.register('t/a').set('bad')).rejects.toMatchObject({
      code: 'WriteRefused',
      message: expect.stringContaining('That is bad.'),
    });
    expect(await outcomeOf(client.key('t/s').delete())).toBe('WriteRefused');
  }
  expect([...member.keys()]).toEqual(['t/s']);
  expect([...member.set('t/s').values()]).toHaveLength(1_000);
});

test('a retry with an idempotency key is not validated again', async () => {
  const member = await openMember({ validate: ({ oldValue }) => oldValue === undefined });
  const once = new Client(member.address as string).register('t/a');
  for (let turn = 0; turn < 2; turn++) await once.set(1, { idempotencyKey: 'first' });
  expect(await outcomeOf(once.set(1, { idempotencyKey: 'second' }))).toBe('WriteRefused');
});

test.each<[string, () => unknown]>([
  ['secret', () => JSON.parse('secret')],
  ['synchronous', () => Promise.reject(new Error('late'))],
  ['must return', () => undefined],
])('a broken rule refuses the write and is logged: %s', async (text, rule) => {
  const logged: unknown[] = [];
  const quiet = (): void => {};
  const logger = {
    debug: quiet,
    info: quiet,
    warn: quiet,
    error: ({ reason }: { reason?: unknown }) => logged.push(reason),
  };
  const member = await openMember({ validate: rule as Rule, logger });
  const leaf = await openLeaf(member, tokenOf('u'));
  await leaf.register('t/a').set(1);
  expect(await refusals(leaf, 1)).toEqual([['t/a', 1, 'A write rule failed. The log of the member has the error.']]);
  expect(logged).toEqual([expect.stringContaining(text)]);
});

test("a collection's schema is a rule", async () => {
  const todos = defineCollection('todos', { title: '', votes: counter(), tags: set<string>() }, { isOrdered: true });
  const member = await openMember({ validate: schemaRule(todos, { isStrict: true }) });
  const leaf = await openLeaf(member, tokenOf('u'));
  const rows = collection(leaf, todos.under('t/'));
  for (const id of ['a', 'b']) void rows.insert({ id, title: 'tea', votes: 1, tags: ['x'] });
  await leaf.synced();
  void rows.update('a', { title: 'coffee' });
  void rows.delete('b');
  await leaf.synced();
  void leaf.map('t/todos/a').field('title').register().set(7);
  void leaf.map('t/todos/a').field('colour').register().set('red');
  await leaf.register('t/other').set(7);
  expect(await refusals(leaf, 2)).toEqual([
    ['t/todos/a', 7, 'Invalid row for todos: title: expected a string.'],
    ['t/todos/a', 'red', 'Invalid row for todos: colour: no such field of type register.'],
  ]);
  expect([...member.keys()]).toEqual(['t/other', 't/todos/a']);
  expect(leaf.map('t/todos/a').field('title').register().get()).toBe('coffee');
});

test('a document is forbidden as a whole, and a reopened editor shows what the members have', async () => {
  const member = await openMember({ validate: ({ type }) => type !== 'document' || 'Read only.' });
  const edit = (store: Store, name: string): Y.Text => {
    const doc = new Y.Doc();
    const provider = new HearsayProvider(store, name, doc);
    later(() => provider.destroy());
    return doc.getText();
  };
  edit(member, 't/note').insert(0, 'tea');
  await until(() => member.has('t/note'));
  const leaf = await openLeaf(member, tokenOf('u'));
  edit(leaf, 't/note').insert(0, 'no ');
  edit(leaf, 't/new').insert(0, 'no');
  await refusals(leaf, 2);
  await leaf.key('t/note').delete();
  await until(() => leaf.has('t/note'));
  await leaf.synced();
  for (const store of [member, leaf]) {
    expect([...store.keys()]).toEqual(['t/note']);
    expect(edit(store, 't/note').toJSON()).toBe('tea');
  }
  expect(refusedWrites(leaf).get()[0]).toMatchObject({ type: 'document', fields: [], reason: 'Read only.' });
});

test('a quota needs no rule, covers HTTP, and lets a user make room', async () => {
  const member = await openMember();
  await member.register('elsewhere').set('x'.repeat(5_000));
  const token = tokenOf('u', 2_500);
  const [leaf, client] = [await openLeaf(member, token), new Client(member.address as string, { token })];
  const value = 'x'.repeat(1_000);
  for (const name of ['t/a', 't/b', 't/c']) void leaf.register(name).set(value);
  expect(await refusals(leaf, 1)).toEqual([['t/c', value, expect.stringContaining('quota of 2500 bytes')]]);
  expect(await outcomeOf(client.register('t/d').set(value))).toBe('WriteRefused');
  await leaf.register('t/a').delete();
  await leaf.synced();
  expect(await outcomeOf(client.register('t/d').set(value))).toBe('ok');
  expect([...member.keys('t/')]).toEqual(['t/b', 't/d']);
});

test('validate must be functions, on a member', async () => {
  for (const options of [{ validate: 'rule' }, { validate: [] }, { validate: noBad, role: 'leaf' }])
    expect(await outcomeOf(open({ storage: 'memory', ...(options as OpenOptions) }))).toBe('InvalidOption');
});

test('hearsay start --rules loads a module, and does not start without a rule', { timeout: 60_000 }, async () => {
  const dir = temporaryDir();
  const [good, empty] = [join(dir, 'good.mjs'), join(dir, 'empty.mjs')];
  writeFileSync(good, "export default ({ newValue }) => newValue !== 'bad';");
  writeFileSync(empty, 'export const other = 1;');
  const args = ['--dir', join(dir, 'data'), '--rules'];
  expect(await run(['start', '--port', '0', ...args, empty])).toMatchObject({
    code: 2,
    err: expect.stringContaining('exports no rule'),
  });
  const node = await startNode([...args, good]);
  later(() => node.stop());
  const register = new Client(node.url).register('a');
  expect([await outcomeOf(register.set('bad')), await outcomeOf(register.set('good'))]).toEqual(['WriteRefused', 'ok']);
});
