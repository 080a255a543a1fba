/**
 * Messages of any size over a tunnel to a member, with backpressure. One pipe carries one HTTP request (wire.ts).
 * Opening a tunnel takes no round trip, so pipes are not reused.
 *
 * A tunnel delivers whatever is sent, so a slow reader would collect it all. Here a message is cut into pieces, and the
 * sender stops after `WINDOW_BYTES` until the reader returns credit for them.
 *
 *     MORE bytes      a piece of a message
 *     CREDIT count    the reader has taken this many bytes (4 bytes, big-endian)
 *     type bytes      the last piece of a message of this type
 *
 * The other member may run another release. So this format must not change, nor may `PIECE_BYTES`, `WINDOW_BYTES` and
 * `OVERHEAD_BYTES`: both sides compute credit from them, and a reader closes a pipe whose sender exceeds its limits.
 */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { type Claim, FairShare, OWNER_USER } from '../../../core/cluster/fair-share.ts';
import { OwedCredit, SendWindow } from '../../../core/protocol/credit.ts';
import type { Channel } from '../../../core/spaces/contract.ts';

const [MORE, CREDIT] = [0, 1];
const PIECE_BYTES = 16 * 1024;
/** Unread bytes per pipe and direction. A pipe moves at most this much per round trip. */
const WINDOW_BYTES = 64 * 1024;
/** The memory overhead of a piece. It counts against the window, which so limits the number of small pieces too. */
const OVERHEAD_BYTES = 100;
/** The limit on messages of several pieces that the pipes of this process hold for their readers. */
const HELD_BYTES_MAX = 64 * 2 ** 20;

const held = new FairShare(HELD_BYTES_MAX);

export interface Message {
  /** 2–255. */
  readonly type: number;
  readonly bytes: Buffer;
}

export class MessagePipe {
  /** The code with which either side closed the channel, or undefined while it is open. */
  closedAs: string | undefined;
  /** Called once when the channel closes. */
  onClose: () => void = () => {};
  readonly #channel: Channel;
  readonly #pieces: Buffer[] = [];
  readonly #window = new SendWindow(WINDOW_BYTES);
  readonly #owed = new OwedCredit(WINDOW_BYTES);
  /** Received, and not yet credited to the other side. */
  #receivedBytes = 0;
  #held: Claim = held.claim(OWNER_USER);
  #waiters: (() => void)[] = [];

  constructor(channel: Channel) {
    this.#channel = channel;
    channel.onMessage = (bytes) => this.#received(Buffer.from(bytes));
    channel.onClose = (code) => this.#closed(code);
  }

  /** Counts the messages that are read from now on against this user's share. */
  readFor(user: string): void {
    this.#held.release();
    this.#held = held.claim(user);
  }

  /** Resolves to false if the channel closed before the whole message was sent. Await it before the next call. */
  async write(type: number, bytes: Uint8Array): Promise<boolean> {
    for (let at = 0; ; at += PIECE_BYTES) {
      while (this.closedAs === undefined && this.#window.isFull) await this.#change();
      if (this.closedAs !== undefined) return false;
      const isLast = at + PIECE_BYTES >= bytes.length;
      const piece = Buffer.concat([Uint8Array.of(isLast ? type : MORE), bytes.subarray(at, at + PIECE_BYTES)]);
      this.#window.sent(costOf(piece));
      this.#channel.send(piece);
      if (isLast) return true;
    }
  }

  /** Returns undefined once the channel has closed and all its messages have been read. Throws `Overloaded`. */
  async read(): Promise<Message | undefined> {
    this.#held.release();
    const parts: Buffer[] = [];
    for (;;) {
      while (this.#pieces.length === 0 && this.closedAs === undefined) await this.#change();
      const piece = this.#pieces.shift();
      if (piece === undefined) return undefined;
      this.#credit(costOf(piece));
      parts.push(piece.subarray(1));
      const type = piece.readUInt8(0);
      if (type !== MORE) return { type, bytes: Buffer.concat(parts) };
      if (!this.#held.take(piece.length))
        throw new HearsayError('Overloaded', 'Too many large forwarded messages are in progress. Try again later.');
    }
  }

  /** Drops what is unread. The other side still gets what was written. Both sides must call it. Idempotent. */
  close(code: string): void {
    this.#pieces.length = 0;
    this.#held.release();
    this.#channel.close(code, 'The forwarded request has ended.');
    this.#closed(code);
  }

  #received(piece: Buffer): void {
    if (this.closedAs !== undefined) return;
    if (piece[0] === CREDIT && piece.length === 5) this.#window.credited(piece.readUInt32BE(1));
    else {
      const isAllowed = this.#receivedBytes < WINDOW_BYTES && piece.length <= 1 + PIECE_BYTES;
      if (!isAllowed || piece.length === 0) return queueMicrotask(() => this.close('Malformed'));
      this.#receivedBytes += costOf(piece);
      this.#pieces.push(piece);
    }
    this.#wake();
  }

  #credit(bytes: number): void {
    const credit = this.#owed.consumed(bytes);
    if (credit === 0 || this.closedAs !== undefined) return;
    const message = Buffer.alloc(5, CREDIT);
    message.writeUInt32BE(credit, 1);
    this.#receivedBytes -= credit;
    this.#channel.send(message);
  }

  #closed(code: string): void {
    if (this.closedAs !== undefined) return;
    this.closedAs = code;
    this.#wake();
    // The channel calls from within the state machine of the spaces, which must not be entered again.
    queueMicrotask(() => this.onClose());
  }

  #change(): Promise<void> {
    return new Promise((resolve) => void this.#waiters.push(resolve));
  }

  #wake(): void {
    for (const wake of this.#waiters.splice(0)) wake();
  }
}

const costOf = (piece: Uint8Array): number => piece.length + OVERHEAD_BYTES;
