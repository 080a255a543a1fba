/**
 * The listener's side of the handshake (seal.ts). It admits peers that prove that they hold the cluster key or a token
 * made with it.
 *
 * An unauthenticated peer can cause very little work. Until its proof is verified, the listener reads only lengths and
 * numbers at fixed offsets, keeps only 54 bytes and a timer, and computes only hashes (no X25519). At most
 * `halfOpenMax` handshakes run at once. A new one evicts the oldest of the address that has most, because a legitimate
 * handshake finishes quickly, while those of an attacker who floods the listener never finish.
 *
 * The listener does the same work for every token, even a forged one, so its response to a wrong secret reveals nothing
 * about a token id. It says that a token has expired or been revoked only after the peer has proven the token's secret,
 * and only in an encrypted message.
 */
import { concat } from '../../../crdts/encoding/bytes.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { pskOfClaims, refusalOf, type TokenCheck } from '../auth/issuer.ts';
import type { ClusterKey } from '../auth/key.ts';
import { nodePrimitives } from '../auth/node-primitives.ts';
import { CLAIMS_BYTES_MAX, decodeClaims } from '../auth/token.ts';
import { type Claim, FairShare, userOf } from '../../core/cluster/fair-share.ts';
import { OUTDATED_REASONS } from '../../core/protocol/messages.ts';
import { hostOf, TOO_MANY } from './connection-limit.ts';
import type { Connection } from './contract.ts';
import { Handshake, type HandshakeCode, SENT_CODES } from './handshake.ts';
import {
  ANSWER,
  CHALLENGE,
  CLAIMS_LENGTH_AT,
  HEAD_BYTES,
  hint,
  isPart,
  KIND_AT,
  LEAF,
  looksUnsealed,
  MAGIC,
  MEMBER,
  NO_HINT,
  NONCE_BYTES,
  PROOF,
  PROOF_OPEN_BYTES,
  PROOF_SEALED_BYTES,
  OUTCOMES,
  VERSION,
  VERSION_OUTDATED,
} from './handshake-messages.ts';
import { Responder } from './noise.ts';
import type { SealSelf } from './seal-dialer.ts';
import { type Proven, Sealed, type SealedConnection } from './sealed.ts';

/**
 * A higher limit lets a flood use more memory (about 2 kB each). A lower one evicts legitimate handshakes when
 * thousands of leaves reconnect at once.
 */
const HALF_OPEN_MAX = 4_096;

export interface SealListenerOptions {
  /** A function returns all accepted keys. The challenge hints at the first. */
  readonly key: ClusterKey | (() => readonly ClusterKey[]);
  readonly self: () => SealSelf;
  readonly isRevoked: TokenCheck['isRevoked'];
  /** Returns the wall-clock time, for token expiry. */
  readonly nowMs: () => number;
  /** Must set the connection's callbacks immediately. */
  readonly opened: (connection: SealedConnection) => void;
  /** Called with a `HandshakeCode` for each failed handshake, possibly from within `accept` or `close`. */
  readonly refused: (error: HearsayError) => void;
  /** Default 4,096. */
  readonly halfOpenMax?: number | undefined;
  /** Default 20,000. */
  readonly handshakeTimeoutMs?: number | undefined;
}

/** Authenticates incoming connections. */
export class SealListener {
  readonly #options: SealListenerOptions;
  readonly #halfOpen = new Map<Handshake, Claim>();
  readonly #room: FairShare;
  readonly #refused = new Map<HandshakeCode, number>();
  #openedCount = 0;

  constructor(options: SealListenerOptions) {
    this.#options = options;
    this.#room = new FairShare(options.halfOpenMax ?? HALF_OPEN_MAX);
  }

  get halfOpenCount(): number {
    return this.#halfOpen.size;
  }

  get openedCount(): number {
    return this.#openedCount;
  }

  /** The number of failed handshakes, by code. */
  get refusedCounts(): ReadonlyMap<HandshakeCode, number> {
    return this.#refused;
  }

