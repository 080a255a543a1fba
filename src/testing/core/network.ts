/**
 * The simulated network. A connection has two directions, and each is a queue of delayed byte messages.
 *
 * Messages stay in order within a connection, but not across connections. A direction can be *held*: its messages wait,
 * as behind a cut cable that has not been noticed yet. A connection can break while all, some or none of its messages
 * in flight still arrive, and each end notices the break independently. Two nodes can have several connections, so an
 * old one may still deliver while a new one starts its handshake.
 *
 * The network knows nothing about replicas. It says which message arrives next, and the cluster delivers it.
 */
import type { LinkId } from '../../core/protocol/terms.ts';
import { Random } from '../kit/random.ts';

/** One end of a connection. */
export interface End {
  readonly link: LinkId;
  readonly node: number;
  readonly out: Direction;
  readonly in: Direction;
  /** The replica at this end counts the link as open. */
  isOpen: boolean;
}

interface Letter {
  /** Null means that the other end has closed. It is always the last entry. */
  readonly bytes: Uint8Array | null;
  readonly arrivesAtMs: number;
}

/** Messages from one end of a connection to the other. */
export class Direction {
  readonly connection: number;
  readonly from: number;
  readonly to: number;
  readonly #queue: Letter[] = [];
  readonly #random: Random;
  latencyMs: number;
  jitterMs: number;
  byteCount = 0;
  readonly #inbox: Inbox;
  #isHeld = false;
  #lastMs = 0;

  constructor(connection: number, from: number, inbox: Inbox, latencyMs: number, jitterMs: number, random: Random) {
    this.connection = connection;
    this.from = from;
    this.to = inbox.node;
    this.#inbox = inbox;
    this.latencyMs = latencyMs;
    this.jitterMs = jitterMs;
    this.#random = random;
  }

  get length(): number {
    return this.#queue.length;
  }

  get isHeld(): boolean {
    return this.#isHeld;
  }

  set isHeld(isHeld: boolean) {
    this.#isHeld = isHeld;
    this.#inbox.changed(this);
  }

  /** When the next message arrives. Infinity if there is none or the direction is held. */
  get nextMs(): number {
    const head = this.#queue[0];
    return head === undefined || this.isHeld ? Number.POSITIVE_INFINITY : head.arrivesAtMs;
  }

  /** Returns the message in flight at `index`: null for the connection's close, undefined beyond the queue. */
  at(index: number): Uint8Array | null | undefined {
    return this.#queue[index]?.bytes;
  }

  push(bytes: Uint8Array | null, nowMs: number): void {
    const delay = this.latencyMs + (this.jitterMs === 0 ? 0 : this.#random.next() * this.jitterMs);
    this.#lastMs = Math.max(this.#lastMs, nowMs + delay);
    this.#queue.push({ bytes, arrivesAtMs: this.#lastMs });
    this.byteCount += bytes?.length ?? 0;
    if (this.#queue.length === 1) this.#inbox.changed(this);
  }

  shift(): Uint8Array | null {
    const letter = this.#queue.shift() as Letter;
    this.byteCount -= letter.bytes?.length ?? 0;
    this.#inbox.changed(this);
    return letter.bytes;
  }

  /** Drops all messages in flight except the first `kept`. */
  truncate(kept: number): void {
    this.#queue.length = Math.min(kept, this.#queue.length);
    this.#recount();
  }

  /** Replaces one message with none (lost), two (duplicated) or a different one (corrupted). */
  replace(index: number, ...by: Uint8Array[]): void {
    const letter = this.#queue[index];
    if (letter === undefined || letter.bytes === null) return;
    this.#queue.splice(index, 1, ...by.map((bytes) => ({ bytes, arrivesAtMs: letter.arrivesAtMs })));
    this.#recount();
  }

  #recount(): void {
    this.byteCount = this.#queue.reduce((sum, { bytes }) => sum + (bytes?.length ?? 0), 0);
    this.#inbox.changed(this);
  }

  /** Removes all delay, for messages in flight and future ones. A held direction stays held. */
  removeDelays(nowMs: number): void {
    this.latencyMs = 0;
    this.jitterMs = 0;
    for (let i = 0; i < this.#queue.length; i++) {
      const { bytes, arrivesAtMs } = this.#queue[i] as Letter;
      this.#queue[i] = { bytes, arrivesAtMs: Math.min(arrivesAtMs, nowMs) };
    }
    this.#lastMs = Math.min(this.#lastMs, nowMs);
    this.#inbox.changed(this);
  }
}

/** The directions with messages for one node. A large cluster has too many connections to search them all at every step. */
export class Inbox {
  readonly node: number;
  readonly #filled = new Set<Direction>();
  /** The last result of `next`, and its argument. Undefined after a change. */
  #next: Direction | null | undefined;
  #fromMs = 0;

