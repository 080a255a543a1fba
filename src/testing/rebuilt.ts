/**
 * A saved disk, put together anew from what a full backup and an incremental one say of it: what the simulator restores, so that
 * all its oracle and invariants know of stores is asked of backups as well. A cold copy of the disk it is otherwise: the
 * same node, which does not know that it was restored.
 */
import { MemoryStore } from '../../crdts/memory.ts';
import type { OrderedStore } from '../../crdts/store.ts';
import type { HearsayError } from '../../crdts/error.ts';
import { piecesOf } from '../backup/backup.ts';
import type { BackupSince } from '../backup/format.ts';
import { IDENTITY_KEY, savedIdentity } from '../cluster/identity.ts';
import { Building } from '../backup/restore.ts';
import { type Backup, SimulatedDisk } from './disk.ts';
import { failure } from './failure.ts';
import { cheapHash } from './random.ts';

/**
 * `earlier`: a backup of the same node that was taken before; null: none was. `hasRotted`: some disk has; one that cannot be
 * backed up for that reason is given back as it is.
 */
export function rebuilt(saved: Backup, earlier: Backup | null, hasRotted: boolean): Backup {
  const disk = new SimulatedDisk(saved);
  const identity = savedIdentity(disk);
  if (identity === null) return saved;
  const before = earlier === null ? null : new SimulatedDisk(earlier);
  const copy = attempt(disk, before, hasRotted) ?? attempt(disk, null, hasRotted);
  if (copy === null) return saved;
  copy.put(IDENTITY_KEY, saved.get(IDENTITY_KEY) as Uint8Array);
  return new Map(copy.range('', '\u0100'));
}

/** null: one of the two is damaged, or the later is no continuation of the earlier, and a backup says so. */
function attempt(disk: OrderedStore, earlier: OrderedStore | null, hasRotted: boolean): MemoryStore | null {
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
    if (hasRotted && (code === 'RecordDamaged' || code === 'BackupBroken')) return null;
    return failure('BackupFailed', `a backup cannot be made or restored: ${String(error)}`);
  }
}
