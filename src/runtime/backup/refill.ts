/**
 * Rebuilds one key space, the default space or a copy of a space, from the pieces of a backup.
 *
 * src/runtime/backup/format.ts defines the *pieces*, and pieces.ts explains how `alive` conveys the deletes of an
 * incremental backup.
 */
import { Clock } from '../../../crdts/causality/clock.ts';
import { Engine } from '../../../crdts/engine/engine.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import type { StoredRecord, SentRecord } from '../../../crdts/records/record.ts';
import type { OrderedStore } from '../../../crdts/ordered/store.ts';
import { hex, unhex } from '../../core/protocol/terms.ts';
import { Fingerprint, withVersion } from '../../core/repair/fingerprint.ts';
import { decodeRemoval, PendingRemovals } from '../../core/replica/data/pending-removals.ts';
import { ClockBases } from '../../core/sync/clocks/clock-bases.ts';
import { scopeOf } from './pieces.ts';
import type { Alive, BackupClocks, BackupEnd } from './format.ts';
import { stockRecordAt } from '../../../crdts/stocks/stock-path.ts';
import { noteRestoredMark } from '../../core/replica/trash/trash-notes.ts';
import { EVERY_STOCK, StockIndex } from '../../core/replica/stock/stock-index.ts';
import { FINGERPRINT_KEY } from '../../../crdts/engine/key-layout.ts';

export class Refill {
  dots = 0;
  /** The fingerprint of the original, according to the last file read. */
  fingerprint = '';
  readonly engine: Engine;
  #sum: Fingerprint;
  #stocks: StockIndex | undefined;

  /** `store` is empty, except in a merge. */
  constructor(store: OrderedStore, hash: (bytes: Uint8Array) => Uint8Array) {
    this.engine = new Engine(store);
    this.#sum = Fingerprint.from(hash, store.get(FINGERPRINT_KEY));
  }

  /** Call before the records of a full backup, so that `check` can compare their sum. */
  begin({ fingerprintVersion = 1 }: BackupClocks): this {
    this.#sum = this.#sum.zero(fingerprintVersion);
    return this;
  }

  add(records: readonly SentRecord[]): void {
    for (const { path, entries, causalContext } of records) this.#put(path, { entries, causalContext });
  }

  /** ⚑ stock-fence: the node may have spent its shares since the backup. */
  fenceStocks(): void {
    this.#stocks?.fence(EVERY_STOCK);
  }

  #put(path: Path, row: StoredRecord): void {
    const before = this.engine.read(path);
    this.engine.restore(path, row);
    const stock = stockRecordAt(path);
    if (stock?.line) (this.#stocks ??= new StockIndex(this.engine.store)).add(stock.map);
    noteRestoredMark(this.engine.store, path);
    this.#sum.change(path, before, row);
    this.dots += row.entries.length - before.entries.length;
  }

  /** Removes the dots in the piece's range that are in the previous backup's `clock` and that were dropped since. */
  removeDead(alive: Alive, clock: Clock): void {
    const dead = scopeOf(alive, clock).minus(alive.held);
    for (const rest = dead.clone(); !rest.isEmpty; ) {
      for (const path of new Set(this.engine.walk(rest, 256).map((dot) => dot.path))) {
        const { entries, causalContext } = this.engine.read(path);
        this.#put(path, { entries: entries.filter(({ actor, n }) => !dead.has(actor, n)), causalContext });
      }
    }
  }

  /** Each piece has passed its checksum. This checks that together they match the original. Throws `BackupBroken`. */
  check(file: string, { dots, fingerprint }: BackupEnd, isFull: boolean): void {
    this.fingerprint = fingerprint;
    if (dots === this.dots && (!isFull || fingerprint === hex(this.#sum.bytes()))) return;
    const text = `The contents of ${file} do not match the store that was backed up. Make a new full backup and restore that.`;
    throw new HearsayError('BackupBroken', text, { file, dots, found: this.dots });
  }

  /** For a merge, which has no original: the fingerprint is the stored one with all changes since. */
  keepSum(): void {
    this.fingerprint = hex(this.#sum.bytes());
  }

  /** Writes the clocks and the fingerprint. */
  finish({ clock, floors, fingerprintVersion = 1, bases = '', removals = [] }: BackupClocks): void {
    const { engine } = this;
    engine.complete(clock);
    engine.raiseWatermarks(floors);
    engine.closeBatch();
    const adopted = new ClockBases(engine);
    adopted.adopt(Buffer.from(bases, 'base64url'), new Clock());
    adopted.save();
    const pending = new PendingRemovals(engine);
    for (const removal of removals) pending.add(decodeRemoval(Buffer.from(removal, 'base64url')));
    // ⚑ backup-true: store the original fingerprint, not one computed from these records. If an incremental backup
    // holds a corrupt value, verify and the consistency guard then detect it in the restored store too.
    engine.store.put(FINGERPRINT_KEY, withVersion(unhex(this.fingerprint), fingerprintVersion));
  }
}
