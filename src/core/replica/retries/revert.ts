/**
 * Plans the edits that revert one attempt of a write, the *loser*, because a later attempt, the *winner*, did the same.
 *
 *     addition to a counter     is taken back, unless a reset has removed it
 *     take from a stock         is added to the stock again, because the lines of a ledger only grow
 *     new list item             is deleted, unless somebody has edited it
 *     any other value           is removed, so that it leaves no conflict and revives nothing
 *     addition to a stock       stays, because it may have been sold
 *
 * ⚑ retry-repeated: only an effect that the winner has too is reverted. Attempts can differ. A PUT writes only what is not
 * stored yet, so a winner that has seen a part of the loser relies on that part.
 *
 * crdts/stocks/stock-path.ts describes a stock's ledger. A *line* is one of its counters. The line's `sign` is '+' for
 * additions and '-' for takes. The other signs do not change the amount.
 */
import { Clock } from '../../../../crdts/causality/clock.ts';
import type { Dot } from '../../../../crdts/causality/dot.ts';
import type { Edit, Engine } from '../../../../crdts/engine/engine.ts';
import { isPresent, removalOf } from '../../../../crdts/handles/host.ts';
import { isCounterPath } from '../../../../crdts/engine/large-counters.ts';
import { endOfPrefix, type Path, SYSTEM } from '../../../../crdts/encoding/path.ts';
import { entryOf, NO_BYTES, ofKind, TOMBSTONE } from '../../../../crdts/records/record.ts';
import { spanOfAddition, takeBack } from '../../../../crdts/records/restore.ts';
import { linePath, stockRecordAt } from '../../../../crdts/stocks/stock-path.ts';
import { addToCounter, resetCounter } from '../../../../crdts/types/counter.ts';
import { type Span, spansOf, sumOf } from '../../../../crdts/types/counter-undo.ts';
import { type Addition, type Attempt, digestOf, type Effects, type Insertion } from '../../quorum/attempt-notes.ts';
import { itemsAround } from '../../quorum/effect-recorder.ts';
import type { Duplicate } from './reports.ts';

/** An effect that stays twice. */
export interface Kept extends Pick<Duplicate, 'reason' | 'amount'> {
  /** A record or prefix under the affected key. Undefined if none is known. */
  readonly path: Path | undefined;
}

export interface Revert {
  /** Of list items and values. Any number of members may write these. */
  readonly removals: Edit[];
  /** Of counters and stocks. Only one member may write these, because they would take effect once per writer. */
  readonly compensations: Edit[];
  readonly kept: Kept[];
}

/**
 * The engine must have all events of both attempts. What the loser took from a stock goes to the share of `holder`.
 * Throws `RecordDamaged`.
 */
export function planRevert(engine: Engine, holder: string, loser: Attempt, winner: Attempt): Revert {
  const dots = new Clock();
  dots.add(loser.actor, loser.first, loser.n);
  const held = engine.walk(dots.clone(), Number.POSITIVE_INFINITY).filter(({ path }) => path[0] !== SYSTEM);
  if (loser.effects === undefined || winner.effects === undefined)
    return { removals: [], compensations: [], kept: [{ reason: 'large-batch', path: held[0]?.path }] };
  const revert: Revert = { removals: [], compensations: [], kept: [] };

  const items = new Set(repeatedItems(loser.effects, winner.effects));
  for (const item of items) revertItem(engine, item, dots, revert);

  const added = new Set(winner.effects.additions.map(targetOf));
  const additions = loser.effects.additions.filter(
    (addition) => added.has(targetOf(addition)) && !itemsAround(addition.path).some((item) => items.has(item)),
  );
  for (const [path, ofPath] of groupBy(additions, (addition) => addition.path)) {
    const line = stockRecordAt(path)?.line;
    if (line) for (const addition of ofPath) revertLine(holder, addition, revert);
    else revert.compensations.push(...counterEdits(engine, path, loser, ofPath));
  }

  const values = new Set(winner.effects.values);
  for (const dot of held.filter(({ path }) => !isCounterPath(path))) {
    const entry = entryOf(engine.recordOf(dot), dot);
    if (entry?.kind === 'live' && values.has(digestOf(dot.path, entry.body)))
      revert.removals.push(removeDot(dot.path, dot));
  }
  return revert;
}

