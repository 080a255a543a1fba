/**
 * Imports the items of an export (src/runtime/backup/export.ts).
 *
 * An import uses ordinary writes and skips items that already match, so an interrupted import can be run again. A
 * counter is set to the imported value, not incremented by it. A stock is only created: setting its amount again would
 * offer the items that were sold meanwhile. A document keeps its existing content and gains the imported content.
 * Only a member imports files (file-items.ts).
 */
import { toByteString } from '../../../../crdts/encoding/bytes.ts';
import { documentsAt } from '../../../../crdts/documents/chunk-path.ts';
import { readStored } from '../../../../crdts/errors/corruption.ts';
import { DeadlineHost } from '../../../../crdts/deadlines/deadline-host.ts';
import { DEADLINE_FIELD, deadlinePath, isDeadlinePath } from '../../../../crdts/deadlines/deadline-path.ts';
import { deadlineOf } from '../../../../crdts/deadlines/deadline.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { type Host, isPresent } from '../../../../crdts/handles/handles.ts';
import { readRecord, removalOf } from '../../../../crdts/handles/host.ts';
import {
  checkedPath,
  elementPath,
  keyPrefix,
  type ParsedPath,
  type Path,
  TYPE_BYTES,
  typed,
} from '../../../../crdts/encoding/path.ts';
import { type Entry, expiryOf, liveEntries } from '../../../../crdts/records/record.ts';
import { StockHandle } from '../../../../crdts/stocks/stock.ts';
import { Ledger } from '../../../../crdts/stocks/stock-ledger.ts';
import { isStockField } from '../../../../crdts/stocks/stock-path.ts';
import { editsOfNewStock } from '../../../../crdts/stocks/stock-records.ts';
import { replaceChunks } from '../../../../crdts/types/chunks.ts';
import { counterValue, isCounterPresent } from '../../../../crdts/types/counter.ts';
import { importedAdditions } from '../../../../crdts/rows/imported-counter.ts';
import { byPrecedence, encodeValue, overwrite, registerValue } from '../../../../crdts/types/register.ts';
import { isOn, turnOn } from '../../../../crdts/types/toggle.ts';
import { prefixOf } from '../../inspect/names.ts';
import { coverIn } from '../../schema/deleting.ts';
import { type ExportedItem, isContents, isFileItem } from './exported-item.ts';

export interface ImportResult {
  readonly written: number;
  /** The number of items that already matched. */
  readonly unchanged: number;
  /** The number of items skipped because they had expired. */
  readonly expired: number;
  /** The number of stocks that were skipped because they exist with a different amount. Omitted if 0. */
  readonly keptStocks?: number;
  /** The keys of the files that were skipped, because their contents are neither in the items nor in the store. */
  readonly skippedFiles?: readonly string[];
}

/**
 * Writes the items that differ from the store, through `host`. Call it inside a batch of its own, so that each item
 * sees the earlier ones. Throws `InvalidItem` for a malformed item, and any error of a write. It ignores the contents
 * of files. Unless `hasContents`, it writes no description of one.
 */
export function importItems(host: Host<unknown>, items: readonly ExportedItem[], hasContents: boolean): ImportResult {
  const result = { written: 0, unchanged: 0, expired: 0, keptStocks: 0 };
  const skippedFiles: string[] = [];
  for (const [at, item] of items.entries()) {
    if (isContents(item)) continue;
    if (hasKeyExpired(item, host.nowMs())) {
      result.expired++;
      continue;
    }
    removeExpired(host, item);
    let outcome = item.type === 'stock' ? importStock(host, item) : importItem(host, item, hasContents);
    if (outcome !== 'expired' && removeOtherPart(host, items, at)) outcome = 'written';
    if (outcome === undefined) skippedFiles.push(item.key);
    else result[outcome]++;
    if (outcome === 'written' || outcome === 'unchanged') importDeadline(host, item, outcome === 'written');
  }
  const { keptStocks, ...counts } = result;
  return { ...counts, ...(keptStocks > 0 && { keptStocks }), ...(skippedFiles.length > 0 && { skippedFiles }) };
}

