/**
 * The base of the objects that apps keep in a framework's state: stores, handles, collections and the like.
 *
 * Vue's `ref()` and Pinia wrap an object in a proxy, through which no `#private` field can be read. They leave an object alone if it
 * has a tag of its own, as built-in objects with hidden state have.
 */
export class Opaque {
  get [Symbol.toStringTag](): string {
    return this.constructor.name;
  }
}
