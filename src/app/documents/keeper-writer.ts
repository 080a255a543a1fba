/**
 * Writes a document's local changes to its log, compacts the log, and knows whether everything is saved. A part of
 * keeper.ts. A change stays here until it is durable or listed as unsaved.
 *
 * There are two kinds of refusal. A write that the local store refuses is tried again (`#refused`). A chunk that a
 * member refuses stops the keeper (keeper-refusals.ts). keeper-deletes.ts explains root markers, detached documents and
 * the comparison with the log.
 */
import type { Marker } from '../../../crdts/documents/chunk-path.ts';
import type { Chunk, DocumentLog } from '../../../crdts/documents/document-log.ts';
import { ROW_DELETED } from '../../core/cluster/notices.ts';
import type { Write } from '../../runtime/node/write.ts';
import { CHUNKS_MAX, chunksToMerge, isWasteful } from './compaction.ts';
import type { KeeperChain } from './keeper-chain.ts';
import type { KeeperDeletes } from './keeper-deletes.ts';
import type { KeeperReader } from './keeper-reader.ts';
import { codeOf, type Keep, type KeeperRefusals } from './keeper-refusals.ts';
import type { DocumentStore, Library } from './library.ts';
import { isRetrying } from '../../platform/system/stalled-waits.ts';
import { sharedOf } from './refused-edits.ts';

/** More unwritten changes than this are merged into one. They pile up while the store refuses them. */
const UNWRITTEN_MAX = 8;

/** The wait before a write is repeated after `Overloaded`. */
const OVERLOADED_MS = 100;

interface WriterParts {
  readonly store: DocumentStore;
  readonly key: string;
  readonly log: DocumentLog<Write>;
  readonly library: Library;
  readonly refusals: KeeperRefusals;
  readonly chain: KeeperChain;
  readonly reader: KeeperReader;
  readonly deletes: KeeperDeletes;
  readonly failed: (error: Error) => void;
  readonly isFollowing: () => boolean;
  readonly isClosed: () => boolean;
  readonly keepsHistory: () => boolean;
  /** Reads what has changed in the log, and runs a comparison that is due. */
  readonly checkLog: () => void;
}

export class KeeperWriter {
  readonly #parts: WriterParts;
  #isFlushDue = false;
  /** Set while the store counts this document as unwritten work. */
  #release: (() => void) | undefined;
  /** Changes that were taken from the library, and are neither durable nor on their way. */
  #unwritten: Uint8Array[] = [];
  /** Writes that are neither durable nor refused yet. */
  #writingCount = 0;
  /** Resolves once every write so far is durable or refused. */
  #settled: Promise<unknown> = Promise.resolve();
  /** The latest write that the store refused, as a new object each time. */
  #failure: { readonly error: Error } | undefined;
  /** The latest write is durable here, but too few members have confirmed it. */
  #quorumError: Error | undefined;
  #isDraftDue = false;

  constructor(parts: WriterParts) {
    this.#parts = parts;
  }

  /** Whether some change is neither durable nor on its way. */
  get hasUnwritten(): boolean {
    return this.#unwritten.length > 0;
  }

  get isWriting(): boolean {
    return this.#writingCount > 0;
  }

  /** Writes the whole document, although it has no new change. */
  rewrite(): void {
    this.#unwritten.push(this.#parts.library.whole());
    this.flush();
  }

