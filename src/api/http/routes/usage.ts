/**
 * The routes that report how much a node or a named space stores. They are separate from the status, which is synchronous
 * and reads no files.
 */
import { writableOf } from '../../../core/cluster/grants.ts';
import { holdsAll } from '../../../core/cluster/prefixes.ts';
import { reclaimableBytes } from '../../../platform/storage/lmdb/reclaimable.ts';
import { diskUse } from '../../../platform/telemetry/disk-use.ts';
import type { ApiStore } from '../../types/api-store.ts';
import type { SpaceUsage } from '../../types/responses.ts';
import { KeyCounter } from '../data/key-count.ts';
import { type Answer, type Call, json, type Route } from '../route.ts';
import { COUNT, object, orNull } from '../schema.ts';

const USAGE = object(
  {
    keys: { ...orNull(COUNT), description: 'The number of keys. A lower bound while `countedMs` is null.' },
    countedMs: { ...orNull(COUNT), description: 'When the keys were counted. Null during the first count.' },
    diskBytes: { ...orNull(COUNT), description: 'The size of the data directory. Null for a store in memory.' },
    reclaimableBytes: {
      ...orNull(COUNT),
      description: 'An estimate of what `hearsay compact` would free. Null if unknown.',
    },
  },
  { title: 'Usage', description: 'All fields are null for a token that may read only some prefixes.' },
);

export const USAGE_ROUTES: readonly Route[] = [
  {
    method: 'GET',
    path: '/v1/usage',
    /**
     * `keys` is the number of keys, `countedMs` when they were counted, and `diskBytes` the size of the data directory
     * (null in memory). The node counts on request, in short slices. If that takes over 25 ms, it reuses the result for
     * 20 times as long as the count took. A request waits 0.5 s for a count, then gets the previous one. During the first
     * count, `countedMs` is null and `keys` is a lower bound. `keys` covers one space, and `diskBytes` all spaces on
     * the node.
     */
    summary: 'Get the number of keys and the size on disk',
    needs: 'read',
    answer: json(USAGE),
    codes: ['RecordDamaged'],
    handle: usage,
  },
];

/** Served only inside a named space. */
export const SPACE_USAGE_ROUTE: Route = {
  method: 'GET',
  path: '/v1/usage',
  /** It reads all those keys. `quota` is null if there is none. */
  summary: "Get the size of the keys that the caller may read, and the caller's quota",
  needs: 'read',
  answer: json(
    object(
      { keys: COUNT, bytes: COUNT, quota: orNull(object({ usedBytes: COUNT, limitBytes: COUNT })) },
      { title: 'SpaceUsage', description: '`usedBytes` is the size of the keys that the caller may write.' },
    ),
  ),
  codes: ['PathTooLong', 'RecordDamaged'],
  handle: async (call) => ({ json: await spaceUsage(call) }),
};

async function spaceUsage({ store, caller: { prefixes, token }, signal }: Call): Promise<SpaceUsage> {
  const options = { prefixes: prefixes ?? [''], signal: signal() };
  const size = await store.inspect().size(options);
  if (token?.quotaBytes === undefined) return { ...size, quota: null };
  const writable = writableOf(token);
  const used = holdsAll(writable, prefixes) ? size : await store.inspect().size({ ...options, prefixes: writable });
  return { ...size, quota: { usedBytes: used.bytes, limitBytes: token.quotaBytes } };
}

const counters = new WeakMap<ApiStore, KeyCounter>();

async function usage({ store, caller }: Call): Promise<Answer> {
  // The totals would reveal writes outside the token's prefixes.
  if (caller.prefixes !== null)
    return { json: { keys: null, countedMs: null, diskBytes: null, reclaimableBytes: null } };
  const counter = counters.get(store) ?? new KeyCounter((options) => store.inspect().list(options));
  counters.set(store, counter);
  const dir = (store.status() as { storage?: { dir: string | null } }).storage?.dir ?? null;
  const [count, disk, reclaimable] = await Promise.all([
    counter.get(),
    dir === null ? null : diskUse(dir),
    dir === null ? null : reclaimableBytes(dir),
  ]);
  return { json: { ...count, diskBytes: disk?.bytes ?? null, reclaimableBytes: reclaimable } };
}
