/** Queues and their workers. */
import { beforeEach, expect, test } from 'vitest';
import type { Coordination, Job, Queue } from '../../../../src/runtime/coordination/coordination.ts';
import {
  aborted,
  type Clock,
  collect,
  executedButLost,
  observe,
  unavailable,
  Voters,
} from '../../../support/agreement/voters.ts';

let voters: Voters;
let clock: Clock;
let store: Coordination;
let queue: Queue<number>;
beforeEach(() => {
  voters = new Voters();
  clock = voters.clock;
  store = voters.connect();
  queue = store.queue('q');
});

const EMPTY = { delayed: 0, ready: 0, claimed: 0, dead: 0 };
const codesOf = (errors: unknown[]): unknown[] => errors.map((error) => (error as { code?: string }).code);

test('jobs run oldest first, after their delay, and once per id', async () => {
  await queue.add(1, { delayMs: 500 });
  expect(await queue.add(2, { id: 'a' })).toEqual({ id: 'a', isAdded: true });
  expect(await queue.add(9, { id: 'a' })).toEqual({ id: 'a', isAdded: false });
  await queue.add(3);
  const { items } = collect(queue.watch());
  expect(await queue.counts()).toEqual({ ...EMPTY, delayed: 1, ready: 2 });
  const values: number[] = [];
  queue.work(({ value }) => values.push(value));
  await clock.run(499);
  expect(values).toEqual([2, 3]);
  await clock.run(1);
  expect([values, items.at(-1), await queue.get('a')]).toEqual([[2, 3, 1], EMPTY, null]);
});

test('a worker fills its concurrency and no more, and has one wait when idle', async () => {
  for (let i = 0; i < 20; i++) await queue.add(i);
  const worker = queue.work(() => clock.sleep(1000), { concurrency: 8 });
  await clock.run(999);
  expect(await queue.counts()).toEqual({ ...EMPTY, claimed: 8, ready: 12 });
  await clock.run(2001);
  const sent = voters.requests.length;
  await clock.run(600_000);
  expect([await queue.counts(), voters.waits.size, voters.requests.length]).toEqual([EMPTY, 1, sent]);
  expect(clock.keptAlive).toBe(1);
  await worker.stop();
  expect([voters.waits.size, clock.keptAlive, clock.timers.size]).toEqual([0, 0, 0]);
});

test('a long job is extended, so no other worker gets it', async () => {
  await queue.add(1);
  const jobs: Job<number>[] = [];
  for (const _ of [1, 2]) queue.work((job) => clock.sleep(10_000 * jobs.push(job)), { visibilityMs: 300 });
  await clock.run(10_000);
  expect([jobs.length, jobs[0]?.signal.aborted, await queue.counts()]).toEqual([1, false, EMPTY]);
});

test('a failing job backs off, becomes a dead letter, and can be requeued or discarded', async () => {
  await queue.add(1, { id: 'a', attempts: 3 });
  const starts: number[] = [];
  const failed: unknown[] = [];
  const fail = (): never => {
    starts.push(clock.monoMs);
    throw new Error(`\0${'é'.repeat(600)}`);
  };
  const worker = queue.work(fail, { backoff: (n) => n * 1000, onError: (_, job) => failed.push(job?.attempt) });
  await clock.run(60_000);
  expect([starts, failed]).toEqual([
    [0, 1000, 3000],
    [1, 2, 3],
  ]);
  const dead = { id: 'a', value: 1, state: 'dead', attempts: 3, attemptsMax: 3, error: ` ${'é'.repeat(255)}` };
  expect(await queue.deadLetters()).toEqual([dead]);
  await worker.stop();
  expect([await queue.requeue('a'), await queue.requeue('a')]).toEqual([true, false]);
  expect(await queue.get('a')).toMatchObject({ state: 'ready', attempts: 0 });
  expect([await queue.discard('a'), await queue.discard('a')]).toEqual([true, false]);
});

