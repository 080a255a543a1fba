/** The trash over HTTP: the client's collections, scripts and commands agree with a store on what it hides. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test, vi } from 'vitest';
import { nameAt } from '../../../../crdts/encoding/path.ts';
import { createProgram } from '../../../../bin/program.ts';
import { Client } from '../../../../src/api/client/index.ts';
import {
  checkSchema,
  collection,
  defineCollection,
  defineSchema,
  formatSchema,
  pushSchema,
  readSchema,
  ref,
  rowRules,
  unique,
} from '../../../../src/app/collections/index.ts';
import { afterEachTidy, openStore, QUICK, temporaryDir, later } from '../../../support/stores.ts';
import { accessOf } from '../../../../src/api/access/contract.ts';
import { generateKey, issueToken, openReadOnly } from '../../../../src/index.ts';
import { collect } from '../../../support/collect.ts';
import { run } from '../../../support/processes/cli-process.ts';

afterEachTidy();

const DAY_MS = 86_400_000;
const trash = { retentionMs: 30 * DAY_MS };
const projects = defineCollection('projects', { name: unique('') }, { documents: ['notes'] });
const tasks = defineCollection(
  'tasks',
  { title: '', project: ref(projects, { onDelete: 'cascade' }) },
  { trash, indexes: ['title'] },
);
const comments = defineCollection('comments', { text: '', task: ref(tasks, { onDelete: 'cascade' }) });
const pins = defineCollection('pins', { project: ref(projects, { onDelete: 'clear' }) });
const ALL = [projects, tasks, comments, pins];

const yes = () => true;
const OPEN = { insert: yes, update: yes, delete: yes };

type Member = Awaited<ReturnType<typeof memberWith>>;

async function memberWith(
  source: 'rules' | 'a push' | 'nowhere',
  mayDelete: (request: object) => boolean = yes,
  key?: ReturnType<typeof generateKey>,
) {
  const rules = [
    rowRules(projects, { ...OPEN, delete: mayDelete }),
    rowRules(tasks, OPEN),
    rowRules(comments, OPEN),
    rowRules(pins, OPEN),
  ];
  const validate = source === 'rules' ? rules : undefined;
  const backups = temporaryDir();
  const store = await openStore({
    dir: temporaryDir(),
    listen: { port: 0 },
    pace: QUICK,
    validate,
    key,
    backups: { dir: backups },
  });
  const url = `http://127.0.0.1:${store.port}`;
  const client = new Client(url, { token: key && (await store.createToken({ name: 'admin', mode: 'admin' })) });
  if (source === 'a push') await pushSchema(client, ALL);
  for (const id of ['a', 'b']) {
    await collection(client, projects).insert({ id, name: id });
    await collection(client, tasks).insert({ id, title: 'Dig', project: id });
    await collection(client, comments).insert({ id, task: id });
    await collection(client, pins).insert({ id, project: id });
  }
  const put = async (key: string, value: unknown, query: object = { type: 'map' }) =>
    (await client.request<{ warnings?: string[] }>('PUT', `/v1/keys/${key}`, { query: { ...query }, body: { value } }))
      .json;
  const stored = (key: string) => client.key(key).map().toObject();
  /** Runs a command in this process, and returns all that it prints. */
  const command = async (...words: string[]): Promise<string> => {
    let text = '';
    const spies = [process.stdout, process.stderr].map((stream) =>
      vi.spyOn(stream, 'write').mockImplementation((chunk) => Boolean((text += String(chunk)))),
    );
    try {
      await createProgram('0').parseAsync([...words, '--url', url], { from: 'user' });
      return text;
    } finally {
      for (const spy of spies) spy.mockRestore();
    }
  };
  return { store, url, client, put, stored, command };
}

