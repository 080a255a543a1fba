/**
 * Finds the set-ups in which the loss of one machine strands the pages of a served app. A browser ties a page's store
 * and token to its origin. So another member must answer under the same scheme, name and port, with the same files.
 *
 * It compares the members' own reports, so it gives the same result on each of them.
 */
import type { AppServer } from '../types/app-servers.ts';
import type { Status } from '../types/responses.ts';
import { isSwitchedOff } from './freshness.ts';
import { isLoopback } from './text.ts';

interface Found {
  readonly state: 'good' | 'warning' | 'bad' | 'skipped';
  readonly text: string;
  readonly todo: string | null;
}

interface Server extends AppServer {
  /** The member's name, ready for display. */
  readonly who: string;
  readonly page: URL;
  readonly isUp: boolean;
  readonly isOff: boolean;
}

type Quote = (text: string) => string;

const bad = (text: string, todo: string): Found => ({ state: 'bad', text, todo });
const warning = (text: string, todo: string): Found => ({ state: 'warning', text, todo });

const GUIDE = 'See docs/lan/TABLETS.md.';

/** Returns nothing if no member serves an app. */
export function checkApp(status: Status, quote: Quote): Found[] {
  const { appServers = [], members } = status;
  const all = appServers.flatMap((server): Server[] => {
    const member = members.find(({ node }) => node === server.node);
    if (member === undefined || server.url === null || !URL.canParse(server.url)) return [];
    const isUp = member.isSelf || (member.peer?.state !== 'down' && member.peer?.state !== 'suspect');
    return [
      {
        ...server,
        who: quote(member.name),
        page: new URL(server.url),
        isUp,
        isOff: isSwitchedOff(status, server.node),
      },
    ];
  });
  if (all.length === 0) return [];
  const servers = all.filter(({ page }) => !isLoopback(page.hostname));
  const [first] = servers;
  if (first === undefined) return [{ state: 'skipped', text: 'The app is served only on loopback.', todo: null }];
  const found = [
    ...checkCount(servers),
    ...checkOrigin(servers),
    ...servers.flatMap((server) => checkName(server, servers, quote)),
    ...checkFiles(servers),
    ...checkOffline(servers),
    ...servers.flatMap(checkCertificate),
    ...checkIssuers(servers),
  ];
  if (found.length > 0) return found;
  const text = `${namesOf(servers)} serve the same app at ${first.page.href}, so its pages outlive any one of them.`;
  return [{ state: 'good', text, todo: null }];
}

function checkCount(servers: readonly Server[]): Found[] {
  const up = servers.filter(({ isUp }) => isUp);
  if (up.length > 1) return [];
  if (servers.length === 1) {
    const text = `Only ${namesOf(servers)} serves the app. Without that machine, no device can load it.`;
    return [warning(text, `Start another member with the same --serve, --port and --mdns-name. ${GUIDE}`)];
  }
  if (up.length === 1 && servers.every(({ isUp, isOff }) => isUp || isOff)) return [];
  const text = `Of the ${servers.length} members that serve the app, ${up.length === 0 ? 'none' : `only ${namesOf(up)}`} is up.`;
  return [warning(text, `Start ${namesOf(servers.filter(({ isUp }) => !isUp))}.`)];
}

