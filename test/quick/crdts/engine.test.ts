/**
 * The engine: records, indexes and clock together, under pushes, rounds and restarts.
 *
 * Three engines exchange records. A model tracks the events
 * that each engine knows for each path, and derives the expected record from them.
 */
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { Reader } from '../../../crdts/encoding/bytes.ts';
import { keyOfDot } from '../../../crdts/records/records.ts';
import { checkRecord } from '../../../crdts/records/check.ts';
import { Clock, dotsOf, dotCountOf } from '../../../crdts/causality/clock.ts';
import { type Actor, type Dot, formatDot } from '../../../crdts/causality/dot.ts';
import { type Edit, Engine, keyOfNumber, numberOfKey } from '../../../crdts/engine/engine.ts';
import { keyPrefix, typed } from '../../../crdts/encoding/path.ts';
import {
  type Entry,
  expiryOf,
  NO_BYTES,
  readStoredRecord,
  type StoredRecord,
  type SentRecord,
} from '../../../crdts/records/record.ts';
import { Records } from '../../../crdts/records/records.ts';
import { SortedMap } from '../../../crdts/ordered/sorted-map.ts';
import { kindPrefix } from '../../../crdts/engine/key-layout.ts';
import { endOfKeys } from '../../../crdts/ordered/stored-map.ts';
import { encodeValue } from '../../../crdts/types/register.ts';
import { actorOf, ACTORS, clocks, codeOf } from '../../support/arbitraries.ts';
import { runs } from '../../support/effort.ts';
import { StrictStore } from '../../support/storage/strict-store.ts';

/** Histories take seconds; on a machine that does much else, many. */
const LONG_MS = 60_000;

const PATHS = ['a', 'b', 'b\0', 'c', 'd', '\uffff'].map((key) => typed(keyPrefix(key), 'register'));
const ALL: readonly [string, string] = ['', '\u007f'];
const PEER_COUNT = 3;
const body = encodeValue('payload');

/** Replaces all it saw; or, like a counter, its own actor's dots alone; or leaves a ghost. */
type Kind = 'put' | 'count' | 'delete';
const edit = (path: string, kind: Kind, expires = 0): Edit => ({
  path,
  decide: (seen, { actor }) => ({
    keep: kind === 'count' ? seen.filter((entry) => entry.kind === 'live' && entry.actor !== actor) : [],
    kind: kind === 'delete' ? 'ghost' : 'live',
    body: kind === 'delete' ? NO_BYTES : body,
    expires: kind === 'delete' ? 0 : expires,
  }),
});

const nameOf = ({ actor, n }: Dot): string => formatDot(actor, n);
const liveNames = (row: StoredRecord): string[] =>
  row.entries
    .filter(({ kind }) => kind === 'live')
    .map(nameOf)
    .sort();
const dotNames = (clock: Clock): string[] => [...dotsOf(clock)].map(nameOf).sort();

/** All that the store holds under one kind of key: what is behind the prefix, and the value. */
function space(engine: Engine, letter: string): Map<string, Uint8Array> {
  const prefix = kindPrefix(letter);
  const found = [...engine.store.range(prefix, endOfKeys(prefix))];
  return new Map(found.map(([key, value]) => [key.slice(prefix.length), value]));
}

const path = (i: number): string => typed(keyPrefix(`key ${String(i).padStart(6, '0')}`), 'register');

