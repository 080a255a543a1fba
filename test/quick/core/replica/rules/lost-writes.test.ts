/** A member is restored from a backup, and its leaves send what that lacks. Each may write only what is its user's. */
import { describe, expect, test } from 'vitest';
import { MemoryStore } from '../../../../../crdts/ordered/memory.ts';
import type { OrderedStore } from '../../../../../crdts/ordered/store.ts';
import type { Grant } from '../../../../../src/core/cluster/grants.ts';
import { setWindow } from '../../../../../src/core/cluster/recovery-window.ts';
import { roleInNodeWith } from '../../../../../src/core/replica/roles.ts';
import type { ReadingRule } from '../../../../../src/core/replica/rules/validation/rule.ts';
import { Random } from '../../../../../src/testing/kit/random.ts';
import { runs, SEED } from '../../../../support/effort.ts';
import { type WireNode, World } from '../../../../support/replicas/wire.ts';

const USERS = ['ann', 'bob', 'cat'] as const;
type User = (typeof USERS)[number];

/** Everybody may delete this key, or write their own name. */
const SIGNED = 'signed';

/** Any other key starts with its owner's name. Everybody may add to a counter, but only its owner may reset it. */
const ownersOnly: ReadingRule = ({ token, key, type, oldValue = 0, newValue = 0 }) =>
  (key === SIGNED && [0, token?.user].includes(newValue as string)) ||
  key.startsWith(`${token?.user}/`) ||
  (type === 'counter' && Number(newValue) > Number(oldValue));

const KEYS = USERS.flatMap((user) => ['a', 'b'].map((name) => `${user}/${name}`));

/** Long enough for the waits before a refusal, and for the retries of a round. */
const SETTLE_MS = 90_000;

function copyOf(store: OrderedStore): MemoryStore {
  const copy = new MemoryStore();
  for (const [key, value] of store.range('', '\xff')) copy.put(key, value);
  return copy;
}

function contentsOf({ data }: WireNode): Record<string, unknown> {
  const values = KEYS.flatMap((key) => [
    [key, data.register(key).conflicts().length > 1 ? 'conflict' : data.register(key).get()],
    [`${key}#`, data.counter(`${key}#`).get() || undefined],
  ]);
  return Object.fromEntries(values.filter(([, value]) => value !== undefined));
}

class Team {
  readonly world = new World();
  members: WireNode[] = [];
  readonly leaves = Object.fromEntries(USERS.map((user) => [user, this.world.node(user, { role: 'leaf' })])) as Record<
    User,
    WireNode
  >;
  /** The prefixes that the tokens may write. A leaf learns of a change when it restarts. */
  writable = [''];
  #backups: MemoryStore[] = [];
  readonly #dialled = new Map<User, readonly WireNode[]>();

  constructor(memberCount = 1) {
    this.#startMembers(Array.from({ length: memberCount }, () => new MemoryStore()));
    for (const user of USERS) this.connect(user, 1_000);
  }

  get member(): WireNode {
    return this.members[0] as WireNode;
  }