function checkOrigin(servers: readonly Server[]): Found[] {
  const hosts = groupsOf(servers, ({ page }) => page.hostname);
  const isByAddress = servers.every(({ page }) => /^[\d.]+$|^\[/.test(page.hostname));
  if (hosts.size > 1 || isByAddress) {
    const text = `The app has no shared name (${listOf(hosts)}). A page's data stays with the address that it was loaded from.`;
    const todo = 'Give every member the same --mdns-name, such as shop.local, unless a proxy or DNS provides one name.';
    return [warning(text, todo)];
  }
  const urls = groupsOf(servers, ({ page }) => page.href);
  if (urls.size === 1) return [];
  const text = `The members serve the app at different URLs (${listOf(urls)}), so none can take another's place.`;
  return [bad(text, 'Give every member the same --port, and TLS to all or none.')];
}

function checkName(server: Server, servers: readonly Server[], quote: Quote): Found[] {
  const { mdns, who, addresses, isUp } = server;
  if (mdns === null || !isUp) return [];
  const name = quote(mdns.name);
  if (mdns.conflicts.length > 0) {
    const effect = mdns.isAnswering ? 'Pages may reach it instead of the app' : `${who} does not answer meanwhile`;
    const text = `${who} hears another device or cluster answer for ${name}, at ${mdns.conflicts.map(quote).join(', ')}. ${effect}.`;
    return [bad(text, 'Rename that device. A new --mdns-name would leave every page without its stored data.')];
  }
  if (mdns.failure !== null) {
    const text = `${who} cannot answer for ${name} (${quote(mdns.failure)}).`;
    return [(mdns.isAnswering ? warning : bad)(text, 'Allow multicast and UDP port 5353 on that machine.')];
  }
  if (!mdns.isAnswering) {
    const todo = 'A member answers once it has an IPv4 address and has finished its first sync.';
    return [warning(`${who} does not answer for ${name}.`, todo)];
  }
  // A neighbour here is a machine in the same subnet. An equal address does not count, because each machine can have
  // its own private bridge, such as Docker's, with the same subnet and address.
  const isNeighbour = (other: Server): boolean =>
    other.addresses.some((theirs) =>
      addresses.some(({ address, subnet }) => subnet === theirs.subnet && address !== theirs.address),
    );
  const others = servers.filter((other) => other !== server);
  if (others.length === 0 || others.some(isNeighbour)) return [];
  const text = `No other machine serves the app in a subnet of ${who}, and multicast DNS does not cross routers.`;
  return [warning(text, 'Connect at least two members to the network of the devices.')];
}

function checkFiles(servers: readonly Server[]): Found[] {
  const found: Found[] = [];
  const unlisted = servers.filter(({ files }) => files === null);
  if (unlisted.length > 0) {
    const text = `The app's files on ${namesOf(unlisted)} cannot be compared or cached: there are over 5,000, or some are unreadable.`;
    found.push(warning(text, 'Serve a readable directory that has only the files of the app.'));
  }
  const listed = servers.filter(({ files }) => files !== null);
  const apps = groupsOf(listed, ({ files }) => files?.slice(0, 8) ?? '');
  if (apps.size > 1) {
    const text = `The members serve different app files (${listOf(apps)}). A page may get a mix of them.`;
    found.push(warning(text, 'Copy the same directory to every member.'));
  }
  const libraries = groupsOf(servers, ({ library }) => library?.slice(0, 8) ?? 'none');
  if (libraries.size > 1) {
    const text = `The members serve different builds under /hearsay/ (${listOf(libraries)}). A page may fail to load a part.`;
    found.push(warning(text, 'Run the same version of hearsay on every member.'));
  }
  return found;
}

function checkOffline(servers: readonly Server[]): Found[] {
  const found: Found[] = [];
  const plain = servers.filter(({ page }) => page.protocol !== 'https:');
  if (plain.length > 0) {
    const text = `The app has no TLS on ${namesOf(plain)}, so a page cannot reload while it reaches no member.`;
    found.push(warning(text, `Pass --tls-cert and --tls-key. ${GUIDE}`));
  }
  if (servers.some(({ files, hasWorker }) => files !== null && !hasWorker)) {
    const text = 'The app registers no service worker, so a page cannot reload while it reaches no member.';
    found.push(warning(text, 'Import /hearsay/offline.js, or add offline() from hearsay/vite.'));
  }
  return found;
}

function checkCertificate({ certificate, who, page }: Server): Found[] {
  if (certificate === null) return [];
  const found: Found[] = [];
  const renew = `Create one for the name and the members' addresses. ${GUIDE}`;
  if (!certificate.coversUrl)
    found.push(bad(`The certificate of ${who} is not valid for ${page.hostname}, so browsers refuse it.`, renew));
  if (!certificate.coversAddress) {
    const text = `The certificate of ${who} is not valid for any of its addresses, so an open page reaches it only by name. Changing to it may take a minute.`;
    found.push(warning(text, renew));
  }
  return found;
}

/**
 * Checks only `.local` names, which no public authority certifies. For other names, different issuers are normal: a
 * public authority signs with several, and devices trust them all.
 */
function checkIssuers(servers: readonly Server[]): Found[] {
  const named = servers.filter(({ mdns, certificate }) => mdns !== null && certificate !== null);
  const issuers = groupsOf(named, ({ certificate }) => certificate?.issuer ?? '');
  if (issuers.size <= 1) return [];
  const text = `The certificates have different issuers (${[...issuers.values()].map(namesOf).join('; ')}). A device may trust only one.`;
  return [warning(text, 'Run mkcert on one machine, and copy the certificate to the others.')];
}

function groupsOf(servers: readonly Server[], keyOf: (server: Server) => string): Map<string, Server[]> {
  const groups = new Map<string, Server[]>();
  for (const server of servers) groups.set(keyOf(server), [...(groups.get(keyOf(server)) ?? []), server]);
  return groups;
}

const namesOf = (servers: readonly Server[]): string =>
  servers
    .map(({ who }) => who)
    .toSorted()
    .join(', ');

/** Keys are parts of URLs or digests. Other characters can come only from a faulty member. */
const listOf = (groups: ReadonlyMap<string, readonly Server[]>): string =>
  Array.from(groups, ([key, servers]) => `${namesOf(servers)}: ${key.replace(/[^!-~]/g, '?')}`)
    .toSorted()
    .join('; ');
