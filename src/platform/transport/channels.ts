/**
 * *Channels*: many connections inside the one between a leaf and a member. A channel stands for a dial with a query, and
 * needs no handshake of its own. Only the leaf opens channels.
 *
 *     0x43 · open · id · node · query   0x43 · close · id · code · reason
 *     0x43 · data · id · message        0x43 · credit · bytes received since the previous credit
 *
 * Each space of a leaf has its own node id, so `open` names one. A token proves no more about an id in a handshake.
 * Other messages pass through to the connection's owner, the replica of the default space.
 *
 * The channels of a connection share one send window, and take turns by message. So they cannot overflow the
 * connection's buffer together, and a small message waits for at most one message of each other channel.
 *
 * Limits: `CHANNELS_MAX` per connection, and `BUFFER_BYTES_MAX` queued per channel, as for any connection.
 */
import { concat, decodeUtf8, encodeUtf8, Reader, refuseUnless, Writer } from '../../../crdts/encoding/bytes.ts';
import { OwedCredit, SendWindow } from '../../core/protocol/credit.ts';
import { FRAME_BYTES_MAX, NODE_ID_BYTES, WINDOW_BYTES_MAX } from '../../core/protocol/messages.ts';
import { BUFFER_BYTES_MAX, type Connection, messageTooLong } from './contract.ts';
import type { SealedConnection } from './sealed.ts';

/** No sync message starts with it, because those are msgpack tuples. */
export const CHANNELS_BYTE = 0x43;
/** A member closes any further channel with `Overloaded`. */
export const CHANNELS_MAX = 256;

/** In the query of a connection that holds only channels (carriers.ts). */
export const CARRIER_QUERY = 'hearsay-channels';
/** Room for all open requests of one file transfer. */
export const CARRIER_WINDOW_BYTES = 16 * WINDOW_BYTES_MAX;
/** A window wider than this is used only while the network takes the bytes, because the connection's buffer would overflow. */
const UNSENT_BYTES_MAX = BUFFER_BYTES_MAX / 2;

const [OPEN, DATA, CLOSE, CREDIT] = [0, 1, 2, 3] as const;

/** A protocol frame and a relay's header. The rest of the connection's room is for the channel's header and the seal. */
const MESSAGE_BYTES_MAX = FRAME_BYTES_MAX + 512;
/** A closing channel sends this much without waiting for the window. It is enough for a goodbye. */
const LAST_BYTES_MAX = 1_024;
/** A message of this size may have delayed the heartbeats of other channels. A heartbeat itself is much smaller. */
const BULK_BYTES = 512;
const PROGRESS_MS = 500;
const TEXT_CHARS_MAX = 500;

/** The close codes of a connection that are also true of its channels. `NotPermitted`, say, is about one space. */
const SHARED_CODES: ReadonlySet<string> = new Set([
  'Closing',
  'Lost',
  'PrefixesChanged',
  'TokenExpired',
  'TokenRevoked',
  'VersionMismatch',
]);

/** Takes ownership of a channel that the peer has opened. It must set the callbacks immediately. */
export type AcceptChannel = (channel: Connection, query: string) => void;

export interface ChannelsOptions {
  /** A leaf has none. */
  readonly accept?: AcceptChannel;
  /** The send window. Default: `WINDOW_BYTES_MAX`. */
  readonly windowBytes?: number | undefined;
  /** Called after either side has closed a channel. */
  readonly closed?: (code: string) => void;
}

interface Channel {
  readonly id: number;
  readonly end: Connection;
  /** Frames that wait for the window. */
  readonly queue: Uint8Array[];
  queuedBytes: number;
}

export class Channels {
  readonly #connection: Connection;
  readonly #options: ChannelsOptions;
  readonly #open = new Map<number, Channel>();
  /** The channels with queued frames, in the order of their turns. */
  readonly #turns = new Set<Channel>();
  readonly #window: SendWindow;
  readonly #owed = new OwedCredit(WINDOW_BYTES_MAX);
  #lastId = 0;
  #progressMs = Number.NEGATIVE_INFINITY;
  #ending: readonly [code: string, reason: string] | undefined;

