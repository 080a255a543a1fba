/**
 * y-websocket's server with y-leveldb, and its clients, as the reference of the groups `leaves` and `distant`. They are
 * not dependencies of this project. Install them beside the other references (references.ts):
 *
 *     npm install --prefix .hearsay-references ws yjs y-leveldb y-websocket y-websocket-server@npm:y-websocket@2.1.0
 */
import { once } from 'node:events';
import { createRequire } from 'node:module';
import type { AddressInfo } from 'node:net';
import { resolve } from 'node:path';
import type * as Ws from 'ws';
import type * as Yjs from 'yjs';
import { REFERENCES_DIR } from '../harness/references.ts';

/** A server, and clients that each hold one *room*: a key prefix or a document. */
export interface System {
  /** Returns the port. 0 asks for any free one. */
  readonly serve: (dir: string, port: number) => Promise<number>;
  /** Reads a key on the server. */
  readonly read: (room: string, key: string) => unknown;
  readonly connect: (port: number, room: string) => Promise<Client>;
}

export interface Client {
  readonly set: (key: string, value: string) => void;
  readonly get: (key: string) => unknown;
  readonly isSynced: () => boolean;
}

interface ServerModule {
  readonly setupWSConnection: () => void;
  readonly docs: ReadonlyMap<string, Yjs.Doc>;
  readonly getYDoc: (room: string) => Yjs.Doc;
}

interface Provider {
  readonly synced: boolean;
  readonly wsconnected: boolean;
  readonly awareness: { setLocalState(state: null): void };
  once(event: 'sync', listener: () => void): void;
}

interface ClientModule {
  readonly WebsocketProvider: new (url: string, room: string, doc: Yjs.Doc, options: object) => Provider;
}

const SERVER = 'y-websocket-server/bin/utils';
/** A client reconnects after 30 s without a message, and these clients share no presence. */
const RESYNC_MS = 20_000;

export const load = createRequire(resolve(REFERENCES_DIR, 'package.json'));

export const serverModule = (): ServerModule => load(SERVER) as ServerModule;

export function hasYWebsocket(): boolean {
  try {
    for (const name of [SERVER, 'y-websocket', 'y-leveldb']) load.resolve(name);
    return true;
  } catch {
    return false;
  }
}

export const yWebsocket: System = {
  async serve(dir, port) {
    // The server reads this when it is loaded, and prints it.
    process.env['YPERSISTENCE'] = dir;
    console.info = () => {};
    const { WebSocketServer } = load('ws') as typeof Ws;
    const server = new WebSocketServer({ port, host: '127.0.0.1' });
    server.on('connection', serverModule().setupWSConnection);
    await once(server, 'listening');
    return (server.address() as AddressInfo).port;
  },

  read: (room, key) => serverModule().docs.get(room)?.getMap().get(key),

  async connect(port, room) {
    const { doc, provider } = connectDocument(port, room);
    const map = doc.getMap();
    return {
      set: (key, value) => void map.set(key, value),
      get: (key) => map.get(key),
      isSynced: () => provider.synced,
    };
  },
};

/** Starts a client with an empty document. */
export function connectDocument(port: number, room: string): { readonly doc: Yjs.Doc; readonly provider: Provider } {
  // Each client adds an exit listener, and expects a global WebSocket.
  process.setMaxListeners(0);
  Object.assign(globalThis, { WebSocket: load('ws') });
  const { Doc } = load('yjs') as typeof Yjs;
  const doc = new Doc();
  const options = { disableBc: true, resyncInterval: RESYNC_MS * (0.5 + Math.random() / 2) };
  const { WebsocketProvider } = load('y-websocket') as ClientModule;
  const provider = new WebsocketProvider(`ws://127.0.0.1:${port}`, room, doc, options);
  provider.awareness.setLocalState(null);
  return { doc, provider };
}
