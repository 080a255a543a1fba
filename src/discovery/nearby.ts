/**
 * Who is on the LAN, asked by somebody who belongs to no cluster yet: a node that is started without a key would like to
 * know whether there is a cluster that it was meant to join, before it makes one of its own.
 *
 * Nothing is announced meanwhile. What is heard proves nothing, and not to hear anybody proves nothing either.
 */
import type { Sighting } from './contract.ts';

export interface NearbyOptions {
  /** UDP port; default: that of multicast DNS. */
  readonly port?: number | undefined;
  /** ms to listen. The question goes out after one second; answers may take another half. Default 2,500. */
  readonly listenMs?: number | undefined;
}

export interface Nearby {
  /** One for each node, those of one cluster with one tag. */
  readonly nodes: readonly Sighting[];
  /** What does not work, when something does not. */
  readonly warning: string | null;
}

const LISTEN_MS = 2_500;

/** Listens for a while. Never rejects. */
export async function nearby({ port, listenMs = LISTEN_MS }: NearbyOptions = {}): Promise<Nearby> {
  // Loaded when it is wanted: most who open a store need no multicast.
  const { openMdns } = await import('./mdns.ts');
  const discovery = openMdns({
    port,
    tag: null,
    events: { seen: () => {}, gone: () => {}, changed: () => {}, warned: () => {} },
  });
  await new Promise((resolve) => void setTimeout(resolve, listenMs));
  const { sightings, warning } = discovery.status;
  await discovery.stop();
  return { nodes: sightings, warning };
}
