/**
 * Remembers on a leaf which of its cascading references were *saved*: a member had the reference, the leaf was in sync, and the
 * parent was there. If such a parent is deleted later, the row goes with it like any other child. That is no lost work, even if
 * the delete has left the row behind, as an older version of the app does. So orphan-rows.ts does not hand it back.
 *
 * The events are a clock, which is stored as one unlisted refusal per collection. Without it, all orphans are handed back.
 *
 * A second clock has the *late* references: they were saved, but an offline device had already deleted a row above their parent.
 * orphan-documents.ts has such a clock too, for the chunks that refer to a row by their key.
 */
import { Reader, Writer } from '../../../../crdts/encoding/bytes.ts';
import { Clock } from '../../../../crdts/causality/clock.ts';
import { NO_BYTES } from '../../../../crdts/records/record.ts';
import type { Refusals } from '../../../api/store/space/refusals.ts';
import { UNLISTED } from '../../../core/replica/outcomes/stored-refusals.ts';
import { hashOf } from '../indexes/signature.ts';

export class SavedReferences {
  /** As of the last `load` or `add`. */
  events = new Clock();
  readonly #refusals: Refusals;
  readonly #key: string;
  readonly #id: string;

  constructor(refusals: Refusals, collection: string, kind: 'saved' | 'late' | 'chunks' = 'saved') {
    this.#refusals = refusals;
    this.#key = `${collection}/`;
    this.#id = `${UNLISTED}${kind}-${hashOf(collection, 1)}-${hashOf(collection, 2)}`;
  }

  /** Adds what is stored, which another tab may have extended. Returns false if nothing is. */
  load(): boolean {
    const note = this.#refusals.unlistedWith(this.#id);
    if (note?.key !== this.#key) return false;
    this.events.addAll(Clock.read(new Reader(note.value)));
    return true;
  }

  add(events: Clock): void {
    this.events.addAll(events);
    const writer = new Writer();
    this.events.write(writer);
    const record = { id: this.#id, key: this.#key, fields: [], type: 'register', slot: '', element: NO_BYTES } as const;
    const verdict = { reason: '', atMs: Date.now(), batchSize: 1, batchCount: 1, missingCount: 0 };
    // With `isDropped`, no reader of notes decodes the value. The store reports its own failure.
    this.#refusals.change([], [{ ...record, ...verdict, value: writer.finish(), isDropped: true }]).catch(() => {});
  }
}
