/**
 * A stream of bytes with flow control over a sealed connection (contract.ts). Both ends use it.
 *
 * A browser's WebSocket cannot be paused, so a writer needs credit. A message with bytes is data. An empty message says that the
 * reader has consumed another `PIECE_BYTES`.
 */
import type { Connection } from '../contract.ts';

/** The most bytes per message. The reader sees none of them until all have arrived: 16 s at 16 kbit/s. */
const PIECE_BYTES = 32 * 1024;

/** A writer waits when this much is unconsumed. It allows 100 MB/s at a round trip of 5 ms, and is below `BUFFER_BYTES_MAX`. */
const WINDOW_BYTES = 16 * PIECE_BYTES;

const CREDIT = new Uint8Array(0);

/** What an anonymous tunnel proves in place of a secret. With it, the handshake is a plain Diffie-Hellman exchange. */
export const ANONYMOUS_KEY = {
  sealPsk: new Uint8Array(32),
  tokenKey: new Uint8Array(32),
  discoveryTag: new Uint8Array(8),
};

/** No node is at either end of a tunnel, as far as the handshake is concerned. */
export const nobody = () => ({ node: new Uint8Array(16), cluster: new Uint8Array(0) });

export class Tunnel {
  readonly #connection: Connection;
  /** Sent and not yet credited. */
  #sentBytes = 0;
  /** Received and not yet credited, and the part of that which is consumed. */
  #receivedBytes = 0;
  #consumedBytes = 0;
  #wakeWriter: () => void = () => {};
  isClosed = false;
  /** The reader must pass each length to `consumed`. */
  onData: (bytes: Uint8Array) => void = () => {};
  /** Called once, when either end closes. */
  onClose: () => void = () => {};

  /** Takes ownership of the connection. */
  constructor(connection: Connection) {
    this.#connection = connection;
    connection.onMessage = (bytes) => (bytes.length === 0 ? this.#credited() : this.#received(bytes));
    connection.onClose = () => this.close();
  }

  /** Resolves when all is sent or the tunnel has closed. Only one write may be in progress. */
  async write(parts: readonly Uint8Array[]): Promise<void> {
    for (const part of parts) {
      for (let at = 0; at < part.length; at += PIECE_BYTES) {
        while (this.#sentBytes >= WINDOW_BYTES && !this.isClosed)
          await new Promise<void>((resolve) => (this.#wakeWriter = resolve));
        if (this.isClosed) return;
        const piece = part.subarray(at, at + PIECE_BYTES);
        this.#sentBytes += piece.length;
        this.#connection.send(piece);
      }
    }
  }

  consumed(bytes: number): void {
    for (this.#consumedBytes += bytes; this.#consumedBytes >= PIECE_BYTES; this.#consumedBytes -= PIECE_BYTES) {
      this.#receivedBytes -= PIECE_BYTES;
      this.#connection.send(CREDIT);
    }
  }

  /** Closes after the bytes already sent. Idempotent. */
  close(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.#connection.close('Closing', '');
    this.#wakeWriter();
    this.onClose();
  }

  #credited(): void {
    this.#sentBytes -= PIECE_BYTES;
    if (this.#sentBytes < 0) this.close();
    else this.#wakeWriter();
  }

  #received(bytes: Uint8Array): void {
    if (this.#receivedBytes >= WINDOW_BYTES) return this.close();
    this.#receivedBytes += bytes.length;
    this.onData(bytes);
  }
}
