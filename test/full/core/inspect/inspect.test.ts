/**
 * Checks the reports of src/core/inspect against what is really read, dropped and sent. It uses random histories of all
 * types on three replicas whose links open and close.
 */
import type { ExplainedRecord, FindOptions, Found } from '../../../../src/core/inspect/reports.ts';
import { createHash } from 'node:crypto';
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { Clock, dotsOf } from '../../../../crdts/causality/clock.ts';
import { formatDot } from '../../../../crdts/causality/dot.ts';
import { MemoryStore } from '../../../../crdts/ordered/memory.ts';
import { keyPrefix, parsePath } from '../../../../crdts/encoding/path.ts';
import { PATHS_END } from '../../../../crdts/engine/engine.ts';
import { EMPTY_RECORD, type Entry } from '../../../../crdts/records/record.ts';
import { encodeValue, setRegister } from '../../../../crdts/types/register.ts';
import { OPERATIONS } from '../../../../src/core/cluster/grants.ts';
import { clockReport } from '../../../../src/core/inspect/clocks.ts';
import { contentsOf } from '../../../../src/core/inspect/contents.ts';
import { differences } from '../../../../src/core/inspect/differences.ts';
import { bucketDigests, recordDigests } from '../../../../src/core/inspect/digests.ts';
import { explain } from '../../../../src/core/inspect/explain.ts';
import { find } from '../../../../src/core/inspect/find.ts';
import { Journal } from '../../../../src/core/inspect/journal.ts';
import { pending } from '../../../../src/core/inspect/pending.ts';
import { duration } from '../../../../src/core/inspect/subject.ts';
import { type WireNode, World } from '../../../support/replicas/wire.ts';

// ---------------------------------------------------------------- histories

const KEYS = ['a', 'b'] as const;

type Step =
  | { readonly do: 'write'; readonly who: number; readonly key: string; readonly what: number; readonly value: number }
  | { readonly do: 'link'; readonly a: number; readonly b: number }
  | { readonly do: 'cut'; readonly which: number }
  | { readonly do: 'wait'; readonly ms: number };

const node = fc.nat({ max: 2 });
const steps: fc.Arbitrary<Step[]> = fc.array(
  fc.oneof(
    {
      weight: 6,
      arbitrary: fc.record({
        do: fc.constant('write' as const),
        who: node,
        key: fc.constantFrom(...KEYS),
        what: fc.nat({ max: 14 }),
        value: fc.nat({ max: 3 }),
      }),
    },
    { weight: 2, arbitrary: fc.record({ do: fc.constant('link' as const), a: node, b: node }) },
    { weight: 1, arbitrary: fc.record({ do: fc.constant('cut' as const), which: fc.nat({ max: 9 }) }) },
    { weight: 2, arbitrary: fc.record({ do: fc.constant('wait' as const), ms: fc.constantFrom(1, 60, 1_500) }) },
  ),
  { maxLength: 40, size: 'max' },
);

/** Two concurrent values of a register, which some seeds produce in none of their histories. */
const CONFLICT: Step[] = [
  { do: 'write', who: 0, key: 'a', what: 0, value: 1 },
  { do: 'write', who: 1, key: 'a', what: 0, value: 2 },
  { do: 'link', a: 0, b: 1 },
  { do: 'wait', ms: 1_500 },
];

/** Every operation of every type; what has a time to live has a short one. */
function write({ data }: WireNode, key: string, what: number, value: number): void {
  const place = data.key(key);
  const operations: readonly (() => unknown)[] = [
    () => place.register().set(value),
    () => place.register().set(value, { ttlMs: 40 + 1_000 * value }),
    () => place.register().delete(),
    () => place.counter().add(value + 1),
    () => place.counter().subtract(value),
    () => place.counter().reset(),
    () => place.flag().enable(),
    () => place.flag().disable(),
    () => place.flag({ wins: 'off' }).enable(),
    () => place.flag({ wins: 'off' }).disable(),
    () => place.set().add(value),
    () => place.set().remove(value),
    () => place.set({ wins: 'off' }).add(value, { ttlMs: 500 }),
    () => place.set({ wins: 'off' }).remove(value),
    () => place.map().field('f').counter().add(1),
  ];
  operations[what % operations.length]?.();
}

