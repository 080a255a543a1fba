/**
 * The dialer's side of the handshake (seal.ts). It proves the cluster key or a token.
 *
 * Leaves in web pages use this code with their own primitives, so it must not depend on Node.
 */
import { concat } from '../../../crdts/encoding/bytes.ts';
import type { HearsayError } from '../../../crdts/errors/error.ts';
import type { Primitives } from '../auth/primitives.ts';
import type { Token } from '../auth/token.ts';
import type { Connection, Dial, DialOnce } from './contract.ts';
import { Handshake, type HandshakeCode, SENT_CODES } from './handshake.ts';
import {
  ANSWER,
  ANSWER_BYTES,
  CHALLENGE,
  CHALLENGE_BYTES,
  HEAD_BYTES,
  HINT_BYTES,
  hint,
  isPart,
  LEAF,
  looksUnsealed,
  MAGIC,
  MEMBER,
  NO_HINT,
  NODE_BYTES,
  NONCE_BYTES,
  PROOF,
  OUTCOMES,
  VERSION,
} from './handshake-messages.ts';
import { Initiator } from './noise.ts';
import { Sealed, type SealedConnection } from './sealed.ts';

/** This node's identity. */
export interface SealSelf {
  /** 16 bytes. */
  readonly node: Uint8Array;
  /** 16 bytes, or empty if the node has no cluster id yet. */
  readonly cluster: Uint8Array;
}

/** The part of a `ClusterKey` that the handshake needs. */
interface SealKey {
  readonly sealPsk: Uint8Array;
  readonly discoveryTag: Uint8Array;
}

export type Credentials =
  /** A function returns several keys. The dialer proves the one that the listener's hint names. */
  | { readonly kind: 'member'; readonly key: SealKey | (() => readonly SealKey[]) }
  | { readonly kind: 'leaf'; readonly token: Token };

export interface SealDialOptions {
  readonly primitives: Primitives;
  readonly credentials: Credentials;
  readonly self: () => SealSelf;
  /** Default 20,000. */
  readonly handshakeTimeoutMs?: number | undefined;
}

/**
 * Proves `credentials` on a connection that this node dialled. Takes ownership of the connection and calls exactly one
 * callback, asynchronously. `opened` must set the sealed connection's callbacks immediately. `refused` gets an error
 * with a `HandshakeCode` while the connection closes. `cancel` closes the connection and suppresses both callbacks.
 */
export function sealAsDialer(
  connection: Connection,
  options: SealDialOptions,
  opened: (connection: SealedConnection) => void,
  refused: (error: HearsayError) => void,
): Dial {
  const { primitives, credentials, self, handshakeTimeoutMs } = options;
  const handshake = new Handshake(connection, refused, handshakeTimeoutMs);
  handshake.expect((challenge) => {
    const terms = termsOf(challenge, options);
    if (typeof terms === 'string') return handshake.refuse(terms, SENT_CODES[terms]);
    const { psk, keyTag } = terms;
    const open = openPart(credentials);
    const initiator = new Initiator(primitives, psk, concat([challenge, open]));
    handshake.send(concat([open, initiator.write(self().node)]));
    handshake.expect((answer) => {
      if (!isPart(answer, ANSWER) || answer.length !== ANSWER_BYTES) return handshake.refuse('Malformed');
      const read = initiator.read(answer.subarray(HEAD_BYTES));
      if (read === undefined) return handshake.refuse('WrongKey');
      const outcome = OUTCOMES[read.payload[NODE_BYTES] as number] ?? 'Refused';
      if (outcome !== 'Welcome') return handshake.refuse(outcome, 'Refused');
      handshake.send(read.keys.sealer.seal([]));
      const node = Uint8Array.from(read.payload.subarray(0, NODE_BYTES));
      handshake.finish();
      opened(new Sealed(connection, read.keys, { kind: 'member', node }, keyTag));
    });
  });
  return { cancel: () => handshake.abandon() };
}

/** Wraps `dial` with the handshake. The result opens sealed connections and can be passed to a `Dialer`. */
export function sealedDial(
  dial: DialOnce,
  options: SealDialOptions,
): (url: string, opened: (connection: SealedConnection) => void, failed: (error: Error) => void) => Dial {
  return (url, opened, failed) => {
    let current: Dial;
    const isDialled = (connection: Connection): void => {
      current = sealAsDialer(connection, options, opened, failed);
    };
    current = dial(url, isDialled, failed);
    return { cancel: () => current.cancel() };
  };
}

/** Reads the challenge. Returns what to prove, or why the handshake cannot succeed. */
function termsOf(
  bytes: Uint8Array,
  { primitives, credentials, self }: SealDialOptions,
): HandshakeCode | { readonly psk: Uint8Array; readonly keyTag?: Uint8Array } {
  if (!isPart(bytes, CHALLENGE)) return looksUnsealed(bytes) ? 'KeyUnexpected' : 'Malformed';
  const [versionMin = 0, versionMax = 0] = bytes.subarray(HEAD_BYTES);
  if (VERSION < versionMin || VERSION > versionMax) return 'VersionMismatch';
  if (bytes.length !== CHALLENGE_BYTES) return 'Malformed';
  const nonce = bytes.subarray(HEAD_BYTES + 2, HEAD_BYTES + 2 + NONCE_BYTES);
  const keyHint = bytes.subarray(-2 * HINT_BYTES, -HINT_BYTES);
  const clusterHint = bytes.subarray(-HINT_BYTES);
  const isHint = (received: Uint8Array, what: Uint8Array): boolean =>
    primitives.isEqual(received, hint(primitives, what, nonce));
  const { cluster } = self();
  const isOtherCluster =
    cluster.length > 0 && !primitives.isEqual(clusterHint, NO_HINT) && !isHint(clusterHint, cluster);
  // A leaf cannot check the key hint. If a member's key matches, the hello deals with a different cluster id.
  if (credentials.kind === 'leaf')
    return isOtherCluster ? 'ClusterMismatch' : { psk: credentials.token.sealPsk(primitives) };
  const keys = typeof credentials.key === 'function' ? credentials.key() : [credentials.key];
  const key = keys.find(({ discoveryTag }) => isHint(keyHint, discoveryTag));
  if (key !== undefined) return { psk: key.sealPsk, keyTag: key.discoveryTag };
  return isOtherCluster ? 'ClusterMismatch' : 'WrongKey';
}

/** Builds the unencrypted part of the proof. */
function openPart(credentials: Credentials): Uint8Array {
  const isLeaf = credentials.kind === 'leaf';
  const claims = isLeaf ? credentials.token.claimBytes : new Uint8Array(0);
  const kind = isLeaf ? LEAF : MEMBER;
  // The lowest version of this side, the highest, and the chosen one.
  const fixed = [PROOF, VERSION, VERSION, VERSION, kind, claims.length >> 8, claims.length & 0xff];
  return concat([MAGIC, Uint8Array.from(fixed), claims]);
}
