/**
 * A leaf's view: the rows of each range that it has read or watched, as of that range's own revision. Ranges can nest.
 * A read takes each row from the newest range that covers it, so no row goes back to an earlier version.
 *
 * The view is a cache. A failure to load or save it costs only offline reads, and is not reported.
 */
import { Reader, Writer } from '../../../../crdts/encoding/bytes.ts';
import { bytesOf, isInRange, keyOf } from '../../../core/agreement/table-rows.ts';
import { readList, readRow, writeList, writeRow } from '../../../core/protocol/agreement-codec.ts';
import { readRange, writeRange } from '../../../core/protocol/agreement-leaf.ts';
import { TABLE_BYTES_MAX } from '../../../core/protocol/agreement.ts';
import type { AgreedRow, RowRange, ViewedRows } from '../../../core/protocol/agreement.ts';
import { idleTimers } from '../../../platform/system/timers.ts';
import type { Timers } from '../../../platform/system/timers.ts';
import { coversKey } from '../../../core/cluster/prefixes.ts';

/** Beyond either limit, the ranges with the oldest revisions are dropped, unless they are in use. */
export const RANGES_MAX = 2_000;
const BYTES_MAX = 2 * TABLE_BYTES_MAX;
/** The least time between two saves. Each rewrites the ranges that have changed. */
const SAVE_MS = 1_000;

/** Values start with their revision as a varint. */
export interface ViewStorage {
  load(): Promise<Iterable<readonly [key: string, value: Uint8Array]>>;
  /** Null deletes. Storage that several tabs share keeps a value with a higher revision. */
  save(values: ReadonlyMap<string, Uint8Array | null>): Promise<void>;
}

interface Entry extends ViewedRows {
  readonly range: RowRange;
  readonly bytes: number;
}

/** Also the range's key in `ViewStorage`. Other tabs and later releases read these keys and what `encode` returns. */
export const rangeKeyOf = ({ kind, name, isPrefix }: RowRange): string =>
  `${kind[0]}${isPrefix === true ? '*' : '='}${name}`;

const contains = (outer: RowRange, inner: RowRange): boolean =>
  isInRange(inner, outer) && (outer.isPrefix === true || inner.isPrefix !== true);

const overlaps = (a: RowRange, b: RowRange): boolean => contains(a, b) || contains(b, a);

export class Views {
  readonly #storage: ViewStorage | null;
  readonly #isInUse: (key: string) => boolean;
  readonly #timers: Timers;
  /** In the order of their last update. */
  readonly #entries = new Map<string, Entry>();
  readonly #unsaved = new Set<string>();
  /** The readable prefixes. */
  #prefixes: readonly string[] = [''];
  #bytes = 0;
  #timer: unknown;
  #isClosed = false;

  constructor(storage: ViewStorage | null, isInUse: (key: string) => boolean, timers: Timers = idleTimers) {
    this.#timers = timers;
    this.#storage = storage;
    this.#isInUse = isInUse;
  }

  /** Whether the range can hold a readable row. */
  permits({ name, isPrefix }: RowRange): boolean {
    return (
      coversKey(this.#prefixes, name) || (isPrefix === true && this.#prefixes.some((each) => each.startsWith(name)))
    );
  }

  /** Removes the rows outside of `prefixes`, also from the storage. */
  restrict(prefixes: readonly string[]): Promise<void> {
    this.#prefixes = prefixes;
    for (const entry of Array.from(this.#entries.values())) this.#set(entry.range, entry, true);
    return this.load();
  }

  /** Adds what an earlier run or another tab has saved. */
  async load(): Promise<void> {
    for (const [key, value] of (await this.#storage?.load().catch(() => {})) ?? []) {
      try {
        const reader = new Reader(value);
        const revision = reader.varint();
        if (revision <= (this.#entries.get(key)?.revision ?? -1)) continue;
        this.#set(readRange(reader), { revision, rows: readList(reader, readRow) }, true);
      } catch {
        this.#unsaved.add(key);
      }
    }
    this.#trim();
    this.#saveSoon();
  }

  /** Returns null if no known range covers this one. Rows can be newer than the result's revision. */
  read(range: RowRange): ViewedRows | null {
    const overlapping = [...this.#entries.values()]
      .filter((entry) => overlaps(entry.range, range))
      .sort((a, b) => a.revision - b.revision);
    const [base, ...newer] = overlapping.slice(overlapping.findLastIndex((entry) => contains(entry.range, range)));
    if (base === undefined || !contains(base.range, range)) return null;
    let rows = base.rows.filter((row) => isInRange(row, range));
    for (const entry of newer) rows = rows.filter((row) => !isInRange(row, entry.range)).concat(entry.rows);
    if (newer.length > 0) rows.sort((a, b) => (keyOf(a) < keyOf(b) ? -1 : 1));
    return { revision: base.revision, rows };
  }

  put(range: RowRange, viewed: ViewedRows): void {
    // ⚑ agreed-back: the leaf may have moved to a member that lags.
    if (viewed.revision < (this.#entries.get(rangeKeyOf(range))?.revision ?? 0)) return;
    this.#set(range, viewed, false);
    this.#trim();
    this.#saveSoon();
  }

  /** Starts to save what is left. */
  close(): void {
    this.#timers.clearTimeout(this.#timer);
    this.#save();
    this.#isClosed = true;
  }

  #set(range: RowRange, { revision, rows: all }: ViewedRows, isSaved: boolean): void {
    const key = rangeKeyOf(range);
    const rows: AgreedRow[] = all.filter((row) => this.permits(row));
    this.#delete(key);
    if (!isSaved || rows.length < all.length || !this.permits(range)) this.#unsaved.add(key);
    if (!this.permits(range)) return;
    const bytes = rows.reduce((sum, row) => sum + bytesOf(row), 0);
    this.#entries.set(key, { range, revision, rows, bytes });
    this.#bytes += bytes;
  }

  #delete(key: string): void {
    this.#bytes -= this.#entries.get(key)?.bytes ?? 0;
    this.#entries.delete(key);
  }

  #trim(): void {
    const isWithin = (): boolean => this.#entries.size <= RANGES_MAX && this.#bytes <= BYTES_MAX;
    if (isWithin()) return;
    const kept: RowRange[] = [];
    for (const [key, { range }] of [...this.#entries].sort(([, a], [, b]) => a.revision - b.revision)) {
      if (isWithin()) return;
      if (this.#isInUse(key)) {
        kept.push(range);
        continue;
      }
      // An older range that stays must take over the newer rows.
      for (const older of kept) if (overlaps(older, range)) this.#set(older, this.read(older)!, false);
      this.#delete(key);
      this.#unsaved.add(key);
    }
  }

  #saveSoon(): void {
    if (this.#timer !== undefined || this.#unsaved.size === 0 || this.#isClosed) return;
    this.#save();
    const again = (): void => {
      this.#timer = undefined;
      this.#saveSoon();
    };
    this.#timer = this.#timers.setTimeout(again, SAVE_MS);
  }

  #save(): void {
    const keys = [...this.#unsaved];
    this.#unsaved.clear();
    if (this.#storage === null || keys.length === 0 || this.#isClosed) return;
    this.#storage.save(new Map(keys.map((key) => [key, encode(this.#entries.get(key))]))).catch(() => {});
  }
}

function encode(entry: Entry | undefined): Uint8Array | null {
  if (entry === undefined) return null;
  const writer = new Writer();
  writer.varint(entry.revision);
  writeRange(writer, entry.range);
  writeList(writer, entry.rows, writeRow);
  // IndexedDB would store the whole slab behind a small result.
  return writer.view().slice();
}
