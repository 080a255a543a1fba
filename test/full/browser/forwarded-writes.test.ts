/** A tab's batch keeps its identity, and replaces only what the tab had shown, however late a leader applies it. */
import 'fake-indexeddb/auto';
import fc from 'fast-check';
import { describe, expect, test, vi } from 'vitest';
import type { Engine } from '../../../crdts/engine/engine.ts';
import type { Entry } from '../../../crdts/records/record.ts';
import { addToCounter } from '../../../crdts/types/counter.ts';
import { setRegister } from '../../../crdts/types/register.ts';
import { undoHistory } from '../../../src/app/live/index.ts';
import { hostOf } from '../../../crdts/handles/host-owner.ts';
import { refusedWrites, withheldWrites } from '../../../src/app/accounts/index.ts';
import { open } from '../../../src/browser/open.ts';
import { Election } from '../../../src/browser/tabs/election.ts';
import { nameInSpace } from '../../../src/browser/spaces/space-names.ts';
import { writtenKeyOf } from '../../../src/browser/spaces/written-mark.ts';
import { CRASHED_MS, TabWork } from '../../../src/browser/status/tab-work.ts';
import { ForwardedWriteResults, resultKeysExcept } from '../../../src/browser/forwarded-writes/results.ts';
import { intentOf } from '../../../src/browser/forwarded-writes/intent.ts';
import { type Done, leaderChannel, type ForwardedWrite, tabChannel } from '../../../src/browser/tabs/tabs.ts';
import { generateKey, issueToken, type OpenOptions, type Store } from '../../../src/index.ts';
import { openIndexedDb } from '../../../src/platform/storage/indexeddb/indexeddb.ts';
import { excuse } from '../../support/test-app/excuses.ts';
import { FakeLocks } from '../../support/browser/locks.ts';
import { enter, Scope, stallingGlobals } from '../../support/browser/stalling-tabs.ts';
import { afterEachTidy, later, openStore, until } from '../../support/stores.ts';

Object.assign(globalThis, stallingGlobals());
vi.stubGlobal('navigator', { locks: new FakeLocks() });
afterEachTidy();

let count = 0;

async function newTab(options: OpenOptions): Promise<[Store, Scope]> {
  const scope = new Scope();
  enter(scope);
  const tab = await open(options);
  enter(undefined);
  later(() => {
    scope.release('incoming');
    scope.release('outgoing');
    return tab.close();
  });
  return [tab, scope];
}

/** Two tabs, and a member that refuses the values 500 and 510. */
async function setUp(more: OpenOptions = {}) {
  const member = await openStore({
    storage: 'memory',
    listen: { port: 0 },
    validate: ({ newValue }) => newValue !== 500 && newValue !== 510,
  });
  const name = `orders ${++count}`;
  const options = { name, join: [member.address as string], ...more };
  const [leader, ofLeader] = await newTab(options);
  const [follower, ofFollower] = await newTab(options);
  await follower.synced();
  /** The leader applies the follower's writes, and closes without having answered. */
  const withoutAnswer = async <Writes>(write: () => Writes): Promise<{ writes: Writes }> => {
    ofLeader.lost = 'done';
    const writes = write();
    void follower.flag('applied').enable();
    await until(() => leader.flag('applied').get());
    await leader.flush();
    await until(() => member.flag('applied').get());
    await leader.close();
    return { writes };
  };
  return { name, member, leader, follower, ofFollower, withoutAnswer };
}

const recordOf = (tab: Store, key: string): readonly [string, readonly Entry[]] =>
  [...hostOf(tab).scan('', '\u0100')].find(([path]) => path.includes(key)) ?? ['', []];
const entryOf = (tab: Store, key: string): Entry => recordOf(tab, key)[1][0] as Entry;

const engineOf = (store: Store): Engine => hostOf(store).context?.observed?.engine as Engine;
const arrival = (from: Store, to: Store): Promise<void> =>
  until(() => engineOf(to).clock.contains(engineOf(from).clock));