test('the default backoff doubles, and applies when the callbacks themselves fail', async () => {
  await queue.add(1, { attempts: 4 });
  const broken = (): never => {
    throw Object.create(null);
  };
  queue.work(broken, { backoff: () => Number.NaN, onError: broken });
  await clock.run(60_000);
  const shares = voters.sent('nack').map(({ operation }, i) => (operation as { delayMs: number }).delayMs / 2 ** i);
  expect(shares).toEqual(Array(4).fill(expect.toSatisfy((ms: number) => ms >= 500 && ms <= 1000)));
  expect(clock.warnings).toHaveLength(8);
});

test.each(['stop', 'signal'])('%s lets running jobs and a claim in flight finish', async (how) => {
  for (const value of [1, 2, 3]) await queue.add(value);
  voters.next.push((execute) => execute(), voters.slow(500));
  const controller = new AbortController();
  const worker = queue.work(() => clock.sleep(1000), { concurrency: 2, signal: controller.signal });
  await clock.run(100);
  if (how === 'signal') controller.abort();
  else void worker.stop();
  await clock.run(1399);
  const stopped = observe(worker.stop());
  await clock.run();
  expect(stopped.state).toBe('pending');
  await clock.run(1);
  expect([stopped.state, await queue.counts()]).toEqual(['done', { ...EMPTY, ready: 1 }]);
});

test('a worker outlasts an outage, reports it once, and does not spin', async () => {
  const values: number[] = [];
  queue.work(({ value }) => values.push(value), { concurrency: 50 });
  await clock.run();
  voters.script = unavailable;
  voters.wake();
  await clock.run(60_000);
  expect(codesOf(clock.warnings)).toEqual(['NoMajority']);
  expect(voters.requests.length).toBeLessThan(60 * 7);
  voters.script = (execute) => execute();
  await queue.add(1);
  await clock.run(2200);
  expect(values).toEqual([1]);
});

test('a claim with an unknown outcome is resolved, and wastes no attempt', async () => {
  await queue.add(1, { attempts: 1 });
  voters.next.push(executedButLost);
  voters.script = unavailable;
  const attempts: number[] = [];
  queue.work(({ attempt }) => attempts.push(attempt));
  await clock.run(15_000);
  voters.script = (execute) => execute();
  await clock.run(2200);
  expect([attempts, await queue.counts()]).toEqual([[1], EMPTY]);
});

test('a repeated claim that has expired is not run', async () => {
  await queue.add(1);
  voters.next.push(executedButLost, (execute) => clock.sleep(300).then(execute));
  const attempts: number[] = [];
  queue.work(({ attempt }) => attempts.push(attempt), { visibilityMs: 100 });
  await clock.run(1000);
  expect(attempts).toEqual([2]);
});

test('a handler that returns because its claim was lost does not finish the job', async () => {
  await queue.add(1);
  const attempts: number[] = [];
  queue.work(async ({ attempt, signal }) => {
    if (attempts.push(attempt) > 1) return;
    voters.script = (execute, request) =>
      request.operation.type === 'extend' ? unavailable(execute, request) : execute();
    await aborted(signal);
  });
  await clock.run(27_000);
  expect([attempts, codesOf(clock.warnings), await queue.counts()]).toEqual([[1, 2], ['LeaseLost'], EMPTY]);
});

test('closing interrupts handlers and hands their jobs back at once', async () => {
  await queue.add(1);
  const worker = queue.work(({ signal }) => aborted(signal), { concurrency: 2 });
  await clock.run();
  await store.close();
  await worker.stop();
  expect(voters.rows('job', 'q')).toMatchObject([{ state: 'ready' }]);
  expect([clock.warnings, clock.keptAlive, voters.waits.size]).toEqual([[], 0, 0]);
});

/** Lets time pass without running a timer, as a blocked event loop does. */
function block(ms: number): void {
  clock.monoMs += ms;
  clock.wallMs += ms;
}

