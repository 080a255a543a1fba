/**
 * Finds records that may need attention: those with concurrent values, large ones, and those that expire soon. A
 * request scans a limited number of records and returns a cursor, even if it found nothing. `expiring` scans the expiry
 * index instead, soonest first. Each search is a generator that yields every few milliseconds.
 */
import { isDeadlinePath } from '../../../crdts/deadlines/deadline-path.ts';
import { MARK } from '../../../crdts/deletes/mark-path.ts';
import { kindOfField } from '../../../crdts/documents/chunk-path.ts';
import { toByteString } from '../../../crdts/encoding/bytes.ts';
import { AT, TO } from '../../../crdts/lists/list-fields.ts';
import { isTrashMark, ORDER, TRASHED, TRASHED_SUFFIX } from '../../../crdts/rows/row-layout.ts';
import { MARKER_KEY_END } from '../../../crdts/rows/seed-marker.ts';
import { descriptionIn } from '../protocol/files.ts';
import { PATHS_END } from '../../../crdts/engine/engine.ts';
import { isPresent } from '../../../crdts/handles/handles.ts';
import {
  endOfPrefix,
  keyPrefix,
  keyRange,
  keysPrefix,
  type ParsedPath,
  type Path,
  parsePath,
  SYSTEM,
  typed,
} from '../../../crdts/encoding/path.ts';
import { type Entry, expiryOf, liveEntries, type StoredRecord } from '../../../crdts/records/record.ts';
import { stockPrefix, stockRecordAt } from '../../../crdts/stocks/stock-path.ts';
import { registerValue, rivals } from '../../../crdts/types/register.ts';
import { isOff } from '../../../crdts/types/toggle.ts';
import type { Value } from '../../../crdts/encoding/value.ts';
import { unreachable } from '../protocol/unreachable.ts';
import type { FindOptions, Findable, Found, FoundRecord } from './reports.ts';
import { bytesOf, contentsOf } from './contents.ts';
import { uncovered } from './deleted-rows.ts';
import { payloadOf } from './explain.ts';
import {
  invalidCursor,
  LIMIT_DEFAULT,
  pathOfToken,
  pathToken,
  placeOf,
  placeOfCorrupt,
  stockPlaceOf,
  VALUES_BYTES,
  ValueBudget,
} from './place.ts';
import { rowsOrGaps } from './readable.ts';
import { namedDot, type Subject } from './subject.ts';

export const FINDABLE: readonly Findable[] = ['conflicts', 'large', 'expiring'];

/** Records scanned per page: about a tenth of a second of work. */
const SCANNED_MAX = 20_000;
/** Records or bytes to read between yields, whichever limit comes first. */
const SLICE = 500;
const SLICE_BYTES = 2 ** 20;

const BYTES_DEFAULT = 64 * 1024;
const WITHIN_DEFAULT_MS = 3_600_000;

/** Yields regularly so that other work can run. Throws `InvalidCursor`, `PathTooLong`, `RecordDamaged`. */
export function* find(subject: Subject, options: FindOptions): Generator<void, Found> {
  return yield* options.what === 'expiring' ? findExpiring(subject, options) : findInRecords(subject, options);
}

function* findInRecords(subject: Subject, options: FindOptions): Generator<void, Found> {
  const { after, prefix = '', limit = LIMIT_DEFAULT } = options;
  const { start, end } = keyRange(prefix);
  const from = after === undefined ? start : endOfPrefix(pathOfToken(after));
  const budget = new ValueBudget(VALUES_BYTES);
  const items: FoundRecord[] = [];
  let last: Path | null = null;
  let scanned = 0;
  let bytes = 0;
  for (const [path, row] of rowsOrGaps(subject.engine, from < start ? start : from, end)) {
    if (last !== null && (items.length === limit || budget.isPageFull || scanned === SCANNED_MAX))
      return { items, scanned, next: pathToken(last) };
    last = path;
    scanned++;
    if (row === null) {
      items.push(corruptAt(path));
      continue;
    }
    bytes += bytesOf(path, row);
    const found = foundIn(subject, path, row, options, budget);
    if (found !== null) items.push(found);
    if (scanned % SLICE !== 0 && bytes < SLICE_BYTES) continue;
    bytes = 0;
    yield;
  }
  return { items, scanned, next: null };
}

/** A corrupt record is always reported. It might match, and it needs attention anyway. */
function corruptAt(path: Path): FoundRecord {
  const corrupt = { bytes: 0, isDamaged: true } as const;
  try {
    return { ...placeOf(path), ...corrupt };
  } catch {
    return { ...placeOfCorrupt(path), ...corrupt };
  }
}