describe('after the leader has closed without answering', () => {
  test('a receipt has the dots of its write, and a quorum has its validation result', async () => {
    const { follower, withoutAnswer } = await setUp();
    const { writes } = await withoutAnswer(() => ({
      accepted: follower.with({ w: 1 }).counter('a').add(1),
      refused: follower.register('b').set(500),
    }));
    expect(await writes.accepted).toMatchObject({ dots: [expect.any(String)], acknowledged: [expect.any(String)] });
    await expect((await writes.refused).replicated()).rejects.toMatchObject({ code: 'WriteRefused' });
    expect(follower.counter('a').get()).toBe(1);
  });

  test('undo does not subtract a refused addition', async () => {
    const { follower, withoutAnswer } = await setUp();
    await follower.counter('n').add(10);
    const { undo } = undoHistory(follower, { prefixes: ['n'] });
    const { writes } = await withoutAnswer(() => follower.counter('n').add(490));
    await writes;
    await follower.synced();
    expect([undo(), follower.counter('n').get()]).toEqual([undefined, 10]);
  });

  test('a rejected write stays rejected', async () => {
    const { follower, withoutAnswer } = await setUp({ interests: ['a'] });
    const { writes } = await withoutAnswer(() =>
      follower
        .register('b')
        .set(1)
        .catch(({ code }) => code),
    );
    expect(await writes).toBe('OutsideInterests');
  });

  test.each(['before', 'after'])('an undo %s that does not subtract a refused addition', async (when) => {
    const { member, follower, withoutAnswer } = await setUp();
    await follower.with({ w: 1 }).counter('n').add(10);
    const history = undoHistory(follower);
    await withoutAnswer(() => {
      void follower.counter('n').add(500);
      if (when === 'before') void history.undo();
    });
    await follower.synced();
    while (history.canUndo.get()) await history.undo();
    await follower.synced();
    expect([member, follower].map((each) => each.counter('n').get())).toEqual([10, 10]);
  });

  test('a delete of many records has its dots', async () => {
    const { follower, withoutAnswer } = await setUp();
    await follower.batch(() => {
      for (let i = 0; i < 300; i++) void follower.set('s').add(i);
    });
    const { writes } = await withoutAnswer(() => follower.delete('s'));
    expect((await writes).dots).toHaveLength(300);
    await (await writes).replicated();
  });

  test('no quorum confirms a write whose dots are unknown', async () => {
    const { follower, ofFollower } = await setUp();
    ofFollower.lost = 'orders';
    const write = follower.register('a').set(1);
    // A leader of 0.2.0 answers a repeated write like this.
    const name = `orders ${count}`;
    const channel = leaderChannel(name, ({ tab }) =>
      channel.send({ type: 'done', leader: 'old', tab, done: [{ number: 1, isRepeated: true }] }),
    );
    later(() => channel.close());
    await expect((await write).replicated()).rejects.toMatchObject({ code: 'QuorumNotReached' });
  });
});

test.each(['answers', 'closes without answering'])(
  "a follower's receipt does not confirm a write that relies on a refused one, if the leader %s",
  async (leader) => {
    const { member, follower, withoutAnswer } = await setUp();
    await member.register('old').set(1);
    await until(() => follower.has('old'));
    const write = () => [
      follower.batch(() => [follower.delete('old'), follower.register('bad').set(500)]),
      follower.batch(() => [follower.register('old').delete(), follower.register('good').set(1)]),
    ];
    const receipts = await Promise.all(leader === 'answers' ? write() : (await withoutAnswer(write)).writes);
    await until(() => follower.has('old') && member.has('good'));
    const errors = receipts.map((receipt) => receipt.replicated().catch(({ code }) => code));
    expect(await Promise.all(errors)).toEqual(['WriteRefused', 'QuorumNotReached']);
  },
);

