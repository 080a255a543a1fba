/** Turns an unhandled rejection into the failure of a run. Otherwise it would end the process, and nobody would learn the seed. */
import { setImmediate } from 'node:timers/promises';

/** Rejects like `run`, or else with the first rejection that nothing in this process has handled meanwhile. */
export async function catchingRejections(run: () => Promise<void>): Promise<void> {
  let first: { readonly reason: unknown } | undefined;
  const listener = (reason: unknown): void => {
    first ??= { reason };
  };
  process.on('unhandledRejection', listener);
  try {
    await run();
  } finally {
    // Node reports rejections between two turns of the event loop, and a whole run in virtual time may take only one.
    await setImmediate();
    process.off('unhandledRejection', listener);
  }
  if (first !== undefined) throw first.reason;
}
