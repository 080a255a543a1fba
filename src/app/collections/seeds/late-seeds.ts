/**
 * Hides a starter row that a user has deleted, and that a *late seed* has brought back. A *seed* is one device's
 * write of a starter row (seed.ts). It is late if it is concurrent with the delete, which therefore did not hide it.
 *
 * Each seed writes a dot to the row's `id`, and one to a *marker* that deletes leave in place. A marker without its id
 * therefore proves a delete (crdts/rows/seed-marker.ts). But a marker may also just have arrived before its id. So rows
 * are examined only while the store is *settled*: it lacks no cause of anything that it holds (src/app/live/source.ts).
 *
 * Every replica that has called `seed` for the row attaches the late seed to the deletion, or erases it if the row is purged
 * (crdts/rows/leftovers.ts). Write rules treat such a row as deleted already, so they allow that to any user.
 *
 * If the row was edited, only its `id` is hidden. The other fields are then like any edit that was concurrent with a
 * delete: their writer lists them as unsaved, and src/app/collections/writing/leftovers.ts clears them away.
 */
import type { Path } from '../../../../crdts/encoding/path.ts';
import { ofKind } from '../../../../crdts/records/record.ts';
import { EDITED_SUFFIX, ID_SUFFIX, PURGED_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import { hasOutlivedDelete, markerPathOf } from '../../../../crdts/rows/seed-marker.ts';
import { isOn } from '../../../../crdts/types/toggle.ts';
import { soon } from '../../../platform/system/timers.ts';
import type { Source } from '../../live/source.ts';
import { unrecorded } from '../../live/unrecorded.ts';
import type { Table } from '../reading/table.ts';
import { removeLeftoversOfDeletes } from '../writing/leftovers.ts';
import { editsOfHiding } from '../../../../crdts/rows/leftovers.ts';

const watchers = new WeakMap<Source, LateSeeds>();

/** Watches the row until the store closes. Calling it twice is safe. */
export function removeLateSeeds(table: Table, id: string): void {
  const { source } = table.hub;
  if (!watchers.has(source)) watchers.set(source, new LateSeeds(source));
  watchers.get(source)!.watch(table.pathOf(id));
}

class LateSeeds {
  readonly #source: Source;
  /** The path of each starter row's map, by the path of the row's id and by that of its marker. */
  readonly #maps = new Map<Path, Path>();
  /** The rows to examine once the store is settled. */
  readonly #due = new Set<Path>();
  /**
   * For each row, the timestamps of the dots that its `id` had when this process last tried to remove it. A write
   * rule may refuse the removal and restore the `id`. Without this map, the attempts would never end.
   */
  readonly #tried = new Map<Path, string>();
  #isScheduled = false;

  constructor(source: Source) {
    this.#source = source;
    removeLeftoversOfDeletes(source);
    source.onStep((paths) => {
      for (const path of paths ?? this.#maps.keys()) if (this.#maps.has(path)) this.#due.add(this.#maps.get(path)!);
      this.#schedule();
    });
  }

  watch(map: Path): void {
    this.#maps.set(map + ID_SUFFIX, map).set(markerPathOf(map)!, map);
    this.#due.add(map);
    this.#schedule();
  }

  #schedule(): void {
    if (this.#isScheduled || this.#due.size === 0) return;
    this.#isScheduled = true;
    soon(() => {
      this.#isScheduled = false;
      for (const map of this.#due) if (this.#examine(map)) this.#due.delete(map);
    });
  }

  /**
   * Removes the row if only late seeds keep it. Returns false if the store may lack data that decides this. The row
   * then stays in `#due`, and is examined again after the source's next *step*, in which it reports a change.
   */
  #examine(map: Path): boolean {
    const source = this.#source;
    const host = source.access;
    try {
      // A *widened* leaf has begun to hold more key prefixes, and may still lack their records
      // (crdts/engine/earlier-clocks.ts). `replica` is undefined once the store is destroyed.
      if (!source.isSettled || source.isLoading || host.shared.replica?.isWidened !== false) return false;
      if (!hasOutlivedDelete(host, map)) return true;
      const ids = ofKind(host.entries(map + ID_SUFFIX), 'live')
        .map(({ time }) => time)
        .sort((a, b) => a - b)
        .join();
      if (this.#tried.get(map) === ids) return true;
      // The flag `~purged` must stay until members have removed the row's children
      // (src/core/schema/row-changes.ts).
      const isEdited = isOn(host.entries(map + EDITED_SUFFIX), 0);
      const edits = editsOfHiding(host, map, (path) =>
        isEdited ? path === map + ID_SUFFIX : path !== map + PURGED_SUFFIX,
      );
      // The user has not made this write, so undo histories leave it out.
      unrecorded(source, () => host.write(edits)).catch(() => {});
      this.#tried.set(map, ids);
    } catch {
      // The store is closed or may only read. Another replica removes the row.
    }
    return true;
  }
}
