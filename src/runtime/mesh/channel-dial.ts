/** Opens channels (transport/channels.ts) inside the links that a leaf's mesh has made. A page loads this on demand. */
import { unhex } from '../../core/protocol/terms.ts';
import { Channels } from '../../platform/transport/channels.ts';
import type { Connection, DialOnce } from '../../platform/transport/contract.ts';
import type { DialledLink } from './mesh.ts';

/** `node` is the id under which the leaf acts on the channel. */
export const openChannel = (link: DialledLink, node: string, query: string): Connection =>
  (link.channels ??= new Channels(link.connection)).open(unhex(node), query);

/** Returns a dial that opens a channel with the query of its URL. It never fails: a refused channel opens and closes. */
export const channelDial =
  (link: DialledLink, node: () => string): DialOnce =>
  (url, opened) => {
    let isCancelled = false;
    queueMicrotask(() => {
      if (!isCancelled) opened(openChannel(link, node(), url.slice(url.indexOf('?') + 1)));
    });
    return { cancel: () => void (isCancelled = true) };
  };
