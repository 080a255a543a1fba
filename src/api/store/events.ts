/** The events of a store and of a space. */
import type { HearsayError } from '../../../crdts/errors/error.ts';
import type { PresenceUpdate } from '../../core/protocol/terms.ts';
import type { Sighting } from '../../platform/discovery/contract.ts';
import type { SignInStatus } from '../../runtime/leaves/sign-in.ts';
import type { LostSpace } from '../types/device.ts';
import type { StoreStatus } from '../types/status.ts';
import type { UpdateRequired } from '../../runtime/leaves/app-update.ts';

/** A listener that throws or rejects is logged with `console.error`, and affects neither the store nor other listeners. */
export interface StoreEvents {
  /**
   * The store has failed (`StorageFailed`, `StorageFull` at its size limit, or in a browser `StorageCleared`). Every write that was not
   * yet durable is lost; `facts.lost` counts those that were not awaited. Without a listener, the error becomes a
   * process warning. The store stays open in two cases. With `facts.space`, only that space of a leaf has failed. With
   * `facts.isRetrying`, a browser's storage has been full or away for 5 s, and the writes are kept.
   */
  error: [error: HearsayError];
  /** A node of another cluster announced itself on the local network. */
  stranger: [sighting: Sighting];
  /** This node has left its cluster at the request of an HTTP API client and is closing. */
  left: [];
  /** The store is about to close. This is the last chance to write. */
  closing: [];
  /** `status().signIn.isNeeded` has become true. Emitted in every tab. */
  signInNeeded: [status: SignInStatus];
  /** `status().updateRequired` has appeared or changed. Emitted in every tab that it concerns. */
  updateRequired: [update: UpdateRequired];
  /** Leaves only: a space's data has been removed, because the user may no longer read it or it was deleted. */
  spaceLost: [space: LostSpace];
  /** `destroy()` has removed the data. Emitted in every tab. The store is closed and reads as empty. */
  destroyed: [];
  /** `flush()`, `synced()`, a backup or an export begins. Open documents write their buffered changes, so that the call covers them. */
  flushing: [];
  /** `synced()`, `refresh()` or `session()` is about to resolve. Open documents apply the changes that have arrived. */
  caughtUp: [];
  /** A presence update for a key that this store holds. Used by `hearsay/presence`. */
  presence: [word: PresenceUpdate];
  /**
   * A link or member was added, was removed or changed state, or `StoreStatus.sync` changed. Emitted at most once per
   * turn of the event loop.
   */
  status: [status: StoreStatus];
}

/** As for a store. `error` also reports `SpaceDeleted`, and `closing` the closing of the handle. */
export type SpaceEvents = Pick<StoreEvents, 'error' | 'closing' | 'flushing' | 'caughtUp' | 'presence' | 'status'>;
