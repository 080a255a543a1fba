/** Connections between simulated machines. Like TCP, a connection delivers in order, stalls or closes. */
import type { Channel } from '../../core/spaces/contract.ts';
import type { Timeline } from '../kit/timeline.ts';
import type { Random } from '../kit/random.ts';
import type { Machine } from './machine.ts';

/** A connection that has stalled for this long closes. */
const SILENCE_MS = 1_500;

export class End implements Channel {
  readonly bufferedBytes = 0;
  readonly machine: Machine;
  readonly remote: string;
  onMessage: (bytes: Uint8Array) => void = () => {};
  onClose: (code: string, reason: string) => void = () => {};
  other: End = this;
  isClosed = false;
  /** What is on its way to this end. Null closes it. */
  readonly inbox: { readonly atMs: number; readonly bytes: Uint8Array | null }[] = [];
  readonly #network: Network;

  constructor(network: Network, machine: Machine, remote: string) {
    this.#network = network;
    this.machine = machine;
    this.remote = remote;
  }

  send(bytes: Uint8Array): void {
    if (!this.isClosed) this.#network.carry(this.other, bytes.slice());
  }

  close(): void {
    if (this.isClosed) return;
    this.#network.carry(this.other, null);
    this.drop();
  }

  /** Closes this end without telling the other. */
  drop(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.#network.ends.delete(this);
    this.machine.after(0, () => this.onClose('Lost', 'The connection closed.'));
  }
}

export class Network {
  /** The longest delay of an ordinary message. */
  delayMs = 2;
  /** The share of messages that take up to 200 ms longer. */
  lateShare = 0;
  readonly ends = new Set<End>();
  readonly #timeline: Timeline;
  readonly #random: Random;
  /** When the messages from one machine to another began to stall. */
  readonly #stalls = new Map<Machine, Map<Machine, number>>();

  constructor(timeline: Timeline, random: Random) {
    this.#timeline = timeline;
    this.#random = random;
  }

  connect(a: Machine, aNode: string, b: Machine, bNode: string): [End, End] {
    const ends: [End, End] = [new End(this, a, bNode), new End(this, b, aNode)];
    [ends[1].other, ends[0].other] = ends;
    for (const end of ends) this.ends.add(end);
    return ends;
  }

  carry(to: End, bytes: Uint8Array | null): void {
    if (to.isClosed) return;
    const lateMs = this.#random.chance(this.lateShare) ? this.#random.int(200) : 0;
    const delayMs = this.delayMs * (0.25 + 0.75 * this.#random.next()) + lateMs;
    to.inbox.push({ atMs: this.#timeline.nowMs + delayMs, bytes });
    to.machine.after(delayMs, () => this.#deliver(to));
  }

  #deliver(end: End): void {
    while (!end.isClosed && !this.#isStalled(end.other.machine, end.machine)) {
      const [first] = end.inbox;
      if (first === undefined || first.atMs > this.#timeline.nowMs) return;
      end.inbox.shift();
      if (first.bytes === null) end.drop();
      else end.onMessage(first.bytes);
    }
  }

  #isStalled(from: Machine, to: Machine): boolean {
    return this.#stalls.get(from)?.has(to) === true;
  }

  /** For how long the two have been cut off in at least one direction. Null if they are not. */
  cutMs(a: Machine, b: Machine): number | null {
    const sinceMs = this.#stalls.get(a)?.get(b) ?? this.#stalls.get(b)?.get(a);
    return sinceMs === undefined ? null : this.#timeline.nowMs - sinceMs;
  }

  /** Holds back what `from` sends to `to`, and prevents new connections between them. */
  stall(from: Machine, to: Machine): void {
    if (from === to || this.#isStalled(from, to)) return;
    this.#stalls.set(from, (this.#stalls.get(from) ?? new Map<Machine, number>()).set(to, this.#timeline.nowMs));
  }

  /** Closes the connections between two machines, and loses what is on its way. */
  reset(a: Machine, b: Machine): void {
    for (const end of this.ends)
      if (end.machine === a && end.other.machine === b) for (const each of [end, end.other]) each.drop();
  }

  /** Ends all stalls. */
  heal(): void {
    this.#stalls.clear();
    for (const end of this.ends) if (end.inbox.length > 0) end.machine.after(1, () => this.#deliver(end));
  }

  /** Call before the machine halts. Its peers notice at once, or after the silence. */
  ended(machine: Machine, isSilent: boolean): void {
    for (const end of this.ends) {
      if (end.machine !== machine) continue;
      if (isSilent) end.other.machine.after(SILENCE_MS, () => end.other.drop());
      else end.close();
      end.drop();
    }
  }

  /** Closes the connections that have stalled for too long. */
  sweep(): void {
    for (const end of this.ends) if ((this.cutMs(end.machine, end.other.machine) ?? 0) > SILENCE_MS) end.drop();
  }
}
