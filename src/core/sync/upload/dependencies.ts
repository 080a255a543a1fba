/**
 * Which earlier events a leaf's unsent batches depend on (`Edit.dependsOn`). An undo is such a batch:
 *
 *     +500 (refused), undo: −500      the undo must be refused too
 *
 * The upload sends a dependent batch once the earlier ones have their outcomes, and marks it if one that it depends on
 * was listed as unsaved (upload.ts). So members need no memory of refusals, and the two batches may go to different ones.
 *
 * An event that the history has dropped gets no validation result, and nothing tells which batch it was part of. A batch that
 * depends on one therefore depends on all unsent events before the overflow.
 *
 *     s d <first dot> → last number, dots      what this batch depends on, stored in the batch's commit
 *
 * There is at most one entry for each unsent batch. It is deleted once the connected members have the batch.
 */
import { Writer } from '../../../../crdts/encoding/bytes.ts';
import { Clock } from '../../../../crdts/causality/clock.ts';
import type { Dot } from '../../../../crdts/causality/dot.ts';
import type { Edit } from '../../../../crdts/engine/engine.ts';
import { dotOfKey, keyOfDot } from '../../../../crdts/records/records.ts';
import type { Key, OrderedStore } from '../../../../crdts/ordered/store.ts';
import { endOfKeys } from '../../../../crdts/ordered/stored-map.ts';
import { readChecksummed, withChecksum } from '../checksummed.ts';
import type { OwnRuns } from './own-runs.ts';

const DEPENDENCIES: Key = 'h\0\0sd';

export interface Dependent {
  /** The number of the batch's last event. */
  readonly to: number;
  readonly earlier: Clock;
}

export class Dependencies {
  readonly #store: OrderedStore;
  readonly #runs: OwnRuns;
  readonly #inDoubt: (dots: Clock) => Clock;
  /** Null stands for a corrupt entry. */
  readonly #all = new Map<Key, Dependent | null>();

  /** `inDoubt` returns the events whose validation results stand in for those of `dots` that will get none. */
  constructor(store: OrderedStore, runs: OwnRuns, inDoubt: (dots: Clock) => Clock) {
    this.#store = store;
    this.#runs = runs;
    this.#inDoubt = inDoubt;
    for (const [key, value] of store.range(DEPENDENCIES, endOfKeys(DEPENDENCIES)))
      this.#all.set(
        key,
        readChecksummed(value, (reader) => ({ to: reader.varint(), earlier: Clock.read(reader) })),
      );
  }

  /** Call with each batch and its events. */
  written(edits: readonly Edit[], dots: readonly Dot[]): void {
    const [first] = dots;
    if (first === undefined || edits.every(({ dependsOn }) => dependsOn === undefined)) return;
    // The edits of a large batch may all have the same list.
    this.add(first, (dots.at(-1) as Dot).n, [...new Set(edits.map(({ dependsOn }) => dependsOn ?? []))].flat());
  }

  /** Notes that the batch from `first` to the number `to` depends on `events`. Only this leaf's earlier ones count. */
  add(first: Dot, to: number, events: Iterable<Dot>): void {
    const earlier = new Clock();
    for (const dot of events)
      if (this.#runs.has(dot.actor) && this.#runs.isBefore(dot, first)) earlier.add(dot.actor, dot.n);
    if (!earlier.isEmpty) this.#put(first, { to, earlier });
  }

  #put(first: Dot, { to, earlier }: Dependent): void {
    earlier.addAll(this.#inDoubt(earlier).minus(this.#runs.allFrom(first)));
    const writer = new Writer();
    writer.varint(to);
    earlier.write(writer);
    this.#store.put(keyOf(first), withChecksum(writer.finish()));
    this.#all.set(keyOf(first), { to, earlier });
  }

  /** Returns undefined if no dependent batch starts here. After corruption, it depends on all earlier events. */
  of(first: Dot): Dependent | undefined {
    const dependent = this.#all.size === 0 ? undefined : this.#all.get(keyOf(first));
    if (dependent !== null) return dependent;
    return { to: Infinity, earlier: this.#runs.allFrom(null).minus(this.#runs.allFrom(first)) };
  }

  /** Call when the history has dropped the replaced events. */
  overflowed(isHeld: (dot: Dot) => boolean): void {
    for (const [key, dependent] of this.#all) {
      if (dependent === null) continue;
      const first = dotAt(key);
      let { n } = first;
      while (n <= dependent.to && !isHeld({ actor: first.actor, n })) n++;
      if (n > dependent.to) this.#delete(key);
      else this.#put(first, dependent);
    }
  }

  forgetBefore(position: Dot): void {
    for (const key of this.#all.keys()) if (this.#runs.isBefore(dotAt(key), position)) this.#delete(key);
  }

  #delete(key: Key): void {
    this.#store.delete(key);
    this.#all.delete(key);
  }
}

const keyOf = ({ actor, n }: Dot): Key => DEPENDENCIES + keyOfDot(actor, n);
const dotAt = (key: Key): Dot => dotOfKey(key.slice(DEPENDENCIES.length));
