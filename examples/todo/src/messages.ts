import type { StoreStatus } from 'hearsay';
import type { RefusedAction } from 'hearsay/accounts';

export const NEW_VERSION = 'This app has a new version. Your changes are kept.';

export const messageOf = (error: unknown) => (error instanceof Error ? error.message : String(error));

export function describeUnsaved({ rows, reason }: RefusedAction) {
  const title = rows[0]?.values['title'];
  return `Your change ${typeof title === 'string' ? `“${title}”` : 'to a to-do'} is not in the list. ${reason}`;
}

/** Returns the text of the status line, and its class in style.css. */
export function describeStatus({ failure, peers, sync, updateRequired }: StoreStatus) {
  if (failure !== null) return { tone: 'bad', text: `Not saved: ${failure.message}` };
  if (peers.targets.some(({ state }) => state === 'linked'))
    return { tone: 'good', text: sync === 'in sync' ? 'Synced' : 'Syncing' };
  if (updateRequired?.reason === 'member') return { tone: 'waiting', text: 'Update needed, saved on this device' };
  // The console says why the node refuses this page, and what to do.
  if (peers.targets.some(({ refusal }) => refusal !== null))
    return { tone: 'bad', text: 'No access, saved on this device' };
  return { tone: 'waiting', text: 'Offline, saved on this device' };
}
