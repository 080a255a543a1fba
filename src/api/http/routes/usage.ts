/** The route that reports how much a node stores. It is separate from the status, which is synchronous and reads no files. */
import { diskUse } from '../../../platform/telemetry/disk-use.ts';
import type { ApiStore } from '../../types/api-store.ts';
import { KeyCounter } from '../data/key-count.ts';
import { type Answer, type Call, json, type Route } from '../route.ts';
import { COUNT, object, orNull } from '../schema.ts';

const USAGE = object(
  {
    keys: { ...orNull(COUNT), description: 'The number of keys. A lower bound while `countedMs` is null.' },
    countedMs: { ...orNull(COUNT), description: 'When the keys were counted. Null during the first count.' },
    diskBytes: { ...orNull(COUNT), description: 'The size of the data directory. Null for a store in memory.' },
  },
  { title: 'Usage', description: 'All fields are null for a token that may read only some prefixes.' },
);

export const USAGE_ROUTES: readonly Route[] = [
  {
    method: 'GET',
    path: '/v1/usage',
    summary: 'Get the number of keys and the size on disk',
    needs: 'read',
    answer: json(USAGE),
    codes: ['RecordDamaged'],
    handle: usage,
  },
];

const counters = new WeakMap<ApiStore, KeyCounter>();

async function usage({ store, caller }: Call): Promise<Answer> {
  // The totals would reveal writes outside the token's prefixes.
  if (caller.prefixes !== null) return { json: { keys: null, countedMs: null, diskBytes: null } };
  const counter = counters.get(store) ?? new KeyCounter((options) => store.inspect().list(options));
  counters.set(store, counter);
  const dir = (store.status() as { storage?: { dir: string | null } }).storage?.dir ?? null;
  const [count, disk] = await Promise.all([counter.get(), dir === null ? null : diskUse(dir)]);
  return { json: { ...count, diskBytes: disk?.bytes ?? null } };
}
