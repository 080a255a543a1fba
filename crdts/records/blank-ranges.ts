/**
 * Remembers the long ranges of paths in which a scan has found nothing to show, so that the next scan can jump over them.
 *
 * Tombstones stay while a member is off, and deleted rows until their retention ends. An inbox deletes its first key again and
 * again, so without this, each search for the first key would read all the earlier ones.
 *
 * Invariant: no record in a range shows anything, at any time. Whoever may make one show calls `forget`.
 *
 * The ranges are only in memory. The first scan after a start reads every record once.
 */
import { endOfPrefix, type Path } from '../encoding/path.ts';
import { firstIndex } from '../ordered/search.ts';
import type { Entry } from './record.ts';

/** A jump starts a new scan, which costs about as much as reading this many records. */
export const BLANK_RECORDS_MIN = 16;

/** Beyond this number, all ranges are forgotten. */
const RANGES_MAX = 10_000;

type Range = readonly [start: Path, end: Path];
type Item = readonly [Path, readonly Entry[]];

export class BlankRanges {
  /** Sorted and disjoint. */
  #ranges: Range[] = [];
  #changeCount = 0;

  /** Call when a record under `prefix`, which may be a whole path, may begin to show something. */
  forget(prefix: Path): void {
    this.#changeCount++;
    if (this.#ranges.length === 0) return;
    const end = endOfPrefix(prefix);
    this.#replace(prefix, end, (from, to) => {
      const parts: Range[] = [
        [from, prefix],
        [end, to],
      ];
      return parts.filter(([start, stop]) => start < stop);
    });
  }

  /** Yields what `read` yields, but may leave out the records that are blank. */
  *scan(
    read: (start: Path, end: Path) => Iterable<Item>,
    isBlank: (item: Item) => boolean,
    start: Path,
    end: Path,
    reverse: boolean,
  ): Generator<Item> {
    /** The blank records since the last one that was not. */
    let run: { readonly first: Path; last: Path; count: number } | undefined;
    let changeCount = this.#changeCount;
    const remember = (): void => {
      if (run !== undefined && run.count >= BLANK_RECORDS_MIN && changeCount === this.#changeCount)
        this.#add(reverse ? run.last : run.first, endOfPrefix(reverse ? run.first : run.last));
    };
    while (start < end) {
      let skipped: Range | undefined;
      for (const item of read(start, end)) {
        const [path] = item;
        if (!isBlank(item)) {
          remember();
          run = undefined;
        } else if (changeCount !== this.#changeCount) {
          // A scan reads ahead, so it may have missed what was written since it began. Begin another.
          [run, changeCount, skipped] = [undefined, this.#changeCount, [path, endOfPrefix(path)]];
        } else {
          skipped = this.#rangeAt(path);
          run ??= { first: path, last: path, count: 0 };
          run.last = path;
          run.count += skipped === undefined ? 1 : BLANK_RECORDS_MIN;
          // The caller may stop within the run.
          if (run.count % BLANK_RECORDS_MIN === 0) remember();
        }
        if (skipped !== undefined) break;
        yield item;
      }
      if (skipped === undefined) break;
      if (reverse) end = skipped[0];
      else start = skipped[1];
    }
    remember();
  }

  #rangeAt(path: Path): Range | undefined {
    const range = this.#ranges[this.#firstEndingAfter(path)];
    return range !== undefined && range[0] <= path ? range : undefined;
  }

  #firstEndingAfter(path: Path): number {
    return firstIndex(this.#ranges.length, (at) => this.#ranges[at]![1] > path);
  }

  #add(start: Path, end: Path): void {
    this.#replace(start, end, (from, to) => [[from, to]]);
  }

  /** Replaces the ranges that overlap the given one. `by` gets the bounds of their union with it. */
  #replace(start: Path, end: Path, by: (from: Path, to: Path) => Range[]): void {
    if (this.#ranges.length > RANGES_MAX) this.#ranges = [];
    const ranges = this.#ranges;
    const at = this.#firstEndingAfter(start);
    const overlapping = ranges.slice(
      at,
      firstIndex(ranges.length, (each) => ranges[each]![0] >= end),
    );
    const [from, to] = [overlapping[0]?.[0] ?? start, overlapping.at(-1)?.[1] ?? end];
    ranges.splice(at, overlapping.length, ...by(from < start ? from : start, to > end ? to : end));
  }
}
