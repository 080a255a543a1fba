/**
 * Opens and closes links. Each node sends a `hello` as soon as the connection opens, and nothing else until the peer's
 * `hello` arrives, except for a leaf's `offer` (comparing.ts). Depending on what the peer's `hello` says, the node accepts the link or closes it with a `bye`:
 *
 *     hello ─▶ incompatible: other version or cluster, two leaves, or a removed node ─▶ bye
 *           ─▶ names a different node or role than the peer authenticated as ─▶ bye
 *           ─▶ comes from this very process ─▶ bye
 *           ─▶ has this node's id, so it runs on a copy of its directory ─▶ bye; one of the two takes a new id
 *           ─▶ comes from a process that is already linked ─▶ one link is kept; bye on the other
 *           ─▶ accepted: clocks are compared (comparing.ts)
 *
 * There are two exceptions to sending the `hello` at once. A node that dials the address of a known node first waits for
 * the peer's `hello`, to see who has answered. An unrelated store may have taken over the address. If that store knows
 * no other node, it would join the cluster of whoever sends it a `hello`. A member that may move to its seed's cluster
 * waits in the same way (cluster/lineage.ts). The other exception is a new member,
 * which delays its `hello` until it has a cluster (bootstrap.ts).
 *
 * The side that closes a link gives the reason in its `bye`. Unlike other messages, a `bye` does not wait for the disk,
 * because it says nothing about data.
 *
 * The close codes are transmitted, and peers act on some, such as `CloneSeen` and `Removed`. They must not be renamed.
 */
import { type Effect, hex, type Role, unhex } from '../../protocol/terms.ts';
import { Reader, refuseUnless, toByteString, Writer } from '../../../../crdts/encoding/bytes.ts';
import type { Actor } from '../../../../crdts/causality/dot.ts';
import { PATHS_END } from '../../../../crdts/engine/engine.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { endOfPrefix, SYSTEM } from '../../../../crdts/encoding/path.ts';
import type { ClusterClaim } from '../../cluster/identity.ts';
import { type Hello, OUTDATED_REASONS, VERSION_MAX, VERSION_MIN } from '../../protocol/messages.ts';
import type { Core, Now } from '../../sync/core.ts';
import type { Link, PeerInfo } from '../../sync/link.ts';
import type { Comparing } from './comparing.ts';
import type { ClusterState } from '../members/joining.ts';
import type { Leaves } from '../leaves/leaves.ts';
import type { Links } from './links.ts';
import type { Reach } from '../leaves/reach.ts';
import type { Liveness } from '../members/liveness.ts';

/**
 * Prefixes in a leaf's hello: three for each of 100 rights, plus that of the system records. Every outgoing path is
 * checked against each.
 */
const INTERESTS_MAX = 301;
/** Two live links with the same node id for this many heartbeats indicate a running copy of that node's directory. */
const CLONE_HEARTBEATS = 3;

const FOUNDED = ['ClusterFounded', 'This node has joined a cluster. Reconnect.'] as const;

const UNRELATED = [
  'ClusterMismatch',
  "An unrelated store answers at a member's address. To add it to the cluster, start it with --join.",
] as const;

/** Routine close codes, which are logged at debug level. */
const QUIET: ReadonlySet<string> = new Set([
  'Closing',
  'Duplicate',
  'HoldersChanged',
  'PrefixesChanged',
  'SketchTooShort',
]);

type Refusal = readonly [code: string, reason: string];

/** What is known of an address that was dialled. */
export interface Expected {
  /** The nodes that had this address, if any. */
  readonly nodes: readonly string[];
  /**
   * The address as the user gave it to join, if so. An empty store, such as a wiped one, is then accepted in their place.
   */
  readonly join?: string | undefined;
}

