/**
 * Saves the writes that are not yet durable when a page is closed.
 *
 * The browser runs no further tasks for a page that is unloading, so neither a group commit nor a message to another
 * tab is certain to happen. Committing the IndexedDB transaction early is not an option either, because the transaction
 * must still be able to abort if another tab has taken the store. So the tab copies its pending writes to
 * `localStorage`, which is synchronous.
 *
 * The tab makes the copy on `pagehide`, `beforeunload` and `freeze`, and when it is hidden. It copies again if the app
 * writes in a handler of such an event, or in a microtask after one. Then one of two things happens:
 *
 * - The page survives. It removes the copy once the writes are durable.
 * - The page is gone. The leader tab, now or at the next visit, applies the copy and removes it.
 *
 * Invariant: no write is applied twice. A copy holds the numbered writes of one tab, and the store records the number
 * of each tab's last applied write (forwarded-writes/applier.ts).
 *
 * Known limit: `localStorage` holds about 5 MB per site. If the writes do not all fit, the oldest are copied and the
 * rest are left out. The browser then asks the user before it leaves the page.
 */
import { fromByteString, toByteString } from '../../../crdts/encoding/bytes.ts';
import type { StoreId } from '../../platform/storage/indexeddb/indexeddb-frames.ts';
import { soon } from '../../platform/system/timers.ts';
import type { ForwardedWrite } from '../tabs/tabs.ts';

export interface Rescued {
  readonly tab: string;
  readonly writes: readonly ForwardedWrite[];
  /** Call this once the forwarded writes are durable. */
  readonly remove: () => void;
}

/** The JSON of one copy. A later release may read it, so this format and the keys of the copies must not change. */
type SavedWrites = [[storeId: StoreId, tab: string], ...ForwardedWrite[]];

export interface RescueParts {
  readonly name: string;
  readonly tab: string;
  readonly storeId: () => StoreId | undefined;
  /** This tab's writes that are not known to be durable, oldest first. */
  readonly pending: () => readonly ForwardedWrite[];
  /** Settles when no writes are pending. */
  readonly flush: () => Promise<void>;
}

const EVENTS = ['beforeunload', 'visibilitychange', 'freeze', 'pagehide', 'pageshow'] as const;

/** In characters: the usual quota of `localStorage`. It also bounds the time that a copy takes. */
const SAVED_LENGTH_MAX = 5 * 2 ** 20;

/** erase.ts repeats this prefix. */
const prefixOf = (name: string): string => `hearsay: ${name} (unsaved) `;

export class Rescue {
  readonly #parts: RescueParts;
  /** Each copy has a key of its own, so that a leader never removes a newer copy than it has applied. */
  #copyCount = 0;
  /** True while one of `EVENTS` is being handled. */
  #isLeaving = false;
  /** True between `pagehide` and `pageshow`. */
  #isGone = false;
  #isScheduled = false;
  /** True once the last copy must stay, whatever becomes of the writes in this tab. */
  #hasLeft = false;

  constructor(parts: RescueParts) {
    this.#parts = parts;
    for (const event of EVENTS) globalThis.addEventListener?.(event, this.#onEvent, true);
  }

  /** If true, a leader may have seen a copy and may still apply it. */
  get hasCopied(): boolean {
    return this.#copyCount > 0;
  }

  get #key(): string {
    return `${prefixOf(this.#parts.name)}${this.#parts.tab} ${this.#copyCount}`;
  }

  readonly #onEvent = (event: Event): void => {
    const { type } = event;
    if (type.startsWith('page')) this.#isGone = type === 'pagehide';
    this.#isLeaving = true;
    soon(() => (this.#isLeaving = false));
    if (this.#copy() > 0 && type === 'beforeunload') event.preventDefault();
  };

  /** Call this with each write. All writes of one event handler share a copy. */
  readonly writing = (): void => {
    if (this.#isScheduled || !(this.#isLeaving || this.#isGone)) return;
    this.#isScheduled = true;
    queueMicrotask(() => {
      this.#isScheduled = false;
      this.#copy();
    });
  };

  /** Leaves the pending writes to a leader, because this tab closes the store. Returns how many do not fit. */
  leave(): number {
    const lostCount = this.#copy();
    this.#hasLeft = true;
    return lostCount;
  }

  /** Returns how many writes do not fit. */
  #copy(): number {
    const { tab, storeId, pending, flush } = this.#parts;
    this.#remove();
    const writes = pending();
    if (writes.length === 0) return 0;
    const count = ++this.#copyCount;
    const lines = [JSON.stringify([storeId(), tab])];
    let length = 0;
    // Omit `w`: no caller will be left to wait for replication.
    for (const { w: _w, timeoutMs: _timeoutMs, reliesOn: _reliesOn, ...forwarded } of writes) {
      const line = JSON.stringify(forwarded, toJson);
      if ((length += line.length) > SAVED_LENGTH_MAX) break;
      lines.push(line);
    }
    while (lines.length > 1 && !put(this.#key, `[${lines.join()}]`)) lines.length = (lines.length + 1) >> 1;
    if (lines.length <= writes.length)
      console.warn('Cannot copy some writes to localStorage: they are lost if this page closes now.');
    // A write that was rejected must not be applied later, unless it failed because the page was left.
    flush().then(
      () => count === this.#copyCount && this.#remove(),
      () => count === this.#copyCount && !this.#isGone && this.#remove(),
    );
    return writes.length - (lines.length - 1);
  }

  #remove(): void {
    if (this.hasCopied && !this.#hasLeft) remove(this.#key);
  }

  /** Called when this tab closes the store. */
  end(): void {
    for (const event of EVENTS) globalThis.removeEventListener?.(event, this.#onEvent, true);
  }
}

/**
 * Returns the copies that tabs other than `ownTab` have left. Removes those that are corrupt or belong to a deleted
 * store.
 */
export function rescued(name: string, storeId: StoreId | undefined, ownTab: string): Rescued[] {
  const prefix = prefixOf(name);
  return storedKeys().flatMap((key) => {
    if (!key.startsWith(prefix) || key.startsWith(prefix + ownTab)) return [];
    try {
      const [[of, tab], ...writes] = JSON.parse(localStorage.getItem(key) ?? '', fromJson) as SavedWrites;
      if (of === storeId && writes.every(({ number }) => Number.isSafeInteger(number)))
        return { tab, writes, remove: () => remove(key) };
    } catch {
      // Corrupt, or its tab has just removed it.
    }
    remove(key);
    return [];
  });
}

/** Returns no keys if `localStorage` is denied, or missing as in a worker. */
export function storedKeys(): string[] {
  try {
    return Object.keys(localStorage);
  } catch {
    return [];
  }
}

/** Returns false if `localStorage` is full or unavailable. */
function put(key: string, text: string): boolean {
  try {
    localStorage.setItem(key, text);
    return true;
  } catch {
    return false;
  }
}

function remove(key: string): void {
  if (storedKeys().includes(key)) localStorage.removeItem(key);
}

/** Encodes the two fields of an `Intent` whose types JSON lacks. */
function toJson(this: Record<string, unknown>, field: string, value: unknown): unknown {
  if (field === 'body' && value !== undefined) return btoa(toByteString(this[field] as Uint8Array));
  return field === 'replaces' ? [...(value as Set<string>)] : value;
}

function fromJson(field: string, value: unknown): unknown {
  if (field === 'body') return fromByteString(atob(value as string));
  return field === 'replaces' ? new Set(value as string[]) : value;
}
