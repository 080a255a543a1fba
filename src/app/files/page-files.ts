/** The parts of `hearsay/files` that only a page with a persistent store has: its outbox and its cache. */
import { onRights, rightsOf } from '../live/rights.ts';
import { live } from '../live/values.ts';
import type { FileDescription } from '../../core/protocol/files.ts';
import type { SpaceApi } from '../../api/store/space/space-api.ts';
import { BLOCK_BYTES, type Contents, type Hasher } from './blocks.ts';
import { Cache } from './cache.ts';
import type { Members } from './members.ts';
import { missingAmong } from './missing.ts';
import { Outbox } from './outbox.ts';
import { databaseNameOf, PageDatabase } from './page-database.ts';
import { hashListOf, type Shown } from './upload.ts';
import { Uploader } from './uploader.ts';

/** How often outdated contents are freed while nothing is transferred. */
const CLEANUP_MS = 60_000;
/** The delay after a transfer. It lets one pass cover a screen full of photos. */
const CLEANUP_SOON_MS = 500;

export interface PageFilesParts {
  /** The store's name. */
  readonly name: string;
  /** A random id of this tab. */
  readonly tab: string;
  readonly store: SpaceApi;
  readonly members: Members;
  readonly hasher: Hasher;
  /** Aborts when the store closes. */
  readonly closed: AbortSignal;
}

export class PageFiles {
  readonly cache: Cache;
  readonly uploader: Uploader;
  readonly #outbox: Outbox;
  readonly #parts: PageFilesParts;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #isCleanupDue = false;

  constructor(parts: PageFilesParts) {
    const { name, tab, store, members, closed } = parts;
    const database = new PageDatabase(name);
    const outbox = new Outbox(database, tab);
    const channel = databaseNameOf(name);
    this.#parts = parts;
    this.#outbox = outbox;
    this.cache = new Cache(store, database);
    const shownAt = (key: string): Shown => live(store.register(key));
    this.uploader = new Uploader({
      store,
      outbox,
      members,
      channel,
      closed,
      shownAt,
      uploaded: () => this.cleanUpSoon(),
    });
    const stop = onRights(store, () => void this.#dropUnreadable().catch(() => {}));
    closed.addEventListener('abort', () => {
      stop();
      clearTimeout(this.#timer);
      database.close();
    });
    // A failure shows in the app's next call.
    this.uploader.reload().catch(() => {});
    this.cleanUpSoon();
  }

  /** Resolves with the description when the file is durable in this browser. */
  async put(
    key: string,
    contents: Contents,
    draft: FileDescription,
    seen: readonly string[],
    signal: AbortSignal,
    stored: (bytes: number) => void,
  ): Promise<FileDescription> {
    const outbox = this.#outbox;
    const { hasher } = this.#parts;
    const name = await outbox.begin(key, draft);
    let description: FileDescription;
    try {
      const hashes = await hashListOf(contents, hasher, async (block, index) => {
        signal.throwIfAborted();
        await outbox.add(name, index, block);
        stored(index * BLOCK_BYTES + block.length);
      });
      description = { ...draft, hash: await hasher.ofList(hashes) };
      signal.throwIfAborted();
      await outbox.finish(name, description, hashes, seen);
    } catch (error) {
      await outbox.discard(name).catch(() => {});
      throw error;
    }
    await this.uploader.changed();
    return description;
  }

  /** Cancels the upload to `key`. Returns the ids of the files that it may have stored. */
  async delete(key: string): Promise<string[]> {
    const shown = this.uploader.shown.get(key);
    const files = await this.#outbox.delete(key);
    await this.uploader.changed();
    this.cleanUpSoon();
    return shown === undefined ? files : [shown.description.file, ...files];
  }

  /** Discards the upload to `key` if it is withheld. */
  async dismiss(key: string): Promise<void> {
    await this.uploader.reload();
    const upload = this.uploader.withheld.find((each) => each.key === key);
    if (upload === undefined) return;
    await this.#outbox.discard(upload.name, upload);
    await this.uploader.changed();
  }

  /** Lists an earlier file again, and queues it like an upload. */
  async restore(key: string, description: FileDescription, seen: readonly string[]): Promise<void> {
    await this.#outbox.restore(key, description, seen);
    await this.uploader.changed();
  }

  async #dropUnreadable(): Promise<void> {
    const rights = rightsOf(this.#parts.store);
    if (rights !== undefined) await this.cache.keepOnly(rights.read);
    await this.uploader.reload();
  }

  cleanUpSoon(): void {
    if (this.#isCleanupDue) return;
    this.#isCleanupDue = true;
    this.#cleanUpIn(CLEANUP_SOON_MS);
  }

  #cleanUpIn(delayMs: number): void {
    clearTimeout(this.#timer);
    if (this.#parts.closed.aborted) return;
    this.#timer = setTimeout(() => {
      this.#isCleanupDue = false;
      this.#cleanUpIn(CLEANUP_MS);
      // A store that has failed may show no keys, which would make every file look outdated.
      if (this.#parts.store.status().state !== 'open') return;
      // The last call reloads the outbox, and so finds an upload whose tab was closed before it could announce it. The
      // next pass retries any failure.
      const { members, closed } = this.#parts;
      const trimmed = this.cache.trim((files) => missingAmong(members, files, { timeoutMs: 0, signal: closed }));
      void Promise.allSettled([this.#outbox.discardAbandoned(), trimmed, this.#dropUnreadable()]);
    }, delayMs);
  }
}
