/**
 * Two nodes that replicate to each other. Here both run in one program. On two machines, `join` would name the other
 * machine's address.
 *
 *     npx tsx examples/02-two-nodes.ts
 */
import { open } from 'hearsay';

const kitchen = await open({ storage: 'memory', name: 'kitchen', listen: { port: 0 } });
const office = await open({ storage: 'memory', name: 'office', join: [kitchen.address as string] });

// A watch reports both local and remote changes.
const seen = (async () => {
  for await (const item of office.watch('shopping')) {
    if (item.type !== 'set') continue;
    console.log('office hears:', item.element, item.isPresent ? 'was added' : 'was removed');
    if (item.element === 'tea' && !item.isPresent) return;
  }
})();

await kitchen.set('shopping').add('milk');
await kitchen.set('shopping').add('tea');
// Await `synced()` on the writer, because only the writer knows what its peers still lack.
await kitchen.synced();
console.log('office reads:', [...office.set('shopping').values()]);

await office.counter('visits').add(1);
await kitchen.counter('visits').add(1);
await kitchen.set('shopping').remove('tea');
await seen;

await Promise.all([kitchen.synced(), office.synced()]);
console.log('visits, counted on both:', kitchen.counter('visits').get(), office.counter('visits').get());

await office.close();
await kitchen.close();
