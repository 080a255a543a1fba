/**
 * Twelve buyers on three machines compete for five teapots. Five get one, and a worker ships their orders.
 *
 *     npx tsx examples/08-stock.ts
 *
 * A counter would oversell, because each machine checks only its own copy before it subtracts.
 */
import type { Store } from 'hearsay';
import { threeMembers } from './three-members.ts';

interface Stock {
  readonly left: number;
  /** The orders that got an item. A shop removes them once they have shipped. */
  readonly orders: readonly string[];
}

/** Safe to repeat after `OutcomeUnknown` or a crash: an order takes at most one item. */
async function buy(store: Store, order: string): Promise<boolean> {
  const { value } = await store.agreed<Stock>('stock:teapot').update((stock) => {
    if (stock === undefined || stock.left === 0 || stock.orders.includes(order)) return undefined;
    return { left: stock.left - 1, orders: [...stock.orders, order] };
  });
  if (!value?.orders.includes(order)) return false;
  await store.queue('shipping').add({ item: 'teapot' }, { id: order });
  return true;
}

const stores = await threeMembers();
const [alpha, , gamma] = stores;
const stock = alpha.agreed<Stock>('stock:teapot');
await stock.create({ left: 5, orders: [] });

const purchases = stores.flatMap((store, machine) => [1, 2, 3, 4].map((i) => buy(store, `order-${machine}-${i}`)));
const sold = (await Promise.all(purchases)).filter(Boolean).length;
console.log(`sold: ${sold} of ${purchases.length} orders, left: ${(await stock.get()).value?.left}`);

// A job can be delivered twice. Adding its id to a set twice does no harm.
const shipped = gamma.set<string>('shipped');
const worker = gamma.queue('shipping').work((job) => shipped.add(job.id), { concurrency: 2 });
for await (const _ of gamma.watch('shipped')) if (shipped.size === sold) break;
await worker.stop();
console.log('shipped:', shipped.size);
await Promise.all(stores.map((store) => store.close()));
