/**
 * This node's membership lifecycle: what it writes in its own entry of the membership table, and how it reacts to
 * changes in the table. Each entry has a status and a version number, its *incarnation* (src/core/cluster/membership.ts).
 *
 *     this node announces new addresses       → it rewrites its entry with the next incarnation
 *     it catches up with a current member     → if it was joining or returning, its status becomes `up`
 *     it is leaving, and others have its data → its status becomes `left`, and it waits until they know that (leaving.ts)
 *     an operator removes a node              → every member that learns of it closes its links to that node
 *     the table is wrong about this node      → it rewrites its entry (next incarnation), at most once per `sweep`
 *
 * ⚑ returning: a node is *returning* if it comes back after it left or was removed. It sends no data until it has
 * caught up with an established member, one that has completed its own initial sync. The cluster dropped tombstones
 * without waiting for the absent node. The node can therefore learn of the deletes that it missed only from a full
 * anti-entropy round, which lists the values that still exist.
 *
 * Whether this node's data can be relied on is a separate question, which catch-up.ts answers.
 *
 * Entries change rarely, so reacting to them stays off the hot path. It happens in `sweep`, or in `advance` after a
 * system record has changed.
 */
import type { Effect, Now } from '../../protocol/terms.ts';
import type { Edit } from '../../../../crdts/engine/engine.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { Core } from '../../sync/core.ts';
import type { Identity } from '../../cluster/identity.ts';
import type { Link } from '../../sync/link.ts';
import type { MemberEntry } from '../../cluster/membership.ts';
import { CatchUp } from './catch-up.ts';
import type { Leaving, LeavingParts } from './leaving.ts';
import type { Roster } from './roster.ts';

/** These close codes are transmitted. A node that gets `Removed` from a member marks itself as removed. */
const REMOVAL = ['Removed', 'Your node was removed from the cluster. Rejoin under a new id.'] as const;
/** Sent by a node that was itself removed. It says nothing about the receiver. */
export const OWN_REMOVAL = ['PeerRemoved', 'This node was removed from its cluster and does not sync.'] as const;

/** ⚑ leave-heard: a node that has announced that it left would not pass on a leaf's writes. */
const NOT_FOR_LEAVES = ['Closing', 'This node is leaving. Connect to another member.'] as const;

const TAKEN_ID = ['NotAsProven', 'A leaf cannot use the id of a member.'] as const;

export interface ClusterParts {
  readonly core: Core;
  readonly roster: Roster;
  /** Returns null on a leaf. */
  readonly newLeaving: (parts: LeavingParts) => Leaving | null;
  /** Takes an actor if there is none, which also writes this node's record. */
  readonly ensureActor: () => void;
  readonly apply: (edit: Edit) => void;
  /** Whether a bulk removal or a review of stocks is in progress. A leaving node must hand over those writes too. */
  readonly isRemoving: () => boolean;
  readonly hangUp: (link: Link, code: string, reason: string) => void;
  readonly effect: (effect: Effect) => void;
}

export class ClusterState {
  readonly #parts: ClusterParts;
  readonly #core: Core;
  readonly #identity: Identity;
  readonly #catchUp: CatchUp;
  /** Null on a leaf. */
  readonly #leaving: Leaving | null;
  /** Initially true, because the node may have been removed in an earlier run. */
  #isTableChanged = true;

  constructor(parts: ClusterParts) {
    this.#parts = parts;
    this.#core = parts.core;
    this.#identity = parts.core.identity;
    this.#catchUp = new CatchUp(parts.core, parts.roster);
    this.#leaving = parts.newLeaving({ ...parts, announce: (status) => this.#announce({ status }) });
  }

  // ---------------------------------------------------------------- this node's entry

  /** Sets this node's addresses, and rewrites its entry if they changed. */
  announce(addresses: readonly string[]): void {
    this.#announce({ addresses });
  }

