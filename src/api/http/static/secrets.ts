/**
 * Recognises the files that a served directory must not hand out: those of a store, and keys, tokens and backups.
 *
 * It goes by what is on the disk, not by this node's options. So it also finds the store of another node, a backup that
 * was taken by hand, and a copy of a key under any name.
 *
 * Known limit: it does not look into archives, and does not know the secrets of other programs, except PEM keys.
 */
import { existsSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { DATA_FILE } from '../../../platform/storage/lmdb/directory.ts';

/** Enough for a chain of certificates before a private key. */
const HEAD_BYTES = 32_768;

/** The start of a cluster key, a token or a backup. */
const OWN_FORMAT = /^\W*h[kt]1_[\w-]{20}|^hearsay backup \d/;
const PRIVATE_KEY = /^-----BEGIN [A-Z ]*PRIVATE KEY-----\r?$/m;
/** Code and documentation may quote a private key as an example. */
const CODE = /\.(html?|m?js)$/;

/** Both paths are real ones, and `path` is `root` or inside it. */
export function isInStore(root: string, path: string): boolean {
  return existsSync(join(path, DATA_FILE)) || (path.length > root.length && isInStore(root, dirname(path)));
}

/** `file` must be a regular file. Rejects if it cannot be read. */
export async function holdsSecret(file: string): Promise<boolean> {
  await using handle = await open(file);
  const { buffer, bytesRead } = await handle.read(Buffer.allocUnsafe(HEAD_BYTES), 0, HEAD_BYTES, 0);
  // PowerShell writes text as UTF-16, in which every second byte of such a file is zero.
  const head = buffer.toString('latin1', 0, bytesRead).replaceAll('\0', '');
  return OWN_FORMAT.test(head) || (!CODE.test(file) && PRIVATE_KEY.test(head));
}
