/** What a `Keeper` needs from a document library, and from the store. */
import type { Handles } from '../../../crdts/handles/handles.ts';
import type { Write } from '../../runtime/node/write.ts';
import type { Watch } from '../../api/store/space/watch.ts';

/** One document of a library whose changes are bytes. */
export interface Library {
  /** Applies a stored change. Changes come in any order and may repeat. Throws only if it cannot read the change; the keeper then leaves that chunk alone. */
  apply(change: Uint8Array): void;
  /** Wraps a series of `apply` calls, so that observers run once, afterwards. An observer's error is thrown from here, not from `apply`. */
  transact?(applyAll: () => void): void;
  /** Called after each series of `apply` calls. */
  applied(): void;
  /** The local changes since the last call. */
  takeChanges(): readonly Uint8Array[];
  /** The whole document as one change, including changes that wait for missing ones. May omit deleted content. */
  whole(): Uint8Array;
  /** Several changes as one. Omits nothing. */
  merge(changes: readonly Uint8Array[]): Uint8Array;
  /** The document was deleted. The next local change stores all of it again. */
  deleted(): void;
  /** A change that the document holds was refused or withheld. Its changes are no longer written to the log. */
  refused?(refusal: DocumentRefusal): void;
  /** Compares the document with one that has only these changes. Without it, a document that is deleted and created again raises no `deleted`. */
  compare?(changes: readonly Uint8Array[]): Rest;
  /** About how many bytes of content were deleted since `whole` was last called. */
  readonly garbageBytes?: number;
  /** The editor needs deleted content. Its next write marks the document, and no writer then discards any. */
  readonly needsHistory?: boolean;
}

/** Why an open document has stopped saving. */
export interface DocumentRefusal {
  readonly reason: string;
}

/** `all`: the changes give the same document. `less`: they give another one. `broken`: some of them refer to changes that are missing. */
export type Rest = 'all' | 'less' | 'broken';

type DocumentStoreEvent = 'closing' | 'flushing' | 'caughtUp';

/** The result of `open`, in Node or in a page. */
export interface DocumentStore extends Handles<Write> {
  watch(prefix: string): Watch;
  synced?(options: { timeoutMs: number }): Promise<void>;
  on(name: DocumentStoreEvent, listener: () => void): unknown;
  off(name: DocumentStoreEvent, listener: () => void): unknown;
}
