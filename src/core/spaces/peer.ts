/**
 * One link to a member, shared by any number of channels.
 *
 * Each replica assumes that it may have a whole window of data in flight, and a connection buffers only a few windows.
 * So all channels share one window here, and take turns. Control messages go first.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import { OwedCredit, SendWindow } from '../protocol/credit.ts';
import {
  type ChannelMessage,
  type ControlMessage,
  type CopiesChange,
  encodeSpacesMessage,
  type SpacesMessage,
} from '../protocol/spaces.ts';
import type { LinkId } from '../protocol/terms.ts';
import type { Context } from './context.ts';
import type { Channel } from './contract.ts';

/**
 * Bytes in flight. The default space and agreement need room in the connection's buffer of 1 MiB too. A peer returns
 * credit in steps of a quarter of its own window (src/core/protocol/credit.ts). So this must stay between a quarter and
 * four times the window of every other release, or one side waits forever.
 */
const WINDOW_BYTES = 192 * 1024;
/** Bytes queued for one member. Above it, the channel with the longest queue is closed, or else the link. */
const QUEUED_BYTES_MAX = 32 * 1024 * 1024;
/** The memory overhead of a queued message. */
const MESSAGE_BYTES = 100;
/** Channels per link. It allows for the loaded spaces of both sides, and for relayed leaves and requests. */
const CHANNELS_MAX = 100_000;

type Opening = Extract<ChannelMessage, { type: 'open' | 'tunnel' }>;
export type Unnumbered<Message> = Message extends unknown ? Omit<Message, 'id'> : never;

class Queue {
  readonly messages: Uint8Array[] = [];
  bufferedBytes = 0;
}

export class PeerChannel extends Queue implements Channel {
  onMessage: (bytes: Uint8Array) => void = () => {};
  onClose: (code: string, reason: string) => void = () => {};
  /** For the copy that uses the channel. `onClose` belongs to its replica. */
  watcher: { moved(): void; closed(code: string): void } | null = null;
  isClosed = false;
  readonly id: number;
  readonly peer: Peer;

  constructor(peer: Peer, id: number) {
    super();
    this.peer = peer;
    this.id = id;
  }

  get remote(): string {
    return this.peer.node;
  }

  send(bytes: Uint8Array): void {
    if (this.isClosed) return;
    this.watcher?.moved();
    this.peer.enqueue(this, { type: 'data', id: this.id, bytes });
  }

  close(code: string, reason: string): void {
    if (this.isClosed) return;
    this.peer.ended(this, code, reason);
    this.peer.enqueue(this, { type: 'close', id: this.id, code, reason });
  }
}

export class Peer {
  readonly link: LinkId;
  readonly node: string;
  isClosed = false;
  /** When the next summary (src/core/spaces/comparing.ts) is due. */
  summaryMs = 0;
  /** In a large cluster: the last summary that was due, and how often it was due before. Null after the peer's has differed. */
  summarised: { readonly text: string; readonly repeatCount: number } | null = null;
  /** The change of the number of copies in its last summary. */
  change: CopiesChange | undefined;
  readonly #context: Context;
  /** Calls a channel's `onClose` later, outside the caller's stack. */
  readonly #later: (action: () => void) => void;
  readonly #channels = new Map<number, PeerChannel>();
  readonly #control = new Queue();
  /** The channels with queued messages, in the order of their turns. */
  readonly #turns = new Set<Queue>();
  readonly #window = new SendWindow(WINDOW_BYTES);
  readonly #owed = new OwedCredit(WINDOW_BYTES);
  #nextId: number;
  #queuedBytes = 0;

  constructor(context: Context, link: LinkId, node: string, later: (action: () => void) => void) {
    this.#context = context;
    this.#later = later;
    this.link = link;
    this.node = node;
    this.#nextId = context.node < node ? 0 : 1;
  }

