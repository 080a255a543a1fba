/**
 * The contract of every storage. Run it for each implementation with `storageContract(name, open)`.
 *
 * Values are compared as text, because a storage may return any kind of Uint8Array.
 */
import fc from 'fast-check';
import { afterEach, describe, expect, test } from 'vitest';
import { fromByteString, toByteString } from '../../../crdts/encoding/bytes.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { KEY_BYTES_MAX, type Key, type OrderedStore, type RangeOptions } from '../../../crdts/ordered/store.ts';
import type { Snapshot, Storage } from '../../../src/platform/storage/contract.ts';
import { codeOf } from '../arbitraries.ts';

export interface OpenedStorage {
  readonly storage: Storage;
  /** Removes what the storage left behind; the storage is closed by then. */
  readonly cleanUp: () => Promise<void>;
}

const HIGHEST = '\u0100';

export const bytes = fromByteString;

export function text(value: Uint8Array | undefined): string | undefined {
  return value === undefined ? undefined : toByteString(value);
}

/** For many bytes: `toEqual` takes seconds. */
const isEqual = (some: Uint8Array | undefined, others: Uint8Array): boolean =>
  some?.length === others.length && some.every((byte, i) => byte === others[i]);

/** The entries of a range as `key=value`. */
export function listed(storage: OrderedStore, start: Key = '', end: Key = HIGHEST, options?: RangeOptions): string[] {
  return Array.from(storage.range(start, end, options), ([key, value]) => `${key}=${text(value)}`);
}

/** The three places an entry can be in; what is read must not depend on it. */
const stages = {
  pending: () => undefined,
  'being committed': (storage: Storage) => void storage.commit(),
  committed: (storage: Storage) => storage.commit(),
};

