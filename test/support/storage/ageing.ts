/** Makes a replica's store old without running its leaves. */
import { Clock } from '../../../crdts/causality/clock.ts';
import { type Actor, actorFrom } from '../../../crdts/causality/dot.ts';
import { keyPrefix, typed } from '../../../crdts/encoding/path.ts';
import type { SentRecord } from '../../../crdts/records/record.ts';
import { encodeValue } from '../../../crdts/types/register.ts';
import { MEMBER_STATUSES } from '../../../src/core/cluster/membership.ts';
import { encodeRuns, pathOfNode } from '../../../src/core/cluster/node-record.ts';
import { hex } from '../../../src/core/protocol/terms.ts';
import type { WireNode, World } from '../replicas/wire.ts';

/** Hands the member what `count` leaves would have left: a node record and a key each. */
export function age(world: World, { replica }: WireNode, count: number): { node: string; actor: Actor }[] {
  const bytes = (length: number) => Uint8Array.from({ length }, () => world.random.int(256));
  const leaves = Array.from({ length: count }, () => ({ node: hex(bytes(16)), actor: actorFrom(bytes(8)) }));
  const clock = new Clock();
  const records = leaves.flatMap(({ node, actor }): SentRecord[] => {
    clock.add(actor, 1, 3);
    const declared = [
      'leaf',
      'leaf',
      encodeRuns([{ actor, sinceMs: 0, ended: 0 }]),
      1,
      MEMBER_STATUSES.indexOf('up'),
      [],
    ];
    const values = [[pathOfNode(node), declared] as const, [typed(keyPrefix(`old/${node}`), 'register'), 1] as const];
    return values.map(([path, value], i) => ({
      path,
      entries: [{ actor, n: i + 1, time: 1, kind: 'live', expires: 0, body: encodeValue(value) }],
      causalContext: null,
    }));
  });
  replica.engine.merge(records, clock);
  world.settle();
  return leaves;
}
