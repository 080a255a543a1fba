/**
 * Adapts a Yjs document to the `Library` interface (library.ts), through which its changes are written to a log in the
 * store.
 *
 * Every Yjs transaction must be written to the log, except those that apply changes from the log. If one is missed,
 * later changes are unreadable. The cheap way to get a transaction's bytes is Yjs's `update` event, but that misses
 * three cases:
 *
 * - An earlier listener throws, so the event never gets here.
 * - The changes are needed while Yjs is still calling observers, before the event has fired.
 * - An update refers to changes that the document lacks, so Yjs holds it back (`pendingStructs`, `pendingDs`) and fires
 *   no event.
 *
 * For the first two, each transaction is noted as it begins. If no event has arrived for it, its changes are encoded
 * from the document. In the third case, the update that Yjs holds back is stored as it is.
 */
import * as Y from 'yjs';
import { applyPending } from '../../platform/system/yjs-pending.ts';
import type { DocumentRefusal, Library, Rest } from './library.ts';
import type { Insertion } from './typed-text.ts';

/** After this many updates in one turn, encoding the difference once is faster than encoding each. */
const UPDATES_MAX = 32;

export class YjsLibrary implements Library {
  readonly #doc: Y.Doc;
  /** The origin of transactions that apply the log. */
  readonly #origin: unknown;
  readonly #changed: () => void;
  readonly deleted: () => void;
  readonly refused: (refusal: DocumentRefusal) => void;
  #updates: Uint8Array[] = [];
  /** Local transactions that have not reported their update. */
  readonly #unreported = new Set<Y.Transaction>();
  /** Set once a turn has too many updates to follow singly: the state at that moment. */
  #since: Map<number, number> | null = null;
  /** The waiting updates that are in the log or in `#updates`. */
  #pending: readonly Uint8Array[] = [];
  /** If the document had content before the log was read: a copy of what the log has, to find the difference. */
  #stored: Y.Doc | null;
  garbageBytes = 0;

  constructor(
    doc: Y.Doc,
    origin: unknown,
    { changed, deleted, refused }: Pick<YjsLibrary, 'deleted' | 'refused'> & { changed: () => void },
  ) {
    this.#doc = doc;
    this.#origin = origin;
    this.#changed = changed;
    this.deleted = deleted;
    this.refused = refused;
    this.#stored = isEmpty(doc) ? null : new Y.Doc();
    doc.on('beforeObserverCalls', this.#onDeletions);
    this.#listen('on');
    // The provider may be created inside a transaction or an observer.
    for (const transaction of doc._transactionCleanups) this.#unreported.add(transaction);
  }

  get needsHistory(): boolean {
    return !this.#doc.gc;
  }

  /** Starts or stops following single transactions. */
  #listen(how: 'on' | 'off'): void {
    this.#doc[how]('beforeTransaction', this.#onBegin);
    this.#doc[how]('afterTransactionCleanup', this.#onEnd);
    this.#doc[how]('update', this.#onUpdate);
  }

  readonly #onBegin = (transaction: Y.Transaction): void => {
    if (transaction.origin === this.#origin) return;
    this.#unreported.add(transaction);
    this.#changed();
  };

