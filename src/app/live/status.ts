/** The status of a store as a live value. */
import type { Write } from '../../runtime/node/write.ts';
import type { AppStore } from '../../api/store/app-store.ts';
import type { StoreStatus } from '../../api/types/status.ts';
import { hubOf } from './hub.ts';
import { type Live, LiveValue } from './live.ts';
import { share } from './sharing.ts';
import type { Source } from './source.ts';

export interface LiveStatus extends StoreStatus {
  /** True while live values may show incomplete data, as during a first sync. */
  readonly isLoading: boolean;
}

/** Returns the store's status. It changes with each `status` event, with `isLoading`, and when the store fails or closes. */
export function liveStatus(store: AppStore<Write>): Live<LiveStatus> {
  const { source, values } = hubOf(store);
  return values.get('status', () => statusOf(source));
}

function statusOf(source: Source): Live<LiveStatus> {
  const { store } = source;
  let status: LiveStatus | undefined;
  let isFresh = false;
  const get = (): LiveStatus => {
    if (!isFresh || status?.isLoading !== source.isLoading) {
      status = share(status, { ...store.status(), isLoading: source.isLoading });
      isFresh = true;
      // A status holds ages in milliseconds. Without this, two reads in one render would differ.
      queueMicrotask(() => (isFresh &&= value.hasSubscribers));
    }
    return status;
  };
  const value: LiveValue<LiveStatus> = new LiveValue(get, (wake) => {
    const refresh = (): void => {
      isFresh = false;
      wake();
    };
    // The state changes after the event.
    const onClosing = (): void => queueMicrotask(() => void store.close().then(refresh, refresh));
    store.on('status', refresh).on('closing', onClosing);
    const stop = source.onStep(wake);
    return () => {
      store.off('status', refresh).off('closing', onClosing);
      stop();
      isFresh = false;
    };
  });
  return value;
}
