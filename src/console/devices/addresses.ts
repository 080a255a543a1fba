/** Chooses the addresses for an invitation. Another device must be able to reach them, so loopback is never one. */
import type { Status } from '../../api/client/index.ts';
import { isLoopback } from '../../api/diagnosis/text.ts';

const isOutside = ({ hostname }: URL): boolean =>
  !/^((.*\.)?localhost|127(\.\d+){3}|0\.0\.0\.0|\[::1?\])$/.test(hostname);

/**
 * Returns the node's URLs, best first, each with a trailing slash. `api` is the URL that the console uses. It is known to
 * work, but it does not lead to a served app, which has another origin.
 */
export function addressesOf(
  { members, listening, appServers }: Pick<Status, 'members' | 'listening' | 'appServers'>,
  api: URL,
  hasApp: boolean,
): string[] {
  const self = members.find(({ isSelf }) => isSelf);
  const sharedUrl = appServers?.find(({ node, mdns }) => node === self?.node && mdns !== null)?.url;
  // The shared name (mDNS) can pass to another member that serves the app. Any other address would tie the device to
  // this machine.
  if (hasApp && sharedUrl) return [sharedUrl];
  const announced = (self?.addresses ?? []).map((address) => new URL(address));
  const urls = hasApp ? announced : [api, ...announced];
  // A node in a container announces addresses that only its host can reach.
  if (hasApp && listening !== null && !isLoopback(listening.host)) {
    urls.push(new URL(`${api.protocol}//${api.hostname}:${listening.port}`));
  }
  const texts = urls
    .filter(isOutside)
    .map(({ origin, pathname }) => `${origin.replace(/^ws/, 'http')}${pathname.replace(/(\/v1\/sync|\/)$/, '')}/`);
  return [...new Set(texts)];
}
