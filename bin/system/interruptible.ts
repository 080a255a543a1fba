/** Lets a command remove its unfinished files before Ctrl-C or another stop signal ends the process. */
import { endBySignal, onStopSignal } from './stop-signal.ts';

/**
 * Runs `work`, and aborts it at a stop signal. If it then rejects, the process ends by that signal. A later signal
 * ends it without waiting.
 */
export async function interruptible<T>(work: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const stopping = new AbortController();
  using _ = onStopSignal((signal) => stopping.abort(signal));
  try {
    return await work(stopping.signal);
  } catch (error) {
    if (!stopping.signal.aborted) throw error;
    return endBySignal(stopping.signal.reason as NodeJS.Signals);
  }
}
