/**
 * Keeps a user's data from the next person at the device. An app that opens its store while nobody is signed in would
 * otherwise show what the last user has left, and write in their name.
 *
 * `open` cannot refuse such a call, because that is how an app gets a store to `destroy()`. So it returns a store that
 * throws on any other use. This guards against a mistake of the app. The data on the device is not encrypted.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import { hostOf } from '../../../crdts/handles/host-owner.ts';
import { savedIn } from '../../runtime/leaves/saved-sign-in.ts';
import type { OpenOptions } from '../../runtime/options/options.ts';
import type { Store } from './store.ts';

const ALLOWED: readonly PropertyKey[] = ['destroy', 'close', 'status', 'on', 'once', 'off', Symbol.asyncDispose];

/** Returns `store`, unless it belongs to a user and neither `options` nor another tab has a token or a user. */
export async function lockedIfOwned(store: Store, { token, user }: OpenOptions): Promise<Store> {
  const storage = hostOf(store).context?.observed?.engine.store;
  if ((token ?? user) !== undefined || storage === undefined || savedIn(storage).user === undefined) return store;
  if (store.status().signIn !== undefined) return store;
  if (store.port !== null) {
    // It would serve the data over HTTP.
    await store.close();
    refuse();
  }
  const locked = new Proxy(store, {
    get(_, name: keyof Store | 'then'): unknown {
      // `await` looks for this method.
      if (name === 'then') return undefined;
      if (!ALLOWED.includes(name)) refuse();
      return (...values: unknown[]): unknown => {
        const result: unknown = Reflect.apply(store[name] as () => unknown, store, values);
        return result === store ? locked : result;
      };
    },
  });
  return locked;
}

function refuse(): never {
  const text =
    'This store belongs to a user. Open it with their token or the option user. Without those, it can only be destroyed.';
  throw new HearsayError('UserMismatch', text);
}
