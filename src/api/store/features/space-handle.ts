/**
 * The handle that `store.space` returns. Any number of them share one loaded copy (space-copy.ts). Each has its own watches,
 * listeners and waits, which end when it is closed.
 */
import { HearsayError, hasCode } from '../../../../crdts/errors/error.ts';
import { spaceClosed } from '../../../core/cluster/space-name.ts';
import type { PresenceUpdate } from '../../../core/protocol/terms.ts';
import type { Level } from '../../../core/quorum/levels.ts';
import type { BackupOptions } from '../../../runtime/backup/backup.ts';
import type { ExportedItem } from '../../../runtime/backup/export.ts';
import type { Replication } from '../../../runtime/node/write.ts';
import { Emitter } from '../emitter.ts';
import type { BackendEvents, CatchUpOptions, SpaceBackend } from '../space/backend.ts';
import type { Copies } from '../../types/data.ts';
import type { ExportOptions, RefreshOptions, SyncedOptions } from '../space/calls.ts';
import { Closing } from '../space/closing.ts';
import type { Inspector } from '../space/inspector.ts';
import { type Space, SpaceApi } from '../space/space-api.ts';
import { checkWait } from '../../../platform/system/checks.ts';
import type { Watch } from '../space/watch.ts';
import type { WatchOptions } from '../../types/data.ts';
import type { AgreementCalls } from './feature.ts';
import type { StoreStatus } from '../../types/status.ts';
import type { Reclaimed, ReclaimOptions } from '../../types/stock.ts';
import { type HandleState, ScopedHost } from '../space/scoped-host.ts';

/** What the handles of one copy share. */
export interface SharedCopy {
  readonly name: string;
  readonly space: SpaceBackend;
  /** Why the copy has ended, once it has. */
  readonly failure: HearsayError | undefined;
  /** Returns a new handle's agreed keys, locks and queues. Default: a fork of the space's feature. */
  readonly coordinate?: () => AgreementCalls;
}

export class SpaceHandle extends SpaceApi implements Space {
  readonly name: string;

  /** `release` is called when the handle has closed. `checkReadable` throws while the copy lacks the space's data. */
  constructor(copy: SharedCopy, release: () => void, checkReadable?: () => void) {
    super(new HandleBackend(copy, release, checkReadable));
    this.name = copy.name;
  }

  // The HTTP API expects these of every store.
  readonly remove = refuseOnSpace;
  readonly tokens = refuseOnSpace;
  readonly createToken = refuseOnSpace;
  readonly revokeToken = refuseOnSpace;
}

function refuseOnSpace(): never {
  throw new HearsayError('InvalidOption', 'This operation acts on the cluster. Call it on the store, not on a space.');
}

