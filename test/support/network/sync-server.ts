/** Sync servers for tests, each on a free local port. */
import { createServer, type Server } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import type { Connection } from '../../../src/platform/transport/contract.ts';
import {
  attachSyncServer,
  dialWebSocket,
  type SyncServer,
  type SyncServerOptions,
} from '../../../src/platform/transport/ws.ts';
import type { OpenTransport } from './transport.contract.ts';

export async function listen(server: { listen(port: number, host: string, done: () => void): unknown }): Promise<void> {
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
}

export interface Listening {
  readonly server: Server;
  readonly sync: SyncServer;
  readonly port: number;
  readonly url: string;
  readonly accepted: Connection[];
  readonly close: () => Promise<void>;
}

export async function startServer(options: Partial<SyncServerOptions> = {}): Promise<Listening> {
  const accepted: Connection[] = [];
  const server = createServer((_, response) => response.end('plain'));
  const sync = attachSyncServer(server, { accept: (connection) => accepted.push(connection), ...options });
  await listen(server);
  const { port } = server.address() as AddressInfo;
  const close = async (): Promise<void> => {
    sync.close();
    server.closeAllConnections();
    await new Promise((resolve) => server.close(resolve));
  };
  return { server, sync, port, url: `ws://127.0.0.1:${port}/v1/sync`, accepted, close };
}

export const overWs: OpenTransport = async (accept) => {
  const sockets = new Set<Socket>();
  const listening = await startServer({ accept });
  listening.server.on('connection', (socket) => sockets.add(socket));
  return {
    dial: dialWebSocket,
    url: listening.url,
    deadUrl: listening.url.replace('/v1/sync', '/elsewhere'),
    stall: () => {
      for (const socket of sockets) socket.pause();
    },
    close: () => listening.close(),
  };
};
