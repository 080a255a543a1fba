/**
 * A `Keeper` synchronises an in-memory document (Yjs, Automerge, …) with its *log* in the store. The log holds the
 * document's changes as *chunks* of bytes (crdts/documents/document-log.ts).
 *
 *     a local change ──▶ a new chunk, in a microtask ──▶ now and then, chunks are merged (compaction.ts)
 *     a new chunk in the log, from any writer ──▶ the document's library applies it
 *
 * A new change may refer to anything in the in-memory document. If any of that is missing from the log, readers cannot
 * apply the change. The keeper prevents this in three ways:
 *
 * - A change stays in memory until it is durable. If the store refuses it, it is written again before the next one.
 * - Compaction replaces only chunks that the library has applied.
 * - After a delete, the next write is the whole document, unless a restore can bring back the log (keeper-deletes.ts).
 *
 * This file follows the log and connects the parts. keeper-reader.ts applies chunks, and keeper-writer.ts writes them.
 * A keeper whose document holds a refused or withheld chunk *stops* writing to the log (keeper-refusals.ts). The
 * refusal of a chunk that it does not hold must not get its own chunks refused. keeper-chain.ts prevents that.
 *
 * Only local changes and deletes cause writes. Applying a chunk never does, so idle editors cannot keep each other
 * busy.
 */
import { DocumentLog } from '../../../crdts/documents/document-log.ts';
import { soon } from '../../platform/system/timers.ts';
import type { Write } from '../../runtime/node/write.ts';
import type { Watch } from '../../api/store/space/watch.ts';
import { checkStore } from './check-store.ts';
import { KeeperChain } from './keeper-chain.ts';
import { KeeperDeletes } from './keeper-deletes.ts';
import { KeeperReader } from './keeper-reader.ts';
import { codeOf, KeeperRefusals } from './keeper-refusals.ts';
import { KeeperWriter } from './keeper-writer.ts';
import type { DocumentRefusal, DocumentStore, Library } from './library.ts';
import { isEvicted } from './refused-edits.ts';

/** The failures after which a store throws from `watch`, but can still be read. */
const FAILURE_CODES: readonly unknown[] = ['StorageFull', 'StorageFailed', 'StorageCleared'];

/** Keeps a library's in-memory document equal to its log in the store. */
export class Keeper {
  readonly #store: DocumentStore;
  readonly #key: string;
  readonly #log: DocumentLog<Write>;
  readonly #failed: (error: Error) => void;
  /** null while paused or closed. */
  #watch: Watch | null = null;
  #isClosed = false;
  /** Fields of the map under the key that have changed and were not read yet. */
  readonly #changedFields = new Set<string>();

  readonly #chain: KeeperChain;
  readonly #reader: KeeperReader;
  readonly #deletes: KeeperDeletes;
  readonly #writer: KeeperWriter;
  readonly #refusals: KeeperRefusals;
  readonly #stopListening: () => void;

