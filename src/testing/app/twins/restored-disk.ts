/** Restores the bytes of one full backup to a simulated disk, with the code that `restore` runs for files. */
import { hex } from '../../../core/protocol/terms.ts';
import { sha256 } from '../../../platform/system/hash.ts';
import { readBackup } from '../../../runtime/backup/format.ts';
import { Building } from '../../../runtime/backup/restore.ts';
import { SpacesBuilding } from '../../../runtime/backup/spaces-restore.ts';
import { Disk } from '../disk.ts';
import type { Process } from '../scheduler.ts';

const NAME = 'the backup';

/** The store on the disk has a new node id. */
export async function restoredDisk(backup: readonly Uint8Array[], process: Process): Promise<Disk> {
  const disk = new Disk();
  const storage = disk.open(process);
  const building = new Building(storage, sha256);
  let spaces: SpacesBuilding | undefined;
  let isInSpaces = false;
  for await (const piece of readBackup(streamOf(backup), NAME)) {
    if (piece.type !== 'last') ((isInSpaces && spaces) || building).take(NAME, piece);
    if (piece.type === 'header' && building.spaces !== undefined) {
      spaces = new SpacesBuilding(storage, sha256);
      Array.from(spaces.begin(piece.header));
    }
    isInSpaces ||= piece.type === 'end';
  }
  building.finish(hex(process.random.bytes(16)));
  await storage.close();
  return disk;
}

async function* streamOf(chunks: readonly Uint8Array[]): AsyncGenerator<Uint8Array> {
  yield* chunks;
}
