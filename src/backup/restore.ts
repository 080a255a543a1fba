/**
 * Restoring: a new data directory from a full backup and the incremental ones that follow it.
 *
 * The new store is put together beside its place, under a name that says so, and moved there as its last step: a restore that is
 * killed leaves nothing that opens. Pieces are read, checked and committed one by one, so memory does not grow with them.
 *
 * ⚑ restored-self: afterwards it is a node of the same cluster with an id of its own, since the original may still run, and two with
 * one id would fight. With `keepId` it is the node that was backed up, whose machine is gone. Either way its next write is under
 * a new actor, so that no dot is used twice; and a member is *returning* (src/replica/joining.ts): the cluster may have
 * forgotten deletes since, so it takes what the others have before it gives anything.
 */
import { messageOf } from '../storage/refusals.ts';
import { syncDirectory } from '../storage/fsync.ts';
import { hex, unhex } from '../protocol/terms.ts';
import { randomBytes } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { mkdir, open, readdir, rename, rm, rmdir, stat } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { Engine } from '../../crdts/engine.ts';
import { HearsayError } from '../../crdts/error.ts';
import type { Path } from '../../crdts/path.ts';
import type { Row } from '../../crdts/record.ts';
import type { OrderedStore } from '../../crdts/store.ts';
import { scopeOf } from './backup.ts';
import {
  type Alive,
  type BackupEnd,
  type BackupHeader,
  type BackupPiece,
  encodeSince,
  HOLDING_KEYS,
  readBackup,
} from './format.ts';
import { finishLmdb, openLmdb } from '../storage/lmdb/lmdb.ts';
import { sha256 } from '../system/hash.ts';
import { Fingerprint } from '../repair/fingerprint.ts';
import { saveIdentity } from '../cluster/identity.ts';
import { decodeNote, RemovalNotes } from '../replica/removal-notes.ts';