describe("a follower's removal that has not seen the leader's writes", () => {
  /** The tabs are offline until `validate` is called, so no validation result overtakes a forwarded write. */
  async function lagging(prepare: (leader: Store) => unknown, name = `orders ${++count}`) {
    const { member } = await setUp();
    const [leader] = await newTab({ name });
    const [follower, ofFollower] = await newTab({ name });
    await prepare(leader);
    await arrival(leader, follower);
    ofFollower.incoming = [];
    const validate = async (): Promise<void> => {
      const last = follower.flag('last').enable();
      ofFollower.release('incoming');
      await last;
      leader.join(member.address as string);
      await until(() => member.flag('last').get());
    };
    return { member, leader, follower, validate };
  }

  test.each([
    [[2], 2],
    [[500], undefined],
    [[2, 500], 2],
  ])('of %j leaves %s', async (values, left) => {
    const { member, leader, follower, validate } = await lagging((tab) => tab.register('x').set(1));
    for (const value of values) await leader.register('x').set(value);
    void follower.register('x').delete();
    await validate();
    expect(member.register('x').get()).toBe(left);
  });

  test.each([0, 1])('resets a counter with an older reset, beside an unseen %i', async (unseen) => {
    // An earlier page load has another actor, so the resets list its chain.
    const name = `orders ${++count}`;
    const [earlier] = await newTab({ name });
    await earlier.counter('n').add(5);
    await earlier.close();
    const prepare = (tab: Store) => Promise.all([tab.counter('n').reset(), tab.counter('n').add(2)]);
    const { member, leader, follower, validate } = await lagging(prepare, name);
    if (unseen > 0) await leader.counter('n').add(unseen);
    await leader.batch(() => [leader.counter('n').reset(), leader.register('bad').set(500)]);
    void follower.counter('n').reset();
    await validate();
    const amount = member.counter('n').get();
    // The unseen addition must stay. The shown one, of 2, can stay with it.
    if (unseen > 0 && amount === unseen + 2) excuse('F38');
    else expect(amount).toBe(unseen);
  });

  test("is not undone on top of the compensating write of the leader's refused reset", async () => {
    const { member, leader, follower, validate } = await lagging((tab) => tab.counter('n').add(5));
    const history = undoHistory(follower);
    await leader.counter('n').add(1);
    await leader.batch(() => [leader.counter('n').reset(), leader.register('bad').set(500)]);
    void follower.counter('n').reset();
    expect(history.undo()).toBeDefined();
    await validate();
    expect(member.counter('n').get()).toBe(6);
  });
});

test.each([0, 8])('two tabs that add and reset cancel both additions, beside an unseen %i', async (unseen) => {
  const { name, leader, follower, ofFollower } = await setUp();
  await leader.counter('n').add(1);
  const [other, ofOther] = await newTab({ name });
  await arrival(leader, follower);
  ofFollower.incoming = [];
  ofOther.incoming = [];
  void follower.counter('n').add(2);
  void other.counter('n').add(4);
  await until(() => leader.counter('n').get() === 7);
  if (unseen > 0) void leader.counter('n').add(unseen);
  const resets = [follower, other].map((tab) => tab.counter('n').reset());
  for (const scope of [ofFollower, ofOther]) scope.release('incoming');
  await Promise.all(resets);
  expect([leader.counter('n').get(), leader.has('n')]).toEqual([unseen, unseen > 0]);
});

test.each([
  [2, 4],
  [4, 2],
])('the resets of two tabs that have added %i and %i cancel both, across a change of leader', async (...amounts) => {
  const { name, leader, follower, ofFollower } = await setUp();
  await leader.counter('n').add(1);
  const [other, ofOther] = await newTab({ name });
  await arrival(leader, follower);
  ofFollower.incoming = [];
  ofOther.incoming = [];
  for (const amount of [2, 4]) {
    const total = leader.counter('n').get() + amount;
    void (amount === amounts[0] ? follower : other).counter('n').add(amount);
    await until(() => leader.counter('n').get() === total);
  }
  ofOther.lost = 'orders';
  const resets = [follower, other].map((tab) => tab.counter('n').reset());
  ofFollower.release('incoming');
  await resets[0];
  await leader.close();
  ofOther.lost = undefined;
  ofOther.release('incoming');
  await resets[1];
  expect(other.counter('n').get()).toBe(0);
});

