/**
 * Enforces the permissions of peers that are leaves, and tells other modules whether a peer is trusted as a member.
 *
 *     the leaf sends its hello                 → it gets its rights (src/core/cluster/grants.ts), or the link closes
 *     it sends a members-only message          → `NotPermitted`
 *     its token expires                        → the link closes
 *     its token is revoked, here or elsewhere  → the link closes
 *
 * In a cluster without a key, leaves have no tokens and get the widest rights that a leaf can have.
 */
import type { Path } from '../../../../crdts/encoding/path.ts';
import { LeafRights, notPermitted } from '../../cluster/grants.ts';
import { REVOKED } from '../../cluster/revocations.ts';
import type { Core } from '../../sync/core.ts';
import { LEAF_CLOCK_LIMITS } from '../../sync/clocks/leaf-clocks.ts';
import type { Link } from '../../sync/link.ts';

const OUTSIDE_GRANT = [
  'OutsideGrant',
  "The leaf's token does not cover its prefixes. Open it with prefixes that the token covers.",
] as const;
const REVOCATION = ['TokenRevoked', "The leaf's token was revoked. Request a new one."] as const;
const EXPIRY = ['TokenExpired', "The leaf's token has expired. Request a new one."] as const;

/** Whether the peer is a leaf. False before its hello. */
export const isLeaf = ({ rights }: Link): boolean => rights !== null;

/** Call before handling a members-only message. Throws `NotPermitted`. */
export function checkIsMember(link: Link): void {
  if (isLeaf(link)) throw notPermitted('a members-only message');
}

export interface LeavesParts {
  readonly core: Core;
  readonly hangUp: (link: Link, code: string, reason: string) => void;
}

export class Leaves {
  readonly #parts: LeavesParts;
  /** Whether a token was revoked since the links were last checked. */
  #isAnyRevoked = false;

  constructor(parts: LeavesParts) {
    this.#parts = parts;
  }

  /** Grants a leaf its rights after its hello. Returns the reason to refuse the link, or null to accept it. */
  admit(link: Link): readonly [code: string, reason: string] | null {
    if (link.info?.role !== 'leaf') return null;
    link.rights = new LeafRights(link.info.node, link.proven?.grant ?? null, this.#parts.core.identity);
    link.clockLimits = LEAF_CLOCK_LIMITS;
    const interests = link.rights.grantedOf(link.info.interests);
    if (interests === undefined) return OUTSIDE_GRANT;
    link.info = { ...link.info, interests };
    return this.#isRevoked(link) ? REVOCATION : null;
  }

  /**
   * Call when a leaf's link is accepted. If its node has `others`, one of the links is dead or leads to a copy of its
   * store. They all then get frequent heartbeats, which show that.
   */
  linkAccepted(link: Link, others: readonly Link[], nowMs: number): void {
    if (others.length === 0) return;
    for (const { heartbeat } of [link, ...others]) heartbeat.keepActive(nowMs + this.#parts.core.pace.silenceMs);
  }

  #isRevoked({ rights }: Link): boolean {
    const { engine, space } = this.#parts.core;
    return !!rights?.grant && (space?.isRevoked(rights.grant) ?? rights.isRevoked(engine));
  }

  /** A system record has changed. */
  changed(path: Path): void {
    this.#isAnyRevoked ||= path.startsWith(REVOKED);
  }

  /** Closes the links of leaves whose token was revoked. It is cheap if none was. */
  advance(): void {
    const { core } = this.#parts;
    if (!this.#isAnyRevoked) return;
    this.#isAnyRevoked = false;
    for (const link of [...core.links.values()]) if (this.#isRevoked(link)) this.#parts.hangUp(link, ...REVOCATION);
  }

  /** Closes the link and returns true if the leaf's token has expired. */
  endExpired(link: Link, wallMs: number): boolean {
    if (link.rights === null) return false;
    const expiresMs = link.rights.grant?.expiresMs ?? Number.POSITIVE_INFINITY;
    if (wallMs < expiresMs) return false;
    this.#parts.hangUp(link, ...EXPIRY);
    return true;
  }
}
