/** What members do about a write that two of them have applied. daily/testing/retries.test.ts has the random histories. */
import { describe, expect, test } from 'vitest';
import type { Handles } from '../../../../crdts/handles/handles.ts';
import { endOfPrefix } from '../../../../crdts/encoding/path.ts';
import { addToCounter, counterValue } from '../../../../crdts/types/counter.ts';
import { MEMBER_ATTEMPTS } from '../../../../src/core/quorum/attempt-notes.ts';
import { Operations } from '../../../../src/core/quorum/operations.ts';
import { reportsIn } from '../../../../src/core/replica/retries/reports.ts';
import { HOUR_MS, replicaOf, RetryingCluster } from '../../../support/replicas/retries.ts';
import { counter, register, set } from '../../../support/rules/simulate.ts';
import { TestCopies, type TestCopy } from '../../../support/replicas/space-copies.ts';

type Compose = (data: Handles<void>) => unknown;

function apart(prepare: Compose = () => {}) {
  const world = new RetryingCluster(1, 2);
  const [a, b] = [world.members[0]!, world.members[1]!];
  for (const member of world.members) prepare(world.at(member));
  world.cluster.run(1_000);
  world.split();
  const twice = (first: Compose, retry = first, id = 'id') => {
    world.attempt(a, id, first);
    world.cluster.run(10);
    world.attempt(b, id, retry);
  };
  const reports = () => reportsIn(replicaOf(b).engine, world.cluster.processes.wallMs(b));
  return { world, a, b, twice, reports, data: world.at(b) };
}

describe('a write that two members have applied', () => {
  test('counts once, also beyond the undo tombstones that a counter keeps', () => {
    const { world, twice, data, reports } = apart();
    for (let i = 0; i < 100; i++) twice((each) => each.counter('n').add(3), undefined, `id ${i}`);
    world.meet();
    expect([data.counter('n').get(), reports()]).toEqual([300, []]);
  });

  test('revives nothing that was deleted while the first member was away', () => {
    const { world, twice, data } = apart((each) => each.stock('cups').add(5));
    twice((each) => {
      each.map('order').set('state', 'new');
      each.map('order').field('total').counter().add(2);
      each.map('order').field('total').counter().add(3);
      each.list('queue').push('order');
      each.stock('cups').take();
    });
    for (const key of ['order', 'queue', 'cups']) data.key(key).delete();
    world.meet();
    expect([...data.keys()]).toEqual([]);
  });

  test("keeps the retry's list item with its edits, although the attempts differ", () => {
    const { world, twice, data } = apart();
    const push =
      (at: number): Compose =>
      (each) => {
        const item = each.list('queue').add().map();
        item.set('at', at);
        item.field('votes').counter().add(1);
      };
    twice(push(1), push(2));
    data.list('queue').at(0)!.map().set('done', true);
    world.meet();
    expect([...data.list('queue')]).toEqual([{ at: 2, done: true, votes: 1 }]);
  });

  test('[retry-repeated] keeps what only the first attempt has written', () => {
    const { world, twice, data } = apart();
    twice(
      (each) => [
        each.list('l').push('a'),
        each.list('l').push('b'),
        each.counter('n').add(1),
        each.register('r').set(1),
      ],
      (each) => each.list('l').push('b'),
    );
    world.meet();
    expect([[...data.list<string>('l')].sort(), data.counter('n').get(), data.register('r').get()]).toEqual([
      ['a', 'b'],
      1,
      1,
    ]);
  });

  test('[retry-later] keeps its value if a member with a slow clock has overwritten the first attempt', () => {
    const { world, a, b, data } = apart();
    b.skews.push(-5_000);
    world.attempt(a, 'id', (each) => each.register('r').set('paid'));
    world.meet(500);
    // This skips the lookup, as if the value had arrived before the id.
    const operations = new Operations(replicaOf(b).engine, replicaOf(b).identity);
    world.write(b, operations.remembered('id', [set(register('r'), 'paid')], world.cluster.processes.wallMs(b)));
    world.meet();
    expect([data.register('r').get(), world.noteCount(b)]).toEqual(['paid', 1]);
  });

  test('is reported on all members for a week if it cannot be reverted', () => {
    const { world, a, twice, data, reports } = apart();
    twice((each) => [each.stock('cups').add(4), each.list('queue').push('new'), each.counter('n').add(1)]);
    world.at(a).list('queue').set(0, 'edited');
    world.meet();
    expect([data.stock('cups').get(), data.list('queue').length, data.counter('n').get()]).toEqual([8, 2, 1]);
    expect(reports().sort((x, y) => x.key.localeCompare(y.key))).toMatchObject([
      { key: 'cups', reason: 'stock-addition', amount: 4 },
      { key: 'queue', reason: 'edited-item' },
    ]);
    world.skip(7 * 24 * HOUR_MS);
    expect(reports()).toEqual([]);
  });

  test('counts once although the client has computed other edits for the second member', () => {
    const { world, a, b, data } = apart();
    world.attempt(a, 'id', (each) => each.counter('n').add(7), { fixed: 1, optional: [7] });
    world.cluster.run(10);
    world.attempt(b, 'id', (each) => each.counter('n').add(6), { fixed: 1, optional: [6] });
    world.meet();
    expect(data.counter('n').get()).toBe(6);
  });

  test('is reported each time for one stock', () => {
    const { world, twice, reports } = apart();
    for (const id of ['a', 'b']) twice((each) => each.stock('cups').add(5), undefined, id);
    world.meet();
    expect(reports()).toMatchObject([{ amount: 5 }, { amount: 5 }]);
  });

  test('is reported if its effects are too large for a note', () => {
    const { world, twice, reports } = apart();
    twice((each) => Array.from({ length: 520 }, () => each.counter('n'.repeat(1_000)).add(1)));
    world.meet();
    expect(reports()).toMatchObject([{ reason: 'large-batch' }]);
  });
});