function play(
  history: readonly Step[],
  each: (world: World) => void,
  randomBytes?: (count: number) => Uint8Array,
): World {
  const world = new World();
  const journal = { entries: 20, bytes: 4_096 };
  for (const name of ['kitchen', 'cellar', 'attic']) world.node(name, { journal, ...(randomBytes && { randomBytes }) });
  const links: number[] = [];
  for (const step of history) {
    switch (step.do) {
      case 'write':
        write(world.nodes[step.who] as WireNode, step.key, step.what, step.value);
        world.settle();
        break;
      case 'link':
        if (step.a !== step.b)
          links.push(world.connect(world.nodes[step.a] as WireNode, world.nodes[step.b] as WireNode));
        break;
      case 'cut':
        world.cut(links.splice(step.which, 1)[0] ?? -1);
        break;
      case 'wait':
        world.run(step.ms);
    }
    each(world);
  }
  return world;
}

const subjectOf = (world: World, { replica }: WireNode) => replica.subject(world.now());

/** All pages, one item each, as one. */
function pages<Item>(ask: (after: string | undefined) => { items: readonly Item[]; next: string | null }): Item[] {
  const items: Item[] = [];
  for (let after: string | undefined; ; ) {
    const page = ask(after);
    items.push(...page.items);
    if (page.next === null) return items;
    after = page.next;
  }
}

function finished<Result>(work: Generator<void, Result>): Result {
  for (;;) {
    const step = work.next();
    if (step.done === true) return step.value;
  }
}

// ---------------------------------------------------------------- explain

/** What handles read, by the record. */
function readOf({ data }: WireNode, { key, fields = [], type, element }: ExplainedRecord): unknown {
  const place = fields.reduce((at, field) => at.map().field(field), data.key(key as string));
  switch (type) {
    case 'register':
      return place.register().get();
    case 'counter':
      return place.counter().get();
    case 'flag':
      return place.flag().get();
    case 'flag-disable-wins':
      return place.flag({ wins: 'off' }).get();
    case 'set':
      return place.set().has(element as number);
    case 'set-remove-wins':
      return place.set({ wins: 'off' }).has(element as number);
    default:
      throw new Error(`no type of a user: ${type}`);
  }
}

/** The value that the outcomes of an explanation's dots come to. */
function valueByOutcomes({ type, dots }: ExplainedRecord): unknown {
  const values = (outcome: string): unknown[] =>
    dots.filter((dot) => dot.outcome === outcome).map(({ value }) => value);
  if (type === 'register') return values('wins')[0];
  if (type === 'counter') return values('counts').reduce((sum: number, value) => sum + (value as number), 0);
  return values('wins').includes(true);
}

describe('explain', () => {
  test('[EXPLAIN] the outcomes of all dots add up to the value that is read, for every history and type', () => {
    let contested = 0;
    fc.assert(
      fc.property(steps, (history) => {
        play(history, (world) => {
          for (const each of world.nodes) {
            for (const key of KEYS) {
              const { items } = explain(subjectOf(world, each), key);
              for (const record of items) {
                expect(valueByOutcomes(record)).toEqual(readOf(each, record));
                if (record.type === 'register') {
                  const live = record.dots.filter(({ outcome }) => outcome === 'wins' || outcome === 'loses');
                  const conflicts = readConflicts(each, record);
                  expect(live.map(({ value }) => value)).toEqual(conflicts);
                  if (conflicts.length > 1) contested++;
                }
                expect(record.dots.every(({ why }) => why.length > 0)).toBe(true);
              }
            }
          }
        });
      }),
      { numRuns: 61, examples: [[CONFLICT]] },
    );
    expect(contested).toBeGreaterThan(0);
  });

  test('[EXPLAIN] lists every dot of every record once, with the members that have it', () => {
    fc.assert(
      fc.property(steps, (history) => {
        const world = play(history, () => {});
        for (const each of world.nodes) {
          const { engine, identity } = each.replica;
          for (const key of KEYS) {
            const told = pages((after) => explain(subjectOf(world, each), key, { after, limit: 1 })).flatMap(
              ({ dots }) => dots,
            );
            const held = [...engine.records(keyPrefix(key), `${keyPrefix(key)}\xff`)].flatMap(
              ([, { entries }]) => entries,
            );
            const names = held.map(({ actor, n }) => formatDot(actor, n)).toSorted();
            // A delete that a value has survived is listed even after its tombstone was dropped.
            const stored = told.filter(({ dot, kind }) => kind !== 'ghost' || names.includes(dot));
            expect(stored.map(({ dot }) => dot).toSorted()).toEqual(names);
            for (const { holders, missing, unknown, dot, node: writer } of stored) {
              expect([...(holders ?? []), ...(missing ?? []), ...(unknown ?? [])].toSorted()).toEqual(
                [...identity.members()].toSorted(),
              );
              expect(holders).toContain(identity.node);
              // Until the record of that node has arrived, too, nobody knows.
              expect([null, ...world.nodes.map(({ replica }) => replica.node)]).toContain(writer);
              for (const holder of holders ?? []) {
                const other = world.nodes.find(({ replica }) => replica.node === holder) as WireNode;
                const [entry] = held.filter(({ actor, n }) => formatDot(actor, n) === dot) as [Entry];
                expect(other.replica.engine.clock.has(entry.actor, entry.n)).toBe(true);
              }
            }
          }
        }
      }),
      { numRuns: 60 },
    );
  });
});

