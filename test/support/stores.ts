/** Stores and directories of a test: whatever it opens is closed and removed after it. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach } from 'vitest';
import { type OpenOptions, open, type Store } from '../../src/index.ts';

const undo: (() => unknown)[] = [];

/** Registers a cleanup step. Steps run in reverse order after the test. Call `afterEachTidy` once in the file. */
export const later = (step: () => unknown): void => void undo.push(step);

export function afterEachTidy(): void {
  afterEach(tidy);
}

/** Runs the cleanup steps. A file whose tests share their stores passes it to `afterAll`. */
export async function tidy(): Promise<void> {
  for (const step of undo.splice(0).toReversed()) await step();
}

/** A file that was being opened when its writer gave up may appear while its directory is removed. */
function removeDir(dir: string): void {
  for (let triesLeft = 1_000; ; triesLeft--) {
    try {
      return rmSync(dir, { recursive: true, force: true });
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOTEMPTY' || triesLeft === 0) throw error;
    }
  }
}

export function temporaryDir(): string {
  const dir = mkdtempSync(join(tmpdir(), 'hearsay-test-'));
  later(() => removeDir(dir));
  return dir;
}

/** Short intervals for quick tests: checks and sweeps run at once, and dead peers are detected soon. */
export const QUICK = { roundDelayMs: 20, checkMs: 100, silenceMs: 1_000, sweepMs: 20 } as const;
const QUICK_HEARTBEATS = { heartbeatS: 0.05, deviationMinS: 0.02 } as const;

export async function openStore(options: OpenOptions = { storage: 'memory' }): Promise<Store> {
  const store = await open({ pace: QUICK, detector: QUICK_HEARTBEATS, ...options });
  later(() => store.close().catch(() => {}));
  return store;
}

/** Resolves once `holds` returns true. It polls in every turn of the event loop, until the test times out. */
export async function until(holds: () => boolean): Promise<void> {
  while (!holds()) await new Promise((resolve) => setTimeout(resolve, 1));
}

export const codeOf = (error: unknown): unknown => (error as { code?: unknown } | undefined)?.code;

export function codeThrown(action: () => unknown): unknown {
  try {
    action();
  } catch (error) {
    return codeOf(error);
  }
  return undefined;
}