const isIntegerText = (value: unknown): boolean => typeof value === 'string' && /^(0|-?[1-9]\d{0,18})$/.test(value);

/**
 * An integer of a Redis client is the sum of a counter and a register's text (src/api/redis/data/cell.ts). If the items have only one
 * of them, this removes the other, and returns true. An export has the counter just before the register. So the counter of a first
 * item stays, because the previous call may have imported it.
 */
function removeOtherPart(host: Host<unknown>, items: readonly ExportedItem[], at: number): boolean {
  const { key, fields = [], type, value } = items[at]!;
  if (type !== 'counter' && !(type === 'register' && at > 0 && isIntegerText(value))) return false;
  const [place, other] = [prefixOf(key, fields), type === 'counter' ? 'register' : 'counter'] as const;
  const isOther = (item: ExportedItem | undefined): boolean =>
    item?.type === other && item.key === key && prefixOf(key, item.fields ?? []) === place;
  const path = typed(place, other);
  const isPart =
    other === 'counter'
      ? readRecord(host, path, isCounterPresent)
      : isIntegerText(readRecord(host, path, registerValue));
  if (!isPart || items.some(isOther)) return false;
  host.write([removalOf(path)]);
  return true;
}

function hasKeyExpired(item: ExportedItem, nowMs: number): boolean {
  const { keyExpiresMs } = item;
  if (keyExpiresMs === undefined) return false;
  if (Number.isSafeInteger(keyExpiresMs) && keyExpiresMs > 0) return keyExpiresMs <= nowMs;
  throw invalid(item, 'keyExpiresMs must be a Unix time in milliseconds');
}

/** The deadline has an item of its own too, but it may have passed by the time of that item's batch. */
function importDeadline(host: Host<unknown>, item: ExportedItem, isWritten: boolean): void {
  const { key, type, fields = [], keyExpiresMs } = item;
  if (keyExpiresMs === undefined) return;
  const prefix = keyPrefix(key);
  const isReplaced = isWritten && type === 'register' && fields.length === 0;
  if (isReplaced || deadlineOf((path) => host.entries(path), prefix)?.atMs !== keyExpiresMs)
    host.write([turnOn(checkedPath(deadlinePath(prefix)), keyExpiresMs)]);
}

/** Whether a register must be written even if it is equal, because the key has a deadline that the item lacks. */
const replacesDeadline = (host: Host<unknown>, { key, fields = [], keyExpiresMs }: ExportedItem): boolean =>
  fields.length === 0 &&
  keyExpiresMs === undefined &&
  (deadlineOf((path) => host.entries(path), keyPrefix(key))?.atMs ?? 0) > host.nowMs();

/** Removes the values of an expired key if the item gives it a new deadline, which would make them show again. */
function removeExpired(host: Host<unknown>, { key, fields, keyExpiresMs }: ExportedItem): void {
  if (keyExpiresMs !== undefined || fields?.[0] === DEADLINE_FIELD)
    new DeadlineHost(host, keyPrefix(key)).removeExpired();
}

function importStock(host: Host<unknown>, item: ExportedItem): 'written' | 'unchanged' | 'keptStocks' {
  const { key, fields = [], value, expiresMs, shortfall = 0 } = item;
  if (typeof value !== 'number' || !Number.isSafeInteger(value) || value < 0)
    throw invalid(item, 'the value of a stock must be a whole number from 0 to 2^53 − 1');
  if (!Number.isSafeInteger(shortfall) || shortfall < 0)
    throw invalid(item, 'the shortfall of a stock must be a whole number from 0 to 2^53 − 1');
  if (expiresMs) throw invalid(item, 'a stock cannot have a time to live');
  const map = typed(prefixOf(key, fields), 'map');
  const ledger = new Ledger(host, map);
  if (ledger.exists) return ledger.amount === BigInt(value) ? 'unchanged' : 'keptStocks';
  // As after an insert, a late addition to the stock of a deleted row must not bring that stock back.
  if (coverIn(host, keyPrefix(key)) !== undefined) host.write(editsOfNewStock(host, map, 0));
  const stock = new StockHandle(host, map);
  stock.add(value);
  if (item.allowsShortfall === true || shortfall > 0) stock.allowShortfall();
  if (shortfall > 0) stock.take(shortfall, { hasHappened: true });
  return 'written';
}

