/**
 * A `Keeper` synchronises an in-memory document (Yjs, Automerge, …) with its *log* in the store. The log holds the
 * document's changes as *chunks* of bytes (crdts/document-log.ts).
 *
 *     a local change ──▶ a new chunk, in a microtask ──▶ now and then, chunks are merged (compaction.ts)
 *     a new chunk in the log, from any writer ──▶ the document's library applies it
 *
 * A new change may refer to anything in the in-memory document. If any of that is missing from the log, readers cannot
 * apply the change. The keeper prevents this in three ways:
 *
 * - A change stays in memory until it is durable. If the store refuses it, it is written again before the next one.
 * - Compaction replaces only chunks that the library has applied.
 * - The log has a *root marker*, a record that is removed only when the document is deleted. If the marker is gone, the
 *   log may lack earlier changes, and the in-memory document is *detached*: its next write is the whole document, with
 *   a new marker. A document stored by a release without markers is detached too.
 *
 * A keeper whose document holds a refused or withheld chunk *stops* writing to the log (keeper-refusals.ts).
 *
 * Only local changes and deletes cause writes. Applying a chunk never does, so idle editors cannot keep each other
 * busy.
 */
import type { Marker } from '../../../crdts/chunk-path.ts';
import { type Chunk, DocumentLog } from '../../../crdts/document-log.ts';
import { idle, soon, type Timer } from '../../platform/system/timers.ts';
import type { Write } from '../../runtime/node/write.ts';
import type { Watch } from '../../api/store/space/watch.ts';
import { bytesOf, CHUNKS_MAX, chunksToMerge, isWasteful } from './compaction.ts';
import type { DocumentRefusal, DocumentStore, Library } from './library.ts';
import { codeOf, type Keep, KeeperRefusals } from './keeper-refusals.ts';
import { checkStore } from './check-store.ts';
import type { WritingHost } from '../../api/store/space/store-host.ts';

/** A keeper that only reads prunes its names of replaced chunks at this number. */
const READ_MAX = 10_000;
/** More refused changes than this are merged into one. */
const UNWRITTEN_MAX = 8;

/** The wait before a detached document is compared with its log. Another replica may be about to restore it; the spread lets one editor go first. */
const COMPARE_MS = { least: 500, most: 1_500 } as const;
/** A comparison loads the whole log, so comparisons may take at most this share of the time. */
const COMPARE_SHARE = 0.02;

/** The wait before a write is repeated after `Overloaded`. */
const OVERLOADED_MS = 100;

export class Keeper {
  readonly #store: DocumentStore;
  readonly #key: string;
  readonly #library: Library;
  readonly #log: DocumentLog<Write>;
  readonly #failed: (error: Error) => void;
  /** null while paused or closed. */
  #watch: Watch | null = null;
  #isClosed = false;
  /** Fields of the map under the key that have changed and were not read yet. */
  readonly #changedFields = new Set<string>();

  /** Names of the chunks that the library has or cannot read, and of the latter alone. */
  readonly #read = new Set<string>();
  readonly #unreadable = new Set<string>();
  /** Upper estimates of the number and size of the chunks in the log. */
  #count = 0;
  #bytes = 0;
  #hasContent = false;

  /** Names of the root markers that were last seen. */
  #roots: readonly string[] = [];
  #isDetached = false;
  #isDeleteReported = false;
  #comparison: Timer | undefined;
  #comparisonMs = 0;

  #isFlushDue = false;
  /** Set while the store counts this document as unwritten work. */
  #release: (() => void) | undefined;
  /** Changes that were taken from the library, and are neither durable nor on their way. */
  #unwritten: Uint8Array[] = [];
  /** Another writer's drafts that the library has applied. The store may refuse them, so they are written with the next local change. */
  #borrowed: Uint8Array[] = [];
  /** Writes that are neither durable nor refused yet. */
  #writingCount = 0;
  /** Resolves once every write so far is durable or refused. */
  #settled: Promise<unknown> = Promise.resolve();
  /** The latest write that the store refused, as a new object each time. */
  #failure: { readonly error: Error } | undefined;
  /** The latest write is durable here, but too few members have confirmed it. */
  #quorumError: Error | undefined;

