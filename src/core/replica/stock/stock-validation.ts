/**
 * Validates a leaf's writes to stocks (crdts/stocks/stock-ledger.ts), and describes writes to stocks for the write rules.
 *
 * A member checks a leaf's lines with or without write rules. Otherwise a modified client, or a device whose share was
 * reclaimed, could sell what it does not hold. In the notation of stock-path.ts, the leaf A may raise these lines:
 *
 *     A+, A+B    additions     always
 *     A-, A>B    takes, gifts  as far as A's balance stays at or above zero
 *     A>A        the *mark*    if the generation allows a shortfall. The marked part of a take needs no share
 *     A<A        an allowance  if the same batch creates the stock, or the generation allows a shortfall already
 *     A<B, A!B                 never: only members reclaim shares and pay debts
 *
 * Known limit: a leaf also forwards the lines of other holders, and a member cannot tell those from forged ones. It checks
 * only that they grow and that their events may belong to their writers. Refusing more could cancel a real sale.
 */
import type { Actor } from '../../../../crdts/causality/dot.ts';
import { readStored } from '../../../../crdts/errors/corruption.ts';
import { endOfPrefix, nameAt, type Path } from '../../../../crdts/encoding/path.ts';
import { addToGroup } from '../../../../crdts/ordered/groups.ts';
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
import { endsChain } from '../rules/validation/forwarded.ts';
import type { SpaceReader } from '../rules/validation/reader.ts';
import {
  type Change,
  type ProposedBatch,
  type ProposedWrite,
  proposedWrites,
  type Refusal,
} from '../rules/validation/rule.ts';
import type { Shares } from './shares.ts';

const FOREIGN = "A device can write only its own lines of a stock's ledger.";
const LOWERED = "The lines of a stock's ledger cannot be lowered or removed.";
const RECLAIMED = 'Only a member can reclaim a share of a stock.';
const NOT_NEW = 'Only a member can allow a shortfall in a stock that exists.';
const STRICT = 'This stock does not allow a take that has already happened.';
const BEYOND_SHARE =
  "The amount exceeds this device's share of the stock. An earlier addition may have been refused, or the share reclaimed.";

/** The refusals that further records of the same stock could lift (take-covers.ts). */
const COVERABLE = [BEYOND_SHARE, STRICT, NOT_NEW];

/** The change of one record of a stock. */
interface StockChange {
  readonly change: Change;
  /** Null if the record is the flag of a generation. */
  readonly line: Line | null;
}

interface LineChange extends StockChange {
  readonly line: Line;
}

/** Reads the records of a stock as they are on this member, and as they would be with the batch. */
interface Records {
  readonly storedAt: (path: Path) => readonly Entry[];
  readonly proposedAt: (path: Path) => readonly Entry[];
}

/**
 * What the leaf's lines in one stock are checked against. Reading the whole ledger with the batch applied would cost more
 * with every device that has ever sold. So the effect of the batch is the difference between two small ledgers.
 */
interface Ledgers {
  /** The whole ledger as it is stored, from the cache. */
  readonly stored: Ledger;
  /** Only the records that the batch changes, as they are stored. */
  readonly changedBefore: Ledger;
  /** Only the records that the batch changes, as they would be. */
  readonly changedAfter: Ledger;
}

// ---------------------------------------------------------------- checking a leaf's batch

/** Returns the first refusal of the changes that the leaf with this id has sent, or null. Throws `RecordDamaged`. */
export function checkLedgers(shares: Shares, leaf: string, changes: readonly Change[]): Refusal | null {
  for (const [map, ofStock] of byStock(changes)) {
    const refusal = checkStock(shares, leaf, map, ofStock);
    if (refusal !== null) return refusal;
  }
  return null;
}

