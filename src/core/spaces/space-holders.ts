/**
 * The holders of one copy of a space: who counts for its quorums, tombstones and sessions. It reads the slot's current
 * holder list (holder-list.ts), and ignores the space's own node records.
 *
 *     write, 'one'    the local commit on any member, and one serving holder for a leaf
 *     write           L − (N − W) listed holders, one of them serving
 *     sloppy write    as many copies, on any members
 *     read            R serving holders, or all listed ones
 *
 * L is the number of listed holders, and N the number of copies. W and R are how many of N the level of a write or a
 * read asks for.
 */
import { type Clock, gapsIn } from '../../../crdts/causality/clock.ts';
import type { Actor, Dot } from '../../../crdts/causality/dot.ts';
import type { Engine } from '../../../crdts/engine/engine.ts';
import type { Grant } from '../cluster/grants.ts';
import type { Identity } from '../cluster/identity.ts';
import type { MemberEntry } from '../cluster/membership.ts';
import type { RecoveryDevice, RecoveryWindow } from '../cluster/recovery-window.ts';
import type { Attempt } from '../cluster/turned-away.ts';
import type { Level, SyncState } from '../protocol/terms.ts';
import type { Links } from '../replica/links/links.ts';
import type { Quorum, RequestKind, SpaceRules } from '../sync/holders.ts';
import type { Link } from '../sync/link.ts';
import { isBelow } from '../sync/tombstones/watermarks.ts';
import type { SlotView } from './contract.ts';
import { countIn, type Quorums } from './holder-list.ts';

/** Live answers from the default space's replica. On a leaf they come from the member that admitted it. */
export interface SpaceHost {
  /** Null on a leaf, which keeps its own id. */
  node(): string | null;
  /** A leaf ignores this. It learns its cluster from a member's hello, and stores it. */
  cluster(): string | null;
  memberOf(node: string): MemberEntry | undefined;
  isRevoked(grant: Grant): boolean;
  /** See `Identity.sharedFingerprintVersion`. Absent on a leaf. */
  sharedFingerprintVersion?(): 1 | 2;
  /** Absent on a leaf. */
  deviceNameOf?(token: string): string | undefined;
  /** Absent on a leaf. */
  recoveryWindow?(): RecoveryWindow | null;
  /** Absent on a leaf. */
  deviceReturned?(window: string, device: RecoveryDevice): void;
  /** Absent on a leaf. */
  deviceKeeps?(attempt: Attempt, isKeeping: boolean): void;
  /** The failure detector's opinion. */
  isTrusted(node: string): boolean;
  /** Whether the default space has a link to this member. Absent on a leaf. */
  isConnected?(node: string): boolean;
}

export interface SpacePlace {
  readonly name: string;
  readonly slot: SlotView;
  /** The actor that this copy used earlier in this process run. */
  readonly actor: Actor | null;
  readonly host: SpaceHost;
  /** See `CopyParts.demand`. */
  readonly demand?: ((isSloppy?: boolean) => void) | undefined;
}

const NOBODY: ReadonlySet<string> = new Set();

const isOne = (level: Level): boolean => level === 'one' || level === 1;

export class SpaceHolders implements SpaceRules {
  readonly name: string;
  readonly #place: SpacePlace;
  readonly #engine: Engine;
  readonly #identity: Identity;
  readonly #links: Links;
  readonly #isLeaf: boolean;
  /** Per link to a member: what it had and this copy lacked when their clocks were compared. */
  readonly #lacked = new WeakMap<Link, Clock>();
  /** The serving holders with which this copy has caught up since it was loaded. */
  readonly #caughtUp = new Set<string>();

  constructor(place: SpacePlace, engine: Engine, identity: Identity, links: Links) {
    this.name = place.name;
    this.#place = place;
    this.#engine = engine;
    this.#identity = identity;
    this.#links = links;
    this.#isLeaf = identity.self.role === 'leaf';
  }

