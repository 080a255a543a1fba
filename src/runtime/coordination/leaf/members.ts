/**
 * Keeps one connection to a member while a leaf needs it, and moves to another member when that one fails. It follows the
 * store's status: a leaf without a sync link is offline, and dials nobody.
 */
import { HearsayError, hasCode } from '../../../../crdts/errors/error.ts';
import { Changes } from '../../../platform/system/changes.ts';
import type { Timers } from '../../../platform/system/timers.ts';
import type { DialOnce } from '../../../platform/transport/contract.ts';
import { backoffMs } from '../../../core/cluster/backoff.ts';
import { spaceDeleted } from '../../../core/cluster/space-name.ts';
import { type MemberRoute, type MemberTarget, routesTo } from '../../../platform/transport/member-dial.ts';
import { AgreementConnection, TICK_MS } from './connection.ts';

/** The part of a store's status that a leaf's gateway reads. */
export interface LeafConnectivity {
  readonly state: string;
  readonly node: string;
  readonly cluster: string | null;
  /** Absent in the default space. */
  readonly space?: {
    readonly name: string;
    readonly state: string;
    readonly refusal: { readonly code: string; readonly message: string } | null;
  };
  readonly peers: { readonly targets: readonly MemberTarget[]; readonly isPaused?: true };
  readonly signIn?: {
    readonly isNeeded: boolean;
    readonly reason: string | null;
    readonly tokenId: string | null;
    readonly user?: string | null;
    readonly read: readonly string[];
  };
}

/** A silent member is given up after 2 s. Repeated timeouts double that, so that a slow network still works. */
const TIMEOUT_TICKS_MIN = 4;
const TIMEOUT_TICKS_MAX = 64;
/**
 * A member that has failed is avoided for this long. The timeout and the pause return to their minimums when a
 * connection ends that has outlasted its timeout by this much.
 */
const AVOID_MS = 10_000;
/** The pause before a member that has failed is dialled again doubles between these. */
const PAUSE_MS_MIN = 50;
const PAUSE_MS_MAX = 2_000;
/** A member that finds no leader for this long may be cut off from the others. */
const LEADERLESS_MS = 1_000;

export const isTokenError = (error: unknown): error is HearsayError =>
  hasCode(error, ['TokenExpired', 'TokenRevoked', 'InvalidToken', 'WrongKey']);

export class Members {
  /** Notified when the connection or the store's status changes. */
  readonly changes: Changes;
  readonly timers: Timers;
  readonly #status: () => LeafConnectivity;
  readonly #dial: (connectivity: LeafConnectivity) => Promise<DialOnce>;
  /** Includes retired connections. */
  readonly #connections = new Set<AgreementConnection>();
  /** The last failure of each current member. */
  readonly #failures = new Map<string, { readonly error: HearsayError; readonly ms: number }>();
  #connectivity: LeafConnectivity;
  #connectivityMs: number;
  #current: { readonly connection: AgreementConnection; readonly route: MemberRoute } | undefined;
  #lastRoute: MemberRoute | undefined;
  #leaderlessMs: number | undefined;
  #timeoutTicks = TIMEOUT_TICKS_MIN;
  #failureCount = 0;
  #closed: HearsayError | undefined;

  constructor(
    status: () => LeafConnectivity,
    dial: (connectivity: LeafConnectivity) => Promise<DialOnce>,
    timers: Timers,
  ) {
    this.changes = new Changes(timers);
    this.timers = timers;
    this.#connectivityMs = timers.now();
    this.#status = status;
    this.#dial = dial;
    this.#connectivity = status();
  }

  get isOnline(): boolean {
    return this.#current?.connection.scope !== undefined || this.#routes().some(({ isLinked }) => isLinked);
  }

  /** Why the leaf has no connection. */
  get reason(): string {
    const failure = this.isOnline ? this.#failures.get(this.#lastRoute?.node ?? '') : undefined;
    return failure?.error.message ?? 'This leaf is not connected to a member.';
  }