function readConflicts({ data }: WireNode, { key, fields = [] }: ExplainedRecord): unknown[] {
  return fields
    .reduce((at, field) => at.map().field(field), data.key(key as string))
    .register()
    .conflicts();
}

// ---------------------------------------------------------------- pending

describe('pending', () => {
  test('[PENDING] a tombstone is dropped at the next collection exactly if it is reported as waiting for nothing', () => {
    let [dropped, kept] = [0, 0];
    fc.assert(
      fc.property(steps, (history) => {
        play(history, (world) => {
          world.monoMs += 1_000;
          for (const each of world.nodes) {
            const before = pending(subjectOf(world, each), { limit: 1_000 }).items;
            each.replica.tick(world.now());
            const after = new Set(pending(subjectOf(world, each), { limit: 1_000 }).items.map(({ dot }) => dot));
            for (const { dot, waitsFor } of before) {
              if (waitsFor?.length === 0) {
                expect(after).not.toContain(dot);
                dropped++;
              }
              // Of clocks it may have heard in this very look; of these, not.
              if (waitsFor?.some(({ for: what }) => what === 'member' || what === 'residue' || what === 'chain')) {
                expect(after).toContain(dot);
                kept++;
              }
            }
          }
          world.settle();
        });
      }),
      { numRuns: 60 },
    );
    expect(Math.min(dropped, kept)).toBeGreaterThan(0);
  });

  test('[PENDING] names the member that has not been contacted', () => {
    const world = new World();
    const [a, b] = [world.node('kitchen'), world.node('cellar')];
    const link = world.connect(a, b);
    a.data.register('x').set(1);
    world.run(500);
    world.cut(link);
    a.data.delete('x');
    world.settle();
    const [item] = pending(subjectOf(world, a)).items;
    expect(item).toMatchObject({ key: 'x', type: 'register', kind: 'delete', name: 'kitchen', hasResidue: false });
    expect(item?.waitsFor).toMatchObject([{ for: 'member', node: b.replica.node, name: 'cellar' }]);
    expect(item?.waitsFor?.[0]?.why).toBe('cellar is not known to have it: it is not connected, silent for 499 ms');
    world.connect(a, b);
    world.run(3_000);
    expect(pending(subjectOf(world, a)).items).toEqual([]);
  });
});

test('[INSPECT] inspecting does not change the bytes that are sent', () => {
  const withTombstoneForUnlinkedMember = [
    { do: 'write', who: 0, key: 'a', what: 3, value: 0 },
    { do: 'wait', ms: 1 },
    { do: 'link', a: 0, b: 1 },
    { do: 'link', a: 2, b: 0 },
    { do: 'write', who: 0, key: 'a', what: 5, value: 0 },
    { do: 'wait', ms: 1_500 },
  ] as Parameters<typeof play>[0];
  fc.assert(
    fc.property(steps, (history) => {
      const sentOf = (look: (world: World) => void): string[] =>
        play(history, look, luck()).sent.map(
          ({ from, to, bytes }) => `${from} ${to} ${Buffer.from(bytes).toString('hex')}`,
        );
      const looked = sentOf((world) => {
        for (const each of world.nodes) {
          const subject = subjectOf(world, each);
          for (const key of KEYS) explain(subject, key);
          pending(subject);
          clockReport(subject);
          differences(subject, new Clock());
          finished(find(subject, { what: 'conflicts' }));
          finished(bucketDigests(subject));
        }
      });
      expect(looked).toEqual(sentOf(() => {}));
    }),
    { numRuns: 21, examples: [[[...withTombstoneForUnlinkedMember]]] },
  );
});

