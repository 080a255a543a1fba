/**
 * Remembers whether a leaf's copy of a named space has ever caught up with a member (`status().hasSynced`). Without it,
 * an app that is offline cannot tell an empty space from one that it has never received. The data does not tell either:
 * the user may have written to the copy, or its first sync may have been cut.
 *
 * The stored key `UNSYNCED_KEY` marks the copies that have *not* synced. A copy of an earlier release lacks it, and so
 * counts as synced once it has met a member.
 */
import { UNSYNCED_KEY } from '../../../core/cluster/identity.ts';
import type { LocalSpace } from '../space/local-space.ts';
import type { Feature } from './feature.ts';

/** `isLost` returns true while the user has no right to the space. Its data is then evicted, and must be synced anew. */
export function hasSynced(space: LocalSpace, isNew: boolean, isLost: () => boolean): Feature {
  const { node, storage } = space;
  let isMarked = storage.get(UNSYNCED_KEY) !== undefined;
  let isReported = !isMarked;
  let goal: { isReached(): boolean } | undefined;
  const mark = (): void => {
    isMarked = true;
    isReported = false;
    goal = undefined;
    node.keep(UNSYNCED_KEY, Uint8Array.of(1));
  };
  const unmark = (): void => {
    isMarked = false;
    node.keepAll(() => storage.delete(UNSYNCED_KEY));
    // Live values look for the key in their next step.
    space.context.observer?.pathsChanged([]);
    // Other tabs get the data with its commit, and must not be told earlier.
    const report = (): void => {
      isReported = !isMarked;
      if (!space.isOver) space.emitStatus();
    };
    node.flushUnlessStalled().then(report, () => {});
  };
  if (!isMarked && (isNew || node.cluster === null)) mark();
  return {
    status: () => ({ hasSynced: isReported }),
    moved: () => {
      if (node.state !== 'open') return false;
      if (!isMarked) {
        if (isLost()) mark();
        return isMarked;
      }
      if (node.hasMember && !isLost() && (goal ??= node.markSync()).isReached()) unmark();
      return false;
    },
  };
}