export interface HelloExchangeParts {
  readonly core: Core;
  readonly comparing: Comparing;
  readonly cluster: ClusterState;
  readonly leaves: Leaves | null;
  readonly links: Links;
  readonly reach: Reach;
  readonly liveness: Liveness;
  /** The node's display name. */
  readonly name: string;
  /** 8 bytes that identify this process, to distinguish a connection to itself from one to a copy. */
  readonly nonce: string;
  /** Whether this node would validate the writes of a leaf on this link. */
  readonly appliesRules: (link: Link) => boolean;
  /** Whether this node is a member that takes uploads on this link. */
  readonly offersUploads: (link: Link) => boolean;
  /** Whether this node is a leaf that can return its confirmed state in a recovery window (returns.ts). */
  readonly returns: () => boolean;
  readonly effect: (effect: Effect) => void;
  /** Called when the peer is identified and the link is accepted. */
  readonly linkAccepted: (link: Link, hello: Hello) => void;
  /** Called when either side has closed the link. */
  readonly linkClosed: (link: Link) => void;
}

export class HelloExchange {
  readonly #parts: HelloExchangeParts;
  readonly #core: Core;
  /** Links that this side has opened. */
  readonly #dialled = new WeakSet<Link>();
  /** What is known of the addresses that were dialled without a key. */
  readonly #expected = new WeakMap<Link, Expected>();
  /** What this side's hello said about its cluster. */
  readonly #introductions = new WeakMap<Link, ClusterClaim>();

  constructor(parts: HelloExchangeParts) {
    this.#parts = parts;
    this.#core = parts.core;
  }

