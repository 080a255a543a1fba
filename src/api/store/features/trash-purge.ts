/**
 * Removes the rows whose time in the trash is over, with everything that cascades from them. It also finishes the purges that
 * devices have begun. It works from descriptions, so a member needs no code of the app.
 *
 * A row's *mark* is its register `~trashed`. Its *note* is the member's local entry for it, with the time at which the
 * member got the mark (src/core/replica/trash/trash-notes.ts). A *slice* is a limited amount of work, after which the
 * purge flushes and yields. A holder's *rank* is its position among the holders, sorted by id. An event is *late* if
 * the clock of the purge lacks it.
 *
 * It goes from the top down. A row is replaced by the flag `~purged`, then its children are, and then the flag goes:
 *
 *     project (trashed)      project (~purged)      project (~purged)
 *     └ task                 └ task                 └ task (~purged)       task (~purged)
 *       └ comment              └ comment              └ comment
 *
 * From the first step on, nothing can be restored and everything below is hidden. So a late restore never shows a project
 * with half of its tasks. The flags are replicated, so any member continues after a crash.
 *
 * Before each slice, the member reads from all other holders. It therefore knows of each restore, and of each move out
 * of the row, that a member has accepted. The holders take turns by rank. Two may still purge one row, and remove the same records.
 *
 * ⚑ purge-closed: while a holder is off, that read fails, and the holder may accept a restore whenever it is on. So the member
 * first *closes* the row (crdts/rows/closed-mark.ts), and erases it once every holder has seen that (stable-clock.ts):
 *
 *     due ──each holder was heard since then──▶ closed ──each has seen the closure, and none had a restore──▶ erased
 *
 * In the same way, it removes the children of a row with `~purged` once every holder has seen that flag.
 *
 * The member that first accepts a purge stores its clock (purge-clocks.ts). The purge removes only the events in that clock. A device's
 * later rows, edits, files and document changes stay, and that device lists them as unsaved.
 */
import { documentOf } from '../../../../crdts/documents/chunk-path.ts';
import type { Clock } from '../../../../crdts/causality/clock.ts';
import { hasCode, HearsayError } from '../../../../crdts/errors/error.ts';
import { removalsUnder } from '../../../../crdts/handles/host.ts';
import { nameAt, type Path } from '../../../../crdts/encoding/path.ts';
import { type Entry, namesOf, ofKind, without } from '../../../../crdts/records/record.ts';
import { except } from '../../../../crdts/records/record.ts';
import type { Edit } from '../../../../crdts/records/records.ts';
import { closureOf, closuresIn, isClosure } from '../../../../crdts/rows/closed-mark.ts';
import {
  EDITED_SUFFIX,
  ID_SUFFIX,
  isTrashMark,
  PURGED_SUFFIX,
  TRASHED,
  TRASHED_SUFFIX,
} from '../../../../crdts/rows/row-layout.ts';
import { hasOutlivedDelete } from '../../../../crdts/rows/seed-marker.ts';
import { replaceChunks } from '../../../../crdts/types/chunks.ts';
import { removeRecord, rivals } from '../../../../crdts/types/register.ts';
import { isOn, turnOn } from '../../../../crdts/types/toggle.ts';
import { PURGE_CLOCKS, type Seen } from '../../../core/replica/trash/purge-clocks.ts';
import type { TrashNotes } from '../../../core/replica/trash/trash-notes.ts';
import type { Horizon } from '../../../core/replica/members/horizon.ts';
import { compensatingValueAt } from '../../../core/replica/rules/compensation/compensation-notes.ts';
import { awaitsIndex } from '../../../core/replica/rules/validation/reader.ts';
import { type Belongings, belongingsAt } from '../../../core/schema/belongings.ts';
import { type CascadeStep, planCascade, stepsOf } from '../../../core/schema/cascade.ts';
import { Catalog, type DescribedReference } from '../../../core/schema/catalog.ts';
import type { KnownCollection } from '../../../core/schema/description.ts';
import { editOfClearing } from '../../../core/schema/row-changes.ts';
import { existsIn, mapAt, registerAt } from '../../../core/schema/row-records.ts';
import { isCascading, leadsToTrash, suffixOfReference } from '../../../core/schema/row-state.ts';
import { soon } from '../../../platform/system/timers.ts';
import { storedChildren } from '../../http/data/rows/cascade.ts';
import { keyOf, type RowName } from '../../http/data/rows/relations.ts';
import type { LocalSpace } from '../space/local-space.ts';

