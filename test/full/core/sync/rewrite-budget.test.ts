/** Limits on the work that a leaf causes with small messages, and that they lose no write of an honest leaf. */
import { describe, expect, it, vi } from 'vitest';
import { Writer } from '../../../../crdts/encoding/bytes.ts';
import { Clock, clockOf } from '../../../../crdts/causality/clock.ts';
import { keyPrefix, type Path, SYSTEM, typed } from '../../../../crdts/encoding/path.ts';
import { type Entry, NO_BYTES, type SentRecord, writeRecords } from '../../../../crdts/records/record.ts';
import { encodeValue } from '../../../../crdts/types/register.ts';
import { roleInNodeWith } from '../../../../src/core/replica/roles.ts';
import { encodeClock } from '../../../../src/core/sync/clocks/wire-clock.ts';
import { chain, Flood, live, record, times } from '../../../support/replicas/flood.ts';
import { ScriptedPeer } from '../../../support/replicas/scripted-peer.ts';
import { World } from '../../../support/replicas/wire.ts';

const TOO_OFTEN = 'refused: large record changed too often';
const registerAt = (key: string): Path => typed(keyPrefix(key), 'register');
const REGISTER = registerAt('k');
const COUNTER = typed(keyPrefix('k'), 'counter');

const values = (count: number): Entry[] => times(count, (i) => live(0, i + 1));

/** Only one member does the work, which halves the time of a test. */
function alone(...options: ConstructorParameters<typeof Flood>): Flood {
  const flood = new Flood(...options);
  flood.world.cut(flood.link);
  return flood;
}

/** Sends 60 messages of one record each, and returns how many were accepted. */
function trickle(flood: Flood, recordOf: (n: number) => SentRecord): number {
  for (let n = 1; n <= 60; n++) flood.send([recordOf(n)]);
  return 60 - flood.a.count(TOO_OFTEN);
}

describe('[LIMITS] a leaf that changes a large record with small messages', () => {
  it('is refused once it has used its budget, but only for that record, and only for a while', () => {
    const flood = alone();
    const { engine } = flood.a.replica;
    flood.send([record(REGISTER, values(10_000))]);
    expect(trickle(flood, (n) => record(REGISTER, [live(1, n)]))).toBe(21);
    expect(engine.read(REGISTER).entries).toHaveLength(10_021);
    flood.send([record(registerAt('other'), [live(2, 1)])]);
    expect(flood.a.data.register('other').get()).toBe(1);
    flood.run(1_000);
    flood.send([record(REGISTER, [live(1, 22)])]);
    expect(engine.read(REGISTER).entries).toHaveLength(10_022);
    expect(flood.a.closed).toEqual([]);
  });

  it('gets no new budget by reconnecting, and does not use that of another leaf', () => {
    const flood = alone();
    flood.send([record(REGISTER, values(10_000))]);
    trickle(flood, (n) => record(REGISTER, [live(1, n)]));
    const isAcceptedFrom = (node: number): boolean => {
      const writer = new Writer();
      writeRecords(writer, [record(REGISTER, [live(1 + node, 1)])]);
      const peer = new ScriptedPeer(flood.world, flood.a, 'leaf', node).ready();
      peer.say({ type: 'records', told: NO_BYTES, records: writer.finish() });
      return flood.a.replica.engine.clock.contains(clockOf([live(1 + node, 1)]));
    };
    flood.a.replica.disconnect(flood.peer.link, flood.world.now());
    const refusedCount = flood.a.count(TOO_OFTEN);
    expect([isAcceptedFrom(1), isAcceptedFrom(2)]).toEqual([false, true]);
    expect(flood.a.count(TOO_OFTEN)).toBe(refusedCount + 1);
  });

  it('is charged for the bytes of the values that stay', () => {
    const flood = alone();
    const large = encodeValue('x'.repeat(1_000_000));
    for (let n = 1; n <= 4; n++) flood.send([record(REGISTER, [live(0, n, large)])]);
    expect(trickle(flood, (n) => record(REGISTER, [live(1, n)]))).toBe(14);
  });

  it('is charged for the chains of its own actor in a counter, and not for those of others', () => {
    const flood = alone();
    const add = (actor: number, n: number): SentRecord => ({
      ...record(COUNTER, [live(actor, n, chain(n))]),
      isPartial: true,
    });
    flood.send([
      record(
        COUNTER,
        times(5_000, (i) => live(0, i + 1, chain(i + 1))),
      ),
    ]);
    expect(trickle(flood, (n) => add(1, n))).toBe(60);
    expect(trickle(flood, (n) => add(0, 5_000 + n))).toBeLessThan(25);
  });

  it("is charged for the values that wait for a rule's decision, which also count towards the size of the record", () => {
    const flood = alone({ makeRole: roleInNodeWith([() => true]) });
    // An event that never arrives keeps the others waiting.
    flood.send([record(REGISTER, values(15_000))], clockOf([live(3, 1)]));
    flood.send([
      record(
        REGISTER,
        times(6_000, (i) => live(2, i + 1)),
      ),
    ]);
    expect(flood.a.count('refused: record')).toBe(1);
    expect(trickle(flood, (n) => record(REGISTER, [live(1, n)]))).toBe(14);
  });

  it('is charged for the values that the member restores after a refused write', () => {
    const flood = alone({ makeRole: roleInNodeWith([({ newValue }) => newValue !== 'bad']) });
    const { engine } = flood.a.replica;
    flood.send([record(REGISTER, values(1_700))]);
    for (let n = 1; n <= 4; n++)
      flood.send([record(REGISTER, [live(1, n, encodeValue('bad'))])], clockOf(engine.read(REGISTER).entries));
    expect([flood.a.count('rules: refused'), flood.a.count(TOO_OFTEN)]).toEqual([2, 2]);
    expect(flood.a.data.register('k').conflicts()).toHaveLength(1_700);
  });
});