export interface RestoreOptions {
  /** Where the new store goes: a directory that is not there, or empty. */
  readonly dir: string;
  /** A full backup, and the incremental ones that follow it, in their order. */
  readonly files: readonly string[];
  /** It is the node that was backed up, which never runs again. Default: a new node of its cluster. */
  readonly keepId?: boolean | undefined;
  /** Called after each piece. */
  readonly onProgress?: ((progress: RestoreProgress) => void) | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface RestoreProgress {
  readonly file: string;
  /** Of all files. */
  readonly records: number;
  readonly bytes: number;
  readonly bytesTotal: number;
}

export interface Restored {
  readonly node: string;
  readonly cluster: string | null;
  readonly role: 'member' | 'leaf';
  /** The node that was backed up. */
  readonly of: { readonly node: string; readonly name: string };
  /** When the last of the backups was made. */
  readonly createdMs: number;
  /** Events that the store holds. */
  readonly dots: number;
  readonly fingerprint: string;
}

/**
 * Makes the store. Throws `DirectoryInUse` when something is in `dir`, `DirectoryNotWritable`, `FileUnreadable`; `BackupForeign`
 * for what is no backup, or one of another node; `FormatTooNew`, `BackupBroken`; `BackupOrder` when the first is not a full one, or
 * one does not follow the one before; `StorageFull`, `StorageFailed`, and the signal's reason. After a throw nothing is left.
 */
export async function restore(options: RestoreOptions): Promise<Restored> {
  const { dir, files } = options;
  if (files.length === 0)
    throw new HearsayError('InvalidOption', 'files: name at least a full backup', { option: 'files' });
  const home = resolve(dir);
  await refuseInUse(home);
  const workshop = join(dirname(home), `.${basename(home)}.restoring-${hex(randomBytes(4))}`);
  try {
    await attempt(home, () => mkdir(dirname(home), { recursive: true }));
    const restored = await build(workshop, options);
    await finishLmdb(workshop);
    // LMDB's table of readers is made anew by whoever opens it.
    await rm(join(workshop, 'lock.mdb'), { force: true });
    await rmdir(home).catch(() => {});
    await attempt(home, () => rename(workshop, home));
    await syncParent(home);
    return restored;
  } catch (error) {
    await rm(workshop, { recursive: true, force: true });
    throw aboutHome(error, workshop, home);
  }
}

/** The caller knows nothing of the workshop, which is gone. */
function aboutHome(error: unknown, workshop: string, home: string): unknown {
  if (!(error instanceof HearsayError) || error.facts['dir'] !== workshop) return error;
  const text =
    error.code === 'StorageFull'
      ? `There is no room to restore a store to ${home}. Nothing is left there: free space on its disk, or name a directory on another.`
      : error.message.replaceAll(workshop, home);
  return new HearsayError(error.code, text, { ...error.facts, dir: home }, error.cause);
}

/** What `BackupOptions.since` wants to know of an earlier backup. Throws as `restore` does; whether it is whole is seen at its end alone. */
export async function backupSince(file: string): Promise<string> {
  await refuseCutOff(file);
  for await (const piece of readBackup(chunksOf(file), file))
    if (piece.type === 'header') return encodeSince(piece.header);
  throw new HearsayError('BackupBroken', `${file} is empty: take another backup`, { file });
}

async function refuseCutOff(file: string): Promise<void> {
  const handle = await open(file, 'r').catch((cause: unknown) => Promise.reject(unreadable(file, cause)));
  try {
    const { size } = await handle.stat();
    const { buffer } = await handle.read(Buffer.alloc(4), 0, 4, Math.max(0, size - 4));
    if (buffer.toString('latin1') === 'end\n') return;
  } finally {
    await handle.close();
  }
  throw new HearsayError('BackupBroken', `${file} is no whole backup: take another`, { file });
}

async function refuseInUse(home: string): Promise<void> {
  const names = await readdir(home).catch((error: NodeJS.ErrnoException) => (error.code === 'ENOENT' ? [] : null));
  if (names?.length === 0) return;
  const what = names === null ? 'is no directory that can be read' : 'has something in it';
  const text = `${home} ${what}: a restore makes a new store. Name a directory that is not there`;
  throw new HearsayError('DirectoryInUse', text, { dir: home });
}

/** Does something to the file system in or beside `home`. */
async function attempt(home: string, act: () => Promise<unknown>): Promise<void> {
  try {
    await act();
  } catch (cause) {
    throw new HearsayError(
      'DirectoryNotWritable',
      `${home} cannot be made (${messageOf(cause)})`,
      { dir: home },
      cause,
    );
  }
}

/** Makes the rename durable. If that fails, the store is removed again: it might not survive a power cut. */
async function syncParent(home: string): Promise<void> {
  try {
    await syncDirectory(dirname(home));
  } catch (cause) {
    await rm(home, { recursive: true, force: true });
    const text = `${home} could not be synced to the disk (${messageOf(cause)}). Check the disk, then restore again.`;
    throw new HearsayError('StorageFailed', text, { dir: home }, cause);
  }
}

function unreadable(file: string, cause: unknown): HearsayError {
  return new HearsayError('FileUnreadable', `${file} cannot be read (${messageOf(cause)})`, { file }, cause);
}

async function* chunksOf(file: string): AsyncGenerator<Uint8Array> {
  try {
    yield* createReadStream(file, { highWaterMark: 256 * 1024 }) as AsyncIterable<Uint8Array>;
  } catch (cause) {
    throw unreadable(file, cause);
  }
}

async function build(
  workshop: string,
  { files, keepId = false, onProgress, signal }: RestoreOptions,
): Promise<Restored> {
  const sizes = await Promise.all(
    files.map((file) => stat(file).catch((cause) => Promise.reject(unreadable(file, cause)))),
  );
  const bytesTotal = sizes.reduce((sum, { size }) => sum + size, 0);
  const storage = await openLmdb({ dir: workshop, isUnfinished: true });
  try {
    const building = new Building(storage, sha256);
    let bytes = 0;
    for (const file of files) {
      const counted = counting(chunksOf(file), (count) => (bytes += count));
      for await (const piece of readBackup(counted, file)) {
        building.take(file, piece);
        // What is read next waits for the disk, or it would all be in memory.
        await storage.commit();
        signal?.throwIfAborted();
        onProgress?.({ file, records: building.records, bytes, bytesTotal });
      }
    }
    const restored = building.finish(keepId ? building.node : hex(randomBytes(16)));
    await storage.commit();
    return restored;
  } finally {
    await storage.close();
  }
}

async function* counting(
  chunks: AsyncIterable<Uint8Array>,
  count: (bytes: number) => void,
): AsyncGenerator<Uint8Array> {
  for await (const chunk of chunks) {
    count(chunk.length);
    yield chunk;
  }
}

/** A store under construction. */
export class Building {
  readonly #store: OrderedStore;
  readonly #engine: Engine;
  readonly #sum: Fingerprint;
  /** Of the backup that is being read, and of the one before it. */
  #header: BackupHeader | null = null;
  #before: BackupHeader | null = null;
  #dots = 0;
  /** Of the store, as the last file tells it. */
  #fingerprint = '';
  records = 0;

