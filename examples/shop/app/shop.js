/**
 * The shop's data, and the writes that change it. This file also runs in Node, for `npm test` and `npm run schema`.
 *
 * `left` is a stock. That of a teapot allows a shortfall: the customer holds it, so the sale always succeeds. That of a
 * ticket is strict: no two tills can sell the same one. A ticket also has the strict stock `sold`. A sale moves it from
 * `left` to `sold`, and a refund moves it back, so no two tills can refund the same one either.
 *
 * An order copies its names and prices, and so outlives its products. Takings are summed from orders and never stored,
 * so they are right after any merge.
 */
import { collection, defineCollection, field, stock } from 'hearsay/collections';
import { codeOf, formsOf } from './barcodes.js';

/** `price` is the number from the file, such as 24.9. All arithmetic uses whole cents. */
export const PRODUCTS = defineCollection(
  'products',
  { name: '', price: 0, barcode: '', isStrict: false, left: stock(), sold: stock() },
  { indexes: ['name', 'barcode', 'left'], search: ['name', 'barcode'] },
);

/**
 * `cents` is the order's total. `lines` has one `{ product, name, cents, count, isStrict }` for each product, with the
 * price of one item. A refund has a negative count, and the amount that was paid back.
 */
export const ORDERS = defineCollection('orders', { at: '', till: '', cents: 0, lines: field() });

/** Each day has its own prefix, so that a till need not hold all orders. */
export const prefixOf = (day) => `sales/${day}/`;

export const ordersOf = (store, day) => collection(store, ORDERS.under(prefixOf(day)));

/** A till holds the orders of this many days, today included, to know what was paid for a returned item. At most 90. */
export const HELD_DAYS = 14;

/** Returns the days whose orders a till holds on this day, the latest first. */
export function heldDaysOn(day) {
  const [year, month, date] = day.split('-').map(Number);
  return Array.from({ length: HELD_DAYS }, (_, back) => dayOf(new Date(year, month - 1, date - back)));
}

/** Returns one `{ cents, at }` for each price at which the item was sold in those days, with its latest sale. The latest is first. */
export function pricesPaid(store, day, { product, name }) {
  const isSale = (line) => line.count > 0 && line.product === product && (product !== null || line.name === name);
  const sales = heldDaysOn(day)
    .flatMap((each) => ordersOf(store, each).query().get())
    .flatMap(({ at, lines = [] }) => lines.filter(isSale).map(({ cents }) => ({ cents, at })))
    .sort((a, b) => Date.parse(b.at) - Date.parse(a.at));
  return sales.filter(({ cents }, i) => sales.findIndex((sale) => sale.cents === cents) === i);
}

/** Returns the products that have exactly the scanned barcode. If there are none, returns those with another form of it. */
export function productsWith(store, scanned) {
  const having = (barcode) => collection(store, PRODUCTS).query({ where: { barcode } }).get();
  const code = codeOf(scanned);
  const exact = [scanned, code].map(having).find((products) => products.length > 0);
  return exact ?? formsOf(code).flatMap(having);
}

export const stockOf = (store, product, name = 'left') => collection(store, PRODUCTS).stock(product, name);

/** The field counts even while the stock is missing, as after an import without a quorum. */
export const isStrict = (product, left) => product.isStrict || (left.exists && !left.allowsShortfall);

const CURRENCY = new Intl.NumberFormat(undefined, { style: 'currency', currency: 'EUR' });

export const money = (cents) => CURRENCY.format(cents / 100);

/** Reads `6,50`, `6.5`, `6` or `.5`. Returns null for anything else, such as `1.234` or a scanned barcode. */
export function parseCents(text) {
  const [, whole, part = ''] = /^(?=[.,]?\d)(\d{0,6})(?:[.,](\d{0,2}))?$/.exec(text.trim()) ?? [];
  return whole === undefined ? null : Number(whole) * 100 + Number(part.padEnd(2, '0'));
}

export const nameOf = ({ id, name }) => name || id;

/** Returns null if the product has no price. A negative one pays out, as for a returned deposit. */
export const centsOf = ({ price }) => (price === 0 ? null : Math.round(price * 100));

export const totalOf = (lines) => lines.reduce((sum, { cents, count }) => sum + cents * count, 0);

/** Returns the date in this device's time zone, such as `2030-01-31`. */
export const dayOf = (date) =>
  [date.getFullYear(), date.getMonth() + 1, date.getDate()].map((part) => String(part).padStart(2, '0')).join('-');

/** Writes an order and its changes of stock together, or nothing. A strict stock can reject it with `SoldOut` or `ShareUnreachable`. */
export const sell = (store, lines, till, now, id) =>
  store.withStock(() => {
    // Refunds come first, so that a sale in the same order cannot cover one.
    for (const line of [...lines].sort((a, b) => a.count - b.count)) if (line.product !== null) moveStock(store, line);
    ordersOf(store, dayOf(now)).insert({ id, at: now.toISOString(), till, cents: totalOf(lines), lines });
  });

/** A negative count puts items back. An ordinary product without a stock is sold, and not counted. */
function moveStock(store, { product, count, isStrict: isLimited }) {
  const [left, sold] = [stockOf(store, product), stockOf(store, product, 'sold')];
  if (isLimited) {
    (count > 0 ? left : sold).take(Math.abs(count));
    (count > 0 ? sold : left).add(Math.abs(count));
  } else if (left.exists && count < 0) left.add(-count);
  else if (left.exists) left.take(count, { hasHappened: left.allowsShortfall });
}
