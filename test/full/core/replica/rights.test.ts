/** A leaf whose token changes. Rules and states: src/core/replica/leaves/holding.ts and withholding.ts. */
import { describe, expect, it } from 'vitest';
import { MemoryStore } from '../../../../crdts/ordered/memory.ts';
import { keyPrefix, keyRange } from '../../../../crdts/encoding/path.ts';
import { withheldIn } from '../../../../src/api/store/space/withheld-items.ts';
import type { Grant } from '../../../../src/core/cluster/grants.ts';
import type { ReplicaOptions } from '../../../../src/core/replica/contract.ts';
import { Random } from '../../../../src/testing/kit/random.ts';
import { runs } from '../../../support/effort.ts';
import { nextSeed } from '../../../support/seeds.ts';
import { type WireNode, World } from '../../../support/replicas/wire.ts';

/** A letter is a prefix. */
function grantOf(write: string, read = ''): Grant {
  const writable = write.split('');
  return {
    id: 'aa'.repeat(8),
    mode: 'write',
    prefixes: (write + read).split(''),
    writable,
    expiresMs: null,
    isPlain: true,
  };
}

/** The live dots under a prefix, by path. */
function contentsOf({ replica }: WireNode, prefix = ''): string[] {
  const { start, end } = keyRange(prefix);
  return [...replica.engine.records(start, end)].flatMap(([path, { entries }]) =>
    entries.flatMap(({ kind, actor, n }) => (kind === 'live' ? JSON.stringify([path, actor, n]) : [])).sort(),
  );
}

/** Members in a full mesh, a leaf without a token on the last one, and the leaf under test. */
class Scene {
  readonly world = new World();
  readonly members: WireNode[];
  readonly other: WireNode;
  store = new MemoryStore();
  leaf: WireNode;
  grant: Grant | undefined;
  /** The members that the leaf dials whenever it has no link to them. */
  dialled: WireNode[];

  constructor(grant: Grant | undefined, memberCount = 1, options: Partial<ReplicaOptions> = {}) {
    this.members = Array.from({ length: memberCount }, (_, i) => this.world.node(`m${i}`));
    this.other = this.world.node('other', { role: 'leaf' });
    this.world.connect(this.other, this.members.at(-1) as WireNode);
    this.heal();
    this.grant = grant;
    this.leaf = this.world.node('l', { role: 'leaf', store: this.store, grant, ...options });
    this.dialled = [this.member];
  }

  get member(): WireNode {
    return this.members[0] as WireNode;
  }

  get withheld() {
    return [...withheldIn(this.store)];
  }

  heal(): void {
    for (const [i, a] of this.members.entries())
      for (const b of this.members.slice(i + 1)) if (![...a.links.values()].includes(b)) this.world.connect(a, b);
  }

  cut(a: WireNode, b?: WireNode): void {
    for (const [link, to] of [...a.links]) if (b === undefined || b === to) this.world.cut(link);
  }

  goOffline(): void {
    this.dialled = [];
    this.cut(this.leaf);
  }

  regrant(grant: Grant): void {
    this.leaf.replica.regrant((this.grant = grant), this.world.now());
    this.cut(this.leaf);
  }

  reopen(grant = this.grant, options: Partial<ReplicaOptions> = {}): void {
    this.world.settle();
    this.leaf = this.world.node('l', { role: 'leaf', store: this.store, grant: (this.grant = grant), ...options });
  }

  run(ms: number, stepMs = 200): void {
    for (let left = ms; left > 0; left -= stepMs) {
      for (const member of this.dialled)
        if (![...this.leaf.links.values()].includes(member)) this.world.connect(this.leaf, member, this.grant);
      this.world.run(Math.min(left, stepMs));
    }
  }

