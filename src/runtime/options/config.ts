/**
 * Validates the options of `open` on Node.
 *
 * An invalid option throws `InvalidOption`, with its name in `facts.option`, before anything is opened or written.
 * Unknown names are refused too, because ignoring a misspelling such as `durabilty` could lose data.
 */
import { readdirSync } from 'node:fs';
import { isIPv4 } from 'node:net';
import { hostname } from 'node:os';
import { hasCode, HearsayError } from '../../../crdts/errors/error.ts';
import { checkHeld } from '../../core/cluster/grants.ts';
import { ADDRESSES_MAX } from '../../core/cluster/membership.ts';
import { checkSpaceName } from '../../core/cluster/space-name.ts';
import { ClusterKey, parseKey } from '../../platform/auth/key.ts';
import { parseToken } from '../../platform/auth/token.ts';
import { NAME_CHARS_MAX } from '../../core/protocol/messages.ts';
import type { Role } from '../../core/protocol/terms.ts';
import { check, hasMethods, invalid, isCount, isList, isText } from '../../platform/system/checks.ts';
import { isLoopbackHost } from '../../platform/discovery/addresses.ts';
import { realPathOf } from '../../platform/system/real-path.ts';
import { Keyring } from '../keys/keyring.ts';
import {
  checkName,
  checkOptionNames,
  checkShared,
  checkUrl,
  type Config,
  type ListenConfig,
  type ListenOptions,
  type OpenOptions,
  type SwarmOptions,
} from './options.ts';

/** Throws `InvalidOption`, `InvalidKey`, `InvalidToken`, `KeyRequired`, `NotPermitted`. */
export function checkOptions(options: OpenOptions): Config {
  checkOptionNames(options);
  try {
    return configOf(options);
  } catch (error) {
    if (!hasCode(error, ['InvalidOption']) || !mayBeForPage(options, error.facts['option'])) throw error;
    throw new HearsayError('InvalidOption', `${error.message} ${ON_SERVER}`, error.facts);
  }
}

const ON_SERVER =
  'If this code is for a web page, its framework has also run it on the server. Call open() only in the browser, ' +
  'such as in the function that you pass to StoreProvider or provideStore.';

/** A page is a leaf without saying so. */
const FOR_LEAVES: readonly unknown[] = ['token', 'user', 'appVersion', 'interests', 'space'];

/** Whether `refused` may be wrong only because the options were written for a browser. */
function mayBeForPage({ dir, listen, key, role, join }: OpenOptions, refused: unknown): boolean {
  if ((dir ?? listen ?? key) !== undefined || role === 'member') return false;
  // A server has no `location`, so code such as `globalThis.location?.origin` gives no address.
  if (refused === 'join') return Array.isArray(join) && !join.every(Boolean);
  return refused === 'dir' || refused === 'durability' || (role === undefined && FOR_LEAVES.includes(refused));
}

function configOf(options: OpenOptions): Config {
  const { dir, storage, durability, name = defaultName(), role = 'member' } = options;
  if ((dir === undefined) === (storage === undefined)) {
    throw invalid('dir', dir, "a directory path, or omitted if storage is set ('memory' or a Storage object)");
  }
  if (dir !== undefined) check('dir', dir, typeof dir === 'string' && dir !== '', 'a directory path');
  if (storage !== undefined) check('storage', storage, isStorage(storage), "'memory' or a Storage object");
  if (durability !== undefined) {
    check('durability', durability, durability === 'strict' || durability === 'relaxed', "'strict' or 'relaxed'");
    check(
      'durability',
      durability,
      dir !== undefined,
      'omitted unless dir is set: a storage controls its own durability',
    );
  }
  check('role', role, role === 'member' || role === 'leaf', "'member' or 'leaf'");
  const shared = checkShared(options, role);
  const network = checkNetwork(options, role, shared.logger);
  if (shared.space !== undefined) {
    checkSpaceName(shared.space);
    check('space', shared.space, role === 'leaf', "omitted unless role is 'leaf': members use store.space()");
    check('listen', options.listen, network.listen === null, 'omitted for a leaf with a space');
  } else checkHeld(network.token?.claims, shared.interests ?? []);
  return {
    dir: dir ?? null,
    storage: storage ?? null,
    durability: durability ?? 'strict',
    name: checkName(name),
    isNameGiven: options.name !== undefined,
    role,
    ...shared,
    ...network,
  };
}