// ---------------------------------------------------------------- lists

/** Returns the loser's new items for which the winner has inserted one of its own. */
function repeatedItems(loser: Effects, winner: Effects): Path[] {
  // A caller may have given both attempts the same item. Its records are then handled like any others.
  const byList = (own: Effects, other: Effects): Map<Path, Insertion[]> => {
    const shared = new Set(other.insertions.map(({ item }) => item));
    const insertions = own.insertions.filter(({ item }) => !shared.has(item));
    return groupBy(insertions, ({ item }) => item.slice(0, item.lastIndexOf('\0', item.length - 2)));
  };
  const ofWinner = byList(winner, loser);
  const repeated: Path[] = [];
  for (const [list, insertions] of byList(loser, winner)) {
    const rivals = ofWinner.get(list) ?? [];
    const unmatched = groupBy(rivals, ({ digest }) => digest);
    for (const { item, digest } of insertions) {
      const equal = unmatched.get(digest)?.pop();
      // With as many items on both sides, the contents may differ, as they do if they have the current time.
      if (equal !== undefined || rivals.length === insertions.length) repeated.push(item);
    }
  }
  return repeated;
}

function revertItem(engine: Engine, item: Path, written: Clock, { removals, kept }: Revert): void {
  const edits: Edit[] = [];
  for (const [path, { entries }] of engine.records(item, endOfPrefix(item))) {
    if (!isPresent(path, entries, 0)) continue;
    if (ofKind(entries, 'live').some(({ actor, n }) => !written.has(actor, n))) {
      kept.push({ reason: 'edited-item', path: item });
      return;
    }
    edits.push(removalOf(path));
  }
  removals.push(...edits);
}

// ---------------------------------------------------------------- counters and stocks

/** Names what an addition changes. Each member writes its own lines of a stock, so their paths differ. */
function targetOf({ path }: Addition): string {
  const record = stockRecordAt(path);
  return record?.line ? record.map + record.line.sign : path;
}

/** A gift changes no amount, so it needs no repair. */
function revertLine(holder: string, { path, amount }: Addition, { compensations, kept }: Revert): void {
  const record = stockRecordAt(path);
  if (record?.line?.sign === '+') kept.push({ reason: 'stock-addition', path, amount });
  if (record?.line?.sign !== '-') return;
  // Unlike `Ledger.add`, this does not open the generation, so a deleted stock stays deleted.
  const line = linePath(record.map, { generation: record.generation, writer: holder, sign: '+', other: '' });
  compensations.push(addToCounter(line, amount));
}

function counterEdits(engine: Engine, path: Path, { actor }: Dot, additions: readonly Addition[]): Edit[] {
  const { counted, cancelled } = spansOf(engine.read(path).entries);
  const spanOf = ({ amount, body }: Addition): Span => spanOfAddition(amount, { actor, body });
  const contains = (outer: Span, inner: Span): boolean => sumOf({ counted: [inner], cancelled: [outer] }) === 0n;
  const counting = additions.filter((addition) => {
    const span = spanOf(addition);
    return (
      addition.amount !== 0 &&
      counted.some((each) => contains(each, span)) &&
      !cancelled.some((each) => contains(each, span))
    );
  });
  if (counting.length === 0) return [];
  // The counter was deleted after the winner's addition. A subtraction would bring its key back, with the value 0.
  const spans = counting.map(spanOf);
  if (counted.every((each) => sumOf({ counted: [each], cancelled: spans }) === 0n)) return [resetCounter(path)];
  return counting.map(({ amount, body }) => takeBack(path, amount, { actor, body }));
}

// ---------------------------------------------------------------- other values

const removeDot = (path: Path, dot: Dot): Edit => ({
  path,
  decide: (seen) => {
    const keep = seen.filter(({ actor, n }) => actor !== dot.actor || n !== dot.n);
    return { keep, kind: TOMBSTONE, body: NO_BYTES, expires: 0 };
  },
});

function groupBy<Key, Item>(items: readonly Item[], keyOf: (item: Item) => Key): Map<Key, Item[]> {
  const groups = new Map<Key, Item[]>();
  for (const item of items) {
    const group = groups.get(keyOf(item)) ?? [];
    group.push(item);
    groups.set(keyOf(item), group);
  }
  return groups;
}
