/** The transports: the contract for each, invalid connections to a port, and the redial backoff. */
import { once } from 'node:events';
import { createServer, type IncomingMessage } from 'node:http';
import { type AddressInfo, connect as connectTcp, createServer as createTcpServer, type Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { dialSocket } from '../../../../src/browser/platform/socket.ts';
import { memoryNetwork } from '../../../support/network/memory-transport.ts';
import {
  ended,
  STABLE_MS,
  NEVER_DIALLED,
  opened,
  REDIAL_CAP_MS,
  REDIAL_MAX_MS,
  REDIAL_MIN_MS,
} from '../../../../src/platform/transport/redial.ts';
import { dialWebSocket, type SyncServerOptions } from '../../../../src/platform/transport/ws.ts';
import { syncUrl, syncUrls } from '../../../../src/platform/transport/sync-url.ts';
import { listen, type Listening, overWs, startServer } from '../../../support/network/sync-server.ts';
import { type OpenTransport, Probe, transportContract } from '../../../support/network/transport.contract.ts';

const undo: (() => unknown)[] = [];
afterEach(async () => {
  for (const step of undo.splice(0).toReversed()) await step();
});

async function tracked(options: Partial<SyncServerOptions> = {}): Promise<Listening> {
  const listening = await startServer(options);
  undo.push(() => listening.close());
  return listening;
}

const overMemory: OpenTransport = async (accept) => {
  const network = memoryNetwork();
  const { url } = network.listen(accept);
  return { dial: network.dial, url, deadUrl: 'memory://nobody', stall: () => {}, close: async () => {} };
};

/** As a page has it; `ws` brings the same class, for Node. */
const overPage: OpenTransport = async (accept) => ({ ...(await overWs(accept)), dial: dialSocket });

beforeAll(() => vi.stubGlobal('WebSocket', WebSocket));
afterAll(() => vi.unstubAllGlobals());

transportContract('ws', overWs);
transportContract('a page', overPage);
// Nothing has to be stalled there: no message is taken before the sender returns to the event loop.
transportContract('memory', overMemory);

/** Everything a raw connection answers until it is closed. */
async function converse(port: number, said: string | Uint8Array): Promise<string> {
  const socket = connectTcp(port, '127.0.0.1');
  let heard = '';
  socket.on('data', (data) => (heard += data.toString('latin1')));
  socket.on('error', () => {});
  socket.write(said);
  await new Promise((resolve) => socket.once('close', resolve));
  return heard;
}

const upgradeRequest = (headers: string, path = '/v1/sync'): string =>
  `GET ${path} HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n` +
  `Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n${headers}\r\n`;

const OURS = 'Sec-WebSocket-Protocol: hearsay.1\r\n';

async function dialled(url: string): Promise<Probe> {
  return new Promise((resolve, reject) => dialWebSocket(url, (connection) => resolve(new Probe(connection)), reject));
}

async function dialFailure(url: string, handshakeTimeoutMs?: number): Promise<Error> {
  return new Promise((resolve, reject) => {
    dialWebSocket(url, () => reject(new Error('opened')), resolve, { handshakeTimeoutMs });
  });
}

test.each([
  ['quick messages of one read are sent together', 0, true],
  ['slow messages do not wait for the rest of the read', 5, false],
])('the answers to %s', async (_, handlingMs, isHeld) => {
  const { port, accepted } = await tracked();
  const socket = connectTcp(port, '127.0.0.1').on('error', () => {});
  undo.push(() => socket.destroy());
  socket.write(upgradeRequest(OURS));
  await once(socket, 'data');
  let nowMs = 0;
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => nowMs);
  undo.push(() => clock.mockRestore());
  const connection = accepted[0]!;
  const held: boolean[] = [];
  connection.onMessage = (bytes) => {
    held.push(connection.bufferedBytes > 0);
    nowMs += handlingMs;
    connection.send(bytes);
  };
  const message = [0x82, 0x80 + 1, 0, 0, 0, 0, 7];
  socket.write(Uint8Array.of(...message, ...message));
  await once(socket, 'data');
  expect(held).toEqual([false, isHeld]);
});

