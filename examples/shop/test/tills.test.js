/** Plays stories in which tills sell while they go offline and crash. No order may be lost, and no ticket sold or refunded twice. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { testApp } from 'hearsay/testing';
import { dayOf, ORDERS, PRODUCTS, prefixOf, sell, stockOf } from '../app/shop.js';

const NOW = new Date(2030, 0, 31, 12);
const LOADED = { teapot: 3, ticket: 6 };

/** A new till has nothing to tap until it has the products. */
const order =
  (product, count) =>
  ({ store, collections, user }) =>
    collections.products.get(product) &&
    sell(store, [{ product, name: product, cents: 100, count, isStrict: product === 'ticket' }], user, NOW);

await test('the orders of all tills arrive, and agree with the stock', async () => {
  const { counts } = await testApp({
    collections: { products: PRODUCTS, orders: ORDERS.under(prefixOf(dayOf(NOW))) },
    users: { front: {}, back: {} },
    setup({ store, collections }) {
      for (const [id, left] of Object.entries(LOADED)) collections.products.insert({ id, price: 1, left });
      stockOf(store, 'teapot').allowShortfall();
    },
    actions: {
      teapot: order('teapot', 1),
      ticket: order('ticket', 1),
      refundTeapot: order('teapot', -1),
      refundTicket: order('ticket', -1),
    },
    invariant({ store, collections }) {
      const orders = collections.orders.query().get();
      const lines = orders.flatMap((each) => each.lines);
      const sold = (id) => lines.reduce((sum, { product, count }) => (product === id ? sum + count : sum), 0);
      const gone = (id) => LOADED[id] - stockOf(store, id).get() + stockOf(store, id).shortfall;
      if (sold('ticket') > LOADED.ticket) return 'Tickets are oversold';
      if (sold('ticket') < 0) return 'More tickets are refunded than were sold';
      return Object.keys(LOADED).every((id) => sold(id) === gone(id)) || 'The stock differs from the orders';
    },
    // Without `seed`, each run plays new stories.
    seed: 1,
    runs: 5,
  });
  assert.ok(counts['batches accepted'] > 0);
});
