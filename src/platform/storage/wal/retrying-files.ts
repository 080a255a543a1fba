/**
 * Makes the files of the write-ahead log wait for room on a full disk (../disk-room.ts). A frame is written again at the same
 * offset with the same bytes, so a crash between two tries leaves what one interrupted write would.
 *
 * A failed sync is not repeated. The system may have dropped the pages, and a second sync would then report success.
 */
import type { Room } from '../contract.ts';
import type { LogFiles } from './log-files.ts';

export function retryingFiles(files: LogFiles, room: Room): LogFiles {
  const reopen = async (): Promise<void> => {
    await files.close();
    await files.open();
  };
  return {
    open: () => files.open().catch((cause: unknown) => room.retry(reopen, cause)),
    write: (turn, parts, at) => {
      const write = (): Promise<void> | undefined => files.write(turn, parts, at);
      try {
        return write()?.catch((cause: unknown) => room.retry(write, cause));
      } catch (cause) {
        return room.retry(write, cause);
      }
    },
    cut: (turn, bytes) => files.cut(turn, bytes),
    sync: (turn) => files.sync(turn),
    read: () => files.read(),
    close: () => files.close(),
    remove: () => files.remove(),
  };
}
