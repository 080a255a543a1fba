/**
 * Tells an app whether a leaf's copy of a space is current (`status().catchUp`), so that it can tell a row that is absent from
 * one that has not arrived. A copy is *caught up* while a connected member has sent all that it had when the link opened.
 */
import { decodeValue, encodeValue } from '../../../../crdts/types/register.ts';
import { UNSYNCED_KEY } from '../../../core/cluster/identity.ts';
import { idle, type Timer } from '../../../platform/system/timers.ts';
import type { PeersStatus } from '../../../runtime/mesh/network.ts';
import { now } from '../../../runtime/node/node.ts';
import type { CatchUp } from '../../types/status.ts';
import type { LocalSpace } from '../space/local-space.ts';
import type { Feature } from './feature.ts';

/** The stored key of the wall-clock time up to which the copy has the members' writes. */
const AS_OF_KEY = 'h\0\0A';
/** How much too early that time can be after a crash. */
const STORE_MS = 60_000;

/** How long a copy without a link counts as catching up, unless dialling fails earlier. */
const CONNECT_MS = 5_000;
/** The node is not told when a dial fails, so the state is polled at this interval while it connects. */
const POLL_MS = 100;

const CAUGHT_UP: CatchUp = { state: 'caught up', asOfMs: null };

/** `isRightLost` tells whether members refuse the space. The device's connection to them then says nothing about it. */
export function catchUp(
  { node, replica, storage }: LocalSpace,
  peers: () => PeersStatus,
  isRightLost = (): boolean => false,
): Feature {
  let storedMs = timeIn(storage.get(AS_OF_KEY));
  let asOfMs = storedMs;
  /** Monotonic. */
  let linkedMs = now().monoMs;
  let state: CatchUp['state'] = 'catching up';
  let poll: Timer | undefined;

  const isConnecting = (): boolean => {
    if (now().monoMs - linkedMs >= CONNECT_MS || isRightLost()) return false;
    const { targets, isPaused } = peers();
    return (
      !isPaused &&
      targets.some((target) => target.state === 'linked' || (target.state !== 'idle' && target.failures === 0))
    );
  };
  const store = (): undefined => {
    if (asOfMs !== storedMs && node.state === 'open') node.keep(AS_OF_KEY, encodeValue((storedMs = asOfMs)));
  };
  const update = (): boolean => {
    const before = state;
    const heardMs = replica.caughtUpMs;
    const { monoMs, wallMs } = now();
    if (node.hasMember) linkedMs = monoMs;
    if (heardMs !== null) asOfMs = Math.floor(wallMs - (monoMs - heardMs));
    state = heardMs !== null ? 'caught up' : node.hasMember || isConnecting() ? 'catching up' : 'offline';
    if (state !== before || Math.abs((asOfMs ?? 0) - (storedMs ?? 0)) >= STORE_MS) store();
    return state !== before;
  };
  return {
    status: () => {
      if (node.state !== 'open') return { catchUp: { state: 'offline', asOfMs } };
      // The links end a moment after a pause has begun.
      const shown = state !== 'offline' && peers().isPaused ? 'offline' : state;
      if (shown === 'caught up') return { catchUp: CAUGHT_UP };
      // The user has lost the space, so its data is gone.
      return { catchUp: { state: shown, asOfMs: storage.get(UNSYNCED_KEY) === undefined ? asOfMs : null } };
    },
    moved: () => {
      if (node.state !== 'open') return false;
      const isChanged = update();
      const look = (): void => {
        poll = undefined;
        node.run(() => {});
      };
      if (state === 'catching up' && !node.hasMember) poll ??= idle(setTimeout(look, POLL_MS));
      return isChanged;
    },
    close: () => {
      clearTimeout(poll);
      return store();
    },
  };
}

function timeIn(bytes: Uint8Array | undefined): number | null {
  try {
    const value = bytes && decodeValue(bytes);
    return typeof value === 'number' ? value : null;
  } catch {
    // The next connection replaces a corrupt value.
    return null;
  }
}
