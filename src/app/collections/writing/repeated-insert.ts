/** A repeat under an operation id writes nothing, so the id that it has generated names no row. Its dots are those of the first attempt. */
import { Clock } from '../../../../crdts/causality/clock.ts';
import { ID_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import type { SpaceAccess } from '../../../api/access/contract.ts';
import type { Write } from '../../../runtime/node/write.ts';
import type { Table } from '../reading/table.ts';

/**
 * Returns the id of the row that an insert under an operation id has made. Returns undefined for any other insert, and while the
 * dots are unknown: inside a batch, and in a follower tab.
 */
export function idInsertedBy(write: Write, host: SpaceAccess, table: Table): string | undefined {
  if (host.operationId === undefined) return undefined;
  const events = new Clock();
  for (const { actor, n } of write.dots) events.add(actor, n, n);
  for (const { path } of host.shared.replica?.walk(events, Number.POSITIVE_INFINITY) ?? []) {
    const id = path.startsWith(table.prefix) ? table.idOf(path) : undefined;
    if (id !== undefined && path === table.pathOf(id) + ID_SUFFIX) return id;
  }
  return undefined;
}
