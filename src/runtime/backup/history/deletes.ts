/**
 * Finds the deletes under a prefix that lie between two backups, or after the last one.
 *
 * Comparing each backup with the present would not do: the newest one that has some missing key says nothing about when
 * the key was lost. Restoring every backup would take hours. So each chain is replayed once, in memory, with only the
 * dots under the prefix and without their values.
 */
import { copyFilter } from '../../../../crdts/deadlines/deadline.ts';
import { isDeadlinePath } from '../../../../crdts/deadlines/deadline-path.ts';
import { Clock } from '../../../../crdts/causality/clock.ts';
import { documentOf, isMarker } from '../../../../crdts/documents/chunk-path.ts';
import { HearsayError, hasCode } from '../../../../crdts/errors/error.ts';
import { isPresent } from '../../../../crdts/handles/host.ts';
import { keyPrefixOf, type Path, PATH_BYTES_MAX, typeOf } from '../../../../crdts/encoding/path.ts';
import { type Entry, isExpired, ofKind } from '../../../../crdts/records/record.ts';
import { isLedgerPath } from '../../../../crdts/stocks/stock-path.ts';
import { encodeValue } from '../../../../crdts/types/register.ts';
import { shardOf } from '../../../core/cluster/placement.ts';
import { sha256 } from '../../../platform/system/hash.ts';
import { nextTurn } from '../../node/turns.ts';
import type { RecordReader } from '../../files/stored-contents.ts';
import type { BackupHeader } from '../format.ts';
import { SpaceSums } from '../space-sums.ts';
import type { KeptBackup } from './contract.ts';
import { hasData, idPathOf, kindOf, survives } from './missing.ts';
import { type Chain, piecesIn, type Shelf } from './shelf.ts';

export interface Search {
  /** The prefix of the paths. */
  readonly start: Path;
  readonly space: string | undefined;
  /** Looks for removed records too, not only for keys. */
  readonly withParts: boolean;
  readonly signal: AbortSignal;
}

type Row = readonly [Path, readonly Entry[]];

/** The records of one key whose loss shows that it was deleted. */
export type Traced = readonly Row[];

export interface Delete {
  /** The last backup before it. */
  readonly backup: KeptBackup;
  /** The time of the first backup after it, or infinity. */
  readonly untilMs: number;
  /** The keys that are lost in the next backup. After the last backup, all keys. */
  readonly lost: readonly Traced[];
}

/** Each takes about 1 kB of memory. */
const RECORDS_MAX = 250_000;
const TURN_RECORDS = 2_000;
const NULL = encodeValue(null);

/** Yields the deletes of one chain at a time, newest first. Throws `AnswerTooLarge`. */
export async function* deletesIn(shelf: Shelf, search: Search): AsyncGenerator<Delete[]> {
  let later: State | undefined;
  for (const chain of shelf.chains.toReversed()) {
    const deletes: Delete[] = [];
    const compare = async ({ backup, keys }: State, next: State | undefined): Promise<void> => {
      if (keys === next?.keys) return;
      const lost: Traced[] = [];
      for (const [at, key] of keys.entries()) {
        if (at % TURN_RECORDS === 0) await nextTurn();
        if (isLost(key, (path) => next?.records.get(path) ?? [], search.withParts)) lost.push(key);
      }
      if (lost.length > 0) deletes.unshift({ backup, lost, untilMs: next?.backup.createdMs ?? Infinity });
    };
    let [first, last]: (State | undefined)[] = [];
    for await (const state of statesOf(shelf, chain, search)) {
      if (last !== undefined) await compare(last, state);
      first ??= state;
      last = state;
    }
    if (last !== undefined) await compare(last, later);
    later = first ?? later;
    yield deletes;
  }
}

/**
 * Returns the records of `source`, which is the backup `id`, that have since expired according to a later backup. Once
 * they are swept, nothing else tells them from deleted ones.
 */
export async function expiredSince(
  shelf: Shelf,
  id: string,
  source: RecordReader,
  { start, space, signal }: Omit<Search, 'withParts'>,
): Promise<Set<Path>> {
  const [expired, files, nowMs] = [new Set<Path>(), shelf.chains.flat(), Date.now()];
  for (const file of files.slice(files.findIndex(({ backup }) => backup.id === id) + 1)) {
    let isInside = space === undefined;
    try {
      for await (const piece of piecesIn(file.path)) {
        signal.throwIfAborted();
        if (piece.type === 'space') isInside = piece.name === space;
        if (!isInside || piece.type !== 'records') continue;
        for (const { path, entries } of piece.records) {
          if (!path.startsWith(start) || ofKind(entries, 'live').length === 0) continue;
          if (!isExpired(entries, nowMs)) expired.delete(path);
          else if (
            isDeadlinePath(path) ? hasData(source, keyPrefixOf(path)) : isPresent(path, source.entries(path), nowMs)
          )
            expired.add(path);
        }
      }
    } catch (error) {
      if (!hasCode(error, ['BackupBroken'])) throw error;
      shelf.markBroken(file);
    }
  }
  return expired;
}