  /** Takes ownership of the connection and starts the handshake. */
  accept(connection: Connection): void {
    const refused = (error: HearsayError, code: HandshakeCode): void => {
      this.#forget(handshake);
      this.#refused.set(code, (this.#refused.get(code) ?? 0) + 1);
      this.#options.refused(error);
    };
    const handshake = new Handshake(connection, refused, this.#options.handshakeTimeoutMs);
    const claim = this.#room.claim(hostOf(connection), () => handshake.refuse('Refused'));
    this.#halfOpen.set(handshake, claim);
    claim.add();
    this.#room.trim();
    const challenge = this.#challenge();
    handshake.send(challenge);
    handshake.expect((proof) => this.#proven(connection, handshake, challenge, proof));
  }

  /** Aborts the handshakes in progress. Sealed connections stay open. */
  close(): void {
    for (const handshake of [...this.#halfOpen.keys()]) handshake.refuse('Refused');
  }

  #forget(handshake: Handshake): void {
    this.#halfOpen.get(handshake)?.release();
    this.#halfOpen.delete(handshake);
  }

  #keys(): readonly ClusterKey[] {
    const { key } = this.#options;
    return typeof key === 'function' ? key() : [key];
  }

  /** Finds the key with which the proof was made. */
  #read(challenge: Uint8Array, open: Uint8Array, sealed: Uint8Array): [ClusterKey, Responder, Uint8Array] | undefined {
    for (const key of this.#keys()) {
      const psk = open[KIND_AT] === LEAF ? pskOfClaims(key, open.subarray(PROOF_OPEN_BYTES)) : key.sealPsk;
      const responder = new Responder(nodePrimitives, psk, concat([challenge, open]));
      const payload = responder.read(sealed);
      if (payload !== undefined) return [key, responder, payload];
    }
    return undefined;
  }

  #challenge(): Uint8Array {
    const { cluster } = this.#options.self();
    const nonce = nodePrimitives.randomBytes(NONCE_BYTES);
    const keyHint = hint(nodePrimitives, (this.#keys()[0] as ClusterKey).discoveryTag, nonce);
    const clusterHint = cluster.length === 0 ? NO_HINT : hint(nodePrimitives, cluster, nonce);
    return concat([MAGIC, Uint8Array.of(CHALLENGE, VERSION_OUTDATED, VERSION), nonce, keyHint, clusterHint]);
  }

  #proven(connection: Connection, handshake: Handshake, challenge: Uint8Array, proof: Uint8Array): void {
    const problem = problemWithProof(proof);
    if (problem !== undefined) return handshake.refuse(problem, SENT_CODES[problem]);
    const { self } = this.#options;
    const open = proof.subarray(0, -PROOF_SEALED_BYTES);
    const isLeaf = open[KIND_AT] === LEAF;
    const claimBytes = open.subarray(PROOF_OPEN_BYTES);
    const read = this.#read(challenge, open, proof.subarray(-PROOF_SEALED_BYTES));
    if (read === undefined) return handshake.refuse('WrongKey');
    const [key, responder, payload] = read;
    // From here on, the peer is known to hold the secret, and its proof is not a replay.
    const node = Uint8Array.from(payload);
    const proven = isLeaf ? this.#checkClaims(claimBytes, node) : ({ kind: 'member', node } as const);
    const isOutdated = open[KIND_AT - 1] === VERSION_OUTDATED;
    // A leaf that hears of a revoked token may erase its spaces.
    if (isOutdated && typeof proven === 'string') return handshake.refuse('VersionMismatch');
    const outcome = typeof proven === 'string' ? proven : 'Welcome';
    const answer = responder.write(concat([self().node, Uint8Array.of(OUTCOMES.indexOf(outcome))]));
    if (answer === undefined) return handshake.refuse('Malformed');
    handshake.send(concat([MAGIC, Uint8Array.of(ANSWER), answer.message]));
    if (typeof proven === 'string') return handshake.refuse(proven, 'Refused');
    handshake.expect((confirmation) => {
      if (answer.keys.opener.open(confirmation)?.length !== 0) return handshake.refuse('WrongKey');
      handshake.finish();
      this.#forget(handshake);
      const sealed = new Sealed(connection, answer.keys, proven, key.discoveryTag);
      if (connection.checkVersion?.(sealed, isOutdated) === false) return;
      if (isOutdated) return sealed.close('VersionMismatch', OUTDATED_REASONS[proven.kind]);
      const refuse = (): void => sealed.close(...TOO_MANY);
      if (connection.admit?.(proven.kind === 'leaf' ? userOf(proven.claims) : null, refuse) === false) return refuse();
      this.#openedCount++;
      this.#options.opened(sealed);
    });
  }

  /** Checks the claims of a token whose secret has been proven. */
  #checkClaims(claimBytes: Uint8Array, node: Uint8Array): Proven | Exclude<(typeof OUTCOMES)[number], 'Welcome'> {
    const { isRevoked, nowMs } = this.#options;
    try {
      const claims = decodeClaims(claimBytes);
      const refusal = refusalOf(claims, { isRevoked, nowMs: nowMs() });
      if (refusal === undefined) return { kind: 'leaf', node, claims };
      return refusal.code === 'TokenRevoked' ? 'TokenRevoked' : 'TokenExpired';
    } catch (error) {
      if (error instanceof HearsayError) return 'InvalidToken';
      throw error;
    }
  }
}

function problemWithProof(bytes: Uint8Array): HandshakeCode | undefined {
  if (!isPart(bytes, PROOF)) return looksUnsealed(bytes) ? 'KeyUnexpected' : 'Malformed';
  const [versionMin = 0, versionMax = 0, version, kind] = bytes.subarray(HEAD_BYTES);
  const ours = Math.min(versionMax, VERSION);
  if (ours < Math.max(versionMin, VERSION_OUTDATED)) return 'VersionMismatch';
  const claimBytes = bytes.length - PROOF_OPEN_BYTES - PROOF_SEALED_BYTES;
  const [high = 0, low = 0] = bytes.subarray(CLAIMS_LENGTH_AT);
  const isWhole = claimBytes === high * 256 + low;
  const isKind = (kind === MEMBER && claimBytes === 0) || (kind === LEAF && claimBytes <= CLAIMS_BYTES_MAX);
  return version === ours && isWhole && isKind ? undefined : 'Malformed';
}
