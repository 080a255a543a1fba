/** A stock on in-memory replicas: shares, deletes, and how it reads among other data. */
import { describe, expect, test } from 'vitest';
import { keyPrefix, typed } from '../../../crdts/encoding/path.ts';
import { Ledger } from '../../../crdts/stocks/stock-ledger.ts';
import { Replica } from '../../../crdts/replica.ts';
import { actorOf, codeOf } from '../../support/arbitraries.ts';

function twoReplicas() {
  const [a, b] = [1, 2].map((n) => new Replica({ actor: actorOf(n), nowMs: () => 1_000 })) as [Replica, Replica];
  const sync = (): void => {
    b.merge(a.changesSince(b.clock));
    a.merge(b.changesSince(a.clock));
  };
  const [atA, atB] = [a.stock('teapot'), b.stock('teapot')];
  atA.add(3);
  atA.give(atB.holder, 1);
  sync();
  return { a, b, atA, atB, sync };
}

test('replicas that are cut off take no more than there is', () => {
  const { atA, atB, sync } = twoReplicas();
  expect(atB.shares()).toEqual({ [atA.holder]: 2, [atB.holder]: 1 });
  atA.take(2);
  atB.take();
  expect([codeOf(() => atA.take()), codeOf(() => atB.take(3))]).toEqual(['ShareTooSmall', 'SoldOut']);
  sync();
  expect([atA.get(), atB.get(), codeOf(() => atA.take())]).toEqual([0, 0, 'SoldOut']);
});

test.each([-1, 0.5, Number.NaN, 2 ** 53, '1'])('the amount %o is refused', (amount) => {
  const { atA, atB } = twoReplicas();
  const calls = [atA.add.bind(atA), atA.take.bind(atA), atA.give.bind(atA, atB.holder)];
  for (const call of calls) expect(codeOf(() => call(amount as number))).toBe('InvalidAmount');
  expect(atA.shares()).toEqual({ [atA.holder]: 2, [atB.holder]: 1 });
});

describe('a delete', () => {
  test('hides the stock, also after a concurrent take, and a later addition starts at zero', () => {
    const { a, b, atA, atB, sync } = twoReplicas();
    a.delete('teapot');
    atB.take();
    sync();
    expect([b.has('teapot'), [...b.keys()], atB.get(), atA.share]).toEqual([false, [], 0, 0]);
    atB.add(5);
    sync();
    expect(atA.shares()).toEqual({ [atB.holder]: 5 });
  });

  test('is cancelled by a concurrent addition', () => {
    const { a, atA, atB, sync } = twoReplicas();
    a.delete('teapot');
    atB.add(5);
    sync();
    expect([atA.get(), atB.get()]).toEqual([8, 8]);
  });

  test('that two replicas reverse restores the amount once, without what was taken meanwhile', () => {
    const { a, b, atA, atB, sync } = twoReplicas();
    a.delete('teapot');
    atB.take();
    sync();
    for (const replica of [a, b]) replica.map('teapot').field('~stock:1').flag().enable();
    sync();
    expect(atB.shares()).toEqual({ [atA.holder]: 2 });
  });
});

test('a whole value shows a stock as its amount', () => {
  const { a } = twoReplicas();
  a.map('row').field('left').stock().add(4);
  a.map('row').set('name', 'cup');
  expect(Array.from(a.scan(), ({ value }) => value())).toEqual([{ left: 4, name: 'cup' }, 3]);
});

test.each([1, 2, 3, 4])('a shortfall of %i in one open generation lowers the shares of another', (sold) => {
  const { a, atA, atB, sync } = twoReplicas();
  a.delete('teapot');
  atA.allowShortfall();
  atA.take(sold, { hasHappened: true });
  // As an undo of the delete does.
  a.map('teapot').field('~stock:1').flag().enable();
  sync();
  const left = Math.max(3 - sold, 0);
  expect([atA.get(), atA.share + atB.share]).toEqual([left, left]);
  for (const stock of [atA, atB]) {
    expect(() => stock.take(stock.share + 1)).toThrow();
    stock.take(stock.share);
  }
  sync();
  expect([atB.get(), atB.shortfall]).toEqual([0, Math.max(sold - 3, 0)]);
});

test("a cached ledger allows a shortfall as long as any holder's allowance stands", () => {
  const ledger = new Ledger({ scan: () => [] }, typed(keyPrefix('teapot'), 'map'));
  const dot = { actor: actorOf(1), n: 1 };
  // Neither holder has seen the other's allowance.
  const [ofMember, ofDevice] = [ledger.allowShortfall('a'), ledger.allowShortfall('b')];
  for (const { path, decide } of [...ofMember, ...ofDevice])
    ledger.update(path, [{ ...dot, time: 1, ...decide([], dot)! }]);
  ledger.update(ofDevice.at(-1)!.path, []);
  expect(ledger.allowsShortfall).toBe(true);
  ledger.update(ofMember.at(-1)!.path, []);
  expect(ledger.allowsShortfall).toBe(false);
});
