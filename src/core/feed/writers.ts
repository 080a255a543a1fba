/** Finds who made a write, from the records of the space alone. The space need not be loaded. */
import type { Engine } from '../../../crdts/engine.ts';
import type { Path } from '../../../crdts/path.ts';
import type { Entry } from '../../../crdts/record.ts';
import { wallMsOf } from '../../../crdts/timestamp.ts';
import { NodeTable } from '../cluster/node-table.ts';
import type { FeedWriter } from './change.ts';

/** The result caches what it reads, so use it only until the engine changes. */
export function writersIn(engine: Engine): (path: Path, entry: Entry) => FeedWriter {
  let nodes: NodeTable | undefined;
  return (_path, { actor, time }) => {
    nodes ??= new NodeTable(engine);
    const node = nodes.nodeOf(actor);
    const name = node === null ? null : (nodes.get(node)?.entry.name ?? null);
    return { user: null, node, name, timeMs: wallMsOf(time) };
  };
}
