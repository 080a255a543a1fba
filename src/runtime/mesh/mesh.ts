/**
 * The mesh keeps this node connected to every node that it should be connected to. It learns of nodes from three
 * sources, chooses among them, and dials:
 *
 *     the user: join ───────────────┐
 *     the member list: setMembers ──┼─▶ targets.ts ─▶ choice.ts ──wanted, and not linked──▶ dialler.ts ──▶ link
 *     the LAN: sighted ─────────────┘
 *
 * Each dialled or accepted connection gets a `MeshLink`. When the peer's hello arrives, the code that reads it reports
 * the peer's id to the mesh through that object.
 *
 * Each pair of nodes has one connection. The node with the lower id dials immediately. That may not succeed: the other
 * node may be behind a NAT, or the first may not know of it. So the other node dials too if there is no link after
 * `graceMs`. If both dials succeed, the replica closes one of the two links. A leaf always dials and is never dialled.
 *
 * If the failure detector suspects a peer, the connection to it may be dead without having closed. The peer is
 * therefore redialled, while its old link stays open.
 *
 * A *notification* is a hint that a node may be reachable now, such as its announcement on the LAN. It cuts short the
 * wait before the next dial.
 *
 * Invariants: however many notifications arrive, they start dialling any one node at most once per `KICK_PAUSE_MS`
 * (transport/redial.ts). No notification closes a link, because announcements can be forged.
 *
 * Limitation: addresses are tried one at a time, so each address that drops packets costs up to `dialTimeoutMs`. For
 * that reason the address that worked last is tried first.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import { Choice } from './choice.ts';
import { Dialler } from './dialler.ts';
import { processTimers, type Timers } from '../../platform/system/timers.ts';
import type { Channels } from '../../platform/transport/channels.ts';
import type { Connection, DialOnce } from '../../platform/transport/contract.ts';
import { ended, isRefusal, kicked, NEVER_DIALLED, opened } from '../../platform/transport/redial.ts';
import type { Expected } from '../../core/replica/links/hello-exchange.ts';
import { syncUrls } from '../../platform/transport/sync-url.ts';
import type { KnownNode } from './member-list.ts';
import { type Attempt, isDoubtful, noteFailure, statusOf, type Target, type TargetStatus } from './target.ts';
import { Targets, TARGETS_MAX } from './targets.ts';
import { RateLimit } from './rate-limit.ts';

/**
 * The rate limit for announcements from nodes without a link: burst size and sustained rate. Anyone on the LAN can
 * invent nodes and addresses. A higher limit wastes dials; a lower one makes a large cluster that is starting up wait
 * for the next announcements.
 */
const SIGHTINGS_BURST = 128;
const SIGHTINGS_PER_SECOND = 16;

/** Addresses used per announcement, limited for the same reason. */
const SIGHTING_ADDRESSES_MAX = 8;

const PAUSED = ['Closing', 'The app has paused sync.'] as const;

export interface MeshOptions {
  /** Returns the current node id. It changes if a copy of the store is found running. */
  readonly self: () => string;
  readonly role: 'member' | 'leaf';
  readonly dial: DialOnce;
  /**
   * Receives each dialled connection. It must set the callbacks immediately (see `Connection`) and report to `link`.
   */
  readonly accept: (connection: Connection, link: MeshLink) => void;
  /** Called when a dial round has tried all addresses of a known node, if it has any, without reaching it. */
  readonly dialFailed?: ((node: string) => void) | undefined;
  /** Called for each failed attempt, for logging. */
  readonly attemptFailed?: ((attempt: { node: string | null; url: string; reason: string }) => void) | undefined;
  /**
   * Called when a node refuses this one for a reason that an operator must fix. Called once per target until it is
   * linked.
   */
  readonly refused?: ((refusal: Refusal) => void) | undefined;
  /** The longest redial delay: `REDIAL_CAP_MS.lan` or `.wan`. */
  readonly redialCapMs: number;
  /** The time allowed to establish one connection. 3,000 is ample on a LAN, and 10,000 elsewhere. */
  readonly dialTimeoutMs: number;
  /** How long a dial stays open after `dialTimeoutMs`, in case the link is slow. Default: 0. */
  readonly lateDialMs?: number | undefined;
  /** How long the node with the higher id waits for the other to dial. Default: 2,000. */
  readonly graceMs?: number | undefined;
  /** Expands an address into the URLs to dial, and throws if it is invalid. Default: `syncUrls`. */
  readonly urlsOf?: ((text: string) => readonly string[]) | undefined;
  /** Ignores the addresses without TLS that other nodes advertise. A join URL is the user's choice, and is dialled. */
  readonly isTlsOnly?: boolean | undefined;
  /** 0 <= random() < 1. Default `Math.random`. */
  readonly random?: (() => number) | undefined;
  readonly timers?: Timers | undefined;
}

