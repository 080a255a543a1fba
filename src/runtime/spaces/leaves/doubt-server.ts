/**
 * Tells devices that a `reauthorize` or a deletion may have taken a space away, so that they ask which
 * (lost-spaces-server.ts). A closed space has no connection that would end. Each device keeps one silent channel open.
 */
import type { Grant } from '../../../core/cluster/grants.ts';
import { grantIn } from '../../../core/cluster/space-grants.ts';
import { ASK_AGAIN } from '../../../core/protocol/lost-spaces.ts';
import type { Connection } from '../../../platform/transport/contract.ts';
import { FeatureServer } from '../../leaves/feature-server.ts';
import type { Node } from '../../node/node.ts';
import type { Config } from '../../options/options.ts';
import type { SpaceRights } from '../rights/space-rights.ts';
import { CONNECTIONS_DEFAULT } from './server.ts';

export function doubtServer(node: Node, rights: SpaceRights, config: Config): FeatureServer {
  const byUser = new Map<string | undefined, Map<Connection, Grant | null>>();
  rights.onDoubt = (user) =>
    // The call comes from within the replica, so the channels are closed only after it has returned.
    queueMicrotask(() => {
      for (const channel of byUser.get(user)?.keys() ?? [])
        channel.close(ASK_AGAIN, "The user's rights may have changed.");
    });
  rights.onSpacesDoubt = (spaces) =>
    queueMicrotask(() => {
      for (const channels of byUser.values())
        for (const [channel, grant] of channels)
          if (grant === null || spaces.some((space) => grantIn(grant, space) !== null))
            channel.close(ASK_AGAIN, 'A space may have been deleted.');
    });
  return new FeatureServer(node, config.keyring, config.logger, {
    connectionsMax: config.listen?.connectionsMax ?? CONNECTIONS_DEFAULT,
    tooMany: 'Too many leaves are waiting for changes of their rights.',
    open: (channel, grant, ended) => {
      const channels = byUser.get(grant?.user) ?? new Map<Connection, Grant | null>();
      byUser.set(grant?.user, channels.set(channel, grant ?? null));
      channel.onMessage = () => channel.close('Malformed', 'This channel carries no messages.');
      channel.onClose = () => {
        channels.delete(channel);
        if (channels.size === 0) byUser.delete(grant?.user);
        ended();
      };
      return channel;
    },
  });
}
