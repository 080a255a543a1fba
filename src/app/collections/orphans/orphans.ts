/**
 * Hands back the orphans of a leaf: its rows whose parent is missing (orphan-rows.ts), and its files and documents whose row is
 * (orphan-files.ts, orphan-documents.ts). With rules, a member that already has the delete refuses them. This covers those that it accepted.
 *
 *     orphan ──all writes have a verdict──▶ listed ──the app dismisses it──▶ removed
 *                                             ├──it is edited──▶ listed anew
 *                                             └──the parent returns──▶ no longer listed
 *
 * Nothing is removed before the app has dismissed it, because the parent may only be late, as in an import. A *note* in
 * the local state tells a dismissed orphan from one that was never listed. All of this is derived from
 * stored state, so any tab can do it, also after a restart.
 */
import type { Host } from '../../../../crdts/handles/host.ts';
import type { Path } from '../../../../crdts/encoding/path.ts';
import { hashOf } from '../../../../crdts/encoding/text-hashes.ts';
import type { Edit } from '../../../../crdts/records/records.ts';
import type { Observed } from '../../../api/store/space/context.ts';
import { type LocalItems, LocalState } from '../../../api/store/space/local-state.ts';
import { type Refusals, refusalsOf, type StoredRefusal } from '../../../api/store/space/refusals.ts';
import { digits } from '../../../core/cluster/notices.ts';
import { BLANK } from '../../../core/replica/outcomes/stored-refusals.ts';
import { idle, soon, type Timer } from '../../../platform/system/timers.ts';
import { Cursor } from '../../live/hub.ts';
import { hostOf } from '../../../../crdts/handles/host-owner.ts';
import type { Source } from '../../live/source.ts';
import { unrecorded } from '../../live/unrecorded.ts';
import type { Table } from '../reading/table.ts';

/** The work of one turn of the event loop. */
const TURN_SUSPECTS = 200;

/** The interval at which the end of a wait is noticed. */
const POLL_MS = 250;

/** The interval at which undecided suspects are examined again. It must fit into a short visit. */
const UNDECIDED_MS = 5_000;

export type OrphanRecord = Pick<StoredRefusal, 'key' | 'fields' | 'type' | 'element' | 'value'> &
  Partial<Pick<StoredRefusal, 'slot'>>;

export type Receipt = LocalItems['orphan'];

export interface Orphan {
  /** The start of the ids of its refusals, in the format of `idOf`. It is the same in every tab. */
  readonly name: string;
  readonly reason: string;
  /** Returns what is handed back: at least one record. */
  readonly records: () => OrphanRecord[];
  /** Absent if the orphan stays stored after it is dismissed. */
  readonly removal?: (host: Host<unknown>) => Edit[];
}

/** Finds one kind of orphan in one collection, and gives each an id. */
export interface OrphanFinder {
  /** Begins a search of what is stored, because the changes are not known. */
  restart(observed: Observed): void;
  /** Returns the next paths of that search. It is called in each turn, before `find`. */
  search(observed: Observed): Path[];
  readonly isSearching: boolean;
  /** Returns the ids of what this record may have made an orphan. */
  suspectsAt(path: Path): string[];
  /** Returns undefined for the note of another finder. */
  idOfReceipt(key: string, reason: string): string | undefined;
  /** `wasFound`: it was an orphan when it was last examined. */
  find(id: string, wasFound: boolean): Orphan | undefined;
  /** The ids for which `find` may return an orphan later, although no record changes. */
  readonly undecided?: ReadonlySet<string>;
  /** Whether an item stays although `find` no longer returns its orphan. */
  staysListed(id: string, receipt: Receipt): boolean;
  /** True while it waits for `markSaved`. */
  readonly hasNews?: boolean;
  /** Called when every suspect has been examined, members have all writes, and this leaf has all of theirs. */
  markSaved?(): void;
}

