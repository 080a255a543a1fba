/** A leaf sends its clock right after its hello (src/core/replica/links/comparing.ts). */
import { expect, test } from 'vitest';
import type { Actor } from '../../../../crdts/causality/dot.ts';
import { keyPrefix } from '../../../../crdts/encoding/path.ts';
import type { Grant } from '../../../../src/core/cluster/grants.ts';
import { decodeMessage, encodeMessage } from '../../../../src/core/protocol/codec.ts';
import type { Message, Offer } from '../../../../src/core/protocol/messages.ts';
import { ScriptedPeer } from '../../../support/replicas/scripted-peer.ts';
import { type WireNode, World } from '../../../support/replicas/wire.ts';

const GRANT: Grant = { id: '0123456789abcdef', mode: 'write', prefixes: [''], expiresMs: null };
const NONE = new Uint8Array(0);

/** Each start of a node writes as a new actor. */
function writeAsActors(world: World, node: WireNode, prefix: string, count: number): WireNode {
  let started = node;
  for (let i = 0; i < count; i++) {
    started = world.node(node.name, { store: node.store });
    started.data.register(`${prefix}${i}`).set(i);
    world.settle();
  }
  return started;
}

/** The leaf has missed the events of `missedCount` actors, and has written too. */
function apart(sharedCount: number, missedCount: number) {
  const world = new World();
  const before = writeAsActors(world, world.node('member'), 'shared', sharedCount);
  const leaf = world.node('leaf', { role: 'leaf' });
  world.connect(leaf, before, GRANT);
  world.run(1_000);
  const member = writeAsActors(world, before, 'missed', missedCount);
  leaf.data.register('offline').set(1);
  world.settle();
  world.sent.length = 0;
  const expectSynced = (): void => {
    expect(leaf.data.register(`missed${missedCount - 1}`).get()).toBe(missedCount - 1);
    expect(member.data.register('offline').get()).toBe(1);
    expect(leaf.replica.engine.clock.equals(member.replica.engine.clock)).toBe(true);
    expect([...leaf.closed, ...member.closed]).toEqual([]);
  };
  const typesFrom = (name: string) =>
    world.sent.filter(({ from }) => from === name).map(({ message }) => message?.type);
  return { world, member, leaf, expectSynced, typesFrom };
}

test.each([
  ['whole clock', 3],
  ['sketch', 100],
])('an offered %s is all that the member needs', (_, sharedCount) => {
  const { world, member, leaf, expectSynced, typesFrom } = apart(sharedCount, 2);
  world.connect(leaf, member, GRANT);
  world.run(2_000);
  expectSynced();
  expect(typesFrom('leaf').slice(0, 2)).toEqual(['hello', 'offer']);
  expect(typesFrom('leaf')).not.toContain('entries');
  expect(member.count('link: offered clock read')).toBe(1);
});

test('after a sketch that is too short, the member asks on the same link', () => {
  const { world, member, leaf, expectSynced, typesFrom } = apart(100, 60);
  world.connect(leaf, member, GRANT);
  world.run(2_000);
  expectSynced();
  expect(member.count('link: offered clock too short')).toBe(1);
  expect(typesFrom('leaf')).toContain('entries');
});

test('a write between the offer and the answer is not forgotten', () => {
  const { world, member, leaf, expectSynced } = apart(3, 2);
  world.connect(leaf, member, GRANT);
  leaf.data.register('meanwhile').set(2);
  world.run(2_000);
  expectSynced();
  expect(member.data.register('meanwhile').get()).toBe(2);
});

test("presence does not overtake a member's hello that waits for the disk", () => {
  const { world, member, leaf, expectSynced, typesFrom } = apart(3, 2);
  world.isDiskStalled = true;
  member.data.register('busy').set(1);
  world.settle();
  world.connect(leaf, member, GRANT);
  world.settle();
  expect(typesFrom('leaf')).toContain('offer');
  const path = Buffer.from(keyPrefix('busy'), 'latin1');
  member.replica.share({ path, author: new Uint8Array(8), number: 1, body: new Uint8Array(3) }, world.now());
  world.settle();
  world.isDiskStalled = false;
  world.run(2_000);
  expect(typesFrom('member')[0]).toBe('hello');
  expectSynced();
});

test('a clock with many gaps is offered as a sketch', () => {
  const { world, member, leaf } = apart(3, 2);
  for (let n = 1; n < 2_000; n += 2) leaf.replica.engine.clock.add('gggggggg' as Actor, n);
  world.connect(leaf, member, GRANT);
  world.settle();
  expect(world.sent.find(({ message }) => message?.type === 'offer')?.bytes.length).toBeLessThan(1_000);
});

test('a leaf without a token makes no offer', () => {
  const { world, member, leaf, typesFrom } = apart(3, 2);
  world.connect(leaf, member);
  world.run(2_000);
  expect(typesFrom('leaf')).not.toContain('offer');
  expect(member.data.register('offline').get()).toBe(1);
});

test.each(['leaf', 'member'] as const)('an offer that a %s has not announced closes the link', (role) => {
  const world = new World();
  const member = world.node('member');
  const offer: Offer = {
    type: 'offer',
    entries: { type: 'entries', clockBuckets: NONE, clock: NONE, floorsBuckets: NONE, floors: NONE },
    ask: { type: 'ask', clock: null, floors: null },
  };
  new ScriptedPeer(world, member, role).hello().say(offer);
  world.run(100);
  expect(member.closed).toEqual(['EntriesUnexpected']);
});

test('an offered clock that is malformed closes the link', () => {
  const { world, member, leaf } = apart(3, 2);
  world.tap = ({ bytes }) => {
    const message = decodeMessage(bytes) as Message;
    if (message.type !== 'offer') return bytes;
    return encodeMessage({ ...message, entries: { ...message.entries, clock: Uint8Array.of(255) } }, 2);
  };
  world.connect(leaf, member, GRANT);
  world.run(100);
  expect(member.closed).toEqual(['Malformed']);
});