export function storageContract(name: string, open: () => Promise<OpenedStorage>): void {
  describe(`[storage] ${name}`, () => {
    const opened: OpenedStorage[] = [];
    const openStorage = async (): Promise<Storage> => {
      const one = await open();
      opened.push(one);
      return one.storage;
    };
    afterEach(async () => {
      for (const { storage, cleanUp } of opened.splice(0)) {
        await storage.close();
        await cleanUp();
      }
    });

    for (const [stage, reach] of Object.entries(stages)) {
      test(`a ${stage} write is seen by get and by ranges in both directions`, async () => {
        const storage = await openStorage();
        for (const key of ['b', 'd', 'a', 'c']) storage.put(key, bytes(key.toUpperCase()));
        await reach(storage);
        expect(text(storage.get('c'))).toBe('C');
        expect(storage.get('e')).toBeUndefined();
        expect(listed(storage)).toEqual(['a=A', 'b=B', 'c=C', 'd=D']);
        expect(listed(storage, 'b', 'd')).toEqual(['b=B', 'c=C']);
        expect(listed(storage, 'b', 'd', { reverse: true })).toEqual(['c=C', 'b=B']);
        expect(listed(storage, '', HIGHEST, { limit: 3 })).toEqual(['a=A', 'b=B', 'c=C']);
        expect(listed(storage, '', HIGHEST, { reverse: true, limit: 1 })).toEqual(['d=D']);
        expect(listed(storage, '', HIGHEST, { limit: 0 })).toEqual([]);
        expect(listed(storage, 'c', 'b')).toEqual([]);
        expect(listed(storage, 'b', 'b', { reverse: true })).toEqual([]);
      });

      test(`keys are in byte order, from 0x00 to 0xff, while they are ${stage}`, async () => {
        const storage = await openStorage();
        const keys = ['\x00', '\x00\x00', '\x00\xff', 'A', 'Aa', 'a', '\x7f', '\x80', '\xff', '\xff\x00', '\xff\xff'];
        for (const key of keys.toReversed()) storage.put(key, bytes(''));
        await reach(storage);
        expect(Array.from(storage.range('', HIGHEST), ([key]) => key)).toEqual(keys);
        expect(Array.from(storage.range('', HIGHEST, { reverse: true }), ([key]) => key)).toEqual(keys.toReversed());
        expect(Array.from(storage.range('\xff', '\xff\u0100'), ([key]) => key)).toEqual([
          '\xff',
          '\xff\x00',
          '\xff\xff',
        ]);
        expect(Array.from(storage.range('A', 'A\u0100', { reverse: true }), ([key]) => key)).toEqual(['Aa', 'A']);
        expect(Array.from(storage.range('A', 'A\x00'), ([key]) => key)).toEqual(['A']);
      });

      test(`newer entries and deletions hide a ${stage} entry`, async () => {
        const storage = await openStorage();
        for (const key of ['a', 'b', 'c', 'd']) storage.put(key, bytes('old'));
        await reach(storage);
        storage.delete('b');
        storage.delete('nothing');
        storage.put('c', bytes('new'));
        storage.delete('d');
        storage.put('d', bytes('again'));
        storage.put('bb', bytes('between'));
        expect(storage.get('b')).toBeUndefined();
        expect(listed(storage)).toEqual(['a=old', 'bb=between', 'c=new', 'd=again']);
        expect(listed(storage, '', HIGHEST, { reverse: true, limit: 2 })).toEqual(['d=again', 'c=new']);
        await storage.commit();
        expect(listed(storage)).toEqual(['a=old', 'bb=between', 'c=new', 'd=again']);
      });
    }

    test('the last write to a key in a batch wins', async () => {
      const storage = await openStorage();
      storage.put('a', bytes('1'));
      storage.delete('a');
      storage.put('b', bytes('1'));
      storage.put('b', bytes('2'));
      await storage.commit();
      expect(listed(storage)).toEqual(['b=2']);
    });

    test('empty values and values of a megabyte round-trip', async () => {
      const storage = await openStorage();
      const large = new Uint8Array(1_000_000).map((_, index) => index % 251);
      storage.put('empty', new Uint8Array(0));
      storage.put('large', large);
      expect(storage.get('empty')?.length).toBe(0);
      await storage.commit();
      expect(storage.get('empty')?.length).toBe(0);
      expect(isEqual(storage.get('large'), large)).toBe(true);
      expect(Array.from(storage.range('', HIGHEST), ([, value]) => value.length)).toEqual([0, 1_000_000]);
    });

    test('a value that was read is not changed by later reads or writes', async () => {
      const storage = await openStorage();
      for (let i = 0; i < 50; i++) storage.put(`key${i}`, bytes(`value ${i}`));
      await storage.commit();
      const first = storage.get('key0');
      const ranged = Array.from(storage.range('', HIGHEST, { limit: 1 }))[0]?.[1];
      for (let i = 1; i < 50; i++) storage.get(`key${i}`);
      storage.put('key0', bytes('changed'));
      await storage.commit();
      expect(text(storage.get('key0'))).toBe('changed');
      expect([text(first), text(ranged)]).toEqual(['value 0', 'value 0']);
    });

    test('ranges can be abandoned repeatedly, and writes still work', async () => {
      const storage = await openStorage();
      for (let i = 0; i < 300; i++) storage.put(`key${i}`, bytes('x'));
      await storage.commit();
      storage.put('key', bytes('pending'));
      for (let i = 0; i < 300; i++) {
        for (const [key] of storage.range('', HIGHEST, { reverse: i % 2 === 1 })) {
          expect(key).toBe(i % 2 === 1 ? 'key99' : 'key');
          break;
        }
      }
      await storage.commit();
      expect(listed(storage).length).toBe(301);
    });

    test(`keys of 1 to ${KEY_BYTES_MAX} bytes are accepted; put refuses others, and reads treat them as absent`, async () => {
      const storage = await openStorage();
      const longest = '\xff'.repeat(KEY_BYTES_MAX);
      storage.put(longest, bytes('longest'));
      storage.put('\x00', bytes('shortest'));
      expect(codeOf(() => storage.put(`${longest}a`, bytes('')))).toBe('KeyTooLong');
      expect(codeOf(() => storage.put('', bytes('')))).toBe('KeyEmpty');
      storage.delete(`${longest}a`);
      storage.delete('');
      await storage.commit();
      expect(text(storage.get(longest))).toBe('longest');
      expect([storage.get(`${longest}a`), storage.get('')]).toEqual([undefined, undefined]);
      expect(listed(storage, '\x01', `${longest}\xff\xff`)).toEqual([`${longest}=longest`]);
      expect(listed(storage, longest, HIGHEST, { reverse: true })).toEqual([`${longest}=longest`]);
      expect(listed(storage, `${longest}\x00`, HIGHEST)).toEqual([]);
    });

    test('commits resolve in order, and each includes all earlier writes', async () => {
      const storage = await openStorage();
      const order: number[] = [];
      const commits: Promise<unknown>[] = [];
      for (let i = 0; i < 20; i++) {
        storage.put(`key${i}`, bytes(String(i)));
        commits.push(storage.commit().then(() => order.push(i)));
        if (i % 5 === 0) await commits[i];
      }
      await Promise.all(commits);
      expect(order).toEqual(Array.from({ length: 20 }, (_, index) => index));
      expect(storage.pendingBytes).toBe(0);
    });

    test('an empty commit resolves no earlier than the previous one', async () => {
      const storage = await openStorage();
      await storage.commit();
      storage.put('a', bytes('1'));
      const order: string[] = [];
      const real = storage.commit().then(() => order.push('real'));
      const empty = storage.commit().then(() => order.push('empty'));
      await Promise.all([real, empty]);
      expect(order).toEqual(['real', 'empty']);
    });

    test('pendingBytes counts what is not durable yet', async () => {
      const storage = await openStorage();
      expect(storage.pendingBytes).toBe(0);
      storage.put('abc', bytes('12345'));
      expect(storage.pendingBytes).toBe(8);
      const first = storage.commit();
      storage.put('d', bytes('1'));
      // A commit may be through when the call returns; what came after it is not.
      expect([2, 10]).toContain(storage.pendingBytes);
      await first;
      expect(storage.pendingBytes).toBe(2);
      await storage.commit();
      expect(storage.pendingBytes).toBe(0);
    });

    test('close commits what is pending, may be called twice, and then everything throws StorageClosed', async () => {
      const storage = await openStorage();
      storage.put('a', bytes('1'));
      await Promise.all([storage.close(), storage.close()]);
      await storage.close();
      expect(codeOf(() => storage.get('a'))).toBe('StorageClosed');
      expect(codeOf(() => storage.put('a', bytes('2')))).toBe('StorageClosed');
      expect(codeOf(() => storage.delete('a'))).toBe('StorageClosed');
      expect(codeOf(() => storage.range('', HIGHEST))).toBe('StorageClosed');
      await expect(storage.commit()).rejects.toMatchObject({ code: 'StorageClosed' });
      expect(storage.pendingBytes).toBe(0);
    });

    test('an abandoned storage refuses writes with the reason, and can be closed', async () => {
      const storage = await openStorage();
      storage.put('a', bytes('1'));
      await storage.commit();
      storage.put('b', bytes('half of a batch'));
      const reason = new HearsayError('StorageFailed', 'given up by a test');
      storage.abandon(reason);
      storage.abandon(new HearsayError('StorageFull', 'only the first reason counts'));
      expect(codeOf(() => storage.put('c', bytes('3')))).toBe('StorageFailed');
      expect(codeOf(() => storage.delete('a'))).toBe('StorageFailed');
      await expect(storage.commit()).rejects.toBe(reason);
      expect(text(storage.get('a'))).toBe('1');
      expect(storage.pendingBytes).toBe(0);
      await storage.close();
      expect(codeOf(() => storage.put('c', bytes('3')))).toBe('StorageClosed');
    });

    test('a snapshot is not changed by later writes, deletes and commits', async () => {
      const storage = await openStorage();
      for (const key of ['b', 'd', 'a', 'c']) storage.put(key, bytes('old'));
      await storage.commit();
      const first = storage.snapshot();
      storage.put('a', bytes('new'));
      storage.delete('b');
      storage.put('bb', bytes('new'));
      await storage.commit();
      const second = storage.snapshot();
      storage.delete('d');
      await storage.commit();
      storage.put('e', bytes('pending'));
      storage.put('a', bytes('pending'));
      storage.delete('c');
      const third = storage.snapshot();
      expect(listed(third)).toEqual(['a=new', 'bb=new', 'c=old']);
      third.close();
      expect(listed(first)).toEqual(['a=old', 'b=old', 'c=old', 'd=old']);
      expect(listed(first, 'b', 'd', { reverse: true })).toEqual(['c=old', 'b=old']);
      expect(listed(first, '', HIGHEST, { reverse: true, limit: 1 })).toEqual(['d=old']);
      expect(listed(first, '', HIGHEST, { limit: 0 })).toEqual([]);
      expect([text(first.get('a')), text(first.get('bb')), first.get('')]).toEqual(['old', undefined, undefined]);
      first.close();
      expect(listed(second)).toEqual(['a=new', 'bb=new', 'c=old', 'd=old']);
      expect(text(second.get('d'))).toBe('old');
      expect(listed(storage)).toEqual(['a=pending', 'bb=new', 'e=pending']);
      second.close();
    });

    test('a snapshot has all commits of the same turn, even if there were reads in between', async () => {
      const storage = await openStorage();
      for (let i = 0; i < 20; i++) {
        storage.put('a', bytes(String(i)));
        void storage.get('b');
        await storage.commit();
        const snapshot = storage.snapshot();
        expect(text(snapshot.get('a'))).toBe(String(i));
        snapshot.close();
      }
    });

    test('a range of a snapshot may stay open during writes', async () => {
      const storage = await openStorage();
      const keys = Array.from({ length: 700 }, (_, i) => `key${String(i).padStart(4, '0')}`);
      for (const key of keys) storage.put(key, bytes('old'));
      await storage.commit();
      const snapshot = storage.snapshot();
      const seen: string[] = [];
      const backwards: string[] = [];
      const reverse = snapshot.range('', HIGHEST, { reverse: true })[Symbol.iterator]();
      for (const [key, value] of snapshot.range('', HIGHEST)) {
        seen.push(`${key}=${text(value)}`);
        backwards.push(reverse.next().value[0]);
        if (seen.length % 100 !== 0) continue;
        for (const other of keys) storage.put(other, bytes(`new ${seen.length}`));
        storage.delete(key);
        await storage.commit();
      }
      expect(seen).toEqual(keys.map((key) => `${key}=old`));
      expect(backwards).toEqual(keys.toReversed());
      snapshot.close();
    });

    test('a snapshot refuses writes, and is closed once, by itself or with its storage', async () => {
      const storage = await openStorage();
      for (let i = 0; i < 600; i++) storage.put(`key${i}`, bytes('x'));
      await storage.commit();
      const snapshot = storage.snapshot();
      expect(codeOf(() => snapshot.put('a', bytes('1')))).toBe('StorageReadOnly');
      expect(codeOf(() => snapshot.delete('a'))).toBe('StorageReadOnly');
      snapshot.close();
      snapshot.close();
      expect(codeOf(() => snapshot.get('key1'))).toBe('StorageClosed');
      expect(codeOf(() => listed(snapshot))).toBe('StorageClosed');
      const left = storage.snapshot();
      const standing = left.range('', HIGHEST)[Symbol.iterator]();
      standing.next();
      await storage.close();
      expect(codeOf(() => left.get('key1'))).toBe('StorageClosed');
      expect(codeOf(() => Array.from({ length: 600 }, () => standing.next()))).toBe('StorageClosed');
      left.close();
      expect(codeOf(() => storage.snapshot())).toBe('StorageClosed');
    });

    test('behaves like a sorted map under any writes, reads and commits', async () => {
      await fc.assert(
        fc.asyncProperty(fc.array(anyStep, { maxLength: 60 }), async (steps) => {
          const { storage, cleanUp } = await open();
          try {
            await followModel(storage, steps);
          } finally {
            await storage.close();
            await cleanUp();
          }
        }),
        { numRuns: 60 },
      );
    });
  });
}

