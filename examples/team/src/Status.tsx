import type { StoreStatus } from 'hearsay';
import { liveStatus } from 'hearsay/live';
import { useLive, useStore } from 'hearsay/react';
import { auth } from './auth/index.ts';
import { isConnected, useAction, useSession } from './ui.tsx';

/** Says whether the server has all of the user's work, in every team and from every tab. */
export function Status() {
  const { name } = useSession();
  const status = liveStatus(useStore());
  const [tone, text] = useLive(status, describe);
  const isSignInNeeded = useLive(status, ({ signIn }) => signIn?.isNeeded);
  const { run, problem } = useAction();
  return (
    <>
      {problem}
      {isSignInNeeded && <button onClick={() => run(() => auth.signIn(name))}>Sign in again</button>}
      <p className={`status ${tone}`} role="status">
        {text}
      </p>
    </>
  );
}

function describe(status: StoreStatus) {
  const { device } = status;
  const failure = status.failure ?? device?.failure;
  if (failure?.code === 'HistoryLost') return ['bad', 'A team is waiting for the server'];
  if (failure) return ['bad', `Not saved: ${failure.message}`];
  if (device && device.refused + device.withheld > 0) return ['bad', 'Needs attention'];
  if (status.updateRequired?.reason === 'member') return ['waiting', 'Update needed to sync'];
  if (status.peers.isPaused)
    return ['waiting', device?.isSaved === false ? 'Paused, changes on this device' : 'Paused'];
  if (isConnected(status)) return device?.isSaved ? ['good', 'Saved'] : ['waiting', 'Saving…'];
  return ['waiting', device?.isSaved === false ? 'Offline, changes on this device' : 'Offline'];
}
