/**
 * Keeps what is on screen up to date through one watch. An event only marks data as stale; the data is then read again,
 * at most a few times per second. The page's work is therefore bounded by what it shows, whatever the write rate.
 *
 * Everything is marked stale after each connect, so the watch never has to resume. In a flood of writes it disconnects
 * for a moment instead of reading a growing backlog. It also disconnects in a hidden tab, because a browser allows only
 * six connections per host.
 */
import { useEffect, useMemo } from 'preact/hooks';
import type { RemoteSpace } from '../../api/client/index.ts';
import { type Polled, usePoll } from '../poll.ts';

/** A listener gets the key that changed, or undefined if any key may have. */
export type Changes = Set<(key: string | undefined) => void>;

export const notify = (changes: Changes, key?: string): void => changes.forEach((listener) => listener(key));

/** The most events that are read per second. */
export const EVENTS_MAX = 200;
const RECONNECT_MS = 1_000;
const RELOAD_MS = 250;
/** The stream has a heartbeat every 15 s. */
const SILENCE_MS = 45_000;

/** Reports changes under `prefix` until the connection ends or they become a flood. */
export async function follow(space: RemoteSpace, prefix: string, changes: Changes, signal: AbortSignal): Promise<void> {
  const events = await space.events('GET', '/v1/watch', { query: { prefix }, silenceMs: SILENCE_MS, signal });
  notify(changes);
  let [count, sinceMs] = [0, performance.now()];
  for await (const { data } of events) {
    notify(changes, (data as { readonly key?: string } | undefined)?.key);
    if (performance.now() - sinceMs > 1_000) [count, sinceMs] = [0, performance.now()];
    if (++count === EVENTS_MAX) return;
  }
}

export function useWatch(space: RemoteSpace, prefix: string): Changes {
  const changes = useMemo<Changes>(() => new Set(), []);
  // A failure is not shown here: the reads report a rejected prefix, and the shell an unreachable node.
  usePoll(
    async (signal) => {
      const stop = new AbortController();
      const abort = (): void => stop.abort();
      signal.addEventListener('abort', abort, { signal: stop.signal });
      document.addEventListener('visibilitychange', abort, { signal: stop.signal });
      await follow(space, prefix, changes, stop.signal).finally(abort);
    },
    RECONNECT_MS,
    [space, prefix],
  );
  return changes;
}

/** Loads data, and loads it again after `key` has changed or, if `key` is undefined, after any change. */
export function useLive<Data>(
  changes: Changes,
  key: string | undefined,
  load: (signal: AbortSignal) => Promise<Data>,
  inputs: readonly unknown[] = [],
): Polled<Data> {
  const state = useMemo(() => ({ isStale: true, wake: (): void => {} }), inputs);
  useEffect(() => {
    const listener = (changed: string | undefined): void => {
      if (key !== undefined && changed !== undefined && changed !== key) return;
      state.isStale = true;
      state.wake();
    };
    changes.add(listener);
    return () => void changes.delete(listener);
  }, [state]);
  const loadIfStale = async (signal: AbortSignal): Promise<Data> => {
    if (!state.isStale) await new Promise<void>((resolve) => (state.wake = resolve));
    state.isStale = false;
    return load(signal);
  };
  return usePoll(loadIfStale, RELOAD_MS, [state]);
}
