import { type LiveStatus, liveStatus } from 'hearsay/live';
import { useLive, useStore } from 'hearsay/react';
import { useUnsentComments } from './Comments.tsx';
import { isConnected } from './ui.tsx';

/** Says whether the server has all of the user's work, in every team and from every tab. */
export function Status() {
  const hasUnsentComments = useUnsentComments().length > 0;
  const [tone, text] = useLive(liveStatus(useStore()), (status) => describe(status, hasUnsentComments));
  return (
    <p className={`status ${tone}`} role="status">
      {text}
    </p>
  );
}

function describe(status: LiveStatus, hasUnsentComments: boolean) {
  const { device } = status;
  const failure = status.failure ?? device?.failure;
  if (failure?.code === 'HistoryLost') return ['bad', 'A team is waiting for the server'];
  if (failure) return ['bad', `Not saved: ${failure.message}`];
  if (hasUnsentComments || status.needsAttention) return ['bad', 'Needs attention'];
  if (status.updateRequired?.reason === 'member') return ['waiting', 'Update needed to sync'];
  if (status.peers.isPaused)
    return ['waiting', device?.isSaved === false ? 'Paused, changes on this device' : 'Paused'];
  if (isConnected(status)) return device?.isSaved ? ['good', 'Saved'] : ['waiting', 'Saving…'];
  return ['waiting', device?.isSaved === false ? 'Offline, changes on this device' : 'Offline'];
}
