/**
 * Passes a saved copy of a simulated disk through the real backup code: it makes a full and an incremental backup, and
 * restores them. The simulator restores disks this way so that its checks also test that code. Unlike after a real
 * restore, the node keeps its id and does not know that it was restored, as if its files had been copied back.
 */
import { MemoryStore } from '../../../crdts/ordered/memory.ts';
import type { OrderedStore } from '../../../crdts/ordered/store.ts';
import type { HearsayError } from '../../../crdts/errors/error.ts';
import { piecesOf } from '../../runtime/backup/pieces.ts';
import type { BackupSince } from '../../runtime/backup/format.ts';
import { IDENTITY_KEY, savedIdentity } from '../../core/cluster/identity.ts';
import { Building } from '../../runtime/backup/restore.ts';
import { type Backup, SimulatedDisk } from './disk.ts';
import { failure } from '../kit/failure.ts';
import { cheapHash } from '../kit/random.ts';

/**
 * `earlier` is a previous backup of the same node, or null. `hasLostRecords` says that some disk has bit rot. A disk that
 * cannot be backed up for that reason is returned unchanged.
 */
export function rebuilt(saved: Backup, earlier: Backup | null, hasLostRecords: boolean): Backup {
  const disk = new SimulatedDisk(saved);
  const identity = savedIdentity(disk);
  if (identity === null) return saved;
  const before = earlier === null ? null : new SimulatedDisk(earlier);
  const copy = attempt(disk, before, hasLostRecords) ?? attempt(disk, null, hasLostRecords);
  if (copy === null) return saved;
  copy.put(IDENTITY_KEY, saved.get(IDENTITY_KEY) as Uint8Array);
  return new Map(copy.range('', '\u0100'));
}

/** Returns null if the backup code reports that a disk is corrupt, or that `disk` does not continue `earlier`. */
function attempt(disk: OrderedStore, earlier: OrderedStore | null, hasLostRecords: boolean): MemoryStore | null {
  const copy = new MemoryStore();
  const building = new Building(copy, cheapHash);
  try {
    let since: BackupSince | null = null;
    for (const each of earlier === null ? [disk] : [earlier, disk]) {
      for (const piece of piecesOf(each, since, cheapHash)) {
        if (piece !== null) building.take('backup', piece);
        if (piece?.type === 'header') since = { ...piece.header, clock: piece.header.clock.clone() };
      }
    }
    building.finish(building.node);
    return copy;
  } catch (error) {
    const { code } = error as HearsayError;
    if (code === 'BackupAhead' || code === 'StorageMissing') return null;
    if (hasLostRecords && (code === 'RecordDamaged' || code === 'BackupBroken')) return null;
    return failure('BackupFailed', `A backup or restore failed: ${String(error)}`);
  }
}
