/**
 * Serves the agreement connections of leaves on a member (src/protocol/agreement-leaf.ts). They arrive at the sync URL,
 * pass the same origin check and handshake as a sync link, and never reach the replica. One timer checks all of them,
 * and runs only while there are any.
 */
import type { ClusterKey } from '../auth/key.ts';
import type { Grant } from '../cluster/grants.ts';
import type { Gateway } from '../coordination/gateway.ts';
import { AGREEMENT_QUERY } from '../protocol/agreement-leaf.ts';
import { idle, type Timer } from '../system/timers.ts';
import type { Connection } from '../transport/contract.ts';
import { AgreementSession, noUsage, type SessionParts } from './agreement-session.ts';
import { LeafAdmission } from './leaf-admission.ts';
import type { Logger } from './logger.ts';
import type { Node } from './node.ts';

const CONNECTIONS_MAX = 8_192;
/** Each tab has its own connection. A token without a user may be shared by any number of leaves. */
const USER_CONNECTIONS_MAX = 64;
/** Idle connections learn within this time that their token has ended. */
const CHECK_MS = 5_000;

/** Whether the URL of a WebSocket request asks for an agreement connection. */
export const asksForAgreement = (url = ''): boolean => new URLSearchParams(url.split('?', 2)[1]).has(AGREEMENT_QUERY);

export class AgreementServer {
  readonly #parts: SessionParts;
  readonly #admission: LeafAdmission;
  readonly #sessions = new Set<AgreementSession>();
  readonly #countsByUser = new Map<string, number>();
  #timer: Timer | undefined;

  constructor(node: Node, gateway: Gateway, key: ClusterKey | null, logger: Logger) {
    const usage = noUsage();
    this.#parts = {
      node,
      gateway,
      logger,
      usage,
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
    const user = grant?.user;
    if (this.#sessions.size >= CONNECTIONS_MAX || this.#countUser(user, 0) >= USER_CONNECTIONS_MAX) {
      return connection.close('Refused', 'Too many agreement connections.');
    }
    const session = new AgreementSession(connection, grant, this.#parts, () => {
      this.#sessions.delete(session);
      this.#countUser(user, -1);
      if (this.#sessions.size > 0) return;
      clearInterval(this.#timer);
      this.#timer = undefined;
    });
    this.#sessions.add(session);
    this.#countUser(user, 1);
    this.#timer ??= idle(setInterval(() => this.#sessions.forEach((each) => each.check()), CHECK_MS));
  }

  /** Adds `change` to the user's connections, and returns their number. */
  #countUser(user: string | undefined, change: number): number {
    if (user === undefined) return 0;
    const count = (this.#countsByUser.get(user) ?? 0) + change;
    if (count === 0) this.#countsByUser.delete(user);
    else this.#countsByUser.set(user, count);
    return count;
  }
}
