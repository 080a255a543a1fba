/**
 * Corrupts a record on a simulated disk, as bit rot does. The caller tells the oracle what was lost (losses.ts).
 *
 * A *row* here is the stored form of one record (disk-records.ts).
 */
import { type Path, SYSTEM } from '../../../crdts/encoding/path.ts';
import { EMPTY_RECORD } from '../../../crdts/records/record.ts';
import { Fingerprint } from '../../core/repair/fingerprint.ts';
import type { SimulatedDisk } from './disk.ts';
import { failure } from '../kit/failure.ts';
import { cheapHash } from '../kit/random.ts';
import { dotIndexOn, findingsOn, FINGERPRINT, GARBAGE, rowOf, ROWS, ROWS_END, TOMBSTONES } from './disk-records.ts';
import { type DotId, idOf } from './event.ts';

/** How a record is corrupted: only its row is lost, the row and all derived data are lost, or its bytes are garbage. */
export type CorruptionKind = 'row' | 'whole' | 'garbled';

export interface Corruption {
  readonly kind: CorruptionKind;
  readonly path: Path;
  /** The dots that the record held. */
  readonly dots: readonly DotId[];
}

/**
 * Corrupts the user record at `index`, modulo their number. With `whole`, it also removes the record's dots from the
 * indexes and its share from the stored fingerprint, as if the writes had never happened. Fails the run if `verify`
 * misses one of the other kinds. Returns null if the disk has no user records.
 */
export function corruptRecord(disk: SimulatedDisk, index: number, kind: CorruptionKind): Corruption | null {
  const rows = [...disk.range(ROWS, ROWS_END)].filter(([key]) => !key.startsWith(SYSTEM, ROWS.length));
  const row = rows[index % Math.max(1, rows.length)];
  if (row === undefined) return null;
  const [key, bytes] = row;
  const path = key.slice(ROWS.length);
  const dots = rowOf(bytes).entries.map(idOf);
  if (kind === 'garbled') disk.put(key, GARBAGE);
  else disk.delete(key);
  const dotIndex = dotIndexOn(disk);
  for (const id of kind === 'whole' ? dots : []) {
    dotIndex.delete(id);
    disk.delete(TOMBSTONES + id);
  }
  dotIndex.save();
  if (kind === 'whole') {
    const sum = Fingerprint.from(cheapHash, disk.get(FINGERPRINT));
    sum.change(path, rowOf(bytes), EMPTY_RECORD);
    disk.put(FINGERPRINT, sum.tagged());
  }
  disk.commit();
  disk.sync();
  // A single replica cannot detect a loss that leaves no trace.
  const place = JSON.stringify(path);
  if (kind !== 'whole' && dots.length > 0 && !findingsOn(disk).some((found) => found.endsWith(`at ${place}`)))
    failure('DamageUnseen', `verify did not detect that the record at ${place} is corrupt.`);
  return { kind, path, dots };
}
