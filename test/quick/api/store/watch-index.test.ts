/** A write wakes only the watches that hold its key. */
import { expect, test, vi } from 'vitest';
import { Watch } from '../../../../src/api/store/space/watch.ts';
import { PrefixIndex } from '../../../../src/core/sync/prefix-index.ts';
import { afterEachTidy, openStore } from '../../../support/stores.ts';

afterEachTidy();

test('the index finds nested and equal prefixes, and forgets deleted watches', () => {
  const index = new PrefixIndex<string>();
  const prefixes = { all: '', a: 'a', twin: 'a', ab: 'ab', longer: 'abcd', c: 'c' };
  for (const [watch, prefix] of Object.entries(prefixes)) index.add(prefix, watch);
  index.delete('a', 'twin');
  expect(Object.fromEntries(index.match(['abc', 'b', 'a']))).toEqual({
    all: ['abc', 'b', 'a'],
    a: ['abc', 'a'],
    ab: ['abc'],
  });
});

test('a write wakes one of a thousand watches', async () => {
  const store = await openStore();
  const watches = Array.from({ length: 1_000 }, (_, i) => store.watch(`u${i}/`));
  const woken = vi.spyOn(Watch.prototype, 'batchClosed');
  for (let i = 0; i < 10; i++) await store.register('other').set(i);
  await store.register('u7/note').set('tea');
  expect(woken).toHaveBeenCalledTimes(1);
  woken.mockRestore();
  expect((await watches[7]?.next())?.value).toMatchObject({ key: 'u7/note', value: 'tea' });
});

test('the position of an idle watch advances past the writes to other keys', async () => {
  const store = await openStore();
  const watch = store.watch('u/');
  for (let i = 0; i < 300; i++) await store.register(`other${i}`).set(i);
  await Promise.all([store.register('u/1').set(1), store.register('u/2').set(2)]);
  const since = (await watch.next()).value?.clock;
  expect((await store.watch('other', { since }).next()).value).not.toMatchObject({ key: 'other0' });
});
