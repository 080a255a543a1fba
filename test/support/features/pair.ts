/** A member and a leaf that sync. Writes that both make in one turn of the event loop are concurrent. */
import type { Store } from '../../../src/index.ts';
import { openStore } from '../stores.ts';

export async function openPair(): Promise<{ a: Store; b: Store; sync: () => Promise<void> }> {
  const a = await openStore({ storage: 'memory', listen: { port: 0 } });
  const b = await openStore({ storage: 'memory', role: 'leaf', join: [a.address as string] });
  const sync = async (): Promise<void> => {
    await Promise.all([a.flush(), b.flush()]);
    await b.synced();
    await a.synced();
  };
  await b.synced();
  return { a, b, sync };
}
