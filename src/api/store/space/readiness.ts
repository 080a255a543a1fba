/**
 * Tracks whether a store is ready and whether it is in sync with its peers, and wakes the callers that wait for either.
 *
 * A store is *ready* if it is standalone or has compared clocks with a member since it started. Until then, it can
 * serve only the data that it had when it was last closed. A member also waits while it is catching up
 * (core/replica/members/freshness.ts), for at most `CATCH_UP_MS`. Once ready, a store stays ready even if its peers
 * disconnect.
 *
 * Invariant: checking the state of the links has a small cost, so it is done only while a caller is waiting or
 * listening.
 */
import { HearsayError, hasCode } from '../../../../crdts/errors/error.ts';
import { isCurrent } from '../../../core/cluster/membership.ts';
import type { Config } from '../../../runtime/options/options.ts';
import type { Node } from '../../../runtime/node/node.ts';
import { type WaitOptions, Waiters } from '../../../platform/system/waiters.ts';
import type { LinkStatus } from '../../../core/protocol/terms.ts';
import type { ReplicaStatus } from '../../../core/replica/contract.ts';
import type { LeafStatus } from '../../types/status.ts';
import { CATCH_UP_MS } from '../../../runtime/node/limits.ts';

/** What a page knows beyond `Delivery.metMs`. */
export interface LeafMemory {
  /** The wall-clock time at which a member was last connected. */
  readonly metMs: number | undefined;
}

/** Long enough for a laptop's Wi-Fi to reconnect and for a busy disk. */
const LEAVE_TIMEOUT_MS = 30_000;

/** The latest time that a `Date` can have. */
const LAST_DATE_MS = 8.64e15;

export class Readiness {
  readonly #node: Node;
  readonly #memory: LeafMemory | undefined;
  /** True if there was no other node to wait for when the store started. */
  readonly isAlone: boolean;
  /**
   * When the store was opened, if it already belonged to a cluster. It stands in for the time of the last contact with
   * a member if none is stored, as in a store of 0.3.0.
   */
  readonly #reopenedMs: number | undefined;
  readonly #areFeaturesReady: () => boolean;
  /** The monotonic time at which a member was first reached. */
  #reachedMs: number | undefined;
  #isReady = false;
  #end: HearsayError | undefined;
  readonly #readyWaiters = new Waiters<symbol>();
  /** Keyed by the result of `ReplicaCore.markSync` at the time of each call. */
  readonly #syncWaiters = new Waiters<{ isReached(): boolean }>();
  /** A summary of links and members at the last reported change. Empty if a listener may know another state. */
  #seen = '';

  constructor(config: Config, node: Node, memory?: LeafMemory, areFeaturesReady = (): boolean => true) {
    this.#memory = memory;
    this.#areFeaturesReady = areFeaturesReady;
    this.#node = node;
    this.isAlone = isAlone(config, node);
    this.#reopenedMs = node.cluster === null ? undefined : Date.now();
  }

