/**
 * A store that runs in this process. It owns the default space, the connections to other nodes, the listening port and the
 * leaf's token. With the option `space`, that named space takes the place of the default one (device/connected-space.ts).
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { ListedToken } from '../../core/cluster/tokens.ts';
import type { Invitation } from '../../platform/auth/invitation.ts';
import type { IssueOptions } from '../../platform/auth/issuer.ts';
import type { Primitives } from '../../platform/auth/primitives.ts';
import type { Token, TokenClaims } from '../../platform/auth/token.ts';
import type { SignIn, SignInStatus } from '../../runtime/leaves/sign-in.ts';
import type { Network, NetworkOptions } from '../../runtime/mesh/network.ts';
import type { DestroyOptions } from './destroying.ts';
import type { ConnectedSpace } from './device/connected-space.ts';
import { catchUp } from './features/catch-up.ts';
import type { Observable } from './observation.ts';
import type { Served, StoreServices } from './platform.ts';
import type { SyncedOptions } from './space/calls.ts';
import { LocalSpace, type SpaceOwner, type SpaceParts } from './space/local-space.ts';
import { checkStoredName } from './space/stored-name.ts';
import { checkWait } from '../../platform/system/checks.ts';
import { type Removal, Store, type StoreBackend, type StoreFeatures, type TokenOptions } from './store.ts';
import { AppUpdate } from '../../runtime/leaves/app-update.ts';
import { updateReporter } from './update-event.ts';
import { uploadBeforeClose } from './last-upload.ts';

/**
 * A key in the storage, so it must not change (docs/reference/FORMATS.md). It is present while the app has paused sync.
 */
const PAUSED_KEY = 'h\0\0z';

export interface StoreParts extends Omit<SpaceParts, 'space' | 'grant' | 'readiness'> {
  /** The class that runs a named space. It is needed with the option `space`, and a page loads it on demand. */
  readonly ConnectedSpace: typeof ConnectedSpace | undefined;
  /** The class that holds the token. Undefined without the options `token` and `user`. A page loads it on demand. */
  readonly SignIn: typeof SignIn | undefined;
  /** With these, `SignIn` keeps exchanged tokens. */
  readonly primitives?: Primitives | undefined;
  /** Called when `status().signIn` may have changed. `renewed` is set once the token is not the one of the options. */
  readonly signInChanged?: ((renewed: Token | null) => void) | undefined;
  /** Called when `status().updateRequired` may have changed. */
  readonly updateChanged?: (() => void) | undefined;
  /** Creates the features and services for the new default space. */
  readonly equip: (
    space: LocalSpace,
    signIn: SignIn | undefined,
  ) => StoreServices & { readonly features: StoreFeatures };
}

export interface OpenedStore {
  readonly store: Store;
  readonly space: LocalSpace;
}

/** Resolves when the store is ready for reads and writes. Takes ownership of the storage, and releases it on failure. */
export async function openLocalStore(parts: StoreParts): Promise<OpenedStore> {
  let backend: LocalStore;
  try {
    backend = new LocalStore(parts);
  } catch (error) {
    await parts.storage.close();
    throw error;
  }
  const { space } = backend;
  const store = (space.context.space = new Store(backend));
  try {
    await backend.start(store, parts);
  } catch (error) {
    await store.close();
    throw error;
  }
  return { store, space };
}

class LocalStore implements StoreBackend {
  readonly space: LocalSpace;
  readonly features: StoreFeatures;
  served: Served | null = null;
  readonly metrics: () => Promise<string>;
  readonly #services: StoreServices;
  readonly #signIn: SignIn | undefined;
  readonly #network: Network;
  /** Undefined without the option `space`. */
  readonly #named: ConnectedSpace | undefined;
  /** Undefined on a member. */
  readonly #update: AppUpdate | undefined;

