/** Whether a store or space is current, as a live value that agrees with the other live values. */
import type { AppStore } from '../../api/store/app-store.ts';
import type { CatchUp } from '../../api/types/status.ts';
import type { Write } from '../../runtime/node/write.ts';
import { hubOf } from './hub.ts';
import { type Live, LiveValue } from './live.ts';
import { share } from './sharing.ts';
import { liveStatus } from './status.ts';

/**
 * Returns whether live values show all that the members have. Only while its state is `caught up` does a missing row not exist.
 * A member is caught up once it is ready.
 */
export function liveCatchUp(store: AppStore<Write>): Live<CatchUp> {
  const { source, values } = hubOf(store);
  return values.get('catchUp', () => {
    const status = liveStatus(store);
    let last: CatchUp | undefined;
    const get = (): CatchUp => {
      const { catchUp, isReady, isLoading } = status.get();
      const { state, asOfMs } = catchUp ?? { state: isReady ? 'caught up' : 'catching up', asOfMs: null };
      // Live values show a sync a moment after the store has it. Once they have, later writes must not make the state flicker.
      const wasShown = last?.state === 'caught up' && value.hasSubscribers;
      const isHeldBack = state === 'caught up' && (isLoading || (!wasShown && source.isBehindStore));
      return (last = share(last, { state: isHeldBack ? 'catching up' : state, asOfMs }));
    };
    const value: LiveValue<CatchUp> = new LiveValue(get, (wake) => {
      const stops = [status.subscribe(wake), source.onStep(wake)];
      return () => {
        for (const stop of stops) stop();
      };
    });
    return value;
  });
}