/** Names that are the same in every play. */
function luck(): (count: number) => Uint8Array {
  let drawn = 0;
  return (count) => {
    const bytes = createHash('sha256').update(String(drawn++)).digest();
    return new Uint8Array(bytes.subarray(0, count));
  };
}

// ---------------------------------------------------------------- clock, differences, digests

describe('differences', () => {
  test('[DIFF] are the local dots that the other clock lacks, each once, for any page size', () => {
    fc.assert(
      fc.property(steps, fc.integer({ min: 1, max: 7 }), (history, limit) => {
        const world = play(history, () => {});
        for (const each of world.nodes) {
          for (const other of world.nodes) {
            const { engine } = each.replica;
            const theirs = other.replica.engine.clock.clone();
            const expected = [...dotsOf(engine.clock.minus(theirs))].filter(({ actor, n }) => engine.pathOf(actor, n));
            const told = pages((after) => differences(subjectOf(world, each), theirs, { after, limit }));
            expect(told.flatMap(({ dots }) => dots.map(({ dot }) => dot)).toSorted()).toEqual(
              expected.map(({ actor, n }) => formatDot(actor, n)).toSorted(),
            );
            const whole = differences(subjectOf(world, each), theirs, { limit: 1_000 });
            expect(whole.events).toBe([...dotsOf(engine.clock.minus(theirs))].length);
          }
        }
      }),
      { numRuns: 40 },
    );
  });

  test('[DIFF] include a delete that the other side has not seen, with its event', () => {
    const world = new World();
    const [a, b] = [world.node('kitchen'), world.node('cellar')];
    const link = world.connect(a, b);
    a.data.register('x').set('tea');
    world.run(500);
    world.cut(link);
    a.data.delete('x');
    world.settle();
    const { items, events, mayMissDeletes } = differences(subjectOf(world, a), b.replica.engine.clock.clone());
    expect({ events, mayMissDeletes }).toEqual({ events: 1, mayMissDeletes: false });
    expect(items).toMatchObject([
      { key: 'x', type: 'register', isDeleted: true, dots: [{ kind: 'ghost', name: 'kitchen' }] },
    ]);
    expect(differences(subjectOf(world, b), a.replica.engine.clock.clone()).items).toEqual([]);
  });

  test('[DIFF] report that a delete which the other side has not seen may have been pruned', () => {
    const world = new World();
    const a = world.node('kitchen');
    a.data.register('x').set('tea');
    const backup = a.replica.engine.clock.clone();
    a.data.delete('x');
    world.run(5_000);
    expect(a.count('ghost: dropped')).toBe(1);
    const { items, mayMissDeletes } = differences(subjectOf(world, a), backup);
    expect({ items, mayMissDeletes }).toEqual({ items: [], mayMissDeletes: true });
  });

  test('[DIFF] read a bounded number of ranges per page, and continue after them', () => {
    const world = new World();
    const a = world.node('kitchen');
    const theirs = new Clock();
    for (let i = 0; i < 10_000; i++) a.data.register(`k${i}`).set(i);
    world.settle();
    const [actor] = [...a.replica.engine.clock.actors()];
    if (actor === undefined) throw new Error('it has written');
    for (let n = 1; n <= 10_001; n += 2) theirs.add(actor, n);
    const first = differences(subjectOf(world, a), theirs, { limit: 1_000 });
    expect(first.items.length).toBe(1_000);
    const all = pages((after) => differences(subjectOf(world, a), theirs, { after, limit: 1_000 }));
    expect(all.length).toBe(5_000);
  });
});

