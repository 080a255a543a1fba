/** Agreed keys, and the retries that every call shares. */
import { beforeEach, describe, expect, test } from 'vitest';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { AgreedKey, CallOptions, Coordination } from '../../../../src/runtime/coordination/coordination.ts';
import {
  collect,
  executedButLost,
  observe,
  type Script,
  silent,
  unavailable,
  Voters,
} from '../../../support/agreement/voters.ts';

let voters: Voters;
let store: Coordination;
let key: AgreedKey<number>;
beforeEach(() => {
  voters = new Voters({ outcomes: 4 });
  store = voters.connect();
  key = store.agreed('k');
});

const refused: Script = () => ({ type: 'refused', code: 'NotPermitted', message: 'No.' });

const increment = (n = 0): number => n + 1;

describe('a call', () => {
  test('keeps its id and `since` through an election, and is executed once', async () => {
    voters.next.push(executedButLost, ...Array<Script>(12).fill(unavailable));
    const created = observe(key.create(1));
    await voters.clock.run(3000);
    expect(created).toEqual({ state: 'done', value: true });
    expect(voters.requests).toEqual(Array(14).fill(voters.requests[0]));
    expect(voters.clock.timers.size).toBe(0);
  });

  test('fails with NoMajority after 3 s if no try was executed, without a busy loop', async () => {
    voters.script = unavailable;
    const created = observe(key.create(1));
    await voters.clock.run(2999);
    expect(created.state).toBe('pending');
    await voters.clock.run(1);
    expect(created.state).toBe('NoMajority');
    expect(voters.requests.length).toBeLessThan(35);
    expect(voters.clock.timers.size).toBe(0);
  });

  test('waits for the attempt in flight before it reports NoMajority', async () => {
    voters.script = async (...given) => voters.clock.sleep(4000).then(() => unavailable(...given));
    const created = observe(key.create(1));
    await voters.clock.run(3999);
    expect(created.state).toBe('pending');
    await voters.clock.run(1);
    expect(created.state).toBe('NoMajority');
  });

  test('outlasts a longer outage with timeoutMs', async () => {
    voters.script = unavailable;
    const created = observe(key.create(1, { timeoutMs: 20_000 }));
    await voters.clock.run(10_000);
    voters.script = (execute) => execute();
    await voters.clock.run(200);
    expect(created.value).toBe(true);
  });

  test.each([
    ['never answers', () => new Promise<number>(() => {}), 'NoMajority'],
    ['has no leader', () => Promise.reject(new HearsayError('NoMajority', '')), 'NoMajority'],
    ['is off', () => Promise.reject(new HearsayError('AgreementOff', '')), 'AgreementOff'],
  ])('sends nothing if since() %s', async (_, since, code) => {
    voters.since = since;
    const created = observe(key.create(1));
    await voters.clock.run(3000);
    expect([created.state, voters.requests]).toEqual([code, []]);
  });

  test.each<[string, Script[], Script]>([
    ['no answer', [], silent],
    ['a lost try and then no leader', [executedButLost], unavailable],
    ['a lost try and then a refusal', [executedButLost], refused],
    ['a lost try whose outcome is forgotten', [executedButLost], () => ({ type: 'forgotten', revision: 9 })],
    ['an error of the gateway', [], () => Promise.reject(new Error('broken'))],
  ])('reports %s as OutcomeUnknown', async (_, first, then) => {
    voters.next.push(...first);
    voters.script = then;
    const created = observe(key.create(1));
    await voters.clock.run(5000);
    expect(created.state).toBe('OutcomeUnknown');
    expect(new Set(voters.requests.map(({ id, since }) => id + since)).size).toBe(1);
  });

  test.each([
    ['abort', silent, 'OutcomeUnknown'],
    ['close', silent, 'OutcomeUnknown'],
    ['abort', unavailable, 'stopped'],
    ['close', unavailable, 'StorageClosed'],
  ])('on %s, is unknown only if a try may have been executed (%#)', async (how, script, state) => {
    voters.script = script;
    const controller = new AbortController();
    const created = observe(key.create(1, { signal: controller.signal }));
    await voters.clock.run(100);
    if (how === 'abort') controller.abort(new Error('stopped'));
    else await store.close();
    await voters.clock.run();
    expect([created.state, voters.clock.timers.size]).toEqual([state, 0]);
  });

  test('that only reads is never unknown', async () => {
    voters.script = silent;
    const read = observe(key.get());
    await voters.clock.run(5000);
    expect(read.state).toBe('NoMajority');
  });

  test('takes a newer `since` if its first attempt was too old to be executed', async () => {
    for (let i = 0; i < 6; i++) await key.set(i);
    voters.since = async () => 0;
    const written = observe(key.set(9));
    await voters.clock.run(100);
    expect(await key.get()).toMatchObject({ value: 9, version: written.value });
  });

  test('passes on a refusal without retrying', async () => {
    voters.script = refused;
    await expect(key.create(1)).rejects.toMatchObject({ code: 'NotPermitted' });
    expect(voters.requests).toHaveLength(1);
  });
});

