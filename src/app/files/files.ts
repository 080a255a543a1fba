/**
 * The files of a store. docs/apps/FILES.md is the manual, and src/core/protocol/files.ts explains descriptions and chunks.
 *
 *     a member          reads and writes its own records
 *     a leaf in Node    transfers contents during each call, and keeps nothing (as does a page with a memory store)
 *     a page            stores into its outbox and uploads later; reads through its cache
 */
import { Opaque } from '../../../crdts/handles/opaque.ts';
import { HearsayError, overLimit } from '../../../crdts/errors/error.ts';
import { abortWith } from '../../platform/system/abort.ts';
import { soon } from '../../platform/system/timers.ts';
import { attentionOf } from '../live/attention.ts';
import { withOrigin } from '../live/file-origin.ts';
import { type Live, reportErrors } from '../live/live.ts';
import { sourceOf } from '../live/source.ts';
import { unrecorded } from '../live/unrecorded.ts';
import { live } from '../live/values.ts';
import { WeakCache } from '../live/weak-cache.ts';
import { check, checkFunction, checkNames, checkSignal } from '../../platform/system/checks.ts';
import {
  defaultNameOf,
  descriptionIn,
  descriptionsAmong,
  FILE_BYTES_MAX,
  type FileDescription,
  isLabel,
  LABEL_CHARS_MAX,
  REPLACES_MAX,
} from '../../core/protocol/files.ts';
import { hex } from '../../core/protocol/terms.ts';
import { type Level, requiredCount } from '../../core/quorum/levels.ts';
import type { Space, SpaceApi } from '../../api/store/space/space-api.ts';
import type { Store } from '../../api/store/store.ts';
import { blockOf, type Contents, Hasher, sizeOf } from './blocks.ts';
import { blocksOf } from './download.ts';
import type { FileInfo } from './file-info.ts';
import { infoOf, listOf, liveConflicts, liveList, versionsOf } from './listing.ts';
import type { Members, Wait } from './members.ts';
import { PageFiles } from './page-files.ts';
import { type Restorer, restorerOf } from './restorer.ts';
import {
  abandon,
  described,
  hashListOf,
  idOf,
  noQuorum,
  onceChosen,
  replicate,
  restoreOnMember,
  upload,
} from './upload.ts';
import { holdUnwritten } from './unwritten.ts';
import type { FileAccess } from '../../api/access/features.ts';
import { blobType } from '../../platform/system/media-types.ts';

/** As long as a quorum waits. It covers a page that has just started to connect. */
const TIMEOUT_MS = 5_000;

export interface FilesOptions {
  /** In a page: the total size of the files that are cached without `prefetch`. Default: 256 MiB. */
  readonly cacheBytes?: number | undefined;
}

export interface Progress {
  readonly bytes: number;
  readonly size: number;
}

export interface TransferOptions {
  readonly onProgress?: ((progress: Progress) => void) | undefined;
  readonly signal?: AbortSignal | undefined;
  /** How long to keep trying while no member can continue the transfer. Default: 5,000. */
  readonly timeoutMs?: number | undefined;
}

export interface ReadOptions extends TransferOptions {
  /** The `file` of one of the key's `conflicts`, or of a withheld file. Default: the winner. */
  readonly file?: string | undefined;
}

export interface PutOptions extends TransferOptions {
  /** Default: the name of the `File`, else the part of the key after its last slash, cut to 255 characters. */
  readonly name?: string | undefined;
  /** The media type. Default: that of the `Blob`, else ''. */
  readonly type?: string | undefined;
  /** How many members must have the whole file before `put` resolves. The store's `w` does not apply. */
  readonly w?: Level | undefined;
}

const instances = new WeakMap<SpaceApi, Files>();

/**
 * Returns the files of a store or a space, always as the same object. Throws `InvalidOption`.
 */
