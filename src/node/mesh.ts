/**
 * The mesh: keeps this node connected with every node it should be connected with.
 *
 *     people: join ─────────────────┐
 *     the member list: setMembers ──┼─▶ targets.ts ─▶ choice.ts ──wanted, and not linked──▶ dialler.ts ──▶ link
 *     the LAN: sighted ─────────────┘
 *
 * Each connection, dialled here or accepted, gets a `MeshLink`, on which whoever reads the hello says which node it is.
 *
 * One connection per pair: the lesser node id dials at once, the greater only when there is no link after `graceMs`, since
 * the lesser may have no way to it (it is behind a NAT, or has not heard of it). If they dial each other all the same, the
 * replica closes one of the two links. A leaf dials always, and is never dialled.
 *
 * A peer that is *suspected* may sit behind a dead connection that nobody has noticed: it is dialled beside its old link.
 *
 * Always true: however much news there is, it makes rounds begin at most once a `KICK_PAUSE_MS`. Nothing that is told here closes
 * a link: announcements can be forged.
 *
 * Weakness: addresses are tried one after the other, so a node with many addresses that swallow packets is reached late:
 * up to `dialTimeoutMs` for each of them. The one that worked last is the first for that reason.
 */
import { HearsayError } from '../../crdts/error.ts';
import { Choice } from './choice.ts';
import { Dialler } from './dialler.ts';
import { processTimers, type Timers } from '../system/timers.ts';
import type { Connection, DialOnce } from '../transport/contract.ts';
import { ended, isRefusal, kicked, opened } from '../transport/redial.ts';
import type { Expected } from '../replica/meeting.ts';
import { syncUrls } from '../transport/sync-url.ts';
import type { KnownNode } from './member-list.ts';
import { type Attempt, isDoubtful, statusOf, type Target, type TargetStatus } from './target.ts';
import { Targets, TARGETS_MAX } from './targets.ts';
import { RateLimit } from './rate-limit.ts';

/**
 * Announcements of nodes without a link that are acted on: so many at once, and so many a second for long. Anybody on the
 * LAN can make up nodes and addresses; more: more dialling for nothing, fewer: a large cluster that powers up waits for
 * the next announcements.
 */
const SIGHTINGS_BURST = 128;
const SIGHTINGS_PER_SECOND = 16;

/** Addresses of an announcement, for the same reason. */
const SIGHTING_ADDRESSES_MAX = 8;

export interface MeshOptions {
  /** The node id of now; it can change when a copy of the store is found running. */
  readonly self: () => string;
  readonly role: 'member' | 'leaf';
  readonly dial: DialOnce;
  /** Each connection that was dialled; its receiver sets the callbacks at once, as `Connection` says, and uses `link`. */
  readonly accept: (connection: Connection, link: MeshLink) => void;
  /** All addresses of a node that is known, if there are any, were tried once more, and none led to it. */
  readonly dialFailed?: ((node: string) => void) | undefined;
  /** Each attempt that failed; for logs. */
  readonly attemptFailed?: ((attempt: { node: string | null; url: string; reason: string }) => void) | undefined;
  /** A node refuses this one, and will until people change something. Once for each target, until it was linked. */
  readonly refused?: ((refusal: Refusal) => void) | undefined;
  /** The longest pause, `REDIAL_CAP_MS.lan` or `.wan`. */
  readonly redialCapMs: number;
  /** For one attempt, until the connection stands. 3,000 is plenty on a LAN, 10,000 elsewhere. */
  readonly dialTimeoutMs: number;
  /** How long a dial stays open after `dialTimeoutMs`, in case the line is slow. Default 0. */
  readonly lateDialMs?: number | undefined;
  /** How long the greater node id waits for the lesser one to dial. Default 2,000. */
  readonly graceMs?: number | undefined;
  /** The addresses to dial for what a source says; throws when there are none. Default `syncUrls`. */
  readonly urlsOf?: ((text: string) => readonly string[]) | undefined;
  /** 0 <= random() < 1. Default `Math.random`. */
  readonly random?: (() => number) | undefined;
  readonly timers?: Timers | undefined;
}

