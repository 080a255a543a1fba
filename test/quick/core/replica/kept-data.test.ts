/** ⚑ history-kept: a cluster that has lost history makes no device erase its copy, until the operator opens a window or declines it. */
import { describe, expect, test } from 'vitest';
import { MemoryStore } from '../../../../crdts/ordered/memory.ts';
import { decodeFrame } from '../../../../src/core/protocol/codec.ts';
import { lastCopyCountIn } from '../../../../src/core/replica/recovery/kept-data.ts';
import { contentsOf, type Device, FORBIDDEN, LostCluster } from '../../../support/replicas/lost-cluster.ts';
import type { WireNode } from '../../../support/replicas/wire.ts';

const LONG_MS = 40_000;

/** After the backup, the server writes two keys that no device may create. Ann and Bob get them. */
function lose(more: (ann: Device, cluster: LostCluster) => void = () => {}, memberCount = 1) {
  const cluster = new LostCluster(memberCount);
  const [ann, bob] = [cluster.device('ann'), cluster.device('bob')];
  cluster.member.data.register('@server/old').set(1);
  cluster.backUp();
  for (const key of ['@server/price', '?task']) cluster.member.data.register(key).set(4);
  cluster.run();
  more(ann, cluster);
  cluster.run();
  return { cluster, ann, bob, whole: contentsOf(ann) };
}

const STORIES: [string, (ann: Device, cluster: LostCluster) => void][] = [
  ["the server's write", () => {}],
  ["the server's delete", (_, { member }) => void member.data.register('@server/old').delete()],
  ['a saved edit of a lost value', ({ data }) => void data.register('?task').set(5)],
  [
    'an unsent edit of a lost value',
    (ann) => {
      ann.disconnect();
      ann.data.register('?task').set(5);
    },
  ],
];

describe.each([
  ['a restore', undefined],
  ['a start on an empty disk', [new MemoryStore()]],
])('after %s', (_, disks) => {
  test.each(STORIES)(
    '[history-kept] %s stays on the device, all else syncs, and a later window takes it back',
    (_, story) => {
      const { cluster, ann, bob, whole } = lose(story);
      cluster.restore(false, disks);
      cluster.bringBack(bob, ann);
      cluster.run(LONG_MS);
      ann.data.register('by ann').set(1);
      cluster.member.data.register('by server').set(1);
      cluster.run(2_000);
      const later = { 'by ann': 1, 'by server': 1 };
      expect([contentsOf(ann), ann.refused]).toEqual([{ ...whole, ...later }, []]);
      expect([contentsOf(cluster.member, 'by'), contentsOf(bob, 'by')]).toEqual([later, later]);
      expect([contentsOf(cluster.member, '?'), cluster.listed]).toEqual([{}, ['ann', 'bob']]);

      expect(lastCopyCountIn(ann.node.store)).toBe(1);
      cluster.openWindow();
      cluster.run(LONG_MS);
      for (const node of [cluster.member, ann, bob]) expect(contentsOf(node)).toEqual({ ...whole, ...later });
      expect([ann.refused, cluster.listed, lastCopyCountIn(ann.node.store)]).toEqual([[], [], 0]);
    },
  );
});

test.each(STORIES)('%s is given up when the operator declines, and a later loss is kept again', (_, story) => {
  const { cluster, ann } = lose(story);
  cluster.restore();
  cluster.bringBack(ann);
  cluster.run(LONG_MS);
  cluster.decline();
  for (const node of [cluster.member, ann]) expect(contentsOf(node)).toEqual({ '@server/old': 1 });
  expect(cluster.listed).toEqual([]);

  cluster.backUp();
  cluster.member.data.register('@server/price').set(6);
  cluster.run();
  cluster.restore();
  cluster.bringBack(ann);
  cluster.run(LONG_MS);
  expect([ann.data.register('@server/price').get(), cluster.listed]).toEqual([6, ['ann']]);
});

test.each(STORIES)('%s is not evicted for narrower interests', (_, story) => {
  const { cluster, ann, whole } = lose(story);
  cluster.restore();
  cluster.bringBack(ann);
  cluster.run(LONG_MS);
  ann.restart({ interests: ['other/'] });
  cluster.run(LONG_MS);
  cluster.openWindow();
  cluster.run(LONG_MS);
  expect([contentsOf(cluster.member), contentsOf(ann)]).toEqual([whole, {}]);
});

test('a device that kept nothing at a decline does not apply it to a later loss', () => {
  const cluster = new LostCluster();
  const ann = cluster.device('ann');
  cluster.run();
  cluster.decline();
  cluster.backUp();
  cluster.member.data.register('@server/price').set(4);
  cluster.run();
  cluster.restore();
  cluster.bringBack(ann);
  cluster.run(LONG_MS);
  expect([contentsOf(ann), cluster.listed]).toEqual([{ '@server/price': 4 }, ['ann']]);
});