  /** Syncs, and checks that all agree and that nothing is left over. */
  settle(): void {
    const { world, leaf, member } = this;
    if (this.dialled.length === 0) this.dialled = [member];
    this.heal();
    this.run(12_000, 400);
    // In a few schedules, such as 3776036398, the other leaf drops its causal context later.
    for (let left = 10; left > 0 && this.other.replica.engine.hasCausalContext; left--) this.run(12_000, 400);
    for (const node of [...this.members, this.other]) expect(contentsOf(node)).toEqual(contentsOf(member));
    const held = (leaf.replica.interests ?? ['']).toSorted();
    expect(contentsOf(leaf)).toEqual(held.flatMap((prefix) => contentsOf(member, prefix)));
    for (const { name, replica, closed } of world.nodes) {
      expect(replica.engine.hasCausalContext, name).toBe(false);
      expect(replica.engine.tombstones(1), name).toEqual([]);
      expect(closed.filter((code) => /NotPermitted|Internal/.test(code))).toEqual([]);
      expect(Object.keys(replica.status(world.now()).counts).filter((count) => /^(guard|bug)/.test(count))).toEqual([]);
    }
    expect(leaf.replica.markSync().isReached()).toBe(true);
    expect(this.withheld.filter(({ isFinal }) => !isFinal)).toEqual([]);
  }
}

const told = (scene: Scene): unknown[] => scene.withheld.map(({ key, value }) => [key, value]);

describe('a leaf that signs in', () => {
  it('keeps and sends what the token allows, and withholds the rest before it meets a member', () => {
    const scene = new Scene(undefined, 1, { cluster: undefined });
    scene.leaf.data.register('a1').set('mine');
    scene.leaf.data.register('b1').set('not mine');
    scene.reopen(grantOf('a'), { cluster: undefined });
    expect([...scene.leaf.data.keys()]).toEqual(['a1']);
    expect(scene.withheld).toMatchObject([{ key: 'b1', type: 'register', value: 'not mine', isFinal: true }]);
    scene.settle();
    expect([...scene.member.data.keys()]).toEqual(['a1']);
  });

  it('follows the token unless the app has named prefixes, and returns to those', () => {
    const scene = new Scene(grantOf('a'));
    const after = (grant: Grant | undefined, interests?: string[]) => {
      scene.grant = grant;
      scene.reopen(grant, { interests });
      return scene.leaf.replica.interests;
    };
    expect(after(grantOf('ab'))).toEqual(['a', 'b']);
    expect(after(undefined)).toEqual(['a', 'b']);
    expect(after(grantOf('abc'), ['a', 'b1'])).toEqual(['a', 'b1']);
    expect(after(grantOf('ac'))).toEqual(['a']);
    expect(after(grantOf('abc'))).toEqual(['a', 'b1']);
  });
});