test("a write behind one with unknown dots replaces that one, but not another device's value", async () => {
  const { member, leader, follower, ofFollower } = await setUp();
  const { put } = Object.getOwnPropertyDescriptors(ForwardedWriteResults.prototype);
  // A leader of 0.2.0 stores no dots.
  const spy = vi.spyOn(ForwardedWriteResults.prototype, 'put').mockImplementation(function (
    this: ForwardedWriteResults,
    result,
  ) {
    put.value?.call(this, result.number === 1 ? { number: 1 } : result);
  });
  later(() => spy.mockRestore());
  ofFollower.incoming = [];
  await member.register('a').set('theirs');
  await member.counter('n').add(8);
  await arrival(member, leader);
  const edit = (value: string): PromiseLike<unknown> =>
    follower.batch(() => {
      void follower.register('a').set(value);
      void follower.counter('n').reset();
      void follower.counter('n').add(1);
    });
  const writes = [edit('first'), edit('second')];
  await until(() => leader.register('a').get() === 'second');
  ofFollower.release('incoming');
  await Promise.all(writes);
  expect([leader.register('a').conflicts(), leader.counter('n').get()]).toEqual([['second', 'theirs'], 9]);
});

test('without Web Locks, a silent tab with unwritten work counts until it is taken for crashed', async () => {
  const { navigator } = globalThis;
  vi.stubGlobal('navigator', {});
  later(() => void vi.stubGlobal('navigator', navigator));
  const { leader, follower, ofFollower } = await setUp();
  await leader.device.saved();
  later(hostOf(follower).context?.unwritten.hold() ?? expect.unreachable());
  await until(() => leader.status().device?.isSaved === false);
  ofFollower.incoming = [];
  // The silent tab must not take the store.
  const free = vi.spyOn(Election.prototype, 'free').mockImplementation(() => {});
  later(() => free.mockRestore());
  await expect(leader.device.saved({ timeoutMs: 50 })).rejects.toMatchObject({ code: 'Timeout' });
  expect(leader.status().device?.isSaved).toBe(false);
  const realNow = performance.now.bind(performance);
  const now = vi.spyOn(performance, 'now').mockImplementation(() => realNow() + CRASHED_MS);
  later(() => now.mockRestore());
  await leader.device.saved();
});

describe('a silent tab that has reported no work', () => {
  const SILENT = { code: 'WritesUnsent', facts: { tabs: 1 } };

  async function setUpSilent() {
    const tabs = await setUp();
    await tabs.leader.space('team');
    // The silent tab must not take the store.
    const free = vi.spyOn(Election.prototype, 'free').mockImplementation(() => {});
    later(() => free.mockRestore());
    tabs.ofFollower.incoming = [];
    return tabs;
  }

  test.each(['with', 'without'])('stops saved, drop and destroy until it answers, %s Web Locks', async (locks) => {
    const { navigator } = globalThis;
    if (locks === 'without') vi.stubGlobal('navigator', {});
    later(() => void vi.stubGlobal('navigator', navigator));
    const { name, member, leader, follower, ofFollower } = await setUpSilent();
    ofFollower.outgoing = [];
    void follower.register('unreported').set(1);
    // A later tab knows of the silent one only by its lock.
    const [tab] = locks === 'with' ? await newTab({ name }) : [leader];
    await Promise.all([
      expect(tab.device.saved({ timeoutMs: 50 })).rejects.toMatchObject({ code: 'Timeout' }),
      expect(tab.device.drop('team')).rejects.toMatchObject(SILENT),
      expect(tab.destroy()).rejects.toMatchObject(SILENT),
    ]);
    ofFollower.release('outgoing');
    ofFollower.release('incoming');
    await tab.device.saved();
    expect(member.has('unreported')).toBe(true);
    await tab.destroy();
  });

  test('stops only drop and destroy if it is hidden, unless they are forced', async () => {
    const { leader, ofFollower } = await setUpSilent();
    vi.stubGlobal('document', { hidden: true });
    ofFollower.fire('visibilitychange');
    vi.stubGlobal('document', undefined);
    await Promise.all([
      leader.device.saved(),
      expect(leader.device.drop('team')).rejects.toMatchObject(SILENT),
      expect(leader.destroy()).rejects.toMatchObject(SILENT),
    ]);
    await leader.device.drop('team', { isForced: true });
    await leader.destroy({ isForced: true });
  });

  test('stops nothing once its lock is gone', async () => {
    const { leader, ofFollower } = await setUpSilent();
    ofFollower.outgoing = [];
    ofFollower.fire('pagehide');
    await expect(leader.destroy()).resolves.toBeUndefined();
  });
});

