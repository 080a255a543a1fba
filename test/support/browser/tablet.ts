/**
 * A device on an isolated LAN (lan.ts): Chromium that trusts a private authority, and resolves `.local` names by real
 * multicast DNS.
 *
 *     Chromium ── getaddrinfo ── nss-mdns ── Avahi ── the LAN
 *
 * Each process gets its own view of /etc and /run through bind mounts, so nothing on this machine changes. Playwright
 * reaches the browser through a pipe, so it still does while the device is unplugged.
 */
import { execFileSync, spawn } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, realpathSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { type BrowserContext, chromium } from 'playwright-core';
import { findWholeBrowser } from './browser.ts';
import { type Lan, lanProblem } from '../network/lan.ts';
import { findTool, hasTool, needs } from '../tools.ts';

/** Whether this machine has all that a test with tablets needs. Throws under CI if it does not. */
export function canRunTablets(): boolean {
  const problem = lanProblem();
  const hasTools = ['mkcert', 'certutil', 'avahi-daemon', 'curl'].every(hasTool) && findWholeBrowser() !== undefined;
  return needs(`an isolated LAN (${problem})`, problem === null) && hasTools && needs('nss-mdns', hasNssMdns());
}

/** `.ci/install-tools` unpacks Avahi and its libraries into a directory. For an installed one, that is the root. */
function libraryDirs(): string[] {
  const root = join(dirname(realpathSync(findTool('avahi-daemon') ?? '')), '../..');
  const parents = [join(root, 'lib'), join(root, 'usr/lib')].filter((dir) => existsSync(dir));
  return parents.flatMap((dir) =>
    readdirSync(dir).flatMap((name) => (name.includes('-linux-') ? [join(dir, name)] : [])),
  );
}

const hasNssMdns = (): boolean => libraryDirs().some((dir) => existsSync(join(dir, 'libnss_mdns4_minimal.so.2')));

/** Avahi insists on a user of its own, even if it does not switch to it. */
const ETC = {
  'nsswitch.conf': 'passwd: files\ngroup: files\nhosts: files mdns4_minimal\n',
  'resolv.conf': 'nameserver 127.0.0.1\n',
  passwd: 'root:x:0:0::/:/bin/sh\navahi:x:0:0::/:/bin/sh\n',
  group: 'root:x:0:\navahi:x:0:\n',
};

const quoted = (word: string): string => `'${word.replaceAll("'", `'\\''`)}'`;

export interface TabletOptions {
  /** A directory for its profile and settings. */
  readonly dir: string;
  /** The PEM file of the authority to trust. */
  readonly authority: string;
  /** The device's own multicast DNS name, without `.local`. Default: its name in the LAN. */
  readonly hostName?: string;
}

export class Tablet {
  readonly #lan: Lan;
  readonly #name: string;
  readonly #dir: string;
  #context: BrowserContext | undefined;

  private constructor(lan: Lan, name: string, dir: string) {
    this.#lan = lan;
    this.#name = name;
    this.#dir = dir;
  }

  /** Starts the resolver on the machine `name`. `Lan.stop` ends it. */
  static async start(lan: Lan, name: string, { dir, authority, hostName = name }: TabletOptions): Promise<Tablet> {
    const database = join(dir, '.pki/nssdb');
    for (const each of [database, join(dir, 'run')]) mkdirSync(each, { recursive: true });
    execFileSync('certutil', ['-N', '-d', `sql:${database}`, '--empty-password']);
    execFileSync('certutil', ['-A', '-d', `sql:${database}`, '-t', 'C,,', '-n', 'mkcert', '-i', authority]);
    for (const [file, text] of Object.entries(ETC)) writeFileSync(join(dir, file), text);
    const settings = join(dir, 'avahi.conf');
    writeFileSync(settings, `[server]\nhost-name=${hostName}\nuse-ipv6=no\nenable-dbus=no\nallow-interfaces=eth0\n`);
    const tablet = new Tablet(lan, name, dir);
    const flags = ['--no-drop-root', '--no-chroot', '--no-rlimits', '--no-proc-title', '--file', settings];
    const [program, ...words] = lan.commandOn(name, tablet.#inside([findTool('avahi-daemon') ?? '', ...flags]));
    const avahi = spawn(program, words, { stdio: ['ignore', 'ignore', 'pipe'] });
    await new Promise<void>((resolve, reject) => {
      let said = '';
      avahi.stderr.on('data', (data: Buffer) => {
        said += data.toString();
        if (said.includes('Server startup complete')) resolve();
      });
      avahi.on('close', () => reject(new Error(`Avahi has ended: ${said}`)));
    });
    return tablet;
  }

  /** Returns the words that run `words` with the device's files. */
  #inside(words: readonly string[]): string[] {
    const script = [
      'mount -t proc proc /proc',
      ...Object.keys(ETC).map((file) => `mount --bind "$HOME/${file}" /etc/${file}`),
      'mount --rbind "$HOME/run" /run',
      'exec "$@"',
    ].join('\n');
    const variables = [`HOME=${this.#dir}`, `LD_LIBRARY_PATH=${libraryDirs().join(':')}`];
    return ['env', ...variables, 'sh', '-ec', script, 'sh', ...words];
  }

  /** Returns the address that the device's resolver gives for `host`. Rejects if there is none. */
  async resolve(host: string): Promise<string> {
    return (await this.#lan.run(this.#name, this.#inside(['getent', 'hosts', host]))).split(' ')[0] ?? '';
  }

  /** Starts Chromium. Its profile outlives `close`, but its cache of addresses does not. */
  async browser(): Promise<BrowserContext> {
    const command = this.#lan.commandOn(this.#name, this.#inside([findWholeBrowser() ?? '']));
    const executablePath = join(this.#dir, 'chromium');
    writeFileSync(executablePath, `#!/bin/sh\nexec ${command.map(quoted).join(' ')} "$@"\n`, { mode: 0o755 });
    this.#context = await chromium.launchPersistentContext(join(this.#dir, 'profile'), {
      executablePath,
      args: ['--disable-gpu', '--no-proxy-server'],
      viewport: { width: 1_024, height: 768 },
    });
    return this.#context;
  }

  /** Ends the browser. Call it before `Lan.stop`. */
  async close(): Promise<void> {
    await this.#context?.close();
    this.#context = undefined;
  }
}
