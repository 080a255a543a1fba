/**
 * The base of the objects that apps keep in a framework's state: stores, handles, collections and the like.
 *
 * Vue's `ref()` and Pinia wrap an object in a proxy, through which no `#private` field can be read. They leave an object alone if it
 * has a tag of its own, as built-in objects with hidden state have.
 *
 * Such an object may also reach another copy of hearsay, so each has the number of the interface.
 */
import { numbered } from './interface-number.ts';

export class Opaque {
  static {
    numbered(this.prototype, 'The store', 'host');
  }

  get [Symbol.toStringTag](): string {
    return this.constructor.name;
  }
}
