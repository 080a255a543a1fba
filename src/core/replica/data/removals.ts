/**
 * Removes everything under a prefix, a *slice* of a few records at a time, so that a large removal does not block other
 * work.
 *
 *     begin ──pending removal stored──▶ in progress: one slice of records per turn ──▶ done
 *
 * Removing a set of a million elements takes a while, yet local readers see it disappear at once. This is because the
 * removal begins by storing a *pending removal*, which tells readers to hide the records that are still to be removed
 * (pending-removals.ts).
 *
 * ⚑ removal-seen: a removal affects only what existed when it began. If a local write or a peer's message is about to
 * change a record that is still to be removed, `settle` removes the record first. Otherwise a later slice would remove
 * the new value too.
 * ⚑ removal-whole: a removal is all or nothing. The pending removal becomes durable no later than the first slice, so
 * an interrupted removal resumes after a restart.
 */
import type { RemovalId, Removed } from '../../protocol/terms.ts';
import { Clock } from '../../../../crdts/causality/clock.ts';
import type { Dot } from '../../../../crdts/causality/dot.ts';
import { type Edit, type Engine, isCorruptionError } from '../../../../crdts/engine/engine.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { isPresent, removalOf } from '../../../../crdts/handles/handles.ts';
import { endOfName, endOfPrefix, type Path } from '../../../../crdts/encoding/path.ts';
import type { StoredRecord, SentRecord } from '../../../../crdts/records/record.ts';
import { EDITED_SUFFIX, ID_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import { type Claim, FairShare, OWNER_USER } from '../../cluster/fair-share.ts';
import { PendingRemovals } from './pending-removals.ts';
import { SLICE_RECORDS } from '../../../../crdts/handles/host.ts';

/**
 * Concurrent removals, which users share. Every record that is read or written is checked against each, but a short
 * burst is harmless.
 */
const REMOVALS_MAX = 100;

/** The next slice waits while more than this many batches are not durable, so the disk sets the pace. */
const BATCHES_AHEAD = 2;

/** The progress of one removal in this run. */
interface Progress {
  readonly events: Clock;
  readonly skipped: Clock;
  /** Where the next slice begins. Empty at the start. */
  at: Path;
  /** Corrupt records that could not be removed. */
  damagedCount: number;
}

export interface RemovalParts {
  readonly engine: Engine;
  /** Applies the edits as events of this replica. */
  readonly apply: (edits: readonly Edit[]) => readonly Dot[];
  readonly over: (removed: Removed) => void;
  /** Records in a slice; default `SLICE_RECORDS`. */
  readonly sliceRecords?: number | undefined;
}

export class Removals {
  /** The pending removals. */
  readonly notes: PendingRemovals;
  readonly #parts: RemovalParts;
  readonly #progress = new Map<RemovalId, Progress>();
  readonly #room = new FairShare(REMOVALS_MAX);
  /** Each removal that began in this run has a claim on its user's part of `REMOVALS_MAX` (fair-share.ts). */
  readonly #claims = new Map<RemovalId, Claim>();
  /** One claim for the removals of earlier runs. A pending removal does not name its user. */
  readonly #resumed = this.#room.claim(OWNER_USER);

  constructor(parts: RemovalParts) {
    this.#parts = parts;
    this.notes = new PendingRemovals(parts.engine);
    this.#resumed.add(this.notes.size);
  }

  get isIdle(): boolean {
    return this.notes.size === 0;
  }

  /** Starts a removal. Throws `Overloaded`. */
  begin(prefix: Path, user = OWNER_USER): RemovalId {
    if (!this.#room.admits(user, 1)) {
      const text = `${REMOVALS_MAX} large containers are already being removed. Wait for these deletes to finish.`;
      throw new HearsayError('Overloaded', text, { limit: REMOVALS_MAX });
    }
    const id = this.notes.add({ prefix, before: this.#parts.engine.clock.clone() });
    const claim = this.#room.claim(user);
    claim.add();
    this.#claims.set(id, claim);
    return id;
  }

  /** ⚑ removal-seen: call before writing to these paths. Carries out their pending removals. Throws `RecordDamaged`. */
  settle(paths: Iterable<Path>): void {
    if (this.isIdle) return;
    for (const path of paths) {
      if (!this.notes.isAbout(path)) continue;
      const row = this.#parts.engine.read(path);
      const id = this.notes.of(path, row.entries);
      if (id !== undefined) this.#carryOut(this.#progressOf(id), removalsOf(path, row));
    }
  }

  /** Like `settle`, for records from a peer. Skips records that are corrupt here. */
  settleRecords(records: readonly Pick<SentRecord, 'path'>[]): void {
    if (this.isIdle) return;
    for (const { path } of records) {
      try {
        this.settle([path]);
      } catch (error) {
        if (!isCorruptionError(error)) throw error;
      }
    }
  }

  /** Whether the next slice may run. `batchesAhead` is the number of batches that are not durable yet. */
  isDue(batchesAhead: number): boolean {
    return !this.isIdle && batchesAhead <= BATCHES_AHEAD;
  }

  /** Runs one slice of the oldest removal. */
  advance(): void {
    const { oldest } = this.notes;
    if (oldest === undefined) return;
    const [id, { prefix, before }] = oldest;
    const { engine, over, sliceRecords = SLICE_RECORDS } = this.#parts;
    const progress = this.#progressOf(id);
    const edits: Edit[] = [];
    let count = 0;
    const start = progress.at > prefix ? progress.at : prefix;
    try {
      for (const [path, row] of engine.records(start, endOfPrefix(prefix), false, sliceRecords)) {
        const removals = this.notes.of(path, row.entries) === id ? removalsOf(path, row) : [];
        edits.push(...removals);
        // One interval for each writer keeps the clock small.
        for (const { actor, n } of removals.length === 0 ? row.entries : [])
          if (before.has(actor, n)) progress.skipped.add(actor, n, before.max(actor));
        progress.at = `${path}\0`;
        if (++count === sliceRecords) break;
      }
    } catch (error) {
      if (!isCorruptionError(error)) throw error;
      // Skip the corrupt record. It is fetched from a peer, and can be removed again afterwards.
      progress.damagedCount++;
      const path = (error as HearsayError).facts['path'] as Path;
      progress.at = `${path}\0`;
      // A corrupt record before the range stands for the whole map that has the range.
      if (path >= start) count = sliceRecords;
    }
    if (count === sliceRecords) edits.push(...this.#restOfRow(id, progress.at));
    this.#carryOut(progress, edits);
    if (count === sliceRecords) return;
    this.notes.delete(id);
    this.#progress.delete(id);
    (this.#claims.get(id) ?? this.#resumed).release(1);
    this.#claims.delete(id);
    const { events, skipped, damagedCount } = progress;
    over({ removal: id, events, skipped: skipped.intersect(before), damagedCount });
  }

  /**
   * Returns the removals of a row's fields from `start` on, except its sets and maps. With a field left, the row would
   * read as invalid. With `~edited`, the rest would pass for edits that the delete has not seen (lost-edits.ts).
   */
  #restOfRow(id: RemovalId, start: Path): Edit[] {
    const { engine } = this.#parts;
    const map = start.slice(0, endOfName(start, 0) + 1);
    const isDue = (path: Path): boolean => this.notes.of(path, engine.storedRecord(path)?.entries ?? []) === id;
    try {
      if (!isDue(map + ID_SUFFIX) && !isDue(map + EDITED_SUFFIX)) return [];
      const paths = new Set([map + ID_SUFFIX, map + EDITED_SUFFIX]);
      for (let at = start, left = SLICE_RECORDS; left > 0; left--) {
        const [[path] = []] = engine.storedRows(at, endOfPrefix(map));
        if (path === undefined) break;
        const field = path.slice(0, endOfName(path, map.length) + 1);
        paths.add(field);
        at = endOfPrefix(field);
      }
      return [...paths]
        .filter((path) => path >= start && isDue(path))
        .flatMap((path) => removalsOf(path, engine.read(path)));
    } catch (error) {
      if (!isCorruptionError(error)) throw error;
      // A later slice meets the corrupt record, and counts it.
      return [];
    }
  }

  #progressOf(id: RemovalId): Progress {
    let progress = this.#progress.get(id);
    if (progress === undefined) {
      progress = { events: new Clock(), skipped: new Clock(), at: '', damagedCount: 0 };
      this.#progress.set(id, progress);
    }
    return progress;
  }

  #carryOut({ events }: Progress, edits: readonly Edit[]): void {
    for (const { actor, n } of this.#parts.apply(edits)) events.add(actor, n, n);
  }
}

/** The edits that remove a record. A winning *off* is a live dot but is already absent, so it is left alone. */
const removalsOf = (path: Path, row: StoredRecord): Edit[] =>
  isPresent(path, row.entries, 0) ? [{ ...removalOf(path), row }] : [];
