/**
 * Remembers which of a leaf's events may have entered a member's clock without being validated by its write rules.
 *
 * That happens when events are sent without their history: after an overflow (history.ts), or while the upload is off
 * (upload.ts). The member then never sees the events that were overwritten on the leaf:
 *
 *     title = 'A' (dot a7)      overwritten by a8, and never sent
 *     title = 'B' (dot a8)      refused, so the member restores the title from before a7
 *
 * The member's clock now has a7, and no notice of a refusal names it. By the usual test, a7 would count as accepted,
 * although its value is on no member. So no write quorum may confirm such an event
 * (src/core/replica/outcomes/outcomes.ts).
 *
 *     s j → dots      one range for each of the leaf's actors, so it may include events that were validated
 */
import { Writer } from '../../../../crdts/encoding/bytes.ts';
import { Clock, clockOf } from '../../../../crdts/causality/clock.ts';
import { type Engine, isCorruptionError } from '../../../../crdts/engine/engine.ts';
import type { Key } from '../../../../crdts/ordered/store.ts';
import { readChecksummed, withChecksum } from '../checksummed.ts';
import type { OwnRuns } from './own-runs.ts';

const UNVALIDATED: Key = 'h\0\0sj';

export class Unvalidated {
  readonly #engine: Engine;
  readonly #runs: OwnRuns;
  #ranges: Clock;

  constructor(engine: Engine, runs: OwnRuns) {
    this.#engine = engine;
    this.#runs = runs;
    this.#ranges = readChecksummed(engine.store.get(UNVALIDATED), (reader) => Clock.read(reader)) ?? new Clock();
  }

  /** Call before these events are sent without their history. The events of other writers are ignored. */
  add(events: Clock): void {
    const ranges = new Clock();
    for (const each of [this.#ranges, events])
      each.forEach((actor, from) => {
        if (this.#runs.has(actor)) ranges.add(actor, from, Math.max(events.max(actor), this.#ranges.max(actor)));
      });
    if (this.#ranges.contains(ranges)) return;
    this.#ranges = ranges;
    const writer = new Writer();
    ranges.write(writer);
    this.#engine.store.put(UNVALIDATED, withChecksum(writer.finish()));
  }

  /**
   * Returns those of `dots` that may never have been validated. An event that is still in its record is not among them,
   * because it is sent with that record. If the dot index is corrupt, all of `dots` within the stored ranges are
   * returned.
   */
  among(dots: Clock): Clock {
    const sent = dots.intersect(this.#ranges);
    try {
      return sent.isEmpty ? sent : sent.minus(clockOf(this.#engine.walk(sent.clone(), Infinity)));
    } catch (error) {
      if (!isCorruptionError(error)) throw error;
      return sent;
    }
  }
}
