/** In-process clusters with spaces enabled. Call `afterEachTidy` (stores.ts) once in a file that uses them. */
import type { OpenOptions, Store } from '../../../src/index.ts';
import type { CopyCount } from '../../../src/core/protocol/spaces.ts';
import type { DriverLimits } from '../../../src/runtime/spaces/driver.ts';
import { openStore } from '../stores.ts';

/** Limits that make a test quick. Set `slotCount: 1024` for a store that is also opened without them. */
export const QUICK_SPACES: DriverLimits = { idleMs: 400, compareMs: 200, retryMs: 10, dueMs: 200, slotCount: 32 };

/** The option `spaces` of `open`, with any of the internal limits. */
export const spacesOption = (limits: DriverLimits = {}): NonNullable<OpenOptions['spaces']> =>
  ({ [Symbol.for('hearsay.spaces.limits')]: { ...QUICK_SPACES, ...limits } }) as object;

/** Members share this process, so a busy one must not look dead to the others. */
export const PATIENT = {
  pace: { roundDelayMs: 20, checkMs: 1_000, silenceMs: 10_000, sweepMs: 200 },
  detector: { heartbeatS: 0.5, deviationMinS: 0.15 },
} as const;

export interface MemberOptions extends OpenOptions {
  readonly limits?: DriverLimits | undefined;
}

/** Opens a listening member, in memory unless `dir` is given. It joins the first of `others`. */
export function openMember({ limits, ...options }: MemberOptions = {}, others: readonly Store[] = []): Promise<Store> {
  return openStore({
    ...(options.dir === undefined && { storage: 'memory' }),
    listen: { port: 0, console: false },
    join: others.slice(0, 1).map((store) => store.address as string),
    ...PATIENT,
    spaces: spacesOption(limits),
    ...options,
  });
}

/** Resolves when no member knows of an unfinished move. */
export async function allSettled(stores: readonly Store[]): Promise<void> {
  await Promise.all(stores.map((store) => store.ready()));
  const ids = stores.map((store) => store.status().node);
  // A member with a small weight may own no slot.
  const isKnown = (store: Store): boolean =>
    store.spaces.copies !== null &&
    ids.every((id) =>
      store.spaces.placement().members.some(({ node, standing }) => node === id && standing === 'active'),
    );
  while (!stores.every(isKnown)) await new Promise((resolve) => setTimeout(resolve, 20));
  for (const store of stores) await store.spaces.settled();
}

export interface ClusterOptions extends MemberOptions {
  /** Default: `all`. */
  readonly copies?: CopyCount | undefined;
  /** More options for one member, such as its `dir`. */
  readonly each?: ((index: number) => MemberOptions) | undefined;
}

/** Opens `count` members named m0, m1, …, enables spaces, and waits until every slot is on its owners. */
export async function openCluster(count: number, { copies, each, ...options }: ClusterOptions = {}): Promise<Store[]> {
  const stores: Store[] = [];
  for (let index = 0; index < count; index++)
    stores.push(await openMember({ name: `m${index}`, ...options, ...each?.(index) }, stores));
  await Promise.all(stores.map((store) => store.ready()));
  await stores[0]?.spaces.enable({ copies });
  await allSettled(stores);
  return stores;
}

/** Splits members into those that hold a space and the others. */
export function holdersOf(stores: readonly Store[], name: string): { holders: Store[]; others: Store[] } {
  const ids = new Set(stores[0]?.spaces.where(name).holders.map(({ node }) => node));
  const holders = stores.filter((store) => ids.has(store.status().node));
  return { holders, others: stores.filter((store) => !holders.includes(store)) };
}

/**
 * Like `openCluster`, but the members advertise an address at which nobody listens, as if they were behind a proxy. A
 * leaf then reaches only the member that it joins.
 */
export async function openHiddenCluster(
  count: number,
  { copies, each, ...options }: ClusterOptions = {},
): Promise<Store[]> {
  const closed = await openMember(options);
  await closed.close();
  const addresses = [`${closed.address}/closed`];
  const stores: Store[] = [];
  for (let index = 0; index < count; index++) {
    const join = stores.map((store) => store.address as string);
    stores.push(await openMember({ name: `m${index}`, addresses, join, ...options, ...each?.(index) }));
  }
  await Promise.all(stores.map((store) => store.ready()));
  await stores[0]?.spaces.enable({ copies });
  await allSettled(stores);
  return stores;
}
