/**
 * Who is who: this node's id and cluster, and which node stands behind an actor.
 *
 * Every run of a process writes under a new random actor, so that no restored backup, cloned directory or lost tail can
 * name two events alike. Who those actors were is itself replicated data: one record per node, under a system path, that
 * the node writes as the first event of each new actor. It lists the node's actors with when they began and where they
 * ended. From it every replica knows the members, where they can be reached (src/cluster/membership.ts), names for people,
 * and which actors can write no more. Earlier actors of which nothing is left are dropped from the list, but for a few.
 * That an operator removed a node is a record of its own, which any member may write and nobody takes back.
 *
 * A node that had left, or was removed and came back under a new id, is *returning*: nobody waited for it meanwhile, so it
 * first brings itself up to a current member before it sends anything to anyone.
 */
import { type Role, hex, unhex } from '../protocol/terms.ts';
import { Reader, Writer } from '../../crdts/bytes.ts';
import { type Actor, actorFrom, type Dot } from '../../crdts/dot.ts';
import type { Engine } from '../../crdts/engine.ts';
import { HearsayError } from '../../crdts/error.ts';
import { endOfPrefix, type Path, SYSTEM } from '../../crdts/path.ts';
import { Clock } from '../../crdts/clock.ts';
import type { Row } from '../../crdts/record.ts';
import {
  ADDRESS_CHARS_MAX,
  ADDRESSES_MAX,
  isCurrent,
  isEstablished,
  MEMBER_STATUSES,
  type MemberEntry,
  type MemberStatus,
  mergeEntries,
} from './membership.ts';
import { holdsAll, type Prefixes } from './prefixes.ts';
import { readMark } from '../../crdts/types/counter.ts';
import { decodeValue, encodeValue, setRegister } from '../../crdts/types/register.ts';
import type { OrderedStore } from '../../crdts/store.ts';
import type { Value } from '../../crdts/value.ts';

/** One run of one node. */
export interface Run {
  readonly actor: Actor;
  readonly sinceMs: number;
  /** The last event, as its node knew when it began the next run; 0: this run goes on, for all that is known. */
  readonly ended: number;
}

/** Who a leaf writes as. */
export interface WriterId {
  /** 32 hexadecimal digits. */
  readonly node: string;
  readonly actor: Actor;
}

export interface NodeRecord {
  readonly entry: MemberEntry;
  /** Oldest first. */
  readonly runs: readonly Run[];
}

/** Earlier runs that stay listed although nothing of theirs is left: enough to answer "who was that" for a while. */
const EMPTY_RUNS_MAX = 16;

/** Ghosts that are looked at for marks when runs are forgotten. A run that is named by a mark beyond leaves that mark for good. */
const MARKS_READ = 1_000;

/** Of a leaf: 15 bytes each. One that was started this often without ever meeting a member leaves residue there for good. */
const LEAF_RUNS_MAX = 4_096;

export const IDENTITY_KEY = 'midentity';
/** Node records and removals: each is under its prefix and the node's id. */
export const NODES: Path = `${SYSTEM}n`;
export const REMOVALS: Path = `${SYSTEM}x`;

/** What this node wants to say of itself. */
type Intent = Pick<MemberEntry, 'status' | 'addresses'>;

/** What a hello says of its sender's cluster. */
export interface ClusterWord {
  /** null: none yet. */
  readonly cluster: string | null;
  /** Nobody else is in it. */
  readonly isLone: boolean;
}

