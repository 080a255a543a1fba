/**
 * Limits the disk space that a user with a quota can occupy with contents that no key describes.
 *
 * The quota counts descriptions (replica/rules/quota.ts), so a delete makes room at once. But unfinished uploads and
 * deleted files stay on disk until the sweeper frees them. This table has the copies that each user has begun on this
 * member and that are not freed yet. It is in memory, and is empty after a restart.
 */
import { HearsayError } from '../../crdts/error.ts';
import type { Path } from '../../crdts/path.ts';
import type { Grant } from '../cluster/grants.ts';

/** A user's copies may total this many quotas: the files, and two replacements of each. */
const QUOTAS_MAX = 3;
/** The approximate size of a copy's header and paths, without the key. */
const COPY_BYTES = 200;
/** Beyond this, the oldest committed copy is forgotten. */
const COPIES_MAX = 20_000;
/** Unfinished uploads per user. */
export const UNFINISHED_MAX = 1_000;

interface Copy {
  readonly user: string | undefined;
  readonly bytes: number;
  isCommitted: boolean;
}

export class FileAllowance {
  /** Oldest first. */
  readonly #copies = new Map<Path, Copy>();

  /** Call before an upload begins or resumes. Throws `WriteRefused` or `Overloaded`. */
  admit(copy: Path, key: string, size: number, { user, quotaBytes }: Pick<Grant, 'user' | 'quotaBytes'>): void {
    if (quotaBytes === undefined || this.#copies.has(copy)) return;
    const bytes = size + key.length + COPY_BYTES;
    let total = bytes;
    let unfinishedCount = 0;
    let oldest: Path | undefined;
    for (const [path, other] of this.#copies) {
      if (other.isCommitted) oldest ??= path;
      if (other.user !== user) continue;
      total += other.bytes;
      if (!other.isCommitted) unfinishedCount++;
    }
    if (total > QUOTAS_MAX * quotaBytes) {
      const reason = `Deleted files and unfinished uploads are not freed yet, and the quota is ${quotaBytes} bytes. Retry later.`;
      throw new HearsayError('WriteRefused', `The write to ${JSON.stringify(key)} was refused: ${reason}`, {
        key,
        reason,
      });
    }
    const isFull = this.#copies.size >= COPIES_MAX;
    if (unfinishedCount >= UNFINISHED_MAX || (isFull && oldest === undefined))
      throw new HearsayError('Overloaded', 'Too many uploads are unfinished. Retry later.');
    if (isFull) this.#copies.delete(oldest as Path);
    this.#copies.set(copy, { user, bytes, isCommitted: false });
  }

  committed(copy: Path): void {
    const known = this.#copies.get(copy);
    if (known !== undefined) known.isCommitted = true;
  }

  freed(copy: Path): void {
    this.#copies.delete(copy);
  }
}
