/**
 * Remembers on a leaf which of its cascading references are *saved*. A reference is saved if there was a moment at
 * which a member had it, the leaf was in sync, and the parent existed.
 *
 * This tells lost work from an ordinary delete, although both can leave a row without a parent. Suppose that Ann adds a
 * comment to a task on Monday, and Bob deletes the task on Friday. Bob's delete may leave the comment behind, as that
 * of an older version of the app does. But the comment was meant to go with its task, so Ann's leaf must not list it as
 * unsaved. orphan-rows.ts has the exceptions.
 *
 * The saved events are a clock (a set of dots), which is stored for each collection in the leaf's local state. If that
 * clock is lost, no reference counts as saved, and so all orphans are listed. There are three kinds of such clocks:
 *
 * - `saved` has the saved references.
 * - `late` has the references that were saved, but only after an offline device had deleted a row above their parent.
 * - `chunks` has the saved chunks of documents, which refer to their row by their key (orphan-documents.ts).
 */
import { Clock, clockFrom } from '../../../../crdts/causality/clock.ts';
import type { LocalState } from '../../../api/access/local.ts';
import type { SharedSpace } from '../../../api/access/contract.ts';

type Kind = 'saved' | 'late' | 'chunks';

export class SavedReferences {
  /** The saved events, as of the last `load` or `add`. */
  events = new Clock();
  readonly #state: LocalState<Kind>;
  readonly #key: string;

  constructor(shared: SharedSpace, collection: string, kind: Kind = 'saved') {
    this.#state = shared.localState(kind);
    this.#key = `${collection}/`;
  }

  /**
   * Adds the stored clock to `events`, because another tab may have extended it. Returns false if no clock is stored.
   */
  load(): boolean {
    const stored = this.#state.get(this.#key);
    if (stored !== undefined) clockFrom(stored.events, this.events);
    return stored !== undefined;
  }

  /** Adds the events, and stores the result in the background. */
  add(events: Clock): void {
    this.events.addAll(events);
    // The store reports its own failure.
    this.#state.change([], [{ key: this.#key, events: this.events }]).catch(() => {});
  }
}
