/**
 * Stores which earlier events each of a leaf's unsent batches depends on (`Edit.dependsOn`). If one of those events is
 * refused, the dependent batch must be refused too. An undo is such a batch:
 *
 *     batch 1 (dot a7)    add 500 to a counter      a rule refuses it, and the member reverts it
 *     batch 2 (dot a8)    undo: add −500            if this were accepted, the counter would end 500 too low
 *
 * The leaf enforces this, not the member. The upload holds back a dependent batch while a member may still refuse an
 * earlier one. If an earlier one was refused, or withheld because the leaf has lost a permission, the upload sets
 * `dependsOnRefused`, and the member refuses the batch (upload.ts). So members need not remember their refusals, and
 * the two batches may go to different members.
 *
 * An event that the history has dropped in an overflow (history.ts) is never validated, and nothing tells which batch
 * it belonged to. To be safe, a batch that depends on such an event depends on all unsent events before the overflow.
 *
 *     s d <first dot of the batch> → the number of its last event, the dots that it depends on
 *
 * The key is stored in the same commit as its batch, and is deleted once all connected members have that batch.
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
  /** The leaf's earlier events that the batch depends on. */
  readonly earlier: Clock;
}

export class Dependencies {
  readonly #store: OrderedStore;
  readonly #runs: OwnRuns;
  readonly #inDoubt: (dots: Clock) => Clock;
  /** All stored dependencies, by their keys. Null stands for a value that is corrupt. */
  readonly #all = new Map<Key, Dependent | null>();

  /**
   * `inDoubt` gets the events that a batch depends on. If one of them was dropped and will never be validated, it
   * returns further events, on which the batch then depends too.
   */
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

  /** Call after each local batch, with its edits and the dots of its events. Stores the edits' dependencies, if any. */
  written(edits: readonly Edit[], dots: readonly Dot[]): void {
    const [first] = dots;
    if (first === undefined || edits.every(({ dependsOn }) => dependsOn === undefined)) return;
    // The edits of a large batch may all share one list, so the set keeps that list from being repeated for each edit.
    this.add(first, (dots.at(-1) as Dot).n, [...new Set(edits.map(({ dependsOn }) => dependsOn ?? []))].flat());
  }

  /**
   * Stores that a batch depends on `events`. The batch starts at the dot `first`, and `to` is the number of its last
   * event. Events of other writers, and events that are not earlier than the batch, are ignored.
   */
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

  /**
   * Returns the dependencies of the batch that starts at `first`, or undefined if no dependent batch starts there. If
   * the stored value is corrupt, the batch is assumed to depend on all earlier events of the leaf.
   */
  of(first: Dot): Dependent | undefined {
    const dependent = this.#all.size === 0 ? undefined : this.#all.get(keyOf(first));
    if (dependent !== null) return dependent;
    return { to: Infinity, earlier: this.#runs.allFrom(null).minus(this.#runs.allFrom(first)) };
  }

  /**
   * Call when the history has dropped its replaced events. `isHeld` tells whether an event is still in its record. A
   * batch without any such event is forgotten. The others are stored again, because they may now depend on a dropped
   * event.
   */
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

  /** Deletes the dependencies of the batches that start before `position`. */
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
