/**
 * The shop's data, and the writes that change it. This file also runs in Node, for `npm test` and `npm run schema`.
 *
 * `left` is a stock. That of a teapot allows a shortfall: the customer holds it, so the sale always succeeds. That of a
 * ticket is strict: no two tills can sell the same one.
 *
 * An order copies its names and prices, and so outlives its products. Takings are summed from orders and never stored,
 * so they are right after any merge.
 */
import { collection, defineCollection, field, stock } from 'hearsay/collections';

/** `price` is the number from the file, such as 24.9. All arithmetic uses whole cents. */
export const PRODUCTS = defineCollection(
  'products',
  { name: '', price: 0, barcode: '', isStrict: false, left: stock() },
  { indexes: ['name', 'barcode', 'left'], search: ['name', 'barcode'] },
);

/**
 * `cents` is the order's total. `lines` has one `{ product, name, cents, count, isStrict }` for each product, with the
 * price of one item. A refund has a negative count.
 */
export const ORDERS = defineCollection('orders', { at: '', till: '', cents: 0, lines: field() });

/** Each day has its own prefix, so that a till need not hold the orders of earlier days. */
export const prefixOf = (day) => `sales/${day}/`;

export const ordersOf = (store, day) => collection(store, ORDERS.under(prefixOf(day)));

export const stockOf = (store, product) => collection(store, PRODUCTS).stock(product, 'left');

/** The field counts even while the stock is missing, as after an import without a quorum. */
export const isStrict = (product, left) => product.isStrict || (left.exists && !left.allowsShortfall);

const CURRENCY = new Intl.NumberFormat(undefined, { style: 'currency', currency: 'EUR' });

export const money = (cents) => CURRENCY.format(cents / 100);

export const nameOf = ({ id, name }) => name || id;

/** Returns null if the product has no price. A negative one pays out, as for a returned deposit. */
export const centsOf = ({ price }) => (price === 0 ? null : Math.round(price * 100));

export const totalOf = (lines) => lines.reduce((sum, { cents, count }) => sum + cents * count, 0);

/** Returns the date in this device's time zone, such as `2030-01-31`. */
export const dayOf = (date) =>
  [date.getFullYear(), date.getMonth() + 1, date.getDate()].map((part) => String(part).padStart(2, '0')).join('-');

/** Writes an order and its changes of stock together, or nothing. A strict stock can reject it with `SoldOut` or `ShareUnreachable`. */
export const sell = (store, lines, till, now) =>
  store.withStock(() => {
    for (const line of lines) if (line.product !== null) takeFrom(stockOf(store, line.product), line);
    ordersOf(store, dayOf(now)).insert({ at: now.toISOString(), till, cents: totalOf(lines), lines });
  });

/** A negative count puts items back. An ordinary product without a stock is sold, and not counted. */
export function takeFrom(left, { count, isStrict: isLimited }) {
  if (count > 0 && isLimited) left.take(count);
  else if (left.exists && count < 0) left.add(-count);
  else if (left.exists) left.take(count, { hasHappened: left.allowsShortfall });
}
