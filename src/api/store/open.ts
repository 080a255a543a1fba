/** `open` on Node. A user's compiler reads this file's types, and may not have Node's, so open-in.ts has the work. */
import type { OpenOptions } from '../../runtime/options/options.ts';
import { lockedIfOwned } from './locked-store.ts';
import { NODE, openIn } from './open-in.ts';
import type { Store } from './store.ts';

/**
 * Opens the store in `options.dir`, creating it if necessary, and starts dialling and listening as configured. Resolves
 * when the store is ready for reads and writes; peers may not be connected yet.
 *
 * On failure it releases all resources and throws one of these errors:
 * - options: `InvalidOption`, before anything is opened, or `NotPermitted` if the token does not cover `interests`;
 * - disk: `StorageLocked`, `DirectoryNotWritable`, `StorageFull`, `StorageTorn`, `FormatForeign`, `FormatTooNew`,
 *   `StorageUnavailable`, `StorageFailed`;
 * - conflict with the existing store: `ClusterMismatch`, `RoleChanged`, `SpaceMismatch`, `UserMismatch`;
 * - listening: `PortInUse`, `PortForbidden`, `AddressUnavailable`.
 */
export async function open(options: OpenOptions): Promise<Store> {
  return lockedIfOwned(await openIn(NODE, options), options);
}
