/** Follows the files that wait in a page's outbox, without loading `hearsay/files`. */
import type { OutboxEntry } from '../../api/access/features.ts';
import type { Source } from '../live/source.ts';

/** Calls `report` after the first read, and after each change in any tab. Returns a function that stops it. */
export function followOutbox({ shared }: Source, report: (uploads: readonly OutboxEntry[]) => void): () => void {
  const outbox = shared.files?.outbox;
  if (outbox === undefined) return () => {};
  const channel = new BroadcastChannel(outbox.channel);
  /** Only the result of the latest read applies. */
  let readCount = 0;
  const read = async (): Promise<void> => {
    const number = ++readCount;
    // The store reports a storage that is away.
    const uploads = await outbox.read().catch(() => undefined);
    if (uploads !== undefined && number === readCount) report(uploads);
  };
  channel.onmessage = () => void read();
  void read();
  return () => {
    readCount++;
    channel.close();
  };
}
