/**
 * Tells the first stop signal from a deliberate second one.
 *
 * One Ctrl-C can arrive twice. The terminal signals every process of the group, and `npm start` or `npx` also passes the signal on.
 * A supervisor that signals all processes of a service causes the same. Signals that closely follow the first are therefore ignored.
 */
import { constants } from 'node:os';
import { stopSignals } from './platform.ts';

/** With less, a slow npm could cut a clean stop short. With more, a user who presses Ctrl-C again would often be ignored. */
const ECHO_MS = 1_000;

type Listener = (signal: NodeJS.Signals) => void;

/** Calls `stop` at the first stop signal, and `force` at each deliberate later one, until the result is disposed. */
export function onStopSignal(stop: Listener, force: Listener = endBySignal): Disposable {
  let state: 'running' | 'echoing' | 'stopping' = 'running';
  let isDisposed = false;
  const release = (): void => {
    // Without a listener, the echo would kill a process that has stopped its work quickly.
    if (isDisposed && state !== 'echoing') for (const signal of stopSignals()) process.off(signal, listener);
  };
  const endEcho = (): void => {
    state = 'stopping';
    release();
  };
  const listener: Listener = (signal) => {
    if (state === 'stopping') return force(signal);
    if (state === 'echoing') return;
    state = 'echoing';
    // If `stop` blocks the thread, the timer fires before an echo that has long arrived is read. An immediate runs after that.
    setTimeout(() => setImmediate(endEcho), ECHO_MS).unref();
    stop(signal);
  };
  for (const signal of stopSignals()) process.on(signal, listener);
  return {
    [Symbol.dispose]() {
      isDisposed = true;
      release();
    },
  };
}

/** Ends the process as if it did not handle `signal`. A shell stops its script only if the signal itself ended the command. */
export function endBySignal(signal: NodeJS.Signals): never {
  process.removeAllListeners(signal);
  // Windows and pid 1 cannot end that way.
  if (process.platform !== 'win32') process.kill(process.pid, signal);
  process.exit(128 + constants.signals[signal]);
}
