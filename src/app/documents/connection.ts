/**
 * Reduces the status of a store to the two facts that text editors expect from a sync provider: whether it is
 * connected, and whether it has synced since it connected.
 */
import type { StoreStatus } from '../../api/types/status.ts';
import { throughStalls } from '../../platform/system/stalled-waits.ts';

/** `connecting`: the store has members to sync with and reaches none. `disconnected`: the provider was told to disconnect, or is closed. */
export type ConnectionStatus = 'connecting' | 'connected' | 'disconnected';

export interface ConnectionStore {
  status(): StoreStatus;
  synced(): Promise<void>;
  on(name: 'status', listener: (status: StoreStatus) => void): unknown;
  off(name: 'status', listener: (status: StoreStatus) => void): unknown;
}

/** The latest wait for `synced()` of each store. Documents share it, because each wait makes all open documents read their logs. */
const waits = new WeakMap<ConnectionStore, { readonly promise: Promise<void>; isOver: boolean }>();

function synced(store: ConnectionStore, { sync, links }: StoreStatus): Promise<void> {
  // A node without other members has nobody to wait for.
  if (sync === 'in sync' && !links.some(({ role }) => role === 'member')) return Promise.resolve();
  const latest = waits.get(store);
  if (latest !== undefined && (!latest.isOver || sync === 'in sync')) return latest.promise;
  const wait = { promise: throughStalls(() => store.synced()).finally(() => (wait.isOver = true)), isOver: false };
  waits.set(store, wait);
  return wait.promise;
}

export class Connection {
  status: ConnectionStatus = 'disconnected';
  isSynced = false;
  readonly #store: ConnectionStore;
  readonly #changed: (what: 'status' | 'synced') => void;
  /** Counts the changes of `status`, so that a wait from an earlier connection has no effect. */
  #epoch = 0;

  constructor(store: ConnectionStore, changed: (what: 'status' | 'synced') => void) {
    this.#store = store;
    this.#changed = changed;
  }

  start(): void {
    if (this.status !== 'disconnected') return;
    this.#store.on('status', this.#onStatus);
    this.#onStatus(this.#store.status());
  }

  stop(): void {
    this.#store.off('status', this.#onStatus);
    this.#setStatus('disconnected');
  }

  readonly #onStatus = (status: StoreStatus): void => {
    const isOnline = status.isReady && status.sync !== 'cut off';
    if (!isOnline && waits.get(this.#store)?.isOver === true) waits.delete(this.#store);
    this.#setStatus(isOnline ? 'connected' : 'connecting');
    if (this.status !== 'connected' || this.isSynced) return;
    const epoch = this.#epoch;
    synced(this.#store, status).then(
      () => epoch === this.#epoch && this.#setSynced(true),
      // The store was closed or has failed, and reports that itself.
      () => {},
    );
  };

  #setStatus(status: ConnectionStatus): void {
    if (status === this.status) return;
    this.status = status;
    this.#epoch++;
    this.#setSynced(false);
    this.#changed('status');
  }

  #setSynced(isSynced: boolean): void {
    if (isSynced === this.isSynced) return;
    this.isSynced = isSynced;
    this.#changed('synced');
  }
}
