/**
 * A store that is looked into where it lies: `openReadOnly({ dir })`, whether or not a node has the directory open.
 *
 * All of it is read from one snapshot, so that every answer is of one and the same instant, and what a running node
 * writes meanwhile does not show. Nothing is written into the directory (but for `lock.mdb`, where LMDB notes its readers), no
 * actor is taken, nobody is dialled. Around the snapshot is the same replica as in a node, which nobody ever lets write: so
 * members, clocks and records are understood by the same code.
 *
 * While it is open, a node that writes the directory cannot use again the room of what it replaces: look, and close it.
 */
import { randomBytes } from 'node:crypto';
import type { Engine } from '../../crdts/engine.ts';
import { HearsayError } from '../../crdts/error.ts';
import { Handles, type Host } from '../../crdts/handles.ts';
import type { Lists } from '../../crdts/list-counts.ts';
import type { Path } from '../../crdts/path.ts';
import type { Entry } from '../../crdts/record.ts';
import { type BackupOptions, backupOf } from '../backup/backup.ts';
import { checkHandleOptions } from '../node/checks.ts';
import type { ListedToken } from '../cluster/tokens.ts';
import { type ExportedItem, exportedItems } from '../backup/export.ts';
import { legible, named } from '../backup/legible.ts';
import { createApi, responseOf } from '../http/api.ts';
import { decodeSince } from '../backup/format.ts';
import type { Snapshot, Storage } from '../storage/contract.ts';
import { openLmdb } from '../storage/lmdb/lmdb.ts';
import { Inspector } from './inspector.ts';
import { sha256 } from '../system/hash.ts';
import { now } from '../node/node.ts';
import type { Fetch } from '../client/http.ts';
import type { PeersStatus } from '../node/network.ts';
import { savedIdentity } from '../cluster/identity.ts';
import { memberParts } from '../replica/member-parts.ts';
import type { RemovalNotes } from '../replica/removal-notes.ts';
import { Replica } from '../replica/replica.ts';
import type { ExportOptions, StoreStatus } from './store.ts';

export interface OpenReadOnlyOptions {
  /** The directory of a store. */
  readonly dir: string;
}

/**
 * Opens what is durable in `dir` at this moment, to be read. Throws `StorageMissing` where there is no store, `FormatForeign`,
 * `FormatTooNew`, `StorageTorn`, `StorageUnavailable`, `StorageFailed`. After a throw nothing is held.
 */
export async function openReadOnly({ dir }: OpenReadOnlyOptions): Promise<ReadOnlyStore> {
  const storage = legible(await openLmdb({ dir, readOnly: true }));
  try {
    return new ReadOnlyStore(dir, storage);
  } catch (error) {
    await storage.close();
    throw error;
  }
}

/** It has no links, and looks for none. */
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

/** Reads as a `Store` does. What writes, or would have to ask a peer, throws `StorageReadOnly`. */
export class ReadOnlyStore extends Handles<never> {
  readonly #dir: string;
  readonly #storage: Storage;
  readonly #snapshot: Snapshot;
  readonly #replica: Replica;
  readonly #inspector: Inspector;
  readonly #api = createApi(this);

  /** Not for users: see `openReadOnly`. Takes over `storage`, but not when it throws. */
  constructor(dir: string, storage: Storage) {
    const snapshot = named(storage.snapshot());
    const replica = replicaOver(dir, snapshot);
    super(new ReadingHost(dir, replica));
    this.#dir = dir;
    this.#storage = storage;
    this.#snapshot = snapshot;
    this.#replica = replica;
    this.#inspector = new Inspector({
      subject: () => ({ ...replica.subject(now()), told: null }),
      batchClosed: async (read) => read(),
      snapshot: async () => storage.snapshot(),
      repair: () => {
        throw refusal(dir);
      },
      isDoubtful: () => false,
      synced: async () => {},
    });
  }

  /** How it stood: as `Store.status`, with the state `read-only`. What only a running node knows is empty. */
  status(): StoreStatus {
    const { identity } = this.#replica;
    const status = this.#replica.status(now());
    return {
      ...status,
      name: identity.self.name,
      state: 'read-only',
      sync: null,
      failure: null,
      storage: { kind: this.#storage.kind, dir: this.#dir, pendingBytes: 0 },
      listening: null,
      peers: NO_PEERS,
      isReady: false,
      refused: {},
    };
  }

  /** Tokens that were made, the oldest first, without their secrets. */
  tokens(): ListedToken[] {
    return this.#replica.tokens();
  }

  /** As `Store.inspect`. What peers have is known to a running node alone: there it is null. */
  inspect(): Inspector {
    return this.#inspector;
  }

  /** A backup of what is read here, as `Store.backup`. */
  async *backup({ since, signal }: BackupOptions = {}): AsyncGenerator<Uint8Array, void> {
    const earlier = since === undefined ? null : decodeSince(since);
    yield* backupOf(this.#snapshot, earlier, signal);
  }

  /** What is read here, as `Store.export`. */
  async *export({ prefix = '', signal }: ExportOptions = {}): AsyncGenerator<ExportedItem, void> {
    yield* exportedItems(this.#snapshot, prefix, signal);
  }

  /** As the HTTP API answers (docs/reference/HTTP.md), in this process: for `hearsay/client`, whose option `fetch` it is. */
  readonly fetch: Fetch = async (url, { method, headers, body, signal }) => {
    const { pathname, search } = new URL(url);
    const json: unknown = body === undefined ? undefined : JSON.parse(body);
    return responseOf(await this.#api.ask({ method, url: pathname + search, headers, body: json, signal }));
  };

  // What the HTTP API asks of a store beyond that, so that it answers for a directory as well.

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

  #refusal(): HearsayError {
    return refusal(this.#dir);
  }

  /** Gives the directory back. Idempotent; reads throw `StorageClosed` afterwards. */
  async close(): Promise<void> {
    this.#snapshot.close();
    await this.#storage.close();
  }

  /** For `await using`: as `close`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

function replicaOver(dir: string, snapshot: Snapshot): Replica {
  const saved = savedIdentity(snapshot);
  // A node was killed in the moment in which it made the directory.
  if (saved === null)
    throw new HearsayError('StorageMissing', `The store in ${dir} is empty: nobody has used it yet.`, { dir });
  return new Replica({
    store: snapshot,
    hash: sha256,
    memberParts,
    random: Math.random,
    randomBytes,
    now: now(),
    // Of one that has not said its own yet, such as one that was restored.
    name: dir,
    role: saved.role,
  });
}

function refusal(dir: string): HearsayError {
  const text = `${dir} was opened to be looked into: for writing, watching and asking other members, ask a node that runs on it`;
  return new HearsayError('StorageReadOnly', text, { dir });
}

/** Reads of the snapshot. */
class ReadingHost implements Host<never> {
  readonly #dir: string;
  readonly #engine: Engine;
  readonly #removed: RemovalNotes;
  readonly lists: Lists;

  constructor(dir: string, { engine, removals }: Replica) {
    this.#dir = dir;
    this.lists = engine.lists;
    this.#engine = engine;
    this.#removed = removals.notes;
  }

  entries(path: Path): readonly Entry[] {
    return this.#removed.seen(path, this.#engine.read(path).entries);
  }

  *scan(start: Path, end: Path, reverse = false): Generator<readonly [Path, readonly Entry[]]> {
    for (const [path, { entries }] of this.#engine.rows(start, end, reverse))
      yield [path, this.#removed.seen(path, entries)];
  }

  readonly check = checkHandleOptions;

  write(): never {
    throw refusal(this.#dir);
  }

  nowMs(): number {
    return Date.now();
  }
}
