/**
 * The table (table.ts) as a Yjs map of maps, synced by y-websocket. comparisons/y-websocket.ts says how to install it.
 * The server and the clients keep it only in memory, and have no tokens, encryption or rules.
 */
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import type * as Ws from 'ws';
import type * as Yjs from 'yjs';
import { connectDocument, load, serverModule } from '../../comparisons/y-websocket.ts';
import type { Table, Task } from './table.ts';

const ROOM = 'tasks';

export async function serveYTable(): Promise<{ readonly port: number; readonly table: Table }> {
  const { WebSocketServer } = load('ws') as typeof Ws;
  const server = new WebSocketServer({ port: 0, host: '127.0.0.1' });
  server.on('connection', serverModule().setupWSConnection);
  await once(server, 'listening');
  const rows = rowsOf(serverModule().getYDoc(ROOM));
  const table = { ...rows, isConnected: () => server.clients.size > 0, synced: async () => {} };
  return { port: (server.address() as AddressInfo).port, table };
}

export function connectYTable(port: number): Table {
  const { doc, provider } = connectDocument(port, ROOM);
  return {
    ...rowsOf(doc),
    isConnected: () => provider.wsconnected,
    synced: () => new Promise<void>((resolve) => (provider.synced ? resolve() : provider.once('sync', resolve))),
  };
}

function rowsOf(doc: Yjs.Doc): Omit<Table, 'isConnected' | 'synced'> {
  const Y = load('yjs') as typeof Yjs;
  const rows = doc.getMap<Yjs.Map<unknown>>();
  const insert = (task: Task): void => void rows.set(task.id, new Y.Map(Object.entries(task)));
  const watch = (look: () => void): void => {
    rows.observeDeep(look);
    look();
  };
  return {
    insertTogether: async (tasks) => doc.transact(() => tasks.forEach(insert)),
    insert: async (task) => insert(task),
    setTitle: async (id, title) => rows.get(id)?.set('title', title),
    count: () => rows.size,
    watchTitle: (id, listener) => watch(() => listener(rows.get(id)?.get('title') as string | undefined)),
    watchCount: (listener) => watch(() => listener(rows.size)),
  };
}
