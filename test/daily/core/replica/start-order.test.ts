/** Nodes without a cluster key become one cluster in any order of starting, and established clusters stay apart. */
import { describe, expect, test } from 'vitest';
import { MemoryStore } from '../../../../crdts/ordered/memory.ts';
import type { LinkId, Role } from '../../../../src/core/protocol/terms.ts';
import { runs } from '../../../support/effort.ts';
import { type Sent, type WireNode, World } from '../../../support/replicas/wire.ts';

/** Longer than a member waits before it founds a cluster. */
const LONG_MS = 6_000;
/** That wait begins with the first dial, which `Site.run` makes at a random time. It is 8 s late once in 50 million runs. */
const TURN_MS = 12_000;

/** Nodes that dial their join addresses and all known members, as the mesh does. A node's address is its one-letter name. */
class Site {
  readonly world = new World();
  readonly nodes = new Map<string, WireNode>();
  /** Nodes that are cut off. */
  readonly away = new Set<string>();
  readonly #joins = new Map<string, string>();
  readonly #dials = new Map<string, LinkId>();
  #underWay: Sent[] = [];

  constructor() {
    this.world.tap = (sent) => (this.#underWay.push(sent), null);
  }

  /** Starts or restarts a node. On its first start it writes a key with its name. */
  start(name: string, joins = this.#joins.get(name) ?? '', role: Role = 'member'): void {
    const { world } = this;
    const before = this.nodes.get(name);
    const store = before?.store ?? new MemoryStore();
    const node = world.node(name, { cluster: undefined, role: before?.role ?? role, store });
    const { admin, identity } = node.replica;
    this.nodes.set(name, node);
    this.#joins.set(name, joins);
    for (const address of joins) {
      identity.join(address);
      this.#dials.delete(name + address);
    }
    if (joins === '' && identity.isLone) admin.standAlone(world.now());
    if (node.role === 'member') admin.announce([name], world.now());
    if (before === undefined) node.data.register(name).set(1);
    world.settle();
  }

  /** `a:bc` starts a, which joins b and c. */
  startInTurn(plan: string): void {
    for (const word of plan.split(' ')) {
      this.start(word[0]!, word.slice(2));
      this.run(TURN_MS);
    }
  }

  run(ms: number, isDone = (): boolean => false): void {
    const { world } = this;
    const endMs = world.monoMs + ms;
    while (world.monoMs < endMs && !isDone()) {
      const present = world.nodes.filter(({ name }) => !this.away.has(name));
      for (const from of present) for (const to of present) if (world.random.int(5) === 0) this.#dial(from, to);
      world.settle();
      for (let count = world.random.int(120); count > 0 && this.#underWay.length > 0; count--) this.#deliver();
      world.run(100);
    }
  }

  #dial(from: WireNode, to: WireNode): void {
    const { world } = this;
    const pair = from.name + to.name;
    const last = this.#dials.get(pair);
    const join = this.#joins.get(from.name)!.includes(to.name) ? to.name : undefined;
    const isKnown = from.replica.identity.members().has(to.replica.node);
    const isIdentified = (id: LinkId | undefined): boolean =>
      from.identified.some(({ link, node }) => link === id && node === to.replica.node);
    const isNewAddress = join !== undefined && !isIdentified(last);
    if (from.links.has(last ?? 0)) return;
    // The mesh does not dial its own address.
    if (from === to || (join === undefined && !isKnown)) return;
    if (!isNewAddress && [...from.links.keys()].some(isIdentified)) return;
    const link = world.newLink();
    this.#dials.set(pair, link);
    from.links.set(link, to);
    to.links.set(link, from);
    from.replica.connect(link, world.now(), true, null, { nodes: isKnown ? [to.replica.node] : [], join });
    to.replica.connect(link, world.now(), false);
  }

  /** Delivers the next message of a random link. */
  #deliver(): void {
    const chosen = this.#underWay[this.world.random.int(this.#underWay.length)]!;
    const next = this.#underWay.find(({ link, to }) => link === chosen.link && to === chosen.to)!;
    this.#underWay = this.#underWay.filter((sent) => sent !== next);
    const node = this.nodes.get(next.to)!;
    if (node.links.has(next.link)) node.replica.receive(next.link, next.bytes, this.world.now());
    this.world.settle();
  }

