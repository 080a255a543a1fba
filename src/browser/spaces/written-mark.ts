/**
 * A store that was opened with `space` writes to that space's database without the device's list of spaces. It leaves a mark
 * in `localStorage`, so that the tab that keeps the list counts the space again (spaces/outside-writes.ts).
 */
import type { LocalSpace } from '../../api/store/space/local-space.ts';

/**
 * `name` is that of the space's database. The key outlasts the page, and `spacesAmong` (space-names.ts) parses it, so
 * its form must not change.
 */
export const writtenKeyOf = (name: string): string => `hearsay: ${name} (written)`;

export function setWrittenMark(name: string): void {
  try {
    localStorage.setItem(writtenKeyOf(name), '1');
  } catch {
    // The writes are still uploaded the next time that the space is opened.
  }
}

/** Calls `markWritten` now, and whenever the space begins to have unsent writes. */
export function markWrites(space: LocalSpace, markWritten: () => void): void {
  const mark = (): void => {
    if (!space.context.isDestroyed) markWritten();
  };
  let hadUnsent = false;
  const moved = (): boolean => {
    const hasUnsent = space.node.state === 'open' && space.node.delivery.unsentCount() > 0;
    if (hasUnsent && !hadUnsent) mark();
    hadUnsent = hasUnsent;
    return false;
  };
  mark();
  space.attach({ moved });
}
