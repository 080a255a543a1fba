/** Implements contract.ts over a WebSocket with the standard interface, such as a browser's. */
import { CLOSE_STATUS, closed, closeText, endOf } from './close-frame.ts';
import { BUFFER_BYTES_MAX, type Connection, MESSAGE_BYTES_MAX, messageTooLong } from './contract.ts';

/** How long to wait for the peer to answer a close before treating the connection as closed. */
const CLOSE_TIMEOUT_MS = 1_000;

/** Handshake messages (handshake-messages.ts), and no others, start with these bytes. */
const isHandshake = ([a, b, c]: Uint8Array): boolean => a === 0x68 && b === 0x73 && c === 0x6c;

export class StandardConnection implements Connection {
  readonly remote: string;
  readonly #socket: WebSocket;
  /** The arguments for `onClose`. Undefined until either side closes the connection. */
  #end: { readonly code: string; readonly reason: string } | undefined;
  readonly #isSealed: boolean;
  #isOver = false;
  #closeTimer: ReturnType<typeof setTimeout> | undefined;
  onMessage: (bytes: Uint8Array) => void = () => {};
  onClose: (code: string, reason: string) => void = () => {};

  /** `socket` is open, and its `binaryType` is `arraybuffer`. */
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
    // A socket stops being open before its close event. A browser would drop the message, and log an error.
    if (this.#socket.readyState >= this.#socket.CLOSING) return;
    this.#socket.send(bytes as Uint8Array<ArrayBuffer>);
    const { bufferedAmount } = this.#socket;
    if (bufferedAmount <= BUFFER_BYTES_MAX) return;
    const { code, reason } = closed('TooSlow', `Slow consumer: ${bufferedAmount} bytes are queued.`);
    this.close(code, reason);
  }

  close(code: string, reason: string): void {
    if (this.#end !== undefined) return;
    this.#end = { code, reason };
    this.#socket.close(CLOSE_STATUS, closeText(code, reason));
    // The browser would wait for a minute.
    this.#closeTimer = setTimeout(() => this.#over(closed('Lost', 'No reply to close.')), CLOSE_TIMEOUT_MS);
  }

  #over(end: { readonly code: string; readonly reason: string }): void {
    if (this.#isOver) return;
    this.#isOver = true;
    clearTimeout(this.#closeTimer);
    this.#end ??= end;
    this.onClose(this.#end.code, this.#end.reason);
  }

  /** Closes a connection to a node that requires a token. The node and this page get different codes. */
  #refuseKey(): void {
    this.close('KeyUnexpected', 'The page has no token for this cluster.');
    this.#end = {
      code: 'KeyRequired',
      reason: 'The node has a cluster key. Use a token or an invitation link.',
    };
  }

  #received(data: unknown): void {
    if (this.#end !== undefined) return;
    if (data instanceof ArrayBuffer && data.byteLength <= MESSAGE_BYTES_MAX) {
      const bytes = new Uint8Array(data);
      if (!this.#isSealed && isHandshake(bytes)) return this.#refuseKey();
      return this.onMessage(bytes);
    }
    const { code, reason } = closed('BadMessage', 'Message is not binary, or is too long.');
    this.close(code, reason);
  }
}
