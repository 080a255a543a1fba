/**
 * One named space on a leaf: a `LocalSpace` on its own storage, which follows a store's token and syncs through the network
 * that the store gives it. Both `store.space()` and `open({ space })` run on it, so they share one stored format.
 *
 * A space that the user may no longer read gets a grant without prefixes. Its replica then evicts all data and withholds the
 * user's unsent writes, as the default space does for a lost prefix. The same happens to a deleted space, except with
 * `open({ space })`: that store keeps its data for an export.
 *
 * Its *tally* counts the user's work in the space that is on no member (src/api/store/device/tally.ts).
 */
import { encodeUtf8 } from '../../../../crdts/encoding/bytes.ts';
import { HearsayError, hasCode } from '../../../../crdts/errors/error.ts';
import { type Grant, writeRightsOf } from '../../../core/cluster/grants.ts';
import { LEAF_SPACE_KEY } from '../../../core/cluster/identity.ts';
import { spaceClosed, spaceDeleted } from '../../../core/cluster/space-name.ts';
import { lastCopyCountIn } from '../../../core/replica/recovery/kept-data.ts';
import type { Storage } from '../../../platform/storage/contract.ts';
import type { SignIn } from '../../../runtime/leaves/sign-in.ts';
import type { Network, NetworkOptions } from '../../../runtime/mesh/network.ts';
import { now } from '../../../runtime/node/node.ts';
import type { Config } from '../../../runtime/options/options.ts';
import { deletedStatusOf, SpaceLeaf } from '../../../runtime/spaces/leaves/space-leaf.ts';
import type { Tally } from '../../types/device.ts';
import type { StoreStatus } from '../../types/status.ts';
import { catchUp } from '../features/catch-up.ts';
import type { SpaceFeatures } from '../features/feature.ts';
import { hasSynced } from '../features/has-synced.ts';
import type { SharedCopy } from '../features/space-handle.ts';
import type { Platform } from '../platform.ts';
import { LocalSpace, type SpaceOwner, type SpaceParts } from '../space/local-space.ts';
import type { LeafMemory } from '../space/readiness.ts';
import { SpaceApi } from '../space/space-api.ts';
import { checkStoredName } from '../space/stored-name.ts';
import type { Loaded } from './space-storage.ts';
import { Tallier } from './tally.ts';

/**
 * A key in the space's storage, so it must not change. It is present once a member has said that the space is deleted.
 */
const DELETED_KEY = 'h\0\0h';

const NO_RIGHTS: Grant = { id: '', mode: 'read', prefixes: [], writable: [], expiresMs: null };

/** What does not carry over from the options of the default space. */
const AS_SPACE = {
  interests: undefined,
  listen: null,
  discovery: null,
  swarm: null,
  alone: false,
  rejoin: false,
} satisfies Partial<Config>;

/** What the spaces of a device get from its store. */
export interface DeviceHome {
  /** The default space. */
  readonly space: LocalSpace;
  readonly platform: Platform;
  readonly signIn: SignIn | undefined;
  readonly network: (options: NetworkOptions) => Network;
  /** Creates the features of a space, whose name is `space.config.space`. */
  readonly equip: (space: LocalSpace) => SpaceFeatures;
}

export interface ConnectOptions extends Partial<Pick<Platform, 'warn'>> {
  readonly dir?: string | undefined;
  readonly memory?: LeafMemory | undefined;
  /** Called when the tally or the connection may have changed. */
  readonly changed?: (() => void) | undefined;
  /** Refuses a write by throwing. */
  readonly guard?: ((space: LocalSpace) => void) | undefined;
}

/**
 * Loads a space of `store.space()`. Takes ownership of the storage, and releases it on failure. Throws `SpaceMismatch`,
 * `UserMismatch`, `StorageFailed`.
 */
export async function connectSpace(
  home: DeviceHome,
  name: string,
  storage: Storage,
  { dir, memory, warn = home.platform.warn, changed, guard }: ConnectOptions,
): Promise<ConnectedSpace> {
  const config: Config = { ...home.space.config, ...AS_SPACE, space: name, dir: dir ?? null };
  const platform = { ...home.platform, warn };
  let connected: ConnectedSpace;
  try {
    checkStoredName(storage, name);
    connected = new ConnectedSpace(name, { config, storage, platform, memory, signIn: home.signIn, changed });
    const { space } = connected;
    space.context.space = new SpaceApi(space);
    space.node.addGuard(() => {
      // Writes are refused while the default space cannot store the list of spaces (entries.ts). The stored list may
      // still say that this space has nothing to upload, so a restart could overlook the write.
      const stalled = home.space.storage.room?.stall.error;
      if (stalled !== undefined) throw stalled;
      guard?.(space);
    });
    const { files, agreement } = (space.context.features = home.equip(space));
    for (const feature of [files, agreement]) if (feature) space.attach(feature);
    connected.connect(home.network);
  } catch (error) {
    await storage.close();
    throw error;
  }
  try {
    connected.space.start();
    connected.start();
    await connected.space.node.flushUnlessStalled();
  } catch (error) {
    await connected.close();
    throw error;
  }
  return connected;
}

