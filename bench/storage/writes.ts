/**
 * Compares durable writes with raw LMDB putting the same keys and values.
 *
 * There are three ways to write: single writes with 256 outstanding, sequential batches of 1,000, and sequential single
 * writes. Inserts start from an empty store. Overwrites then visit all keys again, in the same random order.
 *
 * Informational rows use two more references. The first is raw LMDB with an index by write order, which any store needs
 * to find what a peer lacks without a full scan: one more put per write, and one more delete per overwrite. The second,
 * for large values, is raw LMDB with only the work that the store's format and the fingerprint require.
 */
import { open as openRaw } from 'lmdb';
import { Writer as ByteWriter } from '../../crdts/encoding/bytes.ts';
import { sha256 } from '../../src/platform/system/hash.ts';
import {
  countOf,
  LARGE,
  nameOf,
  OTHERS,
  outstanding,
  randomKeys,
  randomValues,
  type Shape,
  USUAL,
} from '../harness/data.ts';
import {
  type Effort,
  type Figures,
  type Group,
  inChild,
  inTurns,
  type Limit,
  type Row,
  withDirectory,
} from '../harness/harness.ts';
import { open } from '../harness/shipped.ts';

const OUTSTANDING = 256;
const BATCH = 1_000;
/** A batch of large values has fewer writes, because a batch is limited to 8 MiB. */
const BATCH_BYTES_MAX = 5_000_000;
const batchOf = ({ valueBytes }: Shape): number => Math.min(BATCH, Math.floor(BATCH_BYTES_MAX / valueBytes));
/** Sequential single writes each wait for an fsync, so their count is divided by this. */
const ALONE_SHARE = 20;

export type Way = 'outstanding' | 'batches' | 'alone';

const LABELS: Readonly<Record<Way, string>> = {
  outstanding: `${OUTSTANDING} outstanding`,
  batches: `batches of ${BATCH}`,
  alone: 'one after the other',
};

/** What raw lmdb writes. */
export type Reference = 'records' | 'records and index' | 'records, escaped and hashed';

export const WRITES = import.meta.url;

export const writes: Group = { name: 'writes', run };

async function* run({ isQuick, rounds }: Effort): AsyncGenerator<Row> {
  const count = isQuick ? 20_000 : 100_000;
  yield* compare('outstanding', LABELS.outstanding, { atLeast: 2 }, count, USUAL, rounds);
  yield* compare('batches', LABELS.batches, { atLeast: 1 }, count, USUAL, rounds);
  yield* compare('alone', LABELS.alone, { atLeast: 1.2 }, count / ALONE_SHARE, USUAL, rounds);
  for (const way of ['outstanding', 'batches', 'alone'] as const) {
    const label = `${way === 'batches' ? `batches of ${batchOf(LARGE)}` : LABELS[way]}, ${nameOf(LARGE)}`;
    yield* compare(
      way,
      label,
      { atLeast: 0.8 },
      countOf(LARGE, way === 'alone' ? count / ALONE_SHARE : count),
      LARGE,
      rounds,
    );
  }
  for (const way of ['outstanding', 'batches'] as const) yield* formatRows(way, countOf(LARGE, count), rounds);
  for (const shape of OTHERS) {
    const label = `${LABELS.outstanding}, ${nameOf(shape)}`;
    yield* compare('outstanding', label, undefined, countOf(shape, count), shape, 1);
  }
}

async function* compare(
  way: Way,
  label: string,
  limit: Limit | undefined,
  count: number,
  shape: Shape,
  rounds: number,
): AsyncGenerator<Row> {
  const ours = (): Promise<Figures> => ourWrites(way, count, shape);
  const lmdb = (reference: Reference) => (): Promise<Figures> => lmdbWrites(way, count, shape, reference);
  const figures = await inTurns(rounds, { ours, plain: lmdb('records'), indexed: lmdb('records and index') });
  for (const kind of ['insert', 'overwrite'] as const) {
    const row = (name: string, figure: string, unit: string, against: 'plain' | 'indexed', rowLimit?: Limit): Row => ({
      name: `${kind}s, ${label}${name}`,
      unit,
      ours: figures.ours[kind + figure] ?? Number.NaN,
      reference: {
        name: against === 'plain' ? 'raw lmdb' : 'lmdb with an index',
        value: figures[against][kind + figure] ?? Number.NaN,
      },
      limit: rowLimit,
    });
    yield row('', 'PerS', 'writes/s', 'plain', limit);
    yield row(', CPU', 'CpuUs', 'µs/write', 'plain');
    yield row(', index', 'PerS', 'writes/s', 'indexed');
  }
}

