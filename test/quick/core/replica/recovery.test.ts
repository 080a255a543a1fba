/** The members are restored from a backup, and devices return what they hold through the recovery window. */
import { describe, expect, test, vi } from 'vitest';
import { Clock } from '../../../../crdts/causality/clock.ts';
import type { Actor } from '../../../../crdts/causality/dot.ts';
import { keysPrefix } from '../../../../crdts/encoding/path.ts';
import { withheldCountIn } from '../../../../src/api/store/destroying.ts';
import { setWindow, windowIn } from '../../../../src/core/cluster/recovery-window.ts';
import { decodeFrame, encodeMessage } from '../../../../src/core/protocol/codec.ts';
import { unhex } from '../../../../src/core/protocol/terms.ts';
import { DeadDots } from '../../../../src/core/replica/recovery/dead-dots.ts';
import { devicesOf } from '../../../../src/core/replica/recovery/devices.ts';
import { Random } from '../../../../src/testing/kit/random.ts';
import { runs, SEED } from '../../../support/effort.ts';
import { contentsOf, type Device, FORBIDDEN, LostCluster } from '../../../support/replicas/lost-cluster.ts';
import { excuse } from '../../../support/test-app/excuses.ts';

/** Since the backup, the server has written a key that no user may write. Ann holds it, and the members are restored. */
function lostServerWrite(grant = {}, options = {}) {
  const cluster = new LostCluster();
  const ann = cluster.device('ann', grant, options);
  cluster.backUp();
  cluster.member.data.register('@server/a').set(1);
  cluster.run();
  cluster.restore();
  return { cluster, ann };
}

function expectAllEqual(cluster: LostCluster, contents: Record<string, unknown>): void {
  for (const node of [...cluster.members, ...cluster.devices.map((device) => device.node)]) {
    expect(contentsOf(node), node.name).toEqual(contents);
    expect(node.replica.status(cluster.world.now()).sync, node.name).toBe('in sync');
  }
}