  /** Call after the owner has set the connection's callbacks, because this wraps them. */
  constructor(connection: Connection, options: ChannelsOptions = {}) {
    this.#connection = connection;
    this.#options = options;
    this.#window = new SendWindow(options.windowBytes ?? WINDOW_BYTES_MAX);
    const { onMessage, onProgress, onClose } = connection;
    connection.onMessage = (bytes) => {
      if (bytes.length >= BULK_BYTES) this.#progressed(onProgress);
      if (bytes[0] === CHANNELS_BYTE) this.#received(bytes);
      else onMessage(bytes);
    };
    connection.onProgress = () => {
      onProgress?.();
      this.#progressed(undefined);
    };
    connection.onClose = (code, reason) => {
      const ending: readonly [string, string] = (this.#ending = SHARED_CODES.has(code)
        ? [code, reason]
        : ['Lost', `${code}: ${reason}`]);
      onClose(code, reason);
      for (const channel of [...this.#open.values()]) if (this.#remove(channel)) channel.end.onClose(...ending);
    };
  }

  get count(): number {
    return this.#open.size;
  }

  /** The channel can be used at once. The member refuses by closing it. */
  open(node: Uint8Array, query: string): Connection {
    const channel = this.#add(++this.#lastId);
    if (this.#ending === undefined) this.#connection.send(frameOf(OPEN, channel.id, concat([node, encodeUtf8(query)])));
    else this.#close(channel, ...this.#ending);
    return channel.end;
  }

  /** `node` is the id that the peer has named for the channel. */
  #add(id: number, node?: Uint8Array): Channel {
    const connection = this.#connection;
    const { proven } = connection as Partial<SealedConnection>;
    const channel: Channel = {
      id,
      queue: [],
      queuedBytes: 0,
      end: {
        ...(proven && { proven: { ...proven, node: node ?? proven.node }, storeNode: proven.node }),
        remote: connection.remote,
        appVersion: connection.appVersion,
        get bufferedBytes() {
          return channel.queuedBytes;
        },
        onMessage: () => {},
        onClose: () => {},
        send: (bytes) => this.#send(channel, bytes),
        close: (code, reason) => this.#close(channel, code, reason),
      },
    };
    this.#open.set(id, channel);
    return channel;
  }

  /** Returns false if the channel was closed before. */
  #remove(channel: Channel): boolean {
    channel.queue.length = channel.queuedBytes = 0;
    this.#turns.delete(channel);
    return this.#open.delete(channel.id);
  }

  // ---------------------------------------------------------------- sending

  #send(channel: Channel, bytes: Uint8Array): void {
    if (!this.#open.has(channel.id)) return;
    if (bytes.length > MESSAGE_BYTES_MAX) throw messageTooLong(bytes, MESSAGE_BYTES_MAX);
    const frame = frameOf(DATA, channel.id, bytes);
    channel.queue.push(frame);
    channel.queuedBytes += frame.length;
    this.#turns.add(channel);
    this.#pump();
    if (channel.queuedBytes > BUFFER_BYTES_MAX) this.#close(channel, 'TooSlow', 'Too much is queued for the peer.');
  }

  #pump(): void {
    for (const channel of this.#turns) {
      if (this.#window.isFull) return;
      // No event tells when the buffer drains. The credit for the bytes in flight calls this again.
      if (Math.min(this.#window.inFlightBytes, this.#connection.bufferedBytes) >= UNSENT_BYTES_MAX) return;
      this.#turns.delete(channel);
      this.#sendNext(channel);
      if (channel.queue.length > 0) this.#turns.add(channel);
    }
  }

  #sendNext(channel: Channel): void {
    const frame = channel.queue.shift() as Uint8Array;
    channel.queuedBytes -= frame.length;
    this.#window.sent(frame.length);
    this.#connection.send(frame);
  }

  /** A long queue is dropped. Otherwise a peer that returns no credit could keep the memory of closed channels in use. */
  #close(channel: Channel, code: string, reason: string): void {
    while (channel.queue.length > 0 && channel.queuedBytes <= LAST_BYTES_MAX) this.#sendNext(channel);
    if (!this.#remove(channel)) return;
    this.#connection.send(frameOf(CLOSE, channel.id, encodeUtf8(`${code} ${reason.slice(0, TEXT_CHARS_MAX)}`)));
    queueMicrotask(() => channel.end.onClose(code, reason));
    this.#options.closed?.(code);
  }

  // ---------------------------------------------------------------- receiving

  #received(bytes: Uint8Array): void {
    let act: () => void;
    try {
      act = this.#read(bytes);
    } catch {
      return this.#connection.close('Malformed', 'The peer sent an invalid message for a channel.');
    }
    act();
  }

  /** Returns what the frame asks for. Throws `Malformed`. */
  #read(bytes: Uint8Array): () => void {
    const reader = new Reader(bytes, 1);
    const [kind, number] = [reader.byte(), reader.varint()];
    const node = kind === OPEN ? Uint8Array.from(reader.bytes(NODE_ID_BYTES)) : undefined;
    const body = reader.bytes(reader.left);
    if (kind === DATA) return () => this.#deliver(number, body, bytes.length);
    if (kind === CREDIT) {
      refuseUnless(number <= this.#window.inFlightBytes, 'credit');
      this.#window.credited(number);
      return () => this.#pump();
    }
    const text = decodeUtf8(body).slice(0, TEXT_CHARS_MAX);
    if (kind === CLOSE) return () => this.#closed(number, text);
    const { accept } = this.#options;
    refuseUnless(kind === OPEN && accept !== undefined && number > this.#lastId, 'a channel');
    return () => {
      const { end } = this.#add((this.#lastId = number), node);
      if (this.#open.size <= CHANNELS_MAX) accept(end, text);
      else end.close('Overloaded', `A connection carries at most ${CHANNELS_MAX} channels. Close some spaces.`);
    };
  }

  /** A message for a closed channel was sent before the peer knew. It still earns credit. */
  #deliver(id: number, message: Uint8Array, frameBytes: number): void {
    const credit = this.#owed.consumed(frameBytes);
    if (credit > 0) this.#connection.send(frameOf(CREDIT, credit));
    this.#open.get(id)?.end.onMessage(message);
  }

  #closed(id: number, text: string): void {
    const channel = this.#open.get(id);
    if (channel === undefined) return;
    const [, code = 'Lost', reason = ''] = /^([A-Za-z0-9]{1,40}) (.*)$/s.exec(text) ?? [];
    this.#remove(channel);
    this.#options.closed?.(code);
    channel.end.onClose(code, reason);
  }

  /** On a slow connection, one channel's data delays the heartbeats of all others. They must not look silent. */
  #progressed(ownerProgress: Connection['onProgress']): void {
    const nowMs = performance.now();
    if (this.#open.size === 0 || nowMs - this.#progressMs < PROGRESS_MS) return;
    this.#progressMs = nowMs;
    ownerProgress?.();
    for (const { end } of this.#open.values()) end.onProgress?.();
  }
}

const writer = new Writer();

function frameOf(kind: number, number: number, body?: Uint8Array): Uint8Array {
  writer.reset().byte(CHANNELS_BYTE);
  writer.byte(kind);
  writer.varint(number);
  if (body !== undefined) writer.bytes(body);
  return writer.finish();
}
