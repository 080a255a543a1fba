import type { Engine } from '../../crdts/engine.ts';
import { checkRecord } from '../../crdts/check.ts';
import { parsePath, type Path, SYSTEM } from '../../crdts/path.ts';
import type { Row } from '../../crdts/record.ts';
import { keyOfDot } from '../../crdts/records.ts';

export type Corruption =
  | 'record-unreadable'
  | 'empty-record'
  | 'dot-twice'
  | 'dot-unknown'
  | 'path-unreadable'
  | 'payload-unreadable';

/**
 * What is wrong with the record at `path` itself, rather than with what refers to it; null: nothing. Of such a record nobody
 * can say what it held: a repair lets go of it. An event that neither the clock nor the index knows of never was one; if
 * the index does know it, it is the clock that was damaged, and the record is as good as any.
 */
export function corruptionOf(engine: Engine, path: Path, row: Row | null): Corruption | null {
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

/** Whether a record whose row can be read says anything: as much as is asked of one that a peer sends. Not asked of the store's own. */
export function isLegible(path: Path, { entries }: Row): boolean {
  try {
    if (!path.startsWith(SYSTEM)) checkRecord({ path, entries, causalContext: null });
    return true;
  } catch {
    return false;
  }
}
