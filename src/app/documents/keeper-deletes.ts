/**
 * Notices that the log of an open document was deleted, and finds out what became of it. A part of keeper.ts.
 *
 * The log has a *root marker*, a record that is removed only when the document is deleted. If the marker is gone, the
 * log may lack earlier changes, and the in-memory document is *detached*: its next write is the whole document, with a
 * new marker. A document stored by a release without markers is detached too.
 *
 * The delete of a row only *covers* the log (crdts/deletes/mark.ts). Writing the whole document would then publish the deleted text
 * again. So the keeper only appends its changes, which are listed as unsaved and show after a restore. Once the log is purged, or a
 * new row has the id, a change has nothing to build on, and stops the keeper.
 */
import { storedOf } from '../../../crdts/deletes/cover.ts';
import { chunksPrefix, markerPath } from '../../../crdts/documents/chunk-path.ts';
import { keyPrefix, typed } from '../../../crdts/encoding/path.ts';
import { accessOf } from '../../api/access/contract.ts';
import { coverIn, supersededDeletionOf } from '../../core/schema/deleting.ts';
import type { DocumentLog } from '../../../crdts/documents/document-log.ts';
import { idle, type Timer } from '../../platform/system/timers.ts';
import type { Write } from '../../runtime/node/write.ts';
import type { KeeperReader } from './keeper-reader.ts';
import { dotOf, type KeeperRefusals } from './keeper-refusals.ts';
import type { DocumentStore, Library } from './library.ts';

/** The wait before a detached document is compared with its log. Another replica may be about to restore it; the spread lets one editor go first. */
const COMPARE_MS = { least: 500, most: 1_500 } as const;
/** A comparison loads the whole log, so comparisons may take at most this share of the time. */
const COMPARE_SHARE = 0.02;

/** keeper-writer.ts has the contracts. */
interface Writer {
  readonly hasUnwritten: boolean;
  readonly isWriting: boolean;
  flushIfDue(): void;
  rewrite(): void;
}

interface DeletesParts {
  readonly store: DocumentStore;
  readonly key: string;
  readonly log: DocumentLog<Write>;
  readonly library: Library;
  readonly refusals: KeeperRefusals;
  readonly reader: KeeperReader;
  readonly writer: () => Writer;
  readonly isFollowing: () => boolean;
  readonly isEvicted: () => boolean;
  readonly isStopped: () => boolean;
  readonly guarded: (read: () => void) => void;
}

export class KeeperDeletes {
  readonly #parts: DeletesParts;
  /** Names of the root markers that were last seen. */
  #roots: readonly string[] = [];
  /** Names of those that the delete of a row has covered, until a restore shows them again. */
  #covered: readonly string[] = [];
  isDetached = false;
  #isDeleteReported = false;
  #comparison: Timer | undefined;
  #comparisonMs = 0;
  /** A write was withheld, and the document has not been compared with its log since. */
  #isInDoubt = false;

  constructor(parts: DeletesParts) {
    this.#parts = parts;
  }

  /** Notes root markers that this keeper has written. */
  noteRoots(names: readonly string[]): void {
    this.#roots = [...this.#roots, ...names];
  }

  /** Detaches the document if a root marker is gone, or if there is none. Returns whether there is one. */
  checkRoots(): boolean {
    const marks = this.#parts.log.marks('root');
    const lost = this.#roots.filter((name) => !marks.includes(name));
    const isLost = lost.length > 0;
    if (this.isCovered && this.#covered.every((name) => marks.includes(name))) {
      this.#covered = [];
      if (!this.#isInDoubt) this.attach();
    }
    if (isLost) this.#covered = [...this.#covered, ...lost.filter((name) => this.#isCoveredNow(name))];
    this.#roots = marks.filter((name) => name !== null);
    if (this.#parts.reader.hasContent && (isLost || marks.length === 0)) this.isDetached = true;
    if (this.#parts.reader.hasContent && isLost) this.compareLater();
    return marks.length > 0;
  }

  /** As of the last `checkRoots`: whether the document has gone with its row. */
  get isCovered(): boolean {
    return this.#covered.length > 0;
  }

  /** For a covered document: whether no restore can show a further change. */
  get isSuperseded(): boolean {
    const { store, key } = this.#parts;
    if (supersededDeletionOf(accessOf(store), keyPrefix(key)) !== undefined) return true;
    const root = markerPath(chunksPrefix(typed(keyPrefix(key), 'map'), this.#parts.log.kind), 'root');
    return !storedOf(accessOf(store).entries(root)).some(({ actor, n }) => this.#covered.includes(actor + n));
  }

  #isCoveredNow(name: string): boolean {
    const { store, key } = this.#parts;
    return coverIn(accessOf(store), keyPrefix(key))?.deletions.some(({ seen }) => seen.has(...dotOf(name))) === true;
  }

  compareLater(): void {
    if (!this.#parts.isFollowing()) return;
    const ms = COMPARE_MS.least + Math.random() * (COMPARE_MS.most - COMPARE_MS.least);
    this.#comparison ??= idle(setTimeout(() => this.compareIfDue(), Math.max(ms, this.#comparisonMs / COMPARE_SHARE)));
  }

  /** Finds out what became of a detached document: it was restored, it was created again, or an edit was left that needs it. */
  compareIfDue(): void {
    if (this.#comparison === undefined) return;
    clearTimeout(this.#comparison);
    this.#comparison = undefined;
    this.#parts.writer().flushIfDue();
    if (this.#isInDoubt) this.#parts.refusals.checkWithheld();
    // A refused change is not in the log, so the comparison would show a delete.
    if (!this.isDetached || this.#parts.writer().hasUnwritten || this.#parts.isStopped()) return;
    if (this.isCovered) return this.reportDelete();
    const beginMs = performance.now();
    this.#parts.guarded(() => {
      const all = this.#parts.reader.readable();
      if (all.length === 0) return this.reportDelete();
      const rest = this.#parts.library.compare?.(all.map(({ bytes }) => bytes));
      if (rest === 'all' && this.checkRoots()) this.attach();
      // Chunks that are still to be applied make the two differ as well. Applying them starts another comparison.
      else if (all.some((chunk) => !this.#parts.reader.has(chunk))) this.compareLater();
      // The app has dismissed the withheld chunks before this keeper saw them.
      else if (this.#isInDoubt) this.#parts.refusals.stopWithheld();
      else if (rest === 'less') this.reportDelete();
      else if (rest === 'broken') this.#parts.writer().rewrite();
    });
    this.#comparisonMs = performance.now() - beginMs;
  }

  attach(): void {
    this.isDetached = false;
    this.#isInDoubt = false;
    this.#isDeleteReported = false;
  }

  reportDelete(): void {
    // A refused first write leaves an empty log too.
    if (this.#isDeleteReported || this.#parts.writer().hasUnwritten || this.#parts.isStopped()) return;
    // So does a lost right. Whether the document exists is unknown until the store has fetched it again.
    if (this.#parts.writer().isWriting || this.#parts.isEvicted()) return this.compareLater();
    this.#isDeleteReported = true;
    this.#parts.library.deleted();
  }

  /** The list of withheld writes may be dismissed already. So until a comparison, no write relies on what the log has. */
  doubt(): void {
    if (!this.#parts.reader.hasContent) return;
    this.isDetached = this.#isInDoubt = true;
    this.compareLater();
    this.#parts.refusals.checkWithheldOnceCommitted();
  }
}
