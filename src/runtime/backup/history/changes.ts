/**
 * Lists the records whose values differ between a backup and the present. It compares contents, because clocks no longer
 * show a delete once its tombstone is collected.
 */
import type { Engine } from '../../../../crdts/engine.ts';
import { HearsayError } from '../../../../crdts/error.ts';
import { isPresent } from '../../../../crdts/host.ts';
import { keyRange, type Path, parsePath, typeOf } from '../../../../crdts/path.ts';
import { Ledger } from '../../../../crdts/stock-ledger.ts';
import { stockRecordAt } from '../../../../crdts/stock-path.ts';
import { counterValue } from '../../../../crdts/types/counter.ts';
import { decodeValue, encodeValue, rivals } from '../../../../crdts/types/register.ts';
import type { RecordReader } from '../../files/stored-contents.ts';
import type { BackupChange, BackupChanges } from './contract.ts';
import { recordsOf } from './missing.ts';

/** The records of each side that one page compares. A page may have no items and still not be the last. */
const PAGE_RECORDS = 1_000;
const VALUE_BYTES_MAX = 1_024;

/** Throws `InvalidCursor`. */
export function changesBetween(backup: Engine, live: Engine, prefix: string, after: string | undefined): BackupChanges {
  const { start, end } = keyRange(prefix);
  const from = after === undefined ? start : Buffer.from(after, 'base64url').toString('latin1');
  if (!from.startsWith(start)) throw new HearsayError('InvalidCursor', 'The cursor is not of this prefix.');
  const [old, current] = [recordsOf(backup), recordsOf(live)];
  const paths = [...new Set([...pathsIn(old, from, end), ...pathsIn(current, from, end)])].sort();
  const items = paths.slice(0, PAGE_RECORDS).flatMap((path): BackupChange[] => {
    const [before, now] = [encoded(path, old), encoded(path, current)];
    if (before === null ? now === null : now !== null && Buffer.compare(before, now) === 0) return [];
    const place = parsePath(path);
    // A stock's flag stands for its amount.
    const asStock = stockRecordAt(path) && { fields: place.fields.slice(0, -1), type: 'stock' };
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

function encoded(path: Path, records: RecordReader): Uint8Array | null {
  const entries = records.entries(path);
  if (!isPresent(path, entries, Date.now())) return null;
  const type = typeOf(path);
  if (type === 'register') return Uint8Array.from(rivals(entries, 0)[0]?.body ?? []);
  const stock = stockRecordAt(path);
  if (type !== 'counter' && stock === null) return encodeValue(true);
  const total = stock === null ? counterValue(entries) : new Ledger(records, stock.map).amount;
  return encodeValue(Number.isSafeInteger(Number(total)) ? Number(total) : total);
}

const shown = (body: Uint8Array | null): BackupChange['before'] =>
  body && (body.length > VALUE_BYTES_MAX ? { valueBytes: body.length } : { value: decodeValue(body) });
