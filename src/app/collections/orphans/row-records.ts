/**
 * Reads the stored values of a row in the form in which they are listed as unsaved. orphan-rows.ts lists them, and
 * row-copy.ts copies them.
 */
import { isPresent } from '../../../../crdts/handles/host.ts';
import { endOfPrefix, parsePath, type Path } from '../../../../crdts/encoding/path.ts';
import { type Entry, NO_BYTES } from '../../../../crdts/records/record.ts';
import { EDITED, ORDER, TRASHED } from '../../../../crdts/rows/row-layout.ts';
import { counterValue } from '../../../../crdts/types/counter.ts';
import { encodeValue, rivals } from '../../../../crdts/types/register.ts';
import type { Table } from '../reading/table.ts';
import type { OrphanRecord } from './orphans.ts';

/**
 * Returns the values under `start`, which is the path of a row's map or of one field. It leaves out the row's position
 * in a manual order, its mark `~edited`, and its stocks. Of concurrent values in a register, it returns the one that
 * wins. With `isListed`, it reads only those dots.
 */
export function recordsUnder(table: Table, start: Path, isListed?: (entry: Entry) => boolean): OrphanRecord[] {
  const nowMs = Date.now();
  // Among a replica's own writes, `~trashed` stands for its restore.
  const internal: unknown[] = isListed === undefined ? [EDITED, ORDER, TRASHED] : [EDITED, ORDER];
  return [...table.hub.source.scan(start, endOfPrefix(start))].flatMap(([path, all]) => {
    const entries = isListed === undefined ? all : all.filter((entry) => entry.kind !== 'live' || isListed(entry));
    const { key, fields, type, element } = parsePath(path);
    if (fields.length > 1 || internal.includes(fields[0]) || !isPresent(path, entries, nowMs)) return [];
    const value =
      type === 'register'
        ? Uint8Array.from(rivals(entries, nowMs)[0]!.body)
        : encodeValue(type !== 'counter' || Number(counterValue(entries)));
    return { key, fields, type, element: element === undefined ? NO_BYTES : encodeValue(element), value };
  });
}
