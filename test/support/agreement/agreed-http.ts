/** A member with agreement on, and a way to change what its HTTP API hears from the voters. */
import type { Gateway } from '../../../src/runtime/coordination/gateway.ts';
import { runningNodeOf, setRunningNode } from '../../../src/api/types/running-node.ts';
import { generateKey, type OpenOptions, type Store } from '../../../src/index.ts';
import { openStore } from '../stores.ts';

export async function soleVoter(options: OpenOptions = {}): Promise<Store> {
  const store = await openStore({
    storage: 'memory',
    name: 'ann',
    key: generateKey(),
    listen: { port: 0 },
    ...options,
  });
  await store.agreement.init();
  return store;
}

/** Replaces some methods of the gateway, for HTTP requests only. */
export async function intercept(store: Store, replace: (real: Gateway) => Partial<Gateway>): Promise<void> {
  const node = runningNodeOf(store)!;
  const around = (real: Gateway): Gateway => ({
    since: (...values) => real.since(...values),
    submit: (...values) => real.submit(...values),
    wait: (...values) => real.wait(...values),
    view: (...values) => real.view(...values),
    watch: (...values) => real.watch(...values),
    ...replace(real),
  });
  const gateway = around(await node.gateway!());
  // A user's requests go through this one.
  const gatewayIn: typeof node.gatewayIn = (...values) => around(node.gatewayIn!(...values));
  setRunningNode(store, { ...node, gateway: async () => gateway, gatewayIn });
}

/** Counts the waits that HTTP requests have begun. */
export async function countWaits(store: Store): Promise<{ count: number }> {
  const waits = { count: 0 };
  await intercept(store, (real) => ({
    wait(...values) {
      waits.count++;
      return real.wait(...values);
    },
  }));
  return waits;
}