test('a silent tab with unwritten work keeps the device unsaved, also for a later tab', async () => {
  const { name, follower, ofFollower } = await setUp();
  const release = hostOf(follower).context?.unwritten.hold();
  ofFollower.incoming = [];
  const [tab] = await newTab({ name });
  await Promise.all([
    expect(tab.device.saved({ timeoutMs: 50 })).rejects.toMatchObject({ code: 'Timeout' }),
    until(() => tab.status().device?.unsent === 1),
  ]);
  expect(tab.status().device?.isSaved).toBe(false);
  ofFollower.release('incoming');
  release?.();
  await tab.device.saved();
});

test.each(['leader', 'follower'] as const)('a write of the %s knows its entries at every moment', async (role) => {
  const tab = (await setUp())[role];
  const [first, second] = [tab.register('first').set(1), tab.register('second').set(1)];
  const early = entryOf(tab, 'first');
  await second;
  for (const entry of [early, entryOf(tab, 'first')])
    expect([first.hasMade(entry), second.hasMade(entry)]).toEqual([true, false]);
  expect(entryOf(tab, 'first')).toMatchObject(first.currentDots[0] as object);
  if (role === 'follower') expect(first.currentTime).toBe(entryOf(tab, 'first').time);
});

test.each([
  ['refused by the member', 'a1', 500],
  ['rejected by the leader', 'b', 1],
])('a batch is refused if it depends on a pending one that is %s', async (_, key, value) => {
  const { member, follower } = await setUp({ interests: ['a'] });
  await follower.register('another').set(0);
  const first = follower.register(key).set(value);
  first.catch(() => {});
  const edit = { ...setRegister(recordOf(follower, 'another')[0], 1, 0), dependsOn: first.currentDots };
  const second = hostOf(follower).write([edit], { w: 1, operationId: 'id' });
  await expect(second).rejects.toMatchObject({ code: 'WriteRefused' });
  await until(() => member.register('another').get() === 0);
});

test('the writes of a leader that has lost the store keep their identity and dependencies', async () => {
  const { name, leader } = await setUp();
  await leader.register('third').set(0);
  await leader.synced();
  await (await openIndexedDb({ name, durability: 'relaxed' })).close();
  void leader.register('first').set(0);
  const [first, second] = [leader.register('first').set(1), leader.register('second').set(500)];
  const edit = { ...setRegister(recordOf(leader, 'third')[0], 1, 0), dependsOn: second.currentDots };
  const early = entryOf(leader, 'first');
  await expect(hostOf(leader).write([edit], { w: 1 })).rejects.toMatchObject({ code: 'WriteRefused' });
  const final = entryOf(leader, 'first');
  expect(final.actor).not.toBe(early.actor);
  expect([first.hasMade(early), first.hasMade(final), second.hasMade(final)]).toEqual([true, true, false]);
  expect(leader.register('first').conflicts()).toEqual([1]);
});

test('a forwarded write of an earlier release replaces what the leader has, and gets its dots when it is repeated', async () => {
  const { name, leader } = await setUp();
  await leader.register('first').set(0);
  const answers: Done[] = [];
  const channel = tabChannel(name, (message) => message.type === 'done' && answers.push(...message.done));
  later(() => channel.close());
  const what = [intentOf(setRegister(recordOf(leader, 'first')[0], 1, 0))];
  const forwarded: ForwardedWrite = { number: 1, what, w: undefined, timeoutMs: undefined, operationId: undefined };
  channel.send({ type: 'write', tab: 'oldtab', orders: [forwarded, forwarded] });
  await until(() => answers.length === 2);
  const { actor, n } = entryOf(leader, 'first');
  for (const answer of answers) expect(answer).toMatchObject({ dots: [{ actor, n }] });
  expect(leader.register('first').conflicts()).toEqual([1]);
});