/** The notes that are read, and the rows that are removed, in one turn of the event loop. */
const SLICE_NOTES = 500;
const SLICE_ROWS = 100;
/** A row's documents may have more records than a batch holds. */
const BATCH_EDITS = 2_000;

/** How much later than the previous holder each one acts. The first may lack the schema. */
const TURN_MS = 60_000;
const READ_TIMEOUT_MS = 10_000;

/** How often a member looks for the schema of a marked row, and after how long it warns that it has none. */
const UNKNOWN_POLL_MS = 60_000;
const UNKNOWN_WARN_MS = 86_400_000;

/** Reading a large trash takes at most about this share of the member's time. */
const PAUSE_MS_PER_NOTE = 2;

const nextTurn = (): Promise<void> => new Promise((resolve) => soon(resolve));

const mapOf = (row: RowName): Path => mapAt(keyOf(row));

const belongingsOf = (row: RowName): Belongings<Path> => belongingsAt(keyOf(row), row.collection.description);

export class Purge {
  /** The least time between two passes. Each reads all notes, so a series of deletes must not start one for each. */
  pauseMs = 0;
  readonly #space: LocalSpace;
  readonly #notes: TrashNotes;
  readonly #horizon: Horizon;
  /** The schema that the current call of `run` uses. */
  #catalog = new Catalog([]);
  /** The rows that may still be removed before the next check of the holders. */
  #rowsLeft = 0;
  /** This slice has begun with a read from all holders. */
  #isSliceRead = false;
  /** Why such a read has failed in the current run. */
  #absence: Error | undefined;
  /** What the purges that begin in this slice have seen. They share one stored clock. */
  #seenInSlice: Seen | undefined;
  #hasWarned = false;

  constructor(space: LocalSpace) {
    this.#space = space;
    this.#notes = space.replica.trashNotes!;
    this.#horizon = space.replica.horizon!;
  }

  /**
   * Purges all rows that are due. Returns the wall clock time at which the next one is, or undefined if there is none.
   * Throws the errors of any write. Of other errors, such as a missing holder, it throws the first after all rows.
   */
  async run(collections: readonly KnownCollection[], withoutTrash: ReadonlySet<string>): Promise<number | undefined> {
    this.#catalog = this.#catalogOf(collections, withoutTrash);
    this.#absence = undefined;
    let nextMs = Number.POSITIVE_INFINITY;
    let waitingCount = 0;
    let failure: unknown;
    for (let after = ''; ; ) {
      await this.#endSlice();
      const maps = this.#notes.page(after, SLICE_NOTES);
      if (maps.length === 0) break;
      after = maps.at(-1)!;
      for (const map of maps) {
        try {
          const dueMs = await this.#visit(map);
          if (dueMs === undefined) continue;
          nextMs = Math.min(nextMs, dueMs);
          waitingCount++;
        } catch (error) {
          // One corrupt or oversized row must not keep all others in the trash.
          if (!['RecordDamaged', 'BatchTooLarge'].includes((error as HearsayError).code)) throw error;
          failure ??= error;
        }
      }
    }
    this.pauseMs = waitingCount * PAUSE_MS_PER_NOTE;
    await this.#removeUnusedClocks();
    failure ??= this.#absence;
    if (failure !== undefined) throw failure as Error;
    return waitingCount === 0 ? undefined : nextMs;
  }

