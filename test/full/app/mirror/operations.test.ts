/** A running mirror while operators restore, drop, fail over, index and query its database, or restore its cluster. */
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import pg from 'pg';
import { describe, expect, test } from 'vitest';
import { Client, type Fetch } from '../../../../src/api/client/index.ts';
import { mirror } from '../../../../src/app/mirror/index.ts';
import type { MirrorLimits } from '../../../../src/app/mirror/limits.ts';
import { restore } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { QUIET, startMirror, withPostgres } from '../../../support/servers/mirror.ts';
import { hasPgBouncer, startPgBouncer } from '../../../support/servers/pgbouncer.ts';
import { hasPostgres } from '../../../support/servers/postgres.ts';
import { openMember } from '../../../support/features/spaces.ts';
import { afterEachTidy, later, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const collections = ['tasks'];
const NEVER_MS = 3_600_000;

const logs = ({ log, done }: ReturnType<typeof startMirror>, text: string): Promise<void> =>
  Promise.race([done, eventually(() => expect(log.join('\n')).toContain(text))]);

async function session(to: string, first: string): Promise<pg.Client> {
  const client = new pg.Client(to).on('error', () => {});
  await client.connect();
  later(() => client.end());
  await client.query(first);
  return client;
}

/** After `failOver`, its old connections stay open and lead nowhere. */
async function startProxy(to: string): Promise<{ to: string; failOver: () => void }> {
  const url = new URL(to);
  const port = Number(url.port);
  const links: (readonly [Socket, Socket])[] = [];
  const server = createServer((front) => {
    const back = connect(port, '127.0.0.1').on('error', () => {});
    front
      .on('error', () => {})
      .pipe(back)
      .pipe(front);
    links.push([front, back]);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  later(() => (server.close(), links.flat().forEach((socket) => void socket.destroy())));
  url.port = String((server.address() as AddressInfo).port);
  return { to: url.href, failOver: () => links.forEach(([, back]) => void back.unpipe().destroy()) };
}

describe.skipIf(!hasPostgres)('a running mirror', () => {
  const newDatabase = withPostgres();

  /** The store has the task `a`, with the title A. */
  async function setUp() {
    const [target, store] = await Promise.all([newDatabase(), openMember()]);
    const set = (id: string, title: string) => store.map(`tasks/${id}`).set('title', title);
    const rows = async (columns = 'title'): Promise<string> => {
      const text = `SELECT concat(id, ${columns}) AS line FROM hearsay.tasks ORDER BY id`;
      return (await target.sql<{ line: string }>(text)).map(({ line }) => line).join(' ');
    };
    const shows = (expected: string, columns?: string) =>
      eventually(async () => expect(await rows(columns)).toBe(expected));
    const start = async (limits: Partial<MirrorLimits> = {}, to = target.to) => {
      const running = startMirror(store, { to, collections }, limits);
      await logs(running, 'caught up');
      return running;
    };
    const copy = (reload = false) => mirror(store, { to: target.to, collections, reload, once: true, logger: QUIET });
    await set('a', 'A');
    return { ...target, store, set, rows, shows, start, copy };
  }

  test('keeps its rows while the cluster is restored', async () => {
    const { to, sql, store, rows, shows } = await setUp();
    await store.spaces.enable();
    const team = await store.space('team:1');
    await team.map('tasks/b').set('title', 'B');
    const [file, dir] = [join(temporaryDir(), 'backup'), temporaryDir()];
    await writeFile(file, store.spaces.backup());
    await team.map('tasks/c').set('title', 'Lost');
    let address = store.address as string;
    const moving: Fetch = (url, init) => fetch(address + new URL(url).pathname, init as RequestInit);
    const running = startMirror(new Client(address, { fetch: moving }), { to, collections });
    await logs(running, 'caught up');
    await sql("ALTER TABLE hearsay.tasks ADD mine text; UPDATE hearsay.tasks SET mine = '!'");

    await restore({ dir, files: [file], keepId: true });
    const restored = await openMember({ dir, alone: true });
    address = restored.address as string;
    await store.close();
    await logs(running, 'Finish the restore');
    await expect(mirror(restored, { to, collections, once: true })).rejects.toMatchObject({ code: 'NotReady' });
    expect(await rows()).toBe('aA bB cLost');
    await restored.spaces.enable();
    await shows('aA! bB!', 'title, mine');
  });

  test('refuses another cluster, at its start and after an outage, unless it reloads', async () => {
    const { to, store, rows, copy } = await setUp();
    const other = await openMember();
    await other.map('tasks/x').set('title', 'X');
    const refusal = { code: 'MirrorConflict', message: expect.stringContaining('--reload') };
    await copy();
    await expect(startMirror(other, { to, collections, once: true }).done).rejects.toMatchObject(refusal);
    expect([await rows(), other.feeds.list()]).toEqual(['aA', []]);

    let address = store.address as string;
    const moving: Fetch = (url, init) => fetch(address + new URL(url).pathname, init as RequestInit);
    const running = startMirror(new Client(address, { fetch: moving }), { to, collections });
    await logs(running, 'caught up');
    expect(running.hasLogged('copying all data')).toBe(false);
    address = other.address as string;
    await expect(running.done).rejects.toMatchObject(refusal);
    expect(await rows()).toBe('aA');

    for (const reload of [true, false]) await startMirror(other, { to, collections, reload, once: true }).done;
    expect(await rows()).toBe('xX');
  });

  test('follows a lone member into its restored copy, and to a member that joins it', async () => {
    const { to, store, rows, copy } = await setUp();
    const [file, dir] = [join(temporaryDir(), 'backup'), temporaryDir()];
    await copy();
    await writeFile(file, store.backup());
    await store.close();
    await restore({ dir, files: [file] });
    const restored = await openMember({ dir, alone: true });
    await restored.remove(store.status().node);
    await startMirror(restored, { to, collections, once: true }).done;

    const joined = await openMember({}, [restored]);
    await joined.ready();
    await eventually(() => restored.agreement.init());
    await joined.with({ w: 'all' }).map('tasks/b').set('title', 'B');
    await logs(startMirror(joined, { to, collections }), 'caught up');
    expect(await rows()).toBe('aA bB');
  });

  test('makes a run with once wait as a standby, which logs that', async () => {
    const { to, store, start } = await setUp();
    const first = await start();
    const second = startMirror(store, { to, collections, once: true });
    await eventually(() => expect(second.hasLogged('waiting as a standby')).toBe(true));
    await first.stop();
    await second.done;
    expect(second.hasLogged('caught up')).toBe(true);
  });

  describe('with deadlines', () => {
    test('releases the feed and reconnects after a silent failover', async () => {
      const { to, set, shows, start } = await setUp();
      const proxy = await startProxy(to);
      const running = await start({ silenceMs: 200 }, proxy.to);
      proxy.failOver();
      await set('b', 'B');
      await shows('aA bB');
      expect(running.hasLogged('no answer for')).toBe(true);
    });

    test.skipIf(!hasPgBouncer)('waits for a statement that is still running, also behind PgBouncer', async () => {
      const { to, set, shows, start } = await setUp();
      const running = await start({ silenceMs: 200 }, await startPgBouncer(to, 'md5'));
      const other = await session(to, 'BEGIN; SELECT FROM hearsay.tasks FOR UPDATE');
      await set('a', 'B');
      await logs(running, 'A statement is taking long');
      await other.query('COMMIT');
      await shows('aB');
    });
  });

  describe('during a restore of Postgres', () => {
    /** The dump lacks the task `b`. The mirror never takes a table for dropped. */
    async function dumped() {
      const parts = await setUp();
      const running = await parts.start({ settleMs: NEVER_MS });
      await parts.postgres.run('pg_dump', '-Fc', '-f', 'dump', parts.to);
      await parts.set('b', 'B');
      await parts.shows('aA bB');
      const pgRestore = (...args: string[]) => parts.postgres.run('pg_restore', '-d', parts.to, ...args, 'dump');
      return { ...parts, running, pgRestore };
    }

    test('lets pg_restore --clean succeed in each of its forms, under writes', async () => {
      const { postgres, set, shows, pgRestore } = await dumped();
      for (const args of [[], ['-1'], ['-j', '2'], ['--create', '-d', postgres.url]]) {
        let count = 0;
        const writing = setInterval(() => void set('a', String(count++)), 10);
        await pgRestore('--clean', ...args).finally(() => clearInterval(writing));
        await set('a', 'A');
        await shows('aA bB');
      }
    });

    test('touches nothing between the steps, from a dropped database on', async () => {
      const { postgres, to, shows, running, pgRestore } = await dumped();
      const name = new URL(to).pathname.slice(1);
      await postgres.query(`DROP DATABASE ${name} WITH (FORCE)`);
      await logs(running, 'does not exist');
      await postgres.query(`CREATE DATABASE ${name}`);
      await logs(running, 'Unless a restore follows');
      await pgRestore('--section=pre-data');
      await logs(running, 'has no primary key');
      await pgRestore('--section=data', '--section=post-data');
      await shows('aA bB');
    });

    test('creates nothing at its start while pg_restore is connected', async () => {
      const { to, sql, copy } = await setUp();
      await session(to, "SET application_name = 'pg_restore'");
      await expect(copy()).rejects.toThrow('pg_restore is running');
      expect(await sql("SELECT FROM pg_namespace WHERE nspname = 'hearsay'")).toEqual([]);
    });

    test('notices that one table was restored alone', async () => {
      const { postgres, to, set, rows, copy } = await setUp();
      await copy();
      await postgres.run('pg_dump', '-Fc', '-t', 'hearsay.tasks', '-f', 'dump', to);
      await set('a', 'B');
      await copy();
      await postgres.run('pg_restore', '--clean', '-d', to, 'dump');
      await copy();
      expect(await rows()).toBe('aB');
    });

    test('leaves a truncated table to pg_restore --data-only, and then copies it again, once', async () => {
      const { sql, rows, start, running, pgRestore } = await dumped();
      await sql('TRUNCATE hearsay.tasks');
      await logs(running, 'truncated');
      await pgRestore('-a', '-t', 'tasks');
      await running.stop();
      expect(await rows()).toBe('aA');
      await (await start()).stop();
      expect(await rows()).toBe('aA bB');
      expect((await start()).hasLogged('copying all data')).toBe(false);
    });

    test('corrects a table that is truncated and filled while it runs', async () => {
      const { sql, shows, start } = await setUp();
      await start();
      await sql(`TRUNCATE hearsay.tasks;
        INSERT INTO hearsay.tasks (space, id, _generation, title) VALUES ('', 'a', 1, 'Old'), ('', 'b', 9, 'Gone')`);
      await shows('aA');
    });

    test('replaces what is dropped while the cluster is idle', async () => {
      const { sql, shows, start } = await setUp();
      await start();
      for (const what of ['TABLE hearsay.tasks', 'TABLE hearsay.mirror_state', 'SCHEMA hearsay CASCADE']) {
        await sql(`DROP ${what}`);
        await shows('aA');
        await eventually(async () =>
          expect(await sql('SELECT FROM hearsay.mirror_state WHERE is_loaded')).toHaveLength(1),
        );
      }
    });

    test("knows its tables without mirror_state, removes their old rows, and keeps a user's column", async () => {
      const { sql, store, set, rows, copy } = await setUp();
      await set('b', 'B');
      await copy();
      await copy(true);
      await sql("DROP TABLE hearsay.mirror_state; ALTER TABLE hearsay.tasks ADD mine text DEFAULT '!'");
      await store.map('tasks/b').clear();
      await store.map('tasks/a').set('mine', 'theirs');
      await copy();
      expect(await rows('title, mine')).toBe('aA!');
    });
  });

  describe.each(['UNIQUE (title)', 'UNIQUE (title) DEFERRABLE INITIALLY DEFERRED', 'EXCLUDE (title WITH =)'])(
    'with %s',
    (constraint) => {
      test('keeps both rows that swap values, in one batch or in two', async () => {
        const { sql, store, set, rows, shows, start, copy } = await setUp();
        const problems = () => sql('SELECT key FROM hearsay.mirror_problems');
        await set('b', 'B');
        await copy();
        await sql(`ALTER TABLE hearsay.tasks ADD ${constraint}, ADD mine text, ADD n int GENERATED ALWAYS AS IDENTITY,
        ADD t text GENERATED ALWAYS AS (lower(title)) STORED; UPDATE hearsay.tasks SET mine = id`);
        await Promise.all([set('a', 'B'), set('b', 'A')]);
        const running = await start();
        expect([await rows('title, mine'), running.hasLogged('does not fit')]).toEqual(['aBa bAb', false]);

        await set('a', 'A');
        await shows('bA');
        expect(await problems()).toEqual([{ key: 'tasks/a' }]);
        await set('b', 'B');
        await shows('aAa bBb', 'title, mine');

        // A parked row keeps the user's column through further changes, whether they collide or not.
        await set('a', 'B');
        await shows('bB');
        await store.map('tasks/a').set('rank', 1);
        await shows('bB', 'title, rank');
        await set('a', 'A');
        await shows('aAa1 bBb', 'title, mine, rank');

        // A parked row outlasts a restart, but not the deletion of its key.
        await Promise.all([set('c', 'A'), set('d', 'B')]);
        await eventually(async () => expect(await problems()).toHaveLength(2));
        await running.stop();
        for (const id of ['a', 'b', 'c']) await store.map(`tasks/${id}`).clear();
        await copy();
        expect([await rows(), await problems()]).toEqual(['dB', []]);
      });
    },
  );

  test('blocks no reader while a new column waits for a report', async () => {
    const { to, sql, store, shows, start } = await setUp();
    const running = await start();
    const report = await session(to, 'BEGIN; TABLE hearsay.tasks');
    await store.map('tasks/a').set('rank', 1);
    await logs(running, 'cannot change while another transaction');
    const polls = new Set<unknown>();
    while (polls.size < 3) {
      await sql('BEGIN; LOCK hearsay.tasks IN ACCESS SHARE MODE NOWAIT; COMMIT');
      const [poll] = await sql(
        "SELECT query_start::text AS at FROM pg_stat_activity WHERE query LIKE '/*%virtualtransaction%'",
      );
      polls.add(poll?.['at']);
    }
    await report.query('COMMIT');
    await shows('a1', 'rank');
  });

  test('sends nothing to another host in clear text, unless the URL says so', async () => {
    const { to, store } = await setUp();
    // This spelling of 127.0.0.1 counts as another host.
    const remote = to.replace('127.0.0.1', '0x7f000001');
    await expect(startMirror(store, { to: remote }).done).rejects.toMatchObject({
      code: 'MirrorRefused',
      message: expect.stringContaining('sslmode=disable'),
    });
    await expect(startMirror(store, { to: `${remote}?sslmode=disable`, once: true }).done).resolves.toBeUndefined();
  });

  test.skipIf(!hasPgBouncer).each(['md5', 'scram-sha-256'] as const)(
    'ends if PgBouncer refuses its login with %s',
    async (authType) => {
      const { to, store } = await setUp();
      const url = await startPgBouncer(to, authType);
      for (const [right, wrong, advice] of [
        [':right', ':wrong', 'Check the user'],
        ['//postgres', '//nobody', 'Check the user'],
        ['/app', '/other', 'Create the database'],
      ] as const)
        await expect(startMirror(store, { to: url.replace(right, wrong) }).done).rejects.toMatchObject({
          code: 'MirrorRefused',
          message: expect.stringContaining(advice),
        });
    },
  );
});
