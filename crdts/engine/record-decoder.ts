/**
 * Decodes the engine's stored rows, and decides what a failure means. An ordinary read reports the corrupt record and
 * throws `RecordDamaged`. A read that looks for corruption returns null instead.
 *
 * A *row* here is a record as it is stored (key-layout.ts). The row of a *split* counter is its *head*
 * (large-counters.ts).
 */
import { refuseUnless } from '../encoding/bytes.ts';
import { corruptRecordError, unlessMalformed } from '../errors/corruption.ts';
import { type Guarded, isHead, type LargeCounters } from './large-counters.ts';
import type { Path } from '../encoding/path.ts';
import { decodeStoredRecord, type StoredRecord } from '../records/record.ts';
import { valueIgnoringSpans } from '../types/counter.ts';
import { UnsplitCounters } from './unsplit-counters.ts';

const UNGUARDED: Guarded = (read) => read();

export class RecordDecoder {
  readonly unsplit: UnsplitCounters = new UnsplitCounters();
  readonly #counters: LargeCounters;
  readonly #report: (path: Path) => void;

  constructor(counters: LargeCounters, report: (path: Path) => void) {
    this.#counters = counters;
    this.#report = report;
  }

  /** Returns null if the bytes are not a valid row. With `isQuiet`, later failures are `Malformed` and not reported. */
  decode(bytes: Uint8Array, path: Path, isQuiet: boolean): StoredRecord | null {
    if (isHead(bytes))
      return unlessMalformed(() => this.#counters.recordOf(path, bytes, isQuiet ? UNGUARDED : this.guarded(path)));
    const row = decodeStoredRecord(bytes);
    return row && this.unsplit.keep(path, row);
  }

  /** Returns null if the row is corrupt. Reads all of a split counter, and checks its stored value. */
  checked(bytes: Uint8Array, path: Path): StoredRecord | null {
    if (!isHead(bytes)) return decodeStoredRecord(bytes);
    return unlessMalformed(() => {
      const row = this.#counters.recordOf(path, bytes, UNGUARDED);
      refuseUnless(valueIgnoringSpans(row.entries) === row.head.value, 'a counter');
      return row;
    });
  }

  guarded(path: Path): Guarded {
    return (read) => unlessMalformed(read) ?? this.refuse(path);
  }

  /** Reports the record as corrupt and throws `RecordDamaged`. */
  refuse(path: Path): never {
    this.#report(path);
    throw corruptRecordError(path);
  }
}
