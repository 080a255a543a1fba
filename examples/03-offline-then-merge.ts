/**
 * Two replicas accept writes while disconnected, then connect and merge.
 *
 *     npx tsx examples/03-offline-then-merge.ts
 */
import { open } from 'hearsay';

const desk = await open({ storage: 'memory', name: 'desk', listen: { port: 0 } });
const laptop = await open({ storage: 'memory', name: 'laptop' });

// The stores are not connected yet. Each reads and writes its own copy.
desk.map('note').set('title', 'Shopping list');
desk.set('items').add('milk');
desk.set('items').add('bread');
desk.counter('edits').add(3);

laptop.map('note').set('title', 'Groceries');
laptop.set('items').add('apples');
laptop.counter('edits').add(2);

// Connect them.
laptop.join(desk.address as string);
await Promise.all([desk.synced(), laptop.synced()]);

for (const store of [desk, laptop]) {
  console.log(`${store.status().name}:`, {
    items: [...store.set('items').values()],
    edits: store.counter('edits').get(),
    title: store.map('note').get('title'),
    // Both titles are kept until the next write.
    titles: store.map('note').field('title').register().conflicts(),
  });
}

// A write that has seen both titles replaces both, regardless of wall clocks.
await desk.map('note').set('title', 'Groceries and shopping');
await Promise.all([desk.synced(), laptop.synced()]);
console.log('laptop now:', laptop.map('note').field('title').register().conflicts());

await laptop.close();
await desk.close();
