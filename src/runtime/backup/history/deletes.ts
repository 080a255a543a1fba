/**
 * Finds the deletes under a prefix that lie between two backups, or after the last one.
 *
 * Comparing each backup with the present would not do: the newest one that has some missing key says nothing about when
 * the key was lost. Restoring every backup would take hours. So each chain is replayed once, in memory, with only the
 * dots under the prefix and without their values.
 *
 * A *chain* is a full backup and the incremental backups that build on it. The replay gives a *snapshot* for each
 * backup, and each snapshot is compared with the next one:
 *
 *     backup   keys      reported as lost
 *     09:00    a, b, c   nothing
 *     10:00    a, b, c   b, until 11:00
 *     11:00    a, c      a and c, until infinity
 *
 * The last backup has no successor, so its keys are only candidates. The caller must check them against the present.
 */
import { copyFilter } from '../../../../crdts/deadlines/deadline.ts';
import { isDeadlinePath } from '../../../../crdts/deadlines/deadline-path.ts';
import { type Cover, coverOf } from '../../../../crdts/deletes/cover.ts';
import { isMarkPath } from '../../../../crdts/deletes/mark-path.ts';
import { Clock } from '../../../../crdts/causality/clock.ts';
import { documentOf, isMarker } from '../../../../crdts/documents/chunk-path.ts';
import { HearsayError, hasCode } from '../../../../crdts/errors/error.ts';
import { isPresent } from '../../../../crdts/handles/host.ts';
import { keyPrefixOf, type Path, PATH_BYTES_MAX, typeOf } from '../../../../crdts/encoding/path.ts';
import { type Entry, isExpired, ofKind } from '../../../../crdts/records/record.ts';
import { isLedgerPath, stockRecordAt } from '../../../../crdts/stocks/stock-path.ts';
import { encodeValue } from '../../../../crdts/types/register.ts';
import { shardOf } from '../../../core/cluster/placement.ts';
import { sha256 } from '../../../platform/system/hash.ts';
import { nextTurn } from '../../node/turns.ts';
import type { RecordReader } from '../../files/stored-contents.ts';
import type { BackupHeader } from '../format.ts';
import { SpaceSums } from '../space-sums.ts';
import type { KeptBackup } from './contract.ts';
import { hasData, idPathOf, kindOf, survives } from './missing.ts';
import { type Chain, piecesIn, type BackupDirectory } from './backup-directory.ts';

export interface Search {
  /** The prefix of the paths. */
  readonly start: Path;
  /** The space to search, or `undefined` for the default space. */
  readonly space: string | undefined;
  /** Looks for removed records too, not only for keys. */
  readonly withParts: boolean;
  /** Aborts the search at the next piece of a backup file. */
  readonly signal: AbortSignal;
}

/** One record: its path and its entries. */
type PathRecord = readonly [Path, readonly Entry[]];

/** The records of one key whose loss shows that it was deleted. */
export type Traced = readonly PathRecord[];

export interface Delete {
  /** The last backup before the delete. */
  readonly backup: KeptBackup;
  /** The time of the first backup after the delete, or infinity. */
  readonly untilMs: number;
  /** The keys that are lost in the next backup. After the last backup, all keys. */
  readonly lost: readonly Traced[];
  /** Likewise for the stocks of rows. A row that was deleted and created again has its id, but has lost these. */
  readonly lostStocks: readonly Traced[];
}

/** The most records that a replay holds. Each record takes about 1 kB of memory. */
const RECORDS_MAX = 250_000;
/** A long loop yields to the event loop after this many steps, so that the node stays responsive. */
const TURN_RECORDS = 2_000;
/** Stands in for a value that the search does not need. */
const NULL = encodeValue(null);

