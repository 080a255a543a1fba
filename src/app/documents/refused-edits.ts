/**
 * The edits of a document that are listed as unsaved. They are among the leaf's refused writes
 * (src/api/store/space/refusals.ts), in two forms: the chunks that members have refused, and the *draft* of an editor that was
 * used after it had stopped saving. A draft is the whole document. Chunks that a lost right has withheld count too.
 * A draft that is due to a lost right is stored as a withheld write.
 */
import { CoveredRecords, type ReadableRecords } from '../../../crdts/deletes/covered-records.ts';
import { supersededDeletionOf } from '../../core/schema/deleting.ts';
import { chunksPrefix, kindOfField, markerPath } from '../../../crdts/documents/chunk-path.ts';
import { chunksAmong } from '../../../crdts/documents/document-log.ts';
import type { Actor, Dot } from '../../../crdts/causality/dot.ts';
import { fieldPrefix, keyPrefix, typed } from '../../../crdts/encoding/path.ts';
import { type Entry, NO_BYTES, ofKind } from '../../../crdts/records/record.ts';
import { encodeValue } from '../../../crdts/types/register.ts';
import { coversKey, prefixesFrom } from '../../core/cluster/prefixes.ts';
import { idOf, ORPHAN_DOCUMENT_REASON, type StoredRefusal } from '../../core/cluster/notices.ts';
import type { StoreStatus } from '../../api/types/status.ts';
import type { DocumentStore } from './library.ts';
import { throughStalls } from '../../platform/system/stalled-waits.ts';
import type { WithheldWrite, Refusals, Withheld } from '../../api/access/local.ts';
import { erasedIn } from '../local/moved-copies.ts';
import { type SharedSpace, accessOf } from '../../api/access/contract.ts';

export const sharedOf = (store: DocumentStore): SharedSpace => accessOf(store).shared;

export const refusalsAt = (store: DocumentStore): Refusals => sharedOf(store).refusals;

const spaceOf = (store: DocumentStore) => store as unknown as { status(): StoreStatus; flush(): Promise<void> };

/** Calls `then` once the changes so far are in a commit, at once if they are. A store that fails reports that itself. */
export function onceCommitted(store: DocumentStore, then: () => void): void {
  if (sharedOf(store).replica?.isDirty !== true) return then();
  Promise.resolve()
    .then(() => throughStalls(() => spaceOf(store).flush()))
    .then(then, () => {});
}

/** Drafts are stored on the device under this name, and are recognised by it, so it must not change. */
const draftField = (kind: string): string => `~doc:${kind}:~draft`;

export const isOfDocument = ({ key, fields, type }: StoredRefusal, document: string): boolean =>
  type === 'document' && key === document && fields.length === 0;

/** Returns the stored changes of a document followed by the refused ones, or null if none of those is kept. */
export function withRefusedChanges(store: DocumentStore, key: string, kind: string): Uint8Array[] | null {
  const refused = refusedChanges(store, key, kind);
  const erased = erasedChanges(store, key, kind);
  if (refused === null && erased.length === 0) return null;
  // In a new row with the same id, only an edit of the old document needs what the delete covers.
  const isLifted = isOrphan(store, key) || supersededDeletionOf(accessOf(store), keyPrefix(key)) === undefined;
  const stored = chunkEntriesIn(new CoveredRecords(accessOf(store), isLifted), key, kind);
  return [...chunksAmong(stored.map(({ body }) => body)), ...erased, ...(refused ?? [])];
}

const isOrphan = (store: DocumentStore, key: string): boolean =>
  refusalsAt(store).list.some((each) => isOfDocument(each, key) && each.reason === ORPHAN_DOCUMENT_REASON);

/** Returns them oldest first. */
function chunkEntriesIn(records: ReadableRecords, key: string, kind: string): Entry[] {
  const start = chunksPrefix(typed(keyPrefix(key), 'map'), kind);
  const all = [...records.scan(start, markerPath(start, 'history'))].flatMap(([, entries]) => ofKind(entries, 'live'));
  return all.sort((a, b) => a.time - b.time);
}

/** Returns this replica's changes that a delete of the row has missed. They are all that is left of them after its purge. */
function orphanChanges(store: DocumentStore, key: string, kind: string): Uint8Array[] {
  const own = sharedOf(store).replica?.ownEvents();
  const entries = chunkEntriesIn(accessOf(store), key, kind).filter(({ actor, n }) => own?.has(actor, n));
  return chunksAmong(entries.map(({ body }) => body));
}

/** Returns the changes that a document had when this device moved its row, if a purge has erased that. */
function erasedChanges(store: DocumentStore, key: string, kind: string): Uint8Array[] {
  const records = [...erasedIn(sharedOf(store)).values()].flatMap((copy) => copy.records);
  const own = records.filter((each) => each.key === key && each.fields.length === 0 && kindOfField(each.slot) === kind);
  return chunksAmong(own.map(({ value }) => value));
}

