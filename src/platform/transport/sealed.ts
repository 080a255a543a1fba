/**
 * An encrypted connection, after the handshake (seal.ts).
 *
 * Data is encrypted in *frames*, and encrypting and decrypting a frame costs 7 µs even if it is tiny. Messages sent in
 * one JavaScript turn are therefore length-prefixed and combined into frames of up to 4 KiB. This delays a message only
 * until the sender's code returns.
 *
 * The close code and reason travel in a final encrypted frame, because anyone on the network path could forge those of
 * the underlying transport. A close without that frame is reported as `Lost`. The exception is a code that the
 * transport can detect by itself, such as `TooSlow`, which is passed through.
 *
 * A *notice* is a message about keys or tokens, which the connection's user never sees. Its length is preceded by
 * `NOTICE`, an encoding of zero that no length has.
 */
import { TAG_BYTES } from '../auth/primitives.ts';
import type { TokenClaims } from '../auth/token.ts';
import { type Connection, MESSAGE_BYTES_MAX, messageTooLong } from './contract.ts';
import type { Keys, Opener, Sealer } from './noise.ts';

/** A frame's capacity, excluding its authentication tag. */
const CONTENT_BYTES_MAX = MESSAGE_BYTES_MAX - TAG_BYTES;

/**
 * Messages share a frame up to this size. The peer sees none of them until the whole frame arrives: 2 s at 16 kbit/s.
 */
const SHARED_BYTES_MAX = 4 * 1024;

/** The largest message on a sealed connection: a whole frame minus the length prefix. */
export const SEALED_MESSAGE_BYTES_MAX = CONTENT_BYTES_MAX - 3;

/** The peer's proven identity. The hello that follows must name the same node. The proof guarantees nothing more. */
export type Proven =
  | { readonly kind: 'member'; readonly node: Uint8Array }
  | { readonly kind: 'leaf'; readonly node: Uint8Array; readonly claims: TokenClaims };

/**
 * Follows the transport contract, with messages limited to `SEALED_MESSAGE_BYTES_MAX`. It also closes with `SealBroken`
 * if a frame fails authentication, and with `SealSpent` after 2^48 frames.
 */
export interface SealedConnection extends Connection {
  readonly proven: Proven;
  readonly session: Session;
  /** Called with each notice. */
  onNotice: ((bytes: Uint8Array) => void) | undefined;
  /** Called just before `onClose`, which belongs to the connection's user. */
  onEnd: (() => void) | undefined;
  /** Like `send`. */
  sendNotice(bytes: Uint8Array): void;
}

/** What the handshake has settled. */
export interface Session {
  /** The same at both ends, and unique to this connection. */
  readonly hash: Uint8Array;
  /** The discovery tag of the cluster key that authenticated it. Undefined on a leaf. */
  readonly keyTag: Uint8Array | undefined;
}

const NOTICE = Uint8Array.of(0x80, 0);

/** Close codes that a transport can detect by itself. */
const TRANSPORTS: ReadonlySet<string> = new Set(['Lost', 'BadMessage', 'TooSlow', 'Refused']);

export class Sealed implements SealedConnection {
  readonly remote: string;
  readonly appVersion: number | undefined;
  readonly proven: Proven;
  readonly session: Session;
  readonly #inner: Connection;
  readonly #sealer: Sealer;
  readonly #opener: Opener;
  /** Length prefixes and messages that wait for the end of the turn. */
  #waiting: Uint8Array[] = [];
  #waitingBytes = 0;
  /** The arguments for `onClose`. Undefined while the connection is open. */
  #end: End | undefined;
  onMessage: (bytes: Uint8Array) => void = () => {};
  onProgress: (() => void) | undefined;
  onClose: (code: string, reason: string) => void = () => {};
  onNotice: ((bytes: Uint8Array) => void) | undefined;
  onEnd: (() => void) | undefined;