/** Yields the deletes of one chain at a time, newest first. Marks a corrupt backup as broken. Throws `AnswerTooLarge`. */
export async function* deletesIn(directory: BackupDirectory, search: Search): AsyncGenerator<Delete[]> {
  // Chains are visited from newest to oldest, but a chain can only be replayed forwards. The first snapshot of a chain
  // is therefore kept as the successor of the older chain's last snapshot.
  let firstOfNewerChain: Snapshot | undefined;
  for (const chain of directory.chains.toReversed()) {
    const deletes: Delete[] = [];
    const collectDelete = async ({ backup, keys, stocks }: Snapshot, next: Snapshot | undefined): Promise<void> => {
      // Two snapshots share one array of keys if nothing under the prefix changed between them.
      if (keys === next?.keys) return;
      const lost = await keysLostIn(next, keys, search);
      const lostStocks = await keysLostIn(next, stocks, search);
      if (lost.length + lostStocks.length > 0)
        deletes.unshift({ backup, lost, lostStocks, untilMs: next?.backup.createdMs ?? Infinity });
    };
    let first: Snapshot | undefined;
    let previous: Snapshot | undefined;
    for await (const snapshot of replayChain(directory, chain, search)) {
      if (previous !== undefined) await collectDelete(previous, snapshot);
      first ??= snapshot;
      previous = snapshot;
    }
    if (previous !== undefined) await collectDelete(previous, firstOfNewerChain);
    if (first !== undefined) firstOfNewerChain = first;
    yield deletes;
  }
}

/** Returns those of `keys` that are lost in the snapshot `next`. A missing snapshot counts as empty. */
async function keysLostIn(next: Snapshot | undefined, keys: readonly Traced[], search: Search): Promise<Traced[]> {
  const lost: Traced[] = [];
  for (const [at, key] of keys.entries()) {
    if (at % TURN_RECORDS === 0) await nextTurn();
    if (isLost(key, (path) => next?.records.get(path) ?? [], search.withParts)) lost.push(key);
  }
  return lost;
}

/**
 * Returns the records of `source`, which is the backup `id`, that have since expired according to a later backup. Once
 * they are swept, nothing else tells them from deleted ones. Marks a corrupt backup as broken in the backup directory.
 */
export async function scanForExpired(
  directory: BackupDirectory,
  id: string,
  source: RecordReader,
  { start, space, signal }: Omit<Search, 'withParts'>,
): Promise<Set<Path>> {
  const expired = new Set<Path>();
  const files = directory.chains.flat();
  const nowMs = Date.now();
  const isInSource = (path: Path): boolean =>
    isDeadlinePath(path) ? hasData(source, keyPrefixOf(path)) : isPresent(path, source.entries(path), nowMs);
  const laterFiles = files.slice(files.findIndex(({ backup }) => backup.id === id) + 1);
  for (const file of laterFiles) {
    let isInSpace = space === undefined;
    try {
      for await (const piece of piecesIn(file.path)) {
        signal.throwIfAborted();
        if (piece.type === 'space') isInSpace = piece.name === space;
        if (!isInSpace || piece.type !== 'records') continue;
        for (const { path, entries } of piece.records) {
          if (!path.startsWith(start) || ofKind(entries, 'live').length === 0) continue;
          // The newest backup with a live entry decides: a record may have expired and then been written again.
          if (!isExpired(entries, nowMs)) expired.delete(path);
          else if (isInSource(path)) expired.add(path);
        }
      }
    } catch (error) {
      if (!hasCode(error, ['BackupBroken'])) throw error;
      directory.markBroken(file);
    }
  }
  return expired;
}

/** False if the member did not hold the space, so that the backup may have only a part of it. */
export const coversSpace = ({ spaces }: BackupHeader, space: string): boolean =>
  spaces !== undefined && !spaces.missingSlots.includes(shardOf(space, spaces.slots, sha256));

/** What a restore of one backup would hold under the prefix. */
interface Snapshot {
  /** The backup that was replayed last. */
  readonly backup: KeptBackup;
  /** The records that have a live entry, without most of their values, and without those of deleted rows. */
  readonly records: ReadonlyMap<Path, readonly Entry[]>;
  /** The keys that an undelete could bring back from this backup. */
  readonly keys: readonly Traced[];
  /** The flags of the stocks of rows. Empty if the search has `withParts`, because `keys` then includes them. */
  readonly stocks: readonly Traced[];
}

/**
 * Yields a snapshot for each backup of the chain, oldest first. Skips the backups that lack the space, and those taken
 * in the middle of a large delete. A corrupt backup is marked as broken and ends the replay, as the rest builds on it.
 */