type Step =
  | { readonly type: 'put'; readonly key: Key; readonly value: string }
  | { readonly type: 'delete'; readonly key: Key }
  | { readonly type: 'commit'; readonly awaited: boolean }
  | { readonly type: 'snapshot' }
  | {
      readonly type: 'range';
      readonly start: Key;
      readonly end: Key;
      readonly reverse: boolean;
      readonly limit: number;
    };

/** Few characters, so that keys meet; those at the ends of the order, because mistakes live there. */
const anyKey = fc.string({ unit: fc.constantFrom('\x00', '\x01', 'a', '\x80', '\xff'), minLength: 1, maxLength: 3 });
const anyBound = fc.oneof(anyKey, fc.constantFrom('', HIGHEST, 'a\u0100'));
const anyStep: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 5,
    arbitrary: fc.record({
      type: fc.constant('put' as const),
      key: anyKey,
      value: fc.string({ maxLength: 4, unit: 'grapheme-ascii' }),
    }),
  },
  { weight: 2, arbitrary: fc.record({ type: fc.constant('delete' as const), key: anyKey }) },
  { weight: 2, arbitrary: fc.record({ type: fc.constant('commit' as const), awaited: fc.boolean() }) },
  { weight: 1, arbitrary: fc.record({ type: fc.constant('snapshot' as const) }) },
  {
    weight: 3,
    arbitrary: fc.record({
      type: fc.constant('range' as const),
      start: anyBound,
      end: anyBound,
      reverse: fc.boolean(),
      limit: fc.integer({ min: 0, max: 6 }),
    }),
  },
);

