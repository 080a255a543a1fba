/**
 * Keeps new members from founding several clusters when they start together without a cluster key. To *found* a
 * cluster is to bootstrap it: the member gives the cluster its own id.
 *
 * ⚑ one-bootstrap: a member that has no cluster and is about to join one *holds* each connection that it accepts. It says hello once
 * it has a cluster, so the id travels back along the `join` addresses from the one member that joins nobody. A hello that names a
 * cluster is answered at once.
 *
 * There may be no such member: it is down, or all members list each other. A member therefore founds a cluster after a wait. The
 * wait is longer once it has held a peer with a lower id.
 *
 * Members that join each other in a ring, or cannot reach each other for longer than the wait, still found several clusters.
 * Those merge later (cluster/lineage.ts).
 */
import type { Identity } from '../../cluster/identity.ts';
import { decodeFrame } from '../../protocol/codec.ts';
import type { Message } from '../../protocol/messages.ts';
import { hex, type Now } from '../../protocol/terms.ts';
import type { Link } from '../../sync/link.ts';
import type { Peer } from './peer.ts';

/** Covers the redials of a member that has started up to a second before the one it joins. */
const WAIT_MS = 3_000;
/** Added for a member that has held a peer with a lower id. */
const YIELD_MS = 500;

export interface BootstrapParts {
  readonly identity: Identity;
  readonly core: { readonly pace: { readonly silenceMs: number } };
  readonly cluster: { readonly isAlone: boolean };
  readonly helloExchange: { opened(link: Link, isDialer: boolean, now: Now): void; reconnect(): void };
  readonly events: { received(peer: Peer, bytes: Uint8Array): void };
}

interface Held {
  readonly peer: Peer;
  /** Undefined until the peer's hello arrives. */
  hello?: Uint8Array;
}

export class Bootstrap {
  readonly #parts: BootstrapParts;
  readonly #held = new Map<Link, Held>();
  /** When the wait began, with the first held hello. It goes on while that peer reconnects. */
  #sinceMs = 0;
  /** The last time at which a hello was held. */
  #heldMs = Number.NEGATIVE_INFINITY;
  /** Stays true when that peer leaves, because it closes its connections when it founds a cluster. */
  #hasHeldLowerId = false;

  constructor(parts: BootstrapParts) {
    this.#parts = parts;
  }

  /** Call for an accepted connection. If it returns true, this class starts the hello exchange later. */
  holds(peer: Peer): boolean {
    const { cluster, identity } = this.#parts;
    if (identity.introduce(cluster.isAlone && !identity.isJoining).cluster !== null) return false;
    this.#held.set(peer.link, { peer });
    return true;
  }

  /** Call for each frame. If it returns true, the caller must not dispatch it. */
  keeps({ link }: Peer, bytes: Uint8Array, now: Now): boolean {
    const held = this.#held.get(link);
    if (held === undefined) return false;
    const message = messageIn(bytes);
    if (held.hello !== undefined) {
      // Heartbeats have no sequence number, so none is missed. Anything else closes the link, and outdates the hello.
      if (message?.type === 'beat') return true;
      this.#held.delete(link);
      return false;
    }
    if (message?.type !== 'hello' || message.cluster.length > 0) {
      this.#release(held, now);
      return false;
    }
    held.hello = Uint8Array.from(bytes);
    this.#hasHeldLowerId ||= hex(message.node) < this.#parts.identity.node;
    if (now.monoMs - this.#heldMs > WAIT_MS) this.#sinceMs = now.monoMs;
    this.#heldMs = now.monoMs;
    return true;
  }

  closed(link: Link): void {
    this.#held.delete(link);
  }

  /** Answers the held connections once this member has a cluster, or has waited long enough to found one. */
  advance(now: Now): void {
    if (this.#held.size === 0) return;
    const { helloExchange, identity } = this.#parts;
    if (this.#holdsHello) this.#heldMs = now.monoMs;
    if (identity.cluster === null && now.monoMs >= this.#bootstrapMs()) {
      identity.introduce(true);
      helloExchange.reconnect();
    }
    for (const held of this.#held.values())
      if (identity.cluster !== null || now.monoMs >= this.#answerMs(held)) this.#release(held, now);
  }

  /** The monotonic time at which `advance` next has work. */
  nextMs(): number {
    if (this.#held.size === 0) return Number.POSITIVE_INFINITY;
    return [...this.#held.values()].reduce((next, held) => Math.min(next, this.#answerMs(held)), this.#bootstrapMs());
  }

  /** A peer that redials a known address reads the hello before it sends its own. This is when it gets one without a cluster. */
  #answerMs({ peer, hello }: Held): number {
    if (hello !== undefined) return Number.POSITIVE_INFINITY;
    return peer.link.openedMs + Math.min(WAIT_MS, this.#parts.core.pace.silenceMs / 2);
  }

  get #holdsHello(): boolean {
    return [...this.#held.values()].some(({ hello }) => hello !== undefined);
  }

  #bootstrapMs(): number {
    if (!this.#holdsHello) return Number.POSITIVE_INFINITY;
    // The id adds up to 255 ms, so that members that do not hold each other's connections found at different times.
    const spreadMs = Number.parseInt(this.#parts.identity.node.slice(0, 2), 16);
    return this.#sinceMs + WAIT_MS + (this.#hasHeldLowerId ? YIELD_MS : 0) + spreadMs;
  }

  #release({ peer, hello }: Held, now: Now): void {
    this.#held.delete(peer.link);
    this.#parts.helloExchange.opened(peer.link, false, now);
    if (hello !== undefined) this.#parts.events.received(peer, hello);
  }
}

/** Returns null for a malformed frame, which is refused when it is dispatched. */
function messageIn(bytes: Uint8Array): Message | null {
  try {
    return decodeFrame(bytes).message;
  } catch {
    return null;
  }
}
