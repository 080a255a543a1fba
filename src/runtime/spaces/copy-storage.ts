/**
 * The `Storage` of one loaded copy: its buffered view of the member's storage, committed through the driver.
 *
 * A copy is *loaded* while a replica runs on it. The driver (driver.ts) runs the state machine that loads copies, and
 * src/core/spaces/contract.ts describes the `CopyParts` that each copy gets from it.
 */
import type { HearsayError } from '../../../crdts/errors/error.ts';
import { guardedRows, type RowAccess } from '../../../crdts/rows/row-access.ts';
import type { Key, RangeOptions } from '../../../crdts/ordered/store.ts';
import type { CopyParts, CopySummary } from '../../core/spaces/contract.ts';
import { CopyStore } from '../../core/spaces/copy-store.ts';
import { prefixOfCopy } from '../../core/spaces/keys.ts';
import type { Room, Snapshot, Storage } from '../../platform/storage/contract.ts';
import { MemorySnapshot } from '../../platform/storage/memory.ts';
import { sharePendingWrites } from '../node/pending-writes.ts';
import type { Driver } from './driver.ts';

export class CopyStorage implements Storage {
  readonly keepsCommits = true;
  readonly isCopying: boolean;
  readonly rowAccess: RowAccess | undefined;
  readonly #driver: Driver;
  readonly #parts: CopyParts;
  readonly #summary: () => CopySummary;
  /** This copy's share of `Driver.bufferedBytes`. */
  #bufferedBytes = 0;
  #failure: HearsayError | undefined;
  #isClosed = false;
  /** While it is set, the storage reports no pending bytes, so that a busy disk does not fail the start of a replica. */
  isLoading = true;

  /** `summary` is called right after the replica has closed a batch. */
  constructor(driver: Driver, parts: CopyParts, summary: () => CopySummary) {
    this.#driver = driver;
    this.#parts = parts;
    this.#summary = summary;
    this.isCopying = parts.store.isCopying === true;
    this.rowAccess =
      parts.store.rowAccess &&
      guardedRows(
        parts.store.rowAccess,
        () => this.#readable(),
        () => this.#writing(),
      );
    sharePendingWrites(this, driver.storage);
  }

  get kind(): string {
    return this.#driver.storage.kind;
  }

  get room(): Room | undefined {
    return this.#driver.storage.room;
  }

  /** All spaces share one limit. */
  get pendingBytes(): number {
    return this.isLoading ? 0 : this.#driver.storage.pendingBytes + this.#driver.bufferedBytes;
  }

  get(key: Key): Uint8Array | undefined {
    return this.#readable().get(key);
  }

  range(start: Key, end: Key, options?: RangeOptions): Iterable<readonly [Key, Uint8Array]> {
    return this.#readable().range(start, end, options);
  }

  #readable(): CopyParts['store'] {
    if (this.#isClosed && this.#failure !== undefined) throw this.#failure;
    return this.#parts.store;
  }

  put(key: Key, value: Uint8Array): void {
    this.#writing();
    this.#parts.store.put(key, value);
    this.#count(this.#parts.store.pendingBytes);
  }

  #writing(): void {
    if (this.#failure !== undefined) throw this.#failure;
    this.#count(this.#parts.store.pendingBytes);
  }

  delete(key: Key): void {
    if (this.#failure !== undefined) throw this.#failure;
    this.#parts.store.delete(key);
  }

  #count(bytes: number): void {
    this.#driver.bufferedBytes += bytes - this.#bufferedBytes;
    this.#bufferedBytes = bytes;
  }

  commit(): Promise<void> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    const summary = this.#summary();
    this.#driver.run((machine, at) => {
      machine.setNow(at);
      this.#parts.commit(summary);
    });
    this.#count(0);
    return this.#failure === undefined ? this.#driver.commit() : Promise.reject(this.#failure);
  }

  abandon(error: HearsayError): void {
    if (this.#failure === undefined) this.#parts.fail(error);
    this.end(error);
  }

  /** Refuses writes from now on, and reads once the storage is closed. */
  end(error: HearsayError): void {
    this.#failure ??= error;
    this.#count(0);
  }

  snapshot(): Snapshot {
    if (this.#failure !== undefined) throw this.#failure;
    const row = this.#driver.machine.rowOf(this.#parts.name);
    // An empty copy is not stored. Its few keys are in its buffer.
    if (row === undefined) return new MemorySnapshot(this.range('', '\u0100'), new Map(), () => {});
    const snapshot = this.#driver.storage.snapshot();
    return Object.assign(new CopyStore(snapshot, prefixOfCopy(row.copy)), { close: () => snapshot.close() });
  }

  async close(): Promise<void> {
    this.#isClosed = true;
  }
}
