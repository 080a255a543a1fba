/** The status of a store as a live value. */
import type { Write } from '../../runtime/node/write.ts';
import type { AppStore } from '../../api/store/app-store.ts';
import type { StoreStatus } from '../../api/types/status.ts';
import { idle } from '../../platform/system/timers.ts';
import { attentionOf } from './attention.ts';
import { hubOf } from './hub.ts';
import { type Live, LiveValue } from './live.ts';
import { share } from './sharing.ts';
import type { Source } from './source.ts';

/** No event reports that a withheld write was dismissed. */
const POLL_MS = 500;

export interface LiveStatus extends StoreStatus {
  /** True while live values may show incomplete data, as during a first sync. */
  readonly isLoading: boolean;
  /**
   * True while there is work that waiting will not save: refused or withheld work, or a text that the notice shows. A store's status
   * covers all its spaces. Do not show "Synced" or "Saved" then, whatever `sync` says.
   */
  readonly needsAttention: boolean;
}

/** Returns the store's status. It changes with each `status` event, with its two own fields, and when the store fails or closes. */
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
      const plain = store.status();
      status = share(status, { ...plain, isLoading: source.isLoading, needsAttention: needsAttention(source, plain) });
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
    const recheck = (): void => {
      if (status !== undefined && status.needsAttention !== needsAttention(source, status)) refresh();
    };
    const { wakes } = attentionOf(source);
    wakes.add(recheck);
    const stops = [source.onStep(wake), source.shared.refusals.subscribe(recheck)];
    const timer = idle(setInterval(recheck, POLL_MS));
    return () => {
      store.off('status', refresh).off('closing', onClosing);
      clearInterval(timer);
      wakes.delete(recheck);
      for (const stop of stops) stop();
      isFresh = false;
    };
  });
  return value;
}

function needsAttention(source: Source, { state, device, local, unsaved = local ?? device }: StoreStatus): boolean {
  if (attentionOf(source).isNeeded || (unsaved !== undefined && unsaved.refused + unsaved.withheld > 0)) return true;
  // A page has no counts until it uses `device`, and they omit the withheld writes that no member has checked.
  const { refusals, withheld } = source.shared;
  try {
    if (state !== 'open') return false;
    if (refusals.list.length > 0) return true;
    const [first] = refusals.lastWithheld ? withheld.list() : [];
    return first !== undefined;
  } catch {
    // The store reports its own failure.
    return false;
  }
}
