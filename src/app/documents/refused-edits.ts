/**
 * The edits of a document that are handed back to the app. They are among the leaf's refused writes
 * (src/api/store/space/refusals.ts), in two forms: the chunks that members have refused, and the *draft* of an editor that was
 * used after it had stopped saving. A draft is the whole document. Chunks that a lost right has withheld count too.
 */
import { kindOfField } from '../../../crdts/chunk-path.ts';
import { chunksAmong, DocumentLog } from '../../../crdts/document-log.ts';
import type { Actor } from '../../../crdts/dot.ts';
import { NO_BYTES } from '../../../crdts/record.ts';
import { encodeValue } from '../../../crdts/types/register.ts';
import { idOf } from '../../core/cluster/notices.ts';
import type { SpaceContext } from '../../api/store/space/context.ts';
import { type Refusals, refusalsOf, type StoredRefusal } from '../../api/store/space/refusals.ts';
import { withheldIn } from '../../api/store/space/withheld-items.ts';
import type { DocumentStore } from './library.ts';

const contextOf = (store: DocumentStore): SpaceContext | undefined =>
  (store as unknown as { host?: { context?: SpaceContext } }).host?.context;

export const refusalsAt = (store: DocumentStore): Refusals => refusalsOf(contextOf(store));

const draftSlot = (kind: string): string => `~doc:${kind}:~draft`;

export const isOfDocument = ({ key, fields, type }: StoredRefusal, document: string): boolean =>
  type === 'document' && key === document && fields.length === 0;

/** Returns the stored changes of a document followed by the refused ones, or null if none of those is kept. */
export function withRefusedChanges(store: DocumentStore, key: string, kind: string): Uint8Array[] | null {
  const records = refusalsAt(store).list.filter(
    (each) => isOfDocument(each, key) && kindOfField(each.slot) === kind && each.value.length > 0,
  );
  const isDraft = ({ slot }: StoredRefusal): boolean => slot === draftSlot(kind);
  const payloads = records.filter((each) => !isDraft(each)).map(({ value }) => value);
  const chunks = chunksAmong([...payloads, ...withheldPayloads(store, key, kind)]);
  const refused = [...chunks, ...records.filter(isDraft).map(({ value }) => value)];
  if (refused.length === 0) return null;
  const stored = [...new DocumentLog(store.key(key), kind).chunks()].sort((a, b) => a.timeMs - b.timeMs);
  return [...stored.map(({ bytes }) => bytes), ...refused];
}

function* withheldPayloads(store: DocumentStore, document: string, kind: string): Generator<Uint8Array> {
  const keys = contextOf(store)?.observed?.engine.store;
  for (const { key, fields, value } of keys === undefined ? [] : withheldIn(keys))
    if (key === document && kindOfField(fields[0] ?? '') === kind && value !== undefined) yield encodeValue(value);
}

/** Keeps the latest state of one editor among the refused writes. */
export class Draft {
  readonly #refusals: Refusals;
  readonly #record: Omit<StoredRefusal, 'id' | 'atMs' | 'value'>;
  readonly #writer = String.fromCharCode(...crypto.getRandomValues(new Uint8Array(8))) as Actor;
  #id: string | undefined;
  #time = 0;

  constructor(refusals: Refusals, key: string, kind: string, reason: string) {
    this.#refusals = refusals;
    const place = { key, fields: [], type: 'document', slot: draftSlot(kind), element: NO_BYTES } as const;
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
