/**
 * Opens a store in a browser. It is the same store as in Node, with browser storage and WebSocket connections
 * underneath.
 */
import { sha256 } from '@noble/hashes/sha2.js';
import type { LeafSpaces } from '../api/store/device/leaf-spaces.ts';
import { leafFiles } from '../api/store/features/leaf-files.ts';
import { LEAF_SPACES } from '../api/store/features/refusing.ts';
import { type OpenedStore, openLocalStore } from '../api/store/local-store.ts';
import { lockedIfOwned } from '../api/store/locked-store.ts';
import type { Platform, StoreServices } from '../api/store/platform.ts';
import type { SpaceContext } from '../api/store/space/context.ts';
import { type SpacesFeature, Store, type StoreFeatures } from '../api/store/store.ts';
import { unhex } from '../core/protocol/terms.ts';
import { roleInPage } from '../core/replica/leaf-role.ts';
import type { Storage } from '../platform/storage/contract.ts';
import { memoryStorage } from '../platform/storage/memory.ts';
import type { SealSelf } from '../platform/transport/seal-dialer.ts';
import type { SignIn } from '../runtime/leaves/sign-in.ts';
import type { Config, OpenOptions } from '../runtime/options/options.ts';
import { checkOptions, notInBrowser } from './config.ts';
import { inspectorOf } from './store/inspector.ts';
import { keptToken } from './sign-in/kept-token.ts';
import type { OpenStore } from './leader/leader-term.ts';
import { PageNetwork } from './platform/network.ts';
import type * as Seal from './sign-in/seal.ts';
import { dialInTheOpen, dialSocket } from './platform/socket.ts';
import { type LoadedSpaces, type SpacesHome, spacesOnDemand } from './spaces/spaces-of-tab.ts';
import { pageAgreement } from './store/stand-ins.ts';
import { TabCoordinator } from './tabs/tab-coordinator.ts';
import { WorkLock } from './status/work-lock.ts';
import { TabStore } from './store/tab-store.ts';
import { outboxOf } from './storage/file-entries.ts';
import { statingVersion } from '../platform/transport/app-version.ts';
import type { LeafDial } from '../api/access/features.ts';
import { persistUnsentWork } from './storage/persistence.ts';
import { resumeUploads } from './storage/resume-uploads.ts';

/**
 * Opens this browser's store `name`, creating it if needed, and starts to connect to the nodes in `join`. Resolves as
 * soon as the store can be read and written, without waiting for a connection.
 *
 * Throws:
 * - `InvalidOption` or `NotInBrowser` for bad options.
 * - `NotPermitted` for interests that the token does not cover.
 * - `StorageFull` or `StorageFailed` if the browser's storage fails.
 * - `ClusterMismatch`, `SpaceMismatch` or `UserMismatch` if the options conflict with the existing store.
 *
 * If it throws, it holds no resources.
 */
export async function open(options: OpenOptions): Promise<Store> {
  const store = await openOn(PAGE, options);
  const { name, storage } = checkOptions(options, null);
  if (storage === null && options.space === undefined) void resumeUploads(store, name);
  return lockedIfOwned(store, options);
}

