/**
 * Stores when a leaf was last connected to a member, and which members had all its writes. Without that, a leaf that is
 * reopened offline would report that it has just gone offline, and that no member has its data.
 *
 * Invariant: the stored members have every stored write, because the commit of a new write empties the list.
 *
 * Known limit: if the process is killed while it is connected, the stored time is up to about `IDLE_LAG_MS` early.
 */
import type { OrderedStore } from '../../../crdts/ordered/store.ts';

/** In the key space of a leaf's own state (sync/key-spaces.ts). Versions that do not know this key ignore it. */
const KEY = 'h\0\0C';
/** An idle leaf commits this often, only to store the time. A shorter interval wears flash storage. */
const IDLE_LAG_MS = 60_000;
/** A busy leaf adds the time to a commit this often. */
const BUSY_LAG_MS = 1_000;

interface Contact {
  readonly metMs?: number | undefined;
  readonly savedOn: readonly string[];
}

export class LastContact {
  /** The wall-clock time at which a member was last connected, in any run. */
  metMs: number | undefined;
  /** The ids of the members that are known to have all the user's writes. */
  savedOn: readonly string[];
  readonly #storage: OrderedStore;
  #stored: Contact;

  constructor(storage: OrderedStore) {
    this.#storage = storage;
    this.#stored = storedIn(storage);
    this.metMs = this.#stored.metMs;
    this.savedOn = this.#stored.savedOn;
  }

  /** Whether the stored record is so stale that it is worth a commit of its own. */
  isDue(isConnected: boolean): boolean {
    return this.#isStale(isConnected ? IDLE_LAG_MS : BUSY_LAG_MS);
  }

  /** Puts the record into the open batch, unless only its time differs, by at most `lagMs`. Returns whether it did. */
  save(lagMs = BUSY_LAG_MS): boolean {
    if (!this.#isStale(lagMs)) return false;
    this.#stored = { metMs: this.metMs, savedOn: this.savedOn };
    this.#storage.put(KEY, new TextEncoder().encode(JSON.stringify(this.#stored)));
    return true;
  }

  #isStale(lagMs: number): boolean {
    const { metMs = 0, savedOn } = this.#stored;
    return Math.abs((this.metMs ?? 0) - metMs) > lagMs || savedOn.join() !== this.savedOn.join();
  }
}

function storedIn(storage: OrderedStore): Contact {
  try {
    const { metMs, savedOn } = JSON.parse(new TextDecoder().decode(storage.get(KEY))) as Contact;
    if (Number.isSafeInteger(metMs) && Array.isArray(savedOn)) return { metMs, savedOn };
  } catch {
    // The record is missing or corrupt. The next contact replaces it.
  }
  return { savedOn: [] };
}
