/**
 * Proof and seal: a `Connection` around a `Connection`, on which nobody is heard who has not proven the cluster key, or a
 * token, and nobody else can read, change, repeat, reorder or leave out a message.
 *
 *     listener                                                   dialer
 *        │ ── challenge: versions · nonce · two hints ──────────▶ │   the hints tell the honest that they are wrong here
 *        │ ◀─ proof: versions, version, member | leaf, claims ─── │
 *        │       · ephemeral key · sealed: its node id            │
 *        │ ── answer: ephemeral key · sealed: its id, verdict ──▶ │   the dialer is sure, and begins
 *        │ ◀─ confirmation: an empty frame ────────────────────── │   the listener is sure, and begins
 *        │ ◀════════════════ sealed frames ═════════════════════▶ │
 *
 * It is Noise NNpsk0 (noise.ts), with the challenge and the open part of the proof as its prologue. So the proof is bound to
 * this listener's nonce (a recorded one opens nowhere else), to both ranges of versions (none can be talked down), to what
 * the dialer says it is (a leaf's secret opens nothing that says "member"), and each side's words open only as that side's.
 *
 * What each side does is in its file: seal-dialer.ts, which web pages use too, and seal-listener.ts; afterwards sealed.ts.
 * Here is what Node makes of them.
 *
 * Known limits: a token's claims cross the wire in the open (TLS hides them); lengths and times of frames are not hidden;
 * who can change packets can end a connection, or keep one from being made, and pick the code that the log shows then.
 */
import type { HearsayError } from '../../crdts/error.ts';
import { nodePrimitives } from '../auth/node-primitives.ts';
import type { Connection, Dial, DialOnce } from './contract.ts';
import * as dialer from './seal-dialer.ts';
import type { SealedConnection } from './sealed.ts';

export type { Credentials, SealSelf } from './seal-dialer.ts';
export { SealListener, type SealListenerOptions } from './seal-listener.ts';
export { SEALED_MESSAGE_BYTES_MAX, type SealedConnection } from './sealed.ts';
export { unsealed } from './unsealed.ts';

export type SealDialOptions = Omit<dialer.SealDialOptions, 'primitives'>;

/** That of seal-dialer.ts, with Node's primitives. */
export const sealAsDialer = (
  connection: Connection,
  options: SealDialOptions,
  opened: (connection: SealedConnection) => void,
  refused: (error: HearsayError) => void,
): Dial => dialer.sealAsDialer(connection, { ...options, primitives: nodePrimitives }, opened, refused);

/** That of seal-dialer.ts, with Node's primitives. */
export const sealedDial = (dial: DialOnce, options: SealDialOptions): ReturnType<typeof dialer.sealedDial> =>
  dialer.sealedDial(dial, { ...options, primitives: nodePrimitives });
