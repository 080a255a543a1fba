/** Cells and deadlines on in-memory replicas, beside a model that keeps every operation with the set of those that it has seen. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { DeadlineHost } from '../../../../crdts/deadlines/deadline-host.ts';
import { actorFrom } from '../../../../crdts/causality/dot.ts';
import { keyPrefix } from '../../../../crdts/encoding/path.ts';
import { Replica } from '../../../../crdts/replica.ts';
import { Cell } from '../../../../src/api/redis/data/cell.ts';
import { expiringKey } from '../../../../src/app/expiry/index.ts';
import { runs } from '../../../support/effort.ts';

function cluster() {
  const time = { ms: 1_800_000_000_000 };
  const nodes = [1, 2, 3].map((byte) => {
    const replica = new Replica({ actor: actorFrom(new Uint8Array(8).fill(byte)), nowMs: () => time.ms });
    const host = new DeadlineHost(replica.key('')['spaceHost'], keyPrefix('k'));
    return { replica, host, key: expiringKey(replica, 'k'), cell: new Cell(host, keyPrefix('k')) };
  });
  const pull = (to: number, from: number) =>
    nodes[to]!.replica.merge(nodes[from]!.replica.changesSince(nodes[to]!.replica.clock));
  const sync = () => {
    time.ms++;
    pull(0, 1);
    pull(1, 0);
  };
  return { time, nodes, pull, sync, a: nodes[0]!.key, b: nodes[1]!.key };
}

interface Operation {
  readonly kind: string;
  readonly amount: number;
  readonly seen: ReadonlySet<Operation>;
}

/** The latest `SET` and all increments count, unless a `SET` or `DEL` has seen them. Deadlines play no part. */
function modelled(log: readonly Operation[]): string | null {
  const left = log.filter((each) => !log.some(({ kind, seen }) => kind !== 'incr' && seen.has(each)));
  const counted = [
    ...left.filter(({ kind }) => kind === 'set').slice(-1),
    ...left.filter(({ kind }) => kind === 'incr'),
  ];
  return counted.length === 0 ? null : String(counted.reduce((sum, { amount }) => sum + amount, 0));
}

test('every replica reads the value of the model, whatever deadlines are set beside it', () => {
  const step = fc.tuple(
    fc.constantFrom('set', 'incr', 'incr', 'del', 'expire', 'persist', 'pull', 'pull'),
    fc.nat(2),
    fc.nat(8),
  );
  fc.assert(
    fc.property(fc.array(step, { maxLength: 40, size: 'max' }), (steps) => {
      const { time, nodes, pull } = cluster();
      const log: Operation[] = [];
      const known = nodes.map(() => new Set<Operation>());
      for (const [kind, at, amount] of steps) {
        const { key, cell, host } = nodes[at]!;
        time.ms++;
        if (kind === 'pull') {
          pull(at, amount % 3);
          for (const each of known[amount % 3]!) known[at]!.add(each);
        } else if (kind === 'expire') key.expire(1_000 + amount);
        else if (kind === 'persist') key.persist();
        else {
          if (kind === 'set') host.write(cell.replacement(String(amount)));
          else if (kind === 'incr') cell.add(0n, BigInt(amount));
          else key.delete();
          log.push({ kind, amount, seen: new Set(known[at]) });
          known[at]!.add(log.at(-1)!);
        }
        expect(cell.get()).toBe(modelled(log.filter((each) => known[at]!.has(each))));
      }
      for (const at of [1, 2, 0, 1]) pull(at, (at + 2) % 3);
      const ttlMs = nodes[0]!.key.ttlMs();
      expect(nodes.map(({ key }) => key.ttlMs())).toEqual([ttlMs, ttlMs, ttlMs]);
      time.ms += 2_000;
      for (const { cell } of nodes) expect(cell.get()).toBe(ttlMs === undefined ? modelled(log) : null);
    }),
    { numRuns: runs(200) },
  );
});

