/**
 * Adapts an Automerge document to the `Library` interface (library.ts), through which it is stored as chunks of bytes.
 * Two traits of Automerge need care.
 *
 * First, `loadIncremental` stops silently at bytes that it cannot read. If compaction put later changes behind such
 * bytes in one chunk, those changes would never be loaded. So a chunk is split into Automerge's own blocks, and each
 * block is loaded with a function that throws if it is unreadable.
 *
 * Second, all versions of a document share one mutable object, Automerge's *backend*. If an app calls
 * `Automerge.change(note.value, …)` instead of `note.change(…)`, the change goes into the backend although `note.value`
 * stays as it was. Such a change must not be stored. So before anything is saved, the backend is replaced by a copy
 * without that change.
 */
import * as Automerge from '@automerge/automerge';
import { concat, Reader } from '../../../crdts/encoding/bytes.ts';
import type { DocumentRefusal, Library, Rest } from './library.ts';
import type { Insertion } from './typed-text.ts';

/** A block is 4 magic bytes, a checksum of 4, a type, a length (LEB128) and that many bytes. */
const TYPE_AT = 8;
const CHANGE_TYPES: readonly (number | undefined)[] = [1, 2];

export interface AutomergeListeners {
  /** Stored changes were applied. */
  readonly applied: () => void;
  /** There is something to store. */
  readonly changed: () => void;
  readonly deleted: () => void;
  readonly refused: (refusal: DocumentRefusal) => void;
  /** All chunks of the log. */
  readonly stored: () => Iterable<Uint8Array>;
}

export class AutomergeLibrary<T> implements Library {
  doc: Automerge.Doc<T> = Automerge.init<T>();
  readonly applied: () => void;
  readonly deleted: () => void;
  readonly refused: (refusal: DocumentRefusal) => void;
  readonly #listeners: AutomergeListeners;
  /** Everything up to these heads is in the log or in `#changes`. */
  #heads: Automerge.Heads = [];
  #changes: Uint8Array[] = [];
  /** `update` may have added changes that wait for missing ones. They are stored when they take effect. */
  #hasOwnWaiting = false;

  constructor(listeners: AutomergeListeners) {
    this.#listeners = listeners;
    this.applied = listeners.applied;
    this.deleted = listeners.deleted;
    this.refused = listeners.refused;
  }

  apply(change: Uint8Array): void {
    this.#collect();
    const missing = this.#hasOwnWaiting ? missingIn(this.doc) : [];
    this.#hasOwnWaiting = missing.length > 0;
    let failure: unknown;
    this.#change((doc) => load(doc, change, (error) => (failure = error)));
    const stillMissing = missing.length > 0 ? missingIn(this.doc) : [];
    if (missing.every((hash) => stillMissing.includes(hash))) this.#heads = Automerge.getHeads(this.doc);
    else this.#listeners.changed();
    if (failure !== undefined) throw failure;
  }

