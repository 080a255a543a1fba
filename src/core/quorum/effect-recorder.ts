/**
 * Records what the edits of one batch do, for its attempt note (attempt-notes.ts). An edit is a function of the record
 * that it finds, so its effect is known only while it is applied.
 *
 * If a client retries a write at a second member, both members may apply it. The recorded effects let a member revert
 * the earlier attempt (src/core/replica/retries/duplicates.ts). They are counter additions, new list items and written
 * values, and are unrelated to the effects that the core returns to the runtime. Removals are not recorded.
 */
import { Reader } from '../../../crdts/encoding/bytes.ts';
import type { Decision, Edit, Engine } from '../../../crdts/engine/engine.ts';
import { isCounterPath } from '../../../crdts/engine/large-counters.ts';
import { ITEM } from '../../../crdts/lists/list-fields.ts';
import { endOfName, endOfPrefix, nameAt, type Path, SYSTEM, TYPE_BYTES } from '../../../crdts/encoding/path.ts';
import { isPosition } from '../../../crdts/lists/positions.ts';
import { type Entry, NO_BYTES, without } from '../../../crdts/records/record.ts';
import type { Timestamp } from '../../../crdts/causality/timestamp.ts';
import { readTotals } from '../../../crdts/types/chains.ts';
import { type Addition, digestOf, type Effects } from './attempt-notes.ts';

export class EffectRecorder {
  /** The latest timestamp in the records that the edits have found. The note gets a later time (operations.ts). */
  seenTime: Timestamp = 0;
  readonly #engine: Engine;
  readonly #additions: Addition[] = [];
  /** The digest of each new list item, by its prefix. */
  readonly #insertions = new Map<Path, number>();
  /** The digest of each written value that is not a counter's. */
  readonly #values: number[] = [];

  constructor(engine: Engine) {
    this.#engine = engine;
  }

  /** Returns an equivalent edit that reports here. Call it for all edits before the first is applied. */
  watch(edit: Edit): Edit {
    const { path, origin } = edit;
    // An `origin` that is an object marks an undo. An undo names what it restores, and so counts once by itself
    // (crdts/records/restore.ts).
    if (path[0] === SYSTEM || typeof origin === 'object') return edit;
    // Find the outermost list item that this batch creates. After the first edit is applied, it may no longer look new.
    const item = itemsAround(path).find((each) => !this.#engine.hasRecords(each, endOfPrefix(each)));
    return {
      ...edit,
      decide: (seen, dot) => {
        const decision = edit.decide(seen, dot);
        for (const { time } of seen) this.seenTime = Math.max(this.seenTime, time);
        if (decision?.kind === 'live') this.#record(path, item, seen, decision);
        return decision;
      },
    };
  }

  get effects(): Effects {
    const insertions = Array.from(this.#insertions, ([item, digest]) => ({ item, digest }));
    return { additions: this.#additions, insertions, values: this.#values };
  }

  #record(path: Path, newItem: Path | undefined, seen: readonly Entry[], { keep, body }: Decision): void {
    const isCounter = isCounterPath(path);
    if (isCounter) {
      // An addition replaces the previous dot of its chain, if there is one.
      const [previous] = without(seen, keep);
      this.#additions.push({ path, amount: growthOf(previous?.body, body), body });
    } else this.#values.push(digestOf(path, body));
    if (newItem === undefined) return;
    // A counter's payload has an event number, which differs between attempts.
    const digest = digestOf(path.slice(newItem.length), isCounter ? NO_BYTES : body);
    // An item's digest is the sum of its records' digests, so the order of the edits does not matter.
    this.#insertions.set(newItem, ((this.#insertions.get(newItem) ?? 0) + digest) % 2 ** 48);
  }
}

/** Returns the prefixes of the list items that contain this record, outermost first. */
export function itemsAround(path: Path): Path[] {
  const items: Path[] = [];
  // Skip the key, and then visit the field of each nested map. A list item is a field named `ITEM` plus a position.
  for (let end = endOfName(path, 0); path[end] === TYPE_BYTES.map; ) {
    const field = nameAt(path, end + 1);
    end = endOfName(path, end);
    if (field.startsWith(ITEM) && isPosition(field.slice(ITEM.length))) items.push(path.slice(0, end));
  }
  return items;
}

/** Returns the signed amount by which a chain has changed between two payloads. `before` is undefined for a new chain. */
function growthOf(before: Uint8Array | undefined, after: Uint8Array): number {
  const from = before === undefined ? { plus: 0, minus: 0 } : readTotals(new Reader(before));
  const to = readTotals(new Reader(after));
  return to.plus - from.plus - (to.minus - from.minus);
}
