/**
 * Opens a store in a browser. It is the same store as in Node, with browser storage and WebSocket connections
 * underneath.
 */
import { memoryStorage } from '../storage/memory.ts';
import type { Config, OpenOptions } from '../node/options.ts';
import { opened } from '../store/observer.ts';
import { Store } from '../store/store.ts';
import type { StoreHost } from '../store/store-host.ts';
import type { DialOnce } from '../transport/contract.ts';
import { checkOptions, notInBrowser } from './config.ts';
import { inspectorOf } from './inspector.ts';
import type { SealSelf } from '../transport/seal-dialer.ts';
import { unhex } from '../protocol/terms.ts';
import { invitedToken, keptToken } from './invitation.ts';
import { PageNetwork } from './network.ts';
import { PageStore } from './page-store.ts';
import { sha256 } from './sha256.ts';
import type { OpenStore } from './tab-coordinator.ts';
import type * as Seal from './seal.ts';
import type { Platform } from '../store/platform.ts';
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
 * - `ClusterMismatch` or `InterestsChanged` if the options conflict with the existing store.
 *
 * If it throws, it holds no resources.
 */
export async function open(options: OpenOptions): Promise<Store> {
  const { name } = checkOptions(options, null);
  const { join, interests } = options;
  const token = options.token ?? (await invitedToken(name, join));
  const { config } = await configured({ ...options, token });
  const own = JSON.stringify({ token, join: join?.length === 0 ? undefined : join });
  // Another tab may have passed other connection options or chosen other prefixes in the meantime.
  const current = (given = own, isOpen = false): Promise<Configured> =>
    configured({ ...options, ...JSON.parse(given), interests: isOpen ? undefined : interests });
  const begin: OpenStore = async (kept, { isOpen, given, ...parts }) => {
    return Store.begin({ ...platformOf(await current(given, isOpen)), ...parts, storage: kept });
  };
  const { storage } = config;
  const store = await (storage === null
    ? PageStore.begin(config, begin, own)
    : begin(storage === 'memory' ? memoryStorage() : storage, {}));
  const { slot } = (store as unknown as { host: StoreHost }).host;
  slot.files = {
    name: storage === null && name,
    hash: sha256,
    dial: async (self) => dialOf(await current(slot.given?.(), true), self),
  };
  return opened(store as Store);
}

interface Configured {
  readonly config: Config;
  readonly seal: typeof Seal | null;
}

async function configured(options: OpenOptions): Promise<Configured> {
  const text = options.token ?? keptToken(checkOptions(options, null).name);
  // Loaded on demand: only a page with a token needs these 20 kB.
  const seal = text === undefined ? null : await import('./seal.ts');
  return { config: checkOptions(options, seal === null ? null : seal.tokenOf(text)), seal };
}

const dialOf = ({ config: { token }, seal }: Configured, self: () => SealSelf): DialOnce =>
  seal === null || token === null ? dialInTheOpen : seal.sealedDial(dialSocket, token, self);

function platformOf(current: Configured): Omit<Platform, 'storage'> {
  const { config } = current;
  return {
    config,
    hash: sha256,
    randomBytes,
    memberParts: null,
    founding: undefined,
    spans: null,
    network: (parts) => {
      const { node } = parts;
      const self = (): SealSelf => ({ node: unhex(node.id), cluster: unhex(node.cluster ?? '') });
      return new PageNetwork({ ...parts, dial: dialOf(current, self) });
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
