/**
 * Keeps one leaf's batches in order after the rules could not validate one.
 *
 * 1. Ann inserts a list, and then an item that refers to it.
 * 2. The rules cannot validate the list yet, for example because an index is being built. That batch is postponed.
 * 3. The item arrives in a later message. Validated now, it would be refused, because its list does not exist.
 * 4. So it is postponed too, until the earlier batches are in the clock.
 *
 * That wait could last for ever: if Ann overwrites a postponed batch, her leaf never sends it again. But a round sends
 * events in order. So a batch that arrives for the second time waits no longer, because whatever is left of the earlier
 * ones has come before it. For the same reason, nothing waits once a later round has delivered all its records without
 * the first batch being postponed again.
 *
 * A *postponed* batch is neither joined nor reverted, and the leaf sends it again. held-records.ts, which uses this
 * class, describes that.
 */
import type { DotSet } from '../../../../../crdts/causality/clock.ts';
import type { Entry } from '../../../../../crdts/records/record.ts';

/** Beyond this many batches, the oldest is forgotten. */
const BATCHES_MAX = 10_000;

type Event = Pick<Entry, 'actor' | 'n' | 'time'>;

export class WaitingBatches {
  /** One event of each postponed batch, oldest first. */
  #events: Event[] = [];
  /** The number of the last message with a record of the first batch. */
  #firstMessage = 0;

  /** Call with the events of a batch that the rules could not validate, and the last message that it came in. */
  beginWith([event]: readonly Event[], message: number): void {
    if (event === undefined) return;
    this.#events = [copyOf(event)];
    this.#firstMessage = message;
  }

  /** Call at the end of a round that has not failed. The leaf knew the fate of the messages up to `acked` when it began that round. */
  roundEnded(acked: number): void {
    if (acked >= this.#firstMessage) this.#events = [];
  }

  /**
   * Returns true, and remembers the batch, if it must wait for an earlier one. A batch that arrives for the second time
   * waits only with `isEarlierWaiting`, which says that a batch before it has just been queued.
   */
  queueIfBlocked(events: readonly Event[], clock: DotSet, isEarlierWaiting: boolean): boolean {
    const waiting = this.#events;
    while (waiting[0] !== undefined && clock.has(waiting[0].actor, waiting[0].n)) waiting.shift();
    const [event] = events;
    // Find the latest waiting batch that is not later than this one. It is this batch itself if that has waited before.
    const index = waiting.findLastIndex(({ time }) => time <= (event?.time ?? -1));
    const previous = waiting[index];
    if (event === undefined || previous === undefined) return false;
    if (events.some(({ actor, n }) => actor === previous.actor && n === previous.n)) {
      if (!isEarlierWaiting) waiting.splice(0, index + 1);
      return isEarlierWaiting;
    }
    waiting.splice(index + 1, 0, copyOf(event));
    if (waiting.length > BATCHES_MAX) waiting.shift();
    return true;
  }
}

/** An entry would keep its message in memory. */
const copyOf = ({ actor, n, time }: Event): Event => ({ actor, n, time });
