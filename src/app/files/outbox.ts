/**
 * The files that a page has stored and no member has yet, as entries of its database (page-database.ts).
 *
 *     storing ──▶ waiting ──▶ committed ──▶ (moves to the cache)
 *                    └────────────┴──▶ deleted ──▶ (removed once a member knows)
 *
 * An entry is `storing` while its blocks are written, and no tab shows it. One transaction then makes it `waiting` and
 * replaces the earlier uploads to its key, whose contents move to the cache.
 * It is `committed` from the member's answer until the description has arrived.
 * A `deleted` entry remains because a member may have committed the file without this page knowing.
 * An undo adds a `waiting` entry for an earlier file, with whatever blocks the cache has of it (restorer.ts).
 * Cached contents that members have lost get an entry while they are returned (returner.ts). It stays `storing`, so that
 * the tabs of all releases leave it and its blocks alone.
 *
 * This file holds the transactions. uploader.ts decides when to upload. src/core/protocol/files.ts explains
 * descriptions and contents, and blocks.ts explains blocks.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import { CANCELLED_IDS_MAX, type FileDescription, REPLACES_MAX } from '../../core/protocol/files.ts';
import { hasAllBlocks, noteUse } from './cache.ts';
import type { ListedFile } from './missing.ts';
import { blocksNamed, HASH_LIST, nameOf, type PageDatabase, resultOf, type Tables } from './page-database.ts';

/** A tab that has not renewed its claim on an upload for this long is taken to be closed. */
const CLAIM_MS = 4_000;
/** A `storing` entry without a new block for this long was left by a closed tab. */
const STORING_MS = 120_000;

interface Failure {
  readonly code: string;
  readonly message: string;
  readonly atMs: number;
}

/** Stored in IndexedDB, where tabs of other releases read it. Its field names and states must not change. */
export interface Upload {
  readonly name: string;
  readonly key: string;
  /** `hash` is empty while the entry is `storing`. */
  readonly description: FileDescription;
  readonly state: 'storing' | 'waiting' | 'committed' | 'deleted';
  /** The ids of the uploads that this one has replaced. A delete must cover them too. */
  readonly replaced: readonly string[];
  /** The ids of all files that the page had seen under the key. Absent from the entries of earlier versions. */
  readonly seen?: readonly string[] | undefined;
  /** An undo brings this file back, so members may still have its contents. */
  readonly isRestored?: true;
  /** Members have lost the contents of this listed file. */
  readonly isReturning?: true;
  /** The tab that works on the entry, and when it last said so. A claim only avoids duplicate work. */
  readonly tab: string;
  readonly claimedMs: number;
  readonly sentBytes: number;
  /** Why the last attempt failed. */
  readonly error: Failure | null;
}

export const isShown = ({ state }: Upload): boolean => state === 'waiting' || state === 'committed';

export class Outbox {
  readonly #database: PageDatabase;
  readonly #tab: string;

  constructor(database: PageDatabase, tab: string) {
    this.#database = database;
    this.#tab = tab;
  }

  all(): Promise<Upload[]> {
    return this.#database.run('read', allIn);
  }

  /** Throws `FileCorrupt` if the browser has lost the block. */
  async blockAt(name: string, index: number): Promise<Uint8Array> {
    const block = await this.#database.run('read', ({ blocks }) => resultOf<unknown>(blocks.get([name, index])));
    if (block instanceof Uint8Array) return block;
    throw new HearsayError('FileCorrupt', "A part of the file is missing from the browser's storage.");
  }

  hasContents(key: string, description: FileDescription): Promise<boolean> {
    return this.#database.run('read', (tables) => hasAllBlocks(tables, key, description));
  }

  // ---------------------------------------------------------------- storing

  async begin(key: string, description: FileDescription): Promise<string> {
    const upload = this.#newEntry(key, description);
    await this.#database.run('write', ({ uploads }) => uploads.put(upload));
    return upload.name;
  }

  #newEntry(key: string, description: FileDescription): Upload {
    const name = nameOf(key, description.file);
    const claim = { tab: this.#tab, claimedMs: Date.now() };
    return { name, key, description, state: 'storing', replaced: [], ...claim, sentBytes: 0, error: null };
  }

