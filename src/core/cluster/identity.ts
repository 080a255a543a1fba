/**
 * Identity: this node's id, its cluster, and which node each actor belongs to.
 *
 * Every run of a process writes under a new random actor, so that a restored backup, a cloned directory or a truncated
 * log cannot cause a dot to be reused. The mapping from actors to nodes is replicated like other data. Each node has
 * one *node record*, under a system path, which lists the node's actors with their start times and last events.
 * Whenever the node takes a new actor, that actor's first event is an update of this record. Old actors with no
 * remaining data are dropped from the list, except for the latest few.
 *
 * From the node records, every replica learns the members, their addresses (src/core/cluster/membership.ts), their display
 * names, and which actors have ended. The removal of a node is stored in a separate record, which any member may write
 * and which is never undone.
 *
 * A node is *returning* if it comes back after leaving, or under a new id after being removed. The cluster dropped
 * tombstones without waiting for it, so it may have missed deletes. It must therefore catch up with a current member
 * before it sends anything.
 *
 * A node *founds* a cluster when it sets the id of a new one. With a cluster key, every node derives the same id.
 * Without one, the node uses its own id, and is then the cluster's *founder* (the bootstrap node). lineage.ts explains
 * *seeds*, and how nodes *lead* and *follow* into another cluster.
 */
import { type Role, hex, unhex } from '../protocol/terms.ts';
import { Reader, Writer } from '../../../crdts/encoding/bytes.ts';
import { type Actor, actorFrom, type Dot } from '../../../crdts/causality/dot.ts';
import type { Engine } from '../../../crdts/engine/engine.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import { Clock } from '../../../crdts/causality/clock.ts';
import { type StoredRecord, TOMBSTONE } from '../../../crdts/records/record.ts';
import { Lineage } from './lineage.ts';
import { isCurrent, isEstablished, MEMBER_STATUSES, type MemberEntry } from './membership.ts';
import { encodeRuns, type NodeRecord, pathOfNode, REMOVALS, type Run } from './node-record.ts';
import { NodeTable } from './node-table.ts';
import type { Prefixes } from './prefixes.ts';
import { readMark } from '../../../crdts/types/counter.ts';
import { decodeValue, encodeValue, setRegister } from '../../../crdts/types/register.ts';
import type { OrderedStore } from '../../../crdts/ordered/store.ts';
import type { Value } from '../../../crdts/encoding/value.ts';

/** The node id and actor under which a leaf writes. */
export interface WriterId {
  /** 32 hexadecimal digits. */
  readonly node: string;
  readonly actor: Actor;
}

/** How many earlier runs stay listed after their data is gone, so that recent actors can still be identified. */
const EMPTY_RUNS_MAX = 16;

/**
 * How many tombstones to scan for reset tombstones when dropping runs. If an unscanned one names a dropped run, it is
 * kept forever.
 */
const MARKS_READ = 1_000;

/**
 * The limit for a leaf, at 15 bytes per run. A leaf that restarts this often without reaching a member leaves
 * per-record causal contexts there permanently.
 */
const LEAF_RUNS_MAX = 4_096;

export const IDENTITY_KEY = 'midentity';

/** In a member's copy of a space: the name of that space. */
export const COPY_NAME_KEY = 'mname';

/**
 * In the store of a leaf that holds a named space: the space's name, or an empty value if that name was lost. A key
 * that starts with `P` raises the store's format, so a salvage notices if it is lost.
 */
export const LEAF_SPACE_KEY = 'Pb';
/** Present until a leaf's copy of a named space has first caught up with a member. */
export const UNSYNCED_KEY = 'h\0\0i';

/** The status and addresses that this node wants to advertise. */
type Intent = Pick<MemberEntry, 'status' | 'addresses'>;

/** The cluster information in a hello. */
export interface ClusterClaim {
  /** Null if the sender has no cluster yet. */
  readonly cluster: string | null;
  /** True if the sender is the only node in its cluster. */
  readonly isLone: boolean;
  /** See lineage.ts. */
  readonly generation: number;
}