describe('two writes under one id both count', () => {
  const add: Compose = (each) => each.counter('n').add(1);

  test('if the id had expired between them', () => {
    const { world, a, b, data } = apart();
    world.attempt(a, 'hourly', add);
    world.skip(HOUR_MS);
    world.attempt(b, 'hourly', add);
    world.meet();
    expect(data.counter('n').get()).toBe(2);
  });

  test('if members that were cut off have confirmed different requests', () => {
    const { world, a, b, data } = apart();
    world.attempt(a, 'id', add, { fixed: 1, optional: [] });
    world.attempt(b, 'id', add, { fixed: 2, optional: [] });
    world.meet();
    for (const fixed of [1, 2]) world.attempt(b, 'id', add, { fixed, optional: [] });
    expect(() => world.attempt(b, 'id', add, { fixed: 3, optional: [] })).toThrow(/different write/);
    expect(data.counter('n').get()).toBe(2);
  });
});

test('a retry finds all events of a batch that has more than 10,000', () => {
  const all = new TestCopies();
  const copy = all.add('1');
  const operations = new Operations(copy.replica.engine, copy.replica.identity);
  // Each edit of an undo has two events.
  const edits = Array.from({ length: 5_001 }, (_, i) => ({ ...set(register(`k${i}`), i), origin: { time: 1 } }));
  const dots = copy.write(...operations.remembered('id', [set(register('first'), 0), ...edits], all.now.wallMs));
  expect(operations.earlier('id', edits, all.now.wallMs)?.dots).toEqual(dots);
});

test('a list shows no twins while the first writer is away', () => {
  const world = new RetryingCluster(1, 3);
  const [a, b, c] = world.members;
  world.disconnect(b!);
  for (const member of [a!, b!]) {
    world.attempt(member, 'id', (each) => [each.list('l').push('x'), each.counter('n').add(1)]);
    world.cluster.run(1_000);
  }
  world.disconnect(a!);
  world.connect(b!, c!);
  world.cluster.run(2_000);
  expect([...world.at(c!).list('l')]).toEqual(['x']);
  world.meet();
  expect([[...world.at(c!).list('l')], world.at(c!).counter('n').get()]).toEqual([['x'], 1]);
});

test('a note waits at most a month for a member', () => {
  const world = new RetryingCluster(1, 3);
  const [a, , away] = world.members;
  world.disconnect(away!);
  world.attempt(a!, 'id', (each) => each.counter('n').add(1));
  world.skip(29 * 24 * HOUR_MS);
  expect(world.noteCount(a!)).toBe(1);
  world.skip(2 * 24 * HOUR_MS);
  expect(world.noteCount(a!)).toBe(0);
});

test.each(['1', '3'])('in a space, the attempt of member %s is reverted once, and the copies become idle', (writer) => {
  const all = new TestCopies();
  const [a, b, guest] = ['1', '2', '3'].map((name) => all.add(name)) as [TestCopy, TestCopy, TestCopy];
  all.list({ 1: 'ready', 2: 'ready' }, 2);
  for (const copy of [writer === '1' ? a : guest, b]) {
    const operations = new Operations(copy.replica.engine, copy.replica.identity);
    copy.write(...operations.remembered('id', [addToCounter(counter('n'), 5)], all.now.wallMs));
    all.run(10);
  }
  all.mesh(a, b, guest);
  all.run(HOUR_MS / 4);
  for (const { replica, space } of [a, b]) {
    expect(counterValue(replica.engine.read(counter('n')).entries)).toBe(5n);
    expect(replica.engine.hasRecords(MEMBER_ATTEMPTS, endOfPrefix(MEMBER_ATTEMPTS))).toBe(false);
    expect(space.isWaiting).toBe(false);
  }
});
