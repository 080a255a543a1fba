/**
 * `Host` is the interface that handles use to read records and apply edits. This file also holds the helpers that all
 * handles share: testing whether a record is present, and removing it, each by the rule of its type.
 */
import { readStored } from '../errors/corruption.ts';
import { isDeadlinePath, outlivesRemovalOf } from '../deadlines/deadline-path.ts';
import { HearsayError } from '../errors/error.ts';
import { unhide } from '../records/hidden.ts';
import type { Lists } from '../lists/list-counts.ts';
import { endOfPrefix, type Path, typeOf } from '../encoding/path.ts';
import type { Positions } from '../lists/positions.ts';
import { type Entry, hasLiveEntry } from '../records/record.ts';
import type { Edit } from '../records/records.ts';
import type { Ledger } from '../stocks/stock-ledger.ts';
import { isLedgerPath } from '../stocks/stock-path.ts';
import { resetCounter } from '../types/counter.ts';
import { removeRecord } from '../types/register.ts';
import { isOn, turnOffPermanently } from '../types/toggle.ts';
import { isMarkPath } from '../deletes/mark-path.ts';

export interface Host<W> {
  /** Returns the dots of the record at `path`. */
  entries(path: Path): readonly Entry[];
  /**
   * Yields the records with `start` <= path < `end`, in path order or reversed. It is safe to write while iterating.
   * With `maySkip`, it may leave out records that are blank.
   */
  scan(start: Path, end: Path, reverse?: boolean, maySkip?: boolean): Iterable<readonly [Path, readonly Entry[]]>;
  /** A token that stays the same only while no record changes, so that earlier reads can be reused. Undefined if the host cannot tell. */
  readonly revision?: object | undefined;
  /** Applies the edits atomically. */
  write(edits: readonly Edit[]): W;
  /** Removes everything under a prefix. For hosts that can do so without listing the records first. */
  removeUnder?(prefix: Path): W;
  /** Deletes the row of a collection, given the prefix of its key or map. Returns a `W`, or undefined for any other prefix. */
  deleteRow?(prefix: Path): unknown;
  /** Returns the wall clock time in ms, for times to live. */
  nowMs(): number;
  /**
   * Throws if `options` has a property other than `name`. If the host omits this method, unknown options are ignored.
   */
  check?(options: TtlOption & BiasOption, name: 'ttlMs' | 'wins'): void;
  /** Generates positions for new list items. Without it, no items can be created. */
  readonly positions?: Positions;
  /** Cached item counts of lists. Without the cache, every query recounts. */
  readonly lists?: Lists | undefined;
  /** Without it, stocks can only be read. */
  readonly stocks?: StockManager | undefined;
  /** Runs a write that takes from stocks. If a share is too small, it may fetch one and call `attempt` again. */
  taking?(attempt: () => unknown): W;
}

/** What a stock's handle needs to know about its replica (stock.ts). */
export interface StockManager {
  /** The id under which the replica holds shares. No other replica may use it. */
  readonly holder: string;
  /** Returns the holder whose share an addition to this stock raises. Default: the replica itself. */
  receiver?(map: Path): string | undefined;
  /** Returns `holder` for a write. A replica whose first write may change its id settles that first. */
  writer?(): string;
  /** Returns a ledger that is kept in memory, or undefined if the records must be read. */
  ledgerOf?(map: Path): Ledger | undefined;
  /** Whether the replica may lack its own earlier writes to this stock, and so must not use its share. */
  isFenced?(map: Path): boolean;
  /** See `StockHandle`. */
  reserve?(map: Path, amount: number, options?: ReserveOptions): Completion;
  release?(map: Path): Completion;
}

/** The promise that a store returns for `reserve` and `release`. This layer only passes it on. */
export interface Completion {
  then(onDone: () => unknown, onFailed?: (error: unknown) => unknown): Completion;
  catch(onFailed: (error: unknown) => unknown): Completion;
  finally(onSettled: () => void): Completion;
}

