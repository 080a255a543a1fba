/** Agreement from leaves on Node, through real members: rights, failover, limits and the saved view. */
import { expect, test, vi } from 'vitest';
import { parseToken } from '../../../../src/platform/auth/token.ts';
import type { Gateway } from '../../../../src/runtime/coordination/gateway.ts';
import { AgreementConnection } from '../../../../src/runtime/coordination/leaf/connection.ts';
import { RANGES_MAX, Views } from '../../../../src/runtime/coordination/leaf/views.ts';
import { generateKey, type OpenOptions, type Store } from '../../../../src/index.ts';
import { AGREEMENT_QUERY, type LeafCall, OPEN_MAX } from '../../../../src/core/protocol/agreement-leaf.ts';
import type { KeyRow, Outcome } from '../../../../src/core/protocol/agreement.ts';
import { LEAF_VIEW } from '../../../../src/api/store/features/leaf-agreement.ts';
import type { SpaceContext } from '../../../../src/api/store/space/context.ts';
import { processTimers } from '../../../../src/platform/system/timers.ts';
import { sealedDial } from '../../../../src/platform/transport/seal.ts';
import { syncUrl } from '../../../../src/platform/transport/sync-url.ts';
import { dialWebSocket } from '../../../../src/platform/transport/ws.ts';
import { requestId } from '../../../support/agreement/agreement-arbitraries.ts';
import { eventually } from '../../../support/eventually.ts';
import { openLeaf, openProxied } from '../../../support/features/files.ts';
import { afterEachTidy, codeOf, later, openStore, temporaryDir } from '../../../support/stores.ts';
import { useVirtualClock } from '../../../support/virtual-clock.ts';

useVirtualClock();
afterEachTidy();

const PATIENT = { timeoutMs: 20_000 };
const LOCAL = { isLocal: true };
/** Links must outlast the pauses of a busy machine. */
const STEADY = { pace: { roundDelayMs: 20, checkMs: 500, sweepMs: 100 }, detector: undefined };
const { signal } = new AbortController();

const contextOf = (store: Store): SpaceContext =>
  (store as unknown as { spaceHost: { context: SpaceContext } }).spaceHost.context;
const gatewayOf = (store: Store): Promise<Gateway> => contextOf(store).features.agreement!.gateway();
const outcomeOf = (promise: Promise<unknown>): Promise<unknown> => promise.then(() => 'ok', codeOf);

async function setUp(options: OpenOptions = {}) {
  const { member, proxy } = await openProxied({ ...STEADY, dir: temporaryDir(), durability: 'relaxed', ...options });
  await member.agreement.init();
  const newLeaf = (given: OpenOptions = {}): Promise<Store> => openLeaf(proxy.url, { ...STEADY, ...given });
  return { member, proxy, newLeaf };
}

test('a leaf connects on first use, and competes with a member for names, locks and jobs', async () => {
  const { member, proxy, newLeaf } = await setUp();
  const leaf = await newLeaf();
  const linkCount = proxy.connectionCount;
  const won = await Promise.all([leaf, member].map((store, i) => store.agreed('name').create(i, PATIENT)));
  expect([won.filter(Boolean).length, (await leaf.agreed('name').get()).value]).toEqual([1, won.indexOf(true)]);

  const held = await member.lease('l').acquire();
  const waits = vi.spyOn(await gatewayOf(member), 'wait');
  const next = leaf.lease('l').acquire({ ttlMs: 600_000 });
  await eventually(() => expect(waits).toHaveBeenCalledOnce());
  await held.release();
  expect((await next).token).toBeGreaterThan(held.token);

  const job = new Promise((resolve) => leaf.queue('q').work(({ value }) => resolve(value)));
  await member.queue('q').add('tea');
  expect([await job, proxy.connectionCount]).toEqual(['tea', linkCount + 1]);
  const gateway = await gatewayOf(leaf);
  await leaf.close();
  expect([await member.lease('l').holder(), await outcomeOf(gateway.since(signal))]).toEqual([null, 'StorageClosed']);
});

test('more calls and rows than fit the connection at once all arrive', async () => {
  const leaf = await (await setUp()).newLeaf();
  const value = 'x'.repeat(5_000);
  const count = OPEN_MAX.request + 44;
  await Promise.all(Array.from({ length: count }, () => leaf.queue('q').add(value, PATIENT)));
  await eventually(async () => expect((await leaf.queue('q').counts()).ready).toBe(count));
  for (let i = 0; i <= OPEN_MAX.watch; i++) await leaf.agreed(`k${i}`).get(LOCAL);
});