  update(connectivity = this.#status()): void {
    this.#connectivity = connectivity;
    this.#connectivityMs = this.timers.now();
    // A connection keeps the rights and the expiry of the token that opened it.
    if (this.#current?.connection.tokenId !== connectivity.signIn?.tokenId) this.#retire();
    // The member may be closing it. A request sent now would have an unknown outcome.
    if (connectivity.space?.refusal?.code === 'NotPermitted') this.#retire();
    for (const connection of connectivity.peers.isPaused ? [...this.#connections] : [])
      connection.close(new HearsayError('Unreachable', 'Sync is paused.'));
    for (const node of this.#failures.keys()) {
      if (!this.#isMember(node)) this.#failures.delete(node);
    }
    this.changes.notify();
  }

  /**
   * Resolves with a greeted connection, or with null if there is none after `ms`. Throws `StorageClosed`, `AgreementOff`
   * if the members are too old, or the reason why the token is refused.
   */
  async connection(signal: AbortSignal, ms: number): Promise<AgreementConnection | null> {
    const endMs = this.timers.now() + ms;
    for (;;) {
      signal.throwIfAborted();
      if (this.#closed !== undefined) throw this.#closed;
      // Not every change of the status causes a `status` event, so an old status is read again.
      if (this.timers.now() - this.#connectivityMs > TICK_MS) this.update();
      const pauseMs = this.#current === undefined ? this.#connect() : Infinity;
      if (this.#current?.connection.scope !== undefined) return this.#current.connection;
      const leftMs = endMs - this.timers.now();
      if (leftMs <= 0) return null;
      await this.changes.next(signal, Math.min(leftMs, pauseMs));
    }
  }

  /** Whether the store's token has been renewed since `connection` was opened. */
  hasNewerToken(connection: AgreementConnection): boolean {
    const tokenId = this.#status().signIn?.tokenId;
    return typeof tokenId === 'string' && tokenId !== connection.tokenId;
  }

  /** Notes whether the member behind `connection` reached a leader, and leaves one that keeps failing to. */
  answered(connection: AgreementConnection, hasLeader: boolean): void {
    const current = this.#current;
    if (current?.connection !== connection) return;
    if (hasLeader) return void (this.#leaderlessMs = undefined);
    const nowMs = this.timers.now();
    if (nowMs - (this.#leaderlessMs ??= nowMs) < LEADERLESS_MS) return;
    // Members without an address count, because a load balancer may lead the next connection to one of them.
    if (this.#connectivity.peers.targets.length < 2) return;
    const error = new HearsayError('NoMajority', 'The member knows no leader.');
    this.#failures.set(current.route.node, { error, ms: nowMs });
    this.#retire();
  }

  close(reason: HearsayError): void {
    this.#closed = reason;
    for (const connection of this.#connections) connection.close(reason);
    this.changes.notify();
  }

  #retire(): void {
    const connection = this.#current?.connection;
    this.#current = undefined;
    connection?.retire();
  }

  #isMember(node: unknown): boolean {
    return this.#connectivity.peers.targets.some((target) => target.node === node);
  }

  #routes(): MemberRoute[] {
    return routesTo(this.#connectivity.peers.targets);
  }

  /**
   * Prefers a linked member that has not failed lately. Otherwise it alternates between all members and the linked
   * ones: the sync link takes longer to give up a silent member, but the others may be unreachable from here.
   */
  #choose(): MemberRoute | undefined {
    const failedMs = ({ node }: MemberRoute): number => this.#failures.get(node)?.ms ?? -AVOID_MS;
    const routes = this.#routes().sort((a, b) => failedMs(a) - failedMs(b));
    const linked = routes.find(({ isLinked }) => isLinked);
    if (linked === undefined || failedMs(linked) + AVOID_MS <= this.timers.now()) return linked;
    return this.#lastRoute?.isLinked === false ? linked : routes[0];
  }

  /** Dials a member if it can. Returns the time after which to try again, if nothing changes before. */
  #connect(): number {
    const { signIn, space } = this.#connectivity;
    if (space?.state === 'deleted') throw spaceDeleted(space.name);
    if (space?.refusal?.code === 'NotPermitted') throw new HearsayError('NotPermitted', space.refusal.message);
    if (signIn?.isNeeded === true) {
      const code =
        signIn.reason === 'TokenExpired' || signIn.reason === 'TokenRevoked' ? signIn.reason : 'TokenRequired';
      throw new HearsayError(code, `This leaf has no working token (${signIn.reason}). Sign in again.`);
    }
    const route = this.#choose();
    if (route === undefined) return Infinity;
    const failure = this.#failures.get(route.node);
    const pauseMs = backoffMs(this.#failureCount, PAUSE_MS_MIN, PAUSE_MS_MAX);
    const leftMs = failure === undefined ? 0 : failure.ms + pauseMs - this.timers.now();
    if (leftMs <= 0) this.#open(route);
    return leftMs <= 0 ? Infinity : leftMs;
  }

  #open(route: MemberRoute): void {
    const openedMs = this.timers.now();
    const connection: AgreementConnection = new AgreementConnection({
      ...route,
      space: this.#connectivity.space?.name,
      dial: this.#dial(this.#connectivity),
      isMember: (node) => this.#isMember(node),
      tokenId: this.#connectivity.signIn?.tokenId,
      timeoutTicks: this.#timeoutTicks,
      timers: this.timers,
      greeted: () => this.changes.notify(),
      closed: (error) => {
        this.#connections.delete(connection);
        if (this.#current?.connection === connection) this.#current = undefined;
        this.#ended(route, error, this.timers.now() - openedMs);
        this.changes.notify();
      },
    });
    this.#connections.add(connection);
    this.#current = { connection, route };
    this.#lastRoute = route;
    this.#leaderlessMs = undefined;
  }

  #ended({ node }: MemberRoute, error: HearsayError | null, ageMs: number): void {
    if (ageMs > AVOID_MS + this.#timeoutTicks * TICK_MS)
      [this.#timeoutTicks, this.#failureCount] = [TIMEOUT_TICKS_MIN, 0];
    if (error === null) return;
    // The first timeout of a member is more likely its death than a slow network.
    const isSlow = error.code === 'Timeout' && this.#failures.get(node)?.error.code === 'Timeout';
    if (isSlow) this.#timeoutTicks = Math.min(2 * this.#timeoutTicks, TIMEOUT_TICKS_MAX);
    this.#failureCount++;
    this.#failures.set(node, { error, ms: this.timers.now() });
  }
}
