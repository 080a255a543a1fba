/**
 * Makes backups readable: restores one into a temporary store beside the files, and opens that read-only, with its
 * clock stopped at the time of the backup. A copy stays for a while after its last use, because a listing takes many
 * requests.
 */
import { statfsSync } from 'node:fs';
import { Engine } from '../../../../crdts/engine/engine.ts';
import { HearsayError, hasCode } from '../../../../crdts/errors/error.ts';
import { StoredSpaces } from '../../../core/spaces/stored.ts';
import type { Snapshot } from '../../../platform/storage/contract.ts';
import { removePath } from '../../../platform/storage/held-files.ts';
import { openLmdb } from '../../../platform/storage/lmdb/lmdb.ts';
import { messageOf } from '../../../platform/storage/refusals.ts';
import { sha256 } from '../../../platform/system/hash.ts';
import { idle, type Timer } from '../../../platform/system/timers.ts';
import type { BackupHeader } from '../../../runtime/backup/format.ts';
import type { KeptBackup } from '../../../runtime/backup/history/contract.ts';
import { coversSpace } from '../../../runtime/backup/history/deletes.ts';
import type { Schedule } from '../../../runtime/backup/history/schedule.ts';
import { reserveOf, type StoredBackup } from '../../../runtime/backup/history/backup-directory.ts';
import { headerIn } from '../../../runtime/backup/reading.ts';
import { restore } from '../../../runtime/backup/restore.ts';
import { ReadOnlyStore } from '../read-only.ts';

/** One space of a backup. */
export interface OpenedBackup {
  readonly backup: KeptBackup;
  readonly store: ReadOnlyStore;
  readonly engine: Engine;
  /** Idempotent. */
  readonly release: () => void;
}

interface Copy {
  readonly backup: KeptBackup;
  readonly header: BackupHeader;
  readonly dir: string;
  readonly store: ReadOnlyStore;
  readonly snapshot: Snapshot;
  userCount: number;
}

/** Each copy is as large as the store. */
const COPIES_MAX = 3;
const IDLE_MS = 60_000;

export class BackupCopies {
  readonly #schedule: Schedule;
  readonly #dir: string;
  readonly #copies = new Map<string, Copy>();
  #timer: Timer | undefined;

  constructor(schedule: Schedule, dir: string) {
    this.#schedule = schedule;
    this.#dir = dir;
  }

  async open(id: string, space: string | undefined): Promise<OpenedBackup> {
    const use = (copy: Copy): Copy => {
      copy.userCount++;
      return copy;
    };
    const known = this.#copies.get(id);
    const copy = known
      ? use(known)
      : await this.#schedule.inTurn(async (signal) => use(this.#copies.get(id) ?? (await this.#make(id, signal))));
    let isReleased = false;
    const release = (): void => {
      if (isReleased) return;
      isReleased = true;
      copy.userCount--;
      clearTimeout(this.#timer);
      // What cannot be removed now is removed at the next start.
      this.#timer = idle(setTimeout(() => void this.#schedule.inTurn(() => this.drop()).catch(() => {}), IDLE_MS));
    };
    try {
      return { backup: copy.backup, ...(await spaceIn(copy, space)), release };
    } catch (error) {
      release();
      throw error;
    }
  }

  /** Removes the copies that nobody uses, or all of them. */
  async drop(isClosing = false): Promise<void> {
    if (isClosing) clearTimeout(this.#timer);
    for (const [id, { userCount, snapshot, store, dir }] of this.#copies) {
      if (userCount > 0 && !isClosing) continue;
      this.#copies.delete(id);
      snapshot.close();
      await store.close();
      await removePath(dir);
    }
  }

  async #make(id: string, signal: AbortSignal): Promise<Copy> {
    const { directory } = this.#schedule;
    const isIt = ({ backup }: StoredBackup): boolean => backup.id === id;
    const chain = directory.chains.find((each) => each.some(isIt)) ?? [];
    const files = chain.slice(0, chain.findIndex(isIt) + 1);
    const last = files.at(-1);
    if (last === undefined)
      throw new HearsayError('NotFound', 'This member has no such backup. See: hearsay backups list', { backup: id });
    await this.drop();
    if (this.#copies.size >= COPIES_MAX)
      throw new HearsayError('Overloaded', `${COPIES_MAX} other backups are being read. Try again later.`);
    await this.#schedule.requireDisk();
    const dir = directory.scratch('reading');
    try {
      await this.#restore(dir, files, signal);
      const header = await headerIn(last.path);
      const storage = await openLmdb({ dir, readOnly: true });
      const store = new ReadOnlyStore(last.backup.file, storage, undefined, () => last.backup.createdMs);
      const copy = { backup: last.backup, header, dir, store, snapshot: storage.snapshot(), userCount: 0 };
      this.#copies.set(id, copy);
      return copy;
    } catch (error) {
      await removePath(dir);
      const broken = files.find(({ path }) => hasCode(error, ['BackupBroken']) && factOf(error) === path);
      if (broken !== undefined) directory.markBroken(broken);
      if (hasCode(error, ['StorageFull'])) throw this.#noRoom();
      if (hasCode(error, ['BackupBroken', 'StorageClosed'])) throw error;
      throw new HearsayError('BackupFailed', `Cannot read ${last.backup.file} (${messageOf(error)}).`, {}, error);
    }
  }

  /** A copy may take half of the space that backups leave free. Otherwise a full backup directory could not be read. */
  async #restore(dir: string, files: readonly StoredBackup[], closing: AbortSignal): Promise<void> {
    const full = new AbortController();
    const onProgress = (): void => {
      const { bavail, blocks, bsize } = statfsSync(this.#dir);
      if (bavail * bsize < reserveOf(blocks * bsize) / 2) full.abort(this.#noRoom());
    };
    const signal = AbortSignal.any([closing, full.signal]);
    await restore({ dir, files: files.map(({ path }) => path), onProgress, signal });
  }

  #noRoom(): HearsayError {
    const text = `The disk of ${this.#dir} is too full to unpack a backup. Free up space, or use "hearsay restore".`;
    return new HearsayError('StorageFull', text, { dir: this.#dir });
  }
}

const factOf = (error: unknown): unknown => (error as HearsayError).facts['file'];

async function spaceIn(
  { backup, header, store, snapshot }: Copy,
  space: string | undefined,
): Promise<Pick<OpenedBackup, 'store' | 'engine'>> {
  if (space === undefined) return { store, engine: new Engine(snapshot) };
  const spaces = new StoredSpaces(snapshot, sha256);
  const row = spaces.rows.get(space);
  if (row !== undefined && coversSpace(header, space))
    return { store: await store.space(space), engine: new Engine(spaces.copy(row.copy)) };
  const text = `${backup.file} lacks the space ${JSON.stringify(space)}. It did not exist then, or other members held it.`;
  throw new HearsayError('BackupLacksSpace', text, { space });
}