  changed(): void {
    if (!this.#parts.isFollowing()) this.setUnwritten(true);
    if (this.#isFlushDue || !this.#parts.isFollowing()) return;
    this.#isFlushDue = true;
    queueMicrotask(() => this.flushIfDue());
  }

  flushIfDue(): void {
    if (this.#isFlushDue) this.flush(false);
  }

  /** `isUrgent`: see `#listAsUnsaved`. */
  flush(isUrgent = true): void {
    this.#write(isUrgent);
    this.setUnwritten(this.#unwritten.length > 0 && this.#parts.refusals.hasUndrafted);
  }

  setUnwritten(isUnwritten: boolean): void {
    const { unwritten } = sharedOf(this.#parts.store);
    if (isUnwritten && !this.#parts.isClosed()) this.#release ??= unwritten.hold(() => this.flush(), this.#parts.key);
    else {
      this.#release?.();
      this.#release = undefined;
    }
  }

  #write(isUrgent: boolean): void {
    this.#isFlushDue = false;
    const changes = this.#parts.isClosed() ? [] : this.#parts.library.takeChanges();
    this.#unwritten.push(...changes);
    this.#parts.refusals.changed(changes);
    this.#parts.refusals.check();
    if (this.#parts.refusals.stopped !== undefined)
      return this.#listAsUnsaved(this.#parts.refusals.stopped.keep, isUrgent);
    if (this.#unwritten.length === 0) return;
    this.#unwritten.unshift(...this.#parts.reader.takeBorrowed());
    try {
      this.#parts.chain.prepare();
      if (this.#unwritten.length > UNWRITTEN_MAX) this.#unwritten = [this.#parts.library.merge(this.#unwritten)];
      const markers: Marker[] = this.#parts.deletes.checkRoots() ? [] : ['root'];
      if (this.#parts.deletes.isCovered) return this.#writeCovered(isUrgent);
      if (this.#parts.library.needsHistory === true && !this.#parts.keepsHistory()) markers.push('history');
      if (this.#parts.deletes.isDetached || this.#mayNeedRoom) return this.#writeWhole(markers);
      this.#append(markers);
      this.#compact();
    } catch (error) {
      this.#refused(error as Error);
    }
  }

  #append(first: readonly Marker[]): void {
    for (let markers = first; this.#unwritten.length > 0; markers = []) {
      const change = this.#unwritten[0]!;
      this.#track(this.#parts.log.append(change, markers), change, markers, true);
      this.#unwritten.shift();
    }
  }

  /** It never compacts, because the result could have the covered text. */
  #writeCovered(isUrgent: boolean): void {
    if (!this.#parts.deletes.isSuperseded) return this.#append([]);
    this.#listAsUnsaved(this.#parts.refusals.stopWithDraft(ROW_DELETED), isUrgent);
  }

  /**
   * A chunk that deletes text makes the log longer, so a full quota refuses it too. After a recent refusal, the first
   * write therefore replaces the log, if that drops deleted text.
   */
  get #mayNeedRoom(): boolean {
    if (this.#parts.log.written.length > 0 || !this.#parts.refusals.isRecent) return false;
    return (this.#parts.library.garbageBytes ?? 0) > 0 && !this.#parts.keepsHistory();
  }

  #writeWhole(markers: readonly Marker[]): void {
    const replaced = this.#parts.keepsHistory() ? [] : this.#parts.reader.recount();
    const whole = this.#parts.library.whole();
    this.#track(this.#parts.log.replace(replaced, whole, markers), whole, markers, true, replaced);
    this.#unwritten = [];
    this.#parts.deletes.attach();
  }

  #compact(): void {
    const garbageBytes = this.#parts.library.garbageBytes ?? 0;
    const hasGarbage = isWasteful(garbageBytes, this.#parts.reader.bytes) && !this.#parts.keepsHistory();
    if (!hasGarbage && this.#parts.reader.count < CHUNKS_MAX) return;
    const all = this.#parts.reader.recount();
    const chunks = hasGarbage ? all : chunksToMerge(all);
    if (chunks.length === 0) return;
    const isWhole = chunks.length === all.length && !this.#parts.keepsHistory();
    const bytes = isWhole ? this.#parts.library.whole() : this.#parts.library.merge(chunks.map((chunk) => chunk.bytes));
    // Another writer has already discarded the deleted content.
    if (hasGarbage && all.length < CHUNKS_MAX && !isWasteful(this.#parts.reader.bytes - bytes.length, 0)) return;
    this.#track(this.#parts.log.replace(chunks, bytes), bytes, [], false, chunks);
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
      for (const name of names) this.#parts.reader.noteRead(name);
      if (markers[0] === 'root') this.#parts.deletes.noteRoots(names.slice(0, 1));
      return names.length > 0;
    };
    // In a follower tab the names are known only once the leader has answered.
    const isNamed = noteNames();
    this.#parts.reader.noteWritten(bytes, replaced);
    this.#writingCount++;
    const ended = this.#parts.chain.written(write);
    const durable = (quorumError?: Error): void => {
      this.#writingCount--;
      ended(true);
      if (!isNamed) noteNames();
      this.#quorumError = quorumError;
      if (this.#writingCount === 0 && this.#unwritten.length === 0) this.#parts.refusals.allSaved();
    };
    const wasDetached = this.#parts.deletes.isDetached;
    const wait = (): void => this.waitFor(write.then(() => durable(), failed));
    const failed = (error: Error): void => {
      // The store keeps the write, so only `saved` must end.
      if (isRetrying(error)) {
        this.#failure = { error };
        return wait();
      }
      if (codeOf(error) === 'QuorumNotReached') return durable(error);
      this.#writingCount--;
      ended(false);
      if (isNew) this.#unwritten.push(bytes);
      this.#parts.deletes.isDetached ||= wasDetached;
      this.#refused(error);
    };
    wait();
  }

  #refused(error: Error): void {
    this.#failure = { error };
    this.#parts.refusals.rejected(error);
    this.setUnwritten(this.#unwritten.length > 0 && this.#parts.refusals.hasUndrafted);
    if (codeOf(error) === 'Overloaded') setTimeout(() => this.flush(), OVERLOADED_MS);
    else this.#parts.failed(error);
  }

  /** Makes `saved` wait for `done`. */
  waitFor(done: Promise<void>): void {
    this.#settled = this.#settled.then(() => done);
  }

  async saved(): Promise<void> {
    for (;;) {
      const before = this.#failure;
      this.flush();
      await this.#settled;
      // A delete may have overtaken the write. The comparison then writes the whole document.
      const written = this.#settled;
      this.#parts.checkLog();
      if (this.#settled !== written) await this.#settled;
      const failure = this.#failure;
      if (failure === before || failure === undefined) break;
      if (codeOf(failure.error) !== 'Overloaded') throw failure.error;
      await new Promise((resolve) => setTimeout(resolve, OVERLOADED_MS));
    }
    this.#parts.refusals.check();
    if (this.#parts.refusals.stopped !== undefined) throw this.#parts.refusals.stopped.error;
    if (this.#quorumError !== undefined) throw this.#quorumError;
  }

  /** Keeps the document among the refused or withheld writes. Unless `isUrgent`, it first waits for the previous draft to be durable. */
  #listAsUnsaved(keep: Keep, isUrgent: boolean): void {
    this.#isDraftDue ||= this.#unwritten.splice(0).length > 0;
    if (this.#parts.isFollowing()) this.setUnwritten(false);
    if (!this.#isDraftDue || (this.#writingCount > 0 && !isUrgent)) return;
    this.#isDraftDue = false;
    this.#writingCount++;
    const done = keep().then(
      () => {
        this.#writingCount--;
        this.#listAsUnsaved(keep, false);
      },
      (error: Error) => {
        this.#writingCount--;
        this.#isDraftDue = true;
        this.#refused(error);
      },
    );
    this.waitFor(done);
  }
}