export class Orphans {
  readonly #finder: OrphanFinder;
  readonly #source: Source;
  readonly #refusals: Refusals;
  readonly #state: LocalState<'orphan'>;
  readonly #cursor: Cursor;
  readonly #suspects = new Set<string>();
  /** The orphans that wait for the verdicts. */
  readonly #waiting = new Set<string>();
  /** The orphans that have a note, or their items, may have changed. */
  #areReceiptsDue = true;
  /** The orphans that had a note. A full list of refusals drops notes too. */
  #withReceipt: string[] = [];
  /** The orphans whose first note is being stored. A follower tab sees it only once the leader has it. */
  readonly #listing = new Set<string>();
  /** Set while orphans are listed. */
  #unsubscribe: (() => void) | undefined;
  #due: 'soon' | 'later' | undefined;
  #undecidedTimer: Timer | undefined;

  constructor(table: Table, finder: OrphanFinder) {
    this.#finder = finder;
    this.#source = table.hub.source;
    this.#refusals = refusalsOf(hostOf(this.#source.store).context);
    this.#state = new LocalState(this.#refusals, 'orphan');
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
    const observed = hostOf(this.#source.store).context?.observed;
    if (this.#source.isClosed || observed === undefined) return;
    try {
      if (this.#source.isSettled && !this.#source.isLoading && !observed.engine.isWidened) return this.#work(observed);
    } catch {
      // The store has failed, has a corrupt record, or is moving to another tab. It reports that itself.
    }
    this.#schedule('later');
  }

  #work(observed: Observed): void {
    const receipts = this.#receipts();
    this.#cursor.pull((paths) => {
      if (paths === null) this.#finder.restart(observed);
      else this.#suspect(paths);
      this.#areReceiptsDue = true;
    });
    this.#suspect(this.#finder.search(observed));
    for (const id of this.#areReceiptsDue ? receipts.keys() : []) this.#suspects.add(id);
    // A note may be gone before the refusals report their change.
    for (const id of this.#withReceipt) if (!receipts.has(id)) this.#suspects.add(id);
    this.#withReceipt = [...receipts.keys()];
    this.#areReceiptsDue = false;
    const isDecided = (): boolean => this.#source.store.status().leaf?.onlyHere === 0;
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
    if (this.#suspects.size > 0 || this.#finder.isSearching) this.#schedule('soon');
    else if (this.#waiting.size > 0) this.#schedule(isDecided() ? 'soon' : 'later');
    else if (this.#finder.hasNews === true) this.#awaitSync();
  }

  #awaitSync(): void {
    const { sync, leaf } = this.#source.store.status();
    if (sync === 'in sync' && leaf?.onlyHere === 0) this.#finder.markSaved?.();
    else this.#schedule('later');
  }

  readonly #recheckUndecided = (): void => {
    this.#undecidedTimer = undefined;
    for (const id of this.#finder.undecided ?? []) this.#suspects.add(id);
    this.#schedule('soon');
  };

  #suspect(paths: Iterable<Path>): void {
    for (const path of paths) for (const id of this.#finder.suspectsAt(path)) this.#suspects.add(id);
  }

  /** Returns the notes by the id of their orphan. */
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
    if (orphan === undefined && listed.length > 0 && this.#finder.staysListed(id, receipt)) return;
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
    // The store reports its own failure. The next change then lists the orphan again.
    stored.finally(ended).then(this.#recheckReceipts, () => {});
  }

  #change(removed: readonly string[], added: readonly StoredRefusal[]): void {
    // The store reports its own failure.
    this.#refusals.change(removed, added).then(this.#recheckReceipts, () => {});
  }

  #remove({ removal }: Orphan): void {
    if (removal === undefined) return;
    const host = hostOf(this.#source.store);
    try {
      unrecorded(this.#source, () => host.write(removal(host))).catch(() => {});
    } catch {
      // The user may no longer write its key. It stays stored.
    }
  }
}

/** An orphan as one refused batch, and its note. */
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

/** The hub would otherwise keep every collection that was ever used, with its rows. */
function followWeakly(cursor: Cursor, wake: () => void): void {
  const weak = new WeakRef(wake);
  forgotten.register(
    wake,
    cursor.follow(() => weak.deref()?.()),
  );
}