test.each([
  ['returns at once', 1, 0],
  ['then awaits something', 1, 10],
  ['is claimed again by its own worker', 4, 10],
])('a handler that blocks past its claim and %s runs once', async (_, concurrency, tailMs) => {
  await queue.add(1);
  let runs = 0;
  const handler = async (): Promise<void> => {
    runs++;
    block(4000);
    await clock.sleep(tailMs);
  };
  queue.work(handler, { visibilityMs: 3000, concurrency });
  await clock.run(60_000);
  expect([runs, clock.warnings, await queue.counts()]).toEqual([1, [], EMPTY]);
});

test('a handler that has found its claim lost does not finish the job', async () => {
  await queue.add(1);
  const attempts: number[] = [];
  queue.work(({ attempt, isHeld }) => {
    if (attempts.push(attempt) === 1) block(40_000);
    return isHeld();
  });
  await clock.run(60_000);
  expect([attempts, await queue.counts()]).toEqual([[1, 2], EMPTY]);
});

test.each([
  ['holds', 0],
  ['has lost', 40_000],
])('a handler that %s its claim and returns because its store closes does not finish the job', async (_, blockMs) => {
  await queue.add(1);
  queue.work(async () => {
    block(blockMs);
    for await (const _ of store.agreed('k').watch());
  });
  await clock.run(1000);
  await store.close();
  expect(voters.rows('job', 'q')).toMatchObject([{ state: 'ready' }]);
});

/** Adds jobs whose claims have expired `count` times. */
async function addExpired(values: readonly number[], count: number, attempts = 5): Promise<void> {
  for (const value of values) await queue.add(value, { attempts });
  for (let round = 0; round < count; round++) {
    for (const _ of values) {
      const operation = { type: 'claim', name: 'q', owner: 'crashed', ttlMs: 100 } as const;
      await voters.submit({ id: clock.id(), since: voters.table.revision, operation });
    }
    await clock.run(100);
  }
}

test.each([
  ['one expiry run together', 1, 5, 3],
  ['one expiry and one attempt left run alone', 1, 2, 1],
  ['two expiries run alone', 2, 5, 1],
])('jobs with %s', async (_, expiries, attempts, mostAtOnce) => {
  await addExpired([1, 2, 3], expiries, attempts);
  let running = 0;
  const seen: (readonly [number, number])[] = [];
  const handler = async ({ attempt }: Job<number>): Promise<void> => {
    seen.push([attempt, ++running]);
    await clock.sleep(1000);
    running--;
  };
  for (const _ of [1, 2]) queue.work(handler, { concurrency: 4 });
  await clock.run(3000);
  expect(seen.map(([attempt]) => attempt)).toEqual(Array(3).fill(expiries + 1));
  expect([Math.max(...seen.map(([, count]) => count)), await queue.counts()]).toEqual([mostAtOnce, EMPTY]);
});

test('a job on its last attempt still runs if an outage delays giving it back', async () => {
  await addExpired([1], 1, 2);
  await store.queue('other').add(2);
  store.queue('other').work(() => clock.sleep(1000));
  await clock.run();
  const { script } = voters;
  voters.script = (execute, request) => (request.operation.type === 'release' ? unavailable : script)(execute, request);
  const attempts: number[] = [];
  queue.work(({ attempt }) => attempts.push(attempt));
  await clock.run(6000);
  voters.script = script;
  await clock.run(60_000);
  expect([attempts, codesOf(clock.warnings), await queue.counts()]).toEqual([[2], ['NoMajority'], EMPTY]);
});

test('handlers that never end hold up a job that must run alone, and the jobs after it, for a minute each', async () => {
  const other = store.queue<number>('other');
  const starts: number[] = [];
  const forever = (): Promise<never> => new Promise(() => starts.push(clock.monoMs));
  await other.add(1);
  other.work(forever, { concurrency: 2 });
  await addExpired([2], 2);
  queue.work(forever);
  await clock.run(1000);
  await other.add(3);
  await clock.run(200_000);
  expect(starts).toEqual([0, 60_200, 120_200]);
});