/** Every index says what the rows say, and nothing else; the header of key-layout.ts, line by line. */
function checkIndexes(engine: Engine): void {
  const dots = new Map<string, string>();
  const ghosts = new Set<string>();
  const expiries = new Set<string>();
  const empty = new Set<string>();
  let isResidueLeft = false;
  for (const [path, bytes] of space(engine, 'r')) {
    const row = readStoredRecord(new Reader(bytes));
    expect(row.entries.length > 0 || row.causalContext !== null, 'a row that says nothing is not kept').toBe(true);
    if (row.entries.length === 0) empty.add(path);
    for (const entry of row.entries) {
      const key = entry.actor + keyOfNumber(entry.n);
      expect(dots.has(key), 'a dot is held once').toBe(false);
      dots.set(key, path);
      if (entry.kind === 'ghost') ghosts.add(key);
      expect(engine.clock.has(entry.actor, entry.n), 'a dot held is in the clock').toBe(true);
      expect(engine.pathOf(entry.actor, entry.n)).toBe(path);
    }
    const expires = expiryOf(row.entries);
    if (expires !== 0) expiries.add(keyOfNumber(expires) + path);
    if (engine.causalContextOf(row, path) !== null) isResidueLeft = true;
  }
  expect(new Map(engine.indexed(Infinity).map(({ actor, n, path }) => [keyOfDot(actor, n), path]))).toEqual(dots);
  expect(new Set(space(engine, 'g').keys())).toEqual(ghosts);
  expect(engine.tombstones(Infinity).map(nameOf).sort()).toEqual(
    [...ghosts].map((key) => formatDot(key.slice(0, 8) as Actor, numberOfKey(key.slice(8)))).sort(),
  );
  expect(new Set(space(engine, 'x').keys())).toEqual(expiries);
  for (const path of empty) expect(space(engine, 'e').has(path), 'rows without dots are listed').toBe(true);
  expect(engine.hasCausalContext).toBe(isResidueLeft);
}

/** What else of an engine must outlive a restart. */
function remembered(engine: Engine): unknown {
  return {
    clock: dotNames(engine.clock),
    floors: dotNames(engine.watermarks),
    hasResidue: engine.hasCausalContext,
    rows: [...engine.records(...ALL)].map(([path, row]) => {
      const residue = engine.causalContextOf(row, path);
      return [path, row.entries, residue === null ? [] : dotNames(residue)];
    }),
  };
}

interface Event {
  readonly path: string;
  readonly kind: Kind;
  readonly replaced: readonly string[];
}

/** An engine, its actors, and which events it knows of at each path. */
interface Peer {
  engine: Engine;
  readonly known: Map<string, Set<string>>;
}

interface Round {
  readonly from: Peer;
  readonly to: Peer;
  readonly target: Clock;
  readonly paths: string[];
}

type Step =
  | { type: 'write'; at: number; path: number; kind: Kind; expires: number }
  | { type: 'push'; from: number; to: number; paths: number; omits: boolean }
  | { type: 'open'; from: number; to: number }
  | { type: 'go'; round: number; count: number }
  | { type: 'lose'; round: number }
  | { type: 'restart'; at: number };

const who = fc.nat(PEER_COUNT - 1);
const steps: fc.Arbitrary<Step[]> = fc.array(
  fc.oneof(
    {
      weight: 5,
      arbitrary: fc.record({
        type: fc.constant('write' as const),
        at: who,
        path: fc.nat(PATHS.length - 1),
        kind: fc.constantFrom<Kind[]>('put', 'count', 'delete'),
        expires: fc.oneof(fc.constant(0), fc.integer({ min: 1, max: 1_000 })),
      }),
    },
    {
      weight: 4,
      arbitrary: fc.record({
        type: fc.constant('push' as const),
        from: who,
        to: who,
        paths: fc.nat(2 ** PATHS.length - 1),
        omits: fc.boolean(),
      }),
    },
    { weight: 2, arbitrary: fc.record({ type: fc.constant('open' as const), from: who, to: who }) },
    {
      weight: 5,
      arbitrary: fc.record({
        type: fc.constant('go' as const),
        round: fc.nat(),
        count: fc.integer({ min: 1, max: 6 }),
      }),
    },
    { weight: 1, arbitrary: fc.record({ type: fc.constant('lose' as const), round: fc.nat() }) },
    { weight: 1, arbitrary: fc.record({ type: fc.constant('restart' as const), at: who }) },
  ),
  { minLength: 1, maxLength: 60, size: 'max' },
);

class Cluster {
  readonly peers: Peer[];
  readonly events = new Map<string, Event>();
  rounds: Round[] = [];
  #actorCount = 0;
  #time = 0;

  constructor() {
    this.peers = Array.from({ length: PEER_COUNT }, () => ({
      engine: this.#open(new StrictStore()),
      known: new Map(PATHS.map((path) => [path, new Set<string>()])),
    }));
  }

