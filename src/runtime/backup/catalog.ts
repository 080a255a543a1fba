/**
 * Chooses what to restore from directories of backups: the newest good chain of each member (backup-directory.ts).
 * Members may share a directory, and files may have any name, because the headers link them.
 *
 * A member that a newer backup lists as removed is left out. Its files may be from before an earlier restore, and hold
 * changes that this restore was meant to undo.
 *
 * Invariant: every file of a chosen chain has passed its checksums. A newer file that cannot be used is reported.
 */
import { readdir, stat } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { Engine } from '../../../crdts/engine/engine.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { MemoryStore } from '../../../crdts/ordered/memory.ts';
import type { SentRecord } from '../../../crdts/records/record.ts';
import type { MemberEntry } from '../../core/cluster/membership.ts';
import { NODES, recordOf, REMOVALS } from '../../core/cluster/node-record.ts';
import { NodeTable } from '../../core/cluster/node-table.ts';
import { isTokenKeyRecord, type RecordedKeys, recordedKeys } from '../../core/cluster/token-keys.ts';
import { isData } from './coverage.ts';
import { type BackupHeader, readBackup, SCHEDULED_NAME } from './format.ts';
import { chunksOf, headerIn, unreadable } from './reading.ts';

export interface Chain {
  /** A full backup and its incremental ones, oldest first. */
  readonly files: readonly string[];
  readonly bytes: number;
  /** That of the last file. */
  readonly header: BackupHeader;
  /** All members that it knows, also former ones. */
  readonly members: readonly MemberEntry[];
  readonly keys: RecordedKeys;
  /** False if it has no keys of users, no spaces and no agreement, and knows no other member. */
  readonly hasData: boolean;
}

/** A backup that cannot be used, and may have newer data than the chosen ones. */
export interface DamagedBackup {
  readonly file: string;
  /** A sentence that names the file. */
  readonly reason: string;
}

export interface Catalog {
  /** Newest first. There is at least one. */
  readonly chains: readonly [Chain, ...Chain[]];
  readonly damaged: readonly DamagedBackup[];
  /** The removed members whose backups were left out. */
  readonly removed: readonly MemberEntry[];
}

export interface CatalogOptions {
  /** Called with the number of bytes that were verified. */
  readonly onRead?: ((bytes: number) => void) | undefined;
  readonly signal?: AbortSignal | undefined;
}

interface Listed {
  readonly path: string;
  readonly bytes: number;
  /** The first eight digits of its node's id. Empty if neither its header nor its name tells. */
  readonly owner: string;
  /** The sequence number in its name, or 0. */
  readonly number: number;
  /** The time by which it is sorted. */
  orderMs: number;
  /** Only a part of the header is kept, because the whole can take megabytes. */
  readonly link: (Pick<BackupHeader, 'id' | 'since'> & { readonly isOfCluster: boolean }) | HearsayError;
}

/**
 * `sources` are directories and files. Throws `FileUnreadable`, `BackupForeign` if there is no backup of a member or there are
 * several clusters, the error of a damaged file if no chain is good, or the signal's reason.
 */
export async function catalogOf(sources: readonly string[], options: CatalogOptions = {}): Promise<Catalog> {
  const files: Listed[] = [];
  for (const path of await pathsIn(sources)) {
    options.signal?.throwIfAborted();
    files.push(...(await describe(path)));
  }
  const verifier = new Verifier(files, options);
  const [chains, removed] = [new Array<Chain>(), new Map<string, MemberEntry>()];
  const errors = new Map<string, HearsayError>();
  for (const series of seriesOf(files)) {
    const former = chains
      .flatMap(({ members }) => members)
      .find(({ node, status }) => status === 'removed' && node.slice(0, 8) === series[0]?.owner);
    if (former !== undefined) removed.set(former.node, former);
    for (const last of former === undefined ? series : []) {
      const found = await verifier.chainTo(last);
      if ('header' in found) {
        chains.push(found);
        break;
      }
      errors.set(found.path, found.error);
    }
  }
  // A node that was started in an empty directory by mistake has taken backups too.
  const isMistake = (chain: Chain): boolean =>
    !chain.hasData && chains.some((other) => other.hasData && !knows(other, chain));
  const [newest, ...others] = chains
    .filter((chain) => !isMistake(chain))
    .sort((a, b) => b.header.createdMs - a.header.createdMs);
  if (newest === undefined) throw [...errors.values()][0] ?? noBackups(sources);
  for (const other of others) refuseOtherCluster(newest, other);
  const damaged = Array.from(errors, ([file, { message }]) => ({
    file,
    reason: message.replace(' Use another backup.', ''),
  }));
  return { chains: [newest, ...others], damaged, removed: [...removed.values()] };
}

