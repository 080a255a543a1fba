/** A Redis that the bench starts and ends, with a directory of its own. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { findProgram } from '../test/support/tools.ts';
import { withDirectory } from './harness.ts';

export const findRedis = (): string | undefined => findProgram(process.env['REDIS_SERVER'], 'redis-server');

const FLAGS: readonly string[] = [
  // A write is on the disk before it is answered; no snapshots besides.
  ...['--appendonly', 'yes', '--appendfsync', 'always', '--save', ''],
  // A replica is served at once, instead of 5 s later together with others.
  ...['--repl-diskless-sync-delay', '0'],
  ...['--bind', '127.0.0.1'],
];

/** Runs `work` with a new server that listens at the path `socket`, and on `port` unless that is 0. It is ended afterwards. */
export function withRedis<Result>(
  command: string,
  port: number,
  work: (socket: string) => Promise<Result>,
): Promise<Result> {
  return withDirectory(async (dir) => {
    const socket = `${dir}/socket`;
    const flags = [...FLAGS, '--dir', dir, '--unixsocket', socket, '--port', String(port)];
    const server = spawn(command, flags, { stdio: ['ignore', 'pipe', 'inherit'] });
    const ended = once(server, 'exit');
    // Asked to end, it refuses while it writes its first log.
    const kill = (): void => void server.kill('SIGKILL');
    // Also when the bench is interrupted: before its directory goes.
    process.prependOnceListener('exit', kill);
    try {
      await ready(server);
      return await work(socket);
    } finally {
      process.off('exit', kill);
      kill();
      await ended;
    }
  });
}

function ready(server: ChildProcess): Promise<void> {
  return new Promise((resolve, reject) => {
    let said = '';
    server.stdout?.on('data', (data: Buffer) => {
      said += data.toString();
      if (said.includes('eady to accept connections')) resolve();
    });
    server.once('exit', () => reject(new Error(`redis-server has ended: ${said}`)));
  });
}
