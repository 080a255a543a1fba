/** Two members that are both in their first sync, while the established member drops a tombstone without them. */
import { describe, expect, it } from 'vitest';
import { type WireNode, World } from '../../../support/replicas/wire.ts';

/** Gives `to` the records of `from`. The link breaks before the round completes, and no record goes the other way. */
function syncInPart(world: World, from: WireNode, to: WireNode): void {
  let isCut = false;
  let isOneWay = false;
  world.tap = ({ from: sender, bytes, message }) => {
    if (sender === from.name) isCut ||= message?.type === 'complete';
    else isOneWay ||= message?.type === 'begin' || message?.type === 'records';
    return (sender === from.name ? isCut : isOneWay) ? null : bytes;
  };
  const link = world.connect(from, to);
  world.settle();
  world.cut(link);
  world.tap = ({ bytes }) => bytes;
}

const valuesOn = ({ data }: WireNode): Set<unknown> => new Set(data.register('x').conflicts());

/** `outdated` has the value "first". `newcomer` has lost the write that replaced it, without getting the tombstone. */
function missedDelete() {
  const world = new World();
  const [founder, outdated, newcomer] = [world.node('founder'), world.node('outdated'), world.node('newcomer')];
  founder.replica.admin.standAlone(world.now());
  outdated.data.register('x').set('concurrent');
  // The overwritten draft reaches no peer, so only a complete round would end a first sync.
  for (const value of ['draft', 'first']) founder.data.register('x').set(value);
  syncInPart(world, founder, outdated);
  founder.data.register('x').set('second');
  syncInPart(world, founder, newcomer);
  founder.data.register('x').delete();
  world.run(5_000);
  expect(founder.count('ghost: dropped')).toBe(1);
  syncInPart(world, outdated, founder);
  syncInPart(world, founder, newcomer);
  expect(valuesOn(outdated)).toEqual(new Set(['concurrent', 'first']));
  expect(valuesOn(newcomer)).toEqual(new Set(['concurrent']));
  return { world, founder, outdated, newcomer };
}

describe('a member in its first sync', () => {
  it.each([false, true])('[joining-round] passes on a deleted write with its effect (restarted: %s)', (isRestarted) => {
    const { world, outdated, newcomer: before } = missedDelete();
    world.run(3_000);
    const newcomer = isRestarted ? world.node('newcomer', { store: before.store }) : before;
    world.connect(newcomer, outdated);
    world.run(2_000);
    expect(outdated.replica.engine.clock.equals(newcomer.replica.engine.clock)).toBe(true);
    expect(valuesOn(outdated)).toEqual(new Set(['concurrent']));
  });

  it('[joining-round] sends no round to such a peer while an established member is connected', () => {
    const { world, founder, outdated, newcomer } = missedDelete();
    // The founder's round does not end, as in a large store.
    let isStalled = false;
    world.tap = ({ from, bytes, message }) => {
      if (from !== 'founder') return bytes;
      isStalled ||= message?.type === 'complete';
      return isStalled ? null : bytes;
    };
    world.connect(founder, newcomer);
    world.settle();
    world.sent.length = 0;
    world.connect(newcomer, outdated);
    world.run(500);
    const sent = world.sent.filter(({ from, to }) => from === 'newcomer' && to === 'outdated');
    expect(sent.map(({ message }) => message?.type)).toContain('hello');
    expect(sent.map(({ message }) => message?.type)).not.toContain('begin');
  });
});
