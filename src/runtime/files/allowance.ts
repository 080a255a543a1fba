/**
 * Limits the disk space that a user with a quota can occupy with contents that no key describes.
 *
 * The quota counts descriptions (replica/rules/validation/quota.ts), so a delete makes room at once. But unfinished uploads and
 * deleted files stay on disk until the sweeper frees them. This table has the blobs that each user has begun on this
 * member and that are not freed yet. It is in memory, and is empty after a restart. Like the quota, the limit applies
 * to each space separately.
 *
 * src/core/protocol/files.ts defines a file's *description* and *contents*, and src/runtime/files/records.ts the states
 * of a blob.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import { type Claim, FairShare } from '../../core/cluster/fair-share.ts';
import type { Grant } from '../../core/cluster/grants.ts';

/** A user's blobs may total this many quotas: the files, and two replacements of each. */
const QUOTAS_MAX = 3;
/** The approximate size of a blob's header and paths, without the key. */
const BLOB_BYTES = 200;
/** The limit on unfinished uploads, which users share. When the table has this many, it forgets a committed blob. */
export const BLOBS_MAX = 20_000;

interface CountedBlob {
  readonly space: string;
  /** The space and the user. */
  readonly account: string;
  readonly bytes: number;
  /** Held while the upload is unfinished. */
  readonly claim: Claim;
}

const accountOf = (space: string, user: string): string => `${space}\0${user}`;

export class FileAllowance {
  /** Whether this member still stores a space. */
  isStored: (space: string) => boolean = () => true;
  readonly #blobs = new Map<Path, CountedBlob>();
  /** Oldest first. */
  readonly #committed = new Set<Path>();
  readonly #bytesByAccount = new Map<string, number>();
  /** The blobs that `#forgetMoved` has yet to check. */
  #unchecked = this.#blobs.entries();
  readonly #unfinished = new FairShare(BLOBS_MAX);

  /** Call before an upload begins or resumes. `space` is empty for the default space. Throws `WriteRefused` or `Overloaded`. */
  admit(
    blob: Path,
    key: string,
    size: number,
    { user = '', quotaBytes }: Pick<Grant, 'user' | 'quotaBytes'>,
    space = '',
  ): void {
    if (quotaBytes === undefined || this.#blobs.has(blob)) return;
    this.#forgetMoved();
    const account = accountOf(space, user);
    const bytes = size + key.length + BLOB_BYTES;
    const total = (this.#bytesByAccount.get(account) ?? 0) + bytes;
    if (total > QUOTAS_MAX * quotaBytes) {
      const reason = `Deleted files and unfinished uploads are not freed yet, and the quota is ${quotaBytes} bytes. Retry later.`;
      throw new HearsayError('WriteRefused', `The write to ${JSON.stringify(key)} was refused: ${reason}`, {
        key,
        reason,
      });
    }
    const claim = this.#unfinished.claim(user);
    if (!claim.take()) throw new HearsayError('Overloaded', 'Too many uploads are unfinished. Retry later.');
    this.#blobs.set(blob, { space, account, bytes, claim });
    this.#bytesByAccount.set(account, total);
    const [oldest] = this.#committed;
    if (this.#blobs.size > BLOBS_MAX && oldest !== undefined) this.freed(oldest);
  }

  /** Nothing reports the blobs of a space that has moved or was deleted, so each new blob checks two older ones. */
  #forgetMoved(): void {
    for (let count = 0; count < 2; count++) {
      const { value } = this.#unchecked.next();
      if (value === undefined) this.#unchecked = this.#blobs.entries();
      else if (!this.isStored(value[1].space)) this.freed(value[0]);
    }
  }

  /** The committed blobs of a user in a space, oldest first. */
  committedOf({ user = '' }: Pick<Grant, 'user'>, space: string): Path[] {
    const account = accountOf(space, user);
    return [...this.#committed].filter((blob) => this.#blobs.get(blob)?.account === account);
  }

  committed(blob: Path): void {
    const known = this.#blobs.get(blob);
    if (known === undefined) return;
    known.claim.release();
    this.#committed.add(blob);
  }

  freed(blob: Path): void {
    const known = this.#blobs.get(blob);
    if (known === undefined) return;
    known.claim.release();
    this.#blobs.delete(blob);
    this.#committed.delete(blob);
    const total = (this.#bytesByAccount.get(known.account) ?? 0) - known.bytes;
    if (total > 0) this.#bytesByAccount.set(known.account, total);
    else this.#bytesByAccount.delete(known.account);
  }
}