describe.each(['rules', 'a push', 'nowhere'] as const)('a client, with a schema from %s', (source) => {
  test('hides, lists and restores what a store does', async () => {
    const { store, client } = await memberWith(source);
    const expectCounts = async (...counts: number[]) => {
      for (const [at, each] of (ALL as (typeof projects)[]).entries()) {
        const [local, remote] = [collection(store, each), collection(client, each)];
        expect(await remote.query()).toEqual(local.query().get());
        expect(await remote.get('a')).toEqual(local.get('a'));
        expect(await remote.count()).toBe(counts[at]);
        expect(await remote.problems()).toEqual([]);
        expect(await remote.trashed()).toEqual(local.trashed.get());
      }
      const where = { title: 'Dig' };
      expect(await collection(client, tasks).count({ where })).toBe(counts[1]);
      expect(await collection(client, tasks).query({ where, limit: 2 })).toHaveLength(counts[1]!);
    };
    await collection(client, tasks).delete('a');
    await expectCounts(2, 1, 1, 2);
    await client.batch(await collection(client, projects).toCascade('a'));
    await expectCounts(1, 1, 1, 2);
    expect(await collection(client, projects).trashed()).toMatchObject([{ row: { id: 'a', name: 'a' } }]);
    await collection(client, projects).restore('a');
    await expectCounts(2, 1, 1, 2);
    expect(await collection(client, pins).get('a')).toEqual({ id: 'a', project: 'a' });
    await collection(client, tasks).restore('a');
    await expectCounts(2, 2, 2, 2);
  });

  test('reuses the id and the unique value of a deleted row, without its children', async () => {
    const { client } = await memberWith(source);
    await client.register('projects/a/notes').set('text');
    await collection(client, projects).delete('a');
    await collection(client, projects).insert({ id: 'a', name: 'a' });
    expect(await collection(client, comments).count()).toBe(1);
    expect(await collection(client, pins).get('a')).toEqual({ id: 'a' });
    expect(await client.register('projects/a/notes').get()).toBeUndefined();
    expect(await collection(client, projects).trashed()).toEqual([]);
  });

  test('deletes the children that its own batch has inserted', async () => {
    const { client } = await memberWith(source);
    const child = await collection(client, tasks).toInsert({ id: 'c', project: 'a' });
    await client.batch([child, collection(client, projects).toDelete('a')]);
    expect(await client.rows.get('tasks/c')).toMatchObject({ fields: [] });
    await collection(client, projects).restore('a');
    expect(await collection(client, tasks).count()).toBe(3);
  });

  test('gets the errors of a store', async () => {
    const { store, client } = await memberWith(source);
    await collection(client, projects).delete('a');
    const errorOf = (call: () => unknown) =>
      Promise.resolve()
        .then(call)
        .then(
          () => 'none',
          ({ code, message }: Error & { code: string }) => `${code} ${message}`,
        );
    const calls: ((owner: typeof client) => unknown)[] = [
      (owner) => collection(owner, comments).insert({ task: 'a' }),
      (owner) => collection(owner, projects).restore('gone'),
      (owner) => collection(owner, projects).purge('a', { force: 1 as never }),
    ];
    for (const call of calls) {
      const expected = await errorOf(() => call(store as never));
      expect(expected).not.toBe('none');
      expect(await errorOf(() => call(client))).toBe(expected);
    }
  });

  test('purges only a trashed row, with its documents', async () => {
    const { store, client } = await memberWith(source);
    const rows = collection(client, projects);
    await store.register('projects/a/notes').set('text');
    expect((await rows.purge('a')).dots).toEqual([]);
    await rows.delete('a');
    await rows.purge('a');
    expect(await client.key('projects/a/notes').register().get()).toBeUndefined();
    await expect(rows.restore('a')).rejects.toMatchObject({ code: 'NotFound' });
    expect(await collection(client, comments).count()).toBe(1);
    expect(await rows.trashed()).toEqual([]);
    await rows.insert({ id: 'a' });
    expect(await collection(client, comments).count()).toBe(1);
  });

  test('has the children erased at once by a forced purge', async () => {
    const { store, client } = await memberWith(source);
    await collection(client, projects).delete('a');
    await collection(client, projects).purge('a', { force: true });
    await expect.poll(() => [...accessOf(store).shared.replica!.markedKeys('')]).toEqual([]);
  });

  test.each(['client', 'store'].flatMap((way) => ['deleted', 'purged'].map((state) => [way, state])))(
    'has the children that were deleted earlier erased when a %s forces the purge of a %s row',
    async (way, state) => {
      const { store, client } = await memberWith(source);
      const owner = way === 'client' ? client : (store as never);
      await collection(owner, tasks).insert({ id: 'c', project: 'a' });
      await collection(owner, comments).insert({ id: 'c', task: 'c' });
      for (const id of ['a', 'b']) await collection(owner, tasks).delete(id);
      await collection(owner, comments).delete('c');
      await collection(owner, projects).purge('b', { force: true });
      await collection(owner, projects).delete('a');
      if (state === 'purged') await collection(owner, projects).purge('a');
      await collection(owner, projects).purge('a', { force: true });
      const { replica } = accessOf(store).shared;
      await expect
        .poll(() => Array.from(replica!.markedKeys(''), (key) => nameAt(key, 0)))
        .toEqual(['comments/b', 'tasks/b']);
    },
  );
});