describe('a device returns its confirmed state', () => {
  test('with the writes and deletes of others, which the rules would refuse from it', () => {
    const cluster = new LostCluster();
    const [ann, bob] = [cluster.device('ann'), cluster.device('bob')];
    bob.data.register('@bob/old').set(1);
    cluster.backUp();
    bob.data.register('@bob/old').delete();
    bob.data.counter('@bob/count').add(3);
    cluster.member.data.register('@server/a').set(1);
    cluster.run();
    cluster.restore();
    cluster.openWindow();
    cluster.bringBack(ann);
    expect(contentsOf(cluster.member)).toEqual({ '@bob/count': 3, '@server/a': 1 });
    cluster.bringBack(bob);
    expectAllEqual(cluster, { '@bob/count': 3, '@server/a': 1 });
    expect([ann.refused, bob.refused]).toEqual([[], []]);
  });

  test.each([false, true])('[return-first] and its forbidden writes are refused (restarted: %s)', (isRestarted) => {
    const cluster = new LostCluster();
    const ann = cluster.device('ann');
    cluster.backUp();
    ann.data.register('title').set('saved');
    cluster.member.data.register('locked').set(1);
    cluster.run();
    cluster.restore();
    for (const write of [() => ann.data.register('title').set(FORBIDDEN), () => ann.data.register('locked').delete()]) {
      write();
      cluster.run(250);
    }
    ann.data.register('new').set(2);
    if (isRestarted) ann.restart();
    cluster.openWindow();
    cluster.bringBack(ann);
    expectAllEqual(cluster, { title: 'saved', locked: 1, new: 2 });
    expect(ann.refused).toEqual(['title', 'locked']);
  });

  test('[confirmed-result] but not a value that was refused just before the loss', () => {
    const cluster = new LostCluster();
    const ann = cluster.device('ann');
    cluster.backUp();
    // The acknowledgement arrives, but the notice and the compensating write do not.
    cluster.world.tap = ({ to, message, bytes }) => (to === 'ann' && message?.type === 'records' ? null : bytes);
    ann.data.register('title').set(FORBIDDEN);
    cluster.world.settle();
    cluster.restore();
    cluster.world.tap = ({ bytes }) => bytes;
    cluster.openWindow();
    cluster.bringBack(ann);
    expectAllEqual(cluster, {});
    expect(ann.refused).toEqual(['title']);
  });

  test('[confirmed-current] but not a value that a member has replaced since a pending write hid it', () => {
    const cluster = new LostCluster();
    const ann = cluster.device('ann');
    cluster.backUp();
    cluster.member.data.register('title').set('first');
    cluster.run();
    cluster.world.tap = ({ message, bytes }) => (message?.type === 'upload' ? null : bytes);
    ann.data.register('title').set(FORBIDDEN);
    cluster.member.data.register('title').set('second');
    cluster.world.settle();
    cluster.restore();
    cluster.world.tap = ({ bytes }) => bytes;
    cluster.openWindow();
    cluster.bringBack(ann);
    expectAllEqual(cluster, { title: 'second' });
  });

  test('[return-forgets] and then has the same clock as the member, which has no causal context', () => {
    const cluster = new LostCluster();
    const ann = cluster.device('ann');
    cluster.backUp();
    for (let i = 0; i < 5; i++) {
      cluster.member.data.register('k').set(i);
      cluster.run(250);
    }
    cluster.restore();
    cluster.openWindow();
    cluster.bringBack(ann);
    ann.data.register('k').set('later');
    cluster.run();
    const [there, here] = [cluster.member, ann.node].map(({ replica }) => replica.status(cluster.world.now()));
    expect(here).toMatchObject({ clock: there?.clock, hasResidue: false });
    expect(there?.hasResidue).toBe(false);
    // A refusal does not wait for the lost events.
    ann.data.register('k').set(FORBIDDEN);
    cluster.run(250);
    expect(ann.refused).toEqual(['k']);
  });

  test('once for each window', () => {
    const { cluster, ann } = lostServerWrite();
    cluster.openWindow();
    cluster.bringBack(ann);
    ann.restart();
    cluster.run();
    expect(cluster.member.count('recovery: return joined')).toBe(1);
    cluster.openWindow();
    cluster.run();
    expect(cluster.member.count('recovery: return joined')).toBe(2);
  });

  test('after it has changed its prefixes, and goes on uploading although some of its own writes are gone', () => {
    const cluster = new LostCluster();
    const till = cluster.device('till', {}, { interests: ['products/', 'sales/1/'] });
    cluster.member.data.register('products/old').set(1);
    cluster.backUp();
    till.data.register('sales/1/a').set(1);
    cluster.run();
    till.restart({ interests: ['products/', 'sales/2/'] });
    cluster.run();
    till.data.register('sales/2/a').set(2);
    cluster.member.data.register('products/old').delete();
    cluster.run();
    cluster.restore();
    till.restart({ interests: ['products/', 'sales/3/'] });
    till.data.register('sales/3/a').set(3);
    cluster.openWindow();
    cluster.bringBack(till);
    till.data.register('sales/3/b').set(4);
    cluster.run(250);
    expect(contentsOf(cluster.member)).toEqual({ 'sales/2/a': 2, 'sales/3/a': 3, 'sales/3/b': 4 });
    expect(contentsOf(till)).toEqual({ 'sales/3/a': 3, 'sales/3/b': 4 });
    expect(till.node.replica.status(cluster.world.now())).toMatchObject({ sync: 'in sync', hasResidue: false });
    expect(till.node.count('upload: gap in the history')).toBe(0);
  });

  test('when the member has lost more separate events than a leaf may be ahead on another day', () => {
    const cluster = new LostCluster();
    const ann = cluster.device('ann');
    cluster.backUp();
    for (let i = 0; i < 11_000; i++) for (const value of [0, 1]) cluster.member.data.register(`k${i}`).set(value);
    cluster.run(2_000);
    cluster.restore();
    cluster.openWindow();
    cluster.bringBack(ann);
    expect(Object.values(contentsOf(cluster.member))).toEqual(Array(11_000).fill(1));
    expect(ann.node.closed).not.toContain('ClockTooLarge');
  });
});