describe('bytes of an unfinished message', () => {
  test('are reported by the listening side, and pings are not', async () => {
    const { port, accepted } = await tracked();
    const socket = connectTcp(port, '127.0.0.1').on('error', () => {});
    undo.push(() => socket.destroy());
    socket.write(upgradeRequest(OURS));
    await once(socket, 'data');
    const onProgress = vi.fn();
    Object.assign(accepted[0] as object, { onProgress });
    socket.write(Uint8Array.of(0x89, 0x80, 0, 0, 0, 0));
    await once(socket, 'data');
    expect(onProgress).not.toHaveBeenCalled();
    // One of the 100 bytes of a masked binary message.
    await new Promise((resolve) => {
      onProgress.mockImplementation(resolve);
      socket.write(Uint8Array.of(0x82, 0x80 + 100, 0, 0, 0, 0, 7));
    });
    expect(onProgress).toHaveBeenCalledOnce();
  });

  test('are reported by the dialling side', async () => {
    const { server, url } = await tracked();
    const connected = once(server, 'connection');
    const onProgress = vi.fn();
    await new Promise((resolve, reject) =>
      dialWebSocket(url, (connection) => resolve(Object.assign(connection, { onProgress })), reject),
    );
    const [socket] = await connected;
    socket.write(Uint8Array.of(0x82, 100, 7));
    await vi.waitFor(() => expect(onProgress).toHaveBeenCalledOnce(), 20_000);
  });
});

