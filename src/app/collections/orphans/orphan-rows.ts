/**
 * Finds the orphan rows of a leaf (orphans.ts): rows whose cascading reference it has written, and whose parent is
 * missing (relations.ts).
 *
 * A row is removed only if this leaf has inserted it under a parent that is gone. A moved or restored row may hold other
 * users' work, so it stays stored, and only its reference is listed. The children of a stored orphan are not lost while
 * it is there, so they are not listed. Neither is a row that a trash hides.
 *
 * A row that was saved before its parent was deleted (saved-references.ts) goes with that parent, and is not listed. That holds only
 * for a new row under a parent without a trash. The others are listed whenever the parent was erased, and are never removed:
 *
 * 1. Ann inserts a project, and goes offline.
 * 2. Bob moves a task into it, or inserts one. That is saved.
 * 3. Ann undoes her insert. That erases the project, also if it has a trash. Nobody has meant to delete the task.
 */
import { Clock } from '../../../../crdts/causality/clock.ts';
import { removalsUnder } from '../../../../crdts/handles/host.ts';
import { endOfName, type Path } from '../../../../crdts/encoding/path.ts';
import { type Entry, ofKind } from '../../../../crdts/records/record.ts';
import { ID_SUFFIX, PURGED_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import { isEntered } from '../../../../crdts/causality/timestamp.ts';
import { rivals } from '../../../../crdts/types/register.ts';
import type { Observed } from '../../../api/store/space/context.ts';
import { type Refusals, refusalsOf } from '../../../api/store/space/refusals.ts';
import { savedIdentity } from '../../../core/cluster/identity.ts';
import { pathOfNode, recordOf } from '../../../core/cluster/node-record.ts';
import { dotOfId, idOf } from '../../../core/cluster/notices.ts';
import { hostOf } from '../../../../crdts/handles/host-owner.ts';
import type { Reference } from '../schema/definition.ts';
import type { Receipt, Orphan, OrphanFinder } from './orphans.ts';
import { decidesExistence, parentsOf } from '../relations/parents.ts';
import {
  belongingsOf,
  hasId,
  HIDDEN_REASON,
  isCascading,
  isOrphanReason,
  mapOf,
  ORPHAN_REASON,
  parentIdOf,
  suffixOfReference,
} from '../relations/relations.ts';
import { recordsUnder } from './row-records.ts';
import { SavedReferences } from './saved-references.ts';
import type { Table } from '../reading/table.ts';

/** The work of one turn of the event loop. */
const TURN_DOTS = 2_000;

export class OrphanRows implements OrphanFinder {
  readonly #table: Table;
  readonly #refusals: Refusals;
  /** This leaf's events, as of this turn's `search`. */
  #own = new Clock();
  /** Those that are still to be searched for references. */
  #unsearched = new Clock();
  readonly #saved: SavedReferences;
  /** Saved references that are handed back all the same, once their parent is removed. */
  readonly #late: SavedReferences;
  #isLateUnstored = false;
  /** By the id of the row: this leaf's references that lead to no row and are not saved. */
  readonly #unsaved = new Map<string, Entry[]>();
  hasNews = false;

  constructor(table: Table) {
    this.#table = table;
    this.#refusals = refusalsOf(hostOf(table.hub.source.store).context);
    this.#saved = new SavedReferences(this.#refusals, table.definition.name);
    this.#late = new SavedReferences(this.#refusals, table.definition.name, 'late');
  }

  get isSearching(): boolean {
    return !this.#unsearched.isEmpty;
  }

  restart(observed: Observed): void {
    this.#unsearched = ownEventsOf(observed);
  }

  search(observed: Observed): Path[] {
    this.#own = ownEventsOf(observed);
    this.#saved.load();
    this.#late.load();
    return observed.engine.walk(this.#unsearched, TURN_DOTS).map(({ path }) => path);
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

  /** Returns undefined also if a member has refused the write. */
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
      // The user has purged the row with its parent. It must not be handed back while members erase the rows between them.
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

  /** Returns who has purged the parent, or else a row that it cascades from. Members are then removing the children. */
  #purgerOf(reference: Reference, parentId: string): 'self' | 'other' | undefined {
    for (const map of this.#rowsAbove(reference, parentId)) {
      const flags = ofKind(this.#table.hub.source.entries(map + PURGED_SUFFIX), 'live');
      if (flags.length > 0) return flags.some(({ actor, n }) => this.#own.has(actor, n)) ? 'self' : 'other';
    }
    return undefined;
  }

  /** Yields the map of the parent, and then those of the rows that it cascades from. */
  *#rowsAbove({ parent }: Reference, parentId: string): Generator<Path> {
    const { records } = parentsOf(this.#table.hub);
    const reached = new Map([[mapOf(parent, parentId), { definition: parent, id: parentId }]]);
    for (const [map, { definition, id }] of reached) {
      yield map;
      for (const reference of definition.references.filter(isCascading)) {
        const above = parentIdOf(records, reference, id);
        if (above !== undefined)
          reached.set(mapOf(reference.parent, above), { definition: reference.parent, id: above });
      }
    }
  }

  /** The parent is a stored orphan. When it is dismissed, the tombstone that tells the time of the delete above it is long gone. */
  #rememberIfLate(reference: Reference, parentId: string, entry: Entry): void {
    if (![...this.#rowsAbove(reference, parentId)].some((map) => this.#wasDeletedBefore(map, entry))) return;
    this.#late.events.add(entry.actor, entry.n);
    this.#isLateUnstored = true;
    this.hasNews = true;
  }

  /** A device that was offline may deliver its delete long after the row was saved. Its user has never seen the row. */
  #wasDeletedBefore(map: Path, entry: Entry): boolean {
    const ids = this.#table.hub.source.entries(map + ID_SUFFIX);
    if (!isEntered(entry) || rivals(ids, Date.now()).length > 0) return false;
    return ofKind(ids, 'ghost').some(({ time }) => time < entry.time);
  }

  #idsOf(id: string): readonly Entry[] {
    return rivals(this.#table.hub.source.entries(this.#table.pathOf(id) + ID_SUFFIX), 0);
  }

  /** Whether the row's insert has written `entry`. On a leaf, the events of a batch share their timestamp. */
  #isInsert(id: string, entry: Entry): boolean {
    return isEntered(entry) && this.#idsOf(id).every(({ actor, time }) => actor === entry.actor && time === entry.time);
  }

  /** `entry` is the value of the reference. Returns undefined if an undo has restored the row, because that has entered nothing. */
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

  markSaved(): void {
    const events = this.#own.clone();
    for (const { actor, n } of [...this.#unsaved.values()].flat()) events.remove(actor, n, n);
    this.#saved.add(events);
    if (this.#isLateUnstored) this.#late.add(this.#late.events.clone());
    this.#isLateUnstored = false;
    this.hasNews = false;
  }

  /**
   * What was handed back stays listed if somebody else has removed the row. So does its note, since they may undo that.
   * The saved rows of the story above do not stay. A script, such as `spaces move`, may have removed their parent just before them.
   */
  staysListed(id: string, { name, reason }: Receipt): boolean {
    const isOfAnyDelete =
      reason === HIDDEN_REASON || this.#table.definition.references.filter(isCascading).some(hasTrash);
    return !this.#table.exists(id) && !(isOfAnyDelete && this.#saved.events.has(...dotOfId(name)));
  }
}

const hasTrash = ({ parent }: Reference): boolean => parent.trash !== undefined;

/** A follower tab has no identity, so this reads the stored one. */
export function ownEventsOf({ engine }: Observed): Clock {
  const node = savedIdentity(engine.store)?.node ?? '';
  const own = new Clock();
  for (const { actor } of recordOf(node, engine.storedRecord(pathOfNode(node)))?.runs ?? [])
    if (engine.clock.max(actor) > 0) own.add(actor, 1, engine.clock.max(actor));
  return own;
}