describe('[dead-noted] a device that was behind revives nothing', () => {
  test.each([
    { order: 'first', grant: {} },
    { order: 'last', grant: {} },
    { order: 'first', grant: { mode: 'read' as const } },
    { order: 'last', grant: { mode: 'read' as const } },
  ])('if it returns $order, with the token $grant', ({ order, grant }) => {
    const cluster = new LostCluster(2);
    const [ann, bob] = [cluster.device('ann'), cluster.device('bob', grant)];
    cluster.backUp();
    for (const key of ['deleted', 'replaced', 'kept']) cluster.member.data.register(key).set('old');
    cluster.run();
    bob.disconnect();
    cluster.member.data.register('deleted').delete();
    cluster.member.data.register('replaced').set('new');
    cluster.run(8_000);
    expect(ann.node.count('ghost: dropped')).toBe(1);
    cluster.restore();
    cluster.openWindow();
    for (const [i, device] of (order === 'first' ? [bob, ann] : [ann, bob]).entries()) {
      device.member = i;
      cluster.run();
    }
    expectAllEqual(cluster, { replaced: 'new', kept: 'old' });
  });

  test('but what lay outside the prefixes of an earlier device returns', () => {
    const cluster = new LostCluster();
    const [ann, bob] = [cluster.device('ann', { prefixes: ['a/'] }), cluster.device('bob', { writable: ['b/'] })];
    const cat = cluster.device('cat', { prefixes: ['c/'] });
    cluster.backUp();
    for (const key of ['c/1', 'b/1', 'a/1']) cluster.member.data.register(key).set(1);
    cluster.run();
    cluster.restore();
    cluster.openWindow();
    cluster.bringBack(ann, bob, cat);
    for (const node of [cluster.member, bob]) expect(contentsOf(node)).toEqual({ 'a/1': 1, 'b/1': 1, 'c/1': 1 });
  });
});

describe('a second restore revives nothing', () => {
  test('from the same backup, when the other device was behind', () => {
    const cluster = new LostCluster();
    const [ann, bob] = [cluster.device('ann'), cluster.device('bob')];
    cluster.backUp();
    cluster.member.data.register('row').set(1);
    cluster.run();
    bob.disconnect();
    cluster.member.data.register('row').delete();
    cluster.run(8_000);
    for (const devices of [[ann], [ann, bob]]) {
      cluster.restore();
      cluster.openWindow();
      cluster.bringBack(...devices);
    }
    expectAllEqual(cluster, {});
  });

  test('from a newer backup that was found later', () => {
    const cluster = new LostCluster();
    const ann = cluster.device('ann');
    const older = cluster.backUp();
    for (const key of ['deleted', 'replaced']) cluster.member.data.register(key).set('old');
    const newer = cluster.backUp();
    cluster.member.data.register('deleted').delete();
    cluster.member.data.register('replaced').set('new');
    cluster.run(8_000);
    for (const backups of [older, newer]) {
      cluster.restore(false, backups);
      cluster.openWindow();
      cluster.bringBack(ann);
      ann.restart();
    }
    cluster.run();
    expectAllEqual(cluster, { replaced: 'new' });
  });
});

describe('a device stores that a write is saved', () => {
  test('with its next write, and not in a commit of its own', () => {
    const cluster = new LostCluster();
    const ann = cluster.device('ann');
    ann.data.register('key').set(0);
    cluster.run();
    const commits = vi.spyOn(ann.node.replica, 'closeBatch');
    for (let i = 1; i <= 20; i++) {
      ann.data.register('key').set(i);
      cluster.run(250);
    }
    expect(commits).toHaveBeenCalledTimes(20);
  });

  test.each(['is idle', 'closes'])('when it %s, so that the write is not pending again', (when) => {
    const cluster = new LostCluster();
    const ann = cluster.device('ann');
    for (const value of [1, 2]) {
      ann.data.register('key').set(value);
      cluster.run(when === 'closes' ? 250 : 3_000);
    }
    if (when === 'closes') ann.node.replica.close(cluster.world.now());
    ann.disconnect();
    ann.restart();
    expect(ann.node.replica.history?.confirmed.hasPending).toBe(false);
  });
});

