/**
 * The handshake logic (seal.ts) that both sides share. It expects one message at a time, enforces a timeout, and ends
 * in a sealed connection or an error code.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Connection } from './contract.ts';

/** The total time allowed for a handshake: twice two round trips of 5 s. Incoming bytes do not extend it. */
const HANDSHAKE_TIMEOUT_MS = 20_000;

/** One handshake. It ends with exactly one of `finish`, `refuse` or `abandon`. */
export class Handshake {
  readonly #connection: Connection;
  readonly #refused: (error: HearsayError, code: HandshakeCode) => void;
  readonly #timer: ReturnType<typeof setTimeout>;
  #isOver = false;

  constructor(
    connection: Connection,
    refused: (error: HearsayError, code: HandshakeCode) => void,
    timeoutMs = HANDSHAKE_TIMEOUT_MS,
  ) {
    this.#connection = connection;
    this.#refused = refused;
    this.#timer = setTimeout(() => this.refuse('HandshakeTimeout'), timeoutMs);
    connection.onClose = (code) => this.#closed(code);
  }

  send(bytes: Uint8Array): void {
    this.#connection.send(bytes);
  }

  /** Waits for exactly one message. Call it again for the next. */
  expect(next: (bytes: Uint8Array) => void): void {
    this.#connection.onMessage = (bytes) => {
      this.#connection.onMessage = () => this.refuse('Malformed');
      if (!this.#isOver) next(bytes);
    };
  }

  /** Marks the handshake as successful. The caller may then replace the connection's callbacks. */
  finish(): void {
    this.#isOver = true;
    clearTimeout(this.#timer);
  }

  /** Fails the handshake. `sentCode` is the code sent to the peer. */
  refuse(code: HandshakeCode, sentCode: HandshakeCode = code): void {
    if (this.#isOver) return;
    this.finish();
    // Send no reason text. An unauthenticated peer gets only the code.
    this.#connection.close(sentCode, '');
    this.#refused(handshakeError(code, this.#connection.remote), code);
  }

  /** Cancels the handshake without calling `refused`. */
  abandon(): void {
    if (this.#isOver) return;
    this.finish();
    this.#connection.close('Lost', '');
  }

  #closed(peerCode: string): void {
    if (this.#isOver) return;
    this.finish();
    const code = ACCEPTED_CODES.has(peerCode) ? (peerCode as HandshakeCode) : 'Lost';
    this.#refused(handshakeError(code, this.#connection.remote), code);
  }
}

/**
 * Why a handshake failed. These names become public error codes, and all but the three about tokens are also sent to
 * peers as close codes. So they must not change.
 */
export type HandshakeCode =
  /** The peer has a different key, or the token is not from its cluster. */
  | 'WrongKey'
  /** The peer belongs to another cluster. */
  | 'ClusterMismatch'
  /** The peer has a cluster key, and this node has none. */
  | 'KeyRequired'
  /** This node has a cluster key, and the peer has none. */
  | 'KeyUnexpected'
  /** No version in common. */
  | 'VersionMismatch'
  | 'TokenExpired'
  | 'TokenRevoked'
  /** The token is authentic, but its claims are from a later version. */
  | 'InvalidToken'
  | 'HandshakeTimeout'
  /** The peer sent something that is not a handshake message. */
  | 'Malformed'
  /** The peer does not allow the origin of this web page. */
  | 'OriginForbidden'
  /** The peer accepts no WebSocket at the dialled path. */
  | 'RouteUnknown'
  /** This node or the peer has too many connections, or too many handshakes in progress. */
  | 'Refused'
  /** The connection broke. */
  | 'Lost';

/** Close codes accepted from the peer. They are not authenticated and are used only to report a better error. */
const ACCEPTED_CODES: ReadonlySet<string> = new Set<HandshakeCode>([
  'WrongKey',
  'ClusterMismatch',
  'KeyRequired',
  'KeyUnexpected',
  'VersionMismatch',
  'HandshakeTimeout',
  'Malformed',
  'OriginForbidden',
  'RouteUnknown',
  'Refused',
]);

/** The code sent to the peer, where it differs from the local code. */
export const SENT_CODES: Readonly<Partial<Record<HandshakeCode, HandshakeCode>>> = {
  KeyUnexpected: 'KeyRequired',
  KeyRequired: 'KeyUnexpected',
};

export const TEXTS: Readonly<Record<HandshakeCode, string>> = {
  WrongKey: 'its cluster key differs, or the token is for another cluster. Compare the keys',
  ClusterMismatch: 'it belongs to another cluster, with another key',
  KeyRequired: 'it has a cluster key and this node has none. Start this node with the key, or a leaf with a token',
  KeyUnexpected: 'it has no cluster key and this node has one. Start it with the key',
  VersionMismatch: 'no common handshake version. Upgrade the older node',
  TokenExpired: 'the token has expired. Get a new one',
  TokenRevoked: 'the token was revoked. Get a new one',
  InvalidToken: 'the token is too new for the member. Upgrade the member',
  HandshakeTimeout: 'the handshake timed out',
  Malformed: 'it sent an invalid handshake message',
  OriginForbidden: 'it does not allow the origin of this page. Its log says how to allow it',
  RouteUnknown: 'it accepts no WebSocket at this path',
  Refused: 'too many connections or handshakes are open',
  Lost: 'the connection was lost',
};

const handshakeError = (code: HandshakeCode, remote: string): HearsayError =>
  new HearsayError(code, `Handshake with ${remote} failed: ${TEXTS[code]}.`, { remote });
