/**
 * Applies a leaf's removal of a row's tag or optional value to what another device's undo has restored meanwhile.
 *
 * A delete removes only the dots that it has seen, and a restored value has a new one. But a leaf's tombstone has the
 * timestamp of what it deleted (../writing.ts), from which a restore's is derived. So the member that receives the
 * tombstone repeats the removal. The delete of a whole row is not repeated: the undo brings that row back whole.
 */
import { endOfName, SYSTEM } from '../../../../crdts/path.ts';
import { isCounterPath } from '../../../../crdts/large-counters.ts';
import { type Entry, NO_BYTES, ofKind, type SentRecord } from '../../../../crdts/record.ts';
import type { Edit } from '../../../../crdts/records.ts';
import { EDITED_SUFFIX } from '../../../../crdts/row-layout.ts';
import { restoredTime } from '../../../../crdts/timestamp.ts';
import type { Core } from '../../sync/core.ts';
import { except } from './values.ts';

/** Returns the edit that is due after this record of `leaf` was joined or refused, if there is one. */
export function repeatedRemoval({ engine, identity }: Core, leaf: string, { path, entries }: SentRecord): Edit | null {
  if (entries.some(({ kind }) => kind !== 'ghost') || path[0] === SYSTEM || isCounterPath(path)) return null;
  const isOwn = ({ actor }: Entry): boolean => identity.nodeOf(actor) === leaf;
  const removal = entries.findLast((entry) => entry.expires !== 0 && isOwn(entry));
  // A refused tombstone is not held.
  if (removal === undefined || engine.pathOf(removal.actor, removal.n) !== path) return null;
  const time = restoredTime(removal.expires);
  const restored = ofKind(engine.read(path).entries, 'live').filter((entry) => entry.time === time && !isOwn(entry));
  if (restored.length === 0) return null;
  const edited = ofKind(engine.read(path.slice(0, endOfName(path, 0) + 1) + EDITED_SUFFIX).entries, 'live');
  if (!edited.some((entry) => isOwn(entry) && entry.time >= removal.time)) return null;
  return { path, decide: (seen) => ({ keep: except(seen, restored), kind: 'ghost', body: NO_BYTES, expires: 0 }) };
}
