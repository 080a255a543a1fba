import type { Proven } from '../../core/cluster/grants.ts';
import type { Connection } from '../../platform/transport/contract.ts';
import type { SealedConnection } from '../../platform/transport/sealed.ts';
import { hex } from '../../core/protocol/terms.ts';

/** Returns the id in the handshake of a channel's connection, which all spaces of a device share. */
export function storeNodeOf(connection: Connection): string | undefined {
  return 'storeNode' in connection ? hex(connection.storeNode as Uint8Array) : undefined;
}

/** Returns the authenticated identity of the peer, or undefined for an unencrypted connection. */
export function provenOf(connection: Connection): Proven | undefined {
  if (!('proven' in connection)) return undefined;
  const { proven } = connection as SealedConnection;
  const node = hex(proven.node);
  return proven.kind === 'member' ? { node, role: 'member' } : { node, role: 'leaf', grant: proven.claims };
}
