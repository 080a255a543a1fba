/** The trash over HTTP: the client's collections, scripts and commands agree with a store on what it hides. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test, vi } from 'vitest';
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
import { afterEachTidy, openStore, QUICK, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const DAY_MS = 86_400_000;
const trash = { retentionMs: 30 * DAY_MS };
const projects = defineCollection('projects', { name: unique('') }, { trash, documents: ['notes'] });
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

async function memberWith(source: 'rules' | 'a push' | 'nowhere', mayDelete: (request: object) => boolean = yes) {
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
    backups: { dir: backups },
  });
  const url = `http://127.0.0.1:${store.port}`;
  const client = new Client(url);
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
  return { store, client, put, stored, command };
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
        if (each.trash) expect(await remote.trashed()).toEqual(local.trashed.get());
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
    await collection(client, tasks).restore('a');
    await collection(client, tasks).update('a', { title: 'Dig' });
    await collection(client, comments).update('a', { text: 'Deep' });
    await expectCounts(1, 1, 1, 2);
    await collection(client, projects).restore('a');
    await expectCounts(2, 2, 2, 2);
    expect(await collection(client, comments).get('a')).toMatchObject({ text: 'Deep' });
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
      (owner) => collection(owner, projects).insert({ id: 'a' }),
      (owner) => collection(owner, projects).insert({ name: 'a' }),
      (owner) => collection(owner, comments).insert({ task: 'a' }),
      (owner) => collection(owner, projects).restore('gone'),
      (owner) => collection(owner, comments).restore('a'),
      (owner) => collection(owner, comments).purge('a'),
    ];
    for (const call of calls) {
      const expected = await errorOf(() => call(store as never));
      expect(expected).not.toBe('none');
      expect(await errorOf(() => call(client))).toBe(expected);
    }
  });

  test('purges only a trashed row, with its documents', async () => {
    const { store, client, stored } = await memberWith(source);
    const rows = collection(client, projects);
    await store.register('projects/a/notes').set('text');
    expect((await rows.purge('a')).dots).toEqual([]);
    await rows.delete('a');
    await rows.purge('a');
    expect(await client.key('projects/a/notes').register().get()).toBeUndefined();
    await expect(rows.restore('a')).rejects.toMatchObject({ code: 'NotFound' });
    expect(await collection(client, comments).count()).toBe(1);
    // A member that knows the schema is removing the children by now.
    if (source !== 'nowhere') return;
    expect(await stored('projects/a')).toEqual({ '~purged': true });
    expect(await collection(client, comments).problems()).toEqual([]);
    await expect(rows.insert({ id: 'a' })).rejects.toMatchObject({ code: 'RowExists' });
  });
});

describe.each(['rules', 'a push'] as const)('a script, with a schema from %s', (source) => {
  test('cannot write a whole row that a trash would hide, or remove the mark by accident', async () => {
    const { client, put, stored, command } = await memberWith(source);
    expect(await command('del', 'projects/a', '--cascade')).toContain('"projects/a" is in the trash');
    const before = await stored('projects/a');
    const importRow = (name: string, row: object) => {
      const file = join(temporaryDir(), 'rows.json');
      writeFileSync(file, JSON.stringify([row]));
      return command('import', file, '--collection', name);
    };
    const refused = [
      () => put('projects/a', { name: 'new' }),
      () => put('projects/a', { id: 'a' }, { type: 'map', merge: true }),
      () => put('projects/a', { '~trashed': false }, { type: 'map', merge: true }),
      () => put('projects/c', { name: 'c', '~trashed': 1 }),
      () => put('tasks/a', { project: 'a' }),
      () => put('comments/c', { task: 'a' }),
      () => put('tasks/b', 'a', { field: 'project' }),
      () => put('pins/b', 'a', { field: 'project' }),
      () => put('projects/c', { name: 'a' }),
      () => importRow('projects', { id: 'a', name: 'new' }),
      () => importRow('tasks', { id: 'c', project: 'a' }),
    ];
    for (const write of refused) await expect(write(), String(write)).rejects.toThrow(/in the trash/);
    expect((await put('projects/a', before)).warnings).toEqual([expect.stringContaining('in the trash')]);
    expect(await stored('projects/a')).toEqual(before);
    expect((await put('comments/a', 'Deep', { field: 'text' })).warnings).toEqual([expect.stringContaining('trash')]);
    expect((await put('tasks/a', 'b', { field: 'project' })).warnings).toBeUndefined();
    expect(await collection(client, comments).get('a')).toMatchObject({ text: 'Deep' });
  });

  test('lists, exports, restores and purges with commands', async () => {
    const { client, stored, command } = await memberWith(source);
    await command('del', 'projects/a', '--cascade');
    expect(await command('trash', 'ls', 'projects')).toMatch(/^projects\/a\t\d{4}-.*\t\{"name":"a"\}\n$/);
    await expect(command('trash', 'ls', 'comments')).rejects.toThrow(/no collection/);
    await expect(command('trash', 'purge', 'comments/a')).rejects.toThrow(/no collection/);
    for (const name of ['projects', 'comments']) {
      const text = await command('export', '--collection', name);
      expect(text).toContain('1 row that a trash hides');
      expect(text).not.toMatch(/"a"|missing/);
    }
    expect(await command('export', '--collection', 'pins')).toContain('{"id":"a"}');
    await command('trash', 'restore', 'projects/a');
    expect(await collection(client, comments).count()).toBe(2);
    expect(await command('trash', 'purge', 'projects/a')).toContain('is not in the trash');
    await command('del', 'projects/a', '--cascade');
    await command('trash', 'purge', 'projects/a');
    expect(await stored('projects/a')).not.toHaveProperty('id');
    // Without the flag of the purge, the task would be an orphan.
    expect(await command('export', '--collection', 'tasks')).not.toContain('missing');
  });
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
  for (const id of ['c', 'd']) await put(`projects/${id}`, 1, { field: '~trashed' });
  await put('projects/c', { name: 'c' });
  await collection(client, projects).insert({ id: 'd' });
  expect(await collection(client, projects).count()).toBe(4);
});

test('a check of the schema warns of each change of a trash', async () => {
  const { client } = await memberWith('a push');
  await collection(client, projects).delete('a');
  const version = (options: object) => [defineCollection('projects', { name: unique('') }, options)];
  const changesOf = async (options: object) => (await checkSchema(client, version(options))).changes;
  const warning = (text: string) => [{ isBreaking: false, rowCount: 1, message: expect.stringContaining(text) }];
  await pushSchema(client, version({ trash }));
  expect(formatSchema(await readSchema(client))).toContain('projects (pushed, trash for 30 days)');
  expect(await changesOf({ trash: { retentionMs: 60 * DAY_MS } })).toEqual([]);
  expect(await changesOf({ trash: { retentionMs: DAY_MS } })).toMatchObject(warning('1 day, instead of 30 days'));
  expect(await changesOf({})).toMatchObject(warning('show again'));
  await pushSchema(client, version({}));
  expect(await changesOf({ trash })).toMatchObject(warning('An older app still shows'));
});

test('an undelete brings a purged row back into the trash, and ends its purge', async () => {
  const { client, stored, command } = await memberWith('nowhere');
  const rows = collection(client, projects);
  await rows.delete('a');
  await command('backups', 'now');
  await rows.purge('a');
  await command('undelete', 'projects/', '--yes');
  expect(await stored('projects/a')).not.toHaveProperty('~purged');
  await rows.restore('a');
  expect(await collection(client, comments).count()).toBe(2);
});

test('the command says so if a collection is only in named spaces', async () => {
  const { client, command } = await memberWith('nowhere');
  const meetings = defineCollection('meetings', {}, { trash: { retentionMs: 60_000 } });
  await pushSchema(client, defineSchema({ meetings }, { spaces: 'team:' }));
  await expect(command('trash', 'empty', 'meetings')).rejects.toThrow('only in named spaces');
  await expect(command('trash', 'empty', 'meeting')).rejects.toThrow('knows no collection');
});
