/** Documents and presence follow the events of a store. A client, a view and a session have none. */
import { notAStore } from '../../platform/system/checks.ts';
import { checkCopyOf } from '../../../crdts/handles/host-owner.ts';

/** Throws `VersionMismatch`, and `InvalidOption` unless `store` is a store or a space. */
export function checkStore(store: { readonly on: unknown } | undefined): void {
  checkCopyOf(store);
  if (typeof store?.on !== 'function') throw notAStore(store, 'one of its spaces');
}
