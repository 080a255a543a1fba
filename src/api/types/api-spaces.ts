/** What the HTTP API needs from a member's spaces, or from those of a read-only store. */
import type { Grant } from '../../core/cluster/grants.ts';
import type { Channel } from '../../core/spaces/contract.ts';
import type { OpenSpaceOptions, SpaceChange, SpacesOperator } from '../../runtime/spaces/operator.ts';
import type { SpaceRoute } from '../../runtime/spaces/contract.ts';
import type { TunnelKind } from '../../runtime/spaces/tunnels.ts';
import type { SpaceUser } from '../../runtime/spaces/open-spaces.ts';
import type { SpaceRights } from '../../runtime/spaces/rights/space-rights.ts';
import type { ApiStore } from './api-store.ts';

/** An open space. Operations on the cluster, such as `remove`, are not available on it. */
export interface ApiSpace {
  readonly store: ApiStore;
  /** Lets the space be unloaded. Idempotent. */
  release(): void;
}

export interface ApiSpaces extends SpacesOperator {
  readonly rights: Pick<SpaceRights, 'grant'>;
  /** Throws `SpacesOff`, `InvalidSpace`, or `SpaceDeleted` if this member knows of the deletion. */
  route(name: string): SpaceRoute;
  /** Whether this member stores a copy of the space. */
  has(name: string): boolean;
  /**
   * Call after `open`, before a token's holder writes to the space. If the member does not have the space yet, it counts
   * against the token's `spacesMax`. Throws `TooManySpaces`.
   */
  countCreation(name: string, grant: Grant): void;
  /** Keeps only the names that are visible, so that other users' spaces cannot fill a slow reader's queue. */
  watch(
    options?: Parameters<SpacesOperator['watch']>[0],
    isVisible?: (name: string) => boolean,
  ): AsyncIterable<SpaceChange>;
  /**
   * Opens the space on this member, as a guest copy if it is not a holder. It counts against `user`'s share of the loaded
   * spaces. Throws like `Store.space`.
   */
  open(name: string, options?: OpenSpaceOptions, user?: SpaceUser): Promise<ApiSpace>;
  /** Opens a channel to a member's `onTunnel`. `header` has at most 16 kB. Undefined if it is not connected. */
  tunnel(node: string, kind: TunnelKind, header: Uint8Array): Channel | undefined;
  /** `accept` must set the channel's callbacks before it returns. A kind without a handler is refused. */
  onTunnel(kind: TunnelKind, accept: (channel: Channel, header: Uint8Array) => void): void;
}
