/**
 * Remembers on a leaf which of its cascading references were *saved*: a member had the reference, the leaf was in sync, and the
 * parent was there. If such a parent is deleted later, the row goes with it like any other child. That is no lost work, even if
 * the delete has left the row behind, as an older version of the app does. orphan-rows.ts has the exceptions.
 *
 * The events are a clock, one for each collection in the local state. Without it, all orphans are listed as unsaved.
 *
 * A second clock has the *late* references: they were saved, but an offline device had already deleted a row above their parent.
 * orphan-documents.ts has such a clock too, for the chunks that refer to a row by their key.
 */
import { Clock } from '../../../../crdts/causality/clock.ts';
import { LocalState } from '../../../api/store/space/local-state.ts';
import type { Refusals } from '../../../api/store/space/refusals.ts';

type Kind = 'saved' | 'late' | 'chunks';

export class SavedReferences {
  /** As of the last `load` or `add`. */
  events = new Clock();
  readonly #state: LocalState<Kind>;
  readonly #key: string;

  constructor(refusals: Refusals, collection: string, kind: Kind = 'saved') {
    this.#state = new LocalState(refusals, kind);
    this.#key = `${collection}/`;
  }

  /** Adds what is stored, which another tab may have extended. Returns false if nothing is. */
  load(): boolean {
    const stored = this.#state.get(this.#key);
    if (stored !== undefined) this.events.addAll(stored.events);
    return stored !== undefined;
  }

  add(events: Clock): void {
    this.events.addAll(events);
    // The store reports its own failure.
    this.#state.change([], [{ key: this.#key, events: this.events }]).catch(() => {});
  }
}
