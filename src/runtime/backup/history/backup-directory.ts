/**
 * The files of one member in a directory of backups. A *chain* is a full backup and the incremental ones after it.
 *
 *     hearsay-3f2a91ab-000041-20300101T120000Z-5d1c09c4.full.backup      node, sequence number, time, backup id
 *     hearsay-3f2a91ab-000042-20300101T130000Z-7a31e2f0.incremental.backup
 *
 * The files are the only state. A backup gets its name after it was synced and read back, so a kill leaves only a
 * `.part` file. The order is that of the sequence numbers, which a changed wall clock cannot disturb.
 *
 * Invariants: a backup is deleted only if its name and its header agree that this node wrote it. The newest chain is
 * never deleted. A chain is deleted from its end, so what remains can be restored.
 */
import { randomBytes } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { mkdir, open, readdir, stat, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import { HearsayError, hasCode } from '../../../../crdts/errors/error.ts';
import { syncDirectory } from '../../../platform/storage/fsync.ts';
import { removePath, renamePath } from '../../../platform/storage/held-files.ts';
import type { Logger } from '../../node/logger.ts';
import type { BackupsConfig } from '../../options/backups.ts';
import { type BackupPiece, readBackup, SCHEDULED_NAME } from '../format.ts';
import { headerIn } from '../reading.ts';
import type { KeptBackup } from './contract.ts';
import type { BackupDisk } from './disk.ts';
import { retained } from './retention.ts';

export interface StoredBackup {
  readonly backup: KeptBackup;
  readonly path: string;
  readonly number: number;
  readonly since: string | null;
  /** Changes with the file. */
  readonly stamp: string;
  /** `unread` until this process has verified all checksums. */
  state: 'unread' | 'good' | 'broken';
}

export type Chain = readonly StoredBackup[];

const SCRATCH = /^\.?hearsay-([0-9a-f]{8})-[0-9a-f]{16}\.(?:part|reading(?:\.restoring-[0-9a-f]{8})?)$/;

/** Backups leave a tenth of the disk free, or this much if that is less. */
const RESERVE_BYTES_MAX = 5e9;
/** Free space is checked again after this many bytes. */
const CHECK_BYTES = 2 ** 20;

export const reserveOf = (totalBytes: number): number => Math.min(totalBytes / 10, RESERVE_BYTES_MAX);

export const bytesOf = (files: Chain): number => files.reduce((sum, { backup }) => sum + backup.bytes, 0);

export const piecesIn = (path: string): AsyncGenerator<BackupPiece> =>
  readBackup(createReadStream(path, { highWaterMark: 64 * 1024 }), path);

/** Its methods must not run concurrently. */
export class BackupDirectory {
  /** What can be restored, oldest first, as of the last `scan` that could read the directory. */
  chains: readonly Chain[] = [];
  readonly #config: BackupsConfig;
  readonly #disk: BackupDisk;
  readonly #node: () => string;
  readonly #logger: Logger;
  /** All own files in order, also those that are corrupt or lack their predecessor. */
  #files: StoredBackup[] = [];
  #lastNumber = 0;
  #isSwept = false;

  constructor(config: BackupsConfig, disk: BackupDisk, node: () => string, logger: Logger) {
    this.#config = config;
    this.#disk = disk;
    this.#node = node;
    this.#logger = logger;
  }

  /** Returns a new path for temporary data. After a kill, the first `scan` removes it. */
  scratch(kind: 'part' | 'reading'): string {
    return join(this.#config.dir, `hearsay-${this.#node().slice(0, 8)}-${randomBytes(8).toString('hex')}.${kind}`);
  }

  /** Runs when the directory is first readable, which may be long after the start. No temporary data is in use yet. */
  async #sweep(): Promise<void> {
    const names = await this.#names();
    // A file that cannot be removed must not stop later backups.
    this.#isSwept = true;
    for (const name of names)
      if (SCRATCH.exec(name)?.[1] === this.#node().slice(0, 8)) await removePath(join(this.#config.dir, name));
  }

  async #names(): Promise<string[]> {
    await this.#disk.check();
    return readdir(this.#config.dir).catch((error: unknown) => {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
      throw error;
    });
  }

  /** Reads the directory again, because an operator may have removed files or swapped the disk. */
  async scan(): Promise<void> {
    if (!this.#isSwept) await this.#sweep();
    const known = new Map(this.#files.map((file) => [file.path, file]));
    const files: StoredBackup[] = [];
    for (const name of await this.#names()) {
      const [, node, number, id = ''] = SCHEDULED_NAME.exec(name) ?? [];
      if (node !== this.#node().slice(0, 8)) continue;
      this.#lastNumber = Math.max(this.#lastNumber, Number(number));
      const file = await this.#describe(name, Number(number), id, known).catch(() => undefined);
      if (file !== undefined) files.push(file);
    }
    this.#keep(files.sort((a, b) => a.number - b.number));
  }

  async #describe(
    file: string,
    number: number,
    id: string,
    known: Map<string, StoredBackup>,
  ): Promise<StoredBackup | undefined> {
    const path = join(this.#config.dir, file);
    const { size: bytes, mtimeMs } = await stat(path);
    const stamp = `${bytes} ${mtimeMs}`;
    if (known.get(path)?.stamp === stamp) return known.get(path);
    const header = await headerIn(path);
    if (header.node !== this.#node() || !header.id.startsWith(id)) return undefined;
    const { name: member, createdMs, since, unheard } = header;
    const backup = {
      id: header.id,
      file,
      member,
      createdMs,
      bytes,
      isIncremental: since !== null,
      ...(unheard && { unheard }),
    };
    return { backup, path, number, since, stamp, state: 'unread' };
  }

  #keep(files: StoredBackup[]): void {
    const chains: StoredBackup[][] = [];
    for (const file of files.filter(({ state }) => state !== 'broken')) {
      if (file.since === null) chains.push([file]);
      else if (chains.at(-1)?.at(-1)?.backup.id === file.since) chains.at(-1)?.push(file);
    }
    this.#files = files;
    this.chains = chains;
  }

  /** Takes a corrupt file, and the backups that need it, out of the chains. */
  markBroken(file: StoredBackup): void {
    this.#logger.warn({ file: file.path }, 'a backup is corrupt');
    file.state = 'broken';
    this.#keep(this.#files);
  }

  /** Verifies the newest chain, until it is one without a corrupt file. */
  async verifyNewest(signal: AbortSignal): Promise<void> {
    for (;;) {
      const file = this.chains.at(-1)?.find(({ state }) => state === 'unread');
      if (file === undefined) return;
      try {
        await readThrough(file.path, signal);
        file.state = 'good';
      } catch (error) {
        if (!hasCode(error, ['BackupBroken'])) throw error;
        this.markBroken(file);
      }
    }
  }

  /** Stores a backup. Throws `StorageFull`, and the errors of the source and the file system. No file is left then. */
  async add(chunks: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<StoredBackup> {
    const { dir } = this.#config;
    await this.#disk.check();
    await mkdir(dir, { recursive: true, mode: 0o700 });
    const part = this.scratch('part');
    try {
      await this.#write(part, chunks);
      await readThrough(part, signal);
      const { id, createdMs, since } = await headerIn(part);
      const time = new Date(createdMs).toISOString().replace(/[-:]|\.\d+/g, '');
      const number = String(this.#lastNumber + 1).padStart(6, '0');
      const kind = since === null ? 'full' : 'incremental';
      const path = join(dir, `hearsay-${this.#node().slice(0, 8)}-${number}-${time}-${id.slice(0, 8)}.${kind}.backup`);
      await renamePath(part, path);
      await syncDirectory(dir);
      await this.scan();
      const added = this.chains.at(-1)?.at(-1);
      if (added?.path !== path) throw new Error('it or an earlier backup has disappeared');
      added.state = 'good';
      return added;
    } finally {
      await removePath(part);
    }
  }

  async #write(path: string, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    await using handle = await open(path, 'wx', 0o600);
    let [written, allowed] = [0, 0];
    for await (const chunk of chunks) {
      if (written + chunk.length > allowed)
        allowed = written + Math.min(await this.#makeRoom(written, chunk.length), chunk.length + CHECK_BYTES);
      await handle.writeFile(chunk);
      written += chunk.length;
    }
    await handle.sync();
  }

  /** Deletes old chains until `more` bytes fit, but none if that cannot help. Returns the bytes that fit. */
  async #makeRoom(written: number, more: number): Promise<number> {
    const { dir, bytesMax } = this.#config;
    const { bavail, blocks, bsize } = await statfs(dir);
    const onDisk = bavail * bsize - reserveOf(blocks * bsize);
    const inLimit = (bytesMax ?? (blocks * bsize) / 4) - bytesOf(this.#files) - written;
    let room = Math.min(onDisk, inLimit);
    if (room + bytesOf(this.#before(this.chains.at(-1))) < more) {
      const text =
        onDisk < inLimit
          ? `The disk of ${dir} is too full for another backup. Free up space, or choose another disk.`
          : `Another backup would exceed the size limit of ${dir}. Raise --backup-size (backups.bytesMax).`;
      throw new HearsayError('StorageFull', text, { dir });
    }
    while (room < more) {
      const oldest = this.chains.map((chain) => this.#before(chain)).find((files) => files.length > 0) ?? [];
      this.#logger.warn({ count: oldest.length }, 'deleting the oldest backups early, for lack of space');
      await this.#delete(oldest);
      room += bytesOf(oldest);
    }
    return room;
  }

  /** Deletes the backups that retention.ts does not keep. Corrupt files go with the first expired chain after them. */
  async prune(): Promise<void> {
    const kept = retained(this.chains, this.#config);
    const staying = new Set(kept);
    const surplus = this.chains.flat().filter((file) => !staying.has(file));
    if (surplus.length === 0) return;
    await this.#delete(surplus);
    await this.#delete(this.#before(kept));
  }

  #before(chain: Chain | undefined): StoredBackup[] {
    return this.#files.filter(({ number }) => number < (chain?.[0]?.number ?? 0));
  }

  async #delete(files: Chain): Promise<void> {
    for (const file of files.toReversed()) {
      await removePath(file.path);
      this.#keep(this.#files.filter((each) => each !== file));
    }
  }
}

async function readThrough(path: string, signal: AbortSignal): Promise<void> {
  for await (const _ of piecesIn(path)) signal.throwIfAborted();
}
