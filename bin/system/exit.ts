/**
 * Ends the process although an operation hangs.
 *
 * `process.exit` waits for Node's thread pool, and handles no signal meanwhile. A file operation on a hung disk never ends, and a
 * lookup takes many seconds if the name server is unreachable. Only a signal ends such a process.
 */
import { setTimeout as pause } from 'node:timers/promises';

/** The requests that run in the thread pool, as `getActiveResourcesInfo` names them. */
const IN_THREAD_POOL = /^(FSReq|CloseReq|FileHandleCloseReq|GetAddrInfoReq|GetNameInfoReq)/;

/** A disk that is only slow gets about a second. */
const PAUSE_MS = 20;
const PAUSE_COUNT = 50;

const isBusy = (): boolean => process.getActiveResourcesInfo().some((name) => IN_THREAD_POOL.test(name));

/** Exits with `code`, or else ends by a signal that means the same to systemd: SIGTERM for 0, and SIGKILL for a failure. */
export async function exitSurely(code: number): Promise<never> {
  for (let count = 0; count < PAUSE_COUNT && isBusy(); count++) await pause(PAUSE_MS);
  if (isBusy()) {
    process.removeAllListeners('SIGTERM');
    process.kill(process.pid, code === 0 ? 'SIGTERM' : 'SIGKILL');
  }
  process.exit(code);
}
