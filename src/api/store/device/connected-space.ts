/**
 * One loaded space of a leaf: a `LocalSpace` on its own storage, in the format of `open({ space })`. It uses the store's
 * token and connections.
 *
 * A space that the user may no longer read, or that was deleted, gets a grant without prefixes. Its replica then evicts
 * all data and withholds the user's unsent writes, as the default space does for a lost prefix.
 *
 * Its *tally* counts the user's work in the space that is on no member (src/api/store/device/tally.ts).
 */
import { HearsayError, hasCode } from '../../../../crdts/errors/error.ts';
import { type Grant, writeRightsOf } from '../../../core/cluster/grants.ts';
import { spaceDeleted } from '../../../core/cluster/space-name.ts';
import { lastCopyCountIn } from '../../../core/replica/recovery/kept-data.ts';
import type { Storage } from '../../../platform/storage/contract.ts';
import type { SignIn } from '../../../runtime/leaves/sign-in.ts';
import type { Network, NetworkOptions } from '../../../runtime/mesh/network.ts';
import { now } from '../../../runtime/node/node.ts';
import type { Config } from '../../../runtime/options/options.ts';
import type { Tally } from '../../types/device.ts';
import type { SpacesStatus } from '../../types/status.ts';
import { catchUp } from '../features/catch-up.ts';
import type { SpaceFeatures } from '../features/feature.ts';
import { type LeafSpace, leafSpaceOf } from '../features/in-space.ts';
import { closedError, type SharedCopy } from '../features/space-handle.ts';
import type { Platform } from '../platform.ts';
import { LocalSpace, type SpaceOwner } from '../space/local-space.ts';
import type { LeafMemory } from '../space/readiness.ts';
import { SpaceApi } from '../space/space-api.ts';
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

/** Takes ownership of the storage, and releases it on failure. Throws `SpaceMismatch`, `UserMismatch`, `StorageFailed`. */
export async function connectSpace(
  home: DeviceHome,
  name: string,
  storage: Storage,
  options: ConnectOptions = {},
): Promise<ConnectedSpace> {
  const leafSpace = (await leafSpaceOf(name, storage)) as LeafSpace;
  let connected: ConnectedSpace;
  try {
    connected = new ConnectedSpace(home, name, storage, leafSpace, options);
  } catch (error) {
    await storage.close();
    throw error;
  }
  try {
    await connected.start();
  } catch (error) {
    await connected.close();
    throw error;
  }
  return connected;
}

/** Returns a space's error as its store emits it. */
export const inSpace = (space: string, { code, message, facts, cause }: HearsayError): HearsayError =>
  new HearsayError(code, message, { ...facts, space }, cause);

export class ConnectedSpace implements Loaded, SharedCopy {
  readonly name: string;
  readonly space: LocalSpace;
  failure: HearsayError | undefined;
  closeError: HearsayError | undefined;
  readonly #signIn: SignIn | undefined;
  readonly #leafSpace: LeafSpace;
  readonly #network: Network;
  readonly #tallier: Tallier;
  readonly #changed: (() => void) | undefined;
  #isDeleted: boolean;
  #stopSharing: (() => void) | undefined;
  /** The tally of the last `status` event. */
  #reported = '';

  /** Internal: use `connectSpace`. */
  constructor(home: DeviceHome, name: string, storage: Storage, leafSpace: LeafSpace, options: ConnectOptions) {
    const { signIn, platform } = home;
    const { dir = null, memory, warn = platform.warn, guard } = options;
    signIn?.checkUser(storage);
    this.name = name;
    this.#signIn = signIn;
    this.#leafSpace = leafSpace;
    this.#changed = options.changed;
    this.#isDeleted = storage.get(DELETED_KEY) !== undefined;
    const config: Config = { ...home.space.config, ...AS_SPACE, space: name, dir };
    const space = (this.space = new LocalSpace(
      { config, storage, platform: { ...platform, warn }, memory, space: leafSpace.options, grant: this.#grant },
      this.#asOwner(),
    ));
    this.#tallier = new Tallier(space);
    space.context.space = new SpaceApi(space);
    space.node.addGuard(() => {
      if (this.#isDeleted) throw spaceDeleted(name);
      // Writes are refused while the default space cannot store the list of spaces (entries.ts). The stored list may
      // still say that this space has nothing to upload, so a restart could overlook the write.
      const stalled = home.space.storage.room?.stall.error;
      if (stalled !== undefined) throw stalled;
      guard?.(space);
    });
    const { files, agreement } = (space.context.features = home.equip(space));
    for (const feature of [files, agreement]) if (feature) space.attach(feature);
    leafSpace.attachTo(space);
    space.attach(
      catchUp(
        space,
        () => this.#network.status(),
        () => leafSpace.isRightLost(),
      ),
    );
    space.attach({ status: () => this.#status(), moved: (isWatched) => this.#moved(isWatched) });
    const changed = (error?: HearsayError): void => this.#networkChanged(error);
    this.#network = leafSpace.network(
      { config, node: space.node, signIn, otherClusterSeen: () => {}, changed },
      home.network,
    );
  }

  #asOwner(): SpaceOwner {
    return {
      status: () => {
        const grant = this.#grant;
        const rights = grant && { read: grant.prefixes, write: writeRightsOf(grant) };
        return {
          ...(this.#signIn && { signIn: { ...this.#signIn.status, ...rights } }),
          listening: null,
          peers: this.#network.status(),
          refused: {},
        };
      },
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

  /** Internal: use `connectSpace`. */
  async start(): Promise<void> {
    const { space } = this;
    space.start();
    this.#stopSharing = this.#signIn?.follow({
      renewed: () => {
        this.#signIn?.noteUser(space.node, space.storage);
        this.#regrant();
      },
      changed: () => {
        this.#leafSpace.signInChanged();
        space.emitStatus();
      },
    });
    this.#leafSpace.signInChanged();
    this.#signIn?.noteUser(space.node, space.storage);
    if (this.#isDeleted) space.readiness.end(spaceDeleted(this.name));
    else this.#network.start();
    await space.node.flushUnlessStalled();
  }

  // ---------------------------------------------------------------- rights

  get #grant(): Grant | undefined {
    const claims = this.#signIn?.allClaims;
    return this.#isDeleted ? NO_RIGHTS : claims && this.#leafSpace.rightsOf(claims);
  }

  #regrant(): void {
    const { node, replica } = this.space;
    const grant = this.#grant;
    if (grant !== undefined) node.run(() => replica.regrant(grant, now()));
  }

  #networkChanged(error: HearsayError | undefined): void {
    const { space } = this;
    if (error?.code === 'SpaceDeleted' && !space.isOver) {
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
    const isLost = this.#grant?.prefixes.length === 0;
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

  #status(): SpacesStatus {
    const { name } = this;
    const local = this.tally();
    if (!this.#isDeleted) return { ...(local && { local }) };
    const { code, message } = spaceDeleted(name);
    return { ...(local && { local }), space: { name, state: 'deleted', refusal: { code, message } } };
  }

  #moved(isWatched: boolean): boolean {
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
    if (!space.context.isDestroyed) this.failure ??= this.error ?? closedError(this.name);
    space.node.stopWriting();
    await space.node.flushUnlessStalled().catch(() => {});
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
