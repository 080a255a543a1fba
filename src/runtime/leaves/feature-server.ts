/**
 * Serves one kind of feature connection on a member. Such connections arrive at the sync URL, pass the same origin
 * check and handshake as a sync link, and never reach the replica. Users share the limit on their number.
 *
 * The feature supplies a *session* for each connection. The session checks the leaf's token with `refusalOf` as it goes,
 * so that a connection cannot outlive its rights.
 */
import type { HearsayError } from '../../../crdts/errors/error.ts';
import { type Claim, FairShare, userOf } from '../../core/cluster/fair-share.ts';
import type { Grant } from '../../core/cluster/grants.ts';
import { idle, type Timer } from '../../platform/system/timers.ts';
import type { Connection } from '../../platform/transport/contract.ts';
import type { Keyring } from '../keys/keyring.ts';
import type { Logger } from '../node/logger.ts';
import type { Node } from '../node/node.ts';
import { LeafAdmission } from './leaf-admission.ts';

export interface FeatureSession {
  /** Since when the leaf has had no use for the connection, by `performance.now`. Such a session gives way to a new one. */
  readonly idleSinceMs?: number | undefined;
  /** Called every `checkMs`. */
  check?(): void;
  /** Idempotent. */
  close(code: string, reason: string): void;
}

export interface SessionKind {
  readonly connectionsMax: number;
  /** The reason with which a connection over the limit is closed. */
  readonly tooMany: string;
  /** If set, one timer checks all sessions at this interval. It runs only while there are any. */
  readonly checkMs?: number;
  /**
   * Takes ownership of an admitted connection. `grant` is undefined if the leaf needed no token. The session counts
   * against the limit until it calls `ended`, which it must not do before this returns.
   */
  open(connection: Connection, grant: Grant | undefined, ended: () => void): FeatureSession;
}

export class FeatureServer {
  readonly #kind: SessionKind;
  readonly #admission: LeafAdmission;
  readonly #room: FairShare;
  readonly #sessions = new Map<FeatureSession, Claim>();
  #timer: Timer | undefined;

  constructor(node: Node, keyring: Keyring | null, logger: Logger, kind: SessionKind) {
    this.#kind = kind;
    this.#room = new FairShare(kind.connectionsMax);
    this.#admission = new LeafAdmission(node, keyring, logger, (connection, grant) => this.serve(connection, grant));
  }

  /** Takes ownership of the connection. */
  accept(connection: Connection): void {
    this.#admission.accept(connection);
  }

  /** Returns an error if the token has expired or was revoked. */
  refusalOf(grant: Grant): HearsayError | undefined {
    return this.#admission.refusalOf(grant);
  }

  close(): void {
    this.#admission.close();
    for (const session of this.#sessions.keys()) session.close('Closing', 'This node is shutting down.');
  }

  /** Takes ownership of a connection that has been admitted. */
  protected serve(connection: Connection, grant: Grant | undefined): void {
    const { tooMany, checkMs } = this.#kind;
    if (this.#room.used >= this.#room.limit) this.#closeLongestIdle();
    const claim = this.#room.claim(userOf(grant), () => session.close('Refused', tooMany));
    if (!claim.take()) return connection.close('Refused', tooMany);
    const session: FeatureSession = this.#kind.open(connection, grant, () => {
      this.#sessions.delete(session);
      claim.release();
      if (this.#sessions.size > 0) return;
      clearInterval(this.#timer);
      this.#timer = undefined;
    });
    this.#sessions.set(session, claim);
    if (checkMs === undefined) return;
    this.#timer ??= idle(setInterval(() => this.#sessions.forEach((_, each) => each.check?.()), checkMs));
  }

  #closeLongestIdle(): void {
    let longest: FeatureSession | undefined;
    for (const session of this.#sessions.keys())
      if ((session.idleSinceMs ?? Infinity) < (longest?.idleSinceMs ?? Infinity)) longest = session;
    if (longest === undefined) return;
    // The room is needed now, and the session ends only when the leaf has answered the close.
    this.#sessions.get(longest)?.release();
    longest.close('Refused', this.#kind.tooMany);
  }
}