describe('a sync server', () => {
  test.each([
    ['garbage', `\x16\x03\x01 no http at all\r\n\r\n`, '400 Bad Request'],
    ['handshake', upgradeRequest(OURS, '/v1/other'), '404 Not Found'],
    ['handshake', upgradeRequest(OURS, '//'), '404 Not Found'],
    ['handshake', upgradeRequest(OURS).replace('dGhlIHNhbXBsZSBub25jZQ==', 'short'), '400 Bad Request'],
    ['handshake', upgradeRequest(OURS).replace('Upgrade: websocket', 'Upgrade: h2c'), '400 Bad Request'],
    ['subprotocol', upgradeRequest(''), '400 Bad Request'],
    ['subprotocol', upgradeRequest('Sec-WebSocket-Protocol: hearsay.2, chat\r\n'), '400 Bad Request'],
  ] as const)('refuses and counts as %s: %j', async (refusal, said, status) => {
    const { port, sync, accepted } = await tracked();
    expect(await converse(port, said)).toContain(`HTTP/1.1 ${status}\r\n`);
    expect(sync.refused[refusal]).toBe(1);
    expect(accepted).toEqual([]);
  });

  test("refuses a connection that fails the origin check, with the check's message", async () => {
    const refusalOf = ({ headers }: IncomingMessage) =>
      headers['sec-fetch-site'] === undefined ? undefined : `not from ${headers['sec-fetch-site']}`;
    const { port, sync, url } = await tracked({ refusalOf });
    const answer = await converse(port, upgradeRequest(`${OURS}Sec-Fetch-Site: cross-site\r\n`));
    expect(answer).toContain('403 Forbidden');
    expect(answer).toContain('not from cross-site');
    expect(sync.refused.origin).toBe(1);
    await dialled(url);
  });

  test.each([
    ['origin', '/v1/sync', ['hearsay.1'], 'OriginForbidden: not from https://evil.example'],
    ['origin', '/v1/sync', [], 'OriginForbidden: not from https://evil.example'],
    [
      'subprotocol',
      '/v1/sync',
      ['hearsay.2', 'chat'],
      'VersionMismatch: This node requires the sub-protocol hearsay.1.',
    ],
    ['handshake', '/elsewhere', ['hearsay.1'], 'RouteUnknown: WebSockets are accepted only at /v1/sync.'],
    ['tooMany', '/v1/sync', ['hearsay.1'], 'Refused: Too many connections.'],
  ] as const)('tells a web page why, and counts as %s: %s %j', async (refusal, path, protocols, reason) => {
    const refusalOf = ({ headers: { origin } }: IncomingMessage) =>
      refusal === 'origin' ? `not from ${origin}` : undefined;
    const connectionsMax = refusal === 'tooMany' ? 0 : 1;
    const { port, sync, accepted } = await tracked({ refusalOf, connectionsMax });
    const page = new WebSocket(`ws://127.0.0.1:${port}${path}`, [...protocols], { origin: 'https://evil.example' });
    page.on('message', () => expect.unreachable('a stranger is told nothing else'));
    const [status, text] = (await once(page, 'close')) as [number, Buffer];
    expect([status, String(text)]).toEqual([4000, reason]);
    expect(sync.refused).toMatchObject({ [refusal]: 1 });
    expect(sync.connectionCount).toBe(0);
    expect(accepted).toEqual([]);
  });

  test('a page whose handshake is broken is refused once', async () => {
    const { port, sync } = await tracked({ refusalOf: () => 'no' });
    const said = upgradeRequest(`${OURS}Origin: http://x\r\n`).replace('dGhlIHNhbXBsZSBub25jZQ==', 'short');
    expect(await converse(port, said)).toContain('400 Bad Request');
    expect(sync.refused).toMatchObject({ origin: 1, handshake: 0 });
  });

  test('does not wait at close for a refused page that stays connected', async () => {
    const { port, sync } = await tracked({ refusalOf: () => 'no' });
    const socket = connectTcp(port, '127.0.0.1');
    socket.write(upgradeRequest(`${OURS}Origin: http://x\r\n`));
    await once(socket, 'data');
    sync.close();
    await new Promise((resolve) => socket.on('error', () => {}).once('close', resolve));
  });

  test('selects its sub-protocol among several, and also serves plain requests', async () => {
    const { port, url, sync } = await tracked();
    const socket = new WebSocket(url, ['other', 'hearsay.1']);
    await new Promise((resolve) => socket.once('open', resolve));
    expect(socket.protocol).toBe('hearsay.1');
    expect(await (await fetch(`http://127.0.0.1:${port}/`)).text()).toBe('plain');
    expect(sync.connectionCount).toBe(1);
    socket.terminate();
  });

  test('refuses connections beyond its limit, and takes new ones when others have ended', async () => {
    const { url, sync, port, accepted } = await tracked({ connectionsMax: 2 });
    const [first] = [await dialled(url), await dialled(url)];
    const firstThere = new Probe(accepted[0]!);
    expect(await converse(port, upgradeRequest(OURS))).toContain('503 Service Unavailable');
    expect(sync.refused.tooMany).toBe(1);
    first.close();
    await firstThere.closed();
    await dialled(url);
  });

  test.each([
    ['text', (socket: WebSocket) => socket.send('{"hello":1}')],
    ['a message beyond the limit', (socket: WebSocket) => socket.send(new Uint8Array(70_000))],
    [
      'a fragmented message beyond the limit',
      (socket: WebSocket) => {
        for (let i = 0; i < 3; i++) socket.send(new Uint8Array(30_000), { fin: i === 2 });
      },
    ],
    [
      'a frame that breaks the rules',
      (socket: WebSocket) => {
        (socket as unknown as { _socket: Socket })._socket.write(Uint8Array.of(0xff, 0xff, 0xff, 0xff));
      },
    ],
  ])('ends a connection on %s, counts it, and keeps serving', async (_, misbehave) => {
    const { url, sync, accepted } = await tracked();
    const socket = new WebSocket(url, 'hearsay.1');
    await new Promise((resolve) => socket.once('open', resolve));
    const there = new Probe(accepted[0]!);
    misbehave(socket);
    await there.closed();
    socket.terminate();
    expect(there.messages).toEqual([]);
    expect(there.closes[0]?.code).toBe('BadMessage');
    expect(sync.refused.badMessage).toBe(1);
    await dialled(url);
  });

  test('a connection that is reset is lost, not an error', async () => {
    const { url, accepted } = await tracked();
    const socket = new WebSocket(url, 'hearsay.1');
    await new Promise((resolve) => socket.once('open', resolve));
    const there = new Probe(accepted[0]!);
    (socket as unknown as { _socket: Socket })._socket.resetAndDestroy();
    await there.closed();
    expect(there.closes[0]?.code).toBe('Lost');
  });

  test('a close frame in a foreign format counts as a lost connection, with its status', async () => {
    const { url, accepted } = await tracked();
    const socket = new WebSocket(url, 'hearsay.1');
    await new Promise((resolve) => socket.once('open', resolve));
    const there = new Probe(accepted[0]!);
    socket.close(1000, 'Goodbye: not ours');
    await there.closed();
    expect(there.closes).toEqual([{ code: 'Lost', reason: 'closed with status 1000: Goodbye: not ours' }]);
  });

  test('a reason that is too long is truncated at a character boundary', async () => {
    const { url, accepted } = await tracked();
    const here = await dialled(url);
    const there = new Probe(accepted[0]!);
    here.close('Long', '🦉'.repeat(100));
    await there.closed();
    expect(there.closes[0]).toEqual({ code: 'Long', reason: '🦉'.repeat(Math.floor((123 - 6) / 4)) });
  });

  test('closing it ends the remaining connections and refuses upgrades', async () => {
    const { url, sync } = await tracked();
    const here = await dialled(url);
    sync.close();
    sync.close();
    await here.closed();
    expect(here.closes[0]?.code).toBe('Lost');
    await dialFailure(url);
  });
});

