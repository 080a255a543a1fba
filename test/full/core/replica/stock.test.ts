/** The manager of stocks on real replicas with a manual clock: single situations, and a seeded simulation. */
import { describe, expect, test } from 'vitest';
import { Clock } from '../../../../crdts/causality/clock.ts';
import { MemoryStore } from '../../../../crdts/ordered/memory.ts';
import { keyPrefix, typed } from '../../../../crdts/encoding/path.ts';
import { linePath } from '../../../../crdts/stocks/stock-path.ts';
import { addToCounter, resetCounter } from '../../../../crdts/types/counter.ts';
import { setRegister } from '../../../../crdts/types/register.ts';
import type { Edit } from '../../../../crdts/engine/engine.ts';
import type { Grant } from '../../../../src/core/cluster/grants.ts';
import { holderOf } from '../../../../src/core/inspect/stock/stocks.ts';
import { encodeMessage } from '../../../../src/core/protocol/codec.ts';
import type { ReplicaOptions } from '../../../../src/core/replica/contract.ts';
import { refusalsIn } from '../../../../src/core/replica/outcomes/stored-refusals.ts';
import { Random } from '../../../../src/testing/kit/random.ts';
import { type Sent, type WireNode, World } from '../../../support/replicas/wire.ts';
import { runs, SEED } from '../../../support/effort.ts';

const TEAPOT = typed(keyPrefix('teapot'), 'map');
const stockOf = (node: WireNode, key = 'teapot') => node.data.stock(key);

class Shop extends World {
  readonly members: WireNode[];
  #lastId = 0;

  constructor(count = 3) {
    super();
    this.members = Array.from({ length: count }, (_, at) => this.node(`m${at}`));
    for (const { replica } of this.members) replica.admin.register(this.now());
    this.members[0]?.replica.admin.standAlone(this.now());
    this.mesh();
    this.run(3_000);
  }

  at(index: number): WireNode {
    return this.members[index] as WireNode;
  }

  link(a: WireNode, b: WireNode, grant?: Grant): void {
    if (![...a.links.values()].includes(b)) this.connect(a, b, grant);
  }

  mesh(): void {
    for (const [at, a] of this.members.entries()) for (const b of this.members.slice(0, at)) this.link(a, b);
  }

  isolate(node: WireNode): void {
    for (const link of [...node.links.keys()]) this.cut(link);
  }

  leaf(member: WireNode, options: Partial<ReplicaOptions> = {}, grant?: Grant): WireNode {
    const leaf = this.node(`l${this.nodes.length}`, { role: 'leaf', ...options });
    leaf.replica.admin.register(this.now());
    this.link(leaf, member, grant);
    this.run(1_000);
    return leaf;
  }

  stocked(amount: number): this {
    stockOf(this.at(0)).add(amount);
    this.run(2_000);
    return this;
  }

