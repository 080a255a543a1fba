/**
 * Keeps new members from founding several clusters when they start together without a cluster key. Two clusters never merge.
 *
 * ⚑ one-founder: a member that has no cluster and is about to join one *holds* each connection that it accepts. It says hello once
 * it has a cluster, so the id travels back along the `join` addresses from the one member that joins nobody. A peer that already
 * has a cluster is answered at once.
 *
 * There may be no such member: it is down, or all members list each other. A member therefore founds a cluster after a short wait.
 * The wait is shorter if its id is lower than that of every peer it holds.
 *
 * Limitation: members that join each other in a ring, or cannot reach each other for longer than the wait, can still found two.
 */
import type { Identity } from '../cluster/identity.ts';
import { decodeFrame } from '../protocol/codec.ts';
import { hex, type Now } from '../protocol/terms.ts';
import type { Link } from '../sync/link.ts';
import type { Peer } from './peer.ts';

/** Many round trips on one machine. Twice this, plus the spread by id, is far below the time that a dialler waits for a hello. */
const WAIT_MS = 300;

export interface FoundingParts {
  readonly identity: Identity;
  readonly cluster: { readonly isAlone: boolean };
  readonly helloExchange: { opened(link: Link, isDialer: boolean, now: Now): void };
  readonly events: { received(peer: Peer, bytes: Uint8Array): void };
}

interface HeldHello {
  readonly bytes: Uint8Array;
  readonly node: string;
}

export class Founding {
  readonly #parts: FoundingParts;
  /** Null until the peer's hello arrives. */
  readonly #held = new Map<Peer, HeldHello | null>();
  /** When the first of the held connections was accepted. */
  #sinceMs = 0;

  constructor(parts: FoundingParts) {
    this.#parts = parts;
  }

  /** Call for an accepted connection. If it returns true, this class starts the hello exchange later. */
  holds(peer: Peer, { monoMs }: Now): boolean {
    const { cluster, identity } = this.#parts;
    if (identity.introduce(cluster.isAlone && !identity.isJoining).cluster !== null) return false;
    if (this.#held.size === 0) this.#sinceMs = monoMs;
    this.#held.set(peer, null);
    return true;
  }

  /** Call for each frame. If it returns true, this class dispatches the frame later. */
  keeps(peer: Peer, bytes: Uint8Array, now: Now): boolean {
    const held = this.#held.get(peer);
    if (held === undefined) return false;
    const node = held === null ? senderWithoutCluster(bytes) : null;
    if (node === null) this.#release(peer, now);
    else this.#held.set(peer, { bytes: Uint8Array.from(bytes), node });
    return node !== null;
  }

  /** Answers the held connections once this member has a cluster, or has waited long enough to found one. */
  advance(now: Now): void {
    if (this.#held.size === 0) return;
    for (const peer of this.#held.keys()) if (peer.link.state === 'closed') this.#held.delete(peer);
    if (this.#parts.identity.introduce(now.monoMs >= this.nextMs()).cluster === null) return;
    for (const peer of this.#held.keys()) this.#release(peer, now);
  }

  /** The monotonic time at which this member founds a cluster. */
  nextMs(): number {
    if (this.#held.size === 0) return Number.POSITIVE_INFINITY;
    const { node } = this.#parts.identity;
    const isLowest = [...this.#held.values()].every((hello) => hello === null || node < hello.node);
    // Up to 255 ms separate members that hold no connection from each other.
    return this.#sinceMs + (isLowest ? 1 : 2) * WAIT_MS + Number.parseInt(node.slice(0, 2), 16);
  }

  #release(peer: Peer, now: Now): void {
    const hello = this.#held.get(peer);
    this.#held.delete(peer);
    if (peer.link.state === 'closed') return;
    this.#parts.helloExchange.opened(peer.link, false, now);
    if (hello) this.#parts.events.received(peer, hello.bytes);
  }
}

/** The sender's id, if the frame is a hello that names no cluster. */
function senderWithoutCluster(bytes: Uint8Array): string | null {
  try {
    const { message } = decodeFrame(bytes);
    return message?.type === 'hello' && message.cluster.length === 0 ? hex(message.node) : null;
  } catch {
    // The frame is refused when it is dispatched.
    return null;
  }
}
