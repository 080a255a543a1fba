/** Writes over HTTP under a described collection: the app shows what was confirmed, or the error names the row and field. */
import { describe, expect, test, vi } from 'vitest';
import { z } from 'zod';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { type BatchOperation, Client } from '../../../../src/api/client/index.ts';
import { toJson } from '../../../../src/api/http/json.ts';
import { schemaOf } from '../../../../src/api/types/api-schema.ts';
import {
  clearable,
  collection,
  converted,
  counter,
  defineCollection,
  ref,
  rowRules,
  set,
  stock,
  storedAs,
  unique,
} from '../../../../src/app/collections/index.ts';
import { describeCollection } from '../../../../src/app/collections/schema-description/describe.ts';
import { generateKey, issueToken, type Store } from '../../../../src/index.ts';
import { run } from '../../../support/processes/cli-process.ts';
import { eventually } from '../../../support/eventually.ts';
import { holdersOf, openCluster, openMember } from '../../../support/features/spaces.ts';
import { afterEachTidy } from '../../../support/stores.ts';

afterEachTidy();

const people = defineCollection('people', { email: unique(z.string().default('')) });
const tasks = defineCollection(
  'tasks',
  {
    title: storedAs('name', z.string()),
    status: z.enum(['open', 'done']).default('open'),
    due: z.date().optional(),
    created: z.number().default(() => Date.now()),
    owner: ref(people, { onDelete: 'clear' }),
    above: ref('self', { onDelete: 'cascade' }),
    votes: counter(),
    left: stock(),
    tags: set(z.string()),
  },
  { documents: ['body'], files: ['photos'] },
);
const comments = defineCollection('comments', { task: ref(tasks, { onDelete: 'cascade' }), text: '' });
const jobs = defineCollection('jobs', {
  hours: converted({ stored: z.string().default('0'), shown: z.number(), toShown: Number, toStored: String }),
  slug: clearable(z.string().optional()),
  tags: set(z.string()),
  oldTags: storedAs('tags', z.string().default('')),
});
const yes = (): boolean => true;
const ALLOW = { insert: yes, update: yes, delete: yes };

const clientOf = ({ port }: Store, token?: string): Client => new Client(`http://127.0.0.1:${port}`, { token });

function push(client: Client): Promise<unknown> {
  const collections = [people, tasks, comments, jobs].map((each) => toJson(describeCollection(each).description));
  return client.request('PUT', '/v1/schema', { body: { collections } });
}

async function member(source: string) {
  const validate = [rowRules(people, ALLOW), rowRules(tasks, ALLOW), rowRules(comments, ALLOW), rowRules(jobs, ALLOW)];
  const store = await openMember(source === 'rules' ? { validate } : {});
  const client = clientOf(store);
  if (source === 'push') await push(client);
  const ask = async (method: string, path: string, body?: object, headers = {}): Promise<Record<string, unknown>> => {
    const init = { method, headers: { 'content-type': 'application/json', ...headers }, body: JSON.stringify(body) };
    return (await (await fetch(`http://127.0.0.1:${store.port}/v1/${path}`, init)).json()) as Record<string, unknown>;
  };
  const put = (path: string, value: unknown) => ask('PUT', `keys/${path}`, { value });
  return { store, client, ask, put, rows: collection(store, tasks) };
}

const row = (key: string, value: object, more = {}): BatchOperation =>
  ({ key, type: 'map', op: 'set', value, ...more }) as BatchOperation;