  #open(store: Engine['store']): Engine {
    const engine = new Engine(store);
    engine.begin(actorOf(++this.#actorCount));
    return engine;
  }

  step(step: Step): void {
    switch (step.type) {
      case 'write':
        return this.#write(this.peers[step.at] as Peer, PATHS[step.path] as string, step.kind, step.expires);
      case 'push': {
        const paths = PATHS.filter((_, i) => (step.paths >> i) % 2 === 1);
        return this.#send(this.peers[step.from] as Peer, this.peers[step.to] as Peer, paths, step.omits);
      }
      case 'open':
        if (step.from !== step.to) this.open(this.peers[step.from] as Peer, this.peers[step.to] as Peer);
        return;
      case 'go':
        if (this.rounds.length > 0) this.#go(this.rounds[step.round % this.rounds.length] as Round, step.count);
        return;
      case 'lose':
        this.rounds.splice(step.round % (this.rounds.length + 1), 1);
        return;
      case 'restart':
        return this.#restart(this.peers[step.at] as Peer);
    }
  }

  #write({ engine, known }: Peer, path: string, kind: Kind, expires: number): void {
    const before = engine.read(path).entries;
    const dot = engine.apply(edit(path, kind, expires), ++this.#time) as Dot;
    const after = engine.read(path).entries;
    const replaced = before.map(nameOf).filter((name) => !after.map(nameOf).includes(name));
    this.events.set(nameOf(dot), { path, kind, replaced });
    known.get(path)?.add(nameOf(dot));
  }

  /** A frame: records of one instant, with the clock of that instant. */
  #send(from: Peer, to: Peer, paths: readonly string[], omits: boolean): void {
    if (from === to) return;
    const told = from.engine.clock.clone();
    const records = paths.map((path): SentRecord => {
      const row = from.engine.read(path);
      const entries = row.entries.map(
        (entry): Entry =>
          omits && entry.kind === 'live' && to.engine.clock.has(entry.actor, entry.n)
            ? { ...entry, kind: 'omitted' }
            : entry,
      );
      return { path, entries, causalContext: from.engine.causalContextOf(row, path) };
    });
    to.engine.receive(records, told, told.minus(to.engine.clock));
    for (const path of paths) for (const name of from.known.get(path) ?? []) to.known.get(path)?.add(name);
  }

  /** A round: what of the target the other lacks is listed now, sent bit by bit as it is then, and completed. */
  open(from: Peer, to: Peer): Round {
    const target = from.engine.clock.clone();
    const missing = target.minus(to.engine.clock);
    const paths = new Set<string>();
    while (!missing.isEmpty) for (const { path } of from.engine.walk(missing, 2)) paths.add(path);
    const round = { from, to, target, paths: [...paths] };
    this.rounds.push(round);
    return round;
  }

  #go(round: Round, count: number): void {
    const { from, to, target, paths } = round;
    if (paths.length > 0) return this.#send(from, to, paths.splice(0, count), false);
    this.rounds = this.rounds.filter((other) => other !== round);
    to.engine.complete(target);
    for (const { actor, n } of dotsOf(target)) {
      const event = this.events.get(formatDot(actor, n)) as Event;
      to.known.get(event.path)?.add(formatDot(actor, n));
    }
  }

  #restart(peer: Peer): void {
    this.rounds = this.rounds.filter(({ from, to }) => from !== peer && to !== peer);
    peer.engine.closeBatch();
    const before = remembered(peer.engine);
    peer.engine = this.#open(peer.engine.store);
    expect(remembered(peer.engine), 'after a restart').toEqual(before);
  }

  settle(): void {
    this.rounds = [];
    for (let i = 0; i < 2; i++) {
      for (const from of this.peers) {
        for (const to of this.peers) {
          if (from === to) continue;
          const round = this.open(from, to);
          while (this.rounds.length > 0) this.#go(round, 3);
        }
      }
    }
  }

  check({ engine, known }: Peer): void {
    for (const path of PATHS) {
      const names = [...(known.get(path) ?? [])];
      const replaced = new Set(names.flatMap((name) => this.events.get(name)?.replaced ?? []));
      const expected = names.filter((name) => this.events.get(name)?.kind !== 'delete' && !replaced.has(name)).sort();
      const actual = liveNames(engine.read(path));
      // `expect` is slow, and this is asked a hundred thousand times.
      if (actual.join() !== expected.join()) expect(actual, path).toEqual(expected);
    }
  }
}

