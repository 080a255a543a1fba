/**
 * Scans the records of a space without their tombstones, and counts that work.
 *
 * Nearly every command looks for a record of its key, to learn the type. A queue may begin with a million tombstones, so the
 * scan jumps over the stretches that an earlier one has found (crdts/records/blank-ranges.ts).
 */
import type { Host } from '../../../../crdts/handles/host.ts';
import type { Path } from '../../../../crdts/encoding/path.ts';
import { type Entry, hasLiveEntry } from '../../../../crdts/records/record.ts';
import { BLANK_RECORDS_MIN } from '../../../../crdts/records/blank-ranges.ts';
import { BYTES } from '../../../../crdts/encoding/value.ts';
import type { SpaceCopy } from '../contract.ts';
import { PlainKeys } from './plain-keys.ts';

/** Enough for the keys that are in constant use. */
const SAMPLES_MAX = 1_024;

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
  /** By the prefix of a key: a record that it had lately. Checking that one is cheaper than a scan. */
  readonly #samples = new Map<Path, Path>();

  constructor(copy: SpaceCopy) {
    this.plainKeys = new PlainKeys(copy);
  }

  /** The record may be gone. */
  sampleOf(key: Path): Path | undefined {
    return this.#samples.get(key);
  }

  keepSample(key: Path, path: Path): void {
    if (this.#samples.size >= SAMPLES_MAX) this.#samples.clear();
    this.#samples.set(key, path);
  }

  /** Scans forwards. The space must not change meanwhile. */
  *scan(
    host: Pick<Host<unknown>, 'scan'>,
    start: Path,
    end: Path,
    budget: Budget,
  ): Generator<readonly [Path, readonly Entry[]]> {
    // The tombstones that are neither in a remembered range yet nor charged to the budget.
    let count = 0;
    for (const record of host.scan(start, end, false, true)) {
      if (hasLiveEntry(record[1], 0)) {
        budget.spend(count + workOf(record[1]));
        count = 0;
        yield record;
      } else if (++count === BLANK_RECORDS_MIN) {
        count = 0;
        budget.spendOnce(BLANK_RECORDS_MIN);
      }
    }
    budget.spend(1 + count);
  }
}
