/**
 * One step of an undo history: what a write or batch changed, and the edits that revert it.
 *
 * Records are reverted one by one, each unless its trace is broken (undo-trace.ts). A row of a collection and an item
 * of a list are *units*, which must not end up half there:
 *
 *     the step edited a unit that has been deleted since        the unit stays deleted
 *     the step created a unit that others have changed since    the unit stays as it is
 *     the step deleted a row                                    the row returns whole, unless it exists again
 *
 * Others also change a row by adding a key under its own, such as an attachment in `tasks/7/files/`.
 *
 * The description of a file is no value to a step. It reads as absent, and undo-files.ts brings the file back.
 */
import { isPresent, removalOf } from '../../../crdts/host.ts';
import { AT, ITEM, TO } from '../../../crdts/list-fields.ts';
import {
  endOfName,
  endOfPrefix,
  fieldPrefix,
  keysPrefix,
  nameAt,
  type Path,
  typed,
  typeOf,
} from '../../../crdts/path.ts';
import { isPosition } from '../../../crdts/positions.ts';
import { type Entry, liveEntries } from '../../../crdts/record.ts';
import type { Edit } from '../../../crdts/records.ts';
import { addToCounter, counterValue } from '../../../crdts/types/counter.ts';
import { decodeValue, overwrite, registerValue } from '../../../crdts/types/register.ts';
import { turnOn } from '../../../crdts/types/toggle.ts';
import { rowAt } from './row-keys.ts';
import { hostOf, type Source } from './source.ts';
import { type FileChange } from './undo-files.ts';
import { type Change, isSame, type Trace, unexpired, valueIn, visible, winnerOf } from './undo-trace.ts';

const registerIn = (map: Path, name: string): Path => typed(fieldPrefix(map, name), 'register');
const mapIn = (map: Path, name: string): Path => typed(fieldPrefix(map, name), 'map');

/** The prefix of the keys under a row's own. */
const prefixUnder = (row: Path): Path => keysPrefix(`${nameAt(row, 0)}/`);

const ID = registerIn('', 'id');
const EDITED = typed(fieldPrefix('', '~edited'), 'flag');

/** The approximate memory of a change and its trace, without the path and the values. */
const CHANGE_BYTES = 300;
/** The approximate memory of a key and two descriptions. */
const FILE_CHANGE_BYTES = 1_000;

interface Unit {
  readonly isRow: boolean;
  /** For a row that the step created: the other records that were under its key at that time. */
  pathsUnder?: ReadonlySet<Path>;
  existedBefore: boolean;
  readonly existedAfter: boolean;
  /** For a list item: the register that holds its position once it is moved, and its value after the step. */
  readonly move: { readonly path: Path; readonly value: Entry | undefined } | undefined;
  readonly changes: Change[];
}

/** One record of a local write. */
export interface Written {
  readonly path: Path;
  readonly trace: Trace;
  readonly before: readonly Entry[];
  readonly after: readonly Entry[];
}

/**
 * What an accepted undo or redo does to counters. The `inverse` of an accepted write cancels it, and a `surplus` one must
 * change nothing. One that reverts a surplus write is the `first` in its direction, and stays as it is.
 */
export type Role = 'inverse' | 'surplus' | 'first';

const isCounter = (path: Path): boolean => typeOf(path) === 'counter';

/** Whether the record differs between the two entries of a change. */
const differs = ({ path, before, amount }: Change, after: Entry | undefined): boolean =>
  isCounter(path) ? amount !== 0n || !before !== !after : !isSame(before, after);

const isEffective = (change: Change): boolean => differs(change, change.final);

const bytesOf = (changes: readonly Change[]): number =>
  changes.reduce(
    (sum, { path, replaced, after }) =>
      sum + CHANGE_BYTES + path.length + (replaced?.body.length ?? 0) + (after?.body.length ?? 0),
    0,
  );

const isBoolean = ({ body }: Entry): boolean => body.length === 1 && typeof decodeValue(body) === 'boolean';

