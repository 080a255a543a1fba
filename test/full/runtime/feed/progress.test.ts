/** A feed gets through its backlog under steady writes and with a blocking handler, and waits for a restored cluster. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { type FeedBatch, restore, type Store } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { drain, linesOf, quickFeeds } from '../../../support/features/feeds.ts';
import { holdersOf, openCluster, openMember } from '../../../support/features/spaces.ts';
import { afterEachTidy, temporaryDir } from '../../../support/stores.ts';

afterEach(() => void vi.useRealTimers());
afterEachTidy();

const limits = quickFeeds();
const ALL = { spaces: '', defaultSpace: true };

const keysOf = ({ changes }: Pick<FeedBatch, 'changes'>): string[] =>
  changes.flatMap((change) => ('key' in change ? [change.key] : []));

const fill = (space: Pick<Store, 'register'>, count: number, prefix = 'k'): Promise<unknown> =>
  Promise.all(Array.from({ length: count }, (_, i) => space.register(prefix + i).set(i)));

test('a feed catches up with what came before it, although writes never pause', async () => {
  const [a, b] = (await openCluster(2, { copies: 1, limits })) as [Store, Store];
  await a.agreement.init();
  const names = Array.from({ length: 50 }, (_, i) => `team:${i}`);
  const remote = names.find((name) => holdersOf([a, b], name).holders.includes(a)) as string;
  const spaces = [a, await a.space(remote)];
  for (const [i, space] of spaces.entries()) await fill(space.with({ w: 'quorum' }), 12, `${i}/`);
  const keys = new Set<string>();
  for await (const batch of b.feed('job', { ...ALL, changesMax: 5 })) {
    expect(keysOf(batch).length).toBeLessThanOrEqual(5);
    for (const key of keysOf(batch)) if (!key.startsWith('hot')) keys.add(key);
    if (batch.isCaughtUp) break;
    await Promise.all(spaces.map((space) => fill(space.with({ w: 'quorum' }), 1, 'hot')));
    await batch.ack();
  }
  expect(keys.size).toBe(24);
});

test.each([
  ['a listing', false],
  ['a walk', true],
])('a consumer that is slower than the writers catches up in %s', async (_, isResumed) => {
  const store = await openMember({ limits });
  await store.spaces.enable();
  const spaces = [store, await store.space('team:1')];
  const write = (count: number, prefix: string) => Promise.all(spaces.map((each, i) => fill(each, count, i + prefix)));
  await write(1, 'old');
  if (isResumed) {
    await using feed = store.feed('job', ALL);
    await drain(feed);
  }
  await write(20, 'old');
  const keys = new Set<string>();
  let count = 0;
  for await (const batch of store.feed('job', { ...ALL, changesMax: 4 })) {
    for (const key of keysOf(batch)) if (key.includes('old')) keys.add(key);
    if (batch.isCaughtUp) break;
    expect(++count).toBeLessThan(200);
    // One old key stays ahead of a walk, and the new ones stay ahead of a listing.
    await write(1, 'old1');
    for (let i = 0; i < 5; i++) await write(1, `young${1_000 + count}/${i}`);
    await batch.ack();
  }
  expect(keys.size).toBe(40);
});

describe('a handler that blocks its process', () => {
  /** `vi.advanceTimersByTime` then stands for synchronous work: time passes, and no response arrives. */
  async function clientWith(keyCount: number): Promise<Client> {
    vi.useFakeTimers({ toFake: ['performance', 'setInterval', 'clearInterval'], shouldAdvanceTime: true });
    const store = await openMember();
    await fill(store, keyCount);
    return new Client(store.address as string);
  }

  test('gets smaller batches after it has lost the feed, and larger ones when it is quick again', async () => {
    const client = await clientWith(600);
    const errors: string[] = [];
    const stored: string[][] = [];
    for await (const batch of client.feed('index', { onError: ({ message }) => errors.push(message) })) {
      const keys = keysOf(batch);
      if (stored.length < 8) vi.advanceTimersByTime(100 * keys.length);
      if (!(await batch.ack())) continue;
      if (keys.length > 0) stored.push(keys);
      if (batch.isCaughtUp) break;
    }
    const sizes = stored.map(({ length }) => length);
    expect(new Set(stored.flat()).size).toBe(600);
    expect(Math.max(...sizes.slice(0, 8))).toBeLessThanOrEqual(10);
    expect(Math.max(...sizes)).toBeGreaterThan(10);
    expect(errors.join()).toContain('blocked this process');
  });

  test('fails if even one change takes too long', async () => {
    const client = await clientWith(2);
    const work = async (): Promise<void> => {
      for await (const batch of client.feed('index', { onError() {} })) {
        vi.advanceTimersByTime(6_000 * keysOf(batch).length);
        await batch.ack();
      }
    };
    await expect(work()).rejects.toMatchObject({
      code: 'LeaseLost',
      message: expect.stringContaining('worker thread'),
    });
  });
});