  constructor(parts: StoreParts) {
    const { config, storage } = parts;
    checkStoredName(storage, config.space);
    const signIn = (this.#signIn = parts.SignIn && new parts.SignIn(config, storage, parts.primitives));
    const owner = this.#asOwner();
    if (config.space !== undefined && parts.ConnectedSpace !== undefined)
      this.#named = new parts.ConnectedSpace(config.space, { ...parts, signIn, store: owner });
    const space = this.#named?.space ?? new LocalSpace({ ...parts, grant: signIn?.claims }, owner);
    const { features, ...services } = parts.equip(space, signIn);
    for (const feature of [features.files, features.agreement, features.spaces, features.feeds])
      if (feature) space.attach(feature);
    this.space = space;
    this.features = space.context.features = features;
    this.#services = services;
    this.#update = config.role === 'leaf' ? this.#followUpdates(parts) : undefined;
    const createNetwork = ({ wrapDial = (dial) => dial, ...rest }: NetworkOptions): Network =>
      services.network({ ...rest, wrapDial: (dial) => wrapDial(this.#update?.dialling(dial) ?? dial) });
    this.#network = this.#named?.connect(createNetwork) ?? this.#connectDefault(createNetwork);
    if (config.role === 'leaf' && storage.get(PAUSED_KEY) !== undefined) this.#network.mesh?.setPaused(true);
    const stall = storage.room?.stall;
    // The node has refused its links, so the pauses between dials have grown.
    stall?.follow(() => stall.error === undefined && space.node.state === 'open' && this.#network.redial());
    this.metrics = services.exporter(() => this.#observe());
  }

  #connectDefault(create: (options: NetworkOptions) => Network): Network {
    const { space } = this;
    const { config, node, emitter } = space;
    if (config.role === 'leaf') space.attach(catchUp(space, () => this.#network.status()));
    return create({
      config,
      node,
      signIn: this.#signIn,
      otherClusterSeen: (sighting) => emitter.emitSafely('stranger', sighting),
    });
  }

  #followUpdates({ config, updateChanged }: StoreParts): AppUpdate {
    const report = updateReporter(this.space.emitter, () => this.#update?.required);
    return new AppUpdate(config.appVersion, () => {
      if (this.space.isOver) return;
      this.space.emitStatus();
      updateChanged?.();
      report();
    });
  }

  #asOwner(): SpaceOwner {
    return {
      status: () => ({
        ...(this.#signIn && { signIn: this.#signIn.status }),
        ...(this.#update?.required && { updateRequired: this.#update.required }),
        listening: this.served && {
          host: this.served.host,
          port: this.served.port,
          ...(this.served.consolePort !== undefined && { consolePort: this.served.consolePort }),
        },
        peers: this.#network.status(),
        refused: this.served?.sync.refused ?? {},
      }),
      // The node may report these before the network exists.
      membersChanged: () => this.#network?.membersChanged(),
      suspected: (peer, isSuspected) => this.#network?.suspected(peer, isSuspected),
      lastUpload: () => {
        const { role, storage } = this.space.config;
        return role === 'leaf' && storage === 'memory' ? uploadBeforeClose(() => this.space.status()) : undefined;
      },
      stopped: () => {
        void this.#network.stop();
        this.#signIn?.stop();
      },
      close: async (closeSpace) => {
        try {
          const releasing = this.features.agreement.release();
          if (releasing) await releasing;
          await this.served?.close();
        } finally {
          await closeSpace().finally(() => {
            this.served?.sync.close();
            this.#network.close?.();
          });
        }
      },
    };
  }

  /** Commits the replica's initial writes, then listens and dials. */
  async start(store: Store, { signInChanged }: StoreParts): Promise<void> {
    const { space } = this;
    const { listen, swarm } = space.config;
    space.start();
    const signingIn = this.#signIn?.start(space.node, {
      renewing: (claims) => this.#regrant(claims),
      changed: (isNewlyNeeded, renewed) => {
        signInChanged?.(renewed);
        space.emitStatus();
        if (isNewlyNeeded) space.emitter.emitSafely('signInNeeded', space.status().signIn as SignInStatus);
      },
      redial: () => this.#network.redial(),
    });
    if (signingIn !== undefined) await signingIn;
    (this.#named ?? this.#network).start();
    await space.node.flushUnlessStalled();
    if (listen !== null) {
      this.served = await this.#services.serve({
        store,
        node: space.node,
        metrics: this.metrics,
        leave: async (options) => {
          await this.#depart(options);
          return () => this.#closeAfterLeaving();
        },
      });
      const { host, port } = this.served;
      await this.#network.listening({ host, port, isTls: listen.tls !== null });
    }
    if (swarm !== null) await this.#network.joinSwarm();
  }

  /** This also closes the links, which keep the rights and the expiry of the token that opened them. */
  #regrant(claims: TokenClaims): void {
    // A named space follows the token by itself.
    if (this.#named === undefined) this.space.node.change((replica, at) => replica.regrant(claims, at));
  }

  #observe(): Observable {
    const { node, readiness, storage, isReady, watchCount } = this.space;
    return {
      node,
      status: readiness.status(),
      storage,
      peers: this.#network.status(),
      isReady,
      watches: watchCount,
      http: this.served?.meter ?? null,
      refused: this.served?.sync.refused ?? {},
    };
  }

  // ---------------------------------------------------------------- connections and membership

  join(url: string): void {
    this.space.checkOpen();
    this.#network.join(url);
  }

  async setPaused(isPaused: boolean): Promise<void> {
    const { config, node, storage } = this.space;
    this.space.checkOpen();
    if (config.role !== 'leaf')
      throw new HearsayError('NotPermitted', 'Only a leaf can pause sync. Stop the member instead.');
    if (isPaused !== (storage.get(PAUSED_KEY) !== undefined)) {
      node.keepAll(() => (isPaused ? storage.put(PAUSED_KEY, Uint8Array.of(1)) : storage.delete(PAUSED_KEY)));
      this.#network.mesh?.setPaused(isPaused);
      this.space.emitStatus();
    }
    await node.flushUnlessStalled();
  }

  hold(prefixes: readonly string[]): Promise<void> {
    return this.space.hold(prefixes);
  }

  async leave(options: SyncedOptions): Promise<void> {
    await this.#depart(options);
    await this.space.close();
  }

  /** Each feature hands over its duties, and then the default space leaves. */
  async #depart(options: SyncedOptions): Promise<void> {
    const { features, readiness } = this.space;
    checkWait(options);
    this.space.checkOpen();
    for (const feature of features) feature.checkLeave?.();
    const leaveFrom = (index: number, remaining: SyncedOptions): Promise<void> => {
      const feature = features[index];
      if (feature === undefined) return readiness.leave(remaining);
      const next = (rest: SyncedOptions): Promise<void> => leaveFrom(index + 1, rest);
      return feature.leave?.(remaining, next) ?? next(remaining);
    };
    await leaveFrom(0, options);
  }

  /** Runs after the node has left and the HTTP response has been sent. */
  #closeAfterLeaving(): void {
    this.space.close().catch(() => {});
    this.space.emitter.emitSafely('left');
  }

  async remove(id: string, { isForced = false, isReplaced }: Removal): Promise<void> {
    const { features, node } = this.space;
    this.space.checkOpen();
    for (const feature of features) feature.checkRemoval?.(id, isForced);
    node.disk.checkRoom();
    node.checkGuards();
    node.change((replica, at) => replica.admin.remove(id, isForced, at, isReplaced));
    await node.disk.limited(node.flush());
  }

  // ---------------------------------------------------------------- tokens and signing in

  async createToken({ name, mode, prefixes = [''], expiresMs = null, namesDevice }: TokenOptions): Promise<string> {
    const { node } = this.space;
    this.space.checkOpen();
    const token = this.#services.issuer.createToken({ mode, prefixes, expiresMs });
    const key = this.space.config.keyring?.current.id;
    node.disk.checkRoom();
    const listed = { ...token.claims, name, namesDevice: namesDevice === true };
    node.checkGuards();
    node.change((replica, at) => replica.admin.noteToken({ ...listed, createdMs: at.wallMs }, at, key));
    await node.disk.limited(node.flush());
    return token.text();
  }

  async issueToken(options: IssueOptions): Promise<string> {
    this.space.checkOpen();
    return this.#services.issuer.issueToken(options).text();
  }

  async revokeUser(user: string): Promise<void> {
    this.space.checkOpen();
    await this.#services.issuer.revokeUser(user);
  }

  createInvitation(): Invitation {
    const invitations = this.served?.invitations;
    if (invitations !== undefined) return invitations.create();
    throw new HearsayError('AppMissing', 'Invitations need the options listen.serve and key.');
  }

  tokens(): ListedToken[] {
    return this.space.node.tokens(this.space.config.keyring?.ids);
  }

  async revokeToken(id: string): Promise<void> {
    const { node } = this.space;
    this.space.checkOpen();
    // There is no `checkRoom` here. A revocation must work on a nearly full disk, because the token's holder may be the
    // one who fills it.
    node.checkGuards();
    node.change((replica, at) => replica.admin.revoke(id, at));
    await node.disk.limited(node.flush());
  }

  async renewToken(): Promise<void> {
    this.space.checkOpen();
    this.#signIn?.renew();
  }

  async destroy(options: DestroyOptions): Promise<void> {
    const { config, node, context, closing, emitter } = this.space;
    emitter.emitSafely('flushing');
    context.unwritten.write();
    const shut = (): Promise<void> => closing.discard();
    await this.#services.destroy(
      { config, node, context, stocks: this.space.host.stocks, shut, erased: () => emitter.emitSafely('destroyed') },
      options,
    );
  }
}
