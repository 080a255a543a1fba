/** `store.space` and `store.device` of a leaf whose spaces all run in this process. */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { Storage } from '../../../platform/storage/contract.ts';
import { invalid } from '../../../platform/system/checks.ts';
import type { Network } from '../../../runtime/mesh/network.ts';
import { SharedNetwork } from '../../../runtime/spaces/leaves/shared-network.ts';
import { LEAF_SPACES } from '../features/refusing.ts';
import { SpaceHandle } from '../features/space-handle.ts';
import { isComposing } from '../space/drafting.ts';
import type { LocalSpace } from '../space/local-space.ts';
import type { SpacesFeature } from '../store.ts';
import { type ConnectedSpace, connectSpace, type DeviceHome, inSpace } from './connected-space.ts';
import { DeviceSpaces } from './device-spaces.ts';
import type { Loaded, SpaceStorage } from './space-storage.ts';

/** Where the spaces are stored. */
export interface SpaceStorages extends Pick<SpaceStorage<Loaded>, 'erase' | 'sizeOf' | 'discover'> {
  open(name: string): Promise<{ readonly storage: Storage; readonly dir?: string }>;
}

export interface LeafSpaces extends SpacesFeature {
  readonly device: DeviceSpaces<ConnectedSpace>;
  /** Call once the store has started. */
  start(): Promise<void>;
}

export interface LeafHome extends Omit<DeviceHome, 'network'> {
  /** Returns the network of the default space, which is created after its features. */
  readonly storeNetwork: () => Network;
}

/** Without `storages`, as for a `Storage` of the app's own, no space can be opened. */
export function leafSpaces(leaf: LeafHome, storages: SpaceStorages | undefined): LeafSpaces {
  let network: SharedNetwork | undefined;
  const shared = (): SharedNetwork => (network ??= new SharedNetwork(leaf.storeNetwork()));
  const home: DeviceHome = { ...leaf, network: (options) => shared().create(options) };
  const place = storages ?? { open: refuseStorage, erase: async () => {}, sizeOf: async () => 0 };
  const guard = (writer: LocalSpace): void => {
    if (!isComposing) return;
    const spaces = [home.space, ...Array.from(device.loaded(), ({ space }) => space)];
    if (spaces.some((other) => other !== writer && other.host.isBatching))
      throw new HearsayError(
        'CrossSpaceBatch',
        'A batch can write to only one space. Write to the other one after it.',
      );
  };
  const device = new DeviceSpaces<ConnectedSpace>(home.space, home.signIn, {
    ...place,
    load: async (name, changed) => {
      const { storage, dir } = await place.open(name);
      const connected = await connectSpace(home, name, storage, { dir, changed, guard });
      const { emitter } = connected.space;
      emitter.on('error', (error) => {
        if (emitter.count('error') === 1 && home.space.emitter.count('error') === 0) home.platform.warn(error);
        // The space may be failing inside the state machine, which a listener must not call.
        queueMicrotask(() => home.space.emitter.emitSafely('error', inSpace(name, error)));
      });
      return connected;
    },
  });
  home.space.node.addGuard(() => guard(home.space));
  const seen = new WeakSet<ConnectedSpace>();
  return {
    operator: LEAF_SPACES.operator,
    device,
    start: () => device.start(shared()),
    open: async (name) => {
      if (storages === undefined) refuseStorage();
      const { loaded, release } = await device.retain(name);
      if (!seen.has(loaded)) loaded.space.context.opened();
      seen.add(loaded);
      return new SpaceHandle(loaded, release);
    },
  };
}

function refuseStorage(): never {
  throw invalid('storage', '(an object)', "'memory' or omitted for store.space() on a leaf");
}
