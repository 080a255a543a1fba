/**
 * Builds one store from the chains of several members. The newest chain becomes the store. Each other one is restored beside
 * it, merged (merge.ts) and removed, so the disk needs room for the result and for one member's data.
 *
 * A *chain* is a full backup and the incremental ones after it. cluster-plan.ts lists the chains to use.
 */
import { Engine } from '../../../crdts/engine/engine.ts';
import { MemoryStore } from '../../../crdts/ordered/memory.ts';
import type { OrderedStore } from '../../../crdts/ordered/store.ts';
import { Bootstraps } from '../../core/agreement/bootstraps.ts';
import { View } from '../../core/agreement/view.ts';
import { savedIdentity, saveIdentity } from '../../core/cluster/identity.ts';
import { WritersOfSpaces } from '../../core/replica/recovery/devices.ts';
import { LISTED_STOCKS } from '../../core/replica/stock/stock-index.ts';
import { endOf } from '../../core/spaces/keys.ts';
import { StoredSpaces } from '../../core/spaces/stored.ts';
import type { Storage } from '../../platform/storage/contract.ts';
import { removePath } from '../../platform/storage/held-files.ts';
import { openLmdb } from '../../platform/storage/lmdb/lmdb.ts';
import { sha256 } from '../../platform/system/hash.ts';
import { readView } from '../agreement/saved-view.ts';
import { VIEW_END, VIEW_KEY } from '../agreement/view-keys.ts';
import { nextTurn } from '../node/turns.ts';
import { unpackView } from './agreement-view.ts';
import type { ClusterRestorePlan, PlannedChain } from './cluster-plan.ts';
import type { BackupHeader } from './format.ts';
import { merge } from './merge.ts';
import { headerIn } from './reading.ts';
import { buildStore } from './restore.ts';

/** A merge commits after this many bytes, and lets the event loop run after this many steps. */
const COMMIT_BYTES = 128 * 1024;
const TURN_STEPS = 500;

export interface BuildOptions {
  /** The cluster id of the result. */
  readonly cluster: string | null;
  /** Called with the bytes of the chains that have been read. */
  readonly onProgress: (step: 'restoring' | 'merging', bytes: number) => void;
  readonly signal: AbortSignal | undefined;
}

export interface BuiltCluster {
  readonly spaceCount: number;
  readonly spacesWithStocks: readonly string[];
}

/** Leaves a closed store in `dir`, and uses a directory beside it. Throws like `restore`. */
export async function buildCluster(
  dir: string,
  { chains }: ClusterRestorePlan,
  { cluster, onProgress, signal }: BuildOptions,
): Promise<BuiltCluster> {
  let doneBytes = 0;
  const restoreTo = (to: string, { files }: PlannedChain): Promise<unknown> =>
    buildStore(to, { files, signal, onProgress: ({ bytes }) => onProgress('restoring', doneBytes + bytes) });
  const lastHeaderOf = ({ files }: PlannedChain): Promise<BackupHeader> => headerIn(files.at(-1) as string);
  const [newest, ...others] = chains as [PlannedChain, ...PlannedChain[]];
  await restoreTo(dir, newest);
  doneBytes += newest.bytes;
  const clock = (await lastHeaderOf(newest)).clock.clone();
  const storage = await openLmdb({ dir });
  try {
    for (const chain of others) {
      const header = await lastHeaderOf(chain);
      keepNewerView(storage, header);
      if (header.spaces !== undefined || !clock.contains(header.clock)) {
        await restoreTo(`${dir}-other`, chain);
        onProgress('merging', doneBytes + chain.bytes);
        await mergeFrom(`${dir}-other`, storage, signal);
        clock.addAll(header.clock);
      }
      doneBytes += chain.bytes;
    }
    const identity = savedIdentity(storage);
    if (identity !== null) saveIdentity(storage, { ...identity, cluster }, true);
    const built = await surveySpaces(storage, signal);
    await storage.commit();
    return built;
  } finally {
    await storage.close();
  }
}

async function mergeFrom(otherDir: string, storage: Storage, signal: AbortSignal | undefined): Promise<void> {
  const other = await openLmdb({ dir: otherDir });
  try {
    let stepCount = 0;
    for (const _ of merge(storage, other, sha256)) {
      if (storage.pendingBytes >= COMMIT_BYTES) await storage.commit();
      if (++stepCount % TURN_STEPS === 0) await nextTurn();
      signal?.throwIfAborted();
    }
    await storage.commit();
  } finally {
    await other.close();
  }
  await removePath(otherDir);
}

/** Views of the agreement table are not merged. Each is the table at one revision. */
function keepNewerView(store: OrderedStore, { agreement = '' }: BackupHeader): void {
  const other = new MemoryStore();
  unpackView(agreement, other);
  if (revisionIn(other) <= revisionIn(store)) return;
  for (const [key] of [...store.range(VIEW_KEY, VIEW_END)]) store.delete(key);
  unpackView(agreement, store);
}

function revisionIn(store: OrderedStore): number {
  const view = readView(store);
  return view === null ? -1 : new View({ head: view.head, rows: [] }, new Bootstraps()).revision;
}

/** Also notes the devices that have written to the spaces, for the recovery window to await. */
async function surveySpaces(store: OrderedStore, signal: AbortSignal | undefined): Promise<BuiltCluster> {
  const spaces = new StoredSpaces(store, sha256);
  const rows = [...spaces.rows.all()].filter(({ isDeleted }) => !isDeleted);
  const spacesWithStocks: string[] = [];
  const writers = new WritersOfSpaces();
  for (const [i, { name, copy }] of rows.entries()) {
    const [stock] = spaces.copy(copy).range(LISTED_STOCKS, endOf(LISTED_STOCKS), { limit: 1 });
    if (stock !== undefined) spacesWithStocks.push(name);
    writers.add(new Engine(spaces.copy(copy)));
    if (i % TURN_STEPS === 0) await nextTurn();
    signal?.throwIfAborted();
  }
  writers.saveTo(store);
  return { spaceCount: rows.length, spacesWithStocks };
}
