import type { LiveStatus } from 'hearsay/live';
import { useStatus } from 'hearsay/react';

export function Status() {
  const [tone, text] = useStatus(describe);
  return (
    <p className={`status ${tone}`} role="status">
      {text}
    </p>
  );
}

function describe({ failure, needsAttention, peers, sync, updateRequired }: LiveStatus) {
  if (failure !== null) return ['bad', `Not saved: ${failure.message}`];
  // The provider's notice shows that work.
  if (needsAttention) return ['bad', 'Needs attention'];
  if (peers.targets.some(({ state }) => state === 'linked')) return ['good', sync === 'in sync' ? 'Synced' : 'Syncing'];
  if (updateRequired?.reason === 'member') return ['waiting', 'Update needed, saved on this device'];
  // The console says why the node refuses this page, and what to do.
  if (peers.targets.some(({ refusal }) => refusal !== null)) return ['bad', 'No access, saved on this device'];
  return ['waiting', 'Offline, saved on this device'];
}