export interface Refusal {
  readonly node: string | null;
  readonly addresses: readonly string[];
  /** A code from docs/internals/PROTOCOL.md. */
  readonly code: string;
  readonly reason: string;
}

/** Reports the events of one connection to the mesh. */
export interface MeshLink {
  /** What is known of the dialled address. Undefined if the connection was accepted. */
  readonly expected?: Expected | undefined;
  /** Reports the node id from the hello. Later calls are ignored. */
  identified(node: string): void;
  /** Reports that the connection ended. Needed only if the caller later replaces its `onClose`. Idempotent. */
  ended(code: string, reason: string): void;
}

/** An open link that this node has dialled. On a leaf, its named spaces and features use it too (channel-dial.ts). */
export interface DialledLink {
  readonly node: string;
  readonly url: string;
  readonly connection: Connection;
  /** Made on first use. */
  channels?: Channels;
}

export interface MeshStatus {
  readonly targets: readonly TargetStatus[];
  /** The number of dial attempts in progress. */
  readonly dialling: number;
  /** Since the start: nodes skipped because `TARGETS_MAX` was reached, and invalid addresses. */
  readonly refusedTargets: number;
  readonly refusedAddresses: number;
  /** Announcements dropped by the rate limit. */
  readonly refusedSightings: number;
  /** Set while the app has paused sync. */
  readonly isPaused?: true;
}

interface Link extends MeshLink {
  node: string | null;
  /** The attempt that opened the link, or null once that attempt has ended. */
  attempt: Attempt | null;
  isOver: boolean;
  dialled?: DialledLink;
}

/** A join URL: the addresses that it expands to, and its target. */
interface Join {
  readonly url: string;
  readonly urls: readonly string[];
  target: Target;
}

export class Mesh {
  /** Oldest first. */
  readonly dialled = new Set<DialledLink>();
  /** Called when `dialled` has grown. */
  onDialled: (() => void) | undefined;
  /** Called after `setPaused`. */
  onPause: (() => void) | undefined;
  readonly #options: MeshOptions;
  readonly #timers: Timers;
  readonly #random: () => number;
  readonly #graceMs: number;
  readonly #urlsOf: (text: string) => readonly string[];
  readonly #targets: Targets;
  readonly #choice: Choice;
  /** Keyed by each of their addresses. */
  readonly #joins = new Map<string, Join>();
  readonly #links = new Map<string, Set<Link>>();
  readonly #dialler: Dialler;
  #refusedSightings = 0;
  readonly #sightings: RateLimit;
  /** All open connections, also those whose hello has not arrived. */
  readonly #connections = new Set<Connection>();
  #isStopped = false;
  #isPaused = false;

