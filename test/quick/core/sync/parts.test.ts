/** Messages that arrive in parts: what a replica keeps of them for one peer, and for all of them. */
import { describe, expect, it } from 'vitest';
import { encodeMessage } from '../../../../src/core/protocol/codec.ts';
import { type Message, MESSAGE_BYTES_MAX, WINDOW_BYTES_MAX } from '../../../../src/core/protocol/messages.ts';
import { PARTS_BYTES_MAX, REASSEMBLY_MS_MAX } from '../../../../src/core/sync/flow/reassembly.ts';
import { ScriptedPeer } from '../../../support/replicas/scripted-peer.ts';
import { type WireNode, World } from '../../../support/replicas/wire.ts';

const PART_BYTES = 65_000;
const part = (bytes = new Uint8Array(PART_BYTES), isLast = false): Message => ({ type: 'part', bytes, isLast });

function member(): { world: World; node: WireNode } {
  const world = new World();
  return { world, node: world.node('member') };
}

/** Sends parts for as long as they are acknowledged; how many were. */
function fill(peer: ScriptedPeer, bytesMax: number): number {
  const before = peer.count('part-ack');
  for (let bytes = 0; bytes + PART_BYTES <= bytesMax; bytes += PART_BYTES) {
    const acknowledged = peer.count('part-ack');
    peer.say(part());
    if (peer.count('part-ack') === acknowledged) break;
  }
  return peer.count('part-ack') - before;
}

describe('a message in parts', () => {
  it('[LIMITS] cannot contain nested parts', () => {
    const { world, node } = member();
    const peer = new ScriptedPeer(world, node).ready();
    let message = encodeMessage({ type: 'told', told: new Uint8Array(0) }, 4);
    for (let level = 0; level < 150; level++) message = encodeMessage({ type: 'part', bytes: message, isLast: true });
    peer.sayInParts(message);
    expect(node.closed).toEqual(['Malformed']);
    // Taken apart once, and not a second time.
    expect(peer.count('part-ack')).toBe(1);
  });

  it('[LIMITS] cannot have empty parts', () => {
    const { world, node } = member();
    new ScriptedPeer(world, node).ready().say(part(new Uint8Array(0)));
    expect(node.closed).toEqual(['Malformed']);
  });

  it('[LIMITS] is limited to the size of a hello before the hello, and to the maximum message size afterwards', () => {
    const { world, node } = member();
    expect(fill(new ScriptedPeer(world, node, 'leaf', 1), MESSAGE_BYTES_MAX)).toBeLessThan(10);
    expect(node.closed).toEqual(['MessageTooLarge']);
    const peer = new ScriptedPeer(world, node, 'leaf', 2).ready();
    expect(fill(peer, 2 * MESSAGE_BYTES_MAX)).toBe(Math.floor(MESSAGE_BYTES_MAX / PART_BYTES));
    expect(node.closed).toEqual(['MessageTooLarge', 'MessageTooLarge']);
  });

  it('[LIMITS] from each of many peers is received in turn, members first, and none is refused', () => {
    const { world, node } = member();
    const [first, second] = [1, 2].map((number) => new ScriptedPeer(world, node, 'leaf', number).ready());
    const other = new ScriptedPeer(world, node, 'member', 3).ready();
    const half = PARTS_BYTES_MAX / 2;
    fill(first as ScriptedPeer, half + PART_BYTES);
    // Together they are over the limit now: it is the turn of the first.
    fill(second as ScriptedPeer, half + PART_BYTES);
    expect(fill(second as ScriptedPeer, half)).toBe(0);
    expect(fill(first as ScriptedPeer, 10 * PART_BYTES)).toBe(10);
    expect(fill(other, 10 * PART_BYTES)).toBe(10);
    expect(fill(first as ScriptedPeer, 10 * PART_BYTES)).toBe(0);
    const waiting = (second as ScriptedPeer).count('part-ack');
    // Whoever comes to an end, or goes, makes room for the next.
    for (const { link } of [other, first as ScriptedPeer]) node.replica.disconnect(link, world.now());
    world.settle();
    expect((second as ScriptedPeer).count('part-ack')).toBeGreaterThan(waiting);
    expect(node.closed).toEqual([]);
  });

  it('[LIMITS] that stalls while others wait closes its link', () => {
    const { world, node } = member();
    const peers = [1, 2].map((number) => new ScriptedPeer(world, node, 'leaf', number).ready());
    for (const peer of peers) fill(peer, PARTS_BYTES_MAX / 2 + PART_BYTES);
    const [slow, waiting] = peers as [ScriptedPeer, ScriptedPeer];
    waiting.say(part());
    for (let ms = 0; ms <= REASSEMBLY_MS_MAX + 2_000; ms += 5_000) {
      for (const peer of peers) peer.say({ type: 'part-ack', byteCount: 0 });
      world.run(5_000);
    }
    expect(node.closed).toEqual(['TooSlow']);
    expect(fill(slow, PART_BYTES)).toBe(0);
    expect(fill(waiting, PART_BYTES)).toBe(1);
  });

  it('[LIMITS] is aborted if the peer keeps sending without waiting for acknowledgements', () => {
    const { world, node } = member();
    const peers = [1, 2].map((number) => new ScriptedPeer(world, node, 'leaf', number).ready());
    for (const peer of peers) fill(peer, PARTS_BYTES_MAX / 2 + PART_BYTES);
    const count = WINDOW_BYTES_MAX / PART_BYTES + 2;
    for (let i = 0; i < count; i++) peers[1]?.say(part());
    expect(node.closed).toEqual(['Malformed']);
  });

  it('[LIMITS] frees the window for the next, even if the peer counts its bytes differently', () => {
    const world = new World();
    const [a, b] = [world.node('a'), world.node('b')];
    // Another release counts what is in a part, and not the frame.
    world.tap = ({ message, bytes }) =>
      message?.type === 'part-ack' ? encodeMessage({ ...message, byteCount: message.byteCount - 7_000 }) : bytes;
    world.connect(a, b);
    for (let i = 2; i < 12; i++) {
      a.data.register('large').set(new Uint8Array(1_000_000).fill(i));
      world.run(1_000);
      expect((b.data.register('large').get() as Uint8Array)[0]).toBe(i);
    }
  });
});
