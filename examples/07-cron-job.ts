/**
 * Three machines run the same schedule, and each night's report is written once.
 *
 *     npx tsx examples/07-cron-job.ts
 *
 * A lock alone is not enough: a machine whose timer fires late would find the lock free and run the job again. So the
 * holder also records the last night that is done. If it crashes before that, a waiting machine does the work.
 */
import type { Store } from 'hearsay';
import { threeMembers } from './three-members.ts';

async function nightly(store: Store, night: string): Promise<void> {
  await store.lock('nightly-report', async ({ token, signal }) => {
    const done = store.agreed<string>('nightly-report:done');
    const { value: last = '', version } = await done.get({ signal });
    if (last >= night) return;
    // The work goes here. Pass it the signal, and send the token with writes to other systems.
    console.log(`report for ${night}: written by ${store.status().name} with token ${token}`);
    await done.compareAndSet(version, night, { signal });
  });
}

const stores = await threeMembers();
for (const night of ['2030-01-01', '2030-01-02', '2030-01-03']) {
  // Each machine's timer fires.
  await Promise.all(stores.map((store) => nightly(store, night)));
}
await Promise.all(stores.map((store) => store.close()));
