/**
 * Turns away the peers that are too old, and lists them for the operator: leaves whose app is below a member's `minAppVersion`,
 * and leaves and members whose release of hearsay is before `RELEASE_MIN`.
 *
 * A connection is closed before any data passes, so to the peer's replica it is like being offline: nothing is validated,
 * refused or evicted. Channels need no check, because they run inside connections that have passed.
 *
 * Members state no app version, and must pass. So that check waits until the peer is known to be a leaf:
 *
 *     with a cluster key    after the handshake, which also keeps strangers out of the list
 *     without one           at once if the URL shows it, and otherwise at the hello
 *
 * The release shows in the version of the handshake, and in the hello, where the replica checks it (hello-exchange.ts).
 * Without a key, a connection for files or agreement has neither, and is served.
 *
 * Both versions are the peer's own claim. This is no access control.
 */
import { OUTDATED_REASONS, RELEASE_MIN } from '../../core/protocol/messages.ts';
import type { Role } from '../../core/protocol/terms.ts';
import { appVersionIn, updateReason } from '../../platform/transport/app-version.ts';
import { hostOf } from '../../platform/transport/connection-limit.ts';
import type { Connection } from '../../platform/transport/contract.ts';
import type { Config } from '../options/options.ts';
import { provenOf } from './proven.ts';

/** Beyond this, the peer that has been silent for longest is forgotten. Each takes about 400 bytes. */
const OUTDATED_MAX = 1_000;
/** A peer that is turned away dials again within 30 s. After this time, it has been switched off or updated. */
const RECENT_MS = 5 * 60_000;

/** A leaf that a member has turned away, and that has not come back with a newer app. */
export interface OutdatedLeaf {
  /** Null if it is unknown, in a cluster without a key. The leaves of one host then count as one. */
  readonly node: string | null;
  readonly address: string;
  /** 0 if it states none. */
  readonly appVersion: number;
  /** Present if its release of hearsay is too old: the release that it needs. */
  readonly minRelease?: string;
  readonly tokenId: string | null;
  readonly user: string | null;
  /** Wall-clock time of its latest attempt. */
  readonly lastMs: number;
}

/** Who a peer is, as far as it has said. */
interface Named {
  readonly node: string | null;
  readonly name: string | null;
  readonly role: Role;
}

/** `sync` is the only kind that members open too. `feature` is for files, agreement and carriers. */
export type ConnectionKind = 'sync' | 'space' | 'feature';

export class VersionGate {
  readonly minimum: number;
  readonly #config: Config;
  /** In the order of their latest attempts. */
  readonly #outdated = new Map<string, OutdatedLeaf & Named>();

  constructor(config: Config) {
    this.minimum = config.minAppVersion ?? 0;
    this.#config = config;
  }

  /** The leaves that were turned away. The latest attempt comes first. */
  outdated(): OutdatedLeaf[] {
    return [...this.#outdated.values()]
      .flatMap(({ role, name: _, ...leaf }) => (role === 'leaf' ? [leaf] : []))
      .reverse();
  }

  /** The peers that were recently turned away for their release. Any token may read this, so it has no users or addresses. */
  oldReleases(): Named[] {
    return [...this.#outdated.values()]
      .filter(({ minRelease, lastMs }) => minRelease !== undefined && Date.now() - lastMs < RECENT_MS)
      .map(({ node, name, role }) => ({ node, name, role }));
  }

  /** Call for each connection at the port. Returns false if it has closed the connection. */
  arrived(connection: Connection, url: string | undefined, kind: ConnectionKind): boolean {
    connection.appVersion = appVersionIn(url);
    if (this.#config.keyring !== null) {
      connection.checkVersion = (sealed, isOutdated) => this.#authenticated(sealed, isOutdated, kind);
      return true;
    }
    if (kind === 'space') this.#watchSpace(connection);
    const mayBeMember = kind === 'sync' && connection.appVersion === undefined;
    return mayBeMember || this.admitLeaf(connection, kind);
  }

  #authenticated(sealed: Connection, isOutdated: boolean, kind: ConnectionKind): boolean {
    const { node = null, role = 'leaf' } = provenOf(sealed) ?? {};
    // An app's own minimum comes first, because its page can tell the user about that.
    if (role === 'leaf' && !(isOutdated && this.#isAppCurrent(sealed))) return this.admitLeaf(sealed, kind);
    if (!isOutdated) return true;
    if (kind !== 'feature') this.listOldRelease(sealed, { node, name: null, role });
    return turnAway(sealed, kind, OUTDATED_REASONS[role]);
  }

  /** The hello goes to a holder of the space, which may be another member. So only the reason for closing tells of it here. */
  #watchSpace(connection: Connection): void {
    const close = connection.close.bind(connection);
    connection.close = (code, reason) => {
      if (reason === OUTDATED_REASONS.leaf) this.listOldRelease(connection, { node: null, name: null, role: 'leaf' });
      close(code, reason);
    };
  }

  /** Checks the version of a leaf's app. Returns false if it has closed the connection. */
  admitLeaf(connection: Connection, kind: ConnectionKind): boolean {
    const isCurrent = this.#isAppCurrent(connection);
    const node = provenOf(connection)?.node ?? null;
    if (kind !== 'feature') {
      if (isCurrent) this.#outdated.delete(node ?? hostOf(connection));
      else this.#list(connection, { node, name: null, role: 'leaf' });
    }
    return isCurrent || turnAway(connection, kind, updateReason(this.minimum));
  }

  #isAppCurrent({ appVersion = 0 }: Connection): boolean {
    return appVersion >= this.minimum;
  }

  /** Call when the replica has accepted a peer's hello. */
  accepted(node: string): void {
    this.#outdated.delete(node);
  }

  /** Call when a peer is turned away for its release. */
  listOldRelease(connection: Connection, { node, name, role }: Named): void {
    this.#list(connection, { node, name, role, minRelease: RELEASE_MIN });
  }

  #list(connection: Connection, named: Named & Pick<OutdatedLeaf, 'minRelease'>): void {
    const { remote: address, appVersion = 0 } = connection;
    const grant = provenOf(connection)?.grant;
    const peer = { ...named, address, appVersion, tokenId: grant?.id ?? null, user: grant?.user ?? null };
    const id = named.node ?? hostOf(connection);
    const wasListed = this.#outdated.delete(id);
    this.#outdated.set(id, { ...peer, lastMs: Date.now() });
    // With a full list, every attempt may look new, and would flood the log.
    if (this.#outdated.size > OUTDATED_MAX) this.#outdated.delete(this.#outdated.keys().next().value as string);
    else if (!wasListed) this.#config.logger.info({ ...peer, minAppVersion: this.minimum }, LOG_TEXTS[named.role]);
  }
}

const LOG_TEXTS = { leaf: 'leaf must update its app', member: 'member must be upgraded' } as const;

/** On a connection for agreement, a leaf of 0.6.0 or earlier takes `VersionMismatch` to mean that the member is too old. */
function turnAway(connection: Connection, kind: ConnectionKind, reason: string): false {
  connection.close(kind === 'feature' ? 'Refused' : 'VersionMismatch', reason);
  return false;
}
