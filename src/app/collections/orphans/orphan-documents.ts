/**
 * Finds a leaf's orphan documents, for orphans.ts. Those are the documents that this leaf has edited, that the schema
 * declares as part of a row, and whose row is gone. A document is stored as *chunks*, each of which has one or more Yjs
 * or Automerge changes.
 *
 * For example, Ann edits the description of a task while Bob deletes the task. The delete misses Ann's new chunk, and
 * the older chunks that it builds on are then written again (src/core/replica/data/document-rescue.ts). So the whole
 * document survives without its row, and Ann's leaf lists it as unsaved. The listed item only points to the stored
 * document, which therefore stays until the app dismisses the item.
 *
 * There are four special cases:
 *
 * - The document also has edits of another leaf. It then stays stored after the dismissal, because that leaf may not
 *   have listed its edits yet, and they may build on those of this leaf.
 * - There is no sign that the row was deleted. An app may write a document before its row, so the document first waits
 *   for the row, as a file does (orphan-files.ts).
 * - All chunks of this leaf were saved (saved-references.ts) before the delete, which has left the document untouched,
 *   as `store.delete` of the row's key does. That is not lost work, so it is not listed. When a leaf first uses a
 *   collection, all chunks that members have count as saved.
 * - As in the previous case, but the collection has a trash. There, only the undo of an insert or a script leaves saved
 *   chunks without a row. So the document is listed, but it is never removed.
 */
