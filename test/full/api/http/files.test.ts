/** The web app that a node serves: which files a browser gets, which are refused, and that the API is unaffected. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import {
  mkdirSync,
  mkdtempSync,
  rmSync,
  statSync,
  symlinkSync,
  truncateSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { brotliDecompressSync, gunzipSync } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { BrotliCopies } from '../../../../src/api/http/static/brotli.ts';
import { Files } from '../../../../src/api/http/static/files.ts';
import { Gzipped } from '../../../../src/api/http/static/gzipped.ts';
import { generateKey, open } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { type Answer, allOf, ask, type Running, type Sent, startApi } from '../../../support/api/http-fake.ts';

let scratch: string;
let dir: string;
let files: Files;
let node: Running;

const put = (name: string, text: string | Uint8Array): void => {
  mkdirSync(join(dir, name, '..'), { recursive: true });
  writeFileSync(join(dir, name), text);
};

/** A file and what may lead to it from within the app. */
function link(target: string, name: string): void {
  symlinkSync(target, join(dir, name));
}

beforeAll(async () => {
  scratch = mkdtempSync(join(tmpdir(), 'hearsay-files-'));
  // The app may itself lie in a hidden folder.
  dir = join(scratch, '.config', 'app');
  put('index.html', '<!doctype html><title>Küche</title>');
  put('app.js', 'export const a = 1;');
  put(
    'data.bin',
    Uint8Array.from({ length: 100 }, (_, i) => i),
  );
  put('notes/index.html', 'notes');
  put('empty/of-pages.txt', 'x');
  put('Einkäufe & mehr/100 %.txt', 'Käse');
  put('v1/status', 'not the API');
  put('v1beta/index.html', 'beta');
  put('metrics/chart.js', 'chart');
  put('hearsay/mine.js', 'mine');
  put('.env', 'secret');
  put('.git/config', 'secret');
  put('notes/.hidden/x.txt', 'secret');
  put('../secret.txt', 'secret');
  put('../app-two/secret.txt', 'secret');
  put('../../build/index.js', 'built');
  put('../../build/mine.js', 'not mine');
  put('../../build/chunk-abcd2345.js', 'chunk');
  files = new Files({ dir, buildDir: join(scratch, 'build'), isForAnyHost: false });
  node = await startApi({ files });
});
afterAll(async () => {
  await node.close();
  rmSync(scratch, { recursive: true, force: true });
});

const get = (path: string, headers: Sent['headers'] = {}): Promise<Answer> => node.ask(path, { headers });