function foundIn(
  subject: Subject,
  path: Path,
  stored: StoredRecord,
  { what, bytes: least = BYTES_DEFAULT }: FindOptions,
  budget: ValueBudget,
): FoundRecord | null {
  const row = { entries: uncovered(subject.engine, path, stored.entries), causalContext: null };
  const bytes = bytesOf(path, row);
  const stock = stockRecordAt(path);
  if (stock !== null) {
    // The flag of a stock stands for all its records, and none of them can conflict.
    if (what !== 'large' || !isPresent(path, row.entries, subject.nowMs)) return null;
    const start = stockPrefix(stock.map);
    const whole = contentsOf(subject.engine, start, endOfPrefix(start), SLICE, () => {}).bytes;
    return whole >= least ? { ...stockPlaceOf(stock.map), bytes: whole } : null;
  }
  if (what === 'large') {
    // A deleted record is never large, however long its path.
    const isLarge = bytes >= least && row.entries.some(({ kind }) => kind === 'live');
    return isLarge ? { ...placeOf(path), bytes } : null;
  }
  const parsed = parsePath(path);
  const { type } = parsed;
  const versions = concurrentVersions(type, row.entries, subject.nowMs);
  if (versions.length < 2 || !isShown(subject, parsed)) return null;
  const listed = budget.first(versions);
  const values: Value[] = [];
  for (const entry of listed) {
    if (budget.isSpent) break;
    budget.spend(entry.body.length + 1);
    values.push(payloadOf(type, entry));
  }
  const dots = listed.map((entry) => ({
    ...namedDot(subject, entry),
    ...(entry.expires !== 0 && { expiresMs: entry.expires }),
  }));
  return { ...placeOf(path), bytes, versions: versions.length, values, dots };
}

/** Returns the conflicting dots, winner first. Fewer than two means that there is no conflict. */
function concurrentVersions(type: ParsedPath['type'], entries: readonly Entry[], nowMs: number): Entry[] {
  const live = liveEntries(entries, nowMs);
  switch (type) {
    case 'register':
      return distinct(rivals(entries, nowMs));
    case 'flag-disable-wins':
    case 'set-remove-wins': {
      const off = live.find(isOff);
      const on = live.find((entry) => !isOff(entry));
      return off === undefined || on === undefined ? [] : [off, on];
    }
    case 'counter':
    case 'flag':
    case 'set':
      return [];
    default:
      return unreachable(type);
  }
}

/** Keeps the first of equal values. Two uploads of one file are equal, although each has its own id and time. */
function distinct(versions: Entry[]): Entry[] {
  if (versions.length < 2) return versions;
  const seen = new Set<string>();
  return versions.filter((entry) => {
    const file = descriptionIn(payloadOf('register', entry));
    const value = file === undefined ? toByteString(entry.body) : JSON.stringify([file.hash, file.name, file.type]);
    return seen.size < seen.add(value).size;
  });
}

/** False for bookkeeping, where nobody has a value to choose, and for the fields of a row in the trash. */
function isShown({ engine, nowMs }: Subject, { key, fields }: ParsedPath): boolean {
  const [name] = fields;
  if (name === undefined) return !key.endsWith(MARKER_KEY_END);
  if (name === MARK || fields.some((field) => field === TO || field === AT || kindOfField(field) !== null))
    return false;
  if (key.lastIndexOf('/') <= 0) return true;
  if (name === ORDER || name === TRASHED) return false;
  const trashed = typed(keyPrefix(key), 'map') + TRASHED_SUFFIX;
  for (const [, row] of rowsOrGaps(engine, trashed, `${trashed}\0`))
    if (row !== null && isTrashMark(registerValue(row.entries, nowMs))) return false;
  return true;
}

interface Expiring {
  readonly expires: number;
  readonly path: Path | undefined;
}

function* findExpiring(subject: Subject, options: FindOptions): Generator<void, Found> {
  const { after, prefix = '', limit = LIMIT_DEFAULT, withinMs = WITHIN_DEFAULT_MS } = options;
  const { engine, nowMs } = subject;
  const start = keysPrefix(prefix);
  let behind: Expiring = after === undefined ? { expires: Math.floor(nowMs), path: undefined } : expiryOfToken(after);
  const items: FoundRecord[] = [];
  let scanned = 0;
  for (let read = 0; ; ) {
    const page = engine.expiring(behind.expires, Math.floor(nowMs + withinMs), SLICE, behind.path);
    for (const expiring of page) {
      const { path, expires } = expiring;
      if (items.length === limit || read === SCANNED_MAX)
        return { items, scanned, next: expiryToken(placeWithin(start, behind)) };
      read++;
      behind = expiring;
      if (path.startsWith(SYSTEM) || !path.startsWith(start)) continue;
      scanned++;
      for (const [, row] of rowsOrGaps(engine, path, `${path}\0`)) {
        if (row === null) items.push({ ...corruptAt(path), expiresMs: expires });
        else if (
          expiryOf(row.entries) === expires &&
          (isDeadlinePath(path) || isPresent(path, uncovered(engine, path, row.entries), nowMs))
        )
          items.push({ ...placeOf(path), bytes: bytesOf(path, row), expiresMs: expires });
      }
    }
    if (page.length < SLICE) return { items, scanned, next: null };
    yield;
  }
}

/**
 * Returns a resume position that reveals no path outside the prefix `start`, which may be all that the caller is
 * allowed to see. An earlier path maps to `start`, and a later one to the next expiry time.
 */
function placeWithin(start: Path, { expires, path }: Expiring): Expiring {
  if (path === undefined || path.startsWith(start)) return { expires, path };
  return { expires, path: path < start ? start : PATHS_END };
}

const expiryToken = ({ expires, path }: Expiring): string => `${expires}:${pathToken(path ?? '')}`;

function expiryOfToken(token: string): { expires: number; path: Path } {
  const [, expires = '', path = ''] = /^([0-9]{1,16}):([0-9a-f]+)$/.exec(token) ?? [];
  if (expires === '') throw invalidCursor();
  return { expires: Number(expires), path: pathOfToken(path) };
}
