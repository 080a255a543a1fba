/**
 * Lists a replica's orphans as unsaved, so that the app can offer that work to the user again. Read this file first in
 * this folder. docs/reference/DELETES.md specifies the behaviour that apps see.
 *
 * A delete covers only what its replica has seen. So a concurrent write survives, but nothing shows it if the row that
 * it belongs to is gone. Such a write is an *orphan*. There are three kinds, and each has an `OrphanFinder`: rows whose
 * parent is missing (orphan-rows.ts), and files and documents whose row is missing (orphan-files.ts,
 * orphan-documents.ts). Each leaf and member lists its own.
 *
 * For example:
 *
 * 1. Ann is offline, and inserts the row `comments/c7` with the text "Done?" under `tasks/t1`.
 * 2. Meanwhile, Bob deletes `tasks/t1`. His delete cascades to the comments that he has, and `c7` is not among them.
 * 3. Ann connects. A member accepts `c7`, and Ann receives the delete. Every replica now stores `c7`, but hides it.
 * 4. Ann's leaf finds that its own row has lost its parent. It adds the row, with the text "Done?", to its list of
 *    refusals, where the app reads it as an item of `refusedActions`.
 * 5. Ann copies her text, and the app dismisses the item. Her leaf then adds `c7` to Bob's delete (dismissal.ts).
 *
 * So an orphan goes through these states:
 *
 *     found ──members have all writes of this leaf──▶ listed ──the app dismisses it──▶ removed
 *                                                       ├──it is edited──▶ listed anew
 *                                                       └──it shows again, or a delete covers it──▶ no longer listed
 *
 * An orphan is never removed before the app has dismissed it, because its parent may only be late, as during an import.
 * A dismissed orphan is absent from the list, just like one that was never listed. To tell the two apart, the replica
 * stores a *receipt* in its local state whenever it lists an orphan. Every step is derived from stored state, so any
 * tab can take it, also after a restart.
 *
 * Orphans are found incrementally. Each changed record yields *suspects*, which are the ids of what it may have
 * orphaned, and `#examine` looks at each suspect. At the start, a leaf searches its own writes. A member may have written
 * every row, so it searches below the marks of deletes instead. It misses what a purge has orphaned while no program used the
 * collection.
 *
 * The folder also has other protections against deletes. unsent-moves.ts makes the delete of a row depend on the moves
 * out of that row. moved-rows.ts and undone-moves.ts rescue a moved row from a forced purge. kept-titles.ts
 * remembers what deleted rows were called.
 */
import { ROW_ID } from '../../../../crdts/deletes/cover.ts';
import { MARK_SUFFIX } from '../../../../crdts/deletes/mark-path.ts';
import { keysPrefix, type Path } from '../../../../crdts/encoding/path.ts';
import { hashOf } from '../../../../crdts/encoding/text-hashes.ts';
import type { Edit } from '../../../../crdts/records/records.ts';
import { digits, BLANK, type StoredRefusal } from '../../../core/cluster/notices.ts';
import { isCascading } from '../../../core/schema/row-state.ts';
import { idle, soon, type Timer } from '../../../platform/system/timers.ts';
import { Cursor } from '../../live/hub.ts';
import type { Source } from '../../live/source.ts';
import { unrecorded } from '../../live/unrecorded.ts';
import type { Table } from '../reading/table.ts';
import type { LocalItems, Refusals, LocalState } from '../../../api/access/local.ts';
import type { ReplicaReader } from '../../../api/access/replica.ts';

/** The most suspects that are examined in one turn of the event loop, so that the app stays responsive. */
const TURN_SUSPECTS = 200;

/** The polling interval while this class waits for the store, for example until members have all of its writes. */
const POLL_MS = 250;

/**
 * The interval at which the finder's `undecided` suspects are examined again. It must be short enough to elapse during
 * a brief visit to the app.
 */
const UNDECIDED_MS = 5_000;

/** One value of an orphan, in the form in which the list of refusals stores it. */
export type OrphanRecord = Pick<StoredRefusal, 'key' | 'fields' | 'type' | 'element' | 'value'> &
  Partial<Pick<StoredRefusal, 'slot'>>;

