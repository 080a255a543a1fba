/** Wall clocks that are not set, behind, or jump: times to live, conflicts, and what the status says. */
import { afterEach, describe, expect, test, vi } from 'vitest';
import { problemsOf } from '../../../../src/api/diagnosis/diagnosis.ts';
import { Replica } from '../../../../crdts/replica.ts';
import { Client } from '../../../../src/api/client/index.ts';
import type { Store } from '../../../../src/index.ts';
import { OPERATION_TTL_MS, Operations, OPERATIONS_MAX } from '../../../../src/core/quorum/operations.ts';
import { WallClock } from '../../../../src/core/replica/checks/wall-clock.ts';
import type { Core, Now } from '../../../../src/core/sync/core.ts';
import { actorOf } from '../../../support/arbitraries.ts';
import { TestCopies } from '../../../support/replicas/space-copies.ts';
import { afterEachTidy, codeThrown, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();
afterEach(() => void vi.restoreAllMocks());

const HOUR_MS = 3_600_000;
const TEN_YEARS_MS = 10 * 365.25 * 24 * HOUR_MS;
const TODAY_MS = Date.UTC(2030, 0, 1);

const realNow = Date.now;
const shiftClock = (offsetMs: number): void =>
  void vi.spyOn(Date, 'now').mockImplementation(() => realNow() + offsetMs);
const urlOf = (store: Store): string => `http://127.0.0.1:${store.port}`;
const troubleText = async (store: Store): Promise<string> =>
  problemsOf(await new Client(urlOf(store)).status())
    .map(({ text }) => text)
    .join();

describe('a clock in 1970', () => {
  test('refuses writes with a time to live until it is set, and accepts other writes', async () => {
    shiftClock(60_000 - realNow());
    const store = await openStore({ storage: 'memory', listen: { port: 0 } });
    const ttl = { ttlMs: HOUR_MS };
    const writes = [
      () => store.register('r').set(1, ttl),
      () => store.set('s').add(1, ttl),
      () => store.flag('f').enable(ttl),
      () => store.list('l').push(1, ttl),
      () => store.with({ w: 'one' }).register('v').set(1, ttl),
      () =>
        store.batch(() => {
          void store.register('first').set(1);
          void store.register('second').set(1, ttl);
        }),
    ];
    expect(writes.map(codeThrown)).toEqual(writes.map(() => 'ClockWrong'));
    await expect(
      new Client(urlOf(store)).request('PUT', '/v1/keys/h', { body: { value: 1, ...ttl } }),
    ).rejects.toMatchObject({
      status: 503,
      code: 'ClockWrong',
    });
    await store.register('plain').set(1);
    expect([...store.keys()]).toEqual(['plain']);
    expect(await troubleText(store)).toContain('wall clock is not set');

    shiftClock(0);
    for (const write of writes) await write();
    expect(store.register('r').get()).toBe(1);
    expect(store.status().clockTrouble).toBeNull();
  });
});

describe('a clock that is behind', () => {
  const at = (monoMs: number, offsetMs = 0): Now => ({ monoMs, wallMs: TODAY_MS + monoMs + offsetMs });
  function clockWith(...skewsMs: number[]) {
    const links = skewsMs.map((skewMs) => ({ info: { role: 'member' }, wallAheadMs: TODAY_MS + skewMs }));
    const clock = new WallClock({ links: new Map(links.entries()), log: () => {} } as unknown as Core);
    return { clock, links };
  }

  test.each([
    ['the only other member is a day ahead', [24 * HOUR_MS], HOUR_MS, 'ClockWrong'],
    ['two of three are a day ahead', [24 * HOUR_MS, 24 * HOUR_MS, 0], HOUR_MS, 'ClockWrong'],
    ['one of two is a day ahead', [24 * HOUR_MS, 0], HOUR_MS, undefined],
    ['the time to live outlasts the skew', [HOUR_MS], 2 * HOUR_MS, undefined],
    ['the skew is that of ordinary machines', [500], 100, undefined],
    ['nobody is connected', [], HOUR_MS, undefined],
  ])('a time to live when %s', (_, skewsMs, ttlMs, code) => {
    expect(codeThrown(() => clockWith(...skewsMs).clock.checkTtl(ttlMs, at(0)))).toBe(code);
  });

  test('of two members whose clocks agreed, only the one whose clock has jumped refuses', () => {
    const { clock, links } = clockWith(0);
    clock.sweep(at(0));
    expect(codeThrown(() => clock.checkTtl(HOUR_MS, at(1_000, -24 * HOUR_MS)))).toBe('ClockWrong');
    for (const link of links) link.wallAheadMs += TEN_YEARS_MS;
    clock.sweep(at(2_000));
    expect(codeThrown(() => clock.checkTtl(HOUR_MS, at(2_000)))).toBeUndefined();
  });

  test('writes from the future are reported for a day, or until this clock has caught up with them', () => {
    const { clock } = clockWith();
    clock.noteFutureWrite(TODAY_MS + TEN_YEARS_MS, at(0));
    expect(clock.trouble(at(0))).toEqual({ kind: 'future writes', offsetMs: TEN_YEARS_MS });
    expect(clock.trouble(at(0, TEN_YEARS_MS))).toBeNull();
    expect(clock.trouble(at(24 * HOUR_MS))).toBeNull();
  });
});

describe('a clock that jumped ten years ahead and was corrected', () => {
  test('loses a conflict with a later write, in a replica without a node', () => {
    let nowMs = TODAY_MS + TEN_YEARS_MS;
    const jumped = new Replica({ actor: actorOf(1), nowMs: () => nowMs });
    const other = new Replica({ actor: actorOf(2), nowMs: () => nowMs });
    jumped.register('during').set(1);
    nowMs = TODAY_MS;
    jumped.register('x').set('earlier');
    nowMs++;
    other.register('x').set('later');
    other.merge(jumped.changesSince());
    expect(other.register('x').conflicts()).toEqual(['later', 'earlier']);
  });

  test.each([false, true])(
    'loses a conflict with a later write (restarted: %s), and is reported',
    async (isRestarted) => {
      const options = { dir: temporaryDir(), listen: { port: 0 } };
      let jumped = await openStore(options);
      shiftClock(TEN_YEARS_MS);
      await jumped.register('during').set(1);
      shiftClock(0);
      await jumped.register('after').set(1);
      expect(await troubleText(jumped)).toContain('wall clock was set back by 10.0 years');
      if (isRestarted) {
        await jumped.close();
        jumped = await openStore(options);
      }
      await jumped.register('x').set('earlier');
      shiftClock(1_000);
      const other = await openStore({ storage: 'memory', listen: { port: 0 } });
      await other.register('x').set('later');
      other.join(urlOf(jumped));
      await until(() => [jumped, other].every((store) => store.register('x').conflicts().length === 2));
      expect([jumped, other].map((store) => store.register('x').get())).toEqual(['later', 'later']);
      await until(() => other.register('during').get() === 1);
      expect(await troubleText(other)).toContain('This node received writes dated 10.0 years ahead');
    },
  );

  test('does not use up the operation ids', () => {
    const { engine, identity } = new TestCopies().add('1').replica;
    const operations = new Operations(engine, identity);
    operations.remembered('during', [], TODAY_MS + TEN_YEARS_MS);
    const useMany = (): void => {
      for (let i = 0; i <= OPERATIONS_MAX; i++) operations.remembered('id', [], TODAY_MS + i * OPERATION_TTL_MS);
    };
    expect(codeThrown(useMany)).toBeUndefined();
  });
});
