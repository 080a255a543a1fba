/** Decides how long an empty store counts as loading. A slow first sync must not look like an empty list, and an offline app must be usable. */
import type { StoreStatus } from '../../api/types/status.ts';

/** How long it waits in any case. The app may be about to call `join`, and a failed dial may be retried. */
export const FIRST_DATA_MS = 3_000;
/** How long it waits while a member is dialled or linked, but no sync has begun. All holders of a space may be down. */
export const FIRST_CONTACT_MS = 30_000;

/** No dial begins before there is a token, so that time does not count as waited. The call has a time limit of its own. */
export const awaitsToken = ({ signIn, peers }: StoreStatus): boolean =>
  signIn?.isPending === true && peers.targets.length > 0;

export function awaitsFirstSync(status: StoreStatus, waitedMs: number): boolean {
  const { isReady, sync, links, peers, failure, signIn, space } = status;
  if (isReady && sync !== 'catching up') return false;
  if (waitedMs < FIRST_DATA_MS) return true;
  if (failure !== null || signIn?.isNeeded || signIn?.reason === 'RenewalFailed' || space?.refusal) return false;
  if (links.some(({ state }) => state === 'syncing')) return true;
  return (
    waitedMs < FIRST_CONTACT_MS &&
    peers.targets.some(({ state, failures }) => state === 'linked' || (state === 'dialling' && failures === 0))
  );
}
