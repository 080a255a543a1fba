/**
 * Finds the orphan documents, for orphans.ts. Those are the documents that this replica has edited, that the schema declares as
 * part of a row, and whose row is gone or an orphan. A document is stored as *chunks*, each of which has one or more Yjs or
 * Automerge changes.
 *
 * For example, Ann edits the description of a task while Bob deletes the task. The delete covers the older chunks, and misses
 * Ann's. Her leaf lists the document as unsaved. The item only points to the stored chunks, which `refusedDocument` reads
 * together with the covered ones. Once the app dismisses the item, Ann's chunk joins Bob's delete (dismissal.ts).
 *
 * There are three special cases:
 *
 * - The row is erased. The dismissal then deletes the document, unless it has edits of another leaf. That leaf may not have
 *   listed its edits yet, and they may build on those of this one.
 * - There is no sign that the row was deleted. An app may write a document before its row, so the document first waits
 *   for the row, as a file does (orphan-files.ts).
 * - A new row has the id. A chunk that builds on covered ones shows nothing there, so it stays listed. Only its timestamp tells
 *   it from an edit of the new document, so one that is newer than that document is not listed.
 */
import { documentOf, isMarker, isRootMarker } from '../../../../crdts/documents/chunk-path.ts';
import { Clock, clockFrom, clockOf } from '../../../../crdts/causality/clock.ts';
import type { Actor } from '../../../../crdts/causality/dot.ts';
import { isMarkPath } from '../../../../crdts/deletes/mark-path.ts';
import { endOfPrefix, keyPrefix, nameAt, parsePath, type Path } from '../../../../crdts/encoding/path.ts';
import { type Entry, NO_BYTES, ofKind } from '../../../../crdts/records/record.ts';
import type { Edit } from '../../../../crdts/records/records.ts';
import { encodeValue, removeRecord } from '../../../../crdts/types/register.ts';
import { idOf } from '../../../core/cluster/notices.ts';
import { supersededDeletionOf } from '../../../core/schema/deleting.ts';
import { ORPHAN_DOCUMENT_REASON } from '../../../core/cluster/notices.ts';
import { hasHadId, isLost, isOverdue, lostRowAt } from './orphan-files.ts';
import type { Orphan, OrphanFinder } from './orphans.ts';
import { belongingsOf } from '../relations/relations.ts';
import { childOf, editsOfDismissal, markBelow } from './dismissal.ts';
import { rowKeysOf } from '../schema/schema.ts';
import type { Table } from '../reading/table.ts';
import type { Refusals } from '../../../api/access/local.ts';
import type { ReplicaReader } from '../../../api/access/replica.ts';

/** The most events of this leaf that `search` looks up in one turn of the event loop. */
const TURN_DOTS = 2_000;

interface Chunk {
  readonly path: Path;
  readonly entry: Entry;
}

const isContent = ({ path }: Chunk): boolean => !isMarker(documentOf(path)!, path);

/** The id of an orphan is the key of its document. */
export class OrphanDocuments implements OrphanFinder {
  readonly undecided = new Set<string>();
  readonly #table: Table;
  readonly #refusals: Refusals;
  #replica: ReplicaReader | undefined;
  /** All events of this replica. It is read at most once in a turn. */
  #own: Clock | undefined;
  /** The events of this leaf that have yet to be searched for chunks. */
  #unsearched = new Clock();
  /**
   * The suspects whose row this leaf has just seen disappear. That counts as evidence of a delete, because a leaf may
   * learn of a delete without receiving its tombstone.
   */
  readonly #deleted = new Set<string>();
  /** Caches the results of `#mayBeLeaf` for this turn, because computing one reads all node records. */
  readonly #isLeaf = new Map<Actor, boolean>();

  constructor(table: Table) {
    this.#table = table;
    this.#refusals = table.hub.source.shared.refusals;
  }

  get isSearching(): boolean {
    return !this.#unsearched.isEmpty;
  }

  restart(replica: ReplicaReader): void {
    this.#unsearched = clockFrom(replica.ownEvents());
  }