  /** The keys of each cluster. A cluster appears more than once if its nodes differ. */
  get groups(): string[] {
    const states = this.world.nodes.map(({ replica, data }) => `${[...data.keys()].join('')} ${replica.cluster}`);
    return [...new Set(states)].map((state) => state.split(' ')[0]!).toSorted();
  }

  expectOneCluster(story?: string): void {
    this.run(60_000, () => this.groups.length === 1);
    expect(this.groups, story).toEqual([[...this.nodes.keys()].toSorted().join('')]);
  }
}

const ordersOf = (words: readonly string[]): string[][] =>
  words.length === 0
    ? [[]]
    : words.flatMap((first, i) => ordersOf(words.toSpliced(i, 1)).map((rest) => [first, ...rest]));

/** Starts the nodes with random pauses and restarts, and attaches a leaf to the first. */
function expectOneClusterOf(order: readonly string[]): void {
  const site = new Site();
  const { random } = site.world;
  for (const word of order) {
    site.start(word[0]!, word.slice(2));
    if (site.nodes.size === 1 && random.int(2) === 0) site.start('z', word[0], 'leaf');
    site.run([0, random.int(LONG_MS), LONG_MS][random.int(3)]!);
    if (random.int(3) === 0) site.start([...site.nodes.keys()][random.int(site.nodes.size)]!);
  }
  site.expectOneCluster(order.join(' '));
}

describe('new nodes become one cluster', { timeout: 600_000 }, () => {
  test.each([
    ['a chain', 'a b:a c:b d:c'],
    ['a tree', 'a b:a c:b d:a'],
    ['a tree whose root names itself', 'a:a b:a c:b d:a'],
    ['a ring', 'a:d b:a c:b d:c'],
    ['a ring of which one member names the seed', 'a b:c c:ab d:a'],
    ['everybody names everybody', 'a:abc b:abc c:abc'],
  ])('in every order: %s', (_, plan) => {
    for (let run = 0; run < runs(1); run++) for (const order of ordersOf(plan.split(' '))) expectOneClusterOf(order);
  });

  test.each([
    ['a long chain', 'a b:a c:b d:c e:d f:e'],
    ['a long ring', 'a:f b:a c:b d:c e:d f:e'],
    ['a ring that names another', 'a:c b:a c:bd d:f e:d f:e'],
  ])('in random orders: %s', (_, plan) => {
    const orders = ordersOf(plan.split(' '));
    const { random } = new World();
    for (let run = 0; run < runs(8); run++) expectOneClusterOf(orders[random.int(orders.length)]!);
  });

  test("under the seed's id, and those that were away follow without the founder", () => {
    const site = new Site();
    site.start('z', 'c', 'leaf');
    site.startInTurn('b:a c:b e:b');
    for (const name of 'bcz') {
      site.away.add(name);
      site.start(name);
    }
    site.startInTurn('a d:a');
    site.away.delete('b');
    site.run(LONG_MS);
    site.away.clear();
    site.away.add('b');
    site.start('b');
    site.expectOneCluster();
    expect(site.nodes.get('z')!.replica.cluster).toBe(site.nodes.get('a')!.replica.node);
  });
});

describe.each([
  ['with a seed each', 'a b:a c d:c'],
  ['that are rings', 'a:b b:a c:d d:c'],
  ['whose seeds never came', 'a:x b:a c:y d:c'],
])('[who-leads] two clusters %s stay apart', (_, plan) => {
  test('when their members are told to join each other', () => {
    const site = new Site();
    site.startInTurn(`${plan} a:c b:d d:a`);
    expect(site.groups).toEqual(['ab', 'cd']);
    expect(site.world.nodes.flatMap(({ closed }) => closed)).toContain('ClusterMismatch');
  });

  test('when a new member names both', () => {
    const site = new Site();
    site.startInTurn(`${plan} e:ac f:e`);
    expect(['abef,cd', 'ab,cdef']).toContain(site.groups.join());
  });
});

test.each(['hasSpaces', 'hasAgreement'] as const)('a cluster does not move if it %s', (binding) => {
  const site = new Site();
  site.startInTurn('b:a c:b');
  for (const { replica } of site.world.nodes) replica.identity[binding] = true;
  site.away.add('b');
  site.startInTurn('a d:a');
  site.away.clear();
  site.run(LONG_MS);
  expect(site.groups).toEqual(['ad', 'bc']);
});