/** Returns true for the flag that marks a row as edited. It is bookkeeping, and is never reverted. */
export const isEditedFlag = (source: Source, path: Path): boolean =>
  path.endsWith(EDITED) && rowAt(source, path) === path.slice(0, -EDITED.length);

/** Yields each map that encloses `path`, outermost first, with the name of the field that leads to `path`. */
function* fieldsOf(path: Path): Generator<readonly [map: Path, field: string]> {
  for (let end = endOfName(path, 0); path[end] === 'm'; end = endOfName(path, end + 1))
    yield [path.slice(0, end + 1), nameAt(path, end + 1)];
}

/** Says which list, if any, keeps its moves in the record at `path` (crdts/list.ts). */
function moveAt(path: Path): { readonly list: Path; readonly kind: string; readonly name: string } | undefined {
  const [outer, inner] = [...fieldsOf(path)].slice(-2);
  if (outer === undefined || inner === undefined || (outer[1] !== TO && outer[1] !== AT)) return undefined;
  return typeOf(path) === 'register' ? { list: outer[0], kind: outer[1], name: inner[1] } : undefined;
}

export class Step {
  /** Includes the writes of an equal value. They become changes if the value that they repeat is refused. */
  readonly changes: Change[] = [];
  readonly files: readonly FileChange[];
  /** The approximate memory of the step. */
  readonly byteCount: number;
  readonly #source: Source;
  /** By path prefix. An enclosing unit comes before those inside it. */
  readonly #units = new Map<Path, Unit>();

  /** Call right after the write. */
  constructor(source: Source, records: readonly Written[], files: readonly FileChange[], nowMs: number) {
    this.#source = source;
    this.files = files;
    const earlier = new Map(records.map(({ path, before }) => [path, before]));
    for (const { path, trace, before, after } of records) {
      const units = this.#unitsOf(path, earlier, nowMs);
      // The leftovers of a deleted row are never restored, whether the write removed them or reused the row's id.
      if (units.some(({ isRow, existedBefore, existedAfter }) => isRow && !existedBefore && !existedAfter)) continue;
      const was = units.some(({ existedBefore, existedAfter }) => !existedBefore && existedAfter) ? [] : before;
      const [from, to] = [valueIn(path, was, nowMs), valueIn(path, after, nowMs)];
      const change: Change = {
        path,
        trace,
        number: trace.writeCount,
        turnNumber: 0,
        atMs: nowMs,
        replaced: from ?? winnerOf(before, nowMs),
        seen: from,
        before: from,
        after: to,
        final: to,
        amount: isCounter(path) ? counterValue(after) - counterValue(was) : 0n,
        isTyping: typeOf(path) === 'register' && from !== undefined && to !== undefined && !isBoolean(to),
        isInverse: false,
        isRefused: false,
      };
      this.changes.push(change);
      for (const { changes } of units) changes.push(change);
    }
    this.byteCount = bytesOf(this.changes) + files.length * FILE_CHANGE_BYTES;
  }

  /** True if there is nothing to revert. */
  get isEmpty(): boolean {
    return this.files.length === 0 && !this.changes.some(isEffective);
  }

