/** A store that is loaded from a log in one piece behaves like one that has replayed the log entry by entry. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { MemoryStore } from '../../../../crdts/memory.ts';
import { KEY_BYTES_MAX, type OrderedStore } from '../../../../crdts/store.ts';
import { LoadedStore } from '../../../../src/platform/storage/indexeddb/loaded-store.ts';
import { type Frame, RollingLog } from '../../../../src/platform/storage/indexeddb/rolling-log.ts';
import { runs } from '../../../support/effort.ts';

type Change = readonly [key: string, length: number | undefined];

const PREFIXES = ['', 'r\0\0tasks/', 'x'.repeat(200)];
const keys = fc
  .tuple(
    fc.constantFrom(...PREFIXES),
    fc.string({ unit: fc.constantFrom('\0', 'a', 'b', '\xff'), minLength: 1, maxLength: 3 }),
  )
  .map((parts) => parts.join(''));
const bounds = fc.oneof(keys, fc.constantFrom(...PREFIXES, '\u0100'));
const changes = fc.array(fc.tuple(keys, fc.option(fc.nat(200), { freq: 4, nil: undefined })), {
  maxLength: 60,
  size: 'max',
});
const ranges = fc.array(fc.tuple(bounds, bounds, fc.boolean(), fc.constantFrom(0, 1, 5, Infinity)), { minLength: 5 });

let written = 0;

/** Returns the previous values. */
function apply(some: readonly Change[], ...stores: OrderedStore[]): Map<string, Uint8Array | undefined> {
  const before = new Map(some.map(([key]) => [key, stores[0]?.get(key)]));
  for (const [key, length] of some) {
    const value = length === undefined ? undefined : new Uint8Array(length).fill(written++);
    for (const store of stores)
      if (value) store.put(key, value);
      else store.delete(key);
  }
  return before;
}

async function loaded(frames: readonly Frame[], bufferBytesMax?: number): Promise<[LoadedStore, RollingLog]> {
  const [store, log] = [new LoadedStore(), new RollingLog()];
  await log.loadAll(async (take) => frames.forEach(({ number, bytes }) => take(number, bytes)), store, bufferBytesMax);
  return [store, log];
}

const textOf = (entries: Iterable<readonly [string, Uint8Array | undefined]>): string[] =>
  Array.from(entries, ([key, value]) => `${key}: ${value?.length} × ${value?.[0]} … ${value?.at(-1)}`);

test('reads and ranges return the same, before and after more writes, however much of the log fits the buffer', async () => {
  const history = fc.array(changes, { maxLength: 30, size: 'max' });
  const bufferBytes = fc.option(fc.nat(50_000), { freq: 2, nil: undefined });
  await fc.assert(
    fc.asyncProperty(history, bufferBytes, changes, ranges, async (commits, bufferBytesMax, later, asked) => {
      const [plain, log] = [new MemoryStore(), new RollingLog()];
      const frames = commits.map((some) => log.append(apply(some, plain), plain));
      const [store] = await loaded(frames, bufferBytesMax);
      const known = [...new Set([...commits.flat(), ...later].map(([key]) => key))];
      const seenIn = (each: OrderedStore): string[][] => [
        textOf(known.map((key) => [key, each.get(key)])),
        textOf(each.range('', '\u0100')),
        textOf(each.range('', '\u0100', { reverse: true })),
        ...asked.map(([start, end, reverse, limit]) => textOf(each.range(start, end, { reverse, limit }))),
      ];
      expect(seenIn(store)).toEqual(seenIn(plain));
      apply(later, plain, store);
      expect(seenIn(store)).toEqual(seenIn(plain));
    }),
    { numRuns: runs(100) },
  );
});

test('a reopened log compacts at the same commit as one that stayed open', async () => {
  const [plain, log] = [new MemoryStore(), new RollingLog()];
  const commit = (i: number): Change[] => [
    [`key ${i % 40}`, i % 7 === 0 ? undefined : 3_000],
    ['often', i],
  ];
  const frames = Array.from({ length: 100 }, (_, i) => log.append(apply(commit(i), plain), plain));
  const [store, reopened] = await loaded(frames);
  for (let i = 100; i < 300; i++) {
    const before = apply(commit(i), plain, store);
    frames.push(log.append(before, plain));
    expect(reopened.append(before, store).bytes.length).toBe(frames.at(-1)?.bytes.length);
  }
  expect(frames.at(-1)?.from).toBeGreaterThan(1);
});

test('a value shares no memory with the log', async () => {
  const [plain, log] = [new MemoryStore(), new RollingLog()];
  const [store] = await loaded([
    log.append(
      apply(
        [
          ['large', 100_000],
          ['small', 1],
        ],
        plain,
      ),
      plain,
    ),
  ]);
  expect(store.get('small')?.buffer.byteLength).toBeLessThan(10_000);
});

test('a missing frame, a truncated entry and an impossible key are refused', async () => {
  const [plain, log] = [new MemoryStore(), new RollingLog()];
  const [first, second, third] = [1, 2, 3].map(() => log.append(apply([['key', 4]], plain), plain)) as [
    Frame,
    Frame,
    Frame,
  ];
  const entryBytes = 1 + 'key'.length + 1 + 4;
  const cut = (count: number): Frame => ({ ...second, bytes: second.bytes.subarray(0, -count) });
  const anyKey = { get: () => Uint8Array.of(1), put() {}, delete() {}, range: () => [] };
  const withKey = (key: string): Frame[] => [new RollingLog().append(new Map([[key, undefined]]), anyKey)];
  const logs = [
    [second, third],
    [first, third],
    ...Array.from({ length: entryBytes - 1 }, (_, i) => [first, cut(i + 1), third]),
    withKey(''),
    withKey('x'.repeat(KEY_BYTES_MAX + 1)),
  ];
  for (const frames of logs) await expect(loaded(frames)).rejects.toMatchObject({ code: 'Malformed' });
});
