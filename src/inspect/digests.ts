/**
 * Are two stores equal, record by record? For replicas whose clocks are equal and whose contents are not, which nothing but
 * a damaged disk or a bug brings about; clocks do not help there. As the guard does it (src/repair/guard.ts): sums over
 * 256 buckets of paths, then the records of those that differ, each with a digest of its live dots.
 *
 * Reads the whole store, a few milliseconds at a time; records with a time to live do not count, since replicas remove them
 * at different moments.
 */
import { hex } from '../protocol/terms.ts';
import { PATHS_END } from '../../crdts/engine.ts';
import { endOfPrefix, type Path } from '../../crdts/path.ts';
import { bucketOf, Fingerprint, PATH_BUCKETS } from '../repair/fingerprint.ts';
import type { BucketDigests, PageOptions, RecordDigest, RecordDigests } from './reports.ts';
import { clockHash } from './clocks.ts';
import { LIMIT_MAX, pathOfToken, pathToken, placeOf } from './place.ts';
import type { Subject } from './subject.ts';

/** Rows between two turns of others: some milliseconds. */
const SLICE = 300;
/** Rows that a page of records reads at most. */
const SCANNED_MAX = 50_000;

/** Yields where others may run. Throws `RecordDamaged`. */
export function* bucketDigests({ engine, hash }: Subject): Generator<void, BucketDigests> {
  const sums = Array.from({ length: PATH_BUCKETS }, () => new Fingerprint(hash));
  const before = clockHash(engine.clock);
  let count = 0;
  // In pages of its own: what is written meanwhile is seen or not, and the hashes tell.
  for (const [path, row] of engine.rows('', PATHS_END)) {
    sums[bucketOf(path, hash)]?.addRow(path, row);
    if (++count % SLICE === 0) yield;
  }
  return { buckets: sums.map((sum) => hex(sum.bytes())), before, after: clockHash(engine.clock) };
}

/** The records of some buckets, in path order. Yields as above. Throws `InvalidCursor`, `RecordDamaged`. */
export function* recordDigests(
  { engine, hash }: Subject,
  buckets: ReadonlySet<number>,
  { after, limit = LIMIT_MAX }: PageOptions = {},
): Generator<void, RecordDigests> {
  const items: RecordDigest[] = [];
  let scanned = 0;
  let last: Path | null = null;
  for (const [path, row] of engine.rows(after === undefined ? '' : endOfPrefix(pathOfToken(after)), PATHS_END)) {
    if (last !== null && (items.length === limit || scanned === SCANNED_MAX))
      return { items, scanned, next: pathToken(last) };
    last = path;
    const isAsked = buckets.has(bucketOf(path, hash));
    const dots = isAsked ? row.entries.filter(({ kind }) => kind === 'live').length : 0;
    if (dots > 0) {
      const sum = new Fingerprint(hash);
      sum.addRow(path, row);
      items.push({ path: pathToken(path), ...placeOf(path), digest: hex(sum.bytes()), dots });
    }
    if (++scanned % SLICE === 0) yield;
  }
  return { items, scanned, next: null };
}
