/**
 * Scans the records of a space without their tombstones, and remembers long stretches of those as *gaps*.
 *
 * Nearly every command looks for a record of its key, to learn the type. Tombstones stay while a member is off, so a
 * queue may begin with a million of them. Without gaps, each command would read them all.
 *
 * Invariant: after `refresh`, no gap contains a record with a value.
 */
import type { Host } from '../../../../crdts/handles/host.ts';
import type { Path } from '../../../../crdts/encoding/path.ts';
import { type Entry, hasLiveEntry } from '../../../../crdts/records/record.ts';
import { firstIndex } from '../../../../crdts/ordered/search.ts';
import { BYTES } from '../../../../crdts/encoding/value.ts';
import type { SpaceCopy } from '../contract.ts';
import { PlainKeys } from './plain-keys.ts';

/** A seek costs about as much as reading a shorter stretch. */
const GAP_RECORDS_MIN = 16;
/** Beyond either, all gaps are forgotten. */
const GAPS_MAX = 4_096;
const CHANGES_MAX = 10_000;
/** Enough for the keys that are in constant use. */
const SAMPLES_MAX = 1_024;

/** The paths with `from` <= path < `to`. */
interface Gap {
  readonly from: Path;
  readonly to: Path;
}

/** Counts the *work* of a command, in the unit of `WORK_MAX` (src/api/redis/limits.ts). */
export interface Budget {
  /** Both may throw, to end the scan. */
  spend(work: number): void;
  /** For work whose result is kept, so that another attempt need not repeat it. */
  spendOnce(work: number): void;
}

/** Arrays and objects, whose tags are the highest, take much longer to decode than text. */
export const workOf = (entries: readonly Entry[]): number =>
  entries.reduce((sum, { body }) => sum + body.length / ((body[0] ?? 0) > BYTES ? 256 : 1_024), 1);

export class LiveRecords {
  readonly plainKeys: PlainKeys;
  readonly #copy: SpaceCopy;
  /** Sorted, and disjoint. */
  #gaps: Gap[] = [];
  /** The paths inside gaps that were written since the last `refresh`. The listener runs inside the engine, and must not read. */
  #changed: Path[] = [];
  /** By the prefix of a key: a record that it had lately. Checking that one is cheaper than a scan. */
  readonly #samples = new Map<Path, Path>();

  constructor(copy: SpaceCopy) {
    this.#copy = copy;
    this.plainKeys = new PlainKeys(copy);
    copy.onChange((path) => this.#noteChange(path));
  }

  /** The record may be gone. */
  sampleOf(key: Path): Path | undefined {
    return this.#samples.get(key);
  }

  keepSample(key: Path, path: Path): void {
    if (this.#samples.size >= SAMPLES_MAX) this.#samples.clear();
    this.#samples.set(key, path);
  }

  #noteChange(path: Path): void {
    if (this.#gaps.length === 0 || !this.#isInGap(path)) return;
    this.#changed.push(path);
    if (this.#changed.length > CHANGES_MAX) this.#forget();
  }

  #forget(): void {
    this.#gaps = [];
    this.#changed = [];
  }

  /** Returns the index of the first gap that ends after `path`. */
  #indexAt(path: Path): number {
    return firstIndex(this.#gaps.length, (index) => this.#gaps[index]!.to > path);
  }

  #isInGap(path: Path): boolean {
    const gap = this.#gaps[this.#indexAt(path)];
    return gap !== undefined && gap.from <= path;
  }

  /** Call before scanning, if the space may have changed. */
  refresh(): void {
    this.plainKeys.refresh();
    for (let path = this.#changed.pop(); path !== undefined; path = this.#changed.pop()) {
      const record = this.#copy.storedRecord(path);
      const isEmpty = record !== null && !hasLiveEntry(record?.entries ?? [], 0);
      if (isEmpty || !this.#isInGap(path)) continue;
      const index = this.#indexAt(path);
      const { from, to } = this.#gaps[index]!;
      const parts = [
        { from, to: path },
        { from: `${path}\0`, to },
      ];
      this.#gaps.splice(index, 1, ...parts.filter((part) => part.from < part.to));
    }
    if (this.#gaps.length > GAPS_MAX) this.#forget();
  }

  /** Scans forwards. The space must not change meanwhile. */
  *scan(
    host: Pick<Host<unknown>, 'scan'>,
    start: Path,
    end: Path,
    budget: Budget,
  ): Generator<readonly [Path, readonly Entry[]]> {
    // The current stretch of tombstones began at `stretchFrom`. `stretchCount` of them are neither in a gap yet nor
    // charged to the budget.
    let stretchFrom = start;
    let stretchCount = 0;
    for (let at = start; at < end; ) {
      const gap = this.#gaps[this.#indexAt(at)];
      const stop = gap !== undefined && gap.from < end ? gap.from : end;
      for (const record of at < stop ? host.scan(at, stop) : []) {
        const [path, entries] = record;
        if (hasLiveEntry(entries, 0)) {
          budget.spend(stretchCount + workOf(entries));
          stretchFrom = `${path}\0`;
          stretchCount = 0;
          yield record;
          continue;
        }
        stretchCount++;
        if (stretchCount < GAP_RECORDS_MIN) continue;
        this.#remember(stretchFrom, `${path}\0`);
        stretchCount = 0;
        budget.spendOnce(GAP_RECORDS_MIN);
      }
      at = stop === end ? end : gap!.to;
      // This joins the gaps that a record has split, once that record is deleted too.
      if (stop !== end && stretchFrom < gap!.from) this.#remember(stretchFrom, at);
    }
    budget.spend(1 + stretchCount);
  }

  /** Adds a gap, and merges it with those that it overlaps or touches. */
  #remember(from: Path, to: Path): void {
    const gaps = this.#gaps;
    const first = firstIndex(gaps.length, (index) => gaps[index]!.to >= from);
    const end = firstIndex(gaps.length, (index) => gaps[index]!.from > to);
    const merged = {
      from: first < end && gaps[first]!.from < from ? gaps[first]!.from : from,
      to: first < end && gaps[end - 1]!.to > to ? gaps[end - 1]!.to : to,
    };
    gaps.splice(first, end - first, merged);
  }
}
