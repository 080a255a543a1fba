/**
 * The contents that a page has downloaded or uploaded. *Pinned* files stay until the app evicts them. The others share
 * a size limit, and the least recently used go first. Both go when their key is deleted or replaced, or when the
 * token stops covering it.
 *
 * The limit drops a listed file only after a member has said that it has the contents. After a restore from a backup, this
 * may be their last copy (returner.ts).
 *
 * A delete frees nothing until a member has validated it, because a refusal brings the file back. Contents that are *kept*
 * for an undo outlive their key by a day, within a size limit of their own. Those of a moved row share that limit, and stay as long
 * as its copy (src/app/local/moved-copies.ts).
 *
 * A file is *listed* while the store has its description under its key, and is *outdated* otherwise.
 * src/core/protocol/files.ts explains descriptions and contents, and blocks.ts explains blocks.
 */
import { type FileDescription, KEEP_MS } from '../../core/protocol/files.ts';
import type { SpaceApi } from '../../api/store/space/space-api.ts';
import { blockCountOf } from './blocks.ts';
import type { KeptBlocks } from './download.ts';
import { type ListedFile, listedFile } from './missing.ts';
import { blocksNamed, nameOf, type PageDatabase, resultOf, type Tables } from './page-database.ts';
import { coversKey } from '../../core/cluster/prefixes.ts';
import { copiedFilesIn } from '../local/moved-copies.ts';
import { accessOf } from '../../api/access/contract.ts';

/** A file that was used this recently is not dropped as outdated. Another tab may know of it before this one does. */
const RECENT_MS = 10_000;
/** The total size of the contents that are kept for an undo. The newest stay. */
const KEPT_BYTES_MAX = 256 * 2 ** 20;

/** Stored in IndexedDB (page-database.ts), where tabs of other releases read it. Add only optional fields. */
interface Cached {
  readonly name: string;
  readonly key: string;
  readonly file: string;
  readonly size: number;
  readonly isPinned: boolean;
  readonly usedMs: number;
  /** When an undo history last asked to keep the contents. */
  readonly keptMs?: number;
}

/** Adds a file's entry, or marks it as just used. */
export async function noteUse(tables: Tables, key: string, description: FileDescription, pins: boolean): Promise<void> {
  const { file, size } = description;
  const name = nameOf(key, file);
  const before = await resultOf<Cached | undefined>(tables.cached.get(name));
  const isPinned = pins || before?.isPinned === true;
  tables.cached.put({ ...before, name, key, file, size, isPinned, usedMs: Date.now() } satisfies Cached);
}

export async function hasAllBlocks({ blocks }: Tables, key: string, { file, size }: FileDescription): Promise<boolean> {
  return (
    size === 0 || (await resultOf<number>(blocks.count(blocksNamed(nameOf(key, file))))) === blockCountOf(size) + 1
  );
}

export class Cache {
  /** The total size of the files that are not pinned. */
  bytesMax = 256 * 2 ** 20;
  readonly #store: SpaceApi;
  readonly #database: PageDatabase;

  constructor(store: SpaceApi, database: PageDatabase) {
    this.#store = store;
    this.#database = database;
  }

  /** Begins a read. Storage errors reach the caller only if it `pins`: any other read works without the cache. */
  async open(key: string, description: FileDescription, pins: boolean): Promise<KeptBlocks> {
    const name = nameOf(key, description.file);
    const failed = (error: unknown): undefined => {
      if (pins) throw error;
    };
    const database = this.#database;
    await database
      .run('write', async (tables) => {
        const isKept = (await resultOf<number>(tables.blocks.count(blocksNamed(name)))) > 0;
        if (pins || isKept || description.size <= this.bytesMax) await noteUse(tables, key, description, pins);
      })
      .catch(failed);
    return {
      read: (index) =>
        database.run('read', ({ blocks }) => resultOf<Uint8Array | undefined>(blocks.get([name, index]))).catch(failed),
      write: (index, bytes) =>
        database
          .run('write', async ({ cached, blocks }) => {
            if ((await resultOf<number>(cached.count(name))) > 0) blocks.put(bytes, [name, index]);
          })
          .catch(failed),
    };
  }

  /** Whether the whole file can be read without a member. */
  has(key: string, description: FileDescription): Promise<boolean> {
    return this.#database.run('read', (tables) => hasAllBlocks(tables, key, description));
  }

