/**
 * Machines on an isolated LAN (lan.ts) that run the real command, as their owner would: each has a home directory, and its node has the
 * default port and data directory. The test reaches a node's HTTP port through a relay on its own loopback.
 */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { Client } from '../../../src/api/client/index.ts';
import { generateKey } from '../../../src/index.ts';
import { Lan } from './lan.ts';

const COMMAND = fileURLToPath(new URL('../../../dist/bin/hearsay.js', import.meta.url));

export interface Said {
  readonly code: number;
  readonly out: string;
  readonly err: string;
}

export class House {
  readonly key = generateKey().text();
  readonly root = mkdtempSync(join(tmpdir(), 'hearsay-house-'));
  readonly lan: Lan;
  readonly machines: readonly Machine[];

  private constructor(lan: Lan, names: readonly string[]) {
    this.lan = lan;
    // A script without an extension, so that hints name it `hearsay`, as after an installation.
    mkdirSync(join(this.root, 'bin'));
    const script = `#!${process.execPath}\nimport(${JSON.stringify(COMMAND)});\n`;
    writeFileSync(join(this.root, 'bin', 'hearsay'), script, { mode: 0o755 });
    this.machines = names.map((name) => new Machine(this, name));
  }

  /** The machines have the addresses 10.77.0.1, .2, and so on. */
  static async build(names: readonly string[]): Promise<House> {
    const house = new House(await Lan.start(names), names);
    await Promise.all(house.machines.map((machine) => machine.listening));
    return house;
  }

  async end(): Promise<void> {
    for (const machine of this.machines) machine.relay.close();
    await this.lan.stop();
    rmSync(this.root, { recursive: true, force: true, maxRetries: 5 });
  }
}

export class Machine {
  readonly name: string;
  readonly home: string;
  readonly relay = createServer((socket) => {
    const pipe = this.#spawn([
      'bash',
      '--norc',
      '-c',
      'exec 3<>/dev/tcp/127.0.0.1/7717 4<&0; cat <&4 >&3 & cat <&3; kill $!',
    ]);
    for (const each of [socket, pipe.stdin]) each.on('error', () => socket.destroy());
    socket.pipe(pipe.stdin);
    pipe.stdout.pipe(socket);
  }).listen(0, '127.0.0.1');
  readonly listening = once(this.relay, 'listening');
  /** From the node's last start. The pid is that inside the LAN's namespace. */
  started = { pid: 0, node: '', urls: [] as string[], dir: '', keyFile: null as string | null };
  readonly #house: House;
  #ended: Promise<unknown> = Promise.resolve();

  constructor(house: House, name: string) {
    this.#house = house;
    this.name = name;
    mkdirSync((this.home = join(house.root, name)));
  }

  get address(): string {
    return this.#house.lan.addressOf(this.name);
  }

  /** Leads to the node from the test's own network. */
  get url(): string {
    return `http://127.0.0.1:${(this.relay.address() as AddressInfo).port}`;
  }

  /** The owner's token since the node's last start. Undefined if it has no key. */
  get token(): string | undefined {
    const { dir, keyFile } = this.started;
    return keyFile === null ? undefined : readFileSync(join(dir, 'owner.token'), 'utf8').trim();
  }

  get client(): Client {
    return new Client(this.url, { token: this.token });
  }

  #commandOf(words: readonly string[]): [string, ...string[]] {
    const path = `PATH=${join(this.#house.root, 'bin')}:${process.env['PATH']}:/usr/sbin`;
    return this.#house.lan.commandOn(this.name, ['env', '-i', '-C', this.home, path, 'TZ=UTC', ...words]);
  }

  #spawn(words: readonly string[]) {
    const [program, ...args] = this.#commandOf(words);
    return spawn(program, args);
  }

  /** Runs a line in the machine's shell. */
  type(line: string): Promise<Said> {
    const [program, ...args] = this.#commandOf(['sh', '-ec', line]);
    return new Promise((resolve) =>
      execFile(program, args, (error, out, err) => resolve({ code: Number(error?.code ?? 0), out, err })),
    );
  }

  /** Like `type`, but throws if the line fails. */
  async must(line: string): Promise<string> {
    const { code, out, err } = await this.type(line);
    if (code !== 0) throw new Error(`${this.name}$ ${line}\n${out}${err}`);
    return out;
  }

  /** Resolves when the node listens. An empty `key` sets no variable. */
  async start(flags: string, key = this.#house.key): Promise<void> {
    const name = flags.includes('--name') ? '' : `--name ${this.name}`;
    // The shell stays in between, because nsenter stops for good when its own child is frozen.
    const node = this.#spawn([
      'sh',
      '-c',
      `${key && `HEARSAY_KEY=${key}`} hearsay start --json ${name} ${flags}; true`,
    ]);
    let log = '';
    node.stderr.on('data', (bytes) => (log += bytes));
    this.#ended = once(node, 'close');
    const failed = this.#ended.then(() => Promise.reject(new Error(`${this.name} did not start: ${log}`)));
    const [line] = await Promise.race([once(createInterface(node.stdout), 'line'), failed]);
    this.started = JSON.parse(line);
  }

  async stop(signal = 'TERM'): Promise<void> {
    await this.must(`kill -${signal} ${this.started.pid}`);
    await this.#ended;
  }
}
