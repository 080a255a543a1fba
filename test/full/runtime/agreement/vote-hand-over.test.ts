/** A leaving voter finds its successor, however early in the successor's life it leaves. */
import { expect, test, vi } from 'vitest';
import { Identity } from '../../../../src/core/cluster/identity.ts';
import type { OpenOptions, Store } from '../../../../src/index.ts';
import { Driver } from '../../../../src/runtime/agreement/driver.ts';
import { eventually } from '../../../support/eventually.ts';
import { afterEachTidy, later, openStore, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

/** Links must outlast the pauses of a busy machine. */
const STEADY = { pace: { roundDelayMs: 20, checkMs: 500, sweepMs: 100 }, detector: undefined };

const idOf = (store: Store): string => store.status().node;
const votersOf = (store: Store): string[] => store.agreement.status().voters.map(({ node }) => node);
const statusAt = (store: Store, id: string) => store.status().members.find(({ node }) => node === id)?.status;

const member = (peers: readonly Store[], options: OpenOptions = { storage: 'memory' }): Promise<Store> =>
  openStore({ ...STEADY, listen: { port: 0 }, join: peers.map(({ address }) => address as string), ...options });

/** The first voter is the one that leaves. */
async function threeVoters(): Promise<{ a: Store; b: Store; c: Store; warnings: string[] }> {
  const warnings: string[] = [];
  const logger = { debug() {}, info() {}, error() {}, warn: (_: unknown, text: string) => void warnings.push(text) };
  const a = await member([], { storage: 'memory', logger });
  const b = await member([a]);
  const c = await member([a, b]);
  await eventually(() => expect([b, c].map((store) => statusAt(a, idOf(store)))).toEqual(['up', 'up']));
  await a.agreement.init();
  await eventually(() => expect(votersOf(a)).toHaveLength(3));
  return { a, b, c, warnings };
}

const expectVoters = (...stores: [Store, ...Store[]]): Promise<unknown> =>
  eventually(() => expect(votersOf(stores[0]).sort()).toEqual(stores.map(idOf).sort()));

/** Starts to leave, and resolves once the member has begun to look for a successor. */
async function beginLeaving(store: Store): Promise<{ left: Promise<void> }> {
  const call = vi.spyOn(Driver.prototype, 'call');
  later(() => call.mockRestore());
  const left = store.leave();
  await call.mock.results[0]?.value;
  return { left };
}

test('a member that is still catching up takes the vote', async () => {
  const { a, b, c } = await threeVoters();
  // The newcomer cannot declare itself up, however soon it has all the data.
  const intend = Reflect.get(Identity.prototype, 'intend');
  const slow = vi.spyOn(Identity.prototype, 'intend').mockImplementation(function (this: Identity, intent) {
    return intent.status !== 'up' && intend.call(this, intent);
  });
  later(() => slow.mockRestore());
  const d = await member([a, b, c]);
  await eventually(() => expect(statusAt(a, idOf(d))).toBe('joining'));
  const left = a.leave();
  await expectVoters(b, c, d);
  expect(statusAt(b, idOf(d))).toBe('joining');
  slow.mockRestore();
  await left;
  await c.close();
  await d.agreed('x').set(1, { timeoutMs: 20_000 });
});

test('a member that the voter has not heard of yet takes the vote', async () => {
  const { a, b, c } = await threeVoters();
  const { left } = await beginLeaving(a);
  const d = await member([b]);
  await left;
  await expectVoters(b, c, d);
});

test('a member that is restarting takes the vote', async () => {
  const { a, b, c } = await threeVoters();
  const dir = temporaryDir();
  const before = await member([a, b, c], { dir });
  await eventually(() => expect(statusAt(a, idOf(before))).toBe('up'));
  await before.close();
  const { left } = await beginLeaving(a);
  const d = await member([a, b, c], { dir });
  await left;
  await expectVoters(b, c, d);
});

test('without a successor the voter still leaves, and warns that fewer voters remain', async () => {
  const { a, b, c, warnings } = await threeVoters();
  await a.leave();
  await expectVoters(b, c);
  expect(warnings).toContainEqual(expect.stringContaining('fewer voters remain'));
});
