/** Opening a store in a process of Node: on a disk, with a network. */
import { randomBytes } from 'node:crypto';
import { HearsayError } from '../../crdts/error.ts';
import { savedName } from '../cluster/identity.ts';
import { backupOf } from '../backup/backup.ts';
import { decodeSince } from '../backup/format.ts';
import { sha256 } from '../system/hash.ts';
import { prometheusExporter } from '../telemetry/prometheus.ts';
import { openSpans } from '../telemetry/spans.ts';
import type { Storage } from '../storage/contract.ts';
import { openLmdb } from '../storage/lmdb/lmdb.ts';
import { memoryStorage } from '../storage/memory.ts';
import { derive } from '../auth/key.ts';
import { createToken } from '../auth/issuer.ts';
import { checkOptions } from '../node/config.ts';
import type { Config, OpenOptions } from '../node/options.ts';
import { Peers } from '../node/peers.ts';
import { hex } from '../protocol/terms.ts';
import { memberParts } from '../replica/member-parts.ts';
import { Inspector } from './inspector.ts';
import { observe } from './observation.ts';
import { serve } from './serving.ts';
import { Store } from './store.ts';

/**
 * Opens the store in `options.dir`, and makes it when there is none; starts to dial, and to listen, when it was asked to.
 * Resolves when it can be read and written; peers may still be on their way.
 *
 * Throws `InvalidOption`, `NotPermitted` for interests that the token is not for; for the disk `StorageLocked`, `DirectoryNotWritable`, `StorageFull`, `StorageTorn`,
 * `FormatForeign`, `FormatTooNew`, `StorageUnavailable`, `StorageFailed`; for what the store is `ClusterMismatch`,
 * `RoleChanged`, `InterestsChanged`; for listening `PortInUse`, `PortForbidden`, `AddressUnavailable`. After a throw
 * nothing is held.
 */
export async function open(options: OpenOptions): Promise<Store> {
  const config = checkOptions(options);
  const { key, listen, dir } = config;
  const spans = await openSpans();
  const storage = await openStorage(config);
  let peers: Peers | undefined;
  return Store.begin({
    config: await withSavedName(config, storage),
    storage,
    hash: sha256,
    randomBytes,
    memberParts,
    founding: key === null ? undefined : hex(derive(key.sealPsk, 'hearsay cluster 1', 16)),
    spans,
    network: (parts) => (peers = new Peers(parts)),
    serve: (parts) => {
      if (listen === null) throw new Error('this store was not asked to listen');
      return serve(parts, { where: listen, config, accept: (connection) => peers?.accept(connection) });
    },
    inspector: (host) => new Inspector(host),
    backup: ({ since, signal }) => {
      const earlier = since === undefined ? null : decodeSince(since);
      return (snapshot) => backupOf(snapshot, earlier, signal);
    },
    createToken: (claims) => {
      if (key === null) {
        throw new HearsayError('KeyMissing', 'this store has no cluster key, and tokens are made with it');
      }
      return createToken(key, claims);
    },
    exporter: (look) => prometheusExporter(() => observe(look, dir)),
    warn: ({ message, code }) => process.emitWarning(message, { type: 'HearsayWarning', code }),
  });
}

/** Closes the storage if it cannot be read. */
async function withSavedName(config: Config, storage: Storage): Promise<Config> {
  if (config.isNameGiven === true) return config;
  try {
    return { ...config, name: savedName(storage) ?? config.name };
  } catch (error) {
    await storage.close();
    throw error;
  }
}

async function openStorage({ dir, storage, durability }: Config): Promise<Storage> {
  if (dir !== null) return openLmdb({ dir, durability });
  return storage === 'memory' || storage === null ? memoryStorage() : storage;
}
