/**
 * A node's open connections. Each gets a link id, by which the replica knows it. This file passes their events to the
 * replica, and carries out the replica's effects on them. Dialling and listening are done elsewhere.
 *
 * Invariant: once either side has closed a link, the replica receives no more messages from it.
 */
import type { Proven } from '../../core/cluster/grants.ts';
import type { Effect, LinkId, Now } from '../../core/protocol/terms.ts';
import type { ReplicaCore } from '../../core/replica/contract.ts';
import type { Expected } from '../../core/replica/links/hello-exchange.ts';
import type { Timer } from '../../platform/system/timers.ts';
import type { Meter } from '../../platform/telemetry/meter.ts';
import type { Connection } from '../../platform/transport/contract.ts';
import { GOODBYE_MS } from './limits.ts';
import type { Logger } from './logger.ts';

type Identified = Extract<Effect, { type: 'identified' }>;
export type Outdated = Extract<Effect, { type: 'outdated' }>;

export interface ConnectOptions {
  readonly isDialer: boolean;
  /** The peer's authenticated identity, if any. The hello must match it. */
  readonly proven?: Proven | undefined;
  /** The nodes known to have the dialled address. If absent, any node may answer. */
  readonly expected?: Expected | undefined;
  /** Receives the peer's node id once its hello is accepted. */
  readonly identified?: ((node: string, effect: Identified) => void) | undefined;
  /** Called instead if the peer's release is too old. */
  readonly outdated?: ((effect: Outdated) => void) | undefined;
}

export interface LinksParts {
  readonly replica: Pick<ReplicaCore, 'connect' | 'receive' | 'receiving' | 'disconnect'>;
  readonly meter: Meter;
  readonly logger: Logger;
  readonly isTraced: boolean;
  readonly now: () => Now;
  /** Runs an action on the replica, then its effects, unless `hasChanged` returns false. */
  readonly run: (action: () => void, hasChanged?: () => boolean) => void;
}

export class Links {
  readonly #parts: LinksParts;
  readonly #open = new Map<LinkId, Connection>();
  readonly #options = new Map<LinkId, ConnectOptions>();
  /** All connections, including closing ones that have been removed from `#open`. */
  readonly #connections = new Set<Connection>();
  #lastLink = 0;
  #isReceiving = true;
  #arrivedMs = 0;

  constructor(parts: LinksParts) {
    this.#parts = parts;
  }

  has(link: LinkId): boolean {
    return this.#open.has(link);
  }

  /** When the current message arrived, on the monotonic clock. Recorded only if tracing is on. */
  get arrivedMs(): number {
    return this.#arrivedMs;
  }

  /** Takes ownership of an open connection. */
  add(connection: Connection, options: ConnectOptions): LinkId {
    const { isDialer, proven, expected } = options;
    const { replica, meter, logger, isTraced, now, run } = this.#parts;
    const link = ++this.#lastLink;
    this.#open.set(link, connection);
    this.#options.set(link, options);
    this.#connections.add(connection);
    meter.connections++;
    logger.info({ remote: connection.remote, link }, 'connected');
    connection.onMessage = (bytes) => {
      meter.bytesReceived += bytes.length;
      if (isTraced) this.#arrivedMs = performance.now();
      if (!this.#isReceiving || !this.#open.has(link)) return;
      let hasChanged = true;
      run(
        () => (hasChanged = replica.receive(link, bytes, now())),
        () => hasChanged,
      );
    };
    connection.onProgress = () => run(() => replica.receiving(link, now()));
    connection.onClose = (code, reason) => {
      this.#connections.delete(connection);
      this.#options.delete(link);
      logger.info({ remote: connection.remote, link, code, reason }, 'disconnected');
      if (this.#open.delete(link)) run(() => replica.disconnect(link, now()));
    };
    run(() => replica.connect(link, now(), isDialer, proven, expected));
    return link;
  }

  /** Drops the message if the link is closed. */
  send(link: LinkId, bytes: Uint8Array): void {
    this.#parts.meter.bytesSent += bytes.length;
    this.#open.get(link)?.send(bytes);
  }

  /** Tells the caller of `add` who the peer is. */
  identified(effect: Identified | Outdated): void {
    const options = this.#options.get(effect.link);
    if (effect.type === 'outdated') options?.outdated?.(effect);
    else options?.identified?.(effect.node, effect);
  }

  /** Closes a link without telling the replica. */
  close(link: LinkId, code: string, reason: string): void {
    const connection = this.#open.get(link);
    this.#open.delete(link);
    connection?.close(code, reason);
  }

  closeAll(code: string, reason: string): void {
    for (const link of [...this.#open.keys()]) this.close(link, code, reason);
  }

  /** Closes all links of a replica that keeps running. */
  disconnectAll(code: string, reason: string): void {
    const { replica, now, run } = this.#parts;
    for (const link of this.#open.keys()) {
      this.close(link, code, reason);
      run(() => replica.disconnect(link, now()));
    }
  }

  /** Drops all messages that arrive from now on. Sending still works. */
  stopReceiving(): void {
    this.#isReceiving = false;
  }

  /**
   * Closes all connections and waits up to `GOODBYE_MS` for them to end. The transport cleans up any that take longer.
   */
  async shutDown(): Promise<void> {
    for (const connection of this.#connections) connection.close('Closing', 'this node is shutting down');
    if (this.#connections.size === 0) return;
    let timer: Timer | undefined;
    const tooLate = new Promise<void>((resolve) => {
      timer = setTimeout(resolve, GOODBYE_MS);
    });
    const ended = [...this.#connections].map(
      (connection) =>
        new Promise<void>((resolve) => {
          const { onClose } = connection;
          connection.onClose = (code, reason) => {
            onClose(code, reason);
            resolve();
          };
        }),
    );
    await Promise.race([Promise.all(ended), tooLate]);
    clearTimeout(timer);
  }
}
