/** `scan` reads keys and values in one pass. Its results are those of reading each key by itself. */
import fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { open, type Store } from '../../../../src/index.ts';
import { runs } from '../../../support/effort.ts';
import { afterEachTidy, codeThrown, openStore } from '../../../support/stores.ts';

afterEachTidy();

const WRITES = [
  (store: Store, key: string) => store.register(key).set(key),
  (store: Store, key: string) => store.counter(key).add(2),
  (store: Store, key: string) => store.flag(key).enable(),
  (store: Store, key: string) => store.flag(key, { wins: 'off' }).disable(),
  (store: Store, key: string) => Array.from({ length: 12 }, (_, i) => store.set(key).add(i)),
  (store: Store, key: string) => [store.map(key).set('a', 1), store.map(key).field('a').counter().add(1)],
  (store: Store, key: string) => store.delete(key),
];

test('gives what each key holds, for any prefix, start, limit and direction', async () => {
  const key = fc.constantFrom('', 'a', 'ab', 'b', 'ä', 'c');
  const options = fc.record({ after: key, limit: fc.nat(4), reverse: fc.boolean() }, { requiredKeys: [] });
  const writes = fc.array(fc.tuple(fc.constantFrom(...WRITES), key), { maxLength: 20, size: 'max' });
  await fc.assert(
    fc.asyncProperty(writes, key, options, async (steps, prefix, given) => {
      await using store = await open({ storage: 'memory' });
      for (const [write, name] of steps) void write(store, name);
      const expected = [...store.keys(prefix, given)].flatMap((name) =>
        Array.from(store.key(name).things(), ({ type, value }) => [name, type, value()]),
      );
      expect(Array.from(store.scan(prefix, given), (item) => [item.key, item.type, item.value()])).toEqual(expected);
    }),
    { numRuns: runs(100) },
  );
});

test('`value` reads the store as it is at the call', async () => {
  const store = await openStore();
  const first = () => [...store.scan()][0]?.value ?? expect.unreachable();
  void store.register('a').set(1);
  let value = first();
  void store.register('a').set(2);
  expect(value()).toBe(2);

  value = first();
  const refused = (): unknown =>
    store.batch(() => {
      void store.register('a').set(3);
      expect(value()).toBe(3);
      value = first();
      throw Object.assign(new Error(), { code: 'Undone' });
    });
  expect([codeThrown(refused), value()]).toEqual(['Undone', 2]);

  void store.register('a').set(4, { ttlMs: 60_000 });
  value = first();
  const now = vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 61_000);
  expect(value()).toBeNull();
  now.mockRestore();
});