export interface Refusal {
  readonly node: string | null;
  readonly addresses: readonly string[];
  /** Of docs/internals/PROTOCOL.md. */
  readonly code: string;
  readonly reason: string;
}

/** What the mesh is to be told of one connection. */
export interface MeshLink {
  /** Who had the address that was dialled; undefined if nobody is known to, and for a connection that was accepted. */
  readonly expected?: Expected | undefined;
  /** The hello is here, and says so. Once; later calls are passed over. */
  identified(node: string): void;
  /** The connection has ended. Only for those who set its `onClose` again, later; otherwise the mesh sees it. Idempotent. */
  ended(code: string, reason: string): void;
}

export interface MeshStatus {
  readonly targets: readonly TargetStatus[];
  /** Attempts under way. */
  readonly dialling: number;
  /** Nodes passed over because there were `TARGETS_MAX`, and addresses that are none, since the start. */
  readonly refusedTargets: number;
  readonly refusedAddresses: number;
  /** Announcements passed over in a flood of them. */
  readonly refusedSightings: number;
}

interface Link extends MeshLink {
  node: string | null;
  /** The attempt that made it, until it is over. */
  attempt: Attempt | null;
  isOver: boolean;
}

/** A URL to join: the addresses that it may stand for, and whom it leads to. */
interface Join {
  readonly urls: readonly string[];
  target: Target;
}

export class Mesh {
  readonly #options: MeshOptions;
  readonly #timers: Timers;
  readonly #random: () => number;
  readonly #graceMs: number;
  readonly #urlsOf: (text: string) => readonly string[];
  readonly #targets: Targets;
  readonly #choice: Choice;
  /** By each of their addresses. */
  readonly #joins = new Map<string, Join>();
  readonly #links = new Map<string, Set<Link>>();
  readonly #dialler: Dialler;
  #refusedSightings = 0;
  readonly #sightings: RateLimit;
  #isStopped = false;