describe('a file of the app', () => {
  test.each([
    ['/', 'text/html; charset=utf-8', '<!doctype html><title>Küche</title>'],
    ['/index.html?x=100%', 'text/html; charset=utf-8', '<!doctype html><title>Küche</title>'],
    ['/app.js', 'text/javascript; charset=utf-8', 'export const a = 1;'],
    ['/notes/', 'text/html; charset=utf-8', 'notes'],
    ['/Eink%C3%A4ufe%20&%20mehr/100%20%25.txt', 'text/plain; charset=utf-8', 'Käse'],
    ['/v1beta/', 'text/html; charset=utf-8', 'beta'],
    ['/metrics/chart.js', 'text/javascript; charset=utf-8', 'chart'],
  ])('%s is %s', async (path, type, text) => {
    const answer = await get(path);
    expect(answer).toMatchObject({ status: 200, text });
    expect(answer.headers).toMatchObject({
      'content-type': type,
      'content-length': String(Buffer.byteLength(text)),
      'cache-control': 'no-cache',
      'x-content-type-options': 'nosniff',
      'cross-origin-resource-policy': 'same-origin',
      'x-request-id': expect.any(String),
    });
    const head = await node.ask(path, { method: 'HEAD' });
    expect(head).toMatchObject({ status: 200, text: '' });
    expect(head.headers['content-length']).toBe(answer.headers['content-length']);
  });

  test.each([
    'css',
    'csv',
    'htm',
    'html',
    'js',
    'json',
    'map',
    'md',
    'mjs',
    'svg',
    'txt',
    'wasm',
    'webmanifest',
    'xml',
  ])('.%s is gzipped for clients that accept it, with the same content type', async (extension) => {
    const text = `${extension} `.repeat(1_000);
    put(`long.${extension}`, text);
    const plain = await get(`/long.${extension}`);
    const answer = await get(`/long.${extension}`, { 'accept-encoding': 'br, gzip;q=0.8' });
    expect(answer.status).toBe(200);
    expect(gunzipSync(answer.bytes).toString()).toBe(text);
    expect(answer.bytes.length).toBeLessThan(100);
    const { headers } = answer;
    expect(headers).toMatchObject({ 'content-encoding': 'gzip', 'content-length': String(answer.bytes.length) });
    for (const name of ['content-type', 'etag', 'vary', 'cache-control', 'x-content-type-options'])
      expect([name, headers[name]]).toEqual([name, plain.headers[name] ?? 'missing']);
    expect(plain).toMatchObject({ text, headers: { vary: 'accept-encoding' } });
  });

  test('is sent uncompressed if gzip is not accepted or saves nothing, and for range requests', async () => {
    put('long.txt', 'x'.repeat(10_000));
    put('long.bin', 'x'.repeat(10_000));
    const encoding = async (path: string, headers: Sent['headers']): Promise<unknown[]> => {
      const answer = await get(path, headers);
      return [answer.status, answer.headers['content-encoding'], answer.headers['content-length']];
    };
    for (const accepted of ['', 'br', 'gzip;q=0', 'gzip; q=0.0, br'])
      expect(await encoding('/long.txt', { 'accept-encoding': accepted })).toEqual([200, undefined, '10000']);
    const gzip = { 'accept-encoding': 'gzip' };
    expect(await encoding('/long.bin', gzip)).toEqual([200, undefined, '10000']);
    expect(await encoding('/app.js', gzip)).toEqual([200, undefined, '19']);
    expect(await encoding('/long.txt', { ...gzip, range: 'bytes=0-9' })).toEqual([206, undefined, '10']);
    const { headers } = await node.ask('/long.txt', { method: 'HEAD', headers: gzip });
    expect(headers).toMatchObject({ 'content-encoding': 'gzip', 'content-length': expect.stringMatching(/^\d\d$/) });
    const { etag } = headers;
    expect(await encoding('/long.txt', { ...gzip, 'if-none-match': String(etag) })).toEqual([
      304,
      undefined,
      undefined,
    ]);
  });

  test('is sent with Brotli once that copy is ready, and never after an edit', async () => {
    const text = 'export const a = 1;'.repeat(1_000);
    put('large.js', text);
    const both = { 'accept-encoding': 'gzip, br' };
    const first = await get('/large.js', both);
    expect(first.headers['content-encoding']).toBe('gzip');
    await eventually(async () => expect((await get('/large.js', both)).headers['content-encoding']).toBe('br'));
    const { bytes, headers } = await get('/large.js', both);
    expect(brotliDecompressSync(bytes).toString()).toBe(text);
    for (const name of ['content-type', 'etag', 'vary']) expect(headers[name]).toBe(first.headers[name]);
    expect((await get('/large.js', { 'accept-encoding': 'gzip, br;q=0' })).headers['content-encoding']).toBe('gzip');
    put('large.js', text.toUpperCase());
    expect(gunzipSync((await get('/large.js', both)).bytes).toString()).toBe(text.toUpperCase());
  });

  test('gets no Brotli copy beyond the budget, until other copies have gone unused', async () => {
    const copies = new BrotliCopies();
    const stats = { size: 2 * 1024 * 1024, ctimeMs: 0 };
    const names = Array.from({ length: 5 }, (_, i) => join(dir, `zeros-${i}.js`));
    for (const name of names) writeFileSync(name, Buffer.alloc(stats.size));
    const areReady = async (some: readonly string[], nowMs: number): Promise<boolean[]> => {
      for (const name of some) copies.of(name, stats, 'a', nowMs);
      await copies.finished;
      return some.map((name) => copies.of(name, stats, 'a', nowMs) !== undefined);
    };
    expect(await areReady(names, 10_000)).toEqual([true, true, true, true, false]);
    expect(await areReady(names.slice(3), 10_000 + 2 * 3_600_000)).toEqual([true, true]);
  });

  test('is compressed once while unchanged, and again after eviction from the cache', async () => {
    const gzipped = new Gzipped();
    const size = 3 * 1024 * 1024;
    const names = Array.from({ length: 7 }, (_, i) => join(dir, `noise-${i}.txt`));
    for (const name of names) writeFileSync(name, randomBytes(size));
    const stats = { size, ctimeMs: 0 };
    const of = (name = '', etag = 'a'): Promise<Buffer | undefined> => gzipped.of(name, stats, etag);
    const first = await of(names[0]);
    expect(await of(names[0])).toBe(first);
    writeFileSync(names[0] ?? '', 'new'.repeat(1_000));
    expect(await of(names[0])).toBe(first);
    const second = await of(names[0], 'b');
    expect(gunzipSync(second ?? '').toString()).toBe('new'.repeat(1_000));
    for (const name of names.slice(1)) await of(name);
    // Compared as what they are: to look into them takes half a minute.
    expect((await of(names[0], 'b')) === second).toBe(false);
    expect(await of(join(dir, 'gone.txt'))).toBeUndefined();
    expect(await gzipped.of(names[1] ?? '', { ...stats, size: 100 * 1024 * 1024 }, 'a')).toBeUndefined();
    // It may be changed again without a sign.
    const fresh = { ...stats, ctimeMs: Date.now() };
    const [one, two] = [await gzipped.of(names[1] ?? '', fresh, 'c'), await gzipped.of(names[1] ?? '', fresh, 'c')];
    expect(one === two).toBe(false);
  });

  test('is not resent while unchanged, and is resent after an edit regardless of its modification time', async () => {
    const times = (): void => utimesSync(join(dir, 'edited.js'), 1, 1);
    put('edited.js', 'one');
    times();
    const { etag } = (await get('/edited.js')).headers;
    const again = await get('/edited.js', { 'if-none-match': String(etag) });
    expect(again).toMatchObject({ status: 304, text: '', headers: { 'cache-control': 'no-cache', etag } });
    const { ctimeMs } = statSync(join(dir, 'edited.js'));
    // Some file systems tell the time in steps.
    while (statSync(join(dir, 'edited.js')).ctimeMs === ctimeMs) {
      put('edited.js', 'two');
      times();
    }
    expect(await get('/edited.js', { 'if-none-match': String(etag) })).toMatchObject({ status: 200, text: 'two' });
  });

  test('closes the connection if it is truncated while it is sent', async () => {
    const file = join(dir, 'shrinks.bin');
    writeFileSync(file, Buffer.alloc(30_000_000));
    const socket = node.raw('GET /shrinks.bin HTTP/1.1\r\nhost: localhost\r\n\r\n');
    await once(socket, 'readable');
    truncateSync(file, 1_000);
    socket.resume();
    await once(socket, 'close');
    expect(socket.bytesRead).toBeLessThan(30_000_000);
  });

  test('supports range requests', async () => {
    const part = async (range: string): Promise<unknown[]> => {
      const { status, headers, text } = await get('/data.bin', { range });
      return [status, headers['content-range'], status === 206 ? text.charCodeAt(0) : headers['content-type']];
    };
    expect(await part('bytes=10-19')).toEqual([206, 'bytes 10-19/100', 10]);
    expect(await part('bytes=90-')).toEqual([206, 'bytes 90-99/100', 90]);
    expect(await part('bytes=-5')).toEqual([206, 'bytes 95-99/100', 95]);
    expect(await part('bytes=100-')).toEqual([416, 'bytes */100', 'text/plain; charset=utf-8']);
    expect(await part('nonsense')).toEqual([200, undefined, 'application/octet-stream']);
  });

  test.each([
    ['/notes', './notes/'],
    ['/notes?a=/b', './notes/?a=/b'],
    ['//notes', './notes/'],
  ])('%s, a folder with an index page, redirects to %s', async (path, location) => {
    expect(await get(path)).toMatchObject({ status: 301, headers: { location } });
  });

  test('pipelined requests each get the right file', async () => {
    const paths = ['/', '/app.js', '/nothing', '/notes', '/healthz', '/data.bin'];
    const text = paths.map((path) => `GET ${path} HTTP/1.1\r\nhost: localhost\r\n\r\n`).join('');
    const all = await allOf(node.raw(`${text}GET /app.js HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n`));
    const statuses = Array.from(all.matchAll(/HTTP\/1\.1 (\d+)/g), ([, status]) => Number(status));
    expect(statuses).toEqual([200, 200, 404, 301, 200, 200, 200]);
  });
});

