/**
 * The files in which a member keeps its cluster keys once they have changed. Only their owner can read them, and they are
 * outside the store, so no backup has them.
 *
 *     cluster.keyring    the ring (core/cluster/key-rotation.ts), and the ids of the keys that it has dropped
 *     cluster.key        a copy of the current key, kept up to date if the file exists
 *     cluster.supplied   a key from the operator, which the member takes in place of all others
 *
 * The ring applies if the member is started with a key that it holds or has dropped. An option or variable that still has
 * the first key therefore cannot bring that key back. Any other key is the operator's choice, and is used alone.
 */
import { existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Ring } from '../../core/cluster/key-rotation.ts';
import { syncDirectoryNow } from '../storage/fsync.ts';
import { loadKeyFile, readPrivately, saveKey, savePrivately } from './key-file.ts';
import { type ClusterKey, parseKey } from './key.ts';

/** The first id and the latest ones are kept. Each takes 19 bytes. */
const DROPPED_MAX = 1_000;
const FILE_BYTES_MAX = 32 * 1_024;

export interface SavedRing {
  readonly ring: Ring;
  /** The keys of `ring`, by id. */
  readonly secrets: ReadonlyMap<string, ClusterKey>;
  readonly dropped: readonly string[];
  /** When the current key became current, as wall-clock time. */
  readonly sinceMs: number;
}

/** The JSON in `cluster.keyring`. These field names are stored, including the two from `SavedRing`. */
interface Stored extends Pick<SavedRing, 'dropped' | 'sinceMs'> {
  readonly version: 1;
  readonly current: string;
  readonly keys: readonly { readonly key: string; readonly rank: number }[];
}

const ringFileOf = (dir: string): string => join(dir, 'cluster.keyring');
const suppliedFileOf = (dir: string): string => join(dir, 'cluster.supplied');

export const isKnown = ({ secrets, dropped }: SavedRing, { id }: ClusterKey): boolean =>
  secrets.has(id) || dropped.includes(id);

export const currentOf = ({ ring, secrets }: SavedRing): ClusterKey => secrets.get(ring.current) as ClusterKey;

export const withDropped = (dropped: readonly string[], more: readonly string[]): string[] => {
  const all = [...dropped, ...more];
  return all.toSpliced(1, all.length - DROPPED_MAX);
};

/**
 * Returns the key that the member in `dir` uses when it is started with `key`: its successor after `hearsay key rotate`
 * or `hearsay key replace`, and otherwise `key` itself. Throws `KeyFileUnreadable` and `KeyFileExposed`.
 */
export function keyInUse(dir: string, key: ClusterKey): ClusterKey {
  const saved = loadRing(dir, key);
  return saved === undefined ? key : currentOf(saved);
}

/** Returns undefined unless there is a ring that applies to `given`. Throws `KeyFileUnreadable` and `KeyFileExposed`. */
export function loadRing(dir: string, given: ClusterKey): SavedRing | undefined {
  const file = ringFileOf(dir);
  if (!existsSync(file)) return undefined;
  const saved = parseRing(readPrivately(file, FILE_BYTES_MAX));
  if (saved !== undefined) return isKnown(saved, given) ? saved : undefined;
  const text = `Cannot read the keys from ${file}: it is corrupt or from a later release. Remove it, and start with the key that "hearsay invite" prints on another member.`;
  throw new HearsayError('KeyFileUnreadable', text, { file });
}

/** It drops the parser's error, which would quote the text. */
function parseRing(text: string): SavedRing | undefined {
  try {
    const { version, current, keys, dropped, sinceMs } = JSON.parse(text) as Stored;
    const parsed = keys.map(({ key, rank }) => ({ key: parseKey(key), rank }));
    const secrets = new Map(parsed.map(({ key }) => [key.id, key]));
    const areNumbers = [sinceMs, ...parsed.map(({ rank }) => rank)].every(Number.isSafeInteger);
    if (version !== 1 || !secrets.has(current) || !Array.isArray(dropped) || !areNumbers) return undefined;
    return {
      ring: { current, keys: parsed.map(({ key, rank }) => ({ id: key.id, rank })) },
      secrets,
      dropped,
      sinceMs,
    };
  } catch {
    return undefined;
  }
}

/** The write is atomic and durable. Throws `KeyFileNotWritable`. */
export function saveRing(dir: string, { ring, secrets, dropped, sinceMs }: SavedRing): void {
  const keys = ring.keys.map(({ id, rank }) => ({ key: (secrets.get(id) as ClusterKey).text(), rank }));
  const stored: Stored = { version: 1, current: ring.current, keys, dropped, sinceMs };
  savePrivately(ringFileOf(dir), JSON.stringify(stored), true);
}

/** Updates `cluster.key` if it holds another key of this ring. Throws the errors of key files. */
export function copyCurrentKey(dir: string, saved: SavedRing): void {
  const file = join(dir, 'cluster.key');
  if (!existsSync(file)) return;
  const copy = loadKeyFile(file);
  if (copy.id !== saved.ring.current && isKnown(saved, copy)) saveKey(file, currentOf(saved), { replace: true });
}

/** Throws the errors of key files. */
export const loadSuppliedKey = (dir: string): ClusterKey | undefined =>
  existsSync(suppliedFileOf(dir)) ? loadKeyFile(suppliedFileOf(dir)) : undefined;

export function removeSuppliedKey(dir: string): void {
  rmSync(suppliedFileOf(dir), { force: true });
  syncDirectoryNow(dir);
}
