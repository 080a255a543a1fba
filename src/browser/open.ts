/**
 * Opens a store in a browser. It is the same store as in Node, with browser storage and WebSocket connections
 * underneath.
 */
import { memoryStorage } from '../platform/storage/memory.ts';
import type { Config, OpenOptions } from '../runtime/options/options.ts';
import { LEAF_SPACE_KEY } from '../core/cluster/identity.ts';
import { roleInPage } from '../core/replica/leaf-role.ts';
import { opened } from '../api/store/space/context.ts';
import { Store } from '../api/store/store.ts';
import type { StoreHost } from '../api/store/space/store-host.ts';
import { checkOptions, notInBrowser } from './config.ts';
import { inspectorOf } from './inspector.ts';
import type { SealSelf } from '../platform/transport/seal-dialer.ts';
import { unhex } from '../core/protocol/terms.ts';
import { keptToken } from './kept-token.ts';
import { PageNetwork } from './network.ts';
import { PageStore } from './page-store.ts';
import { sha256 } from './sha256.ts';
import { standIns } from './stand-ins.ts';
import type { OpenStore } from './leader-term.ts';
import type * as Seal from './seal.ts';
import { LEAF_OPERATOR, rejectOnLeaf } from '../api/store/features/leaf-spaces.ts';
import type { Platform } from '../api/store/platform.ts';
import { dialInTheOpen, dialSocket } from './socket.ts';

const randomBytes = (count: number): Uint8Array => crypto.getRandomValues(new Uint8Array(count));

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
  const user = config.user ?? config.token?.claims.user;
  // JSON omits a function.
  const own = JSON.stringify({ token, renews: fetchToken && true, user, join: join?.length === 0 ? undefined : join });
  // Another tab may have passed other connection options or chosen other prefixes in the meantime.
  const current = (connectionOptions = own, isOpen = false): Promise<Configured> => {
    const { renews, ...shared } = JSON.parse(connectionOptions);
    return configured({ ...options, ...shared, interests: isOpen ? undefined : interests }, renews);
  };
  const begin: OpenStore = async (kept, { isOpen, connectionOptions, relay, ...parts }) => {
    const { config, seal, renews } = await current(connectionOptions, isOpen);
    const fetch = seal && renews && relay ? relay(seal) : fetchToken;
    const platform = { ...platformOf({ ...config, fetchToken: fetch }, seal), ...parts, storage: kept };
    return Store.begin(
      spaces || kept.get(LEAF_SPACE_KEY) ? await (await import('./space.ts')).inSpace(platform) : platform,
    );
  };
  const { storage } = config;
  const store = await (storage === null
    ? PageStore.begin({ ...config, name: spaces?.nameInSpace(name, space) ?? name }, begin, own, seal)
    : begin(storage === 'memory' ? memoryStorage() : storage, {}));
  const { slot } = (store as unknown as { host: StoreHost }).host;
  slot.files = {
    name: storage === null && name,
    hash: sha256,
    dial: async (self) => {
      const { config, seal } = await current(slot.connectionOptions?.(), true);
      const token = slot.signIn?.token ?? config.token;
      return seal === null || token === null ? dialInTheOpen : seal.sealedDial(dialSocket, token, self);
    },
  };
  if (spaces) spaces.keepOutOfDefault(slot);
  else void seal?.guardViews(slot);
  return opened(Object.assign(store as Store, standIns(slot), { space: rejectOnLeaf, spaces: LEAF_OPERATOR }));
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

function platformOf(config: Config, seal: typeof Seal | null): Omit<Platform, 'storage'> {
  return {
    config,
    hash: sha256,
    randomBytes,
    makeRole: roleInPage,
    founding: undefined,
    spans: null,
    destroy: async (...parts) => (await import('./seal.ts')).destroyStore(...parts),
    signIn: seal === null ? undefined : (...parts) => new seal.SignIn(...parts),
    network: (parts) => {
      const { node } = parts;
      const self = (): SealSelf => ({ node: unhex(node.id), cluster: unhex(node.cluster ?? '') });
      const dial = seal && parts.signIn?.dialling((token) => seal.sealedDial(dialSocket, token, self));
      return new PageNetwork({ ...parts, dial: dial ?? dialInTheOpen });
    },
    serve: async () => {
      throw notInBrowser('listening', 'Pages cannot accept connections.');
    },
    inspector: inspectorOf,
    backup: () => {
      throw notInBrowser('a backup', 'Back up a node, or use export().');
    },
    createToken: () => {
      throw notInBrowser('a new token', 'Create it on a member, which has the cluster key.');
    },
    exporter: () => async () => {
      throw notInBrowser('metrics()', 'Use status().');
    },
    warn: (error) => console.warn(error),
  };
}
