/**
 * Virtual time for tests whose stores run in this process, over real sockets. The clock skips ahead while the process is idle, up to ten
 * times as fast as real time. It barely moves while there is work, so a busy machine causes no timeouts.
 *
 * It cannot see the work of another process. Do not use it beside a browser, a database or a spawned node.
 */
import { syncBuiltinESMExports } from 'node:module';
import timerPromises from 'node:timers/promises';
import { afterAll, beforeAll, vi } from 'vitest';

/** Also the most that a message over loopback can take. It must stay well below a test's heartbeat interval. */
const IDLE_STEP_MS = 10;
/** Not 0, because some work goes on until a timer fires. */
const BUSY_STEP_MS = 1;

const isBusy = (): boolean => process.getActiveResourcesInfo().some((kind) => /Immediate|Req|Connect/.test(kind));

/** Call it once, at the top of a file of test/full, which then gets a process to itself. */
export function useVirtualClock(): void {
  let isRunning = true;
  let ticking: Promise<void>;

  async function tick(): Promise<void> {
    while (isRunning) {
      // This sleeps for a real millisecond, and for as long as Vitest compiles an imported file in another process.
      await vi.dynamicImportSettled();
      vi.advanceTimersByTime(isBusy() ? BUSY_STEP_MS : IDLE_STEP_MS);
    }
  }

  beforeAll(() => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval', 'Date', 'performance'] });
    // Vitest leaves these two on the real clock.
    Object.assign(timerPromises, { setTimeout: sleep });
    Object.assign(AbortSignal, { timeout });
    syncBuiltinESMExports();
    ticking = tick();
  });
  afterAll(async () => {
    isRunning = false;
    await ticking;
    vi.useRealTimers();
  });
}

function sleep(ms: number, value?: unknown, { signal }: { readonly signal?: AbortSignal } = {}): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const abort = (): void => reject(new DOMException('The operation was aborted.', 'AbortError'));
    if (signal?.aborted) return abort();
    signal?.addEventListener('abort', abort);
    setTimeout(() => {
      signal?.removeEventListener('abort', abort);
      resolve(value);
    }, ms);
  });
}

function timeout(ms: number): AbortSignal {
  const controller = new AbortController();
  setTimeout(() => controller.abort(new DOMException('The operation timed out.', 'TimeoutError')), ms);
  return controller.signal;
}