describe('engines that push, sync and restart', { timeout: LONG_MS }, () => {
  test('[engine] hold the state that their known events imply, and every index matches the rows', () => {
    fc.assert(
      fc.property(steps, (history) => {
        const cluster = new Cluster();
        for (const step of history) {
          cluster.step(step);
          for (const peer of cluster.peers) cluster.check(peer);
        }
        for (const { engine } of cluster.peers) checkIndexes(engine);
        cluster.settle();
        const [first] = cluster.peers as [Peer];
        for (const peer of cluster.peers) {
          cluster.check(peer);
          checkIndexes(peer.engine);
          expect(dotNames(peer.engine.clock)).toEqual(dotNames(first.engine.clock));
          expect(peer.engine.hasCausalContext).toBe(false);
          for (const path of PATHS)
            expect(liveNames(peer.engine.read(path))).toEqual(liveNames(first.engine.read(path)));
          expect(space(peer.engine, 's').size + space(peer.engine, 'e').size, 'nothing is kept of residue').toBe(0);
        }
      }),
      { numRuns: runs(30) },
    );
  });

  test('[engine] causal context that was pruned before a restart is never confused with that of another frame', () => {
    const [a, b] = [new Engine(new StrictStore()), new Engine(new StrictStore())];
    a.begin(ACTORS[0] as Actor);
    const send = (to: Engine, paths: readonly string[]): void => {
      const told = a.clock.clone();
      const records = paths.map((path) => ({ path, entries: a.read(path).entries, causalContext: null }));
      to.receive(records, told, told.minus(to.clock));
    };
    a.apply(edit(PATHS[5] as string, 'put'), 1);
    for (const path of PATHS.slice(0, 4)) a.apply(edit(path, 'put'), 1);
    send(b, PATHS.slice(0, 4));
    expect(b.hasCausalContext).toBe(true);
    send(b, PATHS.slice(5));
    b.complete(a.clock);
    b.closeBatch();
    const again = new Engine(b.store);
    const news = a.apply(edit(PATHS[0] as string, 'put'), 2) as Dot;
    for (const path of PATHS.slice(1, 5)) a.apply(edit(path, 'put'), 2);
    send(again, PATHS.slice(1, 5));
    expect(again.coverage(again.read(PATHS[0] as string), PATHS[0] as string).has(news.actor, news.n)).toBe(false);
    send(again, PATHS.slice(0, 1));
    expect(liveNames(again.read(PATHS[0] as string))).toEqual([nameOf(news)]);
  });

  test('[engine] the coverage of a record is passed on with it, over several hops', () => {
    const [a, b, c, d] = ACTORS.map((actor) => {
      const engine = new Engine(new StrictStore());
      engine.begin(actor);
      return engine;
    }) as [Engine, Engine, Engine, Engine];
    const path = PATHS[0] as string;
    const push = (from: Engine, to: Engine): void => {
      const row = from.read(path);
      const told = from.clock.clone();
      to.receive(
        [{ path, entries: row.entries, causalContext: from.causalContextOf(row, path) }],
        told,
        told.minus(to.clock),
      );
    };
    a.apply(edit(path, 'put'), 1);
    push(a, d);
    a.apply(edit(path, 'put'), 2);
    push(a, b);
    const last = b.apply(edit(path, 'put'), 3) as Dot;
    push(b, c);
    push(d, c);
    expect(liveNames(c.read(path)), 'what was replaced does not come back').toEqual([nameOf(last)]);
  });

  test('[engine] an omitted dot that the receiver lacks stays unknown, so that it can still arrive', () => {
    const [a, b] = [new Engine(new StrictStore()), new Engine(new StrictStore())];
    a.begin(ACTORS[0] as Actor);
    const path = PATHS[0] as string;
    a.apply(edit(path, 'put'), 1);
    const { entries } = a.read(path);
    const omitted = entries.map((entry): Entry => ({ ...entry, kind: 'omitted' }));
    b.receive([{ path, entries: omitted, causalContext: null }], a.clock, a.clock.clone());
    expect(b.read(path).entries).toEqual([]);
    b.receive([{ path, entries, causalContext: null }], a.clock, a.clock.clone());
    expect(liveNames(b.read(path))).toHaveLength(1);
  });

  test('[engine] notify the observer once of each record change and each growth of the clock', () => {
    const told: string[] = [];
    const engine = new Engine(new StrictStore(), {
      changed: ({ records }) =>
        records.forEach(({ path, before, after }) =>
          told.push(`${PATHS.indexOf(path)}: ${before.entries.length} → ${after.entries.length}`),
        ),
      learned: (actor, from, to) => told.push(`${ACTORS.indexOf(actor)}: ${from}–${to}`),
      completed: (news) => news.forEach((actor, from, to) => told.push(`${ACTORS.indexOf(actor)}: ${from}–${to}`)),
    });
    engine.begin(ACTORS[0] as Actor);
    engine.apply(edit(PATHS[0] as string, 'put'), 1);
    engine.apply({ path: PATHS[0] as string, decide: () => null }, 2);
    const target = new Clock();
    target.add(ACTORS[1] as Actor, 1, 4);
    engine.complete(target);
    engine.complete(target);
    expect(told).toEqual(['0: 0 → 1', '0: 1–1', '1: 1–4']);
  });
});

