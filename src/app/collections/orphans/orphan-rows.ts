/**
 * Finds the orphan rows that have work of this replica, for orphans.ts. An orphan is stored, but a cascading reference leads from
 * it, at any depth, to a row that is deleted or absent (src/core/schema/row-state.ts). A delete covers all that it has seen, so
 * nobody has meant to delete an orphan.
 *
 *     this replica's write                  listed as unsaved    after the app dismisses it
 *     the insert, under that parent         all its values       it joins the parent's delete (dismissal.ts)
 *     the same, if the parent is erased     all its values       it is deleted by itself, and can be restored
 *     a move                                it and later edits   the row stays stored
 *     any other write to the row            its own values       the row stays stored
 *
 * The last two stay because the row may hold other users' work, and shows again once somebody moves it. An insert also stays
 * for as long as its parent is an orphan itself.
 *
 * A row that only the trash of 0.6.0 hides is not listed. A member also lists no row whose parent has left no trace, because an
 * import may write many children before their parents. A leaf does, because it may miss a purge's tombstones.
 */
import { Clock, clockFrom, clockOf } from '../../../../crdts/causality/clock.ts';
import { endOfPrefix, keyPrefix, type Path, TYPE_BYTES } from '../../../../crdts/encoding/path.ts';
import { type Entry, ofKind } from '../../../../crdts/records/record.ts';
import type { Edit } from '../../../../crdts/records/records.ts';
import { ID, ID_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import { isEntered } from '../../../../crdts/causality/timestamp.ts';
import { rivals } from '../../../../crdts/types/register.ts';
import { idOf } from '../../../core/cluster/notices.ts';
import { storedOf } from '../../../../crdts/deletes/cover.ts';
import { MARK_SUFFIX } from '../../../../crdts/deletes/mark-path.ts';
import { possibleMapAt } from '../../../core/schema/row-records.ts';
import { RETENTION_MS } from '../../../core/schema/deleting.ts';
import { hasId, isCascading, isErased, parentIdOf, suffixOfReference } from '../../../core/schema/row-state.ts';
import { newId } from '../../../platform/system/row-ids.ts';
import type { Reference } from '../schema/definition.ts';
import { editsOfDismissal, markBelow } from './dismissal.ts';
import type { Orphan, OrphanFinder } from './orphans.ts';
import { parentsOf } from '../relations/parents.ts';
import { HIDDEN_REASON, isOrphanReason, ORPHAN_REASON } from '../relations/relations.ts';
import { recordsUnder } from './row-records.ts';
import type { Table } from '../reading/table.ts';
import type { ReplicaReader } from '../../../api/access/replica.ts';
import { stocksOf } from './row-copy.ts';

/** The most events of this replica that `search` looks up in one turn of the event loop. */
const TURN_DOTS = 2_000;

export class OrphanRows implements OrphanFinder {
  readonly #table: Table;
  readonly #references: readonly Reference[];
  /** All events of this replica. It is read at most once in a turn. */
  #own: Clock | undefined;
  /** The events of this replica that have yet to be searched. */
  #unsearched = new Clock();

  constructor(table: Table) {
    this.#table = table;
    this.#references = table.definition.references.filter(isCascading);
  }

  get isSearching(): boolean {
    return !this.#unsearched.isEmpty;
  }

  restart(replica: ReplicaReader): void {
    this.#unsearched = clockFrom(replica.ownEvents());
  }

  search(replica: ReplicaReader, hasRoom: boolean): Path[] {
    this.#own = undefined;
    return hasRoom ? replica.walk(this.#unsearched, TURN_DOTS).map(({ path }) => path) : [];
  }

  suspectsAt(path: Path): string[] {
    const id = path.startsWith(this.#table.prefix) ? this.#table.idOf(path) : undefined;
    return id === undefined ? [] : [id];
  }

  idOfReceipt(key: string, reason: string): string | undefined {
    const start = `${this.#table.definition.name}/`;
    const id = key.slice(start.length);
    return isOrphanReason(reason) && key.startsWith(start) && !id.includes('/') ? id : undefined;
  }

  find(id: string, wasFound: boolean): Orphan | undefined {
    const table = this.#table;
    const { source } = table.hub;
    const lost = this.#references.filter((reference) => {
      const parent = parentIdOf(parentsOf(table.hub).records, reference, id);
      return (
        parent !== undefined && table.isMissing(reference.column, parent) && !table.isInTrash(reference.column, parent)
      );
    });
    if (lost.length === 0 || !table.exists(id)) return undefined;
    if (!source.isLeaf && !wasFound && !this.#isBelowDelete(id)) return undefined;
    const map = table.pathOf(id);
    const winnerOf = (reference: Reference): Entry => rivals(source.entries(map + suffixOfReference(reference)), 0)[0]!;
    const ids = rivals(source.entries(map + ID_SUFFIX), 0).filter(this.#isOwn);
    const inserted = lost.filter((reference) => ids.some((each) => this.#cameWith(winnerOf(reference), each)));
    if (inserted.length === lost.length) {
      const entry = winnerOf(lost[0]!);
      const records = (): ReturnType<Orphan['records']> => [...recordsUnder(table, map), ...stocksOf(table, map)];
      return { name: idOf(entry.time, entry), reason: ORPHAN_REASON, records, removal: () => this.#removal(id, lost) };
    }
    // An undo enters nothing new, but it can move a row.
    const moves = lost.map(winnerOf).filter(this.#isOwn);
    // What the mover has written earlier was saved, and the move stands for it.
    const sinceTime = moves.length === 0 ? 0 : Math.min(...moves.filter(isEntered).map(({ time }) => time));
    const moved = clockOf(moves);
    const isListed = (entry: Entry): boolean =>
      moved.has(entry.actor, entry.n) || (this.#isOwn(entry) && isEntered(entry) && entry.time >= sinceTime);
    const records = recordsUnder(table, map, isListed).filter(({ fields }) => fields[0] !== ID);
    if (records.length === 0) return undefined;
    const entry =
      moves[0] ??
      this.#entriesIn(map)
        .filter(isListed)
        .reduce((a, b) => (b.time > a.time ? b : a));
    return { name: idOf(entry.time, entry), reason: HIDDEN_REASON, records: () => records };
  }

  /** Whether a row above this one has a mark or a tombstone, and so is not merely late. */
  #isBelowDelete(id: string): boolean {
    const { definition, hub } = this.#table;
    const { records } = parentsOf(hub);
    const hasTrace = (map: Path | undefined): boolean =>
      map !== undefined &&
      [map + ID_SUFFIX, map.slice(0, -1) + MARK_SUFFIX].some((path) => storedOf(records.entries(path)).length > 0);
    return isErased(
      { ...records, exists: (key) => records.exists(key) || !hasTrace(possibleMapAt(key)) },
      definition,
      id,
    );
  }

  /** A value that a member has refused does not count, because the refusal has listed it already. */
  readonly #isOwn = ({ actor, n }: Entry): boolean => {
    const { replica, refusals } = this.#table.hub.source.shared;
    return (this.#own ??= clockFrom(replica!.ownEvents())).has(actor, n) && !refusals.dots.has(actor, n);
  };

  #entriesIn(map: Path): Entry[] {
    return [...this.#table.hub.source.scan(map, endOfPrefix(map))].flatMap(([, entries]) => ofKind(entries, 'live'));
  }

  /**
   * Whether the row's insert has written a reference, and not a later move. On a leaf, the events of a batch have one
   * timestamp. On a member, each is at most a microsecond later than the previous one.
   */
  #cameWith(reference: Entry, id: Entry): boolean {
    const gapMax = this.#table.hub.source.isLeaf ? 0 : Math.abs(reference.n - id.n);
    return reference.actor === id.actor && isEntered(reference) && Math.abs(reference.time - id.time) <= gapMax;
  }

  #removal(id: string, lost: readonly Reference[]): Edit[] {
    const { definition, hub } = this.#table;
    const { records } = parentsOf(hub);
    const key = keyPrefix(`${definition.name}/${id}`);
    const parents = lost.map((reference) => ({ reference, parent: parentIdOf(records, reference, id)! }));
    const absent = parents.find(({ reference, parent }) => !hasId(records, reference.parent, parent));
    if (absent === undefined) return [];
    const below = markBelow(hub.source, `${absent.reference.parent.name}/${absent.parent}`);
    const suffix = TYPE_BYTES.map + suffixOfReference(absent.reference);
    const reference = { suffix, dots: clockOf(ofKind(hub.source.entries(key + suffix), 'live')) };
    const retentionMs = definition.trash?.retentionMs ?? RETENTION_MS;
    const mark = below
      ? { ...below, reference }
      : ({ kind: 'open', id: newId(), atMs: Date.now(), retentionMs } as const);
    return editsOfDismissal(hub.source, key, mark, (entry) => this.#isOwn(entry) || !isEntered(entry));
  }
}
