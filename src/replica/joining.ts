/**
 * This node's membership lifecycle: what it writes in its own entry of the membership table, and how it reacts to
 * changes in the table. Each entry has a status and a version number, its *incarnation* (src/cluster/membership.ts).
 *
 *     this node announces new addresses       → it rewrites its entry with the next incarnation
 *     it catches up with a current member     → if it was joining or returning, its status becomes `up`
 *     it is leaving, and others have its data → its status becomes `left`, and it waits until they know that
 *     an operator removes a node              → every member that learns of it closes its links to that node
 *     the table is wrong about this node      → it rewrites its entry (next incarnation), at most once per `sweep`
 *
 * ⚑ returning: a node is *returning* if it comes back after it left or was removed. It sends no data until it has
 * caught up with an established member, one that has completed its own initial sync. The cluster dropped tombstones
 * without waiting for the absent node. The node can therefore learn of the deletes that it missed only from a full
 * anti-entropy round, which lists the values that still exist.
 *
 * Entries change rarely, so all work happens in `tick` or after a system record changes, never on a hot path.
 */
import type { Effect, Now } from '../protocol/terms.ts';
import type { Clock } from '../../crdts/clock.ts';
import type { Edit } from '../../crdts/engine.ts';
import { HearsayError } from '../../crdts/error.ts';
import type { Core } from '../sync/core.ts';
import type { Identity } from '../cluster/identity.ts';
import type { Link } from '../sync/link.ts';
import type { MemberEntry } from '../cluster/membership.ts';
import type { Roster } from './roster.ts';

const REMOVAL = ['Removed', 'Your node was removed from the cluster. Rejoin under a new id.'] as const;
/** Sent by a node that was itself removed. It says nothing about the receiver. */
const OWN_REMOVAL = ['PeerRemoved', 'This node was removed from its cluster and does not sync.'] as const;

/** ⚑ leave-heard: a node that has announced that it left would not pass on a leaf's writes. */
const NOT_FOR_LEAVES = ['Closing', 'This node is leaving. Connect to another member.'] as const;

const TAKEN_ID = ['NotAsProven', 'A leaf cannot use the id of a member.'] as const;

export interface ClusterParts {
  readonly core: Core;
  readonly roster: Roster;
  /** Takes an actor if there is none, which also writes this node's record. */
  readonly ensureActor: () => void;
  readonly apply: (edit: Edit) => void;
  /** Whether a bulk removal is in progress. A leaving node must hand over those deletes too. */
  readonly isRemoving: () => boolean;
  readonly hangUp: (link: Link, code: string, reason: string) => void;
  readonly effect: (effect: Effect) => void;
}

export class ClusterState {
  readonly #parts: ClusterParts;
  readonly #core: Core;
  readonly #identity: Identity;
  #isLeaving = false;
  /** The clock at the last step of leaving. Other members must contain it before the next step. */
  #owed: Clock | null = null;
  /** This node has written the status `left` in this run. */
  #hasLeft = false;
  #isAlone = false;
  /** Other members existed when this node was told to stand alone, so it is the only survivor. */
  #isLeftOver = false;
  /** Caught up in this run with a member of the cluster; and caught up again after all members knew of this node. */
  #hasCaughtUp = false;
  #hasCaughtUpAsKnown = false;
  /** Initially true, because the node may have been removed in an earlier run. */
  #isTableChanged = true;

  constructor(parts: ClusterParts) {
    this.#parts = parts;
    this.#core = parts.core;
    this.#identity = parts.core.identity;
  }

  // ---------------------------------------------------------------- this node's entry

  /** Sets this node's addresses, and rewrites its entry if they changed. */
  announce(addresses: readonly string[]): void {
    this.#say({ addresses });
  }

