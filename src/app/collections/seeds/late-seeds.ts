/**
 * Finishes the delete of a starter row that another device's seed has outlived (crdts/rows/seed-marker.ts).
 *
 * Every replica that has called `seed` for the row does this. Rules take such a row for deleted, so they allow it to anybody.
 * A marker may arrive before its id, so this acts only while the store lacks no cause of what it holds.
 *
 * If the row was edited, only its `id` is removed. The rest is then like any edit that has met a delete: its writer
 * lists it as unsaved, and src/app/collections/writing/leftovers.ts removes it.
 */
import { removalsUnder } from '../../../../crdts/handles/host.ts';
import { hostOf } from '../../../../crdts/handles/host-owner.ts';
import type { Path } from '../../../../crdts/encoding/path.ts';
import { ofKind } from '../../../../crdts/records/record.ts';
import { EDITED_SUFFIX, ID_SUFFIX, PURGED_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import { hasOutlivedDelete, markerPathOf } from '../../../../crdts/rows/seed-marker.ts';
import { removeRecord } from '../../../../crdts/types/register.ts';
import { isOn } from '../../../../crdts/types/toggle.ts';
import { soon } from '../../../platform/system/timers.ts';
import type { Source } from '../../live/source.ts';
import { unrecorded } from '../../live/unrecorded.ts';
import type { Table } from '../reading/table.ts';
import { removeLeftoversOfDeletes } from '../writing/leftovers.ts';

const watchers = new WeakMap<Source, LateSeeds>();

/** Watches the row until the store closes. Calling it twice is safe. */
export function removeLateSeeds(table: Table, id: string): void {
  const { source } = table.hub;
  if (!watchers.has(source)) watchers.set(source, new LateSeeds(source));
  watchers.get(source)!.watch(table.pathOf(id));
}

class LateSeeds {
  readonly #source: Source;
  /** The map of each starter row, by the paths of its id and its marker. */
  readonly #maps = new Map<Path, Path>();
  /** The rows to examine once the store is settled. */
  readonly #due = new Set<Path>();
  /** The ids that this run has tried to remove. A member of an earlier release may refuse that, and must not be asked for ever. */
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

  /** Returns false if it is too early. A step follows then. */
  #examine(map: Path): boolean {
    const source = this.#source;
    const host = hostOf(source.store);
    try {
      if (!source.isSettled || source.isLoading || host.context?.observed?.engine.isWidened !== false) return false;
      if (!hasOutlivedDelete(host, map)) return true;
      const ids = ofKind(host.entries(map + ID_SUFFIX), 'live')
        .map(({ time }) => time)
        .sort((a, b) => a - b)
        .join();
      if (this.#tried.get(map) === ids) return true;
      const removals = isOn(host.entries(map + EDITED_SUFFIX), 0)
        ? [removeRecord(map + ID_SUFFIX)]
        : removalsUnder(host, map).filter(({ path }) => path !== map + PURGED_SUFFIX);
      unrecorded(source, () => host.write(removals)).catch(() => {});
      this.#tried.set(map, ids);
    } catch {
      // The store is closed or may only read. Another replica removes the row.
    }
    return true;
  }
}
