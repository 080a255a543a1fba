/**
 * How far a session has read: the stored marks, and above them those that wait for an acknowledgement. Each change returns
 * the records to write once everything before it is acknowledged.
 *
 * Invariant: a slot's sum is the XOR of its marks' digests, and of the digests that its other spaces had when it was last
 * listed. If the holders report that sum, none of its spaces has changed.
 *
 * src/core/feed/marks.ts defines a *mark* and the stored records. src/runtime/feed/finder.ts defines *digest* and
 * *sum*, and what it means to *list* a slot.
 */
import type { Edit, Engine } from '../../../crdts/engine/engine.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import { setRegister } from '../../../crdts/types/register.ts';
import {
  encodeMark,
  type Mark,
  markOf,
  nameAfter,
  pathOfMark,
  pathOfSum,
  valueAt,
  valuesUnder,
} from '../../core/feed/marks.ts';

export interface Update {
  readonly path: Path;
  readonly slot: number;
  /** Undefined for a slot's sum. */
  readonly space: string | null | undefined;
  readonly value: Uint8Array | bigint;
}

/** The slot under which the default space is filed. */
export const NO_SLOT = -1;

/** Only a clock with tens of thousands of actors and no base (sync/clocks/clock-bases.ts) is larger. */
const MARK_BYTES_MAX = 400_000;

export class Progress {
  readonly #engine: Engine;
  readonly #generation: string;
  readonly #unstored = new Map<number, Map<Path, Update>>();

  constructor(engine: Engine, generation: string) {
    this.#engine = engine;
    this.#generation = generation;
  }

  #valueAt(slot: number, path: Path): ReturnType<typeof valueAt> {
    return this.#unstored.get(slot)?.get(path)?.value ?? valueAt(this.#engine, path);
  }

  markOf(slot: number, space: string | null): Mark | undefined {
    return markOf(this.#valueAt(slot, pathOfMark(this.#generation, slot, space)));
  }

  sumOf(slot: number): bigint {
    const sum = this.#valueAt(slot, pathOfSum(this.#generation, slot));
    return typeof sum === 'bigint' ? sum : 0n;
  }

  marksIn(slot: number): Map<string, Mark> {
    const prefix = pathOfSum(this.#generation, slot);
    const unstored = Array.from(this.#unstored.get(slot) ?? [], ([path, { value }]) => [path, value] as const);
    const marks = new Map<string, Mark>();
    for (const [path, value] of [...valuesUnder(this.#engine, prefix), ...unstored]) {
      const mark = markOf(value);
      if (mark !== undefined) marks.set(nameAfter(prefix, path), mark);
    }
    return marks;
  }

  setMark(slot: number, space: string | null, mark: Mark): Update[] {
    const path = pathOfMark(this.#generation, slot, space);
    const [before, value] = [this.#valueAt(slot, path), encodeMark(mark)];
    if (before instanceof Uint8Array && before.length === value.length && value.every((byte, i) => byte === before[i]))
      return [];
    const sum =
      space === null ? [] : this.setSum(slot, this.sumOf(slot) ^ (markOf(before)?.digest ?? 0n) ^ mark.digest);
    return [this.#add({ path, slot, space, value }), ...sum];
  }

  setSum(slot: number, value: bigint): Update[] {
    if (value === this.sumOf(slot)) return [];
    return [this.#add({ path: pathOfSum(this.#generation, slot), slot, space: undefined, value })];
  }

  #add(update: Update): Update {
    const inSlot = this.#unstored.get(update.slot) ?? new Map<Path, Update>();
    this.#unstored.set(update.slot, inSlot.set(update.path, update));
    return update;
  }

  /** The caller must apply the result in this turn. A mark that is too large for a record stays in memory. */
  editsOf(updates: Iterable<Update>): Edit[] {
    const fitting = [...updates].filter(({ value }) => typeof value === 'bigint' || value.length <= MARK_BYTES_MAX);
    return fitting.map((update) => {
      const inSlot = this.#unstored.get(update.slot);
      if (inSlot?.get(update.path) === update) inSlot.delete(update.path);
      return setRegister(update.path, update.value, 0);
    });
  }
}
