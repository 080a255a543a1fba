/**
 * Connections of a node without a cluster key. Nothing is encrypted. Only the first message is inspected: if it comes
 * from a node that has a key, both sides get a clear error instead of one about a malformed message.
 */
import type { Connection } from './contract.ts';
import { TEXTS } from './handshake.ts';
import { CHALLENGE, isPart } from './handshake-messages.ts';

/** Wraps the connection. If the peer has a key, it closes with `KeyRequired` and the peer gets `KeyUnexpected`. */
export function unsealed(connection: Connection): Connection {
  return new Unsealed(connection);
}

class Unsealed implements Connection {
  readonly remote: string;
  readonly appVersion: number | undefined;
  readonly #inner: Connection;
  #isFirst = true;
  #isRefused = false;
  onMessage: (bytes: Uint8Array) => void = () => {};
  onProgress: (() => void) | undefined;
  onClose: (code: string, reason: string) => void = () => {};

  constructor(inner: Connection) {
    this.#inner = inner;
    this.remote = inner.remote;
    this.appVersion = inner.appVersion;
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
