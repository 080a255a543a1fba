/** The features of a leaf on Node. A member does not load this file. */
import type { SignIn } from '../../runtime/leaves/sign-in.ts';
import { sealedDial } from '../../platform/transport/seal.ts';
import type { dialWebSocket } from '../../platform/transport/ws.ts';
import type { Peers } from '../../runtime/mesh/peers.ts';
import { type LeafSpaces, leafSpaces, type SpaceStorages } from './device/leaf-spaces.ts';
import { memorySpaces } from './device/memory-spaces.ts';
import { shareDial } from './device/shared-dial.ts';
import { lastWrites } from './features/last-writes.ts';
import { leafAgreement } from './features/leaf-agreement.ts';
import { leafFiles } from './features/leaf-files.ts';
import { NATIVE_HASH } from '../../runtime/files/records.ts';
import { LEAF_SPACES } from './features/refusing.ts';
import type { Platform } from './platform.ts';
import type { LocalSpace } from './space/local-space.ts';
import type { StoreFeatures } from './store.ts';
import { statingVersion } from '../../platform/transport/app-version.ts';
import type { LeafDial } from '../access/features.ts';

export { ConnectedSpace } from './device/connected-space.ts';

export interface LeafParts {
  readonly platform: Platform;
  readonly signIn: SignIn | undefined;
  readonly dial: typeof dialWebSocket;
  readonly peers: () => Peers;
  /** Returns the storages of the named spaces. Undefined if the store has no directory. */
  readonly onDisk: (() => SpaceStorages) | undefined;
}

/** `space` is the default space. `spaces` is undefined with the option `space`. */
export function equipLeaf(
  space: LocalSpace,
  { platform, signIn, dial: dialPlain, peers, onDisk }: LeafParts,
): [features: StoreFeatures, spaces: LeafSpaces | undefined] {
  const { config } = space;
  const dial: LeafDial = async (self) => {
    const dialSocket = statingVersion(peers().certificateHosts.wrap(dialPlain), config.appVersion);
    const token = signIn?.token ?? null;
    return token === null ? dialSocket : sealedDial(dialSocket, { credentials: { kind: 'leaf', token }, self });
  };
  const dialOf = shareDial(dial);
  const equip = (named: LocalSpace): SpaceFeatures => featuresOf(named, dialOf(named.context));
  const storages = (): SpaceStorages | undefined =>
    onDisk?.() ?? (config.storage === 'memory' ? memorySpaces() : undefined);
  const spaces =
    config.space === undefined
      ? leafSpaces({ space, platform, signIn, storeNetwork: peers, equip }, storages())
      : undefined;
  return [{ ...featuresOf(space, dial), spaces: spaces ?? LEAF_SPACES }, spaces];
}

type SpaceFeatures = Omit<StoreFeatures, 'spaces'>;

function featuresOf(space: LocalSpace, dial: LeafDial): SpaceFeatures {
  // A leaf in memory waits longer, and reports what is left (last-upload.ts).
  if (space.config.storage !== 'memory') space.attach(lastWrites(space));
  return {
    files: { ...leafFiles(space, dial), ...NATIVE_HASH },
    agreement: leafAgreement(space, dial),
  };
}