  /** A name in `withoutTrash` counts only if nothing describes that collection. */
  #catalogOf(collections: readonly KnownCollection[], withoutTrash: ReadonlySet<string>): Catalog {
    const { spaceName } = this.#space.replica;
    const described = new Catalog(collections, spaceName);
    const others = [...withoutTrash]
      .filter((name) => described.collection(name) === undefined)
      .map((name) => ({ description: { name, fields: [], uniques: [], documents: [], files: [] } }));
    return others.length === 0 ? described : new Catalog([...collections, ...others], spaceName);
  }

  /** Returns when to look at the row again, or undefined if its note is gone. */
  async #visit(map: Path): Promise<number | undefined> {
    let dueMs = this.#dueMsOf(map);
    const isDue = dueMs <= Date.now();
    if (isDue && this.#isStable(map)) await this.#beginSlice();
    // The row may have changed meanwhile.
    const isStable = isDue && this.#isStable(map);
    if (isStable) dueMs = this.#dueMsOf(map);
    else if (isDue) {
      if (!(await this.#tryToHearHolders())) return this.#closeIfHeard(map);
      if (this.#isPurged(map)) await this.#readClocks();
      // A further flag may have arrived during that read, and its clock may be behind it.
      if (this.#notes.clocks.seenBy(this.#flagsOf(map))?.isLost) await this.#readClocks();
      // A holder may have had a restore.
      dueMs = this.#dueMsOf(map);
    }
    if (dueMs === Number.POSITIVE_INFINITY) return this.#forget(map);
    if (!isDue || dueMs > Date.now()) return dueMs;
    const row = this.#rowAt(map)!;
    if (!this.#isPurged(map) || !this.#hasId(row)) return this.#purge(row, isStable);
    // A late purge has met a new row with the same id, or a restore from a backup.
    this.#write([removeRecord(map + PURGED_SUFFIX)]);
    return Date.now();
  }

  /** Whether every holder has seen that the row is closed or purged, and all that they had accepted before is here. */
  #isStable(map: Path): boolean {
    const isStable = (entry: Entry): boolean => this.#horizon.isStable(entry);
    if (this.#isPurged(map)) return this.#flagsOf(map).every(isStable);
    return closuresIn(this.#marksOf(map)).some(isStable);
  }

  /** Call for a row that waits for a holder. It is closed once its time is over by the wall clock of each. Returns like `#visit`. */
  #closeIfHeard(map: Path): number | undefined {
    const dueMs = this.#dueMsOf(map);
    if (dueMs === Number.POSITIVE_INFINITY) return this.#forget(map);
    const marks = this.#marksOf(map);
    if (!this.#isPurged(map) && closuresIn(marks).length === 0 && this.#horizon.heardMs >= dueMs + TURN_MS)
      this.#write([closureOf(map + TRASHED_SUFFIX, marks)]);
    return dueMs;
  }

  #reopen(map: Path): void {
    const closures = this.#marksOf(map).filter(isClosure);
    if (closures.length > 0) this.#write([replaceChunks(map + TRASHED_SUFFIX, namesOf(closures))]);
  }

  #marksOf(map: Path): readonly Entry[] {
    return this.#space.host.entries(map + TRASHED_SUFFIX);
  }

  /** Returns the wall clock time at which this member purges the row. It is infinite if the row has no mark. */
  #dueMsOf(map: Path): number {
    const note = this.#notes.get(map);
    const mark = registerAt(this.#space.host, nameAt(map, 0), TRASHED);
    const isPurged = this.#isPurged(map);
    const isMarked = isTrashMark(mark) && !ofKind(this.#marksOf(map), 'live').every(isClosure);
    if (note === undefined || !(isPurged || isMarked)) return Number.POSITIVE_INFINITY;
    const nowMs = Date.now();
    const row = this.#rowAt(map);
    const retentionMs = row?.collection.description.trash?.retentionMs;
    const isKnown =
      row !== undefined && (isPurged ? leadsToTrash(row.collection, isCascading) : retentionMs !== undefined);
    const seenMs = note.seenMs ?? nowMs;
    // Without a trash, the row shows and may be in use. If the trash returns, the row gets the whole retention.
    const kept = row !== undefined && !isKnown && !isPurged ? null : seenMs;
    if (note.seenMs === null && kept !== null) this.#reopen(map);
    if (kept !== note.seenMs) this.#space.node.keepAll(() => this.#notes.put(map, kept));
    if (!isKnown && nowMs - Math.min(seenMs, Number(mark) || seenMs) > UNKNOWN_WARN_MS) this.#warnOfUnknown(map);
    const { rank } = this.#notes;
    if (!isKnown || rank === undefined) return nowMs + UNKNOWN_POLL_MS;
    if (isPurged) return Math.min(seenMs, nowMs) + rank * TURN_MS;
    // If this member's wall clock was behind when it got the mark, the device's is the better one, unless that is far ahead.
    const sinceMs = Number(mark) <= nowMs + retentionMs! ? Math.max(seenMs, Number(mark)) : seenMs;
    const dueMs = sinceMs + retentionMs! + rank * TURN_MS;
    const isHeld = dueMs <= nowMs && this.#space.replica.recovery?.mayBeOutdated(Number(mark), nowMs) === true;
    return isHeld ? nowMs + UNKNOWN_POLL_MS : dueMs;
  }

  #warnOfUnknown(map: Path): void {
    if (this.#hasWarned) return;
    this.#hasWarned = true;
    const message = 'a row is in a trash that the schema lacks, and is never purged; run "hearsay schema push"';
    this.#space.config.logger.warn({ key: nameAt(map, 0) }, message);
  }

  #rowAt(map: Path): RowName | undefined {
    const key = nameAt(map, 0);
    const collection = this.#catalog.collectionAt(key);
    return collection && { collection, id: key.slice(collection.name.length + 1) };
  }

  #isMarked(map: Path): boolean {
    return isTrashMark(registerAt(this.#space.host, nameAt(map, 0), TRASHED));
  }

  #isPurged(map: Path): boolean {
    return isOn(this.#space.host.entries(map + PURGED_SUFFIX), 0);
  }

  #flagsOf(map: Path): Entry[] {
    return ofKind(this.#space.host.entries(map + PURGED_SUFFIX), 'live');
  }

  #hasId(row: RowName): boolean {
    const { host } = this.#space;
    return existsIn(host, mapOf(row)) && !hasOutlivedDelete(host, mapOf(row));
  }

  #forget(map: Path): undefined {
    // A restore or an erasing delete has overtaken the closure.
    this.#reopen(map);
    this.#space.node.keepAll(() => this.#notes.delete(map));
  }

  // ---------------------------------------------------------------- purging

  async #purge(root: RowName, isStable: boolean): Promise<undefined> {
    const map = mapOf(root);
    const seen = this.#seenBy(map);
    if (this.#hasId(root)) this.#erase(root, seen, true);
    // A device has removed only what it had. The fields and files that are left are listed as unsaved by their devices.
    else if (this.#isPurged(map)) this.#write(this.#removalsOfDocuments(seen.events, root));
    // The row has a mark but no `id`, because it was also deleted without the trash. That delete's orphans are not this
    // purge's to remove.
    else this.#write([removeRecord(map + TRASHED_SUFFIX)]);
    const flagged = this.#isPurged(map) ? [root] : [];
    for (let row = flagged.pop(); row !== undefined; row = flagged.pop()) {
      // A row that was inserted again meanwhile keeps its children.
      while (!this.#hasId(row) && !this.#removeSomeBelow(row, seen, flagged)) {
        await this.#endSlice();
        await (isStable ? this.#beginSlice() : this.#hearHolders());
      }
      this.#end(row);
    }
    if (!this.#hasId(root)) this.#forget(map);
  }

  /** A purge without a clock begins now. If no holder has its clock any more, waiting is of no use, and any child may be late work. */
  #seenBy(map: Path): Seen {
    const { clocks } = this.#notes;
    const flags = this.#flagsOf(map);
    const stored = clocks.seenBy(flags);
    if (stored?.isLost) {
      const message = 'the clock of a purge is missing or corrupt, so its children stay; delete the rows in "problems"';
      this.#space.config.logger.warn({ key: nameAt(map, 0) }, message);
    }
    if (stored !== undefined) return stored;
    this.#space.node.keepAll(() => {
      this.#seenInSlice ??= clocks.store(this.#space.replica.engine.clock.clone());
      clocks.assign(flags, this.#seenInSlice);
    });
    this.#space.checkOpen();
    return this.#seenInSlice!;
  }

  #end(row: RowName): void {
    const map = mapOf(row);
    this.#write([removeRecord(map + PURGED_SUFFIX)]);
    if (this.#hasId(row)) return;
    // A restore that has arrived meanwhile stays, because its device has yet to list it as unsaved.
    if (this.#isMarked(mapOf(row))) this.#write([removeRecord(map + TRASHED_SUFFIX)]);
    this.#forget(map);
  }

  /** Returns true once no reference to `parent` is left among the events `seen`. It adds the children that get a flag to `flagged`. */
  #removeSomeBelow(parent: RowName, seen: Seen, flagged: RowName[]): boolean {
    const cascade = planCascade<DescribedReference>(parent, (each) => this.#catalog.referrersOf(each), 'root');
    try {
      for (const step of stepsOf(cascade, (referrer, id) => this.#seenChildren(seen.events, referrer, id))) {
        if (this.#rowsLeft <= 0) return false;
        if (step.referrer.onDelete === 'clear') this.#clear(step);
        else if (this.#isReferredTo(step)) flagged.push(this.#erase(step, seen, true));
        else this.#erase(step, seen, false);
      }
      return true;
    } catch (error) {
      if (awaitsIndex(error)) return false;
      throw error;
    }
  }

  /** Unlike a delete, a purge spares a child whose cascading reference is not among `events`. Its device lists it as unsaved. */
  *#seenChildren(events: Clock, referrer: DescribedReference, parentId: string): Generator<string, void> {
    const suffix = suffixOfReference(referrer);
    const isSeen = (id: string): boolean => {
      const [value] = rivals(this.#space.host.entries(mapOf({ collection: referrer.child, id }) + suffix), Date.now());
      return value !== undefined && !this.#isLate(events, value);
    };
    for (const id of storedChildren(this.#space.host, referrer, parentId))
      if (referrer.onDelete === 'clear' || isSeen(id)) yield id;
  }

  /** Whether a live entry is missing from `events`. A compensating value counts as the event of its original. */
  #isLate(events: Clock, entry: Entry): boolean {
    if (entry.kind !== 'live' || events.has(entry.actor, entry.n)) return false;
    const { actor, n } = compensatingValueAt(this.#space.replica.engine, entry)?.original ?? entry;
    return !events.has(actor, n);
  }

  /** Returns a removal that is concurrent with the late values of its record. */
  #sparing(isLate: (entry: Entry) => boolean, removal: Edit): Edit {
    const late = this.#space.host.entries(removal.path).filter(isLate);
    if (late.length === 0) return removal;
    return {
      ...removal,
      decide(entries, dot) {
        const earlier = except(entries, late);
        const decision = removal.decide(earlier, dot);
        return decision && { ...decision, keep: without(entries, without(earlier, decision.keep)) };
      },
    };
  }

  #isReferredTo({ collection, id }: RowName): boolean {
    return this.#catalog
      .referrersOf(collection)
      .some((referrer) => storedChildren(this.#space.host, referrer, id).next().done !== true);
  }

  #clear(step: CascadeStep<DescribedReference>): void {
    this.#write([editOfClearing(step)]);
    this.#rowsLeft--;
  }

  /** If a write throws, the next run must find the row again: by its flag, or else by its fields. */
  #erase(row: RowName, seen: Seen, isFlagged: boolean): RowName {
    const map = mapOf(row);
    const flag = map + PURGED_SUFFIX;
    const files = belongingsOf(row).files.flatMap((prefix) => removalsUnder(this.#space.host, prefix));
    const isLate = (entry: Entry): boolean => this.#isLate(seen.events, entry);
    const spare = (removal: Edit): Edit => this.#sparing(isLate, removal);
    const belongings = [...this.#removalsOfDocuments(seen.events, row), ...files.map(spare)];
    // Without `~edited`, nobody would remove the values that are left, or list them as unsaved.
    const isEdited = this.#space.host.entries(map + EDITED_SUFFIX).some(isLate);
    const fields = removalsUnder(this.#space.host, map)
      .filter(({ path }) => path !== flag && path !== map + ID_SUFFIX)
      .map((removal) => (isEdited ? spare(removal) : removal));
    const id = removeRecord(map + ID_SUFFIX);
    // The flag and the removal of `id` are in one batch, because `#visit` removes a flag that it finds beside an `id`.
    if (isFlagged) this.#notes.clocks.within(seen, () => this.#write([turnOn(flag, 0), id, ...fields, ...belongings]));
    else this.#write([...belongings, id, ...fields]);
    this.#rowsLeft--;
    return row;
  }

  /** A leaf's late chunk stays, and that leaf restores the rest (document-rescue.ts). A member's late chunks are mostly such copies. */
  #removalsOfDocuments(events: Clock, row: RowName): Edit[] {
    const { host, replica } = this.#space;
    const isLateEdit = (entry: Entry): boolean =>
      this.#isLate(events, entry) &&
      replica.identity.nodes().get(replica.identity.nodeOf(entry.actor) ?? '')?.entry.role !== 'member';
    return belongingsOf(row)
      .documents.flatMap((prefix) => removalsUnder(host, prefix))
      .map((removal) => (documentOf(removal.path) === null ? removal : this.#sparing(isLateEdit, removal)));
  }

  /** It bypasses the host, so that no undo history of the member's program records it. */
  #write(edits: readonly Edit[]): void {
    for (let at = 0; at < edits.length; at += BATCH_EDITS)
      void this.#space.node.write(edits.slice(at, at + BATCH_EDITS));
  }

  async #endSlice(): Promise<void> {
    this.#rowsLeft = 0;
    this.#isSliceRead = false;
    this.#seenInSlice = undefined;
    await this.#space.node.flush();
    await nextTurn();
    this.#space.checkOpen();
  }

  /** Begins a slice, unless one has rows left. */
  async #beginSlice(): Promise<void> {
    if (this.#rowsLeft > 0) return;
    await this.#endSlice();
    this.#rowsLeft = SLICE_ROWS;
  }

  /** Like `#hearHolders`, but returns false if a holder is missing. A run waits for it only once. */
  async #tryToHearHolders(): Promise<boolean> {
    try {
      if (this.#absence === undefined) await this.#hearHolders();
    } catch (error) {
      if (!hasCode(error, ['QuorumNotReached', 'NotReady'])) throw error;
      this.#absence = error as Error;
    }
    return this.#absence === undefined;
  }

  /** Like `#beginSlice`, with a read from all holders. Throws `NotReady`, and the errors of a quorum read. */
  async #hearHolders(): Promise<void> {
    if (this.#rowsLeft > 0 && this.#isSliceRead) return;
    await this.#endSlice();
    // `synced` would cover only what the holders have advertised. In a named space, the read also connects them.
    if (this.#notes.areHoldersPresent || this.#space.replica.spaceName !== undefined)
      await this.#space.refresh('', { isPrefix: true, r: 'all', timeoutMs: READ_TIMEOUT_MS });
    if (!this.#notes.areHoldersPresent)
      throw new HearsayError('NotReady', 'A member that holds the space is not connected, or its wall clock differs.');
    this.#rowsLeft = SLICE_ROWS;
    this.#isSliceRead = true;
  }

  /** A flag may arrive before its clock, which `refresh` does not read. */
  async #readClocks(): Promise<void> {
    await this.#space.node.quorum.pull(PURGE_CLOCKS, { copies: 'all', timeoutMs: READ_TIMEOUT_MS });
    // Its purges are over, so another holder may have removed that clock meanwhile.
    this.#seenInSlice = undefined;
  }

  async #removeUnusedClocks(): Promise<void> {
    const { clocks } = this.#notes;
    const unused = new Set(clocks.unused());
    if (unused.size === 0) return;
    const { engine } = this.#space.replica;
    // With causal context, the end of a purge may have overtaken the flags of its children.
    const isStable = (path: Path): boolean =>
      ofKind(engine.read(path).entries, 'live').every((entry) => this.#horizon.isStable(entry)) &&
      !engine.hasCausalContext;
    const isRead = ![...unused].every(isStable) && (await this.#tryToHearHolders());
    if (isRead) await this.#readClocks();
    const paths = clocks.unused().filter((path) => unused.has(path) && (isRead || isStable(path)));
    this.#space.node.keepAll(() => clocks.remove(paths));
  }
}