/** Validates the listening, discovery and authentication options, which depend on each other. */
function checkNetwork(
  options: OpenOptions,
  role: Role,
  logger: Config['logger'],
): Pick<Config, 'listen' | 'keyring' | 'token' | 'discovery' | 'swarm' | 'addresses'> {
  const { key, token, swarm, addresses } = options;
  const discovery = checkDiscovery(options.discovery ?? 'none');
  check('key', '(hidden)', key === undefined || typeof key === 'string' || key instanceof ClusterKey, 'a cluster key');
  check('token', '(hidden)', ['undefined', 'string', 'function'].includes(typeof token), 'a token or a function');
  check(
    'key',
    '(hidden)',
    key === undefined || role === 'member',
    'omitted for a leaf, which authenticates with a token',
  );
  check(
    'token',
    '(hidden)',
    token === undefined || role === 'leaf',
    "omitted unless role is 'leaf': members use the cluster key",
  );
  check('addresses', addresses, addresses === undefined || isAddresses(addresses), 'a list of 1–16 URLs');
  const listen = options.listen === undefined ? null : checkListen(options.listen, key !== undefined);
  const served = options.listen?.serve;
  const isStore = served !== undefined && options.dir !== undefined && realPathOf(served) === realPathOf(options.dir);
  check('listen.serve', served, !isStore, 'a directory other than dir, whose files are never served');
  const redis = options.listen?.redis;
  check('listen.redis', redis, redis === undefined || options.role !== 'leaf', 'omitted for a leaf');
  if (listen !== null && key === undefined && !isLoopbackHost(listen.host))
    throw new HearsayError(
      'KeyRequired',
      `Listening on ${listen.host} requires a cluster key, because other machines can reach that address. Set the option key, or listen on 127.0.0.1.`,
      { host: listen.host },
    );
  if (discovery !== null) {
    check(
      'discovery',
      options.discovery,
      key !== undefined,
      "'none' unless key is set: the key identifies the cluster's nodes on the network",
    );
    check('discovery', options.discovery, listen !== null, "'none' unless listen is set: there is no port to announce");
  }
  if (swarm !== undefined)
    check('swarm', swarm, key !== undefined, 'omitted unless key is set: peers use the key to find each other');
  return {
    listen,
    keyring: key === undefined ? null : new Keyring(typeof key === 'string' ? parseKey(key) : key, logger),
    token: typeof token === 'string' ? parseToken(token) : null,
    discovery,
    swarm: swarm === undefined ? null : checkSwarm(swarm),
    addresses: addresses?.map((address) => checkUrl('addresses', address)) ?? null,
  };
}

function checkDiscovery(discovery: NonNullable<OpenOptions['discovery']>): Config['discovery'] {
  if (discovery === 'none') return null;
  if (discovery === 'lan') return {};
  const port = typeof discovery === 'object' && discovery !== null ? discovery.port : undefined;
  check('discovery', discovery, isCount(port, 1, 65_535), "'none', 'lan' or { port } with a port from 1 to 65,535");
  return { port };
}

function checkSwarm(swarm: SwarmOptions | true): SwarmOptions {
  if (swarm === true) return {};
  check(
    'swarm',
    swarm,
    typeof swarm === 'object' && swarm !== null,
    'true or an object such as { bootstrap: [{ host, port }] }',
  );
  const { bootstrap } = swarm;
  const isPossible = bootstrap === undefined || (isList(bootstrap) && bootstrap.every(isHostAndPort));
  check('swarm.bootstrap', bootstrap, isPossible, 'a list of { host, port }');
  return { bootstrap };
}

const isHostAndPort = (value: unknown): boolean =>
  typeof value === 'object' &&
  value !== null &&
  isText((value as { host?: unknown }).host) &&
  isCount((value as { port?: unknown }).port, 1, 65_535);

const isAddresses = (value: unknown): boolean => isList(value) && value.length <= ADDRESSES_MAX;

