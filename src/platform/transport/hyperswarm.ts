/**
 * Connects peers behind NATs through `hyperswarm`. Nodes announce themselves under a shared *topic* in a distributed
 * hash table (DHT), and connect by NAT hole punching. The package is an optional peer dependency and is loaded on
 * demand (hyperswarm-package.ts). stream.ts turns its streams into connections.
 *
 * The topic is derived from a secret shared by the cluster, so outsiders cannot guess it. However, the DHT nodes that
 * store the topic learn it and can connect, and hyperswarm's encryption does not prove membership. Every peer must
 * therefore prove that it holds the cluster key, as on any other transport.
 *
 * Hyperswarm chooses when to dial, keeps one connection per pair of nodes, and redials by itself. The node's own
 * dialling code (src/runtime/mesh/mesh.ts) therefore treats every hyperswarm connection as an incoming one.
 *
 * Pitfalls: a private DHT needs several bootstrap nodes, created with `{ firewalled: false, ephemeral: false }`. With
 * fewer than three, or without these options, connecting takes 15 s or never succeeds. In a measurement, two peers
 * connected in 30 ms with four bootstrap nodes, and not within 8 s with one. An outsider could exhaust hyperswarm's own
 * peer limit, so connections beyond `connectionsMax` are closed here.
 */
import { MEMBERS_MAX } from '../../core/cluster/membership.ts';
import { derive } from '../auth/key.ts';
import type { Connection, SwarmStatus } from './contract.ts';
import { loadHyperswarm } from './hyperswarm-package.ts';
import { type ByteStream, streamConnection } from './stream.ts';

/** The part of the package that is used here. */
export interface HyperswarmModule {
  readonly default: new (options: {
    readonly bootstrap?: SwarmOptions['bootstrap'];
    readonly maxPeers: number;
  }) => Hyperswarm;
}

export interface Hyperswarm {
  readonly dht: {
    readonly online: boolean;
    readonly randomized: boolean;
    destroy(options: { readonly force: true }): Promise<void>;
  };
  /** Announces this node's public key. Peers reach it through the DHT nodes in `relayAddresses`. */
  readonly server: { readonly relayAddresses: readonly unknown[]; refresh(): void };
  /** Resolves after the server's first announcement, even if no DHT node has answered. */
  listen(): Promise<unknown>;
  on(name: 'connection', listener: (stream: NoiseStream, peer: { readonly client: boolean }) => void): unknown;
  join(topic: Uint8Array, role: SwarmRole): { refresh(role: SwarmRole): Promise<unknown> };
  leave(topic: Uint8Array): Promise<unknown>;
  destroy(): Promise<void>;
}

export interface NoiseStream extends ByteStream {
  readonly remotePublicKey: Uint8Array;
}

export interface SwarmRole {
  readonly server: boolean;
  readonly client: boolean;
}

export interface SwarmOptions {
  /** A secret shared by all nodes of the cluster. The topic is derived from it. */
  readonly secret: Uint8Array;
  /** The DHT's bootstrap nodes. Default: hyperswarm's public nodes on the internet. */
  readonly bootstrap?: readonly { readonly host: string; readonly port: number }[] | undefined;
  /** Receives a new connection and must set its callbacks immediately. `isDialer` is true if this node dialled. */
  readonly accept: (connection: Connection, isDialer: boolean) => void;
  /** The most concurrent connections. Further ones are closed. Default `CONNECTIONS_MAX`. */
  readonly connectionsMax?: number | undefined;
  /** Default `BUFFER_BYTES_MAX`. */
  readonly bufferBytesMax?: number | undefined;
  /** Loads the package; default `import('hyperswarm')`. */
  readonly load?: (() => Promise<HyperswarmModule>) | undefined;
}

export interface Swarm {
  readonly connectionCount: number;
  readonly status: SwarmStatus;
  /** Repeats the announcement and lookup now, after a sleep or an address change. Errors are ignored. */
  refresh(): void;
  /** Uses the topics of these secrets from now on. Open connections stay. */
  setSecrets(secrets: readonly Uint8Array[]): void;
  /** Stops accepting connections, drops the open ones with their unsent data, and withdraws the announcement. Never rejects. Idempotent. */
  close(): Promise<void>;
}

