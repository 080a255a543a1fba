/**
 * A handshake (seal.ts) as either side goes through it: one message after the other, for a limited time, to a sealed connection
 * or to one of the codes that say why there is none.
 */
import { HearsayError } from '../../crdts/error.ts';
import type { Connection } from './contract.ts';

/** ms from the open connection to the end of the handshake: two round trips of 5 s, and as much again. Arriving bytes do not extend it. */
const HANDSHAKE_TIMEOUT_MS = 20_000;

/** One message after the other, for a limited time, to one end: `finish`, `refuse` or `abandon`. */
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

  /** The next message, and only one: whoever wants another asks again. */
  expect(next: (bytes: Uint8Array) => void): void {
    this.#connection.onMessage = (bytes) => {
      this.#connection.onMessage = () => this.refuse('Malformed');
      if (!this.#isOver) next(bytes);
    };
  }

  /** It has worked; the connection's callbacks are free. */
  finish(): void {
    this.#isOver = true;
    clearTimeout(this.#timer);
  }

  /** `told`: the code for the other end. */
  refuse(code: HandshakeCode, told: HandshakeCode = code): void {
    if (this.#isOver) return;
    this.finish();
    // No text: a stranger learns the code, and that is all there is to know.
    this.#connection.close(told, '');
    this.#refused(handshakeError(code, this.#connection.remote), code);
  }

  /** Ends it without a word to whoever began it. */
  abandon(): void {
    if (this.#isOver) return;
    this.finish();
    this.#connection.close('Lost', '');
  }

  #closed(said: string): void {
    if (this.#isOver) return;
    this.finish();
    const code = SAID.has(said) ? (said as HandshakeCode) : 'Lost';
    this.#refused(handshakeError(code, this.#connection.remote), code);
  }
}

/** Why there is no sealed connection. */
export type HandshakeCode =
  /** The peer knows another key, or this token is not of its cluster. */
  | 'WrongKey'
  /** The peer belongs to another cluster. */
  | 'ClusterMismatch'
  /** The peer has a cluster key, and this node has none. */
  | 'KeyRequired'
  /** The peer has none, and this node has one. */
  | 'KeyUnexpected'
  /** No version in common. */
  | 'VersionMismatch'
  | 'TokenExpired'
  | 'TokenRevoked'
  /** The token was proven, and its claims are of a later version. */
  | 'InvalidToken'
  | 'HandshakeTimeout'
  /** What came is no message of a handshake. */
  | 'Malformed'
  /** Too many handshakes are under way, or the peer said so. */
  | 'Refused'
  /** The connection broke. */
  | 'Lost';

/** What an end of the connection may say in the open about why it gives up; only to find a better text for it. */
const SAID: ReadonlySet<string> = new Set<HandshakeCode>([
  'WrongKey',
  'ClusterMismatch',
  'KeyRequired',
  'KeyUnexpected',
  'VersionMismatch',
  'HandshakeTimeout',
  'Malformed',
  'Refused',
]);

/** What the other end is told, where that is not what this one is. */
export const TOLD: Readonly<Partial<Record<HandshakeCode, HandshakeCode>>> = {
  KeyUnexpected: 'KeyRequired',
  KeyRequired: 'KeyUnexpected',
};

export const TEXTS: Readonly<Record<HandshakeCode, string>> = {
  WrongKey: 'it does not know the same cluster key, or the token is not of its cluster: compare the keys',
  ClusterMismatch: 'it belongs to another cluster, with another key',
  KeyRequired:
    'it has a cluster key, and this node was given none: start this one with the key, or a leaf with a token',
  KeyUnexpected: 'it has no cluster key, and this node has one: start that one with the key',
  VersionMismatch: 'there is no version of the handshake that both speak: upgrade the older one',
  TokenExpired: 'the token has expired: ask for a new one',
  TokenRevoked: 'the token was revoked: ask for a new one',
  InvalidToken: 'the token was made by a later version: upgrade this node',
  HandshakeTimeout: 'the handshake took too long',
  Malformed: 'what it said is no part of a handshake',
  Refused: 'it takes no more handshakes just now',
  Lost: 'the connection broke during the handshake',
};

const handshakeError = (code: HandshakeCode, remote: string): HearsayError =>
  new HearsayError(code, `no sealed connection with ${remote}: ${TEXTS[code]}`, { remote });
