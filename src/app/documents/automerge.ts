/**
 * `hearsay/automerge`: Automerge documents in a store.
 *
 *     const note = document<Note>(store, 'note');
 *     note.change((draft) => { draft.title = 'Tea'; });
 *     note.subscribe((value) => console.log(value.title));
 *
 * `note.value` is an ordinary Automerge document. Use Automerge's own functions for its history, cursors, marks and
 * conflicts.
 */
import { Opaque } from '../../../crdts/handles/opaque.ts';
import * as Automerge from '@automerge/automerge';
import { DocumentLog } from '../../../crdts/documents/document-log.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { Emitter } from '../../api/store/emitter.ts';
import { AutomergeLibrary, insertionsIn, loadAll } from './automerge-library.ts';
import { Keeper } from './keeper.ts';
import type { DocumentRefusal, DocumentStore } from './library.ts';
import { recoveries } from './recovery.ts';
import { refusedChanges, withRefusedChanges } from './refused-edits.ts';
import { passagesOf } from './typed-text.ts';

export type { DocumentRefusal };

/** It is stored in the names of the document's fields (crdts/documents/chunk-path.ts), so it must not change. */
const KIND = 'automerge';

export interface DocumentEvents<T> {
  /** The document was deleted. A further local change restores all of it, so an app may prefer to close it. */
  deleted: [];
  /** `refusal` was set, and the edits that were on their way have come back. An `error` follows. */
  refused: [refusal: DocumentRefusal];
  /** The document changed, locally or on another replica. */
  change: [value: Automerge.Doc<T>];
  /**
   * A change could not be stored, or a stored change could not be read. Without a listener, the error goes to the
   * console.
   */
  error: [error: Error];
}

/**
 * Opens the document under `key` and loads everything that the store has of it. Close it when it is no longer needed.
 */
export const document = <T = Record<string, unknown>>(store: DocumentStore, key: string): AutomergeDocument<T> =>
  new AutomergeDocument<T>(store, key);

/**
 * Returns a document with the stored content and this device's refused or withheld edits. Dismissed edits are left
 * out. Returns null if no such edit remains.
 */
export function refusedDocument<T = Record<string, unknown>>(
  store: DocumentStore,
  key: string,
): Automerge.Doc<T> | null {
  const changes = withRefusedChanges(store, key, KIND);
  return changes === null ? null : loadAll<T>(changes);
}

/**
 * Returns the passages of text that this device's refused or withheld edits have inserted. Unlike `refusedDocument`, it
 * also works when the user may not read the document any more.
 */
export const refusedPassages = (store: DocumentStore, key: string): string[] =>
  passagesOf(insertionsIn(refusedChanges(store, key, KIND) ?? []));

recoveries.add({
  passages: refusedPassages,
  resubmit(store, key) {
    const refused = refusedDocument(store, key);
    if (refused === null) return false;
    const opened = document(store, key);
    opened.update((doc) => Automerge.merge(doc, refused));
    opened.close();
    return true;
  },
});

export class AutomergeDocument<T> extends Opaque {
  readonly key: string;
  readonly #emitter = new Emitter<DocumentEvents<T>>();
  readonly #library: AutomergeLibrary<T>;
  readonly #keeper: Keeper;
  #hasPendingChange = false;
  #isEmitting = false;