describe.each(['rules', 'a push'] as const)('a script, with a schema from %s', (source) => {
  const importRow = (command: (...words: string[]) => Promise<string>, name: string, row: object) => {
    const file = join(temporaryDir(), 'rows.json');
    writeFileSync(file, JSON.stringify([row]));
    return command('import', file, '--collection', name);
  };

  test.each([
    ['DELETE', ({ client }) => client.key('projects/a').delete()],
    ['the clear of a map', ({ client }) => client.map('projects/a').clear()],
    ['a batch', ({ client }) => client.batch([{ key: 'projects/a', op: 'delete' }])],
    ['the command', ({ command }) => command('del', 'projects/a')],
    ['store.delete', ({ store }) => store.delete('projects/a')],
    ['a view', ({ store }) => store.with({ w: 'one' }).map('projects/a').clear()],
    ['a batch of a store', ({ store }) => store.batch(() => store.delete('projects/a'))],
    [
      'the cascade of a 0.6.0 client',
      ({ client }) =>
        client.batch([
          { key: 'pins/a', fields: ['project'], type: 'register', op: 'delete', value: 'a' },
          { key: 'projects/a', type: 'row', op: 'delete' },
          { key: 'projects/a/notes', op: 'delete' },
          { key: 'tasks/a', type: 'row', op: 'delete' },
          { key: 'comments/a', type: 'row', op: 'delete' },
        ]),
    ],
  ] as [string, (member: Member) => PromiseLike<unknown>][])('%s hides a row until a restore', async (_, remove) => {
    const member = await memberWith(source);
    const { store, client } = member;
    await store.register('projects/a/notes').set('text');
    const keys = [...store.keys()];
    await remove(member);
    expect([...store.keys()].filter((key) => key.includes('/a'))).toEqual(['pins/a']);
    await expect(client.request('GET', '/v1/keys/projects/a')).rejects.toMatchObject({ code: 'NotFound' });
    await collection(client, projects).restore('a');
    expect([[...store.keys()], store.map('pins/a').get('project')]).toEqual([keys, 'a']);
  });

  test('writes and imports over a deleted row, but not under it', async () => {
    const { client, put, command } = await memberWith(source);
    expect(await command('del', 'projects/a')).toContain('"projects/a" is in the trash');
    const refused = [
      () => put('comments/c', { task: 'a' }),
      () => put('tasks/b', 'a', { field: 'project' }),
      () => importRow(command, 'tasks', { id: 'c', project: 'a' }),
    ];
    for (const write of refused) await expect(write(), String(write)).rejects.toThrow(/no row|deleted/);
    await put('projects/a', { name: 'a' });
    await command('del', 'projects/a');
    await importRow(command, 'projects', { id: 'a', name: 'a' });
    expect(await collection(client, projects).get('a')).toEqual({ id: 'a', name: 'a' });
    expect(await collection(client, tasks).count()).toBe(1);
  });

  test('cannot restore a row whose parent is missing, or whose unique value is taken', async () => {
    const { client, put } = await memberWith(source);
    await collection(client, tasks).delete('a');
    await collection(client, projects).delete('a');
    await put('projects/c', { name: 'a' });
    await expect(collection(client, tasks).restore('a')).rejects.toThrow(/no row/);
    await expect(collection(client, projects).restore('a')).rejects.toThrow(/another row has/);
    await client.key('projects/c').delete();
    await collection(client, projects).restore('a');
    await expect(put('projects/d', { name: 'a' })).rejects.toThrow(/another row has/);
  });

  test('lists, exports, restores and purges with commands', async () => {
    const { client, command } = await memberWith(source);
    await command('del', 'projects/a', '--cascade');
    expect(await command('trash', 'ls', 'projects')).toMatch(/^projects\/a\t\d{4}-.*\t\{"name":"a"\}\n$/);
    expect(await command('trash', 'ls', 'comments')).toContain('The trash is empty');
    await expect(command('trash', 'ls', 'coments')).rejects.toThrow(/no collection/);
    for (const name of ['projects', 'comments'])
      expect(await command('export', '--collection', name)).not.toMatch(/"a"|missing/);
    expect(await command('export', '--collection', 'pins')).toContain('{"id":"a"}');
    await command('trash', 'restore', 'projects/a');
    expect(await collection(client, comments).count()).toBe(2);
    expect(await command('trash', 'purge', 'projects/a')).toContain('is not in the trash');
    await command('del', 'projects/a');
    await command('trash', 'purge', 'projects/a', '--force');
    expect(await command('trash', 'ls', 'projects')).toContain('The trash is empty');
  });
});

