/** An async iterator over a changing state. A slow reader gets the latest state and skips intermediate ones. */

export interface LatestOptions<State> {
  readonly read: () => State;
  /** Arranges for `notify` to be called after each change and at the end. Returns a function that unsubscribes. */
  readonly listen: (notify: () => void) => () => void;
  readonly isOver: () => boolean;
  readonly signal: AbortSignal | undefined;
}

/** Yields the result of `read` immediately and after each change. */
export async function* latest<State>({
  read,
  listen,
  isOver,
  signal,
}: LatestOptions<State>): AsyncGenerator<State, void> {
  let isNew = true;
  let wake = (): void => {};
  const notify = (): void => {
    isNew = true;
    wake();
  };
  const stop = listen(notify);
  signal?.addEventListener('abort', notify);
  try {
    while (!isOver() && signal?.aborted !== true) {
      if (isNew) {
        isNew = false;
        yield read();
      } else {
        await new Promise<void>((resolve) => (wake = resolve));
      }
    }
  } finally {
    stop();
    signal?.removeEventListener('abort', notify);
  }
}
