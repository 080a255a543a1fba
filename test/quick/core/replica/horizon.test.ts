/** What members that are on at different times know of each other. */
import { describe, expect, test } from 'vitest';
import { deadlinePath } from '../../../../crdts/deadlines/deadline-path.ts';
import { keyPrefix } from '../../../../crdts/encoding/path.ts';
import { turnOn } from '../../../../crdts/types/toggle.ts';
import type { PeerReport } from '../../../../src/core/protocol/terms.ts';
import { HOUR_MS, Shifts } from '../../../support/replicas/shifts.ts';
import type { WireNode } from '../../../support/replicas/wire.ts';

function reportOf(shifts: Shifts, observer: string, name: string): PeerReport {
  const { members } = shifts.at(observer).replica.status(shifts.world.now());
  return members.find((member) => member.name === name)!.peer!;
}

describe('the horizon', () => {
  test('passes a clean stop on, with the data, across restarts', () => {
    const shifts = new Shifts('abc');
    shifts.next('ab');
    shifts.at('a').data.register('x').set(1);
    const { wallMs } = shifts.world.now();
    shifts.next('bc');
    expect(reportOf(shifts, 'c', 'a')).toMatchObject({ heardMs: wallMs, seenMs: wallMs, seenAs: 'stopped' });
    expect(shifts.at('c').data.register('x').get()).toBe(1);
    expect(shifts.at('c').replica.horizon!.heardMs).toBe(wallMs);
    shifts.next('ab');
    shifts.stop('b');
    shifts.next('bc');
    expect(reportOf(shifts, 'c', 'a').seenAs).toBe('running');
  });

  test('tells a member that has vanished from one that was switched off last', () => {
    const shifts = new Shifts('abc');
    shifts.stop('c');
    shifts.crash('a');
    shifts.world.run(1_000);
    expect(reportOf(shifts, 'b', 'a').seenAs).toBe('running');
    for (let i = 0; i < 3; i++)
      shifts.at('b').replica.admin.dialFailed(shifts.at('a').replica.node, shifts.world.now());
    shifts.world.run(60_000);
    shifts.next('c');
    expect(['a', 'b'].map((name) => reportOf(shifts, 'c', name).seenAs)).toEqual(['running', 'running']);
    shifts.start('b');
    expect(reportOf(shifts, 'c', 'a').seenAs).toBe('vanished');
  });

  test('[horizon-claim] does not advance before the data has arrived', () => {
    const shifts = new Shifts('abc');
    const { world } = shifts;
    shifts.next('ab');
    const { wallMs } = world.now();
    shifts.at('a').data.register('x').set(1);
    shifts.next('b');
    world.tap = ({ bytes, message }) => (message?.type === 'begin' ? null : bytes);
    shifts.start('c');
    expect(shifts.at('c').data.register('x').get()).toBeUndefined();
    expect(reportOf(shifts, 'c', 'a').seenMs).toBe(wallMs);
    expect(reportOf(shifts, 'c', 'a').heardMs).toBeLessThan(wallMs - HOUR_MS);
    world.tap = ({ bytes }) => bytes;
    shifts.next('bc', 500);
    expect(reportOf(shifts, 'c', 'a').heardMs).toBe(wallMs);
  });

  test('[horizon-clock] is not advanced by a wall clock that is ahead', () => {
    const shifts = new Shifts('ab');
    const { world } = shifts;
    const { replica } = shifts.at('a');
    const { monoMs, wallMs } = world.now();
    replica.close({ monoMs, wallMs: wallMs + 1.5 * HOUR_MS });
    shifts.crash('a');
    shifts.next('b');
    shifts.next('b');
    expect(reportOf(shifts, 'b', 'a')).toMatchObject({ heardMs: wallMs + 10_000, seenAs: 'stopped' });
  });

  test('costs an idle member one commit in ten minutes', () => {
    const shifts = new Shifts('ab');
    const { batches } = shifts.at('a').replica.components;
    const before = batches.last;
    shifts.world.run(660_000);
    expect(batches.last - before).toBe(1);
  });
});

describe('members that are never all on', () => {
  /** In these shifts, a never meets c. */
  const relay = (shifts: Shifts, count: number): void => {
    for (let i = 0; i < count; i++) for (const names of ['ab', 'bc']) shifts.next(names);
  };
  const tombstonesOf = (shifts: Shifts): number[] =>
    ['a', 'b', 'c'].map((name) => shifts.at(name).replica.engine.tombstones(100).length);
  const setDeadline = ({ world }: Shifts, { replica }: WireNode, atMs: number): unknown =>
    replica.write([turnOn(deadlinePath(keyPrefix('session')), atMs)], world.now());

  test('[tombstone-known] drop tombstones, but not before the last member has them', () => {
    const shifts = new Shifts('abc');
    shifts.at('a').data.register('x').set(1);
    shifts.at('c').data.counter('n').add(5);
    shifts.world.run(500);
    shifts.next('ab');
    shifts.at('a').data.register('x').delete();
    shifts.at('a').data.counter('n').reset();
    for (let i = 0; i < 3; i++) shifts.next('ab');
    expect(tombstonesOf(shifts)).toEqual([2, 2, 0]);
    relay(shifts, 4);
    expect(tombstonesOf(shifts)).toEqual([0, 0, 0]);
  });

  test('[mark-heard] keep a reset tombstone for an addition that it has not seen', () => {
    const shifts = new Shifts('abc');
    shifts.at('c').data.counter('n').add(5);
    shifts.world.run(500);
    shifts.stop('ab');
    shifts.at('c').data.counter('n').add(1);
    shifts.next('ab');
    shifts.at('a').data.counter('n').reset();
    for (let i = 0; i < 3; i++) shifts.next('ab');
    relay(shifts, 4);
    expect(['a', 'b', 'c'].map((name) => shifts.at(name).data.counter('n').get())).toEqual([1, 1, 1]);
  });

  test('delete an expired key', () => {
    const shifts = new Shifts('abc');
    shifts.at('a').data.register('session').set(1);
    setDeadline(shifts, shifts.at('a'), shifts.world.now().wallMs + HOUR_MS);
    relay(shifts, 4);
    expect(['a', 'b', 'c'].map((name) => shifts.at(name).data.register('session').get())).toEqual([
      undefined,
      undefined,
      undefined,
    ]);
  });

  test('keep a key that an absent member has extended, also against a deadline that arrives late', () => {
    const shifts = new Shifts('abc');
    const { world } = shifts;
    shifts.at('a').data.register('session').set(1);
    const passedMs = world.now().wallMs + HOUR_MS;
    relay(shifts, 2);
    shifts.next('c');
    setDeadline(shifts, shifts.at('c'), passedMs + 100 * HOUR_MS);
    shifts.next('ab');
    expect(shifts.at('a').replica.horizon!.heardMs).toBeGreaterThan(passedMs + HOUR_MS);
    setDeadline(shifts, shifts.at('a'), passedMs);
    for (let i = 0; i < 2; i++) shifts.next('ab');
    relay(shifts, 3);
    expect(['a', 'b', 'c'].map((name) => shifts.at(name).data.register('session').get())).toEqual([1, 1, 1]);
  });
});
