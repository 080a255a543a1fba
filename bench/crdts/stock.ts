/** Compares a take within the local share with an addition to a counter, on one store with a disk. */
import { open } from '../../src/index.ts';
import { type Effort, type Group, median, type Row, withDirectory } from '../harness/harness.ts';

const WRITES = 20_000;
const OUTSTANDING = 250;
const ROUNDS = 7;

export const stock: Group = { name: 'stock', run };

/** Returns the CPU time per write in microseconds. */
async function costOf(count: number, write: () => PromiseLike<unknown>): Promise<number> {
  const before = process.cpuUsage();
  for (let at = 1; at <= count; at++) {
    const written = write();
    if (at % OUTSTANDING === 0) await written;
  }
  const { user, system } = process.cpuUsage(before);
  return (user + system) / count;
}

async function* run({ isQuick }: Effort): AsyncGenerator<Row> {
  const count = isQuick ? WRITES / 10 : WRITES;
  yield await withDirectory(async (dir) => {
    const store = await open({ dir });
    const [takes, additions]: [number[], number[]] = [[], []];
    try {
      await store.stock('teapot').add(ROUNDS * count);
      for (let round = 0; round < ROUNDS; round++) {
        additions.push(await costOf(count, () => store.counter('visits').add(1)));
        takes.push(await costOf(count, () => store.stock('teapot').take()));
      }
    } finally {
      await store.close();
    }
    const reference = { name: 'addition to a counter', value: median(additions) };
    return { name: 'take within the share: CPU', unit: 'µs', ours: median(takes), reference, limit: { atMost: 2 } };
  });
}
