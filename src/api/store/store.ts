/**
 * The store that `open` returns. It is the default space (space/space-api.ts), and adds what concerns the whole node: its
 * other spaces, its connections, membership and tokens. A backend carries out the calls: local-store.ts in this process, or
 * src/browser/store/tab-store.ts in whichever tab leads.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { ListedToken } from '../../core/cluster/tokens.ts';
import type { Invitation } from '../../platform/auth/invitation.ts';
import type { IssueOptions } from '../../platform/auth/issuer.ts';
import type { BackupsOperator } from '../../runtime/backup/history/contract.ts';
import type { AgreementOperator } from '../../runtime/coordination/operator.ts';
import type { FeedsOperator, OpenFeed } from '../../runtime/feed/contract.ts';
import type { OpenSpaceOptions, SpacesOperator } from '../../runtime/spaces/operator.ts';
import type { Device } from '../types/device.ts';
import type { RecoveryOperator } from '../types/recovery.ts';
import type { DestroyOptions } from './destroying.ts';
import type { AgreementFeature, Feature, SpaceFeatures } from './features/feature.ts';
import type { Served } from './platform.ts';
import type { SpaceBackend } from './space/backend.ts';
import type { SyncedOptions } from './space/calls.ts';
import { type Space, SpaceApi } from './space/space-api.ts';

export interface TokenOptions {
  /** A display name of at most 64 characters. */
  readonly name: string;
  /** `write` includes `read`. `admin` allows every operation of the HTTP API and must cover all keys. */
  readonly mode: 'read' | 'write' | 'admin';
  /** The key prefixes that the token covers, 1–100 of them. Default: all keys. */
  readonly prefixes?: readonly string[] | undefined;
  /** The expiry time in milliseconds since the epoch. Default: null, which never expires. */
  readonly expiresMs?: number | null | undefined;
  /** Whether lists show the leaf that uses the token under `name`, as they do after an invitation. Default: false. */
  readonly namesDevice?: boolean | undefined;
}

export interface SpacesFeature extends Feature {
  readonly open: (name: string, options?: OpenSpaceOptions) => Promise<Space>;
  readonly operator: SpacesOperator;
  readonly device: Device;
}

export interface FeedsFeature extends Feature {
  readonly open: OpenFeed;
  readonly operator: FeedsOperator;
}

export interface StoreFeatures extends SpaceFeatures {
  /** Members only. */
  readonly feeds?: FeedsFeature;
  /** Only with the option `backups`. */
  readonly backups?: (Feature & { readonly operator: BackupsOperator }) | undefined;
  /** Members only. */
  readonly recovery?: Feature & { readonly operator: RecoveryOperator };
  readonly agreement: AgreementFeature;
  readonly spaces: SpacesFeature;
}

export interface Removal {
  readonly isForced?: boolean;
  /** Internal, for take-over.ts: this member takes the node's place. See `MemberEntry.replacedBy`. */
  readonly isReplaced?: boolean;
}

/** The methods have the contracts of those of `Store`. */
export interface StoreBackend {
  /** The default space. Closing it closes the store. */
  readonly space: SpaceBackend;
  readonly features: StoreFeatures;
  /** Null if the store is not listening. */
  readonly served: Served | null;
  hold(prefixes: readonly string[]): Promise<void>;
  join(url: string): void;
  setPaused(isPaused: boolean): Promise<void>;
  renewToken(): Promise<void>;
  leave(options: SyncedOptions): Promise<void>;
  remove(node: string, options: Removal): Promise<void>;
  createToken(options: TokenOptions): Promise<string>;
  issueToken(options: IssueOptions): Promise<string>;
  revokeUser(user: string): Promise<void>;
  createInvitation(): Invitation;
  tokens(): ListedToken[];
  revokeToken(id: string): Promise<void>;
  metrics(): Promise<string>;
  destroy(options: DestroyOptions): Promise<void>;
}

/**
 * A replicated key-value store. Reads are synchronous and use the local replica. A write is applied locally at once and
 * returns a `Write`, which you can await until it is durable.
 */
export class Store extends SpaceApi {
  readonly #backend: StoreBackend;

  /**
   * Opens a space, a named key space with its own clock. Its first write creates it. A leaf never waits for the network.
   * A member that lacks the space first fetches it from the holders. It waits up to `timeoutMs` for that (default: until
   * nothing has arrived for 5 s), and as long for room among its loaded spaces. If no holder sends the space, it opens for
   * writes, and reads throw `SpaceUnavailable` until one does. Throws `InvalidSpace`, `Overloaded`, on a member `SpacesOff`
   * and `SpaceDeleted`, and on a leaf `TooManySpaces` and the errors of a storage. See docs/apps/SPACES.md.
   */
  readonly space: (name: string, options?: OpenSpaceOptions) => Promise<Space>;