function checkStock(shares: Shares, leaf: string, map: Path, ofStock: readonly StockChange[]): Refusal | null {
  const { core } = shares;
  // The leaf's own takes, gifts, marks and allowances. Only these need the ledger for their check.
  const own: LineChange[] = [];
  for (const { change, line } of ofStock) {
    if (line === null) continue;
    const { path, added } = change;
    if (isLowering(change)) return refusalOf(path, LOWERED);
    if (!added.every(({ actor }) => mayBeOfWriter(core, leaf, line, actor))) return refusalOf(path, FOREIGN);
    if (line.writer !== leaf || line.sign === '+') continue;
    const isForMembers = line.sign === '!' || (line.sign === '<' && !isAllowance(line));
    if (isForMembers) return refusalOf(path, RECLAIMED);
    own.push({ change, line });
  }
  if (own.length === 0) return null;

  const storedAt = (path: Path): readonly Entry[] => core.engine.read(path).entries;
  const proposedAt = (path: Path): readonly Entry[] =>
    own.find(({ change }) => change.path === path)?.change.after ?? storedAt(path);
  const recordsBefore = ofStock.map(({ change }) => [change.path, storedAt(change.path)] as const);
  const recordsAfter = ofStock.map(({ change }) => [change.path, change.after] as const);
  const ledgers = {
    changedBefore: ledgerIn(recordsBefore, map),
    stored: shares.ledgerOf(map),
    changedAfter: ledgerIn(recordsAfter, map),
  };
  return checkOwnLines(map, own, ledgers, { storedAt, proposedAt });
}

/**
 * A leaf cannot forward the node record that names an actor. So a member that was off does not know the actors that others
 * have used meanwhile, and the leaf's own take may depend on a gift by one of them. Such an actor passes only while a member
 * that could know it is away, and never in a line of the leaf or of a member that is connected.
 */
function mayBeOfWriter(core: Core, leaf: string, { writer }: Line, actor: Actor): boolean {
  const node = core.identity.nodeOf(actor);
  if (node !== null) return node === writer;
  if (writer === leaf || isConnected(core, writer)) return false;
  return [...core.holders.listed()].some((member) => !isConnected(core, member));
}

/** Whether the node is this member, or one that it reaches. The holders of an idle space have no links in that space. */
const isConnected = ({ identity, memberLinks, space }: Core, node: string): boolean =>
  node === identity.node ||
  [...memberLinks].some((link) => link.isReady && link.info?.node === node) ||
  space?.isReachable(node) === true;

function checkOwnLines(map: Path, own: readonly LineChange[], ledgers: Ledgers, records: Records): Refusal | null {
  const { stored, changedAfter } = ledgers;
  const takenByGeneration = growthByGeneration(own.filter(({ line }) => line.sign === '-'));
  const markedByGeneration = growthByGeneration(own.filter(({ line }) => isHappened(line)));
  // While the stock exists, no generation counts as new. So a delete of the stock must be in an earlier batch.
  const firstNewGeneration = stored.exists ? Number.POSITIVE_INFINITY : stored.nextGeneration;
  for (const { change, line } of own) {
    const { generation } = line;
    const wasAllowed = stored.allowsShortfallIn(generation);
    if (isAllowance(line)) {
      const createsStock = generation >= firstNewGeneration && changedAfter.isOpen(generation);
      if (!wasAllowed && !createsStock) return refusalOf(change.path, NOT_NEW);
    } else if (isHappened(line)) {
      // An allowance in the same batch counts. If the leaf may not write that allowance, its own check refuses the batch.
      if (!wasAllowed && !changedAfter.allowsShortfallIn(generation)) return refusalOf(change.path, STRICT);
    } else {
      const taken = takenByGeneration.get(generation) ?? 0n;
      const marked = markedByGeneration.get(generation) ?? 0n;
      // A take that is marked in full needs no share, even if the leaf is in debt from earlier takes.
      if (line.sign === '-' && marked >= taken && marked > 0n) continue;
      const excused = marked < taken ? marked : taken;
      const balance = balanceAfter(line, ledgers) + excused;
      if (balance >= 0n) continue;
      if (balance + markedAhead(map, { change, line }, records) < 0n) return refusalOf(change.path, BEYOND_SHARE);
    }
  }
  return null;
}

