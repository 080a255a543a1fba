/**
 * Starts the servers and devices of one scenario, each in a process of its own, and ends them afterwards.
 *
 * Every server is behind a distant line, which runs in this process. A member advertises only the address of its line, so
 * no connection can avoid the delay. Members have a cluster key, devices have tokens, and both store on disk.
 */
import { join } from 'node:path';
import type * as Hearsay from '../../../src/index.ts';
import { DistantLine } from '../../harness/distant-line.ts';
import { type Child, withChildren, withDirectory } from '../../harness/harness.ts';
import { issueToken, shipped } from '../../harness/shipped.ts';
import { OWNER } from './table.ts';
import { act, connectY, openHearsay, serveY, TASKS } from './tasks.ts';
import { remoteUser, type User } from './user.ts';

const { generateKey } = await shipped<typeof Hearsay>('hearsay');

export const SPACE_PREFIX = 'team:';

export interface Device {
  readonly user: User;
  readonly end: () => Promise<void>;
}

export interface Process extends Device {
  readonly child: Child;
}

export interface Server extends Process {
  readonly line: DistantLine;
  /** The address of its line. */
  readonly address: string;
}

/** A kind of server with its devices. A scenario that uses only this can compare systems. */
export interface System {
  /** Whether a device learns that the server has its writes. */
  readonly confirmsWrites: boolean;
  readonly serve: (options?: { readonly hasRules: boolean }) => Promise<Server>;
  /** Starts a device without data. It dials at once. */
  readonly connect: (server: Server) => Promise<Device>;
}

interface MemberOptions {
  readonly hasRules?: boolean;
  readonly join?: readonly string[];
  readonly listen?: Pick<Hearsay.ListenOptions, 'tls' | 'cors'>;
}

export function withStage<Result>(work: (stage: Stage) => Promise<Result>): Promise<Result> {
  return withDirectory((dir) =>
    withChildren(async (spawn) => {
      const stage = new Stage(dir, spawn);
      try {
        return await work(stage);
      } finally {
        await stage.end();
      }
    }),
  );
}

export class Stage {
  readonly spawn: (module: string) => Child;
  readonly #dir: string;
  readonly #key = generateKey().text();
  readonly #endings: (() => unknown)[] = [];
  #pathCount = 0;

  constructor(dir: string, spawn: (module: string) => Child) {
    this.#dir = dir;
    this.spawn = spawn;
  }

  /** A path that is not in use. It is removed with the stage. */
  newPath(): string {
    return join(this.#dir, String(this.#pathCount++));
  }

  tokenOf(user: string): string {
    return issueToken(this.#key, { user, write: [''], spaces: [{ prefix: SPACE_PREFIX, mode: 'write' }] });
  }

  async member({ hasRules = false, join = [], listen }: MemberOptions = {}): Promise<Server> {
    const server = await this.#server(listen?.tls ? 'https' : 'http');
    const own = { dir: this.newPath(), key: this.#key, addresses: [server.address], listen: { ...listen, port: 0 } };
    server.line.forwardTo(await server.child.call(openHearsay, { ...own, join }, hasRules));
    return server;
  }

  async leaf({ address }: Server): Promise<Process> {
    const leaf = this.#process();
    const token = this.tokenOf(OWNER);
    await leaf.child.call(openHearsay, { dir: this.newPath(), role: 'leaf', token, join: [address] }, false);
    return leaf;
  }

  readonly hearsay: System = {
    confirmsWrites: true,
    serve: (options) => this.member(options),
    connect: (server) => this.leaf(server),
  };

  readonly yWebsocket: System = {
    confirmsWrites: false,
    serve: async () => {
      const server = await this.#server('http');
      server.line.forwardTo(await server.child.call(serveY));
      return server;
    },
    connect: async ({ line }) => {
      const client = this.#process();
      await client.child.call(connectY, line.port);
      return client;
    },
  };

  atEnd(ending: () => unknown): void {
    this.#endings.push(ending);
  }

  async end(): Promise<void> {
    for (const ending of this.#endings.splice(0).reverse()) await ending();
  }

  #process(): Process {
    const child = this.spawn(TASKS);
    return { child, user: remoteUser((name, args) => child.call(act, name, args)), end: () => child.end() };
  }

  async #server(scheme: 'http' | 'https'): Promise<Server> {
    const line = await DistantLine.start();
    this.atEnd(() => line.close());
    return { ...this.#process(), line, address: `${scheme}://127.0.0.1:${line.port}` };
  }
}
