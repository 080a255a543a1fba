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

/** Throws any other error than `WritesUnsent`, because a test may end while a leaf in memory is cut off. */
export function unlessUnsent(error: unknown): void {
  if (codeOf(error) !== 'WritesUnsent') throw error;
}

/** Runs the cleanup steps. A file whose tests share their stores passes it to `afterAll`. */
export async function tidy(): Promise<void> {
  for (const step of undo.splice(0).toReversed())
    try {
      await step();
    } catch (error) {
      unlessUnsent(error);
    }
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

/**
 * Short intervals, so that tests need not wait long for a check, a sweep or a dead peer. With much shorter ones, an idle cluster takes
 * most of a slow core, and the test's own work starves.
 */
export const QUICK = { roundDelayMs: 20, checkMs: 500, silenceMs: 3_000, sweepMs: 100 } as const;
const QUICK_HEARTBEATS = { heartbeatS: 0.25, deviationMinS: 0.1 } as const;

export async function openStore(options: OpenOptions = { storage: 'memory' }): Promise<Store> {
  const store = await open({ pace: QUICK, detector: QUICK_HEARTBEATS, ...options });
  later(() => store.close().catch(() => {}));
  return store;
}

/** Resolves once `holds` returns true. It polls less often the longer it waits, until the test times out. */
export async function until(holds: () => boolean): Promise<void> {
  for (let polls = 0; !holds(); polls++)
    await new Promise((resolve) => setTimeout(resolve, Math.min(1 + polls / 4, 25)));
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
