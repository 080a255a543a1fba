/**
 * Removes the fields that remain when an edit of a row meets its delete. They are never shown, but would take space
 * forever.
 *
 * A row that has `~edited` and no `id` was deleted, unless `id` has yet to arrive. So fields are removed only while the
 * store is settled: it then has every cause of the edit, which includes the insert.
 *
 * A leaf finds its lost edits by these fields (src/core/replica/outcomes/lost-edits.ts). So a row with a leaf's values is left to
 * that leaf, which removes it once they are listed as unsaved. The leaf may never return, so this has a time limit.
 */
import { removalsUnder } from '../../../../crdts/handles/host.ts';
import type { Path } from '../../../../crdts/encoding/path.ts';
import { ID_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import { wallMsOf } from '../../../../crdts/causality/timestamp.ts';
import { timeOf } from '../../../core/cluster/notices.ts';
import { rowAt } from '../../live/row-keys.ts';
import type { Source } from '../../live/source.ts';
import { unrecorded } from '../../live/unrecorded.ts';
import { idle, soon } from '../../../platform/system/timers.ts';
import { hasLeftovers } from '../../../../crdts/rows/leftovers.ts';
import { unclaimedIn } from '../../local/unclaimed.ts';

/** Rows per turn of the event loop. */
const ROWS_MAX = 100;
/** How long after an edit its values are left to their writer. */
const KEEP_MS = 30 * 86_400_000;
/** An older edit may have just been uploaded, and its writer needs time to get the delete. */
const GRACE_MS = 60_000;

const watched = new WeakSet<Source>();

/**
 * Examines each row that is deleted from now on. A table finds leftovers only in the rows that it reads, and a member may
 * never again read those that it has backfilled. Calling it twice is safe.
 */
export function removeLeftoversOfDeletes(source: Source): void {
  if (watched.has(source)) return;
  watched.add(source);
  const leftovers = new Leftovers(source);
  source.onStep((paths) => {
    for (const path of paths ?? []) {
      const map = path.endsWith(ID_SUFFIX) ? rowAt(source, path) : undefined;
      if (map !== undefined && hasLeftovers(source.access, map)) leftovers.add(map);
    }
  });
}

export class Leftovers {
  readonly #source: Source;
  /** The paths of the rows' maps. */
  readonly #maps = new Set<Path>();
  /** The rows whose values this leaf is about to list as unsaved. */
  readonly #unlisted = new Set<Path>();
  /** The rows with old values of other leaves, and whether their grace period is over. */
  readonly #old = new Map<Path, boolean>();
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
    const host = this.#source.access;
    try {
      if (hasLeftovers(host, map) && this.#mayRemove(map))
        unrecorded(this.#source, () => host.write(removalsUnder(host, map))).catch(() => {});
    } catch {
      // The store is closed or may only read. Another replica removes the fields.
    }
    if (this.#old.get(map) === true) this.#old.delete(map);
  }

  /** If the answer is about to change, the row is added again then. */
  #mayRemove(map: Path): boolean {
    const host = this.#source.access;
    if (host.shared.replica?.hasUnlistedEdits(map)) return this.#awaitListing(map);
    const others = unclaimedIn(host, map);
    if (others.some(({ id }) => wallMsOf(timeOf(id)) > host.nowMs() - KEEP_MS)) return false;
    return others.length === 0 || (this.#old.get(map) ?? this.#awaitGrace(map));
  }

  #awaitListing(map: Path): false {
    if (this.#unlisted.size === 0) {
      const stop = this.#source.shared.refusals.subscribe(() => {
        stop();
        for (const each of this.#unlisted) this.add(each);
        this.#unlisted.clear();
      });
    }
    this.#unlisted.add(map);
    return false;
  }

  #awaitGrace(map: Path): false {
    const end = (): void => {
      this.#old.set(map, true);
      this.add(map);
    };
    this.#old.set(map, false);
    idle(setTimeout(end, GRACE_MS));
    return false;
  }
}
