/**
 * Tracks which other members are alive. It translates what happens on links and in the membership table into calls to
 * the failure detector (src/core/cluster/detector.ts):
 *
 *     a heartbeat on a ready link    → `heartbeat`, and `suspectedBy` with the members that the sender suspects
 *     any other message on one       → `recordActivity`: a sign of life
 *     a link becomes ready           → `reconnected`
 *     all dials to a member failed   → `dialFailed`
 *     the membership table changed   → `watch`, `forget`
 *     time passes                    → `tick`; monitor.ts reports each change of state
 *
 * Members monitor each other, and leaves take no part. A leaf has few links, and nothing depends on its opinion. Above
 * `MEMBERS_MAX`, the table may list nodes that never existed. A member then monitors only those that it has been connected to.
 *
 * This file also keeps facts per member for the status: bytes transferred, failed links, its release, and when the clocks
 * were last equal. Its memory is bounded, because it ignores nodes that are not in the membership table.
 */
import type { LinkStatus, Now, PeerReport, SyncState } from '../../protocol/terms.ts';
import type { Core } from '../../sync/core.ts';
import { dotCountOf } from '../../../../crdts/causality/clock.ts';
import type { Link } from '../../sync/link.ts';
import type { PeerClock } from '../../sync/clocks/peer-clock.ts';
import type { DetectorOptions, FailureDetector } from '../../cluster/detector.ts';
import { MEMBERS_MAX } from '../../cluster/membership.ts';
import { FailedLinks } from './failed-links.ts';
import type { Monitor, MonitorParts } from './monitor.ts';
import type { RoleHooks } from '../role.ts';

/** After this many missed heartbeats, a link is presumed dead and a newer one may replace it. */
const SILENT_HEARTBEATS = 2.5;

export interface LivenessParts extends MonitorParts {
  readonly roleHooks: Pick<RoleHooks, 'horizon' | 'newMonitor'>;
  readonly options: DetectorOptions;
  readonly clockOf: (node: string) => PeerClock | undefined;
  /** Returns the number of events that this replica has yet to send to the member, which has that clock. */
  readonly backlogOf: (node: string, clock: PeerClock) => number;
}

/** What is known of one member in this run. */
interface MemberState {
  /** The nonce of its process, from the last link that became ready. */
  nonce: string | null;
  /** It has never connected, and dialling all its addresses failed. */
  isAbsent: boolean;
  equalMs: number | null;
  readonly failedLinks: FailedLinks;
  /** From its last link. */
  release: string | null;
  /** Totals over closed links. */
  bytesSent: number;
  bytesReceived: number;
}

export class Liveness {
  readonly #parts: LivenessParts;
  readonly #core: Core;
  /** Null in a named space and in a web page. */
  #monitor: Monitor | null;
  #self: string;
  #memberStates = new Map<string, MemberState>();
  /** The links that the detector was notified of. */
  readonly #watchedLinks = new WeakSet<Link>();
  #isTableChanged = true;

  constructor(parts: LivenessParts) {
    this.#parts = parts;
    this.#core = parts.core;
    this.#self = parts.core.identity.node;
    this.#monitor = this.#newMonitor();
  }