  constructor(options: MeshOptions) {
    this.#options = options;
    this.#timers = options.timers ?? processTimers;
    this.#sightings = new RateLimit(SIGHTINGS_BURST, SIGHTINGS_PER_SECOND, this.#timers.now());
    this.#random = options.random ?? Math.random;
    this.#graceMs = options.graceMs ?? 2_000;
    this.#urlsOf = options.urlsOf ?? syncUrls;
    this.#targets = new Targets({
      self: options.self,
      urlsOf: this.#urlsOf,
      timers: this.#timers,
      isLinked: (target) => this.#isLinked(target),
      news: (target) => this.#kick(target),
      dropped: (target) => this.#dialler.drop(target, 'nobody names this node any more'),
    });
    this.#choice = new Choice({
      self: options.self,
      role: options.role,
      targets: this.#targets,
      timers: this.#timers,
      random: this.#random,
      isLinked: (target) => this.#isLinked(target),
      mayTry: () => this.#sightings.take(this.#timers.now()),
      changed: (target) => this.#evaluate(target),
      rest: (target) => this.#dialler.rest(target),
    });
    this.#dialler = new Dialler({
      timers: this.#timers,
      dial: options.dial,
      dialTimeoutMs: options.dialTimeoutMs,
      lateDialMs: options.lateDialMs ?? 0,
      isKnown: (target) => this.#targets.has(target),
      isDue: (target) => this.#isDue(target),
      untried: (target) => this.#targets.untried(target),
      exhausted: (target) => this.#exhausted(target),
      opened: (attempt, connection) => this.#opened(attempt, connection),
      missed: (attempt, reason, code) => this.#missed(attempt, reason, code),
    });
  }

  // ---------------------------------------------------------------- whom to connect with

  /** Keeps a connection with whoever answers at `url`, for ever. Throws what `urlsOf` throws: `InvalidUrl`. Idempotent. */
  join(url: string): void {
    const urls = this.#urlsOf(url).filter((each) => !this.#joins.has(each));
    if (this.#isStopped || urls.length === 0) return;
    const target = this.#targets.add(null);
    if (target === undefined) {
      const text = `${TARGETS_MAX} nodes are kept connected already: ${url} cannot be joined too`;
      throw new HearsayError('TooManyPeers', text, { url, limit: TARGETS_MAX });
    }
    target.book.set('join', urls);
    const join = { urls, target };
    for (const each of urls) this.#joins.set(each, join);
    this.#evaluate(target);
  }

  /** The other members that a connection is wanted with, those that are down included, those that are removed not. Replaces what was said before. */
  setMembers(members: readonly KnownNode[]): void {
    if (!this.#isStopped) this.#choice.setMembers(members);
  }

  /**
   * A node of this cluster has announced itself, one that is not removed: without a link it is dialled at once, at the
   * addresses it names too. In a flood of announcements some are passed over, and counted: they come again.
   */
  sighted({ node, addresses }: KnownNode): void {
    if (this.#isStopped) return;
    if (!this.#links.has(node) && !this.#sightings.take(this.#timers.now())) return void this.#refusedSightings++;
    const isNew = this.#targets.of(node) === undefined;
    const target = this.#targets.name(node, 'sighting', addresses.slice(0, SIGHTING_ADDRESSES_MAX));
    if (target === undefined) return;
    if (isNew) this.#choice.choose();
    this.#kick(target);
  }

  /** It has said goodbye, or was not heard for long. What else is known of it stays, and its links do. */
  unsighted(node: string): void {
    const target = this.#targets.of(node);
    if (target === undefined || this.#isStopped) return;
    this.#targets.withdraw(target, 'sighting');
    this.#choice.choose();
  }

  /** This node's own addresses, which are never dialled. Replaces what was said before; those found out by dialling stay. */
  setOwnAddresses(urls: readonly string[]): void {
    this.#targets.setOwn(urls);
  }

  // ---------------------------------------------------------------- news

  /** Something was heard of the node: dial now, if there is no link. */
  kick(node: string): void {
    const target = this.#targets.of(node);
    if (target !== undefined) this.#kick(target);
  }

  /** This machine has woken up, or its addresses have changed: dial everybody who is missing now, old conclusions about addresses set aside. */
  kickAll(): void {
    this.#targets.own.forgetFound();
    this.#choice.forgiveAll();
    for (const target of [...this.#targets.all()]) {
      target.book.forgive();
      this.#kick(target);
    }
  }

  /** The failure detector's verdict. A suspected node is dialled beside its links until it answers on a new one. */
  setSuspected(node: string, isSuspected: boolean): void {
    const target = this.#targets.of(node);
    if (target === undefined || target.isSuspected === isSuspected) return;
    target.isSuspected = isSuspected;
    this.#evaluate(target);
  }

  /**
   * A connection that was not dialled here: accepted at a port, or a stream of hyperswarm. Call it once the callbacks of
   * `connection` are set: it adds to `onClose`.
   */
  accepted(connection: Connection): MeshLink {
    const link = this.#newLink(null);
    this.#watch(connection, link);
    return link;
  }

  /** Dials no more, and lets nothing wait. Links stay. Idempotent. */
  stop(): void {
    this.#isStopped = true;
    this.#choice.stop();
    this.#dialler.stop([...this.#targets.all()]);
    this.#targets.clear();
    this.#joins.clear();
  }

  /**
   * How many are missing: nodes that a connection is wanted with, and one more while there is no link at all. Doubtful members
   * count as one: they come and go.
   */
  get missingCount(): number {
    if (this.#isStopped) return 0;
    const missing = [...this.#targets.all()].filter((target) => target.isWanted && !this.#isLinked(target));
    const known = missing.filter((target) => !isDoubtful(target));
    return known.length + Math.min(1, missing.length - known.length) + (this.#links.size === 0 ? 1 : 0);
  }

  status(): MeshStatus {
    const nowMs = this.#timers.now();
    return {
      targets: Array.from(this.#targets.all(), (target) =>
        statusOf(target, this.#targets.addressesOf(target), this.#isLinked(target), nowMs),
      ),
      dialling: this.#dialler.diallingCount,
      refusedTargets: this.#targets.refusedCount,
      refusedAddresses: this.#targets.refusedAddressCount,
      refusedSightings: this.#refusedSightings,
    };
  }

  // ---------------------------------------------------------------- when to dial

  #isLinked({ node }: Target): boolean {
    return node !== null && this.#links.has(node);
  }

  #isDue(target: Target): boolean {
    return this.#isLinked(target) ? target.isSuspected : target.isWanted;
  }

  /** Acts on what has changed about a target: begins to dial, or stops. */
  #evaluate(target: Target): void {
    if (this.#isStopped) return;
    if (!this.#isDue(target)) return this.#dialler.rest(target);
    if (target.phase.type === 'idle' && !target.book.isEmpty) this.#dialler.wait(target, this.#soonest(target));
  }

  /** When a kick lets it dial: the greater node id leaves the first chance to the lesser. */
  #soonest(target: Target): number {
    const nowMs = this.#timers.now();
    const graceMs = this.#isFirst(target) ? 0 : this.#graceMs;
    return kicked(Number.POSITIVE_INFINITY, target.lastRoundMs, nowMs + graceMs);
  }

  #isFirst({ node }: Target): boolean {
    return node === null || this.#options.role === 'leaf' || this.#options.self() < node;
  }

  #kick(target: Target): void {
    const { phase } = target;
    if (phase.type === 'idle') return this.#evaluate(target);
    // It may be one of those that have more attempts than others now.
    if (phase.type === 'queued') return this.#dialler.pump();
    if (phase.type !== 'waiting') return;
    const atMs = Math.min(phase.atMs, this.#soonest(target));
    if (atMs < phase.atMs) this.#dialler.wait(target, atMs);
  }

  // ---------------------------------------------------------------- attempts

  #exhausted(target: Target): void {
    target.lastError = 'no address is known that is not another node or this one itself';
    this.#roundFailed(target);
  }

  #opened(attempt: Attempt, connection: Connection): void {
    const link = this.#newLink(attempt);
    this.#options.accept(connection, link);
    this.#watch(connection, link);
  }

  #missed({ targets, url }: Attempt, reason: string, code?: string): void {
    const known = [...targets].find(({ node }) => node !== null);
    this.#options.attemptFailed?.({ node: known?.node ?? null, url, reason });
    for (const target of targets) this.#tryNext(target, reason, code);
  }

  /** An address did not lead to the target: on to the next one, or, after the last, the pause. */
  #tryNext(target: Target, reason: string, code?: string): void {
    if (!this.#targets.has(target)) return;
    this.#noteError(target, reason, code);
    if (!this.#isDue(target)) return;
    if (this.#targets.untried(target) !== undefined) return this.#dialler.enqueue(target);
    this.#roundFailed(target, code);
  }

  /** No address has led to the target. There need not be any: an app that does not listen has to come by itself. */
  #roundFailed(target: Target, code?: string): void {
    // Dialled again before others are told: they may tell something in return.
    this.#pause(target, code);
    if (this.#options.role === 'leaf') this.#choice.choose();
    // A peer that knows of another link between the two has answered.
    if (target.node !== null && code !== 'Duplicate') this.#options.dialFailed?.(target.node);
    this.#choice.failed(target);
  }

  #noteError(target: Target, reason: string, code = ''): void {
    target.lastError = reason;
    if (!isRefusal(code)) return;
    const isNews = target.refusal === null;
    target.refusal = reason;
    if (isNews)
      this.#options.refused?.({ node: target.node, addresses: this.#targets.addressesOf(target), code, reason });
  }

  #pause(target: Target, code: string | undefined, leastMs = 0): void {
    const nowMs = this.#timers.now();
    const { redial, delayMs } = ended(target.redial, nowMs, this.#random(), code, this.#options.redialCapMs);
    target.redial = redial;
    this.#dialler.wait(target, nowMs + Math.max(leastMs, delayMs));
  }

  // ---------------------------------------------------------------- links

  #newLink(attempt: Attempt | null): Link {
    const link: Link = {
      attempt,
      expected: attempt === null ? undefined : this.#expectedAt(attempt.url),
      node: null,
      isOver: false,
      identified: (node) => this.#identified(link, node),
      ended: (code, reason) => this.#ended(link, code, reason),
    };
    return link;
  }

  #expectedAt(url: string): Expected | undefined {
    const nodes = [...this.#targets.all()].flatMap(({ node, book }) =>
      node !== null && book.names(url) ? [node] : [],
    );
    return nodes.length === 0 ? undefined : { nodes, isJoin: this.#joins.has(url) };
  }

  #watch(connection: Connection, link: Link): void {
    const { onClose } = connection;
    connection.onClose = (code, reason) => {
      onClose(code, reason);
      link.ended(code, reason);
    };
  }

  #identified(link: Link, node: string): void {
    if (link.isOver || link.node !== null || this.#isStopped) return;
    // The replica closes it, with the code by which the address is known for this node's own.
    if (node === this.#options.self()) return;
    link.node = node;
    const links = this.#links.get(node);
    if (links === undefined) this.#links.set(node, new Set([link]));
    else links.add(link);
    const { attempt } = link;
    link.attempt = null;
    if (attempt !== null) this.#reached(attempt, node);
    const target = this.#targets.of(node) ?? this.#choice.met(node);
    if (target === undefined) return;
    if (!target.isMet) {
      this.#choice.trust(target);
    }
    target.isSuspected = false;
    target.redial = opened(target.redial, this.#timers.now());
    target.lastError = null;
    if (this.#options.role === 'leaf') this.#choice.choose();
    this.#evaluate(target);
  }

  /** An attempt has led to `node`, which may be another than those it was for. */
  #reached(attempt: Attempt, node: string): void {
    const { targets, url } = attempt;
    this.#dialler.over(attempt);
    const joined = this.#joins.get(url);
    if (joined !== undefined && targets.has(joined.target) && joined.target.node !== node) this.#moveJoin(joined, node);
    this.#targets.of(node)?.book.worked(url);
    for (const target of targets) {
      if (target.node === null || target.node === node) continue;
      const reason = `another node answers there: ${node}`;
      target.book.wrong(url, this.#timers.now());
      this.#options.attemptFailed?.({ node: target.node, url, reason });
      this.#tryNext(target, reason);
    }
    this.#dialler.pump();
  }

  /** Who answers at a URL to join has turned out to be `node`. */
  #moveJoin(join: Join, node: string): void {
    const { urls, target: from } = join;
    const rest = from.book.list('join').filter((each) => !urls.includes(each));
    // First, for then there is room for another.
    if (rest.length === 0) this.#targets.withdraw(from, 'join');
    else from.book.set('join', rest);
    const to = this.#targets.of(node) ?? this.#targets.add(node);
    to?.book.set('join', [...to.book.list('join'), ...urls]);
    if (to !== undefined) join.target = to;
    this.#choice.choose();
  }

  #ended(link: Link, code: string, reason: string): void {
    if (link.isOver) return;
    link.isOver = true;
    const { attempt, node } = link;
    if (attempt !== null) {
      if (code === 'SelfConnection') this.#targets.own.found(attempt.url, this.#timers.now());
      return this.#dialler.failed(attempt, `${code}: ${reason}`, code);
    }
    if (node === null) return;
    const links = this.#links.get(node);
    links?.delete(link);
    if (links?.size !== 0) return;
    this.#links.delete(node);
    const target = this.#targets.of(node);
    if (target === undefined || this.#isStopped) return;
    // Whoever refuses may have introduced itself first; a link that ends otherwise has worked.
    if (!isRefusal(code)) target.refusal = null;
    this.#noteError(target, `${code}: ${reason}`, code);
    if (this.#options.role === 'leaf') this.#choice.choose();
    if (!target.isWanted || target.phase.type !== 'idle') return;
    this.#pause(target, code, this.#isFirst(target) ? 0 : this.#graceMs);
  }
}
