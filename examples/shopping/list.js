/**
 * The data model of the list. Each item is a map under its own key:
 *
 *     item:milk ─▶ name: 'Milk' (a register), count: 2 (a counter), ticked: false (a flag)
 *
 * The types define how concurrent changes merge, so this file has no merge code. The set `known` holds the autocomplete
 * suggestions.
 */

/** Keys ignore case, so "milk" and "Milk" are one item. */
const keyOf = (name) => `item:${name.normalize().toLowerCase()}`;

const countOf = (store, key) => store.map(key).field('count').counter();

/** If one user ticks an item while another adds it again, `off` wins, so the new request is not missed. */
const tickOf = (store, key) => store.map(key).field('ticked').flag({ wins: 'off' });

/** Returns the items as `{ key, name, count, ticked }`, sorted by name. */
export function itemsOf(store) {
  const items = Array.from(store.scan('item:'), ({ key, value }) => ({ ticked: false, ...value(), key }));
  // Concurrent decrements can take the count below one.
  return items.filter(({ count }) => count > 0).sort((a, b) => a.name.localeCompare(b.name));
}

/** Adds one to the item's count, creating the item if needed. */
export function add(store, name) {
  const key = keyOf(name);
  // The batch stores all of these writes or none.
  store.batch(() => {
    // A bought item restarts from zero. The delete removes only what this phone has seen, so concurrent additions
    // survive.
    if (countOf(store, key).get() < 1 || tickOf(store, key).get()) store.delete(key);
    // Write every field, even if unchanged, so that a concurrent delete cannot leave a partial item.
    store.map(key).set('name', name);
    countOf(store, key).add(1);
    tickOf(store, key).disable();
  });
}

/** Subtracts one from the item's count, or removes the item if it was the last. */
export function takeOne(store, { key, count }) {
  if (count > 1) countOf(store, key).subtract(1);
  else store.delete(key);
}

export function tick(store, { key, name }) {
  tickOf(store, key).enable();
  store.set('known').add(name);
}

export function untick(store, { key }) {
  tickOf(store, key).disable();
}

export function removeTicked(store) {
  store.batch(() => {
    for (const { key, ticked } of itemsOf(store)) if (ticked) store.delete(key);
  });
}
