/**
 * The transport of a page: connections over its own WebSocket, as transport/contract.ts promises them.
 *
 * Weakness: a page hears nothing of why it could not connect. A node tells pages that it turns away in a close frame for that reason.
 */
import { HearsayError } from '../../crdts/error.ts';
import { CLOSE_STATUS, closed, closeText, endOf } from '../transport/close-frame.ts';
import {
  BUFFER_BYTES_MAX,
  type Connection,
  type Dial,
  type DialOnce,
  MESSAGE_BYTES_MAX,
  messageTooLong,
  SUBPROTOCOL,
} from '../transport/contract.ts';

/** The pause after which a close that the other end does not answer is an end. */
const CLOSE_TIMEOUT_MS = 1_000;

/** How every message of the handshake begins (transport/handshake-messages.ts), and no other. */
const isHandshake = ([a, b, c]: Uint8Array): boolean => a === 0x68 && b === 0x73 && c === 0x6c;

/** `dialSocket` for a page without a token: it is told which nodes want one. */
export const dialInTheOpen: DialOnce = (url, opened, failed) => dialSocket(url, opened, failed, false);

/** Tries once to connect; see `DialOnce`. `url`: as `syncUrl` gives it. Fails with `DialFailed`. */
export function dialSocket(
  url: string,
  opened: (connection: Connection) => void,
  failed: (error: HearsayError) => void,
  isSealed = true,
): Dial {
  let isOver = false;
  const end = (): boolean => {
    const wasOver = isOver;
    isOver = true;
    return !wasOver;
  };
  const fail = (reason: string): void => {
    if (end()) failed(new HearsayError('DialFailed', `${url} cannot be reached: ${reason}`, { url }));
  };
  let socket: WebSocket;
  try {
    socket = new WebSocket(url, SUBPROTOCOL);
  } catch (error) {
    // A page that came by https may not connect without TLS.
    setTimeout(() => fail((error as Error).message), 0);
    return { cancel: end };
  }
  socket.binaryType = 'arraybuffer';
  socket.onopen = () => {
    if (end()) opened(new PageConnection(socket, new URL(url).host, isSealed));
  };
  // Neither says more. Where a page's own policy forbids the address, Chromium sends the first one alone.
  socket.onerror = socket.onclose = () => fail('the browser does not say why');
  return {
    cancel() {
      if (end()) socket.close();
    },
  };
}

class PageConnection implements Connection {
  readonly remote: string;
  readonly #socket: WebSocket;
  /** What `onClose` will be told; undefined while nobody has ended the connection. */
  #end: { readonly code: string; readonly reason: string } | undefined;
  readonly #isSealed: boolean;
  #isOver = false;
  onMessage: (bytes: Uint8Array) => void = () => {};
  onClose: (code: string, reason: string) => void = () => {};

  constructor(socket: WebSocket, remote: string, isSealed: boolean) {
    this.#isSealed = isSealed;
    this.remote = remote;
    this.#socket = socket;
    socket.onmessage = ({ data }) => this.#received(data);
    socket.onclose = ({ code, reason }) => this.#over(endOf(code, reason));
  }

  get bufferedBytes(): number {
    return this.#socket.bufferedAmount;
  }

  send(bytes: Uint8Array): void {
    if (this.#end !== undefined) return;
    if (bytes.length > MESSAGE_BYTES_MAX) throw messageTooLong(bytes);
    this.#socket.send(bytes as Uint8Array<ArrayBuffer>);
    const { bufferedAmount } = this.#socket;
    if (bufferedAmount <= BUFFER_BYTES_MAX) return;
    const { code, reason } = closed('TooSlow', `${bufferedAmount} bytes wait for the other end to take them`);
    this.close(code, reason);
  }

  close(code: string, reason: string): void {
    if (this.#end !== undefined) return;
    this.#end = { code, reason };
    this.#socket.close(CLOSE_STATUS, closeText(code, reason));
    // The browser would wait for a minute.
    setTimeout(() => this.#over(closed('Lost', 'it did not answer')), CLOSE_TIMEOUT_MS);
  }

  #over(end: { readonly code: string; readonly reason: string }): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#end ??= end;
    this.onClose(this.#end.code, this.#end.reason);
  }

  /** What both ends are told is not the same. */
  #refuseKey(): void {
    this.close('KeyUnexpected', 'it has a cluster key, and this page no token');
    this.#end = {
      code: 'KeyRequired',
      reason: 'it has a cluster key: this page needs a token, or the link of an invitation',
    };
  }

  #received(data: unknown): void {
    if (this.#end !== undefined) return;
    if (data instanceof ArrayBuffer && data.byteLength <= MESSAGE_BYTES_MAX) {
      const bytes = new Uint8Array(data);
      if (!this.#isSealed && isHandshake(bytes)) return this.#refuseKey();
      return this.onMessage(bytes);
    }
    const { code, reason } = closed('BadMessage', 'only binary messages are spoken, and none that long');
    this.close(code, reason);
  }
}
