/** Locks and leases: waiting, the holder's clock, and release on every path. */
import { beforeEach, describe, expect, test } from 'vitest';
import type { Coordination } from '../../../../src/runtime/coordination/coordination.ts';
import {
  aborted,
  type Clock,
  collect,
  executedButLost,
  observe,
  silent,
  unavailable,
  Voters,
} from '../../../support/agreement/voters.ts';

let voters: Voters;
let clock: Clock;
let store: Coordination;
beforeEach(() => {
  voters = new Voters();
  clock = voters.clock;
  store = voters.connect();
});

const holders = () => voters.rows('lease', 'l');
const rival = () => voters.connect('rival').lease('l');

describe('a lock', () => {
  test('runs one function at a time, with growing tokens, and waits without polling', async () => {
    const events: (number | 'end')[] = [];
    const run = async ({ token }: { token: number }): Promise<number> => {
      events.push(token);
      await clock.sleep(60_000);
      return events.push('end');
    };
    const all = observe(Promise.all([store.lock('l', run), store.lock('l', run)]));
    await clock.run(59_000);
    expect([voters.sent('acquire').length, voters.sent('read').length, clock.keptAlive]).toEqual([1, 1, 1]);
    await clock.run(61_000);
    expect(all.value).toEqual([2, 4]);
    expect(events).toEqual([1, 'end', expect.toSatisfy((token: number) => token > 1), 'end']);
    expect([holders(), clock.keptAlive]).toEqual([[], 0]);
  });

  test('serves the callers of one store in order, with one wait and three requests each', async () => {
    const holder = await rival().acquire({ ttlMs: 600_000 });
    const served: number[] = [];
    const positions = Array.from({ length: 200 }, (_, i) => i);
    // The first caller and one in the middle give up.
    const calls = positions.map((i) =>
      observe(store.lock('l', () => served.push(i), { timeoutMs: i % 100 === 0 ? 500 : undefined })),
    );
    await clock.run(1000);
    expect([voters.waits.size, calls[0]?.state, calls[100]?.state]).toEqual([1, 'Timeout', 'Timeout']);
    await holder.release();
    await clock.run();
    expect(served).toEqual(positions.filter((i) => i % 100 !== 0));
    expect(voters.requests.length).toBeLessThanOrEqual(3 * 200);
  });

  test('fails for all callers of one store at the same time if the voters cannot be reached', async () => {
    voters.script = unavailable;
    const calls = [1, 2, 3].map(() => observe(store.lock('l', () => {})));
    await clock.run(3000);
    expect(calls.map(({ state }) => state)).toEqual(Array(3).fill('NoMajority'));
  });

  test('is released when its function throws, and its signal does not abort', async () => {
    let seen: AbortSignal | undefined;
    const locked = store.lock('l', ({ signal }) => {
      seen = signal;
      throw new Error('failed');
    });
    await expect(locked).rejects.toThrow('failed');
    expect([holders(), seen?.aborted]).toEqual([[], false]);
  });

  test('returns its result although the release fails', async () => {
    const locked = observe(store.lock('l', () => ((voters.script = unavailable), 7)));
    await clock.run(3000);
    expect(locked.value).toBe(7);
  });

  test('can be tried once, or for a limited time', async () => {
    await rival().acquire();
    const once = store.lock('l', () => {}, { ifAvailable: true });
    await expect(once).rejects.toMatchObject({ code: 'LockHeld', facts: { owner: 'rival', token: 1 } });
    expect(await store.lease('l').tryAcquire()).toBeNull();
    const limited = observe(store.lock('l', () => {}, { timeoutMs: 500 }));
    await clock.run(500);
    expect([limited.state, voters.waits.size, clock.keptAlive]).toEqual(['Timeout', 0, 0]);
  });

  test('fails quickly without a majority, but outlasts an outage once it waits', async () => {
    await rival().acquire();
    const waiting = observe(store.lock('l', () => 'ran'));
    await clock.run();
    voters.script = unavailable;
    voters.wake();
    const fresh = observe(store.lock('l', () => 'ran'));
    await clock.run(20_000);
    expect([fresh.state, waiting.state]).toEqual(['NoMajority', 'pending']);
    voters.script = (execute) => execute();
    await clock.run(1200);
    expect(waiting.value).toBe('ran');
  });

  test.each([
    ['Timeout', { timeoutMs: 100 }],
    ['OutcomeUnknown', {}],
  ])('that is granted after the caller got %s is released', async (state, options) => {
    voters.next.push(voters.slow(6000));
    const locked = observe(store.lock('l', () => 'ran', { ...options, ttlMs: 60_000 }));
    await clock.run(99);
    expect(holders()).toHaveLength(1);
    await clock.run(5000);
    expect([locked.state, holders()]).toEqual([state, []]);
  });

  test('rejects with LeaseLost after its function has returned', async () => {
    const locked = observe(store.lock('l', ({ signal }) => aborted(signal).then(() => clock.sleep(500))));
    await clock.run();
    voters.script = silent;
    await clock.run(9499);
    expect(locked.state).toBe('pending');
    await clock.run(1);
    expect(locked.state).toBe('LeaseLost');
  });

  test("passes on the caller's abort, and is renewed until the function has stopped", async () => {
    const controller = new AbortController();
    const run = ({ signal }: { signal: AbortSignal }) => aborted(signal).then(() => clock.sleep(30_000));
    const locked = observe(store.lock('l', run, { signal: controller.signal }));
    await clock.run();
    controller.abort(new Error('stopped'));
    await clock.run(29_000);
    expect(holders()).toHaveLength(1);
    await clock.run(1000);
    expect([locked.state, holders()]).toEqual(['stopped', []]);
  });
});

