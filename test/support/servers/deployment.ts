/**
 * Runs the files in ops/app as docs/apps/DEPLOY.md says: a real proxy with TLS in front of `hearsay start` processes.
 * Only addresses, paths and secrets are replaced. Needs dist/ and `afterEachTidy`.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { expect } from 'vitest';
import { Client } from '../../../src/api/client/index.ts';
import { generateKey } from '../../../src/index.ts';
import { LAN_ADDRESS, pause, run, type RunningOptions, type StartedNode, startNode } from '../processes/cli-process.ts';
import { hasChromium } from '../browser/console.ts';
import { eventually } from '../eventually.ts';
import { freePort } from '../network/ports.ts';
import { type ReverseProxy, startCaddy, startNginx } from './reverse-proxies.ts';
import { later, temporaryDir } from '../stores.ts';
import { findTool, hasTool } from '../tools.ts';

const hasBasics = hasChromium && hasTool('openssl');
export const hasCaddy = hasBasics && findTool(process.env['CADDY'], 'caddy') !== undefined;
export const hasNginx = hasBasics && findTool(process.env['NGINX_BIN'], 'nginx') !== undefined;

/** Chromium resolves the name to loopback. To a node, it is a name like any other. */
export const TLS = { tls: true, host: 'app.localhost' };
export const VISIT = { ignoreHTTPSErrors: true };

export type ProxyName = 'caddy' | 'nginx';
export type Shape = 'single' | 'cluster';

