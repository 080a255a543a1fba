/** Documents and presence follow the events of a store. A client, a view and a session have none. */
import { HearsayError } from '../../../crdts/errors/error.ts';

/** Throws `InvalidOption` unless `store` is a store or a space. */
export function checkStore(store: { readonly on: unknown } | undefined): void {
  if (typeof store?.on !== 'function')
    throw new HearsayError('InvalidOption', 'Expected a store from open(), or one of its spaces.');
}
