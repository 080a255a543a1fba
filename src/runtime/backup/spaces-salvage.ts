/**
 * Salvages the spaces of a corrupt store: settles each copy that has lost keys (salvage.ts), and rebuilds the directory.
 *
 * A space's name is stored three times: in both entries of its row, and in its copy. Any one is enough to keep it.
 * Corrupt holder lists and settings are dropped, because peers resend them.
 *
 * A *row* is a space's entry in the *directory* of a member's spaces (src/core/spaces/directory.ts). Its two entries
 * are the keys `D` and `Pi` of src/core/spaces/keys.ts, which lists all stored keys of spaces.
 */
import { Engine } from '../../../crdts/engine/engine.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Key } from '../../../crdts/ordered/store.ts';
import { NOTHING_VERIFIED } from '../../core/inspect/verify.ts';
import { checkedBytes, withChecksum } from '../../core/spaces/checked.ts';
import { type Directory, nameOfCopy } from '../../core/spaces/directory.ts';
import {
  CREATED,
  DUE,
  endOf,
  ERASING,
  keyInside,
  keyOfNumber,
  prefixOfCopy,
  ROWS,
  SLOT_BYTES,
  SLOT_ROWS,
  SLOT_SUMS,
} from '../../core/spaces/keys.ts';
import { encodeRow, keyOfRow, readableName, type Row } from '../../core/spaces/rows.ts';
import { StoredSpaces } from '../../core/spaces/stored.ts';
import { rowOfStored } from '../../core/spaces/stored-row.ts';
import { verifySpaces } from '../../core/spaces/verify.ts';
import type { Storage } from '../../platform/storage/contract.ts';
import type { Gap } from '../../platform/storage/lmdb/compact.ts';
import { sha256 } from '../../platform/system/hash.ts';
import { isAnyOf } from './legible.ts';
import { hasCorrupt, settle } from './salvage.ts';

/** The maximum number of spaces reported by name. */
const SPACES_NAMED = 1_000;
const ENTRIES_AT_ONCE = 1_000;
const COMMIT_BYTES = 2 ** 20;

export interface LostInSpaces {
  records: number;
  isAtLeast: boolean;
  readonly spaces: string[];
}

/** Returns undefined, and changes nothing, if the spaces are intact. */
export async function settleSpaces(storage: Storage, gaps: readonly Gap[]): Promise<LostInSpaces | undefined> {
  const spaces = new StoredSpaces(storage, sha256);
  if (!gaps.some(({ start, end }) => isAnyOf(['D', 'P', 'S'], start, end)) && isIntact(spaces)) return undefined;
  const salvage = new Salvage(spaces, gaps);
  for (const _ of salvage.run()) if (storage.pendingBytes >= COMMIT_BYTES) await storage.commit();
  await storage.commit();
  return salvage.lost;
}

function isIntact(spaces: StoredSpaces): boolean {
  const work = verifySpaces(spaces, NOTHING_VERIFIED);
  for (let step = work.next(); ; step = work.next()) if (step.done === true) return step.value.findings.length === 0;
}

/** Its generators yield whenever the store may be committed. */
class Salvage {
  readonly lost: LostInSpaces = { records: 0, isAtLeast: false, spaces: [] };
  readonly #spaces: StoredSpaces;
  readonly #gaps: readonly Gap[];

  constructor(spaces: StoredSpaces, gaps: readonly Gap[]) {
    this.#spaces = spaces;
    this.#gaps = gaps;
  }

  *run(): Generator<void> {
    const { store, rows } = this.#spaces;
    yield* this.#keepRowsOnly(ROWS);
    yield* this.#keepRowsOnly('P');
    const directory = this.#spaces.directory();
    const listed = new Set<number>();
    for (const row of rows.all()) {
      listed.add(row.copy);
      store.delete(keyOfRow(row.name));
      if (row.isDeleted) directory.markDeleted(row.name);
      else this.#settleCopy(directory, row);
      yield;
    }
    for (const copy of this.#spaces.copyNumbers()) {
      if (listed.has(copy) || store.get(ERASING + keyOfNumber(copy)) !== undefined) continue;
      const name = nameOfCopy(store, copy);
      this.lost.isAtLeast ||= name === undefined;
      if (name === undefined || directory.get(name) !== undefined) directory.eraseCopy(copy);
      else this.#settleCopy(directory, { name, copy });
      yield;
    }
    directory.repairNextCopy();
  }

  /** Completes the rows under their names, then deletes their indexes and every corrupt entry. */
  *#keepRowsOnly(letter: Key): Generator<void> {
    const { store, rows } = this.#spaces;
    for (const [key, value] of this.#entries(letter)) {
      const isValid = key.startsWith(CREATED) || checkedBytes(key, value) !== null;
      const name = key.startsWith(SLOT_ROWS) ? readableName(key.slice(SLOT_ROWS.length + SLOT_BYTES)) : undefined;
      const row = name === undefined ? undefined : rows.get(name);
      if (row !== undefined) store.put(keyOfRow(row.name), withChecksum(keyOfRow(row.name), encodeRow(row)));
      if (!isValid || [SLOT_ROWS, SLOT_SUMS, DUE].some((prefix) => key.startsWith(prefix))) store.delete(key);
      yield;
    }
  }

  /** Reads ahead, so that the caller may write. */
  *#entries(prefix: Key): Generator<readonly [Key, Uint8Array]> {
    for (let from = prefix, isMore = true; isMore; ) {
      const page = [...this.#spaces.store.range(from, endOf(prefix), { limit: ENTRIES_AT_ONCE })];
      yield* page;
      isMore = page.length === ENTRIES_AT_ONCE;
      from = `${page.at(-1)?.[0]}\0`;
    }
  }

  /** A copy whose clocks cannot be read is dropped whole. */
  #settleCopy(directory: Directory, { name, copy }: Pick<Row, 'name' | 'copy'>): void {
    const [store, prefix] = [this.#spaces.copy(copy), prefixOfCopy(copy)];
    const gaps = this.#gaps
      .filter(({ start, end }) => start < endOf(prefix) && end > prefix)
      .map(({ start, end }) => ({ start: keyInside(prefix, start), end: keyInside(prefix, end) }));
    try {
      const lost = gaps.length > 0 || hasCorrupt(store) ? settle(store, gaps) : undefined;
      const engine = new Engine(store);
      if (engine.clock.isEmpty) return this.#drop(directory, name, copy);
      directory.put(rowOfStored(name, copy, engine, sha256), undefined);
      directory.nameCopy(copy, name);
      if (lost !== undefined && (lost.records > 0 || lost.isAtLeast)) this.#note(name, lost.records, lost.isAtLeast);
    } catch (error) {
      if (!(error instanceof HearsayError) || !['Malformed', 'RecordDamaged'].includes(error.code)) throw error;
      this.#drop(directory, name, copy);
    }
  }

  #drop(directory: Directory, name: string, copy: number): void {
    directory.eraseCopy(copy);
    this.#note(name, 0, true);
  }

  #note(name: string, records: number, isAtLeast: boolean): void {
    this.lost.records += records;
    this.lost.isAtLeast ||= isAtLeast;
    if (this.lost.spaces.length < SPACES_NAMED) this.lost.spaces.push(name);
  }
}