async function pathsIn(sources: readonly string[]): Promise<Set<string>> {
  const paths = new Set<string>();
  for (const source of sources.map((each) => resolve(each))) {
    try {
      const names = (await stat(source)).isDirectory() ? await readdir(source) : undefined;
      // macOS puts a hidden file beside each one that it copies to a removable disk.
      const found = names?.filter((name) => /^[^.].*\.backup$/.test(name)).map((name) => join(source, name));
      for (const path of found?.sort() ?? [source]) paths.add(path);
    } catch (cause) {
      throw unreadable(source, cause);
    }
  }
  return paths;
}

/** Returns nothing for the backup of a leaf or of one space. */
async function describe(path: string): Promise<Listed[]> {
  const [, owner = '', digits = 0] = SCHEDULED_NAME.exec(basename(path)) ?? [];
  const { size: bytes = 0, mtimeMs = 0 } = (await stat(path).catch(() => undefined)) ?? {};
  const common = { path, bytes, number: Number(digits) };
  try {
    const { id, since, node, role, spaces, createdMs } = await headerIn(path);
    if (role !== 'member' || spaces?.scope === 'space') return [];
    const link = { id, since, isOfCluster: spaces?.scope === 'cluster' };
    return [{ ...common, owner: node.slice(0, 8), orderMs: createdMs, link }];
  } catch (error) {
    if (!(error instanceof HearsayError)) throw error;
    // The header is unreadable. The time in the name is preferred to the file's own, which changes when it is copied.
    return [{ ...common, owner, orderMs: owner === '' ? mtimeMs : timeInName(path), link: error }];
  }
}

function timeInName(path: string): number {
  const stamp = basename(path).split('-')[3] ?? '';
  // The name omits the milliseconds.
  return Date.parse(stamp.replace(/^(....)(..)(..T..)(..)/, '$1-$2-$3:$4:')) || 0;
}

/**
 * Groups the files of which only the newest matters, and sorts groups and files newest first. Within a directory, sequence
 * numbers decide, because a wall clock can be set back.
 */
function seriesOf(files: readonly Listed[]): Listed[][] {
  const latestMs = new Map<string, number>();
  for (const file of files.filter(({ number }) => number > 0).sort((a, b) => a.number - b.number)) {
    const directory = file.owner + dirname(file.path);
    file.orderMs = Math.max(file.orderMs, latestMs.get(directory) ?? 0);
    latestMs.set(directory, file.orderMs);
  }
  const series = new Map<string, Listed[]>();
  for (const file of files.toSorted((a, b) => b.orderMs - a.orderMs || b.number - a.number)) {
    // A backup of the cluster has spaces that a later one of its member lacks.
    const name = file.owner + ('id' in file.link && file.link.isOfCluster ? ' cluster' : '');
    if (!series.get(name)?.push(file)) series.set(name, [file]);
  }
  return [...series.values()];
}

interface Failed {
  readonly path: string;
  readonly error: HearsayError;
}

/** Reads each file at most once. */
class Verifier {
  readonly #options: CatalogOptions;
  /** A file may be in several directories. */
  readonly #byId = new Map<string, Listed[]>();
  /** The records of members and keys in each file that was read. */
  readonly #read = new Map<Listed, SentRecord[] | HearsayError>();
  readonly #withData = new Set<string>();
  #bytes = 0;

  constructor(files: readonly Listed[], options: CatalogOptions) {
    this.#options = options;
    for (const file of files)
      if ('id' in file.link) this.#byId.set(file.link.id, [...(this.#byId.get(file.link.id) ?? []), file]);
  }

