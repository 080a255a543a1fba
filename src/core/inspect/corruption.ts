import type { Engine } from '../../../crdts/engine/engine.ts';
import { checkRecord } from '../../../crdts/records/check.ts';
import { parsePath, type Path, SYSTEM } from '../../../crdts/encoding/path.ts';
import type { StoredRecord } from '../../../crdts/records/record.ts';
import { keyOfDot } from '../../../crdts/records/records.ts';

export type Corruption =
  'record-unreadable' | 'empty-record' | 'dot-twice' | 'dot-unknown' | 'path-unreadable' | 'payload-unreadable';

/**
 * Returns how the record at `path` is corrupt, or null if it is intact. Index entries that refer to the record are
 * checked elsewhere. A corrupt record's true contents are unknown, so a repair discards it.
 *
 * If the record has a dot that the clock lacks, the dot index decides which of the two is wrong. If the index lacks the
 * dot too, the dot never existed and the record is corrupt. If the index has it, the clock is corrupt and the record is
 * intact.
 */
export function corruptionOf(engine: Engine, path: Path, row: StoredRecord | null): Corruption | null {
  if (row === null) return 'record-unreadable';
  const { entries, causalContext } = row;
  if (entries.length === 0 && causalContext === null) return 'empty-record';
  if (new Set(entries.map(({ actor, n }) => keyOfDot(actor, n))).size < entries.length) return 'dot-twice';
  if (entries.some(({ actor, n }) => !engine.clock.has(actor, n) && engine.pathOf(actor, n) !== path))
    return 'dot-unknown';
  if (isLegible(path, row)) return null;
  try {
    parsePath(path);
  } catch {
    return 'path-unreadable';
  }
  return 'payload-unreadable';
}

/** Whether a decoded row passes the validation applied to records from peers. System records always pass. */
export function isLegible(path: Path, { entries }: StoredRecord): boolean {
  try {
    if (!path.startsWith(SYSTEM)) checkRecord({ path, entries, causalContext: null });
    return true;
  } catch {
    return false;
  }
}
