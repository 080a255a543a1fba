/**
 * The handle that `store.space` returns. Any number of them share the `Store` of one loaded copy (space-copy.ts). Each
 * has its own watches, listeners and waits, which end when it is closed.
 */
import type { Edit } from '../../../../crdts/engine.ts';
import { HearsayError } from '../../../../crdts/error.ts';
import { Handles } from '../../../../crdts/handles.ts';
import type { Lists } from '../../../../crdts/list-counts.ts';
import type { Path } from '../../../../crdts/path.ts';
import type { Entry } from '../../../../crdts/record.ts';
import type { BackupOptions } from '../../../runtime/backup/backup.ts';
import type { ExportedItem } from '../../../runtime/backup/export.ts';
import type { ImportResult } from '../../../runtime/backup/import.ts';
import type { Replication, Write } from '../../../runtime/node/write.ts';
import type { PresenceWord } from '../../../core/protocol/terms.ts';
import type { Level } from '../../../core/quorum/levels.ts';
import { Emitter } from '../emitter.ts';
import type { Inspector } from '../space/inspector.ts';
import { latest } from '../space/latest.ts';
import type { ObserverSlot } from '../space/context.ts';
import { positions } from '../space/positions.ts';
import type { Copies, ExportOptions, RefreshOptions, SessionOptions, SyncedOptions } from '../space/calls.ts';
import type { Space, Store } from '../store.ts';
import type { SpaceEvents } from '../events.ts';
import type { StoreStatus } from '../../types/status.ts';
import type { Demand, WritingHost } from '../space/store-host.ts';
import { checkWait, checkWriteOptions, Session, View, type WriteOptions } from '../space/view.ts';
import type { Watch, WatchOptions } from '../space/watch.ts';

/** What the handles of one copy share. */
export interface SharedCopy {
  readonly name: string;
  readonly store: Store;
  readonly host: WritingHost;
  /** The default of `WriteOptions.w`. */
  readonly w: Level | undefined;
  /** Why the copy has ended, once it has. */
  readonly failure: HearsayError | undefined;
}