describe('a leaf that loses a right', () => {
  /** The leaf has sent some writes under b, and then made others offline. */
  function withUnsent(memberCount = 1): Scene {
    const scene = new Scene(grantOf('ab'), memberCount);
    const { data } = scene.leaf;
    scene.member.data.register('b1').set('theirs');
    scene.member.data.counter('bn').add(100);
    data.register('b2').set('sent');
    data.counter('bn').add(1);
    data.counter('an').add(1);
    scene.settle();
    scene.goOffline();
    data.register('b1').set('overwritten');
    data.delete('b2');
    data.counter('bn').add(10);
    data.counter('an').add(2);
    data.register('b3').set('new');
    return scene;
  }

  const UNSENT = [
    ['b1', 'overwritten'],
    ['b2', undefined],
    ['bn', 11],
    ['b3', 'new'],
  ];
  const valuesIn = ({ data }: WireNode) => [
    ...['b1', 'b2', 'b3'].map((key) => data.register(key).get()),
    ...['bn', 'an'].map((key) => data.counter(key).get()),
  ];
  const KEPT = ['theirs', 'sent', undefined, 101, 3];

  it('evicts the prefix at once, sends what is allowed, and gets the values of the members back with the right', () => {
    const scene = withUnsent();
    scene.regrant(grantOf('a'));
    expect([...scene.leaf.data.keys()]).toEqual(['an']);
    scene.settle();
    expect(told(scene)).toEqual(UNSENT);
    scene.regrant(grantOf('ab'));
    scene.settle();
    expect([valuesIn(scene.leaf), valuesIn(scene.member)]).toEqual([KEPT, KEPT]);
    expect(told(scene)).toEqual(UNSENT);
  });

  it('returns to the values of the members under a prefix that has become read-only', () => {
    const scene = withUnsent();
    scene.reopen(grantOf('a', 'b'));
    scene.settle();
    expect([valuesIn(scene.leaf), valuesIn(scene.member)]).toEqual([KEPT, KEPT]);
    expect(told(scene)).toEqual(UNSENT);
  });

  it('sends its writes if it may write again before it meets a member', () => {
    const scene = withUnsent();
    scene.regrant(grantOf('a', 'b'));
    scene.regrant(grantOf('ab'));
    scene.settle();
    expect(valuesIn(scene.member)).toEqual(['overwritten', undefined, 'new', 111, 3]);
    expect(scene.withheld).toEqual([]);
  });

  it('withholds the deletes of a large removal that is in progress', () => {
    const scene = new Scene(grantOf('ab'));
    for (const element of [1, 2, 3]) scene.member.data.set('b').add(element);
    scene.settle();
    scene.leaf.replica.removeUnder(keyPrefix('b'), scene.world.now());
    scene.regrant(grantOf('a', 'b'));
    scene.settle();
    expect([...scene.leaf.data.set('b').values()]).toEqual([1, 2, 3]);
    expect(scene.withheld).toMatchObject([1, 2, 3].map((value) => ({ key: 'b', value, isDelete: true })));
  });

  it('⚑ discard-confirmed: completes nothing while a member that may have its writes is out of reach', () => {
    const scene = withUnsent(2);
    const [first, second] = scene.members as [WireNode, WireNode];
    scene.cut(first, second);
    scene.dialled = [first];
    scene.run(1_000);
    scene.goOffline();
    scene.leaf.data.counter('an').add(4);
    scene.regrant(grantOf('a'));
    scene.dialled = [second];
    scene.run(5_000);
    expect(second.data.counter('an').get()).toBe(7);
    expect(scene.withheld.map(({ isFinal }) => isFinal)).toEqual([false, false, false, false]);
    scene.settle();
    expect(valuesIn(second)).toEqual(['overwritten', undefined, 'new', 111, 7]);
    expect(scene.withheld).toEqual([]);
  });
});

it('a leaf reverts a write once, although only one of its two members has it', () => {
  const scene = new Scene(grantOf('ab'), 2);
  const [first, second] = scene.members as [WireNode, WireNode];
  scene.settle();
  scene.cut(first, second);
  scene.leaf.data.register('b1').set('sent');
  scene.run(1_000);
  scene.goOffline();
  scene.regrant(grantOf('a', 'b'));
  const actors = new Set<unknown>();
  for (const member of [second, first, second, first, second]) {
    scene.goOffline();
    scene.dialled = [member];
    scene.run(1_000);
    actors.add(scene.leaf.replica.engine.actor);
  }
  expect(actors.size).toBe(1);
  expect(scene.leaf.data.register('b1').get()).toBe('sent');
  expect(scene.withheld).toEqual([]);
  scene.settle();
});

