/**
 * A store that is killed with SIGKILL during writes reopens with all acknowledged writes, has only whole batches, and
 * reuses no dot. The test kills real processes repeatedly, on one directory on a real disk.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { describe, expect, test } from 'vitest';
import { compileChild } from '../../../support/processes/compile-child.ts';
import { afterEachTidy, later, openStore, temporaryDir } from '../../../support/stores.ts';
import { runs } from '../../../support/effort.ts';

afterEachTidy();

const KILLS = Math.min(32, runs(4));
/** Fewer acknowledged writes than this, and the next kill waits: killing a process that has done nothing proves nothing. */
const LINES_MIN = 10;

interface Acknowledged {
  readonly key: string;
  readonly value: number;
  readonly isBatch: boolean;
  readonly dots: readonly string[];
}

/** Runs a writer until it has told `count` lines, then kills it in the middle of what it is doing. */
async function runAndKill(script: string, dir: string, run: number, count: number): Promise<Acknowledged[]> {
  const child = spawn(process.execPath, [script, dir, String(run)], {
    stdio: ['ignore', 'pipe', 'pipe'],
  }) as ChildProcess & { stdout: NodeJS.ReadableStream; stderr: NodeJS.ReadableStream };
  later(() => child.kill('SIGKILL'));
  let errors = '';
  child.stderr.on('data', (data: Buffer) => (errors += data.toString()));
  const ended = new Promise<NodeJS.Signals | null>((resolve) => child.once('close', (_, signal) => resolve(signal)));
  const acknowledged: Acknowledged[] = [];
  for await (const line of createInterface({ input: child.stdout })) {
    if (line === 'ready') continue;
    const [key, value, kind, ...dots] = line.split(' ');
    // The last line may be cut in the middle: then its write was durable, but nobody was told which.
    if (kind !== 'batch' && kind !== 'single') continue;
    acknowledged.push({ key: key as string, value: Number(value), isBatch: kind === 'batch', dots });
    if (acknowledged.length === count) child.kill('SIGKILL');
  }
  expect(await ended, errors).toBe('SIGKILL');
  return acknowledged;
}

describe('a store whose process is killed while it writes', () => {
  test(`after each of ${KILLS} kills has everything it acknowledged, and no dot twice`, async () => {
    const script = await compileChild('kill-child');
    const dir = temporaryDir();
    const all: Acknowledged[] = [];
    const nodes = new Set<string>();
    for (let run = 0; run < KILLS; run++) {
      // From a handful of commits to hundreds, so that kills fall into every stage of a commit and of a larger store.
      const acknowledged = await runAndKill(script, dir, run, LINES_MIN + ((run * 37) % 300));
      expect(acknowledged.length).toBeGreaterThanOrEqual(LINES_MIN);
      all.push(...acknowledged);
      // Mostly the next writer recovers the store. After every third kill and after the last, the test opens it instead.
      if (run % 3 !== 1 && run !== KILLS - 1) continue;
      const store = await openStore({ dir });
      nodes.add(store.status().node);
      expect(all.filter(({ key, value }) => store.register(key).get() !== value)).toEqual([]);
      await store.close();
    }
    const dots = all.flatMap((write) => write.dots);
    expect(new Set(dots).size).toBe(dots.length);
    // One actor for each run, besides those that only looked.
    expect(new Set(dots.map((dot) => dot.split(':')[0])).size).toBe(KILLS);
    expect(nodes.size).toBe(1);

    const store = await openStore({ dir });
    const elements = new Set(store.set<string>('all').values());
    const torn = all.filter(({ key, value, isBatch }) => {
      if (!isBatch) return false;
      return store.register(`${key}-second`).get() !== value || elements.has(key) === (value % 2 === 0);
    });
    expect(torn).toEqual([]);
    // Batches that nobody was told of are there as a whole or not at all.
    for (const key of store.keys('run-')) {
      if (!key.endsWith('-second')) continue;
      const [first, second] = [store.register(key.slice(0, -'-second'.length)).get(), store.register(key).get()];
      expect([key, first]).toEqual([key, second]);
    }
    expect(store.status()).toMatchObject({ state: 'open', wentBack: false });
  }, 180_000);
});