test('[CLOCK] the report names every actor with its node, on pages of any size', () => {
  const world = new World();
  const [a, b] = [world.node('kitchen'), world.node('cellar')];
  world.connect(a, b);
  a.data.register('x').set(1);
  b.data.register('y').set(1);
  world.run(500);
  const items = pages((after) => clockReport(subjectOf(world, a), { after, limit: 1 }));
  expect(items.map(({ name }) => String(name)).toSorted()).toEqual(['cellar', 'kitchen']);
  const report = clockReport(subjectOf(world, a));
  expect(report.hash).toBe(a.replica.status(world.now()).clock);
  expect(items.reduce((sum, { events }) => sum + events, 0)).toBe(report.events);
  expect(items.every(({ isEnded, ranges }) => !isEnded && ranges.length === 1)).toBe(true);
});

test('[DIGEST] pages include a system record whose path continues that of the previous one', () => {
  const world = new World();
  const node = world.node('kitchen');
  const edits = ['order-1', 'order-10'].map((id) => setRegister(OPERATIONS + id, id, 0));
  node.replica.write(edits, world.now());
  const buckets = new Set(Array(256).keys());
  const listed = (limit: number) =>
    pages((after) => finished(recordDigests(subjectOf(world, node), buckets, { after, limit })));
  expect(listed(1)).toEqual(listed(100));
});

test('[DIGEST] two replicas differ in the bucket of the record that one of them has lost, and in no other', () => {
  const world = new World();
  const [a, b] = [world.node('kitchen'), world.node('cellar')];
  world.connect(a, b);
  for (let i = 0; i < 500; i++) a.data.register(`k${i}`).set(i);
  world.run(1_000);
  const sums = (each: WireNode): readonly string[] => finished(bucketDigests(subjectOf(world, each))).buckets;
  expect(sums(a)).toEqual(sums(b));
  const lost = [...b.replica.engine.records('0', PATHS_END)][250]?.[0] as string;
  b.store.delete(`r\0\0${lost}`);
  const [ofA, ofB] = [sums(a), sums(b)];
  const differing = ofA.flatMap((sum, i) => (sum === ofB[i] ? [] : [i]));
  expect(differing.length).toBe(1);
  const records = (each: WireNode): string[] =>
    pages((after) => finished(recordDigests(subjectOf(world, each), new Set(differing), { after, limit: 1 }))).map(
      ({ key, digest }) => `${key} ${digest}`,
    );
  const theirs = new Set(records(b));
  expect(
    records(a)
      .filter((record) => !theirs.has(record))
      .map((record) => record.split(' ')[0]),
  ).toEqual([parsePath(lost).key]);
});

// ---------------------------------------------------------------- find, contents