describe.each(['rules', 'push'])('with a schema from %s', (source) => {
  test('a PUT takes names and types from the schema, and writing it back changes nothing', async () => {
    const { store, put, ask, rows } = await member(source);
    await put('people/7?type=map', {});
    const value = { title: 'Tea', due: '2026-03-01', owner: 7, votes: 5, left: 3, tags: ['x'] };
    await put('tasks/a?type=map', { ...value, ofOtherVersion: 1 });
    expect(rows.get('a')).toMatchObject({ ...value, due: new Date('2026-03-01'), owner: '7' });
    expect(await ask('PUT', 'keys/tasks/a', await ask('GET', 'keys/tasks/a'))).toMatchObject({ dots: [] });
    const created = store.map('tasks/a').get('created');
    expect(created !== undefined).toBe(source === 'rules');
    await put('tasks/a?type=map&merge=true', { due: null, votes: 2 });
    expect(rows.get('a')).toMatchObject({ title: 'Tea', due: undefined, votes: 2 });
    await put('tasks/a?type=map', { title: 'Milk' });
    expect([rows.get('a')?.tags, store.map('tasks/a').get('created')]).toEqual([[], created]);
    await put('tasks/a?field=votes', 7);
    await put('tasks/a?field=tags', ['y']);
    await put('tasks/a?field=title', 'Rice');
    await ask('POST', 'resolve/tasks/a?field=due', { seen: [], value: '2026-03-02T00:00:00Z' });
    expect(rows.get('a')).toMatchObject({ title: 'Rice', votes: 7, tags: ['y'], due: new Date('2026-03-02') });
  });

  test('a write that the app would not show fails and writes nothing, and rules keep their code', async () => {
    const { store, ask, client } = await member(source);
    await client.batch([row('tasks/a', { title: 'Tea' }), row('people/ann', { email: 'a@b' })]);
    const before = store.map('tasks/a').toObject();
    const ruled = source === 'rules' ? 'WriteRefused' : 'InvalidRow';
    const edits = [{ field: 'due', type: 'register', op: 'set', value: true }];
    const cases: [method: string, path: string, body: object | undefined, field: string, code: string][] = [
      ['PUT', 'keys/tasks/b?type=map', { value: {} }, 'title', ruled],
      ['PUT', 'keys/tasks/b?type=map', { value: { title: 'x', id: 'c' } }, 'id', 'InvalidRow'],
      ['PUT', 'keys/tasks/a?type=map&merge=true', { value: { status: 'late' } }, 'status', ruled],
      ['PUT', 'keys/tasks/a?type=map&merge=true', { value: { name: 'x', title: 'y' } }, 'title', 'InvalidRow'],
      ['PUT', 'keys/tasks/a?field=due', { value: '2026-02-30' }, 'due', ruled],
      ['PUT', 'keys/tasks/a?field=owner', { value: 'nobody' }, 'owner', 'InvalidRow'],
      ['PUT', 'keys/tasks/a?field=above', { value: 'a' }, 'above', ruled],
      ['PUT', 'keys/tasks/a?field=votes&type=register', { value: 1 }, 'votes', 'InvalidRow'],
      ['PUT', 'keys/tasks/b', { value: { title: 'x' } }, 'row', ruled],
      ['PUT', 'keys/comments/c?type=map', { value: { task: 'none' } }, 'task', ruled],
      ['PUT', 'keys/people/bob?type=map', { value: { email: 'a@b' } }, 'email', ruled],
      ['POST', 'keys/tasks/a?field=status&type=counter', { op: 'add' }, 'status', 'InvalidRow'],
      ['POST', 'keys/tasks/a?field=tags&type=set', { op: 'add', value: 1 }, 'tags', ruled],
      ['POST', 'rows/tasks/a', { op: 'update', edits }, 'due', ruled],
      ['POST', 'rows/tasks/b', { op: 'insert', edits: [] }, 'title', ruled],
      ['POST', 'resolve/tasks/a?field=status', { seen: [], value: 1 }, 'status', ruled],
      ['DELETE', 'keys/tasks/a?field=title', undefined, 'title', ruled],
      ['DELETE', 'keys/tasks/a?field=id', undefined, 'id', ruled],
    ];
    for (const [method, path, body, field, code] of cases) {
      const key = /\/([^?]+)/.exec(path)![1];
      const facts = code === 'InvalidRow' ? { key, field, issues: [{ field, message: expect.any(String) }] } : { key };
      expect.soft(await ask(method, path, body), path).toMatchObject({ code, facts });
    }
    expect(store.map('tasks/a').toObject()).toEqual(before);
    expect(['tasks/b', 'comments/c', 'people/bob'].filter((key) => store.has(key))).toEqual([]);
  });

  test('a merge brings back a deleted row only if it has the id', async () => {
    const { put, rows } = await member(source);
    await rows.insert({ id: 'a', title: 'Tea' });
    await rows.delete('a');
    const answer = await put('tasks/a?type=map&merge=true', { title: 'Milk' });
    expect(answer).toMatchObject({ warnings: [expect.stringContaining('tasks/a: id')] });
    expect(rows.get('a')).toBeUndefined();
    await put('tasks/a?type=map&merge=true', { id: 'a', title: 'Rice' });
    expect(rows.get('a')?.title).toBe('Rice');
  });

  test('converted and clearable fields, and two types under one name, show as they were written', async () => {
    const { store, put, ask } = await member(source);
    const shown = () => collection(store, jobs).get('a');
    const value = { hours: '2', slug: 's', tags: ['x'], oldTags: 'y' };
    await ask('PUT', 'keys/jobs/a?type=map', { value, types: { tags: 'set' } });
    expect(shown()).toMatchObject({ ...value, hours: 2 });
    expect(await ask('PUT', 'keys/jobs/a', await ask('GET', 'keys/jobs/a'))).toMatchObject({ dots: [] });
    await put('jobs/a?field=slug', null);
    expect([shown()?.slug, store.map('jobs/a').get('slug')]).toEqual([undefined, null]);
    const { code } = await put('jobs/a?field=hours', 3);
    expect([code, shown()?.hours]).toEqual(source === 'rules' ? [undefined, 3] : ['InvalidRow', 2]);
    await ask('DELETE', 'keys/jobs/a?field=oldTags');
    expect(shown()).toMatchObject({ tags: ['x'], oldTags: '' });
  });

  test('writes follow the last readable schema while its record is corrupt', async () => {
    const { store, put, rows } = await member(source);
    vi.spyOn(schemaOf(store)!.known, 'collections').mockImplementation(() => {
      throw new HearsayError('RecordDamaged', 'The record is corrupt.');
    });
    await put('notes/a', 1);
    await put('tasks/a?type=map', { title: 'Tea', votes: 2 });
    expect([store.has('notes/a'), rows.get('a')?.votes]).toEqual([true, 2]);
  });

  test('a batch is checked by its result, and a retry by its first attempt', async () => {
    const { store, client, ask } = await member(source);
    const emails = (a: string, b: string) =>
      client.batch([row('people/a', { email: a }), row('people/b', { email: b })]);
    await expect(emails('1', '1')).rejects.toThrow('email');
    await emails('1', '2');
    await emails('2', '1');
    await client.batch([row('comments/c', { task: 'a' }), row('tasks/a', { title: 'Tea' })]);
    const attempts = () =>
      Promise.all([
        client.batch([row('comments/d', { task: 'a' })], { idempotencyKey: 'd' }),
        ask('PUT', 'keys/comments/e?type=map', { value: { task: 'a' } }, { 'idempotency-key': 'e' }),
        client.rows.insert('comments/f', [{ field: 'task', type: 'register', op: 'set', value: 'a' }], {
          idempotencyKey: 'f',
        }),
      ]);
    const first = await attempts();
    expect(collection(store, comments).query().get()).toHaveLength(4);
    await client.key('tasks/a').delete({ cascade: true });
    expect(await attempts()).toEqual(first);
    expect(store.has('comments/d')).toBe(false);
  });

  test('a delete cascades, also to the rows of its own batch', async () => {
    const { store, client } = await member(source);
    await client.batch([
      row('people/ann', {}),
      ...['a', 'z'].flatMap((id) => [
        row(`tasks/${id}`, { title: id, owner: 'ann' }),
        row(`comments/${id}`, { task: id }),
      ]),
      row('tasks/b', { title: 'b', above: 'a' }),
    ]);
    await store.map('tasks/b/body').set('chunk', 1);
    await client.files.put('tasks/b/photos/1', new Uint8Array(3));
    await client.rows.delete('people/ann', { cascade: true });
    expect(store.map('tasks/z').get('owner')).toBeUndefined();
    await client.key('tasks/z').delete();
    await client.batch([row('comments/b', { task: 'b' }), { key: 'tasks/a', op: 'delete', cascade: true }]);
    const { json } = await client.request<{ items: { key: string }[] }>('GET', '/v1/keys');
    expect(json.items.map(({ key }) => key)).toEqual([]);
    expect(await client.key('tasks/a').delete({ cascade: true })).toMatchObject({ dots: [] });
    await expect(client.key('other/a').delete({ cascade: true })).rejects.toMatchObject({ code: 'InvalidRequest' });
  });
});