/** Returns the balance that the line's writer would have in the line's generation, if the batch were accepted. */
function balanceAfter({ writer, generation }: Line, { stored, changedBefore, changedAfter }: Ledgers): bigint {
  const difference = changedAfter.balanceOf(writer, generation) - changedBefore.balanceOf(writer, generation);
  return stored.balanceOf(writer, generation) + difference;
}

/** `lines` must have at most one line per generation, as one holder's takes or marks do. */
const growthByGeneration = (lines: readonly LineChange[]): Map<number, bigint> =>
  new Map(lines.map(({ change, line }) => [line.generation, growthOf(change)]));

/**
 * Returns the stored amount of the leaf's mark if the mark has overtaken this take or gift, and otherwise 0. A stock that
 * allows no shortfall has no mark.
 *
 * A leaf that sends its current records instead of batches may deliver them out of order. The mark `A>A` may then be
 * stored before the line `A-` of its take, which would seem to be unmarked. The mark may also be stored before an earlier
 * gift. It counts as ahead if it is newer than the stored line, and the change does not make the line newer than the mark.
 *
 * Known limit: the mark does not tell how much of it is ahead, so all of it counts.
 */
function markedAhead(map: Path, { change, line }: LineChange, { storedAt, proposedAt }: Records): bigint {
  const markPath = linePath(map, { ...line, sign: '>', other: line.writer });
  const storedMark = storedAt(markPath);
  if (latestTimeOf(storedMark) <= latestTimeOf(change.before)) return 0n;
  if (latestTimeOf(proposedAt(markPath)) < latestTimeOf(change.after)) return 0n;
  return readStored(markPath, () => counterValue(storedMark));
}

const latestTimeOf = (entries: readonly Entry[]): number =>
  entries.reduce((latest, { time }) => Math.max(latest, time), 0);

const refusalOf = (path: Path, reason: string): Refusal => ({ path, key: nameAt(path, 0), reason });

/** Whether the change lowers a line. A tombstone counts even if it has no effect yet, because it may cancel later additions. */
const isLowering = (change: Change): boolean =>
  change.added.some((entry) => entry.kind !== 'live' || chainOf(entry).minus > 0) ||
  endsChain(change) ||
  growthOf(change) < 0n;

/** Returns how much the change raises a line. Throws `RecordDamaged`. */
const growthOf = ({ path, before, after }: Change): bigint =>
  readStored(path, () => counterValue(after) - counterValue(before));

/** Groups the changes by the map of their stock, and leaves out the changes of other records. */
function byStock(changes: readonly Change[]): Map<Path, StockChange[]> {
  const stocks = new Map<Path, StockChange[]>();
  for (const change of changes) {
    const record = stockRecordAt(change.path);
    if (record !== null) addToGroup(stocks, record.map, { change, line: record.line });
  }
  return stocks;
}

// ---------------------------------------------------------------- covers (take-covers.ts)

/** Returns the map of the refused stock, if more of its records could make the batch valid. Otherwise returns null. */
export function stockLackingCover(refusal: Refusal | null | undefined): Path | null {
  if (!refusal || !COVERABLE.includes(refusal.reason)) return null;
  return stockRecordAt(refusal.path)?.map ?? null;
}

/**
 * Returns the map of the record's stock, if the record is a flag or an allowance, or lets this leaf spend more. Otherwise
 * returns null.
 */
export function stockCoveredBy(path: Path, leaf: string): Path | null {
  const record = stockRecordAt(path);
  if (record === null) return null;
  const { map, line } = record;
  if (line === null || isAllowance(line)) return map;
  if (line.sign === '-') return null;
  // An addition without `other` goes to its writer. The leaf's own mark names the leaf as `other`.
  const receiver = line.other || line.writer;
  return receiver === leaf ? map : null;
}