  #startMembers(stores: readonly OrderedStore[]): void {
    const makeRole = roleInNodeWith([ownersOnly]);
    this.members = stores.map((store, at) => this.world.node(`member ${at}`, { store, makeRole }));
    if (stores.length === 1) this.member.replica.admin.standAlone(this.world.now());
    for (const [at, member] of this.members.entries())
      for (const other of this.members.slice(0, at)) this.world.connect(member, other);
  }

  #grantOf(user: User): Grant {
    return { id: '0'.repeat(16), mode: 'write', prefixes: [''], writable: this.writable, expiresMs: null, user };
  }

  connect(user: User, ms = SETTLE_MS, members = this.members): void {
    for (const member of members) this.world.connect(this.leaves[user], member, this.#grantOf(user));
    this.#dialled.set(user, members);
    this.run(ms);
  }

  /** With 10 s, the leaves have dropped the tombstones of a delete. */
  act(user: User, act: (data: WireNode['data']) => unknown, ms = 10_000): void {
    act(this.leaves[user].data);
    this.world.run(ms);
  }

  restart(user: User): void {
    this.leaves[user] = this.world.node(user, {
      role: 'leaf',
      store: this.leaves[user].store,
      grant: this.#grantOf(user),
    });
  }

  backUp(): void {
    this.#backups = this.members.map(({ store }) => copyOf(store));
  }

  restore(): void {
    this.#dialled.clear();
    for (const member of this.members) {
      for (const link of [...member.links.keys()]) this.world.cut(link);
      this.world.nodes.splice(this.world.nodes.indexOf(member), 1);
    }
    this.#startMembers(this.#backups.map(copyOf));
  }

  /** The operator gives up what the members lack. */
  decline(): void {
    const now = this.world.now();
    const window = { id: '1'.repeat(16), openedAtMs: now.wallMs, closesAtMs: now.wallMs, isClosed: true, users: null };
    this.member.replica.admin.writeSystem(setWindow({ ...window, outcome: 'declined' }), now);
    this.run(SETTLE_MS);
  }

  /** Lets time pass. The leaves that have connected since the restore redial when their links close. */
  run(ms: number): void {
    for (let left = ms; left > 0; left -= 5_000) {
      for (const [user, members] of this.#dialled)
        if (this.leaves[user].links.size === 0)
          for (const member of members) this.world.connect(this.leaves[user], member, this.#grantOf(user));
      this.world.run(Math.min(left, 5_000));
    }
  }

  isWaiting(user: User): boolean {
    return this.leaves[user].replica.authorWait?.isOn === true;
  }

  syncOf(user: User): string {
    return this.leaves[user].replica.status(this.world.now()).sync;
  }

  expectEverywhere(contents: object, users: readonly User[] = USERS): void {
    const nodes = [...this.members, ...users.map((user) => this.leaves[user])];
    expect(nodes.map(contentsOf)).toEqual(nodes.map(() => contents));
    for (const user of users) expect([user, this.syncOf(user), this.isWaiting(user)]).toEqual([user, 'in sync', false]);
  }
}

type Story = (team: Team, ms: number) => void;

const BACKED_UP = { 'ann/a': 'old', 'ann/a#': 10 };

/** What happens after the backup, what that leaves, and what remains of it without Ann. */
const STORIES: [string, Story, object, object][] = [
  [
    'a new value',
    (team, ms) => team.act('ann', (data) => data.register('ann/b').set('new'), ms),
    { ...BACKED_UP, 'ann/b': 'new' },
    BACKED_UP,
  ],
  [
    'an overwrite',
    (team, ms) => team.act('ann', (data) => data.register('ann/a').set('new'), ms),
    { ...BACKED_UP, 'ann/a': 'new' },
    BACKED_UP,
  ],
  [
    'a delete',
    (team, ms) => team.act('ann', (data) => data.register('ann/a').delete(), ms),
    { 'ann/a#': 10 },
    BACKED_UP,
  ],
  [
    'a reset',
    (team, ms) => team.act('ann', (data) => data.counter('ann/a#').reset(), ms),
    { 'ann/a': 'old' },
    BACKED_UP,
  ],
  [
    "a reset, and Bob's addition",
    (team, ms) => {
      team.act('ann', (data) => data.counter('ann/a#').reset(), ms);
      team.act('bob', (data) => data.counter('ann/a#').add(1), ms);
    },
    { ...BACKED_UP, 'ann/a#': 1 },
    { ...BACKED_UP, 'ann/a#': 11 },
  ],
];

describe.each([
  ['while the leaves have their tombstones', 0],
  ['after the leaves have dropped their tombstones', 10_000],
])('%s', (_, ms) => {
  describe.each(STORIES)('%s', (_, story, whole, withoutAnn) => {
    function restored(): Team {
      const team = new Team();
      team.act('ann', (data) => [data.register('ann/a').set('old'), data.counter('ann/a#').add(10)]);
      team.backUp();
      story(team, ms);
      team.restore();
      team.connect('bob');
      expect([contentsOf(team.member), contentsOf(team.leaves.bob)]).toEqual([withoutAnn, whole]);
      expect([team.syncOf('bob'), team.isWaiting('bob')]).toEqual(['in sync', true]);
      return team;
    }

    test('is kept if Bob reconnects before Ann', () => {
      const team = restored();
      team.connect('cat');
      team.connect('ann');
      team.expectEverywhere(whole);
      expect(team.member.count('rules: refused')).toBe(0);
    });

    test('is kept until the operator declines it if Ann does not return, also after a restart', () => {
      const team = restored();
      team.restart('bob');
      team.connect('bob');
      team.act('bob', (data) => data.register('bob/a').set('later'));
      expect(contentsOf(team.member)).toEqual({ ...withoutAnn, 'bob/a': 'later' });
      expect(contentsOf(team.leaves.bob)).toEqual({ ...whole, 'bob/a': 'later' });
      team.decline();
      team.expectEverywhere({ ...withoutAnn, 'bob/a': 'later' }, ['bob']);
    });
  });
});

test("a leaf's own invalid write is refused in the end, and does not take another's lost write with it", () => {
  const team = new Team();
  team.act('ann', (data) => data.counter('ann/a#').add(10));
  team.backUp();
  team.act('cat', (data) => data.counter('ann/a#').add(5));
  team.restore();
  team.act('bob', (data) => data.counter('ann/a#').add(-7));
  team.connect('bob');
  team.connect('cat');
  team.connect('ann');
  team.expectEverywhere({ 'ann/a#': 15 });
  expect(team.member.count('rules: refused')).toBe(1);
});

const signaturesOn = ({ data }: WireNode): unknown[] => data.register(SIGNED).conflicts().map(String).sort();

test('a declined overwrite does not become a delete of a leaf that may delete', () => {
  const team = new Team();
  team.act('cat', (data) => data.register(SIGNED).set('cat'));
  team.backUp();
  team.act('ann', (data) => data.register(SIGNED).set('ann'));
  team.restore();
  team.connect('bob');
  team.restart('bob');
  team.connect('bob');
  expect([team.member, team.leaves.bob].map(signaturesOn)).toEqual([['cat'], ['ann']]);
  team.decline();
  expect([team.member, team.leaves.bob].map(signaturesOn)).toEqual([['cat'], ['cat']]);
});

test.each([1, 70])('a lost value survives beside a concurrent one of the sender, after %i runs of Cat', (runCount) => {
  const team = new Team();
  team.backUp();
  // With many actors, the records of a message share one causal context.
  for (let run = 0; run < runCount; run++) {
    team.restart('cat');
    team.connect('cat', 0);
    team.act('cat', (data) => data.register('cat/a').set(run), 300);
  }
  team.leaves.bob.data.register(SIGNED).set('bob');
  team.act('ann', (data) => data.register(SIGNED).set('ann'));
  team.restore();
  team.connect('bob');
  expect(signaturesOn(team.member)).toEqual(['bob']);
  team.connect('ann');
  for (const node of [team.member, team.leaves.ann, team.leaves.bob])
    expect(signaturesOn(node)).toEqual(['ann', 'bob']);
});

test('a lost value that a refused edit has replaced is back once its author is, even if the editor may delete it', () => {
  const team = new Team();
  team.backUp();
  team.act('ann', (data) => [data.register('ann/a').set('new'), data.register(SIGNED).set('ann')]);
  team.restore();
  team.connect('bob');
  team.act('bob', (data) => [data.register('ann/a').set('mine'), data.register(SIGNED).set('not bob')], SETTLE_MS);
  team.connect('ann');
  team.connect('cat');
  team.expectEverywhere({ 'ann/a': 'new' });
  expect([team.member, team.leaves.ann, team.leaves.bob].map(signaturesOn)).toEqual([['ann'], ['ann'], ['ann']]);
});

test('the wait ends although the leaf has lost the right to one of its own writes', () => {
  const team = new Team();
  team.backUp();
  team.act('ann', (data) => data.register('ann/a').set('new'));
  team.restore();
  team.connect('bob');
  team.restart('bob');
  team.act('bob', (data) => data.register('bob/a').set('withheld'));
  team.writable = ['ann/'];
  team.restart('bob');
  // The leaf hangs up when it withholds the write, and again before it discards it.
  const redial = (): void => {
    for (let turn = 0; turn < 3; turn++) if (team.leaves.bob.links.size === 0) team.connect('bob');
  };
  redial();
  expect([contentsOf(team.leaves.bob), team.isWaiting('bob')]).toEqual([{ 'ann/a': 'new' }, true]);
  team.decline();
  redial();
  team.expectEverywhere({}, ['bob']);
});

test('a value whose lost delete was given up can be deleted again', () => {
  const team = new Team();
  team.act('ann', (data) => data.register('ann/a').set('old'));
  team.backUp();
  team.act('ann', (data) => data.register('ann/a').delete());
  team.restore();
  team.connect('bob');
  team.decline();
  team.connect('ann');
  team.expectEverywhere({ 'ann/a': 'old' }, ['ann', 'bob']);
  team.act('ann', (data) => data.register('ann/a').delete());
  team.expectEverywhere({}, ['ann', 'bob']);
});

describe.each([1, 3])('random writes, and any order of reconnecting to a cluster of %i', (memberCount) => {
  function write(team: Team, random: Random, count: number): void {
    for (let step = 0; step < count; step++) {
      const user = random.pick(USERS);
      const own = `${user}/${random.pick(['a', 'b'])}`;
      const acts: ((data: WireNode['data']) => unknown)[] = [
        (data) => data.register(own).set(random.int(1_000)),
        (data) => data.register(own).delete(),
        (data) => data.counter(`${own}#`).reset(),
        (data) => data.counter(`${random.pick(KEYS)}#`).add(1 + random.int(9)),
      ];
      team.act(user, random.pick(acts), random.pick([0, 100, 5_000]));
    }
  }

  function restored(random: Random): { team: Team; whole: object; order: User[] } {
    const team = new Team(memberCount);
    write(team, random, 10);
    team.backUp();
    write(team, random, 12);
    const whole = contentsOf(team.member);
    team.restore();
    const order = USERS.map((user) => [random.int(1_000), user] as const).sort((a, b) => a[0] - b[0]);
    return { team, whole, order: order.map(([, user]) => user) };
  }

  const someMembers = ({ members }: Team, random: Random): WireNode[] => [
    ...new Set([random.pick(members), random.pick(members)]),
  ];

  const seeds = Array.from({ length: runs(5) }, (_, at) => 1_000 * SEED + at);

  // With 77003, a leaf's own delete is allowed in a round whose events are held back.
  test.each([...seeds, 77_003])('every write is back once all leaves are (seed %i)', (seed) => {
    const random = new Random(seed);
    const { team, whole, order } = restored(random);
    for (const user of order) team.connect(user, random.pick([0, 3_000, 8_000, SETTLE_MS]), someMembers(team, random));
    team.run(SETTLE_MS);
    team.expectEverywhere(whole);
    for (const member of team.members) expect(member.count('rules: refused')).toBe(0);
  });

  test.each(seeds)('the others converge if one leaf stays away (seed %i)', (seed) => {
    const random = new Random(seed);
    const { team, order } = restored(random);
    const present = order.slice(1);
    for (const user of present) team.connect(user, random.pick([0, 8_000, SETTLE_MS]), someMembers(team, random));
    team.run(SETTLE_MS);
    team.decline();
    team.expectEverywhere(contentsOf(team.member), present);
  });
});

describe.each<[string, (data: WireNode['data']) => unknown]>([
  ['a reset', (data) => data.counter('ann/a#').reset()],
  ['a subtraction', (data) => data.counter('ann/a#').add(-9)],
])("Bob's addition survives, although the members have lost their compensating write of %s after it", (_, refused) => {
  const cases = [0, 10].flatMap((before) =>
    ['bob ann cat', 'ann bob cat', 'cat bob ann'].flatMap((order) =>
      [50, 10_000].map((ms) => [before, order, ms] as const),
    ),
  );
  test.each(cases)('from %i, in the order %s, after %i ms', (before, order, ms) => {
    const team = new Team();
    if (before > 0) team.act('ann', (data) => data.counter('ann/a#').add(before));
    team.backUp();
    team.act('bob', (data) => data.counter('ann/a#').add(7));
    team.act('bob', refused, ms);
    team.expectEverywhere({ 'ann/a#': before + 7 });
    team.restore();
    for (const user of order.split(' ') as User[]) team.connect(user);
    team.decline();
    team.expectEverywhere({ 'ann/a#': before + 7 });
  });
});

test.each([100, 5])("a member's lost addition of %i is not reverted with a forbidden subtraction", (amount) => {
  const team = new Team();
  team.backUp();
  team.member.data.counter('ann/a#').add(amount);
  team.world.run(10_000);
  team.restore();
  team.act('bob', (data) => data.counter('ann/a#').add(-9));
  for (const user of ['bob', 'ann', 'cat'] as const) team.connect(user);
  team.expectEverywhere({ 'ann/a#': amount });
});

describe.each([1, 3])('a cluster of %i has lost 40 compensating writes', (memberCount) => {
  const keys = Array.from({ length: 40 }, (_, at) => `ann/${at}`);

  test.each<[string, (data: WireNode['data'], key: string) => unknown]>([
    ['subtractions', (data, key) => data.counter(`${key}#`).add(-9)],
    ['deletes', (data, key) => data.register(key).delete()],
  ])('a leaf that resends them with its refused %s waits once, not once for each', (_, refused) => {
    const team = new Team(memberCount);
    team.act('ann', (data) => keys.map((key) => data.register(key).set('old')));
    team.backUp();
    team.act('bob', (data) => keys.map((key) => data.counter(`${key}#`).add(7)));
    team.act('bob', (data) => keys.map((key) => refused(data, key)));
    team.restore();
    team.decline();
    team.connect('bob', 20_000);
    expect(team.syncOf('bob')).toBe('in sync');
    for (const { data } of [...team.members, team.leaves.bob])
      expect(keys.map((key) => [data.register(key).get(), data.counter(`${key}#`).get()])).toEqual(
        keys.map(() => ['old', 7]),
      );
  });
});
