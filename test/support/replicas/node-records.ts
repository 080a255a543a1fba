/** Lists the whole membership table, which the product itself never needs to do. */
import { endOfPrefix } from '../../../crdts/encoding/path.ts';
import { type NodeRecord, NODES } from '../../../src/core/cluster/node-record.ts';
import type { Replica } from '../../../src/core/replica/replica.ts';

/** In the order of the node ids. */
export function nodeRecordsOf({ engine, identity }: Pick<Replica, 'engine' | 'identity'>): NodeRecord[] {
  const paths = Array.from(engine.storedRows(NODES, endOfPrefix(NODES)), ([path]) => path);
  return paths.flatMap((path) => identity.nodes().get(path.slice(NODES.length)) ?? []);
}
