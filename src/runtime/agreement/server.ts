/** Serves the agreement connections of leaves on a member (src/core/protocol/agreement-leaf.ts). */
import { AGREEMENT_QUERY } from '../../core/protocol/agreement-leaf.ts';
import { AgreementSession, memberLimits, type SessionParts, type SessionSpaces } from './session.ts';
import { FeatureServer } from '../leaves/feature-server.ts';
import type { Keyring } from '../keys/keyring.ts';
import type { Logger } from '../node/logger.ts';
import type { Node } from '../node/node.ts';

/** Each tab has its own connection. */
const CONNECTIONS_MAX = 8_192;
/** Idle connections learn within this time that their token has ended. */
const CHECK_MS = 5_000;

/** Whether the URL of a WebSocket request asks for an agreement connection. */
export const asksForAgreement = (url = ''): boolean => new URLSearchParams(url.split('?', 2)[1]).has(AGREEMENT_QUERY);

export class AgreementServer extends FeatureServer {
  constructor(node: Node, spaces: SessionSpaces, keyring: Keyring | null, logger: Logger) {
    const parts: Omit<SessionParts, 'gateway'> = {
      node,
      spaces,
      logger,
      limits: memberLimits(),
      nowMs: () => performance.now(),
      refusalOf: (grant) => this.refusalOf(grant),
    };
    super(node, keyring, logger, {
      connectionsMax: CONNECTIONS_MAX,
      tooMany: 'Too many agreement connections.',
      checkMs: CHECK_MS,
      open: (connection, grant, ended) =>
        new AgreementSession(connection, grant, { ...parts, gateway: spaces.gatewayIn(undefined, grant) }, ended),
    });
  }
}
