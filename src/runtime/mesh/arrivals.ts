/**
 * Records when each open connection arrived, from where, and with which token, for `GET /v1/leaves`. This is not part of
 * the node's status, because any token may read the status and a web page loads its code.
 *
 * There is one entry per open connection, so the limit on connections also limits this table.
 */
import type { Grant, Proven } from '../../core/cluster/grants.ts';
import type { LinkId, LinkStatus } from '../../core/protocol/terms.ts';
import type { Connection } from '../../platform/transport/contract.ts';

export interface Arrival {
  /** Wall-clock time at which the connection was opened. */
  readonly sinceMs: number;
  readonly address: string;
  readonly appVersion?: number | undefined;
  /** Null for a member, and in a cluster without a key. */
  readonly grant: Grant | null;
  /** The id in the peer's handshake. Absent in a cluster without a key. */
  readonly node?: string | undefined;
}

/** A leaf's link to one space. */
export interface ListedLink {
  /** Unique on this node, and higher for a later link of the same kind. */
  readonly link: number;
  readonly arrival: Arrival;
  /** Absent for the default space. */
  readonly space?: string;
  /** Returns undefined before the leaf's hello. Absent if this member only relays the link. */
  readonly status?: (() => LinkStatus | undefined) | undefined;
}

export class Arrivals {
  readonly #byLink = new Map<LinkId, Arrival>();

  /** Call after the node has set the connection's handlers. */
  add(link: LinkId, connection: Connection, proven: Proven | undefined): void {
    const { node, grant = null } = proven ?? {};
    const { remote: address, appVersion } = connection;
    this.#byLink.set(link, { sinceMs: Date.now(), address, appVersion, grant, node });
    const { onClose } = connection;
    connection.onClose = (code, reason) => {
      this.#byLink.delete(link);
      onClose(code, reason);
    };
  }

  of(link: LinkId): Arrival | undefined {
    return this.#byLink.get(link);
  }
}
