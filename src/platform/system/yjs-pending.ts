/**
 * A workaround for a bug in Yjs 13. Yjs holds back an update that refers to missing ones, and retries it when it
 * notices that they have arrived. If the updates of two clients arrive in certain orders, Yjs fails to notice, and the
 * document stays incomplete although it has every update. hearsay stores a document's updates in no particular order,
 * so code that loads them must trigger the retry itself.
 */
import type * as Y from 'yjs';

/** Applies the held-back updates that can be applied. Yjs is passed in, because it is an optional package. */
export function applyPending({ applyUpdateV2 }: Pick<typeof Y, 'applyUpdateV2'>, doc: Y.Doc): void {
  const pending = doc.store.pendingStructs;
  if (pending === null) return;
  doc.store.pendingStructs = null;
  applyUpdateV2(doc, pending.update);
}
