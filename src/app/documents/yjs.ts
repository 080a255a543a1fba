/**
 * `hearsay/yjs`: a provider that keeps a Yjs document in a store. CodeMirror, ProseMirror, TipTap, Lexical and Monaco use it like any other provider, and
 * need no server of their own.
 *
 *     const doc = new Y.Doc();
 *     const provider = new HearsayProvider(store, 'note', doc);
 *     const editor = new EditorView({ extensions: [yCollab(doc.getText('text'), provider.awareness)] });
 *
 * The stored content is in the document once the constructor returns, also offline.
 */
import { Opaque } from '../../../crdts/handles/opaque.ts';
import type { Awareness } from 'y-protocols/awareness';
import * as Y from 'yjs';
import { Emitter } from '../../api/store/emitter.ts';
import { applyPending } from '../../platform/system/yjs-pending.ts';
import { Connection, type ConnectionStatus, type ConnectionStore } from './connection.ts';
import { Keeper } from './keeper.ts';
import type { DocumentRefusal, DocumentStore } from './library.ts';
import type { PresenceStore } from './presence.ts';
import { recoveries } from './recovery.ts';
import { refusedChanges, withRefusedChanges } from './refused-edits.ts';
import { passagesOf } from './typed-text.ts';
import { Cursors } from './yjs-awareness.ts';
import { insertionsIn, isEmpty, YjsLibrary } from './yjs-library.ts';
import { seedUpdate } from './yjs-seed.ts';

export type { ConnectionStatus, DocumentRefusal };

export interface ProviderOptions {
  /** false: the document stays untouched until `connect()`. Lexical needs this, because it renders only changes that arrive after it binds. Default true. */
  readonly connect?: boolean | undefined;
}

export interface ProviderEvents {
  /** `provider.status` has changed. */
  status: [event: { readonly status: ConnectionStatus }];
  /** `provider.synced` has changed. */
  sync: [isSynced: boolean];
  /** The same as `sync`. Editors listen for one name or the other. */
  synced: [isSynced: boolean];
  /** The document was deleted. The next local change restores all of it, or is listed as unsaved if its row was deleted. So an app may prefer to close it. */
  deleted: [];
  /** `refusal` was set, and the edits that were on their way have come back. An `error` follows. */
  refused: [refusal: DocumentRefusal];
  /** A change could not be stored or read, or an observer threw. Without a listener it goes to the console. */
  error: [error: Error];
}

/**
 * Returns a new document with the stored content and this device's refused or withheld edits. Dismissed edits are left
 * out. Returns null if no such edit remains. It is not connected to the store.
 */
export function refusedDocument(store: DocumentStore, key: string): Y.Doc | null {
  const changes = withRefusedChanges(store, key, 'yjs');
  if (changes === null) return null;
  const doc = new Y.Doc();
  for (const change of changes) {
    try {
      Y.applyUpdate(doc, change);
    } catch {
      // An open provider reports an unreadable chunk. It must not cost the user the rest.
    }
  }
  applyPending(Y, doc);
  return doc;
}

/**
 * Returns the passages of text that this device's refused or withheld edits have inserted. Unlike `refusedDocument`, it
 * also works when the user may not read the document any more.
 */
export const refusedPassages = (store: DocumentStore, key: string): string[] =>
  passagesOf(insertionsIn(refusedChanges(store, key, 'yjs') ?? []));

recoveries.add({
  passages: refusedPassages,
  resubmit(store, key) {
    const doc = refusedDocument(store, key);
    if (doc !== null) new HearsayProvider(store, key, doc).destroy();
    return doc !== null;
  },
});

/** The last moments at which a page can write. */
const LEAVING = ['pagehide', 'visibilitychange'] as const;

export class HearsayProvider extends Opaque {
  readonly doc: Y.Doc;
  readonly key: string;
  readonly #emitter = new Emitter<ProviderEvents>();
  readonly #store: DocumentStore & PresenceStore;
  readonly #library: YjsLibrary;
  readonly #keeper: Keeper;
  readonly #connection: Connection;
  #cursors: Cursors | undefined;
  /** Events from the constructor wait here until the caller has had a chance to listen. */
  #early: (() => void)[] | null = [];
  #isDestroyed = false;