test('a return is logged even if it never completes', () => {
  const { cluster, ann } = lostServerWrite();
  cluster.openWindow();
  cluster.world.tap = ({ from, message, bytes }) => (from === 'ann' && message?.type === 'complete' ? null : bytes);
  cluster.bringBack(ann);
  expect(contentsOf(cluster.member)).toEqual({ '@server/a': 1 });
  expect(cluster.member.count('recovery: return joined')).toBe(0);
  expect(cluster.member.warnings).toContain('a device is returning its data');
});

test('the notes of one user stop at their limit, and those of others go on', () => {
  const { member, world } = new LostCluster();
  const notes = new DeadDots(member.replica.engine);
  const noteOf = (owner: string, i: number) => {
    const dots = new Clock();
    for (let n = 1; n < 200_000; n += 2) dots.add(String(i).padStart(8, 'x') as Actor, n);
    return notes.noteOf(owner, [{ prefixes: [keysPrefix('')], dots }], 0);
  };
  let count = 0;
  for (let note = noteOf('eve', 0); note !== 'full' && note !== null && count < 20; note = noteOf('eve', ++count)) {
    member.replica.admin.writeSystem(note, world.now());
    notes.changed(note.path);
  }
  expect(count).toBe(3);
  expect(noteOf('ann', 99)).toHaveProperty('path');
});

test('a device returns once to each of two members that name different windows', () => {
  const cluster = new LostCluster(2);
  const { world, members } = cluster;
  const ann = cluster.device('ann');
  ann.data.register('key').set(1);
  cluster.run();
  ann.disconnect();
  for (const link of [...cluster.member.links.keys()]) world.cut(link);
  for (const [i, { replica }] of members.entries()) {
    const now = world.now();
    const window = { id: String(i).padStart(16, '0'), openedAtMs: now.wallMs, closesAtMs: now.wallMs + 1e8 };
    replica.admin.writeSystem(setWindow({ ...window, isClosed: false, users: null }), now);
  }
  for (let i = 0; i < 20; i++) {
    const linked = [...ann.node.links.values()];
    for (const member of members) if (!linked.includes(member)) world.connect(ann.node, member, ann.grant);
    world.run(250);
  }
  expect(ann.node.count('recovery: returned')).toBe(2);
});

describe('a device that cannot leave out its pending writes', () => {
  test('returns the writes of others, and its own are validated on top of them', () => {
    const cluster = new LostCluster();
    const ann = cluster.device('ann', {}, { historyBytes: 200 });
    cluster.member.data.register('large').set('x'.repeat(300));
    cluster.backUp();
    cluster.member.data.register('@server/a').set(1);
    cluster.run();
    cluster.restore();
    ann.data.register('large').set(FORBIDDEN);
    ann.data.register('new').set(2);
    expect(ann.node.replica.returns?.isAble).toBe(false);
    cluster.openWindow();
    cluster.bringBack(ann);
    cluster.run(20_000);
    expectAllEqual(cluster, { '@server/a': 1, large: 'x'.repeat(300), new: 2 });
    expect(ann.refused).toEqual(['large']);
    expect(ann.node.replica.returns?.lastWindow).toBe(windowIn(cluster.member.replica.engine)?.id);
  });
});