/** `testApp` passes a platform through which it watches the replicas. */
export async function openOn(page: Platform, options: OpenOptions): Promise<Store> {
  const { name, fetchToken } = checkOptions(options, null);
  const { join, interests, space } = options;
  const spaces = space === undefined ? null : await import('./spaces/space.ts');
  const token = options.token ?? (await invited(name, join));
  const { config, seal } = await configured({ ...options, token });
  const { storage } = config;
  const platform = config.journal ? { ...page, makeRole: (await import('./store/journal.ts')).roleWithJournal } : page;
  const user = config.user ?? config.token?.claims.user;
  // This tab's connection options, in the form that tabs of all releases exchange (connection-options.ts). JSON omits a
  // token function, so `renews` says that there is one.
  const own = JSON.stringify({ token, renews: fetchToken && true, user, join: join?.length === 0 ? undefined : join });
  // Another tab may have passed other connection options or chosen other prefixes in the meantime.
  const current = (connectionOptions = own, isOpen = false): Promise<Configured> => {
    const { renews, ...shared } = JSON.parse(connectionOptions);
    return configured({ ...options, ...shared, interests: isOpen ? undefined : interests }, renews);
  };
  const dialOf =
    (latest: () => Promise<Configured>, appVersion: () => number | undefined, signIn?: SignIn): LeafDial =>
    async (self) => {
      const { config, seal } = await latest();
      const token = signIn?.token ?? config.token;
      const dial = seal === null || token === null ? dialInTheOpen : seal.sealedDial(dialSocket, token, self);
      return statingVersion(dial, appVersion());
    };
  const storedName = spaces?.nameInSpace(name, space) ?? name;
  const onDemand = (load: () => Promise<LoadedSpaces>): SpacesFeature => (spaces ? LEAF_SPACES : spacesOnDemand(load));
  const markWritten = (): void => {
    spaces?.setWrittenMark(storedName);
    tabs.work?.announceMark();
  };
  const openHere = async (
    kept: Storage,
    { isOpen, connectionOptions, relay, warn = page.warn, ...parts }: Parameters<OpenStore>[1],
  ): Promise<OpenedStore & { home: SpacesHome }> => {
    const { config, seal, renews } = await current(connectionOptions, isOpen);
    let home!: SpacesHome;
    const opened = await openLocalStore({
      ...parts,
      config: { ...config, fetchToken: seal && renews && relay ? relay(seal) : fetchToken },
      storage: kept,
      platform: { ...platform, warn },
      ConnectedSpace: spaces?.ConnectedSpace,
      SignIn: seal?.SignIn,
      primitives: seal?.portablePrimitives,
      equip: (local, signIn) => {
        const dial = dialOf(
          () => current(own, true),
          () => config.appVersion,
          signIn,
        );
        // The app reaches these spaces only if it has passed `storage`. Otherwise the tabs share the store in
        // IndexedDB, and the app gets the `PageSpaces` below.
        let inMemory: LeafSpaces | undefined;
        const load = async (): Promise<LoadedSpaces> => {
          const { spacesInMemory } = await import('./spaces/spaces.ts');
          return (inMemory ??= spacesInMemory(home, dial, featuresOf));
        };
        const services = servicesOf(seal);
        return {
          ...services,
          network: (options) => (home = { space: local, platform, signIn, network: services.network(options) }).network,
          destroy: (parts, how) => services.destroy({ ...parts, spaces: inMemory?.device }, how),
          features: {
            ...featuresOf(local.context, dial, storage === null && storedName, space),
            ...(storage !== null && { files: leafFiles(local, dial, sha256) }),
            spaces: onDemand(load),
          },
        };
      },
    });
    if (storage === null) spaces?.markWrites(opened.space, markWritten);
    if (storage === null && home.signIn) spaces?.followOwner(storedName, home.signIn);
    return { ...opened, home };
  };
  if (storage !== null) {
    const opened = await openHere(storage === 'memory' ? memoryStorage() : storage, {});
    opened.space.context.opened();
    return opened.store;
  }
  const shared = { ...config, name: storedName, hasOlderTab: new WorkLock(name).hasOlderTab() };
  const tabs = new TabCoordinator(shared, openHere, own);
  const { context } = tabs.host;
  const dial = dialOf(
    () => current(tabs.connectionOptions, true),
    () => tabs.versions.statedAppVersion,
  );
  tabs.importSpaces = async () => {
    const { PageSpaces } = await import('./spaces/spaces.ts');
    return () => new PageSpaces({ config: shared, tabs, dial, featuresOf });
  };
  const features = { ...featuresOf(context, dial, storedName, space), spaces: onDemand(tabs.loadSpaces) };
  const backend = new TabStore(shared, tabs, features, name);
  const store = (context.space = new Store(backend));
  await backend.start(seal);
  spaces?.tallySpace(storedName, tabs, markWritten);
  persistUnsentWork(store);
  void seal?.guardViews(shared.name, features.agreement);
  context.opened();
  return store;
}

/** `name` is that of the space's database, or false if the browser does not keep it. */
function featuresOf(
  context: SpaceContext,
  dial: LeafDial,
  name: string | false,
  space: string | undefined,
): Omit<StoreFeatures, 'spaces'> {
  return {
    files: { name, outbox: name === false ? undefined : outboxOf(name), hash: sha256, dial, space },
    agreement: pageAgreement({ context, name, dial }),
  };
}

/** If the code that redeems an invitation cannot be loaded, the link stays for the next attempt. */
async function invited(name: string, join: OpenOptions['join']): Promise<string | undefined> {
  if (!globalThis.location?.hash?.includes('invite=')) return undefined;
  return (await import('./sign-in/seal.ts').catch(() => {}))?.invitedToken(name, join);
}

interface Configured {
  readonly config: Config;
  readonly seal: typeof Seal | null;
  /** True if some tab has a token function. */
  readonly renews: boolean;
}

async function configured(options: OpenOptions, renews = false): Promise<Configured> {
  const { name, fetchToken, user } = checkOptions(options, null);
  const text = fetchToken ? undefined : (options.token ?? keptToken(name));
  // Loaded on demand: only a page with a token needs these 20 kB.
  const seal = (text ?? fetchToken ?? user) === undefined && !renews ? null : await import('./sign-in/seal.ts');
  return {
    config: checkOptions(options, seal === null || text === undefined ? null : seal.tokenOf(text)),
    seal,
    renews,
  };
}

export const PAGE: Platform = {
  hash: sha256,
  randomBytes: (count) => crypto.getRandomValues(new Uint8Array(count)),
  makeRole: roleInPage,
  spans: null,
  inspector: inspectorOf,
  backup: () => {
    throw notInBrowser('a backup', 'Back up a node, or use export().');
  },
  warn: (error) => console.warn(error),
};

function refuseIssuing(): never {
  throw notInBrowser('a new token', 'Create it on a member, which has the cluster key.');
}

function servicesOf(seal: typeof Seal | null): StoreServices {
  return {
    network: (parts) => {
      const dialAs: PageNetwork['dialAs'] = (node) => {
        const self = (): SealSelf => ({ node: unhex(node.id), cluster: unhex(node.cluster ?? '') });
        const dial = seal && parts.signIn?.dialling((token) => seal.sealedDial(dialSocket, token, self));
        return dial ?? dialInTheOpen;
      };
      return new PageNetwork({ ...parts, dialAs });
    },
    serve: async () => {
      throw notInBrowser('listening', 'Pages cannot accept connections.');
    },
    issuer: {
      createToken: refuseIssuing,
      issueToken: refuseIssuing,
      revokeUser: async () => {
        throw notInBrowser('revokeUser()', 'It applies only to members.');
      },
    },
    exporter: () => async () => {
      throw notInBrowser('metrics()', 'Use status().');
    },
    destroy: async (...parts) => (await import('./sign-in/seal.ts')).destroyStore(...parts),
  };
}
