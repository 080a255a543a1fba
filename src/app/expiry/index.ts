/** `hearsay/expiry`: lets a whole key expire, with its counters and the fields that are added later. */
import { HearsayError } from '../../../crdts/errors/error.ts';
import { ExpiringKey } from '../../../crdts/deadlines/expiring-key.ts';
import { type Handles, Place } from '../../../crdts/handles/handles.ts';
import { keyPrefix } from '../../../crdts/encoding/path.ts';
import { checkCopyOf } from '../../../crdts/handles/host-owner.ts';

export type { ExpiringKey };

/**
 * Returns the handle of `key` in a store, space or view. Its writes keep the key's deadline.
 * Throws `InvalidOption`, `PathTooLong`.
 */
export function expiringKey<W>(store: Pick<Handles<W>, 'key'>, key: string): ExpiringKey<W> {
  checkCopyOf(store);
  const place = store?.key?.(key);
  const host = place && Place.hostOf(place);
  if (host?.scan === undefined)
    throw new HearsayError(
      'InvalidOption',
      'expiringKey needs an open store or space. An HTTP client has no local data.',
    );
  return new ExpiringKey(host, keyPrefix(key));
}