/** Returns undefined for a file that is skipped. */
function importItem(
  host: Host<unknown>,
  item: ExportedItem,
  hasContents: boolean,
): 'written' | 'unchanged' | 'expired' | undefined {
  const { value, expiresMs = 0 } = item;
  const type = item.type as ParsedPath['type'];
  if (!Number.isSafeInteger(expiresMs) || expiresMs < 0)
    throw invalid(item, 'expiresMs must be a Unix time in milliseconds');
  const nowMs = host.nowMs();
  if (expiresMs !== 0 && expiresMs <= nowMs) return 'expired';
  const path = pathOf(item, type);
  const entries = host.entries(path);
  const isSame = (isDeadlinePath(path) || isPresent(path, entries, nowMs)) && expiryOf(entries) === expiresMs;
  switch (type) {
    case 'register': {
      if (value === undefined) throw invalid(item, 'a register needs a value');
      const body = encodeValue(value);
      // A document gains the imported chunk and keeps its existing ones.
      const isDocument = documentsAt(path) !== null;
      const matches = isDocument
        ? liveEntries(entries, nowMs).some((entry) => hasBody(entry, body))
        : registerMatches(entries, body, expiresMs, nowMs) && !replacesDeadline(host, item);
      if (matches) return 'unchanged';
      if (!hasContents && isFileItem(item)) return undefined;
      host.write([isDocument ? replaceChunks(path, new Set(), body) : overwrite(path, body, expiresMs)]);
      return 'written';
    }
    case 'counter': {
      if (typeof value !== 'bigint' && !(typeof value === 'number' && Number.isInteger(value)))
        throw invalid(item, 'the value of a counter must be an integer');
      if (expiresMs !== 0) throw invalid(item, 'a counter cannot have a time to live');
      const lacking = BigInt(value) - readStored(path, () => counterValue(entries));
      if (lacking === 0n && isSame) return 'unchanged';
      host.write(importedAdditions(path, entries, lacking));
      return 'written';
    }
    case 'flag':
    case 'flag-disable-wins':
    case 'set':
    case 'set-remove-wins':
      if (value === false) throw invalid(item, 'the value cannot be false. Omit the item instead');
      if (value !== undefined && value !== true)
        throw invalid(item, 'the value of a flag or set element must be true or omitted');
      if (isSame && isOn(entries, nowMs)) return 'unchanged';
      host.write([turnOn(path, expiresMs)]);
      return 'written';
  }
}

/** Whether the register's winning value has this encoding and this expiry time. */
export function registerMatches(
  entries: readonly Entry[],
  body: Uint8Array,
  expiresMs: number,
  nowMs: number,
): boolean {
  const [winner] = liveEntries(entries, nowMs).toSorted(byPrecedence);
  return winner !== undefined && expiryOf(entries) === expiresMs && hasBody(winner, body);
}

/** Compares bytes, because a corrupt value may not be decodable. */
const hasBody = (entry: Entry, body: Uint8Array): boolean => toByteString(entry.body) === toByteString(body);

function pathOf(item: ExportedItem, type: ParsedPath['type']): Path {
  const { key, fields = [], element } = item;
  if (!Object.hasOwn(TYPE_BYTES, type) || (type as string) === 'map') throw invalid(item, 'unknown type');
  // An earlier release exports a ledger as counters. They would give shares to replicas of another cluster, and one
  // call may have only a part of them. The command reads the whole file (bin/import/ledgers.ts).
  if (fields.some(isStockField))
    throw invalid(
      item,
      'it is a record of a stock. Import the file with "hearsay import", or export it again from a node that knows stocks',
    );
  const path = typed(prefixOf(key, fields), type);
  if (type !== 'set' && type !== 'set-remove-wins') return path;
  if (element === undefined) throw invalid(item, 'a set item needs an element');
  return elementPath(path, element);
}

function invalid({ key }: ExportedItem, why: string): HearsayError {
  return new HearsayError('InvalidItem', `Invalid import item: ${why}.`, { key });
}
