/** What a consumer has stored: the result of applying every delivered change, as the guide tells it to. */
import type { FeedChange } from '../../../core/feed/change.ts';
import { HOME } from './host.ts';

interface Stored {
  /** The value as JSON. */
  readonly text: string;
  /** The number of listings of its space that had begun when it was delivered. */
  readonly listing: number;
}

export class Sink {
  /** The position of the last batch, or null. */
  position: string | null = null;
  readonly #spaces = new Map<string, { listing: number; readonly keys: Map<string, Stored> }>();

  /** Returns the values of a space by key. */
  valuesIn(space: string): Map<string, string> {
    return new Map(Array.from(this.#spaces.get(space)?.keys ?? [], ([key, { text }]) => [key, text]));
  }

  /**
   * Calls `observe` for each key that the change sets or removes, except for the keys that a reset or the deletion of a
   * space clears. The end of a listing removes the keys that were not delivered since that listing began.
   */
  apply(change: FeedChange, observe: (space: string, key: string, text: string | undefined) => void): void {
    if (change.type === 'reset') return this.#spaces.clear();
    const name = change.space ?? HOME;
    if (change.type === 'space-deleted') return void this.#spaces.delete(name);
    const space = this.#spaces.get(name) ?? { listing: 0, keys: new Map<string, Stored>() };
    this.#spaces.set(name, space);
    const remove = (key: string): void => {
      space.keys.delete(key);
      observe(name, key, undefined);
    };
    if (change.type === 'set') {
      const text = JSON.stringify(change.value);
      space.keys.set(change.key, { text, listing: space.listing });
      observe(name, change.key, text);
    } else if ('key' in change) remove(change.key);
    else if (change.type === 'listing-begins') space.listing++;
    else for (const [key, { listing }] of space.keys) if (listing < space.listing) remove(key);
  }

  /** A backup of the consumer's database. */
  clone(): Sink {
    const copy = new Sink();
    copy.position = this.position;
    for (const [name, { listing, keys }] of this.#spaces) copy.#spaces.set(name, { listing, keys: new Map(keys) });
    return copy;
  }
}