/** Records that an orphan was listed. Its `digest` is a hash of the listed values, which reveals a later edit. */
export type Receipt = LocalItems['orphan'];

export interface Orphan {
  /**
   * The prefix of the ids of the orphan's records in the list of refusals, in the format of `idOf`
   * (src/core/cluster/notices.ts). It is the same in every tab, so two tabs do not list an orphan twice.
   */
  readonly name: string;
  /** The explanation that the app gets with the item. */
  readonly reason: string;
  /** Returns the values that are listed as unsaved. There is at least one. */
  readonly records: () => OrphanRecord[];
  /** Returns the edits that remove the orphan once it is dismissed. Absent, or none, while it must stay stored. */
  readonly removal?: () => Edit[];
}

/** Finds one kind of orphan in one collection. The finder chooses the ids, such as a row's id or a file's key. */
export interface OrphanFinder {
  /** Begins a leaf's search of the stored records. It is called when the changed records are not known, as at the start. */
  restart(replica: ReplicaReader): void;
  /**
   * Returns the next paths of that search, if any. It is called in every turn, before `find`, so a finder can also
   * refresh its state here. It returns none unless `hasRoom`.
   */
  search(replica: ReplicaReader, hasRoom: boolean): Path[];
  /** Whether the search has more paths to return. */
  readonly isSearching: boolean;
  /** Returns the ids of everything that a change of the record at `path` may have turned into an orphan. */
  suspectsAt(path: Path): string[];
  /**
   * Returns the id of the orphan whose receipt has this key and reason, or undefined if it belongs to another finder.
   */
  idOfReceipt(key: string, reason: string): string | undefined;
  /**
   * Returns the orphan with this id, or undefined if there is none. `wasFound` says that it was an orphan when it was
   * last examined. That matters because the evidence of the delete, such as a tombstone, may be gone by now.
   */
  find(id: string, wasFound: boolean): Orphan | undefined;
  /** The ids for which `find` may return an orphan later, even if no record changes. They are examined periodically. */
  readonly undecided?: ReadonlySet<string>;
}

export class Orphans {
  readonly #table: Table;
  readonly #finder: OrphanFinder;
  readonly #source: Source;
  readonly #refusals: Refusals;
  readonly #state: LocalState<'orphan'>;
  readonly #cursor: Cursor;
  /** The ids that have yet to be examined. */
  readonly #suspects = new Set<string>();
  /**
   * The orphans that are found but not listed yet. They wait until members have all writes of this leaf, because a
   * member may still refuse the write, which lists it anyway.
   */
  readonly #waiting = new Set<string>();
  /** Whether all orphans with a receipt must be examined again, because they or their listed items may have changed. */
  #areReceiptsDue = true;
  /**
   * The orphans that had a receipt in the previous turn. A receipt can disappear, because a full list of refusals drops
   * receipts too. Its orphan must then be examined again.
   */
  #withReceipt: string[] = [];
  /**
   * The orphans whose first receipt is being stored. A follower tab sees the receipt only once the leader tab has it,
   * and must not list the orphan again meanwhile.
   */
  readonly #listing = new Set<string>();
  /**
   * Ends the subscription to the list of refusals. That exists only while there are receipts, to notice a dismissal.
   */
  #unsubscribe: (() => void) | undefined;
  /** A member's search, while it runs. */
  #marked: Iterator<Path, void> | undefined;
  #due: 'soon' | 'later' | undefined;
  #undecidedTimer: Timer | undefined;

