/** Accepts the file connections of leaves on a member, from its port and from members that relay them. session.ts serves each. */
import { FairShare, userOf } from '../../core/cluster/fair-share.ts';
import type { Channel } from '../../core/spaces/contract.ts';
import type { Connection } from '../../platform/transport/contract.ts';
import { FeatureServer } from '../leaves/feature-server.ts';
import type { Keyring } from '../keys/keyring.ts';
import type { Logger } from '../node/logger.ts';
import type { Node } from '../node/node.ts';
import { decodeVisitor } from '../spaces/leaves/relay.ts';
import type { FileContents } from './contents.ts';
import type { FilesInSpaces } from './in-spaces.ts';
import { FileSession } from './session.ts';

/** Each connection holds about 1 MiB at most, besides its extra requests. An idle one gives way to a new one. */
const CONNECTIONS_MAX = 256;
/**
 * The unanswered requests beyond `REQUESTS_MAX` per connection, for all connections together: 64 MiB. Most of a wide window
 * is on the network, where it does not count.
 */
const EXTRA_REQUESTS_MAX = 1_024;

export interface FileServerParts {
  readonly node: Node;
  /** Those of the default space. */
  readonly contents: FileContents;
  readonly spaces: () => FilesInSpaces;
  readonly keyring: Keyring | null;
  readonly logger: Logger;
}

export class FileServer extends FeatureServer {
  /** The space that each relayed leaf has named. */
  readonly #relayed = new WeakMap<Connection, string>();

  constructor(parts: FileServerParts) {
    const extraRequests = new FairShare(EXTRA_REQUESTS_MAX);
    super(parts.node, parts.keyring, parts.logger, {
      connectionsMax: CONNECTIONS_MAX,
      tooMany: 'Too many file transfers.',
      open: (connection, grant, ended) =>
        new FileSession(
          {
            ...parts,
            connection,
            ended,
            extraRequests: extraRequests.claim(userOf(grant)),
            refusalOf: (token) => this.refusalOf(token),
          },
          grant,
          this.#relayed.get(connection),
        ),
    });
  }

  /** Takes ownership of a tunnel from a member that has admitted the leaf, and has found its rights in the space. */
  acceptRelayed(tunnel: Channel, header: Uint8Array): void {
    const visitor = decodeVisitor(header);
    if (visitor === null) return tunnel.close('Malformed', 'The relay sent an invalid description of a leaf.');
    this.#relayed.set(tunnel, visitor.space);
    this.serve(tunnel, visitor.proof?.grant);
  }
}
