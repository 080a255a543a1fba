/**
 * A *lane*: the messages of agreement, or of spaces, on a link between two members. They start with the lane's byte and
 * are split off before the replica sees them, so they wait neither for its send queue nor for the store's commits.
 *
 * A lane opens when the replica has accepted the peer's hello, and that hello is from a member.
 * The peer's lane may open first, so early messages are held. They are also held while the peer is listed as having left.
 *
 * The lane's byte alone means that the sender has stopped using it. The receiver then treats it as disconnected.
 */
import type { LinkId } from '../../core/protocol/terms.ts';
import { BUFFER_BYTES_MAX, type Connection } from '../../platform/transport/contract.ts';
import type { Node } from '../node/node.ts';

/** Limits for the messages held per link. Beyond them the link is closed. */
const HELD_BYTES_MAX = BUFFER_BYTES_MAX;
const HELD_MAX = 1_000;

export interface LaneEvents {
  opened(link: LinkId, peer: string): void;
  received(link: LinkId, bytes: Uint8Array): void;
  closed(link: LinkId): void;
}

/** What a peer's hello says. */
export interface Greeting {
  readonly node: string;
  readonly role: 'member' | 'leaf';
  readonly hasSpaces?: boolean | undefined;
  readonly hasRestoredSpaces?: boolean | undefined;
}

interface Lane {
  readonly connection: Connection;
  state: 'greeting' | 'waiting' | 'open' | 'stopped' | 'leaf';
  peer: string;
  greeting?: Greeting;
  held: Uint8Array[];
  heldBytes: number;
}

export class Lanes {
  readonly #node: Node;
  /** The first byte of every message. */
  readonly #byte: number;
  readonly #events: LaneEvents;
  /** Links that await a hello. */
  readonly #greeting = new Map<LinkId, Lane>();
  /** Links to members. */
  readonly #lanes = new Map<LinkId, Lane>();
  #isStopped = false;

  constructor(node: Node, byte: number, events: LaneEvents) {
    this.#byte = byte;
    this.#node = node;
    this.#events = events;
  }

  /** Call right after `Node.connect`, because it wraps the connection's callbacks. */
  add(link: LinkId, connection: Connection): void {
    const lane: Lane = { connection, state: 'greeting', peer: '', held: [], heldBytes: 0 };
    this.#greeting.set(link, lane);
    const { onMessage, onClose } = connection;
    connection.onMessage = (bytes) => {
      // The replica refuses a lane's message from a peer that may not send one.
      if (bytes[0] !== this.#byte || lane.state === 'leaf') return onMessage(bytes);
      this.#node.meter.bytesReceived += bytes.length;
      this.#take(link, lane, bytes);
    };
    connection.onClose = (code, reason) => {
      onClose(code, reason);
      this.#greeting.delete(link);
      this.#remove(link);
    };
  }

  identified(link: LinkId, greeting: Greeting): void {
    const { node, role } = greeting;
    const lane = this.#greeting.get(link);
    if (lane === undefined) return;
    this.#greeting.delete(link);
    lane.peer = node;
    lane.greeting = greeting;
    if (role === 'leaf') {
      lane.state = 'leaf';
      lane.held = [];
      return;
    }
    lane.state = 'waiting';
    this.#lanes.set(link, lane);
    this.membersChanged();
  }

  /** Opens the lanes that have become possible. It lets the replica finish first, which may be closing a duplicate link. */
  membersChanged(): void {
    if ([...this.#lanes.values()].some(({ state }) => state === 'waiting')) queueMicrotask(() => this.#openWaiting());
  }

  #openWaiting(): void {
    this.prune();
    for (const [link, lane] of this.#lanes) {
      if (lane.state !== 'waiting') continue;
      // A member that is not listed yet is joining. It must learn at once whether agreement or spaces are on.
      const status = this.#node.subject().identity.nodes().get(lane.peer)?.entry.status;
      if (status === 'left' || status === 'removed') continue;
      lane.state = 'open';
      if (this.#isStopped) this.#stop(lane);
      else this.#events.opened(link, lane.peer);
      for (const bytes of lane.held.splice(0)) this.#take(link, lane, bytes);
    }
  }

  #take(link: LinkId, lane: Lane, bytes: Uint8Array): void {
    if (lane.state === 'stopped') return;
    if (lane.state !== 'open') {
      lane.heldBytes += bytes.length;
      if (lane.heldBytes <= HELD_BYTES_MAX && lane.held.length < HELD_MAX) lane.held.push(bytes);
      else lane.connection.close('TooSlow', 'Too many messages arrived before the peer was accepted.');
    } else if (bytes.length > 1) this.#events.received(link, bytes);
    else {
      lane.state = 'stopped';
      this.#events.closed(link);
    }
  }

  /** Forgets links that the replica has closed. Their connections may take seconds to end. */
  prune(): void {
    for (const link of this.#lanes.keys()) if (!this.#node.hasLink(link)) this.#remove(link);
  }

  #remove(link: LinkId): void {
    const lane = this.#lanes.get(link);
    if (lane === undefined) return;
    this.#lanes.delete(link);
    const wasOpen = lane.state === 'open';
    lane.state = 'stopped';
    if (wasOpen) this.#events.closed(link);
  }

  send(link: LinkId, bytes: Uint8Array): void {
    const lane = this.#lanes.get(link);
    if (lane?.state !== 'open') return;
    this.#node.meter.bytesSent += bytes.length;
    lane.connection.send(bytes);
  }

  /** Closes the whole link. */
  close(link: LinkId, code: string, reason: string): void {
    this.#lanes.get(link)?.connection.close(code, reason);
    this.#remove(link);
  }

  /** Tells all present and future peers that this member takes no part. Their links keep syncing. */
  stop(): void {
    this.#isStopped = true;
    for (const lane of this.#lanes.values()) if (lane.state === 'open') this.#stop(lane);
  }

  #stop(lane: Lane): void {
    lane.state = 'stopped';
    lane.connection.send(Uint8Array.of(this.#byte));
  }

  /** The hellos of the members whose lanes are open or about to open. */
  greetings(): Greeting[] {
    const lanes = [...this.#lanes.values()].filter(({ state }) => state === 'open' || state === 'waiting');
    return lanes.flatMap(({ greeting }) => greeting ?? []);
  }

  /** Whether a member can take part, or why not. */
  reachOf(peer: string): 'open' | 'stopped' | 'absent' {
    this.prune();
    const states = [...this.#lanes.values()].filter((lane) => lane.peer === peer).map(({ state }) => state);
    return (['open', 'stopped'] as const).find((state) => states.includes(state)) ?? 'absent';
  }
}
