/**
 * Removes the fields that remain when an edit of a row meets its delete. They are never shown, but would take space
 * forever.
 *
 * A row that has `~edited` and no `id` was deleted, unless `id` has yet to arrive. So fields are removed only while the
 * store is settled: it then has every cause of the edit, which includes the insert.
 */
import { isPresent, removalsUnder } from '../../../crdts/host.ts';
import type { Path } from '../../../crdts/path.ts';
import { EDITED_SUFFIX, ID_SUFFIX } from '../../../crdts/row-layout.ts';
import { hostOf, type Source } from '../live/source.ts';
import { unrecorded } from '../live/unrecorded.ts';
import { soon } from '../../platform/system/timers.ts';

/** Rows per turn of the event loop. */
const ROWS_MAX = 100;

export class Leftovers {
  readonly #source: Source;
  /** The paths of the rows' maps. */
  readonly #maps = new Set<Path>();
  #isScheduled = false;

  constructor(source: Source) {
    this.#source = source;
  }

  /** Removes the leftovers in a later turn, because the caller may be a render. */
  add(map: Path): void {
    this.#maps.add(map);
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    soon(this.#run);
  }

  readonly #run = (): void => {
    const source = this.#source;
    for (let left = ROWS_MAX; left > 0 && source.isSettled; left--) {
      const [map] = this.#maps;
      if (map === undefined) break;
      this.#maps.delete(map);
      this.#remove(map);
    }
    this.#isScheduled = this.#maps.size > 0;
    if (!this.#isScheduled) return;
    if (source.isSettled) return soon(this.#run);
    const stop = source.onStep(() => {
      if (!source.isSettled) return;
      stop();
      soon(this.#run);
    });
  };

  #remove(map: Path): void {
    const host = hostOf(this.#source.store);
    const has = (suffix: Path): boolean => isPresent(map + suffix, host.entries(map + suffix), 0);
    try {
      if (has(EDITED_SUFFIX) && !has(ID_SUFFIX))
        unrecorded(this.#source, () => host.write(removalsUnder(host, map))).catch(() => {});
    } catch {
      // The store is closed or may only read. Another replica removes the fields.
    }
  }
}