describe('[window-link] the member admits nothing', () => {
  const SHUT: Record<string, (cluster: LostCluster) => void> = {
    'without a window': () => {},
    'once the window is closed': (cluster) => (cluster.openWindow(), cluster.closeWindow()),
    'once the window has expired': (cluster) => (cluster.openWindow({ durationMs: 1_000 }), cluster.run(1_000)),
    'from a user whom the window does not name': (cluster) => cluster.openWindow({ users: ['bob'] }),
  };

  test.each(Object.keys(SHUT))('%s', (name) => {
    const { cluster, ann } = lostServerWrite();
    SHUT[name]?.(cluster);
    cluster.bringBack(ann);
    cluster.run(20_000);
    expect(contentsOf(cluster.member)).toEqual({});
  });

  test.each(Object.keys(SHUT))('%s, even if the leaf begins a return', (name) => {
    const { cluster, ann } = lostServerWrite();
    SHUT[name]?.(cluster);
    // The member's `ask` is preceded by a `recovery` that it has never sent.
    cluster.world.tap = ({ to, link, message, bytes }) => {
      const recovery = encodeMessage({ type: 'recovery', window: unhex('0000000000000001') });
      if (to === 'ann' && message?.type === 'ask') ann.node.replica.receive(link, recovery, cluster.world.now());
      return bytes;
    };
    cluster.bringBack(ann);
    expect(cluster.member.closed).toContain('NotPermitted');
    expect(contentsOf(cluster.member)).toEqual({});
  });

  test.each(['closes', 'expires'])('after the window %s in the middle of a return', (how) => {
    const { cluster, ann } = lostServerWrite();
    cluster.openWindow({ durationMs: 2_000 });
    cluster.world.tap = ({ from, message, bytes }) => {
      if (from !== 'ann' || message?.type !== 'records') return bytes;
      cluster.world.tap = (sent) => sent.bytes;
      if (how === 'closes') cluster.closeWindow();
      else cluster.world.monoMs += 2_000;
      return bytes;
    };
    cluster.bringBack(ann);
    expect(cluster.world.sent.some(({ message }) => message?.type === 'begin' && message.returned)).toBe(true);
    expect(contentsOf(cluster.member)).toEqual({});
  });

  test('[window-token] outside the prefixes that the token may write', () => {
    const { cluster, ann } = lostServerWrite();
    cluster.openWindow();
    // The leaf believes in a wider token than the one that it has proven.
    cluster.world.connect(ann.node, cluster.member, { ...ann.grant, writable: ['@ann/'] });
    cluster.run();
    expect(cluster.member.closed).toEqual(['NotPermitted']);
    expect(contentsOf(cluster.member)).toEqual({});
  });

  test('[window-token] beyond twice the quota of the token', () => {
    const cluster = new LostCluster();
    const ann = cluster.device('ann', { quotaBytes: 1_000 });
    cluster.backUp();
    for (let i = 0; i < 20; i++) cluster.member.data.register(`k${i}`).set('x'.repeat(40_000));
    cluster.run();
    cluster.restore();
    cluster.openWindow();
    cluster.bringBack(ann);
    expect(Object.keys(contentsOf(cluster.member)).length).toBeLessThanOrEqual(1);
    expect(cluster.member.closed).toEqual(['NotPermitted']);
  });
});

test('a window that opens while a device is connected admits it', () => {
  const { cluster, ann } = lostServerWrite();
  ann.member = 0;
  cluster.run(1_000);
  cluster.openWindow({ users: ['ann'] });
  cluster.run();
  expectAllEqual(cluster, { '@server/a': 1 });
});

test('every member lists the devices that have returned, and those that are awaited', () => {
  const cluster = new LostCluster(2);
  const [ann, bob] = [cluster.device('ann'), cluster.device('bob')];
  for (const { data } of [ann, bob]) data.counter('n').add(1);
  cluster.backUp();
  for (const key of ['a', 'b']) ann.data.register(key).set(1);
  cluster.run();
  cluster.restore();
  cluster.openWindow();
  cluster.bringBack(ann);
  cluster.run(1_000);
  cluster.device('new').data.register('c').set(1);
  cluster.run();
  const { engine } = (cluster.members[1] as Device['node']).replica;
  expect(devicesOf(engine, windowIn(engine)!)).toEqual([
    {
      node: ann.node.replica.node,
      name: 'ann',
      user: 'ann',
      state: 'returned',
      recordCount: 2,
      returnedAtMs: expect.any(Number),
    },
    { node: bob.node.replica.node, name: 'bob', user: 'bob', state: 'awaited', recordCount: 0, returnedAtMs: null },
  ]);
});

