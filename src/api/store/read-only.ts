/**
 * `openReadOnly({ dir })`: a read-only view of a data directory, whether or not a node has it open.
 *
 * All reads use one snapshot, so they are consistent with each other and do not show later writes by a running node.
 * The view takes no actor, dials no peer and writes only to `lock.mdb`, where LMDB registers its readers. It wraps the
 * snapshot in an ordinary replica that never writes, so the same code interprets members, clocks and records.
 *
 * While the view is open, a node that writes to the directory cannot reuse freed space. Close it promptly.
 */
import { randomBytes } from 'node:crypto';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { Handles, type Host } from '../../../crdts/handles/handles.ts';
import type { Lists } from '../../../crdts/lists/list-counts.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import type { Entry } from '../../../crdts/records/record.ts';
import { ShownRecords } from '../../core/replica/data/shown-records.ts';
import { findMissingFiles } from '../../runtime/files/missing.ts';
import { type BackupOptions, backupOf } from '../../runtime/backup/backup.ts';
import type { AgreementOperator } from '../../runtime/coordination/operator.ts';
import { savedReportOf } from '../../runtime/agreement/saved-report.ts';
import { checkHandleOptions } from '../../platform/system/checks.ts';
import type { ListedToken } from '../../core/cluster/tokens.ts';
import { type ExportedItem, exportedItems } from '../../runtime/backup/export.ts';
import { contentItems } from '../../runtime/backup/file-items.ts';
import { storedFiles } from '../../runtime/files/stored-contents.ts';
import { legible, named } from '../../runtime/backup/legible.ts';
import { createApi, responseOf } from '../http/api.ts';
import { decodeSince } from '../../runtime/backup/format.ts';
import type { Snapshot, Storage } from '../../platform/storage/contract.ts';
import { openLmdb } from '../../platform/storage/lmdb/lmdb.ts';
import { refuseDestroyed } from '../../platform/storage/lmdb/space-directories.ts';
import { Inspector } from './space/inspector.ts';
import { ReadOnlyDevice } from './read-only-device.ts';
import { ReadOnlySpaces } from './read-only-spaces.ts';
import type { SpacesOperator } from '../../runtime/spaces/operator.ts';
import { refusingOperator } from './features/refusing.ts';
import { sha256 } from '../../platform/system/hash.ts';
import { now } from '../../runtime/node/node.ts';
import type { Fetch } from '../client/http.ts';
import type { PeersStatus } from '../../runtime/mesh/network.ts';
import { savedIdentity } from '../../core/cluster/identity.ts';
import { storedFreshnessOf } from '../../core/replica/members/freshness.ts';
import { roleInNode } from '../../core/replica/roles.ts';
import { Replica } from '../../core/replica/replica.ts';
import type { ExportOptions } from './space/calls.ts';
import { KnownSchema } from '../../core/schema/known-schema.ts';
import { setSchema } from '../types/api-schema.ts';
import type { StoreStatus } from '../types/status.ts';
import { rulesRecordIn } from '../../core/cluster/rules-record.ts';

export interface OpenReadOnlyOptions {
  /** The store's data directory. */
  readonly dir: string;
}

/**
 * Opens a read-only snapshot of the data that is durable in `dir`. Throws `StorageMissing` if there is no store,
 * `FormatForeign`, `FormatTooNew`, `StorageTorn`, `StorageUnavailable`, `StorageFailed`, and `FileUnreadable` if this
 * account may not read it. Releases all resources on failure.
 */
export async function openReadOnly({ dir }: OpenReadOnlyOptions): Promise<ReadOnlyStore> {
  refuseDestroyed(dir);
  const storage = legible(await openLmdb({ dir, readOnly: true }));
  try {
    return new ReadOnlyStore(dir, storage);
  } catch (error) {
    await storage.close();
    throw error;
  }
}

/** A read-only store has no links and does no discovery. */
const NO_PEERS: PeersStatus = {
  targets: [],
  dialling: 0,
  refusedTargets: 0,
  refusedAddresses: 0,
  refusedSightings: 0,
  refusedProofs: null,
  discovery: null,
  swarmConnections: null,
};

/** One space of a read-only store. */
interface InSpace {
  readonly name: string;
  readonly snapshot: Snapshot;
  /** The snapshot of the whole store. */
  readonly member: Snapshot;
}

