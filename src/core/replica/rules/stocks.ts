/**
 * A leaf's writes to stocks (crdts/stocks/stock-ledger.ts). A member checks them with or without write rules.
 *
 * Known limit: a leaf also forwards the lines of other holders, and a member cannot tell those from forged ones. It checks
 * only that they grow and that their events belong to their writers. Refusing more could cancel a real sale.
 */
import { readStored } from '../../../../crdts/errors/corruption.ts';
import { endOfPrefix, nameAt, type Path } from '../../../../crdts/encoding/path.ts';
import type { Entry } from '../../../../crdts/records/record.ts';
import type { Ledger, Totals } from '../../../../crdts/stocks/stock-ledger.ts';
import {
  isAllowance,
  isHappened,
  type Line,
  linePath,
  placeOfStock,
  stockPrefix,
  stockRecordAt,
} from '../../../../crdts/stocks/stock-path.ts';
import { ledgerIn } from '../../../../crdts/stocks/stock-records.ts';
import { chainOf, counterValue } from '../../../../crdts/types/counter.ts';
import type { Core } from '../../sync/core.ts';
import { endsChain } from './forwarded.ts';
import type { SpaceReader } from './reader.ts';
import { type Change, type ProposedBatch, type ProposedWrite, proposedWrites, type Refusal } from './rule.ts';

const FOREIGN = "A device can write only its own lines of a stock's ledger.";
const LOWERED = "The lines of a stock's ledger cannot be lowered or removed.";
const RECLAIMED = 'Only a member can reclaim a share of a stock.';
const NOT_NEW = 'Only a member can allow a shortfall in a stock that exists.';
const STRICT = 'This stock does not allow a take that has already happened.';
const BEYOND_SHARE = "The amount exceeds this device's share of the stock. An operator may have reclaimed that share.";

/** Returns null if the changes of the leaf with this id keep to its own share, or are takes that the stock allows without one. Throws `RecordDamaged`. */
export function checkLedgers(core: Core, leaf: string, changes: readonly Change[]): Refusal | null {
  const { engine, identity } = core;
  for (const [map, ofStock] of byStock(changes)) {
    const own: LineChange[] = [];
    for (const { change, line } of ofStock) {
      if (line === null) continue;
      const { path, added } = change;
      if (isLowering(change)) return refusalOf(path, LOWERED);
      if (added.some(({ actor }) => identity.nodeOf(actor) !== line.writer)) return refusalOf(path, FOREIGN);
      if (line.writer !== leaf || line.sign === '+') continue;
      if (line.sign === '!' || (line.sign === '<' && !isAllowance(line))) return refusalOf(path, RECLAIMED);
      own.push({ change, line });
    }
    if (own.length === 0) continue;
    // Reading the whole ledger would cost more with every device that has ever sold.
    const ledgerWith = (read: (change: Change) => readonly Entry[]): Ledger =>
      ledgerIn(
        ofStock.map(({ change }) => [change.path, read(change)]),
        map,
      );
    const before = ledgerWith(({ path }) => engine.read(path).entries);
    const storedAt: Read = (path) => engine.read(path).entries;
    const proposedAt: Read = (path) => own.find(({ change }) => change.path === path)?.change.after ?? storedAt(path);
    const ledgers = { whole: core.ledgerOf(map), before, after: ledgerWith(({ after }) => after) };
    const refusal = checkOwnLines(own, ledgers, (spent) => happenedAhead(map, spent, storedAt, proposedAt));
    if (refusal !== null) return refusal;
  }
  return null;
}

type Read = (path: Path) => readonly Entry[];

interface LineChange {
  readonly change: Change;
  readonly line: Line;
}

