/**
 * A `Connection` over any reliable stream of bytes that flows both ways: frames with a length before them.
 *
 *     4 bytes, big-endian: the top bit, 1 for a close; 31 bits, the length    then so many bytes
 *
 * A message has at most `MESSAGE_BYTES_MAX` bytes, a close (`Code: reason`, UTF-8) at most `CLOSE_BYTES_MAX`; anything
 * longer ends the connection before it is read. A frame's memory is taken when its length is known, so a stranger holds at
 * most one frame of it, in however small pieces he sends.
 *
 * Streams of Node and of streamx (hyperswarm) differ in what they tell about what waits in them. Here it is enough that
 * `write` says whether more is welcome: when it is not, messages wait here, where they are counted, until `drain`.
 */
import { BUFFER_BYTES_MAX, type CloseCode, type Connection, MESSAGE_BYTES_MAX, messageTooLong } from './contract.ts';

/** What is used of a stream: `Duplex` of Node and of streamx have it. */
export interface ByteStream {
  on(name: 'data', listener: (chunk: Uint8Array) => void): unknown;
  on(name: 'drain' | 'end' | 'close', listener: () => void): unknown;
  on(name: 'error', listener: (error: Error) => void): unknown;
  /** false: no more, please, until `drain`. */
  write(bytes: Uint8Array): boolean;
  end(): unknown;
  destroy(): unknown;
}

export interface StreamOptions {
  /** Where the other end is, for people. */
  readonly remote: string;
  /** Default `BUFFER_BYTES_MAX`. */
  readonly bufferBytesMax?: number | undefined;
}

const HEAD_BYTES = 4;
const CLOSE_BIT = 0x8000_0000;

/** Of a close frame: a code of 40 characters and a sentence. */
const CLOSE_BYTES_MAX = 1_024;

/** The pause after which a close that the other end does not answer is an end. */
const CLOSE_TIMEOUT_MS = 1_000;

/** Takes the stream over. Its callbacks are to be set at once, as `Connection` says. */
export function streamConnection(stream: ByteStream, options: StreamOptions): Connection {
  return new StreamConnection(stream, options);
}

class StreamConnection implements Connection {
  readonly remote: string;
  readonly #stream: ByteStream;
  readonly #bufferBytesMax: number;
  /** Frames that wait until the stream takes more. */
  #queue: Uint8Array[] = [];
  #queuedBytes = 0;
  /** Bytes of the frame with which the stream was full; 0: it takes more. */
  #stuckBytes = 0;
  /** Bytes are filled in as they come: first a head, then the frame that it announces. */
  #head: Uint8Array = new Uint8Array(HEAD_BYTES);
  #frame: Uint8Array | null = null;
  #isCloseFrame = false;
  #filled = 0;
  /** What `onClose` will be told; undefined while nobody has ended the connection. */
  #end: { readonly code: string; readonly reason: string } | undefined;
  #closeTimer: NodeJS.Timeout | undefined;
  #isOver = false;
  onMessage: (bytes: Uint8Array) => void = () => {};
  onClose: (code: string, reason: string) => void = () => {};