  constructor(node: number) {
    this.node = node;
  }

  get isEmpty(): boolean {
    return this.#filled.size === 0;
  }

  changed(direction: Direction): void {
    if (direction.length > 0) this.#filled.add(direction);
    else this.#filled.delete(direction);
    this.#next = undefined;
  }

  /** The direction that delivers first if the node takes messages from `fromMs` on. The oldest connection wins a tie. */
  next(fromMs: number): Direction | null {
    if (this.#next !== undefined && this.#fromMs === fromMs) return this.#next;
    let [next, nextMs]: [Direction | null, number] = [null, Number.POSITIVE_INFINITY];
    for (const direction of this.#filled) {
      const atMs = Math.max(direction.nextMs, fromMs);
      if (atMs < nextMs || (atMs === nextMs && direction.connection < (next?.connection ?? 0)))
        [next, nextMs] = [direction, atMs];
    }
    this.#fromMs = fromMs;
    return (this.#next = next);
  }
}

export interface Connection {
  readonly id: number;
  readonly ends: readonly [End, End];
}

/** It is unique for node numbers below 65,536. */
const pairId = (a: number, b: number): number => 2 ** 16 * Math.min(a, b) + Math.max(a, b);

export class Network {
  readonly #seed: number;
  /** The connections that have at least one open end. */
  readonly connections = new Set<Connection>();
  readonly #byPair = new Map<number, readonly Connection[]>();
  readonly #ends: End[] = [];
  readonly #inboxes: Inbox[] = [];
  /** The ends that have closed since the last `sweep`. */
  readonly #closed: End[] = [];
  #count = 0;

  constructor(seed: number) {
    this.#seed = seed;
  }

  connect(a: number, b: number, latencyMs: number, jitterMs: number): Connection {
    const id = this.#count++;
    const there = new Direction(id, a, this.inboxOf(b), latencyMs, jitterMs, Random.of(this.#seed, 3, id));
    const back = new Direction(id, b, this.inboxOf(a), latencyMs, jitterMs, Random.of(this.#seed, 4, id));
    const ends: readonly [End, End] = [
      { link: 2 * id, node: a, out: there, in: back, isOpen: true },
      { link: 2 * id + 1, node: b, out: back, in: there, isOpen: true },
    ];
    this.#ends.push(...ends);
    const connection = { id, ends };
    this.connections.add(connection);
    this.#byPair.set(pairId(a, b), [...this.allBetween(a, b), connection]);
    return connection;
  }

  inboxOf(node: number): Inbox {
    return (this.#inboxes[node] ??= new Inbox(node));
  }

  /** Whether no message is in flight. */
  get isEmpty(): boolean {
    return this.#inboxes.every(({ isEmpty }) => isEmpty);
  }

  /** Returns the end with this link id. */
  end(link: LinkId): End | undefined {
    return this.#ends[link];
  }

  /** The end to which this direction leads. */
  receiver(direction: Direction): End {
    const end = this.#ends[2 * direction.connection] as End;
    return end.in === direction ? end : (this.#ends[2 * direction.connection + 1] as End);
  }

  /** Closes this end. The other end notices after the messages that are already in flight. */
  close(end: End, nowMs: number): void {
    if (!end.isOpen) return;
    end.isOpen = false;
    end.in.truncate(0);
    end.out.push(null, nowMs);
    this.#closed.push(end);
  }

  /** The connections between two nodes that have at least one open end, oldest first. */
  allBetween(a: number, b: number): readonly Connection[] {
    return this.#byPair.get(pairId(a, b)) ?? [];
  }

  /** Open connections between two nodes, oldest first. */
  between(a: number, b: number): Connection[] {
    return this.allBetween(a, b).filter(({ ends: [x, y] }) => x.isOpen && y.isOpen);
  }

  /** Forgets connections that are closed at both ends. */
  sweep(): void {
    for (const { node, out } of this.#closed.splice(0)) {
      const all = this.allBetween(node, out.to);
      const dead = all.filter(({ ends: [x, y] }) => !x.isOpen && !y.isOpen);
      this.#byPair.set(
        pairId(node, out.to),
        all.filter((connection) => !dead.includes(connection)),
      );
      for (const connection of dead) {
        this.connections.delete(connection);
        for (const end of connection.ends) end.in.truncate(0);
      }
    }
  }
}
