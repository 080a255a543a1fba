/** A member, a second member, and a scripted peer of the first that sends whatever records a test makes up. */
import { Writer } from '../../../crdts/encoding/bytes.ts';
import { Clock } from '../../../crdts/causality/clock.ts';
import { type Actor, actorFrom } from '../../../crdts/causality/dot.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import { type Entry, NO_BYTES, type SentRecord, writeRecords } from '../../../crdts/records/record.ts';
import { encodeValue } from '../../../crdts/types/register.ts';
import type { Role } from '../../../src/core/protocol/terms.ts';
import type { ReplicaOptions } from '../../../src/core/replica/contract.ts';
import { encodeClock } from '../../../src/core/sync/clocks/wire-clock.ts';
import { ScriptedPeer } from './scripted-peer.ts';
import { type WireNode, World } from './wire.ts';

export const times = <Item>(count: number, make: (i: number) => Item): Item[] =>
  Array.from({ length: count }, (_, i) => make(i));

export const actorOf = (i: number): Actor => actorFrom(Uint8Array.of(7, 7, 7, 7, i >> 24, i >> 16, i >> 8, i));

export const live = (actor: number, n: number, body = encodeValue(n)): Entry => ({
  actor: actorOf(actor),
  n,
  time: 1_000 + n,
  kind: 'live',
  expires: 0,
  body,
});

export const tombstone = (actor: number, n: number, body = NO_BYTES): Entry => ({
  ...live(actor, n, body),
  kind: 'ghost',
});

/** The payload of a counter's chain that began with dot `begin` and has added 1. */
export function chain(begin: number): Uint8Array {
  const writer = new Writer();
  for (const number of [begin, 1, 0]) writer.varint(number);
  return writer.finish();
}

/** The payload of a reset tombstone that has seen these chains. */
export function reset(chains: readonly (readonly [actor: number, begin: number])[]): Uint8Array {
  const writer = new Writer();
  for (const [actor, begin] of chains) {
    writer.byteString(actorOf(actor));
    writer.bytes(chain(begin));
  }
  return writer.finish();
}

export const record = (path: Path, entries: readonly Entry[]): SentRecord => ({ path, entries, causalContext: null });

export class Flood {
  readonly world = new World();
  readonly a: WireNode;
  readonly b: WireNode;
  readonly peer: ScriptedPeer;
  /** The link between the members. */
  readonly link: number;

  constructor(options: Partial<ReplicaOptions> = {}, role: Role = 'leaf') {
    this.a = this.world.node('a', options);
    this.b = this.world.node('b', options);
    this.link = this.world.connect(this.a, this.b);
    this.world.run(1_000);
    this.peer = new ScriptedPeer(this.world, this.a, role).ready();
  }

  /** Sends one message. `told` is added to the peer's clock first. */
  send(records: readonly SentRecord[], told = new Clock()): void {
    const writer = new Writer();
    writeRecords(writer, records);
    this.peer.say({ type: 'records', told: encodeClock(told), records: writer.finish() });
  }

  /** Lets time pass, and keeps the peer's link open. */
  run(ms: number): void {
    for (let left = ms; left > 0; left -= 1_000) {
      this.peer.beat();
      this.world.run(Math.min(left, 1_000));
    }
  }
}