  sendControl(message: ControlMessage): void {
    this.enqueue(this.#control, message);
  }

  open(opening: Unnumbered<Opening>): PeerChannel {
    const channel = new PeerChannel(this, this.#nextId);
    this.#nextId += 2;
    this.#channels.set(channel.id, channel);
    this.enqueue(channel, { ...opening, id: channel.id });
    return channel;
  }

  /** Throws `Malformed` or `Overloaded`. */
  checkOpening({ id }: Opening): void {
    if (id % 2 === this.#nextId % 2 || this.#channels.has(id))
      throw new HearsayError('Malformed', 'The peer opened a channel with an invalid id.');
    if (this.#channels.size >= CHANNELS_MAX) throw new HearsayError('Overloaded', 'The link has too many channels.');
  }

  /** Registers a channel that the peer has opened. */
  accept({ id }: Opening): PeerChannel {
    const channel = new PeerChannel(this, id);
    this.#channels.set(id, channel);
    return channel;
  }

  /** Counts a message against the peer's window. */
  arrived(byteCount: number): void {
    const count = this.#owed.consumed(byteCount);
    if (count > 0) this.#send(encodeSpacesMessage({ type: 'credit', count }));
  }

  /** Messages for a channel that this side has closed are dropped. */
  take(message: Exclude<ChannelMessage, Opening>): void {
    if (message.type === 'credit') {
      this.#window.credited(Math.min(message.count, this.#window.inFlightBytes));
      return this.#pump();
    }
    const channel = this.#channels.get(message.id);
    if (channel === undefined) return;
    if (message.type === 'close') {
      this.#drop(channel);
      return this.ended(channel, message.code, message.reason);
    }
    channel.watcher?.moved();
    channel.onMessage(message.bytes);
  }

  enqueue(queue: Queue, message: SpacesMessage): void {
    if (this.isClosed) return;
    const bytes = encodeSpacesMessage(message);
    queue.messages.push(bytes);
    this.#weigh(queue, bytes.length + MESSAGE_BYTES);
    if (queue !== this.#control) this.#turns.add(queue);
    this.#pump();
    if (this.#queuedBytes > QUEUED_BYTES_MAX) this.#shed();
    this.#context.options.wake();
  }

  #pump(): void {
    while (!this.#window.isFull) {
      const queue = this.#control.messages.length > 0 ? this.#control : this.#turns.values().next().value;
      if (queue === undefined) return;
      const bytes = queue.messages.shift() as Uint8Array;
      this.#weigh(queue, -bytes.length - MESSAGE_BYTES);
      if (this.#turns.delete(queue) && queue.messages.length > 0) this.#turns.add(queue);
      this.#window.sent(bytes.length);
      this.#send(bytes);
    }
  }

  #send(bytes: Uint8Array): void {
    this.#context.effects.push({ type: 'send', link: this.link, bytes });
  }

  #weigh(queue: Queue, bytes: number): void {
    queue.bufferedBytes += bytes;
    this.#queuedBytes += bytes;
  }

  #shed(): void {
    const reason = 'Slow consumer: too much is queued for this member.';
    const longest = [...this.#turns].reduce((a, b) => (b.bufferedBytes > a.bufferedBytes ? b : a), this.#control);
    if (!(longest instanceof PeerChannel) || (longest.isClosed && longest.messages.length <= 1))
      return this.hangUp('TooSlow', reason);
    if (!longest.isClosed) return this.abort(longest, 'TooSlow', reason);
    // A relayed leaf can leave a long queue behind. That must not cost the members their link.
    this.#drop(longest);
    this.enqueue(longest, { type: 'close', id: longest.id, code: 'TooSlow', reason });
  }

  /** Closes a channel, and drops the messages that it has not sent yet. */
  abort(channel: PeerChannel, code: string, reason: string): void {
    if (channel.isClosed) return;
    this.#drop(channel);
    channel.close(code, reason);
  }

  #drop(queue: Queue): void {
    queue.messages.length = 0;
    this.#weigh(queue, -queue.bufferedBytes);
    this.#turns.delete(queue);
  }

  ended(channel: PeerChannel, code: string, reason: string): void {
    channel.isClosed = true;
    this.#channels.delete(channel.id);
    this.#later(() => {
      channel.onClose(code, reason);
      channel.watcher?.closed(code);
    });
  }

  /** Closes the whole link. */
  hangUp(code: string, reason: string): void {
    if (!this.isClosed) this.#context.effects.push({ type: 'close', link: this.link, code, reason });
    this.closed();
  }

  closed(): void {
    this.isClosed = true;
    for (const queue of [this.#control, ...this.#turns]) this.#drop(queue);
    for (const channel of [...this.#channels.values()]) this.ended(channel, 'Lost', 'The link to the member closed.');
  }
}