/** False if the member did not hold the space, so that the backup may have only a part of it. */
export const coversSpace = ({ spaces }: BackupHeader, space: string): boolean =>
  spaces !== undefined && !spaces.missingSlots.includes(shardOf(space, spaces.slots, sha256));

interface State {
  readonly backup: KeptBackup;
  readonly records: ReadonlyMap<Path, readonly Entry[]>;
  readonly keys: readonly Traced[];
}

/** Skips the backups that lack the space, and those taken in the middle of a large delete. */
async function* statesOf(shelf: Shelf, chain: Chain, search: Search): AsyncGenerator<State> {
  const replay = new Replay(search);
  let contents: Omit<State, 'backup'> | undefined;
  for (const file of chain) {
    try {
      if (!(await replay.apply(file.path))) continue;
      if (contents === undefined || replay.isChanged)
        contents = { records: new Map(replay.records), keys: await keysOf(replay.records, search) };
      replay.isChanged = false;
      yield { backup: file.backup, ...contents };
    } catch (error) {
      if (!hasCode(error, ['BackupBroken'])) throw error;
      return shelf.markBroken(file);
    }
  }
}

class Replay {
  readonly records = new Map<Path, readonly Entry[]>();
  /** Set by every change to `records`. Most backups change nothing under a prefix, and need no comparison. */
  isChanged = false;
  readonly #search: Search;
  #before: BackupHeader | undefined;
  #hasSpace = false;
  #isRemoving = false;

  constructor(search: Search) {
    this.#search = search;
  }

  /** Applies the next file of the chain, as a restore would. Returns whether `records` can be relied on. */
  async apply(file: string): Promise<boolean> {
    const { start, space, signal } = this.#search;
    const [before, alive] = [this.#before, new Clock()];
    let [isInside, isCovered] = [space === undefined, true];
    for await (const piece of piecesIn(file)) {
      signal.throwIfAborted();
      if (piece.type === 'header') {
        this.#before = piece.header;
        if (space === undefined) this.#begin(piece.header, false);
        else {
          isCovered = coversSpace(piece.header, space);
          if (sumsOf(piece.header).differsAt(space, sumsOf(before))) this.#begin(null, true);
        }
      } else if (piece.type === 'space') {
        isInside = piece.name === space;
        if (isInside) this.#begin(piece.clocks, true);
      } else if (isInside && piece.type === 'alive') alive.addAll(piece.alive.held);
      else if (isInside && piece.type === 'records')
        for (const { path, entries } of piece.records) if (path.startsWith(start)) this.#put(path, entries);
    }
    if (space === undefined && before !== undefined) {
      const isDead = ({ actor, n }: Entry): boolean => before.clock.has(actor, n) && !alive.has(actor, n);
      for (const [path, entries] of this.records) {
        if (!entries.some(isDead)) continue;
        this.#put(
          path,
          entries.filter((entry) => !isDead(entry)),
        );
      }
    }
    return isCovered && this.#hasSpace && !this.#isRemoving;
  }

  #begin(clocks: Pick<BackupHeader, 'removals'> | null, isWhole: boolean): void {
    if (isWhole) this.records.clear();
    this.isChanged ||= isWhole;
    this.#hasSpace = clocks !== null;
    this.#isRemoving = clocks?.removals !== undefined;
  }

  #put(path: Path, entries: readonly Entry[]): void {
    // A delete leaves the ledger of a stock as it is.
    if (isLedgerPath(path)) return;
    this.isChanged = true;
    // A counter needs its totals, a row its id and a toggle one byte. Other values would only take memory.
    const isCounter = typeOf(path) === 'counter';
    const bytesMax = isCounter ? Infinity : path === idPathOf(keyPrefixOf(path)) ? PATH_BYTES_MAX : 1;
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

/** Returns the keys that an undelete could bring back. */
async function keysOf(records: State['records'], { withParts }: Search): Promise<Traced[]> {
  const byKey = new Map<Path, Row[]>();
  const isCopied = copyFilter((path) => records.get(path) ?? [], Date.now());
  let count = 0;
  for (const row of records) {
    if (++count % TURN_RECORDS === 0) await nextTurn();
    if (isDeadlinePath(row[0]) || !isCopied(...row)) continue;
    const key = keyPrefixOf(row[0]);
    if (byKey.get(key)?.push(row) === undefined) byKey.set(key, [row]);
  }
  const keys: Traced[] = [];
  for (const [key, all] of byKey) {
    if (++count % TURN_RECORDS === 0) await nextTurn();
    const kind = kindOf(key, (path) => records.get(path) ?? []);
    if (kind === 'leftover') continue;
    // A document's chunks come and go. Its markers stay.
    const isChunk = (path: Path): boolean => documentOf(path) !== null && !isMarker(documentOf(path) as Path, path);
    const rows = all.filter(([path]) => (kind === 'row' && !withParts ? path === idPathOf(key) : !isChunk(path)));
    keys.push(rows.length > 0 ? rows : all);
  }
  return keys;
}

/** Whether the key has lost all its records or, `withParts`, any. */
export function isLost(key: Traced, read: (path: Path) => readonly Entry[], withParts: boolean): boolean {
  const isGone = ([path, before]: Row): boolean => !survives(path, before, read(path));
  return withParts ? key.some(isGone) : key.every(isGone);
}
