/**
 * Peers cannot make a replica use much more memory than they send. The members run in child processes with a small
 * heap.
 */
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { describe, expect, it } from 'vitest';
import { isThorough } from '../../../support/effort.ts';
import { Clock } from '../../../../crdts/causality/clock.ts';
import type { Actor } from '../../../../crdts/causality/dot.ts';
import { BACKLOG_BYTES_MAX } from '../../../../src/core/sync/flow/send-queue.ts';
import { encodeClock } from '../../../../src/core/sync/clocks/wire-clock.ts';
import { ScriptedPeer } from '../../../support/replicas/scripted-peer.ts';
import { type WireNode, World } from '../../../support/replicas/wire.ts';

const NONE = new Uint8Array(0);
const CHILD = fileURLToPath(new URL('../../../support/processes/limits-child.ts', import.meta.url));

/** Why links were closed, by what was sent on them. Fails when the process has not enough with `heapMib`. */
async function closedBy(role: string, heapMib: number): Promise<Record<string, string | null>> {
  const args = [`--max-old-space-size=${heapMib}`, '--import', 'tsx', CHILD, role];
  const { stdout } = await promisify(execFile)(process.execPath, args);
  const lines = stdout.trim().split('\n');
  return Object.fromEntries(lines.map((line) => JSON.parse(line) as [string, string | null]));
}

describe('a small message that is expensive to decode', () => {
  // Two processes, which make and take in a clock of four million gaps.
  it.runIf(isThorough)(
    '[LIMITS] does not crash a member, whether a leaf or a member sends it',
    { timeout: 120_000 },
    async () => {
      const refused = {
        'records with nothing in them': 'Malformed',
        'many dots of one record': 'Malformed',
        'many actors of records': 'Malformed',
        'the residue of one record': 'Malformed',
        'a larger clock': 'ClockTooLarge',
        'many actors of a round': 'Malformed',
      };
      expect(await closedBy('leaf', 400)).toEqual({ ...refused, 'the largest clock': 'ClockTooLarge' });
      expect(await closedBy('member', 400)).toEqual({ ...refused, 'the largest clock': null });
    },
  );
});

// Clocks with more than a million gaps each take a while.
it('[LIMITS] the memory for tracking what leaves lack has one limit for all leaves', { timeout: 60_000 }, () => {
  const world = new World();
  const member = world.node('member');
  const actor = 'actor 01' as Actor;
  const [seen, every] = [new Clock(), new Clock()];
  seen.add(actor, 1, 2_600_000);
  member.replica.engine.complete(seen);
  // As a first sync that broke off leaves it.
  for (let i = 1; i <= 1_300_000; i++) every.add(actor, 2 * i);
  const [first] = [1, 2].map((number) => new ScriptedPeer(world, member, 'leaf', number).ready(encodeClock(every)));
  expect(member.closed).toEqual(['ClockTooLarge']);
  // Others come in as ever, and there is room again once the first has gone.
  new ScriptedPeer(world, member, 'leaf', 3).ready();
  member.replica.disconnect((first as ScriptedPeer).link, world.now());
  new ScriptedPeer(world, member, 'leaf', 2).ready(encodeClock(every));
  expect(member.closed).toEqual(['ClockTooLarge']);
});

describe('data queued for leaves that do not read', () => {
  it('[LIMITS] has one limit for all leaves, and members still receive what they lack', () => {
    const world = new World();
    const member = world.node('member');
    for (let i = 2; i < 22; i++) member.data.register(`large ${i}`).set(new Uint8Array(1_000_000).fill(i));
    const leaves = Array.from({ length: 100 }, (_, i) => new ScriptedPeer(world, member, 'leaf', i + 1).ready());
    world.run(2_000);
    const parts = (peer: ScriptedPeer): number => peer.count('part');
    // 100 leaves wait for 20 MB each. The first of it was made for as many as there is room for.
    const served = leaves.filter((leaf) => parts(leaf) > 0).length;
    expect(served).toBeGreaterThan(10);
    expect(served).toBeLessThan((1.2 * BACKLOG_BYTES_MAX) / 1_000_000);
    const other = world.node('other');
    world.connect(member, other);
    world.run(2_000);
    expect((other.data.register('large 21').get() as Uint8Array).length).toBe(1_000_000);
    // Those that take nothing lose their links, and others have their turn.
    const waiting = leaves.find((leaf) => parts(leaf) === 0) as ScriptedPeer;
    for (let i = 0; i < 40 && parts(waiting) === 0; i++) {
      for (const leaf of leaves) leaf.beat();
      world.run(5_000);
    }
    expect(parts(waiting)).toBeGreaterThan(0);
    expect(new Set(member.closed)).toEqual(new Set(['TooSlow']));
  });

  /** A member, and leaves of which each has a part under way that it does not acknowledge. */
  function blocked(count: number): { world: World; member: WireNode; leaves: ScriptedPeer[] } {
    const world = new World();
    const member = world.node('member');
    // Only who is in its cluster answers questions.
    member.replica.admin.standAlone(world.now());
    member.data.register('large').set(new Uint8Array(1_000_000).fill(7));
    const leaves = Array.from({ length: count }, (_, i) => new ScriptedPeer(world, member, 'leaf', i + 1).ready());
    world.run(1_000);
    return { world, member, leaves };
  }

  it('[LIMITS] includes responses, and a leaf that keeps requesting without reading is disconnected', () => {
    const { member, leaves } = blocked(1);
    const actor = member.replica.engine.actor as Actor;
    const dots = new Clock();
    dots.add(actor, 1, 2);
    for (let i = 0; i < 10_000 && member.closed.length === 0; i++)
      leaves[0]?.say({ type: 'ask-stable', dots: encodeClock(dots) });
    expect(member.closed).toEqual(['TooSlow']);
  });

  it('[LIMITS] includes requests: a leaf may have thousands pending, until the shared limit is reached', () => {
    const { world, member, leaves } = blocked(3);
    const [first, second, third] = leaves as [ScriptedPeer, ScriptedPeer, ScriptedPeer];
    const longest = new Uint8Array(1_025).fill(97);
    const ask = (leaf: ScriptedPeer, count: number): void => {
      for (let i = 0; i < count; i++)
        leaf.saySoon({ type: 'fetch', told: NONE, request: i, start: longest, end: longest });
      world.settle();
    };
    ask(first, 19_000);
    ask(second, 9_000);
    expect(member.closed).toEqual([]);
    ask(second, 10_000);
    expect(member.closed).toEqual(['TooManyRequests']);
    ask(third, 50);
    // Who takes what is sent is answered, all of it.
    for (let i = 0; i < 40; i++) first.say({ type: 'part-ack', byteCount: 65_000 });
    world.run(1_000);
    expect(first.count('fetched')).toBe(19_000);
    expect(member.closed).toEqual(['TooManyRequests']);
  });
});