  /** Stops waiting for other members, because an operator says so or there are none to contact. */
  standAlone(): void {
    this.#catchUp.standAlone();
    // A store that was never written to has no entry to update yet.
    if (this.#identity.isKnown) this.#upIfCaughtUp(null);
    else this.#identity.intend({ status: 'up' });
  }

  #announce(intent: Parameters<Identity['intend']>[0]): void {
    if (this.#core.role === 'leaf' || this.#identity.isRemoved || !this.#identity.intend(intent)) return;
    this.#write();
  }

  #write(): void {
    if (this.#core.engine.actor === null) this.#parts.ensureActor();
    else this.#identity.declare(this.#parts.apply);
  }

  get isAlone(): boolean {
    return this.#catchUp.isAlone;
  }

  /** Whether this node must not send any data yet. */
  get isSilent(): boolean {
    // A node that has just written `left` must still send that to the others.
    return !this.isAlone && !this.#leaving?.isInProgress && this.#identity.isReturning;
  }

  get isBehind(): boolean {
    return this.#catchUp.isBehind;
  }

  get isOneOfAll(): boolean {
    return this.#catchUp.isOneOfAll;
  }

  /** Call when this replica has everything that the link's peer has. */
  caughtUp(link: Link): void {
    this.#catchUp.caughtUp(link);
    this.#upIfCaughtUp(link);
  }

  #upIfCaughtUp(link: Link | null): void {
    const { self, isReturning } = this.#identity;
    // ⚑ leave-heard: a node that has just left must not write `up`. That would be its last write, and no member would
    // get it.
    if (this.#core.role === 'leaf' || this.#leaving?.isInProgress || this.#leaving?.hasLeft) return;
    const isStale = self.status === 'joining' || self.status === 'left' || isReturning;
    // Only an established member counts, because a new one may know as little. If all members are new, any counts.
    if (!isStale || (link !== null && !this.#parts.roster.isIn(link))) return;
    this.#core.count(isReturning ? 'member: returned' : 'member: up');
    this.#identity.caughtUp();
    this.#announce({ status: 'up' });
  }

  // ---------------------------------------------------------------- leaving

  /** Starts leaving. The effect `left` follows once other members have all its data and know that it left. */
  leave(): void {
    if (this.#leaving === null) this.#parts.effect({ type: 'left' });
    else this.#leaving.begin();
  }

  /** Cancels leaving. */
  stay(): void {
    this.#leaving?.cancel();
  }

  // ---------------------------------------------------------------- removing

  /**
   * Removes a node permanently, at an operator's request. Throws `MemberUnknown`, `NotReady`, `RemoveSelf`, or `MemberAlive`
   * if the node is connected and `isForced` is false.
   */
  remove(node: string, isForced: boolean, now: Now, isReplaced?: boolean): void {
    const identity = this.#identity;
    if (node === identity.node)
      throw new HearsayError(
        'RemoveSelf',
        'A node cannot remove itself. Let it leave, or remove it from another node.',
        {
          node,
        },
      );
    const entry = identity.nodes().get(node)?.entry;
    if (entry === undefined && this.isBehind && !this.isAlone)
      throw new HearsayError('NotReady', 'This node has not caught up with its cluster. Retry.', { node });
    if (entry === undefined)
      throw new HearsayError('MemberUnknown', `Unknown node ${node}. The status lists the known nodes.`, { node });
    if (entry.status === 'removed') return;
    const isConnected = [...this.#core.links.values()].some(({ info }) => info?.node === node);
    if (isConnected && !isForced)
      throw new HearsayError(
        'MemberAlive',
        `${entry.name} is connected. Let it leave, or force its removal and lose data that only it has.`,
        { node, name: entry.name },
      );
    this.#parts.ensureActor();
    identity.remove(node, this.#parts.apply, now.wallMs, isReplaced);
    this.#core.log('warn', 'node removed from the cluster', { node, name: entry.name });
  }

  /** Rejoins after a removal, under a new id and with the existing data. */
  rejoin({ wallMs }: Now): void {
    const identity = this.#identity;
    const before = identity.node;
    identity.rejoin();
    this.#catchUp.forget();
    this.#leaving?.forget();
    // Mark the old id as removed, so that no node waits for it, including this one.
    this.#parts.ensureActor();
    identity.remove(before, this.#parts.apply, wallMs);
    // Existing links are bound to the old id.
    for (const link of [...this.#core.links.values()]) this.#parts.hangUp(link, 'Renamed', 'This node has a new id.');
  }

  // ---------------------------------------------------------------- reacting to the table

  /** A system record changed. */
  tableChanged(): void {
    this.#isTableChanged = true;
  }

  /** Acts on pending changes. It is cheap if there are none. */
  advance(): void {
    this.#leaving?.advance();
    if (!this.#catchUp.isDone) this.#checkCaughtUpPeers();
    if (!this.#isTableChanged) return;
    this.#isTableChanged = false;
    this.#parts.effect({ type: 'members' });
    this.#parts.roster.checkPeers();
    if (this.#identity.isRemoved) return this.#removed();
    // ⚑ leave-heard: a node that has left writes nothing more.
    if (this.#identity.self.status !== 'left' && this.#identity.intendSeeds()) this.#write();
    for (const link of [...this.#core.links.values()]) {
      const refusal = link.info === null ? null : this.refusalOf(link.info);
      if (refusal !== null) this.#parts.hangUp(link, ...refusal);
      // A peer that this node has already caught up with may have become established. No further round would signal
      // that.
      else if (link.isReady && link.peer.ahead.isEmpty) this.#upIfCaughtUp(link);
    }
  }

  /** Checks for peers whose data has all arrived without a round. */
  #checkCaughtUpPeers(): void {
    for (const link of this.#core.memberLinks) {
      // Every peer whose membership table is trusted (roster.ts) leads to the same conclusions, so one is enough.
      if (link.isReady && link.peer.ahead.isEmpty && this.#parts.roster.isIn(link)) return this.caughtUp(link);
    }
  }

  /** Call when a member closes a link because this node was removed. */
  markRemoved(): void {
    if (this.#identity.isRemoved) return;
    this.#identity.markRemoved();
    this.#core.count('member: told that it was removed');
    this.#parts.effect({ type: 'members' });
    this.#removed();
  }

  #removed(): void {
    this.#core.log(
      'error',
      'this node was removed from its cluster and does not sync; to rejoin under a new id, run hearsay start --rejoin',
      {},
    );
    for (const link of [...this.#core.links.values()]) this.#parts.hangUp(link, ...OWN_REMOVAL);
  }

  /** Returns the code and reason for refusing a link to this peer, or null to accept it. */
  refusalOf({ node, role }: Pick<MemberEntry, 'node' | 'role'>): readonly [code: string, reason: string] | null {
    if (this.#identity.isRemoved) return OWN_REMOVAL;
    if (this.#leaving?.hasLeft && role === 'leaf') return NOT_FOR_LEAVES;
    const entry = this.#identity.nodes().get(node)?.entry;
    if (entry?.status === 'removed') return REMOVAL;
    // A leaf proves only its token, so it could claim a member's id.
    return role === 'leaf' && (entry?.role === 'member' || this.#core.space?.isMember(node)) ? TAKEN_ID : null;
  }

  /** Rewrites this node's entry if the table has it wrong. Called once per sweep. */
  sweep(): void {
    if (this.#core.role === 'leaf' || !this.#identity.needsRefutation) return;
    this.#core.count('member: refuted');
    this.#write();
  }
}
