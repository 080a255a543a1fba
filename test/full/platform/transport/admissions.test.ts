/** A crowd of new connections is served in order, a few per turn of the event loop. */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { PassThrough } from 'node:stream';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { Admissions } from '../../../../src/platform/transport/admissions.ts';
import { SUBPROTOCOL, SYNC_PATH } from '../../../../src/platform/transport/contract.ts';
import type { SyncServerOptions } from '../../../../src/platform/transport/ws.ts';
import { until } from '../../../support/stores.ts';
import { type Listening, startServer } from '../../../support/network/sync-server.ts';

const CROWD = 200;

const UPGRADE =
  `GET ${SYNC_PATH} HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n` +
  `Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: ${'A'.repeat(22)}==\r\nSec-WebSocket-Protocol: ${SUBPROTOCOL}\r\n\r\n`;

/** A binary WebSocket message of one byte, masked with zeros. */
const frameOf = (byte: number): Buffer => Buffer.from([0x82, 0x81, 0, 0, 0, 0, byte]);

/** A server that has accepted `CROWD` sockets, on which nothing was sent yet. */
async function crowded(options: Partial<SyncServerOptions>): Promise<Listening & { clients: Socket[] }> {
  const listening = await startServer(options);
  const clients: Socket[] = [];
  onTestFinished(() => {
    for (const client of clients) client.destroy();
    return listening.close();
  });
  while (clients.length < CROWD) {
    const client = connect(listening.port, '127.0.0.1').on('error', () => {});
    clients.push(client.resume());
    await Promise.all([once(client, 'connect'), once(listening.server, 'connection')]);
  }
  return { ...listening, clients };
}

/** Waits until `count` has reached `total`. Returns the most that it grew in one turn. */
async function mostInATurn(count: () => number, total: number): Promise<number> {
  let most = 0;
  for (let before = count(); before < total; before = count()) {
    await nextTurn();
    most = Math.max(most, count() - before);
  }
  return most;
}

test('upgrades and first messages that arrive together take several turns, and no message is lost', async () => {
  const received: number[][] = [];
  const { clients } = await crowded({
    accept: (connection) => {
      const bytes: number[] = [];
      received.push(bytes);
      connection.onMessage = (message) => bytes.push(...message);
    },
  });
  for (const client of clients) client.write(UPGRADE);
  // Between two looks, the queue may use the rest of one turn's allowance and all of the next.
  expect(await mostInATurn(() => received.length, CROWD)).toBeLessThanOrEqual(64);
  for (const client of clients) client.write(frameOf(1));
  const counted = mostInATurn(() => received.filter(({ length }) => length > 0).length, CROWD);
  await nextTurn();
  for (const client of clients) client.end(frameOf(2));
  expect(await counted).toBeLessThanOrEqual(64);
  await until(() => received.every(({ length }) => length === 2));
  expect(new Set(received.map(String))).toEqual(new Set(['1,2']));
});

test('upgrades that wait count toward the connection limit', async () => {
  const { clients, sync, accepted } = await crowded({ connectionsMax: 150 });
  for (const client of clients) client.write(UPGRADE);
  await until(() => accepted.length + sync.refused.tooMany === CROWD);
  expect([accepted.length, sync.refused.tooMany]).toEqual([150, 50]);
});

test('sockets are admitted in order, one that fails is skipped, and closing destroys the rest', async () => {
  const admissions = new Admissions();
  const admitted: number[] = [];
  const sockets = Array.from({ length: 100 }, () => new PassThrough());
  sockets.forEach((socket, i) => admissions.add(socket, () => admitted.push(i)));
  expect([admitted.length, admissions.size]).toEqual([32, 68]);
  sockets[40]?.destroy(new Error('reset while waiting'));
  await nextTurn();
  expect(admitted).toEqual([...Array(65).keys()].filter((i) => i !== 40));
  admissions.close();
  await nextTurn();
  expect(admitted).toHaveLength(64);
  expect(sockets.map(({ destroyed }) => destroyed)).toEqual(sockets.map((_, i) => !admitted.includes(i)));
});
