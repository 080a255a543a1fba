/**
 * A snapshot of the records under a prefix, as a tree that mirrors their paths. An update reads only the changed
 * records, and rebuilds only the containers above them.
 */
import { readStored } from '../../../crdts/errors/corruption.ts';
import { isPresent } from '../../../crdts/handles/host.ts';
import { valueOfFields } from '../../../crdts/lists/list-fields.ts';
import { endOfName, nameAt, parsePath, type Path, type TypeName, typeNameOf } from '../../../crdts/encoding/path.ts';
import type { Entry } from '../../../crdts/records/record.ts';
import { firstIndex } from '../../../crdts/ordered/search.ts';
import { Ledger, type LedgerSource } from '../../../crdts/stocks/stock-ledger.ts';
import { STOCK, stockPrefix } from '../../../crdts/stocks/stock-path.ts';
import { counterValue } from '../../../crdts/types/counter.ts';
import { registerValue } from '../../../crdts/types/register.ts';
import type { Value } from '../../../crdts/encoding/value.ts';
import { share } from './sharing.ts';

export type Records = readonly (readonly [Path, readonly Entry[]])[];

/** The data of one type under a key or field, or an element of a set. Immutable. */
export interface Branch {
  readonly path: Path;
  /** The key or field. Empty for an element. */
  readonly name: string;
  readonly type: TypeName;
  readonly value: Value;
  /** The fields of a map or the elements of a set, in path order. */
  readonly children: readonly Branch[];
}

export const NO_BRANCHES: readonly Branch[] = [];

/** What to apply: `records`, in path order. If `isWhole`, anything that they omit is gone. */
export interface Update {
  readonly records: Records;
  readonly isWhole: boolean;
  readonly nowMs: number;
  /** Has the whole ledger of each stock among the records. Default: the records. */
  readonly source?: LedgerSource;
}

/** All records of a stock start with this, and form one branch of their map. Its value is the amount. */
const STOCK_MARK = stockPrefix('');

/**
 * Returns the branches whose names start at offset `level` of their paths, after the update. Returns `old` itself if
 * nothing has changed. Throws `RecordDamaged`.
 */
export function patch(old: readonly Branch[], level: number, update: Update, isSet = false): readonly Branch[] {
  const { records, isWhole } = update;
  const parts: (readonly Branch[])[] = [];
  let current: Branch[] = [];
  let next = 0;
  let isChanged = false;
  const passTo = (index: number): void => {
    if (index === next) return;
    if (isWhole) isChanged = true;
    else parts.push(current, old.slice(next, index));
    if (!isWhole) current = [];
    next = index;
  };
  for (let from = 0, to = 0; from < records.length; from = to) {
    const [first] = records[from]!;
    const isStock = !isSet && level > 0 && first.startsWith(STOCK_MARK, level);
    const path = isSet ? first : first.slice(0, isStock ? level + STOCK_MARK.length : endOfName(first, level) + 1);
    do to++;
    while (!isSet && records[to]?.[0].startsWith(path) === true);
    passTo(old[next]?.path === path ? next : firstIndex(old.length, (i) => old[i]!.path >= path));
    const before = old[next]?.path === path ? old[next++] : undefined;
    const own = { ...update, records: records.slice(from, to) };
    const branch = readStored(first, () =>
      isSet ? elementOf(before, own) : (isStock ? stockOf : branchOf)(before, path, level, own),
    );
    if (branch !== undefined) current.push(branch);
    isChanged ||= branch !== before;
  }
  passTo(old.length);
  if (!isChanged) return old;
  parts.push(current);
  // `concat` copies whole blocks, but takes only so many arguments.
  return parts.length < 1_000 ? NO_BRANCHES.concat(...parts) : parts.flat();
}

function elementOf(before: Branch | undefined, { records, nowMs }: Update): Branch | undefined {
  const [path, entries] = records[0]!;
  if (!isPresent(path, entries, nowMs)) return undefined;
  if (before !== undefined) return before;
  const { type, element } = parsePath(path);
  return { path, name: '', type, value: share(undefined, element as Value), children: NO_BRANCHES };
}

function stockOf(before: Branch | undefined, path: Path, level: number, update: Update): Branch | undefined {
  const ledger = new Ledger(update.source ?? { scan: () => update.records }, path.slice(0, level));
  if (!ledger.exists) return undefined;
  const value = Number(ledger.amount);
  return before?.value === value ? before : { path, name: STOCK, type: 'counter', value, children: NO_BRANCHES };
}

function branchOf(before: Branch | undefined, path: Path, level: number, update: Update): Branch | undefined {
  const type = typeNameOf(path.charCodeAt(path.length - 1));
  let children = NO_BRANCHES;
  let value: Value | undefined;
  if (type === 'map' || type.startsWith('set')) {
    children = patch(before?.children ?? NO_BRANCHES, path.length, update, type !== 'map');
    if (children === before?.children) return before;
    if (children.length === 0) return undefined;
    const isStock = children.length === 1 && children[0]!.path === stockPrefix(path);
    value = isStock
      ? children[0]!.value
      : Object.freeze(type === 'map' ? valueOfFields(fieldsOf(children)) : children.map((child) => child.value));
  } else {
    value = share(before?.value, recordValue(path, type, update.records[0]![1], update.nowMs));
    if (value === undefined) return undefined;
    if (before !== undefined && Object.is(value, before.value)) return before;
  }
  return { path, name: before?.name ?? nameAt(path, level), type, value, children };
}

/** Names the fields as `MapHandle.toObject` does. */
function fieldsOf(children: readonly Branch[]): Map<string, Value> {
  const fields = new Map<string, Value>();
  for (const { name, type, value } of children) fields.set(fields.has(name) ? `${name} (${type})` : name, value);
  return fields;
}

/** Like `fieldsOf`, as an object. Each write to a live map builds one, and a `Map` in between would take most of that time. */
export function objectOfFields(children: readonly Branch[]): Record<string, Value> {
  // Without a prototype, `__proto__` is an ordinary name.
  const fields = Object.create(null) as Record<string, Value>;
  for (const { name, type, value } of children) fields[name in fields ? `${name} (${type})` : name] = value;
  return Object.setPrototypeOf(fields, Object.prototype) as typeof fields;
}

/** Returns the value of a register, counter or flag, or undefined if it is absent. */
function recordValue(path: Path, type: TypeName, entries: readonly Entry[], nowMs: number): Value | undefined {
  if (type === 'register') return registerValue(entries, nowMs);
  if (!isPresent(path, entries, nowMs)) return undefined;
  if (type !== 'counter') return true;
  const exact = counterValue(entries);
  return Number.isSafeInteger(Number(exact)) ? Number(exact) : exact;
}
