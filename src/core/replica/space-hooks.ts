/**
 * The interface through which a replica runs as one copy of a named space. src/core/spaces/space-replica.ts implements it,
 * and the replica's creator passes it in, so a program that opens no space does not load that code.
 */
import type { RowChange } from '../../../crdts/records/records.ts';
import type { Engine } from '../../../crdts/engine/engine.ts';
import type { Identity, IdentityOptions } from '../cluster/identity.ts';
import type { Requests } from '../quorum/requests.ts';
import type { Core, Now } from '../sync/core.ts';
import type { SpaceRules } from '../sync/holders.ts';
import type { Link } from '../sync/link.ts';
import type { Tombstones } from '../sync/tombstones/tombstones.ts';
import type { Contents } from './checks/contents.ts';
import type { Leaves } from './leaves/leaves.ts';
import type { Links } from './links/links.ts';
import type { Recovery } from './recovery/recovery.ts';
import type { Removals } from './data/removals.ts';

/** The replica calls these in order while it is constructed. */
export interface SpaceOptions {
  readonly name: string;
  identityOf(engine: Engine, options: IdentityOptions): Identity;
  rulesOf(engine: Engine, identity: Identity, links: Links): SpaceRules;
  hooksOf(parts: SpaceParts): SpaceHooks;
}

/** The components of the replica that the space drives. */
export interface SpaceParts {
  readonly core: Core;
  readonly contents: Contents;
  readonly leaves: Leaves | null;
  readonly links: Links;
  readonly recovery: Recovery | undefined;
  readonly removals: Removals;
  readonly requests: Requests;
  readonly stocks: { readonly isWaiting: boolean };
  readonly duplicates: { readonly isWaiting: boolean } | undefined;
  readonly purger: { readonly dueMs: number | undefined; readonly needsSweep: boolean } | undefined;
  readonly horizon: { report(link: Link): void } | undefined;
  readonly tombstones: Tombstones;
  readonly hangUp: (link: Link, code: string, reason: string) => void;
  /** Marks the open batch as dirty. */
  readonly touched: () => void;
  /** Tells the replica that the holders or its own id have changed. */
  readonly tableChanged: () => void;
  /** Runs `work` as an event of the replica, which then sends what it can. */
  readonly run: (now: Now, work: () => void) => void;
}

export interface SpaceHooks {
  /** A record has changed. */
  changed(row: RowChange): void;
  /** A link was accepted, after the peer's hello. */
  linkAccepted(link: Link): void;
  /** The peer's clock and GC watermarks are known. */
  compared(link: Link): void;
  /** Called after most events, before the links send. */
  advance(now: Now): void;
  /** Called after each sweep. */
  swept(now: Now): void;
  /** The monotonic time at which a sweep or `advance` next has work. No sweep runs before `sweepMs`. */
  nextMs(sweepMs: number, now: Now): number;
}