test('replicas that sync after each step expire a counter as one server would', () => {
  const step = fc.tuple(
    fc.constantFrom('add', 'add', 'del', 'expire', 'persist', 'wait'),
    fc.nat(1),
    fc.integer({ min: 1, max: 9 }),
  );
  fc.assert(
    fc.property(fc.array(step, { maxLength: 40, size: 'max' }), (steps) => {
      const { time, nodes, sync, a, b } = cluster();
      let model = { value: 0, atMs: Infinity };
      for (const [kind, at, amount] of steps) {
        const { key } = nodes[at]!;
        if (kind === 'add') key.counter().add(amount);
        else if (kind === 'del') key.delete();
        else if (kind === 'expire') key.expire(amount);
        else if (kind === 'persist') key.persist();
        else time.ms += amount;
        if (kind === 'add') model.value += amount;
        if (kind === 'expire' && model.value > 0) model.atMs = time.ms + amount;
        if (kind === 'persist') model.atMs = Infinity;
        sync();
        if (kind === 'del' || model.atMs <= time.ms) model = { value: 0, atMs: Infinity };
        for (const each of [a, b])
          expect({ value: each.counter().get(), atMs: time.ms + (each.ttlMs() ?? Infinity) }).toEqual(model);
      }
    }),
    { numRuns: runs(100) },
  );
});

test("a plain write keeps the deadline, unless it sets the key's own register", () => {
  const { nodes, a } = cluster();
  a.register().set('old');
  a.expire(100);
  nodes[0]!.replica.map('k').set('field', 1);
  expect(a.ttlMs()).toBe(100);
  nodes[0]!.replica.register('k').set('plain');
  expect(a.ttlMs()).toBeUndefined();
});

test('a key expires with its counters and later fields, and then begins again without a deadline', () => {
  const { time, a, nodes } = cluster();
  a.counter().add(5);
  a.expire(100);
  a.map().set('later', 1);
  expect([a.ttlMs(), nodes[0]!.replica.map('k').toObject()]).toEqual([100, { later: 1 }]);
  time.ms += 100;
  expect([a.has(), a.counter().get(), a.ttlMs()]).toEqual([false, 0, undefined]);
  a.counter().add(1);
  time.ms += 100;
  expect([a.counter().get(), a.map().toObject(), a.ttlMs()]).toEqual([1, {}, undefined]);
});

test('the latest of concurrent deadlines wins, also after the other has passed, and "never" beats all', () => {
  const { time, a, b, sync } = cluster();
  a.list().push('x');
  sync();
  a.expire(500);
  b.expire(100);
  time.ms += 200;
  expect(b.list().length).toBe(0);
  b.list().clear();
  sync();
  expect([b.list().slice(), b.ttlMs()]).toEqual([['x'], 299]);
  a.persist();
  b.expire(1_000);
  sync();
  expect(b.ttlMs()).toBeUndefined();
});

test('an extension neither undoes a concurrent delete nor ends the next value', () => {
  const { a, b, sync } = cluster();
  a.register().set('session');
  sync();
  a.delete();
  b.expire(100);
  sync();
  expect(b.has()).toBe(false);
  b.register().set('next');
  expect(b.ttlMs()).toBeUndefined();
});

test('an increment that survives a concurrent delete keeps its deadline', () => {
  const { a, b, sync } = cluster();
  a.counter().add(5);
  a.expire(100);
  sync();
  a.delete();
  b.counter().add(1);
  sync();
  expect([a.counter().get(), a.ttlMs()]).toEqual([1, 98]);
});

test('what a replica writes after a deadline that it has not seen stays', () => {
  const { time, a, b, sync } = cluster();
  a.set().add('x');
  a.expire(100);
  b.set().add('y');
  time.ms += 100;
  b.set().add('z');
  sync();
  a.set().add('w');
  expect([[...a.set()], [...b.set()], b.ttlMs()]).toEqual([['w', 'z'], ['z'], undefined]);
});

test('a value does not inherit the deadline of a concurrent one that it beats, even once the conflict is over', () => {
  const { nodes, time, a, b, sync } = cluster();
  a.register().set('brief');
  a.expire(100);
  time.ms++;
  b.register().set('lasting');
  sync();
  expect(a.ttlMs()).toBeUndefined();
  nodes[0]!.replica.register('k').set('lasting');
  time.ms += 200;
  expect(a.register().get()).toBe('lasting');
});

test("a deadline takes the place of a register's own time to live", () => {
  const { time, a } = cluster();
  a.register().set('x', { ttlMs: 50 });
  expect(a.ttlMs()).toBe(50);
  a.expire(200);
  time.ms += 100;
  expect([a.register().get(), a.ttlMs()]).toEqual(['x', 100]);
  expect(() => a.expire(0)).toThrow('must be positive');
});
