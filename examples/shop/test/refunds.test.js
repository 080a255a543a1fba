/** What the till knows about the price of a returned item, and the amounts that a cashier may type. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { open } from 'hearsay';
import { dayOf, HELD_DAYS, parseCents, pricesPaid, sell } from '../app/shop.js';

const daysAgo = (count) => new Date(2030, 0, 3 - count, 12);

await test('the known prices are those of the sales in the held days, the latest first', async (t) => {
  const store = await open({ storage: 'memory' });
  t.after(() => store.close());
  const cup = { product: 'cup', name: 'Cup', isStrict: false };
  const unlisted = { product: null, name: 'Cup', isStrict: false };
  const sales = [
    [cup, 500, 1, HELD_DAYS],
    [cup, 650, 1, HELD_DAYS - 1],
    [cup, 900, 2, 2],
    [cup, 900, 1, 1],
    [cup, 100, -1, 0],
    [unlisted, 300, 1, 0],
    [{ ...unlisted, name: 'Mug' }, 400, 1, 0],
  ];
  for (const [item, cents, count, ago] of sales) await sell(store, [{ ...item, cents, count }], 'Front', daysAgo(ago));
  const paid = (item) => pricesPaid(store, dayOf(daysAgo(0)), item);
  const sale = (cents, ago) => ({ cents, at: daysAgo(ago).toISOString() });
  assert.deepEqual(paid(cup), [sale(900, 1), sale(650, HELD_DAYS - 1)]);
  assert.deepEqual(paid(unlisted), [sale(300, 0)]);
  assert.deepEqual(paid({ product: 'teapot', name: 'Teapot' }), []);
});

await test('an amount has a comma or a point, and at most two decimals', () => {
  const amounts = { '6,50': 650, 6.5: 650, ' 6 ': 600, '6,': 600, '.5': 50, 1.15: 115, 0: 0 };
  for (const [text, cents] of Object.entries(amounts)) assert.equal(parseCents(text), cents);
  for (const text of ['', '.', '-1', '1.234', '1,234.50', '6 50', '1e3', 'six', '96385074'])
    assert.equal(parseCents(text), null, text);
});