export class SpaceHandle extends Handles<Write> implements Space {
  readonly name: string;
  readonly #copy: SharedCopy;
  readonly #store: Store;
  readonly #host: SpaceHandleHost;
  readonly #release: () => void;
  readonly #emitter = new Emitter<SpaceEvents>((name, isUsed) =>
    isUsed ? this.#forward(name) : this.#stopForwarding(name),
  );
  /** The listeners that this handle has on the shared store. */
  readonly #forwarders = new Map<keyof SpaceEvents, (...values: never[]) => void>();
  /** Each ends a watch or a wait. */
  readonly #enders = new Set<() => void>();
  readonly #watches = new Set<Watch>();
  #isClosing = false;
  #closing: Promise<void> | undefined;

  constructor(copy: SharedCopy, release: () => void) {
    const host = new SpaceHandleHost(copy);
    super(host);
    this.name = copy.name;
    this.#copy = copy;
    this.#store = copy.store;
    this.#host = host;
    this.#release = release;
  }

  /** The shared store. Throws if this handle is closed or the copy has ended. */
  get #open(): Store {
    this.#host.checkOpen();
    return this.#store;
  }

  // ---------------------------------------------------------------- writing

  batch(compose: (space: this) => unknown): Write {
    return this.#host.batch(() => compose(this));
  }

  async flush(): Promise<void> {
    await this.#open.flush();
  }

  with(options: WriteOptions): View {
    return new View(this.#host, this.#demandOf(options));
  }

  async refresh(key: string, options?: RefreshOptions): Promise<Replication> {
    return this.#open.refresh(key, options);
  }

  async session(options: SessionOptions = {}): Promise<Session> {
    const session = await this.#open.session(options);
    const { token: _token, timeoutMs: _timeoutMs, signal: _signal, ...others } = options;
    return new Session(this.#host, this.#demandOf(others), async () => {
      this.#host.checkOpen();
      return session.token();
    });
  }

  #demandOf(options: WriteOptions): Demand {
    const demand = checkWriteOptions(options);
    return { ...demand, w: demand.w ?? this.#copy.w };
  }

  copies(key: string): Copies {
    return this.#open.copies(key);
  }

  async import(items: readonly ExportedItem[]): Promise<ImportResult> {
    return this.#open.import(items);
  }

  // ---------------------------------------------------------------- reading

  /** See `Store.watch`. The watch also ends when this handle is closed. */
  watch(prefix = '', options: WatchOptions = {}): Watch {
    const watch = this.#open.watch(prefix, options);
    for (const earlier of this.#watches) if (!earlier.isOpen) this.#watches.delete(earlier);
    this.#watches.add(watch);
    return watch;
  }

  async *backup(options?: BackupOptions): AsyncGenerator<Uint8Array, void> {
    yield* this.#open.backup(options);
  }

  async *export(options?: ExportOptions): AsyncGenerator<ExportedItem, void> {
    yield* this.#open.export(options);
  }

  inspect(): Inspector {
    return this.#open.inspect();
  }

  // ---------------------------------------------------------------- peers

  share(word: PresenceWord): void {
    if (!this.#host.isClosed) this.#store.share(word);
  }

  synced(options: SyncedOptions = {}): Promise<void> {
    return this.#waiting(options, (given) => this.#store.synced(given));
  }

  get isReady(): boolean {
    return this.#store.isReady;
  }

  ready(options: SyncedOptions = {}): Promise<void> {
    return this.#waiting(options, (given) => this.#store.ready(given));
  }

  /** Runs a wait that also ends when this handle is closed. */
  async #waiting(options: SyncedOptions, wait: (options: SyncedOptions) => Promise<void>): Promise<void> {
    checkWait(options);
    this.#host.checkOpen();
    const { timeoutMs, signal } = options;
    signal?.throwIfAborted();
    const controller = new AbortController();
    const end = (): void => controller.abort(signal?.aborted === true ? signal.reason : closedError(this.name));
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
    const status = this.#store.status();
    const { failure } = this.#copy;
    const isClosed = this.#host.isClosed || failure?.code === 'StorageClosed';
    if (isClosed) return { ...status, state: 'closed', failure: null };
    return failure === undefined ? status : { ...status, state: 'failed' };
  }

  watchStatus({ signal }: { readonly signal?: AbortSignal | undefined } = {}): AsyncGenerator<StoreStatus, void> {
    let isOver = false;
    return latest({
      read: () => this.status(),
      listen: (note) => {
        const end = (): void => {
          isOver = true;
          note();
        };
        this.on('status', note).on('closing', end);
        return () => void this.off('status', note).off('closing', end);
      },
      isOver: () => isOver || this.#host.isClosed || this.#copy.failure !== undefined,
      signal,
    });
  }

  // ---------------------------------------------------------------- events

  on<Name extends keyof SpaceEvents>(name: Name, listener: (...values: SpaceEvents[Name]) => void): this {
    this.#emitter.on(name, listener);
    return this;
  }

  once<Name extends keyof SpaceEvents>(name: Name, listener: (...values: SpaceEvents[Name]) => void): this {
    this.#emitter.once(name, listener);
    return this;
  }

  off<Name extends keyof SpaceEvents>(name: Name, listener: (...values: SpaceEvents[Name]) => void): this {
    this.#emitter.off(name, listener);
    return this;
  }

  #forward(name: keyof SpaceEvents): void {
    if (this.#host.isClosed) return;
    const forward = (...values: unknown[]): void => {
      if (name === 'closing') this.#announceClosing();
      // The copy may be ending inside the state machine, which a listener must not call.
      else if (name === 'error') queueMicrotask(() => this.#emitter.emitSafely(name, values[0] as HearsayError));
      else this.#emitter.emitSafely(name, ...(values as SpaceEvents[typeof name]));
    };
    this.#forwarders.set(name, forward);
    this.#store.on(name, forward);
  }

  #stopForwarding(name: keyof SpaceEvents): void {
    const forward = this.#forwarders.get(name);
    if (this.#forwarders.delete(name)) this.#store.off(name, forward as () => void);
  }

  // ---------------------------------------------------------------- closing

  #announceClosing(): void {
    if (this.#isClosing) return;
    this.#isClosing = true;
    this.#emitter.emitSafely('closing');
  }

  close(): Promise<void> {
    this.#announceClosing();
    return (this.#closing ??= this.#close());
  }

  async #close(): Promise<void> {
    this.#host.isClosed = true;
    for (const watch of this.#watches) watch.end();
    for (const end of this.#enders) end();
    try {
      if (this.#copy.failure === undefined) await this.#store.flush();
    } finally {
      for (const name of this.#forwarders.keys()) this.#stopForwarding(name);
      this.#release();
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

/** Forwards the reads and writes of one handle to the copy's host, for as long as both are open. */
class SpaceHandleHost implements WritingHost {
  isClosed = false;
  readonly positions = positions;
  readonly #copy: SharedCopy;

  constructor(copy: SharedCopy) {
    this.#copy = copy;
  }

  checkOpen(): void {
    if (this.isClosed) throw closedError(this.#copy.name);
    if (this.#copy.failure !== undefined) throw this.#copy.failure;
  }

  get #open(): WritingHost {
    this.checkOpen();
    return this.#copy.host;
  }

  get slot(): ObserverSlot | undefined {
    return this.#copy.host.slot;
  }

  get revision(): object | undefined {
    return this.isClosed ? undefined : this.#copy.host.revision;
  }

  get lists(): Lists | undefined {
    return this.#open.lists;
  }

  entries(path: Path): readonly Entry[] {
    return this.#open.entries(path);
  }

  scan(start: Path, end: Path, reverse?: boolean): Iterable<readonly [Path, readonly Entry[]]> {
    return this.#open.scan(start, end, reverse);
  }

  nowMs(): number {
    return this.#copy.host.nowMs();
  }

  check(...values: Parameters<WritingHost['check']>): void {
    this.#copy.host.check(...values);
  }

  write(edits: readonly Edit[], demand?: Demand): Write {
    return this.#open.write(edits, demand);
  }

  removeUnder(prefix: Path, demand?: Demand): Write {
    return this.#open.removeUnder(prefix, demand);
  }

  batch(compose: () => unknown, demand?: Demand): Write {
    return this.#open.batch(compose, demand);
  }
}

export const closedError = (space: string): HearsayError =>
  new HearsayError('StorageClosed', `The space ${JSON.stringify(space)} is closed. Open it again.`, { space });