test('a script builds a row field by field, and another version of the app keeps its values', async () => {
  const { client, put, ask, rows } = await member('push');
  expect((await put('tasks/a?field=votes', 2))['warnings']).toEqual([expect.stringContaining('tasks/a: id')]);
  expect((await put('tasks/a?field=id', 'a'))['warnings']).toEqual([expect.stringContaining('tasks/a: title')]);
  expect(await put('tasks/a?field=title', 'Tea')).not.toHaveProperty('warnings');
  const other = collection(client, defineCollection('tasks', { name: '', status: '', tags: '' }));
  await other.update('a', { status: 'late', tags: 'text' });
  await put('tasks/a?field=tags', ['x']);
  const { value } = await ask('GET', 'keys/tasks/a?type=map');
  await put('tasks/a?type=map', { ...(value as object), votes: 3 });
  expect(await other.get('a')).toMatchObject({ status: 'late', tags: 'text' });
  expect(rows.get('a')).toMatchObject({ title: 'Tea', votes: 3, tags: ['x'] });
});

test('lookups cover a large collection and later writes, and a cascade finds its children in them', async () => {
  const { store, client, put } = await member('none');
  await collection(store, tasks).insert({ id: 'a', title: 'Tea' });
  for (let i = 0; i < 3_500; i++) {
    collection(store, people).insert({ id: `p${i}`, email: `${i}@b` });
    collection(store, comments).insert({ task: 'a' });
  }
  // A connection from before the loop could time out just as it is reused.
  await push(client);
  expect(await put('people/x?type=map', { email: '999@b' })).toMatchObject({ code: 'InvalidRow' });
  await collection(store, people).update('p999', { email: 'new@b' });
  const taken = client.batch([row('people/x', { email: '999@b' }), row('people/y', { email: 'new@b' })]);
  await expect(taken).rejects.toMatchObject({ code: 'InvalidRow', facts: { key: 'people/y', operation: 1 } });
  await client.key('tasks/a').delete({ cascade: true });
  expect([...store.keys('comments/')]).toEqual([]);
});