  /** Reports how much of the local data is on members, according to what they have advertised. */
  leaf(): LeafStatus {
    const { links, members } = this.#node.status();
    const onlyHere = this.#node.delivery.unsentCount();
    const savedOn = this.#node.delivery.savedOn();
    const complete = members.filter(
      ({ node, isCurrent: counts, peer }) => counts && savedOn.includes(node) && (peer?.eventsToSend ?? 0) === 0,
    );
    const isOffline = !hasMember(links);
    const storedMs = Math.max(this.#node.delivery.metMs ?? 0, this.#memory?.metMs ?? 0);
    const sinceMs = this.#node.delivery.disconnectedMs ?? (storedMs || this.#reopenedMs);
    const waitingFor = this.#node.awaitedMembers();
    return {
      onlyHere,
      savedOn: complete.length,
      offlineSinceMs: isOffline ? (sinceMs ?? null) : null,
      ...(waitingFor.length > 0 && { waitingFor }),
      ...(this.#node.keepsLost && { keepsLostUntilMs: LAST_DATE_MS }),
    };
  }

  get isReady(): boolean {
    return (this.#isReady ||= this.isAlone || (this.#canServe && !this.#isCatchingUp));
  }

  get #canServe(): boolean {
    return this.#reachedMs !== undefined && this.#areFeaturesReady();
  }

  get #isCatchingUp(): boolean {
    const isInTime = performance.now() - (this.#reachedMs ?? 0) < CATCH_UP_MS;
    return isInTime && this.#node.freshness()?.state === 'catching up';
  }

  /**
   * The replica reports `in sync` while it knows no other member, because it is unaware of nodes that it has yet to
   * join. This corrects that. A leaf with unsent writes is never in sync, and neither is a node whose peers lack the
   * rest of its large removal.
   */
  status(): ReplicaStatus {
    const status = this.#node.status();
    // A caller that sees an unreported state must also be told when the reported one returns.
    if (this.#seen !== '' && this.#summaryOf(status) !== this.#seen) this.#seen = '';
    const hasUnsent = status.role === 'leaf' && this.#node.delivery.unsentCount() > 0;
    if (hasMember(status.links))
      return hasUnsent || this.#node.hasPendingRemoval ? { ...status, sync: 'catching up' } : status;
    return this.isReady && !hasUnsent ? status : { ...status, sync: 'cut off' };
  }

  /**
   * Wakes the callers whose condition is now met. If `isWatched`, also returns whether a link, a member, the overall
   * sync state or its percentage has changed.
   */
  moved(isWatched: boolean): boolean {
    if (this.#reachedMs === undefined && !this.isAlone && this.#node.hasMember) this.#reachedMs = performance.now();
    // Features and a subclass have further conditions, which may be met later.
    if (this.isReady) this.#readyWaiters.resolveAll();
    for (const mark of this.#syncWaiters.keys()) if (mark.isReached()) this.#syncWaiters.resolve(mark);
    const before = this.#seen;
    this.#seen = isWatched ? this.#summaryOf(this.#node.status()) : '';
    return isWatched && this.#seen !== before;
  }

  #summaryOf({ links, members, role, sync, progress, stock, freshness }: ReplicaStatus): string {
    return [
      stock && Object.values(stock).join(),
      sync,
      freshness && `${freshness.state} ${this.isReady}`,
      hasMember(links) && this.#node.hasPendingRemoval,
      progress?.percent,
      role === 'leaf' && Object.values(this.leaf()).join(),
      ...links.map(({ link, state }) => `${link} ${state}`),
      ...members.map(({ node, status, peer }) => `${node} ${status} ${peer?.state}`),
    ].join();
  }

  // ---------------------------------------------------------------- waiting

  /** See `Store.ready`. */
  async ready({ timeoutMs, signal }: WaitOptions): Promise<void> {
    if (this.isReady) return;
    if (this.#end) throw this.#end;
    try {
      await this.#readyWaiters.wait(Symbol('ready'), { timeoutMs, signal }, () => {
        const text = `No member was reached in ${timeoutMs} ms. Check status().peers, or open the store with alone: true.`;
        return new HearsayError('Timeout', text, { timeoutMs });
      });
    } catch (error) {
      // A deadline only shortens the wait for the catch-up. It fails the call if no member was reached.
      if (!isTimeout(error) || !this.#canServe) throw error;
      this.#isReady = true;
      this.#readyWaiters.resolveAll();
    }
  }

  /** See `Store.synced`. Call `moved` next, because the store may already be in sync. */
  synced({ timeoutMs, signal }: WaitOptions, mark = this.#node.markSync()): Promise<void> {
    if (this.#end) throw this.#end;
    return this.#syncWaiters.wait(mark, { timeoutMs, signal }, () => {
      const { links } = this.#node.status();
      const text = `Not in sync with all connected peers after ${timeoutMs} ms (${linksText(links)}). Wait longer, or look in status().peers for a refusal, such as a missing token.`;
      return new HearsayError('Timeout', text, { timeoutMs, links: links.length });
    });
  }

  /** Leaves the cluster. On failure the node stays a member, and this throws `LeaveFailed` or the signal's reason. */
  async leave({ timeoutMs = LEAVE_TIMEOUT_MS, signal }: WaitOptions): Promise<void> {
    signal?.throwIfAborted();
    const left = this.#node.leave({ timeoutMs, signal }, () => {
      const { links } = this.#node.status();
      const text = `Other members still lack data after ${timeoutMs} ms (${linksText(links)}). This node stays a member.`;
      return new HearsayError('LeaveFailed', text, { timeoutMs, links: links.length });
    });
    try {
      await left;
    } catch (error) {
      this.#node.stay();
      throw error;
    }
  }

  /** Rejects all waiting and later callers, when the store closes or fails or its space is deleted. */
  end(error: HearsayError): void {
    this.#end = error;
    this.#syncWaiters.rejectAll(error);
    this.#readyWaiters.rejectAll(error);
  }
}

/** `TimeoutError` is the reason of `AbortSignal.timeout`. */
const isTimeout = (error: unknown): boolean =>
  hasCode(error, ['Timeout']) || (error instanceof Error && error.name === 'TimeoutError');

function isAlone({ alone, join, discovery, swarm, cluster }: Config, node: Node): boolean {
  if (alone !== undefined) return alone;
  const members = node.members();
  const hasOthers = members.some((member) => member.node !== node.id && isCurrent(member));
  if (hasOthers) return false;
  // A node that is up and knows no other member either founded the cluster or is its last member.
  const isUp = members.some((member) => member.node === node.id && member.status === 'up');
  // A node that adopted a peer's cluster id is not alone, even if it disconnected before it learned the members.
  const isNew = node.cluster === null || cluster !== undefined;
  const hasSomebodyToMeet = join.length > 0 || discovery !== null || swarm !== null;
  return isUp || (isNew && !hasSomebodyToMeet);
}

/** True if this node has compared clocks with a connected member. */
const hasMember = (links: readonly LinkStatus[]): boolean =>
  links.some(({ role, state }) => role === 'member' && (state === 'equal' || state === 'syncing'));

const linksText = (links: readonly LinkStatus[]): string =>
  links.map(({ name, state }) => `${name ?? 'unknown'}: ${state}`).join(', ') || 'no peer is connected';