  /** Loads the document under `key` into `doc` and keeps the two equal. Content that `doc` already has is stored. */
  constructor(
    store: DocumentStore & PresenceStore & ConnectionStore,
    key: string,
    doc: Y.Doc,
    { connect = true }: ProviderOptions = {},
  ) {
    super();
    this.doc = doc;
    this.key = key;
    this.#store = store;
    this.#library = new YjsLibrary(doc, this, {
      changed: () => this.#keeper.changed(),
      deleted: () => this.#emit('deleted'),
      refused: (refusal) => this.#emit('refused', refusal),
    });
    this.#connection = new Connection(store, (what) => this.#connectionChanged(what));
    try {
      // The kind 'yjs' is stored in the names of the document's fields (crdts/documents/chunk-path.ts).
      this.#keeper = new Keeper(store, key, 'yjs', this.#library, (error) => this.#emit('error', error), {
        isPaused: true,
      });
    } catch (error) {
      this.#library.end();
      throw error;
    }
    doc.on('destroy', this.#onEnd);
    store.on('closing', this.#onEnd);
    for (const event of LEAVING) globalThis.addEventListener?.(event, this.#onLeaving);
    queueMicrotask(() => this.#emitEarly());
    try {
      if (connect) this.connect();
    } catch (error) {
      this.destroy();
      throw error;
    }
  }

  readonly #onEnd = (): void => this.destroy();
  readonly #onLeaving = (): void => this.#keeper.flush();

  #connectionChanged(what: 'status' | 'synced'): void {
    const { status, synced } = this;
    if (what === 'status') return this.#emit('status', { status });
    this.#emit('synced', synced);
    this.#emit('sync', synced);
  }

  #emit<Name extends keyof ProviderEvents>(name: Name, ...values: ProviderEvents[Name]): void {
    if (this.#early !== null) this.#early.push(() => this.#emit(name, ...values));
    else if (name !== 'error' || this.#emitter.count(name) > 0) this.#emitter.emitSafely(name, ...values);
    else console.warn(`hearsay: document ${this.key}:`, ...values);
  }

  #emitEarly(): void {
    const early = this.#early ?? [];
    this.#early = null;
    for (const emit of early) emit();
  }

  /** `connected`: the store reaches a member, or needs none. `connecting`: it is offline, and changes are saved locally. `disconnected`: see `disconnect`. */
  get status(): ConnectionStatus {
    return this.#connection.status;
  }

  /** The document has everything that the connected members had when the connection was made. False while offline. */
  get synced(): boolean {
    return this.#connection.isSynced;
  }

  /** Applies the stored changes, stores the local ones, and follows the store. Does nothing if already connected or destroyed. */
  connect(): void {
    if (this.#isDestroyed) return;
    this.#keeper.resume();
    // An observer may have destroyed the provider.
    if (this.#isDestroyed) return;
    this.#cursors?.connect();
    this.#connection.start();
  }

  /**
   * Detaches the document from the store, which keeps syncing. Cursors and the changes of others stop. Later local changes stay in memory until
   * `connect()`, `saved()` or `destroy()`, or until the store is closed or the page is hidden.
   */
  disconnect(): void {
    this.#keeper.pause();
    this.#cursors?.disconnect();
    this.#connection.stop();
  }

  /** The cursors and names of everyone who has the document open. They are never stored. */
  get awareness(): Awareness {
    if (this.#cursors === undefined) {
      this.#cursors = new Cursors(this.#store, this.key, this.doc);
      if (this.#isDestroyed) this.#cursors.end();
      else if (this.status !== 'disconnected') this.#cursors.connect();
    }
    return this.#cursors.awareness;
  }

  /**
   * Gives an empty document its first content, which `fill` writes into a scratch document. Returns false, and does nothing, if the document is not
   * empty. Devices that seed equal content concurrently end up with one copy; different contents are all kept.
   */
  seed(fill: (doc: Y.Doc) => void): boolean {
    if (!isEmpty(this.doc) || !this.#keeper.isEmpty) return false;
    Y.applyUpdate(this.doc, seedUpdate(fill));
    return true;
  }

  /** Whether the stored document keeps deleted content, as Yjs snapshots need. The first write from a `Y.Doc` with `gc: false` turns it on. */
  get keepsHistory(): boolean {
    return this.#keeper.keepsHistory;
  }

  /** Turns `keepsHistory` on or off for all writers of the document. Resolves once that is durable. */
  keepHistory(isKept = true): Promise<void> {
    return this.#keeper.keepHistory(isKept);
  }

  /**
   * Set once an edit that this document holds was refused or withheld. Later changes are then listed as unsaved instead of saved.
   * Open the document anew to continue.
   */
  get refusal(): DocumentRefusal | null {
    return this.#keeper.refusal;
  }

  /** Resolves once all local changes so far are durable. Rejects if the store refuses one; a later call or change tries again. Rejects with `WriteRefused` once `refusal` is set. Changes after the provider was destroyed, as by closing the store, are neither stored nor awaited. */
  saved(): Promise<void> {
    return this.#keeper.saved();
  }

  on<Name extends keyof ProviderEvents>(name: Name, listener: (...values: ProviderEvents[Name]) => void): this {
    this.#emitter.on(name, listener);
    return this;
  }

  once<Name extends keyof ProviderEvents>(name: Name, listener: (...values: ProviderEvents[Name]) => void): this {
    this.#emitter.once(name, listener);
    return this;
  }

  off<Name extends keyof ProviderEvents>(name: Name, listener: (...values: ProviderEvents[Name]) => void): this {
    this.#emitter.off(name, listener);
    return this;
  }

  /** Writes the changes so far and releases the store. The document keeps its content. Idempotent; closing the store or the document does it too. */
  destroy(): void {
    if (this.#isDestroyed) return;
    this.#isDestroyed = true;
    this.#keeper.close();
    this.#library.end();
    this.#cursors?.end();
    this.#connection.stop();
    this.doc.off('destroy', this.#onEnd);
    this.#store.off('closing', this.#onEnd);
    for (const event of LEAVING) globalThis.removeEventListener?.(event, this.#onLeaving);
  }
}