describe('the methods of an engine', { timeout: LONG_MS }, () => {
  const fresh = (actor = ACTORS[0] as Actor): Engine => {
    const engine = new Engine(new StrictStore());
    engine.begin(actor);
    return engine;
  };
  const sent = (engine: Engine, ...paths: string[]): SentRecord[] =>
    paths.map((at) => ({ path: at, entries: engine.read(at).entries, causalContext: null }));

  test('[engine] an actor that has written before is refused, and a write needs an actor', () => {
    const engine = new Engine(new StrictStore());
    expect(codeOf(() => engine.apply(edit(path(0), 'put'), 1))).toBe('NoActor');
    engine.begin(ACTORS[0] as Actor);
    engine.apply(edit(path(0), 'put'), 1);
    expect(codeOf(() => engine.begin(ACTORS[0] as Actor))).toBe('ActorInUse');
  });

  test('[walk] yields the requested dots that it holds, in short reads', () => {
    const engine = fresh();
    for (let i = 0; i < 300; i++) engine.apply(edit(path(i % 90), 'put'), i + 1);
    fc.assert(
      fc.property(
        clocks,
        fc.array(fc.tuple(fc.nat(320), fc.nat(40))),
        fc.integer({ min: 1, max: 20 }),
        (wanted, more, limit) => {
          for (const [from, count] of more) wanted.add(ACTORS[0] as Actor, from + 1, from + 1 + count);
          const expected = [...dotsOf(wanted)].filter(({ actor, n }) => engine.pathOf(actor, n) !== null);
          const remaining = wanted.clone();
          const found: string[] = [];
          while (!remaining.isEmpty) {
            const read = engine.walk(remaining, limit);
            expect(read.length).toBeLessThanOrEqual(limit);
            for (const dot of read) {
              expect(dot.path).toBe(engine.pathOf(dot.actor, dot.n));
              found.push(nameOf(dot));
            }
          }
          expect(found.sort()).toEqual(expected.map(nameOf).sort());
        },
      ),
      { numRuns: 200 },
    );
  });

  test('[walk] reads about as many entries as requested, whatever the size of the store', () => {
    const store = new StrictStore();
    const engine = new Engine(store);
    engine.begin(ACTORS[0] as Actor);
    for (let i = 0; i < 2_000; i++) engine.apply(edit(path(i), 'put'), i + 1);
    const remaining = engine.clock.clone();
    store.readCount = 0;
    expect(engine.walk(remaining, 10)).toHaveLength(10);
    expect(store.readCount).toBeLessThanOrEqual(11);
    expect(dotCountOf(remaining)).toBe(1_990);
    // Two dots far apart are two reads, not one over all that is between.
    const far = new Clock();
    far.add(ACTORS[0] as Actor, 1);
    far.add(ACTORS[0] as Actor, 1_999);
    store.readCount = 0;
    expect(engine.walk(far, 10)).toHaveLength(2);
    expect(store.readCount).toBeLessThanOrEqual(2);
  });

  test('[records] may be written to while they are read, in both directions', () => {
    for (const reverse of [false, true]) {
      const engine = fresh();
      for (let i = 0; i < 1_000; i++) engine.apply(edit(path(i), 'put'), 1);
      const seen: string[] = [];
      for (const [at, row] of engine.records(path(0), path(990), reverse)) {
        seen.push(at);
        expect(row.entries).toHaveLength(1);
        engine.apply(edit(at, 'put'), 2);
        engine.apply(edit(`${at.slice(0, -2)}+\0r`, 'put'), 2);
      }
      const expected = Array.from({ length: 990 }, (_, i) => path(i));
      const added = seen.filter((at) => at.includes('+'));
      expect(seen.filter((at) => !at.includes('+'))).toEqual(reverse ? expected.reverse() : expected);
      expect(new Set(added).size, 'none twice').toBe(added.length);
    }
  });

  test('[records] stopping early reads only a small page', () => {
    const store = new StrictStore();
    const engine = new Engine(store);
    engine.begin(ACTORS[0] as Actor);
    for (let i = 0; i < 1_000; i++) engine.apply(edit(path(i), 'put'), 1);
    store.readCount = 0;
    for (const _ of engine.records(...ALL)) break;
    expect(store.readCount).toBeLessThanOrEqual(8);
  });

  test('[expired] lists expired records, earliest expiry first', () => {
    const engine = fresh();
    for (const [i, expires] of [
      [1, 300],
      [2, 70_000],
      [3, 255],
      [4, 256],
      [5, 0],
    ] as const)
      engine.apply(edit(path(i), 'put', expires), 1);
    expect(engine.expired(254, 10)).toEqual([]);
    expect(engine.expired(300, 10)).toEqual([path(3), path(4), path(1)]);
    expect(engine.expired(70_000, 2)).toEqual([path(3), path(4)]);
    engine.apply(edit(path(3), 'put', 80_000), 2);
    engine.apply(edit(path(4), 'delete'), 2);
    expect(engine.expired(1e15, 10)).toEqual([path(1), path(2), path(3)]);
  });

  test('[tombstones] tombstones are listed after a given dot, in order', () => {
    const engine = fresh();
    for (let i = 0; i < 600; i++) engine.apply(edit(path(i % 20), i % 3 === 0 ? 'delete' : 'put'), 1);
    const all = engine.tombstones(Infinity);
    const [first] = engine.tombstones(1);
    expect(first).toEqual(all[0]);
    expect(engine.tombstones(Infinity, first)).toEqual(all.slice(1));
    expect(engine.tombstones(Infinity, all.at(-1))).toEqual([]);
    checkIndexes(engine);
  });

  test('[tombstones] dropping a tombstone raises its GC watermark; a live or absent dot is never dropped', () => {
    const engine = fresh();
    engine.apply(edit(path(0), 'put'), 1);
    engine.apply(edit(path(0), 'delete'), 2);
    const live = engine.apply(edit(path(1), 'put'), 3) as Dot;
    engine.dropTombstone(ACTORS[0] as Actor, 2);
    expect(engine.read(path(0)).entries).toEqual([]);
    engine.dropTombstone(live.actor, live.n);
    engine.dropTombstone(ACTORS[1] as Actor, 7);
    expect(liveNames(engine.read(path(1)))).toEqual([nameOf(live)]);
    expect(dotNames(engine.watermarks)).toEqual([formatDot(ACTORS[0] as Actor, 1), formatDot(ACTORS[0] as Actor, 2)]);
    checkIndexes(engine);
    const more = new Clock();
    more.add(ACTORS[1] as Actor, 1, 3);
    engine.raiseWatermarks(more);
    engine.closeBatch();
    expect(new Engine(engine.store).watermarks.max(ACTORS[1] as Actor)).toBe(3);
  });

  test('[alive] removes the live dots in the scope that the peer does not hold, but no tombstones and nothing outside the scope', () => {
    fc.assert(
      fc.property(
        clocks,
        clocks,
        fc.array(fc.tuple(fc.nat(9), fc.constantFrom<Kind[]>('put', 'count', 'delete'))),
        (scope, held, writes) => {
          const engine = fresh();
          for (const [at, kind] of writes) engine.apply(edit(path(at), kind), 1);
          const expected = [...engine.records(...ALL)].map(([at, row]): [string, string[]] => [
            at,
            row.entries
              .filter(({ actor, n, kind }) => kind === 'ghost' || !scope.has(actor, n) || held.has(actor, n))
              .map(nameOf),
          ]);
          const clockBefore = dotNames(engine.clock);
          engine.removeDead(scope, held);
          const left = [...engine.records(...ALL)].map(([at, row]) => [at, row.entries.map(nameOf)]);
          expect(left).toEqual(expected.filter(([, names]) => names.length > 0));
          expect(dotNames(engine.clock)).toEqual(clockBefore);
          checkIndexes(engine);
        },
      ),
      { numRuns: 200 },
    );
  });

  test('[heal] copies missing live dots regardless of the clock, and removes nothing', () => {
    const [whole, broken] = [fresh(), new Engine(new StrictStore())];
    for (let i = 0; i < 4; i++) whole.apply(edit(path(i), i === 3 ? 'delete' : 'put'), 1);
    broken.complete(whole.clock);
    broken.begin(ACTORS[1] as Actor);
    broken.apply(edit(path(0), 'put'), 1);
    const records = sent(whole, path(0), path(1), path(3));
    expect(broken.repairs.copy(records)).toBe(2);
    expect(broken.repairs.copy(records)).toBe(0);
    expect(liveNames(broken.read(path(0)))).toHaveLength(2);
    expect(liveNames(broken.read(path(1)))).toHaveLength(1);
    expect(broken.read(path(3)).entries).toEqual([]);
    checkIndexes(broken);
  });

  test('[heal] the clock shrinks durably to the dots that are held, so lost dots are accepted again', () => {
    fc.assert(
      fc.property(steps, (history) => {
        const cluster = new Cluster();
        for (const step of history) cluster.step(step);
        for (const { engine } of cluster.peers) {
          const rowsBefore = [...engine.records(...ALL)].map(([at, { entries }]) => [at, entries.map(nameOf)]);
          engine.repairs.shrinkToHeld(() => {});
          expect(dotNames(engine.clock)).toEqual(rowsBefore.flatMap(([, names]) => names as string[]).sort());
          expect(engine.actor, 'its actor is not to be trusted any more').toBe(null);
          expect([...engine.records(...ALL)].map(([at, { entries }]) => [at, entries.map(nameOf)])).toEqual(rowsBefore);
          checkIndexes(engine);
          engine.closeBatch();
          expect(remembered(new Engine(engine.store))).toEqual(remembered(engine));
        }
      }),
      { numRuns: 100 },
    );
  });

  test('[melt] rows that hold only causal context are removed when it is pruned', () => {
    const [a, b] = [fresh(), new Engine(new StrictStore())];
    a.apply(edit(path(0), 'put'), 1);
    a.apply(edit(path(1), 'put'), 1);
    const told = a.clock.clone();
    b.receive([{ path: path(0), entries: [], causalContext: null }], told, told.clone());
    expect(b.hasCausalContext).toBe(true);
    expect([...b.records(...ALL)]).toHaveLength(1);
    checkIndexes(b);
    b.complete(told);
    expect(b.hasCausalContext).toBe(false);
    expect([...b.records(...ALL)]).toHaveLength(0);
    checkIndexes(b);
  });
});

