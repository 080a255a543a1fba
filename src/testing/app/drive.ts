/** The simulated directory of a device with named spaces. It outlasts its users, who sign in and out. */
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Storage } from '../../platform/storage/contract.ts';
import type { Directories } from '../../api/store/open-in.ts';
import { COMMIT_MS, Disk } from './disk.ts';
import type { Process } from './scheduler.ts';

export class Drive {
  /** By the name of the space. Undefined stands for the store's own. */
  readonly disks = new Map<string | undefined, Disk>();

  open(name: string | undefined, process: Process): Storage {
    this.#checkClosed(name);
    const disk = this.disks.get(name) ?? new Disk();
    this.disks.set(name, disk);
    return disk.open(process);
  }

  /** Each call takes time, so that a crash or another call can fall into it. */
  directoriesOf(process: Process): Directories {
    const erase = async (names: readonly (string | undefined)[]): Promise<void> => {
      for (const name of names) this.#checkClosed(name);
      await process.sleep(COMMIT_MS);
      for (const name of names) this.disks.delete(name);
    };
    return {
      open: async () => this.open(undefined, process),
      erase: () => erase([...this.disks.keys()]),
      spaces: () => ({
        open: (name) => process.sleep(COMMIT_MS).then(() => ({ storage: this.open(name, process) })),
        erase: (name) => erase([name]),
        sizeOf: async (name) => this.disks.get(name)?.bytes ?? 0,
      }),
    };
  }

  /** A real directory is locked while its storage is open. */
  #checkClosed(name: string | undefined): void {
    if (this.disks.get(name)?.isOpen === true)
      throw new HearsayError('StorageLocked', `The storage of ${name ?? 'the default space'} is still open.`);
  }
}
