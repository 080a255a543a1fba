/**
 * What a move (move.ts) does with deleted rows. A delete leaves a *mark* on each key, which lists the dots that it hides
 * (crdts/deletes/mark.ts).
 *
 * A row that is deleted before its move stays in the source's trash. If it is restored there, a later move takes it.
 *
 * A *late* mark lists dots that were copied already, as that of a device that was offline. The move writes it to the target, with
 * the dots of those copies instead. So the row goes to the target's trash, and what was written there since is not hidden. The
 * receipts (plan.ts) tell which values are such copies. They are updated as in late-deletes.ts, so a mark is carried once.
 */
import { Clock, dotsOf as dotsIn } from '../../../crdts/causality/clock.ts';
import { isBelongingOf, ROW_ID } from '../../../crdts/deletes/cover.ts';
import { addMark, type Deletion, type Mark } from '../../../crdts/deletes/mark.ts';
import { MARK_SUFFIX, mayBeMarked } from '../../../crdts/deletes/mark-path.ts';
import { endOfPrefix, PATH_BYTES_MAX, type Path, typeOf } from '../../../crdts/encoding/path.ts';
import type { Edit, Engine } from '../../../crdts/engine/engine.ts';
import { type Entry, ofKind } from '../../../crdts/records/record.ts';
import { stockRecordAt } from '../../../crdts/stocks/stock-path.ts';
import { chainKey, greatest } from '../../../crdts/types/chains.ts';
import { type Chain, chainOf } from '../../../crdts/types/counter.ts';
import { registerValue, rivals, setRegister } from '../../../crdts/types/register.ts';
import { deletionsBelow } from '../../core/schema/deleting.ts';
import { recordsOf } from '../node/records-of.ts';
import { RECEIPT_MS } from './delete-notes.ts';
import { isUntouchedCopy } from './late-deletes.ts';
import { chainsAt, dotsOf, type Receipt, receiptPathOf, stateOf } from './plan.ts';

/** Whether the key is a deleted row that is still stored, or a document or file of one. */
export function isInTrash(engine: Engine, key: Path): boolean {
  const cover = engine.marks.coverAt(key);
  if (cover === undefined) return false;
  if (cover.hiding((path) => engine.read(path).entries).length > 0) return true;
  return cover.deletions.some(({ parent }) => isBelongingOf(key, parent) && isInTrash(engine, parent!));
}

export interface Sides {
  readonly source: Engine;
  readonly target: Engine;
  /** Returns undefined for a key that is not under the move's prefix. */
  readonly targetKeyOf: (key: Path) => Path | undefined;
}

export interface LateMarks {
  /** Each parent precedes its children. */
  readonly marks: Edit[];
  readonly receipts: Edit[];
}

/** Returns the target's edits for a delete of the row `root`, or undefined if the target has no copy of the row that it saw. */
export function planMarks(sides: Sides, root: Path, deletion: Deletion, nowMs: number): LateMarks | undefined {
  const { source, targetKeyOf } = sides;
  if (!coverOfCopies(sides, root, deletion, nowMs)?.hasId) return undefined;
  const records = { ...recordsOf(source), markedBy: (id: string) => source.marks.childrenOf(id) };
  const planned: LateMarks = { marks: [], receipts: [] };
  const marked = new Set<Path>();
  for (const [key, each] of [[root, deletion] as const, ...deletionsBelow(records, root, deletion.id)]) {
    const copies = each.parent === undefined || marked.has(each.parent) ? coverOfCopies(sides, key, each, nowMs) : null;
    if (!copies || copies.mark.seen.isEmpty) continue;
    marked.add(key);
    planned.marks.push(...addMark(targetKeyOf(key)!, copies.mark));
    planned.receipts.push(...copies.receipts);
  }
  return planned;
}

/** Returns a mark that hides the copies of what the deletion has seen of one key. */
function coverOfCopies(
  { target, targetKeyOf }: Sides,
  key: Path,
  deletion: Deletion,
  nowMs: number,
): { mark: Mark; receipts: Edit[]; hasId: boolean } | undefined {
  const targetKey = targetKeyOf(key);
  if (targetKey === undefined || !mayBeMarked(targetKey) || (targetKey + MARK_SUFFIX).length > PATH_BYTES_MAX)
    return undefined;
  const records = recordsOf(target);
  const [seen, references, totals, receipts] = [new Clock(), new Clock(), [] as Chain[], [] as Edit[]];
  const stocks: (readonly [Path, Entry[]])[] = [];
  let digests: Set<string> | undefined;
  let hasId = false;
  for (const [targetPath, entries] of records.scan(targetKey, endOfPrefix(targetKey))) {
    const [suffix, live] = [targetPath.slice(targetKey.length), ofKind(entries, 'live')];
    if (live.length === 0) continue;
    const receiptPath = receiptPathOf(key + suffix, targetPath);
    if (stockRecordAt(targetPath) !== null) stocks.push([targetPath, live]);
    else if (typeOf(targetPath) === 'counter')
      coverAmount(live, chainsAt(records.entries, receiptPath), deletion, seen, totals);
    else {
      const stored = records.entries(receiptPath);
      const [receipt, values] = [registerValue(stored, nowMs) as Receipt | undefined, rivals(entries, nowMs)];
      if (receipt === undefined || !isUntouchedCopy(values, receipt, stored)) continue;
      // A receipt has only a digest of the source's dots. For several dots, the time decides.
      const [dots, , movedTime] = receipt;
      digests ??= new Set(Array.from(dotsIn(deletion.seen), (dot) => dotsOf([{ ...live[0]!, ...dot }])));
      if (values.length > 1 ? deletion.entries.every(({ time }) => time < movedTime) : !digests.has(dots)) continue;
      for (const { actor, n } of live) seen.add(actor, n);
      if (suffix === deletion.reference?.suffix) for (const { actor, n } of live) references.add(actor, n);
      // Any value of a new row with this id may follow, also a default, whose timestamp is lower.
      receipts.push(setRegister(receiptPath, [dots, stateOf([]), 0], nowMs + RECEIPT_MS));
      hasId ||= suffix === ROW_ID;
    }
  }
  // A stock has no copies, and goes with its row.
  for (const [path, live] of hasId ? stocks : []) {
    for (const { actor, n } of live) seen.add(actor, n);
    if (typeOf(path) === 'counter') totals.push(...live.map(chainOf));
  }
  const parent = deletion.parent && targetKeyOf(deletion.parent);
  const reference = deletion.reference && { suffix: deletion.reference.suffix, dots: references };
  return { mark: { ...deletion, seen, totals, parent, reference }, receipts, hasId };
}

/** Covers as much of a counter as the deletion has seen of the `moved` chains. The move has added their sum to a chain of its own. */
function coverAmount(live: Entry[], moved: Chain[], deletion: Deletion, seen: Clock, totals: Chain[]): void {
  const known = greatest(deletion.totals);
  let rest = 0;
  for (const chain of greatest(moved).values()) {
    const { plus = 0, minus = 0 } = known.get(chainKey(chain)) ?? {};
    rest += Math.min(plus, chain.plus) - Math.min(minus, chain.minus);
  }
  for (const entry of moved.some((chain) => known.has(chainKey(chain))) ? live : []) {
    const chain = chainOf(entry);
    const [plus, minus] = [Math.min(chain.plus, Math.max(0, rest)), Math.min(chain.minus, Math.max(0, -rest))];
    rest -= plus - minus;
    totals.push({ ...chain, plus, minus });
    if (plus === chain.plus && minus === chain.minus) seen.add(entry.actor, entry.n);
  }
}