test('an undo that a tab of 0.2.0 has forwarded is refused with the addition that its note names', async () => {
  const { name, leader, member } = await setUp();
  await leader.counter('total').add(10);
  await leader.synced();
  const answers: Done[] = [];
  const channel = tabChannel(name, (message) => message.type === 'done' && answers.push(...message.done));
  later(() => channel.close());
  const additionOf = (number: number, amount: number): ForwardedWrite => {
    const what = [intentOf(addToCounter(recordOf(leader, 'total')[0], amount))];
    return { number, what, w: undefined, timeoutMs: undefined, operationId: undefined };
  };
  const undo = { ...additionOf(2, -490), note: { runs: 2, reverted: [1], additions: [], resets: [] } };
  channel.send({ type: 'write', tab: 'oldtab', orders: [additionOf(1, 490), undo] });
  await until(() => answers.length === 2);
  await leader.synced();
  expect(refusedWrites(leader).get()).not.toEqual([]);
  expect([leader.counter('total').get(), member.counter('total').get()]).toEqual([10, 10]);
});

test('the store keeps only the results that a tab may still ask for', async () => {
  const { leader, follower } = await setUp();
  await Promise.all([1, 2, 3].map((value) => follower.register('a').set(value)));
  await follower.register('a').set(4);
  expect(resultKeysExcept(engineOf(leader).store, [])).toHaveLength(1);
});

type Step = (store: Store, key: string, value: number) => unknown;
const STEPS: Record<string, Step> = {
  set: (store, key, value) => store.map(key).field('r').register().set(value),
  unset: (store, key) => store.map(key).field('r').register().delete(),
  add: (store, key, value) => store.map(key).field('c').counter().add(value),
  subtract: (store, key, value) => store.map(key).field('c').counter().subtract(value),
  reset: (store, key) => store.map(key).field('c').counter().reset(),
  insert: (store, key) => store.map(key).field('s').set().add('x'),
  remove: (store, key) => store.map(key).field('s').set().remove('x'),
  enable: (store, key) => store.map(key).field('f').flag({ wins: 'off' }).enable(),
  disable: (store, key) => store.map(key).field('f').flag({ wins: 'off' }).disable(),
  delete: (store, key) => store.delete(key),
};

const read = (store: Store, key: string): unknown => ({
  register: store
    .map(key)
    .field('r')
    .register()
    .conflicts()
    .toSorted((a, b) => Number(a) - Number(b)),
  counter: store.map(key).field('c').counter().get(),
  set: store.map(key).field('s').set().has('x'),
  flag: store.map(key).field('f').flag({ wins: 'off' }).get(),
});

test.each(['member', 'leader'] as const)(
  'a follower that has not seen the writes of the %s acts like a replica of its own',
  async (role) => {
    const steps = fc.array(fc.constantFrom(...Object.keys(STEPS)), { minLength: 1, maxLength: 5 });
    const stories = fc.sample(fc.tuple(steps, steps, steps), { seed: 1, numRuns: 200 });
    const play = (store: Store, part: 0 | 1 | 2): void => {
      for (const [i, story] of stories.entries()) {
        const run = (): void => {
          for (const [at, name] of story[part].entries()) STEPS[name]?.(store, `k${i}`, 2 ** (5 * part + at));
        };
        if (i % 2 === 0) run();
        else void store.batch(run);
      }
    };
    const readAll = (store: Store): unknown[] =>
      stories.map((story, i) => `${story.join(' | ')}: ${JSON.stringify(read(store, `k${i}`))}`);

    const one = await openStore({ storage: 'memory', listen: { port: 0 } });
    const other = await openStore({ storage: 'memory', join: [one.address as string] });
    play(one, 0);
    await arrival(one, other);
    play(one, 1);
    play(other, 2);
    await Promise.all([arrival(one, other), arrival(other, one)]);

    const { follower, ofFollower, ...stores } = await setUp();
    play(stores[role], 0);
    await arrival(stores[role], follower);
    ofFollower.outgoing = [];
    play(follower, 2);
    play(stores[role], 1);
    await arrival(stores[role], follower);
    expect(readAll(follower)).toEqual(readAll(other));
    ofFollower.release('outgoing');
    await follower.flush();
    await arrival(follower, stores.member);
    for (const store of [follower, stores.member]) expect(readAll(store)).toEqual(readAll(other));
  },
);

