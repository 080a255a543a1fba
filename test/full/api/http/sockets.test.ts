/** Watching over a WebSocket with a plain client: the events, refusals, and closing. */
import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { connect } from 'node:net';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { generateKey, open, type Store } from '../../../../src/index.ts';
import { ownerHeaders } from '../../../support/api/owner.ts';

let store: Store;
let base: string;
let owner: Record<string, string>;
beforeAll(async () => {
  store = await open({ storage: 'memory', key: generateKey(), alone: true, listen: { port: 0 } });
  base = (store.address ?? '').replace('http', 'ws');
  owner = await ownerHeaders(store.address ?? '');
});
afterAll(() => store.close());

const PROTOCOL = 'hearsay.watch.1';

interface Refusal {
  readonly status: number;
  // oxlint-disable-next-line typescript/no-explicit-any -- what is in an answer is what the tests are about
  readonly json: any;
}

/** Why the upgrade was refused. */
async function refusalOf(path: string, protocols: string[], headers: Record<string, string> = {}): Promise<Refusal> {
  const socket = new WebSocket(base + path, protocols, { headers });
  socket.on('error', () => {});
  const [, response] = (await once(socket, 'unexpected-response')) as [unknown, IncomingMessage];
  let text = '';
  for await (const chunk of response.setEncoding('utf8')) text += chunk as string;
  return { status: response.statusCode ?? 0, json: JSON.parse(text) };
}

/** Messages as they come. */
async function* messagesOf(socket: WebSocket): AsyncGenerator<Record<string, unknown>> {
  for await (const [data] of messages(socket)) yield JSON.parse(String(data)) as Record<string, unknown>;
}

async function* messages(socket: WebSocket): AsyncGenerator<unknown[]> {
  const waiting: unknown[][] = [];
  let wake = (): void => {};
  let isClosed = false;
  socket.on('message', (...all: unknown[]) => {
    waiting.push(all);
    wake();
  });
  socket.on('close', () => {
    isClosed = true;
    wake();
  });
  while (!isClosed || waiting.length > 0) {
    const next = waiting.shift();
    if (next !== undefined) yield next;
    else await new Promise<void>((resolve) => void (wake = resolve));
  }
}

async function take(source: AsyncGenerator<Record<string, unknown>>): Promise<Record<string, unknown>> {
  return (await source.next()).value as Record<string, unknown>;
}

