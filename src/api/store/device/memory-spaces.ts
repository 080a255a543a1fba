/** The spaces of a leaf with `storage: 'memory'`. They last as long as the store. */
import type { Key } from '../../../../crdts/ordered/store.ts';
import type { Storage } from '../../../platform/storage/contract.ts';
import { memoryStorage } from '../../../platform/storage/memory.ts';
import type { SpaceStorages } from './leaf-spaces.ts';

type Rows = readonly (readonly [Key, Uint8Array])[];

export function memorySpaces(): SpaceStorages {
  /** Each returns the rows of a space, from its storage while that is open. */
  const spaces = new Map<string, () => Rows>();
  return {
    open: async (name) => {
      const storage: Storage = memoryStorage();
      for (const [key, value] of spaces.get(name)?.() ?? []) storage.put(key, value);
      await storage.commit();
      let kept: Rows | undefined;
      const rows = (): Rows => kept ?? [...storage.range('', '\u0100')];
      spaces.set(name, rows);
      const close = storage.close.bind(storage);
      storage.close = () => {
        kept = rows();
        return close();
      };
      return { storage };
    },
    erase: async (name) => void spaces.delete(name),
    sizeOf: async (name) =>
      (spaces.get(name)?.() ?? []).reduce((sum, [key, value]) => sum + key.length + value.length, 0),
  };
}