describe('an agreed key', () => {
  test('is created once, compared by version, and deleted', async () => {
    expect(await key.get()).toEqual({ value: undefined, version: 0, isPossiblyStale: false });
    expect([await key.create(1), await key.create(2)]).toEqual([true, false]);
    const { version } = await key.get();
    const next = await key.compareAndSet(version, 3);
    expect(await key.get()).toMatchObject({ value: 3, version: next });
    expect(await key.compareAndSet(version, 4)).toBeNull();
    expect([await key.delete({ version }), await key.delete(), await key.delete()]).toEqual([false, true, false]);
    expect(await key.delete({ version: 0 })).toBe(false);
  });

  test('reads the local view without the voters, and marks the result', async () => {
    const version = await key.set(1);
    voters.script = unavailable;
    expect(await key.get({ isLocal: true })).toEqual({ value: 1, version, isPossiblyStale: true });
  });

  test('returns its own version and value when a repeat finds a newer row', async () => {
    voters.next.push((execute) => execute(), executedButLost);
    const updated = observe(key.update(() => 1));
    await voters.clock.run();
    const { version } = await key.get();
    await key.set(2);
    await voters.clock.run(100);
    expect(updated.value).toEqual({ value: 1, version, isChanged: true });
  });

  test('loses no concurrent update', async () => {
    voters = new Voters();
    const counter = voters.connect().agreed<number>('k');
    const all = observe(
      Promise.all(Array.from({ length: 30 }, () => voters.connect().agreed<number>('k').update(increment))),
    );
    await voters.clock.run(5000);
    expect(new Set(all.value?.map(({ value }) => value)).size).toBe(30);
    expect((await counter.get()).value).toBe(30);
  });

  test('is left alone by an update that returns undefined, throws or times out', async () => {
    const version = await key.set(1);
    expect(await key.update(() => undefined)).toEqual({ value: 1, version, isChanged: false });
    await expect(key.update(() => Promise.reject(new Error('no')))).rejects.toThrow('no');
    const slow = observe(key.update(() => voters.clock.sleep(200).then(() => 2), { timeoutMs: 100 }));
    await voters.clock.run(300);
    expect([slow.state, voters.sent('put').length]).toEqual(['Timeout', 1]);
  });

  test('is watched once per version, until the store closes', async () => {
    const { items, end } = collect(key.watch());
    for (const step of [
      () => key.set(1),
      () => store.agreed('other').set(1),
      () => key.delete(),
      () => store.close(),
    ]) {
      await voters.clock.run();
      await step();
    }
    await voters.clock.run();
    expect(items.map(({ value }) => value)).toEqual([undefined, 1, undefined]);
    expect([end.state, voters.waits.size]).toEqual(['done', 0]);
    await expect(key.get()).rejects.toMatchObject({ code: 'StorageClosed' });
  });
});

