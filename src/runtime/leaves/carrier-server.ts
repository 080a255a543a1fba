/** Accepts the connections that hold only channels (transport/carriers.ts). Their channels count like those of a link. */
import { CARRIER_QUERY, CARRIER_WINDOW_BYTES } from '../../platform/transport/channels.ts';
import type { Keyring } from '../keys/keyring.ts';
import type { Logger } from '../node/logger.ts';
import type { Node } from '../node/node.ts';
import type { ChannelServer } from './channel-server.ts';
import { FeatureServer } from './feature-server.ts';

/** A carrier is closed if its token has ended, or if two checks in a row find no channel. */
const CHECK_MS = 10_000;

/** Whether the URL of a WebSocket request asks for a carrier. */
export const asksForCarrier = (url = ''): boolean => new URLSearchParams(url.split('?', 2)[1]).has(CARRIER_QUERY);

export class CarrierServer extends FeatureServer {
  constructor(node: Node, server: ChannelServer, keyring: Keyring | null, logger: Logger) {
    super(node, keyring, logger, {
      connectionsMax: server.channelsMax,
      tooMany: 'Too many connections for the files and agreed keys of spaces.',
      checkMs: CHECK_MS,
      open: (connection, grant, ended) => {
        connection.onMessage = () => connection.close('Malformed', 'This connection carries only channels.');
        connection.onClose = ended;
        const channels = server.add(connection, CARRIER_WINDOW_BYTES);
        let wasUnused = false;
        return {
          check: () => {
            const refusal = grant && this.refusalOf(grant);
            if (refusal !== undefined) connection.close(refusal.code, refusal.message);
            else if (wasUnused && channels.count === 0) connection.close('Silence', 'No channel is open.');
            wasUnused = channels.count === 0;
          },
          close: (code, reason) => connection.close(code, reason),
        };
      },
    });
  }
}
