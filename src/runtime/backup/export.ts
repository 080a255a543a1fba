/**
 * Exports values as JSON Lines (docs/reference/FORMATS.md), to move data between clusters or to other databases. Unlike a
 * backup, an export omits deletes, clocks, and losing concurrent values other than files.
 * import-items.ts reads the same items.
 *
 *     {"key":"user:1","fields":["name"],"type":"register","value":"Ann"}
 *     {"key":"tags","type":"set","element":"red","expiresMs":1767225600000}
 *     {"key":"visits","type":"counter","value":12}
 *     {"key":"teapot","type":"stock","value":3}
 *
 * On a member, the contents of a file precede its description (file-items.ts).
 *
 * A store loads this file on first use, with a dynamic import.
 */
import { documentsAt } from '../../../crdts/documents/chunk-path.ts';
import { copyFilter, deadlineFinder, type Read } from '../../../crdts/deadlines/deadline.ts';
import { isDeadlinePath } from '../../../crdts/deadlines/deadline-path.ts';
import { Engine, isCorruptionError, PATHS_END } from '../../../crdts/engine/engine.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { isPresent } from '../../../crdts/handles/handles.ts';
import type { Host } from '../../../crdts/handles/host.ts';
import { endOfPrefix, keyRange, keysPrefix, parsePath, type Path } from '../../../crdts/encoding/path.ts';
import { type Entry, expiryOf, type StoredRecord } from '../../../crdts/records/record.ts';
import { Ledger, type LedgerSource } from '../../../crdts/stocks/stock-ledger.ts';
import { stockRecordAt } from '../../../crdts/stocks/stock-path.ts';
import { isStockFlag } from '../../../crdts/stocks/stock-records.ts';
import { counterValue } from '../../../crdts/types/counter.ts';
import { registerValue, rivals } from '../../../crdts/types/register.ts';
import type { Value } from '../../../crdts/encoding/value.ts';
import type { Snapshot } from '../../platform/storage/contract.ts';
import { bothOf } from '../../core/cluster/prefixes.ts';
import { nameOfCorrupt } from '../../core/inspect/names.ts';
import { readableRows } from '../../core/inspect/readable.ts';
import { PendingRemovals } from '../../core/replica/data/pending-removals.ts';
import { type ExportedItem, isFileItem } from '../../core/replica/data/exported-item.ts';
import { nextTurn } from '../node/turns.ts';

export type { ExportedItem };

/** Yields the contents of the file that `item` describes. Returns false if they are missing or corrupt. */
export type FileExporter = (
  engine: Engine,
  item: ExportedItem,
  signal: AbortSignal | undefined,
  isLoser?: boolean,
) => AsyncGenerator<ExportedItem, boolean>;

export interface Selection {
  readonly prefix?: string | undefined;
  /** Leaves out the keys that start with none of these. */
  readonly within?: readonly string[] | undefined;
  readonly files?: boolean | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** Records, and bytes of values, read before yielding to the event loop. A step takes about 2 ms. */
const STEP = 500;
const STEP_BYTES = 2 ** 20;

/** User keys sort after system keys. */
const FIRST_KEY: Path = '\x02';

/**
 * Yields the live items under the keys that start with `prefix`, in key order. If any record is corrupt, throws
 * `RecordDamaged` after yielding all other items. The error's facts give the number of corrupt records (`damaged`) and
 * some of their keys.
 */
export async function* exportedItems(
  snapshot: Snapshot,
  { prefix = '', within, files = true, signal }: Selection,
  contentsOf?: FileExporter,
  nowMs = Date.now(),
): AsyncGenerator<ExportedItem, void> {
  const engine = new Engine(snapshot);
  const removed = new PendingRemovals(engine);
  let count = 0;
  let bytes = 0;
  const corrupt: Path[] = [];
  const rows = rowsUnder(engine, bothOf([prefix], within ?? null) ?? [''], (path) => corrupt.push(path));
  const stocks = new Stocks({
    scan: (start, end) => Array.from(engine.records(start, end), ([path, row]) => [path, removed.shown(path, row)]),
  });
  const read: Read = (path) =>
    engine.mayHaveDeadlines ? removed.seen(path, engine.storedRecord(path)?.entries ?? []) : [];
  const isCopied = copyFilter(read, nowMs);
  const withDeadline = deadlineMarker(read, nowMs);
  for (const [path, { entries: stored }] of rows) {
    for (const each of valuesIn(path, removed.seen(path, stored), isCopied)) {
      if (isStockFlag(path)) {
        yield* stocks.itemsAt(path).map((item) => withDeadline(item, path));
        continue;
      }
      const item = withDeadline(itemAt(path, each, nowMs), path);
      const isWhole =
        !isFileItem(item) || (files && contentsOf !== undefined && (yield* contentsOf(engine, item, signal)));
      yield isWhole ? item : { ...item, lacksContents: true };
      if (!files || contentsOf === undefined || item.type !== 'register' || each.length === 1) continue;
      for (const loser of rivals(each, nowMs)
        .slice(1)
        .map((entry) => withDeadline(itemAt(path, [entry], nowMs), path)))
        if (isFileItem(loser) && !(yield* contentsOf(engine, loser, signal, true)))
          yield {
            ...loser,
            type: 'file-hashes',
            value: { ...(loser.value as object), isLoser: true },
            lacksContents: true,
          };
    }
    for (const { body } of stored) bytes += body.length;
    if (++count < STEP && bytes < STEP_BYTES) continue;
    count = bytes = 0;
    signal?.throwIfAborted();
    await nextTurn();
  }
  if (corrupt.length + stocks.corrupt.length > 0) throw incomplete(corrupt.length > 0 ? corrupt : stocks.corrupt);
}

/** Like `exportedItems`, for what a page shows, durable or not. A corrupt record throws before the first item. */
export function* shownItems(
  host: Pick<Host<unknown>, 'scan'>,
  { prefix = '', signal }: Selection,
): Generator<ExportedItem, void> {
  const nowMs = Date.now();
  const { start, end } = keyRange(prefix);
  const records = [...host.scan(start, end)];
  const stocks = new Stocks(host);
  const stockItems = new Map(
    records
      .filter(([path, entries]) => isStockFlag(path) && isPresent(path, entries, nowMs))
      .map(([path]) => [path, stocks.itemsAt(path)]),
  );
  if (stocks.corrupt.length > 0) throw incomplete(stocks.corrupt);
  const byPath = new Map(records);
  const read: Read = (path) => byPath.get(path) ?? [];
  const isCopied = copyFilter(read, nowMs);
  const withDeadline = deadlineMarker(read, nowMs);
  for (const [path, entries] of records)
    for (const each of valuesIn(path, entries, isCopied)) {
      signal?.throwIfAborted();
      for (const item of stockItems.get(path) ?? [itemAt(path, each, nowMs)])
        yield withDeadline(isFileItem(item) ? { ...item, lacksContents: true } : item, path);
    }
}

/** Makes one item of each stock, however many generations are open. Each open one has a flag (stock-path.ts). */
class Stocks {
  /** The flags of the stocks whose amounts cannot be read. */
  readonly corrupt: Path[] = [];
  readonly #source: LedgerSource;
  #lastMap: Path = '';