/** The timeout for withdrawing the announcement, which expires by itself anyway. */
const WITHDRAW_MS = 2_000;

/** Room for all members, and as many leaves with the key and dials in progress, which hyperswarm counts too. */
const CONNECTIONS_MAX = 2 * MEMBERS_MAX;

/** The interval between searches while no DHT node answers. Each sends only a few packets to the bootstrap nodes. */
const RETRY_MS = 3_000;

/** Searches after the DHT is back. Nodes that waited for it search at the same time, so the first one may find nobody. */
const SEARCHES_AFTER_OUTAGE = 3;

/** Derives the 32-byte topic from the secret. Nodes of different releases meet only if this does not change. */
export const topicOf = (secret: Uint8Array): Uint8Array => derive(secret, 'hearsay hyperswarm 1', 32);

/** Joins the topic and announces this node. Throws `DependencyMissing` if the package cannot be loaded. */
export async function joinSwarm(options: SwarmOptions): Promise<Swarm> {
  const { secret, bootstrap, accept, connectionsMax = CONNECTIONS_MAX, bufferBytesMax, load } = options;
  const { default: Hyperswarm } = await loadHyperswarm<HyperswarmModule>(load);
  const hyperswarm = new Hyperswarm({ ...(bootstrap !== undefined && { bootstrap }), maxPeers: connectionsMax });
  const open = new Set<Connection>();
  let closing: Promise<void> | undefined;
  hyperswarm.on('connection', (stream, { client }) => {
    const remote = `hyperswarm:${Buffer.from(stream.remotePublicKey).toString('hex', 0, 8)}`;
    const connection = streamConnection(stream, { remote, bufferBytesMax });
    if (closing !== undefined || open.size >= connectionsMax) {
      return connection.close('Refused', 'too many connections, or shutting down');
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
  /** By the topic in hexadecimal. */
  const topics = new Map<string, ReturnType<Hyperswarm['join']>>();
  const setSecrets = (secrets: readonly Uint8Array[]): void => {
    if (closing !== undefined) return;
    const wanted = new Map(secrets.map(topicOf).map((topic) => [Buffer.from(topic).toString('hex'), topic]));
    for (const name of topics.keys())
      if (!wanted.has(name) && topics.delete(name)) hyperswarm.leave(Buffer.from(name, 'hex')).catch(() => {});
    for (const [name, topic] of wanted) if (!topics.has(name)) topics.set(name, hyperswarm.join(topic, role));
  };
  setSecrets([secret]);
  const refresh = (): void => {
    if (closing !== undefined || topics.size === 0) return;
    // A peer that finds the topic cannot connect without the server's announcement, which hyperswarm repeats only every five minutes.
    hyperswarm.server.refresh();
    for (const topic of topics.values()) topic.refresh(role).catch(() => {});
  };
  let hasTried = false;
  const tried = (): void => void (hasTried = true);
  hyperswarm.listen().then(tried, tried);
  const dhtState = (): SwarmStatus['dht'] => {
    if (!hasTried) return 'connecting';
    return hyperswarm.dht.online && hyperswarm.server.relayAddresses.length > 0 ? 'reachable' : 'unreachable';
  };
  let searchesLeft = 0;
  const retries = setInterval(() => {
    if (dhtState() === 'unreachable') searchesLeft = SEARCHES_AFTER_OUTAGE;
    else if (searchesLeft > 0) searchesLeft--;
    else return;
    refresh();
  }, RETRY_MS).unref();
  const close = async (): Promise<void> => {
    clearInterval(retries);
    let timer: NodeJS.Timeout | undefined;
    const late = new Promise<'late'>((resolve) => (timer = setTimeout(resolve, WITHDRAW_MS, 'late')));
    const withdrawn = hyperswarm.destroy().catch(() => 'late' as const);
    // The swarm's own forced destroy would still wait for requests to a DHT that does not answer.
    if ((await Promise.race([withdrawn, late])) === 'late')
      await hyperswarm.dht.destroy({ force: true }).catch(() => {});
    clearTimeout(timer);
  };
  return {
    get connectionCount() {
      return open.size;
    },
    get status() {
      return { dht: dhtState(), hasRandomNat: hyperswarm.dht.randomized, isPublic: bootstrap === undefined };
    },
    refresh,
    setSecrets,
    close: () => (closing ??= close()),
  };
}