test.each([
  ['nowhere', 'with it'],
  ['a push', 'before it'],
  ['rules', 'and purged'],
] as const)('an undelete with a schema from %s names the parent of a row that was deleted %s', async (source, when) => {
  const { client, command } = await memberWith(source);
  await command('backups', 'now');
  for (const id of when === 'before it' ? ['a', 'b'] : ['b']) await collection(client, tasks).delete(id);
  await collection(client, projects).delete('a');
  if (when === 'and purged') await collection(client, projects).purge('a', { force: true });
  later(() => void (process.exitCode = undefined));
  expect(await command('undelete', 'tasks/', '--yes')).toMatch(/parents.*\n  projects\/a\n[^]*Brought back 2 keys/);
  expect([process.exitCode, await client.rows.get('tasks/a')]).toMatchObject([1, { fields: [] }]);
  for (const prefix of ['projects/', 'tasks/']) await command('undelete', prefix, '--yes');
  expect(await collection(client, tasks).count()).toBe(2);
});

test('store.delete erases a row whose collection is unknown, and deletes it once the program uses that', async () => {
  const { store } = await memberWith('nowhere');
  await store.delete('comments/b');
  const rows = collection(store, projects);
  await store.delete('projects/a');
  expect([store.has('comments/a'), collection(store, comments).trashed.get()]).toEqual([false, []]);
  await rows.restore('a');
  expect(store.has('comments/a')).toBe(true);
});

test('a delete and its restore may be larger than a batch, also under an idempotency key', async () => {
  const { store, client } = await memberWith('a push');
  for (let from = 0; from < 10_500; from += 1_500)
    await store.batch(() => {
      for (let at = from; at < from + 1_500; at++) {
        store.map(`comments/c${at}`).set('id', `c${at}`);
        store.map(`comments/c${at}`).set('task', 'a');
      }
    });
  const count = () => [...store.keys('comments/')].length;
  await collection(client, projects).delete('a', { idempotencyKey: 'once' });
  expect(count()).toBe(1);
  await collection(client, projects).restore('a');
  await collection(client, projects).delete('a', { idempotencyKey: 'once' });
  expect(count()).toBe(10_502);
}, 120_000);

describe('a token with prefixes', () => {
  async function scriptWith(rights: { read?: string[]; write: string[] }) {
    const key = generateKey();
    const { store, url, client } = await memberWith('a push', yes, key);
    return { store, admin: client, script: new Client(url, { token: issueToken(key, { user: 'ann', ...rights }) }) };
  }
  const warnings = [expect.stringContaining('rows of tasks that the caller may not write')];

  test('is told that a child which it may not write stays an orphan', async () => {
    const { store, script } = await scriptWith({ read: [''], write: ['projects/', 'pins/'] });
    await expect(script.key('projects/a').delete({ cascade: true })).rejects.toMatchObject({ code: 'NotPermitted' });
    expect(await script.key('projects/a').delete()).toMatchObject({ warnings });
    expect([store.has('projects/a'), store.map('pins/a').has('project')]).toEqual([false, false]);
    expect(collection(store, tasks).problems.get()).toMatchObject([{ id: 'a' }]);
    await collection(script, projects).insert({ id: 'c', name: 'c' });
    expect(await collection(script, projects).delete('c')).not.toHaveProperty('warnings');
  });

  test('neither hides nor finds the rows of others with an outline', async () => {
    const { store, script } = await scriptWith({ write: ['mine/'] });
    const outline = [
      { name: 'mine' },
      { name: 'tasks', references: [{ field: 'title', collection: 'mine', onDelete: 'cascade' as const }] },
    ];
    for (const id of ['Dig', 'Rest']) {
      await script.rows.insert(`mine/${id}`, []);
      expect(await script.batch([{ key: `mine/${id}`, type: 'row', op: 'delete', outline }])).toMatchObject({
        warnings,
      });
    }
    expect([...store.keys('tasks/')]).toEqual(['tasks/a', 'tasks/b']);
    const large = Array(129).fill(outline[1]);
    await expect(script.batch([{ key: 'mine/a', type: 'row', op: 'delete', outline: large }])).rejects.toThrow(
      'at most 128',
    );
  });

  test('neither lists, restores nor purges the rows of others', async () => {
    const { admin, script } = await scriptWith({ read: ['tasks/'], write: ['pins/'] });
    await collection(admin, tasks).delete('b');
    await collection(admin, projects).delete('a');
    const list = (prefix: string, after?: string) =>
      script.request('GET', '/v1/rows', { query: { trashed: true, prefix, after } });
    const refused = [
      () => list(''),
      () => list('projects/'),
      () => collection(script, tasks).restore('b'),
      () => collection(script, tasks).purge('b'),
    ];
    for (const call of refused) await expect(call(), String(call)).rejects.toMatchObject({ code: 'NotPermitted' });
    expect((await list('tasks/', 'a')).json).toMatchObject({ items: [{ key: 'tasks/b' }], next: null });
  });
});