test('a socket that closed before it was accepted reports that it has no address', async () => {
  const { server, accepted } = await tracked();
  const socket = new Duplex({ read() {}, write: (_chunk, _encoding, done) => done() });
  const headers = {
    upgrade: 'websocket',
    'sec-websocket-version': '13',
    'sec-websocket-key': 'dGhlIHNhbXBsZSBub25jZQ==',
    'sec-websocket-protocol': 'hearsay.1',
  };
  server.emit('upgrade', { method: 'GET', url: '/v1/sync', headers, socket }, socket, Buffer.alloc(0));
  expect(accepted.map(({ remote }) => remote)).toEqual(['a disconnected peer']);
});

describe('dialling', () => {
  test('a closed port, a plain web server and a server without our sub-protocol each fail with a reason', async () => {
    const { port, close } = await startServer();
    await close();
    expect(await dialFailure(`ws://127.0.0.1:${port}/v1/sync`)).toMatchObject({
      code: 'DialFailed',
      message: expect.stringContaining('ECONNREFUSED'),
    });
    const plain = createServer((_, response) => response.end('hello'));
    await listen(plain);
    undo.push(() => plain.close());
    const address = `127.0.0.1:${(plain.address() as AddressInfo).port}/`;
    expect((await dialFailure(`ws://${address}`)).message).toContain('200');
    expect((await dialFailure(`wss://${address}`)).message).toMatch(
      /^Cannot reach .*: the server does not use HTTPS\.$/,
    );
    const other = createServer();
    const { WebSocketServer } = await import('ws');
    const sockets = new WebSocketServer({ server: other, handleProtocols: () => false });
    await listen(other);
    undo.push(() => {
      for (const client of sockets.clients) client.terminate();
      other.close();
    });
    const failure = await dialFailure(`ws://127.0.0.1:${(other.address() as AddressInfo).port}/`);
    expect(failure.message).toMatch(/subprotocol/);
  });

  test('a dial times out if the peer accepts and then sends nothing, or trickles bytes', async () => {
    const sockets: Socket[] = [];
    const silent = createTcpServer((socket) => {
      sockets.push(socket);
      socket.on('error', () => {});
      const drip = setInterval(() => socket.write('H'), 10);
      socket.once('close', () => clearInterval(drip));
      drip.unref();
    });
    await listen(silent);
    undo.push(() => {
      for (const socket of sockets) socket.destroy();
      silent.close();
    });
    const failure = await dialFailure(`ws://127.0.0.1:${(silent.address() as AddressInfo).port}/`, 80);
    expect(failure.message).toMatch(/80 ms|Parse Error/);
  });

  test.each([
    ['http://host:7717', 'ws://host:7717/v1/sync'],
    ['https://host', 'wss://host/v1/sync'],
    ['ws://[::1]:7717/', 'ws://[::1]:7717/v1/sync'],
    ['wss://host/behind/a/proxy?x=1', 'wss://host/behind/a/proxy?x=1'],
    ['http://user:secret@host:1#part', 'ws://host:1/v1/sync'],
  ])('%s is dialled as %s', (text, url) => {
    expect(syncUrl(text)).toBe(url);
  });

  test.each([
    ['http://host/kv', ['ws://host/kv/v1/sync', 'ws://host/kv']],
    ['https://host/a/kv/?x=1', ['wss://host/a/kv/v1/sync?x=1', 'wss://host/a/kv/?x=1']],
    ['ws://host/kv', ['ws://host/kv', 'ws://host/kv/v1/sync']],
    ['http://host/kv/v1/sync', ['ws://host/kv/v1/sync']],
    ['http://host', ['ws://host/v1/sync']],
  ])('%s expands to %j', (text, urls) => {
    expect(syncUrls(text)).toEqual(urls);
  });

  test.each(['', 'host:7717', 'localhost', 'ftp://host', 'http://'])('%j is not a valid address', (text) => {
    expect(() => syncUrl(text)).toThrow(expect.objectContaining({ code: 'InvalidUrl' }));
  });
});