describe('in a cluster that is restored in parts', () => {
  /** Returns the directory that has the only space, and the one that has none. */
  async function restoreParts(hasFeed: boolean): Promise<{ full: string; empty: string; old: string }> {
    const store = await openMember({ limits });
    await store.spaces.enable();
    await fill(await store.space('team:1'), 1);
    if (hasFeed) await drain(store.feed('copy', ALL));
    const [file, full, empty] = [join(temporaryDir(), 'backup'), temporaryDir(), temporaryDir()];
    const [share, old] = [store.spaces.where('team:1').slot % 2, store.status().node];
    await writeFile(file, store.spaces.backup());
    await store.close();
    await restore({ dir: full, files: [file], part: [1 + share, 2] });
    await restore({ dir: empty, files: [file], part: [2 - share, 2] });
    return { full, empty, old };
  }

  async function waiting(store: Store, name: string, scope: object = ALL) {
    const errors: string[] = [];
    const changes = drain(store.feed(name, { ...scope, onError: ({ message }) => errors.push(message) }));
    changes.catch(() => {});
    await eventually(() => expect(errors.join()).toContain('Finish the restore'));
    return { changes };
  }

  test('a feed waits at each member, and catches up only with the restored spaces', async () => {
    const { full, empty, old } = await restoreParts(false);
    const a = await openMember({ dir: empty, alone: true, limits });
    const b = await openMember({ dir: full, limits }, [a]);
    await b.ready();
    await a.remove(old);
    await eventually(() => a.agreement.init());
    const feeds = await Promise.all([waiting(a, 'a'), waiting(b, 'b'), waiting(a, 'named', { spaces: '' })]);
    await a.spaces.enable();
    for (const { changes } of feeds) expect(linesOf(await changes)).toContain('set team:1 k0');
  });

  test.each([true, false])('it waits before the member with the spaces has started (marks: %s)', async (hasFeed) => {
    const { empty, old } = await restoreParts(hasFeed);
    const a = await openMember({ dir: empty, alone: true, limits });
    await a.remove(old);
    await waiting(a, 'copy');
  });

  test('it waits at a new member while the restored one is down', async () => {
    const { full, old } = await restoreParts(false);
    const a = await openMember({ dir: full, alone: true, limits });
    await a.remove(old);
    const b = await openMember({ limits }, [a]);
    await waiting(b, 'first');
    await a.close();
    await waiting(b, 'copy');
  });
});

test('a standby catches up with the spaces that were enabled while it waited', async () => {
  const store = await openMember({ limits });
  const first = store.feed('copy', ALL);
  await drain(first);
  const standby = drain(store.feed('copy', ALL));
  await fill(store, 1);
  await store.spaces.enable();
  await fill(await store.space('team:1'), 1);
  await first.close();
  expect(linesOf(await standby)).toContain('set team:1 k0');
});

test('a running feed waits for agreement when its member is no longer alone', async () => {
  const a = await openMember({ limits });
  const errors: string[] = [];
  await using feed = a.feed('mailer', { onError: ({ message }) => errors.push(message) });
  await drain(feed);
  const reading = drain(feed, (changes) => changes.length > 0);
  await (await openMember({ limits }, [a])).ready();
  await eventually(() => expect(errors.join()).toContain('agreement init'));
  await eventually(() => a.agreement.init());
  await fill(a, 1);
  expect(linesOf(await reading)).toEqual(['set k0']);
});