  constructor(stream: ByteStream, { remote, bufferBytesMax = BUFFER_BYTES_MAX }: StreamOptions) {
    this.#stream = stream;
    this.remote = remote;
    this.#bufferBytesMax = bufferBytesMax;
    stream.on('data', (chunk) => this.#received(chunk));
    stream.on('drain', () => this.#drained());
    stream.on('error', (error) => this.#lost(error.message));
    stream.on('end', () => {
      this.#lost('the other end closed it without a word');
      this.#finish();
    });
    stream.on('close', () => this.#over());
  }

  get bufferedBytes(): number {
    return this.#queuedBytes + this.#stuckBytes;
  }

  send(bytes: Uint8Array): void {
    if (this.#end !== undefined) return;
    if (bytes.length > MESSAGE_BYTES_MAX) throw messageTooLong(bytes);
    this.#write(framed(bytes, 0));
    if (this.bufferedBytes <= this.#bufferBytesMax) return;
    this.#end = closed('TooSlow', `${this.bufferedBytes} bytes wait for the other end to take them`);
    // A close frame would have to wait behind them.
    this.#stream.destroy();
  }

  close(code: string, reason: string): void {
    if (this.#end !== undefined) return;
    this.#end = { code, reason };
    this.#write(framed(cutOff(`${code}: ${reason}`), CLOSE_BIT));
    this.#finish();
  }

  // ---------------------------------------------------------------- sending

  #write(frame: Uint8Array): void {
    if (this.#stuckBytes > 0) {
      this.#queue.push(frame);
      this.#queuedBytes += frame.length;
    } else if (!this.#stream.write(frame)) this.#stuckBytes = frame.length;
  }

  #drained(): void {
    this.#stuckBytes = 0;
    let taken = 0;
    while (this.#stuckBytes === 0 && taken < this.#queue.length) {
      const frame = this.#queue[taken++] as Uint8Array;
      this.#queuedBytes -= frame.length;
      this.#write(frame);
    }
    this.#queue = this.#queue.slice(taken);
    if (this.#end !== undefined) this.#finish();
  }

  /** Ends this side of the stream once everything is in it; the other end gets a while to end its own. */
  #finish(): void {
    if (this.#isOver) return;
    this.#closeTimer ??= setTimeout(() => this.#stream.destroy(), CLOSE_TIMEOUT_MS);
    if (this.#queue.length === 0) this.#stream.end();
  }

  #lost(reason: string): void {
    this.#end ??= closed('Lost', reason);
  }

  #over(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    clearTimeout(this.#closeTimer);
    this.#queue = [];
    this.#queuedBytes = 0;
    const { code, reason } = this.#end ?? closed('Lost', 'the stream broke');
    this.#end ??= { code, reason };
    this.onClose(code, reason);
  }

  // ---------------------------------------------------------------- receiving

  #received(chunk: Uint8Array): void {
    let at = 0;
    // Also when nothing of it is wanted any more, a chunk was taken: else the other end's close would not get here.
    while (at < chunk.length && this.#end === undefined) {
      const target = this.#frame ?? this.#head;
      const count = Math.min(chunk.length - at, target.length - this.#filled);
      target.set(chunk.subarray(at, at + count), this.#filled);
      at += count;
      this.#filled += count;
      if (this.#filled < target.length) return;
      this.#filled = 0;
      if (this.#frame === null) this.#begin();
      // A frame of no bytes is whole at once.
      if (this.#frame?.length === 0 || target === this.#frame) this.#take();
    }
  }

  /** The head is here. */
  #begin(): void {
    const word = new DataView(this.#head.buffer).getUint32(0);
    this.#isCloseFrame = word >= CLOSE_BIT;
    const length = word % CLOSE_BIT;
    const limit = this.#isCloseFrame ? CLOSE_BYTES_MAX : MESSAGE_BYTES_MAX;
    if (length <= limit) this.#frame = new Uint8Array(length);
    else
      this.close(
        'BadMessage' satisfies CloseCode,
        `a frame of ${length} bytes was announced, and ${limit} is the most`,
      );
  }

  #take(): void {
    const frame = this.#frame as Uint8Array;
    this.#frame = null;
    if (!this.#isCloseFrame) return this.onMessage(frame);
    const [, code, reason] = /^([A-Za-z0-9]{1,40}): (.*)$/s.exec(Buffer.from(frame).toString()) ?? [];
    this.#end =
      code === undefined || reason === undefined ? closed('Lost', 'closed without a reason') : { code, reason };
    this.#finish();
  }
}

const closed = (code: CloseCode, reason: string): { code: string; reason: string } => ({ code, reason });

/** A copy, with its head. */
function framed(bytes: Uint8Array, flag: number): Uint8Array {
  const frame = new Uint8Array(HEAD_BYTES + bytes.length);
  new DataView(frame.buffer).setUint32(0, bytes.length + flag);
  frame.set(bytes, HEAD_BYTES);
  return frame;
}

/** As many whole characters as fit. */
function cutOff(text: string): Uint8Array {
  const bytes = Buffer.from(text);
  if (bytes.length <= CLOSE_BYTES_MAX) return bytes;
  return Buffer.from(bytes.toString('utf8', 0, CLOSE_BYTES_MAX - 2).replace(/\uFFFD+$/, ''));
}
