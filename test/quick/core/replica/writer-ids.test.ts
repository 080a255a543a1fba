/**
 * Leaves reuse the writer ids of earlier leaves, so that many visits leave few actors. Rules and states:
 * src/core/replica/leaves/own-writer-id.ts and src/core/replica/leaves/writer-ids.ts. The simulator's profile `visits` covers faults.
 */
import { describe, expect, it } from 'vitest';
import { MemoryStore } from '../../../../crdts/ordered/memory.ts';
import { Clock } from '../../../../crdts/causality/clock.ts';
import { type Actor, actorFrom } from '../../../../crdts/causality/dot.ts';
import type { Grant } from '../../../../src/core/cluster/grants.ts';
import { encodeClock } from '../../../../src/core/sync/clocks/wire-clock.ts';
import { ScriptedPeer } from '../../../support/replicas/scripted-peer.ts';
import { World, type WireNode } from '../../../support/replicas/wire.ts';

const NONE = new Uint8Array(0);
const TOKEN: Grant = { id: '0123456789abcdef', mode: 'write', prefixes: [''], expiresMs: null };

function cluster() {
  const world = new World();
  const member = world.node('m');
  member.data.register('x').set(1);
  const come = (options: Parameters<World['node']>[1] = {}, grant = TOKEN): WireNode => {
    const leaf = world.node('l', { role: 'leaf', isEphemeral: true, ...options });
    world.connect(leaf, member, grant);
    world.run(1_000);
    return leaf;
  };
  const go = (leaf: WireNode): void => {
    world.run(1_000);
    leaf.replica.close(world.now());
    world.settle();
    world.nodes.splice(world.nodes.indexOf(leaf), 1);
  };
  const actors = (): number => member.replica.status(world.now()).actors;
  return { world, member, come, go, actors };
}

const actorOf = ({ replica }: WireNode): unknown => replica.engine.actor;

describe('an ephemeral leaf', () => {
  it('leaves one actor and one counter chain, however often it connects', () => {
    const { member, come, go, actors } = cluster();
    for (let i = 1; i <= 30; i++) {
      const leaf = come();
      leaf.data.counter('visits').add(i);
      go(leaf);
    }
    expect(member.data.counter('visits').get()).toBe(465);
    expect(actors()).toBe(2);
    expect([...member.replica.engine.records('0', '1')].map(([, { entries }]) => entries.length)).toEqual([1, 1]);
  });

  it('reuses the writer id of another leaf only if the token and prefixes are the same', () => {
    const { come, go } = cluster();
    const first = come();
    first.data.counter('visits').add(1);
    const actor = actorOf(first);
    go(first);
    const strangers = [
      come({}, { ...TOKEN, id: 'fedcba9876543210' }),
      come({ interests: ['v'] }),
      come({ isEphemeral: false }),
    ];
    for (const leaf of strangers) leaf.data.counter('visits').add(1);
    for (const leaf of strangers) expect(actorOf(leaf)).not.toBe(actor);
    const next = come();
    next.data.counter('visits').add(1);
    expect(actorOf(next)).toBe(actor);
    expect(next.data.counter('visits').get()).toBe(5);
  });

  it('takes the writer id of an earlier token of its user, if the rights are the same', () => {
    const { come, go } = cluster();
    const visit = (id: string, claims: Partial<Grant> = {}): WireNode => {
      const leaf = come({}, { ...TOKEN, id: id.repeat(24), user: 'ann', writable: [''], ...claims });
      leaf.data.counter('visits').add(1);
      return leaf;
    };
    const first = visit('1');
    const actor = actorOf(first);
    go(first);
    expect(actorOf(visit('2', { user: 'bob' }))).not.toBe(actor);
    expect(actorOf(visit('3', { prefixes: ['', 'v'], writable: ['v'] }))).not.toBe(actor);
    expect(actorOf(visit('4'))).toBe(actor);
  });

  it('holds its writer id exclusively while connected, and passes on an unused one', () => {
    const { member, come, go } = cluster();
    const first = come();
    first.data.counter('visits').add(1);
    const actor = actorOf(first);
    go(first);
    const [reader, writer] = [come(), come()];
    writer.data.counter('visits').add(1);
    expect(actorOf(writer)).not.toBe(actor);
    go(reader);
    const next = come();
    next.data.counter('visits').add(1);
    expect(actorOf(next)).toBe(actor);
    next.replica.setAway(true, { monoMs: 0, wallMs: 0 });
    expect(actorOf(next)).toBe(actor);
    go(next);
    expect(member.data.counter('visits').get()).toBe(3);
  });

  it('starts a new actor if it writes before its first sync', () => {
    const { world, member, come, go, actors } = cluster();
    go(come());
    const first = come();
    first.data.counter('visits').add(1);
    go(first);
    const early = world.node('l', { role: 'leaf', isEphemeral: true });
    early.data.counter('visits').add(1);
    world.connect(early, member, TOKEN);
    world.run(1_000);
    expect(actorOf(early)).not.toBe(null);
    expect([actors(), member.data.counter('visits').get()]).toEqual([3, 2]);
  });
});