describe('records that arrive from several members at once', () => {
  /** All that `from` holds, in frames of 500 records. */
  function* framesOf(from: Engine): Generator<SentRecord[]> {
    const remaining = from.clock.clone();
    while (!remaining.isEmpty) {
      const paths = new Set(from.walk(remaining, 500).map((held) => held.path));
      yield Array.from(paths, (each) => ({ path: each, entries: from.read(each).entries, causalContext: null }));
    }
  }

  test('[residue] causal context costs a few bytes per record, however many gaps the clock has', () => {
    const from = new Engine(new StrictStore());
    from.begin(ACTORS[0] as Actor);
    for (let i = 0; i < 5_000; i++) from.apply(edit(path(i), 'put'), i + 1);
    // What nobody holds any more makes gaps in what a newcomer has seen.
    for (let i = 0; i < 5_000; i += 5) from.apply(edit(path(i), 'put'), 5_000 + i);
    const store = new StrictStore();
    const to = new Engine(store);
    let count = 0;
    for (const frame of framesOf(from)) {
      for (let member = 0; member < 3; member++) to.receive(frame, from.clock, from.clock.minus(to.clock));
      count += frame.length;
      to.closeBatch();
    }
    expect(store.bytesPut / count).toBeLessThan(1_000);
    to.complete(from.clock);
    to.closeBatch();
    expect(to.hasCausalContext).toBe(false);
    expect([...to.records(...ALL)].map(([each, { entries }]) => [each, entries])).toEqual(
      [...from.records(...ALL)].map(([each, { entries }]) => [each, entries]),
    );
    checkIndexes(to);
  });
});