/** Returns a space's error as its store emits it. */
export const inSpace = (space: string, { code, message, facts, cause }: HearsayError): HearsayError =>
  new HearsayError(code, message, { ...facts, space }, cause);

export interface ConnectedParts extends Omit<SpaceParts, 'space' | 'grant'>, Pick<ConnectOptions, 'changed'> {
  readonly signIn: SignIn | undefined;
  /** Set if the space is all that its store has, as with `open({ space })`. That store then stops and closes it. */
  readonly store?: SpaceOwner;
}

export class ConnectedSpace implements Loaded, SharedCopy {
  readonly name: string;
  readonly space: LocalSpace;
  failure: HearsayError | undefined;
  closeError: HearsayError | undefined;
  readonly #signIn: SignIn | undefined;
  readonly #leaf: SpaceLeaf;
  readonly #isStore: boolean;
  readonly #tallier: Tallier;
  readonly #changed: (() => void) | undefined;
  #network!: Network;
  /** Whether the space was deleted, and this copy has given up its data for that reason. */
  #isDeleted: boolean;
  #stopSharing: (() => void) | undefined;
  /** The tally of the last `status` event. */
  #reported = '';

  /** Call `checkStoredName` first. Attach the other features next, and then call `connect`. Throws `UserMismatch`. */
  constructor(name: string, { signIn, store, changed, ...parts }: ConnectedParts) {
    const { storage } = parts;
    signIn?.checkUser(storage);
    this.name = name;
    this.#signIn = signIn;
    this.#changed = changed;
    this.#isStore = store !== undefined;
    this.#isDeleted = !this.#isStore && storage.get(DELETED_KEY) !== undefined;
    const { options, rights } = (this.#leaf = new SpaceLeaf(name, storage));
    const space = new LocalSpace({ ...parts, space: options, grant: this.#grant }, store ?? this.#asOwner());
    this.space = space;
    this.#tallier = new Tallier(space);
    space.node.addGuard(() => {
      if (this.#isDeleted) throw spaceDeleted(name);
    });
    const isLost = (): boolean => rights.isLost;
    // A storage without the space's name is a new copy, so this must read the key before the next line stores it.
    space.attach(hasSynced(space, storage.get(LEAF_SPACE_KEY) === undefined, isLost));
    space.node.keep(LEAF_SPACE_KEY, encodeUtf8(name));
    space.attach({ status: () => this.#status(), moved: (isWatched) => this.#moved(isWatched) });
    space.attach(catchUp(space, () => this.#network.status(), isLost));
  }

  /** Returns the network that `create` makes, whose connections all lead to this space. */
  connect(create: (options: NetworkOptions) => Network): Network {
    const { config, node } = this.space;
    const changed = (error?: HearsayError): void => this.#networkChanged(error);
    return (this.#network = this.#leaf.network({ config, node, signIn: this.#signIn, changed }, create));
  }

  #asOwner(): SpaceOwner {
    return {
      status: () => ({ listening: null, peers: this.#network.status(), refused: {} }),
      // The node may report these before the network exists.
      membersChanged: () => this.#network?.membersChanged(),
      suspected: (peer, isSuspected) => this.#network?.suspected(peer, isSuspected),
      stopped: () => {
        void this.#network?.stop();
        this.#stopSharing?.();
        this.#changed?.();
      },
      close: async (closeSpace) => {
        try {
          await this.space.context.features.agreement?.release();
        } finally {
          await closeSpace();
        }
      },
    };
  }

  /** Follows the token, and begins to sync. Call after `space.start`. */
  start(): void {
    const { space } = this;
    this.#stopSharing = this.#signIn?.follow({
      renewed: () => {
        this.#signIn?.noteUser(space.node, space.storage);
        this.#regrant();
      },
      changed: () => {
        this.#leaf.signInChanged();
        space.emitStatus();
      },
    });
    this.#leaf.signInChanged();
    this.#signIn?.noteUser(space.node, space.storage);
    if (this.#isDeleted) space.readiness.end(spaceDeleted(this.name));
    else this.#network.start();
  }

  // ---------------------------------------------------------------- rights

  get #grant(): Grant | undefined {
    const claims = this.#signIn?.claims;
    return this.#isDeleted ? NO_RIGHTS : claims && this.#leaf.rights.rightsOf(claims);
  }

  #regrant(): void {
    const { node, replica } = this.space;
    const grant = this.#grant;
    if (grant !== undefined) node.run(() => replica.regrant(grant, now()));
  }

  #networkChanged(error: HearsayError | undefined): void {
    const { space } = this;
    if (error?.code === 'SpaceDeleted' && !this.#isStore && !space.isOver) {
      this.#isDeleted = true;
      space.node.keep(DELETED_KEY, Uint8Array.of(1));
      this.#regrant();
    }
    if (error) space.readiness.end(error);
    space.emitStatus();
    this.#changed?.();
  }

  // ---------------------------------------------------------------- status

  tally(): Tally | undefined {
    // The state tells the device's list what it may erase, and a store is in no list.
    const isLost = !this.#isStore && this.#grant?.prefixes.length === 0;
    return this.#tallier.read(this.#isDeleted ? 'deleted' : isLost ? 'lost' : 'held');
  }

  get stocks(): Loaded['stocks'] {
    return this.space.host.stocks;
  }

  get returns(): Loaded['returns'] {
    return this.space.replica.returns;
  }

  get isConnected(): boolean {
    return this.space.node.hasMember;
  }

  get isCaughtUp(): boolean {
    return this.space.replica.caughtUpMs !== null;
  }

  get isCompared(): boolean {
    const { returns, engine } = this.space.replica;
    const links = this.space.isOver ? [] : (returns?.readyLinks ?? []);
    return links.some(
      ({ keeps, isReturning }) => !isReturning && (keeps === null || lastCopyCountIn(engine.store) > 0),
    );
  }

  storeChanged(): void {
    if (!this.space.isOver) this.space.emitStatus();
  }

  get isReady(): boolean {
    return this.space.isReady;
  }

  get error(): HearsayError | undefined {
    return this.space.node.failure;
  }

  get stall(): HearsayError | undefined {
    return this.space.storage.stall?.error;
  }

  #status(): Pick<StoreStatus, 'space' | 'signIn' | 'local' | 'unsaved'> {
    const grant = this.#grant;
    const rights = grant && { read: grant.prefixes, write: writeRightsOf(grant) };
    return {
      space: this.#isDeleted ? deletedStatusOf(this.name) : this.#leaf.status,
      ...(this.#signIn && { signIn: { ...this.#signIn.status, ...rights } }),
      ...this.#tallyStatus(),
    };
  }

  #tallyStatus(): Pick<StoreStatus, 'local' | 'unsaved'> {
    const local = this.tally();
    if (local === undefined) return {};
    const { unsent, withheld, refused } = local;
    return this.#isStore ? { unsaved: { unsent, withheld, refused } } : { local };
  }

  #moved(isWatched: boolean): boolean {
    this.#leaf.moved();
    this.#tallier.moved();
    this.#changed?.();
    const before = this.#reported;
    this.#reported = isWatched ? JSON.stringify(this.tally()) : '';
    return isWatched && this.#reported !== before;
  }

  // ---------------------------------------------------------------- closing

  flush(): void {
    this.space.emitter.emitSafely('flushing');
    this.space.context.unwritten.write();
  }

  async close(): Promise<Tally | undefined> {
    const { space } = this;
    // Listeners may still write.
    space.closing.announce();
    const returning = space.returnShares();
    if (returning) await returning;
    if (!space.context.isDestroyed) this.failure ??= this.error ?? spaceClosed(this.name);
    space.node.stopWriting();
    await space.node.flushUnlessStalled().catch(() => {});
    // The tally must not count the writes that the close delivers.
    const delivering = space.features.find((feature) => feature.deliver !== undefined)?.deliver?.();
    if (delivering) await delivering;
    this.#tallier.moved();
    const tally = this.tally();
    await space.close().catch((error: unknown) => {
      if (hasCode(error, ['StorageFull', 'StorageFailed'])) this.closeError = inSpace(this.name, error as HearsayError);
    });
    return this.error === undefined ? tally : undefined;
  }

  discard(): Promise<void> {
    const closed = this.space.closing.discard();
    this.space.context.showEmpty();
    return closed;
  }
}
