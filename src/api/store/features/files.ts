/** The files feature of a member, which stores, serves and frees contents. A leaf only dials members for them. */
import { FILES_QUERY } from '../../../core/protocol/files.ts';
import { FileTransfer } from '../../../runtime/backup/file-transfer.ts';
import { FileContents } from '../../../runtime/files/contents.ts';
import { FileServer } from '../../../runtime/files/server.ts';
import { FileSweeper } from '../../../runtime/files/sweeper.ts';
import type { LocalSpace } from '../space/local-space.ts';
import type { FilesFeature } from './feature.ts';

export function memberFiles({ node, config, emitter }: LocalSpace): FilesFeature {
  const { key, pace, logger } = config;
  const contents = new FileContents(node);
  const sweeper = new FileSweeper(node, contents, pace, logger);
  const server = new FileServer(node, contents, key, logger);
  emitter.on('closing', () => {
    sweeper.stop();
    server.close();
  });
  return {
    ask: (request, bytes) => contents.ask(request, bytes),
    transfer: new FileTransfer(node, (...values) => contents.ask(...values), config.dir),
    serverFor: (url) => (asksForFiles(url) ? server : undefined),
  };
}

const asksForFiles = (url = ''): boolean => new URLSearchParams(url.split('?', 2)[1]).has(FILES_QUERY);
