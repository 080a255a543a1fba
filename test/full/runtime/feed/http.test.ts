/** Change feeds over HTTP and in `hearsay/client`, against members in this process. */
import { describe, expect, test, vi } from 'vitest';
import { Client, type Feed, type FeedBatch, type FeedChange, type Fetch } from '../../../../src/api/client/index.ts';
import { ROUTES } from '../../../../src/api/http/routes.ts';
import { generateKey, issueToken, type Store } from '../../../../src/index.ts';
import { Contract, type Document } from '../../../support/api/contract.ts';
import { eventually } from '../../../support/eventually.ts';
import { openCluster, openMember } from '../../../support/features/spaces.ts';
import { afterEachTidy, later, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const key = generateKey();
const urlOf = (store: Store): string => store.address as string;

interface Batch {
  readonly sequence: number;
  readonly changes: FeedChange[];
  readonly isCaughtUp: boolean;
}

/** The requests of a consumer in another language. */
class RawSession {
  readonly client: Client;
  readonly path: string;
  after: number | undefined;

  constructor(client: Client, id: string) {
    this.client = client;
    this.path = `/v1/feed-sessions/${id}`;
  }

  static async open(client: Client, body: object): Promise<RawSession> {
    const { json } = await client.request<{ session: string }>('POST', '/v1/feed-sessions', { body });
    return new RawSession(client, json.session);
  }

  async post<Answer extends object>(action: string, body: object = {}): Promise<Answer> {
    return (await this.client.request<Answer>('POST', `${this.path}/${action}`, { body })).json;
  }

  async next(waitMs?: number): Promise<Batch | null> {
    const { batch } = await this.post<{ batch: Batch | null }>('next', { after: this.after, waitMs });
    this.after = batch?.sequence ?? this.after;
    return batch;
  }

  async catchUp(): Promise<void> {
    while ((await this.next())?.isCaughtUp !== true);
  }
}

function feedOf(client: Client, ...values: Parameters<Client['feed']>): Feed {
  const feed = client.feed(values[0], { onError() {}, ...values[1] });
  later(() => feed.close());
  return feed;
}

const nextOf = async <Change>(feed: Feed<Change>): Promise<FeedBatch<Change>> => (await feed.next()).value!;

/** Reads and acknowledges batches until one has `lastKey`. Returns the changes of keys, and that batch. */
async function readUpTo(feed: Feed, lastKey: string): Promise<{ changes: FeedChange[]; batch: FeedBatch }> {
  for (const changes: FeedChange[] = []; ; ) {
    const batch = await nextOf(feed);
    changes.push(...batch.changes.filter((change) => 'key' in change));
    expect(await batch.ack()).toBe(true);
    if (batch.changes.some((change) => 'key' in change && change.key === lastKey)) return { changes, batch };
  }
}

describe('the routes', () => {
  test('answer as the OpenAPI document says', async () => {
    const store = await openMember();
    await store.map('a').set('at', new Date(0));
    await store.counter('a').add(1);
    const contract = new Contract((await new Client(urlOf(store)).openapi()) as Document);
    const asked = new Set<string>();
    const ask = async <Answer>(method: string, path: string, status: number, body?: object): Promise<Answer> => {
      const sent = body && { body: JSON.stringify(body), headers: { 'content-type': 'application/json' } };
      const response = await fetch(urlOf(store) + path, { method, ...sent });
      const [operation, json] = [contract.operationOf(method, path), (await response.json()) as unknown];
      const type = response.headers.get('content-type') ?? '';
      expect(contract.mismatchOf(operation, { status: response.status, type, json })).toBeUndefined();
      expect(response.status, JSON.stringify(json)).toBe(status);
      if (status === 200) asked.add(`${method} ${operation.path}`);
      return json as Answer;
    };
    const { session } = await ask<{ session: string }>('POST', '/v1/feed-sessions', 200, { name: 'audit' });
    const path = `/v1/feed-sessions/${session}`;
    await ask('POST', '/v1/feed-sessions', 409, { name: 'audit', waitMs: 5 });
    const changes: FeedChange[] = [];
    for (let batch: Batch | undefined; batch?.isCaughtUp !== true; ) {
      ({ batch } = await ask<{ batch: Batch }>('POST', `${path}/next`, 200, { after: batch?.sequence }));
      changes.push(...batch.changes);
      await ask('POST', `${path}/ack`, 200, { sequence: batch.sequence });
    }
    expect(changes.find(({ type }) => type === 'set')).toMatchObject({
      space: null,
      key: 'a',
      value: { at: { $date: '1970-01-01T00:00:00.000Z' } },
      otherValues: { counter: 1 },
    });
    await ask('POST', `${path}/ack`, 400, { sequence: 999 });
    await ask('POST', `${path}/next`, 400, { after: 999 });
    await ask('POST', '/v1/feed-sessions/nonsense/renew', 400, {});
    await ask('POST', `/v1/feed-sessions/${'0'.repeat(64)}/renew`, 503, {});
    expect((await ask<{ heldMs: number }>('POST', `${path}/renew`, 200, {})).heldMs).toBeGreaterThan(0);
    const feeds = [{ name: 'audit', node: store.status().node }];
    expect(await ask('GET', '/v1/feeds', 200)).toMatchObject({ items: feeds });
    expect(await ask('GET', '/v1/status', 200)).toMatchObject({ feeds });
    await ask('DELETE', '/v1/feeds?name=audit', 409);
    await ask('DELETE', path, 200);
    await ask('POST', `${path}/renew`, 409, {});
    await ask('DELETE', '/v1/feeds', 400);
    expect(await ask('DELETE', '/v1/feeds?name=audit', 200)).toMatchObject({ isDeleted: true });
    expect(await ask('DELETE', '/v1/feeds?name=audit', 200)).toMatchObject({ isDeleted: false });
    const routes = ROUTES.filter((route) => route.path.startsWith('/v1/feed'));
    expect(asked).toEqual(new Set(['GET /v1/status', ...routes.map((route) => `${route.method} ${route.path}`)]));
  });

  test('repeat a batch until the consumer names it, and lose none when a wait ends or is replaced', async () => {
    const store = await openMember();
    const session = await RawSession.open(new Client(urlOf(store)), { name: 'audit' });
    const first = await session.post('next');
    expect(await session.post('next')).toEqual(first);
    await session.catchUp();
    expect(await session.next(0)).toBeNull();
    const body = { after: session.after, waitMs: 50_000 };
    const waits = [1, 2].map(() => session.post<{ batch: Batch | null }>('next', body));
    expect(await Promise.race(waits)).toEqual({ batch: null });
    await store.register('a').set(1);
    const [, batch] = (await Promise.all(waits)).map((each) => each.batch).toSorted((a) => (a === null ? -1 : 1));
    expect(batch?.changes).toMatchObject([{ key: 'a', value: 1 }]);
    expect(await session.next(0)).toEqual(batch);
  });

  test('give the feed to a waiting consumer when a session has had no request for its ttlMs', async () => {
    const client = new Client(urlOf(await openMember()));
    const silent = await RawSession.open(client, { name: 'audit', ttlMs: 1_000 });
    const standby = await RawSession.open(client, { name: 'audit', waitMs: 50_000 });
    expect((await standby.next())?.changes[0]).toEqual({ type: 'reset' });
    await expect(silent.next()).rejects.toMatchObject({ code: 'LeaseLost' });
  });

  test('report each feed in the metrics', async () => {
    const store = await openMember();
    expect(await store.metrics()).not.toContain('hearsay_feed');
    await RawSession.open(new Client(urlOf(store)), { name: 'audit' });
    const text = await store.metrics();
    expect(text).toContain('hearsay_feed_connected{feed="audit"} 1');
    expect(text).toMatch(/^hearsay_feed_lag_seconds\{feed="audit"\} \d/m);
  });
});

describe('rights', () => {
  const refused = { code: 'NotPermitted' };

  test('a token must cover all of a feed, and a user token is refused', async () => {
    const [store] = (await openCluster(1, { key })) as [Store];
    const owner = new Client(urlOf(store));
    const clientWith = async (mode: 'read' | 'write' | 'admin', prefixes?: string[]): Promise<Client> =>
      new Client(urlOf(store), { token: (await owner.createToken({ name: mode, mode, prefixes })).token });
    const [reader, writer, narrow] = [
      await clientWith('read'),
      await clientWith('write'),
      await clientWith('write', ['tasks/']),
    ];
    const token = issueToken(key, { user: 'ann', write: [''], spaces: [{ prefix: '', mode: 'write' }] });
    const user = new Client(urlOf(store), { token });
    const all = await RawSession.open(await clientWith('admin'), { name: 'all', spaces: '' });
    await RawSession.open(narrow, { name: 'tasks', prefix: 'tasks/open/' });

    await expect(RawSession.open(user, { name: 'new' })).rejects.toMatchObject(refused);
    await expect(RawSession.open(reader, { name: 'new' })).rejects.toMatchObject(refused);
    await expect(RawSession.open(writer, { name: 'new', spaces: 'team:' })).rejects.toMatchObject(refused);
    await expect(RawSession.open(narrow, { name: 'new', prefix: 'task' })).rejects.toMatchObject(refused);
    await expect(RawSession.open(narrow, { name: 'all', prefix: 'tasks/' })).rejects.toMatchObject(refused);
    for (const client of [user, reader, writer, narrow]) {
      await expect(client.request('POST', `${all.path}/next`, { body: {} })).rejects.toMatchObject(refused);
      await expect(client.request('DELETE', all.path)).rejects.toMatchObject(refused);
      await expect(client.feeds.delete('tasks')).rejects.toMatchObject(refused);
    }
    await expect(user.feed('new').next()).rejects.toMatchObject(refused);
    await expect(user.feeds.list()).rejects.toMatchObject(refused);
    expect(await user.status()).not.toHaveProperty('feeds');
    expect(await narrow.feeds.list()).toMatchObject([{ name: 'tasks' }]);
    expect(await reader.feeds.list()).toMatchObject([{ name: 'all' }, { name: 'tasks' }]);
  });

  test('a revoked token gets no more changes, and loses the feed long before its ttlMs', async () => {
    const store = await openMember({ key });
    const owner = new Client(urlOf(store));
    const { id, token } = await owner.createToken({ name: 'mailer', mode: 'write' });
    const client = new Client(urlOf(store), { token });
    const session = await RawSession.open(client, { name: 'audit', ttlMs: 600_000 });
    await session.catchUp();
    const feed = feedOf(client, 'other');
    const { signal } = await nextOf(feed);
    const waiting = session.next(50_000).catch((error: unknown) => error);
    await owner.revokeToken(id);
    await store.register('secret').set(1);
    expect(await waiting).toMatchObject({ code: 'TokenRevoked' });
    await RawSession.open(owner, { name: 'audit', waitMs: 50_000 });
    await eventually(() => expect(signal.aborted).toBe(true));
    await expect(feed.next()).rejects.toMatchObject({ code: 'TokenRevoked' });
  });
});

describe('client.feed', () => {
  test('delivers exact values, and continues after the last ack or after a stored position', async () => {
    const store = await openMember();
    const client = new Client(urlOf(store));
    const value = { big: 2n ** 70n, bytes: Uint8Array.of(0, 255), at: new Date(5), $date: Number.NaN };
    await store.register('a').set(value);
    const first = feedOf(client, 'audit');
    const { changes, batch } = await readUpTo(first, 'a');
    expect(changes).toMatchObject([{ type: 'set', key: 'a', value }]);
    await expect(client.feed('audit', { ifAvailable: true }).next()).rejects.toMatchObject({ code: 'FeedInUse' });
    await first.close();
    expect(batch.signal.aborted).toBe(true);

    await store.register('b').set(2);
    const second = feedOf(client, 'audit', { ifAvailable: true, from: batch.position });
    expect((await readUpTo(second, 'b')).changes).toMatchObject([{ key: 'b' }]);
    await second.close();
    await store.register('c').set(3);
    expect((await readUpTo(feedOf(client, 'audit'), 'c')).changes).toMatchObject([{ key: 'c' }]);
  });

  test('asks for at most one batch ahead of a slow consumer', async () => {
    const store = await openMember();
    await Promise.all(Array.from({ length: 5_000 }, (_, i) => store.register(`k${i}`).set(i)));
    const counts = { next: 0, renew: 0 };
    const counting: Fetch = (url, init) => {
      for (const action of ['next', 'renew'] as const) if (url.endsWith(action)) counts[action]++;
      return fetch(url, init as RequestInit);
    };
    await nextOf(feedOf(new Client(urlOf(store), { fetch: counting }), 'audit'));
    await eventually(() => expect(counts.renew).toBeGreaterThan(1));
    expect(counts.next).toBe(2);
  });

  test('a consumer that wakes from a long pause gets no batch of its old session', async () => {
    const store = await openMember();
    await Promise.all(Array.from({ length: 3_000 }, (_, i) => store.register(`k${i}`).set(i)));
    const feed = feedOf(new Client(urlOf(store)), 'audit');
    const before = await nextOf(feed);
    const now = Date.now;
    vi.spyOn(Date, 'now').mockImplementation(() => now() + 6_000);
    const after = await nextOf(feed);
    expect(before.signal.reason).toMatchObject({ code: 'LeaseLost' });
    expect(after.signal.aborted).toBe(false);
    expect(after.changes[0]).toEqual({ type: 'reset' });
    expect(await before.ack()).toBe(false);
  });

  test('a consumer that is cut off has stopped before another gets the feed, also if its member closes', async () => {
    const members = await openCluster(3);
    const [first, second, third] = members as [Store, Store, Store];
    await first.agreement.init();
    let isCut = false;
    const cuttable: Fetch = async (url, init) => {
      const response = isCut ? undefined : await fetch(url, init as RequestInit).catch(() => {});
      if (response !== undefined && !isCut) return response;
      return new Promise((_, reject) => init.signal?.addEventListener('abort', reject));
    };
    const overlaps = [first, third].map(async (member, i) => {
      const { signal } = await nextOf(feedOf(new Client(urlOf(member), { fetch: cuttable }), `feed${i}`));
      return { stopped: nextOf(feedOf(new Client(urlOf(second)), `feed${i}`)).then(() => signal.aborted) };
    });
    const standbys = await Promise.all(overlaps);
    isCut = true;
    await third.close();
    expect(await Promise.all(standbys.map(({ stopped }) => stopped))).toEqual([true, true]);
    isCut = false;
  }, 60_000);

  test('a lone member that restarts keeps its promise to a consumer that is cut off', async () => {
    const dir = temporaryDir();
    const before = await openMember({ dir });
    const { signal } = await nextOf(feedOf(new Client(urlOf(before)), 'audit'));
    await before.close();
    // The new port is unknown to the first consumer.
    const after = await openMember({ dir });
    await nextOf(feedOf(new Client(urlOf(after)), 'audit'));
    expect(signal.aborted).toBe(true);
  });

  test.each([
    ['forward its requests', true],
    ['cannot forward, because spaces are off', false],
  ])('works if each request reaches another member, and they %s', async (_, hasSpaces) => {
    const members = hasSpaces ? await openCluster(2) : [await openMember()];
    if (!hasSpaces) await members[members.push(await openMember({}, members)) - 1]?.ready();
    const [first] = members as [Store];
    await eventually(() => first.agreement.init());
    let [count, refusals] = [0, 0];
    const balanced: Fetch = async (url, init) => {
      const response = await fetch(urlOf(members[count++ % 2]!) + new URL(url).pathname, init as RequestInit);
      if (response.status === 503) refusals++;
      return response;
    };
    const feed = feedOf(new Client('http://balancer.test', { fetch: balanced }), 'audit');
    const signals = new Set<AbortSignal>();
    for (let i = 0; i < 4; i++) {
      const value = String(i).repeat(500_000);
      await first.register(`k${i}`).set(value);
      const { changes, batch } = await readUpTo(feed, `k${i}`);
      expect(changes).toMatchObject([{ value }]);
      signals.add(batch.signal);
      count++;
    }
    expect(signals.size).toBe(1);
    expect(refusals > 0).toBe(!hasSpaces);
  });
});
