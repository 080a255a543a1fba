/**
 * The routes of `store.inspect()`, on stores with conflicts and deletes. Each response matches the OpenAPI document.
 */
import { beforeAll, afterAll, describe, expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { generateKey, open, type Store } from '../../../../src/index.ts';
import { Contract, type Document } from '../../../support/api/contract.ts';

let kitchen: Store;
let cellar: Store;
let contract: Contract;

type Json = Readonly<Record<string, unknown>>;

async function ask(store: Store, method: string, path: string, body?: object, token?: string): Promise<Json> {
  const response = await fetch(`${store.address}${path}`, {
    method,
    headers: {
      ...(body && { 'content-type': 'application/json' }),
      ...(token !== undefined && { authorization: `Bearer ${token}` }),
    },
    ...(body && { body: JSON.stringify(body) }),
  });
  const json = (await response.json()) as Json;
  const answered = { status: response.status, type: response.headers.get('content-type') ?? '', json };
  expect(contract.mismatchOf(contract.operationOf(method, path), answered), path).toBeUndefined();
  return json;
}

beforeAll(async () => {
  const key = generateKey();
  const options = { storage: 'memory', key, listen: { port: 0 }, pace: { roundDelayMs: 20, sweepMs: 60_000 } } as const;
  cellar = await open({ ...options, name: 'cellar' });
  cellar.register('colour').set('blue');
  cellar.set('guests', { wins: 'off' }).add('ann');
  cellar.counter('visits').add(5);
  await cellar.flush();
  kitchen = await open({ ...options, name: 'kitchen', journal: { entries: 10 } });
  kitchen.register('colour').set('green');
  kitchen.register('colour').set('red');
  kitchen.set('guests', { wins: 'off' }).remove('ann');
  kitchen.register('big').set({ $text: 'v'.repeat(100_000), n: 12n, at: new Date(0) });
  kitchen.register('code').set(1, { ttlMs: 60_000 });
  kitchen.register('gone').set(1);
  await kitchen.flush();
  contract = new Contract((await (await fetch(`${kitchen.address}/v1/openapi.json`)).json()) as Document);
  kitchen.join(cellar.address as string);
  await Promise.all([kitchen.synced(), cellar.synced()]);
  kitchen.delete('gone');
  await kitchen.counter('visits').reset();
  await kitchen.synced();
});

afterAll(() => Promise.all([kitchen.close(), cellar.close()]));

describe('the inspect routes', () => {
  test('explain: winner, losers, reset tombstones, replaced values, and values in their tagged form', async () => {
    const colour = await ask(kitchen, 'GET', '/v1/explain/colour');
    expect(colour).toMatchObject({
      key: 'colour',
      items: [
        {
          type: 'register',
          value: 'red',
          dots: [
            { name: 'kitchen', outcome: 'wins' },
            { name: 'cellar', outcome: 'loses' },
          ],
          replaced: [{ value: 'green', replacedByName: 'kitchen' }],
        },
      ],
      next: null,
      journal: { entries: 3 },
    });
    expect(await ask(cellar, 'GET', '/v1/explain/colour')).toMatchObject({ journal: null });
    expect(await ask(kitchen, 'GET', '/v1/explain/big')).toMatchObject({
      items: [
        { value: { $$text: 'v'.repeat(100_000), n: { $bigint: '12' }, at: { $date: '1970-01-01T00:00:00.000Z' } } },
      ],
    });
    expect(await ask(kitchen, 'GET', '/v1/explain/visits')).toMatchObject({
      items: [{ isPresent: false, dots: [{ kind: 'mark', seen: [{ name: 'cellar', added: 5, subtracted: 0 }] }] }],
    });
    expect(await ask(kitchen, 'GET', '/v1/explain/guests')).toMatchObject({
      items: [{ type: 'set-remove-wins', element: 'ann', isPresent: false }],
    });
  });

  test('pending and clock', async () => {
    const pending = await ask(kitchen, 'GET', '/v1/pending');
    const items = pending['items'] as readonly Json[];
    expect(items.map(({ key, kind }) => `${String(key)} ${String(kind)}`).toSorted()).toEqual([
      'gone delete',
      'visits reset',
    ]);
    expect(await ask(kitchen, 'GET', '/v1/clock')).toMatchObject({ next: null, residue: 0 });
  });

  test('differences, both ways, page by page', async () => {
    const { clock } = await ask(cellar, 'GET', '/v1/clock');
    expect(await ask(kitchen, 'POST', '/v1/differences', { clock })).toMatchObject({ items: [], events: 0 });
    const paths: unknown[] = [];
    for (let after: unknown; after !== null; ) {
      const page: Json = await ask(kitchen, 'POST', '/v1/differences', {
        clock: 'AQA',
        limit: 1,
        ...(after !== undefined && { after }),
      });
      for (const { path } of page['items'] as readonly Json[]) paths.push(path);
      after = page['next'];
    }
    // Two nodes, and the keys: each once for each of its writers.
    expect(new Set(paths).size).toBe(8);
  });

  test('find, and sizes of keys', async () => {
    expect(await ask(kitchen, 'GET', '/v1/find')).toMatchObject({
      items: [
        { key: 'colour', versions: 2, values: ['red', 'blue'] },
        { key: 'guests', versions: 2, values: [false, true] },
      ],
      next: null,
    });
    expect(await ask(kitchen, 'GET', '/v1/find?what=large')).toMatchObject({ items: [{ key: 'big' }] });
    expect(await ask(kitchen, 'GET', '/v1/find?what=expiring')).toMatchObject({ items: [{ key: 'code' }] });
    const sizes = await ask(kitchen, 'GET', '/v1/keys?sizes=true');
    expect(sizes['items']).toMatchObject([
      { key: 'big', type: 'register', records: 1, isMore: false },
      { key: 'code' },
      { key: 'colour' },
    ]);
  });

  test('the typed client returns the same as the library', async () => {
    const client = new Client(kitchen.address as string);
    const inspector = kitchen.inspect();
    expect(await client.explain('big', { type: 'register' })).toEqual(
      await inspector.explain('big', { type: 'register' }),
    );
    expect(await client.explain('guests', { limit: 1 })).toEqual(await inspector.explain('guests', { limit: 1 }));
    expect(await client.clock()).toEqual(await inspector.clock());
    expect(await client.pending({ limit: 1 })).toEqual(await inspector.pending({ limit: 1 }));
    expect(await client.differences('AQA', { limit: 3 })).toEqual(await inspector.differences('AQA', { limit: 3 }));
    expect(await client.find({ what: 'conflicts' })).toEqual(await inspector.find({ what: 'conflicts' }));
  });

  test('a read token with prefixes can explain and find only its keys, and cannot inspect the whole store', async () => {
    const token = await kitchen.createToken({ name: 'reader', mode: 'read', prefixes: ['colour'] });
    await kitchen.register('colour/wall').set('white');
    expect(await ask(kitchen, 'GET', '/v1/explain/colour', undefined, token)).toMatchObject({ key: 'colour' });
    expect(await ask(kitchen, 'GET', '/v1/find?what=large&bytes=1&prefix=colour/', undefined, token)).toMatchObject({
      items: [{ key: 'colour/wall' }],
    });
    await kitchen.delete('colour/wall');
    for (const path of ['/v1/explain/big', '/v1/find', '/v1/find?prefix=colour', '/v1/pending', '/v1/clock'])
      expect(await ask(kitchen, 'GET', path, undefined, token), path).toMatchObject({ code: 'NotPermitted' });
    for (const [path, body] of [
      ['/v1/differences', { clock: 'AQA' }],
      ['/v1/digests', {}],
    ] as const)
      expect(await ask(kitchen, 'POST', path, body, token), path).toMatchObject({ code: 'NotPermitted' });
  });
});
