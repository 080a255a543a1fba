/**
 * Keeps the writer ids that leaves have returned (replica/leaves/writer-ids.ts) while their space is unloaded. A space is
 * unloaded seconds after its last leaf has gone, so without this nearly every visit would add an actor.
 *
 * ⚑ whole-seat: the ids go only to a replica that starts in the state in which the previous one ended.
 * ⚑ one-seat: they are in one replica or here, never in both.
 */
import { toByteString } from '../../../../crdts/encoding/bytes.ts';
import type { ReturnedId } from '../../../core/replica/leaves/writer-ids.ts';

/** The ids of all spaces together. Those of the space that was unloaded first are dropped first. About 10 MB. */
const IDS_MAX = 20_000;

/** Returns `CopySummary.state`. It is called only for a space that has ids. */
type StateOf = () => Uint8Array | null;

const textOf = (stateOf: StateOf): string => toByteString(stateOf() ?? new Uint8Array(0));

export class KeptWriterIds {
  readonly #bySpace = new Map<string, { readonly state: string; readonly ids: readonly ReturnedId[] }>();
  #count = 0;

  /** Call when a replica is unloaded with all its changes committed. */
  keep(space: string, ids: readonly ReturnedId[], stateOf: StateOf): void {
    this.#drop(space);
    if (ids.length === 0) return;
    this.#bySpace.set(space, { state: textOf(stateOf), ids });
    this.#count += ids.length;
    for (const oldest of this.#bySpace.keys()) {
      if (this.#count <= IDS_MAX) break;
      this.#drop(oldest);
    }
  }

  /** Call when a replica has started. */
  take(space: string, stateOf: StateOf): readonly ReturnedId[] {
    const kept = this.#bySpace.get(space);
    this.#drop(space);
    return kept !== undefined && kept.state === textOf(stateOf) ? kept.ids : [];
  }

  #drop(space: string): void {
    this.#count -= this.#bySpace.get(space)?.ids.length ?? 0;
    this.#bySpace.delete(space);
  }
}
