/**
 * Reading on behind what a disk has damaged: the records that can be read, and the names of those that cannot. A record is damaged, too, where
 * its row can be read, and a value in it or its name makes no sense. Who wants all or nothing reads `soundRows` (sound.ts), which throws at
 * the first of them.
 */
import { DotIndex } from '../../crdts/dot-index.ts';
import { type Engine, isCorruptionError } from '../../crdts/engine.ts';
import { HearsayError } from '../../crdts/error.ts';
import type { Path } from '../../crdts/path.ts';
import type { Row } from '../../crdts/record.ts';
import type { Key, OrderedStore, RangeOptions } from '../../crdts/store.ts';
import { isLegible } from './corruption.ts';

export interface ReadableRange {
  readonly start: Path;
  readonly end: Path;
  readonly reverse?: boolean | undefined;
  /** Told of each record that cannot be read, in its place. */
  readonly corrupt: (path: Path) => void;
}

/** As `engine.rows`. */
export function* readableRows(
  engine: Engine,
  { start, end, reverse, corrupt }: ReadableRange,
): Generator<readonly [Path, Row]> {
  for (const [path, row] of rowsOrGaps(engine, start, end, reverse)) {
    if (row === null) corrupt(path);
    else yield [path, row];
  }
}

/** As `engine.rows`; null for each record that cannot be read. */
export function* rowsOrGaps(
  engine: Engine,
  start: Path,
  end: Path,
  reverse = false,
): Generator<readonly [Path, Row | null]> {
  for (;;) {
    let gap: Gap;
    try {
      for (const [path, row] of engine.rows(start, end, reverse)) {
        if (reverse) end = path;
        else start = `${path}\0`;
        yield [path, isLegible(path, row) ? row : null];
      }
      return;
    } catch (error) {
      gap = gapOf(error, start, end);
    }
    // It was read ahead with others that are good.
    if (reverse) yield* rowsOrGaps(engine, gap.end, end, true);
    else yield* rowsOrGaps(engine, start, gap.start);
    const paths = gap.paths ?? pathsIn(engine, gap);
    for (const path of reverse ? paths.toReversed() : paths) yield [path, null];
    if (reverse) end = gap.start;
    else start = gap.end;
    if (start >= end) return;
  }
}

interface Gap {
  readonly start: Path;
  readonly end: Path;
  /** Of the records in it, where that is known. */
  readonly paths: readonly Path[] | null;
}

/** In the keys of a store, before the path of a record: what it is, and the shard. */
const PREFIX_CHARS = 3;

function gapOf(error: unknown, from: Path, to: Path): Gap {
  const { facts } = error as HearsayError;
  if (isCorruptionError(error)) {
    const path = facts['path'] as Path;
    return { start: path, end: `${path}\0`, paths: [path] };
  }
  const { start, end } = facts ?? {};
  if ((error as HearsayError).code !== 'PageDamaged' || typeof start !== 'string' || typeof end !== 'string')
    throw error;
  // Of the first and last of the records: what is damaged may begin before them, and end behind.
  const path = (key: string, otherwise: Path): Path => (key.startsWith('r') ? key.slice(PREFIX_CHARS) : otherwise);
  const [first, last] = [path(start, from), path(end, to)];
  return { start: first > from ? first : from, end: last < to ? last : to, paths: null };
}

/** What the index of events says of the records there, as far as that can be read; in order. */
function pathsIn({ store, shard }: Engine, { start, end }: Gap): Path[] {
  const readable: OrderedStore = {
    get: (key) => store.get(key),
    range: (from, to, options) => behindCorruption(store, from, to, options),
    put: (key, value) => store.put(key, value),
    delete: (key) => store.delete(key),
  };
  const index = new DotIndex(readable, (letter) => letter + String.fromCharCode(shard >> 8, shard & 0xff));
  const paths = new Set<Path>();
  for (const [, path] of index.range('', '\u0100')) if (path >= start && path < end) paths.add(path);
  return [...paths].sort();
}

/** As `store.range`, without what is on damaged pages. */
export function* behindCorruption(
  store: OrderedStore,
  start: Key,
  end: Key,
  { reverse = false, limit = Infinity }: RangeOptions = {},
): Generator<readonly [Key, Uint8Array], void> {
  for (let left = limit; start < end; ) {
    try {
      for (const entry of store.range(start, end, { reverse, limit: left })) {
        yield entry;
        left--;
      }
      return;
    } catch (error) {
      if (!(error instanceof HearsayError) || error.code !== 'PageDamaged') throw error;
      if (reverse) end = error.facts['start'] as Key;
      else start = error.facts['end'] as Key;
    }
  }
}