  /** Stops waiting for other members, because an operator says so or there are none to contact. */
  standAlone(): void {
    this.#isAlone = true;
    this.#isLeftOver = this.#identity.established.size > 0;
    this.#parts.roster.standAlone();
    // A store that was never written to has no entry to update yet.
    if (this.#identity.isKnown) this.#upIfCaughtUp(null);
    else this.#identity.intend({ status: 'up' });
  }

  #say(intent: Parameters<Identity['intend']>[0]): void {
    if (this.#core.role === 'leaf' || this.#identity.isRemoved || !this.#identity.intend(intent)) return;
    this.#write();
  }

  #write(): void {
    if (this.#core.engine.actor === null) this.#parts.ensureActor();
    else this.#identity.declare(this.#parts.apply);
  }

  get isAlone(): boolean {
    return this.#isAlone;
  }

  /** Whether this node must not send any data yet. */
  get isSilent(): boolean {
    // A node that has just written `left` must still send that to the others.
    return !this.#isAlone && !this.#isLeaving && this.#identity.isReturning;
  }

  /** Whether this member is new or had left, and so may lack data that all members have. */
  get isCatchingUp(): boolean {
    const { self, isReturning } = this.#identity;
    return this.#core.role === 'member' && !this.#isAlone && (isReturning || self.status === 'joining');
  }

  /**
   * ⚑ returning: whether this copy does not count for reads, because it may lack acknowledged writes. The node is new,
   * had left, or was restored from an older copy. A restore cannot be ruled out until it has caught up with a member.
   */
  get isBehind(): boolean {
    if (this.isCatchingUp) return true;
    if (this.#hasCaughtUp || this.#isLeftOver) return false;
    return !this.#parts.roster.isKnown || this.#identity.established.size > 0;
  }

  /**
   * Whether this replica has everything that is reported to be on all members. A leaf is not one of those members.
   * ⚑ one-of-all: the reporter must know of this node. Catching up before that may have missed later writes.
   */
  get isOneOfAll(): boolean {
    if (this.isBehind) return false;
    const isMember = this.#core.role === 'member';
    if (this.#identity.members().size === (isMember ? 1 : 0)) return this.#isAlone;
    return isMember && (this.#hasCaughtUpAsKnown || this.#isLeftOver);
  }

  /** Call when this replica has everything that the link's peer has. */
  caughtUp(link: Link): void {
    if (this.#parts.roster.isIn(link)) {
      this.#hasCaughtUp = true;
      this.#hasCaughtUpAsKnown ||= this.#isKnownToAll();
    }
    this.#upIfCaughtUp(link);
  }

  /** Whether every other member has seen this node's latest run, which is this one or the one before. */
  #isKnownToAll(): boolean {
    const core = this.#core;
    const { node } = this.#identity;
    const run = this.#identity.nodes().get(node)?.runs.at(-1);
    if (run === undefined) return false;
    return [...this.#identity.members()].every(
      (member) => member === node || core.clockOf(member)?.has(run.actor, 1) === true,
    );
  }

  #upIfCaughtUp(link: Link | null): void {
    const { self, isReturning } = this.#identity;
    // ⚑ leave-heard: a node that has just left must not write `up`. That would be its last write, and no member would
    // get it.
    if (this.#core.role === 'leaf' || this.#isLeaving || this.#hasLeft) return;
    const isStale = self.status === 'joining' || self.status === 'left' || isReturning;
    // Only an established member counts, because a new one may know as little. If all members are new, any counts.
    if (!isStale || (link !== null && !this.#parts.roster.isIn(link))) return;
    this.#core.count(isReturning ? 'member: returned' : 'member: up');
    this.#identity.caughtUp();
    this.#say({ status: 'up' });
  }

  // ---------------------------------------------------------------- leaving

  /** Starts leaving. The effect `left` follows once other members have all its data and know that it left. */
  leave(): void {
    if (this.#core.role === 'leaf') return this.#parts.effect({ type: 'left' });
    this.#isLeaving = true;
    this.#owed = null;
    this.#say({ status: 'leaving' });
    this.#core.count('member: leaving');
  }

  /** Cancels leaving. */
  stay(): void {
    if (this.#core.role === 'leaf' || !this.#isLeaving) return;
    this.#isLeaving = false;
    this.#hasLeft = false;
    this.#say({ status: 'up' });
  }

  get isLeaving(): boolean {
    return this.#isLeaving;
  }

  /**
   * Takes the next step of leaving if possible. Every connected member must have this node's own writes and everything
   * that was here after the previous step, and one of them must be staying. Later writes of other nodes are not
   * awaited: they exist elsewhere, and under constant writing some member always lacks one.
   * ⚑ leave-heard: if two nodes leave at once, each must learn of the other's leaving first. Otherwise they would wait
   * for each other when they return.
   */
  #goOn(): void {
    if (this.#parts.isRemoving()) return;
    const links = [...this.#core.memberLinks].filter((link) => link.isReady);
    if (!links.some((link) => this.#isStaying(link)) || !links.every((link) => this.#hasAll(link))) return;
    this.#owed = null;
    if (this.#identity.self.status === 'leaving') {
      this.#hasLeft = true;
      return this.#say({ status: 'left' });
    }
    if (this.#identity.self.status !== 'left') return;
    this.#isLeaving = false;
    this.#core.count('member: left');
    this.#parts.effect({ type: 'left' });
  }

  #hasAll({ peer }: Link): boolean {
    const { actor, clock } = this.#core.engine;
    this.#owed ??= clock.clone();
    return peer.hasAll(this.#owed) && (actor === null || peer.behind.max(actor) === 0);
  }

  #isStaying({ info }: Link): boolean {
    const status = info === null ? undefined : this.#identity.nodes().get(info.node)?.entry.status;
    return status === 'up' || status === 'joining';
  }

  // ---------------------------------------------------------------- removing

  /**
   * Removes a node permanently, at an operator's request. Throws `MemberUnknown`, `RemoveSelf`, or `MemberAlive` if the
   * node is connected and `isForced` is false.
   */
  remove(node: string, isForced: boolean, now: Now): void {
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
    identity.remove(node, this.#parts.apply, now.wallMs);
    this.#core.log('warn', 'node removed from the cluster', { node, name: entry.name });
  }

  /** Rejoins after a removal, under a new id and with the existing data. */
  rejoin({ wallMs }: Now): void {
    const identity = this.#identity;
    const before = identity.node;
    identity.rejoin();
    this.#hasCaughtUp = false;
    this.#hasCaughtUpAsKnown = false;
    this.#parts.roster.forget();
    this.#isLeaving = false;
    this.#hasLeft = false;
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
    if (this.#core.role === 'member' && this.#isLeaving) this.#goOn();
    if (!this.#hasCaughtUpAsKnown) this.#lookAround();
    if (!this.#isTableChanged) return;
    this.#isTableChanged = false;
    this.#parts.effect({ type: 'members' });
    this.#parts.roster.look();
    if (this.#identity.isRemoved) return this.#removed();
    for (const link of [...this.#core.links.values()]) {
      const refusal = link.info === null ? null : this.refusalOf(link.info);
      if (refusal !== null) this.#parts.hangUp(link, ...refusal);
      // A peer that this node has already caught up with may have become established. No further round would signal
      // that.
      else if (link.isReady && link.peer.ahead.isEmpty) this.#upIfCaughtUp(link);
    }
  }

  /** Checks for peers whose data has all arrived without a round. */
  #lookAround(): void {
    for (const link of [...this.#core.memberLinks]) if (link.isReady && link.peer.ahead.isEmpty) this.caughtUp(link);
  }

  /** Call when a member closes a link because this node was removed. */
  toldRemoved(): void {
    if (this.#identity.isRemoved) return;
    this.#identity.toldRemoved();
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
    if (this.#core.role === 'member' && this.#hasLeft && role === 'leaf') return NOT_FOR_LEAVES;
    const entry = this.#identity.nodes().get(node)?.entry;
    if (entry?.status === 'removed') return REMOVAL;
    // A leaf proves only its token, so it could claim a member's id.
    return role === 'leaf' && (entry?.role === 'member' || this.#core.space?.isMember(node)) ? TAKEN_ID : null;
  }

  /** Rewrites this node's entry if the table has it wrong. Called once per sweep. */
  sweep(): void {
    if (this.#core.role === 'leaf' || !this.#identity.isMisrepresented) return;
    this.#core.count('member: refuted');
    this.#write();
  }
}
