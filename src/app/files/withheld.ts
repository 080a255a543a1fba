/**
 * Decides which files in a page's outbox are *withheld*: waiting will not save them, so the app must list them as unsaved. The
 * device's status and `Files.withheld` share this rule.
 */
const LASTING_CODES: readonly unknown[] = ['NotPermitted', 'WriteRefused', 'SpaceDeleted', 'FileCorrupt'];

/** A part of `Upload` (outbox.ts). */
export interface UploadState {
  readonly state: string;
  readonly isReturning?: true;
  readonly error: { readonly code: string } | null;
}

/** `isLost`: the space is lost or deleted. */
export const isWithheld = ({ state, error }: UploadState, isLost: boolean): boolean =>
  state === 'waiting' && (isLost || LASTING_CODES.includes(error?.code));

/** The delete of an upload, or a return, has nothing to list as unsaved, so it does not count in a lost space. */
export function countUploads(uploads: readonly UploadState[], isLost: boolean): { unsent: number; withheld: number } {
  const open = uploads.filter(
    ({ state, isReturning }) => state === 'waiting' || ((state === 'deleted' || isReturning) && !isLost),
  );
  const withheld = open.filter((upload) => isWithheld(upload, isLost)).length;
  return { unsent: open.length - withheld, withheld };
}