  /** Called before Yjs discards the deleted content. */
  readonly #onDeletions = (transaction: Y.Transaction): void => {
    if (transaction.deleteSet.clients.size === 0) return;
    const since = this.#since;
    Y.iterateDeletedStructs(transaction, transaction.deleteSet, (struct) => {
      // What is inserted and deleted after `#since` never reaches the log.
      const isStored = since === null || struct.id.clock < (since.get(struct.id.client) ?? 0);
      if (isStored && struct instanceof Y.Item) this.garbageBytes += sizeOf(struct.content);
    });
  };

  readonly #onEnd = (transaction: Y.Transaction): void => {
    if (!hasChanges(transaction)) this.#unreported.delete(transaction);
  };

  readonly #onUpdate = (update: Uint8Array, _origin: unknown, _doc: Y.Doc, transaction: Y.Transaction): void => {
    if (!this.#unreported.has(transaction)) return;
    if (this.#updates.length < UPDATES_MAX) {
      this.#unreported.delete(transaction);
      this.#updates.push(update);
      return;
    }
    // The transaction stays unreported, so everything from it on is encoded from the document.
    this.#since = transaction.beforeState;
    this.#listen('off');
  };

  transact(applyAll: () => void): void {
    this.#takePending();
    const applyAndNote = (): void => {
      applyAll();
      applyPending(Y, this.#doc);
      if (this.#stored !== null) applyPending(Y, this.#stored);
      this.#pending = pendingOf(this.#doc);
    };
    Y.transact(this.#doc, applyAndNote, this.#origin, false);
  }

  apply(change: Uint8Array): void {
    Y.applyUpdate(this.#doc, change, this.#origin);
    if (this.#stored !== null) Y.applyUpdate(this.#stored, change);
  }

  applied(): void {}

  /** Takes the waiting updates if they have grown other than by the log. */
  #takePending(): void {
    const [before, pending] = [this.#pending, pendingOf(this.#doc)];
    this.#pending = pending;
    if (pending.every((update) => before.includes(update)) || includes(before, pending)) return;
    this.#updates.push(Y.convertUpdateFormatV2ToV1(Y.mergeUpdatesV2([...pending])));
    this.#changed();
  }

  takeChanges(): readonly Uint8Array[] {
    const doc = this.#doc;
    this.#takePending();
    const updates = this.#updates.splice(0);
    const changes = updates.length < 2 ? updates : [Y.mergeUpdates(updates)];
    let since = [...this.#unreported].find(hasChanges)?.beforeState ?? null;
    const stored = this.#stored;
    this.#stored = null;
    if (stored !== null) {
      // With the transactions since, this is everything that the log lacks.
      changes.length = 0;
      since = isSame(stored, doc) ? null : Y.snapshot(stored).sv;
      stored.destroy();
    }
    if (since !== null) changes.push(Y.encodeStateAsUpdate(doc, Y.encodeStateVector(since)));
    if (this.#since !== null) this.#listen('on');
    this.#since = null;
    this.#unreported.clear();
    // A transaction that is still open may change more.
    if (doc._transaction !== null) this.#onBegin(doc._transaction);
    return changes;
  }

  whole(): Uint8Array {
    const whole = Y.encodeStateAsUpdate(this.#doc);
    this.garbageBytes = 0;
    if (this.needsHistory || !keepsDeleted(this.#doc)) return whole;
    // An undo manager keeps deleted content in the document. A copy drops it, and an undo does not need it in the log.
    return withCopy([whole], (copy) => Y.encodeStateAsUpdate(copy));
  }

  compare(changes: readonly Uint8Array[]): Rest {
    return withCopy(changes, (stored) => {
      if (isSame(stored, this.#doc)) return 'all';
      return includes(pendingOf(this.#doc), pendingOf(stored)) ? 'less' : 'broken';
    });
  }

  merge(changes: readonly Uint8Array[]): Uint8Array {
    return Y.mergeUpdates([...changes]);
  }

  end(): void {
    this.#doc.off('beforeObserverCalls', this.#onDeletions);
    this.#listen('off');
  }
}

export const isEmpty = (doc: Y.Doc): boolean => doc.store.clients.size === 0 && pendingOf(doc).length === 0;

/** Returns what these changes insert, in UTF-16 units. Skips a change that cannot be read. */
export function insertionsIn(changes: readonly Uint8Array[]): Insertion[] {
  const { structs, ds: deleted } = Y.decodeUpdate(Y.mergeUpdates(changes.filter(isReadable)));
  const nameOf = (id: Y.ID | null): string | undefined => (id === null ? undefined : `${id.clock}@${id.client}`);
  const items = structs.filter((struct) => struct instanceof Y.Item);
  return items.flatMap(({ id: { client, clock }, length, content, origin, rightOrigin }) =>
    Array.from({ length }, (_, at): Insertion => {
      const id = Y.createID(client, clock + at);
      return {
        id: nameOf(id) as string,
        text: content instanceof Y.ContentString && !Y.isDeleted(deleted, id) ? content.str.charAt(at) : '',
        after: nameOf(at === 0 ? origin : Y.createID(client, clock + at - 1)),
        before: nameOf(rightOrigin),
      };
    }),
  );
}

function isReadable(change: Uint8Array): boolean {
  try {
    Y.decodeUpdate(change);
    return true;
  } catch {
    return false;
  }
}

const keepsDeleted = ({ store }: Y.Doc): boolean =>
  [...store.clients.values()].some((structs) =>
    structs.some((item) => item instanceof Y.Item && item.deleted && !(item.content instanceof Y.ContentDeleted)),
  );

function withCopy<Result>(changes: readonly Uint8Array[], use: (copy: Y.Doc) => Result): Result {
  const copy = new Y.Doc();
  try {
    for (const change of changes) Y.applyUpdate(copy, change);
    applyPending(Y, copy);
    return use(copy);
  } finally {
    copy.destroy();
  }
}

/** Whether `stored`, which has no more than `doc`, has all of it. */
const isSame = (stored: Y.Doc, doc: Y.Doc): boolean =>
  Y.equalSnapshots(Y.snapshot(stored), Y.snapshot(doc)) && includes(pendingOf(stored), pendingOf(doc));

/** The updates that wait for missing changes, in Yjs's format 2. */
const pendingOf = ({ store }: Y.Doc): Uint8Array[] =>
  [store.pendingStructs?.update, store.pendingDs].filter((update) => update !== undefined && update !== null);

/** Whether the first updates have every insertion and deletion of the second. Both are in format 2. */
const includes = (updates: readonly Uint8Array[], others: readonly Uint8Array[]): boolean =>
  others.length === 0 || (updates.length > 0 && lengthOf([...updates, ...others]) === lengthOf([...updates]));

/** The number of inserted and deleted units. */
function lengthOf(updates: Uint8Array[]): number {
  const { structs, ds } = Y.decodeUpdateV2(Y.mergeUpdatesV2(updates));
  const inserted = structs.reduce((sum, struct) => sum + (struct instanceof Y.Skip ? 0 : struct.length), 0);
  return [...ds.clients.values()].flat().reduce((sum, { len }) => sum + len, inserted);
}

function hasChanges({ doc, beforeState, afterState, deleteSet }: Y.Transaction): boolean {
  if (deleteSet.clients.size > 0) return true;
  // `afterState` is empty until the transaction ends.
  const after = afterState.size > 0 ? afterState : Y.decodeStateVector(Y.encodeStateVector(doc));
  for (const [client, clock] of after) if (beforeState.get(client) !== clock) return true;
  return false;
}

/** The encoded size. */
function sizeOf(content: Y.Item['content']): number {
  if (content instanceof Y.ContentString) return content.str.length;
  if (content instanceof Y.ContentDeleted) return 0;
  const encoder = new Y.UpdateEncoderV1();
  content.write(encoder, 0);
  return encoder.toUint8Array().length;
}