/** Plays one story, with a restore or with a restart. Ann holds all keys, and is online until the loss. */
function play(seed: number, isRestart: boolean, isWindowLate: boolean) {
  const random = Random.of(seed);
  const cluster = new LostCluster(1 + random.int(2));
  const devices = [
    cluster.device('ann'),
    cluster.device('bob'),
    cluster.device('cat', { prefixes: ['a'], isPlain: true }),
  ];
  /** The keys that a device has changed twice while offline. */
  const overwritten: string[] = [];
  const changedOffline = new Set<string>();
  const write = ({ data }: Pick<Device, 'data'>, mayBeForbidden: boolean): void => {
    const [prefix, value] = [data === devices[2]?.data ? 'a' : random.pick(['a', 'b']), random.int(1_000)];
    const key = `${prefix}r${random.int(2)}`;
    const register = data.register(key);
    const before = register.get();
    random.pick([
      () => register.set(value),
      () => register.set(mayBeForbidden ? FORBIDDEN : value),
      () => register.delete(),
      () => data.counter(`${prefix}c`).add(value),
      () => data.set(`${prefix}s`).add(value % 3),
      () => data.set(`${prefix}s`).remove(value % 3),
    ])();
    if (!mayBeForbidden || register.get() === before) return;
    const change = `${devices.findIndex((each) => each.data === data)} ${key}`;
    if (changedOffline.has(change)) overwritten.push(key);
    changedOffline.add(change);
  };
  const step = (isLost: boolean): void => {
    const device = random.pick(devices);
    const choice = random.int(10);
    if (choice === 0) device.restart();
    else if (choice === 1 && !isLost && device !== devices[0]) device.disconnect();
    else if (choice === 2 && !isLost) device.member ??= 0;
    else if (choice <= 4 && !isLost) write(random.pick(cluster.members), false);
    else write(device, device.member === null);
    cluster.run(random.pick([500, 500, 2_500]));
  };
  cluster.run(500);
  for (let i = 0; i < 6; i++) step(false);
  cluster.backUp();
  for (let i = 0; i < 16; i++) step(false);
  cluster.run();
  const atLoss = devices.map(({ node }) => contentsOf(node));
  cluster.restore(isRestart);
  for (let i = 0; i < 6; i++) step(true);
  if (isWindowLate) {
    for (const left = [...devices]; left.length > 0; cluster.run(random.pick([0, 15_000])))
      (left.splice(random.int(left.length), 1)[0] as Device).member = random.int(cluster.members.length);
    cluster.run(15_000);
    for (const device of devices) device.disconnect();
  }
  cluster.openWindow();
  // A link breaks at some message of the return.
  const faults = Random.of(seed, 1);
  cluster.world.tap = ({ link, bytes }) => {
    const isBroken = !isRestart && decodeFrame(bytes).number > 2 && faults.chance(0.01);
    if (!isBroken || !devices.some(({ node }) => node.links.has(link))) return bytes;
    cluster.world.cut(link);
    return null;
  };
  for (const left = [...devices]; left.length > 0; ) {
    (left.splice(random.int(left.length), 1)[0] as Device).member = random.int(cluster.members.length);
    cluster.run(random.pick([0, 4_000]));
  }
  cluster.world.tap = ({ bytes }) => bytes;
  cluster.run(isWindowLate ? 30_000 : 8_000);
  const nodes = [...cluster.members, ...devices.map(({ node }) => node)];
  return {
    atLoss,
    overwritten,
    contents: nodes.map((node) => contentsOf(node)),
    refused: devices.map(({ refused }) => [...new Set(refused)].sort()),
    sync: nodes.map(({ replica }) => replica.status(cluster.world.now()).sync),
  };
}

