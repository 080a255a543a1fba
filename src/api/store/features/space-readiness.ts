/**
 * When a space is ready and in sync. Unlike a store, a space has no links while it is idle, so having none is not being
 * cut off, and a caller that waits must make the copy open its channels.
 *
 * This is for a member's copy of a named space. The copy is *verified* once the member has compared it with the other
 * serving holders since its start (`SlotView` in src/core/spaces/contract.ts). Its *partners* are the other holders
 * that are connected.
 */
import type { Node } from '../../../runtime/node/node.ts';
import type { Config } from '../../../runtime/options/options.ts';
import type { WaitOptions } from '../../../platform/system/waiters.ts';
import type { ReplicaStatus } from '../../../core/replica/contract.ts';
import type { Freshness } from '../../../core/replica/members/freshness.ts';
import type { CopyParts } from '../../../core/spaces/contract.ts';
import { Readiness } from '../space/readiness.ts';

/** While a caller waits, its condition is also checked at this interval, because holders change without a message. */
const POLL_MS = 50;

export interface SpaceReadinessParts extends Pick<CopyParts, 'slot' | 'demand'> {
  /** Whether a member is connected to this one. */
  readonly isConnected: (node: string) => boolean;
  readonly freshness: () => Freshness;
}

export class SpaceReadiness extends Readiness {
  readonly #node: Node;
  readonly #parts: SpaceReadinessParts;
  #wasVerified = false;
  #waitCount = 0;
  #poll: ReturnType<typeof setInterval> | undefined;

  constructor(config: Config, node: Node, parts: SpaceReadinessParts) {
    super(config, node);
    this.#node = node;
    this.#parts = parts;
  }

  get isWaiting(): boolean {
    return this.#waitCount > 0;
  }

  override get isReady(): boolean {
    const { slot } = this.#parts;
    this.#wasVerified ||= slot.quorums()?.serving.has(this.#node.id) === true && slot.isVerified();
    return this.#wasVerified || super.isReady;
  }

  override status(): ReplicaStatus {
    const status = { ...super.status(), freshness: this.#parts.freshness() };
    if (status.links.some(({ role }) => role === 'member')) return status;
    if (this.#partners() === null) return { ...status, sync: 'cut off' };
    return { ...status, sync: this.isReady ? 'in sync' : 'catching up' };
  }

  /** The connected holders. Null if that is too few: there are other holders, and none that serves can be heard. */
  #partners(): string[] | null {
    const quorums = this.#parts.slot.quorums();
    if (quorums === null) return null;
    const { id } = this.#node;
    const others = [...quorums.listed].filter((node) => node !== id);
    const connected = others.filter(this.#parts.isConnected);
    if (connected.length === 0 && others.length > 0) return null;
    return [id, ...connected].some((node) => quorums.serving.has(node)) ? connected : null;
  }

  override ready(options: WaitOptions): Promise<void> {
    return this.isReady ? Promise.resolve() : this.#during(super.ready(options));
  }

  override synced(options: WaitOptions): Promise<void> {
    const mark = this.#node.markSync();
    const isReached = (): boolean => {
      const partners = this.#partners();
      const isMet = mark.isReached();
      if (partners === null || (!isMet && partners.length > 0)) return false;
      const { links } = this.#node.status();
      if (!isMet) return links.every(({ role }) => role !== 'leaf');
      return partners.every((partner) => links.some(({ node }) => node === partner));
    };
    return this.#during(super.synced(options, { isReached }).then(() => this.#node.flush()));
  }

  async #during(wait: Promise<void>): Promise<void> {
    if (this.#waitCount++ === 0) this.#poll = setInterval(() => this.#node.run(() => {}), POLL_MS);
    this.#parts.demand();
    try {
      await wait;
    } finally {
      if (--this.#waitCount === 0) clearInterval(this.#poll);
    }
  }
}