export interface ReserveOptions {
  /** Leaves only: refills the share after each take, while the leaf is connected and members have enough. Default: false. */
  readonly isStanding?: boolean | undefined;
  /** Maximum wait in milliseconds, at least 1. Default: 5,000. */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface TtlOption {
  /**
   * Time to live in ms, greater than 0. By default the value never expires. A concurrent write with a longer time to
   * live, or with none, extends it.
   */
  readonly ttlMs?: number | undefined;
}

export type BiasOption = {
  /**
   * Which side wins when on and off (or add and remove) are concurrent. Default 'on'. The choice is part of the type:
   * under one key, the 'on' and 'off' variants hold separate data.
   */
  readonly wins?: 'on' | 'off';
};

/** Selects a page of keys, map fields or set elements. Only that page is read. */
export interface ScanOptions<T = string> {
  /** Start after this one (before it, with `reverse`). It need not exist. */
  readonly after?: T | undefined;
  /** Stop at this one, and leave it out: the upper bound, or the lower one with `reverse`. It need not exist. */
  readonly until?: T | undefined;
  /** Return at most this many. By default there is no limit. */
  readonly limit?: number | undefined;
  /** Iterate in descending order. */
  readonly reverse?: boolean | undefined;
}

/** Applies `read` to the record at `path`. Throws `RecordDamaged` if the record cannot be decoded. */
export const readRecord = <Result>(
  host: Pick<Host<unknown>, 'entries' | 'nowMs'>,
  path: Path,
  read: (entries: readonly Entry[], nowMs: number) => Result,
): Result => readStored(path, () => read(host.entries(path), host.nowMs()));

/**
 * Returns true if the record is present by the rule of its type. A stock's ledger never is, so no listing shows it and
 * no delete removes it (stock-ledger.ts). Neither is the mark of a delete. A key's deadline is present only for deletes, which pass 0 as the time (deadline.ts).
 * Throws `RecordDamaged` if the path has no valid type.
 */
export function isPresent(path: Path, entries: readonly Entry[], nowMs: number): boolean {
  const type = readStored(path, () => typeOf(path));
  if (type === 'counter' && isLedgerPath(path)) return false;
  if (type === 'register' && isMarkPath(path)) return false;
  if (type === 'flag' && nowMs !== 0 && isDeadlinePath(path)) return false;
  return type === 'register' || type === 'counter' ? hasLiveEntry(entries, nowMs) : isOn(entries, nowMs);
}

/**
 * Whether no listing needs the record, at any time (crdts/records/blank-ranges.ts). What has expired is not blank: a deadline can
 * be extended, and a wall clock set back.
 */
export const isBlank = ([path, entries]: readonly [Path, readonly Entry[]]): boolean =>
  !isPresent(path, unhide(entries), 0) && !(hasLiveEntry(entries, 0) && isLedgerPath(path));

/**
 * A scan steps over this many records of an already reported group before it seeks past the group. Starting a new scan
 * costs about as much. Together with the group's first record, they fill the first page that a scan reads.
 */
const PASSED_MAX = 7;

/**
 * Yields the prefix of each group of paths that holds data, with the dots of its first record. `endOf` returns the length of a path's group prefix, and
 * `pathOf` converts `after` and `until` to prefixes. Small groups are read in one scan. Only a few records of a large group are
 * read.
 */
export function* groupsIn<T>(
  host: Pick<Host<unknown>, 'scan' | 'nowMs'>,
  prefix: Path,
  endOf: (path: Path) => number,
  { after, until, limit = Infinity, reverse }: ScanOptions<T> = {},
  pathOf?: (after: T) => Path,
): Generator<readonly [Path, readonly Entry[]]> {
  const [first, last] = rangeUntil(prefix, until === undefined ? undefined : pathOf!(until), reverse);
  // Without `after`, start before all paths, or after them in reverse.
  let group = after === undefined ? (reverse ? '\xff' : '\0') : pathOf!(after);
  for (let passed = PASSED_MAX; limit > 0 && passed === PASSED_MAX; ) {
    passed = 0;
    const records = host.scan(
      reverse || group < first ? first : endOfPrefix(group),
      reverse && group < last ? group : last,
      reverse,
      true,
    );
    for (const [path, entries] of records) {
      if (path.startsWith(group)) {
        if (++passed === PASSED_MAX) break;
      } else if (isPresent(path, entries, host.nowMs())) {
        yield [(group = path.slice(0, endOf(path))), entries];
        if (--limit < 1) return;
        passed = 0;
      }
    }
  }
}

/** Returns the part of the range of `prefix` that a scan passes before it reaches the group `until`. It may end before it starts. */
export function rangeUntil(prefix: Path, until: Path | undefined, reverse = false): [start: Path, end: Path] {
  const end = endOfPrefix(prefix);
  if (until === undefined) return [prefix, end];
  return reverse ? [until < prefix ? prefix : endOfPrefix(until), end] : [prefix, until < end ? until : end];
}

/** Whether a removal of `prefix` removes this record under it. Expired ones count, or a later extension would revive their dots. */
export const isRemovedWith = (prefix: Path, path: Path, entries: readonly Entry[]): boolean =>
  isPresent(path, unhide(entries), 0) && !outlivesRemovalOf(prefix, path);

/** Returns the edits that remove the data under `prefix`, each by the rule of its type. */
export function removalsUnder<W>(host: Host<W>, prefix: Path): Edit[] {
  const edits: Edit[] = [];
  for (const [path, entries] of host.scan(prefix, endOfPrefix(prefix))) {
    if (isRemovedWith(prefix, path, entries)) edits.push(removalOf(path));
  }
  return edits;
}

export function removalOf(path: Path): Edit {
  const type = typeOf(path);
  if (type === 'counter') return resetCounter(path);
  return type.endsWith('wins') ? turnOffPermanently(path) : removeRecord(path);
}

export function expiryAt<W>(host: Host<W>, options?: TtlOption): number {
  if (options) host.check?.(options, 'ttlMs');
  const ttlMs = options?.ttlMs;
  if (ttlMs === undefined) return 0;
  // A string would be concatenated to the time instead of added.
  const expires = Number.isFinite(ttlMs) ? Math.ceil(host.nowMs() + ttlMs) : Number.NaN;
  if (ttlMs > 0 && Number.isSafeInteger(expires)) return expires;
  throw new HearsayError(
    'InvalidTtl',
    `ttlMs must be positive, not ${typeof ttlMs === 'string' ? 'a string' : ttlMs}.`,
    { ttlMs },
  );
}

export const removeUnder = <W>(host: Host<W>, prefix: Path): W =>
  host.removeUnder?.(prefix) ?? host.write(removalsUnder(host, prefix));

/** Like `removeUnder`, for a user's delete of a place or map, which may be a row. */
export const deleteUnder = <W>(host: Host<W>, prefix: Path): W =>
  (host.deleteRow?.(prefix) as W | undefined) ?? removeUnder(host, prefix);

/** The records that one slice of a large removal examines: about 10 ms. A smaller removal is an ordinary batch. */
export const SLICE_RECORDS = 128;
