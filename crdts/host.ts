/**
 * What handles stand on: whatever can read rows and take edits. And what they all ask of it: what is there, by the rule of each type,
 * and what removes it.
 */
import { readStored } from './corruption.ts';
import { HearsayError } from './error.ts';
import type { Lists } from './list-counts.ts';
import { endOfPrefix, type Path, typeOf } from './path.ts';
import type { Positions } from './positions.ts';
import { type Entry, liveEntries } from './record.ts';
import type { Edit } from './records.ts';
import { resetCounter } from './types/counter.ts';
import { removeRecord } from './types/register.ts';
import { isOn, turnOffForGood } from './types/toggle.ts';

export interface Host<W> {
  /** The dots of the record at `path`. */
  entries(path: Path): readonly Entry[];
  /** The records with `start` <= path < `end` in path order, or backwards; may be written to while it is read. */
  scan(start: Path, end: Path, reverse?: boolean): Iterable<readonly [Path, readonly Entry[]]>;
  /** Carries the edits out, all or none. */
  write(edits: readonly Edit[]): W;
  /** Removes all that lies under a prefix, for hosts that need not know what that is. */
  removeUnder?(prefix: Path): W;
  /** Wall time in ms, for times to live. */
  nowMs(): number;
  /** Throws for an object of options that has others than `name`. Without it they are passed over. */
  check?(options: TtlOption & BiasOption, name: 'ttlMs' | 'wins'): void;
  /** Names for new items of lists. Without it none can be made. */
  readonly positions?: Positions;
  /** What is known of lists, as they are read here at the moment. Without it, it is found out with each question. */
  readonly lists?: Lists | undefined;
}

export interface TtlOption {
  /** Time to live in ms, more than 0; absent: for ever. A concurrent write with a longer one, or none, prolongs it. */
  readonly ttlMs?: number | undefined;
}

export type BiasOption = {
  /** Who wins when on and off (add and remove) are concurrent. Part of the name: the two kinds are different things. */
  readonly wins?: 'on' | 'off';
};

/** Which part of what is listed: keys, the fields of a map, the elements of a set. Only that part is read. */
export interface ScanOptions<T = string> {
  /** Start behind this one (before it, with `reverse`); it need not exist. */
  readonly after?: T | undefined;
  /** At most this many; default all. */
  readonly limit?: number | undefined;
  readonly reverse?: boolean | undefined;
}

/** What `read` makes of the record at `path`. Throws `RecordDamaged` where that makes no sense any more. */
export const readRecord = <Result>(
  host: Pick<Host<unknown>, 'entries' | 'nowMs'>,
  path: Path,
  read: (entries: readonly Entry[], nowMs: number) => Result,
): Result => readStored(path, () => read(host.entries(path), host.nowMs()));

/** True when the record counts as there, by the rule of its type. Throws `RecordDamaged` for a path of none. */
export function isPresent(path: Path, entries: readonly Entry[], nowMs: number): boolean {
  const type = readStored(path, () => typeOf(path));
  return type === 'register' || type === 'counter' ? liveEntries(entries, nowMs).length > 0 : isOn(entries, nowMs);
}

/**
 * A scan passes over so many records of a group that is known already before it jumps behind the group: to begin a new scan
 * costs about as much. With the first one of the group they are what a scan reads ahead when it begins.
 */
const PASSED_MAX = 7;

/**
 * The groups of paths where anything lives, each by what its paths begin with; `endOf` says how long that is. Small groups are read
 * over in one scan, of a large one no more than a few records are read. `pathOf`: of what `after` names.
 */
export function* groupsIn<W, T>(
  host: Host<W>,
  prefix: Path,
  endOf: (path: Path) => number,
  { after, limit = Infinity, reverse }: ScanOptions<T> = {},
  pathOf?: (after: T) => Path,
): Generator<Path> {
  const last = endOfPrefix(prefix);
  // Without `after`: before all paths, or behind them.
  let group = after === undefined ? (reverse ? '\xff' : '\0') : pathOf!(after);
  for (let passed = PASSED_MAX; limit > 0 && passed === PASSED_MAX; ) {
    passed = 0;
    const records = host.scan(
      reverse || group < prefix ? prefix : endOfPrefix(group),
      reverse && group < last ? group : last,
      reverse,
    );
    for (const [path, entries] of records) {
      if (path.startsWith(group)) {
        if (++passed === PASSED_MAX) break;
      } else if (isPresent(path, entries, host.nowMs())) {
        yield (group = path.slice(0, endOf(path)));
        if (--limit < 1) return;
        passed = 0;
      }
    }
  }
}

/** The edits that remove what lives under `prefix`, each by the rule of its type. */
export function removalsUnder<W>(host: Host<W>, prefix: Path): Edit[] {
  const edits: Edit[] = [];
  for (const [path, entries] of host.scan(prefix, endOfPrefix(prefix))) {
    // Expired records are removed as well: their dots must not come to life under a later, longer time to live.
    if (isPresent(path, entries, 0)) edits.push(removalOf(path));
  }
  return edits;
}

export function removalOf(path: Path): Edit {
  const type = typeOf(path);
  if (type === 'counter') return resetCounter(path);
  return type.endsWith('wins') ? turnOffForGood(path) : removeRecord(path);
}

export function expiryAt<W>(host: Host<W>, options?: TtlOption): number {
  if (options) host.check?.(options, 'ttlMs');
  const ttlMs = options?.ttlMs;
  if (ttlMs === undefined) return 0;
  // A text would be put behind the time, and not added to it.
  const expires = Number.isFinite(ttlMs) ? Math.ceil(host.nowMs() + ttlMs) : Number.NaN;
  if (ttlMs > 0 && Number.isSafeInteger(expires)) return expires;
  throw new HearsayError('InvalidTtl', `ttlMs must be positive, not ${ttlMs}`, { ttlMs });
}

export const removeUnder = <W>(host: Host<W>, prefix: Path): W =>
  host.removeUnder?.(prefix) ?? host.write(removalsUnder(host, prefix));
