/**
 * Starts a real Postgres on a free loopback port, with all its files in a temporary directory.
 *
 * Postgres refuses to run as root, so under root it runs as `nobody`. `POSTGRES_BIN` names the program `postgres` if it is
 * neither on the path nor where Debian installs it. Creating a server takes about a second, and a database much less: start
 * one server for a test file, and call `createDatabase` in each test.
 */
import { type ChildProcess, execFile, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chownSync, existsSync, mkdtempSync, readdirSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import pg from 'pg';
import { freePort } from '../network/ports.ts';
import { findTool } from '../tools.ts';

const DEBIAN = '/usr/lib/postgresql';
const NOBODY = 65_534;
/** Another process may take the port before the first start, and killed backends hold the shared memory for a moment. */
const ATTEMPTS_MAX = 20;
const SETTINGS = [
  'listen_addresses=127.0.0.1',
  'unix_socket_directories=',
  'dynamic_shared_memory_type=mmap',
  'jit=off',
];

const program = findTool(
  process.env['POSTGRES_BIN'],
  'postgres',
  ...(existsSync(DEBIAN) ? readdirSync(DEBIAN) : []).map((version) => join(DEBIAN, version, 'bin/postgres')),
);
/** The options of `spawn` for a server that refuses to run as root. */
export const user = process.getuid?.() === 0 ? { uid: NOBODY, gid: NOBODY } : undefined;

/** For `describe.skipIf(!hasPostgres)`. Under CI, importing this file fails without Postgres. */
export const hasPostgres = program !== undefined;

/** The caller must call `stop`, in `afterAll` or `onTestFinished`. */
export async function startPostgres(): Promise<Postgres> {
  const postgres = new Postgres();
  try {
    await postgres.create();
  } catch (error) {
    await postgres.stop();
    throw error;
  }
  return postgres;
}

export class Postgres {
  readonly #bin = dirname(realpathSync(program as string));
  readonly #dir = mkdtempSync(join(tmpdir(), 'hearsay-postgres-'));
  readonly #options = { ...user, cwd: this.#dir, env: { PATH: process.env['PATH'], LC_ALL: 'C' } };
  #port = 0;
  #child: ChildProcess | undefined;
  #log = '';
  #databaseCount = 0;

  /** The database `postgres`, as the superuser, who needs no password. It stays the same after a restart. */
  get url(): string {
    return this.#urlOf('postgres');
  }

  get port(): number {
    return this.#port;
  }

  /** What the server has logged so far. */
  log(): string {
    return this.#log;
  }

  /** Called by `startPostgres`. */
  async create(): Promise<void> {
    if (user !== undefined) chownSync(this.#dir, user.uid, user.gid);
    const args = ['-D', 'data', '-U', 'postgres', '-A', 'trust', '-E', 'UTF8', '--no-locale', '--no-sync'];
    await this.run('initdb', ...args);
    await this.start();
  }

  /** Creates an empty database, and returns its URL. */
  async createDatabase(): Promise<string> {
    const name = `test_${++this.#databaseCount}`;
    await this.query(`CREATE DATABASE ${name}`);
    return this.#urlOf(name);
  }

  /** Runs one statement on a connection of its own, and returns the rows. */
  async query<Row = Record<string, unknown>>(text: string, values: unknown[] = [], url = this.url): Promise<Row[]> {
    const client = new pg.Client(url);
    // A lost connection also rejects the query.
    client.on('error', () => {});
    await client.connect();
    try {
      return (await client.query(text, values)).rows as Row[];
    } finally {
      await client.end();
    }
  }

  /** Runs a program such as `pg_dump` in the server's directory. Rejects if it fails. */
  async run(name: string, ...args: string[]): Promise<void> {
    await promisify(execFile)(findTool(join(this.#bin, name), name) ?? name, args, this.#options);
  }

  /** Starts the server again after `kill`, on the same port. Resolves when it has recovered and accepts connections. */
  async start(): Promise<void> {
    const isFirst = this.#port === 0;
    for (let attempt = 1; ; attempt++) {
      if (isFirst) this.#port = await freePort();
      const logged = this.#log.length;
      if (await this.#spawn()) return;
      if (attempt === ATTEMPTS_MAX || !/(already|still) in use/.test(this.#log.slice(logged))) {
        throw new Error(`Postgres did not start:\n${this.#log}`);
      }
    }
  }

  /** Kills the server and all its backends with SIGKILL. */
  async kill(): Promise<void> {
    await this.#end((child) => {
      // Each backend has a process group of its own. A stopped server starts no more of them.
      child.kill('SIGSTOP');
      for (const pid of childrenOf(child.pid as number)) process.kill(pid, 'SIGKILL');
      child.kill('SIGKILL');
    });
  }

  /** Stops the server and removes its files. */
  async stop(): Promise<void> {
    await this.#end((child) => child.kill('SIGQUIT'));
    rmSync(this.#dir, { recursive: true, force: true });
  }

  async #end(signal: (child: ChildProcess) => void): Promise<void> {
    const child = this.#child;
    if (child === undefined) return;
    // The backends share the server's stderr, so `close` also waits for them.
    const closed = once(child, 'close');
    signal(child);
    await closed;
  }

  #spawn(): Promise<boolean> {
    const args = ['-D', 'data', '-p', String(this.#port), ...SETTINGS.flatMap((setting) => ['-c', setting])];
    const child = spawn(join(this.#bin, 'postgres'), args, { ...this.#options, stdio: ['ignore', 'ignore', 'pipe'] });
    this.#child = child;
    const logged = this.#log.length;
    return new Promise((resolve, reject) => {
      child.once('error', reject).once('close', () => {
        this.#child = undefined;
        resolve(false);
      });
      child.stderr.setEncoding('utf8').on('data', (text: string) => {
        this.#log += text;
        if (this.#log.includes('ready to accept connections', logged)) resolve(true);
      });
    });
  }

  #urlOf(database: string): string {
    return `postgres://postgres@127.0.0.1:${this.#port}/${database}`;
  }
}

function childrenOf(parent: number): number[] {
  return execFileSync('ps', ['-A', '-o', 'pid=,ppid='], { encoding: 'utf8' })
    .split('\n')
    .map((line) => line.trim().split(/\s+/).map(Number))
    .flatMap(([pid, ppid]) => (ppid === parent ? [pid as number] : []));
}