describe.each([
  ['without rules', {}, 2_000],
  // Rules wait for the events that were not sent.
  ['with rules', { makeRole: roleInNodeWith([() => true]) }, 61_000],
])('[LIMITS] a leaf that is many intervals ahead, %s', (_, options, waitMs) => {
  const unsent = clockOf(times(4_000, (i) => live(1, 2 * i + 1)));

  it('pays for each distinct causal context, and gets further with each retry', () => {
    const flood = alone(options);
    const { engine } = flood.a.replica;
    const records = times(130, (i) => ({
      ...record(registerAt(`${i}`), [live(0, i + 1)]),
      causalContext: clockOf([live(2, i + 1)]),
    }));
    const missing = () => records.filter(({ path }) => engine.read(path).entries.length === 0);
    flood.send([...records, record(REGISTER, [live(3, 1)])], unsent);
    flood.run(waitMs);
    expect(missing()).toHaveLength(29);
    expect(flood.a.data.register('k').get()).toBe(1);
    expect(flood.a.count('refused: too many causal contexts')).toBe(1);
    flood.send(missing());
    flood.run(waitMs);
    expect(missing()).toEqual([]);
    for (const { path, causalContext } of records) {
      causalContext.addAll(unsent);
      expect(engine.causalContextOf(engine.read(path), path)?.equals(causalContext)).toBe(true);
    }
  });

  it('keeps the context that a row had, and does not cover an omitted dot that never arrived', () => {
    const flood = alone(options);
    const { engine } = flood.a.replica;
    flood.send([{ ...record(REGISTER, [live(0, 1)]), causalContext: clockOf([live(2, 1)]) }]);
    flood.send([record(REGISTER, [live(0, 2), { ...live(1, 1), kind: 'omitted' }])], unsent);
    flood.run(waitMs);
    const coverage = engine.coverage(engine.read(REGISTER), REGISTER);
    const dots = [live(2, 1), live(1, 3), live(1, 1)];
    expect(dots.map(({ actor, n }) => coverage.has(actor, n))).toEqual([true, true, false]);
  });

  it('is never refused for overwrites and additions that it made offline', () => {
    const world = new World();
    const member = world.node('member', options);
    const leaf = world.node('leaf', { role: 'leaf' });
    const link = world.connect(leaf, member);
    world.run(1_000);
    world.cut(link);
    for (let i = 0; i < 1_500; i++) {
      for (const value of [1, 2]) leaf.data.register(`r${i}`).set(value);
      for (const amount of [1, 2]) leaf.data.counter(`c${i}`).add(amount);
    }
    world.connect(leaf, member);
    world.run(5_000);
    const valuesAt = (i: number) => [member.data.register(`r${i}`).get(), member.data.counter(`c${i}`).get()];
    expect(times(1_500, valuesAt)).toEqual(times(1_500, () => [2, 3]));
    expect(member.count('refused: too many causal contexts')).toBe(0);
    expect(member.replica.engine.hasCausalContext).toBe(false);
  });
});

