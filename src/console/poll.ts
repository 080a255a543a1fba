/** Loads data for a component, once or repeatedly. One request runs at a time, and none starts in a hidden tab. */
import { useEffect, useMemo, useState } from 'preact/hooks';

export interface Polled<Data> {
  /** The last result. It stays while later loads fail. Undefined until the first result for the current `inputs`. */
  readonly data: Data | undefined;
  /** The error of the last load, if it failed. */
  readonly error: Error | undefined;
  /** Cancels the load in progress and loads again, for example after a write. */
  readonly refresh: () => void;
}

const RETRY_MS = 2_000;

/**
 * Calls `load` now, and `everyMs` after each result. With `everyMs` null, it loads once and retries only while the node
 * is unreachable. It starts over when an item of `inputs` changes.
 */
export function usePoll<Data>(
  load: (signal: AbortSignal) => Promise<Data>,
  everyMs: number | null,
  inputs: readonly unknown[] = [],
): Polled<Data> {
  const [state, setState] = useState<{ inputs: readonly unknown[]; data?: Data | undefined; error?: Error }>({
    inputs,
  });
  const [round, setRound] = useState(0);
  // One per set of inputs: the loop for the old ones runs until the effect ends it, and must not call the new `load`.
  const latest = useMemo(() => ({ load }), inputs);
  latest.load = load;
  const isCurrent = (other: readonly unknown[]): boolean => inputs.every((input, i) => Object.is(input, other[i]));

  useEffect(() => {
    const controller = new AbortController();
    const { signal } = controller;
    let timer: ReturnType<typeof setTimeout> | undefined;
    const run = async (): Promise<void> => {
      if (document.hidden) {
        return document.addEventListener('visibilitychange', () => void run(), { once: true, signal });
      }
      let waitMs = everyMs;
      try {
        const data = await latest.load(signal);
        if (!signal.aborted) setState({ inputs, data });
      } catch (thrown) {
        const error = thrown as Error & { code?: string };
        if (error.code === 'Unreachable') waitMs ??= RETRY_MS;
        if (!signal.aborted) setState((old) => ({ inputs, data: isCurrent(old.inputs) ? old.data : undefined, error }));
      }
      if (!signal.aborted && waitMs !== null) timer = setTimeout(() => void run(), waitMs);
    };
    void run();
    return () => {
      controller.abort();
      clearTimeout(timer);
    };
  }, [everyMs, round, ...inputs]);

  const { data, error } = isCurrent(state.inputs) ? state : {};
  return { data, error, refresh: () => setRound((count) => count + 1) };
}
