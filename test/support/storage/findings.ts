/** Verifies a storage that no store has open. */
import { Engine } from '../../../crdts/engine/engine.ts';
import type { OrderedStore } from '../../../crdts/ordered/store.ts';
import { type Finding, verify } from '../../../src/core/inspect/verify.ts';
import { openLmdb } from '../../../src/platform/storage/lmdb/lmdb.ts';
import { sha256 } from '../../../src/platform/system/hash.ts';

/** The findings of `verify` for a store. */
export function findingsIn(store: OrderedStore): readonly Finding[] {
  const verifying = verify(store, new Engine(store), sha256);
  for (;;) {
    const { done, value } = verifying.next();
    if (done) return value.findings;
  }
}

/** Like `findingsIn`, for a directory that is not open. */
export async function findingsInDir(dir: string): Promise<readonly Finding[]> {
  const storage = await openLmdb({ dir, readOnly: true });
  const findings = findingsIn(storage);
  await storage.close();
  return findings;
}
