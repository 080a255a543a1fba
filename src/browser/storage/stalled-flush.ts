/** Waits for a tab's writes, but not through a stall of the leader's storage (platform/storage/stall.ts). */
import type { StoreStatus } from '../../api/types/status.ts';
import { idle } from '../../platform/system/timers.ts';

/** Most flushes end before the first check. A `status` listener would make the store compute its status in every turn. */
const CHECK_MS = 50;

/** See `TabCoordinator`. */
export interface Flushable {
  readonly hasStatus: boolean;
  status(): StoreStatus;
  flush(): Promise<void>;
}

/** Resolves when the writes are durable, or when the storage stalls and `mayStop` returns true. */
export function flushUnlessStalled(tabs: Flushable, mayStop = (): boolean => true): Promise<void> {
  return new Promise((resolve, reject) => {
    const check = (): void => {
      if (!(tabs.hasStatus && tabs.status().failure?.isRetrying && mayStop())) return;
      clearInterval(timer);
      resolve();
    };
    const timer = idle(setInterval(check, CHECK_MS));
    void tabs
      .flush()
      .then(resolve, reject)
      .finally(() => clearInterval(timer));
  });
}
