/**
 * The shop's data, and the one write that matters: a sale.
 *
 * `left` is a stock, so no two tills can sell the same item. An order copies its names and prices, and so outlives its
 * products. Takings are summed from orders and never stored, so they are right after any merge.
 */
import { collection, defineCollection, field, stock } from './hearsay/collections.js';

/** `price` is the number from products.csv, such as 24.9. All arithmetic uses whole cents. */
export const PRODUCTS = defineCollection('products', { name: field(''), price: field(null), left: stock() });

/** `lines` has one `{ product, name, cents, count }` for each product. `cents` is the price of one item. */
export const ORDERS = defineCollection('orders', { day: '', atMs: 0, lines: field() }, { indexes: ['day'] });

const CURRENCY = new Intl.NumberFormat(undefined, { style: 'currency', currency: 'EUR' });

export const money = (cents) => CURRENCY.format(cents / 100);

export const nameOf = ({ id, name }) => String(name || id);

/** Returns null if the product has no valid price. */
export const centsOf = ({ price }) => (Number.isFinite(price) && price >= 0 ? Math.round(price * 100) : null);

export const totalOf = (lines) => lines.reduce((sum, { cents, count }) => sum + cents * count, 0);

/** Returns the date in this device's time zone, such as `2030-01-31`. */
export const dayOf = (date) =>
  [date.getFullYear(), date.getMonth() + 1, date.getDate()].map((part) => String(part).padStart(2, '0')).join('-');

/** Writes the order and its takes together, or nothing. Rejects with `SoldOut` or `ShareUnreachable`. */
export async function sell(store, lines) {
  const now = new Date();
  await store.withStock(() => {
    for (const { product, count } of lines) collection(store, PRODUCTS).update(product, { left: { take: count } });
    collection(store, ORDERS).insert({ day: dayOf(now), atMs: now.getTime(), lines });
  });
}