async function* replayChain(directory: BackupDirectory, chain: Chain, search: Search): AsyncGenerator<Snapshot> {
  const replay = new Replay(search);
  let contents: Omit<Snapshot, 'backup'> | undefined;
  for (const file of chain) {
    try {
      await replay.apply(file.path);
      if (!replay.isReliable) continue;
      if (contents === undefined || replay.isChanged) {
        const records = await uncoveredIn(replay.records);
        contents = { records, ...(await keysOf(records, search)) };
      }
      replay.isChanged = false;
      yield { backup: file.backup, ...contents };
    } catch (error) {
      if (!hasCode(error, ['BackupBroken'])) throw error;
      return directory.markBroken(file);
    }
  }
}

/**
 * The state of the searched space in a backup:
 *
 *     absent     The backup does not have the space.
 *     removing   A large delete was in progress, so the backup may have only some of the keys that it deletes.
 *     settled    The backup has the space, and no large delete was in progress.
 */
type SpaceState = 'absent' | 'removing' | 'settled';

function spaceStateOf(clocks: Pick<BackupHeader, 'removals'> | null): SpaceState {
  if (clocks === null) return 'absent';
  return clocks.removals === undefined ? 'settled' : 'removing';
}

/**
 * Restores the records under the prefix in memory, one file of a chain at a time.
 *
 * An incremental backup shows a delete in one of two ways. For the default space, the backup lists the dots that are
 * still alive, and the deleted dots are not among them. A named space that has changed is replaced as a whole.
 */
class Replay {
  /** The records that have a live entry, as of the last applied file. */
  readonly records = new Map<Path, readonly Entry[]>();
  /**
   * Set by every change to `records`, and cleared by the caller when it takes a snapshot. Most backups change nothing
   * under a prefix, and need no comparison.
   */
  isChanged = false;
  /** Names the space and the prefix to restore. */
  readonly #search: Search;
  /** The header of the last applied file, on which the next file builds. */
  #lastHeader: BackupHeader | undefined;
  /** The state of the space. It carries over to the next file if the space has not changed. */
  #spaceState: SpaceState = 'absent';
  /** Whether the member held the space when it wrote the last applied file. Always true for the default space. */
  #isCovered = true;

  constructor(search: Search) {
    this.#search = search;
  }

  /** Whether `records` is complete, so that it can be compared with the records of another backup. */
  get isReliable(): boolean {
    return this.#isCovered && this.#spaceState === 'settled';
  }

  /** Applies the next file of the chain, as a restore would. Throws `BackupBroken` and `AnswerTooLarge`. */
  async apply(file: string): Promise<void> {
    const { start, space, signal } = this.#search;
    const previous = this.#lastHeader;
    const alive = new Clock();
    // A file begins with the default space. Each `space` piece then begins a named space.
    let isInSpace = space === undefined;
    for await (const piece of piecesIn(file)) {
      signal.throwIfAborted();
      if (piece.type === 'header') this.#applyHeader(piece.header, previous);
      else if (piece.type === 'space') {
        isInSpace = piece.name === space;
        if (isInSpace) this.#resetSpace(spaceStateOf(piece.clocks));
      } else if (isInSpace && piece.type === 'alive') alive.addAll(piece.alive.held);
      else if (isInSpace && piece.type === 'records')
        for (const { path, entries } of piece.records) if (path.startsWith(start)) this.#put(path, entries);
    }
    if (space === undefined && previous !== undefined) this.#removeDeadEntries(previous, alive);
  }

