/**
 * Holds back the reads at a new member while it receives the cluster's data. It would otherwise answer that keys do not
 * exist. A member that is cut off, or only behind, answers from what it has.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { hostOf } from '../../../crdts/handles/host-owner.ts';
import type { Replica } from '../../core/replica/replica.ts';
import type { Answer, Call, Route } from './route.ts';

/** A small cluster has synced by then. Otherwise the client should try another member. */
const WAIT_MS = 2_000;
const POLL_MS = 20;

/** Returns the route of the default space with that wait, if it only reads. */
export function afterFirstSync(route: Route): Route {
  if (route.needs !== 'read') return route;
  const handleLater = async (call: Call): Promise<Answer> => {
    for (const endMs = performance.now() + WAIT_MS; isInFirstSync(call); await sleep(POLL_MS)) {
      if (performance.now() < endMs) continue;
      throw new HearsayError('NotReady', 'This member is new, and still receives its data. Retry, or use another one.');
    }
    return route.handle(call);
  };
  return {
    ...route,
    codes: [...new Set([...(route.codes ?? []), 'NotReady'])],
    handle: (call) => (isInFirstSync(call) ? handleLater(call) : route.handle(call)),
  };
}

function isInFirstSync({ store }: Call): boolean {
  const replica = hostOf(store).context?.observed as Replica | undefined;
  return replica?.identity.self.status === 'joining' && store.status().progress !== undefined;
}
