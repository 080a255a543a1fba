/**
 * The process that test/full/e2e/processes/kill.test.ts kills. It opens a store and writes forever. It prints `ready`, and
 * then `KEY VALUE DOT` for each acknowledged write. Every printed write is durable, and others may be too.
 */
import { writeSync } from 'node:fs';
import { open } from '../../../src/index.ts';

const [dir, run] = process.argv.slice(2) as [string, string];
const store = await open({ dir });

/** Write synchronously, because a killed process loses its buffers. */
const tell = (line: string): void => void writeSync(1, `${line}\n`);

async function write(writer: number): Promise<never> {
  for (let i = 0; ; i++) {
    const key = `run ${run} writer ${writer} ${i}`.replaceAll(' ', '-');
    const isBatch = i % 7 === 3;
    // Overwrites and deletes are included, because they also use dots and rewrite rows.
    const receipt = await (isBatch
      ? store.batch(() => {
          store.register(key).set(i);
          store.register(`shared-${writer}`).set(i);
          store.register(`${key}-second`).set(i);
          store.set('all').add(key);
          if (i % 2 === 0) store.set('all').remove(key);
        })
      : store.register(key).set(i));
    tell(`${key} ${i} ${isBatch ? 'batch' : 'single'} ${receipt.dots.join(' ')}`);
  }
}

tell('ready');
await Promise.all(Array.from({ length: 8 }, (_, writer) => write(writer)));
