/**
 * Finds a leaf's orphan rows, for orphans.ts. Those are the rows whose cascading reference this leaf has written, and
 * whose parent is missing (src/core/schema/row-state.ts). A cascading reference is a field that names the row's parent,
 * such as the task of a comment, and that makes the row go when the parent is deleted.
 *
 * What happens to such a row depends on how it got under the parent, and on whether the reference was *saved*
 * (saved-references.ts) before the parent was deleted:
 *
 *     this leaf's write                            listed as unsaved    after the app dismisses it
 *     an insert that was not saved                 all its values       the row is deleted
 *     a saved insert, if the parent has no trash   nothing
 *     a saved insert, if the parent has a trash    all its values       the row stays stored
 *     a move                                       only the reference   the row stays stored
 *
 * A moved row is never deleted, because it may hold other users' work. A saved row under a parent without a trash is
 * not listed, because it is an ordinary child that the user meant to delete with the parent. But it is listed if the
 * delete was made earlier, on an offline device whose user never saw the row.
 *
 * An ordinary delete does not erase a parent that has a trash. So a saved row can lose such a parent without anybody
 * having meant that, which is why the third case is listed:
 *
 * 1. Ann inserts a project, and goes offline.
 * 2. Bob inserts a task into the project, or moves one there. A member saves that.
 * 3. Ann undoes her insert. That erases the project, even though its collection has a trash. Nobody meant to delete the
 *    task, so Bob's leaf lists it.
 *
 * A row whose parent is still stored is not listed, even if that parent is an orphan itself, because the row is not
 * lost while the parent is there. Neither is a row that a trash hides, or one that the undo of a delete has restored.
 */