export function filesOf(store: Store | Space, options: FilesOptions = {}): Files {
  const source = sourceOf(store);
  const access = source.shared.files;
  if (access === undefined) throw new HearsayError('InvalidOption', 'filesOf() takes a store from open(), or a space.');
  const files = instances.get(source.store) ?? new Files(source.store, access);
  instances.set(source.store, files);
  files.configure(options);
  return files;
}

export class Files extends Opaque {
  readonly #store: SpaceApi;
  readonly #members: Members;
  readonly #hasher: Hasher;
  readonly #page: PageFiles | undefined;
  readonly #restorer: Restorer;
  readonly #lists = new WeakCache<Live<readonly FileInfo[]>>();
  readonly #closed: AbortSignal;
  /** One for each running call. They abort when the store closes. */
  readonly #calls = new Set<AbortController>();
  /** The keys of the running calls of `put`, by file id. */
  readonly #putting = new Map<string, string>();

  /** Internal: use `filesOf`. */
  constructor(store: SpaceApi, access: FileAccess) {
    super();
    const { name } = access;
    const restorer = restorerOf(store, access);
    const { members, closed } = restorer;
    const hasher = new Hasher(access);
    this.#store = store;
    this.#restorer = restorer;
    this.#members = members;
    this.#hasher = hasher;
    this.#closed = closed;
    closed.addEventListener('abort', () => {
      for (const call of this.#calls) call.abort(closed.reason);
    });
    if (!closed.aborted && typeof name === 'string')
      this.#page = restorer.page = new PageFiles({ name, tab: randomId(), store, members, hasher, closed });
  }

  /** Internal: use `filesOf`. */
  configure(options: FilesOptions): void {
    checkNames(options, ['cacheBytes']);
    const { cacheBytes } = options;
    if (cacheBytes === undefined) return;
    check('cacheBytes', cacheBytes, typeof cacheBytes === 'number' && cacheBytes >= 0, 'a number of bytes');
    if (this.#page !== undefined) this.#page.cache.bytesMax = cacheBytes;
  }

  // ---------------------------------------------------------------- writing

  /**
   * Stores a file under `key`, replacing those that this store has seen there.
   * In a page, resolves when the file is durable in the browser;
   * see `uploaded`. Elsewhere, resolves when a member has it. With `w`, it then waits for that many members, or throws
   * `QuorumNotReached` or `QuorumImpossible`. Neither undoes it.
   *
   * Throws `FileTooLarge`, `FileUnavailable`, `NotPermitted`, `OutsideInterests`, `WriteRefused`, `InvalidValue`,
   * `InvalidOption`, `StorageFull`, `StorageClosed`, or the signal's reason.
   */
  async put(key: string, contents: Blob | ArrayBuffer | ArrayBufferView, options: PutOptions = {}): Promise<FileInfo> {
    const { name: givenName, type: givenType, w, ...transfer } = options;
    if (w !== undefined) requiredCount(w, null, 'w');
    const source = contentsOf(contents, this.#page !== undefined);
    const size = sizeOf(source);
    const storedMs = this.#restorer.nextMs(key);
    const name = givenName ?? (source as Partial<File>).name ?? defaultNameOf(key);
    const type = givenType ?? (source as Partial<Blob>).type ?? '';
    for (const [option, label] of Object.entries({ name, type }))
      check(option, label, isLabel(label) && !/\p{Cs}/u.test(label), `text of at most ${LABEL_CHARS_MAX} characters`);
    const file = withOrigin(this.#store, key, randomId());
    const draft = { file, name, type, size, hash: '', storedMs };
    const seen = this.#seen(key);
    this.#putting.set(draft.file, key);
    const ended = holdUnwritten(this.#store, key);
    return this.#call(transfer, async (wait, report) => {
      await this.#checkWritable(key, draft.file);
      const progressed = (bytes: number): void => report({ bytes, size });
      const page = this.#page;
      const before = this.#current(key);
      const description = await (page === undefined
        ? this.#putOnMember(key, source, draft, seen, wait, progressed)
        : page.put(key, source, draft, seen, wait.signal, progressed));
      this.#restorer.changed(key, before, description);
      if (w !== undefined) {
        await this.#sent(key, wait);
        await replicate(this.#members, key, description, w, wait);
      }
      return { key, ...description, upload: page === undefined || w !== undefined ? null : { bytes: 0, error: null } };
    }).finally(() => {
      this.#putting.delete(draft.file);
      ended();
    });
  }

  /**
   * Keeps `file`, one of the key's `conflicts`, and deletes the others. It settles like `put`, but transfers no contents
   * that members have. Throws `FileUnavailable` if the key has no such file, and otherwise like `put`.
   */
  async resolve(key: string, file: string, options: Omit<TransferOptions, 'onProgress'> = {}): Promise<void> {
    check('file', file, typeof file === 'string', 'the id of a file');
    const seen = this.#seen(key);
    const ended = holdUnwritten(this.#store, key);
    await this.#call(options, async (wait) => {
      await this.#checkWritable(key, randomId());
      await this.#reload();
      const chosen = descriptionIn(this.#infoOf(key, file));
      if (chosen === undefined)
        throw new HearsayError('FileUnavailable', `${JSON.stringify(key)} has no file ${file}.`, { key });
      const before = this.#current(key);
      const description = { ...chosen, storedMs: this.#restorer.nextMs(key) };
      // A member writes the choice, because only it can tell that the contents still exist.
      if (this.#page !== undefined) await this.#page.restore(key, description, seen);
      else {
        await restoreOnMember(this.#store, this.#members, key, description, wait, seen);
        const shown = onceChosen(this.#store, live(this.#store.register(key)), { key, description, replaces: seen });
        await described(this.#store, shown, this.#members, idOf(key, description), wait).catch(() => {});
      }
      if (before[0]?.file !== file) this.#restorer.changed(key, before, description);
    }).finally(ended);
  }

  /** The file that this user sees under `key`, followed by those that have lost against it. */
  #current(key: string): FileDescription[] {
    const winner = this.#restorer.current(key);
    const stored = descriptionsAmong(this.#store.register(key).conflicts());
    return winner === undefined ? [] : [winner, ...(stored[0]?.file === winner.file ? stored.slice(1) : [])];
  }

  /** The ids of the files that a write to `key` replaces. */
  #seen(key: string): string[] {
    const running = [...this.#putting].flatMap(([file, target]) => (target === key ? file : []));
    return [...this.#known(key).map(({ file }) => file), ...running].slice(0, REPLACES_MAX);
  }

  /** The files under `key` in the store, in the outbox, and on their way back after an undo. */
  #known(key: string): FileDescription[] {
    const waiting = this.#page?.uploader.shown.get(key)?.description;
    return descriptionsAmong([this.#restorer.current(key), waiting, ...this.#store.register(key).conflicts()]);
  }

  /** In a page, waits for the upload while it makes progress. Throws `QuorumNotReached`, or like `uploaded`. */
  async #sent(key: string, { timeoutMs, signal }: Wait): Promise<void> {
    const uploader = this.#page?.uploader;
    if (uploader === undefined) return;
    const stalled = new AbortController();
    const giveUp = (): void =>
      stalled.abort(noQuorum(key, new HearsayError('FileUnavailable', 'No member takes the upload.')));
    let timer: ReturnType<typeof setTimeout> | undefined;
    const stopListening = abortWith(stalled, signal);
    try {
      await uploader.emptied(key, stalled.signal, () => {
        clearTimeout(timer);
        timer = setTimeout(giveUp, Math.min(timeoutMs, 2 ** 31 - 1));
      });
    } finally {
      clearTimeout(timer);
      stopListening();
    }
  }

  /** Deletes a field that does not exist. That changes nothing, but fails as any write to the key would. */
  async #checkWritable(key: string, field: string): Promise<void> {
    await unrecorded(sourceOf(this.#store), () => this.#store.map(key).field(field).register().delete());
  }

  async #putOnMember(
    key: string,
    contents: Contents,
    draft: FileDescription,
    replaces: readonly string[],
    wait: Wait,
    progressed: (bytes: number) => void,
  ): Promise<FileDescription> {
    const hashes = await hashListOf(contents, this.#hasher, async () => {
      // In Node, reading and hashing a block never leave the current turn.
      await new Promise<void>((resolve) => soon(resolve));
      wait.signal.throwIfAborted();
    });
    const description = { ...draft, hash: await this.#hasher.ofList(hashes) };
    const id = idOf(key, description);
    try {
      const blockAt = (index: number): Promise<Uint8Array> => blockOf(contents, index);
      await upload(this.#store, this.#members, { key, description, replaces, hashes, blockAt }, wait, progressed);
    } catch (error) {
      abandon(this.#members, id, this.#closed);
      throw error;
    }
    // The file is stored. If the connection breaks now, its description arrives later.
    await described(this.#store, live(this.#store.register(key)), this.#members, id, wait).catch(() => {});
    return description;
  }

  /**
   * Resolves when members have the files under `key`, or all files, that wait in this browser. It waits while the page
   * is offline. Rejects if an upload is refused, as with `NotPermitted`. Outside a page, nothing ever waits.
   */
  async uploaded(key?: string, options: Omit<TransferOptions, 'timeoutMs'> = {}): Promise<void> {
    checkNames(options, ['onProgress', 'signal']);
    await this.#call(options, async ({ signal }, report) => {
      const uploader = this.#page?.uploader;
      await uploader?.reload();
      await uploader?.emptied(key, signal, report);
    });
  }

  /**
   * Deletes the file, and cancels its upload. Works offline. Throws the same errors as any write, but outside a batch, an
   * upload can be cancelled even if the key may not be written. In a batch that fails, the upload continues.
   */
  async delete(key: string): Promise<void> {
    const store = this.#store;
    const wasWaiting = this.#page?.uploader.shown.has(key) === true;
    const source = sourceOf(store);
    const isInBatch = source.isWriting;
    let cancelled: Promise<void> | undefined;
    const cancel = (): void => {
      cancelled = this.#restorer.restore(key, undefined);
      cancelled.catch(() => {});
    };
    try {
      const before = this.#current(key);
      const write = store.batch(() => {
        void store.register(key).delete();
        this.#restorer.changed(key, before, undefined);
      });
      // An enclosing batch may still fail, and the upload may have the only copy of the contents.
      if (isInBatch) queueMicrotask(source.onWrite((_, ended) => void (ended === write && cancel())));
      else cancel();
      await write;
    } catch (error) {
      // Not by its class: the store may come from another copy of hearsay.
      const { code } = error as HearsayError;
      if (isInBatch || !['NotPermitted', 'OutsideInterests', 'SpaceDeleted'].includes(code)) throw error;
      await this.#reload();
      // A follower tab learns of the error only after it has cancelled the upload.
      if (this.#page === undefined || !(wasWaiting || this.#page.uploader.shown.has(key))) throw error;
      await this.#page.delete(key);
      return this.#page.cache.evict(key);
    }
    // Outside a page, only a member can stop a file that an undo is bringing back.
    if (this.#page !== undefined) await cancelled;
  }

  /**
   * Returns the files in this browser that waiting will not save: a member has refused them, or their space is lost or
   * deleted. `get` with their `file` returns their contents. They count in `status().device.withheld`. In Node, the list is empty.
   */
  async withheld(): Promise<FileInfo[]> {
    this.#closed.throwIfAborted();
    const uploader = this.#page?.uploader;
    await uploader?.reload();
    for (const { description } of uploader?.withheld ?? [])
      attentionOf(sourceOf(this.#store)).listedFiles.add(description.file);
    return listOf('', [], new Map(uploader?.withheld.map((upload) => [upload.key, upload])));
  }

  /** Discards the withheld file under `key`, if there is one. Unlike `delete`, it leaves the file that members have. */
  async dismiss(key: string): Promise<void> {
    await this.#page?.dismiss(key);
  }

  // ---------------------------------------------------------------- listing

  /** Returns undefined if `key` holds no file. */
  async info(key: string): Promise<FileInfo | undefined> {
    await this.#reload();
    return this.#infoOf(key);
  }

  #infoOf(key: string, file?: string): FileInfo | undefined {
    const [register, waiting] = [this.#store.register(key), this.#page?.uploader.shown.get(key)];
    if (file === undefined) return infoOf(key, register.get(), waiting);
    check('file', file, typeof file === 'string', 'the id of a file');
    return versionsOf(key, register.conflicts(), waiting).find((version) => version.file === file);
  }

  /** The files that were stored under `key` concurrently, the winner first, as a live value. Empty if none has lost. */
  conflicts(key: string): Live<readonly FileInfo[]> {
    return this.#lists.get(`conflicts ${key}`, () => liveConflicts(this.#store, key, this.#page?.uploader));
  }

  /** Returns the files whose keys start with `prefix`, in key order. */
  async list(prefix = ''): Promise<FileInfo[]> {
    await this.#reload();
    const store = this.#store;
    const stored = Array.from(store.keys(prefix), (key) => ({
      key,
      type: 'register' as const,
      value: descriptionIn(store.register(key).get()) ?? null,
    }));
    return listOf(prefix, stored, this.#page?.uploader.shown);
  }

  /** Like `list`, as a live value. The result is the same object for the same prefix. */
  live(prefix = ''): Live<readonly FileInfo[]> {
    return this.#lists.get(`list ${prefix}`, () => liveList(this.#store, prefix, this.#page?.uploader));
  }

  /** Includes what another tab has just stored. Files on members can be read even if the page's database fails. */
  async #reload(): Promise<void> {
    this.#closed.throwIfAborted();
    await this.#page?.uploader.reload().catch(() => {});
  }

  // ---------------------------------------------------------------- reading

  /**
   * Returns the file, or undefined if `key` holds none. In a page, HTML, XML and SVG get the type
   * `application/octet-stream`. Throws `FileUnavailable`, `FileCorrupt`, `StorageClosed`, or the signal's reason.
   */
  async get(key: string, options: ReadOptions = {}): Promise<File | undefined> {
    await this.#reload();
    const info = this.#infoOf(key, options?.file);
    if (info === undefined) return undefined;
    // A browser keeps the bytes of a Blob outside the page's heap.
    const parts: Blob[] = [];
    for await (const block of this.#read(info, transferOf(options), false)) parts.push(new Blob([block as BlobPart]));
    return new File(parts, info.name, { type: blobType(info.type), lastModified: info.storedMs });
  }

  /** Like `get`, but fetches each part when it is read. The errors of the transfer come from the stream. */
  async stream(key: string, options: ReadOptions = {}): Promise<ReadableStream<Uint8Array> | undefined> {
    await this.#reload();
    const info = this.#infoOf(key, options?.file);
    if (info === undefined) return undefined;
    const cancelled = new AbortController();
    const blocks = this.#read(info, transferOf(options), false, cancelled);
    return new ReadableStream<Uint8Array>({
      async pull(controller) {
        const { done, value } = await blocks.next();
        if (done) controller.close();
        else controller.enqueue(value);
      },
      async cancel(reason) {
        cancelled.abort(reason);
        await blocks.return();
      },
    });
  }

  /**
   * In a page, downloads the file and keeps it for offline use until it is evicted, deleted or replaced. Returns false
   * if `key` holds no file. Throws like `get`, and `StorageFull`. Elsewhere, it transfers nothing.
   */
  async prefetch(key: string, options: TransferOptions = {}): Promise<boolean> {
    checkTransfer(options);
    const info = await this.info(key);
    if (info === undefined || this.#page === undefined) return info !== undefined;
    if (await this.#page.cache.has(key, info)) await this.#page.cache.open(key, info, true);
    else for await (const _ of this.#read(info, options, true));
    return true;
  }

  /** Whether this page can read the file while offline. Always false outside a page. */
  async isCached(key: string): Promise<boolean> {
    const info = await this.info(key);
    return info !== undefined && this.#page !== undefined && this.#page.cache.has(key, info);
  }

  /** Frees the contents in this browser. A file that waits for its upload stays until that is done. */
  async evict(key: string): Promise<void> {
    await this.#page?.cache.evict(key);
  }

  async *#read(
    info: FileInfo,
    options: TransferOptions,
    pins: boolean,
    controller = new AbortController(),
  ): AsyncGenerator<Uint8Array, void> {
    const { key, size } = info;
    const { wait: limits, report, end } = this.#begin(options, controller);
    const wait = { ...limits, isOutdated: () => this.#infoOf(key, info.file) === undefined };
    try {
      const kept = await this.#page?.cache.open(key, info, pins);
      const received = (bytes: number): void => report({ bytes, size });
      yield* blocksOf({ key, description: info, members: this.#members, hasher: this.#hasher, kept, wait, received });
    } finally {
      end();
      this.#page?.cleanUpSoon();
    }
  }

  // ---------------------------------------------------------------- calls

  async #call<T>(options: TransferOptions, work: (wait: Wait, report: Report) => Promise<T>): Promise<T> {
    const { wait, report, end } = this.#begin(options, new AbortController());
    try {
      return await work(wait, report);
    } finally {
      end();
    }
  }

  /** Makes `controller` follow the caller's signal and the store. `end` also stops the call's open requests. */
  #begin(options: TransferOptions, controller: AbortController): { wait: Wait; report: Report; end: () => void } {
    checkTransfer(options);
    const { onProgress, signal, timeoutMs = TIMEOUT_MS } = options;
    this.#closed.throwIfAborted();
    signal?.throwIfAborted();
    const stopListening = abortWith(controller, signal);
    this.#calls.add(controller);
    return {
      wait: { timeoutMs, signal: controller.signal },
      report: (progress) => reportErrors(() => onProgress?.(progress)),
      end: () => {
        stopListening();
        this.#calls.delete(controller);
        controller.abort();
      },
    };
  }
}

type Report = (progress: Progress) => void;

const randomId = (): string => hex(crypto.getRandomValues(new Uint8Array(16)));

function transferOf(options: ReadOptions): TransferOptions {
  checkNames(options, ['file', 'onProgress', 'signal', 'timeoutMs']);
  const { file: _, ...transfer } = options;
  checkTransfer(transfer);
  return transfer;
}

function checkTransfer(options: TransferOptions): void {
  checkNames(options, ['onProgress', 'signal', 'timeoutMs']);
  const { onProgress, signal, timeoutMs = 0 } = options;
  if (onProgress !== undefined) checkFunction('onProgress', onProgress);
  checkSignal(signal);
  check('timeoutMs', timeoutMs, typeof timeoutMs === 'number' && timeoutMs >= 0, 'a number of milliseconds');
}

/** Bytes are copied, so the caller may reuse them at once. Throws `InvalidValue` or `FileTooLarge`. */
function contentsOf(contents: Blob | ArrayBuffer | ArrayBufferView, isPage: boolean): Contents {
  const isBytes = contents instanceof ArrayBuffer || ArrayBuffer.isView(contents);
  // A Blob from another frame is an instance of another class.
  if (!isBytes && typeof contents?.arrayBuffer !== 'function')
    throw new HearsayError(
      'InvalidValue',
      "A file's contents must be a Blob, a File, an ArrayBuffer or a typed array.",
    );
  if ((isBytes ? contents.byteLength : contents.size) > FILE_BYTES_MAX)
    throw overLimit('FileTooLarge', 'File size in bytes', FILE_BYTES_MAX, 'compress or split the file');
  if (!isBytes) return contents;
  // A browser keeps the bytes of a Blob outside the page's heap.
  if (isPage) return new Blob([contents as BlobPart]);
  if (contents instanceof ArrayBuffer) return new Uint8Array(contents.slice(0));
  return new Uint8Array(contents.buffer, contents.byteOffset, contents.byteLength).slice();
}
