/**
 * Authentication and encryption, as a `Connection` that wraps a `Connection`. To *seal* data is to encrypt and
 * authenticate it. Before a peer can send messages, it must prove that it holds the cluster key or a token. No third
 * party can read, modify, replay, reorder or drop a message undetected.
 *
 *     listener                                                   dialer
 *        │ ── challenge: versions · nonce · two hints ──────────▶ │
 *        │ ◀─ proof: versions, version, member | leaf, claims ─── │
 *        │       · ephemeral key · sealed: its node id            │
 *        │ ── answer: ephemeral key · sealed: its id, outcome ──▶ │   the dialer has authenticated the listener
 *        │ ◀─ confirmation: an empty frame ────────────────────── │   the listener has authenticated the dialer
 *        │ ◀════════════════ sealed frames ═════════════════════▶ │
 *
 * `versions` is the range that a side supports, and `version` is the one chosen. The hints let the dialer notice early
 * that it has the wrong key or has reached the wrong cluster. `claims` is the public part of a leaf's token.
 *
 * The handshake is Noise NNpsk0 (noise.ts). The challenge and the unencrypted part of the proof form its *prologue*,
 * the bytes on which both sides must agree for the handshake to succeed. This binds the proof to the listener's nonce
 * (no replay), to both version ranges (no downgrade), and to the dialer's role (a leaf cannot pose as a member). Each
 * side's messages are valid only in their own direction (no reflection).
 *
 * seal-dialer.ts, which web pages also use, and seal-listener.ts implement the two sides. sealed.ts implements the
 * resulting connection. This file binds them to Node's primitives.
 *
 * Known limits: a token's claims are sent unencrypted unless TLS is used. Frame sizes and timing are visible. An
 * attacker who can modify packets can close or block a connection, and choose the error code that is logged.
 */
import type { HearsayError } from '../../../crdts/errors/error.ts';
import { nodePrimitives } from '../auth/node-primitives.ts';
import type { Connection, Dial, DialOnce } from './contract.ts';
import * as dialer from './seal-dialer.ts';
import type { SealedConnection } from './sealed.ts';

export type { Credentials, SealSelf } from './seal-dialer.ts';
export { SealListener, type SealListenerOptions } from './seal-listener.ts';
export { SEALED_MESSAGE_BYTES_MAX, type SealedConnection } from './sealed.ts';
export { unsealed } from './unsealed.ts';

export type SealDialOptions = Omit<dialer.SealDialOptions, 'primitives'>;

/** `sealAsDialer` of seal-dialer.ts, with Node's primitives. */
export const sealAsDialer = (
  connection: Connection,
  options: SealDialOptions,
  opened: (connection: SealedConnection) => void,
  refused: (error: HearsayError) => void,
): Dial => dialer.sealAsDialer(connection, { ...options, primitives: nodePrimitives }, opened, refused);

/** `sealedDial` of seal-dialer.ts, with Node's primitives. */
export const sealedDial = (dial: DialOnce, options: SealDialOptions): ReturnType<typeof dialer.sealedDial> =>
  dialer.sealedDial(dial, { ...options, primitives: nodePrimitives });
