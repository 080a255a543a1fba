/**
 * Emits `updateRequired` once for each demand. A demand can arrive before `open` has resolved, when the app cannot listen
 * yet. So it counts as reported only once a listener has had it.
 */
import type { UpdateRequired } from '../../runtime/leaves/app-update.ts';
import type { Emitter } from './emitter.ts';
import type { StoreEvents } from './events.ts';

/** Returns the function to call whenever the result of `read` may have changed. */
export function updateReporter(
  emitter: Pick<Emitter<StoreEvents>, 'count' | 'emitSafely'>,
  read: () => UpdateRequired | undefined,
): () => void {
  let reported: UpdateRequired | undefined;
  return () => {
    if (emitter.count('updateRequired') === 0) return;
    const required = read();
    const isNew = required?.reason !== reported?.reason || required?.appVersion !== reported?.appVersion;
    reported = required;
    if (isNew && required !== undefined) emitter.emitSafely('updateRequired', required);
  };
}