class HandleBackend implements SpaceBackend, HandleState {
  readonly host: ScopedHost;
  isClosed = false;
  readonly checkReadable: (() => void) | undefined;
  readonly emitter = new Emitter<BackendEvents>((name, isUsed) =>
    isUsed ? this.#forward(name) : this.#stopForwarding(name),
  );
  readonly #copy: SharedCopy;
  readonly #release: () => void;
  /** The listeners that this handle has on the shared space. */
  readonly #forwarders = new Map<keyof BackendEvents, (...values: never[]) => void>();
  /** Each ends a wait. */
  readonly #enders = new Set<() => void>();
  #agreement: AgreementCalls | undefined;
  readonly #watches = new Set<Watch>();
  readonly #closing = new Closing(
    () => this.emitter.emitSafely('closing'),
    () => this.#close(),
  );

  constructor(copy: SharedCopy, release: () => void, checkReadable: (() => void) | undefined) {
    this.host = new ScopedHost(copy.space.host, { handle: this });
    this.checkReadable = checkReadable;
    this.#copy = copy;
    this.#release = release;
  }

  checkOpen(): void {
    if (this.isClosed) throw spaceClosed(this.#copy.name);
    if (this.#copy.failure !== undefined) throw this.#copy.failure;
  }

  /** The shared space. Throws if this handle is closed or the copy has ended. */
  get #open(): SpaceBackend {
    this.checkOpen();
    return this.#copy.space;
  }

  get agreement(): AgreementCalls {
    const copy = this.#copy;
    this.#agreement ??= copy.coordinate?.() ?? this.host.context!.features.agreement!.fork();
    if (this.isClosed) void this.#agreement.release();
    return this.#agreement;
  }

  get w(): Level | undefined {
    return this.#copy.space.w;
  }

  async flush(): Promise<void> {
    await this.#open.flush();
  }

  async refresh(key: string, options: RefreshOptions): Promise<Replication> {
    return this.#open.refresh(key, options);
  }

  async catchUp(token: string | undefined, options: CatchUpOptions): Promise<void> {
    await this.#open.catchUp(token, options);
  }

  async sessionToken(): Promise<string> {
    return this.#open.sessionToken();
  }

  copies(key: string): Copies {
    return this.#open.copies(key);
  }

  reclaimStock(holder: string, options: ReclaimOptions): Promise<Reclaimed> | undefined {
    return this.#open.reclaimStock?.(holder, options);
  }

  watch(prefix: string, options: WatchOptions): Watch {
    const watch = this.#open.watch(prefix, options);
    for (const earlier of this.#watches) if (!earlier.isOpen) this.#watches.delete(earlier);
    this.#watches.add(watch);
    return watch;
  }

  async *backup(options: BackupOptions): AsyncGenerator<Uint8Array, void> {
    this.host.checkReadable?.();
    yield* this.#open.backup(options);
  }

  async *export(options: ExportOptions): AsyncGenerator<ExportedItem, void> {
    this.host.checkReadable?.();
    yield* this.#open.export(options);
  }

  inspect(): Inspector {
    return this.#open.inspect();
  }

  sendPresence(update: PresenceUpdate): void {
    if (!this.isClosed) this.#copy.space.sendPresence(update);
  }

  synced(options: SyncedOptions): Promise<void> {
    return this.#waiting(options, (scoped) => this.#copy.space.synced(scoped));
  }

  get isReady(): boolean {
    return this.#copy.space.isReady;
  }

  ready(options: SyncedOptions): Promise<void> {
    return this.#waiting(options, (scoped) => this.#copy.space.ready(scoped));
  }

  /** Runs a wait that also ends when this handle is closed. */
  async #waiting(options: SyncedOptions, wait: (options: SyncedOptions) => Promise<void>): Promise<void> {
    checkWait(options);
    this.checkOpen();
    const { timeoutMs, signal } = options;
    signal?.throwIfAborted();
    const controller = new AbortController();
    const end = (): void => controller.abort(signal?.aborted === true ? signal.reason : spaceClosed(this.#copy.name));
    this.#enders.add(end);
    signal?.addEventListener('abort', end);
    try {
      await wait({ timeoutMs, signal: controller.signal });
    } finally {
      this.#enders.delete(end);
      signal?.removeEventListener('abort', end);
    }
  }

  status(): StoreStatus {
    const status = this.#copy.space.status();
    const { failure } = this.#copy;
    const isClosed = this.isClosed || failure?.code === 'StorageClosed';
    if (isClosed) return { ...status, state: 'closed', failure: null };
    return failure === undefined ? status : { ...status, state: 'failed' };
  }

  get isOver(): boolean {
    return this.isClosed || this.#copy.space.isOver || this.#copy.failure !== undefined;
  }

  #forward(name: keyof BackendEvents): void {
    if (this.isClosed) return;
    const forward = (...values: unknown[]): void => {
      if (name === 'closing') this.#closing.announce();
      // The copy may be ending inside the state machine, which a listener must not call.
      else if (name === 'error') queueMicrotask(() => this.emitter.emitSafely(name, values[0] as HearsayError));
      else this.emitter.emitSafely(name, ...(values as BackendEvents[typeof name]));
    };
    this.#forwarders.set(name, forward);
    this.#copy.space.emitter.on(name, forward);
  }

  #stopForwarding(name: keyof BackendEvents): void {
    const forward = this.#forwarders.get(name);
    if (this.#forwarders.delete(name)) this.#copy.space.emitter.off(name, forward as () => void);
  }

  close(): Promise<void> {
    return this.#closing.close();
  }

  async #close(): Promise<void> {
    // A job or the holder of a lock may still write while it stops.
    const releasing = this.#agreement?.release();
    if (releasing) await releasing;
    this.isClosed = true;
    this.emitter.emitSafely('stopped');
    for (const watch of this.#watches) watch.end();
    for (const end of this.#enders) end();
    try {
      if (this.#copy.failure === undefined && !this.host.context?.isDestroyed) await this.#copy.space.flush();
    } catch (error) {
      // The store is closing too. Its `close` stores the writes, and reports a failure.
      if (!hasCode(error, ['StorageClosed'])) throw error;
    } finally {
      for (const name of this.#forwarders.keys()) this.#stopForwarding(name);
      void this.#releaseAfterPuts();
    }
  }

  /** A user who attaches a file and goes to another screen expects it to be stored, so its copy stays loaded until then. */
  async #releaseAfterPuts(): Promise<void> {
    const unwritten = this.host.context?.unwritten;
    while (unwritten?.isRunning && !this.#copy.space.isOver) await unwritten.nextChange();
    this.#release();
  }
}
