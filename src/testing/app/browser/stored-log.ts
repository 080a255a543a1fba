/**
 * Reads what is durable of one space in a simulated browser, without the help of any tab.
 *
 * It repeats the layout of src/platform/storage/indexeddb/indexeddb-frames.ts, which explains *frames*, *segments* and
 * the fractional keys of their pieces. The segments are in the object store `owner`.
 */
import { Engine } from '../../../../crdts/engine/engine.ts';
import { PackedStore } from '../../../../crdts/packed/packed-store.ts';
import { RollingLog } from '../../../platform/storage/indexeddb/rolling-log.ts';
import { LoadedStore } from '../../../platform/storage/indexeddb/loaded-store.ts';
import { Segment } from '../../../platform/storage/indexeddb/segment.ts';
import type { Database } from './indexeddb.ts';

export class StoredLog {
  readonly #database: Database;
  #log = new RollingLog();
  #memory = new LoadedStore();
  #last = 0;

  constructor(database: Database) {
    this.#database = database;
  }

  read(): Engine {
    const frames = [...this.#joined('frames', this.#last)];
    const hasMissedFrames = (frames[0]?.[0] ?? 0) > this.#last + 1;
    if (hasMissedFrames) {
      [this.#log, this.#memory] = [new RollingLog(), new LoadedStore()];
      this.#memory.loadSegments(Array.from(this.#joined('owner', 0), (each) => new Segment(...each)));
    }
    for (const [number, bytes] of frames) this.#log.load((this.#last = number), bytes, this.#memory);
    return new Engine(this.#log.isPacked ? new PackedStore(this.#memory) : this.#memory);
  }

  /** Yields the frames or segments after number `last`. */
  *#joined(table: string, last: number): Generator<[number, Uint8Array], void> {
    const rows = (this.#database.tables.get(table)?.rows ?? []) as readonly (readonly [number, ArrayBuffer])[];
    const pieces: Uint8Array[] = [];
    for (const [key, piece] of rows.filter(([each]) => Number.isFinite(each) && each > last)) {
      pieces.push(new Uint8Array(piece));
      if (Number.isInteger(key)) yield [key, new Uint8Array(Buffer.concat(pieces.splice(0)))];
    }
  }
}
