/**
 * The process that test/daily/e2e/processes/limits.test.ts runs with a small heap. It has members, and peers that send small
 * messages that are expensive to decode. Its argument is the sender's role: `leaf` or `member`. It prints one JSON line
 * per message, with its name and the reason why the link was closed.
 */
import type { Role } from '../../../src/core/protocol/terms.ts';
import { Writer } from '../../../crdts/encoding/bytes.ts';
import { Clock } from '../../../crdts/causality/clock.ts';
import type { Actor } from '../../../crdts/causality/dot.ts';
import type { Message } from '../../../src/core/protocol/messages.ts';
import { CLOCK_BYTES_MAX, encodeClock } from '../../../src/core/sync/clocks/wire-clock.ts';
import { ScriptedPeer } from '../replicas/scripted-peer.ts';
import { World } from '../replicas/wire.ts';

const NONE = new Uint8Array(0);
/** A third of the maximum message size. */
const BYTES = 20_000_000;
const ACTOR = 'actor 01' as Actor;

/** `head`, then `piece` again and again. */
function filled(head: (writer: Writer) => void, piece: readonly number[]): Uint8Array {
  const writer = new Writer();
  head(writer);
  const bytes = new Uint8Array(BYTES);
  bytes.set(writer.view());
  bytes.set(piece, writer.length);
  // Copy the filled part after itself, which doubles it each time.
  for (let at = writer.length + piece.length; at < bytes.length; at += at - writer.length)
    bytes.copyWithin(at, writer.length, at);
  return bytes;
}

function records(head: (writer: Writer) => void, piece: readonly number[]): Message {
  return { type: 'records', told: NONE, records: filled(head, piece) };
}

function gaps(count: number): Uint8Array {
  const clock = new Clock();
  for (let i = 1; i <= count; i++) clock.add(ACTOR, 2 * i);
  return encodeClock(clock);
}

const MESSAGES: Readonly<Record<string, () => Message>> = {
  'records with nothing in them': () => records((writer) => writer.varint(0), [0, 0]),
  'many dots of one record': () =>
    records(
      (writer) => {
        writer.varint(1);
        writer.byteString(ACTOR);
        writer.byteStringBlob('path');
        writer.varint(BYTES);
      },
      [2, 2],
    ),
  'many actors of records': () => records((writer) => writer.varint(BYTES / 8), [1]),
  'the residue of one record': () =>
    records(
      (writer) => {
        writer.varint(0);
        writer.byteStringBlob('path');
        writer.varint(1);
        writer.varint(1);
        writer.byteString(ACTOR);
        writer.varint(BYTES / 2);
      },
      [2, 0],
    ),
  'the largest clock': () => ({ type: 'told', told: gaps(CLOCK_BYTES_MAX / 2 - 20) }),
  'a larger clock': () => ({ type: 'told', told: new Uint8Array(CLOCK_BYTES_MAX + 1) }),
  'many actors of a round': () => ({
    type: 'begin',
    told: NONE,
    slow: false,
    acked: 0,
    actors: new Uint8Array(BYTES),
  }),
};

const role = process.argv[2] as Role;
for (const [what, make] of Object.entries(MESSAGES)) {
  const world = new World();
  const member = world.node('member');
  new ScriptedPeer(world, member, role).ready().sayLarge(make());
  console.log(JSON.stringify([what, member.closed[0] ?? null]));
}
