/** Runs `redis-benchmark` with 50 clients against the Redis port, and against Redis with `appendfsync always`. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { findProgram } from '../../test/support/tools.ts';
import {
  type Effort,
  type Figures,
  type Group,
  inTurns,
  type Row,
  rowOf,
  withChildren,
  withDirectory,
} from '../harness/harness.ts';
import { PEER, startRedisPort, stop } from '../harness/peer.ts';
import { freePort } from './redis.ts';
import { RedisClient } from './redis-client.ts';
import { findRedis, withRedis } from './redis-server.ts';

const KEY_COUNT = 100_000;

interface Workload {
  readonly name: string;
  /** `redis-benchmark` replaces `__rand_int__` with 12 digits. */
  readonly command: string;
  /** All of its keys are written first. */
  readonly isFilled?: true;
}

/** They run in this order on one server. */
const WORKLOADS: readonly Workload[] = [
  { name: 'SET', command: 'SET key:__rand_int__ xxx' },
  { name: 'GET, most keys missing', command: 'GET key:__rand_int__' },
  { name: 'GET, keys exist', command: 'GET stored:__rand_int__', isFilled: true },
  { name: 'INCR', command: 'INCR counter:__rand_int__' },
  { name: 'HSET', command: 'HSET hash element:__rand_int__ xxx' },
  { name: 'SADD', command: 'SADD set element:__rand_int__' },
  { name: 'SET with EX, 1 kB', command: `SET session:__rand_int__ ${'x'.repeat(1_000)} EX 3600` },
];

export const redisPort: Group = { name: 'redis-port', run };

async function* run({ isQuick, rounds }: Effort): AsyncGenerator<Row> {
  const [server, client] = [findRedis(), findProgram('redis-benchmark')];
  if (server === undefined || client === undefined) {
    process.stderr.write('redis-port: not measured, it needs redis-server and redis-benchmark.\n');
    return;
  }
  for (const pipeline of [1, 16]) {
    const measure = (port: number): Promise<Figures> => benchmark(client, port, isQuick ? 5_000 : 30_000, pipeline);
    const { ours, theirs } = await inTurns(rounds, {
      ours: () => withMember(measure),
      theirs: () => freePort().then((port) => withRedis(server, port, () => measure(port))),
    });
    for (const { name } of WORKLOADS)
      yield rowOf({ name: `${name}, pipelines of ${pipeline}`, unit: 'commands/s' }, name, ours, ['Redis', theirs]);
  }
}

const withMember = (measure: (port: number) => Promise<Figures>): Promise<Figures> =>
  withDirectory((dir) =>
    withChildren(async (spawn) => {
      const node = spawn(PEER);
      const figures = await measure(await node.call(startRedisPort, dir));
      await node.call(stop);
      return figures;
    }),
  );

/** Returns the commands per second, by name. */
async function benchmark(client: string, port: number, count: number, pipeline: number): Promise<Figures> {
  const figures: Record<string, number> = {};
  for (const { name, command, isFilled } of WORKLOADS) {
    if (isFilled) await fill(port, count);
    const flags = `-h 127.0.0.1 -p ${port} -c 50 -n ${count} -P ${pipeline} -r ${isFilled ? count : KEY_COUNT} --csv`;
    const { stdout } = await promisify(execFile)(client, `${flags} ${command}`.split(' '));
    figures[name] = Number(/^"[^"]+","([\d.]+)"/m.exec(stdout)?.[1]);
  }
  return figures;
}

/** Writes every key that `stored:__rand_int__` can stand for. */
async function fill(port: number, count: number): Promise<void> {
  const client = new RedisClient(port);
  const keys = Array.from({ length: count }, (_, at) => `stored:${String(at).padStart(12, '0')}`);
  while (keys.length > 0) await client.ask('MSET', ...keys.splice(0, 1_000).flatMap((key) => [key, 'xxx']));
  client.end();
}
