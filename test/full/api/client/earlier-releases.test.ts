/** A session keeps the order of its writes when the client has to repeat one for a node of an earlier release. */
import { expect, test } from 'vitest';
import { Client, type Fetch } from '../../../../src/api/client/index.ts';
import { collection, defineCollection } from '../../../../src/app/collections/index.ts';
import { afterEachTidy, openStore } from '../../../support/stores.ts';

afterEachTidy();

/** A session with a node that refuses every request whose URL or body contains `unknown`. */
async function sessionWithout(unknown: string) {
  const node = await openStore({ storage: 'memory', listen: { port: 0 } });
  const refused: string[] = [];
  const send = fetch as unknown as Fetch;
  const refusing: Fetch = async (url, init) => {
    if (!`${url}`.includes(unknown) && !JSON.stringify(init.body ?? '').includes(unknown)) return send(url, init);
    refused.push(`${init.method}`);
    return Response.json({ code: 'InvalidRequest', detail: `Unknown field '${unknown}'.` }, { status: 400 });
  };
  return { node, refused, session: new Client(`http://127.0.0.1:${node.port}`, { fetch: refusing }).session() };
}

test('the delete of a row comes before its next insert', async () => {
  const { node, refused, session } = await sessionWithout('row=');
  const rows = collection(session, defineCollection('tasks', { title: '', note: '' }));
  await rows.insert({ id: 'a', title: 'old', note: 'old' });
  await Promise.all([rows.delete('a'), rows.insert({ id: 'a', title: 'new' })]);
  expect([refused, node.map('tasks/a').toObject()]).toEqual([['DELETE'], { id: 'a', title: 'new', note: '' }]);
});

test('the insert of a row with a default comes before its update', async () => {
  const { node, refused, session } = await sessionWithout('isDefault');
  const set = (field: string, value: string) => ({ field, type: 'register', op: 'set', value }) as const;
  await Promise.all([
    session.rows.insert('tasks/a', [{ ...set('title', ''), isDefault: true }]),
    session.rows.update('tasks/a', [set('title', 'new')]),
  ]);
  expect([refused, node.map('tasks/a').get('title')]).toEqual([['POST'], 'new']);
});

test('the clearing of a list comes before its next item', async () => {
  const { node, refused, session } = await sessionWithout('type=list');
  const list = session.list('queue');
  await list.push('old');
  await Promise.all([list.clear(), list.push('new')]);
  expect([refused, node.list('queue').slice()]).toEqual([['DELETE'], ['new']]);
  await expect(list.clear(null as never)).rejects.toThrow(TypeError);
});

test('writes that wait for their turn keep the options of their call', async () => {
  const { node, session } = await sessionWithout('row=');
  const options = { idempotencyKey: '' };
  const writeEach = (name: string, write: (key: string) => Promise<unknown>) =>
    Promise.all(
      ['tasks/a', 'tasks/b'].map((key) => {
        options.idempotencyKey = `${name}:${key}`;
        return write(key);
      }),
    );
  await writeEach('insert', (key) => session.rows.insert(key, [], options));
  expect([...node.keys()]).toEqual(['tasks/a', 'tasks/b']);
  await writeEach('delete', (key) => session.rows.delete(key, options));
  expect([...node.keys()]).toEqual([]);
});