// ---------------------------------------------------------------- what the write rules see

/** Yields what a rule per record is asked about, with its path. The records of a stock are one write. */
export function* writesIn(batch: ProposedBatch): Generator<[Path, ProposedWrite]> {
  for (const change of batch.changes) {
    if (stockRecordAt(change.path) !== null) continue;
    for (const write of proposedWrites(change, batch)) yield [change.path, write];
  }
  for (const [map, ofStock] of byStock(batch.changes)) {
    const firstPath = ofStock[0]?.change.path ?? map;
    yield [firstPath, stockWriteOf(map, ofStock, batch)];
  }
}

/** Describes all changes of the batch to one stock as one write. Its values are the stock's whole amounts. */
function stockWriteOf(map: Path, ofStock: readonly StockChange[], batch: ProposedBatch): ProposedWrite {
  const { reader, token, space, restoreOf } = batch;
  const stored = reader.ledgerOf(map);
  const before = totalsIn(reader, stored, map);
  const after = totalsIn(reader.after, stored, map);
  const changes = ofStock.map(({ change }) => change);
  const hasHappened = after.happened > stored.happened || reliesOnStoredMark(reader, stored, map, changes);
  const isRestore = changes.every(({ path }) => restoreOf?.(path)?.isExact);
  const growthOfSign = (sign: Line['sign']): number =>
    ofStock.reduce((sum, { change, line }) => sum + (line?.sign === sign ? Number(growthOf(change)) : 0), 0);
  return {
    token,
    ...placeOfStock(map),
    type: 'stock',
    oldValue: before.exists ? Number(before.amount) : undefined,
    newValue: after.exists ? Number(after.amount) : undefined,
    added: growthOfSign('+'),
    taken: growthOfSign('-'),
    ...(hasHappened && { hasHappened: true as const }),
    ...(after.allowsShortfall && { allowsShortfall: true as const }),
    ...(space !== undefined && { space }),
    ...(isRestore && { isRestore: true as const }),
  };
}

/** Whether the reader's batch, of which `changes` are a part, has a take from this stock that had already happened. */
export function hasHappenedIn(reader: SpaceReader, map: Path, changes: readonly Change[]): boolean {
  const stored = reader.ledgerOf(map);
  const after = totalsIn(reader.after, stored, map);
  return after.happened > stored.happened || reliesOnStoredMark(reader, stored, map, changes);
}

/** Whether a take among `changes` exceeds its share, and its mark is stored already. See `markedAhead`. */
function reliesOnStoredMark(reader: SpaceReader, stored: Ledger, map: Path, changes: readonly Change[]): boolean {
  const records: Records = {
    storedAt: (path) => reader.records.entries(path),
    proposedAt: (path) => reader.after.records.entries(path),
  };
  return changes.some((change) => {
    const record = stockRecordAt(change.path);
    if (record?.map !== map || record.line?.sign !== '-') return false;
    const { line } = record;
    // After a wall clock was set back, an old mark seems to be ahead. A take within the share relies on no mark.
    const isBeyondShare = stored.balanceOf(line.writer, line.generation) < growthOf(change);
    return isBeyondShare && markedAhead(map, { change, line }, records) > 0n;
  });
}

/**
 * Returns the totals of the stock as the reader shows it. Reads only the records that may differ from the `stored` ledger:
 * those that the reader overlays, and the open flags, which a large delete may hide before it has removed them.
 */
function totalsIn(reader: SpaceReader, stored: Ledger, map: Path): Totals {
  const start = stockPrefix(map);
  const paths = [...stored.openPaths, ...reader.overlaid(start, endOfPrefix(start))];
  return stored.totalsWith(paths.map((path) => [path, reader.records.entries(path)]));
}
