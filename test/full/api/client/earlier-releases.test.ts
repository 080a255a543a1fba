/** The client and the command work with a member of the previous release, in both directions, and refuse an older member. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import * as client from '../../../../src/api/client/index.ts';
import * as collections from '../../../../src/app/collections/index.ts';
import * as hearsay from '../../../../src/index.ts';
import { collect } from '../../../support/collect.ts';
import { run } from '../../../support/processes/cli-process.ts';
import { buildRelease, hasRelease, type Version } from '../../../support/releases/released.ts';
import { afterEachTidy, later, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const PREVIOUS = '0.6.0';
const CURRENT = { ...hearsay, ...client, ...collections };
type Library = typeof CURRENT;

const libraryOf = async (release: Version | 'current'): Promise<Library> =>
  release === 'current'
    ? CURRENT
    : buildRelease(release).load<Library>('hearsay', 'hearsay/client', 'hearsay/collections');

function schemaOf({ defineCollection, ref }: Library) {
  const lists = defineCollection('lists', { name: '' }, { trash: false });
  const fields = { title: '', rank: 0, list: ref(lists, { onDelete: 'cascade' }) };
  return { lists, tasks: defineCollection('tasks', fields, { indexes: ['rank'], search: ['title'] }) };
}

async function memberOf(release: Version | 'current') {
  const library = await libraryOf(release);
  const allow = { insert: () => true, update: () => true, delete: () => true };
  const { lists, tasks } = schemaOf(library);
  const store = await library.open({
    dir: temporaryDir(),
    key: library.generateKey(),
    listen: { port: 0, console: false },
    validate: [library.rowRules(lists, allow), library.rowRules(tasks, allow)],
  });
  later(() => store.close());
  const token = await store.createToken({ name: 'test', mode: 'admin' });
  return { store, url: `http://127.0.0.1:${store.port}`, token };
}

describe.skipIf(!hasRelease(PREVIOUS)).each([
  ['current', PREVIOUS],
  [PREVIOUS, 'current'],
] as const)('%s calls a member of %s', (caller, member) => {
  test('the client writes and reads values, rows and a feed', async () => {
    const [library, { store, url, token }] = [await libraryOf(caller), await memberOf(member)];
    const remote = new library.Client(url, { token });
    expect((await remote.status()).node).toBe(store.status().node);

    await remote.register('a/../b').set(1);
    await remote.list('queue').push('old');
    await remote.map('queue').set('owner', 'ann');
    await remote.list('queue').clear();
    expect([store.register('a/../b').get(), store.map('queue').toObject()]).toEqual([1, { owner: 'ann' }]);
    const exported = await collect(await remote.export('a/', { files: false }));
    expect(Buffer.concat(exported).toString()).toContain('"a/../b"');

    const schema = schemaOf(library);
    const [lists, tasks] = [library.collection(remote, schema.lists), library.collection(remote, schema.tasks)];
    await lists.insert({ id: 'home' });
    for (const [rank, id] of ['tea', 'milk', 'salt'].entries())
      await tasks.insert({ id, title: id, rank, list: 'home' });
    await tasks.update('milk', { rank: 9 });
    await tasks.delete('salt');
    expect(await tasks.query({ orderBy: ['rank', 'desc'] })).toMatchObject([{ id: 'milk' }, { id: 'tea' }]);
    expect(await tasks.query({ search: 'te' })).toMatchObject([{ id: 'tea' }]);
    await lists.delete('home');
    expect([...store.keys()]).toEqual(['a/../b', 'queue']);

    await remote.agreement.init();
    await using feed = remote.feed('audit', { prefix: 'a/', changesMax: 10 });
    for await (const batch of feed) {
      const change = batch.changes.find(({ type }) => type === 'set');
      if (change === undefined) await batch.ack();
      else return expect(change).toMatchObject({ key: 'a/../b', value: 1 });
    }
    expect.fail('The feed has ended.');
  });

  test('a delete succeeds, also of an unknown collection, and can be undone unless the member is of 0.6.0', async () => {
    const [library, { store, url, token }] = [await libraryOf(caller), await memberOf(member)];
    const remote = new library.Client(url, { token });
    const schema = schemaOf(library);
    const [lists, tasks] = [library.collection(remote, schema.lists), library.collection(remote, schema.tasks)];
    const notes = library.collection(remote, library.defineCollection('notes', {}, { documents: ['body'] }));
    const kept = library.collection(remote, library.defineCollection('kept', {}, { trash: { retentionMs: 60_000 } }));
    await lists.insert({ id: 'home' });
    await tasks.insert({ id: 'tea', list: 'home' });
    for (const rows of [notes, kept]) await rows.insert({ id: 'a' });
    await remote.batch([...(await lists.toCascade('home')), ...(await notes.toCascade('a'))]);
    await kept.delete('a');
    expect([await lists.count(), store.has('tasks/tea'), await notes.count()]).toEqual([0, false, 0]);
    expect(await kept.trashed()).toMatchObject([{ row: { id: 'a' } }]);
    await kept.purge('a', caller === 'current' ? { force: true } : {});
    expect(await kept.trashed()).toEqual([]);
    if (member !== 'current') return;
    await remote.batch([{ key: 'lists/home', type: 'row', op: 'restore' }]);
    expect(await tasks.count()).toBe(1);
  });

  test('the command writes, imports, lists and diagnoses', async () => {
    const { store, url, token } = await memberOf(member);
    const program = caller === 'current' ? undefined : buildRelease(caller).program;
    const command = async (...args: string[]): Promise<string> => {
      const { code, out, err } = await run(args, { program, env: { HEARSAY_URL: url, HEARSAY_TOKEN: token } });
      expect(code, err).toBe(0);
      return out;
    };
    const file = join(temporaryDir(), 'tasks.csv');
    await writeFile(file, 'id,title,list\ntea,Buy tea,Home\n');
    await store.batch(() => {
      void store.map('lists/home').set('id', 'home');
      void store.map('lists/home').set('name', 'Home');
    });
    await command('set', 'greeting', 'hello');
    await command('import', file, '--collection', 'tasks', '--lookup', 'list=name');
    expect(store.map('tasks/tea').toObject()).toMatchObject({ title: 'Buy tea', list: 'home' });
    expect(await command('ls')).toContain('greeting');
    expect(await command('export')).toContain('Buy tea');
    expect(await command('token', 'issue', 'ann', '--write', 'ann/')).toMatch(/^ht1_/);
    expect(await command('status')).toContain(store.status().node);
  });
});

test.skipIf(!hasRelease('0.5.0'))('a member before the previous release is refused with a remedy', async () => {
  const { url, token } = await memberOf('0.5.0');
  await expect(new client.Client(url, { token }).status()).rejects.toMatchObject({ code: 'VersionMismatch' });
  for (const name of ['status', 'ls', 'export'])
    expect(await run([name], { env: { HEARSAY_URL: url, HEARSAY_TOKEN: token } })).toMatchObject({
      code: 1,
      out: '',
      err: expect.stringContaining('Upgrade it to 0.6.0'),
    });
});

test('the writes of a session keep their order, and the options of their call', async () => {
  const { store, url, token } = await memberOf('current');
  const { rows } = new client.Client(url, { token }).session();
  const options = { idempotencyKey: '' };
  const writeEach = (name: string, write: (key: string) => Promise<unknown>) =>
    ['notes/a', 'notes/b'].map((key) => {
      options.idempotencyKey = `${name}:${key}`;
      return write(key);
    });
  await Promise.all([
    ...writeEach('insert', (key) => rows.insert(key, [], options)),
    ...writeEach('delete', (key) => rows.delete(key, options)),
    rows.insert('notes/b', []),
  ]);
  expect([...store.keys()]).toEqual(['notes/b']);
});
