/** Every request that creates a row of an ordered collection puts it at the end, as the app's `insert` does. */
import { expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { collection, defineCollection, pushSchema, rowRules } from '../../../../src/app/collections/index.ts';
import { afterEachTidy, openStore } from '../../../support/stores.ts';

afterEachTidy();

const TASKS = defineCollection('tasks', { title: '' }, { isOrdered: true });

async function member(schema: 'rules' | 'pushed') {
  const rules = rowRules(TASKS, { insert: () => true, update: () => true, delete: () => true });
  const store = await openStore({
    storage: 'memory',
    listen: { port: 0 },
    ...(schema === 'rules' && { validate: rules }),
  });
  const url = `http://127.0.0.1:${store.port}`;
  if (schema === 'pushed') await pushSchema(new Client(url), [TASKS]);
  const send = async (method: string, path: string, body: object): Promise<{ status: number; text: string }> => {
    const headers = { 'content-type': 'application/json' };
    const response = await fetch(url + path, { method, headers, body: JSON.stringify(body) });
    return { status: response.status, text: await response.text() };
  };
  const write = async (method: string, path: string, body: object): Promise<void> =>
    expect(await send(method, path, body)).toMatchObject({ status: 200 });
  const put = (id: string, value: object = {}, more = ''): Promise<void> =>
    write('PUT', `/v1/keys/tasks/${id}?type=map${more}`, { value });
  const tasks = collection(store, TASKS);
  return { store, send, write, put, tasks, ids: () => tasks.query().ids.get().join('') };
}

test.each(['rules', 'pushed'] as const)('each way of inserting appends, with a schema from %s', async (schema) => {
  const { write, put, tasks, ids } = await member(schema);
  await tasks.insert({ id: 'z' });
  await put('y');
  await tasks.insert({ id: 'x' });
  await put('w', { id: 'w' }, '&merge=true');
  await write('POST', '/v1/rows/tasks/v', { op: 'insert', edits: [] });
  await write('PUT', '/v1/keys/tasks/u?field=id', { value: 'u' });
  const operations = ['t', 's'].map((id) => ({ op: 'set', key: `tasks/${id}`, type: 'map', value: { title: id } }));
  await write('POST', '/v1/batch', { operations });
  expect(ids()).toBe('zyxwvuts');

  await tasks.move('z', { after: 's' });
  await put('y', { title: 'Replaced' });
  await write('PUT', '/v1/keys/tasks/u?field=id', { value: 'u' });
  await tasks.delete('x');
  await put('x');
  expect(ids()).toBe('ywvutszx');
});

test('the first PUT waits until a large collection has been read', { timeout: 60_000 }, async () => {
  const { store, put, tasks } = await member('pushed');
  await store.batch(() => {
    for (let at = 0; at < 2_000; at++) void tasks.insert({ id: `r${1_000 + at}`, title: 'Old' });
  });
  await put('a');
  expect(tasks.query().ids.get().at(-1)).toBe('a');
});

test.each([
  ['/v1/rows/tasks/7', { title: 'Tea' }, 'PUT /v1/keys/tasks/7?type=map'],
  ['/v1/rows/tasks', { id: 7, title: 'Tea' }, 'PUT /v1/keys/tasks/ID?type=map'],
  ['/v1/rows', { title: 'Tea' }, 'PUT /v1/keys/COLLECTION/ID?type=map'],
])('a plain object sent to %s gets the right request', async (path, body, request) => {
  const { status, text } = await (await member('rules')).send('POST', path, body);
  expect(status).toBe(400);
  expect(text).toContain(request);
  expect(text).toContain(JSON.stringify(JSON.stringify({ value: body })).slice(1, -1));
});

test('of two edits of one field in an insert, the later one counts, and the store stays sound', async () => {
  const { send, write, tasks } = await member('pushed');
  const edits = ['Tea', 'Mate'].map((value) => ({ field: 'title', type: 'register', op: 'set', value }));
  await write('POST', '/v1/rows/tasks/a', { op: 'insert', edits });
  expect([tasks.get('a')?.title, tasks.conflicts('a').get()]).toEqual(['Mate', {}]);
  expect((await send('POST', '/v1/verify', {})).text).toContain('"isGood":true');
});