test("each call is checked against the token's prefixes, mode and revocation", async () => {
  const { member, newLeaf } = await setUp({ key: generateKey() });
  const leafWith = async (mode: 'read' | 'write') =>
    newLeaf({ token: await member.createToken({ name: mode, mode, prefixes: ['a/'] }) });
  const [writer, reader] = [await leafWith('write'), await leafWith('read')];
  for (const name of ['a/1', 'b/1']) await member.agreed(name).set(1);
  const tries = (store: Store, name: string) =>
    Promise.all(
      [
        store.agreed(name).get(),
        store.agreed(name).get(LOCAL),
        store.agreed(name).set(2),
        store.lease(name).tryAcquire(),
        store.queue(name).add(1),
      ].map(outcomeOf),
    );
  expect(await tries(writer, 'a/1')).toEqual(Array(5).fill('ok'));
  expect(await tries(writer, 'b/1')).toEqual(Array(5).fill('NotPermitted'));
  expect(await tries(reader, 'a/1')).toEqual(['ok', 'ok', ...Array(3).fill('NotPermitted')]);
  for (const token of member.tokens()) await member.revokeToken(token.id);
  expect(await outcomeOf(writer.agreed('a/1').set(3))).toBe('TokenRevoked');
  expect((await member.agreed('a/1').get()).value).toBe(2);
});

/** Returns a function that makes one call, without the checks of a leaf's gateway, and resolves with its first reply. */
async function connect(member: Store, prefix: string) {
  const token = parseToken(await member.createToken({ name: 'test', mode: 'write', prefixes: [prefix] }));
  const self = () => ({ node: new Uint8Array(16).fill(1), cluster: new Uint8Array(0) });
  const dial = Promise.resolve(sealedDial(dialWebSocket, { credentials: { kind: 'leaf', token }, self }));
  const url = syncUrl(member.address as string);
  const connection = await new Promise<AgreementConnection>((resolve, closed) => {
    const greeted = (): void => resolve(made);
    const made = new AgreementConnection({
      node: member.status().node,
      url,
      dial,
      tokenId: 1,
      timeoutTicks: 60,
      timers: processTimers,
      greeted,
      closed,
    });
  });
  later(() => connection.close(null));
  return (call: LeafCall) => new Promise((resolve) => connection.start(call, resolve));
}

test('a member filters watches, separates the request ids of tokens, and limits waits', async () => {
  const { member } = await setUp({ key: generateKey() });
  const [first, second] = [await connect(member, 'a/'), await connect(member, 'a/')];
  for (const name of ['a/1', 'b/1']) await member.agreed(name).set(1);
  const all = { kind: 'key', name: '', isPrefix: true } as const;
  expect(await first({ type: 'watch', range: all })).toMatchObject({ changes: [{ name: 'a/1' }], isLast: true });
  const wait = { type: 'wait', kind: 'job', name: 'a/q', after: 0 } as const;
  for (const call of [
    { ...wait, name: 'b/q' },
    { type: 'watch', range: { kind: 'key', name: 'b/1' } },
  ] as const)
    expect(await first(call)).toMatchObject({ code: 'NotPermitted' });

  const operation = { type: 'acquire', name: 'a/l', owner: '', ttlMs: 600_000 } as const;
  const submit = { type: 'submit', request: { id: requestId(1), since: 0, operation } } as const;
  const replies = [await first(submit), await second(submit), await first(submit)] as { answer: Outcome }[];
  expect(replies.map(({ answer }) => answer.isDone)).toEqual([true, false, true]);

  const waits = Array.from({ length: OPEN_MAX.wait }, () => first(wait));
  expect(await first(wait)).toMatchObject({ code: 'Overloaded' });
  await member.queue('a/q').add(1);
  await Promise.all(waits);
  expect(await first(wait)).toMatchObject({ type: 'woken' });
});

test('a member closes a connection that sends a malformed message', async () => {
  const { member } = await setUp();
  const url = `${syncUrl(member.address as string)}?${AGREEMENT_QUERY}`;
  const code = await new Promise((onClose, failed) => {
    dialWebSocket(
      url,
      (opened) => Object.assign(opened, { onMessage() {}, onClose }).send(Uint8Array.of(0x47, 1)),
      failed,
    );
  });
  expect(code).toBe('Malformed');
});

