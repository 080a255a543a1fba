/** Finds who made a write, from the records of the space alone. The space need not be loaded. */
import type { Engine } from '../../../crdts/engine/engine.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import type { Entry } from '../../../crdts/records/record.ts';
import { wallMsOf } from '../../../crdts/causality/timestamp.ts';
import { authorsIn } from '../cluster/authors.ts';
import { NodeTable } from '../cluster/node-table.ts';
import { hasCompensatingValues, compensatingValueAt } from '../replica/rules/compensation/compensation-notes.ts';
import type { FeedWriter } from './change.ts';
import { deviceNameIn } from '../cluster/device-names.ts';
import type { DeviceNamed } from '../protocol/terms.ts';

/** The result caches what it reads, so use it only until the engine changes. */
export function writersIn(engine: Engine): (path: Path, entry: Entry) => FeedWriter {
  let nodes: NodeTable | undefined;
  let authorOf: ReturnType<typeof authorsIn> | undefined;
  let mayBeCompensatingValue: boolean | undefined;
  const deviceNames = new Map<string | null, DeviceNamed>();
  const deviceNameOf = (node: string | null): DeviceNamed => {
    if (!deviceNames.has(node)) deviceNames.set(node, deviceNameIn(engine, node));
    return deviceNames.get(node) as DeviceNamed;
  };
  return (path, entry) => {
    nodes ??= new NodeTable(engine);
    authorOf ??= authorsIn(engine);
    mayBeCompensatingValue ??= hasCompensatingValues(engine);
    // A value that a member has restored after a refused write still belongs to its first writer.
    const dot = mayBeCompensatingValue ? (compensatingValueAt(engine, entry)?.original ?? entry) : entry;
    const node = nodes.nodeOf(dot.actor);
    const name = node === null ? null : (nodes.get(node)?.entry.name ?? null);
    return { user: authorOf(path, dot, node), node, name, ...deviceNameOf(node), timeMs: wallMsOf(entry.time) };
  };
}
