/**
 * Guards a change to a file while it is only in memory. Unlike a write, it cannot be rescued when the page unloads:
 * storing a large file takes many turns, and the page gets no further one.
 */
import { accessOf } from '../../api/access/contract.ts';
import type { SpaceApi } from '../../api/store/space/space-api.ts';

/** Until the returned function is called, the change counts as unsent, and a browser asks before it leaves the page. */
export function holdUnwritten(store: SpaceApi, key: string): () => void {
  const release = accessOf(store).shared.unwritten.hold(undefined, key);
  const ask = (event: Event): void => event.preventDefault();
  globalThis.addEventListener?.('beforeunload', ask);
  return () => {
    globalThis.removeEventListener?.('beforeunload', ask);
    release();
  };
}
