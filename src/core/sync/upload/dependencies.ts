/**
 * Which earlier events a leaf's unsent batches depend on (`Edit.dependsOn`). An undo is such a batch:
 *
 *     +500 (refused), undo: −500      the undo must be refused too
 *
 * The upload sends a dependent batch once the earlier ones have their outcomes, and marks it if one that it depends on
 * was handed back (upload.ts). So members need no memory of refusals, and the two batches may go to different ones.
 *
 *     s d <dot> → dots      what the batch that starts with this event depends on, stored in the batch's commit
 *
 * There is at most one entry for each unsent batch. It is deleted once the connected members have the batch.
 */
import { Writer } from '../../../../crdts/bytes.ts';
import { Clock } from '../../../../crdts/clock.ts';
import type { Dot } from '../../../../crdts/dot.ts';
import type { Edit } from '../../../../crdts/engine.ts';
import { endOfPrefix } from '../../../../crdts/path.ts';
import { dotOfKey, keyOfDot } from '../../../../crdts/records.ts';
import type { Key, OrderedStore } from '../../../../crdts/store.ts';
import { readChecksummed, withChecksum } from '../checksummed.ts';
import type { OwnRuns } from './own-runs.ts';

const DEPENDENCIES: Key = 'h\0\0sd';

export class Dependencies {
  readonly #store: OrderedStore;
  readonly #runs: OwnRuns;
  /** Null stands for a corrupt entry. */
  readonly #all = new Map<Key, Clock | null>();

  constructor(store: OrderedStore, runs: OwnRuns) {
    this.#store = store;
    this.#runs = runs;
    for (const [key, value] of store.range(DEPENDENCIES, endOfPrefix(DEPENDENCIES)))
      this.#all.set(
        key,
        readChecksummed(value, (reader) => Clock.read(reader)),
      );
  }

  /** Call with each batch and its events. */
  written(edits: readonly Edit[], [first]: readonly Dot[]): void {
    if (first === undefined || edits.every(({ dependsOn }) => dependsOn === undefined)) return;
    // The edits of a large batch may all have the same list.
    this.add(first, [...new Set(edits.map(({ dependsOn }) => dependsOn ?? []))].flat());
  }

  /** Notes that the batch which starts with `first` depends on `events`. Only this leaf's earlier ones count. */
  add(first: Dot, events: Iterable<Dot>): void {
    const dots = new Clock();
    for (const dot of events)
      if (this.#runs.has(dot.actor) && this.#runs.isBefore(dot, first)) dots.add(dot.actor, dot.n);
    if (dots.isEmpty) return;
    const writer = new Writer();
    dots.write(writer);
    this.#store.put(keyOf(first), withChecksum(writer.finish()));
    this.#all.set(keyOf(first), dots);
  }

  /** Returns undefined if no dependent batch starts here. After corruption, it depends on all earlier events. */
  of(first: Dot): Clock | undefined {
    const dots = this.#all.size === 0 ? undefined : this.#all.get(keyOf(first));
    return dots === null ? this.#runs.allFrom(null).minus(this.#runs.allFrom(first)) : dots;
  }

  forgetBefore(position: Dot): void {
    for (const key of this.#all.keys()) {
      if (!this.#runs.isBefore(dotOfKey(key.slice(DEPENDENCIES.length)), position)) continue;
      this.#store.delete(key);
      this.#all.delete(key);
    }
  }
}

const keyOf = ({ actor, n }: Dot): Key => DEPENDENCIES + keyOfDot(actor, n);
