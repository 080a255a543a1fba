/**
 * Limits the disk space that a user with a quota can occupy with contents that no key describes.
 *
 * The quota counts descriptions (replica/rules/quota.ts), so a delete makes room at once. But unfinished uploads and
 * deleted files stay on disk until the sweeper frees them. This table has the copies that each user has begun on this
 * member and that are not freed yet. It is in memory, and is empty after a restart.
 */
import { HearsayError } from '../../../crdts/error.ts';
import type { Path } from '../../../crdts/path.ts';
import { type Claim, FairShare } from '../../core/cluster/fair-share.ts';
import type { Grant } from '../../core/cluster/grants.ts';

/** A user's copies may total this many quotas: the files, and two replacements of each. */
const QUOTAS_MAX = 3;
/** The approximate size of a copy's header and paths, without the key. */
const COPY_BYTES = 200;
/** The limit on unfinished uploads, which users share. When the table has this many, it forgets a committed copy. */
export const COPIES_MAX = 20_000;

interface Copy {
  readonly user: string;
  readonly bytes: number;
  /** Held while the upload is unfinished. */
  readonly claim: Claim;
}

export class FileAllowance {
  readonly #copies = new Map<Path, Copy>();
  /** Oldest first. */
  readonly #committed = new Set<Path>();
  readonly #bytesByUser = new Map<string, number>();
  readonly #unfinished = new FairShare(COPIES_MAX);

  /** Call before an upload begins or resumes. Throws `WriteRefused` or `Overloaded`. */
  admit(copy: Path, key: string, size: number, { user = '', quotaBytes }: Pick<Grant, 'user' | 'quotaBytes'>): void {
    if (quotaBytes === undefined || this.#copies.has(copy)) return;
    const bytes = size + key.length + COPY_BYTES;
    const total = (this.#bytesByUser.get(user) ?? 0) + bytes;
    if (total > QUOTAS_MAX * quotaBytes) {
      const reason = `Deleted files and unfinished uploads are not freed yet, and the quota is ${quotaBytes} bytes. Retry later.`;
      throw new HearsayError('WriteRefused', `The write to ${JSON.stringify(key)} was refused: ${reason}`, {
        key,
        reason,
      });
    }
    const claim = this.#unfinished.claim(user);
    if (!claim.take()) throw new HearsayError('Overloaded', 'Too many uploads are unfinished. Retry later.');
    this.#copies.set(copy, { user, bytes, claim });
    this.#bytesByUser.set(user, total);
    const [oldest] = this.#committed;
    if (this.#copies.size > COPIES_MAX && oldest !== undefined) this.freed(oldest);
  }

  /** The committed copies of a user, oldest first. */
  committedOf({ user = '' }: Pick<Grant, 'user'>): Path[] {
    return [...this.#committed].filter((copy) => this.#copies.get(copy)?.user === user);
  }

  committed(copy: Path): void {
    const known = this.#copies.get(copy);
    if (known === undefined) return;
    known.claim.release();
    this.#committed.add(copy);
  }

  freed(copy: Path): void {
    const known = this.#copies.get(copy);
    if (known === undefined) return;
    known.claim.release();
    this.#copies.delete(copy);
    this.#committed.delete(copy);
    const total = (this.#bytesByUser.get(known.user) ?? 0) - known.bytes;
    if (total > 0) this.#bytesByUser.set(known.user, total);
    else this.#bytesByUser.delete(known.user);
  }
}
