/**
 * The members that this member has a lane to, and its open questions to them. A *lane* is the part of a link that
 * carries the messages about spaces (src/core/protocol/spaces.ts). peer.ts has the state of one.
 */
import type { Answer, Question } from '../protocol/spaces.ts';
import type { LinkId } from '../protocol/terms.ts';
import type { Context } from './context.ts';
import { Peer, type Unnumbered } from './peer.ts';

interface Asked {
  readonly peer: Peer;
  readonly deadlineMs: number;
  readonly answered: (answer: Answer | null) => void;
}

/**
 * A member that starts dials all others at once. No member counts as away until this many times `retryMs` after the
 * first one has connected.
 */
const DIALLING_FACTOR = 10;

export class Peers {
  /** The members that the failure detector suspects. */
  readonly suspects = new Set<string>();
  readonly #context: Context;
  readonly #byLink = new Map<LinkId, Peer>();
  /** The newest link to each member. */
  readonly #byNode = new Map<string, Peer>();
  /** In the order of their deadlines. */
  readonly #asked = new Map<number, Asked>();
  readonly #later: (() => void)[] = [];
  #lastId = 0;
  #dialledMs = Number.POSITIVE_INFINITY;

  constructor(context: Context) {
    this.#context = context;
  }

  opened(link: LinkId, node: string): Peer {
    const peer = new Peer(this.#context, link, node, (action) => {
      this.#later.push(action);
      this.#context.options.wake();
    });
    const { now, limits } = this.#context;
    this.#dialledMs = Math.min(this.#dialledMs, now.monoMs + DIALLING_FACTOR * limits.retryMs);
    this.#byLink.set(link, peer);
    this.#byNode.set(node, peer);
    return peer;
  }

  closed(link: LinkId): void {
    const peer = this.#byLink.get(link);
    if (peer === undefined) return;
    peer.closed();
    this.#byLink.delete(link);
    this.#byNode.delete(peer.node);
    for (const other of this.#byLink.values()) if (other.node === peer.node) this.#byNode.set(peer.node, other);
    for (const [id, asked] of this.#asked) if (asked.peer === peer) this.#end(id, null);
  }

  /** Closes all channels, because the member stops. */
  end(): void {
    for (const peer of this.#byLink.values()) peer.closed();
    this.deliver();
  }

  at(link: LinkId): Peer | undefined {
    return this.#byLink.get(link);
  }

  to(node: string): Peer | undefined {
    const peer = this.#byNode.get(node);
    return peer?.isClosed === false ? peer : undefined;
  }

  /** Whether the member is connected and not suspected. */
  isReachable(node: string): boolean {
    return this.to(node) !== undefined && !this.suspects.has(node);
  }

  /** Whether the member is unreachable, and has had the time to connect since this one started. */
  isAway(node: string): boolean {
    return this.#context.now.monoMs >= this.#dialledMs && !this.isReachable(node);
  }

  all(): Peer[] {
    return [...this.#byNode.values()].filter(({ isClosed }) => !isClosed);
  }

  /** `answered` gets null if the link closes or no answer comes in time. It is never called from within this call. */
  ask(peer: Peer, question: Unnumbered<Question>, answered: Asked['answered']): void {
    const id = ++this.#lastId;
    this.#asked.set(id, { peer, deadlineMs: this.#context.now.monoMs + this.#context.limits.stallMs, answered });
    peer.sendControl({ ...question, id });
  }

  answered(peer: Peer, answer: Answer): void {
    if (this.#asked.get(answer.id)?.peer === peer) this.#end(answer.id, answer);
  }

  #end(id: number, answer: Answer | null): void {
    const asked = this.#asked.get(id);
    this.#asked.delete(id);
    asked?.answered(answer);
  }

  /** Reports the channels that have closed. */
  deliver(): void {
    while (this.#later.length > 0) for (const action of this.#later.splice(0)) action();
  }

  tick(): void {
    for (const [id, { deadlineMs }] of this.#asked) {
      if (deadlineMs > this.#context.now.monoMs) return;
      this.#end(id, null);
    }
  }

  nextMs(): number {
    if (this.#later.length > 0) return this.#context.now.monoMs;
    return this.#asked.values().next().value?.deadlineMs ?? Number.POSITIVE_INFINITY;
  }
}

export const REFUSED = { type: 'answer', isAccepted: false, isVerified: false, rows: [] } as const;
export const ACCEPTED = { ...REFUSED, isAccepted: true } as const;
