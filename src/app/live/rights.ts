/** Follows the rights of a leaf's token, for the add-ons that keep data outside the store. */
import type { SpaceApi } from '../../api/store/space/space-api.ts';
import { prefixesFrom } from '../../core/cluster/prefixes.ts';

/** The key prefixes that the rights stand for. */
export interface Rights {
  readonly read: readonly string[];
  readonly write: readonly string[];
}

/** Returns undefined if the store has no token, or has never received one from its token function. */
export function rightsOf(store: SpaceApi): Rights | undefined {
  const { signIn } = store.status();
  // A token that has stopped covering the leaf's space has no prefixes.
  if (!signIn?.read.length && !signIn?.tokenId) return undefined;
  return { read: prefixesFrom(signIn.read, signIn.user), write: prefixesFrom(signIn.write, signIn.user) };
}

/** Calls `listener` whenever the store adopts other rights, in any tab. Returns a function that stops it. */
export function onRights(store: SpaceApi, listener: (rights: Rights) => void): () => void {
  if (store.status().leaf === undefined) return () => {};
  let known = JSON.stringify(rightsOf(store));
  const check = (): void => {
    const rights = rightsOf(store);
    const text = JSON.stringify(rights);
    if (rights === undefined || text === known) return;
    known = text;
    listener(rights);
  };
  store.on('status', check);
  return () => void store.off('status', check);
}
