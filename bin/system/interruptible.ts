/** Lets a command remove its unfinished files before Ctrl-C or another stop signal ends the process. */
import { constants } from 'node:os';
import { stopSignals } from './platform.ts';

/** A signal within this time of the first is its echo: npx passes on a Ctrl-C that the terminal has already sent. */
const ECHO_MS = 1_000;

/**
 * Runs `work`, and aborts it at a stop signal. If it then rejects, the process ends by that signal. A later signal
 * ends it without waiting.
 */
export async function interruptible<T>(work: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const stopping = new AbortController();
  const stopListening = (): void => {
    for (const name of stopSignals()) process.off(name, stop);
  };
  const stop = (name: NodeJS.Signals): void => {
    stopping.abort(name);
    setTimeout(stopListening, ECHO_MS).unref();
  };
  for (const name of stopSignals()) process.on(name, stop);
  try {
    return await work(stopping.signal).finally(stopListening);
  } catch (error) {
    if (!stopping.signal.aborted) throw error;
    const name = stopping.signal.reason as NodeJS.Signals;
    // A shell stops its script only if the signal itself ended the command. Windows and pid 1 cannot end that way.
    if (process.platform !== 'win32') process.kill(process.pid, name);
    process.exit(128 + constants.signals[name]);
  }
}