  /** `store`: an empty one. */
  constructor(store: OrderedStore, hash: (bytes: Uint8Array) => Uint8Array) {
    this.#store = store;
    this.#engine = new Engine(store);
    this.#sum = new Fingerprint(hash);
  }

  /** The node that was backed up. */
  get node(): string {
    return this.#header?.node ?? '';
  }

  /** Takes the pieces of one file after the other in. Throws `BackupForeign`, `BackupOrder`, `BackupBroken`. */
  take(file: string, piece: BackupPiece): void {
    switch (piece.type) {
      case 'header':
        refuseOther(file, piece.header, this.#header);
        this.#before = this.#header;
        this.#header = piece.header;
        return;
      case 'records':
        for (const { path, entries, causalContext } of piece.records) this.#put(path, { entries, causalContext });
        this.records += piece.records.length;
        return;
      case 'alive':
        if (this.#before !== null) this.#removeDead(piece.alive, this.#before);
        return;
      case 'end':
        return this.#check(file, piece.end);
    }
  }

  #put(path: Path, row: Row): void {
    const before = this.#engine.read(path);
    this.#engine.restore(path, row);
    this.#sum.change(path, before, row);
    this.#dots += row.entries.length - before.entries.length;
  }

  /** Of the dots of a range that the backup before had seen, all but those that are held have gone since. */
  #removeDead(alive: Alive, { clock }: BackupHeader): void {
    const dead = scopeOf(alive, clock).minus(alive.held);
    while (!dead.isEmpty) {
      for (const { actor, n, path } of this.#engine.walk(dead, 256)) {
        const { entries, causalContext } = this.#engine.read(path);
        this.#put(path, { entries: entries.filter((entry) => entry.n !== n || entry.actor !== actor), causalContext });
      }
    }
  }

  /** Every piece was as it was written; now whether all together is what the store was. */
  #check(file: string, { dots, fingerprint }: BackupEnd): void {
    const isFull = this.#before === null;
    this.#fingerprint = fingerprint;
    if (dots === this.#dots && (!isFull || fingerprint === hex(this.#sum.bytes()))) return;
    const text = `${file} does not add up to the store that it is of: make a full backup, and restore that`;
    throw new HearsayError('BackupBroken', text, { file, dots, found: this.#dots });
  }

  /** Last of all, and in one batch: without these nothing knows what is there. `node`: whose store it is from now on. */
  finish(node: string): Restored {
    const header = this.#header as BackupHeader;
    const { cluster, interests, role, name, createdMs, holding = [], disowned } = header;
    this.#engine.complete(header.clock);
    this.#engine.raiseWatermarks(header.floors);
    this.#engine.closeBatch();
    const removals = new RemovalNotes(this.#engine);
    for (const note of header.removals ?? []) removals.add(decodeNote(Buffer.from(note, 'base64url')));
    // ⚑ backup-true: what the store had, not what these records come to: where a value in an incremental backup is not what was written, verify and the
    // guard notice it here, too.
    this.#store.put('k\0\0', unhex(this.#fingerprint));
    // A leaf speaks for nobody but itself anyway.
    saveIdentity(this.#store, { node, cluster, interests, role, disowned }, role === 'member');
    for (const [i, key] of HOLDING_KEYS.entries())
      if (holding[i]) this.#store.put(key, Buffer.from(holding[i], 'base64url'));
    const of = { node: header.node, name };
    return { node, cluster, role, of, createdMs, dots: this.#dots, fingerprint: this.#fingerprint };
  }
}

function refuseOther(file: string, header: BackupHeader, before: BackupHeader | null): void {
  if (before === null && header.since === null) return;
  if (before !== null && (header.node !== before.node || header.cluster !== before.cluster)) {
    const text = `${file} is a backup of another node than those before it`;
    throw new HearsayError('BackupForeign', text, { file, node: header.node, before: before.node });
  }
  if (before !== null && header.since === before.id) return;
  const text =
    before === null
      ? `${file} is an incremental backup: name the full one first, and those that follow it`
      : `${file} does not follow the backup before it: name a full backup and its incremental ones, oldest first`;
  throw new HearsayError('BackupOrder', text, { file });
}
