/**
 * Sets up files for a store on Node. A member stores, serves and frees contents. A leaf dials members for them, and in
 * the same way for agreement.
 */
import type { Token } from '../../../platform/auth/token.ts';
import { FileContents } from '../../../runtime/files/contents.ts';
import { FileServer } from '../../../runtime/files/server.ts';
import { FileSweeper } from '../../../runtime/files/sweeper.ts';
import type { Node } from '../../../runtime/node/node.ts';
import type { Config } from '../../../runtime/options/options.ts';
import { FILES_QUERY } from '../../../core/protocol/files.ts';
import type { DialOnce } from '../../../platform/transport/contract.ts';
import { type SealSelf, sealedDial } from '../../../platform/transport/seal.ts';
import { startLeafAgreement } from './leaf-agreement.ts';
import type { ObserverSlot } from '../space/context.ts';

/** Returns the server for file connections, or null on a leaf. It stops when the store closes. */
export function startFiles(slot: ObserverSlot, node: Node, config: Config, dialSocket: DialOnce): FileServer | null {
  const { role, key, pace, logger } = config;
  if (role === 'leaf') {
    const dial = async (self: () => SealSelf): Promise<DialOnce> =>
      dialAs(dialSocket, slot.signIn?.token ?? null, self);
    slot.files = { dial };
    startLeafAgreement(slot, node, dial);
    return null;
  }
  const contents = new FileContents(node);
  const sweeper = new FileSweeper(node, contents, pace, logger);
  const server = new FileServer(node, contents, key, logger);
  slot.files = { ask: (request, bytes) => contents.ask(request, bytes) };
  (slot.store as { on(name: 'closing', listener: () => void): unknown }).on('closing', () => {
    sweeper.stop();
    server.close();
  });
  return server;
}

function dialAs(dialSocket: DialOnce, token: Token | null, self: () => SealSelf): DialOnce {
  return token === null ? dialSocket : sealedDial(dialSocket, { credentials: { kind: 'leaf', token }, self });
}

/** Whether the URL of a WebSocket request asks for a file connection. */
export const asksForFiles = (url = ''): boolean => new URLSearchParams(url.split('?', 2)[1]).has(FILES_QUERY);