  /** `ChoiceOfRole` must match `options.role`. The default is a leaf's; `meshInNode` passes a member's. */
  constructor(options: MeshOptions, ChoiceOfRole: typeof Choice = Choice) {
    this.#options = options;
    this.#timers = options.timers ?? processTimers;
    this.#sightings = new RateLimit(SIGHTINGS_BURST, SIGHTINGS_PER_SECOND, this.#timers.now());
    this.#random = options.random ?? Math.random;
    this.#graceMs = options.graceMs ?? 2_000;
    this.#urlsOf = options.urlsOf ?? syncUrls;
    this.#targets = new Targets({
      self: options.self,
      urlsOf: (text) => this.#urlsOf(text).filter((url) => !options.isTlsOnly || url.startsWith('wss:')),
      timers: this.#timers,
      isLinked: (target) => this.#isLinked(target),
      addressAdded: (target) => this.#kick(target),
      dropped: (target) => this.#dialler.drop(target, 'this node is not listed any more'),
    });
    this.#choice = new ChoiceOfRole({
      self: options.self,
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

  // ---------------------------------------------------------------- targets

  /**
   * Stays connected to whichever node answers at `url`. Throws `InvalidUrl` (from `urlsOf`), `TooManyPeers`.
   * Idempotent.
   */
  join(url: string): void {
    const urls = this.#urlsOf(url).filter((each) => !this.#joins.has(each));
    if (this.#isStopped || urls.length === 0) return;
    const target = this.#targets.add(null);
    if (target === undefined) {
      const text = `Cannot join ${url}. The limit of ${TARGETS_MAX} peers is reached.`;
      throw new HearsayError('TooManyPeers', text, { url, limit: TARGETS_MAX });
    }
    target.book.set('join', urls);
    const join = { url, urls, target };
    for (const each of urls) this.#joins.set(each, join);
    this.#evaluate(target);
  }

  /** Replaces the list of other members to connect to. It includes members that are down, but not removed ones. */
  setMembers(members: readonly KnownNode[]): void {
    if (!this.#isStopped) this.#choice.setMembers(members);
  }

  /**
   * Handles an announcement from a node of this cluster that is not removed. If there is no link, the node is dialled
   * immediately, also at the announced addresses. Announcements above the rate limit are counted and dropped; they will
   * be repeated.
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

  /** Forgets a node's announcement after a goodbye or a long silence. Its other addresses and its links remain. */
  forgetSighting(node: string): void {
    const target = this.#targets.of(node);
    if (target === undefined || this.#isStopped) return;
    this.#targets.withdraw(target, 'sighting');
    this.#choice.choose();
  }

  /** Replaces this node's own addresses, which are never dialled. Own addresses discovered by dialling are kept. */
  setOwnAddresses(urls: readonly string[]): void {
    this.#targets.setOwn(urls);
  }

  // ---------------------------------------------------------------- notifications

  /** Reports a sign of life from the node, and dials it now if there is no link. */
  kick(node: string): void {
    const target = this.#targets.of(node);
    if (target !== undefined) this.#kick(target);
  }

  /**
   * Dials every missing node now and forgets which addresses were wrong. Call it after the machine wakes up or its
   * addresses change.
   */
  kickAll(): void {
    this.#targets.own.forgetFound();
    this.#choice.retryAll();
    for (const target of [...this.#targets.all()]) {
      target.book.clearFailures();
      this.#kick(target);
    }
  }

  /**
   * Reports the failure detector's view. A suspected node is redialled, with its links kept open, until it answers on a
   * new one.
   */
  setSuspected(node: string, isSuspected: boolean): void {
    const target = this.#targets.of(node);
    if (target === undefined || target.isSuspected === isSuspected) return;
    target.isSuspected = isSuspected;
    this.#evaluate(target);
  }

  /**
   * Registers a connection that was accepted at a port or came from hyperswarm. Call it after setting the callbacks of
   * `connection`, because it wraps `onClose`.
   */
  accepted(connection: Connection): MeshLink {
    const link = this.#newLink(null);
    this.#watch(connection, link);
    return link;
  }

  /** While paused, it has no connection and dials nobody. It still learns of targets. */
  setPaused(isPaused: boolean): void {
    this.#isPaused = isPaused;
    if (isPaused) for (const connection of [...this.#connections]) connection.close(...PAUSED);
    for (const target of [...this.#targets.all()]) {
      // The first dial after a pause must not wait for the backoff of earlier failures.
      target.redial = NEVER_DIALLED;
      this.#evaluate(target);
    }
    this.onPause?.();
  }

  /** Stops dialling and cancels all timers. Existing links stay open. Idempotent. */
  stop(): void {
    this.#isStopped = true;
    this.#choice.stop();
    this.#dialler.stop([...this.#targets.all()]);
    this.#targets.clear();
    this.#joins.clear();
  }

  /**
   * The number of wanted nodes without a link, plus one while there is no link at all. All doubtful members together
   * count as one, because they rotate.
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
      ...(this.#isPaused && { isPaused: true }),
    };
  }

  // ---------------------------------------------------------------- when to dial

  #isLinked({ node }: Target): boolean {
    return node !== null && this.#links.has(node);
  }

  #isDue(target: Target): boolean {
    return !this.#isPaused && (this.#isLinked(target) ? target.isSuspected : target.isWanted);
  }

  /** Starts or stops dialling a target after it has changed. */
  #evaluate(target: Target): void {
    if (this.#isStopped) return;
    if (!this.#isDue(target)) return this.#dialler.rest(target);
    if (target.phase.type === 'idle' && !target.book.isEmpty) this.#dialler.wait(target, this.#soonest(target));
  }

  /** The earliest time to dial. The node with the higher id lets the other one dial first. */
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
    // The target may have stopped being doubtful, which raises its limit on concurrent dials.
    if (phase.type === 'queued') return this.#dialler.pump();
    if (phase.type !== 'waiting') return;
    const atMs = Math.min(phase.atMs, this.#soonest(target));
    if (atMs < phase.atMs) this.#dialler.wait(target, atMs);
  }

  // ---------------------------------------------------------------- attempts

  #exhausted(target: Target): void {
    target.lastError = 'no known address, except those of this node or other nodes';
    this.#roundFailed(target);
  }

  /** Reports that the machine at a dialled URL has accepted the TCP connection. It only refines `TargetStatus.failedAt`. */
  portAccepted(url: string): void {
    this.#dialler.accepted(url);
  }

  #opened(attempt: Attempt, connection: Connection): void {
    const link = this.#newLink(attempt);
    this.#options.accept(connection, link);
    this.#watch(connection, link);
  }

  #missed({ targets, url }: Attempt, reason: string, code?: string): void {
    const known = [...targets].find(({ node }) => node !== null);
    this.#options.attemptFailed?.({ node: known?.node ?? null, url, reason });
    // An address that a member advertises may be another origin than the one that the page joined.
    const isExpected = code === 'OriginForbidden' && !this.#joins.has(url);
    for (const target of targets) {
      noteFailure(target, url, code ?? 'DialFailed');
      this.#tryNext(target, reason, isExpected ? undefined : code);
    }
  }

  /** After an address fails, tries the next one. After the last one, backs off. */
  #tryNext(target: Target, reason: string, code?: string): void {
    if (!this.#targets.has(target)) return;
    this.#noteError(target, reason, code);
    if (!this.#isDue(target)) return;
    if (this.#targets.untried(target) !== undefined) return this.#dialler.enqueue(target);
    this.#roundFailed(target, code);
  }

  /** No address reached the target. It may have none: an app that does not listen must dial in. */
  #roundFailed(target: Target, code?: string): void {
    // Schedule the redial before running callbacks, which may call back into the mesh.
    this.#pause(target, code);
    if (this.#options.role === 'leaf') this.#choice.choose();
    // `Duplicate` means that the peer answered and knows of another link between the two nodes.
    if (target.node !== null && code !== 'Duplicate') this.#options.dialFailed?.(target.node);
    this.#choice.failed(target);
  }

  #noteError(target: Target, reason: string, code = ''): void {
    target.lastError = reason;
    if (!isRefusal(code)) return;
    const isFirst = target.refusal === null;
    target.refusal = reason;
    if (isFirst)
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

  #expectedAt(url: string): Expected {
    const nodes = [...this.#targets.all()].flatMap(({ node, book }) =>
      node !== null && book.names(url) ? [node] : [],
    );
    return { nodes, join: this.#joins.get(url)?.url };
  }

  #watch(connection: Connection, link: Link): void {
    const { onClose } = connection;
    this.#connections.add(connection);
    connection.onClose = (code, reason) => {
      this.#connections.delete(connection);
      onClose(code, reason);
      link.ended(code, reason);
    };
    if (this.#isPaused) connection.close(...PAUSED);
  }

  #identified(link: Link, node: string): void {
    if (link.isOver || link.node !== null || this.#isStopped) return;
    // The replica closes this link with `SelfConnection`, which marks the address as this node's own.
    if (node === this.#options.self()) return;
    link.node = node;
    const links = this.#links.get(node);
    if (links === undefined) this.#links.set(node, new Set([link]));
    else links.add(link);
    const { attempt } = link;
    link.attempt = null;
    if (attempt !== null) {
      this.dialled.add((link.dialled = { node, url: attempt.url, connection: attempt.connection as Connection }));
      this.#reached(attempt, node);
      this.onDialled?.();
    }
    const target = this.#targets.of(node) ?? this.#choice.connected(node);
    if (target === undefined) return;
    if (!target.hasConnected) {
      this.#choice.trust(target);
    }
    target.isSuspected = false;
    target.redial = opened(target.redial, this.#timers.now());
    target.lastError = null;
    target.failedAt.clear();
    if (this.#options.role === 'leaf') this.#choice.choose();
    this.#evaluate(target);
  }

  /** An attempt reached `node`, which may not be one of the nodes it was for. */
  #reached(attempt: Attempt, node: string): void {
    const { targets, url } = attempt;
    this.#dialler.over(attempt);
    const joined = this.#joins.get(url);
    if (joined !== undefined && targets.has(joined.target) && joined.target.node !== node) this.#moveJoin(joined, node);
    this.#targets.of(node)?.book.worked(url);
    for (const target of targets) {
      if (target.node === null || target.node === node) continue;
      const reason = `a different node answered: ${node}`;
      target.book.wrong(url, this.#timers.now());
      noteFailure(target, url, 'OtherNode');
      this.#options.attemptFailed?.({ node: target.node, url, reason });
      this.#tryNext(target, reason);
    }
    this.#dialler.pump();
  }

  /** Assigns a join URL to `node`, which answered at it. */
  #moveJoin(join: Join, node: string): void {
    const { urls, target: from } = join;
    const rest = from.book.list('join').filter((each) => !urls.includes(each));
    // Withdraw first, to make room.
    if (rest.length === 0) this.#targets.withdraw(from, 'join');
    else from.book.set('join', rest);
    const to = this.#targets.of(node) ?? this.#targets.add(node);
    to?.book.set('join', [...to.book.list('join'), ...urls]);
    if (to !== undefined) {
      join.target = to;
      // The failures of a member without an address would delay the next failover behind a load balancer.
      to.redial = from.redial;
    }
    this.#choice.choose();
  }

  #ended(link: Link, code: string, reason: string): void {
    if (link.isOver) return;
    link.isOver = true;
    this.dialled.delete(link.dialled as DialledLink);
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
    // A peer may identify itself and then refuse. A link that ended for any other reason had worked.
    if (!isRefusal(code)) target.refusal = null;
    this.#noteError(target, `${code}: ${reason}`, code);
    if (this.#options.role === 'leaf') this.#choice.choose();
    if (!this.#isDue(target) || target.phase.type !== 'idle') return;
    this.#pause(target, code, this.#isFirst(target) ? 0 : this.#graceMs);
  }
}