describe('updates of one key by one store', () => {
  const start = (options?: CallOptions) => observe(store.agreed<number>('k').update(increment, options));

  test('take turns in order, with one write each', async () => {
    voters.script = voters.slow(300);
    const updates = Array.from({ length: 40 }, () => start());
    await voters.clock.run(40 * 600);
    expect(updates.map(({ value }) => value?.value)).toEqual(updates.map((_, i) => i + 1));
    expect([voters.sent('put').length, voters.clock.timers.size]).toEqual([40, 0]);
  });

  test('leave the queue on abort, timeout and error, and the others keep their order', async () => {
    voters.script = voters.slow(100);
    const controller = new AbortController();
    const updates = [start(), start({ signal: controller.signal }), start({ timeoutMs: 50 })];
    updates.push(observe(key.update(() => Promise.reject(new Error('no')))), start());
    controller.abort(new Error('stopped'));
    await voters.clock.run(50);
    expect(updates.map(({ state }) => state)).toEqual(['pending', 'stopped', 'Timeout', 'pending', 'pending']);
    expect(voters.requests).toHaveLength(1);
    await voters.clock.run(450);
    expect(updates.map(({ state }) => state)).toEqual(['done', 'stopped', 'Timeout', 'no', 'done']);
    expect(voters.sent('put')).toHaveLength(2);
  });

  test('do not delay another key, and end when the store closes', async () => {
    voters.next.push(silent);
    const updates = [start(), start(), observe(store.agreed<number>('other').update(increment))];
    await voters.clock.run();
    await store.close();
    await voters.clock.run();
    expect(updates.map(({ state }) => state)).toEqual(['StorageClosed', 'StorageClosed', 'done']);
  });

  test('do not deadlock if a change updates the key itself', async () => {
    const outer = observe(key.update(async (n) => (n ?? (await key.update(increment)).value!) + 10));
    await voters.clock.run(250);
    expect(outer.value?.value).toBe(11);
  });

  test('report an outage together', async () => {
    voters.script = unavailable;
    const updates = Array.from({ length: 5 }, () => start());
    await voters.clock.run(6000);
    expect(updates.map(({ state }) => state)).toEqual(Array(5).fill('NoMajority'));
  });
});

test.each<[string, () => unknown]>([
  ['KeyEmpty', () => store.agreed('')],
  ['InvalidKey', () => store.queue(7 as never)],
  ['KeyTooLong', () => store.lock('é'.repeat(257), () => {})],
  ['InvalidValue', () => store.agreed('k').create(undefined as never)],
  ['ValueTooLarge', () => store.queue('q').add('x'.repeat(16 * 1024))],
  ['Option version', () => store.agreed('k').compareAndSet('1' as never, 1)],
  ['Option timeoutMs', () => store.agreed('k').get({ timeoutMs: 0 })],
  ['Option signal', () => store.agreed('k').get({ signal: {} as never })],
  ['Option change', () => store.agreed('k').update(1 as never)],
  ['Option run', () => store.lock('l', {} as never)],
  ['Option ttlMs', () => store.lease('l').acquire({ ttlMs: 5 })],
  ['Option owner', () => store.lease('l').tryAcquire({ owner: '\0' })],
  ['Option id', () => store.queue('q').add(1, { id: '' })],
  ['Option delayMs', () => store.queue('q').add(1, { delayMs: -1 })],
  ['Option attempts', () => store.queue('q').add(1, { attempts: 0 })],
  ['Option concurrency', () => store.queue('q').work(() => {}, { concurrency: 0.5 })],
  ['Option backoff', () => store.queue('q').work(() => {}, { backoff: '1s' as never })],
])('a bad argument is reported as %s, and nothing is sent', async (text, call) => {
  const { code, message } = (await (async () => call())().catch((error: unknown) => error)) as HearsayError;
  expect(code === 'InvalidOption' ? message : code).toContain(text);
  expect([voters.requests, voters.clock.keptAlive]).toEqual([[], 0]);
});
