/**
 * Lets `collection` and `live` run on a simulated replica. They expect a running store, with timers and background work.
 * Here they get one that lives for a single synchronous call of the app, during which no other replica's write arrives.
 *
 * So they need no hooks into the replica, and are shown its disk as a mirror. They read and write
 * through the host, keep no indexes, and answer each query with a scan. The result is the same.
 *
 * Limitation: a real collection holds back a batch until all of it has arrived. This one shows what the replica has.
 */
import type { Engine } from '../../../crdts/engine/engine.ts';
import type { Host } from '../../../crdts/handles/host.ts';
import { HostOwner } from '../../../crdts/handles/host-owner.ts';
import { type LeafBookkeeping, SpaceContext } from '../../api/store/space/context.ts';
import { latest } from '../../platform/system/row-ids.ts';
import type { IndexSets } from '../../core/replica/data/index-sets.ts';

/** Only a leaf has any. */
const NO_BOOKKEEPING = {} as LeafBookkeeping;

/** What src/app/live/source.ts asks of a member that is in sync. */
const STATUS = { state: 'open', isReady: true, failure: null };

/** `engineOf` must not return an engine from before the last write. Call `showEmpty` on the result when the app's call has returned. That stops its timers. */
export function simulatedContext(host: Host<unknown>, indexSets: IndexSets, engineOf: () => Engine): SpaceContext {
  const context = new SpaceContext(NO_BOOKKEEPING);
  context.observed = {
    get engine() {
      return engineOf();
    },
    indexSets,
    isMirror: true,
  };
  context.space = Object.assign(new HostOwner(host), { on() {}, status: () => STATUS });
  return context;
}

/** Later than any wall clock, so that an id does not depend on it. */
const IDS_START_MS = 31 * 32 ** 8;

/** Runs `call` with generated row ids that depend only on `step`. Those of a later step sort later. */
export function withIdsOf<Result>(step: number, call: () => Result): Result {
  const before = { ...latest };
  Object.assign(latest, { ms: IDS_START_MS + step, count: 0, random: ZEROS });
  try {
    return call();
  } finally {
    Object.assign(latest, before);
  }
}

/** The random part of as many ids as a batch has operations. */
const ZEROS = '0'.repeat(100_000);