test("a cascade stays within the caller's prefixes", async () => {
  const key = generateKey();
  const store = await openMember({ key });
  const admin = clientOf(store, await store.createToken({ name: 'owner', mode: 'admin' }));
  await push(admin);
  await admin.batch([row('tasks/a', { title: 'Tea' }), row('comments/c', { task: 'a' })]);
  const remove = (rights: object) =>
    clientOf(store, issueToken(key, { user: 'ann', ...rights }))
      .key('tasks/a')
      .delete({ cascade: true });
  await expect(remove({ read: ['comments/'], write: ['tasks/'] })).rejects.toMatchObject({
    code: 'NotPermitted',
  });
  await remove({ write: ['tasks/'] });
  expect([store.has('tasks/a'), store.has('comments/c')]).toEqual([false, true]);
});

test('forwarded and sloppy writes follow the schema', async () => {
  const {
    holders: [holder],
    others: [other],
  } = holdersOf(await openCluster(2, { copies: 1 }), 'team');
  await push(clientOf(holder!));
  await eventually(async () =>
    expect((await clientOf(other!).request('GET', '/v1/schema')).json).toHaveProperty('collections.0'),
  );
  const space = clientOf(other!).space('team');
  await space.batch([row('tasks/a', { title: 'Tea', votes: 2 }), row('comments/c', { task: 'a' })]);
  expect(await collection(space, tasks).get('a')).toMatchObject({ title: 'Tea', votes: 2 });
  await space.key('tasks/a').delete({ cascade: true });
  expect(await space.key('comments/c').things()).toEqual([]);
  await holder!.close();
  const merge = (value: object) =>
    space.batch([row('tasks/b', value, { merge: true })], { sloppy: true, timeoutMs: 300 });
  await eventually(async () =>
    expect(await merge({ title: 'Milk', due: '2026-03-01' })).toMatchObject({ isSloppy: true }),
  );
  await expect(merge({ status: 'late' })).rejects.toMatchObject({ code: 'InvalidRow' });
  await expect(merge({ votes: 1 })).rejects.toMatchObject({ code: 'SpaceUnavailable' });
});

test('without a schema, a batch guesses once, and learns from its own first row', async () => {
  const { store, client } = await member('none');
  const many = (length: number, make: (id: string) => BatchOperation) =>
    client.batch(Array.from({ length }, (_, i) => make(String(i))));
  await many(1_000, (id) =>
    row(`items/${id}`, { id, name: 'Tea', sold: 1 }, id === '0' ? { types: { sold: 'counter' } } : {}),
  );
  await many(100, (id) => row(`items/${id}`, { grams: 100 }, { merge: true }));
  expect([store.map('items/999').field('sold').counter().get(), store.map('items/99').get('grams')]).toEqual([1, 100]);
});

test('commands write by the schema, and say that a row is in the trash', { timeout: 60_000 }, async () => {
  const { store, client, rows } = await member('rules');
  const hearsay = (line: string) => run([...line.split(' '), '--url', `http://127.0.0.1:${store.port}`]);
  await client.batch(
    ['a', 'b'].flatMap((id) => [row(`tasks/${id}`, { title: id }), row(`comments/${id}`, { task: id })]),
  );
  expect(await hearsay('set tasks/a 7 --field votes')).toMatchObject({ code: 0, err: '' });
  expect(await hearsay('set tasks/a 1984 --field title')).toMatchObject({ code: 0, err: '' });
  expect(rows.get('a')).toMatchObject({ votes: 7, title: '1984' });
  expect(await hearsay('incr tasks/a --field status')).toMatchObject({
    code: 1,
    err: expect.stringContaining('"tasks/a": status'),
  });
  expect((await hearsay('del tasks/a')).err).toContain('"tasks/a" is in the trash');
  expect(await hearsay('del tasks/b --cascade')).toMatchObject({ code: 0 });
  expect([store.has('comments/a'), store.has('comments/b')]).toEqual([false, false]);
});