  /** Handles a new connection. `isDialer` means that this side opened it. */
  opened(link: Link, isDialer: boolean, now: Now, expected?: Expected): void {
    if (isDialer) this.#dialled.add(link);
    // A peer that has proven the cluster key is not unrelated.
    if (expected === undefined || link.proven !== null) return this.#greet(link, now);
    this.#expected.set(link, expected);
    if (expected.nodes.length === 0 && !this.#core.identity.leadsTo(expected.join)) this.#greet(link, now);
  }

  #greet(link: Link, { wallMs }: Now): void {
    const { engine, identity, role } = this.#core;
    const { cluster, comparing, name, nonce, reach } = this.#parts;
    const introduction = identity.introduce(!this.#dialled.has(link) && cluster.isAlone && !identity.isJoining);
    this.#introductions.set(link, introduction);
    // A leaf sends its clock right after its hello (an `offer`), but only on a link with credentials. Without a cluster
    // key, the peer may be a new member that holds the leaf's hello until it has a cluster, and allows no further
    // message meanwhile (bootstrap.ts).
    const isOffering = role === 'leaf' && link.proven !== null;
    const hello: Hello = {
      type: 'hello',
      versionMin: VERSION_MIN,
      versionMax: VERSION_MAX,
      cluster: unhex(introduction.cluster ?? ''),
      node: unhex(identity.node),
      name,
      role,
      actor: engine.actor === null ? new Uint8Array(0) : bytesOf(engine.actor),
      nonce: bytesOf(nonce),
      interests: reach.held === null ? null : encodeInterests(reach.held),
      wallMs: Math.max(0, Math.floor(wallMs)),
      ...comparing.hashes(),
      isLone: introduction.isLone,
      ...(introduction.generation > 0 && { generation: introduction.generation }),
      ...(this.#restsWithMembers && { restsWithMembers: true }),
      ...((role === 'member' || isOffering) && { offers: true }),
      ...(this.#parts.offersUploads(link) && { readsUploads: true }),
      ...(this.#parts.returns() && { returns: true }),
      ...(this.#parts.appliesRules(link) && { judges: true, readsMarks: true }),
      ...(role === 'leaf' && { keepsLost: true }),
      ...(identity.hasSpaces && { hasSpaces: true }),
      ...(identity.hasRestoredSpaces && { hasRestoredSpaces: true }),
      ...(introduction.isLone && this.#hasKeys() && { hasKeys: true }),
    };
    link.send(hello, this.#core.batch());
    if (isOffering) comparing.offer(link);
  }

  /**
   * Whether this node may *rest* on links to members, which means sending fewer heartbeats (heartbeats.ts). A named
   * space does not need that: it has few holders, and its channels have no heartbeats.
   */
  get #restsWithMembers(): boolean {
    return this.#core.role === 'member' && !this.#core.space;
  }

  #hasKeys(): boolean {
    return this.#core.engine.hasRecords(endOfPrefix(SYSTEM), PATHS_END);
  }

  /** Handles the peer's hello. Throws `HelloRepeated` or `Malformed`. */
  greeted(link: Link, hello: Hello, now: Now): void {
    if (link.state !== 'hello') throw new HearsayError('HelloRepeated', 'The peer sent a second hello.');
    const expected = this.#expected.get(link);
    if (expected !== undefined && this.#isUnrelated(hello, expected)) return this.hangUp(link, ...UNRELATED);
    if (hello.isOutdated) return this.#turnAway(link, hello);
    const refusal = this.#incompatibilityOf(hello) ?? this.#settleCluster(link, hello, now);
    if (refusal === 'wait') return;
    if (refusal !== null) return this.hangUp(link, ...refusal);
    const node = hex(hello.node);
    const exclusion = this.#parts.cluster.refusalOf({ node, role: hello.role });
    if (exclusion !== null) return this.hangUp(link, ...exclusion);
    const nonce = toByteString(hello.nonce);
    const problem = this.#identityProblemOf(link, node, hello.role);
    if (problem !== null) return this.hangUp(link, 'NotAsProven', problem);
    if (node === this.#core.identity.node) return this.#onOwnId(link, nonce);
    link.info = {
      node,
      name: hello.name,
      role: hello.role,
      nonce,
      interests: hello.interests === null ? null : decodeInterests(hello.interests),
      readsUploads: hello.readsUploads === true,
      appliesRules: hello.judges === true,
      readsMarks: hello.readsMarks === true,
      returns: hello.returns === true,
      keepsLost: hello.keepsLost === true,
    };
    const refused = this.#parts.leaves?.admit(link) ?? null;
    if (refused !== null) return this.hangUp(link, ...refused);
    link.actor = hello.actor.length === 0 ? null : (toByteString(hello.actor) as Actor);
    link.recordPeerTime(hello.wallMs, now);
    // Report this even for a duplicate link. Otherwise the dialler never learns which node has the address, and keeps
    // dialling.
    const { role, hasSpaces, hasRestoredSpaces } = hello;
    this.#parts.effect({ type: 'identified', link: link.id, node, role, hasSpaces, hasRestoredSpaces });
    if (!this.#isKept(link, link.info, now))
      return this.hangUp(link, 'Duplicate', 'The two nodes already have a link.');
    if (role !== this.#core.role || (hello.restsWithMembers && this.#restsWithMembers)) link.heartbeat.allowRest();
    this.#parts.linkAccepted(link, hello);
  }

  // ---------------------------------------------------------------- refusals

  #isUnrelated({ cluster, node, hasKeys }: Hello, { nodes, join }: Expected): boolean {
    if (nodes.length === 0 || hex(cluster) === this.#core.identity.cluster || nodes.includes(hex(node))) return false;
    return join === undefined || hasKeys === true;
  }

  /** Peers of every release take this code for an outage: they keep their data, and dial again later. */
  #turnAway(link: Link, hello: Hello): void {
    const { node, role } = link.proven ?? { node: hex(hello.node), role: hello.role };
    // Nobody needs to upgrade a node that was removed.
    if (this.#parts.cluster.refusalOf({ node, role }) === null)
      this.#parts.effect({ type: 'outdated', link: link.id, node, name: hello.name, role });
    this.hangUp(link, 'VersionMismatch', OUTDATED_REASONS[role]);
  }

  #incompatibilityOf(hello: Hello): Refusal | null {
    const { role } = this.#core;
    if (hello.versionMin > VERSION_MAX || hello.versionMax < VERSION_MIN) {
      return [
        'VersionMismatch',
        `This node supports protocol ${VERSION_MIN}–${VERSION_MAX}, yours ${hello.versionMin}–${hello.versionMax}. Upgrade the older one.`,
      ];
    }
    if (hello.role === 'leaf' && role === 'leaf')
      return ['LeafToLeaf', 'Leaves sync only with members. Join a member.'];
    return null;
  }

  /** Takes the peer's cluster if this node should, and says hello if it has waited. Returns null if the two now agree. */
  #settleCluster(link: Link, hello: Hello, now: Now): Refusal | 'wait' | null {
    const { identity, space } = this.#core;
    const { lineage } = identity;
    const node = hex(hello.node);
    const theirs = hello.cluster.length === 0 ? null : hex(hello.cluster);
    const claim = { cluster: theirs, isLone: hello.isLone, generation: hello.generation ?? 0 };
    const before = { cluster: identity.cluster, generation: lineage.generation };
    const hasLineage = link.proven === null && !space && node !== identity.node;
    if (hasLineage) this.#moveTowards(link, claim, node);
    if (!this.#introductions.has(link)) this.#greet(link, now);
    const agreement = identity.agreeOnCluster(claim, node, this.#introductions.get(link) as ClusterClaim);
    if (hasLineage && identity.cluster === theirs) {
      lineage.raise(claim.generation);
      if (before.cluster !== theirs) lineage.adoptedFrom(node);
    }
    lineage.save();
    // Peers must have the new generation before they learn of the old cluster's members, or they might follow those.
    if (before.cluster !== identity.cluster || before.generation !== lineage.generation) this.reconnect(link);
    if (agreement === 'anew') return FOUNDED;
    if (agreement === 'wait') return 'wait';
    if (agreement === 'other') {
      return [
        'ClusterMismatch',
        `This node is in cluster ${identity.cluster}, yours in ${theirs}. Different clusters cannot sync.`,
      ];
    }
    return null;
  }

  #moveTowards(link: Link, claim: ClusterClaim, node: string): void {
    const { identity } = this.#core;
    const { nodes = [], join } = this.#expected.get(link) ?? {};
    // A stranger at the address of a known member is not the seed.
    const seed = nodes.length === 0 || nodes.includes(node) ? join : undefined;
    // The node record may have to list this seed.
    if (seed !== undefined && identity.lineage.awaits(seed)) this.#parts.cluster.tableChanged();
    const before = identity.cluster;
    identity.moveTowards(claim, node, seed);
    if (identity.cluster !== before)
      this.#core.log('info', 'this cluster merges with that of a seed', { before, cluster: identity.cluster });
  }

  /** Call when this store's cluster has changed. Closes the links on which it has said hello, so that those peers can follow. */
  reconnect(except?: Link): void {
    for (const link of [...this.#core.links.values()])
      if (link !== except && this.#introductions.has(link)) this.hangUp(link, ...FOUNDED);
  }

  /** Returns the reason why the peer's claimed identity is impossible, or null. */
  #identityProblemOf({ proven }: Link, node: string, role: Role): string | null {
    if (proven !== null && (proven.node !== node || proven.role !== role))
      return `The peer claims to be ${role} ${node} but proved ${proven.role} ${proven.node}.`;
    return node === this.#core.identity.node && role !== this.#core.role
      ? `Node ${node} is a ${this.#core.role}.`
      : null;
  }

  // ---------------------------------------------------------------- duplicate links and ids

  /**
   * Keeps one link per pair of processes: the newest one dialled by the node with the lower id. A link that may be dead
   * always yields, because the peer was redialled to replace it.
   */
  #isKept(link: Link, { node, nonce }: PeerInfo, now: Now): boolean {
    const isDialer = this.#dialled.has(link);
    const isMineTheLesser = this.#core.identity.node < node;
    for (const other of this.#parts.links.to(node)) {
      if (other.info?.nonce !== nonce) continue;
      const isNewerBetter =
        isDialer === this.#dialled.has(other) ||
        isDialer === isMineTheLesser ||
        this.#parts.liveness.isDoubtful(other, now);
      if (!isNewerBetter) return false;
      this.hangUp(other, 'Duplicate', 'A newer link between the two nodes replaces this one.');
    }
    return true;
  }

  /** The peer has this node's id. It is this process, or runs on a copy of its directory; then one takes a new id. */
  #onOwnId(link: Link, nonce: string): void {
    if (nonce === this.#parts.nonce) return this.hangUp(link, 'SelfConnection', 'The node dialled itself.');
    this.#core.count('identity: a copy of this store is running');
    this.hangUp(link, 'SameNode', 'A copy of this store is running with the same id. One of them takes a new id.');
    if (this.#parts.nonce > nonce) this.#renew();
  }

  #renew(): void {
    const { engine, identity, links, role, space } = this.#core;
    // A member's id belongs to the default space.
    if (space && role === 'member') return;
    this.#core.log('warn', 'a copy of this store is running elsewhere; switching to a new node id', {
      before: identity.node,
    });
    identity.renew();
    // A leaf does not own the events of its old id, so it must not complete rounds for them.
    if (role === 'leaf') engine.end();
    this.#parts.liveness.tableChanged();
    for (const link of [...links.values()]) this.hangUp(link, 'Renamed', 'This node has a new id.');
  }

  /** Detects two processes running on copies of one directory: two lasting links with one node id. Closes the newer. */
  detectClones({ monoMs }: Now): void {
    const byNode = new Map<string, Link>();
    const settledMs = CLONE_HEARTBEATS * 1_000 * this.#core.detector.heartbeatS;
    for (const link of [...this.#core.links.values()]) {
      if (link.info === null || monoMs - link.openedMs < settledMs || monoMs - link.lastReceivedMs > settledMs)
        continue;
      if (byNode.has(link.info.node))
        this.hangUp(link, 'CloneSeen', 'Another process uses the same node id. Take a new one.');
      else byNode.set(link.info.node, link);
    }
  }

  // ---------------------------------------------------------------- closing

  /** Sends a `bye` with the reason and closes the link. Calling it twice is safe. */
  hangUp(link: Link, code: string, reason: string): void {
    if (link.state === 'closed') return;
    link.sendNow({ type: 'bye', code, reason });
    this.#parts.effect({ type: 'close', link: link.id, code, reason });
    this.#core.count(`link: closed, ${code}`);
    this.#parts.linkClosed(link);
  }

  /** Handles the peer's `bye`. */
  dismissed(link: Link, code: string, reason: string): void {
    this.#core.log(QUIET.has(code) ? 'debug' : 'warn', 'peer closed the link', {
      node: link.info?.node,
      code,
      reason,
    });
    this.#core.count(`link: closed by the peer, ${code.slice(0, 32)}`);
    this.#parts.effect({ type: 'close', link: link.id, code, reason });
    this.#parts.linkClosed(link);
    // Only a member's close code triggers an action.
    if (link.info?.role !== 'member') return;
    if (code === 'CloneSeen') this.#renew();
    if (code === 'Removed') this.#parts.cluster.markRemoved();
  }
}

const bytesOf = (text: string): Uint8Array => Uint8Array.from(text, (char) => char.charCodeAt(0));

function encodeInterests(prefixes: readonly string[]): Uint8Array {
  const writer = new Writer();
  for (const prefix of prefixes) writer.byteStringBlob(prefix);
  return writer.finish();
}

function decodeInterests(bytes: Uint8Array): string[] {
  const reader = new Reader(bytes);
  const prefixes: string[] = [];
  while (!reader.done) {
    prefixes.push(reader.byteStringBlob());
    refuseUnless(prefixes.length <= INTERESTS_MAX, 'too many prefixes');
  }
  return prefixes;
}
