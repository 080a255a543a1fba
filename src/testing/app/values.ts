/** What a record reads as, in a form that can be compared and printed. */
import { createHash } from 'node:crypto';
import { inspect } from 'node:util';
import { documentsAt } from '../../../crdts/documents/chunk-path.ts';
import { keyRange, parsePath, type Path, typeOf } from '../../../crdts/encoding/path.ts';
import { type Entry, liveEntries } from '../../../crdts/records/record.ts';
import { isTransfer, placeOfStock, stockRecordAt } from '../../../crdts/stocks/stock-path.ts';
import { counterValue } from '../../../crdts/types/counter.ts';
import { byPrecedence, decodeValue } from '../../../crdts/types/register.ts';
import { isOn } from '../../../crdts/types/toggle.ts';
import { hostOf } from '../../../crdts/handles/host-owner.ts';
import type { Handles } from '../../../crdts/handles/handles.ts';

/** Also stands for a counter at 0, and for a flag or element that is off. */
export const NOTHING = 'nothing';

/** A longer value is cut, and ends with a hash. */
const TEXT_CHARS_MAX = 48;

export const isCounter = (path: Path): boolean => typeOf(path) === 'counter';
export const isDocument = (path: Path): boolean => documentsAt(path) !== null;

/**
 * Whether the path is a counter in the ledger of a stock (crdts/stocks/stock-path.ts) that moves a share to another
 * shareholder. Those from a shareholder to itself move nothing: they record that a user has allowed a shortfall, or has
 * reported a take that had already happened.
 */
export function isShareMove(path: Path): boolean {
  const line = stockRecordAt(path)?.line;
  return Boolean(line && isTransfer(line) && line.other !== line.writer);
}

/** Returns how the amount of a stock changes if the record at `path` grows by `growth`. */
export function stockChangeOf(path: Path, growth: number): number {
  const sign = stockRecordAt(path)?.line?.sign;
  return sign === '+' ? growth : sign === '-' ? -growth : 0;
}

export const textOfSum = (sum: bigint): string => (sum === 0n ? NOTHING : String(sum));

/** Values are equal if their texts are. An expired value reads as `NOTHING`. */
export function shown(path: Path, entries: readonly Entry[]): string {
  if (isCounter(path)) return textOfSum(counterValue(entries));
  const [winner] = liveEntries(entries, Date.now()).toSorted(byPrecedence);
  if (winner === undefined) return NOTHING;
  if (typeOf(path) !== 'register' || parsePath(path).element !== undefined)
    return isOn(entries, Date.now()) ? 'true' : NOTHING;
  return textOfBody(winner.body);
}

const texts = new WeakMap<Uint8Array, string>();

export function textOfBody(body: Uint8Array): string {
  let text = texts.get(body) ?? printed(decodeValue(body));
  if (text.length > TEXT_CHARS_MAX && !texts.has(body))
    text = `${text.slice(0, TEXT_CHARS_MAX / 2)}… #${createHash('sha256').update(body).digest('hex').slice(0, 8)}`;
  texts.set(body, text);
  return text;
}

export const printed = (value: unknown): string =>
  inspect(value, { breakLength: Infinity, depth: TEXT_CHARS_MAX, compact: true });

/** Such as `todos/7.tags['red']`. */
export function nameOf(path: Path): string {
  const { key, fields, element } = parsePath(path);
  if (isDocument(path)) return `the document ${key}`;
  return [key, ...fields].join('.') + (element === undefined ? '' : `[${printed(element)}]`);
}

export function nameOfStock(map: Path): string {
  const { key, fields } = placeOfStock(map);
  return [key, ...fields].join('.');
}

/** Returns what each record of a store or space reads as. Those that read as `NOTHING` are left out. */
export function dataOf(store: Handles<unknown>): Map<Path, string> {
  const { start, end } = keyRange('');
  const data = new Map<Path, string>();
  for (const [path, entries] of hostOf(store).scan(start, end)) {
    const text = shown(path, entries);
    if (text !== NOTHING) data.set(path, text);
  }
  return data;
}