async function followModel(storage: Storage, steps: readonly Step[]): Promise<void> {
  const model = new Map<Key, string>();
  const sorted = (): string[] => [...model.keys()].sort().map((key) => `${key}=${model.get(key)}`);
  const commits: Promise<void>[] = [];
  const snapshots: { readonly snapshot: Snapshot; readonly expected: string[] }[] = [];
  for (const step of steps) {
    switch (step.type) {
      case 'put':
        storage.put(step.key, bytes(step.value));
        model.set(step.key, step.value);
        break;
      case 'delete':
        storage.delete(step.key);
        model.delete(step.key);
        break;
      case 'commit':
        commits.push(storage.commit());
        if (step.awaited) await commits.at(-1);
        break;
      case 'snapshot':
        await storage.commit();
        snapshots.push({ snapshot: storage.snapshot(), expected: sorted() });
        break;
      case 'range': {
        const { start, end, reverse, limit } = step;
        const keys = [...model.keys()].sort().filter((key) => key >= start && key < end);
        const expected = (reverse ? keys.reverse() : keys).slice(0, limit).map((key) => `${key}=${model.get(key)}`);
        expect(listed(storage, start, end, { reverse, limit })).toEqual(expected);
        for (const key of keys) expect(text(storage.get(key))).toBe(model.get(key));
        break;
      }
    }
  }
  expect(listed(storage)).toEqual(sorted());
  await Promise.all([...commits, storage.commit()]);
  expect(listed(storage)).toEqual(sorted());
  expect(listed(storage, '', HIGHEST, { reverse: true })).toEqual(sorted().reverse());
  for (const { snapshot, expected } of snapshots) {
    expect(listed(snapshot)).toEqual(expected);
    snapshot.close();
  }
}
