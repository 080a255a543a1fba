/**
 * Remembers which events a leaf has sent without their history to a member with rules. The overwritten ones among them
 * enter the member's clock without a validation result, so no quorum may confirm them:
 *
 *     title = "A" (never sent), title = "B" (refused)      the old title returns, and no notice names "A"
 *
 *     s j → dots      at most one range for each of the leaf's actors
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

  /** Call before these events are sent. Only this leaf's count. */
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

  /** Returns those of `dots` that may have no validation result. */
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