  async chainTo(last: Listed): Promise<Chain | Failed> {
    if (!('id' in last.link)) return { path: last.path, error: last.link };
    const files: Listed[] = [];
    for (let id: string | null = last.link.id; id !== null; ) {
      const copies: Listed[] = this.#byId.get(id)?.filter((copy) => !files.includes(copy)) ?? [];
      const file = await this.#goodOne(copies);
      if (file === undefined) return this.#failureOf(copies[0], files[0] ?? last);
      files.unshift(file);
      id = 'id' in file.link ? file.link.since : null;
    }
    const engine = new Engine(new MemoryStore());
    for (const file of files)
      for (const { path, entries } of this.#read.get(file) as SentRecord[])
        engine.restore(path, { entries, causalContext: null });
    const members = new NodeTable(engine).members().map(({ entry }) => entry);
    return {
      files: files.map(({ path }) => path),
      bytes: files.reduce((sum, { bytes }) => sum + bytes, 0),
      header: await headerIn((files.at(-1) as Listed).path),
      members,
      keys: recordedKeys(engine),
      hasData: members.length > 1 || files.some(({ path }) => this.#withData.has(path)),
    };
  }

  /** `corrupt` is undefined if the file before `next` was not found. */
  #failureOf(corrupt: Listed | undefined, next: Listed): Failed {
    if (corrupt !== undefined) return { path: corrupt.path, error: this.#read.get(corrupt) as HearsayError };
    const text = `${next.path} continues a backup that is missing or corrupt.`;
    return { path: next.path, error: new HearsayError('BackupBroken', text, { file: next.path }) };
  }

  async #goodOne(copies: readonly Listed[]): Promise<Listed | undefined> {
    for (const copy of copies) {
      if (!this.#read.has(copy)) this.#read.set(copy, await this.#verify(copy.path));
      if (Array.isArray(this.#read.get(copy))) return copy;
    }
    return undefined;
  }

  async #verify(path: string): Promise<SentRecord[] | HearsayError> {
    const { onRead, signal } = this.#options;
    const kept: SentRecord[] = [];
    let isInSpaces = false;
    try {
      const chunks = chunksOf(path, (count) => onRead?.((this.#bytes += count)));
      for await (const piece of readBackup(chunks, path)) {
        signal?.throwIfAborted();
        isInSpaces ||= piece.type === 'end';
        if (piece.type === 'space' || isData(piece)) this.#withData.add(path);
        if (piece.type === 'records' && !isInSpaces) kept.push(...piece.records.filter(isOfMembersOrKeys));
      }
      return kept;
    } catch (error) {
      if (error instanceof HearsayError && signal?.aborted !== true) return error;
      throw error;
    }
  }
}

/** A server that has started on an empty disk takes the newest backups, and does not know the member that it was. */
export const unknownToNewest = ([newest, ...older]: Catalog['chains']): Chain[] =>
  older.filter((each) => each.hasData && !knows(newest, each) && !newest.header.clock.contains(each.header.clock));

const knows = (a: Chain, b: Chain): boolean => a.members.some(({ node }) => node === b.header.node);

const isOfMembersOrKeys = (record: SentRecord): boolean =>
  record.path.startsWith(NODES)
    ? recordOf('', record)?.entry.role === 'member'
    : record.path.startsWith(REMOVALS) || isTokenKeyRecord(record.path);

/** A store has no cluster id until it first meets a peer. */
function refuseOtherCluster(newest: Chain, other: Chain): void {
  const isSameId = newest.header.cluster !== null && newest.header.cluster === other.header.cluster;
  if (isSameId || knows(newest, other) || knows(other, newest)) return;
  const [file, otherFile] = [newest.files.at(-1), other.files.at(-1)];
  const [pattern, otherPattern] = [newest, other].map(({ header }) => `hearsay-${header.node.slice(0, 8)}-*`);
  const text = `${file} (${newest.bytes} bytes with its chain) and ${otherFile} (${other.bytes} bytes) are backups of different clusters. Pass only the files of one, such as ${pattern} or ${otherPattern}.`;
  throw new HearsayError('BackupForeign', text, { file, otherFile });
}

function noBackups(sources: readonly string[]): HearsayError {
  const text = `Found no backup of a member in ${sources.join(', ')}. Pass the directory of --backups, whose files end in .backup.`;
  return new HearsayError('BackupForeign', text, { sources });
}