test('the caller is told if a rule refuses a later slice of a large delete', async () => {
  const key = generateKey();
  const store = await openStore({
    storage: 'memory',
    listen: { port: 0 },
    key,
    validate: (write) => write.key !== 'tasks/z' || 'This one stays.',
  });
  await collection(store, projects).insert({ id: 'a' });
  await store.batch(() => {
    for (const id of [...Array(2_000).keys(), 'z']) void collection(store, tasks).insert({ id: `${id}`, project: 'a' });
  });
  const client = new Client(`http://127.0.0.1:${store.port}`, { token: issueToken(key, { user: 'ann', write: [''] }) });
  expect(await collection(client, projects).delete('a')).toMatchObject({
    warnings: [expect.stringMatching(/^projects\/a: .*orphans.*This one stays/)],
  });
  expect([store.has('tasks/0'), store.has('tasks/z')]).toEqual([false, true]);
});

test('the file of a deleted row is absent, and returns with the restore', async () => {
  const { client } = await memberWith('nowhere');
  const albums = collection(client, defineCollection('albums', {}, { files: ['photos'] }));
  const key = 'albums/a/photos/1';
  await albums.insert({ id: 'a' });
  await client.files.put(key, new Blob(['Sun']));
  const read = async () => [
    (await client.files.info(key))?.size,
    await (await client.files.get(key))?.text(),
    (await collect(client.files.list('albums/'))).length,
  ];
  await albums.delete('a');
  expect([await read(), await client.files.delete(key)]).toEqual([[undefined, undefined, 0], false]);
  await albums.restore('a');
  expect(await read()).toEqual([3, 'Sun', 1]);
});

test('diff names the delete of a row, and its restore', async () => {
  const { store, url, client } = await memberWith('a push');
  const other = await openStore({ storage: 'memory', listen: { port: 0 } });
  const diff = async () => (await run(['diff', url, `http://127.0.0.1:${other.port}`])).out;
  await store.delete('pins/a');
  expect(await diff()).toMatch(/^pins\/a\trow\t[^\t]+\tdelete\t/m);
  await collection(client, pins).restore('a');
  expect(await diff()).not.toMatch(/\tdelete\t|~d/);
});

test('the trash is listed in pages, in both directions', async () => {
  const { client } = await memberWith('a push');
  for (const id of ['a', 'b']) await collection(client, projects).delete(id);
  for (const reverse of [false, true]) {
    const pages = await collect(client.rows.pages('projects/', { isTrashed: true, limit: 1, reverse }));
    const keys = pages.map(({ items }) => items.map(({ key }) => key).join());
    expect(reverse ? keys.toReversed() : keys).toEqual(['projects/a', 'projects/b']);
  }
});

test('the trash of a directory is listed without a running node', async () => {
  const dir = temporaryDir();
  const store = await openStore({ dir });
  await collection(store, projects).insert({ id: 'a', name: 'Garden' });
  await store.delete('projects/a');
  await store.close();
  const copy = await openReadOnly({ dir });
  later(() => copy.close());
  const client = new Client('http://directory', { fetch: (url, init) => copy.fetch(url, init) });
  expect(await collection(client, projects).trashed()).toMatchObject([{ row: { name: 'Garden' } }]);
});

test("a plain write to a deleted row's key does not take its id", async () => {
  const { store, client } = await memberWith('a push');
  const rows = collection(client, tasks);
  await rows.delete('a');
  await store.map('tasks/a').set('title', 'Late');
  await rows.insert({ id: 'a', project: 'b' });
  expect(await rows.get('a')).toEqual({ id: 'a', title: '', project: 'b' });
});