test('a leaf leaves a silent member, and a write whose answer it lost runs once', async () => {
  const a = await setUp();
  const b = await openProxied({ ...STEADY, dir: temporaryDir(), join: [a.member.address as string] });
  await eventually(() => b.member.agreed('n').set(0));
  const leaf = await a.newLeaf({ join: [a.proxy.url, b.proxy.url] });
  await eventually(() => expect(leaf.status().peers.targets.filter(({ node }) => node !== null)).toHaveLength(2));
  const seen: unknown[] = [];
  void (async () => {
    for await (const { value } of leaf.agreed('n').watch()) seen.push(value);
  })();
  await eventually(() => expect(seen).toEqual([0]));
  const { version } = await leaf.agreed('n').get();
  let tryCount = 0;
  for (const { member, proxy } of [a, b]) {
    const gateway = await gatewayOf(member);
    const submit = gateway.submit.bind(gateway);
    vi.spyOn(gateway, 'submit').mockImplementation((...call) => {
      if (++tryCount === 1) proxy.freeze();
      return submit(...call);
    });
  }
  expect(await leaf.agreed('n').compareAndSet(version, 1, PATIENT)).toBeGreaterThan(version);
  expect(tryCount).toBeGreaterThan(1);
  await eventually(() => expect(seen).toEqual([0, 1]));
});

test('a member without init gives an error that names the command', async () => {
  const { proxy } = await openProxied(STEADY);
  const error = { code: 'AgreementOff', message: expect.stringContaining('hearsay agreement init') };
  const leaf = await openLeaf(proxy.url, STEADY);
  for (const options of [{}, LOCAL]) await expect(leaf.agreed('k').get(options)).rejects.toMatchObject(error);
});

test('a leaf reads its view offline after a restart, until its token stops covering it', async () => {
  const { member, proxy, newLeaf } = await setUp({ key: generateKey() });
  const dir = temporaryDir();
  const tokenFor = (...prefixes: string[]) => member.createToken({ name: 'leaf', mode: 'read', prefixes });
  const options = { ...STEADY, storage: undefined, dir, role: 'leaf', join: [proxy.url] } as const;
  const token = await tokenFor('a/', 'b/');
  let leaf = await newLeaf({ ...options, token });
  for (const name of ['a/é', 'b/1']) {
    await member.agreed(name).set(name);
    await eventually(async () => expect((await leaf.agreed(name).get(LOCAL)).value).toBe(name));
  }
  await leaf.close();
  proxy.cut();
  leaf = await openStore({ ...options, token });
  expect(await leaf.agreed('b/1').get(LOCAL)).toMatchObject({ value: 'b/1', isPossiblyStale: true });
  const short = { timeoutMs: 100 };
  const calls = [leaf.agreed('a/2').get({ ...LOCAL, ...short }), leaf.agreed('a/é').get(short)];
  expect(await Promise.all(calls.map(outcomeOf))).toEqual(['Timeout', 'NoMajority']);
  await expect(leaf.agreed('a/é').get()).rejects.toThrow('This leaf is not connected to a member');
  await leaf.close();

  leaf = await openStore({ ...options, token: await tokenFor('a/') });
  const saved = () => [...contextOf(leaf).observed!.engine.store.range(LEAF_VIEW, `${LEAF_VIEW}\xff`)];
  await eventually(() => expect(saved()).toHaveLength(1));
  expect((await leaf.agreed('a/é').get(LOCAL)).value).toBe('a/é');
  expect(await outcomeOf(leaf.agreed('b/1').get(LOCAL))).toBe('NotPermitted');
});

test('a view never goes back, also where ranges nest, and drops its oldest ranges', () => {
  const views = new Views(null, (key) => key === 'k=a1');
  later(() => views.close());
  const row = (name: string, version: number): KeyRow => ({ kind: 'key', name, version, value: new Uint8Array(0) });
  const one = (name: string) => ({ kind: 'key', name }) as const;
  const all = { ...one('a'), isPrefix: true };
  views.put(one('a1'), { revision: 20, rows: [row('a1', 15)] });
  views.put(one('a2'), { revision: 20, rows: [] });
  views.put(one('a1'), { revision: 12, rows: [row('a1', 1)] });
  expect([views.read(all), views.read(one('a3'))]).toEqual([null, null]);
  views.put(all, { revision: 10, rows: [row('a1', 1), row('a2', 2), row('a3', 3)] });
  expect(views.read(all)).toEqual({ revision: 10, rows: [row('a1', 15), row('a3', 3)] });
  views.put(all, { revision: 30, rows: [row('a2', 25)] });
  expect([views.read(one('a1'))?.rows, views.read(one('a2'))?.rows]).toEqual([[], [row('a2', 25)]]);
  for (let i = 2; i < RANGES_MAX; i++) views.put(one(`b${i}`), { revision: 40, rows: [] });
  views.put(one('c'), { revision: 40, rows: [] });
  expect([views.read(one('a2')), views.read(one('c'))?.revision]).toEqual([null, 40]);
  expect(views.read(one('a1'))?.rows).toEqual([]);
});
