/**
 * Builds and recognises the paths of a stock (stock-ledger.ts). The key or field that holds a stock is a map.
 * In the notation of path.ts, with the shareholders A and B:
 *
 *     text(teapot) m text(~stock:1) f         generation 1 is open. A stock exists while it has an open generation.
 *     text(teapot) m text(~stock:1:A+) c      what A has added
 *     text(teapot) m text(~stock:1:A+B) c     what A has added to B's share
 *     text(teapot) m text(~stock:1:A-) c      what A has taken
 *     text(teapot) m text(~stock:1:A>B) c     what A has given to B
 *     text(teapot) m text(~stock:1:A<B) c     what A has reclaimed from B, which was lost
 *     text(teapot) m text(~stock:1:A!B) c     what A has paid of B's overdraft
 *     text(teapot) m text(~stock:1:A<A) c     A has allowed takes that have already happened
 *     text(teapot) m text(~stock:1:A>A) c     how much of what A has taken had already happened
 *
 * The last two change no amount and no share.
 *
 * The counters are the *ledger*. Each only grows, and only the shareholder that it names first writes it.
 * These paths are stored and replicated, so their format must not change.
 */
import { fieldPrefix, parsePath, type Path, typed } from '../encoding/path.ts';

/** Prefix of every field name of a stock. */
const FIELDS = '~stock:';

/** The same prefix as it appears in a path, after the text tag. */
const MARK = `0${FIELDS}`;

/** The field under which a whole map shows the amount of its stock, if it has other fields too. */
export const STOCK = '~stock';

export const GENERATION_MAX = 999_999_999;

const OPEN = /^([1-9]\d{0,8})\0f$/;
const LINE = /^([1-9]\d{0,8}):([0-9a-f]{1,32})(?:([+-])|([+<>!])([0-9a-f]{1,32}))\0c$/;

/** Names one counter of a ledger. */
export interface Line {
  readonly generation: number;
  readonly writer: string;
  readonly sign: '+' | '-' | '>' | '<' | '!';
  /** Empty for `-`, and for a `+` to the writer's own share. */
  readonly other: string;
}

/** Whether this can name a shareholder: 1 to 32 hexadecimal digits in lower case, such as a node id. */
export const isShareholder = (id: unknown): id is string => typeof id === 'string' && /^[0-9a-f]{1,32}$/.test(id);

/**
 * The length of the id of a *carrier*: a shareholder that holds an amount while it moves to another space
 * (src/runtime/moves/stocks.ts). Only the length tells a stored carrier from a node, whose id has 32 digits.
 */
export const CARRIER_DIGITS = 24;

export const isCarrier = (shareholder: string): boolean => shareholder.length === CARRIER_DIGITS;

export const isStockField = (name: string): boolean => name.startsWith(FIELDS);

/** Returns the prefix of all records of the stock in the map at `map`. */
export const stockPrefix = (map: Path): Path => map + MARK;

export const openPath = (map: Path, generation: number): Path => typed(fieldPrefix(map, FIELDS + generation), 'flag');

export const linePath = (map: Path, { generation, writer, sign, other }: Line): Path =>
  typed(fieldPrefix(map, `${FIELDS}${generation}:${writer}${sign}${other}`), 'counter');

/** A record of a stock: a line of its ledger, or else the flag of a generation. */
export interface StockRecord {
  /** The path of the map that holds the stock. */
  readonly map: Path;
  readonly generation: number;
  readonly line: Line | null;
}

/** Returns null for any other path. That is quick, because it runs for every counter in a scan. */
export function stockRecordAt(path: Path): StockRecord | null {
  // Every change of a record comes here, and the search for the first character of `FIELDS` is quick.
  if (!path.includes('~')) return null;
  const start = path.lastIndexOf('\0', path.length - 3) + 2;
  if (start === 1 || path[start - 1] !== 'm' || !path.startsWith(MARK, start)) return null;
  const [map, rest] = [path.slice(0, start), path.slice(start + MARK.length)];
  const [, opened] = OPEN.exec(rest) ?? [];
  if (opened !== undefined) return { map, generation: Number(opened), line: null };
  const [, digits, writer, own, shared, other = ''] = LINE.exec(rest) ?? [];
  if (writer === undefined) return null;
  const generation = Number(digits);
  return { map, generation, line: { generation, writer, sign: (own ?? shared) as Line['sign'], other } };
}

export const isLedgerPath = (path: Path): boolean => Boolean(stockRecordAt(path)?.line);

/** Whether the line leaves the amount as it is: it moves a share, or is from a shareholder to itself. */
export const isTransfer = ({ sign }: Pick<Line, 'sign'>): boolean => sign !== '+' && sign !== '-';

export const isAllowance = ({ writer, sign, other }: Line): boolean => sign === '<' && other === writer;

export const isHappened = ({ writer, sign, other }: Line): boolean => sign === '>' && other === writer;

export function isAllowancePath(path: Path): boolean {
  const line = stockRecordAt(path)?.line;
  return Boolean(line && isAllowance(line));
}

export function isTransferPath(path: Path): boolean {
  const line = stockRecordAt(path)?.line;
  return Boolean(line && isTransfer(line));
}

/** Returns the key and the fields that lead to the stock in the map at `map`. Throws `Malformed`. */
export function placeOfStock(map: Path): { key: string; fields: readonly string[] } {
  const { key, fields } = parsePath(`${map}0\0f`);
  return { key, fields: fields.slice(0, -1) };
}

/** Whether this is the path of a map. */
export function isStockPlace(map: Path): boolean {
  try {
    return map.endsWith('\0m') && placeOfStock(map).key !== undefined;
  } catch {
    return false;
  }
}
