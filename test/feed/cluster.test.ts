/** `store.feed` on several members, with named spaces. test/testing/spaces.test.ts adds random faults. */
import { describe, expect, test } from 'vitest';
import type { Store } from '../../src/index.ts';
import { FEED_LIMITS } from '../../src/runtime/feed/member.ts';
import { Applied, drain, linesOf } from '../support/feeds.ts';
import { type ClusterOptions, openCluster } from '../support/spaces.ts';
import { afterEachTidy } from '../support/stores.ts';

afterEachTidy();

const limits = (feed = {}): object => ({ feed: { ...FEED_LIMITS, tickMs: 20, ...feed } });

async function cluster(count: number, options: ClusterOptions = {}): Promise<[Store, ...Store[]]> {
  const stores = (await openCluster(count, { copies: 3, limits: limits(), ...options })) as [Store, ...Store[]];
  await stores[0].agreement.init();
  return stores;
}

async function set(store: Store, name: string, key: string, value: unknown): Promise<void> {
  await using space = await store.space(name);
  await space.synced();
  const register = space.with({ w: 'quorum' }).register(key);
  await (value === undefined ? register.delete() : register.set(value as string));
}

describe('a feed of named spaces', () => {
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
});