  /** Internal: use `open`. */
  constructor(backend: StoreBackend) {
    super(backend.space);
    this.#backend = backend;
    this.space = backend.features.spaces.open;
  }

  /** Members only: enables, lists, watches and deletes spaces, and reports where they are. */
  get spaces(): SpacesOperator {
    return this.#backend.features.spaces.operator;
  }

  /** Leaves only: lists and drops the spaces on this device, and waits until all of them are saved. */
  get device(): Device {
    return this.#backend.features.spaces.device;
  }

  /** Members only: turns agreement on, changes its voters, recovers it and reports its state. */
  get agreement(): AgreementOperator {
    return this.#backend.features.agreement.operator;
  }

  /**
   * Members only: opens a named, durable feed of the changes in many spaces. Iterate over its batches, and acknowledge each.
   * See docs/backend/FEED.md.
   */
  get feed(): OpenFeed {
    return feedsOf(this.#backend).open;
  }

  /** Members only: lists the feeds with their lag, and deletes them. */
  get feeds(): FeedsOperator {
    return feedsOf(this.#backend).operator;
  }

  /** Lists the backups that this member takes by itself, and takes one at once. Throws `BackupsOff` without the option. */
  get backups(): BackupsOperator {
    const { backups } = this.#backend.features;
    if (backups !== undefined) return backups.operator;
    throw new HearsayError('BackupsOff', 'Open a member with the option backups.');
  }

  /**
   * Members only: opens and closes the recovery window, in which devices return what a restored cluster lacks.
   * `status().recovery` has the progress. See docs/lan/RECOVERY.md.
   */
  get recovery(): RecoveryOperator {
    const { recovery } = this.#backend.features;
    if (recovery !== undefined) return recovery.operator;
    throw new HearsayError('NotPermitted', 'Only a running member has a recovery window.');
  }

  // ---------------------------------------------------------------- connections

  /**
   * Connects to the node at `url` (`http://host:port` or `ws://host:port`) and reconnects as needed. Throws
   * `InvalidUrl`.
   */
  join(url: string): void {
    this.#backend.join(url);
  }

  /**
   * Leaves only: closes all connections and opens none until `resumeSync`, as on a metered line. That holds for all tabs, spaces
   * and files, and after a restart. The store then works as when it is offline, and `status().peers.isPaused` is set.
   * Resolves when the setting is durable. Throws `NotPermitted` on a member, or `StorageClosed`.
   */
  pauseSync(): Promise<void> {
    return this.#backend.setPaused(true);
  }

  /** Ends `pauseSync`, and dials at once. It does not wait for a connection. Throws like `pauseSync`. */
  resumeSync(): Promise<void> {
    return this.#backend.setPaused(false);
  }

  /**
   * Leaves only: replaces the key prefixes that this leaf holds (at most 100). Resolves when the change is durable.
   *
   * Data under a new prefix arrives with the next sync; `synced()` waits for it. Data under a dropped prefix stays
   * until a member has all local writes to it. It is then evicted, and its watches send a listing. Throws
   * `InvalidOption`, `NotPermitted` if the token does not cover a prefix, `TooManyPrefixes`, `StorageClosed`.
   *
   *     await store.hold(['list:home', 'list:work']);
   */
  hold(prefixes: readonly string[]): Promise<void> {
    return this.#backend.hold(prefixes);
  }

  /** The port that the store listens on, or null if it is not listening. */
  get port(): number | null {
    return this.#backend.served?.port ?? null;
  }

  /** The port on which the store serves the web console at `/ui/`, or undefined if it serves none. */
  get consolePort(): number | undefined {
    return this.#backend.served?.consolePort;
  }

  /** The port for Redis clients, or undefined without the option `listen.redis`. */
  get redisPort(): number | undefined {
    return this.#backend.served?.redisPort;
  }

  /**
   * Stops listening, and gives the HTTP requests in progress two seconds to finish while the store still works. Call it
   * before `close`, which would end a server function between two of its steps. It cannot be undone. Idempotent.
   */
  async drain(): Promise<void> {
    await this.#backend.served?.close();
  }

  /** The listening address as `http://host:port`, for other nodes to join. Null if the store is not listening. */
  get address(): string | null {
    if (this.#backend.served === null) return null;
    const { host, port } = this.#backend.served;
    return `http://${host.includes(':') ? `[${host}]` : host}:${port}`;
  }

  /**
   * Returns the metrics listed in docs/reference/METRICS.md, in Prometheus text format 0.0.4. Throws
   * `DependencyMissing` if the package prom-client is not installed.
   */
  metrics(): Promise<string> {
    return this.#backend.metrics();
  }

  // ---------------------------------------------------------------- membership

  /**
   * Leaves the cluster and closes the store. Opening the store again rejoins the cluster.
   *
   * A voter first hands over its vote. The node then refuses new writes, hands over its spaces, waits until every
   * connected member has all its data and at least one of them is staying, and records its departure in the membership
   * table. Throws `LeaveFailed` after `timeoutMs`, or without one when nothing moves for 30 s. The node then remains a
   * member and accepts writes again.
   */
  leave(options: SyncedOptions = {}): Promise<void> {
    return this.#backend.leave(options);
  }

  /**
   * Permanently removes the node with this id from the cluster. The node stops counting as a member and is refused
   * until it returns under a new id (option `rejoin`). Data that only that node had is lost. Set `isForced` to remove a
   * node that is connected, or that is the last reachable holder of some spaces.
   *
   * Resolves when the removal is durable locally. Throws `MemberUnknown`, `MemberAlive`, `RemoveSelf`, `StorageClosed`,
   * `SpacesRefused` for such a holder, or `AgreementRefused` for a voter that the other voters can still replace.
   */
  remove(node: string, options: { readonly isForced?: boolean } = {}): Promise<void> {
    return this.#backend.remove(node, options);
  }

  // ---------------------------------------------------------------- tokens and signing in

  /**
   * Creates an access token. Leaves and HTTP API clients use tokens instead of the cluster key. The token is returned
   * only this once; `tokens()` lists it without its secret. Throws `KeyMissing` if the store has no cluster key,
   * `InvalidToken`, `TooManyTokens`, `StorageClosed`.
   */
  createToken(options: TokenOptions): Promise<string> {
    return this.#backend.createToken(options);
  }

  /**
   * Issues a token to a user. Nothing is stored, and `tokens()` does not list it. Throws `KeyMissing`, `InvalidToken`,
   * `StorageClosed`.
   */
  issueToken(options: IssueOptions): Promise<string> {
    return this.#backend.issueToken(options);
  }

  /**
   * Revokes all tokens that were issued to the user so far. This node refuses them immediately; other members do so
   * once the revocation reaches them. Resolves after two seconds, and tokens issued from then on work. Throws
   * `KeyMissing`, `InvalidToken`, `StorageClosed`.
   */
  revokeUser(user: string): Promise<void> {
    return this.#backend.revokeUser(user);
  }

  /**
   * Creates an invitation to the web app that this node serves (`listen.serve`). A page opened with `#invite=<code>` in
   * its URL exchanges the code for a write token. The code works once, at any member that serves an app, for a day.
   * Throws `AppMissing` if the store serves no app or has no cluster key.
   */
  createInvitation(): Invitation {
    return this.#backend.createInvitation();
  }

  /** Lists the tokens that were created, oldest first, without their secrets. */
  tokens(): ListedToken[] {
    return this.#backend.tokens();
  }

  /**
   * Revokes a token by id. This node refuses leaves that use the token immediately; other members do so once the
   * revocation reaches them. Throws `InvalidToken`, `StorageClosed`, or `NotPermitted` on a leaf.
   */
  revokeToken(id: string): Promise<void> {
    return this.#backend.revokeToken(id);
  }

  /**
   * Calls the token function again at once. Call it after the user has signed in, or when the user's rights have
   * changed. It does not wait for the token; `status().signIn` shows the result. Does nothing without a token function.
   * Throws `StorageClosed`.
   */
  renewToken(): Promise<void> {
    return this.#backend.renewToken();
  }

  /**
   * Leaves only: closes the store and removes it, with all its spaces, from the disk and from the memory of every tab. Use
   * it when the user signs out. Afterwards, handles and live values read as empty. Members keep their copies.
   *
   * Throws `WritesUnsent`, and changes nothing, while a write or a file is on no member, unless `isForced` is set. That
   * includes refused and withheld ones until they are dismissed. While online, it first returns the device's shares of stocks,
   * and waits up to 3 s for the upload. Offline, a share counts as an unsent write. Also
   * throws `InvalidOption` for a member or a `Storage` of your own, `StorageClosed` after `close`, and `StorageFailed`;
   * after that error, call it again.
   */
  destroy(options: DestroyOptions = {}): Promise<void> {
    return this.#backend.destroy(options);
  }
}

function feedsOf({ features }: StoreBackend): FeedsFeature {
  if (features.feeds !== undefined) return features.feeds;
  throw new HearsayError('NotPermitted', 'A leaf has no feeds. Use a member or hearsay/client.');
}