test('a row in the trash of 0.6.0 is listed, restored and purged', async () => {
  const { store, client } = await memberWith('a push');
  for (const id of ['a', 'b']) await store.map(`tasks/${id}`).set('~trashed', Date.now());
  const rows = collection(client, tasks);
  expect(await rows.trashed()).toHaveLength(2);
  await expect(rows.insert({ id: 'a', project: 'a' })).rejects.toMatchObject({ code: 'RowExists' });
  await rows.restore('a');
  await rows.purge('b');
  expect([await rows.trashed(), await rows.count(), store.has('comments/b')]).toEqual([[], 1, false]);
});

test.each(['the client', 'the command'])('%s empties a trash of several batches', async (who) => {
  const { store, client, command } = await memberWith('rules');
  const ids = Array.from({ length: 150 }, (_, at) => `t${at}`);
  const local = collection(store, tasks);
  await store.batch(() => ids.map((id) => [local.insert({ id, project: 'a' }), local.delete(id)]));
  const rows = collection(client, tasks);
  if (who === 'the client') expect(await rows.purgeMany([...ids, 'a', 'no/id'])).toHaveLength(2);
  else {
    await expect(command('trash', 'empty', 'tasks')).rejects.toThrow(/150 rows/);
    expect(await rows.trashed()).toHaveLength(150);
    expect(await command('trash', 'empty', 'tasks', '--yes')).toContain('150 rows');
  }
  expect(await rows.trashed()).toEqual([]);
  expect(await rows.count()).toBe(2);
});

test('the rule delete validates the trash, and not a PUT of a restored row', async () => {
  const actions: unknown[] = [];
  const { client, put } = await memberWith('rules', ({ action }: { action?: string }) => {
    actions.push(action);
    return action !== 'erase';
  });
  const rows = collection(client, projects);
  await rows.delete('a');
  await expect(rows.purge('a')).rejects.toMatchObject({ code: 'WriteRefused' });
  await rows.restore('a');
  await put('projects/a', { name: 'new' });
  expect(actions).toEqual(['trash', 'erase', 'restore']);
});

test('a new row does not inherit the mark of a delete that has met a purge', async () => {
  const { client, put } = await memberWith('a push');
  for (const id of ['c', 'd']) await put(`tasks/${id}`, 1, { field: '~trashed' });
  await put('tasks/c', { project: 'a' });
  await collection(client, tasks).insert({ id: 'd', project: 'a' });
  expect(await collection(client, tasks).count()).toBe(4);
});

test('a check of the schema warns of a shorter retention, and of rows in the trash of 0.6.0', async () => {
  const { store, client } = await memberWith('a push');
  await collection(client, projects).delete('a');
  const version = (options: object) => [defineCollection('projects', { name: unique('') }, options)];
  const changesOf = async (options: object) => (await checkSchema(client, version(options))).changes;
  const warning = (text: string) => [{ isBreaking: false, message: expect.stringContaining(text) }];
  await pushSchema(client, version({ trash }));
  expect(formatSchema(await readSchema(client))).toContain('projects (pushed, trash for 30 days)');
  expect(await changesOf({ trash: { retentionMs: 60 * DAY_MS } })).toEqual([]);
  expect(await changesOf({ trash: { retentionMs: DAY_MS } })).toMatchObject(warning('1 day, instead of 30 days'));
  expect(await changesOf({})).toEqual([]);
  await pushSchema(client, version({}));
  expect(await changesOf({ trash })).toEqual([]);
  await store.map('projects/b').set('~trashed', Date.now());
  expect(await changesOf({ trash })).toMatchObject(warning('hidden again'));
  await pushSchema(client, version({ trash }));
  expect(await changesOf({})).toMatchObject(warning('show again'));
});

test('an undelete brings back a purged row', async () => {
  const { client, command } = await memberWith('nowhere');
  const rows = collection(client, projects);
  await command('backups', 'now');
  await rows.delete('a');
  await rows.purge('a');
  await command('undelete', 'projects/', '--yes');
  expect(await rows.get('a')).toEqual({ id: 'a', name: 'a' });
});

test('the command says so if a collection is only in named spaces', async () => {
  const { client, command } = await memberWith('nowhere');
  const meetings = defineCollection('meetings', {}, { trash: { retentionMs: 60_000 } });
  await pushSchema(client, defineSchema({ meetings }, { spaces: 'team:' }));
  await expect(command('trash', 'empty', 'meetings')).rejects.toThrow('only in named spaces');
  await expect(command('trash', 'empty', 'meeting')).rejects.toThrow('knows no collection');
});