describe('redialling', () => {
  test('the backoff ceiling doubles from 250 ms to 30 s, with full jitter', () => {
    let redial = NEVER_DIALLED;
    const ceilings: number[] = [];
    for (let i = 0; i < 10; i++) {
      expect(ended(redial, 0, 0).delayMs).toBe(0);
      const next = ended(redial, 0, 1);
      ceilings.push(next.delayMs);
      redial = next.redial;
    }
    expect(ceilings).toEqual([250, 500, 1_000, 2_000, 4_000, 8_000, 16_000, 30_000, 30_000, 30_000]);
    expect([REDIAL_MIN_MS, REDIAL_MAX_MS]).toEqual([250, 30_000]);
  });

  test('on a LAN the backoff cap is lower, also after a permanent refusal', () => {
    const cap = REDIAL_CAP_MS.lan;
    expect(ended({ failures: 4, penalty: 4, openedMs: null }, 0, 1, '', cap).delayMs).toBe(4_000);
    expect(ended({ failures: 5, penalty: 5, openedMs: null }, 0, 1, '', cap).delayMs).toBe(5_000);
    expect(ended(NEVER_DIALLED, 0, 1, 'ClusterMismatch', cap).delayMs).toBe(5_000);
  });

  test('only a long-lived connection resets the backoff', () => {
    const afterFive = { failures: 5, penalty: 5, openedMs: null };
    const short = ended(opened(afterFive, 1_000), 1_000 + STABLE_MS - 1, 1);
    expect(short).toEqual({ redial: { failures: 6, penalty: 6, openedMs: null }, delayMs: 8_000 });
    const lasting = ended(opened(afterFive, 1_000), 1_000 + STABLE_MS, 1);
    expect(lasting).toEqual({ redial: { failures: 1, penalty: 1, openedMs: null }, delayMs: 250 });
  });

  test('a leaf that changes its prefixes repeatedly reconnects without backoff', () => {
    let redial = NEVER_DIALLED;
    for (let i = 0; i < 20; i++) {
      const next = ended(opened(redial, 1_000), 1_100, 1, 'PrefixesChanged');
      expect(next.delayMs).toBe(REDIAL_MIN_MS - 100);
      redial = next.redial;
    }
    expect(ended(opened(redial, 1_000), 2_000, 1, 'PrefixesChanged').delayMs).toBe(0);
  });

  test('retries never stop: the thousandth pause is as long as the tenth', () => {
    expect(ended({ failures: 100_000, penalty: 100_000, openedMs: null }, 0, 1).delayMs).toBe(REDIAL_MAX_MS);
  });
});
