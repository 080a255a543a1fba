/**
 * Opens a store, and may kill itself with SIGKILL on the way. If it survives, it writes the key `later` and closes the store.
 *
 *     node migration-child.mjs DIR N          before the Nth callback of the file system, of LMDB or of a timer
 *     node migration-child.mjs DIR renamed    before the first callback after the data file has been replaced
 *     node migration-child.mjs DIR            never
 */
import { createHook } from 'node:async_hooks';
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { openLmdb } from '../../../src/platform/storage/lmdb/lmdb.ts';

const [dir = '', moment] = process.argv.slice(2);
const inodeNow = (): number => statSync(join(dir, 'data.mdb')).ino;
const inode = inodeNow();
const promises = new Set<number>();
let count = 0;
const hook = createHook({
  init: (id, type) => void (type === 'PROMISE' && promises.add(id)),
  before: (id) => {
    if (promises.has(id)) return;
    if (moment === 'renamed' ? inodeNow() !== inode : ++count === Number(moment)) process.kill(process.pid, 'SIGKILL');
  },
});

// The count starts with the migration, after lmdb is loaded.
const storage = await openLmdb({ dir, logger: { info: () => void hook.enable() } });
hook.disable();
storage.put('later', Uint8Array.of(1));
await storage.commit();
await storage.close();
