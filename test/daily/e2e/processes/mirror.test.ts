/** `hearsay mirror` as a process, with real members and real Postgres: kills during writes, signals, and its errors. */
import { cpSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { collection, defineCollection } from '../../../../src/app/collections/index.ts';
import { Random } from '../../../../src/testing/index.ts';
import {
  run,
  Running,
  type RunningOptions,
  type StartedNode,
  startNode,
} from '../../../support/processes/cli-process.ts';
import { SEED } from '../../../support/effort.ts';
import { eventually } from '../../../support/eventually.ts';
import { type Sql, withPostgres } from '../../../support/servers/mirror.ts';
import { hasPostgres } from '../../../support/servers/postgres.ts';
import { afterEachTidy, later, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const ROOT = fileURLToPath(new URL('../../../../', import.meta.url));
const SPACES = ['team:1', 'team:2', 'team:3', 'team:4'];
const KEYS = Array.from({ length: 30 }, (_, i) => (i < 25 ? `tasks/${i}` : `setting:${i}`));
const tasks = defineCollection('tasks', { title: '', rank: 0 });
const SCHEMA = `
  import { defineCollection, defineSchema } from ${JSON.stringify(new URL('../../../../dist/node/collections.js', import.meta.url).href)};
  export const team = defineSchema({ tasks: defineCollection('tasks', { title: '', rank: 0 }), name: { key: 'name' } });
  export const NAME = 'not a collection';`;

async function startMember(dir: string, ...args: string[]): Promise<StartedNode> {
  const member = await startNode(['--dir', dir, ...args]);
  later(() => member.stop('SIGKILL'));
  return member;
}

function startCommand(args: readonly string[], options?: RunningOptions): Running {
  const running = new Running(['mirror', ...args], options);
  later(() => running.stop('SIGKILL'));
  return running;
}

function schemaFile(): string {
  const file = join(temporaryDir(), 'schema.mjs');
  writeFileSync(file, SCHEMA);
  return file;
}

async function inPostgres(sql: Sql): Promise<Record<string, unknown>> {
  const rows = await sql<{ place: string; value: unknown }>(`
    SELECT space || ' tasks/' || id AS place, jsonb_build_object('id', id, 'title', title, 'rank', rank) AS value
    FROM hearsay.tasks UNION ALL SELECT space || ' ' || key, value FROM hearsay.other_keys`);
  return Object.fromEntries(rows.map(({ place, value }) => [place, value]));
}

async function inCluster(client: Client, spaces: readonly string[]): Promise<Record<string, unknown>> {
  const all: Record<string, unknown> = {};
  for (const space of spaces) {
    for (const key of KEYS) {
      const value = key.startsWith('tasks/')
        ? await collection(client.space(space), tasks).get(key.slice('tasks/'.length), { r: 'all' })
        : await client.space(space).register(key).get({ r: 'all' });
      if (value !== undefined) all[`${space} ${key}`] = value;
    }
  }
  return all;
}

describe.skipIf(!hasPostgres)('hearsay mirror', () => {
  const newDatabase = withPostgres();

  test(`the tables equal the cluster after the mirror, Postgres and a member were killed during writes (seed ${SEED})`, async () => {
    const { postgres, to, sql } = await newDatabase();
    const dirs = [temporaryDir(), temporaryDir(), temporaryDir()] as const;
    const first = await startMember(dirs[0]);
    const [second] = await Promise.all([
      startMember(dirs[1], '--join', first.url),
      startMember(dirs[2], '--join', first.url),
    ]);
    for (const command of ['agreement init', 'spaces enable'])
      await eventually(async () =>
        expect(await run([...command.split(' '), '--url', first.url])).toMatchObject({ code: 0 }),
      );
    const client = new Client(first.url);
    const args = ['--url', second.url, '--collections', schemaFile(), '--spaces', 'team:'];
    const startMirror = (): Running => startCommand(args, { env: { HEARSAY_MIRROR_TO: to } });

    const spaces = [...SPACES];
    const random = new Random(SEED);
    const load = { count: 0, isOver: false };
    later(() => (load.isOver = true));
    async function write(): Promise<void> {
      while (!load.isOver) {
        const [space, key, rank] = [client.space(random.pick(spaces)), random.pick(KEYS), ++load.count];
        const [rows, id] = [collection(space, tasks), key.slice('tasks/'.length)];
        const [fields, isRow] = [{ title: `Task ${rank}`, rank }, key.startsWith('tasks/')];
        let written: Promise<unknown>;
        if (random.chance(0.2)) written = isRow ? rows.delete(id) : space.register(key).delete();
        else if (isRow) written = rows.insert({ id, ...fields }).catch(() => rows.update(id, fields));
        else written = space.register(key).set(fields);
        // The comparison does not depend on which writes succeed.
        await written.catch(() => {});
      }
    }
    const writing = Promise.all([write(), write()]);
    async function moreWritesArrive(): Promise<void> {
      const rank = load.count + 40;
      await eventually(async () =>
        expect(await sql('SELECT FROM hearsay.tasks WHERE rank > $1', [rank])).not.toEqual([]),
      );
    }

    let mirror = startMirror();
    await moreWritesArrive();
    await mirror.stop('SIGKILL');
    mirror = startMirror();
    await moreWritesArrive();

    await postgres.kill();
    await mirror.errorLine('cannot write to Postgres');
    await client.spaces.delete(spaces.pop() as string);
    await postgres.start();
    await moreWritesArrive();

    await second.stop('SIGKILL');
    await mirror.errorLine('cannot read the feed');
    await startMember(dirs[1], '--port', String(second.port));
    await moreWritesArrive();

    load.isOver = true;
    await writing;
    const expected = await eventually(() => inCluster(client, spaces));
    expect(Object.keys(expected).length).toBeGreaterThan(30);
    await eventually(async () => expect(await inPostgres(sql)).toEqual(expected));
    expect(await sql('SELECT * FROM hearsay.mirror_problems')).toEqual([]);
    const { code, err } = await mirror.stop('SIGTERM');
    expect(code).toBe(0);
    expect(err).not.toContain('copying all data');
  }, 240_000);

  test('the password can come from the environment, and is never printed', async () => {
    const { postgres, to, sql } = await newDatabase();
    const { url } = await startMember(temporaryDir());
    await new Client(url).map('orders/1').set('total', 5);
    await sql("CREATE ROLE reports LOGIN SUPERUSER PASSWORD 's3cret-right'");
    const [{ hba_file: file = '' } = {}] = await sql<{ hba_file?: string }>('SHOW hba_file');
    writeFileSync(file, `host all reports 127.0.0.1/32 scram-sha-256\n${readFileSync(file, 'utf8')}`);
    await sql('SELECT pg_reload_conf()');
    const as = (user: string): string => to.replace('postgres@', `${user}@`);
    await eventually(() => expect(postgres.query('SELECT 1', [], as('reports:wrong'))).rejects.toThrow('password'));

    async function once(target: string, env = {}) {
      const outcome = await run(
        ['mirror', '--url', url, '--to', target, '--collection', 'orders', '--once', '--log-level', 'debug'],
        { env },
      );
      expect(outcome.out + outcome.err).not.toContain('s3cret');
      return outcome;
    }
    const failure = (code: number, text: string) => ({ code, err: expect.stringContaining(text) });
    expect(await once(as('reports:s3cret-wrong'))).toMatchObject(failure(1, 'password authentication failed'));
    expect(await once(as('reports'))).toMatchObject(failure(1, 'PGPASSWORD'));
    expect(await once(as('reports:s3cret#/'))).toMatchObject(failure(2, 'Percent-encode'));
    expect(await once(as('reports'), { PGPASSWORD: 's3cret-right' })).toMatchObject({ code: 0 });
    expect(await sql('SELECT id, total FROM hearsay.orders')).toEqual([{ id: '1', total: 5 }]);

    await postgres.kill();
    expect(await once(as('reports:s3cret-right'))).toMatchObject(failure(1, 'ECONNREFUSED'));
    const waiting = startCommand(['--url', url, '--to', as('reports:s3cret-right')]);
    expect(await waiting.errorLine('retrying')).not.toContain('s3cret');
    expect(await waiting.stop('SIGTERM')).toMatchObject({ code: 0 });
    await postgres.start();
  }, 120_000);

  test('without the package pg, it says what to install', async () => {
    const { to } = await newDatabase();
    const dir = temporaryDir();
    for (const part of ['dist/bin', 'dist/node', 'package.json'])
      cpSync(join(ROOT, part), join(dir, part), { recursive: true });
    mkdirSync(join(dir, 'node_modules'));
    for (const name of readdirSync(join(ROOT, 'node_modules')).filter((each) => each !== 'pg'))
      symlinkSync(join(ROOT, 'node_modules', name), join(dir, 'node_modules', name));
    const outcome = await run(['mirror', '--to', to], { program: join(dir, 'dist/bin/hearsay.js') });
    expect(outcome).toMatchObject({ code: 1, err: expect.stringContaining('npm install pg') });
  });
});
