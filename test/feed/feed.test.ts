/** `store.feed` on one member. cluster.test.ts has several. */
import { describe, expect, test } from 'vitest';
import { drain, linesOf } from '../support/feeds.ts';
import { afterEachTidy, openStore } from '../support/stores.ts';

afterEachTidy();

describe('a feed of the default space', () => {
  test('lists the keys, and then delivers each changed key whole', async () => {
    const store = await openStore({ storage: 'memory', name: 'solo' });
    await store.register('title').set('Plans');
    await using feed = store.feed('mailer');
    expect(linesOf(await drain(feed))).toEqual(['reset', 'listing-begins', 'set title', 'listing-ends']);

    await store.batch(() => {
      const row = store.map('tasks/1');
      void row.set('title', 'Buy tea');
      void row.field('votes').counter().add(2);
      void row.field('tags').set().add('home');
    });
    const writer = { user: null, node: store.status().node, name: 'solo', timeMs: expect.any(Number) };
    const value = { title: 'Buy tea', votes: 2, tags: ['home'] };
    expect(await drain(feed)).toEqual([{ type: 'set', space: null, key: 'tasks/1', valueType: 'map', value, writer }]);

    await store.map('tasks/1').clear();
    expect(await drain(feed)).toEqual([{ type: 'delete', space: null, key: 'tasks/1', writer }]);
  });
});
