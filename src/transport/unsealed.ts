/**
 * The connections of a node that has no key. All is said in the open, and only the first message is looked at: where it comes
 * from a node that has a key, both ends learn that, instead of a puzzle about a malformed message.
 */
import type { Connection } from './contract.ts';
import { TEXTS } from './handshake.ts';
import { CHALLENGE, isPart } from './handshake-messages.ts';

/** The connection itself; but one whose other end has a key ends with `KeyRequired`, and the other end is told `KeyUnexpected`. */
export function unsealed(connection: Connection): Connection {
  return new Unsealed(connection);
}

class Unsealed implements Connection {
  readonly remote: string;
  readonly #inner: Connection;
  #isFirst = true;
  #isRefused = false;
  onMessage: (bytes: Uint8Array) => void = () => {};
  onProgress: (() => void) | undefined;
  onClose: (code: string, reason: string) => void = () => {};

  constructor(inner: Connection) {
    this.#inner = inner;
    this.remote = inner.remote;
    inner.onMessage = (bytes) => this.#received(bytes);
    inner.onProgress = () => this.onProgress?.();
    inner.onClose = (code, reason) => {
      if (this.#isRefused) this.onClose('KeyRequired', TEXTS.KeyRequired);
      else this.onClose(code, reason);
    };
  }

  get bufferedBytes(): number {
    return this.#inner.bufferedBytes;
  }

  send(bytes: Uint8Array): void {
    this.#inner.send(bytes);
  }

  close(code: string, reason: string): void {
    this.#inner.close(code, reason);
  }

  #received(bytes: Uint8Array): void {
    if (!this.#isFirst || !isPart(bytes, CHALLENGE)) {
      this.#isFirst = false;
      return this.onMessage(bytes);
    }
    this.#isRefused = true;
    this.#inner.close('KeyUnexpected', TEXTS.KeyUnexpected);
  }
}
