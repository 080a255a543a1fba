/**
 * A `Connection` over any reliable duplex byte stream, using length-prefixed frames.
 *
 *     4-byte big-endian header (top bit: 1 for a close; low 31 bits: the length), then the payload
 *
 * A message has at most `MESSAGE_BYTES_MAX` bytes, and a close (`Code: reason`, UTF-8) at most `CLOSE_BYTES_MAX`. A
 * longer frame closes the connection before it is read. A frame's buffer is allocated once its length is known, so a
 * peer can hold at most one frame of memory, however it fragments its data.
 *
 * Hyperswarm delivers each write only when all of it has arrived. On a slow line, a whole frame would take so long that the
 * peer is marked down. So a frame is written in pieces, and the receiver reports each one as progress.
 *
 * Node streams and streamx (hyperswarm) report their buffered bytes differently. This code relies only on the
 * backpressure signal of `write`. When it returns false, messages are queued and counted here until `drain`.
 */
import { BUFFER_BYTES_MAX, type CloseCode, type Connection, MESSAGE_BYTES_MAX, messageTooLong } from './contract.ts';

/** The stream methods used here. The `Duplex` of both Node and streamx has them. */
export interface ByteStream {
  on(name: 'data', listener: (chunk: Uint8Array) => void): unknown;
  on(name: 'drain' | 'end' | 'close', listener: () => void): unknown;
  on(name: 'error', listener: (error: Error) => void): unknown;
  /** Returns false if the caller should wait for `drain`. */
  write(bytes: Uint8Array): boolean;
  end(): unknown;
  destroy(): unknown;
}

export interface StreamOptions {
  /** The peer's address, for display. */
  readonly remote: string;
  /** Default `BUFFER_BYTES_MAX`. */
  readonly bufferBytesMax?: number | undefined;
}

const HEAD_BYTES = 4;
const CLOSE_BIT = 0x8000_0000;

/** The size limit of a close frame. It fits a 40-character code and a sentence. */
const CLOSE_BYTES_MAX = 1_024;

/** The size of one write: 2 s at 16 kbit/s. Smaller pieces cost more CPU time, because each is encrypted separately. */
const PIECE_BYTES = 4_096;

/** How long to wait for the peer to respond to a close before destroying the stream. */
const CLOSE_TIMEOUT_MS = 1_000;

/** Takes ownership of the stream. The caller must set the callbacks immediately, as `Connection` requires. */
export function streamConnection(stream: ByteStream, options: StreamOptions): Connection {
  return new StreamConnection(stream, options);
}

class StreamConnection implements Connection {
  readonly remote: string;
  readonly #stream: ByteStream;
  readonly #bufferBytesMax: number;
  /** Frames that wait for `drain`. */
  #queue: Uint8Array[] = [];
  #queuedBytes = 0;
  /** The size of the frame that filled the stream, or 0 if the stream accepts more. */
  #stuckBytes = 0;
  /** Incoming bytes fill the header first, then the frame that it announces. */
  #head: Uint8Array = new Uint8Array(HEAD_BYTES);
  #frame: Uint8Array | null = null;
  #isCloseFrame = false;
  #filled = 0;
  /** The arguments for `onClose`. Undefined while the connection is open. */
  #end: { readonly code: string; readonly reason: string } | undefined;
  #closeTimer: NodeJS.Timeout | undefined;
  #isOver = false;
  onMessage: (bytes: Uint8Array) => void = () => {};
  onProgress: (() => void) | undefined;
  onClose: (code: string, reason: string) => void = () => {};

  constructor(stream: ByteStream, { remote, bufferBytesMax = BUFFER_BYTES_MAX }: StreamOptions) {
    this.#stream = stream;
    this.remote = remote;
    this.#bufferBytesMax = bufferBytesMax;
    stream.on('data', (chunk) => this.#received(chunk));
    stream.on('drain', () => this.#drained());
    stream.on('error', (error) => this.#lost(error.message));
    stream.on('end', () => {
      this.#lost('the peer closed the stream without a reason');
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
    this.#end = closed('TooSlow', `the send buffer is full (${this.bufferedBytes} bytes)`);
    // A close frame would be stuck behind the queued bytes.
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
      return;
    }
    for (let at = 0; at < frame.length; at += PIECE_BYTES)
      if (!this.#stream.write(frame.subarray(at, at + PIECE_BYTES))) this.#stuckBytes = frame.length;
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

  /** Ends this side of the stream once the queue is empty. The peer gets a short time to end its side. */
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
    // Chunks are still consumed after a close, or the end of the peer's stream would never arrive.
    while (at < chunk.length && this.#end === undefined) {
      const target = this.#frame ?? this.#head;
      const count = Math.min(chunk.length - at, target.length - this.#filled);
      target.set(chunk.subarray(at, at + count), this.#filled);
      at += count;
      this.#filled += count;
      if (this.#filled < target.length) return this.onProgress?.();
      this.#filled = 0;
      if (this.#frame === null) this.#begin();
      // An empty frame is complete immediately.
      if (this.#frame?.length === 0 || target === this.#frame) this.#take();
    }
  }

  /** Called when the header is complete. */
  #begin(): void {
    const word = new DataView(this.#head.buffer).getUint32(0);
    this.#isCloseFrame = word >= CLOSE_BIT;
    const length = word % CLOSE_BIT;
    const limit = this.#isCloseFrame ? CLOSE_BYTES_MAX : MESSAGE_BYTES_MAX;
    if (length <= limit) this.#frame = new Uint8Array(length);
    else this.close('BadMessage' satisfies CloseCode, `a frame of ${length} bytes exceeds the limit of ${limit}`);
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

/** Returns a copy of `bytes` with a frame header. */
function framed(bytes: Uint8Array, flag: number): Uint8Array {
  const frame = new Uint8Array(HEAD_BYTES + bytes.length);
  new DataView(frame.buffer).setUint32(0, bytes.length + flag);
  frame.set(bytes, HEAD_BYTES);
  return frame;
}

/** Encodes the text, truncated to the whole characters that fit. */
function cutOff(text: string): Uint8Array {
  const bytes = Buffer.from(text);
  if (bytes.length <= CLOSE_BYTES_MAX) return bytes;
  return Buffer.from(bytes.toString('utf8', 0, CLOSE_BYTES_MAX - 2).replace(/\uFFFD+$/, ''));
}