  constructor(table: Table, finder: OrphanFinder) {
    this.#table = table;
    this.#finder = finder;
    this.#source = table.hub.source;
    this.#refusals = this.#source.shared.refusals;
    this.#state = this.#source.shared.localState('orphan');
    this.#cursor = new Cursor(table.hub, table.prefix);
    followWeakly(this.#cursor, this.#wake);
    this.#schedule('soon');
  }

  readonly #wake = (): void => this.#schedule('soon');

  #schedule(when: 'soon' | 'later'): void {
    if (this.#due === when || this.#due === 'soon') return;
    this.#due = when;
    const run = (): void => void (this.#due === when && this.#run());
    if (when === 'soon') soon(run);
    else idle(setTimeout(run, POLL_MS));
  }

  #run(): void {
    this.#due = undefined;
    const { replica } = this.#source.shared;
    if (this.#source.isClosed || replica === undefined) return;
    try {
      // While the store is loading or lacks the causes of some records, a parent may only seem to be missing.
      if (this.#source.isSettled && !this.#source.isLoading && !replica.isWidened) return this.#work(replica);
    } catch {
      // The store has failed, has a corrupt record, or is moving to another tab. The store reports that itself, so this
      // class only tries again later.
    }
    this.#schedule('later');
  }

  /** Does one turn: collects new suspects, examines up to `TURN_SUSPECTS` of them, and schedules the next turn. */
  #work(replica: ReplicaReader): void {
    const receipts = this.#receipts();
    this.#cursor.pull((paths) => {
      if (paths !== null) this.#suspect(paths);
      else if (this.#source.isLeaf) this.#finder.restart(replica);
      else this.#marked = markedKeysAbove(this.#table, replica);
      this.#areReceiptsDue = true;
    });
    // A search finds suspects faster than they are examined.
    this.#suspect(this.#finder.search(replica, this.#suspects.size < TURN_SUSPECTS));
    if (this.#marked !== undefined && this.#suspects.size < TURN_SUSPECTS) this.#searchMarks(this.#marked);
    for (const id of this.#areReceiptsDue ? receipts.keys() : []) this.#suspects.add(id);
    // A receipt may be gone before the list of refusals has reported that change.
    for (const id of this.#withReceipt) if (!receipts.has(id)) this.#suspects.add(id);
    this.#withReceipt = [...receipts.keys()];
    this.#areReceiptsDue = false;
    const isDecided = (): boolean => !this.#source.isLeaf || this.#source.store.status().leaf?.onlyHere === 0;
    const mayList = this.#waiting.size > 0 && isDecided();
    for (const id of mayList ? this.#waiting : []) this.#suspects.add(id);
    let left = TURN_SUSPECTS;
    for (const id of this.#suspects) {
      this.#examine(id, receipts.get(id), mayList);
      this.#suspects.delete(id);
      if (--left === 0) break;
    }
    this.#followRefusals(receipts.size > 0);
    if (this.#finder.undecided?.size && this.#undecidedTimer === undefined)
      this.#undecidedTimer = idle(setTimeout(this.#recheckUndecided, UNDECIDED_MS));
    if (this.#suspects.size > 0 || this.#finder.isSearching || this.#marked !== undefined) this.#schedule('soon');
    else if (this.#waiting.size > 0) this.#schedule(isDecided() ? 'soon' : 'later');
  }

  /** Treats the next marked keys as if their delete had just arrived. */
  #searchMarks(keys: Iterator<Path, void>): void {
    const { hub, prefix } = this.#table;
    const paths: Path[] = [];
    while (this.#marked !== undefined && paths.length < 2 * TURN_SUSPECTS) {
      const next = keys.next();
      if (next.done === true) this.#marked = undefined;
      else paths.push(next.value + ROW_ID, next.value + MARK_SUFFIX);
    }
    this.#suspect((hub.relations?.withDependents(paths) ?? paths).filter((path) => path.startsWith(prefix)));
  }

  readonly #recheckUndecided = (): void => {
    this.#undecidedTimer = undefined;
    for (const id of this.#finder.undecided ?? []) this.#suspects.add(id);
    this.#schedule('soon');
  };

  #suspect(paths: Iterable<Path>): void {
    for (const path of paths) for (const id of this.#finder.suspectsAt(path)) this.#suspects.add(id);
  }

  /** Returns the receipts of this finder's orphans, by the id of the orphan. */
  #receipts(): Map<string, Receipt> {
    const receipts = new Map<string, Receipt>();
    for (const receipt of this.#state.all()) {
      const id = this.#finder.idOfReceipt(receipt.key, receipt.reason);
      if (id !== undefined) receipts.set(id, receipt);
    }
    return receipts;
  }

  #followRefusals(isNeeded: boolean): void {
    if (isNeeded === (this.#unsubscribe !== undefined)) return;
    this.#unsubscribe?.();
    this.#unsubscribe = isNeeded ? this.#refusals.subscribe(this.#recheckReceipts) : undefined;
  }

  readonly #recheckReceipts = (): void => {
    this.#areReceiptsDue = true;
    this.#schedule('soon');
  };

  /**
   * Moves one suspect to its next state (see the header). `mayList` says that members have all writes of this leaf.
   *
   * - Without a receipt, an orphan is listed, or waits until it may be.
   * - With a receipt but no orphan, the item and the receipt are removed.
   * - If the orphan differs from its receipt, it was edited, and is listed anew.
   * - If it matches its receipt and its item is gone, the app has dismissed it, and it is removed.
   */
  #examine(id: string, receipt: Receipt | undefined, mayList: boolean): void {
    const orphan = this.#finder.find(id, receipt !== undefined || this.#waiting.has(id));
    this.#waiting.delete(id);
    if (receipt === undefined) {
      if (orphan === undefined || this.#listing.has(id)) return;
      if (!mayList) return void this.#waiting.add(id);
      return this.#list(id, orphan);
    }
    const listed = this.#refusals.between(`${receipt.name}-`, `${receipt.name}.`).map((each) => each.id);
    const stored = [this.#state.idOf(receipt), ...listed];
    if (orphan === undefined) return this.#change(stored, []);
    const current = listingOf(orphan);
    if (current.receipt.name !== receipt.name || current.receipt.digest !== receipt.digest)
      this.#change(stored, this.#recordsOf(current));
    else if (listed.length === 0) this.#remove(orphan);
  }

  #recordsOf({ refusals, receipt }: Listing): StoredRefusal[] {
    return [...refusals, this.#state.recordOf(receipt)];
  }

  #list(id: string, orphan: Orphan): void {
    const stored = this.#refusals.change([], this.#recordsOf(listingOf(orphan)));
    this.#listing.add(id);
    const ended = (): void => {
      this.#listing.delete(id);
      this.#withReceipt.push(id);
    };
    // If storing fails, the store reports that itself. The next change then lists the orphan again.
    stored.finally(ended).then(this.#recheckReceipts, () => {});
  }

  #change(removed: readonly string[], added: readonly StoredRefusal[]): void {
    // The store reports its own failure.
    this.#refusals.change(removed, added).then(this.#recheckReceipts, () => {});
  }

  #remove({ removal }: Orphan): void {
    try {
      const edits = removal?.() ?? [];
      if (edits.length > 0) unrecorded(this.#source, () => this.#source.access.write(edits)).catch(() => {});
    } catch {
      // The user may have lost the right to write the orphan's key. The orphan then stays stored.
    }
  }
}

/** Yields the marked keys of a collection, and of those that it cascades from. */
function* markedKeysAbove({ definition }: Table, replica: ReplicaReader): Generator<Path, void> {
  const reached = new Set([definition]);
  for (const { name, references } of reached) {
    for (const { parent } of references.filter(isCascading)) reached.add(parent);
    yield* replica.markedKeys(keysPrefix(`${name}/`));
  }
}

/** The records that list an orphan as if it were one refused batch, and the orphan's receipt. */
type Listing = { readonly refusals: StoredRefusal[]; readonly receipt: Receipt };

function listingOf(orphan: Orphan): Listing {
  const { name, reason } = orphan;
  const records = orphan.records();
  const digest = String(hashOf(records.map(({ fields, element, value }) => [fields, element, value].join()).join('/')));
  const batch = { ...BLANK, reason, atMs: Date.now(), batchSize: records.length, isDropped: false };
  const refusals = records.map((record, at) => ({ ...batch, ...record, id: `${name}-${digits(at, 6)}` }));
  return { refusals, receipt: { key: records[0]!.key, name, reason, digest } };
}

const forgotten = new FinalizationRegistry<() => void>((stop) => stop());

/**
 * Calls `wake` when the cursor has changes, but holds it only weakly. The hub lives as long as the store, so a strong
 * reference would keep every collection that was ever used in memory, with its rows.
 */
function followWeakly(cursor: Cursor, wake: () => void): void {
  const weak = new WeakRef(wake);
  forgotten.register(
    wake,
    cursor.follow(() => weak.deref()?.()),
  );
}
