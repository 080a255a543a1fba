/**
 * The data API of a space: handles, batches, quorums, watches, backups, status and events. A `Store` is this class for the
 * default space, and `store.space(name)` returns it for a named one. A backend (backend.ts) reaches the data.
 */
import { Handles } from '../../../../crdts/handles/handles.ts';
import type { PresenceUpdate } from '../../../core/protocol/terms.ts';
import type { BackupOptions } from '../../../runtime/backup/backup.ts';
import type { ExportedItem } from '../../../runtime/backup/export.ts';
import type { Coordinating } from '../../../runtime/coordination/coordination.ts';
import { importItems, type ImportResult } from '../../../core/replica/data/import-items.ts';
import { checkScope } from '../../../runtime/node/scope.ts';
import type { Replication, Write } from '../../../runtime/node/write.ts';
import { checkPresence } from '../../../platform/system/checks.ts';
import type { SpaceEvents, StoreEvents } from '../events.ts';
import type { StoreStatus } from '../../types/status.ts';
import type { BackendEvents, SpaceBackend } from './backend.ts';
import type { Copies } from '../../types/data.ts';
import type { ExportOptions, RefreshOptions, SessionOptions, SyncedOptions } from './calls.ts';
import type { Inspector } from './inspector.ts';
import { latest } from './latest.ts';
import type { ResolvedWriteOptions } from '../../types/hosts.ts';
import { checkWait } from '../../../platform/system/checks.ts';
import { checkWriteOptions, Session, View, type WriteOptions } from './view.ts';
import type { Watch } from './watch.ts';
import type { WatchOptions } from '../../types/data.ts';
import type { Reclaimed, ReclaimOptions } from '../../types/stock.ts';
import { withShares } from './taking.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { WritingHost } from './store-host.ts';
import { refuseWriteOptions } from '../../../../crdts/handles/misplaced-options.ts';

type ReadMethods = 'watch' | 'refresh' | 'copies' | 'inspect' | 'export' | 'backup' | 'status' | 'watchStatus';
type WriteMethods = 'with' | 'session' | 'flush' | 'import' | 'share' | 'reclaimStock';

/**
 * An open space, from `Store.space`. It has the data methods of a store, which act on the space's own keys. Quorums count
 * the space's holders, and its status lists them as `members`.
 */
export interface Space
  extends Handles<Write, WritingHost>,
    Coordinating,
    Pick<SpaceApi, ReadMethods | WriteMethods>,
    AsyncDisposable {
  readonly name: string;
  /** See `Store.batch`. A write to another space inside it throws `CrossSpaceBatch`. */
  batch(compose: (space: this) => unknown): Write;
  /** See `Store.withStock`. */
  withStock(compose: (space: this) => unknown, options?: WriteOptions): Write;
  /**
   * Resolves when every connected holder has what this copy had at the time of the call, and this copy has what they
   * had advertised by then. It waits for at least one other holder, unless there is none. Throws like `Store.synced`.
   */
  synced(options?: SyncedOptions): Promise<void>;
  /** True once this copy has been compared with another holder, or if there is none. */
  readonly isReady: boolean;
  ready(options?: SyncedOptions): Promise<void>;
  on<Name extends keyof SpaceEvents>(name: Name, listener: (...values: SpaceEvents[Name]) => void): this;
  once<Name extends keyof SpaceEvents>(name: Name, listener: (...values: SpaceEvents[Name]) => void): this;
  off<Name extends keyof SpaceEvents>(name: Name, listener: (...values: SpaceEvents[Name]) => void): this;
  /**
   * Ends this handle's watches and workers, releases its leases, waits until its writes are durable, and lets the space be unloaded. The handle then
   * throws `StorageClosed`. Other handles of the space stay open. Idempotent.
   */
  close(): Promise<void>;
}

type Listener<Name extends keyof StoreEvents> = (...values: BackendEvents[Name]) => void;

export class SpaceApi extends Handles<Write, WritingHost> {
  readonly #backend: SpaceBackend;

  /** Returns a handle for a linearizable key, with compare-and-set. See docs/backend/AGREEMENT.md. */
  readonly agreed: Coordinating['agreed'];
  /** Runs a function while holding a lease that no other caller in the cluster holds. */
  readonly lock: Coordinating['lock'];
  /** Returns a handle for the lease that `lock` uses, to hold it without a function or to see who holds it. */
  readonly lease: Coordinating['lease'];
  /** Returns a handle for a work queue with at-least-once delivery. */
  readonly queue: Coordinating['queue'];

