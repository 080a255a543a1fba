/**
 * A node in its own process for test/daily/e2e/processes/http-load.test.ts, so that its memory can be measured alone. Needs
 * --expose-gc.
 */
import { open } from '../../../src/index.ts';

export type Order =
  | { readonly type: 'memory' }
  /** `count` register writes of the given size, round-robin over `keys` keys. */
  | { readonly type: 'write'; readonly count: number; readonly keys: number; readonly bytes: number };

export interface Memory {
  /** After a garbage collection. */
  readonly heapBytes: number;
  /** Buffers and the like. */
  readonly externalBytes: number;
  readonly rssBytes: number;
  /** The peak since the previous report. */
  readonly rssPeakBytes: number;
}

const tell = (message: unknown): void => void process.send?.(message);

const store = await open({ storage: 'memory', name: 'load', listen: { port: 0 } });
let rssPeakBytes = 0;
const look = (): void => void (rssPeakBytes = Math.max(rssPeakBytes, process.memoryUsage.rss()));
setInterval(look, 10).unref();

function memory(): Memory {
  for (let i = 0; i < 3; i++) globalThis.gc?.();
  const { heapUsed: heapBytes, external: externalBytes, rss: rssBytes } = process.memoryUsage();
  look();
  const told = { heapBytes, externalBytes, rssBytes, rssPeakBytes };
  rssPeakBytes = 0;
  return told;
}

let written = 0;

async function write({ count, keys, bytes }: Extract<Order, { type: 'write' }>): Promise<number> {
  for (let i = 0; i < count; i++) {
    const text = `${++written} `.padEnd(bytes, 'x');
    await store.register(`key:${i % keys}`).set(text);
    // Yield, so that requests are served in between.
    await new Promise((resolve) => void setImmediate(resolve));
  }
  return written;
}

process.on('message', (order: Order) => {
  if (order.type === 'memory') tell(memory());
  else void write(order).then(tell);
});
process.once('disconnect', () => process.exit(0));
tell({ url: store.address });
