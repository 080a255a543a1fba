/** Waits for a leaf's writes to reach a member, before its only copy of them ends. */
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { StoreStatus } from '../types/status.ts';

/** Enough for a few round trips on a slow network, and short enough for a user who has clicked "Sign out". */
const UPLOAD_WAIT_MS = 3_000;
const UPLOAD_POLL_MS = 20;

/** Gives an upload a moment to finish. The caller must then check what is left. */
export async function waitForUpload(isUploading: () => boolean | Promise<boolean>): Promise<void> {
  const endMs = performance.now() + UPLOAD_WAIT_MS;
  while (performance.now() < endMs && (await isUploading()))
    await new Promise((resolve) => setTimeout(resolve, UPLOAD_POLL_MS));
}

/** Counts the writes of all spaces that no member has. */
export const unsentCountOf = ({ device, leaf }: StoreStatus): number => device?.unsent ?? leaf?.onlyHere ?? 0;

/**
 * For the close of a leaf in memory. Waits while the upload makes progress, and resolves with an error if writes are left. Returns
 * undefined if there is nothing to upload, or the leaf was never given a member.
 */
export function uploadBeforeClose(status: () => StoreStatus): Promise<HearsayError | undefined> | undefined {
  const unsentCount = (): number => unsentCountOf(status());
  if (unsentCount() === 0 || status().peers.targets.length === 0) return undefined;
  const upload = async (): Promise<HearsayError | undefined> => {
    for (let before = Infinity; unsentCount() < before; ) {
      before = unsentCount();
      await waitForUpload(() => unsentCount() > 0 && mayUpload(status()));
    }
    const count = unsentCount();
    const text = `This leaf in memory has closed with writes that reached no member: ${count}. Await synced() before close(), or give the leaf a dir.`;
    return count === 0 ? undefined : new HearsayError('WritesUnsent', text, { count });
  };
  return upload();
}

/** A first dial begins after a short random delay, so a target that waits and has not failed still counts. */
const mayUpload = ({ state, peers }: StoreStatus): boolean =>
  state === 'open' &&
  peers.targets.some(({ state, failures }) => state === 'linked' || (state !== 'idle' && failures === 0));