  /** Null while no holder is known. */
  get #quorums(): Quorums | null {
    const quorums = this.#place.slot.quorums();
    return quorums === null || quorums.listed.size === 0 ? null : quorums;
  }

  /** ⚑ stable-listed: pending holders are included, because they may already have a value that a tombstone removes. */
  listed(): ReadonlySet<string> {
    return this.#quorums?.listed ?? NOBODY;
  }

  copies(): number | null {
    return this.#quorums?.copies ?? null;
  }

  isGuest(): boolean {
    return !this.listed().has(this.#identity.node);
  }

  #isServing(node: string): boolean {
    return this.#quorums?.serving.has(node) === true;
  }

  demand(isSloppy = false): void {
    this.#place.demand?.(isSloppy);
  }

  // ---------------------------------------------------------------- quorums

  ownCopies(level: Level): number {
    if (this.#isLeaf) return 0;
    return isOne(level) || this.#quorums?.isWritten(level, new Set([this.#identity.node])) === true ? 1 : 0;
  }

  quorumOf(level: Level, kind: RequestKind): Quorum | null {
    const { node } = this.#identity;
    const isWrite = kind === 'write' || kind === 'sloppy';
    if (isWrite && isOne(level) && !this.#isLeaf)
      return { nodes: [node, ...this.listed()], required: 1, lacking: (answered) => (answered.has(node) ? 0 : 1) };
    const quorums = this.#quorums;
    if (quorums === null) return null;
    // A leaf's write of one copy needs one serving holder, like a read.
    if (!isWrite || isOne(level)) return readQuorum(quorums, level);
    const strict = writeQuorum(quorums, level);
    if (kind === 'write' || this.#isLeaf) return strict;
    const linked = Array.from(this.#links.members, ({ info }) => info?.node ?? node);
    return {
      nodes: [node, ...quorums.listed, ...linked],
      required: strict.required,
      lacking: ({ size }) => strict.required - size,
      isSloppy: (answered) => !quorums.isWritten(level, answered),
    };
  }

  isTrusted(node: string): boolean {
    return this.#isServing(node) && !this.isSuspected(node);
  }

  isReachable(node: string): boolean {
    return this.isTrusted(node) && this.#place.host.isConnected?.(node) === true;
  }

  isSuspected(node: string): boolean {
    return !this.#place.host.isTrusted(node);
  }

  // ---------------------------------------------------------------- catching up

  /** ⚑ floors-travel: call only after the peer's GC watermarks were applied. A round brings later ones. */
  compared(link: Link): void {
    if (link.info?.role === 'member') this.#lacked.set(link, link.peer.ahead.clone());
  }

  hasCaughtUpWith(node: string): boolean {
    for (const link of this.#links.members) if (link.info?.node === node && this.#hasAllOf(link)) return true;
    return false;
  }

  #hasAllOf(link: Link): boolean {
    const lacked = this.#lacked.get(link);
    // A link is ready only once the peer has asked for this copy's clock. Waiting for that ensures that the peer gets
    // this copy's GC watermarks too.
    return link.isReady && lacked !== undefined && this.#engine.clock.contains(lacked);
  }

  /** Call after each event, because the link may close before anybody asks. */
  noteCatchUp(): void {
    for (const link of this.#links.members) {
      const node = link.info?.node ?? '';
      if (!this.#caughtUp.has(node) && this.#isServing(node) && this.#hasAllOf(link)) this.#caughtUp.add(node);
    }
  }

  /** A guest is always behind, so it never answers a read. */
  isBehind(): boolean {
    return this.isGuest() || !this.#place.slot.isVerified(this.#caughtUp);
  }

  isOneOfAll(): boolean {
    return this.#isServing(this.#identity.node) && !this.isBehind();
  }

  // ---------------------------------------------------------------- tombstones

  /**
   * ⚑ tombstone-round: a peer that lacks a tombstone may be a guest, for which nobody waits. If the round to it is not
   * a full one, only the tombstone tells it of the delete.
   */
  keeps({ actor, n }: Dot): boolean {
    if (this.#quorums === null) return true;
    for (const { link, sender } of this.#links.awake)
      if (sender.hasRound && link.peer.behind.has(actor, n)) return true;
    return false;
  }

  /**
   * ⚑ guest-round: a copy that has missed a dropped tombstone may have learned of the delete from a read. Only the
   * causal context of that record then says what the deleted write had replaced, and a round does not send it. A
   * serving holder has the delete already. Any other member would gain the write without its effect.
   *
   * Without a link to a serving holder, only the GC watermarks decide, so that hints can still be stored.
   */
  postponesRound(node = ''): boolean {
    const engine = this.#engine;
    if (this.#isLeaf || this.#isServing(this.#identity.node) || this.#isServing(node)) return false;
    if (!this.#quorums?.serving.size || !engine.hasCausalContext) return false;
    const canCatchUp = [...this.#links.members].some(({ info }) => this.#isServing(info?.node ?? ''));
    return canCatchUp || isBelow(engine.causalContext, engine.watermarks);
  }

  /**
   * ⚑ guest-heard: a member's events are in its copy, or it has erased that copy and they are with the holders.
   *
   * The first case needs the member's clock, or all events up to the recorded end of the actor. In the second case both
   * may understate the actor, because a recreated copy starts empty. If the copy was erased under an earlier holder
   * list, the holders' clocks under this list have its events. Under this list only a guest erases, and then this
   * holder must be one that it had to wait for.
   *
   * Leaving or being removed does not end an actor. A guest copy elsewhere may have events of it that no holder has.
   */
  isHeard(actor: Actor, node: string, heard: ReadonlySet<string>): boolean {
    const quorums = this.#quorums;
    if (quorums === null) return false;
    if (quorums.listed.has(node)) return true;
    const self = this.#identity.node;
    const others = new Set([...quorums.ready].filter((each) => each !== self));
    if (!quorums.ready.has(self) || quorums.isHandedOver(others)) return false;
    if (heard.has(node)) return true;
    const { runs = [] } = this.#identity.nodes().get(node) ?? {};
    const ended = runs.find((run) => run.actor === actor)?.ended ?? 0;
    return ended !== 0 && gapsIn(this.#engine.clock, actor, 1, ended).length === 0;
  }

  // ---------------------------------------------------------------- the default space's answers

  isRevoked(grant: Grant): boolean {
    return this.#place.host.isRevoked(grant);
  }

  deviceNameOf(token: string): string | undefined {
    return this.#place.host.deviceNameOf?.(token);
  }

  recoveryWindow(): RecoveryWindow | null {
    return this.#place.host.recoveryWindow?.() ?? null;
  }

  deviceKeeps(attempt: Attempt, isKeeping: boolean): void {
    this.#place.host.deviceKeeps?.(attempt, isKeeping);
  }

  deviceReturned(window: string, device: RecoveryDevice): void {
    this.#place.host.deviceReturned?.(window, device);
  }

  memberOf(node: string): MemberEntry | undefined {
    return this.#place.host.memberOf(node);
  }

  isMember(node: string): boolean {
    return this.listed().has(node) || this.#place.host.memberOf(node)?.role === 'member';
  }

  /** ⚑ leaf-serving: a leaf gets no addresses of pending holders, so it does not dial them. */
  members(): MemberEntry[] {
    return Array.from(this.listed(), (node) => {
      const entry = this.#place.host.memberOf(node) ?? unnamed(node);
      return this.#isLeaf && !this.#isServing(node) ? { ...entry, addresses: [] } : entry;
    });
  }

  /** An idle holder needs no link, because a holder with changes opens one. */
  unlinkedState(): SyncState {
    const others = [...this.listed()].filter((node) => node !== this.#identity.node);
    if (this.isGuest() || (others.length > 0 && !others.some((node) => this.#place.host.isTrusted(node))))
      return 'cut off';
    return this.isOneOfAll() ? 'in sync' : 'catching up';
  }
}

const unnamed = (node: string): MemberEntry => ({
  node,
  name: node.slice(0, 8),
  role: 'member',
  incarnation: 0,
  status: 'up',
  addresses: [],
});

function writeQuorum(quorums: Quorums, level: Level): Quorum {
  const required = quorums.writeCount(level);
  return {
    nodes: quorums.listed,
    required,
    lacking: (answered) =>
      quorums.isWritten(level, answered) ? 0 : Math.max(1, required - countIn(quorums.listed, answered)),
  };
}

function readQuorum(quorums: Quorums, level: Level): Quorum {
  const { listed, serving } = quorums;
  const count = quorums.readCount(level);
  const required = count <= serving.size ? count : listed.size;
  return {
    nodes: listed,
    required,
    lacking: (answered) =>
      quorums.isRead(level, answered)
        ? 0
        : Math.max(1, Math.min(count - countIn(serving, answered), listed.size - countIn(listed, answered))),
  };
}
