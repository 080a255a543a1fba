/**
 * Gives a document's library the chunks of its log, and knows which of them the library has. A part of keeper.ts.
 *
 * A *draft* is a chunk that the store has not accepted yet, and may reject (`Chunk.isDraft`). A long chunk is stored in
 * several *parts*, each of which is named by its dot.
 */
import type { Chunk, DocumentLog } from '../../../crdts/documents/document-log.ts';
import type { Write } from '../../runtime/node/write.ts';
import { bytesOf } from './compaction.ts';
import type { KeeperChain } from './keeper-chain.ts';
import type { KeeperRefusals } from './keeper-refusals.ts';
import type { Library } from './library.ts';

/** A keeper that only reads prunes its names of replaced chunks at this number. */
const READ_MAX = 10_000;

interface ReaderParts {
  readonly log: DocumentLog<Write>;
  readonly library: Library;
  readonly refusals: KeeperRefusals;
  readonly chain: KeeperChain;
  readonly failed: (error: Error) => void;
  /** Called when the log has been read, before the library's observers run. */
  readonly beforeApply: () => void;
}

export class KeeperReader {
  readonly #parts: ReaderParts;
  /** Names of the chunks that the library has or cannot read, and of the latter alone. */
  readonly #read = new Set<string>();
  readonly #unreadable = new Set<string>();
  /** Upper estimates of the number and size of the chunks in the log. */
  count = 0;
  bytes = 0;
  hasContent = false;
  /** Another writer's drafts that the library has applied. The store may refuse them, so they are written with the next local change. */
  #borrowed: Uint8Array[] = [];

  constructor(parts: ReaderParts) {
    this.#parts = parts;
  }

  /** Gives the library the chunks that it has not seen. Drafts are skipped unless `withDrafts`: the watch reports them once they are accepted. */
  catchUp(fields: readonly string[] | undefined, withDrafts = false): void {
    if (this.#read.size > READ_MAX) this.recount();
    let isComplete = true;
    const known = this.#parts.refusals.withRefused(this.#read);
    let chunks = [...this.#parts.log.chunks({ known, fields, damaged: () => (isComplete = false) })];
    // The other parts of a long chunk may be in fields that have not changed.
    if (!isComplete && fields !== undefined) chunks = [...this.#parts.log.chunks({ known })];
    // Oldest first: a library is slower with changes that refer to ones it has not seen yet.
    const added = chunks.filter(({ isDraft }) => withDrafts || !isDraft).sort((a, b) => a.timeMs - b.timeMs);
    this.hasContent ||= added.length > 0;
    this.#parts.beforeApply();
    if (added.length === 0) return;
    const applyAll = (): void => added.forEach((chunk) => this.#apply(chunk));
    try {
      if (this.#parts.library.transact === undefined) applyAll();
      else this.#parts.library.transact(applyAll);
    } catch (error) {
      this.#parts.failed(error as Error);
    }
    this.#parts.library.applied();
  }

  #apply(chunk: Chunk): void {
    const { bytes, parts, isDraft } = chunk;
    try {
      this.#parts.library.apply(bytes);
      if (isDraft) this.#borrowed.push(bytes);
    } catch (error) {
      if (!isDraft) for (const { name } of parts) this.#unreadable.add(name);
      this.#parts.failed(error as Error);
    }
    if (isDraft) return;
    for (const { name } of parts) this.noteRead(name);
    this.#parts.chain.read(chunk);
    this.count++;
    this.bytes += bytes.length;
  }

  noteRead(name: string): void {
    this.#read.add(name);
    this.#parts.refusals.hold(name);
  }

  /** Returns the chunks in the log that the library has, and forgets the names of all others. */
  recount(): Chunk[] {
    const chunks = this.readable().filter((chunk) => this.has(chunk));
    this.#read.clear();
    for (const name of this.#unreadable) this.#read.add(name);
    for (const { parts } of chunks) for (const { name } of parts) this.#read.add(name);
    this.count = chunks.length;
    this.bytes = bytesOf(chunks);
    return chunks;
  }

  /** All chunks in the log, except those that the library cannot read. */
  readable(): Chunk[] {
    return [...this.#parts.log.chunks({ known: this.#unreadable })];
  }

  has({ parts }: Chunk): boolean {
    return parts.every(({ name }) => this.#read.has(name));
  }

  /** Counts a chunk that this keeper has written. */
  noteWritten(bytes: Uint8Array, replaced: readonly Chunk[]): void {
    this.hasContent = true;
    this.count += 1 - replaced.length;
    this.bytes += bytes.length - bytesOf(replaced);
  }

  takeBorrowed(): Uint8Array[] {
    return this.#borrowed.splice(0);
  }
}