test('clients that disconnect at any moment free their permits', async () => {
  // More than there may be at once.
  for (let round = 0; round < 6; round++) {
    const sockets = Array.from({ length: 100 }, () => node.raw('GET /data.bin HTTP/1.1\r\nhost: localhost\r\n\r\n'));
    const closed = sockets.map((socket, i) => {
      const end = (): void => void socket.destroy();
      if (i % 2 === 0) socket.once('connect', () => setImmediate(end));
      else socket.once('data', end);
      return new Promise((resolve) => socket.once('close', resolve));
    });
    await Promise.all(closed);
  }
  expect((await get('/data.bin')).status).toBe(200);
  await expect.poll(() => files.inProgress).toBe(0);
});

describe('the server refuses', () => {
  test.each([
    '/nothing',
    '/empty/',
    '/empty',
    '/app.js/',
    '/app.js/x',
    '/.env',
    '/.git/config',
    '/%2egit/config',
    '/notes/.hidden/x.txt',
    '/../secret.txt',
    '/notes/../../secret.txt',
    '/%2e%2e/secret.txt',
    '/..%2fsecret.txt',
    '/..%5csecret.txt',
    '/notes/%2e%2e%2f%2e%2e%2fsecret.txt',
    '/../app-two/secret.txt',
    '//etc/passwd',
    '/%2Fetc%2Fpasswd',
    '/app.js%00.html',
    `/${'x'.repeat(5_000)}`,
    '/hearsay/../secret.txt',
    '/hearsay/..%2f..%2fsecret.txt',
    '/hearsay/',
    '/hearsay',
  ])('%s', async (path) => {
    const answer = await get(path);
    expect(answer).toMatchObject({ status: 404, text: 'Page not found.\n' });
    expect(answer.headers).toMatchObject({ 'cache-control': 'no-cache', 'x-content-type-options': 'nosniff' });
  });

  test.skipIf(process.platform === 'win32')('a symlink that leads outside the app', async () => {
    link('../secret.txt', 'out.txt');
    link('..', 'up');
    link('/etc', 'etc');
    link('.env', 'env.txt');
    link('loop', 'loop');
    link('gone', 'dangling');
    link('app.js', 'alias.js');
    link('notes', 'pages');
    for (const path of ['/out.txt', '/up/secret.txt', '/etc/passwd', '/env.txt', '/loop', '/dangling'])
      expect((await get(path)).status, path).toBe(404);
    expect((await get('/alias.js')).text).toBe('export const a = 1;');
    expect((await get('/pages/')).text).toBe('notes');
  });

  test('a path that is not percent-encoded UTF-8', async () => {
    expect((await get('/%ff')).status).toBe(400);
    expect((await get('/%')).status).toBe(400);
  });

  test('a foreign Host, unless files are served to any host (DNS rebinding)', async () => {
    expect(await get('/app.js', { host: 'evil.example' })).toMatchObject({ status: 403 });
    expect((await get('/app.js', { host: 'localhost:1' })).status).toBe(200);
    const open = await startApi({ files: new Files({ dir, buildDir: dir, isForAnyHost: true }) });
    expect((await open.ask('/app.js', { headers: { host: 'kitchen.lan' } })).status).toBe(200);
    await open.close();
  });
});

