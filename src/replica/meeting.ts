/**
 * How two nodes meet, and part. Each says hello as soon as a connection is open, and nothing else before the other's has come.
 *
 *     hello ─▶ not for each other: another version, cluster or shard, two leaves, a node that was removed ─▶ bye
 *           ─▶ not who it has proven to be ─▶ bye
 *           ─▶ my own id: this node itself, or a copy of its directory ─▶ bye, and one of the two takes a new id
 *           ─▶ a process that there is a link with: one of the two links goes on ─▶ bye on the other
 *           ─▶ met: clocks are compared (comparing.ts)
 *
 * A store that is alone joins the cluster of whoever says hello to it. So a node that dials the address of a known node waits
 * for the other's hello before it sends its own: the address may have been given to an unrelated store.
 *
 * Who ends a link says why. A bye tells nothing about data, so it does not wait for the disk.
 */
import { type Effect, hex, type Role, unhex } from '../protocol/terms.ts';
import { Reader, refuseUnless, toByteString, Writer } from '../../crdts/bytes.ts';
import type { Actor } from '../../crdts/dot.ts';
import { PATHS_END } from '../../crdts/engine.ts';
import { HearsayError } from '../../crdts/error.ts';
import { endOfPrefix, SYSTEM } from '../../crdts/path.ts';
import { type Hello, VERSION_MAX, VERSION_MIN } from '../protocol/messages.ts';
import type { Core, Now } from '../sync/core.ts';
import type { Link, PeerInfo } from '../sync/link.ts';
import type { Comparing } from './comparing.ts';
import type { ClusterState } from './joining.ts';
import type { Leaves } from './leaves.ts';
import type { Reach } from './reach.ts';
import type { Liveness } from './liveness.ts';

/** Prefixes of a leaf: each is held against every path that may go there. An honest one has 100, and that of the store's own records. */
const INTERESTS_MAX = 101;
/** A copy of this directory is believed to be running elsewhere after two links of its id live side by side for this long. */
const CLONE_HEARTBEATS = 3;

const FOUNDED = ['ClusterFounded', 'this node has come to belong to a cluster: meet it anew'] as const;

const UNRELATED = [
  'ClusterMismatch',
  'an unrelated store answers at the address of a member. To add it to the cluster, start it with --join',
] as const;

/** What ends links every day. */
const QUIET: ReadonlySet<string> = new Set(['Closing', 'Duplicate', 'PrefixesChanged']);

type Refusal = readonly [code: string, reason: string];

/** What is known of an address that was dialled. */
export interface Expected {
  /** The nodes that had this address. */
  readonly nodes: readonly string[];
  /** The user also named it as an address to join. Then an empty store may take their place, such as one that was wiped. */
  readonly isJoin: boolean;
}

export interface MeetingParts {
  readonly core: Core;
  readonly comparing: Comparing;
  readonly cluster: ClusterState;
  readonly leaves: Leaves;
  readonly reach: Reach;
  readonly liveness: Liveness;
  /** For people. */
  readonly name: string;
  /** 8 bytes that name this process, so that a copy of it can be told from itself. */
  readonly nonce: string;
  readonly effect: (effect: Effect) => void;
  /** Who the peer is, is known, and the link goes on. */
  readonly met: (link: Link, hello: Hello) => void;
  /** The link is over, whoever ended it. */
  readonly parted: (link: Link) => void;
}

export class Meeting {
  readonly #parts: MeetingParts;
  readonly #core: Core;
  /** Links that this side has opened. */
  readonly #dialled = new WeakSet<Link>();
  /** Links on which this side says hello only after it has checked the peer's. */
  readonly #expected = new WeakMap<Link, Expected>();

  constructor(parts: MeetingParts) {
    this.#parts = parts;
    this.#core = parts.core;
  }

  /** A connection is open. `isDialer`: this side has opened it. */
  opened(link: Link, isDialer: boolean, now: Now, expected?: Expected): void {
    if (isDialer) this.#dialled.add(link);
    // A peer that has proven the cluster key is not unrelated.
    if (expected === undefined || link.proven !== null) this.#greet(link, now);
    else this.#expected.set(link, expected);
  }

