/**
 * Values out and in, as lines of JSON that people and other programs understand (docs/guides/BACKUP.md): for moving data between
 * clusters, and to and from other stores. What a backup keeps and this does not: deletes, concurrent values that lost, clocks.
 *
 *     {"key":"user:1","fields":["name"],"type":"register","value":"Ann"}
 *     {"key":"tags","type":"set","element":"red","expiresMs":1767225600000}
 *     {"key":"visits","type":"counter","value":12}
 *
 * Importing makes things be as the lines say, by ordinary new writes: what is so already is left alone, so that an import that
 * broke off may be begun again, and a counter is brought to its value rather than raised by it. A document keeps what it has besides.
 */
import { toByteString } from '../../crdts/bytes.ts';
import { documentsAt } from '../../crdts/chunk-path.ts';
import { readStored } from '../../crdts/corruption.ts';
import { Engine, PATHS_END } from '../../crdts/engine.ts';
import { HearsayError } from '../../crdts/error.ts';
import { type Host, isPresent } from '../../crdts/handles.ts';
import {
  elementPath,
  endOfPrefix,
  keysPrefix,
  type Path,
  parsePath,
  type ParsedPath,
  TYPE_BYTES,
  typed,
} from '../../crdts/path.ts';
import { type Entry, expiryOf, liveEntries } from '../../crdts/record.ts';
import { replaceChunks } from '../../crdts/types/chunks.ts';
import { addToCounter, counterValue } from '../../crdts/types/counter.ts';
import { byPrecedence, encodeValue, overwrite, registerValue } from '../../crdts/types/register.ts';
import { isOn, turnOn } from '../../crdts/types/toggle.ts';
import type { Value } from '../../crdts/value.ts';
import type { Snapshot } from '../storage/contract.ts';
import { nameOfCorrupt, prefixOf } from '../inspect/place.ts';
import { readableRows } from '../inspect/readable.ts';
import { RemovalNotes } from '../replica/removal-notes.ts';
import { nextTurn } from '../node/turns.ts';

/** One thing: a register, counter or flag, or one element of a set. */
export interface ExportedItem {
  readonly key: string;
  /** The way through maps. */
  readonly fields?: readonly string[] | undefined;
  readonly type: ParsedPath['type'];
  /** Of a set. */
  readonly element?: Value | undefined;
  /** Of a register its value, of a counter its sum; a flag and an element are there or not. */
  readonly value?: Value | undefined;
  /** The wall time at which its time to live ends. */
  readonly expiresMs?: number | undefined;
}

export interface ImportResult {
  readonly written: number;
  /** They were so already. */
  readonly unchanged: number;
  /** Their time to live is over. */
  readonly expired: number;
}

/** Records, and bytes of their values, that are read before others have their turn: about 2 ms. */
const STEP = 500;
const STEP_BYTES = 2 ** 20;

/** Users' keys come behind those of the store itself. */
const FIRST_KEY: Path = '\x02';

/**
 * What lives under the keys that begin with `prefix`, in the order of keys. Throws `RecordDamaged` at the end, when all else was given, where
 * there was something that the disk has damaged: the facts have how many records (`damaged`), and of some of them the keys.
 */
export async function* exportedItems(
  snapshot: Snapshot,
  prefix: string,
  signal: AbortSignal | undefined,
): AsyncGenerator<ExportedItem, void> {
  const engine = new Engine(snapshot);
  const removed = new RemovalNotes(engine);
  const start = keysPrefix(prefix);
  const range: [Path, Path] = prefix === '' ? [FIRST_KEY, PATHS_END] : [start, endOfPrefix(start)];
  const nowMs = Date.now();
  let count = 0;
  let bytes = 0;
  const corrupt: Path[] = [];
  const rows = readableRows(engine, { start: range[0], end: range[1], corrupt: (path) => corrupt.push(path) });
  for (const [path, { entries: stored }] of rows) {
    const entries = removed.seen(path, stored);
    // Of a document every chunk counts, also where several came to lie in one record.
    const values = documentsAt(path) === null ? [entries] : entries.map((entry) => [entry]);
    for (const each of values) if (isPresent(path, each, nowMs)) yield itemAt(path, each, nowMs);
    for (const { body } of stored) bytes += body.length;
    if (++count < STEP && bytes < STEP_BYTES) continue;
    count = bytes = 0;
    signal?.throwIfAborted();
    await nextTurn();
  }
  if (corrupt.length > 0) throw incomplete(corrupt);
}

/** Keys that an error names. */
const KEYS_NAMED = 20;