/** Who a replica is to be, where its store does not say. */
export interface IdentityOptions {
  /**
   * 32 hexadecimal digits: the cluster that a store of none founds, for those who share a secret to derive it from, and so
   * need not agree. Absent: one of its own name.
   */
  readonly founding?: string | undefined;
  /** Luck for names that must never repeat: `count` random bytes. */
  readonly randomBytes: (count: number) => Uint8Array;
  /** For people; may change from run to run. At most 64 characters. */
  readonly name: string;
  /** The user chose `name`: the store keeps it, for `savedName`. */
  readonly isNameGiven?: boolean | undefined;
  readonly role: Role;
  /**
   * 32 hexadecimal digits. A store keeps its cluster; opening it for another throws `ClusterMismatch`. Absent: the
   * store's own, or for a new store that of the first peer it meets, whether or not it has written before.
   */
  readonly cluster?: string | undefined;
  /** Leaves only: the key prefixes to hold; absent: as before, and of a new store `granted`. */
  readonly interests?: readonly string[] | undefined;
  /** Leaves only: what its token is for; absent: all keys. */
  readonly granted?: Prefixes;
}

export class Identity {
  readonly #engine: Engine;
  readonly #options: IdentityOptions;
  #node: string;
  #cluster: string | null;
  #interests: Prefixes;
  /** Earlier actors of this node for which it speaks no more. */
  #disowned: ReadonlySet<Actor>;
  #nodes: Map<string, NodeRecord> | null = null;
  /** Node records that have changed since. */
  readonly #changed = new Set<Path>();
  #nodeOfActor = new Map<Actor, string>();
  #intent: Intent;
  /** Came back under a new id after it was removed, and has not caught up with a current member since. */
  #isRejoining: boolean;
  /** A member said that this node was removed; it need not have the record of it. */
  #isToldRemoved: boolean;
  /** The last name that the user chose. */
  readonly #givenName: string | undefined;

