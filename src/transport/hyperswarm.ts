/**
 * Connections through `hyperswarm`, for peers behind NATs: nodes meet at a topic in a distributed hash table, and holes are
 * punched for them. The package is an optional peer dependency: it is loaded when it is asked for.
 *
 * The topic is derived from a secret that all nodes of the cluster share, so others neither find nor guess it. Who learns it
 * all the same (the nodes of the table that hold it do) may connect, and then has to prove the cluster key as at any port:
 * hyperswarm's own encryption proves nothing about who belongs here. Its streams become connections as in stream.ts.
 *
 * Hyperswarm dials by itself, whom and when it likes, keeps one connection per pair, and dials again what breaks; so these
 * connections come to the mesh as accepted ones.
 *
 * Traps: on a closed network there must be a few nodes to bootstrap from, made with `{ firewalled: false, ephemeral: false }`:
 * with fewer than three, or without these options, it takes a quarter of a minute until anybody is connected, or for ever
 * (measured: four connect two peers in 30 ms, one does not in 8 s). Hyperswarm's list of peers has no limit of its own that
 * a stranger could not use up: beyond `connectionsMax` connections are closed.
 */
import { HearsayError } from '../../crdts/error.ts';
import { derive } from '../auth/key.ts';
import type { Connection } from './contract.ts';
import { type ByteStream, streamConnection } from './stream.ts';

/** What is used of the package. */
export interface HyperswarmModule {
  readonly default: new (options: {
    readonly bootstrap?: SwarmOptions['bootstrap'];
    readonly maxPeers: number;
  }) => Hyperswarm;
}

export interface Hyperswarm {
  on(name: 'connection', listener: (stream: NoiseStream, peer: { readonly client: boolean }) => void): unknown;
  join(topic: Uint8Array, role: SwarmRole): { refresh(role: SwarmRole): Promise<unknown> };
  destroy(options?: { readonly force: boolean }): Promise<void>;
}

export interface NoiseStream extends ByteStream {
  readonly remotePublicKey: Uint8Array;
}

export interface SwarmRole {
  readonly server: boolean;
  readonly client: boolean;
}

export interface SwarmOptions {
  /** What all nodes of the cluster share and nobody else has; the topic is derived from it. */
  readonly secret: Uint8Array;
  /** Nodes of the hash table to begin at. Default: those of hyperswarm, on the internet. */
  readonly bootstrap?: readonly { readonly host: string; readonly port: number }[] | undefined;
  /** A new connection; sets its callbacks at once. `isDialer`: this node has made it. */
  readonly accept: (connection: Connection, isDialer: boolean) => void;
  /** Connections at a time; more are closed. Default 64. */
  readonly connectionsMax?: number | undefined;
  /** Default `BUFFER_BYTES_MAX`. */
  readonly bufferBytesMax?: number | undefined;
  /** Loads the package; default `import('hyperswarm')`. */
  readonly load?: (() => Promise<HyperswarmModule>) | undefined;
}

export interface Swarm {
  readonly connectionCount: number;
  /** Announces and looks again now: after waking up, or when addresses have changed. Errors are the next attempt's concern. */
  refresh(): void;
  /** Takes no more connections, breaks those that are left, and withdraws the announcement. Never rejects. Idempotent. */
  close(): Promise<void>;
}

/** How long the announcement's withdrawal may take. It expires anyway. */
const WITHDRAW_MS = 2_000;

/** The topic of a secret: 32 bytes. */
export const topicOf = (secret: Uint8Array): Uint8Array => derive(secret, 'hearsay hyperswarm 1', 32);

/** Joins the topic, and announces this node there. Throws `DependencyMissing` when the package cannot be loaded. */
export async function joinSwarm(options: SwarmOptions): Promise<Swarm> {
  const { secret, bootstrap, accept, connectionsMax = 64, bufferBytesMax, load = loadPackage } = options;
  const { default: Hyperswarm } = await load().catch((cause: unknown) => {
    throw missing(cause);
  });
  const hyperswarm = new Hyperswarm({ ...(bootstrap !== undefined && { bootstrap }), maxPeers: connectionsMax });
  const open = new Set<Connection>();
  let closing: Promise<void> | undefined;
  hyperswarm.on('connection', (stream, { client }) => {
    const remote = `hyperswarm:${Buffer.from(stream.remotePublicKey).toString('hex', 0, 8)}`;
    const connection = streamConnection(stream, { remote, bufferBytesMax });
    if (closing !== undefined || open.size >= connectionsMax) {
      return connection.close('Refused', 'too many connections, or closing');
    }
    open.add(connection);
    accept(connection, client);
    const { onClose } = connection;
    connection.onClose = (code, reason) => {
      open.delete(connection);
      onClose(code, reason);
    };
  });
  const role = { server: true, client: true };
  const topic = hyperswarm.join(topicOf(secret), role);
  const close = async (): Promise<void> => {
    let timer: NodeJS.Timeout | undefined;
    const late = new Promise<'late'>((resolve) => (timer = setTimeout(resolve, WITHDRAW_MS, 'late')));
    const withdrawn = hyperswarm.destroy().catch(() => 'late' as const);
    if ((await Promise.race([withdrawn, late])) === 'late') await hyperswarm.destroy({ force: true }).catch(() => {});
    clearTimeout(timer);
  };
  return {
    get connectionCount() {
      return open.size;
    },
    refresh() {
      if (closing === undefined) topic.refresh(role).catch(() => {});
    },
    close: () => (closing ??= close()),
  };
}

const loadPackage = (): Promise<HyperswarmModule> =>
  import(/* webpackIgnore: true */ 'hyperswarm') as Promise<HyperswarmModule>;

function missing(cause: unknown): HearsayError {
  const isAbsent = (cause as NodeJS.ErrnoException | null)?.code === 'ERR_MODULE_NOT_FOUND';
  const why = isAbsent ? 'it is not installed' : 'it is installed and cannot be loaded';
  const text = `peers behind NATs are met by way of the package hyperswarm, and ${why}: npm install hyperswarm@4`;
  return new HearsayError('DependencyMissing', text, { package: 'hyperswarm' }, cause);
}