/** No store code runs here. It measures how much the store's formats alone slow LMDB down. */
async function* formatRows(way: Way, count: number, rounds: number): AsyncGenerator<Row> {
  const { plain, hashed } = await inTurns(rounds, {
    plain: () => lmdbWrites(way, count, LARGE, 'records'),
    hashed: () => lmdbWrites(way, count, LARGE, 'records, escaped and hashed'),
  });
  for (const kind of ['insert', 'overwrite'] as const) {
    yield {
      name: `${kind}s, ${way}, ${nameOf(LARGE)}, lmdb escaping and hashing`,
      unit: 'writes/s',
      ours: hashed[`${kind}PerS`] ?? Number.NaN,
      reference: { name: 'raw lmdb', value: plain[`${kind}PerS`] ?? Number.NaN },
    };
  }
}

const lmdbWrites = (way: Way, count: number, shape: Shape, reference: Reference): Promise<Figures> =>
  withDirectory((dir) => inChild(WRITES, writeLmdb, dir, way, count, shape, reference));

export const ourWrites = (way: Way, count: number, shape: Shape): Promise<Figures> =>
  withDirectory((dir) => inChild(WRITES, writeOurs, dir, way, count, shape));

/** Another store that makes the same writes. */
export interface Other {
  readonly name: string;
  /** Its name in the reference column. */
  readonly reference: string;
  readonly write: (way: Way, count: number) => Promise<Figures>;
}

/** Informational rows. `most` is the number of writes, unless each waits for an fsync. */
export async function* writesBeside(other: Other, way: Way, most: number, rounds: number): AsyncGenerator<Row> {
  const count = way === 'alone' ? most / ALONE_SHARE : most;
  const { ours, theirs } = await inTurns(rounds, {
    ours: () => ourWrites(way, count, USUAL),
    theirs: () => other.write(way, count),
  });
  for (const kind of ['insert', 'overwrite'] as const) {
    yield {
      name: `${kind}s, ${LABELS[way]}, beside ${other.name}`,
      unit: 'writes/s',
      ours: ours[`${kind}PerS`] ?? Number.NaN,
      reference: { name: other.reference, value: theirs[`${kind}PerS`] ?? Number.NaN },
    };
  }
}

/** In a child: writes `count` records twice. */
export async function writeOurs(dir: string, way: Way, count: number, shape: Shape): Promise<Figures> {
  const store = await open({ dir });
  const figures = await writeTwice(count, shape, {
    write: (key, value) => store.register(key).set(value),
    batch: (writeAll) => store.batch(writeAll),
    way,
  });
  await store.close();
  return figures;
}

/** In a child: the same with raw LMDB and its default options. */
export async function writeLmdb(
  dir: string,
  way: Way,
  count: number,
  shape: Shape,
  reference: Reference,
): Promise<Figures> {
  const database = openRaw<Uint8Array | string, string | number>({ path: dir, encoding: 'binary' });
  const numbers = new Map<string, number>();
  let last = 0;
  const index = (key: string): void => {
    const before = numbers.get(key);
    if (before !== undefined) void database.remove(before);
    numbers.set(key, ++last);
    void database.put(last, key);
  };
  const bytes = new ByteWriter();
  const escapeAndHash = (key: string, value: Uint8Array): void => {
    bytes.reset().escaped(value);
    sha256(bytes.view());
    const before = database.getBinaryFast(key);
    if (before !== undefined) sha256(new Uint8Array(before.buffer, before.byteOffset, before.length));
  };
  const figures = await writeTwice(count, shape, {
    write: (key, value) => {
      if (reference === 'records, escaped and hashed') escapeAndHash(key, value);
      if (reference === 'records and index') index(key);
      return database.put(key, value);
    },
    batch: (writeAll) => database.batch(writeAll),
    way,
  });
  await database.close();
  return figures;
}

interface Writer {
  readonly write: (key: string, value: Uint8Array) => PromiseLike<unknown>;
  readonly batch: (writeAll: () => void) => PromiseLike<unknown>;
  readonly way: Way;
}

/** Inserts `count` records, then writes a new value to each. */
export async function writeTwice(count: number, shape: Shape, writer: Writer): Promise<Figures> {
  const keys = randomKeys(count, shape);
  const figures: Record<string, number> = {};
  for (const kind of ['insert', 'overwrite']) {
    const values = randomValues(count, shape);
    const cpuBefore = process.cpuUsage();
    const beginMs = performance.now();
    await writeAll(keys, values, writer, batchOf(shape));
    const ms = performance.now() - beginMs;
    const cpu = process.cpuUsage(cpuBefore);
    figures[`${kind}PerS`] = (1_000 * count) / ms;
    figures[`${kind}CpuUs`] = (cpu.user + cpu.system) / count;
  }
  return figures;
}

async function writeAll(
  keys: readonly string[],
  values: readonly Uint8Array[],
  { write, batch, way }: Writer,
  batchCount: number,
): Promise<void> {
  const writeOne = (i: number): PromiseLike<unknown> => write(keys[i] as string, values[i] as Uint8Array);
  if (way !== 'batches') return outstanding(keys.length, way === 'alone' ? 1 : OUTSTANDING, writeOne);
  for (let from = 0; from < keys.length; from += batchCount) {
    await batch(() => {
      for (let i = from; i < Math.min(from + batchCount, keys.length); i++) void writeOne(i);
    });
  }
}
