/**
 * The HTTP routes that involve other members: quorums, sessions, idempotency keys, copies, members, tokens and leaving.
 */
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeEach, describe, expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { generateKey, open, type OpenOptions, type Store } from '../../../../src/index.ts';
import { run } from '../../../support/processes/cli-process.ts';
import { ownerHeaders } from '../../../support/api/owner.ts';

const key = generateKey();
const folder = mkdtempSync(join(tmpdir(), 'hearsay-http-'));
afterAll(() => rmSync(folder, { recursive: true }));
let stores: Store[] = [];

async function member(name: string, options: Partial<OpenOptions> = {}): Promise<Store> {
  const store = await open({ storage: 'memory', name, key, listen: { port: 0 }, ...options });
  stores.push(store);
  return store;
}

afterEach(async () => {
  await Promise.all(stores.map((store) => store.close()));
  stores = [];
});

interface Answer {
  readonly status: number;
  readonly session: string | null;
  // oxlint-disable-next-line typescript/no-explicit-any -- what is in an answer is what the tests are about
  readonly json: any;
}

async function ask(
  store: Store,
  method: string,
  path: string,
  { body, headers }: { body?: unknown; headers?: Record<string, string> } = {},
): Promise<Answer> {
  const response = await fetch(`${store.address}/v1/${path}`, {
    method,
    headers: { ...headers, ...(body !== undefined && { 'content-type': 'application/json' }) },
    ...(body !== undefined && { body: JSON.stringify(body) }),
  });
  const session = response.headers.get('hearsay-session');
  return { status: response.status, session, json: await response.json() };
}

