/**
 * Removing all that lies under a prefix, however much it is, while everybody else gets their turns.
 *
 *     begin ─noted in the store─▶ under way: a slice of records each turn ─▶ over
 *
 * To who reads here, all of it is gone at once, since the notes hide what is still to be removed (removal-notes.ts): a set of a
 * million elements takes a while, and nobody is told of an element meanwhile.
 *
 * ⚑ removal-seen: what is removed is what was here when it began, and nothing that came later. So where somebody writes to such a record, or a
 * peer's version of it comes, its removal is carried out first (`settle`).
 * ⚑ removal-whole: it is all or nothing: the note is durable with the first slice or before it, and is taken up again at the next start.
 */
import type { RemovalId, Removed } from '../protocol/terms.ts';
import { Clock } from '../../crdts/clock.ts';
import type { Dot } from '../../crdts/dot.ts';
import { type Edit, type Engine, isCorruptionError } from '../../crdts/engine.ts';
import { HearsayError } from '../../crdts/error.ts';
import { isPresent, removalOf } from '../../crdts/handles.ts';
import { endOfPrefix, type Path } from '../../crdts/path.ts';
import type { Row, SentRecord } from '../../crdts/record.ts';
import { RemovalNotes } from './removal-notes.ts';

/** Records looked at in one slice: some 10 ms. A removal of fewer is an ordinary batch, and need not come here. */
export const SLICE_RECORDS = 128;

/** At a time. Each is held against every record that is read or written, and some more at the end of a burst do no harm. */
const REMOVALS_MAX = 100;

/** Batches that may be on their way to the disk before the next slice: it sets the pace. */
const BATCHES_AHEAD = 2;

/** How far one has come, in this run. */
interface Progress {
  readonly events: Clock;
  /** Where the next slice begins; '': at the beginning. */
  at: Path;
  /** Records that the disk has damaged, and that are still there. */
  damagedCount: number;
}

export interface RemovalParts {
  readonly engine: Engine;
  /** Carries them out as events of this replica. */
  readonly apply: (edits: readonly Edit[]) => readonly Dot[];
  readonly over: (removed: Removed) => void;
  /** Records in a slice; default `SLICE_RECORDS`. */
  readonly sliceRecords?: number | undefined;
}

export class Removals {
  readonly notes: RemovalNotes;
  readonly #parts: RemovalParts;
  readonly #progress = new Map<RemovalId, Progress>();

  constructor(parts: RemovalParts) {
    this.#parts = parts;
    this.notes = new RemovalNotes(parts.engine);
  }

  get isIdle(): boolean {
    return this.notes.size === 0;
  }

  /** Throws `Overloaded`. */
  begin(prefix: Path): RemovalId {
    if (this.notes.size >= REMOVALS_MAX) {
      const text = `${REMOVALS_MAX} large containers are being removed already: await some before removing more`;
      throw new HearsayError('Overloaded', text, { limit: REMOVALS_MAX });
    }
    return this.notes.add({ prefix, before: this.#parts.engine.clock.clone() });
  }

  /** ⚑ removal-seen: somebody is about to write to these records: what is to be removed of them is removed now. Throws `RecordDamaged`. */
  settle(paths: Iterable<Path>): void {
    if (this.isIdle) return;
    for (const path of paths) {
      if (!this.notes.isAbout(path)) continue;
      const row = this.#parts.engine.read(path);
      const id = this.notes.of(path, row.entries);
      if (id !== undefined) this.#carryOut(this.#progressOf(id), removalsOf(path, row));
    }
  }

  /** As `settle`, for what a peer has sent. One that is damaged here is none to remove. */
  settleRecords(records: readonly SentRecord[]): void {
    if (this.isIdle) return;
    for (const { path } of records) {
      try {
        this.settle([path]);
      } catch (error) {
        if (!isCorruptionError(error)) throw error;
      }
    }
  }

  /** True when the next slice may be taken. `batchesAhead`: how many batches are not durable yet. */
  isDue(batchesAhead: number): boolean {
    return !this.isIdle && batchesAhead <= BATCHES_AHEAD;
  }

  /** One slice of the oldest removal. */
  advance(): void {
    const { oldest } = this.notes;
    if (oldest === undefined) return;
    const [id, { prefix }] = oldest;
    const { engine, over, sliceRecords = SLICE_RECORDS } = this.#parts;
    const progress = this.#progressOf(id);
    const edits: Edit[] = [];
    let count = 0;
    try {
      const start = progress.at > prefix ? progress.at : prefix;
      for (const [path, row] of engine.rows(start, endOfPrefix(prefix), false, sliceRecords)) {
        if (this.notes.of(path, row.entries) === id) edits.push(...removalsOf(path, row));
        progress.at = `${path}\0`;
        if (++count === sliceRecords) break;
      }
    } catch (error) {
      if (!isCorruptionError(error)) throw error;
      // It is fetched again from a peer, and may then be removed again; the others do not wait for it.
      progress.damagedCount++;
      progress.at = `${String((error as HearsayError).facts['path'])}\0`;
      count = sliceRecords;
    }
    this.#carryOut(progress, edits);
    if (count === sliceRecords) return;
    this.notes.delete(id);
    this.#progress.delete(id);
    over({ removal: id, events: progress.events, damagedCount: progress.damagedCount });
  }

  #progressOf(id: RemovalId): Progress {
    let progress = this.#progress.get(id);
    if (progress === undefined) {
      progress = { events: new Clock(), at: '', damagedCount: 0 };
      this.#progress.set(id, progress);
    }
    return progress;
  }

  #carryOut({ events }: Progress, edits: readonly Edit[]): void {
    for (const { actor, n } of this.#parts.apply(edits)) events.add(actor, n, n);
  }
}

/** An *off* that wins is live, and nothing to remove. */
const removalsOf = (path: Path, row: Row): Edit[] =>
  isPresent(path, row.entries, 0) ? [{ ...removalOf(path), row }] : [];