describe('find', () => {
  const found = (world: World, each: WireNode, options: FindOptions): Found =>
    finished(find(subjectOf(world, each), options));

  test('[FIND] finds exactly the conflicts, with the winner first', () => {
    fc.assert(
      fc.property(steps, (history) => {
        const world = play(history, () => {});
        for (const each of world.nodes) {
          const told = pages((after) => found(world, each, { what: 'conflicts', after, limit: 1 }));
          const registers = told.filter(({ type }) => type === 'register');
          const expected = KEYS.map((key) => [...new Set(each.data.register(key).conflicts())]).filter(
            ({ length }) => length > 1,
          );
          expect(registers.map(({ values }) => values)).toEqual(expected);
          const toggles = told.filter(({ type }) => type !== 'register');
          expect(toggles.every(({ values }) => values?.length === 2 && values[0] === false)).toBe(true);
        }
      }),
      { numRuns: 60 },
    );
  });

  test('[FIND] large records under a prefix', () => {
    const world = new World();
    const a = world.node('kitchen');
    for (const key of ['x:1', 'x:2', 'y:1']) a.data.register(key).set('v'.repeat(2_000));
    for (let i = 0; i < 50; i++) a.data.register(`x:small${i}`).set(1);
    a.data.register(`x:${'gone'.repeat(200)}`).set(1);
    a.data.register(`x:${'gone'.repeat(200)}`).delete();
    const told = pages((after) => found(world, a, { what: 'large', bytes: 1_000, prefix: 'x:', after, limit: 1 }));
    expect(told.map(({ key }) => key)).toEqual(['x:1', 'x:2']);
    expect(told[0]?.bytes).toBeGreaterThan(2_000);
  });

  test('[FIND] finds records that expire soon, soonest first, including those with equal times', () => {
    const world = new World();
    const a = world.node('kitchen');
    for (const [key, ttlMs] of [
      ['c', 9_000],
      ['a', 5_000],
      ['b', 5_000],
      ['late', 90_000],
    ] as const)
      a.data.register(key).set(1, { ttlMs });
    a.data.register('for ever').set(1);
    const told = pages((after) => found(world, a, { what: 'expiring', withinMs: 10_000, after, limit: 1 }));
    expect(told.map(({ key }) => key)).toEqual(['a', 'b', 'c']);
    expect(told[0]?.expiresMs).toBe(world.now().wallMs + 5_000);
  });

  test('[FIND] a search for expiring records under a prefix misses none, and neither counts nor reveals other keys', () => {
    const world = new World();
    const a = world.node('kitchen');
    const others = 21_000;
    // At one moment, around those that are asked for.
    for (const key of ['a secret', 'z secret'])
      for (let i = 0; i < others; i++) a.data.set(key).add(i, { ttlMs: 5_000 });
    for (const key of ['mine:1', 'mine:2']) a.data.register(key).set(1, { ttlMs: 5_000 });
    a.data.register('mine:3').set(1, { ttlMs: 6_000 });
    const keys: unknown[] = [];
    let pageCount = 0;
    let scannedCount = 0;
    for (let after: string | undefined; ; pageCount++) {
      const page = found(world, a, { what: 'expiring', withinMs: 10_000, prefix: 'mine:', after });
      keys.push(...page.items.map(({ key }) => key));
      scannedCount += page.scanned;
      if (page.next === null) break;
      expect(Buffer.from(page.next.split(':')[1] as string, 'hex').toString()).not.toContain('secret');
      after = page.next;
    }
    expect(keys).toEqual(['mine:1', 'mine:2', 'mine:3']);
    expect(scannedCount).toBe(3);
    expect(pageCount).toBeGreaterThan(0);
  });

  test('[FIND] a request reads a bounded number of records, and can be continued even if it found nothing', () => {
    const world = new World();
    const a = world.node('kitchen');
    for (let i = 0; i < 20_500; i++) a.data.set('big').add(i);
    a.data.register('z').set('v'.repeat(2_000));
    const first = found(world, a, { what: 'large', bytes: 1_000 });
    expect({ ...first, next: first.next !== null }).toEqual({ items: [], scanned: 20_000, next: true });
    const second = found(world, a, { what: 'large', bytes: 1_000, after: first.next ?? undefined });
    expect(second.items.map(({ key }) => key)).toEqual(['z']);
    expect(second.next).toBeNull();
  });
});

test('[CONTENTS] are counted up to the limit', () => {
  const world = new World();
  const a = world.node('kitchen');
  for (let i = 0; i < 10; i++) a.data.set('tags').add(i);
  const count = (limit: number) => contentsOf(a.replica.engine, keyPrefix('tags'), `${keyPrefix('tags')}\xff`, limit);
  expect(count(10)).toMatchObject({ records: 10, isMore: false });
  expect(count(9)).toMatchObject({ records: 9, isMore: true });
  expect(count(10).bytes).toBeGreaterThan(10 * 20);
});

// ---------------------------------------------------------------- journal

