/**
 * What routes can learn about the node behind a store, beyond its status. These are not methods of the store, because a
 * web page loads the store's class and has no use for them.
 */
import type { TokenCheck } from '../../platform/auth/issuer.ts';
import type { Gateway } from '../../runtime/coordination/gateway.ts';
import type { Grant } from '../../core/cluster/grants.ts';
import type { LinkId, LinkStatus } from '../../core/protocol/terms.ts';
import type { FeedGateway, FeedsOperator } from '../../runtime/feed/contract.ts';
import type { Keyring } from '../../runtime/keys/keyring.ts';
import type { KeyRotation } from '../../runtime/keys/rotation.ts';
import type { Arrival, ListedLink } from '../../runtime/mesh/arrivals.ts';
import type { ApiBackups } from './api-backups.ts';
import type { ApiSpaces } from './api-spaces.ts';
import type { ApiStore } from './api-store.ts';
import type { Warning } from './warnings.ts';
import type { VersionGate } from '../../runtime/leaves/version-gate.ts';

export interface RunningNode {
  /** The open links, oldest first. */
  readonly links: () => readonly LinkStatus[];
  readonly arrivalOf: (link: LinkId) => Arrival | undefined;
  readonly versionGate?: Pick<VersionGate, 'minimum' | 'outdated'> | undefined;
  readonly isRevoked: TokenCheck['isRevoked'];
  /** Reaches the agreement table. It checks no permissions. */
  readonly gateway?: (() => Promise<Gateway>) | undefined;
  /** The same for any space, with the app's rules for a user and `spacesMax`. It does not check the prefixes of `grant`. */
  readonly gatewayIn?: ((space: string | undefined, grant: Grant | undefined) => Gateway) | undefined;
  /** Undefined without a cluster key. */
  readonly keys?: { readonly keyring: Keyring; readonly rotation: KeyRotation } | undefined;
  /** Undefined on a leaf. */
  readonly spaces?: ApiSpaces | undefined;
  readonly feeds?: (FeedGateway & FeedsOperator) | undefined;
  /** Undefined without the option `backups`. */
  readonly backups?: ApiBackups | undefined;
  readonly warnings?: (() => readonly Warning[]) | undefined;
  /** The links of leaves to named spaces, oldest first. */
  readonly spaceLeaves?: (() => readonly ListedLink[]) | undefined;
}

const nodes = new WeakMap<ApiStore, RunningNode>();

export const setRunningNode = (store: ApiStore, node: RunningNode): void => void nodes.set(store, node);

/** Returns undefined if the store does not listen, such as a read-only view of a directory. */
export const runningNodeOf = (store: ApiStore): RunningNode | undefined => nodes.get(store);