describe("hearsay's own build", () => {
  test('is served at /hearsay/ unless the app has that file, and only content-hashed files are cached forever', async () => {
    const told = async (path: string): Promise<unknown[]> => {
      const { text, headers } = await get(path);
      return [text, headers['cache-control']];
    };
    expect(await told('/hearsay/index.js')).toEqual(['built', 'no-cache']);
    expect(await told('/hearsay/mine.js')).toEqual(['mine', 'no-cache']);
    expect(await told('/hearsay/chunk-abcd2345.js')).toEqual(['chunk', 'public, max-age=31536000, immutable']);
    put('app-abcd2345.js', 'x');
    expect(await told('/app-abcd2345.js')).toEqual(['x', 'no-cache']);
  });
});

describe('the API', () => {
  test('takes precedence on its own paths, and handles all methods but GET and HEAD', async () => {
    expect((await get('/v1/status')).json).toMatchObject({ name: 'fake' });
    expect((await get('/%761/status')).json).toMatchObject({ name: 'fake' });
    expect((await get('/healthz')).json).toEqual({ status: 'ok' });
    for (const path of ['/v1', '/v1/', '/v1/index.html']) {
      expect(await get(path), path).toMatchObject({ status: 404, json: { code: 'RouteUnknown' } });
    }
    const sent = await node.ask('/app.js', { method: 'PUT', body: { value: 1 } });
    expect(sent).toMatchObject({ status: 404, json: { code: 'RouteUnknown' } });
  });
});

describe('open({ listen: { serve } })', () => {
  test('serves the directory beside the API, and nothing without it', async () => {
    const store = await open({ storage: 'memory', listen: { port: 0, serve: dir } });
    const port = Number(new URL(store.address ?? '').port);
    expect((await ask(port, '/notes/')).text).toBe('notes');
    expect((await ask(port, '/v1/status')).json).toMatchObject({ state: 'open' });
    expect((await ask(port, '/', { headers: { host: 'evil.example' } })).status).toBe(403);
    await store.close();
    const plain = await open({ storage: 'memory', key: generateKey(), listen: { port: 0 } });
    expect((await ask(Number(new URL(plain.address ?? '').port), '/')).json).toMatchObject({ code: 'RouteUnknown' });
    await plain.close();
  });

  test.each(['./no-such-directory', 'package.json', '', 7])(
    '%j is refused as the directory to serve',
    async (serve) => {
      const opening = open({ storage: 'memory', listen: { port: 0, serve: serve as string } });
      await expect(opening).rejects.toMatchObject({ code: 'InvalidOption', facts: { option: 'listen.serve' } });
    },
  );
});
