/** Runs the sales logic on three simulated replicas, while connections break and machines crash. */
import { test } from 'node:test';
import { collection } from 'hearsay/collections';
import { testConvergence } from 'hearsay/testing';
import { dayOf, ordersOf, PRODUCTS, sell, stockOf } from '../app/shop.js';

const NOW = new Date(2030, 0, 31, 12);
const LOADED = { teapot: 3, ticket: 6 };

const order = (store, counts) => {
  const lineOf = ([product, count]) => ({ product, name: product, cents: 100, count, isStrict: product === 'ticket' });
  const lines = Object.entries(counts).map(lineOf);
  return sell(store, lines, 'Front', NOW);
};

/** Returns how many items the orders have, and how many the stock has lost. */
function booksOf(store, product) {
  const orders = ordersOf(store, dayOf(NOW)).query().get();
  const lines = orders.flatMap((each) => each.lines).filter((line) => line.product === product);
  const left = stockOf(store, product);
  const sold = lines.reduce((sum, { count }) => sum + count, 0);
  return { sold, gone: LOADED[product] - left.get() + left.shortfall };
}

await test('the stock agrees with the orders, and no ticket is sold or refunded twice', () => {
  testConvergence({
    setup(store) {
      for (const [id, left] of Object.entries(LOADED)) collection(store, PRODUCTS).insert({ id, price: 1, left });
      stockOf(store, 'teapot').allowShortfall();
    },
    actions: {
      // A teapot is on the counter, so this must never throw.
      teapots(store, random) {
        try {
          order(store, { teapot: random.pick([1, 2]) });
        } catch (cause) {
          throw new Error('The till has refused a teapot.', { cause });
        }
      },
      both: (store) => order(store, { teapot: 1, ticket: 1 }),
      refund: (store, random) => order(store, { [random.pick(['teapot', 'ticket'])]: -1 }),
    },
    read: (store) => ({ teapot: booksOf(store, 'teapot'), ticket: booksOf(store, 'ticket') }),
    invariant({ teapot, ticket }) {
      if (ticket.sold > LOADED.ticket) return 'Tickets are oversold';
      if (ticket.sold < 0) return 'More tickets are refunded than were sold';
      return [teapot, ticket].every(({ sold, gone }) => sold === gone) || 'The stock differs from the orders';
    },
    // Without `seed`, each run plays new stories.
    seed: 1,
    runs: 10,
  });
});
