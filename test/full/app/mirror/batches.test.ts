/** A mirror in real Postgres, with a scripted feed that cuts listings and resets at chosen places. */
import pg from 'pg';
import { describe, expect, test } from 'vitest';
import { mirror, type MirrorSource } from '../../../../src/app/mirror/index.ts';
import type { FeedChange } from '../../../../src/core/feed/change.ts';
import type { FeedOptions } from '../../../../src/runtime/feed/contract.ts';
import { Random } from '../../../../src/testing/index.ts';
import { SEED } from '../../../support/effort.ts';
import { eventually } from '../../../support/eventually.ts';
import { QUIET, type Sql, startMirror, withPostgres } from '../../../support/servers/mirror.ts';
import { hasPostgres } from '../../../support/servers/postgres.ts';
import { afterEachTidy, later } from '../../../support/stores.ts';

afterEachTidy();

const writer = { user: null, node: null, name: null, timeMs: 0 };
const RESET: FeedChange = { type: 'reset' };
const begins = (space: string): FeedChange => ({ type: 'listing-begins', space });
const ends = (space: string): FeedChange => ({ type: 'listing-ends', space });
const set = (space: string, key: string, n = 0): FeedChange => ({
  type: 'set',
  space,
  key,
  valueType: 'map',
  value: { n },
  writer,
});

interface Step {
  readonly changes: FeedChange[];
  readonly isCaughtUp?: boolean;
  readonly position?: string;
  readonly before?: () => Promise<unknown>;
}

/** Each opening of the feed delivers the next list of batches, and then ends. */
function scripted(...sessions: Step[][]) {
  const [froms, acknowledged]: [unknown[], string[]] = [[], []];
  async function* feed(_: string, { from }: FeedOptions) {
    froms.push(typeof from === 'function' ? await from() : from);
    for (const { changes, isCaughtUp = false, position = 'p', before } of sessions.shift() ?? []) {
      await before?.();
      yield { changes, isCaughtUp, position, ack: async () => acknowledged.push(position) > 0 };
    }
  }
  return { feed: feed as unknown as MirrorSource['feed'], froms, acknowledged };
}

/** Runs a new mirror, as after a crash. */
const deliver = (to: string, ...steps: Step[]): Promise<void> =>
  mirror(scripted(steps), { to, collections: ['t'], logger: QUIET });

async function keysIn(sql: Sql): Promise<string[]> {
  const rows = await sql<{ line: string }>(
    `SELECT space || ' t/' || id AS line FROM hearsay.t UNION ALL SELECT space || ' ' || key FROM hearsay.other_keys`,
  );
  return rows.map(({ line }) => line).sort();
}

/** The simplest correct consumer: it forgets a space when its listing begins. */
function apply(lines: Set<string>, change: FeedChange): void {
  if (change.type === 'reset') lines.clear();
  else if (change.type === 'set') lines.add(`${change.space} ${change.key}`);
  else if ('key' in change) lines.delete(`${change.space} ${change.key}`);
  else if (change.type !== 'listing-ends')
    for (const line of lines) if (line.startsWith(`${change.space} `)) lines.delete(line);
}

