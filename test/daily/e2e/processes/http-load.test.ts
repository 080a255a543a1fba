/**
 * Many clients, including hostile ones, against a node in its own process. Its costs stay bounded, and it keeps serving
 * others.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { type ClientRequest, type IncomingMessage, request as httpRequest } from 'node:http';
import { connect, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { isThorough } from '../../../support/effort.ts';
import { ON_BUNDLE } from '../../../support/processes/compile-child.ts';
import type { Memory, Order } from '../../../support/processes/http-child.ts';

const MB = 2 ** 20;

let dir: string;
let child: ChildProcess;
let url: URL;

beforeAll(async () => {
  dir = mkdtempSync(join(tmpdir(), 'hearsay-load-'));
  const outfile = join(dir, 'http-child.mjs');
  const entryPoint = fileURLToPath(new URL('../../../support/processes/http-child.ts', import.meta.url));
  const format = { bundle: true, platform: 'node', format: 'esm', target: 'node20', packages: 'external' } as const;
  await build({ entryPoints: [entryPoint], outfile, plugins: [ON_BUNDLE], ...format });
  symlinkSync(
    fileURLToPath(new URL('../../../../node_modules', import.meta.url)),
    join(dir, 'node_modules'),
    'junction',
  );
  child = fork(outfile, { execArgv: ['--expose-gc'] });
  const [{ url: address }] = (await once(child, 'message')) as [{ url: string }];
  url = new URL(address);
});

afterAll(async () => {
  const ended = once(child, 'exit');
  child.disconnect();
  await ended;
  rmSync(dir, { recursive: true, force: true });
});

async function order<Answer>(what: Order): Promise<Answer> {
  child.send(what);
  const [answer] = (await once(child, 'message')) as [Answer];
  return answer;
}

const memory = (): Promise<Memory> => order<Memory>({ type: 'memory' });

const target = (): { host: string; port: number; agent: false } => ({
  host: url.hostname,
  port: Number(url.port),
  agent: false,
});

/** Of an event: its id, its key, and the number that its value begins with. */
const BEGINNING = 1_000;

/** A watcher that keeps the newest value of each key. `isSlow`: reads nothing until it is told to. */
class Watcher {
  readonly newest = new Map<string, number>();
  readonly begun: Promise<void>;
  readonly #request: ClientRequest;
  #response: IncomingMessage | undefined;
  #rest = '';
  #held = '';
  #wanted = 0;
  #reached: (() => void) | undefined;
  highest = 0;
  readonly isSlow: boolean;