  /** Keeps the contents of a deleted or replaced file, if this browser has them. */
  keep(key: string, description: FileDescription): Promise<void> {
    return this.#database.run('write', async (tables) => {
      if (!(await hasAllBlocks(tables, key, description))) return;
      await noteUse(tables, key, description, false);
      const entry = await resultOf<Cached>(tables.cached.get(nameOf(key, description.file)));
      tables.cached.put({ ...entry, keptMs: entry.usedMs } satisfies Cached);
    });
  }

  /** Drops all versions under `key`, pinned or not. */
  evict(key: string): Promise<void> {
    return this.#drop((all) => all.filter((entry) => entry.key === key));
  }

  /** Drops the files outside `prefixes`, except those that no member has. */
  async keepOnly(prefixes: readonly string[]): Promise<void> {
    const isOutside = ({ key }: { readonly key: string }): boolean => !coversKey(prefixes, key);
    await this.#database.run('write', async ({ uploads, blocks }) => {
      for (const upload of await resultOf<{ name: string; key: string; state: string }[]>(uploads.getAll())) {
        if (upload.state !== 'committed' || !isOutside(upload)) continue;
        uploads.delete(upload.name);
        blocks.delete(blocksNamed(upload.name));
      }
    });
    await this.#drop((all) => all.filter(isOutside));
  }

  /** The cached files that the store lists. */
  async listed(): Promise<ListedFile[]> {
    const all = await this.#database.run('read', ({ cached }) => resultOf<Cached[]>(cached.getAll()));
    return all.flatMap(({ key, file }) => listedFile(this.#store, key, file) ?? []);
  }

  /** Drops outdated files, and then the least recently used until the rest fits the limit. Throws like `missingAmong`. */
  async trim(missingAmong: (files: readonly ListedFile[]) => Promise<readonly ListedFile[]>): Promise<void> {
    const listedOf = ({ key, file }: Cached): ListedFile | undefined => listedFile(this.#store, key, file);
    let excess: ListedFile[] = [];
    await this.#drop((all, uploading) => {
      const chosen = this.#excessAmong(all, uploading);
      excess = chosen.flatMap((entry) => listedOf(entry) ?? []);
      return chosen.filter((entry) => listedOf(entry) === undefined);
    });
    if (excess.length === 0) return;
    const missing = new Set(await missingAmong(excess));
    const stored = new Set(
      excess.flatMap((each) => (missing.has(each) ? [] : nameOf(each.key, each.description.file))),
    );
    await this.#drop((all, uploading) => this.#excessAmong(all, uploading).filter(({ name }) => stored.has(name)));
  }

  #excessAmong(all: Cached[], uploading: ReadonlySet<string>): Cached[] {
    const isChecked = !this.#store.status().leaf?.onlyHere;
    const copied = copiedFilesIn(accessOf(this.#store).shared);
    const moved = new Set(copied.map(({ key, description }) => nameOf(key, description.file)));
    let [bytes, keptBytes] = [0, 0];
    return all
      .sort((a, b) => b.usedMs - a.usedMs)
      .filter(({ name, key, file, size, isPinned, usedMs, keptMs = 0 }) => {
        if (uploading.has(name)) return false;
        const isOutdated = listedFile(this.#store, key, file) === undefined;
        const isKept = moved.has(name) || (isOutdated && Math.abs(Date.now() - keptMs) < KEEP_MS);
        if (isKept && (keptBytes += size) <= KEPT_BYTES_MAX) return false;
        if (isOutdated && isChecked && Math.abs(Date.now() - usedMs) > RECENT_MS) return true;
        return !isPinned && (bytes += size) > this.bytesMax;
      });
  }

  #drop(choose: (all: Cached[], uploading: ReadonlySet<string>) => readonly Cached[]): Promise<void> {
    return this.#database.run('write', async ({ uploads, cached, blocks }) => {
      const entries = await resultOf<{ name: string; state: string }[]>(uploads.getAll());
      const uploading = new Set(entries.filter(({ state }) => state !== 'deleted').map(({ name }) => name));
      for (const { name } of choose(await resultOf<Cached[]>(cached.getAll()), uploading)) {
        cached.delete(name);
        // The blocks of a file that waits for its upload are the only copy.
        if (!uploading.has(name)) blocks.delete(blocksNamed(name));
      }
    });
  }
}