function checkListen(listen: ListenOptions, hasKey: boolean): ListenConfig {
  check('listen', listen, typeof listen === 'object' && listen !== null, 'an object such as { port: 7717 }');
  const { port, host = '127.0.0.1', connectionsMax = 10_000, tls, cors, serve } = listen;
  check('listen.port', port, isCount(port, 0, 65_535), 'an integer from 0 (any free port) to 65,535');
  check('listen.host', host, isText(host) && host !== '', 'an address of this machine');
  check('listen.connectionsMax', connectionsMax, isCount(connectionsMax, 1, 10_000), 'an integer from 1 to 10,000');
  if (tls !== undefined) {
    const isPair = typeof tls === 'object' && tls !== null && isText(tls.cert) && isText(tls.key);
    check('listen.tls', tls, isPair, 'an object with two file paths: { cert, key }');
  }
  if (cors !== undefined) {
    const expected =
      'a list of 1–100 origins, such as https://app.example or capacitor://localhost, in lower case and without a path';
    check('listen.cors', cors, isList(cors) && cors.every(isOrigin), expected);
    check(
      'listen.cors',
      cors,
      hasKey,
      'omitted unless key is set: other origins need tokens, which are created from the key',
    );
  }
  check('listen.serve', serve, serve === undefined || isDirectory(serve), 'an existing, readable directory');
  return {
    port,
    host,
    connectionsMax,
    tls: tls ?? null,
    cors: (cors ?? []).flatMap((origin) => (OPAQUE_ORIGINS.includes(origin) ? OPAQUE_ORIGINS : origin)),
    serve: serve ?? null,
    mdnsName: checkMdnsName(listen, host),
    console: checkConsole(listen),
    redis: checkRedis(listen),
  };
}

/** Many resolvers look up only names with one label before `.local`. */
const MDNS_NAME = /^[a-z\d]([a-z\d-]{0,61}[a-z\d])?\.local$/i;

function checkMdnsName({ mdnsName: name, serve }: ListenOptions, host: string): string | null {
  if (name === undefined) return null;
  const option = 'listen.mdnsName';
  check(
    option,
    name,
    isText(name) && MDNS_NAME.test(name),
    'letters, digits and hyphens before .local, such as shop.local',
  );
  check(option, name, serve !== undefined, 'omitted unless listen.serve is set: it names the app');
  const isOnLan = host === '::' || (isIPv4(host) && !isLoopbackHost(host));
  check(
    option,
    name,
    isOnLan,
    'omitted unless listen.host is 0.0.0.0, :: or an IPv4 address that other devices can reach',
  );
  return name.toLowerCase();
}

function checkConsole({ console: value = true, port, serve }: ListenOptions): boolean | number {
  if (typeof value === 'boolean') return value && serve !== undefined ? 0 : value;
  const isPort = typeof value === 'object' && value !== null && isCount(value.port, 0, 65_535);
  check('listen.console', value, isPort, 'true, false or an object such as { port: 7727 }');
  check('listen.console.port', value.port, value.port === 0 || value.port !== port, 'different from listen.port');
  return value.port;
}

function checkRedis({ redis, port }: ListenOptions): number | null {
  if (redis === undefined) return null;
  const isPort = typeof redis === 'object' && redis !== null && isCount(redis.port, 0, 65_535);
  check('listen.redis', redis, isPort, 'an object such as { port: 6379 }');
  check('listen.redis.port', redis.port, redis.port === 0 || redis.port !== port, 'different from listen.port');
  return redis.port;
}

function isDirectory(path: unknown): boolean {
  try {
    return typeof path === 'string' && path !== '' && readdirSync(path) !== undefined;
  } catch {
    return false;
  }
}

/** A page from a file sends either, depending on the browser and the kind of request. So each allows both. */
const OPAQUE_ORIGINS: readonly string[] = ['null', 'file://'];

/** True for an origin as browsers send it: lower case, without a path or a default port. */
function isOrigin(value: unknown): boolean {
  if (typeof value !== 'string') return false;
  if (OPAQUE_ORIGINS.includes(value)) return true;
  if (!URL.canParse(value)) return false;
  const { origin, protocol } = new URL(value);
  // `URL` has no origin for a scheme that a packaged app registers, such as `tauri:`.
  if (origin === 'null') return protocol !== 'file:' && /^[a-z][a-z\d+.-]*:\/\/[\w.-]+(:\d+)?$/.test(value);
  return origin === value;
}

const isStorage = (value: unknown): boolean =>
  value === 'memory' || hasMethods(value, ['get', 'put', 'delete', 'range', 'commit', 'close']);

const defaultName = (): string => hostname().split('.')[0]?.slice(0, NAME_CHARS_MAX) || 'node';
