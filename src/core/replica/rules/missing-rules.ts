/**
 * What a member does if its cluster has write rules and it was started without them (src/core/cluster/rules-record.ts).
 *
 * It cannot accept a user's write, and a refusal would make the device revert its work. So it decides nothing: it closes
 * the links of leaves, and fails the writes of clients. Both use another member, or retry. It still syncs with members,
 * answers reads and takes the writes of its own program.
 */
import type { Link } from '../../sync/link.ts';

/** The replicas of all spaces of a member share it. */
export interface ClusterRules {
  /** It is read after every event, so it must be cheap. */
  readonly areMissing: boolean;
  /** Another member's hello says that the cluster has rules. That arrives before any record does. */
  heardOfRules(): void;
}

/** Leaves and clients turn to another member after this code, and try again later. */
export const MISSING_RULES = [
  'NotReady',
  'This member lacks the write rules of its cluster. Use another member, or restart it with --rules or --backend.',
] as const;

type HangUp = (link: Link, code: string, reason: string) => void;

export class MissingRules {
  readonly #cluster: ClusterRules;
  readonly #links: ReadonlyMap<unknown, Link>;
  readonly #hangUp: HangUp;
  #wereMissing = false;

  constructor(cluster: ClusterRules, links: ReadonlyMap<unknown, Link>, hangUp: HangUp) {
    this.#cluster = cluster;
    this.#links = links;
    this.#hangUp = hangUp;
  }

  /** Call after the peer's hello. It may close the link. */
  linkAccepted(link: Link): void {
    if (link.rights === null && link.info?.appliesRules === true) this.#cluster.heardOfRules();
    if (link.rights !== null && this.#cluster.areMissing) this.#hangUp(link, ...MISSING_RULES);
  }

  /** Call after each event. */
  advance(): void {
    const wereMissing = this.#wereMissing;
    this.#wereMissing = this.#cluster.areMissing;
    if (wereMissing || !this.#wereMissing) return;
    for (const link of [...this.#links.values()]) if (link.rights !== null) this.#hangUp(link, ...MISSING_RULES);
  }
}
