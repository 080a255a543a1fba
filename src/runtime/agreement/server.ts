/**
 * Serves the agreement connections of leaves on a member (src/core/protocol/agreement-leaf.ts). They arrive at the sync URL,
 * pass the same origin check and handshake as a sync link, and never reach the replica. One timer checks all of them,
 * and runs only while there are any.
 */
import type { ClusterKey } from '../../platform/auth/key.ts';
import { FairShare, userOf } from '../../core/cluster/fair-share.ts';
import type { Grant } from '../../core/cluster/grants.ts';
import type { Gateway } from '../coordination/gateway.ts';
import { AGREEMENT_QUERY } from '../../core/protocol/agreement-leaf.ts';
import { idle, type Timer } from '../../platform/system/timers.ts';
import type { Connection } from '../../platform/transport/contract.ts';
import { AgreementSession, memberLimits, type SessionParts } from './session.ts';
import { LeafAdmission } from '../leaves/leaf-admission.ts';
import type { Logger } from '../node/logger.ts';
import type { Node } from '../node/node.ts';

/** Each tab has its own connection. */
const CONNECTIONS_MAX = 8_192;
/** Idle connections learn within this time that their token has ended. */
const CHECK_MS = 5_000;

/** Whether the URL of a WebSocket request asks for an agreement connection. */
export const asksForAgreement = (url = ''): boolean => new URLSearchParams(url.split('?', 2)[1]).has(AGREEMENT_QUERY);

export class AgreementServer {
  readonly #parts: SessionParts;
  readonly #admission: LeafAdmission;
  readonly #sessions = new Set<AgreementSession>();
  readonly #room = new FairShare(CONNECTIONS_MAX);
  #timer: Timer | undefined;

  constructor(node: Node, gateway: Gateway, key: ClusterKey | null, logger: Logger) {
    this.#parts = {
      node,
      gateway,
      logger,
      limits: memberLimits(),
      nowMs: () => performance.now(),
      refusalOf: (grant) => this.#admission.refusalOf(grant),
    };
    this.#admission = new LeafAdmission(node, key, logger, (connection, grant) => this.#serve(connection, grant));
  }

  /** Takes ownership of the connection. */
  accept(connection: Connection): void {
    this.#admission.accept(connection);
  }

  close(): void {
    this.#admission.close();
    for (const session of this.#sessions) session.close('Closing', 'This node is shutting down.');
  }

  #serve(connection: Connection, grant: Grant | undefined): void {
    const refusal = ['Refused', 'Too many agreement connections.'] as const;
    const claim = this.#room.claim(userOf(grant), () => session.close(...refusal));
    if (!claim.take()) return connection.close(...refusal);
    const session: AgreementSession = new AgreementSession(connection, grant, this.#parts, () => {
      this.#sessions.delete(session);
      claim.release();
      if (this.#sessions.size > 0) return;
      clearInterval(this.#timer);
      this.#timer = undefined;
    });
    this.#sessions.add(session);
    this.#timer ??= idle(setInterval(() => this.#sessions.forEach((each) => each.check()), CHECK_MS));
  }
}
