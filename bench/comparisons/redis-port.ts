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
import { findRedis, withRedis } from './redis-server.ts';

const COMMANDS = ['SET', 'GET', 'INCR', 'HSET', 'SADD'];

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
    for (const command of COMMANDS)
      yield rowOf({ name: `${command}, pipelines of ${pipeline}`, unit: 'commands/s' }, command, ours, [
        'Redis',
        theirs,
      ]);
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
  const flags = `-h 127.0.0.1 -p ${port} -c 50 -n ${count} -P ${pipeline} -r 100000 -t ${COMMANDS.join()} --csv`;
  const { stdout } = await promisify(execFile)(client, flags.split(' '));
  return Object.fromEntries(
    Array.from(stdout.matchAll(/^"(\w+)","([\d.]+)"/gm), ([, name, perS]) => [name, Number(perS)]),
  );
}