describe('the journal', () => {
  test('[JOURNAL] keeps replaced values, newest first, also for a deleted key', () => {
    const world = new World();
    const a = world.node('kitchen', { journal: { entries: 10, bytes: 10_000 } });
    a.data.register('x').set('tea');
    world.run(10);
    a.data.register('x').set('coffee');
    world.run(10);
    a.data.delete('x');
    world.run(5_000);
    const { items, journal } = explain(subjectOf(world, a), 'x');
    expect(journal).toEqual({ sinceMs: world.beginMs, entries: 2 });
    expect(items).toMatchObject([
      { key: 'x', isPresent: false, dots: [], replaced: [{ value: 'coffee' }, { value: 'tea', name: 'kitchen' }] },
    ]);
    expect(items[0]?.replaced.map(({ atMs }) => atMs - world.beginMs)).toEqual([20, 10]);
  });

  test('[JOURNAL] does not record rewrites of the same value, additions or system records', () => {
    const world = new World();
    const a = world.node('kitchen', { journal: { entries: 10, bytes: 10_000 } });
    a.data.register('x').set('tea');
    a.data.register('x').set('tea');
    for (let i = 0; i < 5; i++) a.data.counter('n').add(1);
    a.data.set('s').add('e');
    a.data.set('s').add('e');
    a.replica.admin.announce(['http://a:1'], world.now());
    world.settle();
    expect(subjectOf(world, a).journal?.entryCount).toBe(0);
    a.data.counter('n').reset();
    expect(explain(subjectOf(world, a), 'n').items[0]?.replaced).toMatchObject([{ value: 5 }]);
  });

  test('[JOURNAL] stays within its limits, even after they were lowered, and finds its position after a restart', () => {
    const sizes = fc.array(fc.tuple(fc.nat({ max: 5 }), fc.nat({ max: 200 })), { maxLength: 60 });
    const bounds = fc.record({ entries: fc.integer({ min: 1, max: 12 }), bytes: fc.integer({ min: 100, max: 2_000 }) });
    fc.assert(
      fc.property(fc.array(fc.tuple(bounds, sizes), { minLength: 1, maxLength: 4 }), (runs) => {
        const store = new MemoryStore();
        const noted: string[] = [];
        let n = 0;
        for (const [{ entries, bytes }, values] of runs) {
          const journal = new Journal(store, { entries, bytes }, 1);
          for (const [key, size] of values) {
            const path = `${keyPrefix(`k${key}`)}r`;
            const body = encodeValue(`${++n}${'v'.repeat(size)}`);
            const entry = { actor: 'ABCDEFGH' as never, n, time: n, kind: 'live' as const, body, expires: 0 };
            journal.note(path, { entries: [entry], causalContext: null }, EMPTY_RECORD, n);
            noted.push(`${path} ${n}`);
          }
          expect(journal.entryCount).toBeLessThanOrEqual(entries);
          expect(journal.byteCount).toBeLessThanOrEqual(bytes);
          const again = new Journal(store, { entries, bytes }, 1);
          expect([again.entryCount, again.byteCount]).toEqual([journal.entryCount, journal.byteCount]);
          const kept = [0, 1, 2, 3, 4, 5].flatMap((key) => {
            const path = `${keyPrefix(`k${key}`)}r`;
            const replaced = again.of(path, 1_000);
            expect(replaced.map(({ atMs }) => atMs)).toEqual(
              replaced.map(({ atMs }) => atMs).toSorted((x, y) => y - x),
            );
            return replaced.map(({ entry }) => `${path} ${entry.n}`);
          });
          expect(kept.length).toBe(journal.entryCount);
          expect(noted).toEqual(expect.arrayContaining(kept));
        }
        new Journal(store, null, 1).clear();
        expect([...store.range('', '\u0100')]).toEqual([]);
      }),
    );
  });

  test('[JOURNAL] that is corrupt starts afresh, and affects nothing else', () => {
    const world = new World();
    const store = new MemoryStore();
    const a = world.node('kitchen', { journal: { entries: 10, bytes: 10_000 }, store });
    for (const value of ['tea', 'coffee', 'mate']) a.data.register('x').set(value);
    world.settle();
    const keys = Array.from(store.range('j', 'k'), ([key]) => key).filter((key) => key.length > 3);
    expect(keys.length).toBe(2);
    for (const key of keys) store.put(key, Uint8Array.of(255));
    expect(explain(subjectOf(world, a), 'x').items[0]?.replaced).toEqual([]);
    const again = new Journal(store, { entries: 10, bytes: 10_000 }, 5);
    expect([again.entryCount, again.byteCount]).toEqual([0, 0]);
  });

  test('[JOURNAL] stores nothing when it is off', () => {
    const world = new World();
    const store = new MemoryStore();
    const a = world.node('kitchen', { store });
    for (const value of ['tea', 'coffee']) a.data.register('x').set(value);
    world.settle();
    expect([...store.range('j', 'k'), ...store.range('J', 'K')]).toEqual([]);
    expect(explain(subjectOf(world, a), 'x').journal).toBeNull();
  });
});

test('durations are printed with two units', () => {
  const texts = [0, 999, 1_000, 59_999, 60_000, 250_000, 3_600_000, 86_399_000, 86_400_000, 90_061_000].map(duration);
  expect(texts).toEqual([
    '0 ms',
    '999 ms',
    '1 s',
    '59.9 s',
    '1 min',
    '4 min 10 s',
    '1 h',
    '23 h 59 min',
    '1 d',
    '1 d 1 h',
  ]);
});