  constructor(store: DocumentStore, key: string) {
    super();
    this.key = key;
    this.#library = new AutomergeLibrary<T>({
      applied: () => this.#emitChange(),
      changed: () => this.#keeper.changed(),
      deleted: () => this.#emitter.emitSafely('deleted'),
      refused: (refusal) => this.#emitter.emitSafely('refused', refusal),
      stored: () => Array.from(new DocumentLog(store.key(key), KIND).chunks(), ({ bytes }) => bytes),
    });
    // Errors from loading are reported once the caller has had a chance to listen.
    this.#keeper = new Keeper(store, key, KIND, this.#library, (error) => queueMicrotask(() => this.#failed(error)));
  }

  /** Emits `change`. If a listener changes the document, the other listeners still see the newest value last. */
  #emitChange(): void {
    this.#hasPendingChange = true;
    if (this.#isEmitting) return;
    this.#isEmitting = true;
    while (this.#hasPendingChange) {
      this.#hasPendingChange = false;
      this.#emitter.emitSafely('change', this.value);
    }
    this.#isEmitting = false;
  }

  #failed(error: Error): void {
    if (this.#emitter.count('error') > 0) this.#emitter.emitSafely('error', error);
    else console.warn(`hearsay: document ${this.key}:`, error);
  }

  /** The current document. It is immutable: `change` creates a new one. */
  get value(): Automerge.Doc<T> {
    return this.#library.doc;
  }

  /** Applies a change like `Automerge.change`, and stores it. Returns the new value. */
  change(make: Automerge.ChangeFn<T>, options: Automerge.ChangeOptions<T> = {}): Automerge.Doc<T> {
    return this.update((doc) => Automerge.change(doc, options, make));
  }

  /**
   * Applies any other Automerge operation and stores the result: `note.update((doc) => Automerge.merge(doc, other))`.
   * Throws `StorageClosed` after `close`.
   */
  update(make: (doc: Automerge.Doc<T>) => Automerge.Doc<T>): Automerge.Doc<T> {
    if (this.#keeper.isClosed)
      throw new HearsayError('StorageClosed', `Document ${this.key} is closed. Open it again.`);
    const before = this.value;
    this.#library.update(make);
    if (this.value !== before) {
      this.#keeper.changed();
      this.#emitChange();
    }
    return this.value;
  }

  /**
   * Gives an empty document its initial content. Returns false, and does nothing, if the document is not empty. Devices
   * that seed equal content concurrently end up with one copy, so their later edits merge in the same lists and maps.
   */
  seed(content: T & object): boolean {
    if (Automerge.getHeads(this.value).length > 0 || !this.#keeper.isEmpty) return false;
    if (Object.keys(content).length > 0) this.update((doc) => Automerge.applyChanges(doc, [seedChange(content)])[0]);
    return true;
  }

  /** Calls `listener` with each new value, after local and remote changes. Returns a function that unsubscribes. */
  subscribe(listener: (value: Automerge.Doc<T>) => void): () => void {
    this.on('change', listener);
    return () => this.off('change', listener);
  }

  on<Name extends keyof DocumentEvents<T>>(name: Name, listener: (...values: DocumentEvents<T>[Name]) => void): this {
    this.#emitter.on(name, listener);
    return this;
  }

  off<Name extends keyof DocumentEvents<T>>(name: Name, listener: (...values: DocumentEvents<T>[Name]) => void): this {
    this.#emitter.off(name, listener);
    return this;
  }

  /**
   * Set once an edit that this document holds was refused or withheld. Later changes are then listed as unsaved instead of saved.
   * Open the document anew to continue.
   */
  get refusal(): DocumentRefusal | null {
    return this.#keeper.refusal;
  }

  /** Resolves once all local changes so far are durable. Rejects if the store refuses one; a later call or change tries again. Rejects with `WriteRefused` once `refusal` is set. */
  saved(): Promise<void> {
    return this.#keeper.saved();
  }

  /** Writes any unsaved changes and stops following the store. `value` remains readable. Idempotent. */
  close(): void {
    this.#keeper.close();
  }
}

/**
 * A change that is identical wherever it is made: it has no time, and its actor is derived from its content. Devices of
 * different releases must make the same bytes too, or their concurrent seeds would not merge into one.
 */
function seedChange(content: object): Automerge.Change {
  const changeBy = (actor: string): Automerge.Change => {
    const doc = Automerge.change(
      Automerge.init<object>({ actor }),
      { time: 0 },
      (draft) => void Object.assign(draft as object, content),
    );
    return Automerge.getLastLocalChange(doc) as Automerge.Change;
  };
  return changeBy(Automerge.decodeChange(changeBy('00')).hash.slice(0, 32));
}
