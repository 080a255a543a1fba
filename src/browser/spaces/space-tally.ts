/**
 * Completes `status().unsaved` in a tab that was opened with `space`. The leader counts the writes. This adds the files in
 * the outbox, and the work that is only in some tab's memory (tab-work.ts). It also uploads those files.
 *
 * The *outbox* has the files that wait for upload (uploads.ts). The device's *list* of spaces is described in
 * device-spaces.ts, and written-mark.ts says why it must be told of writes.
 */
import { NOTHING } from '../../api/store/device/tally.ts';
import type { SpaceApi } from '../../api/store/space/space-api.ts';
import { Uploads } from './uploads.ts';
import type { TabCoordinator } from '../tabs/tab-coordinator.ts';
import type { TabWork } from '../status/tab-work.ts';

/** `name` is that of the space's database. `markWritten` tells the device's list. */
export function tallySpace(name: string, tabs: TabCoordinator, markWritten: () => void): void {
  const work = tabs.work as TabWork;
  const { context } = tabs.host;
  const changed = (): void => void (tabs.host.isClosed || tabs.statusChanged());
  const uploads = new Uploads(name, context.space as SpaceApi, context.features.files, changed);
  /** Work that has left a tab's memory may be in the outbox now, so it counts until that has been read. */
  let readingCount = 0;
  const workChanged = async (): Promise<void> => {
    readingCount++;
    if (work.reportedHere.length === 0 && !context.isDestroyed) markWritten();
    changed();
    await uploads.recount();
    readingCount--;
    changed();
  };
  work.changed = () => void workChanged();
  tabs.emitter.on('stopped', () => uploads.close());
  tabs.completeStatus = (status) => {
    if (context.isDestroyed) return { ...status, unsaved: { unsent: 0, withheld: 0, refused: 0 } };
    const counted = { ...NOTHING, ...(status.unsaved ?? status.local), unsent: status.leaf?.onlyHere ?? 0 };
    const { unsent, withheld, refused } = uploads.addedTo(counted);
    const isBusy = readingCount + work.busy.length + work.unwrittenHere.length > 0;
    return { ...status, unsaved: { unsent: Math.max(unsent, Number(isBusy)), withheld, refused } };
  };
  void uploads.recount();
}
