/**
 * How a store stands with others: whether it is ready, whether all are in sync, and who waits for that.
 *
 * A store is *ready* when it is alone, or has compared clocks with a member since it started: then it answers with more than what
 * it held when it was closed. It stays ready, whoever goes away.
 *
 * Always true: looking at all links costs a little, so it is done only while somebody wants to know.
 */
import { HearsayError } from '../../crdts/error.ts';
import { isCurrent } from '../cluster/membership.ts';
import type { Config } from '../node/options.ts';
import type { Node } from '../node/node.ts';
import { type WaitOptions, Waiters } from '../node/waiters.ts';
import type { LinkStatus } from '../protocol/terms.ts';
import type { ReplicaStatus } from '../replica/contract.ts';
import type { LeafMemory } from './platform.ts';

export interface LeafStatus {
  /** The user's writes that no member is known to have, including those of earlier runs. A batch counts as one. */
  readonly onlyHere: number;
  /** Members that are known to have all that is here. */
  readonly savedOn: number;
  /** Wall time since when no member is connected; null: one is, or none was ever met. */
  readonly offlineSinceMs: number | null;
}

/** For one more look of a laptop's radio, and a disk that is busy. */
const LEAVE_TIMEOUT_MS = 30_000;

export class Standing {
  readonly #node: Node;
  readonly #memory: LeafMemory | undefined;
  /** There is nobody to meet, as far as was known at the start. */
  readonly isAlone: boolean;
  #hasMet = false;
  /** When it was first seen that no member is connected any more. */
  #missedMs: number | undefined;
  readonly #readyWaiters = new Waiters<symbol>();
  /** By the moment in which each has asked. */
  readonly #syncWaiters = new Waiters<{ isReached(): boolean }>();
  /** Of links and members, when a change was last told. */
  #seen = '';

  constructor(config: Config, node: Node, memory?: LeafMemory) {
    this.#memory = memory;
    this.#node = node;
    this.isAlone = isAlone(config, node);
  }

  /** Where what is here is, as far as members have told. */
  leaf(): LeafStatus {
    const { links, members } = this.#node.status();
    const onlyHere = this.#node.unsentCount();
    const complete = members.filter(
      ({ node, isCurrent: counts, peer }) =>
        onlyHere === 0 && counts && peer?.eventsToSend === 0 && !this.#node.isLacking(node),
    );
    const isOffline = !hasMember(links);
    // The connection to one that is lost may take another moment to end.
    this.#missedMs = isOffline && this.#hasMet ? (this.#missedMs ?? Date.now()) : undefined;
    return {
      onlyHere,
      savedOn: complete.length,
      offlineSinceMs: isOffline ? (this.#node.partedMs ?? this.#missedMs ?? this.#memory?.metMs ?? null) : null,
    };
  }

  get isReady(): boolean {
    return this.isAlone || this.#hasMet;
  }

  /** The replica knows of members alone, and holds itself for in sync while there is none: not of whom it is to meet. A leaf with unsent writes is never in sync. */
  status(): ReplicaStatus {
    const status = this.#node.status();
    const hasUnsent = status.role === 'leaf' && this.#node.unsentCount() > 0;
    if (hasMember(status.links)) return hasUnsent ? { ...status, sync: 'catching up' } : status;
    return this.isReady && !hasUnsent ? status : { ...status, sync: 'cut off' };
  }

  /**
   * Something may have changed: whoever waits for it goes on. Returns whether the state of a link, a member or the whole is another
   * than before; looked at only if it is `isWatched`.
   */
  moved(isWatched: boolean): boolean {
    if (!this.isReady) this.#noticeReady();
    for (const mark of this.#syncWaiters.keys()) if (mark.isReached()) this.#syncWaiters.resolve(mark);
    if (!isWatched) return false;
    const { links, members, role, sync } = this.#node.status();
    const seen = [
      sync,
      role === 'leaf' && Object.values(this.leaf()).join(),
      ...links.map(({ link, state }) => `${link} ${state}`),
      ...members.map(({ node, status, peer }) => `${node} ${status} ${peer?.state}`),
    ].join();
    if (seen === this.#seen) return false;
    this.#seen = seen;
    return true;
  }

  #noticeReady(): void {
    this.#hasMet = hasMember(this.#node.status().links);
    if (this.#hasMet) this.#readyWaiters.resolveAll();
  }

  // ---------------------------------------------------------------- waiting

  /** See `Store.ready`. */
  async ready({ timeoutMs, signal }: WaitOptions): Promise<void> {
    if (this.isReady) return;
    await this.#readyWaiters.wait(Symbol('ready'), { timeoutMs, signal }, () => {
      const text = `no member was met after ${timeoutMs} ms: look at status().peers, or open the store with alone: true`;
      return new HearsayError('Timeout', text, { timeoutMs });
    });
  }

  /** See `Store.synced`. `moved` is to be called next: it may be so already. */
  synced({ timeoutMs, signal }: WaitOptions): Promise<void> {
    const mark = this.#node.markSync();
    return this.#syncWaiters.wait(mark, { timeoutMs, signal }, () => {
      const { links } = this.#node.status();
      const text = `not in sync with all connected peers after ${timeoutMs} ms (${linksText(links)}): wait longer, or look at status()`;
      return new HearsayError('Timeout', text, { timeoutMs, links: links.length });
    });
  }

  /** Leaves the cluster, or stays in it and throws `LeaveFailed`, or the signal's reason. */
  async leave({ timeoutMs = LEAVE_TIMEOUT_MS, signal }: WaitOptions): Promise<void> {
    signal?.throwIfAborted();
    const left = this.#node.leave({ timeoutMs, signal }, () => {
      const { links } = this.#node.status();
      const text = `the others do not have everything after ${timeoutMs} ms (${linksText(links)}): this node stays a member`;
      return new HearsayError('LeaveFailed', text, { timeoutMs, links: links.length });
    });
    try {
      await left;
    } catch (error) {
      this.#node.stay();
      throw error;
    }
  }

  /** The store has ended: nobody waits any more. */
  end(error: HearsayError): void {
    this.#syncWaiters.rejectAll(error);
    this.#readyWaiters.rejectAll(error);
  }
}

function isAlone({ alone, join, discovery, swarm, cluster }: Config, node: Node): boolean {
  if (alone !== undefined) return alone;
  const members = node.members();
  const hasOthers = members.some((member) => member.node !== node.id && isCurrent(member));
  if (hasOthers) return false;
  // One that is up founded the cluster, or was in it, and is the only one left: there is nobody to wait for.
  const isUp = members.some((member) => member.node === node.id && member.status === 'up');
  // One that took a cluster from somebody, and broke off before it knew who is in it, has others all the same.
  const isNew = node.cluster === null || cluster !== undefined;
  const hasSomebodyToMeet = join.length > 0 || discovery !== null || swarm !== null;
  return isUp || (isNew && !hasSomebodyToMeet);
}

/** One that it has compared clocks with. */
const hasMember = (links: readonly LinkStatus[]): boolean =>
  links.some(({ role, state }) => role === 'member' && (state === 'equal' || state === 'syncing'));

const linksText = (links: readonly LinkStatus[]): string =>
  links.map(({ name, state }) => `${name ?? 'somebody'}: ${state}`).join(', ') || 'no peer is connected';