  constructor(engine: Engine, options: IdentityOptions) {
    this.#engine = engine;
    this.#options = options;
    const saved = engine.store.get(IDENTITY_KEY);
    const [node, cluster, interests, role, isRejoining, isRemoved, disowned, name] =
      saved === undefined ? [] : readIdentity(saved);
    this.#node = node ?? hex(options.randomBytes(16));
    this.#isRejoining = isRejoining ?? false;
    this.#isToldRemoved = isRemoved ?? false;
    this.#cluster = cluster ?? options.cluster ?? null;
    if (options.cluster !== undefined && this.#cluster !== options.cluster) {
      throw new HearsayError(
        'ClusterMismatch',
        `this store belongs to cluster ${this.#cluster}, not ${options.cluster}: use another directory`,
        {
          stored: this.#cluster,
          wanted: options.cluster,
        },
      );
    }
    if (role !== undefined && role !== options.role) {
      throw new HearsayError(
        'RoleChanged',
        `this store was made as a ${role}: use another directory for a ${options.role}`,
        {
          stored: role,
          wanted: options.role,
        },
      );
    }
    const granted = options.granted ?? null;
    this.#interests = (node === undefined ? (options.interests ?? granted) : interests) ?? null;
    // What lies here already would be asked for until a member has it, and members refuse that.
    if (!holdsAll(granted, this.#interests)) {
      const text =
        'this store holds keys that the token is not for: use another directory, or a token for those as well';
      throw new HearsayError('InterestsChanged', text, { stored: this.#interests, wanted: granted });
    }
    this.#disowned = new Set(disowned === undefined ? [] : readActors(disowned));
    this.#givenName = options.isNameGiven === true ? options.name : name;
    if (saved === undefined || this.#givenName !== name) this.#save();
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

  /** The key prefixes that lie here; null: all keys. */
  get interests(): Prefixes {
    return this.#interests;
  }

  /** Of a leaf: others lie here from now on. */
  hold(interests: Prefixes): void {
    this.#interests = interests;
    this.#save();
  }

  /** Of a leaf: what it has written until now is not its own any more. A new actor is to follow. */
  disown(): void {
    const runs = this.nodes().get(this.#node)?.runs ?? [];
    this.#disowned = new Set(runs.map(({ actor }) => actor));
    this.#save();
  }

  #save(): void {
    const { role } = this.#options;
    const interests = this.#interests === null ? null : [...this.#interests];
    const value: Value[] = [this.#node, this.#cluster, interests, role, this.#isRejoining, this.#isToldRemoved];
    if (this.#disowned.size > 0 || this.#givenName !== undefined) value.push(packActors(this.#disowned));
    if (this.#givenName !== undefined) value.push(this.#givenName);
    this.#engine.store.put(IDENTITY_KEY, encodeValue(value));
  }

  /** True while nobody else belongs to this store's cluster, as far as is known, and nobody has named it: it may join another. */
  get isLone(): boolean {
    return this.#options.cluster === undefined && this.nodes().size <= (this.isKnown ? 1 : 0);
  }

  /** What the hello says of the cluster. One that takes connections and has none founds its own, so that those who join agree. */
  introduce(isFounder: boolean): ClusterWord {
    const { founding } = this.#options;
    if (this.#cluster === null && (isFounder || founding !== undefined)) this.#belongTo(founding ?? this.#node);
    return { cluster: this.#cluster, isLone: this.isLone };
  }

  /**
   * Whether this store and a peer are of one cluster; a lone store joins the peer's. Of two that belong to none, the lesser id
   * founds one, which is named after it; of two that are lone, the cluster of the lesser id stays. Whose founder has moved on
   * follows it. ⚑ anew: if our own hello does not hold any more, nothing is concluded, and the two meet again: the peer
   * concludes from it.
   */
  agreeOnCluster(peer: ClusterWord, peerNode: string, told: ClusterWord): 'agreed' | 'other' | 'anew' | 'wait' {
    const mine = this.#cluster;
    const theirs = peer.cluster;
    if (told.cluster !== mine || (told.isLone && !this.isLone && mine !== theirs)) return 'anew';
    if (mine === theirs && mine !== null) return 'agreed';
    if (theirs === null) {
      if (mine !== null) return 'agreed';
      if (this.#node > peerNode) return 'wait';
      this.#belongTo(this.#node);
      return 'anew';
    }
    const isPeers = peer.isLone && (!told.isLone || this.#node < peerNode);
    if (mine !== null && isPeers) return 'agreed';
    if (mine !== null && !told.isLone && mine !== peerNode) return theirs === this.#node ? 'agreed' : 'other';
    this.#belongTo(theirs);
    return 'agreed';
  }

  #belongTo(cluster: string): void {
    this.#cluster = cluster;
    this.#save();
  }

  /** This directory was cloned, and the other copy keeps the id: take a new one. */
  renew(): void {
    const { isReturning } = this;
    this.#node = hex(this.#options.randomBytes(16));
    if (isReturning) this.#isRejoining = true;
    if (isReturning || this.#intent.status !== 'up') this.#intent = { ...this.#intent, status: 'joining' };
    this.#save();
  }

  /** This node was removed, and is invited back: as a new one, that brings what it holds. Throws `NotRemoved`. */
  rejoin(): void {
    if (!this.isRemoved) throw new HearsayError('NotRemoved', 'this node was not removed: it needs no new id', {});
    this.#isRejoining = true;
    this.#isToldRemoved = false;
    this.#node = hex(this.#options.randomBytes(16));
    this.#intent = { ...this.#intent, status: 'joining' };
    this.#save();
  }

  // ---------------------------------------------------------------- this node's entry

  /** What the table says of this node; of one that has not said anything yet, that it is joining (a leaf: up). */
  get self(): MemberEntry {
    const { name, role } = this.#options;
    const status = role === 'leaf' ? 'up' : 'joining';
    return (
      this.nodes().get(this.#node)?.entry ?? { node: this.#node, name, role, incarnation: 0, status, addresses: [] }
    );
  }

  /** An operator has removed it. */
  get isRemoved(): boolean {
    return this.#isToldRemoved || this.self.status === 'removed';
  }

  /** A member says that this node was removed. */
  toldRemoved(): void {
    if (this.#isToldRemoved) return;
    this.#isToldRemoved = true;
    this.#save();
  }

  /** It must catch up with an established member before it sends anything. Not when it knows of none: then it is what there is. */
  get isReturning(): boolean {
    return (this.#isRejoining || this.self.status === 'left') && this.established.size > 0;
  }

  /** Ids of the other members that know what was there when they came. */
  get established(): ReadonlySet<string> {
    const others = new Set<string>();
    for (const { entry } of this.nodes().values()) if (isEstablished(entry)) others.add(entry.node);
    others.delete(this.#node);
    return others;
  }

  /** It has caught up with a current member, or is alone. */
  caughtUp(): void {
    if (!this.#isRejoining) return;
    this.#isRejoining = false;
    this.#save();
  }

  /** What it says of itself from now on; true when that is something new, so that its record has to be written. */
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

  /** True when the table tells something of this node that it does not say of itself: to be refuted. */
  get isMisrepresented(): boolean {
    const { self } = this;
    return this.isKnown && self.status !== 'removed' && !this.#isIntended(self);
  }

  /** Begins a run: a new actor, and its first event, which says whose it is. */
  begin(write: (edit: ReturnType<typeof setRegister>) => void, wallMs: number): void {
    const engine = this.#engine;
    // Throws where the disk has damaged it: before there is an actor that nobody is told of.
    engine.read(pathOfNode(this.#node));
    const earlier = (this.nodes().get(this.#node)?.runs ?? []).map((run) =>
      run.ended === 0 ? { ...run, ended: engine.clock.max(run.actor) } : run,
    );
    const actor = actorFrom(this.#options.randomBytes(8));
    engine.begin(actor);
    this.#write(write, [...this.#withoutTheForgotten(earlier), { actor, sinceMs: Math.floor(wallMs), ended: 0 }]);
  }

  /** As `begin`, of a leaf that was given a seat: it goes on under an actor that has written before, and maybe as another node. */
  goOn({ node, actor }: WriterId, write: (edit: ReturnType<typeof setRegister>) => void, wallMs: number): void {
    const isOwn = node === this.#node;
    if (!isOwn) {
      this.#node = node;
      this.#save();
    }
    this.#engine.goOn(actor);
    const runs = isOwn ? this.nodes().get(node)?.runs : undefined;
    this.#write(write, runs ?? [{ actor, sinceMs: Math.floor(wallMs), ended: 0 }]);
  }

  /** Says again what this node is, within a run. */
  declare(write: (edit: ReturnType<typeof setRegister>) => void): void {
    this.#write(write, this.nodes().get(this.#node)?.runs ?? []);
  }

  #write(write: (edit: ReturnType<typeof setRegister>) => void, runs: readonly Run[]): void {
    const { name, role } = this.#options;
    const { incarnation } = this.self;
    const { status, addresses } = this.#intent;
    const next = this.isKnown && this.#isIntended(this.self) ? incarnation : incarnation + 1;
    const value: Value = [name, role, encodeRuns(runs), next, MEMBER_STATUSES.indexOf(status), [...addresses]];
    write(setRegister(pathOfNode(this.#node), value, 0));
  }

  /** An operator removes a node, for good. */
  remove(node: string, write: (edit: ReturnType<typeof setRegister>) => void, wallMs: number): void {
    write(setRegister(REMOVALS + node, [Math.floor(wallMs), this.#node], 0));
  }

  #withoutTheForgotten(runs: readonly Run[]): Run[] {
    // A leaf completes rounds for its own actors alone, so it must know them all: also one of which nothing is left.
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

  /** Actors that a counter's mark waits for: it has to be known that they have ended. */
  #namedByMarks(): ReadonlySet<Actor> {
    const named = new Set<Actor>();
    for (const { actor, n } of this.#engine.tombstones(MARKS_READ)) {
      const path = this.#engine.pathOf(actor, n);
      const mark =
        path === null
          ? undefined
          : this.#engine
              .read(path)
              .entries.find(
                (entry) => entry.kind === 'ghost' && entry.body.length > 0 && entry.actor === actor && entry.n === n,
              );
      if (mark !== undefined) for (const chain of readMark(mark.body)) named.add(chain.actor);
    }
    return named;
  }

  /** True when this node has a record of its own in the store. */
  get isKnown(): boolean {
    return this.nodes().has(this.#node);
  }

  /** A record at this path changed: what was read from it is read again. */
  changed(path: Path): void {
    if (path.startsWith(REMOVALS)) this.#nodes = null;
    else if (path.startsWith(NODES)) this.#changed.add(path);
  }

  /** Events were lost, who knows of whom. */
  forget(): void {
    this.#nodes = null;
  }

  nodes(): ReadonlyMap<string, NodeRecord> {
    const known = this.#nodes;
    if (known !== null && this.#changed.size === 0) return known;
    const isUpdated = known !== null && [...this.#changed].every((path) => this.#updateLeaf(known, path));
    this.#changed.clear();
    return isUpdated ? known : this.#readNodes();
  }

  /** Of leaves there may be thousands, each there for a moment: one more must not cost all. False where others are concerned. */
  #updateLeaf(nodes: Map<string, NodeRecord>, path: Path): boolean {
    const node = path.slice(NODES.length);
    const removal = this.#engine.storedRow(REMOVALS + node);
    const record = recordOf(node, this.#engine.storedRow(path));
    const before = nodes.get(node);
    if (record?.entry.role !== 'leaf' || before?.entry.role === 'member' || removal !== undefined) return false;
    const actors = new Set(record.runs.map(({ actor }) => actor));
    if (before?.runs.some(({ actor }) => !actors.has(actor)) === true) return false;
    for (const actor of actors) if ((this.#nodeOfActor.get(actor) ?? node) !== node) return false;
    for (const actor of actors) this.#nodeOfActor.set(actor, node);
    nodes.set(node, record);
    return true;
  }

  #readNodes(): ReadonlyMap<string, NodeRecord> {
    const nodes = new Map<string, NodeRecord>();
    this.#nodeOfActor = new Map();
    for (const [path, row] of this.#engine.storedRows(NODES, endOfPrefix(NODES))) {
      const node = path.slice(NODES.length);
      const record = recordOf(node, row);
      if (record !== undefined) nodes.set(node, record);
    }
    this.#noteActors(nodes);
    for (const [path, row] of this.#engine.storedRows(REMOVALS, endOfPrefix(REMOVALS))) {
      const record = nodes.get(path.slice(REMOVALS.length));
      if (record === undefined || row?.entries.some(({ kind }) => kind === 'live') !== true) continue;
      nodes.set(record.entry.node, { ...record, entry: { ...record.entry, status: 'removed' } });
    }
    this.#nodes = nodes;
    return nodes;
  }

  /** An actor that two nodes name is the member's: a leaf may name whom it likes until somebody looks. */
  #noteActors(nodes: ReadonlyMap<string, NodeRecord>): void {
    for (const isOfMember of [false, true]) {
      for (const [node, { entry, runs }] of nodes) {
        if ((entry.role === 'member') !== isOfMember) continue;
        for (const { actor } of runs) this.#nodeOfActor.set(actor, node);
      }
    }
  }

  nodeOf(actor: Actor): string | null {
    this.nodes();
    return this.#nodeOfActor.get(actor) ?? null;
  }

  isOwn(actor: Actor): boolean {
    return actor === this.#engine.actor || (this.nodeOf(actor) === this.#node && !this.#disowned.has(actor));
  }

  /** True for an event of the run under way that this node has not written. */
  isForged({ actor, n }: Dot): boolean {
    return actor === this.#engine.actor && !this.#engine.clock.has(actor, n);
  }

  /** The events by which operators removed a node. */
  removalsOf(node: string): readonly Dot[] {
    return this.#engine.read(REMOVALS + node).entries;
  }

  /** Ids of the members that count, this node included if it is one. */
  members(): Set<string> {
    const members = new Set<string>();
    for (const { entry } of this.nodes().values()) if (isCurrent(entry)) members.add(entry.node);
    if (this.#options.role === 'member' && !this.isKnown) members.add(this.#node);
    return members;
  }
}

type SavedValue = [string, string | null, string[] | null, Role, boolean?, boolean?, Uint8Array?, string?];

const readIdentity = (saved: Uint8Array): SavedValue => decodeValue(saved) as SavedValue;

/** Whose store it is, as far as the store itself says. */
export interface SavedIdentity {
  readonly node: string;
  readonly cluster: string | null;
  readonly interests: readonly string[] | null;
  readonly role: Role;
  /** Of a leaf: actors for which it speaks no more, in hexadecimal. */
  readonly disowned?: string | undefined;
}

/** For a store that was put together from a backup. `isReturning`: it takes from others before it gives. */
export function saveIdentity(store: OrderedStore, identity: SavedIdentity, isReturning: boolean): void {
  const { node, cluster, interests, role, disowned } = identity;
  const value: Value[] = [node, cluster, interests === null ? null : [...interests], role, isReturning, false];
  if (disowned !== undefined) value.push(unhex(disowned));
  store.put(IDENTITY_KEY, encodeValue(value));
}

/** null for a store in which nothing was written. */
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

export const pathOfNode = (node: string): Path => NODES + node;

function packActors(actors: Iterable<Actor>): Uint8Array {
  const writer = new Writer();
  for (const actor of actors) writer.byteString(actor);
  return writer.finish();
}

function* readActors(bytes: Uint8Array): Generator<Actor> {
  const reader = new Reader(bytes);
  while (!reader.done) yield reader.byteString(8) as Actor;
}

function encodeRuns(runs: readonly Run[]): Uint8Array {
  const writer = new Writer();
  for (const { actor, sinceMs, ended } of runs) {
    writer.byteString(actor);
    writer.varint(Math.floor(sinceMs / 1000));
    writer.varint(ended);
  }
  return writer.finish();
}

/** Several processes may have written concurrently: all that they say of runs is true together. */
function recordOf(node: string, row: Row | null | undefined): NodeRecord | undefined {
  let record: NodeRecord | undefined;
  for (const { kind, body } of row?.entries ?? [])
    if (kind === 'live') record = readRecord(node, body, record) ?? record;
  return record;
}

/** null for what is no such record: it came from a peer. `other`: what a concurrent version says. */
export function readRecord(node: string, body: Uint8Array, other?: NodeRecord): NodeRecord | null {
  try {
    // Records of the first builds end after the runs.
    const items = decodeValue(body) as unknown[];
    const [name, role, packed, incarnation = 0, rank = MEMBER_STATUSES.indexOf('up'), addresses = []] = items;
    if (typeof name !== 'string' || (role !== 'member' && role !== 'leaf') || !(packed instanceof Uint8Array))
      return null;
    const status = statusOf(rank);
    if (status === null || !Number.isSafeInteger(incarnation) || !isAddressList(addresses)) return null;
    const runs = new Map(other?.runs.map((run) => [run.actor, run]));
    const reader = new Reader(packed);
    while (!reader.done) {
      const actor = reader.byteString(8) as Actor;
      const sinceMs = reader.varint() * 1000;
      const ended = Math.max(reader.varint(), runs.get(actor)?.ended ?? 0);
      runs.set(actor, { actor, sinceMs, ended });
    }
    const entry: MemberEntry = { node, name, role, incarnation: incarnation as number, status, addresses };
    return { entry: other === undefined ? entry : mergeEntries(other.entry, entry), runs: [...runs.values()] };
  } catch {
    return null;
  }
}

/** A node's own word on itself is never that it was removed. */
function statusOf(rank: unknown): MemberStatus | null {
  const status = MEMBER_STATUSES[rank as number];
  return status === undefined || status === 'removed' ? null : status;
}

const isAddressList = (value: unknown): value is string[] =>
  Array.isArray(value) &&
  value.length <= ADDRESSES_MAX &&
  value.every((address) => typeof address === 'string' && address.length <= ADDRESS_CHARS_MAX);
