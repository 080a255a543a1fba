/**
 * Lists the nodes on the LAN for a node that has no cluster yet. Before a node without a key creates a cluster, it
 * checks for an existing one that it may have been meant to join.
 *
 * It announces nothing. The result is only a hint: announcements can be forged, and silence does not prove that there
 * are no nodes.
 */
import { pause } from '../system/abort.ts';
import type { Sighting } from './contract.ts';

export interface NearbyOptions {
  /** The UDP port. Default: that of multicast DNS. */
  readonly port?: number | undefined;
  /** How long to listen, in ms. A query goes out after 1 s, and responses can take 0.5 s more. Default: 2,500. */
  readonly listenMs?: number | undefined;
}

export interface Nearby {
  /** One entry per node. Nodes of one cluster share a tag. */
  readonly nodes: readonly Sighting[];
  /** The discovery problem, or null if there was none. */
  readonly warning: string | null;
}

const LISTEN_MS = 2_500;

/** Listens for `listenMs`. Never rejects. */
export async function nearby({ port, listenMs = LISTEN_MS }: NearbyOptions = {}): Promise<Nearby> {
  // Loaded on demand, because most programs that open a store do not need multicast.
  const { openMdns } = await import('./mdns.ts');
  const discovery = openMdns({
    port,
    tag: null,
    events: { seen: () => {}, gone: () => {}, changed: () => {}, warned: () => {} },
  });
  await pause(listenMs);
  const { sightings, warning } = discovery.status;
  await discovery.stop();
  return { nodes: sightings, warning };
}