test('a large delete spares the element that its tab had not shown', async () => {
  const { leader, follower } = await setUp();
  await follower.batch(() => {
    for (let i = 0; i < 300; i++) void follower.set('s').add(i);
  });
  void leader.set('s').add('unseen');
  expect((await follower.delete('s')).dots).toHaveLength(300);
  expect([...follower.set('s').values()]).toEqual(['unseen']);
});

test('a `storage` event makes the leader apply the writes that a tab has left, and count a marked space', async () => {
  // The leader must not depend on its periodic looks.
  const real = setInterval;
  const rare = (run: () => void, ms: number): unknown => real(run, ms >= 5_000 ? 1e9 : ms);
  const spy = vi.spyOn(globalThis, 'setInterval').mockImplementation(rare as typeof setInterval);
  later(() => spy.mockRestore());
  const name = `orders ${++count}`;
  const [leader, ofLeader] = await newTab({ name });
  enter(ofLeader);
  await leader.device.list();
  enter(undefined);
  const stored = (key: string): void => ofLeader.fire('storage', { key, newValue: localStorage.getItem(key) });

  const [closing, ofClosing] = await newTab({ name });
  ofClosing.outgoing = [];
  void closing.register('left').set(1);
  ofClosing.fire('beforeunload');
  stored(Object.keys(localStorage).find((key) => key.includes(`${name} (unsaved)`)) ?? expect.unreachable());
  await until(() => leader.has('left'));

  // Like an earlier release, this tab does not announce its mark.
  const silent = vi.spyOn(TabWork.prototype, 'announceMark').mockImplementation(() => {});
  later(() => silent.mockRestore());
  const [outside] = await newTab({ name, space: 'team' });
  await outside.register('a').set(1);
  await outside.close();
  expect(leader.status().device?.spaces).toBe(0);
  stored(writtenKeyOf(nameInSpace(name, 'team')));
  await until(() => leader.status().device?.unsent === 2);
});

test.each([{ write: ['b'] }, { read: ['a'], write: ['b'] }])(
  'the writes of a closed tab are withheld once if the next token has only %j',
  async (rights) => {
    const [name, key] = [`orders ${++count}`, generateKey()];
    const before = { name, token: issueToken(key, { user: 'ann', write: ['a', 'b'] }) };
    const [tab, scope] = await newTab(before);
    await tab.register('a/0').set(0);
    const [closing, ofClosing] = await newTab(before);
    ofClosing.outgoing = ofClosing.incoming = [];
    void Promise.allSettled([
      closing.register('a/1').set('text'),
      closing.counter('a/2').add(2),
      closing.delete('a/0'),
    ]);
    void closing.register('b').set('allowed');
    ofClosing.fire('beforeunload');
    const [item, text] =
      Object.entries(localStorage).find(([each]) => each.includes(`${name} (unsaved)`)) ?? expect.unreachable();
    localStorage.removeItem(item);
    scope.incoming = [];
    ofClosing.fire('freeze');
    later(() => ofClosing.fire('resume'));
    await tab.close();
    for (const isFirst of [true, false]) {
      localStorage.setItem(item, text);
      const [next] = await newTab({ name, token: issueToken(key, { user: 'ann', ...rights }) });
      const items = withheldWrites(next)
        .get()
        .filter(({ value }) => value !== 0);
      const left = [
        { key: 'a/1', value: 'text', isFinal: true },
        { key: 'a/2', value: 2, isSum: false },
        { key: 'a/0', isDelete: true },
      ];
      expect(items).toMatchObject(isFirst ? left : []);
      expect(next.register('b').get()).toBe('allowed');
      for (const { id } of items) await withheldWrites(next).dismiss(id);
      await next.close();
    }
  },
);
