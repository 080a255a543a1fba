/** Starts a real PgBouncer in transaction mode, on a free loopback port. It stops after the test. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { freePort } from '../network/ports.ts';
import { user } from './postgres.ts';
import { later, temporaryDir, until } from '../stores.ts';
import { findTool } from '../tools.ts';

const program = findTool('pgbouncer');

export const hasPgBouncer = program !== undefined;

/** Returns the URL of the database `to` through it, with the password `right`. */
export async function startPgBouncer(to: string, authType: 'md5' | 'scram-sha-256'): Promise<string> {
  const [dir, port, target] = [temporaryDir(), await freePort(), new URL(to)];
  const settings = [
    '[databases]',
    `app = host=127.0.0.1 port=${target.port} dbname=${target.pathname.slice(1)}`,
    '[pgbouncer]',
    'listen_addr = 127.0.0.1',
    `listen_port = ${port}`,
    'unix_socket_dir =',
    'pool_mode = transaction',
    `auth_type = ${authType}`,
    'auth_file = users',
  ];
  chmodSync(dir, 0o755);
  writeFileSync(join(dir, 'users'), '"postgres" "right"\n');
  writeFileSync(join(dir, 'settings'), `${settings.join('\n')}\n`);
  const child = spawn(program as string, ['settings'], { ...user, cwd: dir, stdio: ['ignore', 'ignore', 'pipe'] });
  const closed = once(child, 'close');
  later(() => (child.kill('SIGKILL'), closed));
  let log = '';
  child.stderr.setEncoding('utf8').on('data', (text: string) => (log += text));
  await Promise.race([until(() => log.includes('process up') || child.exitCode !== null), closed]);
  if (child.exitCode === null) return `postgres://postgres:right@127.0.0.1:${port}/app`;
  await closed;
  if (log.includes('in use')) return startPgBouncer(to, authType);
  throw new Error(`PgBouncer did not start:\n${log}`);
}