  constructor(inner: Connection, { sealer, opener, hash }: Keys, proven: Proven, keyTag: Session['keyTag']) {
    this.session = { keyTag, hash };
    this.remote = inner.remote;
    this.appVersion = inner.appVersion;
    this.proven = proven;
    this.#inner = inner;
    this.#sealer = sealer;
    this.#opener = opener;
    inner.onMessage = (bytes) => this.#received(bytes);
    inner.onProgress = () => this.onProgress?.();
    inner.onClose = (code, reason) => {
      this.#end ??= endWithoutSeal(code, reason);
      this.onEnd?.();
      this.onClose(this.#end.code, this.#end.reason);
    };
  }

  get bufferedBytes(): number {
    return this.#inner.bufferedBytes + this.#waitingBytes;
  }

  send(bytes: Uint8Array): void {
    if (this.#end !== undefined) return;
    if (bytes.length > SEALED_MESSAGE_BYTES_MAX) throw messageTooLong(bytes, SEALED_MESSAGE_BYTES_MAX);
    const length = encodeLength(bytes.length);
    if (this.#waitingBytes + length.length + bytes.length > SHARED_BYTES_MAX) this.#flush();
    if (this.#waiting.length === 0) queueMicrotask(() => this.#flush());
    this.#waiting.push(length, bytes);
    this.#waitingBytes += length.length + bytes.length;
  }

  sendNotice(bytes: Uint8Array): void {
    if (bytes.length > SEALED_MESSAGE_BYTES_MAX - NOTICE.length) throw messageTooLong(bytes, SEALED_MESSAGE_BYTES_MAX);
    this.#flush();
    this.#waiting = [NOTICE, encodeLength(bytes.length), bytes];
    this.#flush();
  }

  close(code: string, reason: string): void {
    if (this.#end !== undefined) return;
    this.#flush();
    this.#end = { code, reason };
    this.#inner.send(this.#sealer.seal([encodeEnd(this.#end)], true));
    this.#inner.close('Lost', 'the reason was sent encrypted');
  }

  #flush(): void {
    const parts = this.#waiting;
    if (parts.length === 0 || this.#end !== undefined) return;
    this.#waiting = [];
    this.#waitingBytes = 0;
    if (this.#sealer.isSpent) return this.close('SealSpent', 'the session key is exhausted; reconnect');
    this.#inner.send(this.#sealer.seal(parts));
  }

  #received(bytes: Uint8Array): void {
    if (this.#end !== undefined) return;
    const content = this.#opener.open(bytes);
    if (content !== undefined) return this.#deliver(content);
    const last = this.#opener.open(bytes, true);
    if (last === undefined) return this.close('SealBroken', 'a frame failed authentication');
    this.#end = decodeEnd(last);
    this.#inner.close('Lost', 'the reason was sent encrypted');
  }

  #deliver(content: Uint8Array): void {
    for (let at = 0; at < content.length && this.#end === undefined; ) {
      const isNotice = content[at] === NOTICE[0] && content[at + 1] === NOTICE[1];
      if (isNotice) at += NOTICE.length;
      let length = 0;
      for (let scale = 1; scale <= 128 ** 2; scale *= 128) {
        const byte = content[at++] ?? 0;
        length += (byte & 0x7f) * scale;
        if (byte < 0x80) break;
      }
      // The frame is authentic but malformed.
      if (at + length > content.length) return this.close('BadMessage', 'a message length exceeds its frame');
      const message = content.subarray(at, (at += length));
      if (isNotice) this.onNotice?.(message);
      else this.onMessage(message);
    }
  }
}

/** A varint of up to 3 bytes: 7 bits per byte, least significant first. */
function encodeLength(length: number): Uint8Array {
  if (length < 128) return Uint8Array.of(length);
  if (length < 128 ** 2) return Uint8Array.of((length & 0x7f) | 0x80, length >> 7);
  return Uint8Array.of((length & 0x7f) | 0x80, ((length >> 7) & 0x7f) | 0x80, length >> 14);
}

interface End {
  readonly code: string;
  readonly reason: string;
}

const END_CHARS_MAX = 500;
const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

const encodeEnd = ({ code, reason }: End): Uint8Array => encoder.encode(`${code}: ${reason.slice(0, END_CHARS_MAX)}`);

function decodeEnd(bytes: Uint8Array): End {
  const [, code, reason] = /^([A-Za-z0-9]{1,40}): (.*)$/s.exec(decoder.decode(bytes)) ?? [];
  if (code !== undefined && reason !== undefined) return { code, reason: reason.slice(0, END_CHARS_MAX) };
  return { code: 'Lost', reason: 'closed without a reason' };
}

function endWithoutSeal(code: string, reason: string): End {
  if (TRANSPORTS.has(code)) return { code, reason };
  return { code: 'Lost', reason: `closed with unauthenticated code ${code}` };
}