/** Returns the refused and the withheld changes of a document, or null if nothing of it is listed as unsaved. */
export function refusedChanges(store: DocumentStore, key: string, kind: string): Uint8Array[] | null {
  const records = refusalsAt(store).list.filter(
    (each) => isOfDocument(each, key) && kindOfField(each.slot) === kind && each.value.length > 0,
  );
  const isDraft = ({ slot }: StoredRefusal): boolean => slot === draftField(kind);
  const payloads = records.filter((each) => !isDraft(each)).map(({ value }) => value);
  const drafts = records.filter(isDraft).map(({ value }) => value);
  for (const { fields, value } of withheldOf(store, key, kind)) {
    if (fields[0] === draftField(kind)) drafts.push(value as Uint8Array);
    else if (value !== undefined) payloads.push(encodeValue(value));
  }
  const refused = [...chunksAmong(payloads), ...drafts];
  if (records.some(({ reason }) => reason === ORPHAN_DOCUMENT_REASON))
    return [...orphanChanges(store, key, kind), ...refused];
  return refused.length === 0 ? null : refused;
}

function withheldOf(store: DocumentStore, document: string, kind: string): WithheldWrite[] {
  const all = [...sharedOf(store).withheld.list()];
  return all.filter(({ key, fields }) => key === document && kindOfField(fields[0] ?? '') === kind);
}

/** Returns the dots of the document's withheld chunks that are not dismissed. */
export const withheldDots = (store: DocumentStore, key: string, kind: string): Dot[] =>
  withheldOf(store, key, kind).map(({ id }) => sharedOf(store).withheld.dotOf(id));

/** Whether the token still lets the user read the key. False without a token: only a deleted space then withholds writes. */
export function mayRead(store: DocumentStore, key: string): boolean {
  const { read = [], user } = spaceOf(store).status().signIn ?? {};
  return read === null || coversKey(prefixesFrom(read, user), key);
}

/** Whether the store has evicted the key, and has not fetched it again. The keys of a deleted space count as deleted. */
export function isEvicted(store: DocumentStore, key: string): boolean {
  const { replica } = sharedOf(store);
  if (replica === undefined) return false;
  if (coversKey(replica.interests, key)) return replica.isAwaited(keyPrefix(key));
  return spaceOf(store).status().space?.state !== 'deleted';
}

const randomActor = (): Actor => String.fromCharCode(...crypto.getRandomValues(new Uint8Array(8))) as Actor;

/** Keeps the edits that one editor has no right to write among the withheld writes. */
export class WithheldDraft {
  readonly #withheld: Withheld;
  readonly #key: string;
  readonly #kind: string;
  readonly #actor = randomActor();
  #n = 0;
  #id: string | undefined;

  constructor(store: DocumentStore, key: string, kind: string) {
    this.#withheld = sharedOf(store).withheld;
    this.#key = key;
    this.#kind = kind;
  }

  /** Replaces the draft. It gets a new id, so that dismissing what the user has seen leaves it. */
  async keep(change: Uint8Array): Promise<void> {
    const dot = { actor: this.#actor, n: ++this.#n };
    const path = typed(fieldPrefix(typed(keyPrefix(this.#key), 'map'), draftField(this.#kind)), 'register');
    const done = [this.#withheld.add(dot, path, encodeValue(change)), this.remove()];
    this.#id = this.#withheld.idOf(dot);
    await Promise.all(done);
  }

  async remove(): Promise<void> {
    const id = this.#id;
    this.#id = undefined;
    if (id !== undefined) await this.#withheld.dismiss(id);
  }
}

/** Keeps the latest state of one editor among the refused writes. */
export class Draft {
  readonly #refusals: Refusals;
  readonly #record: Omit<StoredRefusal, 'id' | 'atMs' | 'value'>;
  readonly #writer = randomActor();
  #id: string | undefined;
  #time = 0;

  constructor(refusals: Refusals, key: string, kind: string, reason: string) {
    this.#refusals = refusals;
    const place = { key, fields: [], type: 'document', slot: draftField(kind), element: NO_BYTES } as const;
    this.#record = { ...place, isDropped: false, reason, batchSize: 1, batchCount: 0, missingCount: 0 };
  }

  /** Replaces the draft. It gets a new id, so that dismissing what the user has seen leaves it. */
  keep(whole: Uint8Array): Promise<void> {
    const atMs = Date.now();
    const removed = this.#id === undefined ? [] : [this.#id];
    this.#time = Math.max(1_000 * atMs, this.#time + 1, this.#refusals.time + 1);
    this.#id = idOf(this.#time, { actor: this.#writer, n: 0 });
    return this.#refusals.change(removed, [{ ...this.#record, id: this.#id, atMs, value: whole }]);
  }
}