/** Supports the same reads as `Store`. Any operation that writes or needs a peer throws `StorageReadOnly`. */
export class ReadOnlyStore extends Handles<never> {
  /** `status` reports the saved view of the agreement table. The other calls throw `StorageReadOnly`. */
  readonly agreement: AgreementOperator = refusingOperator(
    () => {
      throw this.#refusal();
    },
    () => savedReportOf(this.#snapshot, this.#replica.node),
  );
  readonly #dir: string;
  readonly #storage: Storage;
  readonly #snapshot: Snapshot;
  readonly #replica: Replica;
  readonly #inspector: Inspector;
  readonly #spaces: ReadOnlySpaces;
  /** Undefined unless this is a leaf with named spaces. */
  readonly #device: ReadOnlyDevice<ReadOnlyStore> | undefined;
  readonly #inSpace: InSpace | undefined;
  readonly #nowMs: () => number;
  readonly #api = createApi(this, { spaces: () => this.#spaces });

  /**
   * Internal: use `openReadOnly`. Takes ownership of `storage` unless it throws, or `inSpace` is given. Values expire by
   * the clock `nowMs`.
   */
  constructor(dir: string, storage: Storage, inSpace?: InSpace, nowMs = (): number => Date.now()) {
    const snapshot = inSpace?.snapshot ?? named(storage.snapshot());
    const replica = replicaOver(dir, snapshot);
    super(new ReadingHost(dir, replica, nowMs));
    this.#nowMs = nowMs;
    this.#dir = dir;
    this.#storage = storage;
    this.#snapshot = snapshot;
    this.#replica = replica;
    this.#inSpace = inSpace;
    setSchema(this, { known: new KnownSchema(replica.engine) });
    const isLeaf = replica.identity.self.role === 'leaf';
    const device = isLeaf ? new ReadOnlyDevice(dir, snapshot, (below) => openReadOnly({ dir: below })) : undefined;
    this.#device = device?.names.length === 0 ? undefined : device;
    this.#spaces = new ReadOnlySpaces({
      leafNames: this.#device?.names,
      dir,
      snapshot,
      open: (name) => this.space(name),
      refuse: () => {
        throw refusal(dir);
      },
    });
    this.#inspector = new Inspector({
      subject: () => ({ ...replica.subject(now()), nowMs: nowMs(), advertised: null }),
      batchClosed: async (read) => read(),
      snapshot: async () => inSpace?.snapshot ?? storage.snapshot(),
      repair: () => {
        throw refusal(dir);
      },
      isDoubtful: () => false,
      synced: async () => {},
      findMissingFiles,
    });
  }

  /** Like `Store.status`, with the state `read-only`. Fields that only a running node knows are empty. */
  status(): StoreStatus {
    const { identity } = this.#replica;
    const { freshness: _, ...status } = this.#replica.status(now());
    const freshness = this.#freshness();
    return {
      ...status,
      ...(freshness && { freshness }),
      ...(rulesRecordIn(this.#replica.engine) === true && { writeRules: 'on' }),
      name: identity.self.name,
      state: 'read-only',
      sync: null,
      failure: null,
      storage: { kind: this.#storage.kind, dir: this.#dir, pendingBytes: 0 },
      listening: null,
      peers: NO_PEERS,
      isReady: false,
      refused: {},
      ...(this.#device && { device: this.#device.status(this.#replica) }),
    };
  }

  /** What is stored about the other members concerns only the default space. */
  #freshness(): StoreStatus['freshness'] {
    const replica = this.#inSpace === undefined ? this.#replica : replicaOver(this.#dir, this.#inSpace.member);
    const { horizon } = replica;
    if (horizon === undefined) return undefined;
    // `peer` is null in a replica that has never run.
    const others = replica
      .status(now())
      .members.filter(({ isCurrent, isSelf }) => isCurrent && !isSelf)
      .map(({ node, name }) => ({
        node,
        name,
        peer: { link: null, eventsToReceive: null, ...horizon.reportOf(node), ...(this.#inSpace && { heardMs: null }) },
      }));
    return storedFreshnessOf(others, Date.now());
  }

  /** Lists the tokens that were created, oldest first, without their secrets. */
  tokens(): ListedToken[] {
    return this.#replica.admin.tokens();
  }

  /** Like `Store.inspect`. Fields about what peers have are null, because only a running node knows that. */
  inspect(): Inspector {
    return this.#inspector;
  }

  /** `list` lists only the spaces that this directory has copies of. */
  get spaces(): Pick<SpacesOperator, 'copies' | 'list'> {
    return this.#spaces;
  }

  /**
   * Returns a view of this directory's copy of a space, from the same snapshot. It needs no closing, and ends with this
   * store. A leaf's space has a snapshot of its own, taken at the first call. Throws `InvalidSpace`, `SpaceDeleted`, or `StorageMissing` if the directory has no copy.
   */
  async space(name: string): Promise<ReadOnlyStore> {
    if (this.#device !== undefined) return this.#device.space(name);
    const snapshot = this.#spaces.snapshotOf(name);
    return new ReadOnlyStore(this.#dir, this.#storage, { name, snapshot, member: this.#snapshot }, this.#nowMs);
  }

  /** Backs up the snapshot. See `Store.backup`. */
  async *backup({ since, signal }: BackupOptions = {}): AsyncGenerator<Uint8Array, void> {
    const earlier = since === undefined ? null : decodeSince(since);
    const facts = { unheard: this.#freshness()?.unheard };
    yield* backupOf(this.#inSpace?.member ?? this.#snapshot, earlier, signal, this.#inSpace?.name, facts);
  }

  /** Exports the snapshot. See `Store.export`. */
  async *export(options: ExportOptions = {}): AsyncGenerator<ExportedItem, void> {
    yield* exportedItems(this.#snapshot, options, contentItems, this.#nowMs());
  }

  /**
   * Answers HTTP API requests (docs/reference/HTTP.md) in this process. Pass it as the `fetch` option of
   * `hearsay/client`.
   */
  readonly fetch: Fetch = async (url, { method, headers, body, signal }) => {
    const { pathname, search } = new URL(url);
    const json: unknown = typeof body === 'string' ? JSON.parse(body) : undefined;
    return responseOf(await this.#api.ask({ method, url: pathname + search, headers, body: json, signal }));
  };

  // The HTTP API requires these methods of every store.

  with(): never {
    throw this.#refusal();
  }

  async refresh(): Promise<never> {
    throw this.#refusal();
  }

  async session(): Promise<never> {
    throw this.#refusal();
  }

  copies(): never {
    throw this.#refusal();
  }

  async reclaimStock(): Promise<never> {
    throw this.#refusal();
  }

  async remove(): Promise<never> {
    throw this.#refusal();
  }

  async createToken(): Promise<never> {
    throw this.#refusal();
  }

  async import(): Promise<never> {
    throw this.#refusal();
  }

  async revokeToken(): Promise<never> {
    throw this.#refusal();
  }

  watch(): never {
    throw this.#refusal();
  }

  agreed(): never {
    throw this.#refusal();
  }

  lock(): never {
    throw this.#refusal();
  }

  lease(): never {
    throw this.#refusal();
  }

  queue(): never {
    throw this.#refusal();
  }

  #refusal(): HearsayError {
    return refusal(this.#dir);
  }

  /** Releases the directory. Later reads throw `StorageClosed`. Idempotent. */
  async close(): Promise<void> {
    if (this.#inSpace !== undefined) return;
    this.#snapshot.close();
    await this.#device?.close();
    await this.#storage.close();
  }

  /** Calls `close`. Supports `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

function replicaOver(dir: string, snapshot: Snapshot): Replica {
  const saved = savedIdentity(snapshot);
  // The node was killed while it was creating the store.
  if (saved === null)
    throw new HearsayError('StorageMissing', `The store in ${dir} is empty. It has not been used yet.`, { dir });
  return new Replica({
    store: snapshot,
    hash: sha256,
    makeRole: roleInNode,
    random: Math.random,
    randomBytes,
    now: now(),
    // A fallback for a store that has not recorded its name yet, such as a restored one.
    name: dir,
    role: saved.role,
  });
}

function refusal(dir: string): HearsayError {
  const text = `${dir} is open read-only. To write, watch or query other members, use a node that runs on this directory.`;
  return new HearsayError('StorageReadOnly', text, { dir });
}

/** Serves reads from the snapshot. */
class ReadingHost implements Host<never> {
  readonly #dir: string;
  readonly #shown: ShownRecords;
  readonly lists: Lists;
  readonly nowMs: () => number;

  constructor(dir: string, { engine, removals }: Replica, nowMs: () => number) {
    this.nowMs = nowMs;
    this.#dir = dir;
    this.lists = engine.lists;
    this.#shown = new ShownRecords(engine, removals.notes, nowMs);
  }

  entries(path: Path): readonly Entry[] {
    return this.#shown.entries(path);
  }

  scan(start: Path, end: Path, reverse = false): Generator<readonly [Path, readonly Entry[]]> {
    return this.#shown.scan(start, end, reverse);
  }

  readonly check = checkHandleOptions;

  /** For the HTTP API. */
  readonly storedFiles = storedFiles(this, () => this.nowMs());

  write(): never {
    throw refusal(this.#dir);
  }
}