import { Clock, clockFrom } from '../../../../crdts/causality/clock.ts';
import { removalsUnder } from '../../../../crdts/handles/host.ts';
import { endOfName, type Path } from '../../../../crdts/encoding/path.ts';
import { type Entry, ofKind, TOMBSTONE } from '../../../../crdts/records/record.ts';
import { ID_SUFFIX, PURGED_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import { isEntered } from '../../../../crdts/causality/timestamp.ts';
import { rivals } from '../../../../crdts/types/register.ts';
import { dotOfId, idOf } from '../../../core/cluster/notices.ts';
import { mapAt } from '../../../core/schema/row-records.ts';
import {
  cascadingParentsOf,
  decidesExistence,
  hasId,
  isCascading,
  parentIdOf,
  placeOf,
  suffixOfReference,
} from '../../../core/schema/row-state.ts';
import type { Reference } from '../schema/definition.ts';
import type { Receipt, Orphan, OrphanFinder } from './orphans.ts';
import { parentsOf } from '../relations/parents.ts';
import { belongingsOf, HIDDEN_REASON, isOrphanReason, mapOf, ORPHAN_REASON } from '../relations/relations.ts';
import { recordsUnder } from './row-records.ts';
import { SavedReferences } from './saved-references.ts';
import type { Table } from '../reading/table.ts';
import type { Refusals } from '../../../api/access/local.ts';
import type { ReplicaReader } from '../../../api/access/replica.ts';

/** The most events of this leaf that `search` looks up in one turn of the event loop. */
const TURN_DOTS = 2_000;

export class OrphanRows implements OrphanFinder {
  readonly #table: Table;
  readonly #refusals: Refusals;
  /** All events of this leaf, as of this turn's `search`. */
  #own = new Clock();
  /** The events of this leaf that have yet to be searched for references. */
  #unsearched = new Clock();
  readonly #saved: SavedReferences;
  /**
   * The *late* references. They were saved, but an offline device had already deleted a row above their parent. They
   * are listed despite being saved, once their parent is removed. See `#rememberIfLate`.
   */
  readonly #late: SavedReferences;
  /** Whether `#late` has events that `markSaved` has yet to store. */
  #isLateUnstored = false;
  /**
   * For each row id, this leaf's references that lead to a missing parent and are not saved. `markSaved` must leave
   * them out.
   */
  readonly #unsaved = new Map<string, Entry[]>();
  hasNews = false;

  constructor(table: Table) {
    this.#table = table;
    this.#refusals = table.hub.source.shared.refusals;
    this.#saved = new SavedReferences(table.hub.source.shared, table.definition.name);
    this.#late = new SavedReferences(table.hub.source.shared, table.definition.name, 'late');
  }

  get isSearching(): boolean {
    return !this.#unsearched.isEmpty;
  }

  restart(replica: ReplicaReader): void {
    this.#unsearched = clockFrom(replica.ownEvents());
  }

  search(replica: ReplicaReader): Path[] {
    this.#own = clockFrom(replica.ownEvents());
    this.#saved.load();
    this.#late.load();
    return replica.walk(this.#unsearched, TURN_DOTS).map(({ path }) => path);
  }

  suspectsAt(path: Path): string[] {
    const table = this.#table;
    const isIt =
      path.startsWith(table.prefix) && decidesExistence(table.definition, path.slice(endOfName(path, 0) + 1));
    const id = isIt ? table.idOf(path) : undefined;
    return id === undefined ? [] : [id];
  }

  idOfReceipt(key: string, reason: string): string | undefined {
    const start = `${this.#table.definition.name}/`;
    const id = key.slice(start.length);
    return isOrphanReason(reason) && key.startsWith(start) && !id.includes('/') ? id : undefined;
  }

  /**
   * Returns the row as an orphan if it must be listed. A reference that a member has refused does not count, because
   * the refusal has listed it already.
   */
  find(id: string, wasFound: boolean): Orphan | undefined {
    const table = this.#table;
    const { records } = parentsOf(table.hub);
    let orphan: Orphan | undefined;
    this.#unsaved.delete(id);
    for (const reference of table.definition.references.filter(isCascading)) {
      const [entry] = rivals(records.entries(table.pathOf(id) + suffixOfReference(reference)), Date.now());
      if (entry === undefined || !this.#own.has(entry.actor, entry.n) || this.#refusals.dots.has(entry.actor, entry.n))
        continue;
      const parent = parentIdOf(records, reference, id);
      if (parent === undefined || !table.exists(id)) continue;
      const isSaved = this.#saved.events.has(entry.actor, entry.n);
      const isMissing = table.isMissing(reference.column, parent);
      const isInTrash = isMissing && table.isInTrash(reference.column, parent);
      const purger = isInTrash && !isSaved ? this.#purgerOf(reference, parent) : undefined;
      // This user has purged the row together with its parent, so it is not lost work. Counting it as saved keeps it
      // from being listed while members erase the rows between the two.
      if (purger === 'self') this.#saved.events.add(entry.actor, entry.n);
      if (!isMissing || (isInTrash && purger !== 'other')) {
        this.hasNews ||= !isSaved;
        continue;
      }
      if (!isSaved) this.#unsaved.set(id, [...(this.#unsaved.get(id) ?? []), entry]);
      const isLate = this.#late.events.has(entry.actor, entry.n);
      if (hasId(records, reference.parent, parent)) {
        if (isSaved && !isLate) this.#rememberIfLate(reference, parent, entry);
        continue;
      }
      const mayGoWithParent = isSaved && !hasTrash(reference) && this.#isInsert(id, entry);
      if (!mayGoWithParent || isLate || wasFound || this.#wasDeletedBefore(mapOf(reference.parent, parent), entry))
        orphan ??= this.#orphanOf(reference, id, entry);
    }
    return orphan;
  }

  /**
   * Returns whether this leaf or another replica has purged the parent, or a row that the parent cascades from. Members
   * are then removing the children of the purged row. Returns undefined if no such row is being purged.
   */
  #purgerOf(reference: Reference, parentId: string): 'self' | 'other' | undefined {
    for (const map of this.#rowsAbove(reference, parentId)) {
      const flags = ofKind(this.#table.hub.source.entries(map + PURGED_SUFFIX), 'live');
      if (flags.length > 0) return flags.some(({ actor, n }) => this.#own.has(actor, n)) ? 'self' : 'other';
    }
    return undefined;
  }

  /** Yields the path of the parent's map, and then those of all rows that the parent cascades from. */
  *#rowsAbove({ parent }: Reference, parentId: string): Generator<Path> {
    const { records } = parentsOf(this.#table.hub);
    const start = placeOf(parent, parentId);
    const reached = new Map([[start.key, start]]);
    for (const [key, row] of reached) {
      yield mapAt(key);
      for (const above of cascadingParentsOf(records, row)) reached.set(above.key, above);
    }
  }

  /**
   * Remembers the reference as late if a row above it was deleted before the reference was written. The parent is still
   * stored, as an orphan, so the row cannot be listed yet. But the times must be compared now: when the parent is
   * dismissed and removed, the tombstone with the time of that delete will be long gone.
   */
  #rememberIfLate(reference: Reference, parentId: string, entry: Entry): void {
    if (![...this.#rowsAbove(reference, parentId)].some((map) => this.#wasDeletedBefore(map, entry))) return;
    this.#late.events.add(entry.actor, entry.n);
    this.#isLateUnstored = true;
    this.hasNews = true;
  }

  /**
   * Whether the row at `map` is deleted, and the delete is older than `entry`. A device that was offline may deliver
   * its delete long after the child was saved. Its user has never seen that child, and did not mean to delete it.
   */
  #wasDeletedBefore(map: Path, entry: Entry): boolean {
    const ids = this.#table.hub.source.entries(map + ID_SUFFIX);
    if (!isEntered(entry) || rivals(ids, Date.now()).length > 0) return false;
    return ofKind(ids, TOMBSTONE).some(({ time }) => time < entry.time);
  }

  #idsOf(id: string): readonly Entry[] {
    return rivals(this.#table.hub.source.entries(this.#table.pathOf(id) + ID_SUFFIX), 0);
  }

  /**
   * Whether `entry` was written by the row's insert, instead of a later move. On a leaf, all events of a batch have the
   * same timestamp, so it is enough to compare `entry` with the row's `id`.
   */
  #isInsert(id: string, entry: Entry): boolean {
    return isEntered(entry) && this.#idsOf(id).every(({ actor, time }) => actor === entry.actor && time === entry.time);
  }

  /**
   * Describes the row as an orphan. `entry` is the value of its reference. Returns undefined if an undo has restored
   * both the row and the reference, because the user has then entered nothing that could be lost.
   */
  #orphanOf(reference: Reference, id: string, entry: Entry): Orphan | undefined {
    const table = this.#table;
    const map = table.pathOf(id);
    if (!isEntered(entry) && !this.#idsOf(id).some(isEntered)) return undefined;
    const name = idOf(entry.time, entry);
    if (!this.#isInsert(id, entry))
      return { name, reason: HIDDEN_REASON, records: () => recordsUnder(table, map + suffixOfReference(reference)) };
    const orphan = { name, reason: ORPHAN_REASON, records: () => recordsUnder(table, map) };
    if (hasTrash(reference) && this.#saved.events.has(entry.actor, entry.n)) return orphan;
    const prefixes = [map, ...belongingsOf(table.definition, id)];
    return { ...orphan, removal: (host) => prefixes.flatMap((prefix) => removalsUnder(host, prefix)) };
  }

  /** Records all events of this leaf as saved, except the references whose parent is missing already. */
  markSaved(): void {
    const events = this.#own.clone();
    for (const { actor, n } of [...this.#unsaved.values()].flat()) events.remove(actor, n, n);
    this.#saved.add(events);
    if (this.#isLateUnstored) this.#late.add(this.#late.events.clone());
    this.#isLateUnstored = false;
    this.hasNews = false;
  }

  /**
   * A listed item stays if somebody else has removed the row, so that the user does not lose its values. Its receipt
   * stays too, because the removal may be undone.
   *
   * That does not apply to a saved move, or to a saved row whose parent has a trash (see the header). A script such as
   * `hearsay spaces move` may have removed its parent just before the row itself, and nothing is lost then.
   */
  staysListed(id: string, { name, reason }: Receipt): boolean {
    const isOfAnyDelete =
      reason === HIDDEN_REASON || this.#table.definition.references.filter(isCascading).some(hasTrash);
    return !this.#table.exists(id) && !(isOfAnyDelete && this.#saved.events.has(...dotOfId(name)));
  }
}

const hasTrash = ({ parent }: Reference): boolean => parent.trash !== undefined;