describe.skipIf(!hasPostgres)('the batches of a feed', () => {
  const newDatabase = withPostgres();

  test('a space keeps its rows while it is listed again, also across a crash', async () => {
    const { to, sql } = await newDatabase();
    await deliver(to, {
      changes: [RESET, set('a', 't/1'), set('a', 't/2'), set('a', 'k'), set('b', 't/1')],
      isCaughtUp: true,
    });
    await deliver(to, { changes: [begins('a')] }, { changes: [set('a', 't/1')] });
    expect(await keysIn(sql)).toEqual(['a k', 'a t/1', 'a t/2', 'b t/1']);
    await deliver(to, { changes: [set('a', 't/3'), ends('a')] });
    expect(await keysIn(sql)).toEqual(['a t/1', 'a t/3', 'b t/1']);
  });

  test('a reset removes the spaces that it did not list, once the feed has caught up', async () => {
    const { to, sql } = await newDatabase();
    await deliver(to, { changes: [RESET, set('a', 't/1'), set('b', 't/1')], isCaughtUp: true });
    await deliver(to, { changes: [RESET, begins('a'), set('a', 't/1'), ends('a')] });
    expect(await keysIn(sql)).toEqual(['a t/1', 'b t/1']);
    expect(await sql('SELECT is_loaded FROM hearsay.mirror_state')).toEqual([{ is_loaded: false }]);
    await deliver(to, { changes: [], isCaughtUp: true });
    expect(await keysIn(sql)).toEqual(['a t/1']);
    expect(await sql('SELECT is_loaded FROM hearsay.mirror_state')).toEqual([{ is_loaded: true }]);
  });

  test(`random changes, cut into random batches and runs, give what applying them in order gives (seed ${SEED})`, async () => {
    const { to, sql } = await newDatabase();
    const random = new Random(SEED);
    const model = new Set<string>();
    await deliver(to, { changes: [RESET], isCaughtUp: true });
    for (let round = 0; round < 8; round++) {
      const changes: FeedChange[] = round % 4 === 3 ? [RESET] : [];
      const listing = new Set<string>();
      for (let i = 0; i < 40; i++) {
        const [space, key] = [random.pick(['a', 'b', 'c']), random.pick(['t/1', 't/2', 't/3', 'x', 'y'])];
        const type = random.weighted({ set: 7, delete: 2, begin: 1, end: 2 });
        if (type === 'set') changes.push(set(space, key, i));
        else if (type === 'delete') changes.push({ type, space, key, writer });
        else if (type === 'end') changes.push(listing.delete(space) ? ends(space) : { type: 'space-deleted', space });
        else {
          changes.push(begins(space));
          listing.add(space);
        }
      }
      for (const change of changes) apply(model, change);
      changes.push(...Array.from(listing, ends));
      while (changes.length > 0)
        await deliver(to, ...[0, 1, 2].map(() => ({ changes: changes.splice(0, 1 + random.int(12)) })));
      await deliver(to, { changes: [], isCaughtUp: true });
      expect(await keysIn(sql)).toEqual([...model].sort());
    }
  });

  test('an unreadable key loses its row and is reported, until its space is deleted', async () => {
    const { to, sql } = await newDatabase();
    await deliver(
      to,
      { changes: [RESET, set('a', 't/1')] },
      { changes: [{ type: 'unreadable', space: 'a', key: 't/1', reason: 'too large', writer }] },
    );
    expect(await keysIn(sql)).toEqual([]);
    expect(await sql('SELECT key, reason FROM hearsay.mirror_problems')).toEqual([{ key: 't/1', reason: 'too large' }]);
    await deliver(to, { changes: [{ type: 'space-deleted', space: 'a' }] });
    expect(await sql('SELECT * FROM hearsay.mirror_problems')).toEqual([]);
  });

  test('with once, a mirror that stops before it has caught up fails', async () => {
    const { to } = await newDatabase();
    const stopped = mirror(scripted([{ changes: [RESET] }]), { to, once: true, logger: QUIET });
    await expect(stopped).rejects.toMatchObject({ code: 'Cancelled' });
  });

  test('a process that was paused while another one wrote cannot write, and continues from the new position', async () => {
    const { to, sql } = await newDatabase();
    const takeOver = (): Promise<void> => deliver(to, { changes: [set('a', 't/1', 2)], position: 'new' });
    await deliver(to, { changes: [RESET], position: 'first' });
    const paused = scripted([{ changes: [set('a', 't/1', 1)], position: 'old', before: takeOver }], []);
    await mirror(paused, { to, collections: ['t'], logger: QUIET });
    expect(await sql('SELECT n FROM hearsay.t')).toEqual([{ n: 2 }]);
    expect(paused).toMatchObject({ froms: ['first', 'new'], acknowledged: [] });
  });

  test('a batch whose transaction is cut leaves neither rows nor its position, and is not acknowledged', async () => {
    const { to, sql } = await newDatabase();
    await deliver(to, { changes: [RESET], position: 'first' });
    const report = new pg.Client(to);
    await report.connect();
    later(() => report.end());
    await report.query('BEGIN; LOCK hearsay.t');
    const source = scripted([{ changes: [set('a', 'k'), set('a', 't/1')], position: 'second' }], []);
    const { done } = startMirror(source, { to, collections: ['t'] });
    const waiting = "FROM pg_stat_activity WHERE wait_event_type = 'Lock'";
    await eventually(async () => expect(await sql(`SELECT pg_terminate_backend(pid) ${waiting}`)).toHaveLength(1));
    await done;
    await report.query('COMMIT');
    expect(await keysIn(sql)).toEqual([]);
    expect(source).toMatchObject({ froms: ['first', 'first'], acknowledged: [] });
  });
});
