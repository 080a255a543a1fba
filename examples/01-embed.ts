/**
 * Embeds a store in a program: open a directory, write, read and close.
 *
 *     npx tsx examples/01-embed.ts [directory]
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { open } from 'hearsay';

const dir = process.argv[2] ?? mkdtempSync(join(tmpdir(), 'hearsay-'));

const store = await open({ dir });

// A write is visible immediately, and durable once awaited.
await store.register('greeting').set('hello');
const { dots } = await store.counter('visits').add(1);
console.log(`the event ${dots.at(-1)} is on disk`);

// Keys hold typed values. A map's fields can have any type, including map.
const ann = store.map('user:ann');
ann.set('name', 'Ann');
ann.field('tags').set().add('admin');
ann.field('logins').counter().add(2);

// A batch stores all of its writes or none.
await store.batch(() => {
  store.set('basket').add('milk');
  store.counter('items').add(1);
});

// Reads are synchronous.
console.log('greeting:', store.register('greeting').get());
console.log('Ann:', ann.toObject());
for (const { key, type, value } of store.scan('', { limit: 10 })) console.log(`${key} (${type}):`, value());

await store.close();

// The data is still there after reopening.
const again = await open({ dir });
console.log('visits:', again.counter('visits').get());
await again.close();
if (process.argv[2] === undefined) rmSync(dir, { recursive: true });