describe('[LIMITS] a leaf that makes a member walk its dots', () => {
  const DOTS = 10_000;
  const all = encodeClock(clockOf(values(DOTS)));

  function listing(path = REGISTER) {
    const flood = alone();
    const { engine } = flood.a.replica;
    engine.receive([record(path, values(DOTS))], new Clock(), new Clock());
    const walk = vi.spyOn(engine, 'walk');
    const { peer } = flood;
    return {
      flood,
      begin: (slow = true) => peer.saySoon({ type: 'begin', told: all, slow, acked: 0, actors: NO_BYTES }),
      list: () => peer.saySoon({ type: 'alive', scope: all, held: NO_BYTES }),
      complete: () => peer.saySoon({ type: 'complete', floors: NO_BYTES }),
      /** How often the member has read all dots. */
      walkCount: () => Math.round(walk.mock.results.reduce((sum, { value }) => sum + value.length, 0) / DOTS),
    };
  }

  it('causes one walk however often it repeats a list in a round', () => {
    const { begin, list, walkCount } = listing();
    begin();
    for (let i = 0; i < 20; i++) list();
    expect(walkCount()).toBe(1);
  });

  it('causes one walk however often it repeats the end of a round', () => {
    // The leaf has no say about this record, so the walk goes on to the one after it.
    const { flood, begin, complete, walkCount } = listing(`${SYSTEM}z`);
    const last = live(0, DOTS + 1);
    flood.send([record(REGISTER, [last])], clockOf([last]));
    begin();
    for (let i = 0; i < 20; i++) complete();
    expect([flood.a.count('round: dots named'), walkCount()]).toEqual([20, 1]);
  });

  it.each([true, false])('has to wait once its rounds have used its budget (announced as full: %s)', (isFull) => {
    const { flood, begin, list, complete, walkCount } = listing();
    for (let i = 0; i < 60; i++) {
      begin(isFull);
      list();
    }
    complete();
    expect(walkCount()).toBe(41);
    expect(flood.a.replica.engine.read(REGISTER).entries).toHaveLength(DOTS);
    flood.run(1_000);
    for (const step of [begin, list, complete]) step();
    expect(flood.a.replica.engine.read(REGISTER).entries).toEqual([]);
  });
});

describe('[LIMITS] an honest leaf', () => {
  it('overwrites a large value as often as it likes', () => {
    const world = new World();
    const [member, leaf] = [world.node('member'), world.node('leaf', { role: 'leaf' })];
    world.connect(leaf, member);
    world.run(1_000);
    for (let i = 0; i < 120; i++) {
      leaf.data.register('k').set(i % 2 === 0 ? new Uint8Array(1_000_000).fill(9) : i);
      world.settle();
      world.sent.length = 0;
    }
    expect(member.data.register('k').get()).toBe(119);
    expect(member.count(TOO_OFTEN)).toBe(0);
  });

  it('loses no write when it is refused', () => {
    const world = new World();
    const [member, away] = [world.node('member'), world.node('away')];
    const link = world.connect(member, away);
    for (const { data } of [member, away]) data.register('up').set(true);
    world.run(1_000);
    world.cut(link);
    // The member keeps these tombstones for the one that is away. The leaf replaces them with its first write.
    const tombstones = values(10_000).map((entry): Entry => ({ ...entry, kind: 'ghost', body: new Uint8Array(0) }));
    member.replica.engine.receive([record(REGISTER, tombstones)], new Clock(), new Clock());
    const leaf = world.node('leaf', { role: 'leaf' });
    world.connect(leaf, member);
    world.run(1_000);
    for (let i = 1; i <= 30; i++) {
      leaf.data.register('k').set(i);
      leaf.data.counter('writes').add(1);
      world.settle();
    }
    expect(member.count(TOO_OFTEN)).toBeGreaterThan(0);
    world.run(2_000);
    expect([member.data.register('k').conflicts(), member.data.counter('writes').get()]).toEqual([[30], 30]);
  });
});

it('[LIMITS] a leaf cannot leave more than 50,000 gaps among the events of one actor', () => {
  const flood = alone();
  const scattered = (from: number): Entry[] => times(17_000, (i) => live(0, 2 * (from + i) + 1));
  for (const from of [0, 17_000]) flood.send([record(registerAt(`${from}`), scattered(from))]);
  expect(flood.a.closed).toEqual([]);
  flood.send([record(REGISTER, scattered(34_000))]);
  expect(flood.a.closed).toEqual(['ClockTooLarge']);
  expect(flood.a.data.register('k').get()).toBeUndefined();
});