describe('the clock in the store', () => {
  function crowded(store: StrictStore): Engine {
    const engine = new Engine(store);
    const target = new Clock();
    for (let i = 0; i < 10_000; i++) target.add(actorOf(i + 1), 1, 1_000 + i);
    engine.complete(target);
    engine.closeBatch();
    engine.begin(ACTORS[3] as Actor);
    return engine;
  }

  test('[stored clock] beside ten thousand actors, one more event writes a few bytes', () => {
    const store = new StrictStore();
    const engine = crowded(store);
    expect(store.bytesPut).toBeLessThan(14 * 10_000);
    for (let i = 0; i < 2_000; i++) {
      store.bytesPut = 0;
      engine.apply(edit('r', 'put'), i + 1);
      engine.closeBatch();
      expect(store.bytesPut).toBeLessThan(150);
    }
    expect(new Engine(store).clock.equals(engine.clock)).toBe(true);
  });

  test('[stored clock] updates for every actor are compacted periodically, at a small cost each', () => {
    const store = new StrictStore();
    const engine = crowded(store);
    store.bytesPut = 0;
    const news = new Clock();
    for (let i = 0; i < 5_000; i++) {
      news.clear();
      news.add(actorOf(i + 1), 1_001 + i);
      engine.complete(news);
      engine.closeBatch();
    }
    expect(store.bytesPut / 5_000).toBeLessThan(250);
    expect(new Engine(store).clock.equals(engine.clock)).toBe(true);
  });

  test('[stored clock] an unchanged clock writes nothing', () => {
    const store = new StrictStore();
    const engine = crowded(store);
    store.bytesPut = 0;
    engine.closeBatch();
    engine.complete(engine.clock.clone());
    engine.closeBatch();
    expect(store.bytesPut).toBe(0);
  });
});

