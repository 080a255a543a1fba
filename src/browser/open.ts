/**
 * Opens a store in a browser. It is the same store as in Node, with browser storage and WebSocket connections
 * underneath.
 */
import { memoryStorage } from '../storage/memory.ts';
import type { Config, OpenOptions } from '../node/options.ts';
import { opened } from '../store/observer.ts';
import { Store } from '../store/store.ts';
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
  const begin: OpenStore = async (kept, { isOpen = false, given = own, ...parts }) => {
    // Another tab may have passed other connection options or chosen other prefixes in the meantime.
    const current = await configured({ ...options, ...JSON.parse(given), interests: isOpen ? undefined : interests });
    return Store.begin({ ...platformOf(current), ...parts, storage: kept });
  };
  const { storage } = config;
  if (storage !== null) return begin(storage === 'memory' ? memoryStorage() : storage, {}).then(opened);
  return opened((await PageStore.begin(config, begin, own)) as unknown as Store);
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

function platformOf({ config, seal }: Configured): Omit<Platform, 'storage'> {
  const { token } = config;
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
      const dial = seal === null || token === null ? dialInTheOpen : seal.sealedDial(dialSocket, token, self);
      return new PageNetwork({ ...parts, dial });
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
