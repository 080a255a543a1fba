/** The process of test/full/app/collections/indexes.test.ts: it begins to build an index, and ends by SIGKILL after two steps. */
import { collection, defineCollection } from '../../../src/app/collections/index.ts';
import { open } from '../../../src/index.ts';
import { indexKeysOf } from '../features/indexes.ts';

const store = await open({ dir: process.argv[2] as string });
const tasks = collection(store, defineCollection('tasks', { done: false, rank: 0 }, { indexes: [['done', 'rank']] }));
await tasks.update('t1', { rank: -1 });
while (indexKeysOf(store).length < 1_500) await new Promise(setImmediate);
process.kill(process.pid, 'SIGKILL');
