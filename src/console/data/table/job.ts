/** Runs a long job for a component, and keeps its latest result. Leaving the page cancels it. */
import { useEffect, useRef, useState } from 'preact/hooks';

export interface Job<Result> {
  readonly state: 'idle' | 'running' | 'done' | 'cancelled' | 'failed';
  readonly result?: Result | undefined;
  readonly error?: Error;
  /** Cancels an earlier run. */
  readonly start: (run: (signal: AbortSignal) => AsyncIterable<Result>) => void;
  readonly cancel: () => void;
}

export function useJob<Result>(): Job<Result> {
  const [status, setStatus] = useState<Pick<Job<Result>, 'state' | 'result' | 'error'>>({ state: 'idle' });
  const running = useRef<AbortController | undefined>(undefined);
  useEffect(() => () => running.current?.abort(), []);
  const follow = async (results: AsyncIterable<Result>, signal: AbortSignal): Promise<void> => {
    let result: Result | undefined;
    setStatus({ state: 'running' });
    try {
      for await (result of results) {
        if (signal.aborted) return;
        setStatus({ state: 'running', result });
      }
      if (!signal.aborted) setStatus({ state: 'done', result });
    } catch (error) {
      if (!signal.aborted) setStatus({ state: 'failed', result, error: error as Error });
    }
  };
  return {
    ...status,
    start(run) {
      running.current?.abort();
      const { signal } = (running.current = new AbortController());
      void follow(run(signal), signal);
    },
    cancel() {
      running.current?.abort();
      setStatus(({ result }) => ({ state: 'cancelled', result }));
    },
  };
}
