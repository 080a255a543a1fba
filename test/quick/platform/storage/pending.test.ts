/**
 * A layer of writes in memory (src/platform/storage/wal/pending.ts) behaves like a map, however it is packed, sorted
 * and reused.
 */
import { describe, expect, test } from 'vitest';
import { SortedMap } from '../../../../crdts/ordered/sorted-map.ts';
import { hashOfKey } from '../../../../src/platform/storage/wal/key-hash.ts';
import { KeyOrder } from '../../../../src/platform/storage/wal/key-order.ts';
import { openLmdb } from '../../../../src/platform/storage/lmdb/lmdb.ts';
import { type Entry, TOMBSTONE } from '../../../../crdts/ordered/overlay.ts';
import { Pending } from '../../../../src/platform/storage/wal/pending.ts';
import { Random } from '../../../../src/testing/kit/random.ts';
import { runs } from '../../../support/effort.ts';
import { afterEachTidy, later, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const KEYS_END = '\u0100';

const textOf = (value: Uint8Array | undefined): string | undefined =>
  value === TOMBSTONE ? 'deleted' : value && Buffer.from(value).toString('latin1');
const linesOf = (entries: Iterable<Entry>): string[] =>
  Array.from(entries, ([key, value]) => `${key}=${textOf(value)}`);

/** Many begin alike, and some are the beginning of others. */
function keyOf(random: Random): string {
  const letters = Array.from({ length: random.between(1, 7) }, () => random.pick(['\0', 'a', '\x80', '\xff']));
  return random.pick(['', 'r\0\0', 'long'.repeat(15)]) + letters.join('');
}

function writeSome(random: Random, targets: readonly Pick<Pending, 'put'>[]): void {
  for (let count = random.int(random.pick([5, 100, 1_500])); count > 0; count--) {
    const key = keyOf(random);
    const value = random.int(5) === 0 ? TOMBSTONE : Buffer.from(`${count}`.repeat(random.int(9)));
    for (const target of targets) target.put(key, value);
  }
}

function filled(count: number): Pending {
  const layer = new Pending();
  for (let i = 0; i < count; i++) layer.put(`${(i * 7919) % count}`, Uint8Array.of(i));
  return layer;
}

describe('a layer', () => {
  test('behaves like a map', () => {
    for (let seed = 1; seed <= runs(20); seed++) {
      const random = new Random(seed);
      const [layer, newer] = [new Pending(), new Pending()];
      let map = new SortedMap<Uint8Array>();
      const steps = [
        () => writeSome(random, [layer, map]),
        () => {
          writeSome(random, [newer, map]);
          layer.putAll(newer);
          layer.prepare();
          expect(newer.tryClear()).toBe(true);
        },
        () => {
          const [start, end] = [random.pick(['', keyOf(random)]), keyOf(random) + random.pick(['', KEYS_END])];
          const options = { reverse: random.int(2) === 0 };
          expect(linesOf(layer.range(start, end, options)), `seed ${seed}`).toEqual(
            linesOf(map.range(start, end, options)),
          );
        },
        () => {
          const read = new Pending();
          read.putPacked(layer.pack());
          const all = [...map.range('', KEYS_END)];
          expect([read.size, read.pack().length], `seed ${seed}`).toEqual([all.length, layer.bytes]);
          expect(
            all.map(([key]) => textOf(read.get(key))),
            `seed ${seed}`,
          ).toEqual(all.map(([, value]) => textOf(value)));
        },
      ];
      for (let use = 0; use < 2; use++) {
        for (let step = 0; step < 30; step++) random.pick(steps)();
        const keys = Array.from({ length: 500 }, () => keyOf(random));
        expect(
          keys.map((key) => textOf(layer.get(key))),
          `seed ${seed}`,
        ).toEqual(keys.map((key) => textOf(map.get(key))));
        expect(linesOf(layer.entryViews()), `seed ${seed}`).toEqual(linesOf(map.range('', KEYS_END)));
        expect(layer.tryClear()).toBe(true);
        map = new SortedMap();
      }
    }
  });

  test('distinguishes two keys with the same hash', () => {
    const seen = new Map<number, string>();
    let key = 'key';
    for (let i = 0; !seen.has(hashOfKey(key)); key = `${i++} key`) seen.set(hashOfKey(key), key);
    const other = seen.get(hashOfKey(key)) as string;
    const layer = new Pending();
    layer.put(other, Buffer.from('first'));
    expect(layer.get(key)).toBeUndefined();
    layer.put(key, Buffer.from('second'));
    expect([other, key].map((each) => textOf(layer.get(each)))).toEqual(['first', 'second']);
  });

  test.each([false, true])('gives each key of a range once, while other ranges are read (backwards: %s)', (reverse) => {
    const layer = filled(3_000);
    const keys: string[] = [];
    for (const [key] of layer.range('', KEYS_END, { reverse })) {
      const other = `${(keys.push(key) * 131) % 3_000}`;
      expect([...layer.range(other, `${other}\0`)]).toHaveLength(1);
    }
    expect(reverse ? keys.reverse() : keys).toEqual(Array.from({ length: 3_000 }, (_, i) => `${i}`).sort());
  });

  test('is not cleared while a range is open, even one that has not been read yet', () => {
    const layer = filled(100);
    const range = layer.range('', KEYS_END);
    expect(layer.tryClear()).toBe(false);
    expect([...range]).toHaveLength(100);
    expect(layer.tryClear()).toBe(true);
  });

  test('does not grow when a large value is overwritten repeatedly', () => {
    const layer = filled(10);
    const value = new Uint8Array(2 ** 20);
    for (let i = 1; i <= 200; i++) layer.put('large', value.fill(i));
    expect(layer.bytes).toBeLessThan(12 * 2 ** 20);
    expect([layer.size, layer.get('large')?.at(-1), layer.get('9')?.[0]]).toEqual([11, 200, 1]);
  });
});

test.each([
  ['rising', (i: number) => i],
  ['falling', (i: number) => -i],
  ['mixed', (i: number) => (i * 7919) % 50_000],
])('keeping %s keys sorted, with range reads in between, costs about one sort', (_, rankOf) => {
  let lookCount = 0;
  const counted = (difference: number): number => {
    lookCount++;
    return difference;
  };
  const keys = {
    size: 0,
    compare: (left: number, right: number) => counted(rankOf(left) - rankOf(right)),
    compareWith: (_number: number, bound: string) => counted(bound === '' ? 1 : -1),
  };
  const order = new KeyOrder(keys);
  while (keys.size < 50_000) {
    keys.size += 50;
    order.range('', KEYS_END, keys.size % 100 === 0).next();
  }
  expect([...order.range('', KEYS_END, false)].flat()).toHaveLength(keys.size);
  expect(lookCount).toBeLessThan(3 * keys.size * Math.log2(keys.size));
});

test('values that were read, and snapshots, stay unchanged when the memory of layers is reused', async () => {
  const logPace = { directCommits: 0, moveBytes: 200, fileBytesMax: 600 };
  const storage = await openLmdb({ dir: temporaryDir() }, { logPace });
  later(() => storage.close());
  const value = new Uint8Array(50);
  const reads: [number, () => Uint8Array | undefined][] = [];
  for (let i = 1; i <= 120; i++) {
    storage.put('key', value.fill(i));
    value.fill(0);
    const read = [storage.get('key'), [...storage.range('', KEYS_END)][0]?.[1]];
    await storage.commit();
    for (const each of [...read, storage.get('key')]) reads.push([i, () => each]);
    if (i % 13 !== 0) continue;
    const snapshot = storage.snapshot();
    reads.push([i, () => snapshot.get('key')]);
  }
  expect(reads.map(([, read]) => read()?.at(-1))).toEqual(reads.map(([i]) => i));
});
