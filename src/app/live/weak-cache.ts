/** A map whose entries last as long as something else refers to their values. */
export class WeakCache<Item extends object> {
  readonly #items = new Map<string, WeakRef<Item>>();
  readonly #registry = new FinalizationRegistry<string>((key) => {
    if (this.#items.get(key)?.deref() === undefined) this.#items.delete(key);
  });

  find(key: string): Item | undefined {
    return this.#items.get(key)?.deref();
  }

  /** Returns the item under `key`, and calls `create` if there is none. */
  get<Kind extends Item>(key: string, create: () => Kind): Kind {
    let item = this.find(key);
    if (item === undefined) {
      item = create();
      this.#items.set(key, new WeakRef(item));
      this.#registry.register(item, key);
    }
    return item as Kind;
  }
}
