/**
 * Opens a store in a browser. It is the same store as in Node, with browser storage and WebSocket connections
 * underneath.
 */
import type { LeafDial } from '../api/store/features/feature.ts';
import { LEAF_SPACES } from '../api/store/features/refusing.ts';
import { openLocalStore } from '../api/store/local-store.ts';
import type { Platform, StoreServices } from '../api/store/platform.ts';
import type { SpaceContext } from '../api/store/space/context.ts';
import { Store, type StoreFeatures } from '../api/store/store.ts';
import { LEAF_SPACE_KEY } from '../core/cluster/identity.ts';
import { unhex } from '../core/protocol/terms.ts';
import { roleInPage } from '../core/replica/leaf-role.ts';
import { memoryStorage } from '../platform/storage/memory.ts';
import type { SealSelf } from '../platform/transport/seal-dialer.ts';
import type { SignIn } from '../runtime/leaves/sign-in.ts';
import type { Config, OpenOptions } from '../runtime/options/options.ts';
import { checkOptions, notInBrowser } from './config.ts';
import { inspectorOf } from './inspector.ts';
import { keptToken } from './kept-token.ts';
import type { OpenStore } from './leader-term.ts';
import { PageNetwork } from './network.ts';
import type * as Seal from './seal.ts';
import { sha256 } from './sha256.ts';
import { dialInTheOpen, dialSocket } from './socket.ts';
import { pageAgreement } from './stand-ins.ts';
import { TabCoordinator } from './tab-coordinator.ts';
import { TabStore } from './tab-store.ts';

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
  const { name, fetchToken } = checkOptions(options, null);
  const { join, interests, space } = options;
  const spaces = space === undefined ? null : await import('./space.ts');
  const token = options.token ?? (await invited(name, join));
  const { config, seal } = await configured({ ...options, token });
  const { storage } = config;
  const user = config.user ?? config.token?.claims.user;
  // JSON omits a function.
  const own = JSON.stringify({ token, renews: fetchToken && true, user, join: join?.length === 0 ? undefined : join });
  // Another tab may have passed other connection options or chosen other prefixes in the meantime.
  const current = (connectionOptions = own, isOpen = false): Promise<Configured> => {
    const { renews, ...shared } = JSON.parse(connectionOptions);
    return configured({ ...options, ...shared, interests: isOpen ? undefined : interests }, renews);
  };
  const featuresOf = (context: SpaceContext, latest: () => Promise<Configured>, signIn?: SignIn): StoreFeatures => {
    const dial: LeafDial = async (self) => {
      const { config, seal } = await latest();
      const token = signIn?.token ?? config.token;
      return seal === null || token === null ? dialInTheOpen : seal.sealedDial(dialSocket, token, self);
    };
    const keptName = storage === null && name;
    return {
      files: { name: keptName, hash: sha256, dial, space },
      agreement: pageAgreement({ context, name: keptName && (spaces?.nameInSpace(name, space) ?? name), dial }),
      spaces: LEAF_SPACES,
    };
  };
  const openHere: OpenStore = async (kept, { isOpen, connectionOptions, relay, warn = PAGE.warn, ...parts }) => {
    const { config, seal, renews } = await current(connectionOptions, isOpen);
    const isBound = spaces !== null || kept.get(LEAF_SPACE_KEY) !== undefined;
    return openLocalStore({
      ...parts,
      config: { ...config, fetchToken: seal && renews && relay ? relay(seal) : fetchToken },
      storage: kept,
      platform: { ...PAGE, warn },
      leafSpace: isBound ? await (await import('./space.ts')).leafSpaceOf(config.space, kept) : null,
      SignIn: seal?.SignIn,
      equip: ({ context }, signIn) => ({
        ...servicesOf(seal),
        features: featuresOf(context, () => current(own, true), signIn),
      }),
    });
  };
  if (storage !== null) {
    const opened = await openHere(storage === 'memory' ? memoryStorage() : storage, {});
    opened.space.context.opened();
    return opened.store;
  }
  const shared = { ...config, name: spaces?.nameInSpace(name, space) ?? name };
  const tabs = new TabCoordinator(shared, openHere, own);
  const { context } = tabs.host;
  const features = featuresOf(context, () => current(tabs.connectionOptions, true));
  const backend = new TabStore(shared, tabs, features);
  const store = (context.space = new Store(backend));
  await backend.start(seal);
  void seal?.guardViews(shared.name, features.agreement);
  context.opened();
  return store;
}

/** If the code that redeems an invitation cannot be loaded, the link stays for the next attempt. */
async function invited(name: string, join: OpenOptions['join']): Promise<string | undefined> {
  if (!globalThis.location?.hash?.includes('invite=')) return undefined;
  return (await import('./seal.ts').catch(() => {}))?.invitedToken(name, join);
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
  const seal = (text ?? fetchToken ?? user) === undefined && !renews ? null : await import('./seal.ts');
  return {
    config: checkOptions(options, seal === null || text === undefined ? null : seal.tokenOf(text)),
    seal,
    renews,
  };
}

const PAGE: Platform = {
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
    destroy: async (...parts) => (await import('./seal.ts')).destroyStore(...parts),
  };
}