  /** Each block is written durably, because a browser may not sync earlier transactions along with the last one. */
  add(name: string, index: number, block: Uint8Array): Promise<void> {
    return this.#database.run('durable', async (tables) => {
      tables.uploads.put({ ...(await storingIn(tables, name)), claimedMs: Date.now() });
      tables.blocks.put(block, [name, index]);
    });
  }

  /** Makes the file visible. */
  finish(name: string, description: FileDescription, hashes: Uint8Array, seen: readonly string[]): Promise<void> {
    return this.#database.run('durable', async (tables) => {
      const upload = await storingIn(tables, name);
      tables.blocks.put(hashes, [name, HASH_LIST]);
      await enqueue(tables, { ...upload, description, seen });
    });
  }

  /** Makes an earlier file visible again. */
  restore(key: string, description: FileDescription, seen: readonly string[]): Promise<void> {
    return this.#database.run('durable', (tables) =>
      enqueue(tables, { ...this.#newEntry(key, description), seen, isRestored: true }),
    );
  }

  /** With `known`, leaves an entry that has changed since. */
  discard(name: string, known?: Upload): Promise<void> {
    return this.#database.run('write', async (tables) => {
      const upload = await entryIn(tables, name);
      if (upload !== undefined && isUnchanged(upload, known ?? upload)) await remove(tables, name);
    });
  }

  /** Frees what closed tabs were storing. */
  discardAbandoned(): Promise<void> {
    return this.#database.run('write', async (tables) => {
      for (const { name, state, tab, claimedMs, isReturning } of await allIn(tables))
        if (state === 'storing' && !isReturning && tab !== this.#tab && Math.abs(Date.now() - claimedMs) > STORING_MS)
          await remove(tables, name);
    });
  }

  /** Returns the ids of the files that a member may have committed. */
  delete(key: string): Promise<string[]> {
    return this.#database.run('durable', async (tables) => {
      const deleted = (await allIn(tables)).filter((upload) => upload.key === key && isShown(upload));
      for (const upload of deleted) {
        // A rule may refuse the delete of a file that members have.
        if (upload.state === 'committed') await noteUse(tables, key, upload.description, false);
        await freeUnlessCached(tables, upload.name);
        tables.uploads.put({ ...upload, state: 'deleted', error: null } satisfies Upload);
      }
      return deleted.flatMap(idsOf);
    });
  }

  // ---------------------------------------------------------------- returning

  /** Adds an entry for each file whose blocks are all here, unless it will be uploaded anyway. Returns those files. */
  beginReturns(files: readonly ListedFile[]): Promise<ListedFile[]> {
    return this.#database.run('write', async (tables) => {
      const begun: ListedFile[] = [];
      for (const file of files) {
        const entry = { ...this.#newEntry(file.key, file.description), isReturning: true } satisfies Upload;
        const before = await entryIn(tables, entry.name);
        if (before !== undefined && before.state !== 'committed' && !before.isReturning) continue;
        if (!(await hasAllBlocks(tables, file.key, file.description))) continue;
        if (before?.state === 'committed') await noteUse(tables, file.key, file.description, false);
        tables.uploads.put(entry);
        begun.push(file);
      }
      return begun;
    });
  }

  endReturn(name: string): Promise<void> {
    return this.#database.run('write', async (tables) => {
      if ((await entryIn(tables, name))?.isReturning) await remove(tables, name);
    });
  }

  // ---------------------------------------------------------------- uploading

  isFree({ tab, claimedMs }: Upload): boolean {
    return tab === this.#tab || Math.abs(Date.now() - claimedMs) > CLAIM_MS;
  }

  /** Claims the entry for this tab, or renews the claim. Returns undefined if it is gone or another tab has it. */
  claim(name: string, changes: Partial<Pick<Upload, 'sentBytes' | 'error'>>): Promise<Upload | undefined> {
    return this.#database.run('write', async (tables) => {
      const before = await entryIn(tables, name);
      if (before === undefined || !this.isFree(before)) return undefined;
      const upload = { ...before, ...changes, tab: this.#tab, claimedMs: Date.now() };
      tables.uploads.put(upload);
      return upload;
    });
  }

  committed(sent: Upload): Promise<void> {
    return this.#database.run('write', async (tables) => {
      const upload = await entryIn(tables, sent.name);
      if (upload === undefined || !isUnchanged(upload, sent)) return;
      const sentBytes = upload.description.size;
      tables.uploads.put({ ...upload, state: 'committed', sentBytes, error: null } satisfies Upload);
    });
  }

  /** Hands the blocks over to the cache. */
  done(name: string): Promise<void> {
    return this.#database.run('write', async (tables) => {
      const upload = await entryIn(tables, name);
      if (upload?.state !== 'committed') return;
      tables.uploads.delete(name);
      await noteUse(tables, upload.key, upload.description, false);
    });
  }
}

/** The ids of the files that a member may have committed for this entry. */
export const idsOf = ({ description, replaced }: Upload): string[] => [description.file, ...replaced];

const allIn = ({ uploads }: Tables): Promise<Upload[]> => resultOf(uploads.getAll());

const entryIn = ({ uploads }: Tables, name: string): Promise<Upload | undefined> => resultOf(uploads.get(name));

async function storingIn(tables: Tables, name: string): Promise<Upload> {
  const upload = await entryIn(tables, name);
  if (upload !== undefined) return upload;
  throw new HearsayError('StorageFailed', 'The file was discarded while it was being stored. Store it again.');
}

const isUnchanged = (a: Upload, b: Upload): boolean =>
  a.state === b.state && a.description.storedMs === b.description.storedMs;

/** Of all uploads to one key, only the latest stays. The others move to the cache, where an undo can keep them. */
async function enqueue(tables: Tables, upload: Upload): Promise<void> {
  const { name, key, description } = upload;
  const others = (await allIn(tables)).filter((other) => other.key === key && other.name !== name && isShown(other));
  if (others.some((other) => other.description.storedMs > description.storedMs)) return remove(tables, name);
  for (const other of others) {
    tables.uploads.delete(other.name);
    await noteUse(tables, key, other.description, false);
  }
  const replaced = [...new Set(others.flatMap(idsOf))].slice(0, CANCELLED_IDS_MAX - 1);
  const inherited = others.flatMap((other) => other.seen ?? []);
  const seen = [...new Set([...(upload.seen ?? []), ...replaced, ...inherited])].slice(0, REPLACES_MAX);
  tables.uploads.put({ ...upload, state: 'waiting', replaced, seen, claimedMs: 0 } satisfies Upload);
}

function remove(tables: Tables, name: string): Promise<void> {
  tables.uploads.delete(name);
  return freeUnlessCached(tables, name);
}

async function freeUnlessCached({ cached, blocks }: Tables, name: string): Promise<void> {
  if ((await resultOf<number>(cached.count(name))) === 0) blocks.delete(blocksNamed(name));
}