  constructor(isSlow: boolean) {
    this.isSlow = isSlow;
    this.#request = httpRequest({ ...target(), path: '/v1/watch' });
    this.#request.on('error', () => {});
    this.begun = new Promise((resolve, reject) => {
      this.#request.once('error', reject);
      this.#request.once('response', (response) => {
        this.#response = response;
        response.setEncoding('latin1');
        response.on('error', () => {});
        response.on('data', (chunk: string) => this.#take(chunk));
        if (isSlow) response.pause();
        resolve();
      });
    });
    this.#request.end();
  }

  /** Of a large event only the beginning is looked at, and kept. */
  #take(chunk: string): void {
    const text = this.#held + chunk;
    // Half of what ends an event.
    this.#held = text.endsWith('\n') && !text.endsWith('\n\n') ? '\n' : '';
    const blocks = text.slice(0, text.length - this.#held.length).split('\n\n');
    for (const [i, block] of blocks.entries()) {
      this.#rest = (this.#rest + block.slice(0, BEGINNING)).slice(0, BEGINNING);
      if (i === blocks.length - 1) break;
      const found = /"key":"(key:\d+)".*"value":"(\d+)/.exec(this.#rest);
      this.#rest = '';
      if (found === null) continue;
      const value = Number(found[2]);
      this.newest.set(found[1] as string, value);
      this.highest = Math.max(this.highest, value);
    }
    if (this.highest >= this.#wanted) this.#reached?.();
  }

  wake(): void {
    this.#response?.resume();
  }

  /** Resolves once it was told of the write of that number, or of a later one. */
  async reaches(wanted: number): Promise<void> {
    if (this.highest >= wanted) return;
    this.#wanted = wanted;
    await new Promise<void>((resolve) => void (this.#reached = resolve));
  }

  close(): void {
    this.#request.destroy();
  }
}

/** Reports a measurement along with the test. */
const report = (text: string): void => void process.stdout.write(`${text}\n`);

test('1,000 watchers, slow ones among them, cost a bounded amount of memory, and all get the newest states', async () => {
  await order({ type: 'write', count: 10, keys: 10, bytes: 100 });
  const before = await memory();
  const watchers = Array.from({ length: 1_000 }, (_, i) => new Watcher(i % 5 === 0));
  await Promise.all(watchers.map(({ begun }) => begun));
  await order({ type: 'write', count: 20, keys: 10, bytes: 2_000 });
  // One value that would be a gigabyte if each had it for itself.
  await order({ type: 'write', count: 1, keys: 10, bytes: MB - 100 });
  const last = await order<number>({ type: 'write', count: 19, keys: 10, bytes: 2_000 });
  const busy = await memory();
  const newest = Array.from({ length: 10 }, (_, i) => last - 9 + i);
  const isTold = async (each: Watcher): Promise<void> => {
    await each.reaches(last);
    expect([...each.newest.values()].toSorted((a, b) => a - b)).toEqual(newest);
  };
  await Promise.all(watchers.filter(({ isSlow }) => !isSlow).map(isTold));
  const slow = watchers.filter((each) => each.isSlow);
  expect(slow.every(({ highest }) => highest < last)).toBe(true);
  for (const each of slow) each.wake();
  await Promise.all(slow.map(isTold));
  for (const each of watchers) each.close();
  const heapMb = (busy.heapBytes + busy.externalBytes - before.heapBytes - before.externalBytes) / MB;
  const peakMb = (busy.rssPeakBytes - before.rssBytes) / MB;
  report(`1,000 watchers: ${heapMb.toFixed(0)} MiB of heap and buffers, ${peakMb.toFixed(0)} MiB resident at most`);
  expect(heapMb).toBeLessThan(100);
  expect(peakMb).toBeLessThan(500);
});

/** Asks for what anybody may be told, on a connection of its own; how many ms that took. */
async function health(): Promise<number> {
  const beginMs = performance.now();
  const response = await fetch(new URL('/healthz', url), { headers: { connection: 'close' } });
  expect(await response.json()).toEqual({ status: 'ok' });
  return performance.now() - beginMs;
}

/** What a client gets to send of a body before the node has had enough of it. */
function sendEndlessly(headers: Record<string, string>): Promise<{ sentBytes: number; code: string }> {
  return new Promise((resolve) => {
    let sentBytes = 0;
    let text = '';
    const content = { 'content-type': 'application/json', ...headers };
    const request = httpRequest({ ...target(), method: 'PUT', path: '/v1/keys/large', headers: content });
    const chunk = Buffer.alloc(64 * 1024, 'x');
    const more = (): void => {
      while (!request.destroyed && sentBytes < GIGABYTE) {
        sentBytes += chunk.length;
        if (!request.write(chunk)) return;
      }
    };
    request.on('drain', more);
    request.on('error', () => {});
    request.once('response', (response) => {
      response.setEncoding('utf8');
      response.on('data', (data: string) => void (text += data));
      response.on('error', () => {});
    });
    request.once('close', () => resolve({ sentBytes, code: /"code":"(\w+)"/.exec(text)?.[1] ?? 'none' }));
    more();
  });
}

const GIGABYTE = 2 ** 30;

test('a body of a gigabyte is refused early, and takes no memory, however it is sent', async () => {
  const before = await memory();
  const ways = [
    { 'content-length': String(GIGABYTE) },
    { 'transfer-encoding': 'chunked' },
    // Of somebody who may not even ask.
    { 'transfer-encoding': 'chunked', 'x-forwarded-for': '203.0.113.9' },
  ];
  const results = await Promise.all(ways.map(sendEndlessly));
  const after = await memory();
  expect(results.map(({ code }) => code)).toEqual(['BodyTooLarge', 'BodyTooLarge', 'TokenRequired']);
  for (const { sentBytes } of results) expect(sentBytes).toBeLessThan(64 * MB);
  const peakMb = (after.rssPeakBytes - before.rssBytes) / MB;
  const sentMb = results.map(({ sentBytes }) => (sentBytes / MB).toFixed(0));
  report(`a body of 1 GiB: ${sentMb.join(', ')} MiB were sent; ${peakMb.toFixed(0)} MiB more resident at most`);
  expect(peakMb).toBeLessThan(100);
  await health();
});

/** How many connections this process and the node may open; undefined where nobody says. */
function filesMax(): number | undefined {
  const limits = existsSync('/proc/self/limits') ? readFileSync('/proc/self/limits', 'utf8') : '';
  const found = /^Max open files +\d+ +(\d+)/m.exec(limits)?.[1];
  return found === undefined ? undefined : Number(found);
}

test.runIf(isThorough)(
  '10,000 idle connections, and some that trickle bytes, are tolerated and then closed',
  async () => {
    const wanted = 10_000;
    const spare = 500;
    // The node keeps 5 % of its files for the store.
    const count = Math.min(wanted, Math.floor(0.95 * (filesMax() ?? 4_096)) - spare);
    if (count < wanted) report(`${count} idle connections instead of ${wanted}: no more files may be open here`);
    const before = await memory();
    const sockets = new Set<Socket>();
    const lifetimesMs: number[] = [];
    const openOne = (first: string): Promise<void> =>
      new Promise((resolve, reject) => {
        const startMs = performance.now();
        const socket = connect({ host: url.hostname, port: Number(url.port) });
        socket.once('connect', resolve);
        socket.once('error', reject);
        socket.on('error', () => {});
        socket.once('close', () => {
          sockets.delete(socket);
          lifetimesMs.push(performance.now() - startMs);
        });
        socket.on('data', () => {});
        if (first !== '') socket.write(first);
        sockets.add(socket);
      });
    for (let left = count; left > 0; left -= 500) {
      await Promise.all(Array.from({ length: Math.min(left, 500) }, () => openOne('')));
    }
    await Promise.all(
      Array.from({ length: 100 }, () => openOne('GET /v1/status HTTP/1.1\r\nhost: localhost\r\nx-slow: ')),
    );
    const openedMs = performance.now();
    const slow = [...sockets].slice(-100);
    const drip = setInterval(() => {
      for (const socket of slow) if (!socket.destroyed) socket.write('x');
    }, 500);
    const answersMs: number[] = [];
    const most = sockets.size;
    let peakBytes = 0;
    while (sockets.size > 0) {
      answersMs.push(await health());
      peakBytes = Math.max(peakBytes, (await memory()).rssPeakBytes);
      // Asked without a pause, the node would be busy with the answers alone.
      await new Promise((resolve) => setTimeout(resolve, 50));
    }
    clearInterval(drip);
    const endedMs = performance.now() - openedMs;
    const slowestMs = Math.max(...answersMs);
    const peakMb = (peakBytes - before.rssBytes) / MB;
    report(
      `${most} idle and slow connections: ${peakMb.toFixed(0)} MiB, the slowest of ${answersMs.length} answers in ` +
        `${slowestMs.toFixed(0)} ms, all ended after ${(endedMs / 1_000).toFixed(1)} s`,
    );
    // The node waits 10 s for headers. On a busy machine, the first connections end before the last ones are open.
    expect(lifetimesMs.filter((ms) => ms >= 10_000).length).toBeGreaterThanOrEqual(count);
    expect(peakMb).toBeLessThan(300);
  },
  120_000,
);