  #newMonitor(): Monitor | null {
    return this.#core.space ? null : this.#parts.roleHooks.newMonitor(this.#parts);
  }

  get #detector(): FailureDetector | undefined {
    return this.#monitor?.detector;
  }

  get #silentMs(): number {
    return SILENT_HEARTBEATS * 1_000 * this.#parts.options.heartbeatS;
  }

  // ---------------------------------------------------------------- inputs

  /** A system record changed, or this node's own id did. */
  tableChanged(): void {
    this.#isTableChanged = true;
  }

  /** Acts on a change to the table. It is cheap if there was none. */
  advance(now: Now): void {
    if (!this.#isTableChanged) return;
    this.#isTableChanged = false;
    const { holders, identity, role } = this.#core;
    if (identity.node !== this.#self) {
      this.#self = identity.node;
      this.#monitor = this.#newMonitor();
    }
    const members = holders.listed();
    for (const node of this.#memberStates.keys()) if (!members.has(node) || node === this.#self) this.#forget(node);
    const isWatchingAll = members.size <= MEMBERS_MAX;
    for (const node of members) {
      if (node === this.#self) continue;
      const known = this.#memberStates.get(node) ?? {
        nonce: null,
        isAbsent: false,
        equalMs: null,
        failedLinks: new FailedLinks(this.#silentMs),
        release: null,
        bytesSent: 0,
        bytesReceived: 0,
      };
      this.#memberStates.set(node, known);
      if (role === 'member' && (isWatchingAll || known.nonce !== null)) this.#detector?.watch(node, now.monoMs);
    }
    for (const link of this.#core.memberLinks) if (link.isReady) this.#watchLink(link, now);
  }

  #forget(node: string): void {
    this.#memberStates.delete(node);
    this.#detector?.forget(node);
  }

  /** A link has become ready. */
  ready(link: Link, now: Now): void {
    this.#watchLink(link, now);
  }

  /** Takes effect once per link. A link may become ready before its node is in the table, so this is retried. */
  #watchLink(link: Link, now: Now): void {
    const known =
      link.info === null || this.#watchedLinks.has(link) ? undefined : this.#memberStates.get(link.info.node);
    if (known === undefined || link.info === null) return;
    this.#watchedLinks.add(link);
    const { node, nonce } = link.info;
    if (this.#core.role === 'member') this.#detector?.watch(node, now.monoMs);
    this.#detector?.reconnected(node, now.monoMs, known.nonce !== null && known.nonce !== nonce);
    known.nonce = nonce;
    known.isAbsent = false;
    known.release = link.release;
    known.failedLinks.ready(link);
  }

  /** Call for each message other than a heartbeat. */
  recordActivity(link: Link, now: Now): void {
    this.#monitor?.recordActivity(link, now);
  }

  /** `suspects` is a sequence of 16-byte node ids. */
  heartbeat(link: Link, suspects: Uint8Array, now: Now): void {
    if (!link.isReady || link.info?.role !== 'member') return;
    this.#monitor?.heartbeat(link.info.node, suspects, now);
    this.#core.forwarding.secondHop?.suspected(link, suspects);
  }

  dialFailed(node: string, now: Now): void {
    const known = this.#memberStates.get(node);
    if (known !== undefined) known.isAbsent = known.nonce === null;
    this.#detector?.dialFailed(node, now.monoMs);
  }

  /** Call after handling a message. Records the time if the clocks are equal. */
  taken(link: Link, now: Now): void {
    const { isReady, info, peer } = link;
    if (!isReady || info === null || !peer.ahead.isEmpty || !link.lacking.isEmpty) return;
    const known = this.#memberStates.get(info.node);
    if (known === undefined) return;
    known.equalMs = now.monoMs;
    known.failedLinks.equal(link);
  }

  closed(link: Link, now: Now): void {
    const { info, queue, bytesReceived } = link;
    const known = info === null ? undefined : this.#memberStates.get(info.node);
    if (known === undefined || info === null) return;
    // A leaf's clock may have events that it cannot send, and then never equals the member's. So the link also counts
    // as having been equal if nothing was left to send or to receive.
    if (this.#watchedLinks.has(link) && link.toCome.isEmpty && this.#parts.backlogOf(info.node, link.peer) === 0)
      known.failedLinks.equal(link);
    known.failedLinks.closed(link, now.monoMs);
    known.bytesSent += queue.bytesSent;
    known.bytesReceived += bytesReceived;
  }

  // ---------------------------------------------------------------- liveness states

  tick(now: Now): void {
    this.#monitor?.tick(now);
  }

  nextMs(): number {
    return this.#detector?.nextMs() ?? Number.POSITIVE_INFINITY;
  }

  /** Whether the member is neither suspect nor down. Requests go to such members first. */
  isTrusted(node: string): boolean {
    return this.#core.space?.isTrusted(node) ?? (this.#detector?.stateOf(node) ?? 'alive') === 'alive';
  }

  /**
   * Whether the link may be dead: its peer is silent, or reports this node as silent. An announced pause of heartbeats
   * (a *rest*, heartbeats.ts) counts as silence too, because a peer does not dial again while its end of the link
   * works.
   */
  isDoubtful(link: Link, now: Now): boolean {
    const status = link.info === null ? undefined : this.#detector?.statusOf(link.info.node, now.monoMs);
    if (status && (status.state !== 'alive' || status.isDeaf)) return true;
    return now.monoMs - link.lastReceivedMs > this.#silentMs;
  }

  /** Whether the member has never connected in this run, and dialling all its addresses has failed. */
  isAbsent(node: string): boolean {
    return this.#memberStates.get(node)?.isAbsent === true;
  }

  /** The members that are suspect or down. */
  get suspects(): readonly string[] {
    return this.#detector?.suspects() ?? [];
  }

  // ---------------------------------------------------------------- status

  /** Returns null unless `node` is another current member. */
  reportOf(node: string, links: readonly LinkStatus[], now: Now): PeerReport | null {
    const known = this.#memberStates.get(node);
    if (known === undefined) return null;
    const status = this.#detector?.statusOf(node, now.monoMs);
    const own = links.filter((link) => link.node === node);
    const open = own.flatMap(({ link }) => this.#core.links.get(link) ?? []);
    const clock = this.#parts.clockOf(node);
    const isEqual = own.some(({ state }) => state === 'equal');
    const sinceEqualMs = isEqual ? 0 : known.equalMs === null ? null : Math.max(0, now.monoMs - known.equalMs);
    return {
      state: status?.state ?? null,
      phi: status?.phi ?? null,
      silenceS: status?.silenceS ?? null,
      reason: status?.reason ?? null,
      heardBy: status?.hearing ?? [],
      link: own.at(-1)?.state ?? null,
      failedLinks: isEqual ? 0 : known.failedLinks.count(open, status?.isDeaf === true, now.monoMs),
      release: known.release,
      eventsToSend: clock === undefined ? null : this.#parts.backlogOf(node, clock),
      eventsToReceive: clock === undefined ? null : dotCountOf(clock.ahead),
      secondsSinceEqual: sinceEqualMs === null ? null : sinceEqualMs / 1_000,
      ...this.#parts.roleHooks.horizon?.reportOf(node),
      bytesSent: own.reduce((sum, link) => sum + link.bytesSent, known.bytesSent),
      bytesReceived: own.reduce((sum, link) => sum + link.bytesReceived, known.bytesReceived),
    };
  }

  sync(links: readonly LinkStatus[]): SyncState {
    const ready = links.filter(({ role, state }) => role === 'member' && (state === 'equal' || state === 'syncing'));
    if (ready.length === 0)
      return this.#core.space?.unlinkedState() ?? (this.#memberStates.size === 0 ? 'in sync' : 'cut off');
    if (ready.some(({ state }) => state !== 'equal')) return 'catching up';
    const linked = new Set(ready.map(({ node }) => node));
    for (const [node, { isAbsent }] of this.#memberStates) {
      // Do not wait for a member that has been unreachable since this node started. Its disk may have been replaced.
      if (isAbsent || linked.has(node)) continue;
      if ((this.#detector?.stateOf(node) ?? 'down') !== 'down') return 'catching up';
    }
    return 'in sync';
  }
}