/** `whole` is the stored ledger. The others have only the records that the batch changes. */
function checkOwnLines(
  own: readonly LineChange[],
  { whole, before, after }: Readonly<Record<'whole' | 'before' | 'after', Ledger>>,
  aheadOf: (spent: LineChange) => bigint,
): Refusal | null {
  // A holder has one line of each of these kinds in a generation.
  const growthsOf = (isOfKind: (line: Line) => boolean): Map<number, bigint> =>
    new Map(own.filter(({ line }) => isOfKind(line)).map(({ change, line }) => [line.generation, growthOf(change)]));
  const [takenIn, happenedIn] = [growthsOf(({ sign }) => sign === '-'), growthsOf(isHappened)];
  const nextGeneration = whole.exists ? Number.POSITIVE_INFINITY : whole.nextGeneration;
  for (const { change, line } of own) {
    const { generation, writer, sign } = line;
    const wasAllowed = whole.allowsShortfallIn(generation);
    if (isAllowance(line)) {
      const isNew = generation >= nextGeneration && after.isOpen(generation);
      if (!wasAllowed && !isNew) return refusalOf(change.path, NOT_NEW);
      continue;
    }
    if (isHappened(line)) {
      if (!wasAllowed && !after.allowsShortfallIn(generation)) return refusalOf(change.path, STRICT);
      continue;
    }
    const [taken, happened] = [takenIn.get(generation) ?? 0n, happenedIn.get(generation) ?? 0n];
    if (sign === '-' && happened >= taken && happened > 0n) continue;
    const [stored, replaced, proposed] = [whole, before, after].map((each) => each.balanceOf(writer, generation));
    const excused = happened < taken ? happened : taken;
    const balance = stored! - replaced! + proposed! + excused;
    if (balance < 0n && balance + aheadOf({ change, line }) < 0n) return refusalOf(change.path, BEYOND_SHARE);
  }
  return null;
}

/**
 * Records that are no whole batches can overtake each other. The line `A>A` may be stored before the line `A-` of its
 * take, or before an earlier gift. Returns its stored amount then, and otherwise 0. A strict stock has no such line.
 *
 * Known limit: the line does not tell how much of it is ahead, so all of it counts.
 */
function happenedAhead(map: Path, { change, line }: LineChange, storedAt: Read, proposedAt: Read): bigint {
  const path = linePath(map, { ...line, sign: '>', other: line.writer });
  const stored = storedAt(path);
  const isAhead = latestOf(stored) > latestOf(change.before) && latestOf(proposedAt(path)) >= latestOf(change.after);
  return isAhead ? readStored(path, () => counterValue(stored)) : 0n;
}

const latestOf = (entries: readonly Entry[]): number => entries.reduce((most, { time }) => Math.max(most, time), 0);

/** Returns the map of the refused stock, if more of its records could make the batch valid. */
export function stockLackingCover(refusal: Refusal | null | undefined): Path | null {
  if (!refusal || ![BEYOND_SHARE, STRICT, NOT_NEW].includes(refusal.reason)) return null;
  return stockRecordAt(refusal.path)?.map ?? null;
}

/** Returns the map of the record's stock, if the record opens it, allows a shortfall, or lets this leaf spend more. */
export function stockCoveredBy(path: Path, leaf: string): Path | null {
  const record = stockRecordAt(path);
  if (record === null) return null;
  const { map, line } = record;
  if (line === null || isAllowance(line)) return map;
  return line.sign !== '-' && (line.other || line.writer) === leaf ? map : null;
}

const refusalOf = (path: Path, reason: string): Refusal => ({ path, key: nameAt(path, 0), reason });

/** A tombstone counts even if it has no effect yet, because it may cancel later additions. */
const isLowering = (change: Change): boolean =>
  change.added.some((entry) => entry.kind !== 'live' || chainOf(entry).minus > 0) ||
  endsChain(change) ||
  growthOf(change) < 0n;

const growthOf = ({ path, before, after }: Change): bigint =>
  readStored(path, () => counterValue(after) - counterValue(before));

