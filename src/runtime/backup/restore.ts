/**
 * Creates a new data directory from a full backup and the incremental backups that follow it.
 *
 * The store is built in a temporary directory (target.ts). The pieces of a backup (format.ts) are read, verified and committed
 * one at a time, so memory use does not grow with the backup.
 *
 * ⚑ restored-self: the restored node belongs to the same cluster but has a new id, because the original may still be
 * running and two nodes with one id would conflict. The option `keepId` keeps the old id, to replace a node whose
 * machine is gone. In both cases the node's next write uses a new actor, so no dot is reused.
 *
 * A backup may hold values that the cluster has deleted since, and whose tombstones are already dropped. A restored
 * member therefore starts as *returning* (src/core/replica/members/joining.ts): it pulls from its peers before it sends anything.
 *
 * Restored spaces are guest copies (spaces-restore.ts).
 */
import type { UnheardMember } from '../../core/replica/members/freshness.ts';
import { hex } from '../../core/protocol/terms.ts';
import { randomBytes } from 'node:crypto';
import { stat } from 'node:fs/promises';
import { basename } from 'node:path';
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { OrderedStore } from '../../../crdts/ordered/store.ts';
import { callListener } from '../../platform/system/listeners.ts';
import { unpackView } from './agreement-view.ts';
import {
  type BackupHeader,
  type BackupPiece,
  type BackupSpaces,
  encodeSince,
  type HeaderSpaces,
  HOLDING_KEYS,
  isSameScope,
  readBackup,
  SCHEDULED_NAME,
} from './format.ts';
import { finishLmdb } from '../../platform/storage/lmdb/data-file.ts';
import { openLmdb } from '../../platform/storage/lmdb/lmdb.ts';
import { sha256 } from '../../platform/system/hash.ts';
import { LEAF_SPACE_KEY, saveIdentity } from '../../core/cluster/identity.ts';
import { chunksOf, headerIn, unreadable } from './reading.ts';
import { Refill } from './refill.ts';
import type { SpacesBuilding } from './spaces-restore.ts';
import { buildInside, checkTarget } from './target.ts';

