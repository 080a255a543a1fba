/**
 * Restores the spaces of a backup. They become guest copies: the store gets directory rows, but no settings and no
 * holder lists. So it counts for no quorum, and hands its copies to the holders once it learns of any.
 *
 * src/core/spaces/directory.ts describes the directory and its *rows*. A *deletion row* records that a space was
 * deleted. space-sums.ts explains which spaces an incremental backup replaces.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { OrderedStore } from '../../../crdts/ordered/store.ts';
import { withChecksum } from '../../core/spaces/checked.ts';
import type { Directory } from '../../core/spaces/directory.ts';
import { WAS_RESTORED } from '../../core/spaces/keys.ts';
import { type Hash, StoredSpaces } from '../../core/spaces/stored.ts';
import { rowOfStored } from '../../core/spaces/stored-row.ts';
import type { BackupClocks, BackupHeader, BackupPiece } from './format.ts';
import { Refill } from './refill.ts';
import { SpaceSums } from './space-sums.ts';

/** The i-th of n parts of the spaces, counted from 1. It has the slots whose number modulo n is i − 1. */
export type Part = readonly [i: number, n: number];

export class SpacesBuilding {
  records = 0;
  /** The numbers of copies and of deletion rows in the store. */
  count = 0;
  deleted = 0;
  readonly #spaces: StoredSpaces;
  readonly #directory: Directory;
  readonly #part: Part;
  #sums: SpaceSums;
  /** The space whose records follow. Null if they belong to another part. */
  #open: {
    readonly name: string;
    readonly copy: number;
    readonly clocks: BackupClocks;
    readonly refill: Refill;
  } | null = null;

  constructor(store: OrderedStore, hash: Hash, part: Part = [1, 1]) {
    this.#spaces = new StoredSpaces(store, hash);
    this.#directory = this.#spaces.directory();
    this.#part = part;
    this.#sums = new SpaceSums(hash);
    store.put(WAS_RESTORED, withChecksum(WAS_RESTORED, new Uint8Array()));
  }

  /** Begins a file: removes the spaces that it replaces. Yields whenever the store may be committed. */
  *begin({ spaces }: BackupHeader): Generator<void> {
    const [before, sums] = [this.#sums, new SpaceSums(this.#spaces.hash, spaces?.sums)];
    this.#sums = sums;
    if (spaces !== undefined) this.#spaces.slotCount = spaces.slots;
    for (const row of this.#spaces.rows.all()) {
      if (sums.differsAt(row.name, before)) {
        this.#directory.erase(row);
        this[row.isDeleted ? 'deleted' : 'count']--;
      }
      do {
        if (this.#directory.isErasing) this.#directory.eraseSome();
        yield;
      } while (this.#directory.isErasing);
    }
  }

  /** Applies a piece that follows the default space. Throws `BackupBroken`. */
  take(file: string, piece: BackupPiece): void {
    if (piece.type === 'space') return this.#start(file, piece.name, piece.clocks);
    if (this.#open === null) return;
    const { name, copy, clocks, refill } = this.#open;
    if (piece.type === 'records') {
      refill.add(piece.records);
      this.records += piece.records.length;
      return;
    }
    if (piece.type !== 'end') throw misplaced(file, name);
    refill.check(file, piece.end, true);
    refill.finish(clocks);
    refill.fenceStocks();
    this.#directory.put(rowOfStored(name, copy, refill.engine, this.#spaces.hash), undefined);
    this.#open = null;
    this.count++;
  }

  #start(file: string, name: string, clocks: BackupClocks | null): void {
    if (this.#open !== null || this.#directory.get(name) !== undefined) throw misplaced(file, name);
    const [i, n] = this.#part;
    // Every part gets all deletion rows, so that a deleted space stays deleted even if a part is never restored.
    if (clocks === null) {
      this.#directory.markDeleted(name);
      this.deleted++;
    } else if (this.#spaces.slotOf(name) % n === i - 1) {
      const copy = this.#directory.newCopy(name);
      this.#open = { name, copy, clocks, refill: new Refill(this.#spaces.copy(copy), this.#spaces.hash).begin(clocks) };
    }
  }
}

const misplaced = (file: string, space: string): HearsayError =>
  new HearsayError('BackupBroken', `${file} holds a space twice or in part. Use another backup.`, { file, space });
