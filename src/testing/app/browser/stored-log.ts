/** Reads what is durable of one space in a simulated browser, without the help of any tab. */
import { Engine } from '../../../../crdts/engine.ts';
import { RollingLog } from '../../../platform/storage/indexeddb/rolling-log.ts';
import { memoryStorage } from '../../../platform/storage/memory.ts';
import type { Database } from './indexeddb.ts';

export class StoredLog {
  readonly #database: Database;
  #log = new RollingLog();
  #memory = memoryStorage();
  #last = 0;

  constructor(database: Database) {
    this.#database = database;
  }

  read(): Engine {
    const rows = (this.#database.tables.get('frames')?.rows ?? []) as readonly (readonly [number, ArrayBuffer])[];
    const hasMissedFrames = (rows[0]?.[0] ?? 0) > this.#last + 1;
    if (hasMissedFrames) [this.#log, this.#memory] = [new RollingLog(), memoryStorage()];
    const pieces: Uint8Array[] = [];
    for (const [key, piece] of rows.filter(([each]) => each > this.#last)) {
      pieces.push(new Uint8Array(piece));
      if (Number.isInteger(key))
        this.#log.load((this.#last = key), new Uint8Array(Buffer.concat(pieces.splice(0))), this.#memory);
    }
    return new Engine(this.#memory);
  }
}
