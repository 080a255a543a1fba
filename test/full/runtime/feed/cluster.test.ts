/** `store.feed` on several members, with named spaces. test/daily/testing/feed.test.ts adds random faults. */
import { describe, expect, test } from 'vitest';
import type { Store } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { Applied, drain, linesOf, nextBatch, quickFeeds } from '../../../support/features/feeds.ts';
import {
  type ClusterOptions,
  allSettled,
  holdersOf,
  openCluster,
  openMember,
} from '../../../support/features/spaces.ts';
import { afterEachTidy, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

async function cluster(count: number, options: ClusterOptions = {}): Promise<[Store, ...Store[]]> {
  const stores = (await openCluster(count, { copies: 3, limits: quickFeeds(), ...options })) as [Store, ...Store[]];
  await stores[0].agreement.init();
  return stores;
}

async function set(store: Store, name: string, key: string, value: unknown): Promise<void> {
  await using space = await store.space(name);
  await space.synced();
  const register = space.with({ w: 'quorum', timeoutMs: 60_000 }).register(key);
  await (value === undefined ? register.delete() : register.set(value as string));
}

describe('a feed of named spaces', () => {
  test('that includes the default space works before spaces are enabled, and covers them afterwards', async () => {
    const store = await openMember({ limits: quickFeeds() });
    await expect(store.feed('named', { spaces: '' }).next()).rejects.toMatchObject({ code: 'SpacesOff' });
    await using feed = store.feed('all', { spaces: '', defaultSpace: true });
    await drain(feed);
    await store.spaces.enable();
    await set(store, 'team:1', 'title', 'Tea');
    await drain(feed, (changes) => linesOf(changes).includes('set team:1 title'));
  });

  test('delivers the matching spaces from all their holders, and resumes at another member', async () => {
    const [a, b, , , e] = (await cluster(5)) as [Store, Store, Store, Store, Store];
    const expected: Record<string, object> = {};
    for (let i = 0; i < 12; i++) await set(b, `team:${i}`, 'title', (expected[`team:${i}`] = { title: i }).title);
    await set(b, 'other', 'title', 'no');
    await a.register('title').set('no');

    const applied = new Applied();
    const first = a.feed('mailer', { spaces: 'team:' });
    applied.apply(await drain(first));
    expect(applied.data).toEqual(expected);
    for (let i = 0; i < 12; i++) {
      await set(e, `team:${i}`, 'live', true);
      expect(linesOf(await drain(first, (changes) => changes.length > 0))).toEqual([`set team:${i} live`]);
    }
    await first.close();

    await set(b, 'team:3', 'title', undefined);
    await set(b, 'team:4', 'title', 'new');
    await b.spaces.delete('team:5');
    await using second = e.feed('mailer', { spaces: 'team:' });
    expect(linesOf(await drain(second)).sort()).toEqual([
      'delete team:3 title',
      'set team:4 title',
      'space-deleted team:5',
    ]);
  });

  test('loads no idle space, neither to list it nor to resume', async () => {
    // The scrub keeps a space loaded half of the time, so the four members might never all have none.
    // Its first step comes after `dueMs`, and holds a space until the second.
    const stores = await cluster(4, { limits: { ...quickFeeds(), dueMs: 3_600_000 } });
    const [a, b] = stores as [Store, Store];
    for (let i = 0; i < 40; i++) await set(a, `team:${i}`, 'title', i);
    await eventually(() => expect(stores.map((store) => store.spaces.placement().local.loaded)).toEqual([0, 0, 0, 0]));
    const loads = (): unknown[] => stores.map((store) => store.spaces.placement().local.counts['load: opened']);
    const before = loads();
    const first = a.feed('mailer', { spaces: 'team:' });
    expect((await drain(first)).filter(({ type }) => type === 'set')).toHaveLength(40);
    await first.close();
    await using second = b.feed('mailer', { spaces: 'team:' });
    expect(await drain(second)).toEqual([]);
    expect(loads()).toEqual(before);
  });

  test('resumes without repeats after the spaces have moved', async () => {
    const stores = await cluster(3, { copies: 1 });
    for (let i = 0; i < 10; i++) await set(stores[0], `team:${i}`, 'title', i);
    const first = stores[0].feed('mailer', { spaces: 'team:' });
    await drain(first);
    await first.close();
    const newcomer = await openMember({ limits: quickFeeds() }, stores);
    await allSettled([...stores, newcomer]);
    await set(newcomer, 'team:1', 'title', 'new');
    await using second = newcomer.feed('mailer', { spaces: 'team:' });
    expect(linesOf(await drain(second))).toEqual(['set team:1 title']);
  });

  test('reads a key of several megabytes from another member', async () => {
    const stores = await cluster(2, { copies: 1 });
    const { holders, others } = holdersOf(stores, 'team:1');
    await using space = await (holders[0] as Store).space('team:1');
    const value = Object.fromEntries(Array.from({ length: 6 }, (_, i) => [`f${i}`, String(i).repeat(900_000)]));
    for (const [name, text] of Object.entries(value)) await space.map('big').set(name, text);
    await using feed = (others[0] as Store).feed('mailer', { spaces: '' });
    const applied = new Applied();
    applied.apply(await drain(feed));
    expect(applied.data).toEqual({ 'team:1': { big: value } });
  });

  test('holds back a write that only a minority has, says why, and goes on with other spaces', async () => {
    const dirs = [0, 1, 2].map(() => temporaryDir());
    const stores = await cluster(3, { copies: 2, each: (index) => ({ dir: dirs[index] as string }) });
    const [a, , c] = stores as [Store, Store, Store];
    const names = Array.from({ length: 30 }, (_, i) => `team:${i}`);
    const stuck = names.find((name) => holdersOf([a, c], name).holders.length === 2) as string;
    const free = names.find((name) => holdersOf([a, c], name).others.includes(c)) as string;
    await using feed = a.feed('mailer', { spaces: 'team:', onError: () => {} });
    await drain(feed);
    await using space = await a.space(stuck);
    await c.close();
    await space.register('title').set('alone');
    await set(a, free, 'title', 'safe');
    const lines: string[] = [];
    while (!lines.includes(`set ${free} title`)) {
      const batch = await nextBatch(feed);
      lines.push(...linesOf(batch.changes));
      await batch.ack();
    }
    await eventually(() => expect(a.feeds.list()[0]?.error).toMatch(/members|holders/));
    expect(lines).not.toContain(`set ${stuck} title`);
    await openMember({ dir: dirs[2] as string, limits: quickFeeds() }, stores);
    await drain(feed, (changes) => linesOf(changes).includes(`set ${stuck} title`));
  });

  test('is exclusive across members, which needs agreement', async () => {
    const [a, b] = (await openCluster(2, { limits: quickFeeds() })) as [Store, Store];
    await expect(a.feed('mailer').next()).rejects.toThrow(/hearsay agreement init/);
    await a.agreement.init();
    const first = a.feed('mailer');
    await drain(first);
    await expect(b.feed('mailer', { ifAvailable: true }).next()).rejects.toMatchObject({ code: 'FeedInUse' });
    const second = drain(b.feed('mailer'), (changes) => changes.length > 0);
    await a.register('title').set(1);
    await first.close();
    expect(linesOf(await second)).toEqual(['set title']);
  });
});
