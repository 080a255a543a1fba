/**
 * Validates a leaf's writes to stocks (crdts/stocks/stock-ledger.ts), and describes writes to stocks for the app's
 * write rules.
 *
 * A member validates a leaf's lines even if it has no write rules. Otherwise a modified client, or a device whose share
 * was reclaimed, could sell what it does not hold. In the notation of crdts/stocks/stock-path.ts, the leaf A may raise
 * these lines:
 *
 *     A+, A+B    additions            always
 *     A-, A>B    takes and gifts      as far as A's balance stays at or above zero
 *     A>A        the mark             if the stock's generation allows a shortfall
 *     A<A        an allowance         if the same batch creates the stock, or a shortfall is allowed already
 *     A<B, A!B   reclaims, payments   never, because only members do that
 *
 * An *allowance* permits a shortfall, which means that more may be taken than was added. The *mark* counts how much of
 * A's takes had already happened when they were recorded. The marked part of a take needs no share.
 *
 * For example, A has a balance of 2 and sends a batch that raises `A-` by 3. The balance would be −1, so the batch is
 * refused. If the stock allows a shortfall and the batch also raises `A>A` by 3, it is accepted.
 *
 * Known limit: a leaf also forwards the lines of other shareholders, and a member cannot tell those from forged ones.
 * It checks only that they grow, and that their events may belong to their writers. A stricter check could cancel a
 * real sale.
 */
import type { Actor } from '../../../../crdts/causality/dot.ts';
import { readStored } from '../../../../crdts/errors/corruption.ts';
import { endOfPrefix, nameAt, type Path, keyPrefixOf } from '../../../../crdts/encoding/path.ts';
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
  shortensLife,
  type Refusal,
} from '../rules/validation/rule.ts';
import type { Shares } from './shares.ts';
import { ROW_ID } from '../../../../crdts/deletes/cover.ts';

const FOREIGN = "A device can write only its own lines of a stock's ledger.";
const LOWERED = "The lines of a stock's ledger cannot be lowered or removed.";
const RECLAIMED = 'Only a member can reclaim a share of a stock.';
const NOT_NEW = 'Only a member can allow a shortfall in a stock that exists.';
const STRICT = 'This stock does not allow a take that has already happened.';
const BEYOND_SHARE =
  "The amount exceeds this device's share of the stock. An earlier addition may have been refused, or the share reclaimed.";

/**
 * The reasons for a refusal that further records of the same stock could remove, such as a gift that has not been seen
 * yet (take-covers.ts).
 */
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
 * The ledgers against which a leaf's lines in one stock are validated. Reading the whole ledger with the batch applied
 * would cost more with every device that has ever sold. So the effect of the batch is computed as the difference
 * between two small ledgers, and added to the stored one.
 */
interface Ledgers {
  /** The whole ledger as it is stored, from the cache. */
  readonly stored: Ledger;
  /** Only the records that the batch changes, as they are stored. */
  readonly changedBefore: Ledger;
  /** Only the records that the batch changes, as they would be after the batch. */
  readonly changedAfter: Ledger;
}

// ---------------------------------------------------------------- checking a leaf's batch

/**
 * Validates the changes that the leaf with this id has sent. Returns the first refusal, or null if they are valid.
 * Throws `RecordDamaged`.
 */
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
 * Whether an event of this actor may have been written by the line's writer.
 *
 * Node records say which actors belong to a node, and a leaf cannot forward them. So a member that was off does not
 * know the actors that other nodes have begun to use meanwhile. It cannot simply refuse them, because the leaf's own
 * take may depend on a gift by such an actor. An unknown actor is therefore accepted, but only while some member that
 * could know it is away. It is never accepted in a line of the leaf itself or of a connected member.
 */
function mayBeOfWriter(core: Core, leaf: string, { writer }: Line, actor: Actor): boolean {
  const node = core.identity.nodeOf(actor);
  if (node !== null) return node === writer;
  if (writer === leaf || isConnected(core, writer)) return false;
  return [...core.holders.listed()].some((member) => !isConnected(core, member));
}

/**
 * Whether the node is this member, or a member that it can reach. The holders of an idle space have no links in that
 * space, so the space is asked too.
 */
const isConnected = ({ identity, memberLinks, space }: Core, node: string): boolean =>
  node === identity.node ||
  [...memberLinks].some((link) => link.isReady && link.info?.node === node) ||
  space?.isReachable(node) === true;