  constructor(source: LedgerSource) {
    this.#source = source;
  }

  /** Call with the flag of each open generation, in path order. */
  itemsAt(flag: Path): ExportedItem[] {
    const map = stockRecordAt(flag)?.map as Path;
    if (map === this.#lastMap) return [];
    this.#lastMap = map;
    const { key, fields } = parsePath(flag);
    try {
      const { amount, allowsShortfall, shortfall } = new Ledger(this.#source, map);
      const place = { key, ...(fields.length > 1 && { fields: fields.slice(0, -1) }) };
      const short = {
        ...(allowsShortfall && { allowsShortfall }),
        ...(shortfall > 0n && { shortfall: Number(shortfall) }),
      };
      return [{ ...place, type: 'stock', value: plain(amount), ...short }];
    } catch (error) {
      if (!isCorruptionError(error)) throw error;
      this.corrupt.push(flag);
      return [];
    }
  }
}

/** Every chunk of a document is exported, even if several share one record. */
const valuesIn = (
  path: Path,
  entries: readonly Entry[],
  isCopied: ReturnType<typeof copyFilter>,
): (readonly Entry[])[] =>
  (documentsAt(path) === null ? [entries] : entries.map((entry) => [entry])).filter((each) => isCopied(path, each));

/** Returns a function that adds `keyExpiresMs` to the item of a path. */
function deadlineMarker(read: Read, nowMs: number): (item: ExportedItem, path: Path) => ExportedItem {
  const deadlineAt = deadlineFinder(read);
  return (item, path) => {
    const keyExpiresMs = deadlineAt(path)?.atMs ?? 0;
    return keyExpiresMs > nowMs && !isDeadlinePath(path) ? { ...item, keyExpiresMs } : item;
  };
}

/** No prefix may contain another. */
function* rowsUnder(
  engine: Engine,
  prefixes: readonly string[],
  corrupt: (path: Path) => void,
): Generator<readonly [Path, StoredRecord]> {
  for (const start of prefixes.map(keysPrefix).sort())
    yield* readableRows(engine, { start: start || FIRST_KEY, end: start ? endOfPrefix(start) : PATHS_END, corrupt });
}

/** The maximum number of keys listed in an error. */
const KEYS_NAMED = 20;

function incomplete(corrupt: readonly Path[]): HearsayError {
  const keys = [...new Set(corrupt.slice(0, KEYS_NAMED).map((path) => nameOfCorrupt(path)))];
  const count = corrupt.length;
  const text =
    `The export lacks ${count} corrupt ${count === 1 ? 'record' : 'records'}. ` +
    'With a member connected, run "hearsay verify --repair" to fetch the missing data.';
  return new HearsayError('RecordDamaged', text, { damaged: count, keys });
}

function itemAt(path: Path, entries: readonly Entry[], nowMs: number): ExportedItem {
  const { key, fields, type, element } = parsePath(path);
  const expires = expiryOf(entries);
  return {
    key,
    ...(fields.length > 0 && { fields }),
    type,
    ...(element !== undefined && { element }),
    ...(type === 'register' && { value: registerValue(entries, nowMs) ?? null }),
    ...(type === 'counter' && { value: plain(counterValue(entries)) }),
    ...(expires !== 0 && { expiresMs: expires }),
  };
}

const plain = (exact: bigint): Value => (Number.isSafeInteger(Number(exact)) ? Number(exact) : exact);
