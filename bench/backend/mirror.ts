/**
 * Measures the change feed and the mirror in Postgres. Members, consumers and Postgres are separate processes, and consumers
 * use HTTP. The latency is from before a write on one of three members, to a consumer at another. The first load reads from
 * a single member, and is compared with batched INSERTs of the same rows.
 */
import { hasPostgres, type Postgres, startPostgres } from '../../test/support/servers/postgres.ts';
import {
  type Effort,
  type Figures,
  type Group,
  inChild,
  inTurns,
  type Row,
  rowOf,
  withChildren,
  withDirectory,
  within,
} from '../harness/harness.ts';
import * as tasks from './mirror-tasks.ts';

const { MIRROR_TASKS } = tasks;
const MEMBER_COUNT = 3;
const SPACE_COUNT = 10;
const CHANGED_COUNT = 100;

export const mirror: Group = { name: 'mirror', run };
export const feed: Group = { name: 'feed', run: resuming };

/** One member restarts before each session, so no space is loaded. */
async function* resuming({ isQuick, sizes }: Effort): AsyncGenerator<Row> {
  const count = sizes.spaces ?? (isQuick ? 2_000 : 100_000);
  const [first, idle, changed] = await withDirectory((dir) =>
    withChildren(async (spawn) => {
      const member = spawn(MIRROR_TASKS);
      const session = async (): Promise<Figures> => {
        await member.call(tasks.stop);
        await member.call(tasks.start, { dir });
        return member.call(tasks.catchUp);
      };
      await member.call(tasks.start, { dir });
      await member.call(tasks.enable, 1);
      await member.call(tasks.createSpaces, count, 3);
      const before = [await session(), await session()] as const;
      await member.call(tasks.changeSpaces, CHANGED_COUNT);
      return [...before, await session()] as const;
    }),
  );
  yield rowOf({ name: `a new feed lists ${count} spaces`, unit: 'ms' }, 'ms', first);
  yield rowOf({ name: 'it resumes, and no space has changed', unit: 'ms' }, 'ms', idle);
  const name = `it resumes, and ${CHANGED_COUNT} spaces have changed`;
  yield rowOf({ name, unit: 'ms' }, 'ms', changed);
  yield rowOf({ name: `${name}: delivered`, unit: 'keys', limit: { atMost: CHANGED_COUNT } }, 'keyCount', changed);
  yield rowOf({ name: `${name}: loaded afterwards`, unit: 'spaces' }, 'loaded', changed);
}

async function* run({ isQuick, rounds, sizes }: Effort): AsyncGenerator<Row> {
  if (!hasPostgres) return yield rowOf({ name: 'mirror', unit: '' }, '', new Error('Postgres is not installed.'));
  const postgres = await startPostgres();
  // Also if the bench is interrupted.
  const stop = (): void => void postgres.stop();
  process.once('exit', stop);
  try {
    const writeCount = isQuick ? 30 : 200;
    const to = (): Promise<string> => postgres.createDatabase();
    const { consumer, table } = await inTurns(rounds, {
      consumer: () => latency(writeCount),
      table: async () => latency(writeCount, await to()),
    });
    yield rowOf({ name: 'a write reaches a feed consumer, p50', unit: 'ms', limit: { atMost: 50 } }, 'p50', consumer);
    yield rowOf({ name: 'a write reaches a feed consumer, p99', unit: 'ms' }, 'p99', consumer);
    yield rowOf({ name: 'a write reaches Postgres, p50', unit: 'ms', limit: { atMost: 250 } }, 'p50', table);
    yield rowOf({ name: 'a write reaches Postgres, p99', unit: 'ms' }, 'p99', table);

    const count = sizes.records ?? (isQuick ? 5_000 : 100_000);
    for (const perSpace of [5_000, 50]) {
      const { ours, theirs } = await firstLoad(postgres, count, perSpace, rounds);
      const name = `first load of the mirror, ${perSpace} rows per space`;
      yield rowOf({ name, unit: 'rows/s', limit: { atLeast: 1 / 3 } }, 'perS', ours, ['batched INSERTs', theirs]);
      yield rowOf({ name: `${name}: the mirror's peak memory`, unit: 'MB' }, 'peakMb', ours);
      yield rowOf({ name: `${name}: the mirror's CPU per row`, unit: 'µs' }, 'cpuUs', ours);
      yield rowOf({ name: `${name}: the member's CPU per row`, unit: 'µs' }, 'memberCpuUs', ours);
    }
  } finally {
    process.off('exit', stop);
    await postgres.stop();
  }
}

/** Without `to`, it measures a consumer of the feed. */
const latency = (count: number, to?: string): Promise<Figures> =>
  withDirectory((dir) =>
    withChildren(async (spawn) => {
      const [writer, observer] = [spawn(MIRROR_TASKS), spawn(MIRROR_TASKS)];
      const others = Array.from({ length: MEMBER_COUNT - 1 }, () => spawn(MIRROR_TASKS));
      const join = [await writer.call(tasks.start, { dir: `${dir}/writer` })];
      let address = '';
      for (const [i, other] of others.entries()) {
        address = await other.call(tasks.start, { dir: `${dir}/${i}`, join });
        await within('the first sync', other.call(tasks.synced));
      }
      await writer.call(tasks.initAgreement);
      await writer.call(tasks.enable, MEMBER_COUNT);
      await within('placement', Promise.all([writer, ...others].map((each) => each.call(tasks.settled, MEMBER_COUNT))));
      if (to === undefined) await within('opening the feed', observer.call(tasks.observeFeed, address, count));
      else {
        await within('starting the mirror', spawn(MIRROR_TASKS).call(tasks.startMirror, address, to));
        await observer.call(tasks.observeTable, to, count);
      }
      await writer.call(tasks.writePaced, count, SPACE_COUNT);
      return (await within('the delivery', observer.call(tasks.observed))) ?? {};
    }),
  );

const firstLoad = (postgres: Postgres, count: number, perSpace: number, rounds: number) =>
  withDirectory((dir) =>
    withChildren(async (spawn) => {
      const member = spawn(MIRROR_TASKS);
      await member.call(tasks.start, { dir });
      await member.call(tasks.enable, 1);
      await member.call(tasks.fillSpaces, count, perSpace);
      // After a restart, no space is loaded.
      await member.call(tasks.stop);
      const address = await member.call(tasks.start, { dir });
      let round = 0;
      return inTurns(rounds, {
        theirs: async () => inChild(MIRROR_TASKS, tasks.insertRows, await postgres.createDatabase(), count, perSpace),
        async ours() {
          const [to, beginMs] = [await postgres.createDatabase(), await member.call(tasks.cpuMs)];
          const figures = await inChild(MIRROR_TASKS, tasks.loadMirror, address, to, `mirror-${++round}`, count);
          return { ...figures, memberCpuUs: (1_000 * ((await member.call(tasks.cpuMs)) - beginMs)) / count };
        },
      });
    }),
  );