test.each([false, true])('in random stories, a restore ends like a restart (late window: %s)', (isLate) => {
  for (let seed = 1_000 * SEED; seed < 1_000 * SEED + runs(10); seed++) {
    const [restored, restarted] = [play(seed, false, isLate), play(seed, true, isLate)];
    // A write over a deleted value is refused before that delete is back. In a window, its device must have missed the delete.
    const isRevived = (key: string): boolean => key in restored.contents[0]! && !(key in restarted.contents[0]!);
    const { atLoss, refused } = restored;
    const missed = refused.flatMap((keys, i) =>
      keys.filter((key) => isLate || (key in atLoss[i]! && !(key in atLoss[0]!))),
    );
    for (const key of missed.filter(isRevived)) {
      excuse('F61');
      for (const contents of restored.contents) delete contents[key];
    }
    for (const [i, held] of isLate ? atLoss.entries() : []) {
      // The device had missed a delete that Ann had seen, and it alone keeps the value.
      const own = restored.contents.at(i - atLoss.length)!;
      const isAlone = (key: string): boolean => restored.contents.every((each) => key in each === (each === own));
      for (const key of Object.keys(held).filter((each) => !(each in atLoss[0]!) && own[each] === held[each])) {
        if (!isAlone(key) || key in restarted.contents[0]!) continue;
        excuse('F168');
        delete own[key];
      }
    }
    for (const key of isLate ? new Set(restarted.refused.flat()) : []) {
      const [actual, expected] = [restored, restarted].map(({ contents }) => [contents[0]![key]].flat());
      const isListedAlike = refused.every((keys, i) => keys.includes(key) === restarted.refused[i]!.includes(key));
      if (isListedAlike && actual!.join() === expected!.join()) continue;
      // Before the window, a device sends records, so the rules never see a write that it has overwritten offline.
      const isSavedLost = key in atLoss[0]! && actual![0] === undefined && expected![0] !== undefined;
      if (restored.overwritten.includes(key) && !isSavedLost) excuse('F167');
      else if (isListedAlike && actual![0] === expected![0]) excuse('F136');
      else continue;
      for (const run of [restored, restarted]) {
        const holders = key.startsWith('a') ? run.contents : run.contents.slice(0, -1);
        for (const contents of holders) expect(contents[key], `seed ${seed}`).toEqual(holders[0]![key]);
        for (const contents of run.contents) delete contents[key];
        run.refused = run.refused.map((keys) => keys.filter((each) => each !== key));
      }
    }
    expect(restored, `seed ${seed}`).toEqual(restarted);
  }
});

describe('[discard-confirmed] a device that had lost a right, and has it again after a restore', () => {
  test.each([
    ['cat', 'ann'],
    ['ann', 'cat'],
  ])('does not keep another from returning its saved writes: %s, then %s', (...order) => {
    const cluster = new LostCluster();
    const devices = { ann: cluster.device('ann'), cat: cluster.device('cat') };
    const { ann, cat } = devices;
    const regrant = (prefixes: string[]): void => {
      cat.disconnect();
      cat.node.replica.regrant(Object.assign(cat.grant, { prefixes }), cluster.world.now());
      cluster.run();
    };
    cluster.backUp();
    cat.data.register('team/task').set('Dig');
    cluster.run();
    regrant(['other/']);
    cluster.restore();
    cluster.openWindow();
    regrant(['']);
    cluster.bringBack(...order.map((name) => devices[name as 'ann']));
    const hasTask = (): void => {
      for (const each of [cluster.member, ann, cat]) expect(contentsOf(each)).toEqual({ 'team/task': 'Dig' });
      expect(withheldCountIn(cat.node.store)).toBe(0);
    };
    hasTask();
    cluster.closeWindow();
    cluster.run();
    hasTask();
    expect(cat.node.replica.status(cluster.world.now())).toMatchObject({ sync: 'in sync', hasResidue: false });
  });
});

test('[discard-confirmed] in a window, a device that loses a right with unsent writes is in sync without waiting', () => {
  const cluster = new LostCluster();
  const cat = cluster.device('cat');
  cat.data.register('team/saved').set(1);
  cluster.run();
  cluster.openWindow();
  cluster.run();
  cat.disconnect();
  for (const key of ['team/unsent', 'home/unsent']) cat.data.register(key).set(2);
  cat.node.replica.regrant(Object.assign(cat.grant, { prefixes: ['home/'] }), cluster.world.now());
  cluster.bringBack(cat);
  expect(contentsOf(cluster.member)).toEqual({ 'team/saved': 1, 'home/unsent': 2 });
  expect(cat.node.replica.status(cluster.world.now())).toMatchObject({ sync: 'in sync', hasResidue: false });
});
