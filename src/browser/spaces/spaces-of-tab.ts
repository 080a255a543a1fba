/**
 * How a store in a page reaches its named spaces. Their code is in spaces/, and is loaded on demand.
 *
 * page-spaces.ts implements `SpacesOfTab`. The *list* is the device's durable list of its spaces (device-spaces.ts). A
 * *term* is one period in which a tab leads the store (leader-term.ts).
 */
import type { DeviceHome } from '../../api/store/device/connected-space.ts';
import type { SpaceFeatures } from '../../api/store/features/feature.ts';
import { LEAF_SPACES } from '../../api/store/features/refusing.ts';
import type { SpaceContext } from '../../api/store/space/context.ts';
import type { SpacesFeature } from '../../api/store/store.ts';
import type { Device } from '../../api/types/device.ts';
import type { StoreStatus } from '../../api/types/status.ts';
import type { WaitOptions } from '../../platform/system/waiters.ts';
import type { Network } from '../../runtime/mesh/network.ts';
import type { ReturnPass } from '../leader/file-returns.ts';
import type { SpaceWork } from '../status/tab-work.ts';
import type { LeafDial } from '../../api/access/features.ts';

/**
 * A stored key. It is present once the app has used `space` or `device`. Each later leader then loads the code by
 * itself.
 */
export const USES_SPACES_KEY = 'h\0\0j';

/** A store that is open in this tab, and what its named spaces share. */
export interface SpacesHome extends Pick<DeviceHome, 'space' | 'platform' | 'signIn'> {
  readonly network: Network;
}

/** `name` is that of the space's database, or false if the browser does not keep it. */
export type FeaturesOf = (
  context: SpaceContext,
  dial: LeafDial,
  name: string | false,
  space: string | undefined,
) => SpaceFeatures;

export interface LoadedSpaces extends Pick<SpacesFeature, 'open'> {
  readonly device: Device;
}

/** What the tab's coordinator calls. `home` is the store of this tab's term as leader. */
export interface SpacesOfTab extends LoadedSpaces {
  /** Starts the list of spaces, and the uploads of the closed ones. Idempotent. */
  lead(home: SpacesHome): void;
  /** Carries out the call of any tab. */
  answer(home: SpacesHome, method: string, values: readonly unknown[], options: WaitOptions): Promise<unknown>;
  /** Resolves with a function that returns how many writes and files `destroy` would lose in the named spaces. */
  countUnsent(home: SpacesHome): Promise<() => number>;
  /** See `DestroyedSpaces.returnShares`. */
  returnShares(home: SpacesHome, isDryRun?: boolean): Promise<number> | undefined;
  /** See `DestroyedSpaces.fetchSharesBack`. */
  fetchSharesBack(home: SpacesHome): Promise<void> | undefined;
  /** Returns the contents of files that the members have lost. Resolves with whether none is left. */
  returnFiles(home: SpacesHome, pass: ReturnPass): Promise<boolean>;
  /** Adds this tab's writes that the leader has not counted yet. */
  statusWith(status: StoreStatus): StoreStatus;
  /** Resolves when this tab's writes to its spaces are durable, or their storage stalls. */
  flush(): Promise<void>;
  /** This tab's copies, by name. */
  work(): [string, SpaceWork][];
  /** The store is being destroyed. The spaces must drop their pending writes and read as empty. */
  discard(): void;
  /** Closes the app's spaces. The tab must stay in the store's election until then. */
  close(): Promise<void>;
  /** The store has closed. */
  end(): void;
}

/** Returns the feature whose calls `load` the code. */
export function spacesOnDemand(load: () => Promise<LoadedSpaces>): SpacesFeature {
  return {
    ...LEAF_SPACES,
    open: async (name) => (await load()).open(name),
    device: {
      list: async () => (await load()).device.list(),
      keepUpToDate: async (names) => (await load()).device.keepUpToDate(names),
      drop: async (name, options) => (await load()).device.drop(name, options),
      saved: async (options) => (await load()).device.saved(options),
    },
  };
}