function byStock(changes: readonly Change[]): Map<Path, { change: Change; line: Line | null }[]> {
  const stocks = new Map<Path, { change: Change; line: Line | null }[]>();
  for (const change of changes) {
    const record = stockRecordAt(change.path);
    if (record === null) continue;
    const items = stocks.get(record.map) ?? [];
    items.push({ change, line: record.line });
    stocks.set(record.map, items);
  }
  return stocks;
}

/** Yields what a rule per record is asked about, with its path. The records of a stock are one write. */
export function* writesIn(batch: ProposedBatch): Generator<[Path, ProposedWrite]> {
  for (const change of batch.changes)
    if (stockRecordAt(change.path) === null)
      for (const write of proposedWrites(change, batch)) yield [change.path, write];
  yield* stockWrites(batch);
}

/** Yields one write for each stock that the batch adds to, takes from, creates or deletes, with one of its paths. */
function* stockWrites({ changes, reader, token, space, restoreOf }: ProposedBatch): Generator<[Path, ProposedWrite]> {
  for (const [map, ofStock] of byStock(changes)) {
    const stored = reader.ledgerOf(map);
    const [before, after] = [totalsIn(reader, stored, map), totalsIn(reader.after, stored, map)];
    const [oldValue, newValue] = [before, after].map(({ exists, amount }) => (exists ? Number(amount) : undefined));
    const ownChanges = ofStock.map(({ change }) => change);
    const hasHappened = after.happened > stored.happened || isMarkedAhead(reader, stored, map, ownChanges);
    const marks = {
      ...(hasHappened && { hasHappened: true as const }),
      ...(after.allowsShortfall && { allowsShortfall: true as const }),
    };
    const sumOf = (sign: Line['sign']): number =>
      ofStock.reduce((sum, { change, line }) => sum + (line?.sign === sign ? Number(growthOf(change)) : 0), 0);
    const isRestore = ofStock.every(({ change }) => restoreOf?.(change.path)?.isExact);
    const facts = { ...(space !== undefined && { space }), ...(isRestore && { isRestore: true as const }) };
    const amounts = { oldValue, newValue, added: sumOf('+'), taken: sumOf('-') };
    yield [
      ofStock[0]?.change.path ?? map,
      { token, ...placeOfStock(map), type: 'stock', ...amounts, ...marks, ...facts },
    ];
  }
}

/** Whether the reader's batch, of which `changes` are a part, has a take from this stock that had already happened. */
export function hasHappenedIn(reader: SpaceReader, map: Path, changes: readonly Change[]): boolean {
  const stored = reader.ledgerOf(map);
  return totalsIn(reader.after, stored, map).happened > stored.happened || isMarkedAhead(reader, stored, map, changes);
}

/** Whether a take among `changes` relies on a mark that is already stored. See `happenedAhead`. */
function isMarkedAhead(reader: SpaceReader, stored: Ledger, map: Path, changes: readonly Change[]): boolean {
  const [storedAt, proposedAt]: [Read, Read] = [
    (path) => reader.records.entries(path),
    (path) => reader.after.records.entries(path),
  ];
  return changes.some((change) => {
    const { map: own, line } = stockRecordAt(change.path) ?? {};
    if (own !== map || line?.sign !== '-') return false;
    // After a clock was set back, an old mark seems to be ahead. A take within the share needs none.
    const isBeyondShare = stored.balanceOf(line.writer, line.generation) < growthOf(change);
    return isBeyondShare && happenedAhead(map, { change, line }, storedAt, proposedAt) > 0n;
  });
}

/** Reads only the records that the reader may show differently than the `stored` ledger. */
function totalsIn(reader: SpaceReader, stored: Ledger, map: Path): Totals {
  const start = stockPrefix(map);
  const paths = [...stored.openPaths, ...reader.overlaid(start, endOfPrefix(start))];
  return stored.totalsWith(paths.map((path) => [path, reader.records.entries(path)]));
}