describe('GET /v1/watch, upgraded', () => {
  test('sends the events of a watch, and selects its sub-protocol', async () => {
    const socket = new WebSocket(`${base}/v1/watch?prefix=t%3A&since=start`, [PROTOCOL], { headers: owner });
    const told = messagesOf(socket);
    expect(await take(told)).toMatchObject({ event: 'listing-begins', data: {} });
    expect(socket.protocol).toBe(PROTOCOL);
    const end = await take(told);
    expect(end).toEqual({ event: 'listing-ends', data: {}, id: expect.any(String) });
    await store.register('other').set(1);
    await store.set('t:tags').add(12n);
    expect(await take(told)).toEqual({
      event: 'change',
      data: { key: 't:tags', type: 'set', element: { $bigint: '12' }, isPresent: true },
      id: expect.any(String),
    });
    socket.close();
    await once(socket, 'close');
    // Behind the listing, with its id.
    const again = new WebSocket(`${base}/v1/watch?prefix=t%3A&since=${String(end['id'])}`, [PROTOCOL], {
      headers: owner,
    });
    expect(await take(messagesOf(again))).toMatchObject({ data: { key: 't:tags' } });
    again.terminate();
  });

  test('a bearer token may be passed in the sub-protocols', async () => {
    const token = await store.createToken({ name: 'w', mode: 'read', prefixes: ['t:'] });
    const socket = new WebSocket(`${base}/v1/watch?prefix=t%3A`, [PROTOCOL, `hearsay.bearer.${token}`]);
    await once(socket, 'open');
    expect(socket.protocol).toBe(PROTOCOL);
    socket.terminate();
  });

  test.each([
    ['/v1/watch?since=nonsense', [PROTOCOL], 'owner', 400, 'InvalidClock'],
    ['/v1/watch?nonsense=1', [PROTOCOL], 'owner', 400, 'InvalidRequest'],
    ['/v1/watch', ['something.else'], 'owner', 400, 'InvalidRequest'],
    ['/v1/watch', [PROTOCOL], { origin: 'https://evil.example' }, 403, 'ForeignPage'],
    ['/v1/watch', [PROTOCOL], {}, 401, 'TokenRequired'],
    ['/v1/watch', [PROTOCOL, 'hearsay.bearer.ht1_nonsense'], {}, 401, 'TokenRefused'],
    ['/v1/watch', [PROTOCOL], { authorization: 'Bearer ht1_nonsense' }, 401, 'TokenRefused'],
  ] as const)('%s with %j %j is refused with %i %s', async (path, protocols, headers, status, code) => {
    expect(await refusalOf(path, [...protocols], headers === 'owner' ? owner : headers)).toMatchObject({
      status,
      json: { code, status },
    });
  });

  test('an invalid handshake is refused with a problem response', async () => {
    const headers = { ...owner, connection: 'upgrade', upgrade: 'websocket', 'sec-websocket-protocol': PROTOCOL };
    const asked = request(`${store.address ?? ''}/v1/watch`, { headers }).end();
    const [response] = (await once(asked, 'response')) as [IncomingMessage];
    expect(response.statusCode).toBe(400);
    response.resume();
  });

  test.each([
    [
      'an upgrade that is refused',
      'GET /v1/watch HTTP/1.1\r\nhost: localhost\r\nconnection: upgrade\r\nupgrade: websocket',
    ],
    ['an unknown upgrade', 'GET /healthz HTTP/1.1\r\nhost: localhost\r\nconnection: upgrade\r\nupgrade: h2c'],
    ['data that is not HTTP', 'hello'],
  ])('%s: a client that leaves its side open after the answer holds no connection', async (_, text) => {
    const { port } = new URL(store.address ?? '');
    const socket = connect({ port: Number(port), host: '127.0.0.1', allowHalfOpen: true });
    const closed = new Promise((resolve) => void socket.on('error', () => {}).once('close', resolve));
    socket.resume().write(`${text}\r\n\r\n`);
    await once(socket, 'end');
    // Where nobody is left, the next word is answered with a reset.
    const words = setInterval(() => socket.write('?'), 50);
    await closed;
    clearInterval(words);
  });

  test('a client that disconnects before the response leaks nothing', async () => {
    const sockets = Array.from({ length: 20 }, () => {
      const socket = new WebSocket(`${base}/v1/watch`, [PROTOCOL], { headers: owner });
      socket.on('error', () => {});
      return socket;
    });
    await Promise.all(sockets.map((socket) => once(socket, 'open')));
    for (const socket of sockets) socket.terminate();
    const response = await fetch(`${store.address ?? ''}/metrics`);
    expect(response.status).toBe(200);
    await until(async () => /^hearsay_watches 0$/m.test(await (await fetch(`${store.address ?? ''}/metrics`)).text()));
  });

  test('a client that sends a message is disconnected', async () => {
    const socket = new WebSocket(`${base}/v1/watch`, [PROTOCOL], { headers: owner });
    await once(socket, 'open');
    socket.send('hello');
    expect((await once(socket, 'close'))[0]).toBe(1008);
    const large = new WebSocket(`${base}/v1/watch`, [PROTOCOL], { headers: owner });
    await once(large, 'open');
    large.send('x'.repeat(2_000));
    expect((await once(large, 'close'))[0]).toBe(1009);
  });

  test('a client that stops reading gets the newest states later, and older ones are not buffered', async () => {
    const socket = new WebSocket(`${base}/v1/watch?prefix=large`, [PROTOCOL], { headers: owner });
    const told = messagesOf(socket);
    expect(await take(told), 'where it begins').toEqual({ event: 'position', data: {}, id: expect.any(String) });
    await store.register('large').set('first');
    await take(told);
    socket.pause();
    const writeCount = 200;
    for (let i = 0; i < writeCount; i++) await store.register('large').set(`${i} ${'x'.repeat(500_000)}`);
    socket.resume();
    let count = 0;
    for await (const { data } of told) {
      count++;
      if (String((data as { value: string }).value).startsWith(`${writeCount - 1} `)) break;
    }
    // What the operating system holds of a connection are a few megabytes.
    expect(count).toBeLessThan(writeCount / 2);
    socket.terminate();
  });

  test('ends when the node closes', async () => {
    const other = await open({ storage: 'memory', listen: { port: 0 } });
    const socket = new WebSocket(`${(other.address ?? '').replace('http', 'ws')}/v1/watch`, [PROTOCOL]);
    await once(socket, 'open');
    const closed = once(socket, 'close');
    await other.close();
    expect((await closed)[0]).toBe(1001);
  });
});

async function until(isSo: () => Promise<boolean>): Promise<void> {
  while (!(await isSo())) await new Promise(setImmediate);
}