/** Three members; the last one closes when it is told to. */
describe('three members', () => {
  let ann: Store;
  let bob: Store;
  let cem: Store;
  beforeEach(async () => {
    ann = await member('ann');
    const join = [ann.address as string];
    [bob, cem] = [await member('bob', { join }), await member('cem', { join })];
    await Promise.all([bob.ready(), cem.ready()]);
    // Each has to know of all, for N to be three.
    await Promise.all(stores.map((store) => settled(store, () => store.status().members.length === 3)));
  });

  const ids = (...those: Store[]): string[] => those.map((store) => store.status().node).toSorted();

  test('a write waits for the requested number of members, and names them', async () => {
    const { json } = await ask(ann, 'PUT', 'keys/x?w=all', { body: { value: 1 } });
    expect(json.acknowledged.toSorted()).toEqual(ids(ann, bob, cem));
    const counted = await ask(ann, 'POST', 'keys/n?type=counter&w=2', { body: { op: 'add' } });
    expect(counted.json).toMatchObject({ value: 1, acknowledged: expect.arrayContaining(ids(ann)) });
    expect(counted.json.acknowledged.length).toBeGreaterThanOrEqual(2);
    expect((await ask(ann, 'DELETE', 'keys/x?w=quorum')).json.acknowledged.length).toBeGreaterThanOrEqual(2);
    expect((await ask(ann, 'PUT', 'keys/y?w=one', { body: { value: 0 } })).json.acknowledged).toEqual(ids(ann));
    expect((await ask(ann, 'PUT', 'keys/y', { body: { value: 1 } })).json).not.toHaveProperty('acknowledged');
  });

  test('an impossible quorum refuses the write; a quorum that times out names the missing members and keeps the write', async () => {
    const impossible = await ask(ann, 'PUT', 'keys/x?w=4', { body: { value: 1 } });
    expect(impossible).toMatchObject({ status: 409, json: { code: 'QuorumImpossible' } });
    expect((await ask(ann, 'GET', 'keys/x')).status).toBe(404);
    await cem.close();
    const missed = await ask(ann, 'PUT', 'keys/x?w=all&timeoutMs=1000', { body: { value: 1 } });
    expect(missed).toMatchObject({
      status: 504,
      json: { code: 'QuorumNotReached', facts: { required: 3, missing: ids(cem) } },
    });
    expect((await ask(ann, 'GET', 'keys/x?type=register')).json.value).toBe(1);
    expect((await ask(ann, 'GET', 'keys/x?type=register&r=all&timeoutMs=50')).json.code).toBe('QuorumNotReached');
    expect((await ask(bob, 'GET', 'keys/x?type=register&r=quorum')).json.value).toBe(1);
  });

  test('a session reads its own writes at another member, and a session of another cluster is refused', async () => {
    const first = await ask(ann, 'PUT', 'keys/cart', {
      body: { value: ['tea'] },
      headers: { 'hearsay-session': 'new' },
    });
    expect(first.session?.length).toBeLessThan(2_800);
    const headers = { 'hearsay-session': first.session ?? '' };
    const second = await ask(bob, 'GET', 'keys/cart?type=register', { headers });
    expect(second).toMatchObject({ status: 200, json: { value: ['tea'] }, session: expect.any(String) });
    expect((await ask(bob, 'GET', 'keys/cart')).session).toBeNull();
    expect(await ask(bob, 'GET', 'keys/cart', { headers: { 'hearsay-session': '' } })).toMatchObject({
      status: 400,
      json: { code: 'InvalidSession' },
    });
    const stranger = await member('dan', { key: generateKey() });
    await stranger.register('x').set(1);
    expect(await ask(stranger, 'GET', 'keys/x', { headers })).toMatchObject({ json: { code: 'InvalidSession' } });
  });

  test('error responses carry a session token too: for a write that missed its quorum, and for a 404', async () => {
    const headers = { 'hearsay-session': 'new' };
    await cem.close();
    const path = 'keys/cart?w=all&timeoutMs=50';
    const missed = await ask(ann, 'PUT', path, { body: { value: 'tea' }, headers });
    expect(missed).toMatchObject({ status: 504, json: { code: 'QuorumNotReached' }, session: expect.any(String) });
    const there = { headers: { 'hearsay-session': missed.session ?? '' } };
    expect((await ask(bob, 'GET', 'keys/cart?type=register', there)).json.value).toBe('tea');
    expect(await ask(ann, 'GET', 'keys/none', { headers })).toMatchObject({ status: 404, session: expect.any(String) });
  });

  test('sessions of the client and of commands also take the token from error responses', async () => {
    await cem.close();
    const session = new Client(ann.address as string).session();
    const missed = session.register('cart').set('tea', { w: 'all', timeoutMs: 50 });
    await expect(missed).rejects.toMatchObject({ code: 'QuorumNotReached' });
    const atBob = new Client(bob.address as string).session(session.token ?? '');
    expect(await atBob.register('cart').get()).toBe('tea');

    const asked = ['--session', join(folder, 'session'), '--url'];
    const set = await run(['set', 'cup', 'tea', '--w', 'all', '--timeout', '50ms', ...asked, ann.address as string]);
    expect(set).toMatchObject({ code: 9, err: expect.stringContaining('The write is kept') });
    expect(await run(['get', 'cup', ...asked, bob.address as string])).toMatchObject({ code: 0, out: 'tea\n' });
  });

  test('a write with one idempotency key is applied once, at any member', async () => {
    const headers = { 'idempotency-key': 'order 17' };
    const first = await ask(ann, 'POST', 'keys/n?type=counter&w=all', { body: { op: 'add' }, headers });
    const again = await ask(bob, 'POST', 'keys/n?type=counter', { body: { op: 'add' }, headers });
    expect(again.json).toMatchObject({ value: 1, dots: first.json.dots });
    const tooLong = { 'idempotency-key': 'x'.repeat(129) };
    expect((await ask(ann, 'PUT', 'keys/x', { body: { value: 1 }, headers: tooLong })).json.code).toBe(
      'InvalidRequest',
    );
  });

  test('copies lists the members that have a key', async () => {
    await ask(ann, 'PUT', 'keys/a%2Fb?w=all', { body: { value: 1 } });
    expect((await ask(ann, 'GET', 'copies/a%2Fb')).json).toEqual({
      key: 'a/b',
      events: 1,
      holders: ids(ann, bob, cem),
      missing: [],
    });
  });

  test('members are listed, and removed when they are gone', async () => {
    const { items } = (await ask(ann, 'GET', 'members')).json;
    expect(items.map(({ name }: { name: string }) => name).toSorted()).toEqual(['ann', 'bob', 'cem']);
    const [id] = ids(cem);
    expect((await ask(ann, 'DELETE', `members/${id}`)).json.code).toBe('MemberAlive');
    expect((await ask(ann, 'DELETE', `members/${ids(ann)[0]}?force`)).json.code).toBe('RemoveSelf');
    expect((await ask(ann, 'DELETE', 'members/nobody')).json.code).toBe('MemberUnknown');
    expect((await ask(ann, 'DELETE', `members/${id}?force=true`)).json).toEqual({ node: id, status: 'removed' });
    expect((await ask(ann, 'PUT', 'keys/x?w=all', { body: { value: 1 } })).json.acknowledged).toHaveLength(2);
  });

  test('a leave request is answered before the node stops', async () => {
    const left = once(bob as unknown as NodeJS.EventEmitter, 'left');
    await ask(bob, 'PUT', 'keys/last', { body: { value: 'word' } });
    const id = bob.status().node;
    expect(await ask(bob, 'POST', 'leave', { body: {} })).toMatchObject({
      status: 200,
      json: { node: id, status: 'left' },
    });
    await left;
    await bob.close();
    expect(ann.register('last').get()).toBe('word');
    expect(ann.status().members.find(({ node }) => node === id)?.status).toBe('left');
  });

  test('a node that cannot leave stays a member, and keeps serving', async () => {
    await Promise.all([bob.close(), cem.close()]);
    const answer = await ask(ann, 'POST', 'leave', { body: { timeoutMs: 50 } });
    expect(answer).toMatchObject({ status: 504, json: { code: 'LeaveFailed' } });
    expect((await ask(ann, 'PUT', 'keys/x', { body: { value: 1 } })).status).toBe(200);
  });

  test('a closing node answers pending requests without waiting for absent members', async () => {
    await cem.close();
    const waiting = ask(ann, 'PUT', 'keys/x?w=all&timeoutMs=600000', { body: { value: 1 } });
    await settled(ann, () => ann.register('x').get() === 1);
    await ann.close();
    expect(await waiting).toMatchObject({ status: 503, json: { code: 'Closing' } });
    expect(bob.register('x').get()).toBe(1);
  });

  test('a wait ends when its client disconnects', async () => {
    await cem.close();
    const gone = request(`${ann.address}/v1/keys/x?w=all&timeoutMs=600000`, {
      method: 'PUT',
      headers: { 'content-type': 'application/json', ...(await ownerHeaders(ann.address as string)) },
    });
    gone.on('error', () => {});
    gone.end('{"value":1}');
    await settled(ann, () => ann.register('x').get() === 1);
    gone.destroy();
    const begunMs = performance.now();
    await ann.close();
    // It would be a second if the request were still waiting.
    expect(performance.now() - begunMs).toBeLessThan(900);
  });
});