  /** Internal: use `open`. */
  constructor(backend: SpaceBackend) {
    super(backend.host);
    this.#backend = backend;
    const calls = (): Coordinating => (backend.agreement ?? backend.host.context!.features.agreement!).calls;
    this.agreed = (key) => calls().agreed(key);
    this.lock = (name, run, options) => calls().lock(name, run, options);
    this.lease = (name) => calls().lease(name);
    this.queue = (name) => calls().queue(name);
  }

  // ---------------------------------------------------------------- writing

  /**
   * Applies several writes atomically: either all become durable or none does. A peer that receives the batch by push
   * also applies it atomically. A peer that was offline catches up record by record.
   *
   * `compose` runs immediately and must be synchronous. Reads inside it see its earlier writes. If it throws, nothing
   * is written and the error is rethrown.
   *
   *     await store.batch(() => {
   *       store.counter('balance').subtract(1);
   *       store.set('sold').add('x1');
   *     });
   *
   * Writes inside the batch return the batch's own `Write`. A nested batch becomes part of the outer one. Throws
   * `BatchTooLarge` above 10,000 operations or 8 MiB, `BatchNotSynchronous`, and any error of a single write.
   */
  batch(compose: (store: this) => unknown): Write {
    refuseWriteOptions(arguments[1]);
    return this.#backend.host.batch(() => compose(this));
  }

  /**
   * A `batch` whose takes may ask other replicas for their shares. If a share is too small, nothing is written, the store
   * fetches it, and `compose` runs again. So `compose` must have no other effects, and must not catch the errors of takes.
   *
   *     await store.withStock(() => {
   *       store.stock('teapot').take(2);
   *       store.register('order:17').set({ teapot: 2 });
   *     });
   *
   * It waits up to `timeoutMs` for the shares, and then as long again for `w`. The write rejects with `SoldOut` or
   * `ShareUnreachable`, whose `facts.key` names the stock. Otherwise it throws and rejects like `batch`.
   */
  withStock(compose: (store: this) => unknown, options?: WriteOptions): Write {
    const { host } = this.#backend;
    const writeOptions = options && this.#writeOptionsOf(options);
    return withShares(host, writeOptions, () => host.batch(() => compose(this), writeOptions));
  }

  /**
   * Members only: moves the shares of stocks that a lost replica holds to this member. Whatever that replica has taken
   * without telling a member, or takes later, can then be sold twice. See docs/lan/STOCK.md.
   *
   * `holder` is a node id, or the node name or device name of exactly one holder of a share.
   * All other members must answer. Throws `MemberAlive` if one is connected to the holder, `QuorumNotReached`,
   * `NotPermitted`, `InvalidOption`. It is safe to repeat.
   */
  async reclaimStock(holder: string, options: ReclaimOptions = {}): Promise<Reclaimed> {
    const reclaiming = this.#backend.reclaimStock?.(holder, options);
    if (reclaiming !== undefined) return reclaiming;
    throw new HearsayError('NotPermitted', 'Only a member can reclaim shares. Ask one of those.');
  }

  /**
   * Deletes everything that this store has seen under `key`, of every type. Concurrent updates survive.
   *
   * Local reads see the deletion immediately. A large container is then removed in slices so that other work can run,
   * and the removal resumes at the next start after a crash or `close`. Awaiting the write waits for the whole removal.
   * Inside `batch`, deleting more than 10,000 records throws `BatchTooLarge`.
   *
   * The key of a row is deleted as by its collection, if this store has used that, or is a member whose schema has it.
   */
  override delete(key: string): Write {
    refuseWriteOptions(arguments[1]);
    return super.delete(key);
  }

  /** Resolves when all earlier writes are durable. Rejects with the same errors as an awaited write. */
  flush(): Promise<void> {
    return this.#backend.flush();
  }

  // ---------------------------------------------------------------- quorums and sessions

