/** The `hearsay` command on a machine of an isolated LAN (lan.ts), with TLS. `Lan.stop` ends its processes. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import type { Finding } from '../../../src/api/diagnosis/diagnosis.ts';
import type { Lan } from './lan.ts';
import type { Certificates } from './mkcert.ts';

const PROGRAM = fileURLToPath(new URL('../../../dist/bin/hearsay.js', import.meta.url));

export interface LanMemberOptions {
  readonly dir: string;
  /** The cluster key, as text. Omit it after the first start. */
  readonly key?: string;
  /** They must cover `localhost`, which the commands use. */
  readonly certificates: Certificates;
  /** The directory in which commands run. */
  readonly cwd?: string;
}

export class LanMember {
  readonly name: string;
  /** What the node has written to standard error, in all its runs. */
  log = '';
  readonly #lan: Lan;
  readonly #options: LanMemberOptions;
  #running: { readonly pid: number; readonly ended: Promise<unknown> } | undefined;

  /** `name` is the machine's name in `lan`. */
  constructor(lan: Lan, name: string, options: LanMemberOptions) {
    this.#lan = lan;
    this.name = name;
    this.#options = options;
  }

  #words(args: readonly string[], variables: readonly string[] = []): string[] {
    const trust = `NODE_EXTRA_CA_CERTS=${this.#options.certificates.authority}`;
    const env = ['env', `--chdir=${this.#options.cwd ?? '.'}`, trust, 'HEARSAY_URL=https://localhost:7717'];
    return [...env, ...variables, process.execPath, PROGRAM, ...args];
  }

  /** Runs `hearsay start --lan` with further flags. Resolves to its first line of JSON, once it listens. */
  async start(flags: readonly string[], key = this.#options.key): Promise<{ readonly app?: string }> {
    const { dir, certificates } = this.#options;
    const tls = ['--tls-cert', certificates.cert, '--tls-key', certificates.key];
    const args = ['start', '--lan', '--json', '--pace', 'fast', '--dir', dir, '--name', this.name, ...tls, ...flags];
    const variables = key === undefined ? [] : [`HEARSAY_KEY=${key}`];
    const [program, ...words] = this.#lan.commandOn(this.name, this.#words(args, variables));
    const child = spawn(program, words, { stdio: ['ignore', 'pipe', 'pipe'] });
    child.stderr.on('data', (data: Buffer) => void (this.log += data.toString()));
    const ended = once(child, 'close');
    const [line] = await Promise.race([once(createInterface(child.stdout), 'line'), ended]);
    if (typeof line !== 'string') throw new Error(`${this.name} has ended: ${this.log}`);
    const introduction = JSON.parse(line) as { readonly pid: number; readonly app?: string };
    this.#running = { pid: introduction.pid, ended };
    return introduction;
  }

  /** Ends the node. To imitate a power failure, unplug the machine first, so that it closes no connection. */
  async stop(signal: 'KILL' | 'TERM' = 'KILL'): Promise<void> {
    const running = this.#running;
    if (running === undefined) return;
    this.#running = undefined;
    await this.#lan.run(this.name, ['kill', `-${signal}`, String(running.pid)]);
    await running.ended;
  }

  /** Runs a command against this machine's node, and returns its output. Rejects if it fails. */
  run(...args: readonly string[]): Promise<string> {
    return this.#lan.run(this.name, this.#words(args));
  }

  /** Returns the link of a new invitation. */
  async invite(): Promise<string> {
    return (JSON.parse(await this.run('invite', '--app', '--json')) as { url: string }).url;
  }

  /** Returns the JSON at a path of the API. It is cheaper than a command, so use it for polling. */
  async get<Result>(path: string): Promise<Result> {
    const { dir, certificates } = this.#options;
    const token = readFileSync(join(dir, 'owner.token'), 'utf8').trim();
    const curl = ['curl', '-sS', '--noproxy', '*', '--cacert', certificates.authority, '--oauth2-bearer', token];
    return JSON.parse(await this.#lan.run(this.name, [...curl, `https://localhost:7717${path}`])) as Result;
  }

  /** Returns the findings of one check of `doctor`. */
  async findings(check: string): Promise<Finding[]> {
    return (await this.get<{ items: Finding[] }>('/v1/doctor')).items.filter((each) => each.check === check);
  }
}
