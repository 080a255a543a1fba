/** Members in processes of their own (member-child.ts), which can be killed, paused and partitioned. Needs `afterEachTidy`. */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { buildSync } from 'esbuild';
import { generateKey } from '../../../src/index.ts';
import type { Event, tasks } from './member-child.ts';
import { type Proxy, startProxy } from '../network/proxy.ts';
import { later, temporaryDir } from '../stores.ts';

export const THIS_BUILD = new URL('../../../dist/node/index.js', import.meta.url).href;
export const KEY = generateKey().text();

type Tasks = typeof tasks;

/** A member that reaches the others only through proxies, one for each pair. */
export class Member {
  readonly name: string;
  readonly dir = temporaryDir();
  readonly inbound: Proxy[] = [];
  readonly outbound: Proxy[] = [];
  id = '';
  port = 0;
  readonly #setting: Setting;
  #child!: ChildProcess;
  #askedCount = 0;
  readonly #answers = new Map<number, (result: unknown, error?: string) => void>();

  constructor(name: string, setting: Setting) {
    this.name = name;
    this.#setting = setting;
  }

  /** `own` has more options for `open`. */
  async start(library = THIS_BUILD, own: object = {}): Promise<void> {
    const { script, recorder, nowhere, options: more } = this.#setting;
    const peers = { join: this.outbound.map(({ url }) => url), addresses: [nowhere] };
    const options = { dir: this.dir, name: this.name, key: KEY, listen: { port: 0, host: '127.0.0.1' }, ...peers };
    const child = fork(script, [
      library,
      JSON.stringify({ ...options, discovery: 'none', pace: { roundDelayMs: 20 }, ...more, ...own }),
    ]);
    this.#child = child;
    later(() => child.kill('SIGKILL'));
    child.on('message', ([number, result, error]: [number | 'event', unknown, string?]) => {
      if (number === 'event') recorder.take(result as Event);
      else this.#answers.get(number)?.(result, error);
    });
    child.on('exit', (code) => {
      if (code !== null) recorder.errors.push(`${this.name} exited with ${code}`);
      for (const answer of this.#answers.values()) answer(null, `${this.name} has ended`);
    });
    await this.#answer(0);
    this.port = await this.ask('port');
    for (const proxy of this.inbound) proxy.targetPort = this.port;
    this.mend();
    this.id = (await this.ask('look')).node;
  }

  ask<Name extends keyof Tasks>(name: Name, ...args: Parameters<Tasks[Name]>) {
    const number = ++this.#askedCount;
    this.#child.send([number, name, ...args], (error) => {
      if (error !== null) this.#answers.get(number)?.(null, `${this.name} has ended`);
    });
    return this.#answer(number) as Promise<Awaited<ReturnType<Tasks[Name]>>>;
  }

  #answer(number: number): Promise<unknown> {
    return new Promise((resolve, reject) => {
      this.#answers.set(number, (result, error) => (error === undefined ? resolve(result) : reject(new Error(error))));
    });
  }

  signal(signal: 'SIGSTOP' | 'SIGCONT'): void {
    this.#child.kill(signal);
  }

  async kill(): Promise<void> {
    const ended = once(this.#child, 'close');
    this.#child.kill('SIGKILL');
    await ended;
    // Another process may get its port.
    for (const proxy of this.inbound) proxy.cut();
  }

  /** Empties the directory of a member that is not running. */
  wipe(): Promise<void> {
    return rm(this.dir, { recursive: true });
  }

  /** Returns a URL for leaves, which stays the same over restarts. Call it before `start`. */
  async entrance(): Promise<string> {
    const proxy = await cutProxy();
    this.inbound.push(proxy);
    return proxy.url;
  }

  mend(): void {
    for (const proxy of this.inbound) proxy.mend();
  }
}

/** Takes what the members report. */
export interface Recorder {
  readonly errors: string[];
  take(event: Event): void;
}

interface Setting {
  readonly script: string;
  readonly recorder: Recorder;
  /** More options for `open`. */
  readonly options: object;
  /** The address that members advertise. It refuses every connection. */
  readonly nowhere: string;
}

async function cutProxy(): Promise<Proxy> {
  const proxy = await startProxy(0);
  later(() => proxy.close());
  proxy.cut();
  return proxy;
}

/** Returns members that are not started yet. Each dials the earlier ones. */
export async function wireMembers(
  names: readonly string[],
  recorder: Recorder,
  options: object = {},
): Promise<Member[]> {
  const script = join(temporaryDir(), 'member-child.mjs');
  const entryPoints = [fileURLToPath(new URL('./member-child.ts', import.meta.url))];
  buildSync({ entryPoints, outfile: script, platform: 'node', format: 'esm', target: 'node20' });
  const setting = { script, recorder, options, nowhere: (await cutProxy()).url };
  const members = names.map((name) => new Member(name, setting));
  for (const [i, member] of members.entries()) {
    for (const earlier of members.slice(0, i)) {
      const proxy = await cutProxy();
      earlier.inbound.push(proxy);
      member.outbound.push(proxy);
    }
  }
  return members;
}