  #greet(link: Link, { wallMs }: Now): void {
    const { engine, identity, role } = this.#core;
    const { cluster, comparing, name, nonce, reach } = this.#parts;
    link.introduction = identity.introduce(!this.#dialled.has(link) && cluster.isAlone);
    const hello: Hello = {
      type: 'hello',
      versionMin: VERSION_MIN,
      versionMax: VERSION_MAX,
      cluster: unhex(link.introduction.cluster ?? ''),
      node: unhex(identity.node),
      name,
      role,
      actor: engine.actor === null ? new Uint8Array(0) : bytesOf(engine.actor),
      nonce: bytesOf(nonce),
      interests: reach.held === null ? null : encodeInterests(reach.held),
      wallMs: Math.max(0, Math.floor(wallMs)),
      shard: engine.shard,
      ...comparing.hashes(),
      isLone: link.introduction.isLone,
      readsGone: true,
      ...(link.introduction.isLone && this.#hasKeys() && { hasKeys: true }),
    };
    link.say(hello, this.#core.batch());
  }

  #hasKeys(): boolean {
    const [first] = this.#core.engine.storedRows(endOfPrefix(SYSTEM), PATHS_END);
    return first !== undefined;
  }

  /** The peer has said hello. Throws `HelloRepeated`, `Malformed`. */
  greeted(link: Link, hello: Hello, now: Now): void {
    if (link.state !== 'hello') throw new HearsayError('HelloRepeated', 'a peer said hello twice');
    const expected = this.#expected.get(link);
    if (expected !== undefined) {
      this.#expected.delete(link);
      if (this.#isUnrelated(hello, expected)) return this.hangUp(link, ...UNRELATED);
      this.#greet(link, now);
    }
    const refusal = this.#refusalOf(hello, link);
    if (refusal === 'wait') return;
    if (refusal !== null) return this.hangUp(link, ...refusal);
    const node = hex(hello.node);
    const exclusion = this.#parts.cluster.refusalOf({ node, role: hello.role });
    if (exclusion !== null) return this.hangUp(link, ...exclusion);
    const nonce = toByteString(hello.nonce);
    const doubt = this.#doubtOf(link, node, hello.role);
    if (doubt !== null) return this.hangUp(link, 'NotAsProven', doubt);
    if (node === this.#core.identity.node) return this.#metOwnId(link, nonce);
    link.info = {
      node,
      name: hello.name,
      role: hello.role,
      nonce,
      interests: hello.interests === null ? null : decodeInterests(hello.interests),
      readsGone: hello.readsGone === true,
    };
    const refused = this.#parts.leaves.admit(link);
    if (refused !== null) return this.hangUp(link, ...refused);
    link.actor = hello.actor.length === 0 ? null : (toByteString(hello.actor) as Actor);
    link.heardTime(hello.wallMs, now);
    // Also of a link that is not kept: whoever dialled an address has to know who is behind it, or dials it for ever.
    this.#parts.effect({ type: 'identified', link: link.id, node, role: hello.role });
    if (!this.#isKept(link, link.info, now))
      return this.hangUp(link, 'Duplicate', 'there is another link between the same two nodes');
    this.#parts.met(link, hello);
  }

  // ---------------------------------------------------------------- refusals

  #isUnrelated({ cluster, node, hasKeys }: Hello, { nodes, isJoin }: Expected): boolean {
    if (hex(cluster) === this.#core.identity.cluster || nodes.includes(hex(node))) return false;
    return !isJoin || hasKeys === true;
  }

  #refusalOf(hello: Hello, link: Link): Refusal | 'wait' | null {
    const { engine, identity, role } = this.#core;
    if (hello.versionMin > VERSION_MAX || hello.versionMax < VERSION_MIN) {
      return [
        'VersionMismatch',
        `this node speaks protocol ${VERSION_MIN}–${VERSION_MAX}, you ${hello.versionMin}–${hello.versionMax}: upgrade the older one`,
      ];
    }
    if (hello.role === 'leaf' && role === 'leaf') return ['LeafToLeaf', 'leaves sync with members only: join a member'];
    if (hello.shard !== engine.shard) return ['ShardUnknown', `this node holds no shard ${hello.shard}`];
    const theirs = hello.cluster.length === 0 ? null : hex(hello.cluster);
    const before = identity.cluster;
    const word = { cluster: theirs, isLone: hello.isLone };
    const agreement = identity.agreeOnCluster(word, hex(hello.node), link.introduction);
    if (before !== null && before !== identity.cluster) this.#meetAnew(link);
    if (agreement === 'anew') return FOUNDED;
    if (agreement === 'wait') return 'wait';
    if (agreement === 'other') {
      return [
        'ClusterMismatch',
        `this node belongs to cluster ${identity.cluster}, you to ${theirs}: stores of two clusters never mix`,
      ];
    }
    return null;
  }

  /** This store has joined another cluster than it had told the others: they may want to come along. */
  #meetAnew(except: Link): void {
    for (const link of [...this.#core.links.values()]) if (link !== except) this.hangUp(link, ...FOUNDED);
  }

  /** Why it cannot be who it says that it is. */
  #doubtOf({ proven }: Link, node: string, role: Role): string | null {
    if (proven !== null && (proven.node !== node || proven.role !== role))
      return `this is ${role} ${node}, and ${proven.role} ${proven.node} was proven`;
    return node === this.#core.identity.node && role !== this.#core.role
      ? `the node ${node} is a ${this.#core.role}`
      : null;
  }

  // ---------------------------------------------------------------- twins

  /**
   * One link per pair of processes: of several, the newest that the lesser node dialled; but never one that may be dead,
   * beside which the peer was dialled for that reason.
   */
  #isKept(link: Link, { node, nonce }: PeerInfo, now: Now): boolean {
    const isDialer = this.#dialled.has(link);
    const isMineTheLesser = this.#core.identity.node < node;
    for (const other of [...this.#core.links.values()]) {
      if (other === link || other.info?.node !== node || other.info.nonce !== nonce) continue;
      const isNewerBetter =
        isDialer === this.#dialled.has(other) ||
        isDialer === isMineTheLesser ||
        this.#parts.liveness.isDoubtful(other, now);
      if (!isNewerBetter) return false;
      this.hangUp(other, 'Duplicate', 'there is a newer link between the same two nodes');
    }
    return true;
  }

  /** Somebody has my id: myself, or a process that runs on a copy of my directory. One of the two has to take a new one. */
  #metOwnId(link: Link, nonce: string): void {
    if (nonce === this.#parts.nonce) return this.hangUp(link, 'SelfConnection', 'this is the same node');
    this.#core.count('identity: a copy of this store is running');
    this.hangUp(link, 'SameNode', 'a copy of this store is running under the same id: one of the two takes a new one');
    if (this.#parts.nonce > nonce) this.#renew();
  }

  #renew(): void {
    const { engine, identity, links, role } = this.#core;
    this.#core.log('warn', 'a copy of this store is running elsewhere: going on under a new node id', {
      before: identity.node,
    });
    identity.renew();
    // What a leaf has under the old id is not its own any more, so it must not complete it.
    if (role === 'leaf') engine.end();
    this.#parts.liveness.tableChanged();
    for (const link of [...links.values()]) this.hangUp(link, 'Renamed', 'this node has a new id');
  }

  /** Two links of one node id, both alive for a while: two processes run on copies of one directory. The newer is told. */
  lookForClones({ monoMs }: Now): void {
    const byNode = new Map<string, Link>();
    const settledMs = CLONE_HEARTBEATS * 1_000 * this.#core.detector.heartbeatS;
    for (const link of [...this.#core.links.values()]) {
      if (link.info === null || monoMs - link.openedMs < settledMs || monoMs - link.heardMs > settledMs) continue;
      if (byNode.has(link.info.node))
        this.hangUp(link, 'CloneSeen', 'another process runs under the same node id: take a new one');
      else byNode.set(link.info.node, link);
    }
  }

  // ---------------------------------------------------------------- goodbyes

  /** Says why, and closes. Twice is fine. */
  hangUp(link: Link, code: string, reason: string): void {
    if (link.state === 'closed') return;
    link.sayNow({ type: 'bye', code, reason });
    this.#parts.effect({ type: 'close', link: link.id, code, reason });
    this.#core.count(`link: closed, ${code}`);
    this.#parts.parted(link);
  }

  /** The peer has said bye. */
  dismissed(link: Link, code: string, reason: string): void {
    this.#core.log(QUIET.has(code) ? 'debug' : 'warn', 'a peer closed the link', {
      node: link.info?.node,
      code,
      reason,
    });
    this.#core.count(`link: closed by the peer, ${code.slice(0, 32)}`);
    this.#parts.effect({ type: 'close', link: link.id, code, reason });
    this.#parts.parted(link);
    // Of a leaf's word nothing depends on here.
    if (link.info?.role !== 'member') return;
    if (code === 'CloneSeen') this.#renew();
    if (code === 'Removed') this.#parts.cluster.toldRemoved();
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
    refuseUnless(prefixes.length <= INTERESTS_MAX, 'a list of interests');
  }
  return prefixes;
}
