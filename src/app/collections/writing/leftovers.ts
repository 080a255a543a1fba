/**
 * Clears away the fields that remain when an edit of a row meets its delete. They are attached to the deletion, so that they return
 * with a restore and go with the purge. If the row is purged already, they are erased (crdts/rows/leftovers.ts).
 *
 * A row that has `~edited` and no `id` was deleted, unless `id` has yet to arrive. So this happens only while the store is
 * settled: it then has every cause of the edit, which includes the insert.
 *
 * A replica finds its lost edits by these fields (src/core/replica/outcomes/lost-edits.ts). So each value is left to its writer, which
 * clears it away once it is listed as unsaved. The writer may never return, so in a purged row this has a time limit.
 */
import type { Path } from '../../../../crdts/encoding/path.ts';
import { EDITED_SUFFIX, ID_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import { wallMsOf } from '../../../../crdts/causality/timestamp.ts';
import { dotOfId, timeOf } from '../../../core/cluster/notices.ts';
import { rowAt } from '../../live/row-keys.ts';
import type { Source } from '../../live/source.ts';
import { unrecorded } from '../../live/unrecorded.ts';
import { idle, soon } from '../../../platform/system/timers.ts';
import { deletionsKeeping, editsOfHiding, hasLeftovers } from '../../../../crdts/rows/leftovers.ts';
import { unclaimedIn } from '../../local/unclaimed.ts';
import { Clock } from '../../../../crdts/causality/clock.ts';
import type { Edit } from '../../../../crdts/records/records.ts';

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
      if (map !== undefined) leftovers.add(map);
    }
  });
}

export class Leftovers {
  readonly #source: Source;
  /** The paths of the rows' maps. */
  readonly #maps = new Set<Path>();
  /** The rows whose values this replica is about to list as unsaved. */
  readonly #unlisted = new Set<Path>();
  /** The rows with old values of other replicas, and whether their grace period is over. */
  readonly #old = new Map<Path, boolean>();
  #isScheduled = false;

  constructor(source: Source) {
    this.#source = source;
  }

  /** Removes the leftovers in a later turn, because the caller may be a render. */
  add(map: Path): void {
    // A deleted row with a stock shows its ledger, and so looks like leftovers to a table.
    if (!hasLeftovers(this.#source.access, map)) return;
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
      const edits = hasLeftovers(host, map) ? this.#editsFor(map) : [];
      if (edits.length > 0) unrecorded(this.#source, () => host.write(edits)).catch(() => {});
    } catch {
      // The store is closed or may only read. Another replica removes the fields.
    }
    if (this.#old.get(map) === true) this.#old.delete(map);
  }

  /** If the answer is about to change, the row is added again then. */
  #editsFor(map: Path): Edit[] {
    const host = this.#source.access;
    // The replica does not know a follower tab's edit yet.
    const isUnapplied = host.unapplied?.some(({ path }) => path.startsWith(map));
    if (isUnapplied || host.shared.replica?.hasUnlistedEdits(map)) return this.#awaitListing(map);
    const others = unclaimedIn(host, map);
    if (others.length > 0 && deletionsKeeping(host, map).length > 0) {
      const dots = new Clock();
      for (const { id } of others) dots.add(...dotOfId(id));
      // Their writers need the flag if they get the row only after its purge.
      return editsOfHiding(host, map, (path, dot) => path !== map + EDITED_SUFFIX && !dots.has(dot!.actor, dot!.n));
    }
    if (others.some(({ id }) => wallMsOf(timeOf(id)) > host.nowMs() - KEEP_MS)) return [];
    if (others.length > 0 && !this.#old.has(map)) this.#awaitGrace(map);
    return others.length === 0 || this.#old.get(map) === true ? editsOfHiding(host, map, () => true) : [];
  }

  #awaitListing(map: Path): [] {
    if (this.#unlisted.size === 0) {
      const stop = this.#source.shared.refusals.subscribe(() => {
        stop();
        for (const each of this.#unlisted) this.add(each);
        this.#unlisted.clear();
      });
    }
    this.#unlisted.add(map);
    return [];
  }

  #awaitGrace(map: Path): void {
    const end = (): void => {
      this.#old.set(map, true);
      this.add(map);
    };
    this.#old.set(map, false);
    idle(setTimeout(end, GRACE_MS));
  }
}
