/**
 * Compares two stores record by record. This is for replicas with equal clocks but different contents, which only disk
 * corruption or a bug can cause.
 *
 * Like the consistency guard (src/core/repair/guard.ts), it works in two steps. It divides the paths into 256 buckets and
 * computes a checksum for each. Then, for the buckets whose checksums differ, it computes a checksum per record, over
 * the dots that hold a value.
 *
 * It scans the whole store, a few milliseconds at a time. Records with a time to live do not count towards the
 * checksums, because replicas remove them at different times. The checksums have version 1, which every release computes.
 */
import { hex } from '../protocol/terms.ts';
import { PATHS_END } from '../../../crdts/engine/engine.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import { bucketOf, Fingerprint, PATH_BUCKETS } from '../repair/fingerprint.ts';
import type { BucketDigests, PageOptions, RecordDigest, RecordDigests } from './reports.ts';
import { clockHash } from './clocks.ts';
import { LIMIT_MAX, pathOfToken, pathToken, placeOf } from './place.ts';
import type { Subject } from './subject.ts';

/** Rows to read between yields: a few milliseconds of work. */
const SLICE = 300;
/** The maximum number of rows scanned per page. */
const SCANNED_MAX = 50_000;

/** Yields regularly so that other work can run. Throws `RecordDamaged`. */
export function* bucketDigests({ engine, hash }: Subject): Generator<void, BucketDigests> {
  const sums = Array.from({ length: PATH_BUCKETS }, () => new Fingerprint(hash, 1));
  const before = clockHash(engine.clock);
  let count = 0;
  // This is not a snapshot, so concurrent writes may or may not be seen. The two clock hashes reveal them.
  for (const [path, row] of engine.records('', PATHS_END)) {
    sums[bucketOf(path, hash)]?.addRow(path, row);
    if (++count % SLICE === 0) yield;
  }
  return { buckets: sums.map((sum) => hex(sum.bytes())), before, after: clockHash(engine.clock) };
}

/** Digests the records in `buckets`, in path order. Yields regularly. Throws `InvalidCursor`, `RecordDamaged`. */
export function* recordDigests(
  { engine, hash }: Subject,
  buckets: ReadonlySet<number>,
  { after, limit = LIMIT_MAX }: PageOptions = {},
): Generator<void, RecordDigests> {
  const items: RecordDigest[] = [];
  let scanned = 0;
  let last: Path | null = null;
  for (const [path, row] of engine.records(after === undefined ? '' : `${pathOfToken(after)}\0`, PATHS_END)) {
    if (last !== null && (items.length === limit || scanned === SCANNED_MAX))
      return { items, scanned, next: pathToken(last) };
    last = path;
    const isAsked = buckets.has(bucketOf(path, hash));
    const dots = isAsked ? row.entries.filter(({ kind }) => kind === 'live').length : 0;
    if (dots > 0) {
      const sum = new Fingerprint(hash, 1);
      sum.addRow(path, row);
      items.push({ path: pathToken(path), ...placeOf(path), digest: hex(sum.bytes()), dots });
    }
    if (++scanned % SLICE === 0) yield;
  }
  return { items, scanned, next: null };
}
