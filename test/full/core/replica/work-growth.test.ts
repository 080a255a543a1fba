/** The work that a peer's input causes grows no faster than the input. */
import { describe, expect, it } from 'vitest';
import { Writer } from '../../../../crdts/encoding/bytes.ts';
import { chunkFieldPath } from '../../../../crdts/documents/chunk-path.ts';
import { Clock, clockOf } from '../../../../crdts/causality/clock.ts';
import { elementPath, fieldPrefix, keyPrefix, type Path, typed } from '../../../../crdts/encoding/path.ts';
import { type Entry, NO_BYTES, type SentRecord, writeStoredRecord } from '../../../../crdts/records/record.ts';
import { encodeValue } from '../../../../crdts/types/register.ts';
import { encodeRuns, pathOfNode } from '../../../../src/core/cluster/node-record.ts';
import { differences } from '../../../../src/core/inspect/differences.ts';
import { explain } from '../../../../src/core/inspect/explain.ts';
import { pending } from '../../../../src/core/inspect/pending.ts';
import { Feed } from '../../../../src/core/replica/data/feed.ts';
import { roleInNodeWith } from '../../../../src/core/replica/roles.ts';
import { encodeClock } from '../../../../src/core/sync/clocks/wire-clock.ts';
import { actorOf, chain, Flood, live, record, reset, times, tombstone } from '../../../support/replicas/flood.ts';
import { workOf } from '../../../support/work.ts';

const registerAt = (key: string): Path => typed(keyPrefix(key), 'register');
const REGISTER = registerAt('k');
const COUNTER = typed(keyPrefix('k'), 'counter');
const MAP = typed(keyPrefix('k'), 'map');

const values = (count: number): Entry[] => times(count, (i) => live(0, i + 1));
const tombstones = (count: number): Entry[] => times(count, (i) => tombstone(0, i + 1));
const adds = (count: number): Entry[] => times(count, (i) => live(0, i + 1, NO_BYTES));
const chains = (count: number): Entry[] => times(count, (i) => live(0, i + 1, chain(i + 1)));

/** Sends one record, and lets the members replicate it, scrub it and collect its tombstones. */
function sendAndRest(path: Path, entries: readonly Entry[]): Flood {
  const flood = new Flood();
  flood.send([record(path, entries)]);
  flood.run(20_000);
  expect(flood.b.replica.engine.clock.contains(clockOf(entries))).toBe(true);
  return flood;
}

/** The second member is away, so no tombstone is collected. */
function holding(path: Path, entries: readonly Entry[]): Flood {
  const flood = new Flood();
  flood.a.data.register('a').set(1);
  flood.b.data.register('b').set(1);
  flood.run(1_000);
  flood.world.cut(flood.link);
  flood.send([record(path, entries)]);
  return flood;
}

/** Sends `count` records twice, from a leaf whose clock is as many intervals ahead. */
function sendFarAhead(count: number, recordOf: (i: number, n: number) => SentRecord, rules = false): void {
  const flood = new Flood(rules ? { makeRole: roleInNodeWith([() => true]) } : {});
  flood.world.cut(flood.link);
  const unsent = clockOf(times(count, (i) => live(1, 2 * i + 1)));
  for (const first of [1, count + 1]) {
    const records = times(count, (i) => recordOf(i, first + i));
    flood.send(records, unsent);
    // Rules wait this long for the events that were not sent.
    if (rules) flood.run(61_000);
    const { engine } = flood.a.replica;
    for (const { path, entries } of records) {
      const row = engine.read(path);
      expect(row.entries).toContainEqual(entries[0]);
      expect(engine.coverage(row, path).has(actorOf(1), 2 * count - 1)).toBe(true);
    }
  }
}

const nodeRecord = (actors: readonly number[]): Uint8Array =>
  encodeValue(['leaf', 'leaf', encodeRuns(actors.map((i) => ({ actor: actorOf(i), sinceMs: 0, ended: 0 }))), 1, 1, []]);