  search(replica: ReplicaReader, hasRoom: boolean): Path[] {
    this.#own = undefined;
    this.#isLeaf.clear();
    this.#replica = replica;
    const paths = hasRoom ? replica.walk(this.#unsearched, TURN_DOTS).map(({ path }) => path) : [];
    return paths.filter((path) => path.startsWith(this.#table.prefix) && documentOf(path) !== null);
  }

  suspectsAt(path: Path): string[] {
    if (documentOf(path) !== null || isMarkPath(path)) return [nameAt(path, 0)];
    const table = this.#table;
    const id = lostRowAt(table, path);
    if (id === undefined) return [];
    const { name, documents } = table.definition;
    const keys = belongingsOf({ name, documents, files: [] }, id).map((prefix) => nameAt(prefix, 0));
    for (const key of keys) this.#deleted.add(key);
    return keys;
  }

  idOfReceipt(key: string, reason: string): string | undefined {
    return reason === ORPHAN_DOCUMENT_REASON && this.#rowOf(key) !== undefined ? key : undefined;
  }

  find(key: string, wasFound: boolean): Orphan | undefined {
    const table = this.#table;
    const wasDeleted = this.#deleted.delete(key);
    this.undecided.delete(key);
    const id = this.#rowOf(key);
    if (id === undefined) return undefined;
    const isShown = !isLost(table, id);
    if (isShown && supersededDeletionOf(table.hub.source, keyPrefix(key)) === undefined) return undefined;
    const all = this.#liveAt(key);
    // A document's root marker is written with its first change, and only a delete takes it away. So a chunk that is older
    // than every root marker has survived a delete of the document.
    const rootTime = Math.min(...all.filter(({ path }) => isRootMarker(path)).map(({ entry }) => entry.time));
    const own = all
      .filter((chunk) => isContent(chunk) && this.#isOwn(chunk.entry) && (!isShown || chunk.entry.time < rootTime))
      .sort((a, b) => a.entry.time - b.entry.time);
    if (own.length === 0) return undefined;
    const isDeleted = wasFound || wasDeleted || hasHadId(table, id) || own[0]!.entry.time < rootTime;
    if (!isDeleted && !isOverdue(table, own[0]!.entry)) return void this.undecided.add(key);
    const { path, entry } = own.at(-1)!;
    const { fields } = parsePath(path);
    const place = { key, fields: fields.slice(0, -1), slot: fields.at(-1)!, element: NO_BYTES };
    return {
      name: idOf(entry.time, entry),
      reason: ORPHAN_DOCUMENT_REASON,
      records: () => [{ ...place, type: 'document', value: encodeValue(NO_BYTES) }],
      removal: () => this.#removal(key, id, all, own),
    };
  }

  /** A chunk that a member has refused does not count, because the refusal has listed it already. */
  readonly #isOwn = ({ actor, n }: Entry): boolean =>
    (this.#own ??= clockFrom(this.#replica!.ownEvents())).has(actor, n) && !this.#refusals.dots.has(actor, n);

  #removal(key: string, id: string, all: readonly Chunk[], own: readonly Chunk[]): Edit[] {
    const { definition, hub } = this.#table;
    const prefix = keyPrefix(key);
    if (this.#table.exists(id)) {
      const deletion = isLost(this.#table, id) ? undefined : supersededDeletionOf(hub.source, prefix);
      const dots = clockOf(own.map(({ entry }) => entry));
      const isListed = ({ actor, n }: Entry): boolean => dots.has(actor, n);
      return deletion ? editsOfDismissal(hub.source, prefix, childOf(deletion, deletion.parent!), isListed) : [];
    }
    const mark = markBelow(hub.source, `${definition.name}/${id}`);
    if (mark !== undefined) return editsOfDismissal(hub.source, prefix, mark, this.#isOwn);
    const isShared = all.some(
      (chunk) => isContent(chunk) && !this.#isOwn(chunk.entry) && this.#mayBeLeaf(chunk.entry.actor),
    );
    return isShared ? [] : Array.from(new Set(all.map(({ path }) => path)), removeRecord);
  }

  /**
   * Returns the id of the row that the document at `key` belongs to, or undefined if the schema declares none there.
   */
  #rowOf(key: string): string | undefined {
    const [row] = rowKeysOf(this.#table.definition, key, false);
    return row?.kind === 'document' && this.#table.canHave(row.id) ? row.id : undefined;
  }

  /** Returns the chunks and markers at a key. */
  #liveAt(key: string): Chunk[] {
    const start = keyPrefix(key);
    return [...this.#table.hub.source.scan(start, endOfPrefix(start))]
      .filter(([path]) => documentOf(path) !== null)
      .flatMap(([path, entries]) => ofKind(entries, 'live').map((entry) => ({ path, entry })));
  }

  /**
   * Whether the actor may belong to a leaf. This leaf may lack the node records of other leaves, so every actor counts
   * that is not known to be a member's.
   */
  #mayBeLeaf(actor: Actor): boolean {
    if (!this.#isLeaf.has(actor)) this.#isLeaf.set(actor, !this.#replica!.isMember(actor));
    return this.#isLeaf.get(actor)!;
  }
}