/** Reads a file of ops/app without its comments, with `hosts` in place of the members' addresses. */
function recipe(shape: Shape, file: string, hosts: readonly string[]): string {
  return readFileSync(new URL(`../../../ops/app/${shape}/${file}`, import.meta.url), 'utf8')
    .replace(/^\s*#.*\n/gm, '')
    .replace(/(?:10|127)\.0\.0\.(\d):7717/g, (_, number: string) => hosts[Number(number) - 1] as string);
}

/** Starts a proxy with its file of ops/app. Each of `hosts` is a member's address and port. */
export function startRecipe(name: ProxyName, shape: Shape, hosts: readonly string[]): Promise<ReverseProxy> {
  if (name === 'caddy')
    return startCaddy(/^app\.example \{(.*)^\}/ms.exec(recipe(shape, 'Caddyfile', hosts))![1]!, TLS);
  const text = recipe(shape, 'nginx.conf', hosts)
    .replace('listen 80;', `listen unix:${join(temporaryDir(), 'http')};`)
    .replace(/ssl_certificate.*/g, '');
  return startNginx((listen) => text.replace('listen 443 ssl;', listen), TLS);
}

/** Returns a directory with a page that has `hearsay` as a global (files-page.ts). */
export async function filesPage(dir = temporaryDir()): Promise<string> {
  await build({
    absWorkingDir: fileURLToPath(new URL('../../..', import.meta.url)),
    entryPoints: ['test/support/browser/files-page.ts'],
    outfile: join(dir, 'assets', 'app.js'),
    bundle: true,
    format: 'esm',
    target: 'es2022',
    logLevel: 'warning',
  });
  const html = '<!doctype html><link rel=icon href=data:,><script type=module src=/assets/app.js></script>';
  writeFileSync(join(dir, 'index.html'), html);
  return dir;
}

/** One member. It keeps its directory and its address over restarts. */
export class DeployedMember {
  readonly dir = temporaryDir();
  readonly url: string;
  /** What all its processes have logged. */
  log = '';
  #args: readonly string[] = [];
  #options: RunningOptions = {};
  #process: StartedNode | undefined;

  constructor(host: string) {
    this.url = `http://${host}`;
    later(() => this.#process?.stop('SIGKILL'));
  }

  get node(): string | undefined {
    return this.#process?.node;
  }

  /** Resolves when it listens. A restart needs no arguments. */
  async start(args = this.#args, options = this.#options): Promise<void> {
    [this.#args, this.#options] = [args, options];
    const { hostname, port } = new URL(this.url);
    // The later of two equal options counts.
    const own = ['--dir', this.dir, '--host', hostname, '--port', port, '--console-port', '0'];
    this.#process = await startNode([...args, ...own], options);
    this.#process.child.stderr?.on('data', (text: string) => (this.log += text));
  }

  /** Resolves with its exit code. */
  async stop(signal: 'SIGTERM' | 'SIGKILL'): Promise<number | null> {
    return (await (this.#process as StartedNode).stop(signal)).code;
  }

  /** Runs a command on the member's machine, and returns its output. */
  async run(...args: string[]): Promise<string> {
    const { code, out, err } = await run(args, { env: { HEARSAY_URL: this.url } });
    if (code !== 0) throw new Error(`hearsay ${args.join(' ')} failed: ${err}`);
    return out;
  }

  /** Resolves when another voter may be restarted. */
  votersNamed(): Promise<void> {
    return eventually(async () => {
      await pause();
      const { voters } = await new Client(this.url).agreement.status();
      expect(voters.map(({ state }) => state)).toEqual(['named', 'named', 'named']);
    });
  }

  /** Resolves when it is ready, and in sync with `peerCount` other members. */
  inSync(peerCount: number): Promise<void> {
    return eventually(async () => {
      await pause();
      expect((await fetch(`${this.url}/readyz`)).status).toBe(200);
      const { items } = (await (await fetch(`${this.url}/v1/members`)).json()) as {
        items: { peer?: { link: string } }[];
      };
      expect(items.filter(({ peer }) => peer?.link === 'equal')).toHaveLength(peerCount);
    });
  }
}

export interface App {
  /** In place of /srv/app/dist/web. */
  readonly web: string;
  /** In place of /srv/app/dist/server/backend.js. Without it, the members run no server code. */
  readonly backend?: string;
  /** The app's own copy of the command. Default: dist/bin. */
  readonly program?: string;
  /** In place of the variables in hearsay.env, apart from the options and the key. */
  readonly env?: Readonly<Record<string, string>>;
}

export interface Deployment {
  /** The public origin. */
  readonly url: string;
  readonly key: string;
  readonly proxy: ReverseProxy;
  readonly members: readonly DeployedMember[];
  /** Starts the members, and turns on spaces and agreement. */
  readonly start: (app: App) => Promise<void>;
}

/** Starts only the proxy, because a provider and a build may need its origin. */
export async function deploy(name: ProxyName, shape: Shape): Promise<Deployment> {
  // Outgoing connections take their ports on 127.0.0.1, so they cannot take that of a member while it is down.
  const ports = await Promise.all(Array.from({ length: shape === 'single' ? 1 : 3 }, () => freePort(LAN_ADDRESS)));
  const hosts = ports.map((port) => `${LAN_ADDRESS}:${port}`);
  const members = hosts.map((host) => new DeployedMember(host));
  const proxy = await startRecipe(name, shape, hosts);
  const key = generateKey().text();

  const start = async ({ web, backend, program, env }: App): Promise<void> => {
    const file = recipe(shape, 'hearsay.env', hosts);
    const options = /^HEARSAY_OPTIONS=(.*)$/m
      .exec(file)![1]!
      .replace('https://app.example', proxy.url)
      .replace('/srv/app/dist/web', web)
      .replace(/ --backend \S+/, backend === undefined ? '' : ` --backend ${backend}`);
    await Promise.all(
      members.map((member) =>
        member.start(options.replace(/(?<=--address )http:\S+/, member.url).split(' '), {
          program,
          env: { HEARSAY_KEY: key, ...env },
        }),
      ),
    );
    for (const member of members) await member.inSync(members.length - 1);
    await members[0]!.run('spaces', 'enable', ...(shape === 'cluster' ? ['--copies', '3'] : []));
    await members[0]!.run('agreement', 'init');
    await members[0]!.run('placement', '--wait');
  };
  return { url: proxy.url, key, proxy, members, start };
}
