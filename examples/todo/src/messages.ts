import type { LiveStatus } from 'hearsay/live';

export const NEW_VERSION = 'This app has a new version. Your changes are kept.';

export const HOW_TO_MOVE = 'Drag, or press the up or down arrow key';

export const messageOf = (error: unknown) => (error instanceof Error ? error.message : String(error));

/** Returns the text of the status line, and its class in style.css. */
export function describeStatus({ failure, needsAttention, peers, sync, updateRequired }: LiveStatus) {
  if (failure !== null) return { tone: 'bad', text: `Not saved: ${failure.message}` };
  // The provider's notice shows that work.
  if (needsAttention) return { tone: 'bad', text: 'Needs attention' };
  if (peers.targets.some(({ state }) => state === 'linked'))
    return { tone: 'good', text: sync === 'in sync' ? 'Synced' : 'Syncing' };
  if (updateRequired?.reason === 'member') return { tone: 'waiting', text: 'Update needed, saved on this device' };
  // The console says why the node refuses this page, and what to do.
  if (peers.targets.some(({ refusal }) => refusal !== null))
    return { tone: 'bad', text: 'No access, saved on this device' };
  return { tone: 'waiting', text: 'Offline, saved on this device' };
}