describe('rights that change at random', () => {
  const LETTERS = ['a', 'b', 'c'];

  function play(seed: number): void {
    const random = new Random(seed);
    const scene = new Scene(grantOf('abc'), 1 + random.int(3));
    const { world, members } = scene;
    /** The keys that the leaf wrote once: new ones, and those of `theirs` that it replaced or deleted. */
    const written: string[] = [];
    const added = { a: 0, b: 0, c: 0 } as Record<string, number>;
    const theirs: string[] = [];
    let last: number | undefined;
    const randomGrant = (): Grant => {
      const [write, read] = [['a'], ['']] as [string[], string[]];
      for (const letter of ['b', 'c']) [write, read, []][random.int(3)]?.push(letter);
      return grantOf(write.join(''), read.join(''));
    };
    for (let step = 0; step < 70; step++) {
      const letter = random.pick(LETTERS);
      const { data } = scene.leaf;
      const kind = random.int(21);
      const mayWrite = (key: string): boolean =>
        [scene.grant?.writable, scene.leaf.replica.interests].every((list) => list?.includes(key[0] as string));
      if (kind < 8 && mayWrite(letter)) {
        const shared = `${letter}s${random.int(2)}`;
        if (kind < 2) {
          data.register(`${letter}u${step}`).set(step);
          written.push(`${letter}u${step}`);
        } else if (kind < 4) {
          data.counter(`${letter}n`).add(1);
          added[letter] = (added[letter] as number) + 1;
        } else if (kind < 5) data.register(shared).set(step);
        else if (kind < 6) data.delete(shared);
        else if (kind < 7) data.register('alast').set((last = step));
        else if (theirs.length > 0) {
          const key = random.pick(theirs);
          if (mayWrite(key) && data.register(key).get() === 'theirs') {
            if (random.int(2) === 0) data.delete(key);
            else data.register(key).set(step);
            theirs.splice(theirs.indexOf(key), 1);
            written.push(key);
          }
        }
      } else if (kind === 8) {
        const { data: there } = random.pick(members);
        there.register(`${letter}t${step}`).set('theirs');
        theirs.push(`${letter}t${step}`);
        there.register(`${letter}s${random.int(2)}`).set(-step);
      } else if (kind === 9 || kind === 10) scene.regrant(randomGrant());
      else if (kind === 11) scene.reopen(random.int(2) === 0 ? randomGrant() : scene.grant);
      else if (kind === 12) scene.goOffline();
      else if (kind === 13) {
        scene.goOffline();
        scene.dialled = members.filter(() => random.int(2) === 0);
      } else if (kind === 14) scene.cut(random.pick(members), random.pick(members));
      else if (kind === 15) scene.heal();
      else if (kind === 16) {
        // The leaf's links break in the middle of a conversation.
        let left = random.int(30);
        world.tap = ({ from, to, bytes }) => ((from === 'l' || to === 'l') && left-- <= 0 ? null : bytes);
        scene.run(600);
        scene.cut(scene.leaf);
        world.tap = ({ bytes }) => bytes;
      } else if (kind === 17) {
        const covered = (scene.grant as Grant).prefixes;
        if (random.chance(0.5))
          scene.leaf.replica.hold(
            covered.filter((each) => each === 'a' || random.chance(0.7)),
            world.now(),
          );
      } else if (kind > 17) scene.run(random.pick([1, 200, 1_500]));
    }
    scene.settle();
    scene.regrant(grantOf('abc'));
    scene.leaf.replica.hold(LETTERS, world.now());
    scene.settle();

    const { member, withheld } = scene;
    const valueAt = (key: string) => member.data.register(key).get();
    const withheldKeys = new Set(withheld.map(({ key }) => key));
    expect([...withheldKeys].filter((key) => key.startsWith('a'))).toEqual([]);
    // A write is on the members or withheld, and never both.
    for (const key of written) {
      const isThere = valueAt(key) !== (key[1] === 't' ? 'theirs' : undefined);
      expect(isThere, key).toBe(!withheldKeys.has(key));
    }
    for (const key of theirs) expect(valueAt(key), key).toBe('theirs');
    for (const { key, type, value } of withheld)
      if (type === 'register') expect(member.data.register(key).conflicts()).not.toContain(value);
    expect(member.data.register('alast').conflicts()).toEqual(last === undefined ? [] : [last]);
    for (const letter of LETTERS) {
      const items = withheld.filter(({ key }) => key === `${letter}n`);
      const sum = items.reduce((all, { value }) => all + (value as number), 0);
      const missing = (added[letter] as number) - member.data.counter(`${letter}n`).get();
      expect(missing).toBeGreaterThanOrEqual(items.some(({ isSum }) => isSum) ? items.length : sum);
      expect(missing).toBeLessThanOrEqual(sum);
    }
  }

  it('converge, lose nothing that is allowed, and leave neither withheld writes nor causal context on members', () => {
    for (let left = runs(25); left > 0; left--) {
      const seed = nextSeed();
      try {
        play(seed);
      } catch (error) {
        (error as Error).message += ` (schedule ${seed})`;
        throw error;
      }
    }
  }, 120_000);
});