  /** Begins a wait. The result polls it, and runs `use` once the share is there. */
  request(
    node: WireNode,
    amount: number,
    use: () => unknown = () => stockOf(node).take(amount),
  ): () => string | undefined {
    const { requests } = node.replica.stocks;
    const [id, now] = [String(++this.#lastId), this.now()];
    const options = { sinceMs: now.wallMs, timeoutMs: 5_000, isReserving: false };
    node.replica.withStocks(now, () => requests.begin(id, [{ map: TEAPOT, amount }], options, now));
    let result: string | undefined;
    return () => {
      const outcome = result === undefined && requests.holdIfReady(id, this.now());
      if (outcome === false) return result;
      if (outcome === true) use();
      requests.end(id);
      return (result = outcome === true ? 'done' : outcome.code);
    };
  }

  finish(...polls: (() => string | undefined)[]): (string | undefined)[] {
    while (polls.map((poll) => poll()).includes(undefined)) this.run(20);
    this.run(1_000);
    return polls.map((poll) => poll());
  }

  reserve(node: WireNode, amount: number): unknown {
    return this.finish(this.request(node, amount, () => node.replica.stocks.reserve(TEAPOT, amount)))[0];
  }

  claim(node: WireNode, holder: WireNode): () => string | undefined {
    const reclaims = node.replica.stocks.reclaims!;
    const id = holder.replica.node;
    node.replica.withStocks(this.now(), () => reclaims.begin(id, this.monoMs + 5_000));
    let result: string | undefined;
    return () => {
      const outcome = result === undefined && reclaims.outcomeOf(id);
      if (outcome === false) return result;
      if (outcome === true) node.replica.write(reclaims.editsFor(TEAPOT, id), this.now());
      reclaims.end(id);
      return (result = outcome === true ? 'done' : outcome.code);
    };
  }

  /** Closes these members at the same moment. Each is cut off as soon as it is done. */
  stop(...members: WireNode[]): void {
    for (const { replica } of members)
      replica.withStocks(this.now(), () => replica.stocks.stopping!.begin(this.monoMs));
    const isBusy = ({ replica }: WireNode): boolean => /asking|giving/.test(replica.stocks.stopping!.state);
    const endMs = this.monoMs + 1_000;
    do {
      this.run(10);
      for (const member of members) if (!isBusy(member)) this.isolate(member);
    } while (members.some(isBusy) && this.monoMs < endMs);
    expect(members.filter(isBusy)).toEqual([]);
  }

  get shares(): number[] {
    return this.members.map((member) => stockOf(member).share);
  }
}

function copyOf({ store }: WireNode): MemoryStore {
  const copy = new MemoryStore();
  for (const [key, value] of store.range('', '\u0100')) copy.put(key, value);
  return copy;
}

describe('takes', () => {
  test('three members that are cut off sell three teapots and no more', () => {
    const shop = new Shop().stocked(3);
    for (const member of shop.members) shop.isolate(member);
    const takeAll = () => shop.finish(...shop.members.map((member) => shop.request(member, 1)));
    expect([...takeAll(), ...takeAll()].join()).toBe(
      'done,done,done,ShareUnreachable,ShareUnreachable,ShareUnreachable',
    );
    shop.mesh();
    shop.run(1_000);
    expect(takeAll()).toEqual(['SoldOut', 'SoldOut', 'SoldOut']);
  });

  test('of concurrent takes of all items, one succeeds and the others hear that they are sold out', () => {
    const shop = new Shop().stocked(6);
    const takers = [...shop.members, shop.leaf(shop.at(0)), shop.leaf(shop.at(1))];
    const results = shop.finish(...takers.map((taker) => shop.request(taker, 6)));
    expect(results.map(String).toSorted().join()).toBe('SoldOut,SoldOut,SoldOut,SoldOut,done');
  });

  test('a leaf with one link gets the shares of all members, and of the leaf of another', () => {
    const shop = new Shop().stocked(9);
    const [near, far] = [shop.leaf(shop.at(0)), shop.leaf(shop.at(2))];
    expect([shop.reserve(far, 2), stockOf(far).share]).toEqual(['done', 2]);
    expect(shop.finish(shop.request(near, 9))).toEqual(['done']);
  });

  test('a leaf returns what it fetched for a take that failed, and adds to the share of a member', () => {
    const shop = new Shop().stocked(9);
    const leaf = shop.leaf(shop.at(0));
    shop.isolate(shop.at(2));
    expect(shop.finish(shop.request(leaf, 8))).toEqual(['ShareUnreachable']);
    stockOf(leaf).add(4);
    expect([stockOf(leaf).share, stockOf(leaf).get()]).toEqual([0, 13]);
  });

  test('a holder that is silent does not keep a take from the others', () => {
    const shop = new Shop().stocked(9);
    shop.tap = ({ from, to, bytes }) => ([from, to].includes('m1') ? null : bytes);
    expect(shop.finish(shop.request(shop.at(0), 6))).toEqual(['done']);
  });

  test('a member that is connected but suspect is reported as unreachable', () => {
    const shop = new Shop();
    const [here, silent] = [shop.at(0), shop.at(1).replica.node];
    const state = () => holderOf(here.replica.subject(shop.now()), silent).state;
    expect(state()).toBe('reachable');
    shop.tap = ({ from, bytes }) => (from === 'm1' ? null : bytes);
    while (!here.livenessChanges.includes('m1 suspect') && shop.monoMs < 60_000) shop.run(100);
    expect([here.links.size, state()]).toEqual([2, 'unreachable']);
  });

  test('a leaf returns what a slow member gives after another one has filled its reservation', () => {
    const shop = new Shop(2).stocked(12);
    const leaf = shop.leaf(shop.at(0));
    shop.link(leaf, shop.at(1));
    shop.run(1_000);
    const delayed: Sent[] = [];
    shop.tap = (sent) => {
      const isDelayed = delayed[0] ? delayed[0].link === sent.link : sent.message?.type === 'want';
      if (!isDelayed || sent.from !== leaf.name) return sent.bytes;
      delayed.push(sent);
      return null;
    };
    expect([shop.reserve(leaf, 2), stockOf(leaf).share]).toEqual(['done', 2]);
    shop.tap = ({ bytes }) => bytes;
    for (const { link, bytes } of delayed) leaf.links.get(link)?.replica.receive(link, bytes, shop.now());
    shop.settle();
    expect(stockOf(leaf).share).toBe(4);
    shop.run(2_000);
    expect([stockOf(leaf).share, stockOf(leaf).get()]).toEqual([2, 12]);
  });

  test('a repeated request moves nothing more', () => {
    const shop = new Shop(1).stocked(9);
    const leaf = shop.leaf(shop.at(0));
    shop.reserve(leaf, 2);
    const { link, message } = shop.sent.find((each) => each.message?.type === 'want') ?? {};
    shop.at(0).replica.receive(link as number, encodeMessage(message as never), shop.now());
    shop.run(1_000);
    expect([shop.at(0).count('stock: share given'), stockOf(leaf).share, leaf.links.size]).toEqual([1, 2, 1]);
  });
});

describe('in the background', () => {
  test('members even out their shares, and idle stocks cause neither reviews nor records', () => {
    const shop = new Shop();
    for (let at = 0; at < 250; at++) shop.at(0).data.stock(`p${at}`).add(at);
    expect(shop.stocked(30).shares).toEqual([10, 10, 10]);
    shop.run(10_000);
    const reviews = () => shop.members.map((member) => member.count('stock: reviewed'));
    const [before, sentCount] = [reviews(), shop.sent.length];
    shop.isolate(shop.at(1));
    shop.mesh();
    shop.run(60_000);
    expect(reviews()).toEqual(before);
    expect(shop.sent.slice(sentCount).filter(({ message }) => /records|want/.test(message?.type ?? ''))).toEqual([]);
  });

  test('a member that closes is given nothing back, and returns a gift that crosses its announcement', () => {
    const shop = new Shop().stocked(30);
    const [stopper, other] = [shop.at(0), shop.at(1)];
    stockOf(other).give(stopper.replica.node, 4);
    stopper.replica.withStocks(shop.now(), () => stopper.replica.stocks.stopping!.begin(shop.monoMs));
    shop.run(2_000);
    const written = stopper.replica.stocks.ledgerOf(TEAPOT).volume;
    shop.run(2_000);
    expect([shop.shares[0], shop.shares.reduce((a, b) => a + b)]).toEqual([0, 30]);
    expect(stopper.replica.stocks.ledgerOf(TEAPOT).volume).toBe(written);
  });

  test.each([
    [2, [0, 60]],
    [3, [0, 30, 30]],
    [4, [0, 20, 20, 20]],
    [5, [0, 15, 15, 15, 15]],
  ])('of %i members that close one after another, only the first hands over', (count, shares) => {
    const shop = new Shop(count).stocked(60);
    for (const member of shop.members) shop.stop(member);
    expect(shop.shares).toEqual(shares);
  });

  test('members that close together keep their shares', () => {
    const shop = new Shop().stocked(30);
    shop.stop(shop.at(0), shop.at(1));
    expect(shop.shares).toEqual([10, 10, 10]);
  });

  test('two members that sell while the third is off keep half each', () => {
    const shop = new Shop().stocked(30);
    shop.stop(shop.at(0));
    shop.finish(shop.request(shop.at(1), 6));
    shop.stop(shop.at(1), shop.at(2));
    expect(shop.shares).toEqual([0, 12, 12]);
  });

  test('a member that closes hands over strict stocks before those that allow a shortfall', () => {
    const shop = new Shop(2).stocked(20);
    const stopper = shop.at(0);
    const { replica } = stopper;
    stockOf(stopper, 'cup').add(1);
    stockOf(stopper, 'cup').allowShortfall();
    shop.run(2_000);
    replica.withStocks(shop.now(), () => replica.stocks.stopping!.begin(shop.monoMs));
    shop.run(2_000);
    const gifts = [...replica.subject(shop.now()).engine.records('0', '1')].filter(([path]) => path.includes('>'));
    const [cup, teapot] = gifts.map(([, { entries }]) => Math.max(...entries.map(({ n }) => n)));
    expect([stockOf(stopper, 'cup').share, shop.shares]).toEqual([0, [0, 20]]);
    expect(teapot).toBeLessThan(cup as number);
  });

  test('a member that closes gives nothing to one that is silent', () => {
    const shop = new Shop(2).stocked(20);
    const { replica } = shop.at(0);
    shop.tap = () => null;
    replica.withStocks(shop.now(), () => replica.stocks.stopping!.begin(shop.monoMs));
    shop.run(1_000);
    expect([replica.stocks.stopping!.state, shop.shares]).toEqual(['asking', [10, 10]]);
  });

  test('standing reserves that want more than is left come to rest, and do not keep a take from the last items', () => {
    const shop = new Shop().stocked(4);
    const tills = [shop.leaf(shop.at(0)), shop.leaf(shop.at(1))];
    for (const { replica } of tills) replica.withStocks(shop.now(), () => replica.stocks.reserve(TEAPOT, 3, true));
    shop.run(5_000);
    const { volume } = shop.at(0).replica.stocks.ledgerOf(TEAPOT);
    shop.run(5_000);
    expect([shop.shares, shop.at(0).replica.stocks.ledgerOf(TEAPOT).volume]).toEqual([[0, 0, 0], volume]);
    expect(shop.finish(shop.request(shop.leaf(shop.at(2)), 4))).toEqual(['done']);
  });

  test('a member that leaves hands over its share, and what reaches it later is reported until an operator reclaims it', () => {
    const shop = new Shop().stocked(9);
    const leaver = shop.members.pop() as WireNode;
    leaver.replica.admin.leave(shop.now());
    shop.run(2_000);
    expect([leaver.replica.identity.self.status, stockOf(leaver).shares()[leaver.replica.node]]).toEqual([
      'left',
      undefined,
    ]);
    shop.isolate(leaver);
    stockOf(shop.at(0)).give(leaver.replica.node, 2);
    shop.run(5_000);
    expect([shop.shares.reduce((a, b) => a + b), shop.at(0).replica.stocks.status?.stranded]).toEqual([7, 1]);
    expect(shop.finish(shop.claim(shop.at(0), leaver))).toEqual(['done']);
    expect([shop.shares.reduce((a, b) => a + b), shop.at(0).replica.stocks.status]).toEqual([9, undefined]);
  });

  test('a member that leaves hands over a gift that crosses its announcement', () => {
    const shop = new Shop().stocked(9);
    const leaver = shop.members.pop() as WireNode;
    const { admin, identity, node } = leaver.replica;
    admin.leave(shop.now());
    leaver.replica.tick(shop.now());
    stockOf(shop.at(0)).give(node, 2);
    while (identity.self.status !== 'left') shop.run(1);
    shop.settle();
    shop.isolate(leaver);
    shop.run(5_000);
    expect([shop.shares.reduce((a, b) => a + b), shop.at(0).replica.stocks.status]).toEqual([9, undefined]);
  });

  test('a leaf returns its share before it evicts the stock, and does not spend it when it fetches the stock again', () => {
    const shop = new Shop(1).stocked(9);
    const leaf = shop.leaf(shop.at(0));
    shop.reserve(leaf, 4);
    leaf.replica.hold(['x'], shop.now());
    for (let turn = 0; turn < 2; turn++, shop.run(1_000)) shop.link(leaf, shop.at(0));
    expect([shop.shares, stockOf(leaf).get()]).toEqual([[9], 0]);
    leaf.replica.hold([''], shop.now());
    shop.settle();
    const fenced: boolean[] = [];
    shop.tap = ({ bytes, message }) => {
      if (message?.type === 'complete') fenced.push(leaf.replica.stocks.isFenced(TEAPOT));
      return bytes;
    };
    shop.link(leaf, shop.at(0));
    shop.run(2_000);
    expect([fenced.includes(true), leaf.replica.stocks.isFenced(TEAPOT), stockOf(leaf).share]).toEqual([
      true,
      false,
      0,
    ]);
  });

  test('a member that was rolled back to before a stock spends nothing of it until it has caught up', () => {
    const shop = new Shop();
    const backup = copyOf(shop.at(2));
    shop.stocked(9);
    // So catching up takes several messages.
    for (const { data, name } of shop.members)
      for (let at = 0; at < 8; at++) data.register(name + at).set('x'.repeat(50_000));
    stockOf(shop.at(2)).take(3);
    shop.settle();
    shop.isolate(shop.at(2));
    shop.nodes.pop();
    const member = (shop.members[2] = shop.node('m2', { store: backup }));
    const fenced: boolean[] = [];
    shop.tap = ({ bytes, to }) => {
      if (to === 'm2') fenced.push(member.replica.stocks.isFenced(TEAPOT));
      return bytes;
    };
    shop.mesh();
    shop.run(5_000);
    expect([fenced.includes(true), member.replica.stocks.isFenced(TEAPOT)]).toEqual([true, false]);
  });

  test('a member whose line of takes is repaired spends nothing until it has that line again', () => {
    const shop = new Shop().stocked(9);
    const { store, replica } = shop.at(2);
    stockOf(shop.at(2)).take(2);
    shop.run(2_000);
    const line = linePath(TEAPOT, { generation: 1, writer: replica.node, sign: '-', other: '' });
    for (const [key] of [...store.range('', '\u0100')]) if (key.endsWith(line)) store.delete(key);
    const member = (shop.members[2] = shop.node('m2', { store }));
    shop.mesh();
    shop.settle();
    member.replica.repair(shop.now());
    shop.isolate(member);
    expect(shop.finish(shop.request(member, 3))).toEqual(['ShareUnreachable']);
    shop.mesh();
    shop.run(5_000);
    expect([stockOf(member).get(), stockOf(member).share]).toEqual([7, 1]);
  });

  test('the overdraft of a disk that was rolled back is reported and paid', () => {
    const shop = new Shop().stocked(9);
    const backup = copyOf(shop.at(2));
    stockOf(shop.at(2)).take(3);
    shop.settle();
    shop.isolate(shop.at(2));
    shop.nodes.pop();
    shop.members[2] = shop.node('m2', { store: backup });
    stockOf(shop.at(2)).take(3);
    shop.mesh();
    shop.run(5_000);
    expect(shop.at(0).replica.stocks.status).toEqual({ overdrawn: 1, unpaid: 0, stranded: 0 });
    expect([stockOf(shop.at(0)).get(), shop.shares.reduce((a, b) => a + b)]).toEqual([3, 3]);
  });
});

describe('reclaiming', () => {
  test('needs all other members, and a holder that none of them reaches', () => {
    const shop = new Shop().stocked(9);
    const leaf = shop.leaf(shop.at(1));
    shop.reserve(leaf, 2);
    expect(shop.finish(shop.claim(shop.at(0), leaf))).toEqual(['MemberAlive']);
    shop.isolate(leaf);
    shop.isolate(shop.at(2));
    expect(shop.finish(shop.claim(shop.at(0), leaf))).toEqual(['QuorumNotReached']);
  });

  test('two members do not both get the share', () => {
    const shop = new Shop().stocked(9);
    const lost = shop.members.pop() as WireNode;
    shop.isolate(lost);
    expect(shop.finish(shop.claim(shop.at(0), lost), shop.claim(shop.at(1), lost))).toContain('QuorumNotReached');
    for (const member of shop.members) expect(shop.finish(shop.claim(member, lost))).toEqual(['done']);
    expect([shop.shares.reduce((a, b) => a + b), shop.at(0).replica.stocks.status]).toEqual([9, undefined]);
  });
});

describe.each([
  ['uploads', {}],
  ['pushes', { historyBytes: 0 }],
])('a member without rules, to which a leaf %s', (_, options) => {
  const line = (writer: string, sign: '+' | '-' | '>' | '<', other = '') =>
    linePath(TEAPOT, { generation: 1, writer, sign, other });
  const forgeries: Record<string, (own: string, member: string) => Edit> = {
    'a take beyond the share': (own) => addToCounter(line(own, '-'), 3),
    'a gift beyond the share': (own, member) => addToCounter(line(own, '>', member), 3),
    "a gift in the member's name": (own, member) => addToCounter(line(member, '>', own), 1),
    'a reclaim': (own, member) => addToCounter(line(own, '<', member), 1),
    'a negative take': (own) => addToCounter(line(own, '-'), -1),
    "the reset of the member's takes": (_own, member) => resetCounter(line(member, '-')),
  };

  test.each(Object.keys(forgeries))('refuses %s with its order, and nothing else', (name) => {
    const shop = new Shop(1).stocked(9);
    const [member, leaf] = [shop.at(0), shop.leaf(shop.at(0), options)];
    stockOf(member).take(1);
    shop.reserve(leaf, 2);
    const edit = forgeries[name]?.(leaf.replica.node, member.replica.node) as Edit;
    leaf.data.register('before').set(1);
    leaf.replica.write([setRegister(typed(keyPrefix('order'), 'register'), 1, 0), edit], shop.now());
    leaf.data.register('after').set(1);
    shop.run(12_000);
    for (const node of [member, leaf]) {
      expect([...node.data.keys()]).toEqual(['after', 'before', 'teapot']);
      expect(stockOf(node).shares()).toEqual({ [member.replica.node]: 6, [leaf.replica.node]: 2 });
    }
  });

  test.each([
    ['this member', 0, true],
    ['a connected member', 1, true],
    ['another device, while all members are connected', 3, false],
  ])('does not store a gift by an unknown actor in the name of %s', (_name, at, isOneAway) => {
    const shop = new Shop().stocked(9);
    const giver = [...shop.members, shop.leaf(shop.at(0))][at] as WireNode;
    const leaf = shop.leaf(shop.at(0), options);
    if (isOneAway) shop.isolate(shop.at(2));
    shop.isolate(leaf);
    const stranger = shop.node('stranger');
    const path = line(giver.replica.node, '>', leaf.replica.node);
    stranger.replica.write([addToCounter(path, 2)], shop.now());
    const gift = { path, entries: stranger.replica.engine.read(path).entries, causalContext: null };
    leaf.replica.withStocks(shop.now(), () => leaf.replica.engine.receive([gift], new Clock(), new Clock()));
    leaf.replica.write([addToCounter(line(leaf.replica.node, '-'), 2)], shop.now());
    shop.link(leaf, shop.at(0));
    shop.run(20_000);
    // The leaf cannot tell the gift from saved work that the cluster has lost, so it keeps it.
    const givenAt = ({ replica }: WireNode) =>
      replica.stocks.ledgerOf(TEAPOT).givenBy(giver.replica.node, leaf.replica.node);
    expect([givenAt(shop.at(0)), givenAt(leaf)]).toEqual([0n, 2n]);
    expect([stockOf(shop.at(0)).get(), shop.shares]).toEqual([9, [3, 3, 3]]);
  });

  const offline = (write: (leaf: WireNode, shop: Shop) => void): WireNode => {
    const shop = new Shop(1);
    const leaf = shop.leaf(shop.at(0), options);
    shop.isolate(leaf);
    write(leaf, shop);
    shop.link(leaf, shop.at(0));
    shop.run(12_000);
    return shop.at(0);
  };
  const ledgerOf = (node: WireNode, key: string) => node.replica.stocks.ledgerOf(typed(keyPrefix(key), 'map'));

  test('accepts two batches that each add to the stock that the other takes from', () => {
    const member = offline((leaf, shop) => {
      const { node } = leaf.replica;
      const move = (from: string, to: string) =>
        leaf.replica.write([...ledgerOf(leaf, from).take(node, 2), ...ledgerOf(leaf, to).add(node, 2)], shop.now());
      stockOf(leaf, 'cellar').add(3);
      move('cellar', 'shelf');
      move('shelf', 'cellar');
    });
    expect([stockOf(member, 'cellar').get(), member.count('rules: refused')]).toEqual([3, 0]);
  });

  test('accepts a sale from a new stock that allows a shortfall, if the leaf has added since', () => {
    const member = offline((leaf) => {
      stockOf(leaf).allowShortfall();
      stockOf(leaf).take(2, { hasHappened: true });
      stockOf(leaf).add(5);
    });
    expect([stockOf(member).get(), member.count('rules: refused')]).toEqual([3, 0]);
  });

  test('refuses a take beyond all additions, and keeps the additions', () => {
    const member = offline((leaf, shop) => {
      stockOf(leaf).add(3);
      leaf.replica.write([addToCounter(line(leaf.replica.node, '-'), 9)], shop.now());
      stockOf(leaf).add(5);
    });
    expect([stockOf(member).get(), member.count('rules: refused')]).toEqual([8, 1]);
  });

  test('refuses a take without the mark and without a share, also after one that had happened', () => {
    const member = offline((leaf, shop) => {
      stockOf(shop.at(0)).allowShortfall();
      shop.link(leaf, shop.at(0));
      shop.run(1_000);
      stockOf(leaf).take(5, { hasHappened: true });
      stockOf(leaf).add(5);
      shop.run(1_000);
      leaf.replica.write([addToCounter(line(leaf.replica.node, '-'), 1)], shop.now());
    });
    expect([ledgerOf(member, 'teapot').taken, member.count('rules: refused')]).toEqual([5n, 1]);
  });

  test('refuses two batches beyond the share that each add to the stock of the other', () => {
    const member = offline((leaf, shop) => {
      const { node } = leaf.replica;
      const taken = (key: string) =>
        linePath(typed(keyPrefix(key), 'map'), { generation: 1, writer: node, sign: '-', other: '' });
      const move = (from: string, to: string) =>
        leaf.replica.write([addToCounter(taken(from), 9), ...ledgerOf(leaf, to).add(node, 2)], shop.now());
      stockOf(leaf, 'cellar').add(3);
      move('cellar', 'shelf');
      move('shelf', 'cellar');
      shop.link(leaf, shop.at(0));
      shop.run(60_000);
    });
    expect([ledgerOf(member, 'cellar').taken, member.count('rules: refused')]).toEqual([0n, 2]);
  });

  test('accepts a take whose gift came from a member that is cut off', () => {
    const shop = new Shop(2).stocked(8);
    const leaf = shop.leaf(shop.at(0), options);
    shop.cut([...shop.at(1).links.keys()][0] as number);
    shop.reserve(leaf, 2);
    shop.isolate(leaf);
    stockOf(leaf).take(2);
    shop.link(leaf, shop.at(1));
    shop.run(5_000);
    expect([stockOf(shop.at(1)).get(), shop.at(1).count('rules: refused')]).toEqual([6, 0]);
  });
});

test('a leaf with a read-only token gets no share', () => {
  const shop = new Shop(1).stocked(9);
  const leaf = shop.leaf(shop.at(0), {}, { id: 'ab'.repeat(8), mode: 'read', prefixes: [''], expiresMs: null });
  expect([shop.reserve(leaf, 1), shop.shares]).toEqual(['ShareUnreachable', [9]]);
});

const SEEDS = Array.from({ length: runs(3) }, (_, at) => SEED + at);

test.each(SEEDS)(
  '[seed %i] under partitions, no take that has happened is refused, and the shortfall is exact',
  (seed) => {
    const random = new Random(seed);
    const shop = new Shop().stocked(6);
    stockOf(shop.at(0)).allowShortfall();
    const leaves = [shop.leaf(shop.at(0)), shop.leaf(shop.at(1))];
    let balance = 6;
    for (let step = 0; step < 80; step++) {
      const [node, member, amount] = [random.pick(shop.nodes), random.pick(shop.members), 1 + random.int(3)];
      const actions = {
        add: () => [stockOf(node).add(amount), (balance += amount)],
        sell: () => [stockOf(node).take(amount, { hasHappened: true }), (balance -= amount)],
        take: () => stockOf(node).share >= amount && [stockOf(node).take(amount), (balance -= amount)],
        reserve: () => node.role === 'leaf' && node.replica.stocks.reserve(TEAPOT, amount, true),
        cut: () => shop.isolate(node),
        link: () => node !== member && shop.link(node, member),
      };
      actions[random.weighted({ add: 6, sell: 5, take: 2, reserve: 1, cut: 2, link: 6 })]();
      shop.run(50 * random.int(5));
    }
    shop.mesh();
    for (const leaf of leaves) shop.link(leaf, shop.at(0));
    for (const leaf of leaves) leaf.replica.stocks.reserve(TEAPOT, 0);
    shop.run(10_000);
    const [left, shortfall] = [Math.max(0, balance), Math.max(0, -balance)];
    const status = shortfall > 0 ? { overdrawn: 0, unpaid: 0, stranded: 0, short: 1 } : undefined;
    for (const node of shop.nodes) expect([stockOf(node).get(), stockOf(node).shortfall]).toEqual([left, shortfall]);
    expect(shop.members.map(({ replica }) => replica.stocks.status)).toEqual([status, status, status]);
    expect(shop.shares.reduce((a, b) => a + b)).toBe(left);
    expect(leaves.flatMap(({ store }) => [...refusalsIn(store)])).toEqual([]);
  },
);

test.each(SEEDS)(
  '[seed %i] under partitions, crashes and lost messages, nothing is oversold, refused or stranded',
  (seed) => {
    const random = new Random(seed);
    const shop = new Shop().stocked(6);
    const leaves = [shop.leaf(shop.at(0)), shop.leaf(shop.at(1))];
    const totals = { added: 6, taken: 0 };
    const polls = new Map<() => unknown, WireNode>();
    const run = (turns: number): void => {
      for (let turn = 0; turn < turns; turn++, shop.run(50))
        for (const poll of polls.keys()) if (poll()) polls.delete(poll);
    };
    shop.tap = ({ bytes }) => (random.chance(0.005) ? null : bytes);
    for (let step = 0; step < 100; step++) {
      const [node, member, amount] = [
        random.pick([...shop.members, ...leaves]),
        random.pick(shop.members),
        1 + random.int(3),
      ];
      const take = (): void => {
        stockOf(node).take(amount);
        totals.taken += amount;
      };
      const actions = {
        add: () => [stockOf(node).add(amount), (totals.added += amount)],
        take: () => polls.set(shop.request(node, amount, take), node),
        reserve: () =>
          polls.set(
            shop.request(node, amount, () =>
              node.replica.stocks.reserve(TEAPOT, amount, node.role === 'leaf' && step % 2 === 0),
            ),
            node,
          ),
        cut: () => node.links.size > 0 && shop.cut(random.pick([...node.links.keys()])),
        link: () => node !== member && shop.link(node, member),
        crash: () => {
          shop.settle();
          for (const [poll, owner] of polls) if (owner === node) polls.delete(poll);
          const group = node.role === 'leaf' ? leaves : shop.members;
          group[group.indexOf(node)] = shop.node(node.name, { store: node.store, role: node.role });
        },
      };
      actions[random.weighted({ add: 4, take: 6, reserve: 1, cut: 2, link: 6, crash: 1 })]();
      run(random.int(5));
      expect(totals.taken).toBeLessThanOrEqual(totals.added);
    }
    shop.tap = ({ bytes }) => bytes;
    for (let turn = 0; turn < 8; turn++, run(60)) {
      shop.mesh();
      for (const leaf of leaves) shop.link(leaf, shop.at(0));
      for (const leaf of leaves) leaf.replica.stocks.reserve(TEAPOT, 0);
    }
    const left = totals.added - totals.taken;
    expect(shop.nodes.map((node) => stockOf(node).get())).toEqual(shop.nodes.map(() => left));
    expect(shop.shares.reduce((a, b) => a + b)).toBe(left);
    expect(shop.members.map(({ replica }) => replica.stocks.status)).toEqual([undefined, undefined, undefined]);
    expect(leaves.flatMap(({ store }) => [...refusalsIn(store)])).toEqual([]);
    expect(shop.finish(shop.request(leaves[0] as WireNode, left))).toEqual(['done']);
  },
);