/** Validates the leaf's own allowances, marks, takes and gifts in one stock. Returns the first refusal, or null. */
function checkOwnLines(map: Path, own: readonly LineChange[], ledgers: Ledgers, records: Records): Refusal | null {
  const { stored, changedAfter } = ledgers;
  const takenByGeneration = growthByGeneration(own.filter(({ line }) => line.sign === '-'));
  const markedByGeneration = growthByGeneration(own.filter(({ line }) => isHappened(line)));
  // While the stock exists, no generation counts as new. So a leaf that replaces a stock with one that allows a
  // shortfall must delete the old one in an earlier batch.
  const firstNewGeneration = stored.exists ? Number.POSITIVE_INFINITY : stored.nextGeneration;
  for (const { change, line } of own) {
    const { generation } = line;
    const wasAllowed = stored.allowsShortfallIn(generation);
    if (isAllowance(line)) {
      const createsStock = generation >= firstNewGeneration && changedAfter.isOpen(generation);
      // Each of two concurrent inserts of a row begins a generation of its own.
      if (!wasAllowed && !createsStock && !stored.allowsShortfall) return refusalOf(change.path, NOT_NEW);
    } else if (isHappened(line)) {
      // An allowance in the same batch counts. If the leaf may not write it, the branch above refuses the batch.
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

/**
 * Returns the growth of each line, by its generation. `lines` must have at most one line per generation, as the takes
 * or the marks of one shareholder do.
 */
const growthByGeneration = (lines: readonly LineChange[]): Map<number, bigint> =>
  new Map(lines.map(({ change, line }) => [line.generation, growthOf(change)]));

/**
 * Returns the stored amount of the leaf's mark if the mark has arrived ahead of this take or gift, and otherwise 0. A
 * stock that allows no shortfall has no mark.
 *
 * A leaf that sends its current records instead of its batches may deliver them out of order. The mark `A>A` may then
 * be stored before the line `A-` of the same take, and the take would be refused because it seems to be unmarked. The
 * mark may also be stored before an earlier gift. So the mark counts as ahead if it is newer than the stored line, and
 * the change does not make the line newer than the mark.
 *
 * Known limit: the mark does not tell how much of its amount is ahead, so all of it counts.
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

/**
 * Whether the change lowers a line. A tombstone counts as lowering even if it has no effect yet, because it may cancel
 * additions that arrive later.
 */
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

/**
 * Returns the map of the stock that has caused the refusal, if more records of that stock could make the batch valid.
 * Otherwise returns null.
 */
export function stockLackingCover(refusal: Refusal | null | undefined): Path | null {
  if (!refusal || !COVERABLE.includes(refusal.reason)) return null;
  return stockRecordAt(refusal.path)?.map ?? null;
}

/**
 * Returns the map of the record's stock, if the record could make a refused write of this leaf valid. That is so for a
 * flag, an allowance, and any line that lets the leaf spend more. Otherwise returns null.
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

/**
 * Yields the writes of a batch as a rule for single writes sees them, each with its path. All records of one stock are
 * combined into one write, because a rule is about the stock's amount and not about the lines of its ledger.
 */
export function* writesIn(batch: ProposedBatch): Generator<[Path, ProposedWrite]> {
  let keysWithValues: Set<Path> | undefined;
  for (const change of batch.changes) {
    if (stockRecordAt(change.path) !== null) continue;
    if (change.marking !== undefined) {
      // Attaching leftovers to a deletion changes nothing that users see (crdts/rows/leftovers.ts).
      if (change.marking.actions.length + change.marking.follows.length === 0) continue;
      // A mark that hides nothing here is still a delete, which some rule must allow.
      const key = keyPrefixOf(change.path);
      keysWithValues ??= new Set(batch.changes.flatMap(({ path, marking }) => (marking ? [] : keyPrefixOf(path))));
      const removal = { path: key + ROW_ID, before: [], after: [], added: [] };
      for (const write of keysWithValues.has(key) ? [] : proposedWrites(removal, batch)) yield [change.path, write];
      continue;
    }
    for (const write of proposedWrites(change, batch)) yield [change.path, write];
    if (!shortensLife(change, batch.reader.recordHost.nowMs())) continue;
    for (const write of proposedWrites({ ...change, after: [], added: [] }, batch)) yield [change.path, write];
  }
  for (const [map, ofStock] of byStock(batch.changes)) {
    const firstPath = ofStock[0]?.change.path ?? map;
    yield [firstPath, stockWriteOf(map, ofStock, batch)];
  }
}

/**
 * Describes all changes of the batch to one stock as one write. Its old and new values are the amounts of the whole
 * stock.
 */
function stockWriteOf(map: Path, ofStock: readonly StockChange[], batch: ProposedBatch): ProposedWrite {
  const { reader, token, space, isRestored } = batch;
  const stored = reader.ledgerOf(map);
  const before = totalsIn(reader, stored, map);
  const after = totalsIn(reader.after, stored, map);
  const changes = ofStock.map(({ change }) => change);
  const hasHappened = after.happened > stored.happened || reliesOnStoredMark(reader, stored, map, changes);
  const isRestore = changes.every(({ path, undone }) => isRestored?.(path) || undone?.every(batch.isOwn));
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

/**
 * Whether the batch that `reader` is validating has a take from this stock that had already happened. `changes` are a
 * part of that batch.
 */
export function hasHappenedIn(reader: SpaceReader, map: Path, changes: readonly Change[]): boolean {
  const stored = reader.ledgerOf(map);
  const after = totalsIn(reader.after, stored, map);
  return after.happened > stored.happened || reliesOnStoredMark(reader, stored, map, changes);
}

/**
 * Whether a take among `changes` exceeds the share, and is valid only because its mark has arrived ahead of it. See
 * `markedAhead`.
 */
function reliesOnStoredMark(reader: SpaceReader, stored: Ledger, map: Path, changes: readonly Change[]): boolean {
  const records: Records = {
    storedAt: (path) => reader.recordHost.entries(path),
    proposedAt: (path) => reader.after.recordHost.entries(path),
  };
  return changes.some((change) => {
    const record = stockRecordAt(change.path);
    if (record?.map !== map || record.line?.sign !== '-') return false;
    const { line } = record;
    // If the leaf's wall clock was set back, an old mark seems to be ahead of a new take. An ordinary take must not be
    // reported as having happened for that reason, so only a take beyond the share counts.
    const isBeyondShare = stored.balanceOf(line.writer, line.generation) < growthOf(change);
    return isBeyondShare && markedAhead(map, { change, line }, records) > 0n;
  });
}

/**
 * Returns the totals of the stock as the reader shows it. This reads only the records that may differ from the `stored`
 * ledger. Those are the records that the reader overlays, and the flags of the open generations, which a large delete
 * may hide before it has removed them.
 */
function totalsIn(reader: SpaceReader, stored: Ledger, map: Path): Totals {
  const start = stockPrefix(map);
  const paths = [...stored.openPaths, ...reader.overlaid(start, endOfPrefix(start))];
  return stored.totalsWith(paths.map((path) => [path, reader.recordHost.entries(path)]));
}