describe('a holder', () => {
  test('[agreed-margin] stops at 90 % of the duration, before the lease expires', async () => {
    const { signal, isHeld } = await store.lease('l').acquire();
    voters.script = unavailable;
    await clock.run(8999);
    expect([signal.aborted, isHeld()]).toEqual([false, true]);
    await clock.run(1);
    expect(signal.reason).toMatchObject({ code: 'LeaseLost' });
    expect([isHeld(), holders().length]).toEqual([false, 1]);
  });

  test('[agreed-sent] counts from the first try of the grant', async () => {
    voters.next.push(executedButLost, voters.slow(2000));
    voters.script = silent;
    const lease = observe(store.lease('l').acquire());
    await clock.run(8999);
    expect(lease.value?.isHeld()).toBe(true);
    await clock.run(1);
    expect(lease.value?.isHeld()).toBe(false);
  });

  test('[agreed-sent] counts from the first try of a renewal', async () => {
    const { isHeld } = await store.lease('l').acquire({ ttlMs: 9000 });
    voters.next.push(executedButLost, voters.slow(2000));
    voters.script = silent;
    await clock.run(3000 + 8099);
    expect(isHeld()).toBe(true);
    await clock.run(1);
    expect(isHeld()).toBe(false);
  });

  test('[agreed-sleep] counts a sleep, even after the wall clock was set back', async () => {
    const [checked, unchecked] = [await store.lease('l').acquire(), await store.lease('m').acquire()];
    clock.wallMs -= 3_600_000;
    await clock.run(2000);
    expect(checked.isHeld()).toBe(true);
    clock.wallMs += 7000;
    expect(checked.isHeld()).toBe(false);
    await clock.run(1000);
    expect(unchecked.signal.aborted).toBe(true);
  });

  test('does not lose its lease by checking it often', async () => {
    const { isHeld } = await store.lease('l').acquire({ ttlMs: 1000 });
    while (isHeld()) clock.wallMs = Math.floor((clock.monoMs += 0.125));
    expect(clock.monoMs).toBeGreaterThan(880);
  });

  test('keeps its lease through an election', async () => {
    const { isHeld } = await store.lease('l').acquire();
    voters.script = unavailable;
    await clock.run(7500);
    voters.script = (execute) => execute();
    await clock.run(30_000);
    expect(isHeld()).toBe(true);
  });

  test('stops at once when a renewal is refused', async () => {
    const { signal } = await store.lease('l').acquire();
    voters.table.renumber(2 ** 40);
    await clock.run(3400);
    expect(signal.reason).toMatchObject({ code: 'LeaseLost' });
  });

  test('renews a grant that arrived too late before it uses it', async () => {
    voters.next.push(voters.slow(950));
    const locked = observe(store.lock('l', () => voters.sent('renew').length, { ttlMs: 1000 }));
    await clock.run(950);
    expect(locked.value).toBe(1);
  });

  test('does not use a repeated grant that has passed to another holder', async () => {
    voters.next.push(executedButLost, (execute) => clock.sleep(300).then(execute));
    const locked = observe(store.lock('l', () => 'ran', { ttlMs: 100 }));
    await clock.run(150);
    const other = await rival().acquire();
    await clock.run(1000);
    expect([locked.state, other.isHeld()]).toEqual(['pending', true]);
    await other.release();
    await clock.run();
    expect(locked.value).toBe('ran');
  });

  test('gives up if every grant expires in transit', async () => {
    voters.script = voters.slow(200);
    const locked = observe(store.lock('l', () => 'ran', { ttlMs: 100 }));
    await clock.run(3000);
    expect(locked.error).toMatchObject({ code: 'LeaseLost', message: expect.stringContaining('Increase ttlMs') });
  });
});

test('others read and watch who holds a lease, and renewals are not changes', async () => {
  const { items } = collect(rival().watch());
  await clock.run();
  const lease = await store.lease('l').acquire({ owner: 'web-1' });
  const holder = { owner: 'web-1', token: lease.token, ttlMs: 10_000 };
  await clock.run(20_000);
  expect([await rival().holder(), await rival().holder({ isLocal: true })]).toEqual([holder, holder]);
  await Promise.all([lease.release(), lease.release()]);
  await clock.run();
  expect(items).toEqual([null, holder, null]);
  expect([lease.signal.aborted, lease.isHeld(), voters.sent('release').length]).toEqual([true, false, 1]);
});

describe('closing', () => {
  test('ends waits, and releases leases and the locks whose functions stop', async () => {
    const lease = await store.lease('l').acquire();
    const waiting = observe(store.lock('l', () => {}));
    const running = observe(store.lock('m', ({ signal }) => aborted(signal)));
    await clock.run();
    await store.close();
    expect([waiting.state, running.state]).toEqual(['StorageClosed', 'StorageClosed']);
    expect(lease.signal.reason).toMatchObject({ code: 'StorageClosed' });
    expect([voters.table.rows.all(), clock.keptAlive]).toEqual([[], 0]);
  });

  test('leaves a lock whose function keeps running to expire', async () => {
    const running = observe(store.lock('l', () => clock.sleep(5000)));
    await clock.run();
    const closed = observe(store.close());
    await clock.run(1000);
    expect([closed.state, holders().length]).toEqual(['done', 1]);
    await clock.run(9000);
    expect([running.state, holders(), voters.requests.length, clock.timers.size]).toEqual(['StorageClosed', [], 1, 0]);
  });
});