/** The identity to use where the store has none saved. */
export interface IdentityOptions {
  /**
   * The id, 32 hexadecimal digits, of the cluster that a store without one founds. Nodes that share a secret derive the
   * same id and need not negotiate. Default: the node's own id.
   */
  readonly founding?: string | undefined;
  /** Returns `count` random bytes, for ids that must never repeat. */
  readonly randomBytes: (count: number) => Uint8Array;
  /** A display name of at most 64 characters. It may change between runs. */
  readonly name: string;
  /** True if the user chose `name`. The store then saves it for `savedName`. */
  readonly isNameGiven?: boolean | undefined;
  readonly role: Role;
  /**
   * The cluster id, 32 hexadecimal digits. Throws `ClusterMismatch` if the store belongs to another cluster. Default:
   * the store's existing id. A new store adopts the id of the first peer it meets, even if it has already written data.
   */
  readonly cluster?: string | undefined;
  /** Leaves only: the key prefixes to hold. Default: those last asked for, or else `granted`. */
  readonly interests?: readonly string[] | undefined;
  /** Leaves only: the key prefixes that the token covers. Default: all keys. */
  readonly granted?: Prefixes;
}

/** What `Identity` derives from one state of the membership table. */
interface MemberSets {
  readonly table: object;
  readonly node: string;
  readonly established: ReadonlySet<string>;
  readonly current: ReadonlySet<string>;
  /** Whether all other current members have `NodeRecord.canRehash`. */
  readonly canRehash: boolean;
}

export class Identity {
  #sets: MemberSets | undefined;
  /** Disowned actors that count as this leaf's own while it completes their last events (replica/outcomes/withholding.ts). */
  reclaimed: Clock | undefined;
  /** Set by the platform once spaces are enabled. Their holder lists belong to this cluster. */
  hasSpaces = false;
  /** Set by the platform once the cluster has an agreement table. If two tables met, one would have to be discarded. */
  hasAgreement = false;
  /** Set by the platform while the store has spaces from a backup, and spaces are not enabled. */
  hasRestoredSpaces = false;
  /** Set by the platform once the cluster key has changed. A new member then derives another id, and must not impose it. */
  isRekeyed?: boolean;
  /** Set by the platform when the cluster key changes, in place of the option `founding`. */
  founding?: string;
  /** True once the user has named a node to join (replica/links/bootstrap.ts). */
  isJoining?: boolean;
  readonly lineage: Lineage;
  readonly #engine: Engine;
  readonly #options: IdentityOptions;
  #node: string;
  #cluster: string | null;
  #interests: Prefixes;
  /** Earlier actors of this node that it has stopped completing rounds for. */
  #disowned: ReadonlySet<Actor>;
  readonly #nodes: NodeTable;
  /** The actors of `record`, which is this node's. */
  #own: { readonly record: NodeRecord | undefined; readonly actors: ReadonlySet<Actor> } | null = null;
  #intent: Intent;
  /** True if the node returned under a new id after removal and has not yet caught up with a current member. */
  #isRejoining: boolean;
  /** True if a member reported that this node was removed. The node may not have the removal record. */
  #isReportedRemoved: boolean;
  /** True if the store has taken a peer's cluster in this run. That peer may count it as a member before its own record arrives. */
  #hasAdopted = false;
  /** The seeds to list in the node record, if they have changed in this run. */
  #seeds: readonly string[] | undefined;
  /** The last name that the user chose. */
  readonly #chosenName: string | undefined;