export interface RestoreOptions {
  /** The directory for the new store. It must be empty or not exist. It may be a mount point or a link, and keeps its owner and mode. */
  readonly dir: string;
  /**
   * A full backup, followed by its incremental backups, oldest first. For a directory of scheduled backups, or all of its
   * files, the newest chain is restored.
   */
  readonly files: readonly string[];
  /**
   * Keeps the id of the node that was backed up. That node must never run again. By default, the result is a new node
   * of the same cluster.
   */
  readonly keepId?: boolean | undefined;
  /**
   * `[i, n]` restores the default space and only the i-th of n shares of the spaces, counted from 1. Restore each share
   * on its own machine. Default: all spaces.
   */
  readonly part?: readonly [i: number, n: number] | undefined;
  /** Called as the files are read. */
  readonly onProgress?: ((progress: RestoreProgress) => void) | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface RestoreProgress {
  readonly file: string;
  /** The counts cover all files. */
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
  /** When the last backup was made. */
  readonly createdMs: number;
  /** The members whose writes it may lack, each with the time up to which it has them. Absent if none is known. */
  readonly unheard?: readonly UnheardMember[];
  /** The number of events in the store. */
  readonly dots: number;
  readonly fingerprint: string;
  /** Whether the node had a cluster key, which no backup contains. Absent if the backup does not tell. */
  readonly hasKey?: boolean;
  /** Set if the store has a view of the agreement table. It has no vote. */
  readonly hasAgreementView?: true;
  /** Set for a leaf that holds a named space. Open it with that option. */
  readonly space?: string;
  /** See `BackupInfo`. */
  readonly spacesLeftOut?: number;
  /**
   * Set for a member whose backup has spaces. They can be used once the node has joined a cluster with spaces, or once spaces are
   * enabled again.
   */
  readonly spaces?: RestoredSpaces;
}

export interface RestoredSpaces extends BackupSpaces {
  /** The numbers of restored spaces, and of names that stay deleted. */
  readonly count: number;
  readonly deleted: number;
}

/** What the header of a backup says. */
export interface BackupInfo {
  /** The node that made it. */
  readonly of: { readonly node: string; readonly name: string };
  readonly createdMs: number;
  readonly isIncremental: boolean;
  /** The members whose writes it may lack, each with the time up to which it has them. Absent if none is known. */
  readonly unheard?: readonly UnheardMember[];
  /** Absent if the store had no spaces. */
  readonly spaces?: BackupSpaces;
  /** Set for a leaf that had this many named spaces. Each needs its own backup. */
  readonly spacesLeftOut?: number;
}

/** The most shares: one slot each. */
const PARTS_MAX = 1_024;
/** The pieces of spaces are small, so they share a commit up to these limits. */
const COMMIT_PIECES = 256;
const COMMIT_BYTES = 128 * 1024;

/**
 * Restores a store from backup files. After an error, no partial store is left. Throws:
 *   - `InvalidOption` if `part` is invalid or the backup has no spaces to share, or if `keepId` cannot be used
 *   - `DirectoryInUse` if `dir` is not empty, and `StorageLocked` while another restore fills it
 *   - `BackupForeign` if a file is not a backup, or is a backup of a different node
 *   - `BackupOrder` if the first file is not a full backup, or a file does not follow the previous one
 *   - `DirectoryNotWritable`, `FileUnreadable`, `FormatTooNew`, `BackupBroken`, `StorageFull` or `StorageFailed`
 *   - the signal's reason if it is aborted
 */
export async function restore(options: RestoreOptions): Promise<Restored> {
  const { dir, files } = options;
  if (files.length === 0)
    throw new HearsayError('InvalidOption', 'The option files must list at least one full backup.', {
      option: 'files',
    });
  checkPart(options);
  await checkTarget(dir);
  const chain = (await isCollection(files)) ? await newestChainIn(options) : files;
  return buildInside(dir, (storeDir) => buildStore(storeDir, { ...options, files: chain }));
}

/** Whether these are directories, or files of `--backups` with more than one chain. Any other list must be one chain. */
async function isCollection(files: readonly string[]): Promise<boolean> {
  for (const file of files) if ((await stat(file).catch(() => undefined))?.isDirectory() === true) return true;
  const names = files.map((file) => basename(file));
  return names.every((name) => SCHEDULED_NAME.test(name)) && names.filter((name) => name.includes('.full.')).length > 1;
}

async function newestChainIn({ files, keepId, signal }: RestoreOptions): Promise<readonly string[]> {
  const { catalogOf, unknownToNewest } = await import('./catalog.ts');
  const { chains, damaged } = await catalogOf(files, { signal });
  const chain = chains[0].files;
  if (keepId === true && chains.some(({ header }) => header.node !== chains[0].header.node))
    throw invalid('keepId', 'These are backups of several members. Pass only the files of the one whose id to keep.');
  // Either a replaced machine was turned on again, or the other member was only a trial. The files cannot tell.
  const { node } = chains[0].header;
  const other = chains.find(({ members }) => members.some((each) => each.node === node && each.status === 'removed'));
  if (other !== undefined && other !== chains[0]) {
    const text = `${chain.at(-1)} is the newest backup, but ${other.files.at(-1)} lists its member as removed. Pass only the files of one of them.`;
    throw invalid('files', text);
  }
  const [lost] = unknownToNewest(chains);
  if (lost !== undefined) {
    const text = `${chain.at(-1)} is the newest backup, but its member never had the data of ${lost.files.at(-1)}. Pass only the files of one of them, such as hearsay-${lost.header.node.slice(0, 8)}-*.`;
    throw invalid('files', text);
  }
  if (damaged[0] === undefined) return chain;
  const range = chain.length === 1 ? chain[0] : `the files from ${chain[0]} to ${chain.at(-1)}`;
  const text = `${damaged[0].reason} To restore the newest good state, of ${new Date(chains[0].header.createdMs).toISOString()}, pass ${range}.`;
  throw new HearsayError('BackupBroken', text, { file: damaged[0].file, files: chain });
}

const invalid = (option: string, text: string): HearsayError => new HearsayError('InvalidOption', text, { option });

function checkPart({ part, keepId }: RestoreOptions): void {
  if (part === undefined) return;
  const [i = 0, n = 0] = Array.isArray(part) && part.length === 2 && part.every(Number.isInteger) ? part : [];
  if (i < 1 || i > n || n > PARTS_MAX)
    throw invalid('part', `The option part must be two integers i and n, with 1 ≤ i ≤ n ≤ ${PARTS_MAX}.`);
  if (keepId === true) throw invalid('keepId', 'The option keepId cannot be used with part. Each part is a new node.');
}

/**
 * Returns the value for `BackupOptions.since` that continues from the backup in `file`. It checks only the header and
 * the end marker. Throws the same errors as `restore`.
 */
export async function backupSince(file: string): Promise<string> {
  return encodeSince(await headerIn(file));
}

/** Describes the backup in `file`. It checks and throws like `backupSince`. */
export async function backupInfo(file: string): Promise<BackupInfo> {
  const { node, name, createdMs, since, spaces, spacesLeftOut, unheard } = await headerIn(file);
  return {
    of: { node, name },
    createdMs,
    isIncremental: since !== null,
    ...(unheard && { unheard }),
    ...(spaces && { spaces: withoutSums(spaces) }),
    ...(spacesLeftOut !== undefined && { spacesLeftOut }),
  };
}

const withoutSums = ({ sums: _, ...rest }: HeaderSpaces): BackupSpaces => rest;

/** Creates a finished and closed store in `dir` from one chain. After an error, the caller must remove `dir`. */
export async function buildStore(dir: string, options: Omit<RestoreOptions, 'dir'>): Promise<Restored> {
  const restored = await build(dir, options);
  await finishLmdb(dir);
  return restored;
}

async function build(
  workDir: string,
  { files, keepId = false, part, onProgress, signal }: Omit<RestoreOptions, 'dir'>,
): Promise<Restored> {
  const sizes = await Promise.all(
    files.map((file) => stat(file).catch((cause) => Promise.reject(unreadable(file, cause)))),
  );
  const bytesTotal = sizes.reduce((sum, { size }) => sum + size, 0);
  const storage = await openLmdb({ dir: workDir, isUnfinished: true });
  try {
    const building = new Building(storage, sha256);
    let spaces: SpacesBuilding | undefined;
    let [bytes, pieceCount] = [0, 0];
    const isDue = (): boolean => ++pieceCount % COMMIT_PIECES === 0 || storage.pendingBytes >= COMMIT_BYTES;
    for (const file of files) {
      const commit = async (): Promise<void> => {
        // Backpressure: without waiting for the disk, the whole backup would pile up in memory.
        await storage.commit();
        signal?.throwIfAborted();
        const records = building.records + (spaces?.records ?? 0);
        callListener('progress', () => onProgress?.({ file, records, bytes, bytesTotal }));
      };
      let isInSpaces = false;
      const counted = chunksOf(file, (count) => (bytes += count));
      for await (const piece of readBackup(counted, file)) {
        if (piece.type !== 'last') (isInSpaces && spaces !== undefined ? spaces : building).take(file, piece);
        if (piece.type === 'header') {
          if (keepId && building.spaces?.scope === 'space')
            throw invalid('keepId', `${file} holds only one space, so it cannot replace a node. Omit keepId.`);
          if (building.spaces !== undefined)
            spaces ??= new (await import('./spaces-restore.ts')).SpacesBuilding(storage, sha256, part);
          for (const _ of spaces?.begin(piece.header) ?? []) if (isDue()) await commit();
        }
        if (!isInSpaces || piece.type === 'last' || isDue()) await commit();
        isInSpaces ||= piece.type === 'end';
      }
    }
    const described = building.spaces;
    if (part !== undefined && described === undefined)
      throw invalid('part', 'The backup has no spaces to share out. Omit the option part.');
    const restored = building.finish(keepId ? building.node : hex(randomBytes(16)));
    await storage.commit();
    if (spaces === undefined || described === undefined) return restored;
    return { ...restored, spaces: { ...withoutSums(described), count: spaces.count, deleted: spaces.deleted } };
  } finally {
    await storage.close();
  }
}

/** The default space and the identity of a store under construction. */
export class Building {
  readonly #store: OrderedStore;
  readonly #refill: Refill;
  /** The headers of the current backup and the previous one. */
  #header: BackupHeader | null = null;
  #before: BackupHeader | null = null;
  records = 0;