  readonly #refusals: KeeperRefusals;
  readonly #stopListening: () => void;
  #isDraftDue = false;
  /** A write was withheld, and the document has not been compared with its log since. */
  #isInDoubt = false;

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
    this.#library = library;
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
      doubt: () => this.#doubt(),
      waitFor: (change) => this.#waitFor(change),
    });
    if (!isPaused) this.resume();
    this.#stopListening = this.#refusals.follow();
    store.on('closing', this.#onClosing);
    store.on('flushing', this.#onFlushing);
    store.on('caughtUp', this.#onCaughtUp);
  }

  readonly #onClosing = (): void => this.close();
  readonly #onFlushing = (): void => this.#flushIfDue();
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
      if (codeOf(error) !== 'StorageFull' && codeOf(error) !== 'StorageFailed') throw error;
      this.#catchUp(undefined, true);
      return this.#failed(error as Error);
    }
    this.#watch = watch;
    void this.#follow(watch);
    try {
      this.#catchUp(undefined, true);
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
    this.#compareIfDue();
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
    if (this.#isDetached) this.#compareLater();
  }

  /** `fields`: undefined for the whole log. */
  #readFields(fields: readonly string[] | undefined): void {
    if (this.#watch === null) return;
    this.#guarded(() => {
      this.#catchUp(fields);
      if (this.#isDetached && this.#log.isEmpty) this.#reportDelete();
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

  /** Gives the library the chunks that it has not seen. Drafts are skipped unless `withDrafts`: the watch reports them once they are accepted. */
  #catchUp(fields: readonly string[] | undefined, withDrafts = false): void {
    if (this.#read.size > READ_MAX) this.#recount();
    let isComplete = true;
    const known = this.#refusals.withRefused(this.#read);
    let chunks = [...this.#log.chunks({ known, fields, damaged: () => (isComplete = false) })];
    // The other parts of a long chunk may be in fields that have not changed.
    if (!isComplete && fields !== undefined) chunks = [...this.#log.chunks({ known })];
    // Oldest first: a library is slower with changes that refer to ones it has not seen yet.
    const added = chunks.filter(({ isDraft }) => withDrafts || !isDraft).sort((a, b) => a.timeMs - b.timeMs);
    this.#hasContent ||= added.length > 0;
    this.#checkRoots();
    if (added.length === 0) return;
    const applyAll = (): void => added.forEach((chunk) => this.#apply(chunk));
    try {
      if (this.#library.transact === undefined) applyAll();
      else this.#library.transact(applyAll);
    } catch (error) {
      this.#failed(error as Error);
    }
    this.#library.applied();
  }

  #apply({ bytes, parts, isDraft }: Chunk): void {
    try {
      this.#library.apply(bytes);
      if (isDraft) this.#borrowed.push(bytes);
    } catch (error) {
      if (!isDraft) for (const { name } of parts) this.#unreadable.add(name);
      this.#failed(error as Error);
    }
    if (isDraft) return;
    for (const { name } of parts) this.#noteRead(name);
    this.#count++;
    this.#bytes += bytes.length;
  }

  #noteRead(name: string): void {
    this.#read.add(name);
    this.#refusals.hold(name);
  }

  /** Returns the chunks in the log that the library has, and forgets the names of all others. */
  #recount(): Chunk[] {
    const chunks = [...this.#log.chunks({ known: this.#unreadable })].filter(({ parts }) =>
      parts.every(({ name }) => this.#read.has(name)),
    );
    this.#read.clear();
    for (const name of this.#unreadable) this.#read.add(name);
    for (const { parts } of chunks) for (const { name } of parts) this.#read.add(name);
    this.#count = chunks.length;
    this.#bytes = bytesOf(chunks);
    return chunks;
  }

  // ---------------------------------------------------------------- deletes

  /** Detaches the document if a root marker is gone, or if there is none. Returns whether there is one. */
  #checkRoots(): boolean {
    const marks = this.#log.marks('root');
    const isLost = this.#roots.some((name) => !marks.includes(name));
    this.#roots = marks.filter((name) => name !== null);
    if (this.#hasContent && (isLost || marks.length === 0)) this.#isDetached = true;
    if (this.#hasContent && isLost) this.#compareLater();
    return marks.length > 0;
  }

  #compareLater(): void {
    if (this.#watch === null) return;
    const ms = COMPARE_MS.least + Math.random() * (COMPARE_MS.most - COMPARE_MS.least);
    this.#comparison ??= idle(setTimeout(() => this.#compareIfDue(), Math.max(ms, this.#comparisonMs / COMPARE_SHARE)));
  }

  /** Finds out what became of a detached document: it was restored, it was created again, or an edit was left that needs it. */
  #compareIfDue(): void {
    if (this.#comparison === undefined) return;
    clearTimeout(this.#comparison);
    this.#comparison = undefined;
    this.#flushIfDue();
    if (this.#isInDoubt) this.#refusals.checkWithheld();
    // A refused change is not in the log, so the comparison would show a delete.
    if (!this.#isDetached || this.#unwritten.length > 0 || this.refusal !== null) return;
    const beginMs = performance.now();
    this.#guarded(() => {
      const all = [...this.#log.chunks({ known: this.#unreadable })];
      if (all.length === 0) return this.#reportDelete();
      const rest = this.#library.compare?.(all.map(({ bytes }) => bytes));
      if (rest === 'all' && this.#checkRoots()) this.#attach();
      // Chunks that are still to be applied make the two differ as well. Applying them starts another comparison.
      else if (all.some(({ parts }) => parts.some(({ name }) => !this.#read.has(name)))) this.#compareLater();
      // The app has dismissed the withheld chunks before this keeper saw them.
      else if (this.#isInDoubt) this.#refusals.stopWithheld();
      else if (rest === 'less') this.#reportDelete();
      else if (rest === 'broken') {
        this.#unwritten.push(this.#library.whole());
        this.flush();
      }
    });
    this.#comparisonMs = performance.now() - beginMs;
  }

  #attach(): void {
    this.#isDetached = false;
    this.#isInDoubt = false;
    this.#isDeleteReported = false;
  }

  #reportDelete(): void {
    // A refused first write leaves an empty log too.
    if (this.#isDeleteReported || this.#unwritten.length > 0 || this.refusal !== null) return;
    if (this.#writingCount > 0) return this.#compareLater();
    this.#isDeleteReported = true;
    this.#library.deleted();
  }

  // ---------------------------------------------------------------- refusals

  /** The list of withheld writes may be dismissed already. So until a comparison, no write relies on what the log has. */
  #doubt(): void {
    if (!this.#hasContent) return;
    this.#isDetached = this.#isInDoubt = true;
    this.#compareLater();
    this.#refusals.checkWithheldOnceCommitted();
  }

  /** Keeps the document among the refused or withheld writes. Unless `isUrgent`, it first waits for the previous draft to be durable. */
  #handBack(keep: Keep, isUrgent: boolean): void {
    this.#isDraftDue ||= this.#unwritten.splice(0).length > 0;
    if (this.#watch !== null) this.#setUnwritten(false);
    if (!this.#isDraftDue || (this.#writingCount > 0 && !isUrgent)) return;
    this.#isDraftDue = false;
    this.#writingCount++;
    const done = keep().then(
      () => {
        this.#writingCount--;
        this.#handBack(keep, false);
      },
      (error: Error) => {
        this.#writingCount--;
        this.#isDraftDue = true;
        this.#refused(error);
      },
    );
    this.#waitFor(done);
  }

  // ---------------------------------------------------------------- writing

  /** The document was changed locally. All changes of this turn are written together, once it is over. */
  changed(): void {
    if (this.#watch === null) this.#setUnwritten(true);
    if (this.#isFlushDue || this.#watch === null) return;
    this.#isFlushDue = true;
    queueMicrotask(() => this.#flushIfDue());
  }

  #flushIfDue(): void {
    if (this.#isFlushDue) this.flush(false);
  }

  /** Writes the local changes now, and those that were refused before. Never throws: refusals go to `failed`. `isUrgent`: see `#handBack`. */
  flush(isUrgent = true): void {
    this.#write(isUrgent);
    this.#setUnwritten(this.#unwritten.length > 0 && this.#refusals.hasUndrafted);
  }

  #setUnwritten(isUnwritten: boolean): void {
    const { host } = this.#store as unknown as { host?: WritingHost };
    if (isUnwritten && !this.#isClosed) this.#release ??= host?.context?.unwritten.hold(() => this.flush());
    else {
      this.#release?.();
      this.#release = undefined;
    }
  }

  #write(isUrgent: boolean): void {
    this.#isFlushDue = false;
    const changes = this.#isClosed ? [] : this.#library.takeChanges();
    this.#unwritten.push(...changes);
    this.#refusals.changed(changes);
    this.#refusals.check();
    if (this.#refusals.stopped !== undefined) return this.#handBack(this.#refusals.stopped.keep, isUrgent);
    if (this.#unwritten.length === 0) return;
    const { time } = this.#refusals;
    if (time !== undefined) this.#log.refusalTime = time;
    this.#unwritten.unshift(...this.#borrowed.splice(0));
    try {
      if (this.#unwritten.length > UNWRITTEN_MAX) this.#unwritten = [this.#library.merge(this.#unwritten)];
      let markers: Marker[] = this.#checkRoots() ? [] : ['root'];
      if (this.#library.needsHistory === true && !this.keepsHistory) markers.push('history');
      if (this.#isDetached || this.#mayNeedRoom) return this.#writeWhole(markers);
      for (let [change] = this.#unwritten; change !== undefined; [change] = this.#unwritten) {
        this.#track(this.#log.append(change, markers), change, markers, true);
        this.#unwritten.shift();
        markers = [];
      }
      this.#compact();
    } catch (error) {
      this.#refused(error as Error);
    }
  }

  /**
   * A chunk that deletes text makes the log longer, so a full quota refuses it too. After a recent refusal, the first
   * write therefore replaces the log, if that drops deleted text.
   */
  get #mayNeedRoom(): boolean {
    if (this.#log.written.length > 0 || !this.#refusals.isRecent) return false;
    return (this.#library.garbageBytes ?? 0) > 0 && !this.keepsHistory;
  }

  #writeWhole(markers: readonly Marker[]): void {
    const replaced = this.keepsHistory ? [] : this.#recount();
    const whole = this.#library.whole();
    this.#track(this.#log.replace(replaced, whole, markers), whole, markers, true, replaced);
    this.#unwritten = [];
    this.#attach();
  }

  #compact(): void {
    const garbageBytes = this.#library.garbageBytes ?? 0;
    const hasGarbage = isWasteful(garbageBytes, this.#bytes) && !this.keepsHistory;
    if (!hasGarbage && this.#count < CHUNKS_MAX) return;
    const all = this.#recount();
    const chunks = hasGarbage ? all : chunksToMerge(all);
    if (chunks.length === 0) return;
    const isWhole = chunks.length === all.length && !this.keepsHistory;
    const bytes = isWhole ? this.#library.whole() : this.#library.merge(chunks.map((chunk) => chunk.bytes));
    // Another writer has already discarded the deleted content.
    if (hasGarbage && all.length < CHUNKS_MAX && !isWasteful(this.#bytes - bytes.length, 0)) return;
    this.#track(this.#log.replace(chunks, bytes), bytes, [], false, chunks);
  }

  /** `isNew`: the bytes have changes that the log lacks, so they must be written again if the store refuses them. */
  #track(
    write: Write,
    bytes: Uint8Array,
    markers: readonly Marker[],
    isNew: boolean,
    replaced: readonly Chunk[] = [],
  ): void {
    const noteNames = (): boolean => {
      const names = write.dots.map(({ actor, n }) => actor + n);
      for (const name of names) this.#noteRead(name);
      if (markers[0] === 'root') this.#roots = [...this.#roots, ...names.slice(0, 1)];
      return names.length > 0;
    };
    // In a follower tab the names are known only once the leader has answered.
    const isNamed = noteNames();
    this.#hasContent = true;
    this.#count += 1 - replaced.length;
    this.#bytes += bytes.length - bytesOf(replaced);
    this.#writingCount++;
    const durable = (quorumError?: Error): void => {
      this.#writingCount--;
      if (!isNamed) noteNames();
      this.#quorumError = quorumError;
      if (this.#writingCount === 0 && this.#unwritten.length === 0) this.#refusals.allSaved();
    };
    const wasDetached = this.#isDetached;
    const done = write.then(
      () => durable(),
      (error: Error) => {
        if (codeOf(error) === 'QuorumNotReached') return durable(error);
        this.#writingCount--;
        if (isNew) this.#unwritten.push(bytes);
        this.#isDetached ||= wasDetached;
        this.#refused(error);
      },
    );
    this.#waitFor(done);
  }

  #refused(error: Error): void {
    this.#failure = { error };
    this.#refusals.rejected(error);
    this.#setUnwritten(this.#unwritten.length > 0 && this.#refusals.hasUndrafted);
    if (codeOf(error) === 'Overloaded') setTimeout(() => this.flush(), OVERLOADED_MS);
    else this.#failed(error);
  }

  /** Makes `saved` wait for `done`. */
  #waitFor(done: Promise<void>): void {
    this.#settled = this.#settled.then(() => done);
  }

  /** Resolves once all local changes so far are durable and readable. Rejects if the store refuses one; a later call tries again. */
  async saved(): Promise<void> {
    for (;;) {
      const before = this.#failure;
      this.flush();
      await this.#settled;
      // A delete may have overtaken the write. The comparison then writes the whole document.
      const written = this.#settled;
      this.#readChanged();
      if (this.#watch !== null) this.#guarded(() => this.#checkRoots());
      this.#compareIfDue();
      if (this.#settled !== written) await this.#settled;
      const failure = this.#failure;
      if (failure === before || failure === undefined) break;
      if (codeOf(failure.error) !== 'Overloaded') throw failure.error;
      await new Promise((resolve) => setTimeout(resolve, OVERLOADED_MS));
    }
    this.#refusals.check();
    if (this.#refusals.stopped !== undefined) throw this.#refusals.stopped.error;
    if (this.#quorumError !== undefined) throw this.#quorumError;
  }

  /** Writes the changes so far and stops following the log. Idempotent. */
  close(): void {
    if (this.#isClosed) return;
    if (this.#watch === null) this.flush();
    else this.pause();
    this.#isClosed = true;
    this.#setUnwritten(false);
    this.#stopListening();
    this.#store.off('closing', this.#onClosing);
    this.#store.off('flushing', this.#onFlushing);
    this.#store.off('caughtUp', this.#onCaughtUp);
  }
}