  constructor(engine: Engine, options: IdentityOptions) {
    this.#engine = engine;
    this.#options = options;
    this.#nodes = new NodeTable(engine);
    this.lineage = new Lineage(engine.store, this.#nodes);
    const saved = engine.store.get(IDENTITY_KEY);
    const [node, cluster, interests, role, isRejoining, isRemoved, disowned, name] =
      saved === undefined ? [] : readIdentity(saved);
    this.#node = node ?? hex(options.randomBytes(16));
    this.#isRejoining = isRejoining ?? false;
    this.#isReportedRemoved = isRemoved ?? false;
    this.#cluster = cluster ?? options.cluster ?? null;
    if (options.cluster !== undefined && this.#cluster !== options.cluster) {
      throw new HearsayError(
        'ClusterMismatch',
        `This store belongs to cluster ${this.#cluster}, not ${options.cluster}. Use another directory.`,
        {
          stored: this.#cluster,
          wanted: options.cluster,
        },
      );
    }
    if (role !== undefined && role !== options.role) {
      throw new HearsayError(
        'RoleChanged',
        `This store was created as a ${role}. Use another directory for a ${options.role}.`,
        {
          stored: role,
          wanted: options.role,
        },
      );
    }
    this.#interests = (node === undefined ? (options.interests ?? options.granted) : interests) ?? null;
    this.#disowned = new Set(disowned === undefined ? [] : readActors(disowned));
    this.#chosenName = options.isNameGiven === true ? options.name : name;
    if (saved === undefined || this.#chosenName !== name) this.#save();
    const { status, addresses } = this.self;
    this.#intent = { status, addresses };
  }

  /** 32 hexadecimal digits. */
  get node(): string {
    return this.#node;
  }

  get cluster(): string | null {
    return this.#cluster;
  }

  /** The key prefixes that this store holds, or null for all keys. */
  get interests(): Prefixes {
    return this.#interests;
  }

  /** Leaves only: replaces the held prefixes. */
  hold(interests: Prefixes): void {
    this.#interests = interests;
    this.#save();
  }

  /** Leaves only: gives up ownership of all earlier actors. The caller must start a new actor. */
  disown(): void {
    const runs = this.#nodes.get(this.#node)?.runs ?? [];
    this.#disowned = new Set(runs.map(({ actor }) => actor));
    this.#save();
  }

  #save(): void {
    const { role } = this.#options;
    const interests = this.#interests === null ? null : [...this.#interests];
    const value: Value[] = [this.#node, this.#cluster, interests, role, this.#isRejoining, this.#isReportedRemoved];
    if (this.#disowned.size > 0 || this.#chosenName !== undefined) value.push(packActors(this.#disowned));
    if (this.#chosenName !== undefined) value.push(this.#chosenName);
    this.#engine.store.put(IDENTITY_KEY, encodeValue(value));
  }

  /**
   * True if the cluster has no other known node and no spaces, and its id came from neither the user nor, in this run, a peer.
   * Such a store may join another cluster.
   */
  get isLone(): boolean {
    return !this.#isBound && !this.#hasAdopted && this.#nodes.countUpToTwo <= (this.isKnown ? 1 : 0);
  }

  get #isBound(): boolean {
    return this.hasSpaces || this.isRekeyed === true || this.#options.cluster !== undefined;
  }

  /** Call when the user names a node to join. */
  join(address: string): void {
    const { role, founding } = this.#options;
    this.isJoining = true;
    if (role === 'member' && founding === undefined && this.isLone) this.lineage.addSeed(address);
  }

  /** Whether this node would lead its cluster into the one that answers at a join address (lineage.ts). */
  leadsTo(address: string | undefined): boolean {
    return address !== undefined && this.lineage.awaits(address) && !this.isLone && this.#mayLead;
  }

  get #mayLead(): boolean {
    if (this.#isBound || this.hasAgreement) return false;
    return this.#cluster !== null && this.lineage.mayLead(this.#node, this.#cluster);
  }

  /** Passes the right to lead on to the seeds that were reached. Returns true if the node record must be rewritten. */
  intendSeeds(): boolean {
    const seeds = this.lineage.reachedSeeds;
    if (seeds.length === 0 || seeds.length <= this.#listedSeeds.length || !this.#mayLead) return false;
    this.#seeds = seeds;
    return true;
  }

  get #listedSeeds(): readonly string[] {
    return this.#seeds ?? this.#nodes.get(this.#node)?.seeds ?? [];
  }

  /**
   * Leads or follows into the cluster of a peer without a key, if this node should (lineage.ts). `address` is the join
   * address at which the peer has answered. Call it before `agreeOnCluster`.
   */
  moveTowards(peer: ClusterClaim, peerNode: string, address: string | undefined): void {
    const { lineage } = this;
    const mine = this.#cluster;
    const theirs = peer.cluster;
    if (address !== undefined) lineage.answered(address, peerNode);
    if (mine === null || theirs === null || mine === theirs || peer.isLone || this.isLone || this.#isBound) return;
    const isPeerAhead = isAhead(peer, this.#claim);
    const hasFounderMoved = mine === peerNode;
    // The peer will follow this node, its founder. If each has founded the other's cluster, only one may move.
    if (theirs === this.#node && !(hasFounderMoved && this.#node > peerNode)) return;
    const isFollowing = hasFounderMoved || (isPeerAhead && lineage.follows(peerNode));
    if (!isFollowing && !this.leadsTo(address)) return;
    // The rest of the old cluster follows only a node that is ahead of it.
    lineage.raise(isPeerAhead ? peer.generation : lineage.generation + 1);
    this.#belongTo(theirs);
  }

  get #claim(): ClusterClaim {
    return { cluster: this.#cluster, isLone: this.isLone, generation: this.lineage.generation };
  }

  /**
   * Returns the cluster information for the hello. A node without a cluster founds one if it has a key, or with
   * `isFounder`, so that all nodes that join it agree.
   */
  introduce(isFounder: boolean): ClusterClaim {
    const founding = this.founding ?? this.#options.founding;
    if (this.#cluster === null && (isFounder || founding !== undefined)) this.#belongTo(founding ?? this.#node);
    return this.#claim;
  }

  /**
   * Decides whether this store and a peer belong to the same cluster. A lone store joins the peer's cluster. If neither
   * has a cluster, the node with the lower id founds one with that id. If both are lone, the cluster of the lower node
   * id wins. A node whose founder has moved to another cluster follows it.
   *
   * ⚑ anew: if our own hello is out of date, decide nothing and repeat the handshake, because the peer bases its
   * decision on that hello.
   */
  agreeOnCluster(peer: ClusterClaim, peerNode: string, advertised: ClusterClaim): 'agreed' | 'other' | 'anew' | 'wait' {
    const mine = this.#cluster;
    const theirs = peer.cluster;
    if (advertised.cluster !== mine || (advertised.isLone && !this.isLone && mine !== theirs)) return 'anew';
    if (mine === theirs && mine !== null) return 'agreed';
    if (theirs === null) {
      if (mine !== null) return 'agreed';
      if (this.#node > peerNode) return 'wait';
      this.#belongTo(this.#node);
      return 'anew';
    }
    const isPeers = peer.isLone && (!advertised.isLone || this.#node < peerNode);
    if (mine !== null && isPeers) return 'agreed';
    if (mine !== null && !advertised.isLone) {
      if (theirs === this.#node) return 'agreed';
      const willPeerFollow = isAhead(advertised, peer) && this.#nodes.has(peerNode);
      if (mine !== peerNode) return willPeerFollow ? 'anew' : 'other';
    }
    this.#belongTo(theirs);
    this.#hasAdopted = true;
    return 'agreed';
  }

  #belongTo(cluster: string): void {
    this.#cluster = cluster;
    this.#save();
    this.lineage.save();
  }

  /** Takes a new node id, because the directory was cloned and the other copy keeps the old one. */
  renew(): void {
    const { isReturning } = this;
    this.#node = hex(this.#options.randomBytes(16));
    if (isReturning) this.#isRejoining = true;
    if (isReturning || this.#intent.status !== 'up') this.#intent = { ...this.#intent, status: 'joining' };
    this.#save();
  }

  /** Returns to the cluster after removal, under a new id and with the existing data. Throws `NotRemoved`. */
  rejoin(): void {
    if (!this.isRemoved)
      throw new HearsayError('NotRemoved', 'This node does not know of any removal, so it cannot rejoin.', {});
    this.#isRejoining = true;
    this.#isReportedRemoved = false;
    this.#node = hex(this.#options.randomBytes(16));
    this.#intent = { ...this.#intent, status: 'joining' };
    this.#save();
  }

  // ---------------------------------------------------------------- this node's entry

  /** This node's entry in the membership table. Before it writes one, a member is `joining` and a leaf is `up`. */
  get self(): MemberEntry {
    const { name, role } = this.#options;
    const status = role === 'leaf' ? 'up' : 'joining';
    return (
      this.#nodes.get(this.#node)?.entry ?? { node: this.#node, name, role, incarnation: 0, status, addresses: [] }
    );
  }

  /** True if an operator has removed this node. */
  get isRemoved(): boolean {
    return this.#isReportedRemoved || this.self.status === 'removed';
  }

  /** Records a member's report that this node was removed. */
  markRemoved(): void {
    if (this.#isReportedRemoved) return;
    this.#isReportedRemoved = true;
    this.#save();
  }

  /** True if the node must catch up with an established member before it sends anything. False if it knows of none. */
  get isReturning(): boolean {
    return (this.#isRejoining || this.self.status === 'left') && this.established.size > 0;
  }

  /** Ids of the other members that have completed their initial sync. */
  get established(): ReadonlySet<string> {
    return this.#memberSets().established;
  }

  /** These are needed after most messages, so they are kept until the table or this node's id changes. */
  #memberSets(): MemberSets {
    const [table, node] = [this.#nodes.members(), this.#node];
    if (this.#sets?.table === table && this.#sets.node === node) return this.#sets;
    const [established, current] = [new Set<string>(), new Set<string>()];
    for (const { entry } of table) {
      if (isEstablished(entry) && entry.node !== node) established.add(entry.node);
      if (isCurrent(entry)) current.add(entry.node);
    }
    const canRehash = table.every((each) => each.canRehash || each.entry.node === node || !isCurrent(each.entry));
    return (this.#sets = { table, node, established, current, canRehash });
  }

  /** The highest version of the fingerprint that all current members know. */
  get sharedFingerprintVersion(): 1 | 2 {
    return this.#memberSets().canRehash ? 2 : 1;
  }

  /** Call when the node has caught up with a current member or is standalone. */
  caughtUp(): void {
    if (!this.#isRejoining) return;
    this.#isRejoining = false;
    this.#save();
  }

  /** Updates the status or addresses to advertise. Returns true if the node record must be rewritten. */
  intend(intent: Partial<Intent>): boolean {
    this.#intent = { ...this.#intent, ...intent };
    return !this.#isIntended(this.self);
  }

  #isIntended({ status, addresses, name }: MemberEntry): boolean {
    const { status: wanted, addresses: wantedAddresses } = this.#intent;
    return (
      status === wanted && name === this.#options.name && JSON.stringify(addresses) === JSON.stringify(wantedAddresses)
    );
  }

  /** True if the table's entry for this node differs from what the node advertises, and so must be refuted. */
  get needsRefutation(): boolean {
    const { self } = this;
    if (!this.isKnown || self.status === 'removed') return false;
    // After an upgrade, the other members wait for `canRehash`.
    const isOutdated = this.#nodes.get(this.#node)?.canRehash !== true && isCurrent(self) && this.members().size > 1;
    return isOutdated || !this.#isIntended(self);
  }

  /** Starts a run: takes a new actor and writes the node record as its first event. */
  begin(write: (edit: ReturnType<typeof setRegister>) => void, wallMs: number): void {
    const engine = this.#engine;
    // Throws if the record is corrupt. That must happen before taking an actor that could not be announced.
    engine.read(pathOfNode(this.#node));
    const earlier = (this.#nodes.get(this.#node)?.runs ?? []).map((run) =>
      run.ended === 0 ? { ...run, ended: engine.clock.max(run.actor) } : run,
    );
    const actor = actorFrom(this.#options.randomBytes(8));
    engine.begin(actor);
    this.#write(write, [...this.#withoutTheForgotten(earlier), { actor, sinceMs: Math.floor(wallMs), ended: 0 }]);
  }

  /**
   * Like `begin`, for a leaf that was given a reusable writer id. It continues an existing actor, possibly under
   * another node id.
   */
  resumeWriter({ node, actor }: WriterId, write: (edit: ReturnType<typeof setRegister>) => void, wallMs: number): void {
    const isOwn = node === this.#node;
    if (!isOwn) this.rename(node);
    this.#engine.resumeActor(actor);
    const runs = isOwn ? this.#nodes.get(node)?.runs : undefined;
    this.#write(write, runs ?? [{ actor, sinceMs: Math.floor(wallMs), ended: 0 }]);
  }

  protected rename(node: string): void {
    this.#node = node;
    this.#save();
  }

  /** Rewrites the node record within the current run. */
  declare(write: (edit: ReturnType<typeof setRegister>) => void): void {
    this.#write(write, this.#nodes.get(this.#node)?.runs ?? []);
  }

  #write(write: (edit: ReturnType<typeof setRegister>) => void, runs: readonly Run[]): void {
    const { name, role } = this.#options;
    const { incarnation } = this.self;
    const { status, addresses } = this.#intent;
    const next = this.isKnown && this.#isIntended(this.self) ? incarnation : incarnation + 1;
    const value: Value[] = [name, role, encodeRuns(runs), next, MEMBER_STATUSES.indexOf(status), [...addresses]];
    if (role === 'member') value.push(this.#listedSeeds.length > 0 ? [...this.#listedSeeds] : null, true);
    write(setRegister(pathOfNode(this.#node), value, 0));
  }

  /** Permanently removes a node, at an operator's request. With `isReplaced`, this member takes its place. */
  remove(
    node: string,
    write: (edit: ReturnType<typeof setRegister>) => void,
    wallMs: number,
    isReplaced = false,
  ): void {
    write(setRegister(REMOVALS + node, [Math.floor(wallMs), this.#node, ...(isReplaced ? [true] : [])], 0));
  }

  #withoutTheForgotten(runs: readonly Run[]): Run[] {
    // A leaf completes rounds only for its own actors, so it must remember all of them, even those with no data left.
    const keptMax = this.#options.role === 'leaf' ? LEAF_RUNS_MAX : EMPTY_RUNS_MAX;
    const forgettable = runs.length - keptMax;
    if (forgettable <= 0) return [...runs];
    const named = this.#namedByMarks();
    return runs.filter(({ actor, ended }, i) => {
      if (i >= forgettable || named.has(actor)) return true;
      const events = new Clock();
      events.add(actor, 1, Math.max(1, ended));
      return this.#engine.walk(events, 1).length > 0;
    });
  }

  /**
   * Returns the actors that reset tombstones are waiting for. They must stay listed so that replicas know they have
   * ended.
   */
  #namedByMarks(): ReadonlySet<Actor> {
    const named = new Set<Actor>();
    const engine = this.#engine;
    for (const [path, dots] of engine.byPath(engine.tombstones(MARKS_READ)))
      for (const { kind, actor, n, body } of engine.read(path).entries)
        if (kind === TOMBSTONE && dots.has(actor, n)) for (const chain of readMark(body)) named.add(chain.actor);
    return named;
  }

  /** True when this node has a record of its own in the store. */
  get isKnown(): boolean {
    return this.#nodes.has(this.#node);
  }

  /** Call for every change to a system record. */
  changed(path: Path, before: StoredRecord, after: StoredRecord): void {
    this.#nodes.changed(path, before, after);
  }

  /** Rereads the table, after events of unknown origin were lost. */
  forget(): void {
    this.#nodes.rebuild();
  }

  nodes(): NodeTable {
    return this.#nodes;
  }

  nodeOf(actor: Actor): string | null {
    return this.#nodes.nodeOf(actor);
  }

  isOwn(actor: Actor): boolean {
    if (actor === this.#engine.actor) return true;
    if (!this.#listedActors.has(actor) || this.nodeOf(actor) !== this.#node) return false;
    return !this.#disowned.has(actor) || (this.reclaimed?.max(actor) ?? 0) > 0;
  }

  /** The actors for which `isOwn` is true. */
  get ownActors(): Actor[] {
    const { actor } = this.#engine;
    return [...new Set([actor ?? [], ...this.#listedActors].flat())].filter((each) => this.isOwn(each));
  }

  get #listedActors(): ReadonlySet<Actor> {
    const record = this.#nodes.get(this.#node);
    if (this.#own === null || this.#own.record !== record)
      this.#own = { record, actors: new Set(record?.runs.map(({ actor }) => actor)) };
    return this.#own.actors;
  }

  /** True for an event of the current actor that this node did not write. */
  isForged({ actor, n }: Dot): boolean {
    return actor === this.#engine.actor && !this.#engine.clock.has(actor, n);
  }

  /** Returns the dots of a node's removal record. */
  removalsOf(node: string): readonly Dot[] {
    return this.#engine.read(REMOVALS + node).entries;
  }

  /** Ids of the current members, including this node if it is one. */
  members(): ReadonlySet<string> {
    const { current } = this.#memberSets();
    return this.#options.role === 'member' && !this.isKnown ? new Set(current).add(this.#node) : current;
  }
}

/** Whether `one` results from a later move than `other`. Nobody has moved in generation 0. */
function isAhead(one: ClusterClaim, other: ClusterClaim): boolean {
  if (one.generation !== other.generation) return one.generation > other.generation;
  return one.generation > 0 && (one.cluster ?? '') < (other.cluster ?? '');
}

/**
 * The stored value of `IDENTITY_KEY`: the node id, the cluster id, the held prefixes, the role, `#isRejoining`,
 * `#isReportedRemoved`, the disowned actors and the chosen name. Other releases read it by position, so only append.
 */
type SavedValue = [string, string | null, string[] | null, Role, boolean?, boolean?, Uint8Array?, string?];

const readIdentity = (saved: Uint8Array): SavedValue => decodeValue(saved) as SavedValue;

/** The identity saved in a store. */
export interface SavedIdentity {
  readonly node: string;
  readonly cluster: string | null;
  readonly interests: readonly string[] | null;
  readonly role: Role;
  /** Leaves only: the disowned actors, in hexadecimal. */
  readonly disowned?: string | undefined;
}

/**
 * Saves the identity of a store restored from a backup. With `isReturning`, the node catches up before it sends
 * anything.
 */
export function saveIdentity(store: OrderedStore, identity: SavedIdentity, isReturning: boolean): void {
  const { node, cluster, interests, role, disowned } = identity;
  const value: Value[] = [node, cluster, interests === null ? null : [...interests], role, isReturning, false];
  if (disowned !== undefined) value.push(unhex(disowned));
  store.put(IDENTITY_KEY, encodeValue(value));
}

/** Returns null if nothing has been written to the store. */
export function savedIdentity(store: OrderedStore): SavedIdentity | null {
  const saved = store.get(IDENTITY_KEY);
  if (saved === undefined) return null;
  const [node, cluster, interests, role, , , disowned] = readIdentity(saved);
  return {
    node,
    cluster,
    interests,
    role,
    ...(disowned !== undefined && disowned.length > 0 && { disowned: hex(disowned) }),
  };
}

/** The last name that the user gave this store's node, if any. */
export function savedName(store: OrderedStore): string | undefined {
  const saved = store.get(IDENTITY_KEY);
  if (saved === undefined) return undefined;
  const [, , , , , , , name] = readIdentity(saved);
  return name;
}

function packActors(actors: Iterable<Actor>): Uint8Array {
  const writer = new Writer();
  for (const actor of actors) writer.byteString(actor);
  return writer.finish();
}

function* readActors(bytes: Uint8Array): Generator<Actor> {
  const reader = new Reader(bytes);
  while (!reader.done) yield reader.byteString(8) as Actor;
}