  #applyHeader(header: BackupHeader, previous: BackupHeader | undefined): void {
    const { space } = this.#search;
    this.#lastHeader = header;
    if (space === undefined) {
      this.#spaceState = spaceStateOf(header);
      return;
    }
    this.#isCovered = coversSpace(header, space);
    // A different sum means that the space may have changed. If the space still exists, a later piece brings it back.
    if (sumsOf(header).differsAt(space, sumsOf(previous))) this.#resetSpace('absent');
  }

  /** Forgets the records of a named space, because the current file replaces them all. */
  #resetSpace(state: SpaceState): void {
    this.records.clear();
    this.isChanged = true;
    this.#spaceState = state;
  }

  /** Removes the entries whose dots the previous backup had seen, and the current backup does not list as alive. */
  #removeDeadEntries(previous: BackupHeader, alive: Clock): void {
    const isDead = ({ actor, n }: Entry): boolean => previous.clock.has(actor, n) && !alive.has(actor, n);
    for (const [path, entries] of this.records) {
      if (!entries.some(isDead)) continue;
      const remaining = entries.filter((entry) => !isDead(entry));
      this.#put(path, remaining);
    }
  }

  /** Replaces a record, or removes the record if it has no live entry. */
  #put(path: Path, entries: readonly Entry[]): void {
    // A delete leaves the ledger of a stock as it is.
    if (isLedgerPath(path)) return;
    this.isChanged = true;
    // A counter needs its totals, a mark its dots, a row its id and a toggle one byte. Other values would only take memory.
    const isNeeded = typeOf(path) === 'counter' || isMarkPath(path);
    const bytesMax = isNeeded ? Infinity : path === idPathOf(keyPrefixOf(path)) ? PATH_BYTES_MAX : 1;
    const light = entries.map((entry) => ({
      ...entry,
      body: entry.body.length <= bytesMax ? Uint8Array.from(entry.body) : NULL,
    }));
    if (ofKind(entries, 'live').length === 0) this.records.delete(path);
    else this.records.set(path, light);
    if (this.records.size <= RECORDS_MAX) return;
    const text = 'The prefix has too many records to search all backups. Use a longer prefix, or choose a backup.';
    throw new HearsayError('AnswerTooLarge', text, { limit: RECORDS_MAX });
  }
}

const sumsOf = (header: BackupHeader | undefined): SpaceSums => new SpaceSums(sha256, header?.spaces?.sums);

/** Returns a copy of the records without what the deletes of rows cover. */
async function uncoveredIn(stored: Snapshot['records']): Promise<Snapshot['records']> {
  const read = (path: Path): readonly Entry[] => stored.get(path) ?? [];
  const covers = new Map<Path, Cover | undefined>();
  const records = new Map<Path, readonly Entry[]>();
  let count = 0;
  for (const [path, entries] of stored) {
    if (++count % TURN_RECORDS === 0) await nextTurn();
    const key = keyPrefixOf(path);
    if (!covers.has(key)) covers.set(key, coverOf(read, key));
    const shown = covers.get(key)?.show(path, entries) ?? entries;
    if (ofKind(shown, 'live').length > 0) records.set(path, shown);
  }
  return records;
}

/** Returns the keys that an undelete could bring back, and the stocks of their rows. */
async function keysOf(records: Snapshot['records'], { withParts }: Search): Promise<Pick<Snapshot, 'keys' | 'stocks'>> {
  const byKey = new Map<Path, PathRecord[]>();
  const isCopied = copyFilter((path) => records.get(path) ?? [], Date.now());
  let count = 0;
  for (const record of records) {
    count += 1;
    if (count % TURN_RECORDS === 0) await nextTurn();
    const [path, entries] = record;
    if (isDeadlinePath(path) || !isCopied(path, entries)) continue;
    const key = keyPrefixOf(path);
    const group = byKey.get(key);
    if (group === undefined) byKey.set(key, [record]);
    else group.push(record);
  }
  const keys: Traced[] = [];
  const stocks: Traced[] = [];
  for (const [key, all] of byKey) {
    count += 1;
    if (count % TURN_RECORDS === 0) await nextTurn();
    const kind = kindOf(key, (path) => records.get(path) ?? []);
    if (kind === 'leftover') continue;
    // A document's chunks come and go. Its markers stay.
    const isChunk = (path: Path): boolean => documentOf(path) !== null && !isMarker(documentOf(path) as Path, path);
    // The loss of its id shows that a collection's row was deleted. The row's other records matter only `withParts`.
    const traced = all.filter(([path]) => (kind === 'row' && !withParts ? path === idPathOf(key) : !isChunk(path)));
    keys.push(traced.length > 0 ? traced : all);
    if (kind === 'row' && !withParts)
      for (const record of all) if (stockRecordAt(record[0]) !== null) stocks.push([record]);
  }
  return { keys, stocks };
}

/** Whether the key has lost all its records or, `withParts`, any. */
export function isLost(key: Traced, read: (path: Path) => readonly Entry[], withParts: boolean): boolean {
  const isGone = ([path, before]: PathRecord): boolean => !survives(path, before, read);
  return withParts ? key.some(isGone) : key.every(isGone);
}
