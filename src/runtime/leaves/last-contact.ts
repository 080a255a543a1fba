/**
 * Stores when a leaf was last connected to a member, which members had all its writes, and what each of them lacked. Without
 * that, a leaf that is reopened offline would report that it has just gone offline, and that no member has its data.
 *
 * Invariant: the stored members have every stored write, because the commit of a new write empties the list.
 *
 * Known limit: if the process is killed while it is connected, the stored time is up to about `IDLE_LAG_MS` early.
 */
import type { Actor } from '../../../crdts/causality/dot.ts';
import type { OrderedStore } from '../../../crdts/ordered/store.ts';

/** In the key space of a leaf's own state (sync/key-spaces.ts). */
const KEY = 'h\0\0C';
/** An idle leaf commits this often, only to store the time. A shorter interval wears flash storage. */
const IDLE_LAG_MS = 60_000;
/** A busy leaf adds the time to a commit this often. */
const BUSY_LAG_MS = 1_000;

/**
 * By member id: the ranges of the leaf's dots that the member lacks, besides the unsent ones (unsent-writes.ts). Null
 * if that is unknown.
 */
export type Lacking = Readonly<Record<string, readonly (readonly [actor: Actor, from: number, to: number])[] | null>>;

/** It is stored as JSON under `KEY`, so the names of its fields and the shape of `Lacking` must not change. */
interface Contact {
  readonly metMs?: number | undefined;
  readonly savedOn: readonly string[];
  /** Earlier versions drop it when they rewrite the record. */
  readonly lacking?: Lacking | undefined;
}

export class LastContact {
  /** The wall-clock time at which a member was last connected, in any run. */
  metMs: number | undefined;
  /** The ids of the members that are known to have all the user's writes. */
  savedOn: readonly string[];
  /** A change of it is saved with the next commit, and is not worth one of its own. */
  lacking: Lacking | undefined;
  readonly #storage: OrderedStore;
  #stored: Contact;

  constructor(storage: OrderedStore) {
    this.#storage = storage;
    this.#stored = contactIn(storage);
    this.metMs = this.#stored.metMs;
    this.savedOn = this.#stored.savedOn;
    this.lacking = this.#stored.lacking;
  }

  /** Whether the stored record is so stale that it is worth a commit of its own. */
  isDue(isConnected: boolean): boolean {
    return this.#isStale(isConnected ? IDLE_LAG_MS : BUSY_LAG_MS);
  }

  /** Puts the record into the open batch, unless only its time differs, by at most `lagMs`. Returns whether it did. */
  save(lagMs = BUSY_LAG_MS): boolean {
    const { metMs, savedOn, lacking } = this;
    if (!this.#isStale(lagMs) && JSON.stringify(lacking) === JSON.stringify(this.#stored.lacking)) return false;
    this.#stored = { metMs, savedOn, lacking };
    this.#storage.put(KEY, new TextEncoder().encode(JSON.stringify(this.#stored)));
    return true;
  }

  #isStale(lagMs: number): boolean {
    const { metMs = 0, savedOn } = this.#stored;
    return Math.abs((this.metMs ?? 0) - metMs) > lagMs || savedOn.join() !== this.savedOn.join();
  }
}

export function contactIn(storage: OrderedStore): Contact {
  try {
    const { metMs, savedOn, lacking } = JSON.parse(new TextDecoder().decode(storage.get(KEY))) as Contact;
    if (Number.isSafeInteger(metMs) && Array.isArray(savedOn)) return { metMs, savedOn, lacking };
  } catch {
    // The record is missing or corrupt. The next contact replaces it.
  }
  return { savedOn: [] };
}
