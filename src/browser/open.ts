/** Opening a store in a page: kept by the browser, connected through WebSockets, and the same store above that. */
import { sha256 } from '@noble/hashes/sha2.js';
import { memoryStorage } from '../storage/memory.ts';
import type { Config, OpenOptions } from '../node/options.ts';
import { Store } from '../store/store.ts';
import { checkOptions, notInBrowser } from './config.ts';
import { inspectorOf } from './inspector.ts';
import type { SealSelf } from '../transport/seal-dialer.ts';
import { unhex } from '../protocol/terms.ts';
import { invitedToken, keptToken } from './invitation.ts';
import { PageNetwork } from './network.ts';
import { PageStore } from './page-store.ts';
import type { OpenStore } from './tab-coordinator.ts';
import type * as Seal from './seal.ts';
import type { Platform } from '../store/platform.ts';
import { dialInTheOpen, dialSocket } from './socket.ts';

const randomBytes = (count: number): Uint8Array => crypto.getRandomValues(new Uint8Array(count));

/**
 * Opens the store `name` of this browser, and makes it when there is none; starts to dial whom `join` names. Resolves when it can be
 * read and written; nodes may still be on their way.
 *
 * Throws `InvalidOption`, `NotInBrowser`, `NotPermitted` for interests that the token is not for; of the browser `StorageFull`, `StorageFailed`; for what the store is `ClusterMismatch`,
 * `InterestsChanged`. After a throw nothing is held.
 */
export async function open(options: OpenOptions): Promise<Store> {
  const { name } = checkOptions(options, null);
  const { join, interests } = options;
  const token = options.token ?? (await invitedToken(name, join));
  const { config } = await configured({ ...options, token });
  const own = JSON.stringify({ token, join: join?.length === 0 ? undefined : join });
  const begin: OpenStore = async (kept, { isOpen = false, given = own, ...parts }) => {
    // By now another tab may have been given others, or have chosen other prefixes.
    const current = await configured({ ...options, ...JSON.parse(given), interests: isOpen ? undefined : interests });
    return Store.begin({ ...platformOf(current), ...parts, storage: kept });
  };
  const { storage } = config;
  if (storage !== null) return begin(storage === 'memory' ? memoryStorage() : storage, {});
  return (await PageStore.begin(config, begin, own)) as unknown as Store;
}

interface Configured {
  readonly config: Config;
  readonly seal: typeof Seal | null;
}

async function configured(options: OpenOptions): Promise<Configured> {
  const text = options.token ?? keptToken(checkOptions(options, null).name);
  // Twenty kilobytes that only a page with a token needs.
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
      throw notInBrowser('listening', 'nobody can connect to a page');
    },
    inspector: inspectorOf,
    backup: () => {
      throw notInBrowser('a backup', 'the nodes that it syncs with have them; export() gives what it holds');
    },
    createToken: () => {
      throw notInBrowser('a new token', 'it takes the key of the cluster: ask a member');
    },
    exporter: () => async () => {
      throw notInBrowser('metrics()', 'nobody can ask a page for them; status() says how it stands');
    },
    warn: (error) => console.warn(error),
  };
}