  /** A local change. */
  update(make: (doc: Automerge.Doc<T>) => Automerge.Doc<T>): void {
    const heads = Automerge.getHeads(this.doc);
    this.#change((doc) => {
      const result = make(doc);
      const made = isCurrent(result) ? result : Automerge.clone(result);
      // History only grows: a document that lacks some of this one is merged into it.
      return Automerge.hasHeads(made, heads) ? made : Automerge.merge(doc, made);
    });
    this.#hasOwnWaiting ||= missingIn(this.doc).length > 0;
  }

  #change(make: (doc: Automerge.Doc<T>) => Automerge.Doc<T>): void {
    try {
      this.doc = make(this.doc);
    } catch (error) {
      if (!isOutdated(error)) throw error;
      this.#detach();
      this.doc = make(this.doc);
    }
  }

  /** The document, with a backend that has nothing else. */
  get #own(): Automerge.Doc<T> {
    if (!isCurrent(this.doc)) this.#detach();
    return this.doc;
  }

  #detach(): void {
    const hasWaiting = missingIn(this.doc).length > 0;
    this.doc = Automerge.clone(this.doc);
    // The copy lacks the changes that wait for missing ones, and a snapshot must include those from the log.
    if (hasWaiting) for (const chunk of this.#listeners.stored()) this.doc = load(this.doc, chunk, () => {});
  }

  #collect(): void {
    if (isSame(Automerge.getHeads(this.doc), this.#heads)) return;
    this.#changes.push(Automerge.saveSince(this.#own, this.#heads));
    this.#heads = Automerge.getHeads(this.doc);
  }

  takeChanges(): readonly Uint8Array[] {
    this.#collect();
    return this.#changes.splice(0);
  }

  whole(): Uint8Array {
    return Automerge.save(this.#own);
  }

  compare(changes: readonly Uint8Array[]): Rest {
    const stored = loadAll<T>(changes);
    const isAll = isSame(Automerge.getHeads(stored), Automerge.getHeads(this.doc));
    const missing = missingIn(stored);
    Automerge.free(stored);
    if (isAll) return 'all';
    return missing.some((hash) => Automerge.hasHeads(this.doc, [hash])) ? 'broken' : 'less';
  }

  /** Automerge reads blocks one after the other. */
  merge(changes: readonly Uint8Array[]): Uint8Array {
    return concat(changes);
  }
}

/** Returns a new document with every readable change. */
export const loadAll = <T>(changes: readonly Uint8Array[]): Automerge.Doc<T> =>
  changes.reduce((doc, change) => load(doc, change, () => {}), Automerge.init<T>());

/** The fields of a decoded operation that Automerge's types omit. */
type Operation = Automerge.DecodedChange['ops'][number] & { readonly insert?: boolean; readonly elemId?: string };

/** Returns what these chunks insert, oldest first. Skips a block that cannot be read. */
export function insertionsIn(chunks: readonly Uint8Array[]): Insertion[] {
  const changes = chunks.flatMap((chunk) => [...blocksOf(chunk)].flatMap(changesIn));
  const operations = changes
    .sort((a, b) => a.startOp - b.startOp)
    .flatMap(({ actor, startOp, ops }) => ops.map((op: Operation, at) => ({ ...op, id: `${startOp + at}@${actor}` })));
  const deleted = new Set(operations.filter(({ action }) => action === 'del').map(({ elemId }) => elemId));
  return operations
    .filter(({ insert }) => insert === true)
    .map(({ id, action, value, obj, elemId }) => ({
      id,
      text: action === 'set' && typeof value === 'string' && !deleted.has(id) ? value : '',
      after: elemId === '_head' ? `^${obj}` : elemId,
    }));
}

function changesIn(block: Uint8Array): Automerge.DecodedChange[] {
  try {
    const isChange = CHANGE_TYPES.includes(block[TYPE_AT]);
    const changes = isChange ? [block] : Automerge.getAllChanges(loadAll([block]));
    return changes.map((change) => Automerge.decodeChange(change));
  } catch {
    return [];
  }
}

/** Applies every readable block of `chunk`, and calls `unreadable` for the others. */
function load<T>(doc: Automerge.Doc<T>, chunk: Uint8Array, unreadable: (error: unknown) => void): Automerge.Doc<T> {
  const attempt = (step: () => Automerge.Doc<T>, failed = unreadable): void => {
    try {
      doc = step();
    } catch (error) {
      if (isOutdated(error)) throw error;
      failed(error);
    }
  };
  const changes: Uint8Array[] = [];
  for (const block of blocksOf(chunk)) {
    if (CHANGE_TYPES.includes(block[TYPE_AT])) changes.push(block);
    else attempt(() => loadSnapshot(doc, block));
  }
  const applyEach = (): void => {
    for (const change of changes) attempt(() => Automerge.applyChanges(doc, [change])[0]);
  };
  if (changes.length > 0) attempt(() => Automerge.applyChanges(doc, changes)[0], applyEach);
  return doc;
}

function loadSnapshot<T>(doc: Automerge.Doc<T>, block: Uint8Array): Automerge.Doc<T> {
  const loaded = Automerge.load<T>(block, { allowMissingChanges: true });
  if (Automerge.getHeads(doc).length === 0 && missingIn(doc).length === 0) return loaded;
  Automerge.free(loaded);
  return Automerge.loadIncremental(doc, block);
}

/** Bytes that form no block come last, as one. */
function* blocksOf(chunk: Uint8Array): Generator<Uint8Array> {
  for (let rest = chunk; rest.length > 0; ) {
    const block = rest.subarray(0, blockLength(rest));
    yield block;
    rest = rest.subarray(block.length);
  }
}

function blockLength(bytes: Uint8Array): number {
  try {
    const reader = new Reader(bytes.subarray(TYPE_AT + 1));
    const length = reader.varint();
    return bytes.length - reader.left + length;
  } catch {
    return bytes.length;
  }
}

/** False for a view of the past, and for a value whose backend has later changes. */
const isCurrent = <T>(doc: Automerge.Doc<T>): boolean =>
  isSame(Automerge.getBackend(doc).getHeads(), Automerge.getHeads(doc));

const missingIn = <T>(doc: Automerge.Doc<T>): Automerge.Heads => Automerge.getMissingDeps(doc, []);

/** Automerge refuses a value from which another has been made. */
const isOutdated = (error: unknown): boolean =>
  error instanceof RangeError && /outdated|out of date/.test(error.message);

const isSame = (a: Automerge.Heads, b: Automerge.Heads): boolean =>
  a.length === b.length && a.every((head) => b.includes(head));
