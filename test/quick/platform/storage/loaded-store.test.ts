/** A store that is loaded from blocks and a log behaves like a plain one that has had the same writes. */
import { createHash } from 'node:crypto';
import { crc32 } from 'node:zlib';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { MemoryStore } from '../../../../crdts/ordered/memory.ts';
import { KEY_BYTES_MAX, type OrderedStore } from '../../../../crdts/ordered/store.ts';
import { LoadedStore } from '../../../../src/platform/storage/indexeddb/loaded-store.ts';
import { type Frame, RollingLog } from '../../../../src/platform/storage/indexeddb/rolling-log.ts';
import { Segment } from '../../../../src/platform/storage/indexeddb/segment.ts';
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
const lengths = fc.oneof({ arbitrary: fc.nat(20), weight: 8 }, { arbitrary: fc.nat(200), weight: 8 }, fc.nat(70_000));
const changes = fc.array(fc.tuple(keys, fc.option(lengths, { freq: 4, nil: undefined })), {
  maxLength: 60,
  size: 'max',
});
const ranges = fc.array(fc.tuple(bounds, bounds, fc.boolean(), fc.constantFrom(0, 1, 5, Infinity)), { minLength: 5 });

let written = 0;

/** Noise that repeats after a few bytes, after many, or never. */
function valueOf(length: number): Uint8Array {
  const outputLength = [1, 40, 70_000][++written % 3] as number;
  const noise = createHash('shake128', { outputLength: Math.min(outputLength, length + 1) }).update(`${written}`);
  return new Uint8Array(Buffer.alloc(length, noise.digest()));
}

/** Returns the previous values. */
function apply(some: readonly Change[], ...stores: OrderedStore[]): Map<string, Uint8Array | undefined> {
  const before = new Map(some.map(([key]) => [key, stores[0]?.get(key)]));
  for (const [key, length] of some) {
    const value = length === undefined ? undefined : valueOf(length);
    for (const store of stores)
      if (value) store.put(key, value);
      else store.delete(key);
  }
  return before;
}

async function loaded(frames: readonly Frame[], segments: readonly Segment[] = []): Promise<[LoadedStore, RollingLog]> {
  const [store, log] = [new LoadedStore(), new RollingLog()];
  store.loadSegments(segments.map(({ number, bytes }) => new Segment(number, bytes)));
  await log.loadAll(async (take) => frames.forEach(({ number, bytes }) => take(number, bytes)), store);
  return [store, log];
}

const textOf = (entries: Iterable<readonly [string, Uint8Array | undefined]>): string[] =>
  Array.from(entries, ([key, value]) => `${key}: ${value?.length} ${value && crc32(value)}`);

test('reads and ranges return the same, wherever a pass stops and whatever was not durable then', async () => {
  const steps = fc.record({ some: changes, lag: fc.nat(2), foldCount: fc.constantFrom(0, 0, 1, 2, 50) });
  await fc.assert(
    fc.asyncProperty(
      fc.array(steps, { maxLength: 30, size: 'max' }),
      changes,
      ranges,
      async (history, later, asked) => {
        written = 0;
        const [plain, live, log] = [new MemoryStore(), new LoadedStore(), new RollingLog()];
        const frames: Frame[] = [];
        const undo: Map<string, Uint8Array | undefined>[] = [];
        let pass: { since: number; next: string } | undefined;
        for (const { some, lag, foldCount } of history) {
          const before = apply(some, plain, live);
          frames.push(log.append(before, live));
          undo.splice(0, undo.push(before) - lag);
          const frame = frames.length - undo.length;
          for (let i = 0; i < foldCount && (i === 0 || pass); i++) {
            log.useBlocks();
            pass ??= { since: frame + 1, next: '' };
            pass.next = live.fold(pass.next, { frame, undo }).next;
            if (pass.next !== '\u0100') continue;
            log.foldedBefore(pass.since);
            pass = undefined;
          }
        }
        const known = [...new Set([...history.flatMap(({ some }) => some), ...later].map(([key]) => key))];
        const seenIn = (each: OrderedStore): string[][] => [
          textOf(known.map((key) => [key, each.get(key)])),
          textOf(each.range('', '\u0100')),
          textOf(each.range('', '\u0100', { reverse: true })),
          ...asked.map(([start, end, reverse, limit]) => textOf(each.range(start, end, { reverse, limit }))),
        ];
        expect(seenIn(live)).toEqual(seenIn(plain));
        // A crash loses the commits that are not durable.
        for (const before of undo.toReversed()) {
          frames.pop();
          for (const [key, value] of before)
            if (value) plain.put(key, value);
            else plain.delete(key);
        }
        const [store] = await loaded(frames.slice((frames.at(-1)?.from ?? 1) - 1), live.segments);
        expect(seenIn(store)).toEqual(seenIn(plain));
        apply(later, plain, store);
        expect(seenIn(store)).toEqual(seenIn(plain));
      },
    ),
    { numRuns: runs(100) },
  );
});

test('a segment with any flipped bit, or cut anywhere, is refused', () => {
  const store = new LoadedStore();
  apply(
    [
      ['tea', 30],
      ['ten', 31],
    ],
    store,
  );
  store.fold('', { frame: 1, undo: [] });
  const { bytes } = store.segments[0] as Segment;
  for (let at = 0; at < bytes.length; at++) {
    expect(() => new Segment(1, bytes.subarray(0, at))).toThrow(/checksum/);
    for (let bit = 1; bit < 256; bit *= 2)
      expect(() => new Segment(1, bytes.with(at, bytes[at]! ^ bit))).toThrow(/checksum/);
  }
});

test('a segment of database version 3 stays readable', () => {
  const store = new LoadedStore();
  store.loadSegments([
    new Segment(
      1,
      new Uint8Array(
        Buffer.from(
          '1/aGpwEAAAVyb3cgMXM7cwMVAAVyb3cgMSF2YWx1ZSAxIG9mIGEgEwcVd2l0aCBhIGxvbmcgdGV4dAQBMiEAAQYCAQBJJXgzAgA=',
          'base64',
        ),
      ),
    ),
  ]);
  expect(Array.from(store.range('', '\u0100'), ([key, value]) => `${key}=${Buffer.from(value).toString()}`)).toEqual(
    [1, 2, 3].map((i) => `row ${i}=value ${i} of a row with a long text`),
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