function incomplete(corrupt: readonly Path[]): HearsayError {
  const keys = [...new Set(corrupt.slice(0, KEYS_NAMED).map((path) => nameOfCorrupt(path)))];
  const count = corrupt.length;
  const text =
    `${count} ${count === 1 ? 'record is' : 'records are'} missing, since the disk has damaged ${count === 1 ? 'it' : 'them'}: ` +
    'with a member connected, "hearsay verify --repair" has it send them again';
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

/**
 * Writes what is not so yet, through `host`, inside a batch of its own, so that an item sees those before it. Throws `InvalidItem` for what no
 * item can be, and what writes throw.
 */
export function importItems(host: Host<unknown>, items: readonly ExportedItem[]): ImportResult {
  const result = { written: 0, unchanged: 0, expired: 0 };
  for (const item of items) result[importItem(host, item)]++;
  return result;
}

function importItem(host: Host<unknown>, item: ExportedItem): keyof ImportResult {
  const { type, value, expiresMs = 0 } = item;
  if (!Number.isSafeInteger(expiresMs) || expiresMs < 0) throw invalid(item, 'expiresMs is a wall time in ms');
  const nowMs = host.nowMs();
  if (expiresMs !== 0 && expiresMs <= nowMs) return 'expired';
  const path = pathOf(item);
  const entries = host.entries(path);
  const isSame = isPresent(path, entries, nowMs) && expiryOf(entries) === expiresMs;
  switch (type) {
    case 'register': {
      if (value === undefined) throw invalid(item, 'a register has a value');
      const body = encodeValue(value);
      // By its bytes: what the disk has damaged may not be read.
      const isValue = (entry: Entry): boolean => toByteString(entry.body) === toByteString(body);
      const live = liveEntries(entries, nowMs).toSorted(byPrecedence);
      // A document has what is imported, and keeps what it has.
      const isDocument = documentsAt(path) !== null;
      if (isDocument ? live.some(isValue) : isSame && isValue(live[0] as Entry)) return 'unchanged';
      host.write([isDocument ? replaceChunks(path, new Set(), body) : overwrite(path, body, expiresMs)]);
      return 'written';
    }
    case 'counter': {
      if (typeof value !== 'bigint' && !(typeof value === 'number' && Number.isInteger(value)))
        throw invalid(item, 'a counter has a whole number for a value');
      if (expiresMs !== 0) throw invalid(item, 'a counter has no time to live');
      const lacking = BigInt(value) - readStored(path, () => counterValue(entries));
      if (lacking === 0n && isSame) return 'unchanged';
      host.write(additionsOf(lacking).map((amount) => addToCounter(path, amount)));
      return 'written';
    }
    case 'flag':
    case 'flag-disable-wins':
    case 'set':
    case 'set-remove-wins':
      if (value === false) throw invalid(item, 'what is off, or not in a set, is in no export');
      if (value !== undefined && value !== true)
        throw invalid(item, 'what is on, or in a set, has no other value than true');
      if (isSame && isOn(entries, nowMs)) return 'unchanged';
      host.write([turnOn(path, expiresMs)]);
      return 'written';
  }
}

/**
 * Additions that bring one counter to its value. Each rewrites the record, which has those before it: so many take some milliseconds, and an import,
 * which anybody may send who may write, has many counters.
 */
const ADDITIONS_MAX = 33;
const AMOUNT_MAX = BigInt(Number.MAX_SAFE_INTEGER);

/** What makes up `sum`, in amounts that a counter adds. Throws `InvalidAmount` where that are too many. */
function additionsOf(sum: bigint): number[] {
  const count = (sum < 0n ? -sum : sum) / AMOUNT_MAX;
  if (count >= ADDITIONS_MAX)
    throw new HearsayError(
      'InvalidAmount',
      'an import changes a counter by 2^58 at most: this one is further from its value',
    );
  const whole = sum < 0n ? -Number.MAX_SAFE_INTEGER : Number.MAX_SAFE_INTEGER;
  const rest = Number(sum % AMOUNT_MAX);
  // Also nothing is added to one that stands at 0: else it would not be there.
  return [...Array.from({ length: Number(count) }, () => whole), ...(rest === 0 && count > 0n ? [] : [rest])];
}

function pathOf(item: ExportedItem): Path {
  const { key, fields = [], type, element } = item;
  if (!Object.hasOwn(TYPE_BYTES, type) || (type as string) === 'map') throw invalid(item, 'there is no such type');
  const path = typed(prefixOf(key, fields), type);
  if (type !== 'set' && type !== 'set-remove-wins') return path;
  if (element === undefined) throw invalid(item, 'an item of a set has an element');
  return elementPath(path, element);
}

function invalid({ key }: ExportedItem, why: string): HearsayError {
  return new HearsayError('InvalidItem', `this is no item of an export: ${why}`, { key });
}
