/** The files feature of a member, which stores, serves and frees contents. A leaf only dials members for them. */
import { FILES_QUERY } from '../../../core/protocol/files.ts';
import { FileTransfer } from '../../../runtime/backup/file-transfer.ts';
import { FileContents } from '../../../runtime/files/contents.ts';
import type { FileSite } from '../../../runtime/files/copy-files.ts';
import { defaultHome, FileLimits } from '../../../runtime/files/home.ts';
import { FilesInSpaces } from '../../../runtime/files/in-spaces.ts';
import { NATIVE_HASH } from '../../../runtime/files/records.ts';
import { FileServer } from '../../../runtime/files/server.ts';
import { FileSweeper } from '../../../runtime/files/sweeper.ts';
import type { MemberSpaces } from '../../../runtime/spaces/member-spaces.ts';
import type { LocalSpace } from '../space/local-space.ts';
import type { FilesFeature } from './feature.ts';

/** The feature of the default space. It has the port, and the limits that all spaces share. */
export interface MemberFiles extends FilesFeature {
  /** Call once, while the store opens. Returns the function that makes the feature for a loaded copy of a named space. */
  inSpaces(spaces: MemberSpaces): (site: FileSite) => FilesFeature;
}

export function memberFiles({ node, config, emitter }: LocalSpace): MemberFiles {
  const { keyring, pace, logger } = config;
  const limits = new FileLimits();
  const home = defaultHome(node, limits);
  const contents = new FileContents(home);
  const stopSweeping = new FileSweeper(home, contents, pace, logger).repeat();
  let named: FilesInSpaces;
  const server = new FileServer({ node, contents, spaces: () => named, keyring, logger });
  emitter.on('closing', () => {
    stopSweeping();
    server.close();
  });
  return {
    ...NATIVE_HASH,
    ask: (...values) => contents.ask(...values),
    transfer: new FileTransfer(node, (...values) => contents.ask(...values), config),
    serverFor: (url) => (asksForFiles(url) ? server : undefined),
    inSpaces: (spaces) => {
      named = new FilesInSpaces(node, { spaces, limits, pace, logger, recoveryWindow: home.recoveryWindow });
      spaces.onTunnel('files', (tunnel, header) => server.acceptRelayed(tunnel, header));
      return (site) => {
        const files = named.loaded(site);
        const ask: FileContents['ask'] = (...values) => files.contents.ask(...values);
        return {
          ...NATIVE_HASH,
          ask,
          transfer: new FileTransfer(site.node, ask, config),
          close: async () => named.unloaded(files),
        };
      };
    },
  };
}

const asksForFiles = (url = ''): boolean => new URLSearchParams(url.split('?', 2)[1]).has(FILES_QUERY);
