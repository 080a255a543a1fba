/**
 * Which members hold a replica's data, and how many of them make a quorum.
 *
 * Every member holds the default space (replica/members/all-members.ts). A named space is held by the members on its slot's
 * holder list (spaces/space-holders.ts).
 */
import type { Actor, Dot } from '../../../crdts/causality/dot.ts';
import type { Grant } from '../cluster/grants.ts';
import type { MemberEntry } from '../cluster/membership.ts';
import type { RecoveryDevice, RecoveryWindow } from '../cluster/recovery-window.ts';
import type { Attempt } from '../cluster/turned-away.ts';
import type { Level, SyncState } from '../protocol/terms.ts';

/** A `session` is a read for which this replica does not count. A `sloppy` write also counts guest copies. */
export type RequestKind = 'write' | 'sloppy' | 'read' | 'session';

/** The condition on which one request succeeds. */
export interface Quorum {
  /** The members that count. */
  readonly nodes: Iterable<string>;
  /** How many of them must answer. Infinity if the level is impossible. */
  readonly required: number;
  /** The least number of further answers that would be enough. Zero or less once the quorum is reached. */
  lacking(answered: ReadonlySet<string>): number;
  /** Only if any other member counts too: whether the answers are enough only because of such members. */
  isSloppy?(answered: ReadonlySet<string>): boolean;
}

export interface Holders {
  /** The members that must have a tombstone before it is dropped. It includes this node if it is one. */
  listed(): ReadonlySet<string>;
  /** N, the most copies that a level can ask for. Null while `listed` may be incomplete. */
  copies(): number | null;
  /** 1 if the local commit alone can be the one copy of a write at this level, and otherwise 0. */
  ownCopies(level: Level): number;
  /** Returns null if the request must wait until the holders are known. */
  quorumOf(level: Level, kind: RequestKind): Quorum | null;
  /** Whether this replica may lack acknowledged writes: it is new, was away, or may have been rolled back. */
  isBehind(): boolean;
  /** Whether this replica has everything that is reported to be on all holders. */
  isOneOfAll(): boolean;
}

/** The further rules of a replica that is a copy of a named space. */
export interface SpaceRules extends Holders {
  readonly name: string;
  /** Whether this node is not a listed holder. */
  isGuest(): boolean;
  /** Asks for links to the other holders, which are closed while the space is idle. */
  demand(isSloppy?: boolean): void;
  /** Whether a round to this peer must wait until this replica has caught up. */
  postponesRound(node: string | undefined): boolean;
  /** Whether a tombstone must stay although every holder has it. */
  keeps(tombstone: Dot): boolean;
  /**
   * Whether every event of a member's actor that is concurrent with a reset tombstone is here. `heard` has the nodes
   * whose clocks contained the tombstone and are contained here. It must have all other holders.
   */
  isHeard(actor: Actor, node: string, heard: ReadonlySet<string>): boolean;
  isRevoked(grant: Grant): boolean;
  /** Returns the name that a token in the default space's list gives its device. */
  deviceNameOf(token: string): string | undefined;
  /** The default space's recovery window, open or not. */
  recoveryWindow(): RecoveryWindow | null;
  /** Tells the default space that a device has returned this space. */
  deviceReturned(window: string, device: RecoveryDevice): void;
  /** Tells the default space whether a device keeps saved data of this space that the cluster lacks. */
  deviceKeeps(attempt: Attempt, isKeeping: boolean): void;
  /** Whether the cluster has or had a member with this id. */
  isMember(node: string): boolean;
  /** Returns a member's entry in the membership table. */
  memberOf(node: string): MemberEntry | undefined;
  /** Whether a holder is likely to give an answer that counts. */
  isTrusted(node: string): boolean;
  /** Whether a holder is trusted and connected now, so that a link to it can be opened. */
  isReachable(node: string): boolean;
  /** Whether the default space's failure detector suspects this member. */
  isSuspected(node: string): boolean;
  /** The holders' entries in the membership table. */
  members(): MemberEntry[];
  /** The sync state of a replica that has no link to a member. */
  unlinkedState(): SyncState;
}