import { documentOf, isMarker, isRootMarker } from '../../../../crdts/documents/chunk-path.ts';
import { Clock, clockFrom } from '../../../../crdts/causality/clock.ts';
import type { Actor } from '../../../../crdts/causality/dot.ts';
import { endOfPrefix, keyPrefix, nameAt, parsePath, type Path } from '../../../../crdts/encoding/path.ts';
import { type Entry, NO_BYTES, ofKind } from '../../../../crdts/records/record.ts';
import { ID_SUFFIX, PURGED_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import { encodeValue, removeRecord } from '../../../../crdts/types/register.ts';
import { idOf } from '../../../core/cluster/notices.ts';
import { isMissing, isPurged } from '../../../core/schema/row-state.ts';
import { ORPHAN_DOCUMENT_REASON } from '../../../core/cluster/notices.ts';
import { isAbsent, isOverdue } from './orphan-files.ts';
import type { Orphan, OrphanFinder } from './orphans.ts';
import { parentsOf } from '../relations/parents.ts';
import { belongingsOf } from '../relations/relations.ts';
import { SavedReferences } from './saved-references.ts';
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

/** The id of an orphan is the key of its document. */
export class OrphanDocuments implements OrphanFinder {
  readonly undecided = new Set<string>();
  hasNews = false;
  readonly #table: Table;
  readonly #refusals: Refusals;
  #replica: ReplicaReader | undefined;
  /** All events of this leaf, as of this turn's `search`. */
  #own = new Clock();
  /** The events of this leaf that have yet to be searched for chunks. */
  #unsearched = new Clock();
  /**
   * The suspects whose row this leaf has just seen disappear. That counts as evidence of a delete, because a leaf may
   * learn of a delete without receiving its tombstone.
   */
  readonly #deleted = new Set<string>();
  readonly #saved: SavedReferences;
  /** The keys of the documents in which this leaf may have chunks that are not saved yet. */
  readonly #unsaved = new Set<string>();
  /** Caches the results of `#mayBeLeaf` for this turn, because computing one reads all node records. */
  readonly #isLeaf = new Map<Actor, boolean>();

  constructor(table: Table) {
    this.#table = table;
    this.#refusals = table.hub.source.shared.refusals;
    this.#saved = new SavedReferences(table.hub.source.shared, table.definition.name, 'chunks');
  }

  get isSearching(): boolean {
    return !this.#unsearched.isEmpty;
  }

  restart(replica: ReplicaReader): void {
    this.#unsearched = clockFrom(replica.ownEvents());
  }

  search(replica: ReplicaReader): Path[] {
    this.#own = clockFrom(replica.ownEvents());
    this.#isLeaf.clear();
    // On the first use of the collection, all events that members already have count as saved.
    if (!this.#saved.load() && this.#replica === undefined)
      this.#saved.add(this.#own.minus(clockFrom(replica.unsentEvents())));
    this.#replica = replica;
    const paths = replica.walk(this.#unsearched, TURN_DOTS).map(({ path }) => path);
    return paths.filter((path) => path.startsWith(this.#table.prefix) && documentOf(path) !== null);
  }

  suspectsAt(path: Path): string[] {
    if (documentOf(path) !== null) return [nameAt(path, 0)];
    const table = this.#table;
    const id = path.endsWith(ID_SUFFIX) || path.endsWith(PURGED_SUFFIX) ? table.idOf(path) : undefined;
    if (id === undefined || !isAbsent(table, id)) return [];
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
    const { records } = parentsOf(table.hub);
    const wasDeleted = this.#deleted.delete(key);
    this.undecided.delete(key);
    const id = this.#rowOf(key);
    if (id === undefined) return undefined;
    if (!this.#saved.events.contains(this.#own)) {
      this.#unsaved.add(key);
      this.hasNews ||= !isAbsent(table, id);
    }
    // A row that is being purged is skipped for now, because members are about to remove the chunks that the purge has
    // seen.
    if (!isAbsent(table, id) || isPurged(records, table.definition, id)) return undefined;
    const all = this.#liveAt(key);
    const chunks = all.filter(({ path }) => !isMarker(documentOf(path)!, path));
    const own = chunks
      .filter(({ entry: { actor, n } }) => this.#own.has(actor, n) && !this.#refusals.dots.has(actor, n))
      .sort((a, b) => a.entry.time - b.entry.time);
    if (own.length === 0) return undefined;
    const tombstones = records.entries(table.pathOf(id) + ID_SUFFIX);
    const isDeleted = wasFound || wasDeleted || tombstones.length > 0;
    // A document's root marker is written with its first change, and only a delete removes it. So if this leaf has a
    // chunk that is older than every root marker, that chunk has survived a delete of the document.
    const hasMetDelete = all.every(({ path, entry }) => !isRootMarker(path) || entry.time > own[0]!.entry.time);
    // A saved chunk also has to be older than the delete. A device that was offline may deliver its delete long after
    // the chunk was saved, and its user has never seen that chunk.
    const wasSavedBefore = ({ entry }: Chunk): boolean =>
      this.#saved.events.has(entry.actor, entry.n) && tombstones.every(({ time }) => time >= entry.time);
    const hasTrash = table.definition.trash !== undefined;
    if (!hasTrash && !wasFound && !hasMetDelete && own.every(wasSavedBefore)) return undefined;
    if (!isDeleted && !hasMetDelete && !isOverdue(table, own[0]!.entry)) return void this.undecided.add(key);
    const isShared = chunks.some(({ entry }) => !this.#own.has(entry.actor, entry.n) && this.#mayBeLeaf(entry.actor));
    const isKept = hasTrash && !hasMetDelete && own.every(({ entry }) => this.#saved.events.has(entry.actor, entry.n));
    const { path, entry } = own.at(-1)!;
    const { fields } = parsePath(path);
    const place = { key, fields: fields.slice(0, -1), slot: fields.at(-1)!, element: NO_BYTES };
    return {
      name: idOf(entry.time, entry),
      reason: ORPHAN_DOCUMENT_REASON,
      records: () => [{ ...place, type: 'document', value: encodeValue(NO_BYTES) }],
      ...(!isShared && !isKept && { removal: () => Array.from(new Set(all.map((each) => each.path)), removeRecord) }),
    };
  }

  /**
   * Records all events of this leaf as saved, except the chunks of documents whose row is missing. That includes a row
   * that is only hidden by a trash, because it may be about to be purged.
   */
  markSaved(): void {
    const { records } = parentsOf(this.#table.hub);
    const events = this.#own.clone();
    for (const key of this.#unsaved) {
      const chunks = isMissing(records, this.#table.definition, this.#rowOf(key)!) ? this.#liveAt(key) : [];
      for (const { entry } of chunks) events.remove(entry.actor, entry.n);
      if (chunks.length === 0) this.#unsaved.delete(key);
    }
    this.#saved.add(events);
    this.hasNews = false;
  }

  /** The item only points to the stored document, so it is of no use once that is gone or has its row again. */
  staysListed(): boolean {
    return false;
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
