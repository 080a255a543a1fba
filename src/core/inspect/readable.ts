/**
 * Reads past corruption: yields the readable records and reports the paths of the others. A record also counts as
 * corrupt if its row decodes but its path or a value is invalid. For all-or-nothing reads use validated-rows.ts,
 * which throws at the first corrupt record.
 *
 * A *row* here is a stored record, not a row of a collection. A *gap* is a range of paths that cannot be read.
 */
import { DotIndex } from '../../../crdts/engine/dot-index.ts';
import { type Engine, isCorruptionError } from '../../../crdts/engine/engine.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import type { StoredRecord } from '../../../crdts/records/record.ts';
import type { Key, OrderedStore, RangeOptions } from '../../../crdts/ordered/store.ts';
import { isLegible } from './corruption.ts';
import { isRecordKey, pathOfRecordKey } from '../../../crdts/engine/key-layout.ts';

export interface ReadableRange {
  readonly start: Path;
  readonly end: Path;
  readonly reverse?: boolean | undefined;
  /** Called for each corrupt record, in scan order. */
  readonly corrupt: (path: Path) => void;
}

/** Like `engine.records`, but skips corrupt records. */
export function* readableRows(
  engine: Engine,
  { start, end, reverse, corrupt }: ReadableRange,
): Generator<readonly [Path, StoredRecord]> {
  for (const [path, row] of rowsOrGaps(engine, start, end, reverse)) {
    if (row === null) corrupt(path);
    else yield [path, row];
  }
}

/** Like `engine.records`, but yields a null row for each corrupt record. */
export function* rowsOrGaps(
  engine: Engine,
  start: Path,
  end: Path,
  reverse = false,
): Generator<readonly [Path, StoredRecord | null]> {
  for (;;) {
    let gap: Gap;
    try {
      for (const [path, row] of engine.records(start, end, reverse)) {
        if (reverse) end = path;
        else start = `${path}\0`;
        yield [path, isLegible(path, row) && isCoverLegible(engine, path) ? row : null];
      }
      return;
    } catch (error) {
      gap = gapOf(error, start, end);
    }
    // The failed read-ahead may have included good records before the gap.
    if (reverse) yield* rowsOrGaps(engine, gap.end, end, true);
    else yield* rowsOrGaps(engine, start, gap.start);
    const paths = gap.paths ?? pathsIn(engine, gap);
    for (const path of reverse ? paths.toReversed() : paths) yield [path, null];
    if (reverse) end = gap.start;
    else start = gap.end;
    if (start >= end) return;
  }
}

/** Without the marks of its key, nobody can tell whether a record is deleted. */
function isCoverLegible({ marks }: Engine, path: Path): boolean {
  try {
    marks.coverAt(path);
    return true;
  } catch (error) {
    if (isCorruptionError(error)) return false;
    throw error;
  }
}

interface Gap {
  readonly start: Path;
  readonly end: Path;
  /** The paths of the records in the gap, if known. */
  readonly paths: readonly Path[] | null;
}

function gapOf(error: unknown, from: Path, to: Path): Gap {
  const { facts } = error as HearsayError;
  if (isCorruptionError(error)) {
    const path = facts['path'] as Path;
    // The corrupt record stands for a whole map, and the range lies within that map.
    if (path < from) return { start: from, end: to, paths: [path] };
    return { start: path, end: `${path}\0`, paths: [path] };
  }
  const { start, end } = facts ?? {};
  if ((error as HearsayError).code !== 'PageDamaged' || typeof start !== 'string' || typeof end !== 'string')
    throw error;
  // The corrupt range may start before the first record or end after the last.
  const path = (key: string, otherwise: Path): Path => (isRecordKey(key) ? pathOfRecordKey(key) : otherwise);
  const [first, last] = [path(start, from), path(end, to)];
  return { start: first > from ? first : from, end: last < to ? last : to, paths: null };
}

/** Returns the sorted paths in the gap, according to the readable part of the dot index. */
function pathsIn({ store }: Engine, { start, end }: Gap): Path[] {
  const readable: OrderedStore = {
    get: (key) => store.get(key),
    range: (from, to, options) => behindCorruption(store, from, to, options),
    put: (key, value) => store.put(key, value),
    delete: (key) => store.delete(key),
  };
  const index = new DotIndex(readable);
  const paths = new Set<Path>();
  for (const [, path] of index.range('', '\u0100')) if (path >= start && path < end) paths.add(path);
  return [...paths].sort();
}

/** Like `store.range`, but skips corrupt pages. */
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
