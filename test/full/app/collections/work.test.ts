/** What a client downloads, and what a member does for a cascade, follows the job. The tests count bytes and calls. */
import { afterEach, describe, expect, test, vi } from 'vitest';
import { MarkIndex } from '../../../../crdts/deletes/mark-index.ts';
import { Client } from '../../../../src/api/client/index.ts';
import { children, collection, defineCollection, ref, rowRules } from '../../../../src/app/collections/index.ts';
import { afterEachTidy, openStore } from '../../../support/stores.ts';

afterEachTidy();
afterEach(() => void vi.restoreAllMocks());

const posts = defineCollection('posts', { title: '', text: '' });
const comments = defineCollection(
  'comments',
  { post: ref(posts, { onDelete: 'cascade' }), rank: 0, isShown: true },
  { indexes: [['post', 'rank']] },
);

/** `counts` has the number of comments of each post. Every fifth comment is shown. */
async function memberWith(counts: Readonly<Record<string, number>>) {
  const store = await openStore({ storage: 'memory', listen: { port: 0 }, validate: [rowRules(comments, {})] });
  for (const [post, count] of Object.entries(counts)) {
    collection(store, posts).insert({ id: post });
    for (let at = 0; at < count; at += 1_000)
      store.batch(() => {
        for (let rank = at; rank < Math.min(count, at + 1_000); rank++)
          collection(store, comments).insert({ post, rank, isShown: rank % 5 === 4 });
      });
  }
  await store.flush();
  const received = { text: '' };
  const client = new Client(String(store.address), {
    async fetch(url, init) {
      const response = await fetch(url, init as RequestInit);
      received.text += await response.clone().text();
      return response;
    },
  });
  return { store, client, received };
}

describe('over HTTP', () => {
  test.each([{}, { isShown: true }])('included children with the filter %j stop at their limit', async (where) => {
    const { store, client, received } = await memberWith({ a: 120, b: 0, c: 6, d: 120 });
    const query = { include: { first: children(comments, { where, orderBy: 'rank', limit: 2 }) } };
    expect(await collection(client, posts).query(query)).toEqual(collection(store, posts).query(query).get());
    expect(received.text.split('"isShown"').length).toBeLessThan(100);
  });

  test('an update does not download the other fields', async () => {
    const { store, client, received } = await memberWith({ a: 0 });
    await collection(store, posts).update('a', { text: 'x'.repeat(50_000) });
    await collection(client, posts).update('a', { title: 'Tea' });
    expect(received.text.length).toBeLessThan(2_000);
    expect(collection(store, posts).get('a')?.title).toBe('Tea');
  });
});

test('a member does not search a restore for its other marks once per child', async () => {
  const { store } = await memberWith({ a: 2_100 });
  await collection(store, posts).delete('a');
  await store.flush();
  const childrenOf = vi.spyOn(MarkIndex.prototype, 'childrenOf');
  // Inside a batch, the later slices of the restore wait. So the member meets a part of it.
  await store.batch(() => collection(store, posts).restore('a'));
  expect(collection(store, comments).count().get()).toBe(2_100);
  expect(childrenOf.mock.calls.filter(([, parent]) => parent === undefined).length).toBeLessThan(20);
});
