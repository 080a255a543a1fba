/**
 * Lists the records whose values differ between a backup and the present. It compares contents, because clocks no longer
 * show a delete once its tombstone is collected.
 */
import type { Engine } from '../../../../crdts/engine/engine.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { isPresent } from '../../../../crdts/handles/host.ts';
import { endOfPrefix, keyRange, type Path, parsePath, typeOf } from '../../../../crdts/encoding/path.ts';
import { Ledger } from '../../../../crdts/stocks/stock-ledger.ts';
import { stockPrefix, stockRecordAt } from '../../../../crdts/stocks/stock-path.ts';
import { isStockFlag } from '../../../../crdts/stocks/stock-records.ts';
import { counterValue } from '../../../../crdts/types/counter.ts';
import { decodeValue, encodeValue, rivals } from '../../../../crdts/types/register.ts';
import type { RecordReader } from '../../files/stored-contents.ts';
import type { BackupChange, BackupChanges } from './contract.ts';
import { recordsOf } from '../../node/records-of.ts';

/** The records of each side that one page compares. A page may have no items and still not be the last. */
const PAGE_RECORDS = 1_000;
const VALUE_BYTES_MAX = 1_024;

/** Throws `InvalidCursor`. */
export function changesBetween(
  backup: Engine,
  backupMs: number,
  live: Engine,
  prefix: string,
  after: string | undefined,
): BackupChanges {
  const { start, end } = keyRange(prefix);
  const from = after === undefined ? start : Buffer.from(after, 'base64url').toString('latin1');
  if (!from.startsWith(start)) throw new HearsayError('InvalidCursor', 'The cursor is not of this prefix.');
  const [old, current] = [recordsOf(backup), recordsOf(live)];
  const paths = [...new Set([...pathsIn(old, from, end), ...pathsIn(current, from, end)])].sort();
  const items = paths.slice(0, PAGE_RECORDS).flatMap((path): BackupChange[] => {
    const stock = stockRecordAt(path);
    // One flag stands for a whole stock, whichever generations are open.
    if (stock !== null && (stock.line !== null || path !== firstFlagOf(stock.map, [old, current]))) return [];
    const [before, now] = [encoded(path, old, backupMs), encoded(path, current, Date.now())];
    if (before === null ? now === null : now !== null && Buffer.compare(before, now) === 0) return [];
    const place = parsePath(path);
    const asStock = stock && { fields: place.fields.slice(0, -1), type: 'stock' };
    return [{ ...place, ...asStock, before: shown(before), now: shown(now) }];
  });
  const next = paths[PAGE_RECORDS];
  return { items, next: next === undefined ? null : Buffer.from(next, 'latin1').toString('base64url') };
}

function pathsIn(records: RecordReader, from: Path, end: Path): Path[] {
  const paths: Path[] = [];
  for (const [path] of records.scan(from, end)) if (paths.push(path) > PAGE_RECORDS) break;
  return paths;
}

function firstFlagOf(map: Path, sides: readonly RecordReader[]): Path | undefined {
  const start = stockPrefix(map);
  const rows = sides.flatMap((records) => [...records.scan(start, endOfPrefix(start))]);
  return rows.flatMap(([path, entries]) => (isStockFlag(path) && isPresent(path, entries, 0) ? path : [])).sort()[0];
}

function encoded(path: Path, records: RecordReader, nowMs: number): Uint8Array | null {
  const stock = stockRecordAt(path);
  if (stock !== null) {
    const { exists, amount } = new Ledger(records, stock.map);
    return exists ? encodedTotal(amount) : null;
  }
  const entries = records.entries(path);
  if (!isPresent(path, entries, nowMs)) return null;
  const type = typeOf(path);
  if (type === 'register') return Uint8Array.from(rivals(entries, 0)[0]?.body ?? []);
  return type === 'counter' ? encodedTotal(counterValue(entries)) : encodeValue(true);
}

const encodedTotal = (total: bigint): Uint8Array =>
  encodeValue(Number.isSafeInteger(Number(total)) ? Number(total) : total);

const shown = (body: Uint8Array | null): BackupChange['before'] =>
  body && (body.length > VALUE_BYTES_MAX ? { valueBytes: body.length } : { value: decodeValue(body) });