describe('large records', () => {
  test('[record] a record with thousands of concurrent values has linear cost, not quadratic', () => {
    const count = 3_000;
    let lookCount = 0;
    const told = new Clock();
    const entries = Array.from({ length: count }, (_, i): Entry => {
      const actor = actorOf(i + 1);
      told.add(actor, 1);
      const entry = { actor, n: 1, time: i + 1, kind: 'live', body, expires: 0 } as const;
      return Object.defineProperty(entry, 'n', { get: () => (lookCount++, 1) });
    });
    const [path] = PATHS as [string];
    const records = new Records(new SortedMap(), new SortedMap(), new SortedMap());
    records.begin(actorOf(count + 1));
    // New, then known, then with one of them replaced.
    for (const part of [entries, entries, entries.slice(1)]) {
      checkRecord({ path, entries: part, causalContext: null });
      records.merge([{ path, entries: part, causalContext: null }], told);
    }
    expect(records.read(path).entries).toHaveLength(count - 1);
    records.apply(edit(path, 'put'), count + 1);
    expect(records.read(path).entries).toHaveLength(1);
    expect(lookCount / count).toBeLessThan(40);
  });
});

describe('keys', () => {
  test('[key] the end of a prefix sorts after every key with that prefix, even one with 0xff', () => {
    const byteStrings = fc
      .array(fc.constantFrom('\0', 'a', '\xfe', '\xff'), { maxLength: 4 })
      .map((chars) => chars.join(''));
    fc.assert(
      fc.property(byteStrings, byteStrings, (tail, key) => {
        const prefix = `c${tail}`;
        expect(prefix <= key && key < endOfKeys(prefix)).toBe(key.startsWith(prefix));
        expect(prefix <= prefix + key && prefix + key < endOfKeys(prefix)).toBe(true);
        expect(endOfKeys(prefix)).toMatch(/^[\0-\xff]*$/);
      }),
      { numRuns: 1_000 },
    );
  });

  test('[key] encoded numbers sort numerically, round-trip, and are self-delimiting', () => {
    const numbers = fc.oneof(fc.nat(), fc.nat(600), fc.integer({ min: 0, max: Number.MAX_SAFE_INTEGER }));
    fc.assert(
      fc.property(numbers, numbers, (a, b) => {
        expect(keyOfNumber(a) < keyOfNumber(b)).toBe(a < b);
        expect(numberOfKey(`${keyOfNumber(a)}more`)).toBe(a);
        expect(keyOfNumber(a).startsWith(keyOfNumber(b))).toBe(a === b);
      }),
      { numRuns: 1_000 },
    );
  });
});