test.each([
  ['w=0'],
  ['w=1.5'],
  ['w='],
  ['w=lots'],
  ['w=one&w=two'],
  ['timeoutMs=0'],
  ['timeoutMs=x'],
  ['timeoutMs=600001'],
  ['r=one'],
])('PUT with %s is refused', async (query) => {
  const ann = await member('ann');
  expect(await ask(ann, 'PUT', `keys/x?${query}`, { body: { value: 1 } })).toMatchObject({
    status: 400,
    json: { code: 'InvalidRequest' },
  });
  expect(ann.register('x').get()).toBeUndefined();
});

describe('tokens', () => {
  test('are created, listed without their secrets, and revoked', async () => {
    const ann = await member('ann');
    const body = { name: 'phone', mode: 'write', prefixes: ['user:'], expiresMs: Date.now() + 60_000 };
    const { json } = await ask(ann, 'POST', 'tokens', { body });
    expect(json).toEqual({
      ...body,
      token: expect.stringMatching(/^ht1_/),
      id: expect.stringMatching(/^[0-9a-f]{16}$/),
    });
    const listed = await ask(ann, 'GET', 'tokens');
    expect(listed.json.items).toMatchObject([{ id: json.id, name: 'phone', isRevoked: false }]);
    expect(JSON.stringify(listed.json)).not.toContain('ht1_');

    const leaf = await member('leaf', {
      key: undefined,
      role: 'leaf',
      token: json.token,
      listen: undefined,
      join: [ann.address as string],
    });
    await leaf.ready();
    await leaf.register('user:1').set('Ann');
    await leaf.synced();
    expect(ann.register('user:1').get()).toBe('Ann');
    expect(() => leaf.register('other').set(1)).toThrow(expect.objectContaining({ code: 'OutsideInterests' }));

    expect((await ask(ann, 'DELETE', `tokens/${json.id}`)).json).toEqual({ id: json.id, isRevoked: true });
    expect((await ask(ann, 'GET', 'tokens')).json.items).toMatchObject([{ isRevoked: true }]);
    expect((await ask(ann, 'DELETE', 'tokens/none')).json.code).toBe('InvalidToken');
  });

  test.each([
    [{}],
    [{ name: 'a' }],
    [{ name: 1, mode: 'read' }],
    [{ name: 'a', mode: 'all' }],
    [{ name: 'a', mode: 'read', prefixes: 'x' }],
    [{ name: 'a', mode: 'read', prefixes: [1] }],
    [{ name: 'a', mode: 'read', expiresMs: 'soon' }],
    [{ name: 'a', mode: 'read', secret: 'x' }],
    [{ name: 'a', mode: 'read', prefixes: [] }],
    [{ name: 'a', mode: 'read', expiresMs: -1 }],
    [{ name: 'x'.repeat(65), mode: 'read' }],
  ])('%j is refused', async (body) => {
    const ann = await member('ann');
    const { status, json } = await ask(ann, 'POST', 'tokens', { body });
    expect({ status, code: json.code }).toEqual({
      status: 400,
      code: expect.stringMatching(/^Invalid(Request|Token)$/),
    });
    expect(ann.tokens()).toEqual([]);
  });

  test('need a key', async () => {
    const ann = await member('ann', { key: undefined });
    const { json } = await ask(ann, 'POST', 'tokens', { body: { name: 'a', mode: 'read' } });
    expect(json).toMatchObject({ status: 409, code: 'KeyMissing' });
  });
});

test("the store's default w applies to a view that sets only a timeout", async () => {
  const ann = await member('ann', { w: 'two' });
  expect(() => ann.with({ timeoutMs: 10 }).register('x').set(1)).toThrow(
    expect.objectContaining({ code: 'QuorumImpossible' }),
  );
});

/** Looks at each change of the store's status, and at each write. */
async function settled(store: Store, isSo: () => boolean): Promise<void> {
  while (!isSo()) {
    await new Promise((resolve) => void setImmediate(resolve));
    if (store.status().state !== 'open') throw new Error('it ended before');
  }
}