  /**
   * Returns a view of this store whose writes use `options`: `store.with({ w: 'quorum' }).register('x').set(1)`.
   *
   * Throws `InvalidOption`. If the cluster has too few members, a write throws `QuorumImpossible` and writes nothing.
   * An awaited write rejects with `QuorumNotReached` on timeout.
   */
  with(options: WriteOptions): View {
    return new View(this.#backend.host, this.#writeOptionsOf(options));
  }

  /**
   * Performs a quorum read: pulls the data under `key` from `r` members, so that later local reads include it. This
   * node counts toward `r` if it is a member. If R + W > N and membership has not changed, the result includes every
   * acknowledged write and delete. Anything that the local replica lacked is stored (read repair).
   *
   * Throws `QuorumNotReached`, `QuorumImpossible`, `InvalidOption`, `OutsideInterests`, `StorageClosed`, or the
   * signal's reason.
   *
   *     await store.refresh('cart', { r: 'quorum' });
   *     store.set('cart').values();
   */
  refresh(key: string, options: RefreshOptions = {}): Promise<Replication> {
    return this.#backend.refresh(key, options);
  }

  /**
   * Starts a session, which can move to another node without ever seeing older data. Given the `token` of an earlier
   * session, resolves when this store has everything that session had seen. Throws `InvalidSession`, `Timeout`,
   * `StorageClosed`.
   */
  async session({ token, timeoutMs, signal, ...options }: SessionOptions = {}): Promise<Session> {
    const { scope } = options;
    checkWait({ timeoutMs, signal });
    checkScope(scope);
    await this.#backend.catchUp(token, { timeoutMs, signal, scope });
    return new Session(this.#backend.host, this.#writeOptionsOf(options), () => this.#backend.sessionToken());
  }

  #writeOptionsOf(options: WriteOptions): ResolvedWriteOptions {
    const writeOptions = checkWriteOptions(options);
    return { ...writeOptions, w: writeOptions.w ?? this.#backend.w };
  }

  /**
   * Reports which members have durably stored the data under `key`, according to what they last advertised. A leaf hears
   * only from those that it is connected to. In a follower tab, and after a restart until a member is reached, it answers
   * from what it has stored of their reports. To mark the rows of a collection, use `unsentRows`.
   */
  copies(key: string): Copies {
    return this.#backend.copies(key);
  }

  // ---------------------------------------------------------------- watching

  /**
   * Watches the keys that start with `prefix` ('' for all). Yields the latest state of each record that changes,
   * locally or through a peer, once the change is durable. Deletes are included. Throws `InvalidClock`,
   * `InvalidOption`, `StorageClosed`.
   *
   *     for await (const item of store.watch('user:', { since: saved })) { …; saved = item.clock; }
   *
   * The watch ends when you leave the loop, abort `signal` or close the store. A slow reader gets the latest states and
   * skips intermediate ones.
   *
   * An expiry is reported when it happens, and possibly again when the record is removed. If very many records expire
   * at once, some are reported only on removal, about a minute later. With `since`, records that have expired in the
   * meantime are reported first.
   */
  watch(prefix = '', options: WatchOptions = {}): Watch {
    return this.#backend.watch(prefix, options);
  }

  /**
   * Sends an ephemeral presence update to local listeners and to all peers that hold its key. The update is not stored.
   * Used by `hearsay/presence`. Throws `InvalidOption`.
   */
  share(word: PresenceUpdate): void {
    checkPresence(word);
    this.#backend.sendPresence(word);
  }

  // ---------------------------------------------------------------- backups

  /**
   * Streams a backup of all data written so far. Write the bytes to a file; `restore` turns the file into a store.
   *
   * The backup reads one consistent snapshot, at the pace of its consumer. Leaving the loop ends it. While it runs, the
   * data file cannot reuse free space. Throws `InvalidClock`, `BackupAhead`, `RecordDamaged`, `StorageClosed`, or the
   * signal's reason.
   *
   *     await pipeline(store.backup(), createWriteStream('monday.backup', { mode: 0o600 }));
   *     const since = await backupSince('monday.backup');
   *     await pipeline(store.backup({ since }), createWriteStream('tuesday.backup', { mode: 0o600 }));
   */
  backup(options: BackupOptions = {}): AsyncGenerator<Uint8Array, void> {
    return this.#backend.backup(options);
  }

  /**
   * Yields the live values under the keys that start with `prefix`, from one consistent snapshot. A member includes
   * the contents of files. Elsewhere, their descriptions have `lacksContents`. Throws `RecordDamaged`, `StorageClosed`, or the signal's reason.
   */
  export(options: ExportOptions = {}): AsyncGenerator<ExportedItem, void> {
    return this.#backend.export(options);
  }

  /**
   * Imports up to 10,000 exported items as ordinary writes in one batch. Values that already match are skipped, so it
   * is safe to repeat an import. Throws `InvalidItem`, `BatchTooLarge`, and any error of a write; in that case nothing
   * is written.
   *
   * Only a member imports files, each on its own after that batch. Pass their items in order, in any number of calls. A
   * file without contents is skipped, and listed in `skippedFiles`.
   */
  async import(items: readonly ExportedItem[]): Promise<ImportResult> {
    const { host } = this.#backend;
    const files = host.context?.features.files?.transfer;
    const write = async (some: readonly ExportedItem[]): Promise<ImportResult> => {
      let result: ImportResult | undefined;
      await host.batch(() => {
        result = importItems(host, some, files !== undefined);
      });
      return result as ImportResult;
    };
    return files?.import(items, write) ?? write(items);
  }

  // ---------------------------------------------------------------- syncing

  /**
   * Resolves when at least one peer is connected, every connected peer has the data that this store had at the time of
   * the call, and this store has the data that they had advertised by then. That includes open documents. Later writes
   * are not waited for. Throws `Timeout`, `StorageClosed`, or the signal's reason.
   */
  synced(options: SyncedOptions = {}): Promise<void> {
    return this.#backend.synced(options);
  }

  /**
   * True if the node is standalone or has compared clocks with a member since it started. A member must also have
   * received what the members that are on had, unless that takes over 2 minutes. Once true, it stays true.
   */
  get isReady(): boolean {
    return this.#backend.isReady;
  }

  /**
   * Resolves when `isReady` is true. A timeout ends a member's wait for the catch-up without an error: see
   * `status().freshness`. Throws `Timeout` if no member was reached, `StorageClosed`, or the signal's reason.
   */
  ready(options: SyncedOptions = {}): Promise<void> {
    return this.#backend.ready(options);
  }

  // ---------------------------------------------------------------- inspection

  /** Returns the current state of the node, its cluster, its links and its counters, as plain JSON values. */
  status(): StoreStatus {
    return this.#backend.status();
  }

  /**
   * Yields the current status, then a new one after each `status` event, until the store closes or `signal` is aborted.
   * A slow reader gets the latest status and skips intermediate ones.
   */
  watchStatus({ signal }: { readonly signal?: AbortSignal | undefined } = {}): AsyncGenerator<StoreStatus, void> {
    const { emitter } = this.#backend;
    return latest({
      read: () => this.status(),
      listen: (notify) => {
        emitter.on('status', notify);
        emitter.on('stopped', notify);
        return () => {
          emitter.off('status', notify);
          emitter.off('stopped', notify);
        };
      },
      isOver: () => this.#backend.isOver,
      signal,
    });
  }

  /** Returns the inspector, which explains who wrote a value, how replicas differ and why a tombstone is still kept. */
  inspect(): Inspector {
    return this.#backend.inspect();
  }

  // ---------------------------------------------------------------- events and closing

  on<Name extends keyof StoreEvents>(name: Name, listener: (...values: StoreEvents[Name]) => void): this {
    this.#backend.emitter.on(name, listener as Listener<Name>);
    return this;
  }

  once<Name extends keyof StoreEvents>(name: Name, listener: (...values: StoreEvents[Name]) => void): this {
    this.#backend.emitter.once(name, listener as Listener<Name>);
    return this;
  }

  off<Name extends keyof StoreEvents>(name: Name, listener: (...values: StoreEvents[Name]) => void): this {
    this.#backend.emitter.off(name, listener as Listener<Name>);
    return this;
  }

  /**
   * Closes the store: commits pending writes, says goodbye to peers and releases the storage. New writes throw
   * `StorageClosed`. Rejects if the last commit fails, but still releases everything. Idempotent.
   *
   * On Node, it waits up to 3 s for connected peers to get the last writes, or 1 s if they do not answer.
   *
   * A leaf in memory first uploads its writes, and takes new ones until then. It rejects with `WritesUnsent` if no member
   * gets them.
   */
  close(): Promise<void> {
    return this.#backend.close();
  }

  /** Calls `close`. Supports `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
