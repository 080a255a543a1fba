/**
 * Turns away the leaves whose app is older than a member's `minAppVersion`, and lists them for the operator.
 *
 * A connection is closed before any data passes, so to the leaf's replica it is like being offline: nothing is validated,
 * refused or evicted. Channels need no check, because they run inside connections that have passed.
 *
 * Members state no version, and must pass. So the check waits until the peer is known to be a leaf:
 *
 *     with a cluster key    after the handshake, which also keeps strangers out of the list
 *     without one           at once if the URL shows it, and otherwise at the hello
 *
 * The version is the leaf's own claim. This is no access control.
 */
import { appVersionIn, updateReason } from '../../platform/transport/app-version.ts';
import { hostOf } from '../../platform/transport/connection-limit.ts';
import type { Connection } from '../../platform/transport/contract.ts';
import type { Config } from '../options/options.ts';
import { provenOf } from './proven.ts';

/** Beyond this, the leaf that has been silent for longest is forgotten. Each takes about 300 bytes. */
const OUTDATED_MAX = 1_000;

/** A leaf that a member has turned away, and that has not come back with a newer app. */
export interface OutdatedLeaf {
  /** Null in a cluster without a key, where the leaves of one host count as one. */
  readonly node: string | null;
  readonly address: string;
  /** 0 if it states none. */
  readonly appVersion: number;
  readonly tokenId: string | null;
  readonly user: string | null;
  /** Wall-clock time of its latest attempt. */
  readonly lastMs: number;
}

/** `sync` is the only kind that members open too. `feature` is for files, agreement and carriers. */
export type ConnectionKind = 'sync' | 'space' | 'feature';

export class VersionGate {
  readonly minimum: number;
  readonly #config: Config;
  /** In the order of their latest attempts. */
  readonly #outdated = new Map<string, OutdatedLeaf>();

  constructor(config: Config) {
    this.minimum = config.minAppVersion ?? 0;
    this.#config = config;
  }

  /** The latest attempt comes first. */
  outdated(): OutdatedLeaf[] {
    return [...this.#outdated.values()].reverse();
  }

  /** Call for each connection at the port. Returns false if it has closed the connection. */
  arrived(connection: Connection, url: string | undefined, kind: ConnectionKind): boolean {
    connection.appVersion = appVersionIn(url);
    if (this.#config.keyring !== null) {
      connection.admitLeaf = (sealed) => this.admitLeaf(sealed, kind);
      return true;
    }
    const mayBeMember = kind === 'sync' && connection.appVersion === undefined;
    return mayBeMember || this.admitLeaf(connection, kind);
  }

  /** Returns false if it has closed the connection. */
  admitLeaf(connection: Connection, kind: ConnectionKind): boolean {
    const isCurrent = (connection.appVersion ?? 0) >= this.minimum;
    if (kind !== 'feature') this.#record(connection, isCurrent);
    if (isCurrent) return true;
    // On a connection for agreement, a leaf takes `VersionMismatch` to mean that the member is too old.
    connection.close(kind === 'feature' ? 'Refused' : 'VersionMismatch', updateReason(this.minimum));
    return false;
  }

  #record(connection: Connection, isCurrent: boolean): void {
    const { node = null, grant } = provenOf(connection) ?? {};
    const id = node ?? hostOf(connection);
    const wasListed = this.#outdated.delete(id);
    if (isCurrent) return;
    const { remote: address, appVersion = 0 } = connection;
    const leaf = { node, address, appVersion, tokenId: grant?.id ?? null, user: grant?.user ?? null };
    this.#outdated.set(id, { ...leaf, lastMs: Date.now() });
    // With a full list, every attempt may look new, and would flood the log.
    if (this.#outdated.size > OUTDATED_MAX) this.#outdated.delete(this.#outdated.keys().next().value as string);
    else if (!wasListed) this.#config.logger.info({ ...leaf, minAppVersion: this.minimum }, 'leaf must update its app');
  }
}