describe('a persistent leaf', () => {
  it('continues under its actor when it reconnects, and when its user returns', () => {
    const { world, member, come, go, actors } = cluster();
    const store = new MemoryStore();
    for (let i = 0; i < 10; i++) {
      const leaf = come({ store, isEphemeral: false });
      leaf.data.counter('visits').add(1);
      world.run(1_000);
      leaf.replica.setAway(true, world.now());
      world.run(1_000);
      expect(actorOf(leaf)).toBe(null);
      leaf.replica.setAway(false, world.now());
      world.run(1_000);
      leaf.data.counter('visits').add(1);
      go(leaf);
    }
    expect([actors(), member.data.counter('visits').get()]).toEqual([2, 20]);
  });

  it('takes a new actor after it has written elsewhere', () => {
    const { world, member, come, go, actors } = cluster();
    const other = world.node('o');
    world.connect(other, member);
    const store = new MemoryStore();
    const leaf = come({ store, isEphemeral: false });
    leaf.data.counter('visits').add(1);
    go(leaf);
    const away = world.node('l', { role: 'leaf', store });
    world.connect(away, other, TOKEN);
    world.run(1_000);
    away.data.counter('visits').add(1);
    go(away);
    const before = actors();
    const back = come({ store, isEphemeral: false });
    back.data.counter('visits').add(1);
    world.run(1_000);
    expect(actors()).toBe(before + 1);
    expect([member, other, back].map(({ data }) => data.counter('visits').get())).toEqual([3, 3, 3]);
  });

  it('loses no addition when an old copy of its store is restored', () => {
    const { world, member, come, go } = cluster();
    const store = new MemoryStore();
    const leaf = come({ store, isEphemeral: false });
    leaf.data.counter('visits').add(1);
    go(leaf);
    const old = new MemoryStore();
    for (const [key, value] of store.range('', '\u0100')) old.put(key, value);
    const later = come({ store, isEphemeral: false });
    later.data.counter('visits').add(10);
    go(later);
    const restored = come({ store: old, isEphemeral: false });
    restored.data.counter('visits').add(100);
    world.run(1_000);
    expect([member, restored].map(({ data }) => data.counter('visits').get())).toEqual([111, 111]);
  });
});

describe('a writer id', () => {
  it('is not handed out by a member that has lost events since', () => {
    const { member, come, go } = cluster();
    const first = come();
    first.data.counter('visits').add(1);
    const actor = actorOf(first);
    go(first);
    member.replica.engine.repairs.shrinkToHeld(() => {});
    const next = come();
    next.data.counter('visits').add(1);
    expect(actorOf(next)).not.toBe(actor);
  });

  it('is not reused by a leaf with other prefixes', () => {
    const { world, member, come, go } = cluster();
    const first = come({ interests: ['v'] });
    first.data.counter('visits').add(1);
    first.data.counter('visits').add(1);
    const actor = actorOf(first);
    go(first);
    const next = come({ interests: ['v'] });
    next.replica.hold(['v', 'x'], world.now());
    world.settle();
    expect(actorOf(next)).not.toBe(actor);
    world.connect(next, member, TOKEN);
    world.run(1_000);
    next.data.counter('visits').add(1);
    world.run(1_000);
    expect([member, next].map(({ data }) => data.counter('visits').get())).toEqual([3, 3]);
  });

  it('that arrives during a round is not used until the leaf has what its member learned since the round began', () => {
    const world = new World();
    const [theirs, left] = [9, 7].map((byte) => actorFrom(new Uint8Array(8).fill(byte))) as [Actor, Actor];
    const clockOf = (from: number, to: number): Uint8Array => {
      const clock = new Clock();
      clock.add(theirs, from, to);
      return encodeClock(clock);
    };
    const write = (isLate: boolean): unknown => {
      const leaf = world.node('l', { role: 'leaf', isEphemeral: true });
      const peer = new ScriptedPeer(world, leaf, 'member').ready(clockOf(1, 3));
      peer.say({ type: 'begin', told: NONE, slow: false, acked: 0, actors: null });
      if (isLate) peer.say({ type: 'told', told: clockOf(4, 4) });
      peer.say({ type: 'seat', node: new Uint8Array(16).fill(7), actor: new Uint8Array(8).fill(7) });
      peer.say({ type: 'complete', floors: NONE });
      leaf.data.counter('visits').add(1);
      return actorOf(leaf);
    };
    expect(write(false)).toBe(left);
    expect(write(true)).not.toBe(left);
  });
});
