/**
 * Shows per-call consistency levels, and a session that carries its reads and writes from one node to another.
 *
 *     npx tsx examples/05-quorum-and-session.ts
 */
import { generateKey, type HearsayError, open } from 'hearsay';

// Both members need the cluster key. The command line stores it in DIR/cluster.key.
const key = generateKey();
const kitchen = await open({ storage: 'memory', name: 'kitchen', key, listen: { port: 0 } });
const office = await open({ storage: 'memory', name: 'office', key, join: [kitchen.address as string] });
await office.synced();
await kitchen.synced();

// Resolves once both members have the write on disk.
const receipt = await kitchen.with({ w: 'all' }).register('order:17').set('paid');
console.log('the payment is on', receipt.acknowledged.length, 'members');

// A session moves between nodes as a string, for example in a cookie.
const here = await kitchen.session();
await here.set('cart').add('tea');
const token = await here.token();
const there = await office.session({ token, timeoutMs: 5_000 }); // waits until the office has caught up
console.log('the cart, at the office:', [...there.set('cart').values()]);

// A quorum read first fetches the key from other members.
await office.refresh('order:17', { r: 'quorum' });
console.log('the order, at the office:', office.register('order:17').get());

// Writes with the same operation id are applied once, even when retried on another node.
for (const store of [kitchen, office]) {
  await store.with({ w: 'all', operationId: 'shipping-17' }).counter('shipped').add(1);
}
console.log('shipped:', kitchen.counter('shipped').get());

// With the office closed, `w: 'all'` fails. The write is kept and replicates later.
await office.close();
try {
  await kitchen.with({ w: 'all', timeoutMs: 200 }).register('order:18').set('paid');
} catch (error) {
  const { code, facts } = error as HearsayError;
  console.log(`${code}: ${(facts['acknowledged'] as string[]).length} of ${String(facts['required'])} have it`);
}
console.log('the next order, in the kitchen:', kitchen.register('order:18').get());
await kitchen.close();