test('a device that has missed the window keeps its data', () => {
  const { cluster, ann, whole } = lose();
  cluster.restore();
  cluster.openWindow();
  cluster.closeWindow();
  cluster.bringBack(ann);
  cluster.run(LONG_MS);
  expect([contentsOf(ann), cluster.listed]).toEqual([whole, ['ann']]);
});

test('a forbidden write is never stored while it is held back, and is refused once the window opens', () => {
  const { cluster, ann, whole } = lose();
  cluster.restore();
  ann.data.register('note').set(FORBIDDEN);
  cluster.bringBack(ann);
  cluster.run(LONG_MS);
  expect([cluster.member.data.register('note').get(), ann.refused]).toEqual([undefined, []]);
  cluster.openWindow();
  cluster.run(LONG_MS);
  expect([contentsOf(ann), ann.refused]).toEqual([whole, ['note']]);
});

test('a held write is decided without the operator once the author has brought the lost data back', () => {
  const cluster = new LostCluster();
  const [ann, bob] = [cluster.device('ann'), cluster.device('bob')];
  cluster.backUp();
  bob.data.register('@bob/note').set(1);
  cluster.run();
  cluster.restore();
  ann.data.register('note').set(FORBIDDEN);
  cluster.bringBack(ann);
  cluster.run(LONG_MS);
  expect([ann.refused, cluster.listed]).toEqual([[], ['ann']]);
  cluster.bringBack(bob);
  cluster.run(LONG_MS);
  expect([contentsOf(ann), ann.refused, cluster.listed]).toEqual([{ '@bob/note': 1 }, ['note'], []]);
});

test('[lost-everywhere] a morning with only the stalest member on needs no operator', () => {
  const cluster = new LostCluster(2);
  const { world } = cluster;
  const [stale, current] = cluster.members as [WireNode, WireNode];
  const ann = cluster.device('ann');
  cluster.run();
  for (const link of [...stale.links.keys()]) world.cut(link);
  ann.member = 1;
  current.data.register('@server/price').set(4);
  cluster.run();
  ann.disconnect();
  ann.data.register('morning').set(1);
  cluster.bringBack(ann);
  cluster.run(2 * LONG_MS);
  const whole = { '@server/price': 4, morning: 1 };
  expect([contentsOf(ann), contentsOf(stale), cluster.listed]).toEqual([whole, { morning: 1 }, []]);
  expect([ann.node.replica.status(world.now()).sync, lastCopyCountIn(ann.node.store)]).toEqual(['in sync', 0]);

  world.connect(stale, current);
  ann.data.register('note').set(FORBIDDEN);
  cluster.run(LONG_MS);
  for (const node of [stale, current, ann]) expect(contentsOf(node)).toEqual(whole);
  expect([ann.refused, cluster.listed]).toEqual([['note'], []]);
});

describe('a narrower token', () => {
  const setPrefixes = (device: Device, prefixes: string[]): void => {
    Object.assign(device.grant, { prefixes });
    device.restart();
  };
  const isStored = ({ node }: Device, text: string): boolean =>
    [...node.store.range('', '\u0100')].some(([, value]) => Buffer.from(value).includes(text));

  function narrowed(isRestart = false) {
    const cluster = new LostCluster();
    const ann = cluster.device('ann', { prefixes: ['ann/', 'team/'] });
    cluster.member.data.register('team/plan').set('Wait');
    cluster.backUp();
    cluster.member.data.register('team/plan').set('Mend the roof');
    ann.data.register('team/note').set('Buy tiles');
    cluster.run();
    cluster.restore(isRestart);
    setPrefixes(ann, ['ann/']);
    expect(contentsOf(ann)).toEqual({});
    return { cluster, ann };
  }

  test('erases what a member has', () => {
    const { cluster, ann } = narrowed(true);
    cluster.bringBack(ann);
    expect([isStored(ann, 'Mend the roof'), cluster.listed]).toEqual([false, []]);
  });

  test.each([true, false])('[history-kept] hides the only copy until the right is back (window: %s)', (hasWindow) => {
    const { cluster, ann } = narrowed();
    if (hasWindow) cluster.openWindow();
    cluster.bringBack(ann);
    ann.data.register('ann/name').set('Ann');
    cluster.run(LONG_MS);
    expect([contentsOf(ann), cluster.listed]).toEqual([{ 'ann/name': 'Ann' }, ['ann']]);
    expect(contentsOf(cluster.member)).toEqual({ 'ann/name': 'Ann', 'team/plan': 'Wait' });
    setPrefixes(ann, ['ann/', 'team/']);
    cluster.run(LONG_MS);
    for (const node of [cluster.member, ann])
      expect(contentsOf(node)).toEqual({ 'ann/name': 'Ann', 'team/plan': 'Mend the roof', 'team/note': 'Buy tiles' });
    expect(cluster.listed).toEqual([]);
  });

  test('does not keep members from refusing writes to other keys', () => {
    const { cluster, ann } = narrowed();
    cluster.openWindow();
    cluster.bringBack(ann);
    cluster.run(LONG_MS);
    cluster.closeWindow();
    ann.data.register('ann/name').set(FORBIDDEN);
    cluster.run(LONG_MS);
    expect([ann.refused, cluster.listed, isStored(ann, 'Mend the roof')]).toEqual([['ann/name'], ['ann'], true]);
  });

  test('erases the only copy when the operator declines it', () => {
    const { cluster, ann } = narrowed();
    cluster.bringBack(ann);
    expect(isStored(ann, 'Mend the roof')).toBe(true);
    cluster.decline();
    expect(isStored(ann, 'Mend the roof')).toBe(false);
  });
});