  /** Whether reverting the step fits a batch with these limits. */
  fits(operationsMax: number, bytesMax: number): boolean {
    const changes = this.changes.filter(isEffective);
    const rowCount = [...this.#units.values()].filter(({ isRow }) => isRow).length;
    return changes.length + this.files.length + rowCount <= operationsMax && bytesOf(changes) <= bytesMax;
  }

  /** Returns true if `next` only types on in the registers that this step has changed. */
  isContinuedBy(next: Step): boolean {
    const traces = new Set(this.changes.filter((each) => differs(each, each.after)).map(({ trace }) => trace));
    const typed = next.changes.filter(isEffective);
    return (
      this.files.length + next.files.length === 0 &&
      typed.length === traces.size &&
      typed.every(({ trace, isTyping }) => isTyping && traces.has(trace))
    );
  }

  /** Makes this step end where `last` does. With `isSettled`, no refusal will take that back. */
  extendTo(last: Step, isSettled = false): void {
    const ends = new Map(last.changes.map(({ trace, after }) => [trace, after]));
    for (const change of this.changes) {
      if (ends.has(change.trace)) change[isSettled ? 'after' : 'final'] = ends.get(change.trace);
    }
  }

  /** Notes that the store takes back what this step has added to counters. */
  discountAdditions(): void {
    for (const change of this.changes.filter(({ after }) => after !== undefined)) {
      change.trace.discount(change);
      change.amount = 0n;
    }
  }

  /**
   * This step has reverted `earlier`, perhaps before a refusal was known. Returns the edits that make up the difference
   * to what it would do now, and takes them as written.
   */
  repairs(earlier: Step, role: Role, nowMs: number): Edit[] {
    const host = hostOf(this.#source.store);
    const own = new Map(this.changes.map((change) => [change.trace, change]));
    const removed = new Set([...this.#units.values()].flatMap((unit) => (unit.existedAfter ? [] : unit.changes)));
    const edits: Edit[] = [];
    for (const change of earlier.changes) {
      const { path, trace, seen, before } = change;
      const inverse = own.get(trace);
      const isIntact = (): boolean => trace.check(host.entries(path), nowMs);
      if (isCounter(path)) {
        // A removal also takes what a refusal has brought back. That returns, unless its row or item has gone too.
        if (role === 'first' || inverse === undefined || (inverse.after === undefined && removed.has(inverse)))
          continue;
        const excess = inverse.amount + (role === 'surplus' ? 0n : change.amount);
        inverse.amount -= excess;
        if (excess === 0n || trace.discount(inverse, excess)) continue;
        if (isIntact() && inverse.number > trace.voidCount) edits.push(...additions(path, -excess));
      } else if (!isSame(before, seen) && isSame((inverse ?? change).after, seen)) {
        // The step has brought back a refused value, or has left one in place.
        const last = inverse ?? change;
        const [next] = trace.after(last);
        if (inverse !== undefined) inverse.after = inverse.final = before;
        for (const later of trace.changes) {
          if (later.number > last.number && isSame(later.before, seen)) later.before = before;
          if (later === next) break;
        }
        if (next === undefined && isIntact() && isSame(valueIn(path, host.entries(path), nowMs), seen))
          edits.push(before === undefined ? removalOf(path) : overwrite(path, before.body, before.expires));
      }
    }
    return edits;
  }

  #unitsOf(path: Path, earlier: ReadonlyMap<Path, readonly Entry[]>, nowMs: number): Unit[] {
    const row = rowAt(this.#source, path);
    const found: [prefix: Path, move: Path | undefined][] = row === undefined ? [] : [[row, undefined]];
    for (const [map, field] of fieldsOf(path)) {
      if (field.startsWith(ITEM) && isPosition(field.slice(1)))
        found.push([fieldPrefix(map, field), registerIn(mapIn(map, TO), field.slice(1))]);
    }
    return found.map(([prefix, move]) => {
      const isRow = move === undefined;
      const unit = this.#units.get(prefix) ?? {
        isRow,
        existedBefore: this.#exists(prefix, isRow, nowMs, earlier),
        existedAfter: this.#exists(prefix, isRow, nowMs),
        move: isRow ? undefined : { path: move, value: this.#stored(move, nowMs) },
        changes: [],
      };
      if (isRow && !unit.existedBefore && unit.existedAfter)
        unit.pathsUnder ??= new Set(
          Array.from(this.#recordsUnder(prefix, nowMs), ([each]) => each).filter((each) => !earlier.has(each)),
        );
      this.#units.set(prefix, unit);
      return unit;
    });
  }

  /** `earlier` overrides the records of the store. */
  #exists(prefix: Path, isRow: boolean, nowMs: number, earlier?: ReadonlyMap<Path, readonly Entry[]>): boolean {
    const host = hostOf(this.#source.store);
    const start = isRow ? prefix + ID : prefix;
    for (const [path, entries] of host.scan(start, endOfPrefix(start)))
      if (isPresent(path, earlier?.get(path) ?? entries, nowMs)) return true;
    return false;
  }

  /** Returns the edits and the files of what can still be reverted. `isOwnFile` covers the whole history. */
  reversal(history: History, isOwnFile: IsOwn, nowMs: number): { edits: Edit[]; files: FileChange[] } {
    const host = hostOf(this.#source.store);
    const { traces } = history;
    const plan: Plan = new Map();
    for (const change of this.changes.filter(isEffective)) {
      const { path, trace, number } = change;
      const entries = host.entries(path);
      if (
        trace.check(entries, nowMs) &&
        number > Math.max(trace.voidCount, trace.resetCount) &&
        trace.isAt(change, nowMs)
      )
        plan.set(path, reverted(change, entries, nowMs));
    }
    const written = new Set(this.changes.map(({ path }) => path));
    // An intact trace is not enough for another step's record: an undo may have written back somebody else's value.
    const isOwn: IsOwn = (path, entries) =>
      (written.has(path) || isCounter(path)
        ? traces.get(path)?.check(entries, nowMs)
        : traces.get(path)?.isAllOwn(entries, nowMs)) === true || isOwnFile(path, entries);
    const kept = this.#extendedRows(isOwn, nowMs).flatMap((row) => [row, prefixUnder(row)]);
    const isKept = (path: Path): boolean => kept.some((prefix) => path.startsWith(prefix));
    for (const path of plan.keys()) if (isKept(path)) plan.delete(path);
    for (const [prefix, unit] of this.#units) {
      if (isKept(prefix) || !this.#planUnit(prefix, unit, plan, traces, nowMs))
        for (const { path } of unit.changes) plan.delete(path);
    }
    this.#planMissed(plan, history, nowMs);
    this.#planMoves(plan, nowMs);
    // A reset that stays has taken the earlier additions with it. Subtracting them would take from other users' additions.
    for (const { path, trace, number, after } of this.changes.filter(isEffective)) {
      if (!isCounter(path) || after !== undefined) continue;
      if (!plan.has(path)) trace.resetCount = Math.max(trace.resetCount, number);
      else if (number <= trace.resetCount) trace.resetCount = 0;
    }

    const outcomes = [...plan.values()];
    // An item stays visible while it moves if the records of its old position are removed last.
    const edits = [...outcomes.filter(({ value }) => value), ...outcomes.filter(({ value }) => !value)].flatMap(
      ({ edits }) => edits,
    );
    const rows = new Set(edits.flatMap(({ path }) => rowAt(this.#source, path) ?? []));
    for (const row of rows) if (this.#units.get(row)?.existedBefore) edits.push(turnOn(row + EDITED, 0));
    return { edits, files: this.files.filter(({ path }) => !isKept(path)) };
  }

  /** Adjusts the plan for one unit. Returns false if the unit must be left alone. */
  #planUnit(prefix: Path, unit: Unit, plan: Plan, traces: Traces, nowMs: number): boolean {
    const exists = this.#exists(prefix, unit.isRow, nowMs);
    // An insert is an edit if the delete before it was refused.
    unit.existedBefore ||= unit.changes.some(({ path, before }) => path === prefix + ID && before !== undefined);
    if (unit.existedAfter && !exists) {
      // A refused write had brought the row back. What the step wrote over it must not return with an undo of the delete.
      const id = traces.get(prefix + ID);
      const last = id?.changes.findLast(({ isRefused }) => !isRefused);
      const isLeft = unit.changes.some(({ path, after }) => after !== undefined && plan.has(path));
      return isLeft && id?.isBroken === false && last !== undefined && last.after === undefined && this.#follows(last);
    }
    if (unit.existedAfter) return unit.existedBefore || this.#planRemoval(prefix, unit, plan, traces, nowMs);
    if (!unit.isRow) return true;
    if (exists || !plan.has(prefix + ID)) return false;
    const host = hostOf(this.#source.store);
    for (const change of unit.changes.filter(isEffective))
      plan.set(change.path, restored(change, host.entries(change.path), nowMs));
    return true;
  }

  /** Whether this step came after `change`. */
  #follows(change: Change): boolean {
    return change.turnNumber < this.#turnNumber;
  }

  get #turnNumber(): number {
    return this.changes[0]?.turnNumber ?? 0;
  }

  /**
   * Completes the rows that the plan brings back. Their delete has missed a value if it came between a removal of that
   * value and the news that the removal was refused.
   */
  #planMissed(plan: Plan, { traces, refusedRemovals }: History, nowMs: number): void {
    const host = hostOf(this.#source.store);
    for (const [removal, turnCount] of refusedRemovals) {
      const { path, trace } = removal;
      if (isCounter(path) || removal.before === undefined || turnCount < this.#turnNumber || !this.#follows(removal))
        continue;
      const row = rowAt(this.#source, path);
      if (row === undefined || this.#units.get(row)?.existedAfter !== false || !plan.has(row + ID)) continue;
      const isBetween = (change: Change): boolean =>
        !change.isRefused && change.turnNumber > removal.turnNumber && this.#follows(change);
      if (plan.has(path) || trace.changes.some(isBetween) || traces.get(row + ID)?.changes.some(isBetween)) continue;
      const entries = host.entries(path);
      if (trace.check(entries, nowMs)) plan.set(path, restored(removal, entries, nowMs));
    }
  }

  /** Plans to remove a unit that the step created. Returns false if others have changed it. */
  #planRemoval(prefix: Path, { changes, move }: Unit, plan: Plan, traces: Traces, nowMs: number): boolean {
    const host = hostOf(this.#source.store);
    if (changes.some((change) => isEffective(change) && !plan.has(change.path))) return false;
    if (move !== undefined && !isSame(move.value, this.#stored(move.path, nowMs))) return false;
    const removed: Path[] = [];
    for (const [path, entries] of host.scan(prefix, endOfPrefix(prefix))) {
      if (!isPresent(path, entries, nowMs)) continue;
      const isEmpty = isCounter(path)
        ? counterValue(entries) === (changes.find((change) => change.path === path)?.amount ?? 0n)
        : isEditedFlag(this.#source, path) || this.#planned(path, plan, nowMs) === undefined;
      // A refusal may bring back what this tab wrote to an earlier row with the same id.
      if (!isEmpty && traces.get(path)?.isAllOwn(entries, nowMs) !== true) return false;
      removed.push(path);
    }
    for (const path of removed) plan.set(path, { value: undefined, edits: [removalOf(path)] });
    return true;
  }

  /** Yields the present records of the keys under a row's own. */
  *#recordsUnder(row: Path, nowMs: number): Generator<readonly [Path, readonly Entry[]]> {
    const start = prefixUnder(row);
    for (const [path, entries] of hostOf(this.#source.store).scan(start, endOfPrefix(start)))
      if (isPresent(path, entries, nowMs) && !isEditedFlag(this.#source, path)) yield [path, entries];
  }

  /** Returns the rows that the step created, and under whose keys others have added something since. */
  #extendedRows(isOwn: IsOwn, nowMs: number): Path[] {
    const isExtended = ([row, { existedBefore, pathsUnder }]: [Path, Unit]): boolean =>
      pathsUnder !== undefined &&
      !existedBefore &&
      [...this.#recordsUnder(row, nowMs)].some(([path, entries]) => !pathsUnder.has(path) && !isOwn(path, entries));
    return [...this.#units].filter(isExtended).map(([row]) => row);
  }

  /** Drops the edits that would leave a list with records of moves that belong to no item. */
  #planMoves(plan: Plan, nowMs: number): void {
    const moves = this.changes.flatMap(({ path }) => {
      const move = moveAt(path);
      return move === undefined ? [] : [{ ...move, path }];
    });
    if (moves.length === 0) return;
    const host = hostOf(this.#source.store);
    const willExist = (item: Path): boolean =>
      this.#exists(item, false, nowMs) ||
      this.#units.get(item)?.changes.some(({ path }) => plan.get(path)?.value !== undefined) === true;
    const textAt = (path: Path): unknown => {
      const value = this.#planned(path, plan, nowMs);
      return value && decodeValue(value.body);
    };
    const contents = [...plan].filter(([path, { edits }]) => edits.length > 0 && moveAt(path) === undefined);
    const edited = new Set(contents.flatMap(([path]) => Array.from(fieldsOf(path), ([map]) => map)));
    for (const { list, kind, name, path } of moves) {
      if (kind !== TO || (isPosition(name) && willExist(fieldPrefix(list, ITEM + name)))) continue;
      // A list keeps some moves of its deleted items. Those change only when an item returns or goes.
      if (!edited.has(list)) plan.delete(path);
    }
    for (const { list, kind, name, path } of moves) {
      if (kind !== AT || !plan.has(path)) continue;
      const isRestored = plan.get(path)?.value !== undefined;
      const id = isRestored ? textAt(path) : registerValue(host.entries(path), nowMs);
      const isCurrent = typeof id === 'string' && isPosition(id) && textAt(registerIn(mapIn(list, TO), id)) === name;
      if (isCurrent !== isRestored) plan.delete(path);
    }
  }

  /** Returns the visible entry that the record will have once the plan is carried out. */
  #planned(path: Path, plan: Plan, nowMs: number): Entry | undefined {
    const outcome = plan.get(path);
    return outcome === undefined ? this.#stored(path, nowMs) : outcome.value;
  }

  #stored(path: Path, nowMs: number): Entry | undefined {
    return visible(path, hostOf(this.#source.store).entries(path), nowMs);
  }
}

/** What reverting does to one record. `value` is undefined if the record will be absent. */
interface Outcome {
  readonly value: Entry | undefined;
  readonly edits: readonly Edit[];
}

type Plan = Map<Path, Outcome>;

type Traces = ReadonlyMap<Path, Trace>;
interface History {
  readonly traces: Traces;
  /** See `Stacks.refusedRemovals`. */
  readonly refusedRemovals: ReadonlyMap<Change, number>;
}
type IsOwn = (path: Path, entries: readonly Entry[]) => boolean;

function reverted({ path, trace, before, after, amount }: Change, entries: readonly Entry[], nowMs: number): Outcome {
  if (isCounter(path)) {
    // The undo of this step was refused, and that of an earlier step has removed the counter.
    if (after !== undefined && !isPresent(path, entries, nowMs)) return { value: undefined, edits: [] };
    // Nobody else has added to a counter that the step created, so the key can go.
    if (before === undefined && liveEntries(entries, nowMs).length === 1 && counterValue(entries) === amount)
      return { value: undefined, edits: [removalOf(path)] };
    return { value: before, edits: before === undefined && amount === 0n ? [] : additions(path, -amount) };
  }
  // Taking back a write uncovers those that were concurrent with it.
  const concurrent = trace.concurrent(entries, nowMs);
  const value = concurrent.length > 0 ? visible(path, concurrent, nowMs) : unexpired(before, nowMs);
  if (isSame(value, visible(path, entries, nowMs))) return { value, edits: [] };
  return { value, edits: [value === undefined ? removalOf(path) : overwrite(path, value.body, value.expires)] };
}

/**
 * Brings back a field of a deleted row. The value of an edit that met the delete is written again too, because another
 * replica may be removing it as a leftover.
 */
function restored({ path, before, amount }: Change, entries: readonly Entry[], nowMs: number): Outcome {
  if (isCounter(path)) return { value: before, edits: additions(path, -amount) };
  const value = visible(path, entries, nowMs) ?? before;
  return { value, edits: value === undefined ? [] : [overwrite(path, value.body, value.expires)] };
}

const additions = (path: Path, sum: bigint): Edit[] => safeAmounts(sum).map((amount) => addToCounter(path, amount));

/** Splits a sum, because one addition is limited to the safe integers. */
export function safeAmounts(sum: bigint): number[] {
  const most = BigInt(Number.MAX_SAFE_INTEGER);
  const amounts: number[] = [];
  let rest = sum;
  do {
    const amount = rest > most ? most : rest < -most ? -most : rest;
    amounts.push(Number(amount));
    rest -= amount;
  } while (rest !== 0n);
  return amounts;
}
