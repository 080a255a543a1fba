/** Starts a cluster of three members with agreement turned on. Each store stands for one machine. */
import { generateKey, open, type Store } from 'hearsay';

export async function threeMembers(): Promise<[Store, Store, Store]> {
  const shared = { storage: 'memory', key: generateKey(), listen: { port: 0 } } as const;
  const alpha = await open({ ...shared, name: 'alpha' });
  const beta = await open({ ...shared, name: 'beta', join: [alpha.address as string] });
  await beta.synced();
  const gamma = await open({ ...shared, name: 'gamma', join: [alpha.address as string, beta.address as string] });
  for (const store of [gamma, alpha, beta]) await store.synced();
  // On real machines, run `hearsay agreement init` once.
  await alpha.agreement.init();
  return [alpha, beta, gamma];
}