const SCENARIOS: Record<string, (count: number) => void> = {
  'concurrent values of a register': (count) => sendAndRest(REGISTER, values(count)),
  'concurrent values of as many actors': (count) =>
    sendAndRest(
      REGISTER,
      times(count, (i) => live(i, 1)),
    ),
  'concurrent enables of a flag': (count) => sendAndRest(typed(keyPrefix('k'), 'flag'), adds(count)),
  'concurrent adds of a set element': (count) => sendAndRest(elementPath(typed(keyPrefix('k'), 'set'), 1), adds(count)),
  'concurrent values of a field': (count) => sendAndRest(typed(fieldPrefix(MAP, 'f'), 'register'), values(count)),
  'concurrent chunks of a document': (count) => sendAndRest(chunkFieldPath(MAP, 'yjs', 'w', 0), values(count)),
  'chains of one actor in a counter': (count) => sendAndRest(COUNTER, chains(count)),
  'tombstones of one record'(count) {
    const { a, b } = sendAndRest(REGISTER, tombstones(count));
    for (const { replica } of [a, b]) expect(replica.engine.tombstones(1)).toEqual([]);
  },
  'tombstones that alternate between records'(count) {
    const flood = new Flood();
    const dotsOf = (key: number): Entry[] => times(count / 10, (i) => tombstone(0, 10 * i + key + 1));
    flood.send(times(10, (key) => record(registerAt(`${key}`), dotsOf(key))));
    flood.run(60_000);
    expect(flood.a.replica.engine.tombstones(1)).toEqual([]);
  },
  'tombstones that causal context keeps'(count) {
    const flood = new Flood();
    flood.send([record(REGISTER, tombstones(count))], clockOf([live(1, 1)]));
    flood.run(20_000);
    expect(flood.a.replica.engine.tombstones(count)).toHaveLength(count);
  },
  'records that share a causal context of as many actors'(count) {
    const flood = new Flood();
    flood.world.cut(flood.link);
    const unsent = clockOf(times(count, (i) => live(2 + i, 1)));
    for (const actor of [0, 1])
      flood.send(
        times(count, (i) => record(registerAt(`${i}`), [live(actor, i + 1)])),
        unsent,
      );
    expect(flood.a.replica.engine.read(registerAt('0')).entries).toHaveLength(2);
  },
  'records whose own causal contexts add nothing to as many intervals': (count) =>
    sendFarAhead(count, (i, n) => ({
      ...record(registerAt(`${i}`), [live(0, n)]),
      causalContext: clockOf([live(1, 2 * i + 1)]),
    })),
  'records whose own causal contexts add the same to as many intervals': (count) =>
    sendFarAhead(count, (i, n) => ({
      ...record(registerAt(`${i}`), [live(0, n)]),
      causalContext: clockOf([live(2, 1)]),
    })),
  'partial counters from a leaf that is as many intervals ahead': (count) =>
    sendFarAhead(count, (i, n) => ({
      ...record(typed(keyPrefix(`${i}`), 'counter'), [live(0, n, chain(n))]),
      isPartial: true,
    })),
  'writes that a rule validates, from a leaf that is as many intervals ahead': (count) =>
    sendFarAhead(count, (i, n) => record(registerAt(`${i}`), [live(0, n)]), true),
  'resets of one counter': (count) =>
    sendAndRest(
      COUNTER,
      times(count, (i) => tombstone(0, i + 1, reset([[1, i + 1]]))),
    ),
  'chains of a reset and of its counter': (count) =>
    sendAndRest(COUNTER, [...chains(count), tombstone(1, 1, reset(times(count, (i) => [0, count + i + 1])))]),
  'repetitions of a path in one message'(count) {
    const flood = new Flood();
    flood.send(values(count).map((entry) => record(REGISTER, [entry])));
    expect(flood.a.closed).toEqual(['Malformed']);
  },
  'values that replace as many others, with a journal'(count) {
    const flood = new Flood({ journal: { entries: 100, bytes: 100_000 } });
    flood.send([record(REGISTER, values(count))]);
    const others = times(count, (i) => live(1, i + 1, encodeValue(-i)));
    flood.send([record(REGISTER, others)], clockOf(values(count)));
    expect(flood.b.replica.engine.read(REGISTER).entries).toHaveLength(count);
  },
  'values that a full round removes'(count) {
    const flood = new Flood({}, 'member');
    const all = clockOf(values(count));
    flood.send([record(REGISTER, values(count))], all);
    flood.peer.say({ type: 'begin', told: NO_BYTES, slow: true, acked: 0, actors: null });
    flood.peer.say({ type: 'alive', scope: encodeClock(all), held: NO_BYTES });
    flood.peer.say({ type: 'complete', floors: NO_BYTES });
    expect(flood.a.replica.engine.read(REGISTER).entries).toEqual([]);
  },
  'values that a rule validates'(count) {
    const flood = new Flood({ makeRole: roleInNodeWith([() => true]) });
    flood.send([record(REGISTER, values(count))]);
    flood.send([
      record(
        REGISTER,
        times(count, (i) => ({ ...live(1, i + 1), time: 1e6 })),
      ),
    ]);
    expect(flood.a.replica.engine.read(REGISTER).entries).toHaveLength(2 * count);
  },
  'values that a refused write would have replaced'(count) {
    const flood = new Flood({ makeRole: roleInNodeWith([({ newValue }) => newValue !== 'bad']) });
    flood.send([record(REGISTER, values(count))]);
    flood.send([record(REGISTER, [live(1, 1, encodeValue('bad'))])], clockOf(values(count)));
    flood.run(5_000);
    expect(flood.b.data.register('k').conflicts()).toEqual(times(count, (i) => count - i));
    expect(flood.b.replica.engine.read(REGISTER).entries.map(({ time }) => time)).toEqual(
      values(count).map(({ time }) => time),
    );
    // These have seen the originals, so they replace the copies too.
    flood.send([
      record(
        REGISTER,
        times(count, (i) => ({ ...live(2, i + 1), time: 1e6 })),
      ),
    ]);
    flood.run(5_000);
    for (const { data } of [flood.a, flood.b]) expect(data.register('k').conflicts()).toHaveLength(count);
  },
  'versions of a node record'(count) {
    const flood = new Flood();
    const versions = times(count, (i) => live(i, 1, nodeRecord([i])));
    flood.send([record(pathOfNode(flood.peer.node), versions)]);
    flood.run(5_000);
    expect(flood.b.replica.engine.clock.contains(clockOf(versions))).toBe(true);
  },
  'runs in a node record'(count) {
    const flood = new Flood();
    const version = live(0, 1, nodeRecord(times(count, (i) => i)));
    flood.send([record(pathOfNode(flood.peer.node), [version])]);
    flood.send(times(count, (i) => record(registerAt(`${i}`), [live(i, 2)])));
    flood.peer.say({ type: 'complete', floors: encodeClock(clockOf(times(count, (i) => live(i, 1)))) });
    expect(flood.a.replica.engine.watermarks.actorCount).toBe(count);
  },
  'tombstones of one record, for a question about them'(count) {
    const flood = new Flood();
    flood.send([record(REGISTER, tombstones(count))], clockOf([live(1, 1)]));
    flood.run(500);
    flood.peer.say({ type: 'ask-stable', dots: encodeClock(clockOf(tombstones(count))) });
    expect(flood.peer.count('stable')).toBe(0);
  },
  'tombstones of one record, for inspection'(count) {
    const { a, world } = holding(REGISTER, tombstones(count));
    const subject = a.replica.subject(world.now());
    expect(explain(subject, 'k').items).toHaveLength(1);
    expect(pending(subject, { limit: count / 2 }).items).toHaveLength(count / 2);
    expect(differences(subject, new Clock(), { limit: count }).items.length).toBeGreaterThan(0);
  },
  'values of one record, for a feed that catches up'(count) {
    const { engine } = holding(REGISTER, values(count)).a.replica;
    const feed = new Feed(engine, { start: REGISTER, end: '\xff', since: new Clock(), bufferMax: 1 });
    while (feed.hasMore) feed.read(4);
    expect(feed.position.contains(engine.clock)).toBe(true);
  },
};

describe('[LIMITS] four times the input takes about four times the work', () => {
  it.each(Object.entries(SCENARIOS))('%s', (_, scenario) => {
    const [small, large] = [200, 800].map((count) => workOf(() => scenario(count))) as [number, number];
    expect(large / small).toBeLessThan(5.5);
  });
});

it('[LIMITS] the scrub finds a tombstone that a wide record has lost', () => {
  const flood = holding(REGISTER, tombstones(100));
  const { engine } = flood.a.replica;
  const writer = new Writer();
  writeStoredRecord(writer, { entries: engine.read(REGISTER).entries.slice(1), causalContext: null });
  flood.a.store.put(`r\0\0${REGISTER}`, writer.finish());
  flood.run(10_000);
  expect(flood.a.count('guard: record damaged')).toBe(1);
});
