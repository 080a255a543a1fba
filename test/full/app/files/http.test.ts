/** Files over HTTP and in the client: in the default space, on a holder of a named space, and through another member. */
import { once } from 'node:events';
import { readdirSync } from 'node:fs';
import { createServer, request as httpRequest, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import { describe, expect, test } from 'vitest';
import { Client, type Fetch, type RemoteSpace } from '../../../../src/api/client/index.ts';
import { createApi } from '../../../../src/api/http/api.ts';
import { closeHttpServer, createHttpServer, listen } from '../../../../src/api/http/server/server.ts';
import { FILE_BYTES_MAX, filesOf } from '../../../../src/app/files/index.ts';
import { generateKey, type OpenOptions, type Rule, type Store } from '../../../../src/index.ts';
import { Contract, type Document } from '../../../support/api/contract.ts';
import { collect } from '../../../support/collect.ts';
import {
  contentsOf,
  digestOf,
  digestOfBlob,
  fileRecordsIn,
  openLeaf,
  openMember,
} from '../../../support/features/files.ts';
import { holdersOf, openCluster } from '../../../support/features/spaces.ts';
import { afterEachTidy, later, temporaryDir, until } from '../../../support/stores.ts';
import { ownerHeaders } from '../../../support/api/owner.ts';

afterEachTidy();

const SPACE = 'team/7';
const BYTES = contentsOf(300_000);

interface Place {
  readonly store: Store;
  /** The URL before `/files`. */
  readonly root: string;
  readonly client: (token?: string) => RemoteSpace;
  /** The library's view of the same space. */
  readonly local: Store;
  readonly issue: (mode: 'read' | 'write', quotaBytes?: number) => Promise<string>;
}

async function placeOf(where: string, options: OpenOptions = {}): Promise<Place> {
  const key = generateKey();
  if (where === 'the default space') {
    const store = await openMember({ key, ...options });
    return {
      store,
      root: `${store.address}/v1`,
      client: (token) => new Client(String(store.address), { token }),
      local: store,
      issue: (mode, quotaBytes) => store.issueToken({ user: 'ann', [mode]: ['ann/'], quotaBytes }),
    };
  }
  const { holders, others } = holdersOf(await openCluster(2, { copies: 1, key, ...options }), SPACE);
  const store = (where === 'a holder' ? holders[0] : others[0]) as Store;
  return {
    store,
    root: `${store.address}/v1/spaces/${encodeURIComponent(SPACE)}`,
    client: (token) => new Client(String(store.address), { token }).space(SPACE),
    local: (await holders[0]?.space(SPACE)) as unknown as Store,
    issue: (mode, quotaBytes) => store.issueToken({ user: 'ann', spaces: [{ name: SPACE, mode }], quotaBytes }),
  };
}

/** Starts a PUT and resolves when the node has begun to read its body. */
async function beginUpload(url: string, headers: Record<string, string> = {}) {
  const request = httpRequest(url, {
    method: 'PUT',
    headers: { expect: '100-continue', ...(await ownerHeaders(url)), ...headers },
  });
  const response = once(request, 'response').then(([each]) => each as IncomingMessage);
  response.catch(() => {});
  request.on('error', () => {});
  later(() => request.destroy());
  request.flushHeaders();
  await once(request, 'continue');
  await new Promise((resolve) => request.write(BYTES, resolve));
  return { request, response };
}

describe.each(['the default space', 'a holder', 'a member that forwards'])('%s', (where) => {
  test('stores, lists, serves and deletes files', async () => {
    const { store, root, client, local } = await placeOf(where);
    const { files } = client();
    const progress: number[] = [];
    const onProgress = ({ bytes }: { bytes: number }): void => void progress.push(bytes);
    const key = 'a/../ü?';
    const stored = await files.put(key, new File([BYTES], 'Menü "1".png', { type: 'image/png' }), {
      onProgress,
      w: 'all',
    });
    expect(stored).toMatchObject({ key, name: 'Menü "1".png', type: 'image/png', size: BYTES.length });
    expect(stored.acknowledged).toHaveLength(1);
    expect([progress[0], progress.at(-1)]).toEqual([262_144, BYTES.length]);
    expect(await digestOfBlob(await filesOf(local).get(key))).toBe(digestOf(BYTES));
    expect(await digestOfBlob(await files.get(key))).toBe(digestOf(BYTES));
    for (const [start, end] of [
      [63_999, 128_001],
      [-10, undefined],
      [64_000, 64_001],
      [5, 5],
      [299_999, 400_000],
    ])
      expect(await digestOfBlob(await files.get(key, { start, end }))).toBe(digestOf(BYTES.slice(start, end)));

    for (const size of [0, 1, 64_000, 128_000]) {
      await files.put(`size/${size}`, contentsOf(size));
      const response = await fetch(`${root}/files/size/${size}`);
      expect(digestOf(await response.bytes())).toBe(digestOf(contentsOf(size)));
    }
    await client().register('size/note').set('not a file');
    const listed = async (options = {}) => (await collect(files.list('size/', options))).map(({ name }) => name);
    expect(await listed()).toEqual(['0', '1', '128000', '64000']);
    expect(await listed({ after: 'size/0', limit: 2 })).toEqual(['1', '128000']);
    expect([await files.delete('size/1'), await files.delete('size/note')]).toEqual([true, false]);
    expect([await files.get('size/1'), await files.info('size/note')]).toEqual([undefined, undefined]);

    const url = `${root}/files/${encodeURIComponent(key)}`;
    const etag = `"${stored.file}"`;
    const ask = async (headers: Record<string, string>, method = 'GET') => {
      const response = await fetch(url, { method, headers });
      return [response.status, response.headers.get('content-range'), (await response.bytes()).length];
    };
    const head = await fetch(url, { method: 'HEAD' });
    expect(Object.fromEntries(head.headers)).toMatchObject({
      etag,
      'content-length': '300000',
      'content-type': 'image/png',
    });
    expect(await ask({ range: 'bytes=10-19', 'if-range': etag })).toEqual([206, 'bytes 10-19/300000', 10]);
    expect(await ask({ range: 'bytes=-400000' })).toEqual([206, 'bytes 0-299999/300000', 300_000]);
    expect(await ask({ range: 'bytes=10-19', 'if-range': '"old"' })).toEqual([200, null, 300_000]);
    expect(await ask({ range: 'bytes=0-1,5-6' })).toEqual([200, null, 300_000]);
    expect((await ask({ range: 'bytes=300000-' })).slice(0, 2)).toEqual([416, 'bytes */300000']);
    expect(await ask({ 'if-none-match': `"x", W/${etag}` })).toEqual([304, null, 0]);
    expect((await ask({ 'if-match': '"old"' }))[0]).toBe(412);

    const contract = new Contract((await new Client(String(store.address)).openapi()) as Document);
    for (const [method, path] of [
      ['PUT', '/files/x?w=1'],
      ['GET', '/files'],
      ['DELETE', '/files/x'],
      ['GET', '/files/x'],
    ] as const) {
      const response = await fetch(root + path, { method, ...(method === 'PUT' && { body: 'x' }) });
      const answered = {
        status: response.status,
        type: response.headers.get('content-type') ?? '',
        json: await response.json(),
      };
      expect(
        contract.mismatchOf(contract.operationOf(method, new URL(root).pathname + path), answered),
      ).toBeUndefined();
    }
  });

  test('applies tokens, rules and quotas, and keeps nothing of an upload that fails', async () => {
    const validate: Rule = ({ key }) => !key.endsWith('.exe') || 'No programs.';
    const { store, root, client, local, issue } = await placeOf(where, { validate });
    const [reader, writer] = [client(await issue('read')), client(await issue('write', 400_000))];
    await expect(reader.files.put('ann/a', BYTES)).rejects.toMatchObject({ code: 'NotPermitted' });
    await expect(writer.files.put('ann/a.exe', BYTES)).rejects.toMatchObject({ code: 'WriteRefused', status: 422 });
    await expect(writer.files.put('ann/a', BYTES, { w: 9 })).rejects.toMatchObject({ code: 'QuorumImpossible' });
    const large = httpRequest(`${root}/files/ann/a`, {
      method: 'PUT',
      headers: { 'content-length': FILE_BYTES_MAX + 1, expect: '100-continue', ...(await ownerHeaders(root)) },
    });
    large.on('error', () => {}).flushHeaders();
    expect(await json((await once(large, 'response'))[0] as IncomingMessage)).toMatchObject({ code: 'FileTooLarge' });
    large.destroy();
    (await beginUpload(`${root}/files/ann/cut`)).request.destroy();
    (await beginUpload(`${root}/files/ann/short`, { 'content-length': '300001' })).request.socket?.end();
    const failing = async function* () {
      yield BYTES;
      throw new Error('the disk is gone');
    };
    await expect(writer.files.put('ann/a', failing())).rejects.toThrow('the disk is gone');

    const revoked = await beginUpload(`${root}/files/ann/late`, { authorization: `Bearer ${await issue('write')}` });
    await writer.files.put('ann/a', BYTES);
    await expect(writer.files.put('ann/b', BYTES)).rejects.toMatchObject({ code: 'WriteRefused' });
    expect((await reader.files.get('ann/a'))?.size).toBe(BYTES.length);
    await expect(reader.files.delete('ann/a')).rejects.toMatchObject({ code: 'NotPermitted' });
    await store.revokeUser('ann');
    expect((await revoked.response).statusCode).toBe(401);
    expect([...local.keys()]).toEqual(['ann/a']);
    // A header, a hash list and five chunks.
    expect(fileRecordsIn(local)).toHaveLength(7);
  });
});

test.each(['the default space', 'a member that forwards'])("%s applies a token's key prefixes", async (where) => {
  const { store, client } = await placeOf(where);
  await client().files.put('bob/a', BYTES);
  const spaces = [{ name: SPACE, mode: 'write', keys: ['ann/'] }] as const;
  const ann = client(await store.issueToken({ user: 'ann', write: ['ann/'], spaces }));
  await ann.files.put('ann/a', BYTES);
  expect(await collect(ann.files.list('ann/'))).toMatchObject([{ key: 'ann/a' }]);
  for (const call of [
    () => ann.bytes('GET', '/v1/files/bob/a'),
    () => ann.files.list().next(),
    () => ann.files.put('bob/a', BYTES),
    () => ann.files.delete('bob/a'),
  ])
    await expect(call()).rejects.toMatchObject({ code: 'NotPermitted' });
});

test("a copied description gives no access to another space's contents", async () => {
  const { store, client, issue } = await placeOf('a holder');
  const admin = new Client(String(store.address));
  const ann = client(await issue('write'));
  for (const other of [admin, admin.space('other')]) {
    const { key, ...description } = await other.files.put('a', BYTES);
    await ann.register(key).set(description);
    await expect(ann.files.get(key)).rejects.toMatchObject({ code: 'FileUnavailable' });
  }
});

test("the store's w applies to an upload, as to any other write", async () => {
  const [first, second] = (await openCluster(2, { w: 'all' })) as [Store, Store];
  const { files } = new Client(String(first.address)).space(SPACE);
  expect((await files.put('a', BYTES)).acknowledged).toHaveLength(2);
  await second.close();
  await expect(files.put('b', BYTES, { timeoutMs: 50 })).rejects.toMatchObject({ code: 'QuorumNotReached' });
});

test("no file can run on the node's origin, and no label can forge a header", async () => {
  const { root, local } = await placeOf('the default space');
  const types = [
    'text/html',
    'TEXT/HTML; charset=utf-8',
    'image/svg+xml',
    'text/xml',
    'text/javascript',
    'image/png,text/html',
    'a/b\r\nx: y',
    'é/é',
    '',
  ];
  for (const type of types) {
    await filesOf(local).put('page', BYTES.subarray(0, 9), { type, name: "../a\r\n'b'.html" });
    expect(Object.fromEntries((await fetch(`${root}/files/page`, { method: 'HEAD' })).headers), type).toMatchObject({
      'content-type': 'application/octet-stream',
      'content-disposition': "attachment; filename*=UTF-8''.._a__%27b%27.html",
      'content-security-policy': "sandbox; default-src 'none'",
      'x-content-type-options': 'nosniff',
    });
  }
});

test('an upload outlasts the limit for a whole request, and leaves no temporary file', async () => {
  const dir = temporaryDir();
  const store = await openMember({ dir });
  const api = createApi(store);
  const server = createHttpServer(api);
  Object.assign(server, { requestTimeout: 50, headersTimeout: 50, connectionsCheckingInterval: 20 });
  const { port } = await listen(server, { host: '127.0.0.1', port: 0 });
  later(() => closeHttpServer(server, api));
  const timedOut = once(server, 'clientError');
  const { request, response } = await beginUpload(`http://127.0.0.1:${port}/v1/files/slow`);
  await timedOut;
  request.end(BYTES);
  expect(await json(await response)).toMatchObject({ size: 2 * BYTES.length });
  expect(readdirSync(dir).filter((name) => name.startsWith('upload'))).toEqual([]);
});

test('a stream is refused once it exceeds the limit', async () => {
  const { client, local } = await placeOf('the default space');
  const endless = async function* () {
    for (;;) yield BYTES;
  };
  await expect(client().files.put('a', endless())).rejects.toMatchObject({ code: 'FileTooLarge' });
  expect(fileRecordsIn(local)).toEqual([]);
});

test('a download continues after a break, and never mixes two versions', async () => {
  const { store, client } = await placeOf('the default space');
  await client().files.put('a', BYTES);
  let broken = async (): Promise<unknown> => undefined;
  // As behind a proxy that passes a truncated response on as a complete one.
  const cutting: Fetch = async (url, init) => {
    const response = await fetch(url, init);
    if (!url.includes('/files/') || !response.ok) return response;
    const bytes = (await response.bytes()).slice(0, 110_000);
    await broken();
    return new Response(bytes, { status: response.status });
  };
  const { files } = new Client(String(store.address), { fetch: cutting });
  expect(await digestOfBlob(await files.get('a'))).toBe(digestOf(BYTES));
  broken = () => client().files.put('a', contentsOf(BYTES.length, 2));
  await expect(files.get('a')).rejects.toMatchObject({ code: 'FileChanged' });
});

test('a client with several nodes sends a Blob again, but not the rest of a stream', async () => {
  const { store, local } = await placeOf('the default space');
  const declining = createServer((request, response) => {
    request.resume().once('end', () => {
      response.statusCode = request.method === 'PUT' ? 503 : 200;
      response.end('{"code":"SpaceUnavailable","detail":"Down."}');
    });
  });
  await once(declining.listen(0, '127.0.0.1'), 'listening');
  later(() => declining.close().closeAllConnections());
  const urls = [`http://127.0.0.1:${(declining.address() as AddressInfo).port}`, String(store.address)];
  await expect(new Client(urls).files.put('a', new Blob([BYTES]).stream())).rejects.toThrow('cannot be sent again');
  await new Client(urls).files.put('b', BYTES);
  expect([...local.keys()]).toEqual(['b']);
});

test('a leaf lists files, and says that it has no contents', async () => {
  const member = await openMember();
  await filesOf(member).put('a', BYTES);
  const leaf = await openLeaf(member.address, { listen: { port: 0 } });
  const { files } = new Client(String(leaf.address));
  await until(() => leaf.register('a').get() !== undefined);
  expect(await collect(files.list())).toMatchObject([{ key: 'a' }]);
  await expect(files.get('a')).rejects.toThrow('Ask a member');
  await expect(files.put('a', BYTES)).rejects.toThrow('Ask a member');
});