  /** `store` must be empty. */
  constructor(store: OrderedStore, hash: (bytes: Uint8Array) => Uint8Array) {
    this.#store = store;
    this.#refill = new Refill(store, hash);
  }

  /** The node that was backed up. */
  get node(): string {
    return this.#header?.node ?? '';
  }

  /** A member's spaces, according to the last file read. */
  get spaces(): HeaderSpaces | undefined {
    return this.#header?.role === 'member' ? this.#header.spaces : undefined;
  }

  /**
   * Applies the next piece. Files must be applied in order. Throws `BackupForeign`, `BackupOrder` or `BackupBroken`.
   */
  take(file: string, piece: BackupPiece): void {
    switch (piece.type) {
      case 'header':
        refuseOther(file, piece.header, this.#header);
        this.#before = this.#header;
        this.#header = piece.header;
        if (this.#before === null) this.#refill.begin(piece.header);
        return;
      case 'records':
        this.#refill.add(piece.records);
        this.records += piece.records.length;
        return;
      case 'alive':
        if (this.#before !== null) this.#refill.removeDead(piece.alive, this.#before.clock);
        return;
      case 'end':
        return this.#refill.check(file, piece.end, this.#before === null);
      case 'space':
      case 'last':
        throw new HearsayError('BackupBroken', `${file} has its pieces out of order. Use another backup.`, { file });
    }
  }

  /** Writes the clock, fingerprint and identity, last and in one batch. `node` is the id of the restored node. */
  finish(node: string): Restored {
    const header = this.#header as BackupHeader;
    const { cluster, interests, role, name, createdMs, holding = [], disowned } = header;
    this.#refill.finish(header);
    // Only a member is marked as returning. Members take a leaf's word only for its own events anyway.
    saveIdentity(this.#store, { node, cluster, interests, role, disowned }, role === 'member');
    if (role === 'leaf' && node === header.node) this.#refill.fenceStocks();
    for (const [i, key] of HOLDING_KEYS.entries())
      if (holding[i]) this.#store.put(key, Buffer.from(holding[i], 'base64url'));
    unpackView(header.agreement ?? '', this.#store);
    const of = { node: header.node, name };
    const { dots, fingerprint } = this.#refill;
    // Without its name, a leaf would sync the space's data into the default space.
    const space = role === 'leaf' ? header.spaces?.name : undefined;
    if (space !== undefined) this.#store.put(LEAF_SPACE_KEY, Buffer.from(space));
    const { spacesLeftOut, unheard, keys } = header;
    const restored = {
      node,
      cluster,
      role,
      of,
      createdMs,
      ...(unheard && { unheard }),
      dots,
      fingerprint,
      ...(keys && { hasKey: keys.length > 0 }),
      ...(space !== undefined && { space }),
      ...(spacesLeftOut !== undefined && { spacesLeftOut }),
    };
    return header.agreement === undefined ? restored : { ...restored, hasAgreementView: true };
  }
}

function refuseOther(file: string, header: BackupHeader, before: BackupHeader | null): void {
  if (before === null && header.since === null) return;
  // The cluster may differ: a store gets its id when it first meets a peer or enables spaces.
  if (before !== null && header.node !== before.node) {
    const text = `${file} is a backup of a different node than the files before it.`;
    throw new HearsayError('BackupForeign', text, { file, node: header.node, before: before.node });
  }
  if (before !== null && header.since === before.id && isSameScope(header.spaces, before.spaces)) return;
  const text =
    before === null
      ? `${file} is an incremental backup. List the full backup first, then its incremental backups.`
      : `${file} does not follow the previous backup. List a full backup and its incremental backups, oldest first.`;
  throw new HearsayError('BackupOrder', text, { file });
}