describe('a device has overwritten saved work offline', () => {
  /** Ann's story of one key, by its phase. Undefined deletes it. */
  type Writes = readonly (string | undefined)[];
  const PHASES: Writes[] = [[], ['a'], [undefined], ['a', 'b'], ['a', undefined]];
  const UNSENT: Writes[] = [[], ['c'], [undefined], [FORBIDDEN], ['c', FORBIDDEN], [undefined, FORBIDDEN]];
  const stories = [[], ['old']].flatMap((early) =>
    PHASES.flatMap((saved) => UNSENT.map((unsent) => ({ early, saved, unsent }))),
  );

  function play(story: (typeof stories)[number], isRestart: boolean) {
    const cluster = new LostCluster();
    const ann = cluster.device('ann');
    const write = (values: Writes): void => {
      const note = ann.data.register('note');
      for (const value of values) void (value === undefined ? note.delete() : note.set(value));
    };
    write(story.early);
    cluster.backUp();
    write(story.saved);
    cluster.run();
    cluster.restore(isRestart);
    write(story.unsent);
    ann.data.register('other').set(FORBIDDEN);
    cluster.bringBack(ann);
    cluster.run(20_000);
    const undecided = { listed: cluster.listed, refused: ann.refused };
    cluster.openWindow();
    cluster.run(20_000);
    return { undecided, contents: [contentsOf(cluster.member), contentsOf(ann)] };
  }

  test('[history-kept] every such story of one key ends as after a restart, once the window opens', () => {
    for (const story of stories)
      expect(play(story, false).contents, JSON.stringify(story)).toEqual(play(story, true).contents);
  });

  test('[history-kept] a value that arrives under a held write is not taken for deleted', () => {
    const cluster = new LostCluster();
    const [ann, bob] = [cluster.device('ann'), cluster.device('bob')];
    cluster.member.data.register('note').set('old');
    cluster.backUp();
    ann.data.register('note').set('saved');
    // Bob has to send full rounds, because he may not forward this.
    cluster.member.data.register('@server/price').set(4);
    cluster.run();
    cluster.restore();
    bob.data.register('note').set(FORBIDDEN);
    cluster.bringBack(bob);
    cluster.run(LONG_MS);
    cluster.bringBack(ann);
    cluster.run(LONG_MS);
    cluster.openWindow();
    cluster.run(LONG_MS);
    expect([cluster.member, ann, bob].map(({ data }) => data.register('note').get())).toEqual(Array(3).fill('saved'));
  });

  test('[history-kept] the saved value survives although the user types on while the hold is on its way', () => {
    const cluster = new LostCluster();
    const ann = cluster.device('ann');
    cluster.backUp();
    ann.data.register('note').set('saved');
    cluster.run();
    cluster.restore();
    const type = (): void => void ann.data.register('note').set(FORBIDDEN);
    type();
    let left = 2;
    cluster.world.tap = ({ bytes }) => {
      if (decodeFrame(bytes).message?.type === 'held' && left-- > 0) type();
      return bytes;
    };
    cluster.bringBack(ann);
    cluster.run(LONG_MS);
    cluster.openWindow();
    cluster.run(LONG_MS);
    expect([left < 0, contentsOf(cluster.member)]).toEqual([true, { note: 'saved' }]);
  });

  test('other keys sync while the user keeps typing into a held one', () => {
    const { cluster, ann } = lose(({ data }) => void data.register('gone').set(1));
    cluster.backUp();
    ann.data.register('gone').delete();
    cluster.member.data.register('@server/price').set(5);
    cluster.run();
    cluster.restore();
    ann.member = 0;
    for (let i = 0; i < 200; i++) {
      ann.data.register('note').set(FORBIDDEN);
      cluster.run(100);
    }
    expect([cluster.member.data.register('gone').get(), ann.refused]).toEqual([undefined, []]);
  });

  test('the overwritten work at other keys leaves no gaps on the member', () => {
    const { cluster, ann } = lose(({ data }) => {
      for (let i = 0; i < 200; i++) data.register(`key ${i >> 1}`).set(i);
    });
    cluster.restore();
    ann.data.register('key 0').set(FORBIDDEN);
    cluster.bringBack(ann);
    cluster.run(LONG_MS);
    expect(cluster.member.replica.engine.clock.intervalCount).toBeLessThan(10);
  });

  test('a refusal of another key does not wait for the operator', () => {
    const { undecided } = play({ early: ['old'], saved: ['a'], unsent: ['c'] }, false);
    expect(undecided).toEqual({ listed: [], refused: ['other'] });
  });
});