  /**
   * The library has the stored document once this returns, unless `isPaused`. `failed` is called when a change cannot be written or read, and with
   * errors of the document's observers.
   */
  constructor(
    store: DocumentStore,
    key: string,
    kind: string,
    library: Library,
    failed: (error: Error) => void,
    { isPaused = false }: { readonly isPaused?: boolean } = {},
  ) {
    checkStore(store);
    this.#store = store;
    this.#key = key;
    this.#failed = failed;
    this.#log = new DocumentLog(store.key(key), kind);
    this.#refusals = new KeeperRefusals({
      store,
      key,
      kind,
      library,
      failed,
      isClosed: () => this.#isClosed,
      guarded: (read) => this.#guarded(read),
      doubt: () => this.#deletes.doubt(),
      waitFor: (change) => this.#writer.waitFor(change),
    });
    const base = { log: this.#log, refusals: this.#refusals, isFollowing: () => this.#watch !== null };
    this.#chain = new KeeperChain({ ...base, store, key });
    const shared = { ...base, library, failed, chain: this.#chain };
    this.#reader = new KeeperReader({ ...shared, beforeApply: () => this.#deletes.checkRoots() });
    this.#deletes = new KeeperDeletes({
      ...shared,
      store,
      key,
      reader: this.#reader,
      writer: () => this.#writer,
      isEvicted: () => isEvicted(store, key),
      isStopped: () => this.refusal !== null,
      guarded: (read) => this.#guarded(read),
    });
    this.#writer = new KeeperWriter({
      ...shared,
      store,
      key,
      reader: this.#reader,
      deletes: this.#deletes,
      isClosed: () => this.#isClosed,
      keepsHistory: () => this.keepsHistory,
      checkLog: () => this.#checkLog(),
    });
    if (!isPaused) this.resume();
    this.#stopListening = this.#refusals.follow();
    store.on('closing', this.#onClosing);
    store.on('flushing', this.#onFlushing);
    store.on('caughtUp', this.#onCaughtUp);
  }

  readonly #onClosing = (): void => this.close();
  readonly #onFlushing = (): void => this.#writer.flushIfDue();
  readonly #onCaughtUp = (): void => this.#readFields(undefined);

  get isClosed(): boolean {
    return this.#isClosed;
  }

  get refusal(): DocumentRefusal | null {
    this.#refusals.check();
    return this.#refusals.stopped?.refusal ?? null;
  }

  /** Whether the store has nothing of the document. */
  get isEmpty(): boolean {
    return this.#log.isEmpty;
  }

  /** Whether compaction keeps deleted content. */
  get keepsHistory(): boolean {
    return this.#log.marks('history').length > 0;
  }

  /** Sets `keepsHistory` for all writers of the document. Resolves once that is durable. */
  async keepHistory(isKept: boolean): Promise<void> {
    if (!isKept) await this.#log.unmark('history');
    else if (!this.keepsHistory) await this.#log.mark('history');
  }

  // ---------------------------------------------------------------- reading

  /**
   * Applies what the log has, follows it, and writes local changes as they come. Does nothing unless paused. A failed
   * store can still be read: the log is applied, the failure is reported, and the keeper stays paused.
   */
  resume(): void {
    if (this.#watch !== null || this.#isClosed) return;
    let watch: Watch;
    try {
      // The watch begins before the log is read, so that no change falls between the two.
      watch = this.#store.watch(this.#key);
    } catch (error) {
      if (!FAILURE_CODES.includes(codeOf(error))) throw error;
      this.#reader.catchUp(undefined, true);
      return this.#failed(error as Error);
    }
    this.#watch = watch;
    void this.#follow(watch);
    try {
      this.#reader.catchUp(undefined, true);
    } catch (error) {
      this.pause();
      throw error;
    }
    this.changed();
  }

  /** Writes the changes so far and stops following the log. Later changes wait for `resume`, `flush`, `saved` or `close`. */
  pause(): void {
    if (this.#watch === null) return;
    this.flush();
    this.#deletes.compareIfDue();
    this.#watch?.end();
    this.#watch = null;
  }

  async #follow(watch: Watch): Promise<void> {
    try {
      for await (const item of watch) {
        // A listing replaces changes that were missed, and does not name deletes.
        if (!('key' in item)) this.#readFields(undefined);
        else if (item.key === this.#key) {
          // Changes that arrive together are applied together.
          if (this.#changedFields.size === 0) soon(() => this.#readChanged());
          this.#changedFields.add(item.fields[0] ?? '');
        }
      }
    } catch (error) {
      if (this.#watch === watch) this.#failed(error as Error);
    }
  }

  #readChanged(): void {
    if (this.#changedFields.size === 0) return;
    const fields = [...this.#changedFields];
    this.#changedFields.clear();
    this.#readFields(fields);
    if (this.#deletes.isDetached) this.#deletes.compareLater();
  }

  /** `fields`: undefined for the whole log. */
  #readFields(fields: readonly string[] | undefined): void {
    if (this.#watch === null) return;
    this.#guarded(() => {
      this.#reader.catchUp(fields);
      if (this.#deletes.isCovered || (this.#deletes.isDetached && this.#log.isEmpty)) this.#deletes.reportDelete();
    });
  }

  #guarded(read: () => void): void {
    try {
      read();
    } catch (error) {
      // A store that was closed in the meantime is reported to the next write.
      if (codeOf(error) !== 'StorageClosed') this.#failed(error as Error);
    }
  }

  #checkLog(): void {
    this.#readChanged();
    if (this.#watch !== null) this.#guarded(() => this.#deletes.checkRoots());
    this.#deletes.compareIfDue();
  }

  // ---------------------------------------------------------------- writing

  /** The document was changed locally. All changes of this turn are written together, once it is over. */
  changed(): void {
    this.#writer.changed();
  }

  /** Writes the local changes now, and those that were refused before. Never throws: refusals go to `failed`. `isUrgent`: see keeper-writer.ts. */
  flush(isUrgent = true): void {
    this.#writer.flush(isUrgent);
  }

  /** Resolves once all local changes so far are durable and readable. Rejects if the store refuses one; a later call tries again. */
  saved(): Promise<void> {
    return this.#writer.saved();
  }

  /** Writes the changes so far and stops following the log. Idempotent. */
  close(): void {
    if (this.#isClosed) return;
    if (this.#watch === null) this.flush();
    else this.pause();
    this.#isClosed = true;
    this.#chain.close();
    this.#writer.setUnwritten(false);
    this.#stopListening();
    this.#store.off('closing', this.#onClosing);
    this.#store.off('flushing', this.#onFlushing);
    this.#store.off('caughtUp', this.#onCaughtUp);
  }
}
