/** Whether members have everything that the user wrote, for `useIsSaved`. */
import type { Store } from '../../api/store/store.ts';
import type { LiveStatus } from '../live/status.ts';

/** A member has no `device`, nor has a store that was opened with `space`. A page has none until it has begun to count. */
export function isSaved({ device, leaf, local, unsaved = local, failure, needsAttention }: LiveStatus): boolean {
  if (failure !== null || needsAttention) return false;
  if (unsaved !== undefined) return unsaved.unsent + unsaved.withheld + unsaved.refused === 0;
  return device?.isSaved ?? leaf === undefined;
}

const counting = new WeakSet<Store>();

/** A page starts to count with the first use of `device`. A store that has none refuses the call. */
export function startCounting(store: Store): void {
  if (counting.has(store) || store.status().device !== undefined) return;
  counting.add(store);
  const forget = (): void => void counting.delete(store);
  store.device.list().then(forget, forget);
}
